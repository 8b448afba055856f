//! What the cluster may run, and where that knowledge comes from.
//!
//! | file | contains |
//! | --- | --- |
//! | this one | [`Past`]: what it runs, according to the tasks and to the memory of the actor |
//! | `found` | whether the Target has found its entries or is outdated, and what ends the hold of a found entry |
//! | `provenance` | which of its charts the Target has made, and whether it has read the registry |
//! | `precaution` | when the registry is read without a new chart |
//! | `history`, `predecessors` | what the registry and deleted Targets say, which the actor remembers |

pub(super) mod found;
pub(super) mod history;
pub(super) mod precaution;
pub(super) mod predecessors;
pub(super) mod provenance;

use std::sync::Arc;

use solar_api::ChartRecord;
use solar_api::conditions::render_task::JOB_SUCCEEDED;

use self::provenance::Provenance;
use crate::render_task::{CachedRenderTask, InstalledRelease, Presence, RemovedRelease};
use crate::reporting::condition;
use crate::targets::base::installation::{Installation, version_of};
use crate::targets::base::owned::{self, Owned};
use crate::targets::base::view::View;

/// What the earlier bootstrap charts of a Target contain. It is built once for each decision.
///
/// An *entry* is one workload in a bootstrap chart. The cluster installs a chart some time after its push, so "what does it run?"
/// has several answers:
///
/// | question | who asks |
/// | --- | --- |
/// | [`entries`](Self::entries): what may it run? | every rule that must not lose a workload |
/// | [`pushed_entries`](Self::pushed_entries): what can it have fetched? | the choice between rivals |
/// | [`planned_entries`](Self::planned_entries): what does it get next? | the state of deliveries, and the wait for restored bindings |
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(crate) struct Past {
    /// The last pushed chart and all later ones, joined. `None` if no chart is known.
    installation: Option<Installation>,
    /// No chart up to this version has a workload that `installation` lacks.
    complete_up_to: i64,
    pushed: Option<Arc<CachedRenderTask>>,
    pending: Vec<Arc<CachedRenderTask>>,
    newest: Option<Arc<CachedRenderTask>>,
    has_chart_url: bool,
    /// Whether this management cluster has seen an earlier Target of this name deleted, and no chart has followed.
    has_deleted_predecessor: bool,
    /// Whether another management cluster has taken over, so that the cluster runs its charts.
    pub(crate) is_replaced: bool,
    /// Whether the registry has a later chart than the Target knows, and `recover` has not run since.
    pub(crate) is_outdated: bool,
    pub(crate) provenance: Provenance,
}

impl Past {
    /// Combines the tasks of a Target with the charts that its actor remembers.
    pub(crate) fn of(view: &View<'_>, owned: &Owned) -> Self {
        let (status, known) = (view.target.status.get(), view.memory.known.as_ref());
        let of_tasks = Installation::of_tasks(&owned.tasks.iter().map(AsRef::as_ref).collect::<Vec<_>>());
        let version_of_tasks = of_tasks.as_ref().map(|it| it.version);
        let complete = of_tasks.as_ref().filter(|it| it.is_complete()).map(|it| it.version);
        let installation = match (known.and_then(|it| it.installation.as_deref()), of_tasks) {
            (Some(remembered), Some(of_tasks)) if remembered.version >= of_tasks.version => {
                Some(remembered.clone().after(of_tasks))
            }
            (remembered, of_tasks) => of_tasks.or_else(|| remembered.cloned()),
        };

        // The task of a chart that was pushed may fail later, when it signs the chart again.
        let is_signed =
            view.cache.registries.get(&view.target.registry).is_some_and(|it| it.signing.is_some());
        let signed_url = status.chart_url.as_ref().filter(|_| is_signed);
        let (pushed, pending): (Vec<_>, Vec<_>) = owned.bootstraps().cloned().partition(|task| {
            condition::is_true(&task.status.get().conditions, JOB_SUCCEEDED)
                || signed_url.is_some_and(|url| *url == task.coordinates.chart_url())
        });
        let provenance = Provenance::of(view, &status, owned, installation.as_ref(), version_of_tasks);
        let is_replaced = crate::render_artifact::is_replaced(view.cache, view.target);
        let is_outdated = match (provenance.in_registry(), provenance.later_chart()) {
            (None, _) => view.target.is_outdated,
            (Some(_), later) => later.is_some_and(|it| !found::is_recovered(view.target, &status, it)),
        };
        Self {
            provenance,
            installation,
            complete_up_to: complete.max(known.map(|it| it.up_to)).unwrap_or(-1),
            has_deleted_predecessor: view.cache.predecessors().last(view.name()) > 0,
            is_replaced,
            is_outdated: is_outdated && !is_replaced,
            pushed: owned::newest(&pushed).cloned(),
            pending,
            newest: owned::newest(owned.bootstraps()).cloned(),
            has_chart_url: status.chart_url.is_some(),
        }
    }

    /// Returns whether the Target changes nothing until `recover` has run.
    pub(crate) fn awaits_recovery(&self) -> bool {
        self.is_replaced || self.is_outdated
    }

    /// Returns the joined charts, or `None` if the content of no chart is known.
    pub(crate) fn installation(&self) -> Option<&Installation> {
        self.installation.as_ref()
    }

    /// Returns whether the status names a chart, so that a cluster may follow the Target.
    pub(crate) fn has_chart_url(&self) -> bool {
        self.has_chart_url
    }

    /// Returns whether the registry may have charts of another management cluster, of which the Target knows nothing yet.
    pub(crate) fn is_unexplored(&self) -> bool {
        !self.has_chart_url
            && !self.has_deleted_predecessor
            && self.installation.is_none()
            && self.provenance.in_registry().is_none()
    }

    /// Returns whether the Target continues charts whose writer may still be at work, and only stops for a later chart.
    pub(crate) fn may_have_rival(&self) -> bool {
        self.version() > 0 && self.provenance.had_earlier_charts() && !self.has_deleted_predecessor
    }

    /// Returns the version of the newest chart; 0 if there is none.
    pub(crate) fn version(&self) -> i64 {
        self.installation.as_ref().map_or(0, |it| it.version)
    }

    /// Returns whether the workloads of all charts before `version` are known.
    pub(crate) fn precedes(&self, version: i64) -> bool {
        self.complete_up_to >= version - 1
    }

    /// Returns all workloads that the cluster may run, whatever their [`Presence`].
    pub(crate) fn entries(&self) -> &[InstalledRelease] {
        self.installation.as_ref().map_or(&[], |it| &it.releases)
    }

    /// Returns the entries that the newest chart has not dropped.
    pub(crate) fn undropped(&self) -> impl Iterator<Item = &InstalledRelease> {
        self.entries().iter().filter(|it| !it.presence().is_dropped())
    }

    /// Returns the entries whose removal has not even begun.
    pub(crate) fn running(&self) -> impl Iterator<Item = &InstalledRelease> {
        self.entries().iter().filter(|it| it.presence() == Presence::Running)
    }

    /// Returns the entry of the Release with this chart `path`.
    pub(crate) fn entry_at(&self, path: &str) -> Option<&InstalledRelease> {
        self.entries().iter().find(|it| *it.repository == *path)
    }

    /// Returns the records of removals in the newest chart.
    pub(crate) fn removed(&self) -> &[RemovedRelease] {
        self.installation.as_ref().map_or(&[], |it| &it.removed)
    }

    /// Returns what the newest chart records about its writer and its cluster, or `None` if the content of no chart is known.
    pub(crate) fn record(&self) -> Option<&ChartRecord> {
        self.installation.as_ref().map(|it| &*it.record)
    }

    /// Returns the entries of the last pushed chart, or `None` if its task is gone.
    ///
    /// After a restore, the registry may have a later chart than the tasks, and that one counts. If no task has pushed its chart,
    /// the newest task counts, because a backup lacks their status.
    pub(crate) fn pushed_entries(&self) -> Option<&[InstalledRelease]> {
        if self.provenance.is_ahead_of_tasks() || self.is_pushed_task_overtaken() {
            return Some(self.entries());
        }
        Some(&self.pushed.as_ref().or(self.newest.as_ref())?.installs)
    }

    /// Returns whether the last pushed task comes from a backup, and the pending ones continue a later chart.
    fn is_pushed_task_overtaken(&self) -> bool {
        let pushed = self.pushed.as_deref().and_then(version_of);
        let pending = self.pending.iter().filter_map(|task| version_of(task));
        pushed.is_some_and(|pushed| self.provenance.has_lost_chart_after(pushed, pending))
    }

    /// Returns the entries of the newest task, even if it has not pushed its chart. Returns `None` without any task.
    pub(crate) fn planned_entries(&self) -> Option<&[InstalledRelease]> {
        Some(&self.newest.as_ref()?.installs)
    }

    /// Returns the task of the last chart that was pushed.
    pub(crate) fn pushed_task(&self) -> Option<&Arc<CachedRenderTask>> {
        self.pushed.as_ref()
    }

    /// Returns the tasks of the charts that were not pushed.
    pub(crate) fn pending_tasks(&self) -> &[Arc<CachedRenderTask>] {
        &self.pending
    }
}
