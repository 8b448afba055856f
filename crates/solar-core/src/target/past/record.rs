//! What a cluster may run, according to the tasks of its Target and to what the actor knows besides them.

use std::sync::Arc;

use crate::layout;
use crate::render_task::{CachedRenderTask, InstalledRelease, RemovedRelease};
use crate::target::base::installation::{Installation, version_of};
use crate::target::base::view::View;

/// The record that a decision uses.
pub(crate) struct Record {
    pub(crate) installation: Option<Installation>,
    up_to: i64,
    /// Whether it includes a later chart than the tasks of the Target.
    is_later: bool,
    /// Whether this Target object has made the newest chart. Otherwise it has not seen which Releases were unbound.
    pub(crate) is_own: bool,
    /// Whether it only comes from tasks that this Target object has not created.
    pub(crate) is_restored: bool,
}

impl Record {
    /// Combines the tasks of a Target with what its actor knows.
    pub(crate) fn of(view: &View<'_>, tasks: &[Arc<CachedRenderTask>]) -> Self {
        let known = view.memory.known.as_ref();
        let tasks: Vec<&CachedRenderTask> = tasks.iter().map(AsRef::as_ref).collect();
        let of_tasks = Installation::of_tasks(&tasks);
        let complete = of_tasks.as_ref().filter(|installation| installation.is_complete());
        let up_to = complete.map(|it| it.version).max(known.map(|known| known.up_to)).unwrap_or(-1);
        let originals = tasks.iter().filter(|task| task.bootstrap.as_ref().is_some_and(|it| it.is_original));
        let made = originals.filter_map(|task| version_of(task)).max();
        let is_restored = of_tasks.is_some() && made.is_none() && known.is_none();
        let expected = known.filter(|known| known.is_own).map(|known| known.up_to);
        // The status only names a chart once this object has decided about all its entries, unless it came from a backup.
        let status = view.target.status.get();
        let is_from_backup =
            status.conditions.iter().any(|it| it.last_transition_time.0.as_second() < view.target.created);
        let url = status.chart_url.filter(|_| !is_from_backup);
        let published = url.and_then(|url| layout::parse_bootstrap_tag(url.rsplit(':').next()?));
        let own_up_to = made.max(expected).max(published).unwrap_or_default();
        let known = known.and_then(|known| known.installation.as_deref());
        let is_later = known.map(|it| it.version) > of_tasks.as_ref().map(|it| it.version);
        let installation = match (known, of_tasks) {
            (Some(known), Some(of_tasks)) if known.version >= of_tasks.version => {
                Some(known.clone().after(of_tasks))
            }
            (known, of_tasks) => of_tasks.or_else(|| known.cloned()),
        };
        let is_own = installation.as_ref().is_some_and(|it| (1..=own_up_to).contains(&it.version));
        Self { installation, up_to, is_later, is_own, is_restored }
    }

    /// Returns the workloads that the cluster may run.
    pub(crate) fn entries(&self) -> &[InstalledRelease] {
        self.installation.as_ref().map_or(&[], |installation| &installation.releases)
    }

    /// Returns the records of removals in the newest chart.
    pub(crate) fn removed(&self) -> &[RemovedRelease] {
        self.installation.as_ref().map_or(&[], |installation| &installation.removed)
    }

    /// Returns the version of the newest chart; 0 if there is none.
    pub(crate) fn version(&self) -> i64 {
        self.installation.as_ref().map_or(0, |installation| installation.version)
    }

    /// Returns whether the record includes all charts before `version`.
    pub(crate) fn precedes(&self, version: i64) -> bool {
        self.up_to >= version - 1
    }

    /// Returns the releases of the record if it is ahead of the tasks, as after a restore. Otherwise returns `of_task`.
    pub(crate) fn or<'a>(
        &'a self,
        of_task: Option<&'a [InstalledRelease]>,
    ) -> Option<&'a [InstalledRelease]> {
        let later = self.installation.as_ref().filter(|_| self.is_later);
        later.map(|installation| &*installation.releases).or(of_task)
    }
}
