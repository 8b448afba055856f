//! Reads the Deployments, StatefulSets and DaemonSets that Flux has installed, and all Pods and nodes.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use kube::api::{ApiResource, GroupVersionKind};
use solar_api::TargetReportSpec;
use solar_report::{
    Checks, FLUX_NAMESPACE_LABEL, FirstInstallations, Flux, Node, Pod, Workload, WorkloadKind, Workloads,
    report, report_with_health,
};
use tokio::sync::watch::Sender;

use super::follow::Store;
use crate::adapters::clock::Clock;
use crate::adapters::kubernetes::Problem;

/// How long a refusal must last if the kind could be read before. An API server that has just started may refuse for a moment.
const LASTING_REFUSAL: SignedDuration = SignedDuration::from_mins(2);

const WITHOUT_PODS: &str =
    "health has no causes, and misses short crashes: run `solar-controller connect` again";

const WITHOUT_NODES: &str =
    "a Pod that loses its node while it starts counts as failed: run `solar-controller connect` again";

pub(super) fn resource(kind: WorkloadKind) -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("apps", "v1", kind.as_str()))
}

/// Flux does not label Pods, so no selector finds those of its workloads.
pub(super) fn pods() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", "Pod"))
}

pub(super) fn nodes() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", "Node"))
}

/// Returns the label selector for the objects of the HelmReleases in `flux_namespace`.
pub(super) fn selector(flux_namespace: &str) -> String {
    format!("{FLUX_NAMESPACE_LABEL}={flux_namespace}")
}

/// Returns whether `problem` only means that this reporter has no health to report.
pub(super) fn is_refusal(problem: &Problem) -> bool {
    matches!(problem, Problem::Forbidden(_) | Problem::NotFound)
}

/// Whether the objects of a kind are known, the best first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Sight {
    Current,
    /// The first list is not complete, or the watch has failed.
    #[default]
    Lost,
    Refused,
}

/// The state of one watch.
#[derive(Clone, Copy, Debug, Default)]
struct Watch {
    sight: Sight,
    was_read: bool,
    /// The time of the first refusal since it was read.
    refused_at: Option<Timestamp>,
}

impl Watch {
    const CURRENT: Self = Self { sight: Sight::Current, was_read: true, refused_at: None };

    /// Notes a failure, and returns whether that changes its sight.
    fn lose(&mut self, problem: &Problem, now: Timestamp) -> bool {
        let is_refused = is_refusal(problem)
            && (!self.was_read || now.duration_since(*self.refused_at.get_or_insert(now)) >= LASTING_REFUSAL);
        let sight = if is_refused { Sight::Refused } else { Sight::Lost };
        std::mem::replace(&mut self.sight, sight) != sight
    }
}

/// The workloads, as far as the watches show them.
#[derive(Debug, Default)]
pub(super) struct Watched {
    pub workloads: Workloads,
    pub installations: FirstInstallations,
    kinds: BTreeMap<WorkloadKind, Watch>,
    pods: Watch,
    nodes: Watch,
}

impl Watched {
    /// Returns the report, and when it changes without an event. There is none while a watch is lost, because a report
    /// without health would count as healthy.
    pub fn report(
        &mut self,
        flux: Flux<'_>,
        now: Timestamp,
    ) -> Option<(TargetReportSpec, Option<Timestamp>)> {
        self.installations.observe(flux.releases);
        // The end of the download is an event.
        if self.installations.unread(flux.releases, |name| flux.sources.get(name)).is_some() {
            return None;
        }
        self.workloads.set_skipped_hooks(&self.installations);
        let (report, changes_at) = self.report_in_sight(flux, now)?;
        let skipped = self.installations.skipped_hooks().take(TargetReportSpec::MAX_RELEASES);
        Some((TargetReportSpec { skipped_hooks: skipped.map(Into::into).collect(), ..report }, changes_at))
    }

    fn report_in_sight(
        &mut self,
        flux: Flux<'_>,
        now: Timestamp,
    ) -> Option<(TargetReportSpec, Option<Timestamp>)> {
        let sights =
            WorkloadKind::ALL.iter().map(|kind| self.kinds.get(kind).copied().unwrap_or_default().sight);
        match sights.max()? {
            Sight::Current if self.pods.sight != Sight::Lost && self.nodes.sight != Sight::Lost => {
                // The next round is under way, and its end is an event.
                let has_checked = self.workloads.has_checked(&Checks::of(flux.releases));
                has_checked.then(|| report_with_health(flux, &mut self.workloads, now))
            }
            Sight::Current | Sight::Lost => {
                self.workloads.doubt();
                None
            }
            Sight::Refused => Some((report(flux), None)),
        }
    }
}

/// Where the watch of one kind keeps its objects.
pub(super) struct OfKind<'a> {
    pub kind: WorkloadKind,
    pub to: &'a Sender<Watched>,
    pub clock: Clock,
}

impl Store for OfKind<'_> {
    type Object = Workload;

    fn list(&self, objects: BTreeMap<String, Workload>) {
        self.to.send_modify(|watched| {
            watched.workloads.list(self.kind, objects, self.clock.wall());
            watched.kinds.insert(self.kind, Watch::CURRENT);
        });
    }

    fn change(&self, key: String, object: Option<Workload>) {
        self.to.send_if_modified(|watched| watched.workloads.set(self.kind, &key, object, self.clock.wall()));
    }

    fn lose(&self, problem: Problem) {
        self.to.send_if_modified(|watched| {
            watched.kinds.entry(self.kind).or_default().lose(&problem, self.clock.wall())
        });
    }

    fn excuse(problem: &Problem) -> Option<&'static str> {
        is_refusal(problem).then_some("health is not reported")
    }
}

/// Where the watch of Pods keeps them.
pub(super) struct OfPods<'a> {
    pub to: &'a Sender<Watched>,
    pub clock: Clock,
}

impl Store for OfPods<'_> {
    type Object = Pod;

    fn list(&self, objects: BTreeMap<String, Pod>) {
        self.to.send_modify(|watched| {
            watched.workloads.list_pods(objects, self.clock.wall());
            watched.pods = Watch::CURRENT;
        });
    }

    fn change(&self, key: String, object: Option<Pod>) {
        self.to.send_if_modified(|watched| watched.workloads.set_pod(&key, object, self.clock.wall()));
    }

    fn lose(&self, problem: Problem) {
        let now = self.clock.wall();
        self.to.send_if_modified(|watched| {
            let has_changed = watched.pods.lose(&problem, now);
            if watched.pods.sight == Sight::Refused {
                watched.workloads.forget_pods(now);
            }
            has_changed
        });
    }

    fn excuse(problem: &Problem) -> Option<&'static str> {
        is_refusal(problem).then_some(WITHOUT_PODS)
    }
}

/// Where the watch of nodes keeps them.
pub(super) struct OfNodes<'a> {
    pub to: &'a Sender<Watched>,
    pub clock: Clock,
}

impl Store for OfNodes<'_> {
    type Object = Node;

    fn list(&self, objects: BTreeMap<String, Node>) {
        self.to.send_modify(|watched| {
            watched.workloads.list_nodes(&objects, self.clock.wall());
            watched.nodes = Watch::CURRENT;
        });
    }

    fn change(&self, key: String, object: Option<Node>) {
        self.to.send_if_modified(|watched| watched.workloads.set_node(&key, object, self.clock.wall()));
    }

    fn lose(&self, problem: Problem) {
        let now = self.clock.wall();
        self.to.send_if_modified(|watched| {
            let has_changed = watched.nodes.lose(&problem, now);
            if watched.nodes.sight == Sight::Refused {
                watched.workloads.forget_nodes(now);
            }
            has_changed
        });
    }

    fn excuse(problem: &Problem) -> Option<&'static str> {
        is_refusal(problem).then_some(WITHOUT_NODES)
    }
}
