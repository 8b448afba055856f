//! The record of what a cluster runs, according to the last bootstrap charts of its Target.
//!
//! Each bootstrap chart contains the identities of its workloads, and so does its RenderTask. The next chart copies them. If
//! the task of the version before is missing, the chart is read from the registry.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use solar_api::RenderTaskType;
use solar_api::conditions::render_task as reason;

use crate::condition;
use crate::identity::Workload;
use crate::layout;
use crate::render_task::{self, CachedRenderTask, InstalledRelease};

/// The workloads that a cluster may run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Installation {
    /// The version of the newest bootstrap chart that is included; 0 if it is that of a former Target.
    pub version: i64,
    /// The name of that chart.
    pub chart: Box<str>,
    /// The releases.
    pub releases: Vec<InstalledRelease>,
}

impl Installation {
    /// Returns the record in the tasks of one Target: the last bootstrap chart that was pushed, and all later ones, which
    /// may be pushed at any time.
    pub fn of_tasks(tasks: &[&CachedRenderTask]) -> Option<Self> {
        let mut bootstraps: Vec<_> = tasks.iter().filter_map(|task| Self::of_task(task)).collect();
        bootstraps.sort_by_key(|(installation, _)| Reverse(installation.version));
        if let Some(pushed) = bootstraps.iter().position(|(_, is_pushed)| *is_pushed) {
            bootstraps.truncate(pushed + 1);
        }
        let mut all = bootstraps.into_iter().map(|(installation, _)| installation).reduce(Self::after)?;
        if !all.is_complete() {
            all.complete_from(tasks);
        }
        Some(all)
    }

    /// Returns the record in a bootstrap task, and whether its chart is pushed. Returns `None` if it will not be pushed: the
    /// tag has another chart, or an earlier version of the controller has created the task without identities.
    pub(crate) fn of_task(task: &CachedRenderTask) -> Option<(Self, bool)> {
        let is_bootstrap = task.type_ == RenderTaskType::Bootstrap;
        let version = layout::parse_bootstrap_tag(&task.coordinates.tag).filter(|_| is_bootstrap)?;
        let conditions = task.status.get().conditions;
        if render_task::failure(&conditions).is_some_and(|failed| failed.reason == reason::TAG_TAKEN) {
            return None;
        }
        let installation =
            Self { version, chart: task.bootstrap_name().into(), releases: task.installs.to_vec() };
        let is_pushed = condition::is_true(&conditions, reason::JOB_SUCCEEDED);
        (is_pushed || installation.is_complete()).then_some((installation, is_pushed))
    }

    /// Adds the releases that only `earlier` has. The cluster runs them until it installs the newer chart.
    pub fn after(mut self, earlier: Self) -> Self {
        let keys = |release: &InstalledRelease| {
            let name = release.identity.split('/').next().unwrap_or_default();
            [(0, release.name.clone()), (1, release.repository.clone()), (2, Arc::from(name))]
        };
        let known: BTreeSet<_> = self.releases.iter().flat_map(keys).collect();
        let is_new = |release: &InstalledRelease| !keys(release).iter().any(|key| known.contains(key));
        self.releases.extend(earlier.releases.into_iter().filter(is_new));
        self
    }

    /// Returns the record with the higher version, or `self` if they have the same.
    pub fn or_newer(self, other: Self) -> Self {
        if other.version > self.version { other } else { self }
    }

    /// Returns the record for a Target that replaces the one with this record. The former Target may push further charts
    /// until the cluster is connected to the new one.
    pub fn inherited(mut self) -> Self {
        self.version = 0;
        self.releases.iter_mut().for_each(|release| release.is_assumed = true);
        self
    }

    /// Returns whether all identities are complete.
    pub fn is_complete(&self) -> bool {
        self.releases.iter().all(|release| release.incomplete.is_none())
    }

    fn complete_from(&mut self, tasks: &[&CachedRenderTask]) {
        let workloads = tasks.iter().filter_map(|task| {
            let workload = Workload::parse(task.workload.as_deref()?)?;
            Some((format!("{}:{}", task.coordinates.chart_path(), task.coordinates.tag), workload))
        });
        let workloads: BTreeMap<String, Workload<'_>> = workloads.collect();
        for release in &mut self.releases {
            let tag = release.incomplete.as_deref().unwrap_or_default();
            if let Some(workload) = workloads.get(&format!("{}:{tag}", release.repository)).copied() {
                release.complete(workload);
            }
        }
    }
}

/// What an actor knows about bootstrap charts whose tasks are not in the cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Known {
    /// No chart up to this version has workloads that are missing in the record.
    pub up_to: i64,
    /// The record; `None` if there is no chart.
    pub installation: Option<Arc<Installation>>,
}

/// The record that a decision uses.
pub(super) struct Record {
    pub(super) installation: Option<Installation>,
    up_to: i64,
    /// Whether it includes a later chart than the tasks of the Target.
    is_later: bool,
}

impl Record {
    /// Combines the tasks of a Target with what its actor knows.
    pub(super) fn of(tasks: &[Arc<CachedRenderTask>], known: Option<&Known>) -> Self {
        let tasks: Vec<&CachedRenderTask> = tasks.iter().map(AsRef::as_ref).collect();
        let of_tasks = Installation::of_tasks(&tasks);
        let complete = of_tasks.as_ref().filter(|installation| installation.is_complete());
        let up_to = complete.map(|it| it.version).max(known.map(|known| known.up_to)).unwrap_or(-1);
        let known = known.and_then(|known| known.installation.as_deref());
        let is_later = known.map(|it| it.version) > of_tasks.as_ref().map(|it| it.version);
        let installation = match (known, of_tasks) {
            (Some(known), Some(of_tasks)) if known.version >= of_tasks.version => {
                Some(known.clone().after(of_tasks))
            }
            (known, of_tasks) => of_tasks.or_else(|| known.cloned()),
        };
        Self { installation, up_to, is_later }
    }

    /// Returns whether the record includes all charts before `version`.
    pub(super) fn precedes(&self, version: i64) -> bool {
        self.up_to >= version - 1
    }

    /// Returns the releases of the record if it is ahead of the tasks, as after a restore. Otherwise returns `of_task`.
    pub(super) fn or<'a>(
        &'a self,
        of_task: Option<&'a [InstalledRelease]>,
    ) -> Option<&'a [InstalledRelease]> {
        let later = self.installation.as_ref().filter(|_| self.is_later);
        later.map(|installation| &*installation.releases).or(of_task)
    }
}
