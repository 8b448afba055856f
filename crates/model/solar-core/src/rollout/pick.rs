//! Which revision a Target gets, and whom to wake when that changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::{self as api, RolloutPhase, RolloutStatus};

use super::begin::{Request, may_skip_batches, was_stable, withdrawal};
use super::change::are_alike;
use super::revision;
use super::stages::{Stage, Stages};
use super::stored::{has_rollout, last_request, stored_state};
use super::window::Window;
use crate::audit::OrderedBy;
use crate::charts::layout;
use crate::delivery::Contact;
use crate::delivery::hold_reason::HoldReason;
use crate::naming::object::{ObjectName, annotation};
use crate::release::{CachedRelease, RELEASE};
use crate::render_task::InstalledRelease;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, add};
use crate::targets::{CachedTarget, TARGET, newest_bootstrap};

/// The rollout of a Release.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedRollout {
    /// The stages, or their error.
    pub stages: Result<Stages, String>,
    /// `status.rollout` or its copy in the annotation; `None` before the first decision.
    pub state: Option<RolloutStatus>,
    /// Whether `state` comes from a backup.
    pub is_restored: bool,
    /// The last request of a person.
    pub request: Option<Request>,
    /// The user of the last command.
    pub ordered_by: Option<OrderedBy>,
    /// The annotation that says why the Release was changed.
    pub change_cause: Option<String>,
}

/// The Targets that may take a revision, because their batch has started.
///
/// It only exists in memory. A Target records the revision in its bootstrap chart, and if a restart comes first,
/// it waits for another batch. So nothing but the start of a batch hands out a revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Handed {
    pub(crate) revision: String,
    pub(crate) targets: BTreeMap<ObjectName, Ticket>,
}

/// The Target as its batch has found it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Ticket {
    pub uid: Box<str>,
    /// Its [inputs](CachedTarget::inputs), if they matter. A later edit has passed no safeguard, so it needs another batch.
    pub inputs: Option<u64>,
}

impl Handed {
    pub(crate) fn allows(&self, revision: &str, target: &CachedTarget) -> bool {
        let fits =
            |it: &Ticket| it.uid == target.meta.uid && it.inputs.is_none_or(|it| it == target.inputs());
        self.revision == revision && self.targets.get(&target.meta.name).is_some_and(fits)
    }
}

/// Returns whether `target` sorts at or before `cursor`.
pub(super) fn is_up_to(target: &ObjectName, cursor: Option<&String>) -> bool {
    let cursor = cursor.and_then(|cursor| cursor.split_once('/'));
    cursor.is_some_and(|cursor| (&*target.namespace, &*target.name) <= cursor)
}

/// Returns the position of the stage that runs, or has run last. After an edit of the stages, none has.
pub(super) fn position(stages: &Stages, state: &RolloutStatus) -> Option<usize> {
    let name = state.stage.as_ref().filter(|_| state.stages_hash.as_ref() == Some(&stages.hash))?;
    stages.list.iter().position(|stage| stage.name == *name)
}

/// Returns whether `target`, which `has` this revision, has missed a change of the stable one. An undo is no such case.
pub(crate) fn is_late(cache: &Cache, state: &RolloutStatus, target: &CachedTarget, has: &ObjectName) -> bool {
    let id = revision::id_in(&has.name);
    let is_earlier = state.phase == RolloutPhase::Complete || was_stable(state, id);
    let is_unchanged = || {
        revision::find(cache, has)
            .is_some_and(|it| are_alike(cache, &it.release, &[id, &state.stable], target))
    };
    is_earlier && id != state.stable && withdrawal(state, id).is_none() && !is_unchanged()
}

/// Returns the entry of `release` in the newest bootstrap chart of `target`.
pub fn installed<'a>(
    cache: &'a Cache,
    release: &ObjectName,
    target: &ObjectName,
) -> Option<&'a InstalledRelease> {
    let path = layout::release_repository(&target.namespace, release);
    newest_bootstrap(cache, target)?.installs.iter().find(|it| *it.repository == path)
}

impl CachedRollout {
    /// Returns `None` unless `release` [has a rollout](has_rollout).
    pub fn of(release: &api::Release) -> Option<Self> {
        if !has_rollout(release) {
            return None;
        }
        let stages = Stages::of_spec(release.spec.with_defaults().rollout.as_ref());
        let metadata = &release.metadata;
        let (state, request) = (stored_state(release), last_request(release));
        let is_restored = state.as_ref().is_some_and(|state| state.release_uid != metadata.uid);
        let ordered_by = annotation(metadata, api::names::ORDERED_BY_ANNOTATION)
            .and_then(|it| serde_json::from_str(&it).ok());
        Some(Self {
            stages,
            state,
            is_restored,
            request,
            ordered_by,
            change_cause: revision::change_cause(metadata),
        })
    }

    /// Returns whether the rollout has outlived `spec.rollout`.
    pub fn lacks_stages(&self) -> bool {
        self.stages.as_ref().is_ok_and(|stages| stages.are_removed)
    }

    /// Returns whether a batch gives `target` the current revision. The stage alone is not enough, or a new label could get a Target
    /// ahead of the rollout.
    pub(crate) fn is_handed(&self, handed: Option<&Handed>, target: &CachedTarget) -> bool {
        self.state.as_ref().is_some_and(|state| {
            handed.is_some_and(|it| it.allows(&state.revision, target))
                && withdrawal(state, &state.revision).is_none()
                && !self.request.as_ref().is_some_and(|it| it.is_about_to_withdraw(state))
        })
    }

    /// Returns the id of the revision for `target`. It keeps the revision that it `has` until its batch starts, unless that
    /// is withdrawn. A new Target gets the stable revision.
    fn pick_id<'a>(
        &'a self,
        handed: Option<&Handed>,
        target: &CachedTarget,
        has: Option<&'a ObjectName>,
    ) -> Option<&'a str> {
        let has = has.map(|revision| revision::id_in(&revision.name));
        let Some(state) = &self.state else { return has };
        if state.phase != RolloutPhase::Staged || self.is_handed(handed, target) {
            return Some(&state.revision);
        }
        let may_get = |to: &&str| {
            let stage = self.stages.as_ref().ok().map(|stages| stages.name(stages.of(&target.labels)));
            may_skip_batches(state, to, stage)
        };
        let kept = has
            .and_then(|has| withdrawal(state, has).map_or(Some(has), |it| it.to.as_deref().filter(may_get)));
        // Without a stable revision, an undo leaves the Target as it is.
        kept.or(Some(&*state.stable).filter(|stable| !stable.is_empty())).or(has)
    }

    /// Returns the revision of `release` for `target`, which `has` one already or is new.
    pub fn pick(
        &self,
        cache: &Cache,
        release: &ObjectName,
        target: &CachedTarget,
        has: Option<&ObjectName>,
        now: Timestamp,
    ) -> Option<ObjectName> {
        if let Some(window) = self.missed_window(cache, target, has) {
            let is_silent = Contact::of(cache, target, now).has_stopped();
            if is_silent || window.opens(now).is_some() {
                return has.cloned();
            }
        }
        let id = self.pick_id(cache.handed.get(release).map(AsRef::as_ref), target, has)?;
        Some(revision::name(release, id))
    }

    /// Returns the window in which `target` catches up, if it [is late](is_late).
    pub(crate) fn missed_window(
        &self,
        cache: &Cache,
        target: &CachedTarget,
        has: Option<&ObjectName>,
    ) -> Option<&Window> {
        let (state, stages, has) = (self.state.as_ref()?, self.stages.as_ref().ok()?, has?);
        revision::find(cache, has)
            .filter(|_| state.phase != RolloutPhase::Staged && is_late(cache, state, target, has))?;
        stages.list[stages.of(&target.labels)].window_of_clusters()
    }

    /// Returns the time from which the soak wants a report from `target`.
    fn report_request(&self, target: &CachedTarget) -> Option<&Time> {
        let (stages, state) = (self.stages.as_ref().ok()?, self.state.as_ref()?);
        let time = state.report_request_time.as_ref()?;
        let at = position(stages, state).filter(|at| *at == stages.of(&target.labels))?;
        let trial = state.records.iter().find(|it| it.name == stages.name(at) && !it.first.is_empty());
        trial
            .is_none_or(|it| it.first.iter().any(|it| it.target == target.meta.name.to_string()))
            .then_some(time)
    }

    /// Returns all that the [`Finding`](crate::delivery::Finding) of a Target without the workload depends on, or `None` if a revision is proven.
    fn first_orders(&self) -> Option<(&str, &str, bool)> {
        let state = self.state.as_ref().filter(|it| it.stable.is_empty() || it.unproven)?;
        Some((&state.revision, &state.stable, withdrawal(state, &state.revision).is_some()))
    }

    /// Returns all that the Targets act on.
    fn orders(&self) -> Option<impl PartialEq + use<'_>> {
        let state = self.state.as_ref()?;
        Some((
            &state.revision,
            state.phase,
            &state.stable,
            state.unproven,
            &state.withdrawn,
            &state.report_request_time,
            self.stages.iter().flat_map(|it| &it.list).map(Stage::window_of_clusters).collect::<Vec<_>>(),
        ))
    }
}

/// Returns the revision that `release` is rolling out. A withdrawn rollout is not open.
pub(crate) fn open_revision(release: &CachedRelease) -> Option<&str> {
    let state = release.rollout_state()?;
    (state.phase == RolloutPhase::Staged && withdrawal(state, &state.revision).is_none())
        .then_some(&state.revision)
}

/// Returns whether a change of `release` has yet to reach `target`, which `has` this revision: its rollout is open, or is
/// about to begin.
pub(crate) fn is_on_its_way(
    cache: &Cache,
    release: &CachedRelease,
    target: &CachedTarget,
    has: Option<&str>,
) -> bool {
    let lacks = |open| has.is_none_or(|has| !are_alike(cache, &release.meta.name, &[has, open], target));
    release.is_undecided && release.rollout_state().is_some() || open_revision(release).is_some_and(lacks)
}

/// Returns the rollouts of the Releases that are bound to `target`.
fn rollouts_of<'a>(
    cache: &'a Cache,
    target: &ObjectName,
) -> impl Iterator<Item = (&'a ObjectName, &'a CachedRollout)> + use<'a> {
    let bindings =
        (!cache.revisions.is_empty()).then(|| cache.release_bindings.by(&IndexKey::Target(target.clone())));
    let releases = bindings.into_iter().flatten().filter_map(|binding| cache.releases.get(&binding.release));
    releases.filter_map(|release| Some((&release.meta.name, release.rollout.as_deref()?)))
}

/// Returns the time for which a soak wants a report from `target`, if its last one is older.
pub(crate) fn report_request(cache: &Cache, target: &CachedTarget) -> Option<Time> {
    let covered = cache.reports.get(&target.meta.name)?.observation.as_ref()?.covers();
    let requests = rollouts_of(cache, &target.meta.name).filter_map(|(_, it)| it.report_request(target));
    requests.max().filter(|time| time.0 > covered).cloned()
}

/// Adds the Targets of `release` that get another revision or are asked for a report, since its rollout was `old`.
pub(crate) fn wake_passed(
    cache: &Cache,
    old: Option<&CachedRollout>,
    release: &CachedRelease,
    to: &mut Affected,
) {
    let name = &release.meta.name;
    let Some(new) = release.rollout.as_deref() else { return };
    if new.orders() == old.and_then(CachedRollout::orders) {
        return;
    }
    let handed = cache.handed.get(name).map(AsRef::as_ref);
    let bindings = cache.release_bindings.by(&IndexKey::Release(name.clone()));
    let is_first = new.first_orders().is_some_and(|it| Some(it) != old.and_then(CachedRollout::first_orders));
    for target in bindings.filter_map(|binding| cache.targets.get(&binding.target)) {
        let entry = installed(cache, name, &target.meta.name);
        let has = entry.and_then(|it| it.revision.as_deref());
        // A Target compares the revision with a workload that it has found, whatever it picks.
        let compares = is_first && entry.is_none()
            || entry.is_some_and(|it| it.is_found() || it.is_taken_over())
            || target.hold_of(name) == Some(HoldReason::Restored);
        let picked = new.pick_id(handed, target, has);
        let is_same = old.filter(|old| old.state.is_some()).is_some_and(|old| {
            let is_asked =
                new.report_request(target).is_some_and(|time| Some(time) != old.report_request(target));
            let is_proven = |it: &CachedRollout| it.state.as_ref().is_some_and(|state| !state.unproven);
            picked == old.pick_id(handed, target, has)
                && !is_asked
                && old.missed_window(cache, target, has) == new.missed_window(cache, target, has)
                && is_proven(old) == is_proven(new)
        });
        if !is_same || compares {
            add(to, TARGET, &target.meta.name);
        }
    }
}

/// Returns whether [`publish`] would change nothing.
pub fn is_published(cache: &Cache, release: &ObjectName, handed: &Arc<Handed>) -> bool {
    cache.handed.get(release).map_or(handed.targets.is_empty(), |shown| Arc::ptr_eq(shown, handed))
}

/// Lets the Targets see who may take the revision of `release`. Returns the Targets that get another revision, or read their edits.
pub fn publish(cache: &mut Cache, release: &ObjectName, handed: &Arc<Handed>) -> Affected {
    let old = if handed.targets.is_empty() {
        cache.handed.remove(release)
    } else {
        cache.handed.insert(release.clone(), handed.clone())
    };
    let (old, mut affected) = (old.unwrap_or_default(), Affected::new());
    for (one, other, is_added) in [(&old, handed, false), (handed, &old, true)] {
        for (name, ticket) in &one.targets {
            let has_it = || {
                let has = installed(cache, release, name).and_then(|it| it.revision.as_deref());
                has.is_some_and(|has| revision::id_in(&has.name) == one.revision)
            };
            let is_same = one.revision == other.revision && other.targets.get(name) == Some(ticket);
            if !is_same && (is_added && ticket.inputs.is_some() || !has_it()) {
                add(&mut affected, TARGET, name);
            }
        }
    }
    affected
}

/// Adds the Releases of `target` whose rollouts are not complete.
pub(crate) fn wake_rollouts_of(cache: &Cache, target: &ObjectName, to: &mut Affected) {
    for (release, rollout) in rollouts_of(cache, target) {
        if rollout.state.as_ref().is_some_and(|state| state.phase != RolloutPhase::Complete) {
            add(to, RELEASE, release);
        }
    }
}

/// Adds the Releases of `target` that have stages.
pub(crate) fn wake_staged(cache: &Cache, target: &ObjectName, to: &mut Affected) {
    rollouts_of(cache, target).for_each(|(release, _)| add(to, RELEASE, release));
}

/// Adds the Releases of `target` whose soaks wait for reports. Even a heartbeat can end those.
pub(crate) fn wake_for_report(cache: &Cache, target: &ObjectName, to: &mut Affected) {
    for (release, rollout) in rollouts_of(cache, target) {
        let state = rollout.state.as_ref().filter(|state| state.awaits_approval.is_none());
        if state.is_some_and(|state| state.report_request_time.is_some()) {
            add(to, RELEASE, release);
        }
    }
}
