//! Gives each Target with the label `solar.opendefense.cloud/simulate` a simulated cluster, and writes its reports.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use futures::StreamExt as _;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, ResourceExt as _};
use oci_embedded::RegistryStore;
use solar_api::names::SIMULATE_LABEL;
use solar_api::{ChartState, Target, TargetReportSpec};
use solar_core::naming::object::ObjectName;
use solar_core::target_report;
use solar_core::time::retry;
use tokio::time::Instant;

use super::cluster::{SimulatedCluster, StoredCharts};
use super::versions::Versions;
use crate::adapters::clock::Clock;
use crate::adapters::kubernetes::{Seen, Whole};
use crate::agent;

#[derive(Default)]
struct Edge {
    cluster: SimulatedCluster,
    /// The last report, without its time and its crashes.
    report: TargetReportSpec,
    is_crashing: bool,
    /// The Target while a chart cannot be fetched. The cluster tries again before each report.
    retry: Option<Target>,
    /// When to report again; `None` while the cluster is silent.
    next: Option<Instant>,
    interval: Duration,
}

impl Edge {
    fn follow(&mut self, target: &Target, store: &RegistryStore) {
        let mode = target.labels().get(SIMULATE_LABEL).map_or("", String::as_str);
        let url = target.status.as_ref().and_then(|status| status.chart_url.as_deref());
        let Some(url) = url.filter(|_| mode != "silent") else { return self.next = None };
        let charts = StoredCharts(vec![store]);
        if mode == "pulling" {
            self.cluster.install_pulling(url, &charts);
        } else {
            self.cluster.install(url, &charts);
        }
        let report = TargetReportSpec {
            target_uid: target.uid(),
            requested_at: target.status.as_ref().and_then(|status| status.report_request_time.clone()),
            ..self.cluster.report(mode == "failing")
        };
        self.retry =
            report.releases.iter().any(|it| it.state == ChartState::FetchFailed).then(|| target.clone());
        let interval = target_report::interval(target.spec.report_interval.as_deref());
        let is_crashing = mode == "crashing";
        if self.next.is_none()
            || (&report, interval, is_crashing) != (&self.report, self.interval, self.is_crashing)
        {
            (self.report, self.interval, self.is_crashing) = (report, interval, is_crashing);
            self.next = Some(Instant::now());
        }
    }

    /// Returns the report of `now`, and plans the next one.
    fn observe(&mut self, now: Timestamp) -> TargetReportSpec {
        let mut report = TargetReportSpec { observed_at: Some(Time(now)), ..self.report.clone() };
        let crash = self.cluster.crash(&mut report, self.is_crashing, now);
        let wait = crash.map_or(self.interval, |at| at.duration_since(now).unsigned_abs().min(self.interval));
        self.next = Some(Instant::now() + wait);
        report
    }
}

/// Simulates the clusters forever. They pull their charts from `store`.
pub async fn simulate(client: Client, store: RegistryStore, clock: Clock) {
    let targets = Api::<Seen<Target, Whole<Target>>>::all(client.clone());
    let mut events = pin!(watcher::watcher(targets, watcher::Config::default().labels(SIMULATE_LABEL)));
    let mut edges: BTreeMap<ObjectName, Edge> = BTreeMap::new();
    let mut versions = Versions::default();
    loop {
        let next = edges.values().filter_map(|edge| edge.next).min();
        tokio::select! {
            biased;
            () = tokio::time::sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {
                for (name, edge) in edges.iter_mut().filter(|(_, edge)| edge.next.is_some() && edge.next <= next) {
                    if let Some(target) = edge.retry.take() {
                        edge.follow(&target, &store);
                    }
                    let mut report = edge.observe(clock.wall());
                    versions.add_to(&mut report, edge.cluster.model(), &client).await;
                    if let Err(problem) = agent::store(&client, name, report).await {
                        edge.next = edge.next.min(Some(Instant::now() + retry::AGENT.longest));
                        tracing::debug!(%name, %problem, "a simulated cluster cannot report");
                    }
                }
            }
            event = events.next() => match event {
                Some(Ok(Event::Apply(seen) | Event::InitApply(seen))) => {
                    if let Ok(Whole(target)) = &seen.cached {
                        edges.entry(seen.name()).or_default().follow(target, &store);
                    }
                }
                Some(Ok(Event::Delete(seen))) => drop(edges.remove(&seen.name())),
                // The list shows the Targets that are left.
                Some(Ok(Event::Init)) => edges.values_mut().for_each(|edge| edge.next = None),
                Some(Ok(Event::InitDone)) => {}
                Some(Err(_)) => tokio::time::sleep(retry::WATCH.first).await,
                None => return,
            },
        }
    }
}
