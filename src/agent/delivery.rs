//! Writes the report when it is due.

use std::pin::pin;
use std::sync::atomic::Ordering;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::Client;
use kube::api::{Api, PatchParams, PostParams};
use serde_json::json;
use solar_api::{TargetReport, TargetReportSpec};
use solar_core::naming::object::ObjectName;
use solar_core::target_report::{DEFAULT_INTERVAL, arrival};
use solar_report::{Flux, HelmRelease, OciRepository};
use tokio::sync::watch::{Receiver, Sender};

use super::follow::Listing;
use super::schedule::Schedule;
use super::workloads::Watched;
use super::{Agent, ProblemLog, Program, Target, flux, handover, problem};
use crate::adapters::kubernetes::{Problem, json_patch};

const FIELD_MANAGER: &str = "solar-agent";
/// A larger difference to the clock of the management cluster is corrected. A request takes less time.
const TOLERATED_SKEW: SignedDuration = SignedDuration::from_secs(30);
const FIND: &str = "find the Target";
const WHAT: &str = "write the report";

/// Returns the report without its time, and when it changes without an event. Returns `None` while the state of the cluster
/// is unknown. Then the agent is silent.
fn current(
    releases: &Listing<HelmRelease>,
    sources: &Listing<OciRepository>,
    workloads: &Sender<Watched>,
    now: Timestamp,
) -> Option<(TargetReportSpec, Option<Timestamp>)> {
    match (releases, sources) {
        (Listing::Current(releases), Listing::Current(sources)) => {
            let mut report = None;
            // What a report makes the workloads forget is no news.
            workloads.send_if_modified(|watched| {
                report = watched.report(Flux { releases, sources }, now);
                false
            });
            report
        }
        (Listing::Lost(Problem::NotFound), _) | (_, Listing::Lost(Problem::NotFound)) => {
            Some((flux::missing(), None))
        }
        _ => None,
    }
}

/// Delivers reports forever.
pub(super) async fn deliver(
    agent: &Agent,
    program: &Program,
    mut releases: Receiver<Listing<HelmRelease>>,
    mut sources: Receiver<Listing<OciRepository>>,
    workloads: &Sender<Watched>,
    mut targets: Receiver<Listing<Target>>,
) {
    let (mut schedule, mut log) = (Schedule::new(agent.rng("reports")), ProblemLog::default());
    let mut writer = Writer { agent, client: None, skew: SignedDuration::ZERO };
    let (mut target, mut target_log) = (None, ProblemLog::default());
    let reporter = format!("{:016x}", agent.rng("reporter").u64(..));
    let (mut borrowed_name, mut alone) = (None, pin!(handover::until_alone(agent)));
    let (mut health, mut logins) = (workloads.subscribe(), program.login.subscribe());
    let (mut has_gap, mut has_recalled) = (false, false);
    loop {
        let has_target = match &*targets.borrow_and_update() {
            Listing::Current(found) => {
                target = found.values().next().cloned();
                match target {
                    Some(_) => target_log.succeeded(FIND),
                    None => target_log.failed(FIND, format!("Target {} does not exist", agent.target)),
                }
                true
            }
            // The last known Target stays.
            Listing::Lost(_) => true,
            Listing::Pending => false,
        };
        let wall = agent.clock.wall();
        let found = current(&releases.borrow_and_update(), &sources.borrow_and_update(), workloads, wall);
        let (report, changes_at) = found.filter(|_| has_target).unzip();
        let target_uid = target.as_ref().and_then(|it| it.uid.clone());
        let requested_at = target.as_ref().and_then(|it| it.requested_at).map(Time);
        let login = logins.borrow_and_update().clone();
        let report = report.map(|it| TargetReportSpec {
            agent_key: login.key,
            ignored_login: login.ignored,
            target_uid,
            requested_at,
            reporter: borrowed_name.clone().or_else(|| Some(reporter.clone())),
            agent_version: Some(program.version.to_owned()),
            ..it
        });
        let interval = target.as_ref().map_or(DEFAULT_INTERVAL, |target| target.interval);
        let now = agent.clock.now();
        let due = report.as_ref().map(|report| schedule.due(report, interval, now));
        if let Some(report) = report.filter(|_| due <= Some(now)) {
            if !has_recalled {
                match writer.read().await {
                    Ok(stored) => {
                        workloads.send_modify(|it| it.installations.recall(stored.skipped_hooks));
                        if stored.reporter.is_some() && handover::has_company(agent).await {
                            borrowed_name = stored.reporter;
                        }
                        has_recalled = true;
                    }
                    Err(problem) => {
                        log.failed(WHAT, problem);
                        schedule.failed(agent.clock.now());
                        has_gap = true;
                    }
                }
                continue;
            }
            if std::mem::take(&mut has_gap) {
                // Pods may have failed and come back since the last stored report.
                workloads.send_if_modified(|watched| {
                    watched.workloads.doubt();
                    false
                });
                continue;
            }
            if log.note(WHAT, writer.write(&report).await) {
                program.has_reported.store(true, Ordering::Relaxed);
                schedule.sent(report, agent.clock.now(), wall);
            } else {
                schedule.failed(agent.clock.now());
                has_gap = true;
            }
            continue;
        }
        let change = changes_at.flatten().map(|at| now + at.duration_since(wall).unsigned_abs());
        let wake = due.into_iter().chain(change).min();
        tokio::select! {
            biased;
            _ = releases.changed() => {}
            _ = sources.changed() => {}
            _ = health.changed() => {}
            _ = targets.changed() => {}
            _ = logins.changed() => {}
            () = &mut alone, if borrowed_name.is_some() => borrowed_name = None,
            () = tokio::time::sleep_until(agent.clock.instant(wake.unwrap_or(now))), if wake.is_some() => {}
        }
    }
}

struct Writer<'a> {
    agent: &'a Agent,
    /// The client of the last write, if that succeeded.
    client: Option<Client>,
    /// How far the clock of the management cluster is ahead of this one.
    skew: SignedDuration,
}

impl Writer<'_> {
    /// Returns the stored report. The cluster does not show its `skippedHooks`, so the first write must not erase them.
    async fn read(&mut self) -> Result<TargetReportSpec, String> {
        let (client, name) = ((self.agent.management)().await?, &self.agent.target);
        let api = Api::<TargetReport>::namespaced(client.clone(), &name.namespace);
        let stored = match api.get(&name.name).await.map_err(problem) {
            Ok(report) => report.spec,
            // An account may only be allowed to write, and a write replaces a report that cannot be parsed.
            Err(Problem::NotFound | Problem::Forbidden(_) | Problem::Unreadable(_)) => {
                TargetReportSpec::default()
            }
            Err(problem) => return Err(problem.to_string()),
        };
        self.client = Some(client);
        Ok(stored)
    }

    async fn write(&mut self, report: &TargetReportSpec) -> Result<(), String> {
        let client = match self.client.take() {
            Some(client) => client,
            None => (self.agent.management)().await?,
        };
        let now = self.agent.clock.wall();
        let observed = now.saturating_add(self.skew).unwrap_or(now);
        let mut spec = TargetReportSpec { observed_at: Some(Time(observed)), ..report.clone() };
        for health in spec.releases.iter_mut().filter_map(|it| it.health.as_mut()) {
            if let Some(Time(since)) = &mut health.since {
                *since = since.saturating_add(self.skew).unwrap_or(*since);
            }
            for time in health.restarts.iter_mut().flat_map(|it| &mut it.times) {
                *time += self.skew.as_secs();
            }
        }
        let stored = store(&client, &self.agent.target, spec).await?;
        let error = arrival(&stored.metadata).map(|arrived| arrived.duration_since(observed));
        if let Some(error) = error.filter(|error| error.abs() > TOLERATED_SKEW) {
            self.skew = self.skew.saturating_add(error);
            return Err(format!(
                "this clock differs by {:#} from that of the management cluster, which is used from now on",
                self.skew.abs()
            ));
        }
        self.client = Some(client);
        Ok(())
    }
}

/// Replaces the content of the TargetReport `name`. Creates the report if it is missing and the account may do that.
///
/// # Errors
/// Says why it cannot be stored.
pub async fn store(
    client: &Client,
    name: &ObjectName,
    spec: TargetReportSpec,
) -> Result<TargetReport, String> {
    let api = Api::<TargetReport>::namespaced(client.clone(), &name.namespace);
    let field_manager = Some(FIELD_MANAGER.to_owned());
    // Replaces the whole spec, regardless of its previous field managers.
    let patch = json_patch(json!([{ "op": "add", "path": "/spec", "value": spec }]));
    let params = PatchParams { field_manager: field_manager.clone(), ..PatchParams::default() };
    match api.patch(&name.name, &params, &patch).await.map_err(Problem::from) {
        Err(Problem::NotFound) => {
            let params = PostParams { field_manager, ..PostParams::default() };
            api.create(&params, &TargetReport::new(&name.name, spec)).await.map_err(|error| {
                    let problem = Problem::from(error);
                    format!("TargetReport {name} does not exist ({problem}): run `solar-controller agent-account {name}`")
                })
        }
        stored => stored.map_err(|problem| problem.to_string()),
    }
}
