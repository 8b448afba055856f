//! The few numbers that decide whether a Deployment, StatefulSet or DaemonSet is healthy.

use std::fmt;

use jiff::Timestamp;
use serde_json::Value;

use crate::objects::{condition, time};

/// The label with the namespace of the HelmRelease that has installed an object.
pub const FLUX_NAMESPACE_LABEL: &str = "helm.toolkit.fluxcd.io/namespace";
const FLUX_NAME_LABEL: &str = "helm.toolkit.fluxcd.io/name";

/// A kind in `apps/v1` whose health is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum WorkloadKind {
    /// A Deployment.
    Deployment,
    /// A StatefulSet.
    StatefulSet,
    /// A DaemonSet.
    DaemonSet,
}

impl WorkloadKind {
    /// All of them.
    pub const ALL: &[Self] = &[Self::Deployment, Self::StatefulSet, Self::DaemonSet];

    /// Returns the name of the kind.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Deployment => "Deployment",
            Self::StatefulSet => "StatefulSet",
            Self::DaemonSet => "DaemonSet",
        }
    }
}

/// The kind of a workload, and its `NAMESPACE/NAME`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Id(pub WorkloadKind, pub Box<str>);

impl Id {
    /// Reads an entry of Flux's inventory, which is `NAMESPACE_NAME_GROUP_KIND`.
    pub fn of_inventory(entry: &str) -> Option<Self> {
        let (object, kind) = entry.rsplit_once("_apps_")?;
        let kind = WorkloadKind::ALL.iter().find(|it| it.as_str() == kind)?;
        Some(Self(*kind, object.replacen('_', "/", 1).into()))
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.0.as_str(), self.1)
    }
}

/// The Pods of a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pods {
    pub wanted: u32,
    pub available: u32,
    /// The condition `Available`, which only Deployments have.
    pub are_enough: Option<bool>,
}

impl Pods {
    /// A Deployment with `maxUnavailable: 1` calls itself available without its only Pod, so that is not believed.
    pub fn are_healthy(self) -> bool {
        self.wanted == 0 || self.available > 0 && self.are_enough.unwrap_or(self.are_half_of(self.wanted))
    }

    pub fn are_half_of(self, wanted: u32) -> bool {
        self.available >= wanted.div_ceil(2)
    }
}

/// A Deployment, StatefulSet or DaemonSet.
#[derive(Clone, Debug, PartialEq)]
pub struct Workload {
    /// The name of its HelmRelease.
    pub(crate) release: Box<str>,
    pub(crate) pods: Pods,
    /// Whether its status was written for an earlier spec.
    pub(crate) is_stale: bool,
    /// Whether an operator has created it, and has copied the labels. The operator may also delete it.
    pub(crate) has_owner: bool,
    /// Since when its Pods have been as they are, at least.
    pub(crate) since: Option<Timestamp>,
}

impl From<&Value> for Workload {
    fn from(object: &Value) -> Self {
        let (metadata, status) = (&object["metadata"], &object["status"]);
        let number = |value: &Value| value.as_u64().map(|it| u32::try_from(it).unwrap_or(u32::MAX));
        let observed = status["observedGeneration"].as_i64();
        // A DaemonSet has no number before its controller has seen it.
        let scheduled = number(&status["desiredNumberScheduled"]).filter(|_| observed.is_some());
        let condition = condition(object, "Available");
        let pods = Pods {
            wanted: scheduled.or(number(&object["spec"]["replicas"])).unwrap_or(1),
            available: number(&status["availableReplicas"])
                .or(number(&status["numberAvailable"]))
                .unwrap_or(0),
            are_enough: condition.map(|it| it["status"] != "False"),
        };
        let unavailable = condition.filter(|it| it["status"] == "False");
        let writes = metadata["managedFields"].as_array().into_iter().flatten();
        let status_writes =
            writes.filter(|it| it["subresource"] == "status").filter_map(|it| time(&it["time"]));
        Self {
            release: metadata["labels"][FLUX_NAME_LABEL].as_str().unwrap_or_default().into(),
            pods,
            is_stale: observed < metadata["generation"].as_i64(),
            has_owner: !metadata["ownerReferences"][0].is_null(),
            since: unavailable.and_then(|it| time(&it["lastTransitionTime"])).or_else(|| status_writes.max()),
        }
    }
}
