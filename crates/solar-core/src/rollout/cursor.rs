//! Which revision a stored status allows each Target.

use solar_api::{self as api, RolloutPhase, RolloutStatus};

use super::revision;
use super::stages::Stages;
use crate::cache::Cache;
use crate::object::{ObjectName, annotation};
use crate::release::{CachedRelease, RELEASE};
use crate::table::IndexKey;
use crate::target::{CachedTarget, TARGET};
use crate::triggers::{Affected, add};

/// The rollout of a Release.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedRollout {
    /// The stages, or their error.
    pub stages: Result<Stages, String>,
    /// `status.rollout` or its copy in the annotation; `None` before the first decision.
    pub state: Option<RolloutStatus>,
    /// Whether `state` comes from a backup.
    pub is_restored: bool,
}

/// Returns the part of a status that must survive a backup without status, as the value of the annotation.
pub fn durable(state: &RolloutStatus) -> String {
    let durable = RolloutStatus {
        batch_time: None,
        soak_time: None,
        release_uid: None,
        restore_time: None,
        awaits_approval: None,
        progress: None,
        stages: Vec::new(),
        ..state.clone()
    };
    serde_json::to_string(&durable).unwrap_or_default()
}

/// Returns whether `target` sorts at or before `cursor`.
pub(super) fn is_up_to(target: &ObjectName, cursor: Option<&String>) -> bool {
    let cursor = cursor.and_then(|cursor| cursor.split_once('/'));
    cursor.is_some_and(|cursor| (&*target.namespace, &*target.name) <= cursor)
}

/// Returns the position of the last stage that has started. After an edit of the stages, none has.
pub(super) fn position(stages: &Stages, state: &RolloutStatus) -> Option<usize> {
    let name = state.stage.as_ref().filter(|_| state.stages_hash.as_ref() == Some(&stages.hash))?;
    stages.list.iter().position(|stage| stage.name == *name)
}

/// Returns whether the cursor has passed `target`, which belongs to the stage at `stage`.
pub(super) fn has_passed(stages: &Stages, state: &RolloutStatus, stage: usize, target: &ObjectName) -> bool {
    state.phase != RolloutPhase::Staged
        || position(stages, state)
            .is_some_and(|at| stage < at || stage == at && is_up_to(target, state.cursor.as_ref()))
}

impl CachedRollout {
    /// Returns `None` if `release` has no `spec.rollout`.
    pub fn of(release: &api::Release) -> Option<Self> {
        let stages = Stages::parse(release.spec.rollout.as_ref()?);
        let stored = release.status.as_ref().and_then(|status| status.rollout.clone());
        let copy =
            || serde_json::from_str(&annotation(&release.metadata, api::names::ROLLOUT_ANNOTATION)?).ok();
        let is_restored = stored.as_ref().is_none_or(|stored| stored.release_uid != release.metadata.uid);
        Some(Self { stages, is_restored, state: stored.or_else(copy) })
    }

    /// Returns the revision that is rolled out, if the cursor has passed `target`.
    fn granted(&self, target: &CachedTarget) -> Option<&str> {
        let state = self.state.as_ref()?;
        let has_passed = match &self.stages {
            Ok(stages) => has_passed(stages, state, stages.of(&target.labels), &target.meta.name),
            Err(_) => state.phase != RolloutPhase::Staged,
        };
        has_passed.then_some(&state.revision)
    }

    /// Returns the revision of `release` for `target`: the new revision if the cursor has passed it. Otherwise it keeps
    /// the revision that it `has`, and a new Target gets the stable revision.
    pub fn pick(
        &self,
        release: &ObjectName,
        target: &CachedTarget,
        has: Option<&ObjectName>,
    ) -> Option<ObjectName> {
        let granted = self.granted(target).map(|id| revision::name(release, id));
        granted
            .or_else(|| has.cloned())
            .or_else(|| Some(revision::name(release, &self.state.as_ref()?.stable)))
    }

    fn cursor(&self) -> Option<(&String, bool, Option<usize>, Option<&String>)> {
        let state = self.state.as_ref()?;
        let stage = self.stages.as_ref().ok().and_then(|stages| position(stages, state));
        Some((&state.revision, state.phase == RolloutPhase::Staged, stage, state.cursor.as_ref()))
    }
}

/// Adds the Targets that the cursor of `release` has passed since it was `old`.
pub(crate) fn wake_passed(
    cache: &Cache,
    old: Option<&CachedRollout>,
    release: &CachedRelease,
    to: &mut Affected,
) {
    let Some(new) =
        release.rollout.as_deref().filter(|new| new.cursor() != old.and_then(CachedRollout::cursor))
    else {
        return;
    };
    let bindings = cache.release_bindings.by(&IndexKey::Release(release.meta.name.clone()));
    for target in bindings.filter_map(|binding| cache.targets.get(&binding.target)) {
        let granted = new.granted(target);
        let old = old.filter(|old| old.state.is_some());
        if old.is_none_or(|old| granted.is_some() && granted != old.granted(target)) {
            add(to, TARGET, &target.meta.name);
        }
    }
}

/// Adds the Releases of `target` whose rollouts are not complete.
pub(crate) fn wake_rollouts_of(cache: &Cache, target: &ObjectName, to: &mut Affected) {
    if cache.revisions.is_empty() {
        return;
    }
    for binding in cache.release_bindings.by(&IndexKey::Target(target.clone())) {
        let state = cache.releases.get(&binding.release).and_then(|it| it.rollout.as_ref()?.state.as_ref());
        if state.is_some_and(|state| state.phase != RolloutPhase::Complete) {
            add(to, RELEASE, &binding.release);
        }
    }
}
