//! The servers, the controller and the clusters of a story, and the passing of time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use jiff::Timestamp;
use kube_embedded::{FaultPlan, Server, TokioClock};
use oci_embedded::{Access, Behaviour, RegistryStore};
use serde_json::{Value, json};
use solar_api::TargetReport;
use solar_controller::actors::shared::app::Options;
use solar_controller::cli::dev::cluster::StoredCharts;
use test_support::Simulation;
use test_support::scene::{install_platform, pass};

use super::attempt::{Facts, PromisesKept};
use super::cluster::{Quality, Revision};
use super::judge::Judge;
use super::plan::{EPOCH, Plan};
use super::recent::{Moment, REACTION};
use super::site::Sites;
use crate::story::{api_rates, install_crds};
use crate::weather::Weather;

/// The seconds in which the controller retries what the API server has refused, and opens its watches again.
const RECOVERY: u64 = 45;

pub struct World {
    pub sim: Simulation,
    pub rng: fastrand::Rng,
    pub plan: Plan,
    pub judge: Judge,
    pub sites: Sites,
    pub qualities: BTreeMap<Revision, Quality>,
    /// The id of each revision that has been in the status.
    pub ids: BTreeMap<Revision, String>,
    /// The Release, as it was last read.
    pub release: Value,
    /// The name of the Profile, while there is one.
    pub profile: Option<String>,
    /// The revision with which the Release was copied.
    pub copied: Option<Revision>,
    /// When `rollout undo` or `rollout resume` last ran.
    pub last_request: Moment,
    pub log: Vec<String>,
    pub now: Moment,
    pub second: u64,
    pub is_down: bool,
    /// Whether reports go into a state of etcd that will be lost.
    pub loses_reports: bool,
    /// The seconds for which the next controller may be late.
    pub delay_after_restart: u64,
    seed: u64,
    epoch: Timestamp,
    weather: Arc<Mutex<Weather>>,
    /// The second from which the controller works without delay again.
    calm_from: u64,
    /// The second in which the controller last started.
    started: u64,
    /// When the controller was last down or late.
    disturbed: Moment,
    controller: String,
    read_version: u64,
}

fn options(seed: u64) -> Options {
    let mut options =
        Options { seed, max_concurrent_reconciles: crate::slots(seed), ..test_support::options() };
    options.target = Options::default().target;
    // Longer than the steps of a story, so that a Target keeps the Release while it is not bound.
    options.target.removal_delay = Duration::from_mins(15);
    options.passivate_after = Duration::from_secs([1, 60, 60][(seed % 3) as usize]);
    options
}

impl World {
    /// Starts a controller whose Targets run the first revision.
    pub async fn new(seed: u64, is_about_health: bool) -> Self {
        let (mut rng, epoch) = (fastrand::Rng::with_seed(seed), EPOCH.parse().unwrap());
        let clock = Arc::new(TokioClock::starting_at(epoch));
        let server = Server::builder().clock(clock).seed(seed).request_log_capacity(5).build();
        install_crds(&server);
        let weather = Arc::new(Mutex::new(Weather::default()));
        let shared = weather.clone();
        server.set_faults(FaultPlan::new().decide(move |request| shared.lock().unwrap().fault(request)));
        let store = RegistryStore::new(Behaviour::default(), Access::Open);
        let plan = Plan::of(seed, is_about_health, &mut rng);
        let mut world = Self {
            sim: Simulation::over(server, store, options(seed)),
            log: vec![plan.spec().to_string()],
            judge: Judge::new(1),
            started: 0,
            sites: Sites::new(),
            qualities: [(1, Quality::Good)].into(),
            ids: BTreeMap::new(),
            release: Value::Null,
            profile: None,
            copied: None,
            last_request: 0,
            now: 0,
            second: 0,
            is_down: false,
            loses_reports: false,
            delay_after_restart: 0,
            calm_from: 0,
            disturbed: 0,
            controller: "controller".to_owned(),
            read_version: 0,
            rng,
            plan,
            seed,
            epoch,
            weather,
        };
        install_platform(&world.sim);
        world.patch_release(json!({ "rollout": world.plan.spec() })).await;
        for stage in world.plan.fleet(&mut world.rng) {
            world.add_target(stage);
        }
        world.bind_all();
        // Times in objects are whole seconds, while those of the controller are not.
        pass(Duration::from_millis(world.rng.u64(0..900))).await;
        world.pass(2 * REACTION).await;
        world
    }

    pub fn note(&mut self, what: impl std::fmt::Display) {
        self.log.push(format!("{:>4} s ({:>3}) {what}", self.second, self.now));
    }

    /// Ends the story if a promise is broken.
    pub fn require(&self, verdict: PromisesKept) {
        if let Err(why) = verdict {
            let (log, state) = (self.log.join("\n"), &self.release["status"]["rollout"]);
            panic!("{why}\n{log}\n{state}\n{}", self.sim.describe());
        }
    }

    /// Calls the judge with the facts.
    pub fn tell_judge<T>(&mut self, tell: impl FnOnce(&mut Judge, Facts<'_>) -> T) -> T {
        let is_calm = self.is_calm();
        let facts = Facts {
            plan: &self.plan,
            sites: &self.sites,
            now: self.now,
            second: self.second,
            started: self.started,
            is_calm,
        };
        tell(&mut self.judge, facts)
    }

    /// Returns whether the controller has worked without delay for a while.
    fn is_calm(&self) -> bool {
        self.disturbed + 2 <= self.now
    }

    pub fn has_api_faults(&self) -> bool {
        self.weather.lock().unwrap().faults.is_some()
    }

    pub fn begin_api_faults(&mut self) {
        self.weather.lock().unwrap().faults = Some(FaultPlan::random(self.rng.u64(..), api_rates()));
    }

    pub fn end_api_faults(&mut self) {
        if self.weather.lock().unwrap().faults.take().is_some() {
            // A slow watch would stay slow.
            self.sim.server.cut_watches(|_| true);
            self.expect_delay(RECOVERY);
        }
    }

    /// Ends the faults of the API server, and spares a controller that still lives.
    pub fn end_faults(&mut self) {
        self.end_api_faults();
        if self.weather.lock().unwrap().writes_left.take() == Some(0) {
            self.kill();
        }
    }

    /// Allows the controller to be late for so many seconds.
    fn expect_delay(&mut self, seconds: u64) {
        self.calm_from = self.calm_from.max(self.second + seconds);
    }

    pub fn kill_after(&mut self, writes: u32) {
        self.weather.lock().unwrap().writes_left.get_or_insert(writes);
    }

    pub fn kill(&mut self) {
        if !std::mem::replace(&mut self.is_down, true) {
            self.note("the controller is down");
            self.sim.server.fence(&self.controller);
            self.sim.store.fence(&self.controller);
        }
    }

    pub fn restart(&mut self) {
        self.note("the controller starts");
        self.started = self.second;
        let delay = std::mem::take(&mut self.delay_after_restart);
        self.expect_delay(delay);
        self.weather.lock().unwrap().writes_left = None;
        (self.controller, self.is_down) = (format!("controller-{}", self.log.len()), false);
        self.sim.running =
            test_support::start(&self.sim.server, &self.sim.store, options(self.seed), &self.controller);
    }

    pub async fn patch_release(&self, spec: Value) {
        self.sim.patch("releases", "fleet", "web", json!({ "spec": spec })).await;
    }

    /// Returns a field of the Release's condition `RolledOut`.
    pub fn rolled_out(&self, field: &str) -> &str {
        let mut conditions = self.release["status"]["conditions"].as_array().into_iter().flatten();
        conditions.find(|it| it["type"] == "RolledOut").and_then(|it| it[field].as_str()).unwrap_or_default()
    }

    /// Lets time pass, while the clusters work and the judge watches.
    pub async fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds {
            pass(Duration::from_secs(1)).await;
            self.second += 1;
            if self.weather.lock().unwrap().writes_left == Some(0) {
                self.kill();
            }
            if self.is_down || self.has_api_faults() || self.second < self.calm_from {
                self.disturbed = self.now;
            } else {
                self.now += 1;
            }
            self.look();
            self.run_clusters();
        }
    }

    /// Shows the judge what has changed.
    pub fn look(&mut self) {
        let version = self.sim.server.resource_version();
        if std::mem::replace(&mut self.read_version, version) != version {
            self.read_release();
            self.read_targets();
        }
        let verdict = self.tell_judge(Judge::watch);
        self.require(verdict);
    }

    /// Returns the revision with this id.
    pub fn revision(&mut self, id: &Value) -> Option<Revision> {
        let id = id.as_str()?;
        if let Some((known, _)) = self.ids.iter().find(|(_, known)| *known == id) {
            return Some(*known);
        }
        let stored = self.sim.server.get_object("ReleaseRevision", "fleet", &format!("web-{id}"))?;
        let revision = stored["spec"]["values"]["replicaCount"].as_u64()?;
        self.ids.insert(revision, id.to_owned());
        Some(revision)
    }

    fn read_release(&mut self) {
        let said = self.rolled_out("message").to_owned();
        self.release = self.sim.server.get_object("Release", "fleet", "web").unwrap();
        let state = self.release["status"]["rollout"].clone();
        let open = self.revision(&state["revision"]).unwrap_or_default();
        if said != self.rolled_out("message") {
            self.note(format!("  {open} {}: {}", self.rolled_out("reason"), self.rolled_out("message")));
        }
        let Some(stable) = self.revision(&state["stable"]) else { return };
        let withdrawn = state["withdrawn"].as_array().into_iter().flatten();
        let withdrawn = withdrawn.filter_map(|it| self.revision(&it["revision"])).collect();
        let verdict = self.tell_judge(|judge, facts| judge.read(stable, withdrawn, facts));
        self.require(verdict);
    }

    fn read_targets(&mut self) {
        let mut changes = Vec::new();
        for (name, site) in &mut self.sites {
            site.target = self.sim.server.get_object("Target", "fleet", name).unwrap();
            site.cluster.follow(&site.target, &StoredCharts(vec![&self.sim.store]), self.second);
            let (from, to) = (site.given.get(), site.cluster.offered());
            if from != to {
                site.given.set(to, self.now);
                changes.push((site.stage.get(), name.clone(), from, to));
            }
        }
        // Several stages may have begun since the last look.
        changes.sort();
        for (_, name, from, to) in changes {
            self.note(format!("  {name} gets {}", to.unwrap_or_default()));
            let verdict = self.tell_judge(|judge, facts| judge.changed(&name, from, to, facts));
            self.require(verdict);
        }
    }

    fn run_clusters(&mut self) {
        let mut heard = Vec::new();
        for (name, site) in &mut self.sites {
            site.is_responsive.set(site.cluster.is_responsive() && !site.has_short_interval(), self.now);
            let sent = site.cluster.run(&site.target, &self.qualities, self.epoch, self.second);
            let Some((news, report)) = sent.filter(|_| !self.loses_reports) else { continue };
            let mut report = json!(TargetReport::new(name, report));
            report["metadata"]["namespace"] = "fleet".into();
            self.sim.server.install(report).unwrap();
            (site.heard, site.heard_at) = (Some(news), self.now);
            self.judge.heard(name, news);
            heard.push(format!("  {name} reports {} as {:?}", news.revision, news.outcome));
        }
        for line in heard {
            self.note(line);
        }
    }
}
