//! What the status of a Deployment, StatefulSet or DaemonSet says about its Pods.

use std::fmt;

use jiff::Timestamp;
use serde_json::Value;

use crate::container::word;
use crate::objects::{FLUX_MANAGER, condition, time};
use crate::report::fit_ends;
use crate::resources::Resource;

/// The label with the namespace of the HelmRelease that has installed an object.
pub const FLUX_NAMESPACE_LABEL: &str = "helm.toolkit.fluxcd.io/namespace";
const FLUX_NAME_LABEL: &str = "helm.toolkit.fluxcd.io/name";
/// It restarts Pods when their ConfigMap or Secret changes, by default through a variable. That is part of the revision.
const RELOADER: &str = "reloader";
const MAX_REFUSAL: usize = 500;

/// A kind in `apps/v1` whose health is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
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
    pub fn of(resource: &Resource) -> Option<Self> {
        let kind = WorkloadKind::ALL.iter().find(|it| resource.is("apps", it.as_str()))?;
        Some(Self(*kind, format!("{}/{}", resource.namespace, resource.name).into()))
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

    /// Returns the numbers that count. If Pods are read, they show their own faults, and half of them are enough for any kind.
    pub fn counted(self, reads_pods: bool) -> Self {
        Self { are_enough: self.are_enough.filter(|_| !reads_pods), ..self }
    }

    pub fn are_half_of(self, wanted: u32) -> bool {
        self.available >= wanted.div_ceil(2)
    }
}

/// Why Kubernetes keeps Pods of an earlier template.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Brake {
    OnDelete,
    /// With the number of Pods that it keeps.
    Partition(u32),
    Paused,
}

/// What a Deployment says about its last change. The other kinds say nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    Open,
    /// All its new Pods were available at one time.
    Finished,
    /// It has given up, at this time.
    DeadlineExceeded(Option<Timestamp>),
}

/// How far the Pods of a workload have its current template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Update {
    /// The hash of that template, if the status has it.
    pub revision: Option<Box<str>>,
    pub updated: u32,
    pub outdated: u32,
    pub brake: Option<Brake>,
    pub progress: Progress,
}

fn number(value: &Value) -> Option<u32> {
    value.as_u64().map(|it| u32::try_from(it).unwrap_or(u32::MAX))
}

impl Update {
    fn of(object: &Value) -> Self {
        let (spec, status) = (&object["spec"], &object["status"]);
        let progressing = condition(object, "Progressing").unwrap_or(&Value::Null);
        // Only the message names the current ReplicaSet, whose name ends in the hash.
        let replica_set = progressing["message"].as_str().and_then(|it| it.split('"').nth(1));
        let revision = status["updateRevision"].as_str().or(replica_set.and_then(|it| it.rsplit('-').next()));
        let partition = number(&spec["updateStrategy"]["rollingUpdate"]["partition"]).filter(|it| *it > 0);
        let brake = (spec["paused"] == true)
            .then_some(Brake::Paused)
            .or((spec["updateStrategy"]["type"] == "OnDelete").then_some(Brake::OnDelete))
            .or(partition.map(Brake::Partition));
        let daemons = number(&status["currentNumberScheduled"]);
        let total = daemons.or(number(&status["replicas"])).unwrap_or(0);
        // Kubernetes leaves out a zero, but only a status that tracks templates means it.
        let is_tracked =
            progressing.is_object() || revision.is_some() || daemons.is_some() || brake.is_some();
        let updated = number(&status["updatedReplicas"]).or(number(&status["updatedNumberScheduled"]));
        let updated = updated.unwrap_or(if is_tracked { 0 } else { total });
        let progress = match progressing["reason"].as_str() {
            Some("NewReplicaSetAvailable") => Progress::Finished,
            Some("ProgressDeadlineExceeded") => {
                Progress::DeadlineExceeded(time(&progressing["lastTransitionTime"]))
            }
            _ => Progress::Open,
        };
        Self {
            revision: revision.map(Into::into),
            updated,
            outdated: total.saturating_sub(updated),
            brake,
            progress,
        }
    }

    /// Returns the number of outdated Pods that Kubernetes is going to replace by itself.
    pub fn to_replace(&self) -> u32 {
        match self.brake {
            None => self.outdated,
            Some(Brake::Partition(kept)) => self.outdated.saturating_sub(kept),
            Some(Brake::OnDelete | Brake::Paused) => 0,
        }
    }

    /// Returns what keeps every Pod from getting the current template.
    pub fn standstill(&self) -> Option<Brake> {
        self.brake.filter(|_| self.updated == 0 && self.outdated > 0 && self.to_replace() == 0)
    }
}

/// A Deployment, StatefulSet or DaemonSet.
#[derive(Clone, Debug, PartialEq)]
pub struct Workload {
    /// The name of its HelmRelease.
    pub(crate) release: Box<str>,
    pub(crate) pods: Pods,
    pub(crate) update: Update,
    /// Whether its status was written for an earlier spec.
    pub(crate) is_stale: bool,
    /// For a DaemonSet: the generation of the spec that its status was written for.
    observed_by_daemons: Option<i64>,
    /// Whether it is a DaemonSet that had Pods, until a change of its spec has left it without a node.
    pub(crate) has_lost_nodes: bool,
    /// Why admission or a quota refuses its Pods. Only a Deployment says that.
    pub(crate) refusal: Option<(Option<Timestamp>, Box<str>)>,
    /// Whether an operator has created it, and has copied the labels. The operator may also delete it.
    pub(crate) has_owner: bool,
    /// When a manager other than Flux last changed the spec of its Pods, and its name.
    pub(crate) edit: Option<(Timestamp, Box<str>)>,
    /// Since when its Pods have been as they are, at least.
    pub(crate) since: Option<Timestamp>,
}

impl Workload {
    /// Returns whether it has all its Pods, as they are specified.
    pub(crate) fn is_complete(&self) -> bool {
        let is_updated = self.update.to_replace() == 0 && self.update.standstill().is_none();
        let has_given_up = matches!(self.update.progress, Progress::DeadlineExceeded(_));
        let has_pods = self.pods.available >= self.pods.wanted && !self.has_lost_nodes;
        !self.is_stale && is_updated && !has_given_up && has_pods
    }

    /// Returns `has_lost_nodes`. If the nodes themselves go, the generation stays.
    pub(crate) fn loses_all_nodes_of(&self, before: &Self) -> bool {
        let generations = self.observed_by_daemons.zip(before.observed_by_daemons);
        let is_changed = generations.is_some_and(|(now, before)| now > before);
        self.pods.wanted == 0 && (before.has_lost_nodes || is_changed && before.pods.wanted > 0)
    }
}

impl From<&Value> for Workload {
    fn from(object: &Value) -> Self {
        let (metadata, status) = (&object["metadata"], &object["status"]);
        let observed = status["observedGeneration"].as_i64();
        // A DaemonSet has no number before its controller has seen it.
        let scheduled = number(&status["desiredNumberScheduled"]).filter(|_| observed.is_some());
        let refusal =
            condition(object, "ReplicaFailure").filter(|it| it["reason"] == "FailedCreate").map(|it| {
                let message = fit_ends(it["message"].as_str().unwrap_or_default(), MAX_REFUSAL);
                (time(&it["lastTransitionTime"]), message.into())
            });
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
        let is_edit = |it: &&Value| {
            let manager = it["manager"].as_str().unwrap_or_default();
            let is_of_revision = manager == FLUX_MANAGER || manager.eq_ignore_ascii_case(RELOADER);
            !is_of_revision && it["fieldsV1"]["f:spec"]["f:template"]["f:spec"].is_object()
        };
        let edits = writes
            .clone()
            .filter(is_edit)
            .filter_map(|it| Some((time(&it["time"])?, word(it["manager"].as_str()?, 128))));
        let status_writes =
            writes.filter(|it| it["subresource"] == "status").filter_map(|it| time(&it["time"]));
        Self {
            release: metadata["labels"][FLUX_NAME_LABEL].as_str().unwrap_or_default().into(),
            pods,
            update: Update::of(object),
            is_stale: observed < metadata["generation"].as_i64(),
            observed_by_daemons: scheduled.and(observed),
            has_lost_nodes: false,
            refusal,
            edit: edits.max(),
            has_owner: !metadata["ownerReferences"][0].is_null(),
            since: unavailable.and_then(|it| time(&it["lastTransitionTime"])).or_else(|| status_writes.max()),
        }
    }
}
