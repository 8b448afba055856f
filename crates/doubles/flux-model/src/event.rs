//! What a cluster runs, and what happens to it.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde_json::Value;

use crate::Reference;

/// What Helm knows a release by.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HelmName {
    /// The namespace in which Helm stores the release.
    pub storage_namespace: String,
    /// The name of the release.
    pub release_name: String,
}

/// The Helm release of an inner HelmRelease.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Workload {
    /// The name of its HelmRelease.
    pub helm_release: String,
    /// The name of the middle HelmRelease that has created it.
    pub owner: String,
    /// Its key in the bootstrap chart.
    pub unique_name: String,
    /// The URL of the last release chart that has installed or kept it, without a tag.
    pub release_chart: String,
    /// The namespace of its objects.
    pub namespace: String,
    /// The name in Chart.yaml of its own chart.
    pub chart: String,
    /// The URL of its own chart.
    pub url: String,
    /// The version of its own chart.
    pub reference: Reference,
    /// The values template, merged with the values of the Release and the Target.
    pub values: Arc<Value>,
    /// Stands for the UIDs of its objects: every installation on a cluster gets another number.
    pub uid: u64,
    /// The Helm revision: 1 after the installation, and one more after each upgrade.
    pub revision: u64,
    /// The kinds of its objects that an uninstall leaves behind. `*` stands for all.
    pub kept_kinds: Vec<String>,
    /// The version of its chart from which the cluster has the CRDs in `crds`.
    pub crds: Reference,
}

impl Workload {
    /// Returns whether an uninstall leaves its objects of `kind` behind.
    pub fn keeps(&self, kind: &str) -> bool {
        self.kept_kinds.iter().any(|it| it == kind || it == "*")
    }
}

/// Why a workload was uninstalled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The bootstrap chart has neither its unique name nor its middle HelmRelease any more.
    Removed,
    /// The name of a chart, a HelmRelease or a Helm release, or a namespace, has changed on one of the three levels.
    IdentityChanged,
    /// Another release has overwritten or deleted one of its HelmReleases, or has taken its Helm release.
    NameCollision,
}

/// Something that has happened on a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A workload was installed.
    Installed(Workload),
    /// A workload has another chart version, other values or other patches, or was adopted. Contains the new state.
    Upgraded(Workload),
    /// A workload was uninstalled. Contains its last state.
    Uninstalled(Workload, Cause),
    /// The objects of the workload that was just uninstalled stay for good, because Helm looked in the new namespace.
    LeftBehind(Workload),
    /// The guard of the bootstrap chart has failed, so nothing has changed. [`Cluster::refusal`](crate::Cluster::refusal)
    /// says why.
    Refused {
        /// The identities that its message tells the user to state, by unique name.
        identities: BTreeMap<String, String>,
    },
    /// A chart cannot be pulled or read. Its HelmRelease keeps what it has installed.
    Failed {
        /// The name of the HelmRelease.
        helm_release: String,
        /// The URL of the chart; empty for the bootstrap chart.
        url: String,
    },
}

/// Writes one line, such as `upgraded bootstrap-web-podinfo`.
impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Installed(workload) => write!(f, "installed {}", workload.helm_release),
            Self::Upgraded(workload) => write!(f, "upgraded {}", workload.helm_release),
            Self::Uninstalled(workload, cause) => write!(f, "uninstalled {}: {cause}", workload.helm_release),
            Self::LeftBehind(workload) => {
                write!(f, "left behind {} in {}", workload.helm_release, workload.namespace)
            }
            Self::Refused { identities } => {
                f.write_str("refused")?;
                identities.iter().try_for_each(|(name, identity)| write!(f, " {name}={identity}"))
            }
            Self::Failed { helm_release, .. } => write!(f, "failed {helm_release}"),
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Removed => "removed",
            Self::IdentityChanged => "identity changed",
            Self::NameCollision => "name collision",
        })
    }
}
