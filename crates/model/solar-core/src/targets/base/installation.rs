//! What a cluster runs, according to the last bootstrap charts of its Target.
//!
//! Each bootstrap chart contains the identities of its workloads, and so does its RenderTask. The next chart copies them. If
//! the task of the version before is missing, the chart is read from the registry.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use solar_api::conditions::render_task as reason;
use solar_api::{ChartRecord, JsonObject, RenderTaskType};

use crate::charts::layout;
use crate::naming::identity::Workload;
use crate::render_task::{self, CachedRenderTask, InstalledRelease, RemovedRelease};
use crate::reporting::condition;

/// The workloads that a cluster may run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Installation {
    /// The version of the newest bootstrap chart that is included; 0 if it is that of a former Target.
    pub version: i64,
    /// The name of that chart.
    pub chart: Box<str>,
    /// The releases.
    pub releases: Vec<InstalledRelease>,
    /// The records of removals in that chart.
    pub removed: Arc<[RemovedRelease]>,
    /// What that chart records about its writer and its cluster.
    pub record: Arc<ChartRecord>,
}

impl Installation {
    /// Returns the installation in the tasks of one Target: the last bootstrap chart that was pushed, and all later ones, which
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

    /// Returns the installation in a bootstrap task, and whether its chart is pushed. Returns `None` if it will not be pushed: the
    /// tag has another chart, or an earlier version of the controller has created the task without identities or values.
    pub(crate) fn of_task(task: &CachedRenderTask) -> Option<(Self, bool)> {
        let (version, conditions) = (version_of(task)?, task.status.get().conditions);
        let facts = task.bootstrap.as_ref()?;
        let (releases, removed) = (task.installs.to_vec(), facts.removed.clone());
        let (chart, record) = (task.bootstrap_name().into(), facts.record.clone());
        let installation = Self { version, chart, releases, removed, record };
        let is_pushed = condition::is_true(&conditions, reason::JOB_SUCCEEDED);
        (is_pushed || installation.is_complete() && facts.has_values).then_some((installation, is_pushed))
    }

    /// Adds the releases that only `earlier` has. The cluster runs them until it installs the newer chart.
    pub fn after(mut self, earlier: Self) -> Self {
        let keys = |release: &InstalledRelease| {
            let name = release.identity.split('/').next().unwrap_or_default();
            [(0, release.name.clone()), (1, release.repository.clone()), (2, Arc::from(name))]
        };
        let known: BTreeSet<_> = self.releases.iter().flat_map(keys).collect();
        let is_new = |release: &InstalledRelease| !keys(release).iter().any(|key| known.contains(key));
        for mut release in earlier.releases.into_iter().filter(is_new) {
            release.is_dropped = true;
            self.releases.push(release);
        }
        self
    }

    /// Notes the values that the entries of the newest chart take from its `userdata`.
    pub fn with_userdata(mut self, userdata: &JsonObject) -> Self {
        render_task::take_values(&mut self.releases, userdata);
        self
    }

    /// Returns the installation with the higher version, or `self` if they have the same.
    pub fn or_newer(self, other: Self) -> Self {
        if other.version > self.version { other } else { self }
    }

    /// Returns the installation for a Target that replaces the one with this installation. Its versions begin again.
    ///
    /// It inherits no key, because its cluster may be a clone, and the original must not be able to open its logins.
    pub fn for_successor(mut self) -> Self {
        self.version = 0;
        let had_reported = self.record.had_reported;
        self.record = Arc::new(ChartRecord { had_reported, ..ChartRecord::default() });
        for record in Arc::make_mut(&mut self.removed) {
            record.after_version = 0;
        }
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

/// Returns the version of a bootstrap task, unless its tag has another chart.
pub(crate) fn version_of(task: &CachedRenderTask) -> Option<i64> {
    let is_bootstrap = task.type_ == RenderTaskType::Bootstrap;
    let version = layout::parse_bootstrap_tag(&task.coordinates.tag).filter(|_| is_bootstrap)?;
    let conditions = task.status.get().conditions;
    render_task::failure(&conditions).is_none_or(|it| it.reason != reason::TAG_TAKEN).then_some(version)
}

/// What an actor knows about bootstrap charts whose tasks are not in the cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Known {
    /// No chart up to this version has workloads that are missing in `installation`.
    pub up_to: i64,
    /// What the cluster runs; `None` if there is no chart.
    pub installation: Option<Arc<Installation>>,
    /// Whether the actor has made the newest chart itself, and not found it.
    pub is_own: bool,
}
