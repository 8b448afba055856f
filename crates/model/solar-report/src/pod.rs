//! The small form of a Pod. Of the Pod's spec, it only has the name of the node.

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use crate::container::{Activity, Container, MAX_NAME, word};
use crate::cron::Run;
use crate::objects::{condition, time};
use crate::trouble::after;
use crate::workload::{Id, WorkloadKind};

/// The most containers of a Pod that are read.
const MAX_CONTAINERS: usize = 64;
const MAX_REVISION: usize = 320;
/// The kubelet sets the first conditions of a Pod within this time.
const FIRST_STATUS: SignedDuration = SignedDuration::from_secs(2);

/// Where a Pod is, whatever its containers do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// It waits for the scheduler or the kubelet.
    Arriving,
    /// The scheduler finds no node for it.
    Unschedulable,
    OnNode,
    /// Its node has failed. The node says so, or the Pod is not ready although its containers were when the kubelet last reported.
    Lost,
    /// It is being deleted or evicted.
    Leaving,
}

/// An eviction that a Pod has caused itself. Others are the node's doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Eviction {
    /// It has exceeded its own limit of storage.
    OverLimit,
    /// Its node ran short of memory, and it used more than it had requested.
    OverRequest,
    /// It has ended as `Succeeded`, and was neither deleted nor disrupted. The Pod of a workload never completes by itself, and
    /// the kubelet only omits the condition `DisruptionTarget` if it enforces a limit of storage.
    Unexplained,
}

impl Eviction {
    fn of(pod: &Value) -> Option<Self> {
        let status = &pod["status"];
        if status["reason"] == "Evicted" {
            return Self::named_in(&status["message"]);
        }
        // The kubelet drops the reason and the message of an eviction if all containers exit with 0.
        if status["phase"] != "Succeeded" || !status["reason"].is_null() {
            return None;
        }
        match condition(pod, "DisruptionTarget").filter(|it| it["status"] == "True") {
            Some(it) if it["reason"] == "TerminationByKubelet" => Self::named_in(&it["message"]),
            None if pod["metadata"]["deletionTimestamp"].is_null() => Some(Self::Unexplained),
            _ => None,
        }
    }

    fn named_in(message: &Value) -> Option<Self> {
        let message = message.as_str()?;
        if message.contains("has larger consumption of memory") {
            return Some(Self::OverRequest);
        }
        (message.contains("exceed") && message.contains("limit")).then_some(Self::OverLimit)
    }

    pub fn reason(self) -> &'static str {
        match self {
            Self::OverLimit => "Evicted for exceeding a limit of storage",
            Self::OverRequest => "Evicted for exceeding its request of memory",
            Self::Unexplained => "Evicted, probably for exceeding a limit of storage",
        }
    }
}

/// A Pod.
#[derive(Clone, Debug, PartialEq)]
pub struct Pod {
    /// Its workload; `None` if it has none, or has ended for good.
    pub(crate) owner: Option<Id>,
    pub(crate) eviction: Option<Eviction>,
    /// What it shows about a CronJob.
    pub(crate) run: Option<Box<Run>>,
    pub(crate) node: Box<str>,
    /// The hash of its template.
    pub(crate) revision: Box<str>,
    pub(crate) created: Option<Timestamp>,
    /// When its sandbox last came or went. It gets a new one when its node reboots.
    sandbox: Option<Timestamp>,
    pub(crate) place: Place,
    /// The place by its own status, without regard to its node.
    own_place: Place,
    pub(crate) is_ready: bool,
    /// Since when it has been as ready or unready as it is. The time for which its node was away does not count.
    pub(crate) since: Option<Timestamp>,
    pub(crate) containers: Box<[Container]>,
    /// The image that it cannot pull, even if it has no workload.
    pub(crate) unpulled: Option<Box<str>>,
}

/// Returns the workload of a Pod, and the hash of its template.
fn owner(metadata: &Value) -> Option<(Id, &str)> {
    let owner = metadata["ownerReferences"].as_array()?.iter().find(|it| it["controller"] == true)?;
    let (name, label) = (owner["name"].as_str()?, |name| metadata["labels"][name].as_str());
    let (kind, name, revision) = match owner["kind"].as_str()? {
        "ReplicaSet" => {
            let hash = label("pod-template-hash")?;
            (WorkloadKind::Deployment, name.strip_suffix(hash)?.strip_suffix('-')?, hash)
        }
        "StatefulSet" => (WorkloadKind::StatefulSet, name, label("controller-revision-hash")?),
        "DaemonSet" => (WorkloadKind::DaemonSet, name, label("controller-revision-hash")?),
        _ => return None,
    };
    Some((Id(kind, format!("{}/{name}", metadata["namespace"].as_str()?).into()), revision))
}

impl From<&Value> for Pod {
    fn from(object: &Value) -> Self {
        let (metadata, status) = (&object["metadata"], &object["status"]);
        let field = |type_, field| condition(object, type_).map_or(&Value::Null, |it| &it[field]);
        let has_ended = status["phase"] == "Succeeded" || status["phase"] == "Failed";
        let (owner, revision) = owner(metadata).filter(|_| !has_ended).unzip();
        let (created, is_ready) = (time(&metadata["creationTimestamp"]), field("Ready", "status") == "True");
        let sandbox = time(field("PodReadyToStartContainers", "lastTransitionTime"));
        let changed = time(field("Ready", "lastTransitionTime"));
        let started = sandbox.max(time(&status["startTime"])).or(created);
        let was_ready = changed > started.map(|started| after(started, FIRST_STATUS));

        let is_rebuilt = field("PodReadyToStartContainers", "status") == "False";
        let rebuilt = if is_rebuilt { Some(Timestamp::MAX) } else { sandbox };
        let list = |field: &str| status[field].as_array().into_iter().flatten();
        // Only a sidecar is not ready after it has ended well.
        let has_finished = |it: &&Value| it["state"]["terminated"]["exitCode"] == 0 && it["ready"] == true;
        let preparing = list("initContainerStatuses").filter(|it| !has_finished(it));
        let all = preparing.chain(list("containerStatuses")).take(MAX_CONTAINERS).filter(|_| owner.is_some());
        let containers: Box<[_]> = all.map(|it| Container::of(it, rebuilt, was_ready)).collect();
        let is_gated = field("Ready", "reason") == "ReadinessGatesNotReady";
        let are_ready = field("ContainersReady", "status") != "False"
            && containers.iter().all(|it| it.activity == Activity::Ready);
        let place = if !is_ready && !is_gated && are_ready && !containers.is_empty() {
            Place::Lost
        } else if !metadata["deletionTimestamp"].is_null() || field("DisruptionTarget", "status") == "True" {
            Place::Leaving
        } else if field("PodScheduled", "reason") == "Unschedulable" {
            Place::Unschedulable
        } else if containers.is_empty() && !is_ready {
            Place::Arriving
        } else {
            Place::OnNode
        };
        Self {
            owner,
            eviction: Eviction::of(object),
            run: Run::of(object).map(Box::new),
            node: word(object["spec"]["nodeName"].as_str().unwrap_or_default(), MAX_NAME),
            revision: word(revision.unwrap_or_default(), MAX_REVISION),
            created,
            sandbox,
            place,
            own_place: place,
            is_ready,
            since: changed.max(sandbox).or(created),
            containers,
            unpulled: list("initContainerStatuses")
                .chain(list("containerStatuses"))
                .find_map(crate::container::unpulled_image),
        }
    }
}

impl Pod {
    /// Notes the state of its node. Kubernetes marks a ready Pod itself, and nothing else changes on a node that is lost.
    pub(crate) fn set_node(&mut self, is_lost: bool) {
        self.place = if is_lost && !self.is_ready { Place::Lost } else { self.own_place };
    }

    /// Takes over what was known about it. A StatefulSet gives a new Pod the name of an old one.
    pub(crate) fn continues(&mut self, earlier: Option<&Self>, now: Timestamp) {
        let earlier = earlier.filter(|it| it.created == self.created);
        let is_away = |pod: &Self| matches!(pod.place, Place::Lost | Place::Leaving);
        let has_returned =
            earlier.is_some_and(|it| is_away(it) && !is_away(self) || it.sandbox != self.sandbox);
        for container in &mut self.containers {
            let before = earlier.and_then(|it| it.containers.iter().find(|it| it.name == container.name));
            // Whatever has happened to a Pod that was cut off, or is being stopped, is no crash.
            let is_excused =
                has_returned || self.place == Place::Leaving || earlier.is_some() && before.is_none();
            let before = before.map(|it| Container { was_ready: it.was_ready && !is_excused, ..it.clone() });
            container.was_ready &= !is_excused;
            container.continues(before.as_ref(), now);
            if earlier.is_none() {
                container.infer_loop(self.sandbox.or(self.created));
            }
        }
        if let Some(earlier) = earlier.filter(|_| !self.is_ready) {
            self.since = if has_returned || earlier.is_ready { Some(now) } else { earlier.since };
        }
    }

    /// Returns whether it can affect the health of a workload that has all its Pods.
    pub(crate) fn is_notable(&self) -> bool {
        !self.is_ready || self.containers.iter().any(|it| !it.restarts.is_empty())
    }
}
