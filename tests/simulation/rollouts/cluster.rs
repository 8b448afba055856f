//! A cluster that knows which revision it runs and whether that is healthy, with its agent.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use oci_registry::Digest;
use serde_json::Value;
use solar_api::{ChartState, Health, HealthState, TargetReportSpec};
use solar_controller::cli::dev::cluster::{SimulatedCluster, StoredCharts};

/// The `replicaCount` of a revision.
pub type Revision = u64;

/// The seconds between two equal reports.
const HEARTBEAT: u64 = 280;

/// How a revision behaves on every cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quality {
    Good,
    FailsToInstall,
    /// After so many seconds, which are fewer than those of a soak.
    Crashes(u64),
}

/// What is wrong with one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// It installs, but does not report.
    Silent,
    FailsToInstall,
    Crashes,
}

/// The state of the workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Healthy,
    Failed,
    /// Since this second of the story.
    Unhealthy(u64),
}

/// What a report says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct News {
    pub revision: Revision,
    pub outcome: Outcome,
    /// The seconds since the cluster first ran the revision.
    pub age: u64,
}

/// An installed bootstrap chart.
struct Chart {
    revision: Option<Revision>,
    report: TargetReportSpec,
}

/// A report is due when any of this changes.
#[derive(PartialEq)]
struct Subject {
    chart: usize,
    outcome: Outcome,
    uid: Value,
    request: Value,
}

#[derive(Default)]
pub struct Cluster {
    pub trouble: Option<Trouble>,
    /// The seconds that an installation takes.
    lag: u64,
    flux: SimulatedCluster,
    digest: Option<Digest>,
    /// The charts that its Target has offered, the oldest first.
    charts: Vec<Chart>,
    pinned: Option<usize>,
    busy_until: u64,
    first_runs: BTreeMap<Revision, u64>,
    unhealthy_since: Option<(Revision, u64)>,
    last_report: Option<(Subject, u64)>,
}

impl Cluster {
    pub fn new(lag: u64) -> Self {
        Self { lag, ..Self::default() }
    }

    /// Returns the revision in the newest chart of its Target.
    pub fn offered(&self) -> Option<Revision> {
        self.charts.last()?.revision
    }

    /// Pulls the chart of `target`, if it is new.
    pub fn follow(&mut self, target: &Value, charts: &StoredCharts<'_>, second: u64) {
        let url = target["status"]["chartURL"].as_str().unwrap_or_default();
        let digest = charts.digest(url);
        if digest.is_none() || digest == self.digest {
            return;
        }
        self.flux.install(url, charts);
        let workload = self.flux.model().releases().find_map(|release| release.workload);
        let revision = workload.and_then(|it| it.values["replicaCount"].as_u64());
        self.charts.push(Chart { revision, report: self.flux.report(false) });
        (self.digest, self.busy_until) = (digest, second + self.lag);
    }

    /// Returns to the chart before the newest, and stays there.
    pub fn pin(&mut self) {
        self.pinned = self.charts.len().checked_sub(1).map(|newest| newest.saturating_sub(1));
    }

    /// Ends its trouble and its pin.
    pub fn repair(&mut self) {
        (self.trouble, self.pinned, self.last_report) = (None, None, None);
    }

    /// Returns whether it installs what it is offered, and says so.
    pub fn is_responsive(&self) -> bool {
        self.pinned.is_none() && self.trouble != Some(Trouble::Silent)
    }

    fn outcome(&mut self, revision: Revision, quality: Quality, second: u64) -> Outcome {
        let age = second - *self.first_runs.entry(revision).or_insert(second);
        let has_crashed = matches!(quality, Quality::Crashes(after) if age >= after);
        let earlier = self.unhealthy_since.take().filter(|(of, _)| *of == revision);
        if quality == Quality::FailsToInstall || self.trouble == Some(Trouble::FailsToInstall) {
            Outcome::Failed
        } else if has_crashed || self.trouble == Some(Trouble::Crashes) {
            Outcome::Unhealthy(self.unhealthy_since.insert(earlier.unwrap_or((revision, second))).1)
        } else {
            Outcome::Healthy
        }
    }

    /// Lets one second pass. Returns the report that the agent sends, if any.
    pub fn run(
        &mut self,
        target: &Value,
        qualities: &BTreeMap<Revision, Quality>,
        epoch: Timestamp,
        second: u64,
    ) -> Option<(News, TargetReportSpec)> {
        let chart = self.pinned.or(self.charts.len().checked_sub(1).filter(|_| second >= self.busy_until))?;
        let revision = self.charts[chart].revision?;
        let outcome = self.outcome(revision, qualities[&revision], second);
        let (uid, request) = (&target["metadata"]["uid"], &target["status"]["reportRequestTime"]);
        let subject = Subject { chart, outcome, uid: uid.clone(), request: request.clone() };
        let is_said = |(last, at): &(Subject, u64)| *last == subject && second < at + HEARTBEAT;
        if self.trouble == Some(Trouble::Silent) || self.last_report.as_ref().is_some_and(is_said) {
            return None;
        }
        self.last_report = Some((subject, second));

        let time = |second| Some(Time(epoch + std::time::Duration::from_secs(second)));
        let mut report = TargetReportSpec {
            observed_at: time(second),
            requested_at: serde_json::from_value(request.clone()).unwrap(),
            target_uid: uid.as_str().map(Into::into),
            ..self.charts[chart].report.clone()
        };
        let entry = &mut report.releases[0];
        entry.health = Some(Health { state: HealthState::Healthy, ..Health::default() });
        match outcome {
            Outcome::Healthy => {}
            Outcome::Failed => (entry.state, entry.message) = (ChartState::Failed, Some("Helm fails".into())),
            Outcome::Unhealthy(since) => {
                let message = Some("Deployment web/web has 0 of 1 Pods available".into());
                entry.health = Some(Health { state: HealthState::Unhealthy, since: time(since), message });
            }
        }
        Some((News { revision, outcome, age: second - self.first_runs[&revision] }, report))
    }
}
