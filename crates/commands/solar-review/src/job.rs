//! What is to be compared.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::Serialize;
use serde_json::Value;
use solar_api::WorkloadSettings;

/// Where a chart comes from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Address {
    /// The entrypoint of a ComponentVersion.
    Artifact {
        /// Its host and path.
        repository: String,
        /// Its tag, which may end in `@DIGEST`.
        tag: String,
        /// Whether the ComponentVersion says that the host has no TLS.
        is_insecure: bool,
        /// The version of the chart, if the ComponentVersion states it.
        version: String,
    },
    /// `spec.chart` of a Release.
    Range {
        /// The OCI repository, or the Helm repository.
        url: String,
        /// The chart in a Helm repository.
        name: Option<String>,
        /// A version or a range.
        range: String,
    },
    /// The chart is not known, for this reason.
    Unknown(String),
}

/// What many Targets have in common.
#[derive(Debug, PartialEq)]
pub struct Setup {
    /// The chart.
    pub chart: Address,
    /// The name of the Helm release.
    pub release_name: String,
    /// The namespace of objects that name none.
    pub namespace: String,
    /// The files with values. Later ones win.
    pub values: Vec<String>,
    /// The patches and the other settings.
    pub settings: WorkloadSettings,
}

impl Setup {
    /// Helm knows an owner by these two names.
    pub(crate) fn is_one_owner_with(&self, other: &Self) -> bool {
        (&self.release_name, &self.namespace) == (&other.release_name, &other.namespace)
    }
}

/// A workload on one Target.
#[derive(Clone, Debug)]
pub struct Side {
    /// Targets with equal setups should share one, or they are rendered apart.
    pub setup: Arc<Setup>,
    /// The values from the Target, as JSON.
    pub own: Option<Arc<str>>,
}

impl Side {
    /// Returns the value `variant` that Helm gets, from the last file that sets it.
    pub(crate) fn wanted_variant(&self) -> Value {
        let files = self.setup.values.iter().map(String::as_str).chain(self.own.as_deref());
        let set = files.rev().find_map(|file| solar_input::parse(file).ok()?.pop()?.get("variant").cloned());
        set.unwrap_or_default()
    }
}

/// A stage of a rollout.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Stage {
    /// Counted from 1.
    pub number: usize,
    /// Its name.
    pub name: String,
    /// Whether no earlier stage has a Target of the Release, so that this one has to prove a change.
    #[serde(skip)]
    pub is_first: bool,
}

/// A workload that changes on one Target.
#[derive(Clone, Debug)]
pub struct Job {
    /// The namespace and name of its Release.
    pub release: String,
    /// Its unique name.
    pub workload: String,
    /// The namespace and name of the Target.
    pub target: String,
    /// The stage in which the Target gets the change, unless it gets it at once.
    pub stage: Option<Stage>,
    /// What runs now, unless it is installed.
    pub old: Option<Side>,
    /// What runs afterwards, unless it is uninstalled.
    pub new: Option<Side>,
    /// Whether it is installed just as another Target has it already, so that its faults are not new.
    pub runs_elsewhere: bool,
    /// All workloads of the Target, including this one. Empty if they are not known.
    pub residents: Arc<[Resident]>,
}

/// A workload whose objects a Target has after the change.
#[derive(Clone, Debug)]
pub struct Resident {
    /// The namespace and name of its Release.
    pub release: Arc<str>,
    /// What Helm gets.
    pub side: Side,
    /// Which of its objects the Target has.
    pub stay: Stay,
}

/// Which objects of a workload a Target has after the change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stay {
    /// All, because the workload goes on as it is.
    Runs,
    /// All. This is the new state of a workload that is installed or upgraded.
    Arrives,
    /// All, because it stays as a plain Helm release.
    IsKept,
    /// Only the objects that Helm leaves behind. This is the earlier state of a workload that is upgraded or uninstalled.
    IsReplaced,
}

/// Returns the charts that `jobs` need.
pub(crate) fn addresses(jobs: &[Job]) -> BTreeSet<&Address> {
    jobs.iter().flat_map(|job| [&job.old, &job.new]).flatten().map(|side| &side.setup.chart).collect()
}
