//! Clusters that report, lag, fail, fall silent and return, and the rule: a Target is only `Installed` if its cluster has
//! run exactly its current charts. Their agents also change keys and lose accounts and reports, which the charts must record.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use oci_registry::{Digest, Reference};
use serde_json::{Value, json};
use solar_api::names::{LOGIN_ANNOTATION, REVOKED_ANNOTATION};
use solar_api::{ChartRecord, TargetReport, TargetReportSpec};
use solar_controller::cli::dev::cluster::{SimulatedCluster, StoredCharts};

use crate::story::World;

const HEARTBEAT: Duration = Duration::from_mins(5);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Mood {
    #[default]
    Fine,
    /// It reports, but installs nothing.
    Lagging,
    Failing,
    /// It installs, but the first entry of its report is invalid.
    Garbled,
    /// It installs, but does not report.
    Silent,
    /// Its clock is wrong by so many seconds.
    Skewed(i64),
}

/// What happens to the agent of a cluster.
#[derive(Clone, Copy, Debug)]
enum Fate {
    NewKey,
    /// `recover` leaves a login on its Target.
    Login,
    /// Its report is deleted, and it falls silent, as with a new management cluster.
    LockedOut,
    /// `agent-account --revoke`, after which it returns with a new key.
    Revoked,
}

/// A request of a person: the method, the kind and the body.
type Request = (&'static str, &'static str, Value);

#[derive(Default)]
struct Edge {
    /// The key of its agent. An older agent has none.
    key: Option<String>,
    cluster: SimulatedCluster,
    mood: Mood,
    /// The bootstrap chart that it was given last.
    given: Option<Digest>,
    /// The bootstrap charts whose workloads have all run.
    has_run: BTreeSet<Digest>,
    last: Option<(TargetReportSpec, Timestamp)>,
}

/// The reporting clusters by namespace and name of their Target.
pub struct Reporters {
    edges: BTreeMap<(String, String), Edge>,
    rng: fastrand::Rng,
    fates: fastrand::Rng,
}

fn name(target: &Value) -> (String, String) {
    let [namespace, name] =
        ["namespace", "name"].map(|it| target["metadata"][it].as_str().unwrap().to_owned());
    (namespace, name)
}

fn condition<'a>(target: &'a Value, type_: &str) -> &'a Value {
    let mut conditions = target["status"]["conditions"].as_array().into_iter().flatten();
    conditions.find(|it| it["type"] == type_).unwrap_or(&Value::Null)
}

fn charts(world: &World) -> StoredCharts<'_> {
    StoredCharts(world.registries.stores.values().collect())
}

/// Returns the address and the digest of the bootstrap chart in the status of `target`, with its registry.
fn current<'a>(world: &'a World, target: &'a Value) -> Option<(&'a str, Digest, StoredCharts<'a>)> {
    let url = target["status"]["chartURL"].as_str()?;
    let host = crate::registries::main_host(url.split('/').nth(2)?);
    let own = StoredCharts(vec![world.registries.stores.get(host)?]);
    let digest = own.digest(url)?;
    Some((url, digest, StoredCharts([own.0, charts(world).0].concat())))
}

/// Returns the record in the bootstrap chart that the status of `target` names.
fn record(world: &World, target: &Value) -> Option<ChartRecord> {
    let (url, digest, charts) = current(world, target)?;
    let repository = url.rsplit_once(':')?.0.splitn(4, '/').last()?;
    solar_render::record_of_manifest(&charts.0[0].manifest(repository, &Reference::Digest(digest))?)
}

impl Reporters {
    pub fn new(seed: u64) -> Self {
        let [rng, fates] = [0x4e90, 0xfa7e].map(|salt| fastrand::Rng::with_seed(seed ^ salt));
        Self { edges: BTreeMap::new(), rng, fates }
    }

    /// Lets something happen to an agent, now and then. Returns its Target, and the requests that are part of it.
    pub fn befall(&mut self, world: &World) -> Option<((String, String), Vec<Request>)> {
        let (target, edge) = self.fates.choice(&mut self.edges)?;
        let fate =
            *[Fate::NewKey, Fate::Login, Fate::LockedOut, Fate::Revoked].get(self.fates.usize(0..12))?;
        world.trace.line(format_args!("agent {target:?} {fate:?}"));
        let text = format!("text-{}", self.fates.u32(..));
        let annotate =
            |annotations: Value| ("PATCH", "Target", json!({ "metadata": { "annotations": annotations } }));
        let delete_report = ("DELETE", "TargetReport", json!({}));
        let requests = match fate {
            Fate::NewKey => {
                edge.key = Some(text);
                Vec::new()
            }
            Fate::Login => vec![annotate(json!({ LOGIN_ANNOTATION: text }))],
            Fate::LockedOut => {
                edge.mood = Mood::Silent;
                vec![delete_report]
            }
            Fate::Revoked => {
                (edge.key, edge.mood) = (Some(text), Mood::Silent);
                vec![
                    delete_report,
                    annotate(json!({ REVOKED_ANNOTATION: world.now().to_string(), LOGIN_ANNOTATION: null })),
                ]
            }
        };
        Some((target.clone(), requests))
    }

    /// Lets a cluster begin to report, or changes its mood. Returns a Target and its new interval, now and then.
    pub fn stir(&mut self, targets: Vec<(String, String)>) -> Option<((String, String), Value)> {
        let target = self.rng.choice(targets)?;
        let moods = [
            Mood::Fine,
            Mood::Garbled,
            Mood::Lagging,
            Mood::Failing,
            Mood::Silent,
            Mood::Skewed(-40),
            Mood::Skewed(9_000),
        ];
        self.edges.entry(target.clone()).or_default().mood = self.rng.choice(moods)?;
        (self.rng.u32(0..6) == 0).then(|| (target, json!({ "spec": { "reportInterval": "1s" } })))
    }

    /// Lets all clusters recover.
    pub fn calm(&mut self) {
        for edge in self.edges.values_mut() {
            (edge.mood, edge.last) = (Mood::Fine, None);
        }
    }

    /// Checks the rule, and then lets the clusters install and report. Returns what breaks the rule.
    pub fn advance(&mut self, world: &World, targets: &[Value]) -> Vec<String> {
        let mut broken = Vec::new();
        for target in targets.iter().filter(|it| it["metadata"]["deletionTimestamp"].is_null()) {
            let Some(edge) = self.edges.get_mut(&name(target)) else { continue };
            let current = current(world, target);
            if condition(target, "Installed")["status"] == "True" {
                let reason = condition(target, "Ready")["reason"].as_str().unwrap_or_default();
                let is_current = ["Ready", "Suspended", "NoReleaseBindings"].contains(&reason);
                if !is_current
                    || current.as_ref().is_some_and(|(_, digest, _)| !edge.has_run.contains(digest))
                {
                    broken.push(format!(
                        "{:?} is Installed, but its cluster has not run that: {}",
                        name(target),
                        target["status"]
                    ));
                }
            }
            let is_unfollowed = condition(target, "Ready")["status"] == "True"
                && condition(target, "Installed").is_null()
                && target["metadata"]["annotations"][REVOKED_ANNOTATION].is_null();
            if is_unfollowed && record(world, target).is_some_and(|it| it.had_reported) {
                broken.push(format!(
                    "{:?} has forgotten that its cluster reported: {}",
                    name(target),
                    target["status"]
                ));
            }
            if let Some((url, digest, charts)) = current.filter(|_| edge.mood != Mood::Lagging) {
                edge.install(url, digest, &charts);
            }
            edge.report(world, target);
        }
        broken
    }

    /// Returns an error unless each ready Target with a report is installed, or its cluster says why not. Its chart must have the
    /// agent's key, and the login that is meant for it.
    pub fn settled(&self, world: &World, targets: &[Value]) -> Result<(), String> {
        for target in targets.iter().filter(|it| condition(it, "Ready")["status"] == "True") {
            let Some(edge) = self.edges.get(&name(target)) else { continue };
            if let Some(record) = record(world, target).filter(|_| edge.key.is_some()) {
                let login = target["metadata"]["annotations"][LOGIN_ANNOTATION].as_str();
                if (&record.agent_key, record.login.as_deref()) != (&edge.key, login) {
                    return Err(format!(
                        "{:?} has {:?} and {login:?}, but records {record:?}",
                        name(target),
                        edge.key
                    ));
                }
            }
            let expected = if edge.runs_all() { "UpToDate" } else { "Failed" };
            if condition(target, "Installed")["reason"] != expected {
                return Err(format!(
                    "{:?} is not {expected}: {} {:?}",
                    name(target),
                    target["status"],
                    edge.last
                ));
            }
        }
        Ok(())
    }
}

impl Edge {
    fn install(&mut self, url: &str, digest: Digest, charts: &StoredCharts<'_>) {
        if self.given.as_ref() != Some(&digest) || !self.runs_all() {
            self.cluster.install(url, charts);
        }
        self.given = Some(digest.clone());
        if self.can_succeed() || self.cluster.model().releases().next().is_none() {
            self.has_run.insert(digest);
        }
    }

    fn can_succeed(&self) -> bool {
        !matches!(self.mood, Mood::Failing | Mood::Garbled) && self.runs_all()
    }

    fn runs_all(&self) -> bool {
        let mut releases = self.cluster.model().releases();
        !self.cluster.has_refused() && releases.all(|it| it.installed == it.wanted && it.workload.is_some())
    }

    fn report(&mut self, world: &World, target: &Value) {
        let target_uid = target["metadata"]["uid"].as_str().map(Into::into);
        let agent_key = self.key.clone();
        let mut report =
            TargetReportSpec { target_uid, agent_key, ..self.cluster.report(self.mood == Mood::Failing) };
        if let Some(entry) = report.releases.first_mut().filter(|_| self.mood == Mood::Garbled) {
            entry.app_version = Some("1".repeat(300));
        }
        let now = Timestamp::from_second(world.now().as_second()).unwrap();
        let is_due = self.last.as_ref().is_none_or(|(last, at)| *last != report || *at + HEARTBEAT <= now);
        if self.mood == Mood::Silent || !is_due {
            return;
        }
        if self.can_succeed() {
            self.has_run.extend(self.given.clone());
        }
        let skew = if let Mood::Skewed(seconds) = self.mood { seconds } else { 0 };
        let observed_at = Some(Time(now + SignedDuration::from_secs(skew)));
        let (namespace, name) = name(target);
        let mut object = json!(TargetReport::new(&name, TargetReportSpec { observed_at, ..report.clone() }));
        object["metadata"]["namespace"] = namespace.into();
        world.trace.line(format_args!("report {name} {:?} {}", self.mood, object["spec"]));
        world.server.install(object).unwrap();
        self.last = Some((report, now));
    }
}
