//! The servers, the controller and the clusters of a story, and the passing of time.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flux_model::Workload;
use kube_embedded::{FaultPlan, Server, TokioClock};
use oci_embedded::{Access, Behaviour, Fault, RegistryStore};
use solar_controller::actors::root::Running;
use solar_controller::actors::shared::app::Options;
use test_support::Simulation;
use test_support::scene::pass;

use super::app::{ALL, App, SITES};
use super::former::Former;
use super::git::Git;
use super::judge::{Apps, Judge, PromisesKept};
use super::limits::{self, Limits};
use super::rebuild::Rebuild;
use super::recovery::Recovery;
use super::site::Site;
use super::statuses::Statuses;
use super::versions::{self, Versions};
use super::{Plot, platform};
use crate::story::install_crds;
use crate::trace::Keep;
use crate::weather::Weather;

/// The seconds between two looks at git, the registry and the clusters.
const TICK: u64 = 3;
/// The seconds in which the controller retries what the API server has refused, and opens its watches again.
pub const RECOVERY: u64 = 45;

pub struct World {
    pub sim: Simulation,
    pub rng: fastrand::Rng,
    pub apps: Apps,
    pub git: Git,
    pub sites: Vec<Site>,
    pub judge: Judge,
    pub log: Vec<String>,
    pub second: u64,
    pub is_down: bool,
    pub weather: Arc<Mutex<Weather>>,
    /// Whether the registry refuses requests for the charts of applications.
    pub lookups_fail: Arc<AtomicBool>,
    /// The second from which the controller has seen everything, and works without delay.
    pub calm_from: u64,
    /// The publishers and their judge, if the story is about versions.
    pub versions: Option<Versions>,
    /// What has passed the platform's check, if the story is about limits.
    pub limits: Option<Limits>,
    /// The snapshots and their judge, if the story is about recovery.
    pub recovery: Option<Recovery>,
    /// The management clusters that may return, if the story is about takeovers.
    pub former: Option<Former>,
    /// What people have allowed, if the story is about a rebuild.
    pub rebuild: Option<Rebuild>,
    pub seed: u64,
    statuses: Statuses,
    clock: Arc<TokioClock>,
    pub commits: u64,
    controller: String,
    /// The resource version at the last look, and the second of that look.
    looked: (u64, u64),
}

pub fn options(seed: u64, checks_tags: bool) -> Options {
    let passivate_after = Duration::from_secs([1, 60, 60][(seed % 3) as usize]);
    let (target, max_concurrent_reconciles) = (Options::default().target, crate::slots(seed));
    let mut options =
        Options { seed, target, passivate_after, max_concurrent_reconciles, ..test_support::options() };
    // The check after a start is how a Target without a change learns of a restore.
    options.artifact.check_interval = checks_tags.then_some(Duration::from_hours(6));
    options
}

/// Starts a controller that also reaches the Helm repository.
pub fn start(server: &Server, store: &RegistryStore, options: Options, name: &str) -> Running {
    let registry = store.client(name).wrap_transport(|inner| versions::with_index(inner, store.clone()));
    test_support::start_with(server, registry, options, name, Default::default(), server.now())
}

/// Returns a management cluster that has the objects in `file`, or else none from git.
fn server(
    clock: &Arc<TokioClock>,
    weather: &Arc<Mutex<Weather>>,
    seed: u64,
    file: Option<PathBuf>,
) -> Server {
    let builder = Server::builder().clock(clock.clone()).seed(seed).request_log_capacity(5);
    let is_empty = file.as_ref().is_none_or(|it| !it.exists());
    let server = match file {
        Some(file) => builder.open(file).unwrap().server,
        None => builder.build(),
    };
    if is_empty {
        install_crds(&server);
        for object in platform::foundations() {
            server.install(object).unwrap();
        }
    }
    let weather = weather.clone();
    server.set_faults(FaultPlan::new().decide(move |request| weather.lock().unwrap().fault(request)));
    server
}

impl World {
    /// Starts a controller, and lets the clusters get the first commit.
    pub async fn new(seed: u64, keep: Keep, plot: Plot) -> Self {
        let mut rng = fastrand::Rng::with_seed(seed);
        let clock = Arc::new(TokioClock::starting_at("2026-01-01T00:00:00Z".parse().unwrap()));
        let (weather, lookups_fail) = (Arc::default(), Arc::<AtomicBool>::default());
        let store = RegistryStore::new(Behaviour::default(), Access::Open);
        // The seed itself decides this, so that the known seeds draw the same numbers.
        let is_built = plot == Plot::Mistakes && seed % 5 == 4;
        platform::publish(&store, is_built).await;
        let fail = lookups_fail.clone();
        let former = (plot == Plot::Takeover).then(Former::default);
        let former_writes = former.as_ref().map(|it| it.writes.clone());
        store.set_faults(move |request| {
            if let Some(writes) = &former_writes {
                writes.see(request);
            }
            let fails = fail.load(Ordering::Relaxed) && request.repository.starts_with("charts/");
            if fails { Fault::status(503, "") } else { Fault::None }
        });
        let mut recovery = (plot == Plot::Recovery).then(Recovery::new);
        let server = server(&clock, &weather, seed, recovery.as_mut().map(|it| it.next_store(None)));
        let running = start(&server, &store, options(seed, recovery.is_some()), "controller");
        let mut app = |chart| {
            let is_safe = plot == Plot::Recovery && rng.bool();
            (
                chart,
                App {
                    is_built,
                    is_safe,
                    needs_approval: plot == Plot::Rebuild,
                    ..App::random(chart, &mut rng)
                },
            )
        };
        let mut apps = ALL.into_iter().map(&mut app).collect();
        let mut world = Self {
            sim: Simulation { client: server.client("default"), server, store, running },
            versions: matches!(plot, Plot::Versions | Plot::Limits)
                .then(|| Versions::new(seed, &mut apps, &mut rng)),
            limits: (plot == Plot::Limits).then(Limits::default),
            recovery,
            rebuild: (plot == Plot::Rebuild).then(Rebuild::default),
            former,
            apps,
            git: Git::default(),
            sites: SITES.map(Site::new).into(),
            judge: Judge::default(),
            log: Vec::new(),
            second: 0,
            is_down: false,
            calm_from: 0,
            commits: 0,
            controller: "controller".to_owned(),
            looked: (0, 0),
            statuses: Statuses::new(keep),
            rng,
            weather,
            lookups_fail,
            seed,
            clock,
        };
        world.commit(&ALL, "the first commit");
        world.git.sync(&world.sim, &mut world.rng, usize::MAX).await;
        world.pass(60).await;
        world
    }

    pub fn note(&mut self, what: impl std::fmt::Display) {
        self.statuses.trace.line(format_args!("{what}"));
        self.log.push(format!("{:>5} s {what}", self.second));
    }

    /// Ends the story if a promise is broken.
    pub fn require(&self, verdict: PromisesKept) {
        if let Err(why) = verdict {
            panic!("{why}\n{}\n{}", self.log.join("\n"), self.sim.describe());
        }
    }

    /// Commits the changes to the applications with these charts. Each also gets a new value.
    pub fn commit(&mut self, charts: &[&'static str], what: &str) {
        self.commits += 1;
        self.note(format!("commit {}: {what}", self.commits));
        for chart in charts {
            self.apps.get_mut(chart).unwrap().commit = self.commits;
            self.note(format!("  {:?}", self.apps[chart]));
        }
        self.push();
    }

    /// Commits the applications as they are.
    pub fn push(&mut self) {
        let objects = self
            .apps
            .values()
            .flat_map(App::objects)
            .chain(self.versions.iter().flat_map(|_| versions::registries()));
        let platform =
            platform::objects(self.seed.is_multiple_of(2), self.limits.as_ref().map(|_| limits::spec()));
        self.git.commit(objects.chain(platform).collect());
        self.versions.iter_mut().for_each(|versions| versions.judge.watch(&self.apps, false));
        self.expect_delay(TICK);
        self.judge.watch(&self.apps, self.second, false);
    }

    /// Allows the controller to be late for so many seconds.
    pub fn expect_delay(&mut self, seconds: u64) {
        self.calm_from = self.calm_from.max(self.second + seconds);
    }

    pub fn end_api_faults(&mut self) {
        if self.weather.lock().unwrap().faults.take().is_some() {
            // A slow watch would stay slow.
            self.sim.server.cut_watches(|_| true);
            self.expect_delay(RECOVERY);
        }
    }

    /// Ends all faults, and spares a controller that still lives.
    pub fn end_faults(&mut self) {
        self.end_api_faults();
        self.lookups_fail.store(false, Ordering::Relaxed);
        if self.weather.lock().unwrap().writes_left.take() == Some(0) {
            self.kill();
        }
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
        self.weather.lock().unwrap().writes_left = None;
        (self.controller, self.is_down) = (format!("controller-{}", self.log.len()), false);
        self.sim.running = start(
            &self.sim.server,
            &self.sim.store,
            options(self.seed, self.recovery.is_some()),
            &self.controller,
        );
    }

    /// Replaces the management cluster with an empty one. The registry and the clusters stay.
    pub fn lose_management_cluster(&mut self) {
        self.replace_management_cluster(None);
    }

    /// Replaces the management cluster. The new cluster has the objects in the file `snapshot`, or is empty.
    pub fn replace_management_cluster(&mut self, snapshot: Option<PathBuf>) {
        self.kill();
        let file = self.recovery.as_mut().map(|it| it.next_store(snapshot));
        let next = server(&self.clock, &self.weather, self.rng.u64(..), file);
        let given_up = std::mem::replace(&mut self.sim.server, next);
        if let Some(former) = &mut self.former {
            former.keep(given_up);
        }
        self.sim.client = self.sim.server.client("default");
        self.git.doubt();
        self.judge.forget_unseen_edits();
        self.versions.iter_mut().for_each(|versions| versions.judge.doubt());
    }

    /// Lets time pass, while git is applied, the clusters work and the judge watches.
    pub async fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds.div_ceil(TICK) {
            let budget = self.rng.choice([2, 8, 100]).unwrap();
            self.git.sync(&self.sim, &mut self.rng, budget).await;
            pass(Duration::from_secs(TICK)).await;
            self.second += TICK;
            let (has_faults, is_dead) = {
                let weather = self.weather.lock().unwrap();
                (weather.faults.is_some(), weather.writes_left == Some(0))
            };
            if is_dead {
                self.kill();
            }
            if self.is_down || has_faults || !self.git.is_applied() {
                self.expect_delay(2 * TICK);
            }
            self.judge.watch(&self.apps, self.second, self.second >= self.calm_from);
            if let Some(versions) = &mut self.versions {
                versions.judge.watch(&self.apps, self.second >= self.calm_from + RECOVERY);
            }
            let version = self.sim.server.resource_version();
            if self.looked.0 != version || self.looked.1 + 60 <= self.second {
                self.looked = (version, self.second);
                self.statuses.look(&self.sim.server);
                self.judge.see(self.sim.server.objects("Release"), !self.is_down);
                self.run_clusters();
            }
        }
    }

    pub fn run_clusters(&mut self) {
        let tags = self.sim.store.all_tags();
        for at in 0..self.sites.len() {
            let news = self.sites[at].follow(&self.sim.store, tags.iter());
            let name = self.sites[at].name;
            if !news.events.is_empty() {
                let events: Vec<_> = news.events.iter().map(ToString::to_string).collect();
                self.note(format!(
                    "  {name} runs {:?}: {}",
                    self.sites[at].cluster.version(),
                    events.join(", ")
                ));
            }
            let verdict = self.judge.hear(&self.apps, &self.sites[at], &news, self.second);
            self.require(verdict);
            if let Some(versions) = &mut self.versions {
                let verdict = versions.judge.hear(&self.sim, &self.sites, at, &news);
                self.require(verdict);
            }
            self.require(self.is_within_limits(name, &news));
            self.require(self.rebuild.as_ref().map_or(Ok(()), |it| it.hear(&self.sites[at], &news)));
            if let Some(recovery) = &mut self.recovery {
                let verdict = recovery.hear(&self.sites[at], &news);
                self.require(verdict);
            }
            let server = &self.sim.server;
            let Some(target) = server.get_object("Target", "fleet", name) else { continue };
            let is_lost = server.get_object("TargetReport", "fleet", name).is_none();
            let fails =
                |workload: &Workload| self.versions.as_ref().is_some_and(|it| it.judge.fails(workload));
            if let Some(report) = self.sites[at].report(&target, is_lost, server.now(), fails) {
                server.install(report).unwrap();
            }
        }
    }
}
