//! A cluster that knows which revision it runs and whether that is healthy, with its agent. The health in its reports comes
//! from the real code of `solar-report`, which sees a played Pod.

use std::collections::BTreeMap;

use flux_model::kubelet::{Pod, Program};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use oci_registry::Digest;
use serde_json::Value;
use solar_api::{ChartState, Health, TargetReportSpec};
use solar_controller::cli::dev::cluster::{SimulatedCluster, StoredCharts};
use solar_controller::cli::dev::pods::SimulatedWorkload;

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
    /// It runs out of memory some seconds after each start, so that it is ready most of the time.
    Restarts,
}

/// The seconds for which such a revision is ready.
const BETWEEN_RESTARTS: u64 = 5;

/// What is wrong with one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// It installs, but does not report.
    Silent,
    /// It falls silent when it installs this revision, and stays so.
    CutOffBy(Revision),
    FailsToInstall,
    Crashes,
    /// The node of its Pod is down, and reboots when the cluster is repaired.
    LostNode,
    /// It reports once that it cannot fetch charts, and then leaves with what it has.
    SailsAway,
}

/// The state of the workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkloadState {
    Healthy,
    Failed,
    /// Since this second of the story.
    Unhealthy(u64),
    /// Its node is down.
    Degraded,
}

/// What a report says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct News {
    pub revision: Revision,
    pub outcome: WorkloadState,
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
    outcome: WorkloadState,
    health: Health,
    uid: Value,
    request: Value,
}

/// The Pod of the revision that runs.
struct Running {
    revision: Revision,
    workload: SimulatedWorkload,
    /// What the Pod was last told.
    outcome: WorkloadState,
    health: Health,
    /// When the agent reports again by itself.
    due: Option<Timestamp>,
}

impl Running {
    fn new(revision: Revision, quality: Quality, now: Timestamp) -> Self {
        let seconds = BETWEEN_RESTARTS.cast_signed();
        let program = if quality == Quality::Restarts {
            Program::RunsOutOfMemoryAfter(seconds)
        } else {
            Program::Serves
        };
        let workload = SimulatedWorkload::new("web", program, now);
        Self {
            revision,
            workload,
            outcome: WorkloadState::Healthy,
            health: Health::default(),
            due: Some(now),
        }
    }

    /// Makes the Pod follow `outcome`. Returns whether the agent has a reason of its own to report.
    fn follow(&mut self, outcome: WorkloadState, quality: Quality, now: Timestamp) -> bool {
        let before = std::mem::replace(&mut self.outcome, outcome);
        if before == WorkloadState::Degraded && outcome != before {
            self.workload.change(now, Pod::reboot);
        }
        match outcome {
            _ if outcome == before => {}
            WorkloadState::Degraded => self.workload.change(now, Pod::lose_node),
            WorkloadState::Unhealthy(_) if quality != Quality::Restarts => {
                self.workload.change(now, |pod, now| pod.set(Program::Crashes, now));
            }
            _ => {}
        }
        let is_due = self.due.is_some_and(|due| due <= now);
        if is_due || outcome != before {
            (self.health, self.due) = self.workload.health(now);
        }
        is_due
    }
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
    running: Option<Running>,
    last_report: Option<(Subject, u64)>,
    has_sailed: bool,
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
        (self.trouble, self.pinned, self.last_report, self.has_sailed) = (None, None, None, false);
    }

    /// Returns whether it installs what it is offered, and says so.
    pub fn is_responsive(&self) -> bool {
        self.pinned.is_none() && !matches!(self.trouble, Some(Trouble::Silent | Trouble::SailsAway))
    }

    fn outcome(&mut self, revision: Revision, quality: Quality, second: u64) -> WorkloadState {
        // A new Pod of such a revision is ready at first, even if the cluster has run it before.
        if quality == Quality::Restarts && self.running.as_ref().is_none_or(|it| it.revision != revision) {
            self.first_runs.remove(&revision);
        }
        let age = second - *self.first_runs.entry(revision).or_insert(second);
        let has_crashed = match quality {
            Quality::Crashes(after) => age >= after,
            Quality::Restarts => age >= BETWEEN_RESTARTS,
            Quality::Good | Quality::FailsToInstall => false,
        };
        let earlier = self.unhealthy_since.take().filter(|(of, _)| *of == revision);
        if quality == Quality::FailsToInstall || self.trouble == Some(Trouble::FailsToInstall) {
            WorkloadState::Failed
        } else if has_crashed || self.trouble == Some(Trouble::Crashes) && quality != Quality::Restarts {
            WorkloadState::Unhealthy(self.unhealthy_since.insert(earlier.unwrap_or((revision, second))).1)
        } else if self.trouble == Some(Trouble::LostNode) && quality == Quality::Good {
            WorkloadState::Degraded
        } else {
            WorkloadState::Healthy
        }
    }

    /// Returns the health of the Pod, and whether the agent has a reason of its own to report. A new revision, and the end of a
    /// crash, bring a new Pod.
    fn health(
        &mut self,
        revision: Revision,
        quality: Quality,
        outcome: WorkloadState,
        now: Timestamp,
    ) -> (Health, bool) {
        let is_crashing = |outcome| matches!(outcome, WorkloadState::Unhealthy(_));
        let kept = self
            .running
            .take()
            .filter(|it| it.revision == revision && (it.outcome == outcome || !is_crashing(it.outcome)));
        let running = self.running.insert(kept.unwrap_or_else(|| Running::new(revision, quality, now)));
        let is_due = running.follow(outcome, quality, now);
        (running.health.clone(), is_due)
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
        let (revision, is_leaving) = (self.charts[chart].revision?, self.trouble == Some(Trouble::SailsAway));
        if self.trouble == Some(Trouble::CutOffBy(revision)) {
            self.trouble = Some(Trouble::Silent);
        }
        self.pinned = self.pinned.or(is_leaving.then_some(chart));
        let outcome = self.outcome(revision, qualities[&revision], second);
        let (uid, request) = (&target["metadata"]["uid"], &target["status"]["reportRequestTime"]);
        let now = epoch + std::time::Duration::from_secs(second);
        let (health, is_due) = self.health(revision, qualities[&revision], outcome, now);
        let subject =
            Subject { chart, outcome, health: health.clone(), uid: uid.clone(), request: request.clone() };
        let is_said = |(last, at): &(Subject, u64)| *last == subject && second < at + HEARTBEAT && !is_due;
        let has_sailed = std::mem::replace(&mut self.has_sailed, is_leaving);
        let is_quiet = if is_leaving { has_sailed } else { self.last_report.as_ref().is_some_and(is_said) };
        if self.trouble == Some(Trouble::Silent) || is_quiet {
            return None;
        }
        self.last_report = Some((subject, second));

        let mut report = TargetReportSpec {
            observed_at: Some(Time(now)),
            requested_at: serde_json::from_value(request.clone()).unwrap(),
            target_uid: uid.as_str().map(Into::into),
            ..self.charts[chart].report.clone()
        };
        let entry = &mut report.releases[0];
        if outcome == WorkloadState::Failed {
            (entry.state, entry.message) = (ChartState::Failed, Some("Helm fails".into()));
        } else {
            entry.health = Some(health);
        }
        if let Some(bootstrap) = report.bootstrap.as_mut().filter(|_| is_leaving) {
            bootstrap.state = ChartState::FetchFailed;
        }
        Some((News { revision, outcome, age: second - self.first_runs[&revision] }, report))
    }
}
