//! Reads the Deployments, StatefulSets and DaemonSets that Flux has installed, in all namespaces.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use kube::api::{ApiResource, GroupVersionKind};
use solar_api::TargetReportSpec;
use solar_report::{
    FLUX_NAMESPACE_LABEL, Flux, Workload, WorkloadKind, Workloads, report, report_with_health,
};
use tokio::sync::watch::Sender;

use super::follow::Store;
use crate::adapters::clock::Clock;
use crate::adapters::kubernetes::Problem;

/// How long a refusal must last if the kind could be read before. An API server that has just started may refuse for a moment.
const LASTING_REFUSAL: SignedDuration = SignedDuration::from_mins(2);

pub(super) fn resource(kind: WorkloadKind) -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("apps", "v1", kind.as_str()))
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Sight {
    Current,
    /// The first list is not complete, or the watch has failed.
    Lost,
    Refused,
}

/// The workloads, as far as the watches show them.
#[derive(Debug, Default)]
pub(super) struct Watched {
    workloads: Workloads,
    sights: BTreeMap<WorkloadKind, Sight>,
    /// The kinds that could be read, with the time of the first refusal since.
    was_read: BTreeMap<WorkloadKind, Option<Timestamp>>,
}

impl Watched {
    /// Returns the report, and when it changes without an event. There is none while a watch is lost, because a report
    /// without health would count as healthy.
    pub fn report(
        &mut self,
        flux: Flux<'_>,
        now: Timestamp,
    ) -> Option<(TargetReportSpec, Option<Timestamp>)> {
        let sights =
            WorkloadKind::ALL.iter().map(|kind| self.sights.get(kind).copied().unwrap_or(Sight::Lost));
        match sights.max()? {
            Sight::Current => Some(report_with_health(flux, &mut self.workloads, now)),
            Sight::Lost => None,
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
            watched.sights.insert(self.kind, Sight::Current);
            watched.was_read.insert(self.kind, None);
        });
    }

    fn change(&self, key: String, object: Option<Workload>) {
        self.to.send_if_modified(|watched| watched.workloads.set(self.kind, &key, object, self.clock.wall()));
    }

    fn lose(&self, problem: Problem) {
        let now = self.clock.wall();
        self.to.send_if_modified(|watched| {
            let lasts = |since: &mut Option<Timestamp>| {
                now.duration_since(*since.get_or_insert(now)) >= LASTING_REFUSAL
            };
            let is_refused = is_refusal(&problem) && watched.was_read.get_mut(&self.kind).is_none_or(lasts);
            let sight = if is_refused { Sight::Refused } else { Sight::Lost };
            watched.sights.insert(self.kind, sight) != Some(sight)
        });
    }

    fn excuse(problem: &Problem) -> Option<&'static str> {
        is_refusal(problem).then_some("health is not reported")
    }
}
