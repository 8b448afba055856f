//! The bootstrap versions of a Target: the results of look-ups in the registry, and the last assigned version.

use std::sync::Arc;
use std::time::Duration;

use crate::access::failed_check::FailedCheck;
use crate::charts::layout;
use crate::naming::object::ObjectName;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::base::cached::CachedTarget;
use crate::targets::base::installation::{Installation, Known};
use crate::targets::base::plan::{AssignedVersion, TargetMemory, TargetPlan, TargetStep};
use crate::targets::past::history::HistoryLookUp;
use crate::targets::past::predecessors;
use crate::time::moment::Moment;
use crate::time::retry;

/// The highest bootstrap version that a look-up has found, and the circumstances under which it counts.
#[derive(Clone, Debug)]
struct History {
    address: Box<str>,
    former_names: Box<[ObjectName]>,
    highest: i64,
}

/// A look-up of earlier bootstrap versions that failed.
#[derive(Clone, Debug)]
struct FailedLookUp {
    cause: FailedCheck,
    failures: u32,
    retry_at: Moment,
    /// Registry and ReferenceGrant at the time of the failure. If they change, the next attempt is made at once.
    fingerprint: String,
}

/// What a Target knows about its bootstrap versions, besides its RenderTasks.
#[derive(Debug, Default)]
pub struct Versions {
    /// [`CachedTarget::renewal`] at the last plan.
    renewal: Option<Box<str>>,
    history: Option<History>,
    /// What the cluster runs, and the lowest bootstrap version whose task supersedes that.
    known: Option<(Known, i64)>,
    failed_lookup: Option<FailedLookUp>,
    /// As in [`TargetMemory`], with the Registry that has it.
    later: Option<(i64, ObjectName)>,
    /// Kept as long as possible, so that a deleted task is created again with the same version.
    given: Option<AssignedVersion>,
}

impl Versions {
    /// Notes that `registry` has a bootstrap chart with this `version`, which the Target does not know.
    pub fn saw_later_chart(&mut self, version: i64, registry: ObjectName) {
        self.later = Some((version, registry));
    }

    /// Notes the bootstrap version that is about to be created.
    pub fn assign_version(&mut self, version: AssignedVersion) {
        self.given = Some(version);
    }

    /// Notes what the cluster may run once the task of the assigned version exists. The next chart may be planned before the
    /// cache shows that task.
    pub fn expect(&mut self, installation: Installation) {
        let version = installation.version;
        if self.known.as_ref().is_none_or(|(known, _)| known.up_to < version) {
            let known = Known { up_to: version, installation: Some(Arc::new(installation)), is_own: true };
            self.known = Some((known, version));
        }
    }

    /// Notes the result of a look-up of earlier bootstrap versions, if there is one. `fingerprint` describes the
    /// current Registry and ReferenceGrant. `jitter` is in 0..1.
    pub fn looked_up(
        &mut self,
        result: Option<Result<HistoryLookUp, FailedCheck>>,
        fingerprint: String,
        now: Moment,
        jitter: f64,
    ) {
        let failures = self.failed_lookup.as_ref().map_or(0, |failed| failed.failures);
        match result {
            Some(Ok(HistoryLookUp { address, former_names, highest, mut known })) => {
                // Only the first look-up of a chart knows which acceptances came before it.
                let is_same_place = self.history.as_ref().is_some_and(|it| it.address == address);
                let version = |it: &Known| it.installation.as_ref().map(|it| it.version);
                if let Some((first, _)) = self
                    .known
                    .take()
                    .filter(|(it, _)| is_same_place && !it.is_own && version(it) == version(&known))
                {
                    known.installation = first.installation;
                }
                self.history = Some(History { address, former_names, highest });
                let superseded_by = known.up_to.saturating_add(1);
                self.known = Some((known, superseded_by));
                self.failed_lookup = None;
            }
            Some(Err(failed)) => {
                let retry_at = now + failed.delay(failures, retry::JOB, jitter);
                let (cause, failures) = (failed, failures.saturating_add(1));
                self.failed_lookup = Some(FailedLookUp { cause, failures, retry_at, fingerprint });
            }
            None => {
                self.failed_lookup = self.failed_lookup.take().filter(|it| it.fingerprint == fingerprint);
            }
        }
    }

    /// Returns whether a look-up of earlier bootstrap versions may start.
    pub fn may_look_up(&self, now: Moment) -> bool {
        self.failed_lookup.as_ref().is_none_or(|failed| now >= failed.retry_at)
    }

    /// Drops what no longer counts for `target`, and what its RenderTasks have superseded.
    pub(super) fn drop_outdated(&mut self, cache: &Cache, target: &CachedTarget) {
        if self.history.take_if(|history| history.former_names != target.former_names).is_some() {
            self.known = None;
        }
        if self.renewal != target.renewal {
            // Another writer may have pushed charts since the last look-up.
            (self.renewal, self.history, self.known) = (target.renewal.clone(), None, None);
        }
        let given = self.given.map_or(0, |given| given.version);
        self.later.take_if(|(version, registry)| *version <= given || *registry != target.registry);
        self.known.take_if(|(_, superseded_by)| {
            let repository = layout::bootstrap_repository(&target.meta.name);
            let own = cache.render_tasks.by(&IndexKey::Owner(target.meta.name.clone())).filter(|task| {
                task.coordinates.chart_path() == repository
                    && predecessors::is_of_its_owner(task)
                    && task.controller.as_ref().is_none_or(|controller| controller.uid == target.meta.uid)
            });
            own.filter_map(|task| layout::parse_bootstrap_tag(&task.coordinates.tag))
                .any(|it| it >= *superseded_by)
        });
    }

    /// Drops a failed look-up, unless `plan` repeats it.
    pub(super) fn drop_unneeded(&mut self, plan: &TargetPlan) {
        if !plan.steps.iter().any(|step| matches!(step, TargetStep::LookUpBootstrapHistory { .. })) {
            self.failed_lookup = None;
        }
    }

    /// Adds the versions to the input of a decision.
    pub(super) fn add_to(&self, memory: &mut TargetMemory, cache: &Cache, target: &CachedTarget) {
        let registry = cache.registries.get(&target.registry);
        let history = self.history.as_ref().filter(|history| {
            registry.is_some_and(|registry| {
                history.address == HistoryLookUp::address(registry, &target.meta.name)
            })
        });
        memory.history = history.map(|history| history.highest);
        memory.known = self.known.as_ref().map(|(known, _)| known.clone());
        memory.later = self.later.as_ref().map(|(version, _)| *version);
        memory.history_failure = self.failed_lookup.as_ref().map(|failed| failed.cause.clone());
        memory.given = self.given;
    }

    /// Returns when to repeat a failed look-up.
    pub(super) fn next_check(&self, now: Moment) -> Option<Duration> {
        // If its time has come, the look-up is running or not needed. A wait of zero would cause a busy loop.
        let wait = self.failed_lookup.as_ref().map(|failed| failed.retry_at.duration_since(now));
        wait.filter(|wait| !wait.is_zero())
    }

    /// Returns whether no version is assigned or looked up.
    pub(super) fn is_blank(&self) -> bool {
        // Without its history, a Target that has no chart would ask the registry again at each wake.
        self.given.is_none() && self.history.is_none()
    }

    /// Returns the assigned version, unless a look-up has found the charts of a predecessor.
    pub(super) fn without_predecessor(&self) -> Option<AssignedVersion> {
        let has_predecessor = self.history.as_ref().is_some_and(|history| history.highest > 0);
        if has_predecessor { None } else { self.given }
    }

    /// Returns whether the RenderTasks show what the cluster may run, and no look-up is due.
    pub(super) fn is_settled(&self) -> bool {
        self.known.as_ref().is_none_or(|(known, _)| known.installation.is_none())
            && self.failed_lookup.is_none()
            && self.later.is_none()
    }
}
