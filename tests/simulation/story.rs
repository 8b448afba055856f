//! One run: users, faults and kills from a seed, with checks during the run and at the end.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::time::Duration;

use actix_rt::System;
use jiff::Timestamp;
use kube_embedded::{Fault as ApiFault, FaultPlan, FaultRates, RequestInfo, Server, TokioClock, Verb};
use object_actors::{HookAction, Spawner};
use oci_embedded::{
    Access, Behaviour, Fault as OciFault, RegistryOperation, RegistryStore, RequestInfo as OciRequestInfo,
};
use serde_json::{Value, json};
use solar_controller::actors::root::{self, Running, State};
use solar_controller::actors::shared::app::{Options, Ports};
use solar_controller::adapters::clock::Clock;
use solar_controller::adapters::cpu::Cpu;
use solar_controller::adapters::rng;
use solar_core::component_version::availability::AvailabilityOptions;
use solar_core::package_revision::{PACKAGE, PACKAGE_REVISION};
use solar_core::render_artifact::ArtifactOptions;
use test_support::writes;
use tokio::runtime::{Builder, Runtime};
use tokio::time::Instant;

use crate::backup::Backup;
use crate::clusters::Clusters;
use crate::deletions::Deletions;
use crate::descriptors::{self, Descriptors};
use crate::fleet::{self, OWN_HOST, SHARED_HOST, UserAction};
use crate::keeping::Keeping;
use crate::kill::{Kill, LATEST, Point, Remains};
use crate::packages::{self, Packages};
use crate::pages::Pages;
use crate::rate_limit::RateLimit;
use crate::registries::Registries;
use crate::reports::Reporters;
use crate::trace::{Keep, Summary, Trace};
use crate::{invariants, person};

/// The number of user actions while there are faults: for every fifth seed and those with packages, and for all others.
const STEPS: (u32, u32) = (80, 16);
/// The longest time to wait for a state, in virtual time. Restored objects wait an hour for their Target.
const PATIENCE: Duration = Duration::from_secs(10_800);
/// With this many polls at the same virtual time, the actors must be in an endless loop.
const SPINNING: u32 = 100_000;
/// The longest time between two checks of the invariants. It is shorter than the grace period of ComponentVersions, so
/// that each grace period is seen.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// How long the controller must not send requests at the end.
const SILENCE: Duration = Duration::from_secs(600);
/// How often tags are checked, if they are.
const TAG_CHECKS: Duration = Duration::from_secs(1_800);

/// The result of a run.
pub struct Report {
    /// Equal for all runs of the same seed.
    pub summary: Summary,
    /// The trace, if it was requested.
    pub text: Option<String>,
}

/// Runs one seed, and returns its report and its writes. The error is the message of the failed check.
pub fn run(seed: u64, keep: Keep) -> Result<(Report, Vec<String>), String> {
    on_own_thread(seed, move || {
        let runtime = paused_runtime();
        let mut story = {
            let _inside = runtime.enter();
            Story::new(seed, keep)
        };
        while !story.is_over {
            in_system(&runtime, story.incarnation());
        }
        Report { summary: story.world.trace.summary(), text: story.world.trace.text() }
    })
}

/// Runs a story on a new thread. The error is the message of its panic.
#[allow(clippy::disallowed_methods, reason = "a run must not share its thread with another")]
/// Also returns the [writes] of the controller.
pub fn on_own_thread<T: Send + 'static>(
    seed: u64,
    story: impl FnOnce() -> T + Send + 'static,
) -> Result<(T, Vec<String>), String> {
    let run = std::thread::Builder::new().name(format!("seed {seed}"));
    run.spawn(|| writes::of(story)).map_err(|error| error.to_string())?.join().map_err(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        text.or_else(|| panic.downcast_ref::<&str>().map(ToString::to_string)).unwrap_or_default()
    })
}

/// Returns a runtime with virtual time.
pub fn paused_runtime() -> Arc<Runtime> {
    Arc::new(Builder::new_current_thread().enable_time().start_paused(true).build().unwrap())
}

/// Runs one incarnation of the controller on an actix system of its own, which ends all its tasks. The runtime and
/// virtual time continue.
pub fn in_system<T>(runtime: &Arc<Runtime>, incarnation: impl Future<Output = T>) -> T {
    let shared = runtime.clone();
    let system = System::with_tokio_rt(move || shared);
    let result = system.block_on(incarnation);
    drop(system);
    // Aborted tasks are dropped at their next poll.
    runtime.block_on(async {
        for _ in 0..8 {
            tokio::task::yield_now().await;
        }
    });
    result
}

/// Installs the CRDs, which are only generated once.
pub fn install_crds(server: &Server) {
    static CRDS: LazyLock<Vec<Value>> =
        LazyLock::new(|| solar_api::crds().iter().map(|crd| json!(crd)).collect());
    for crd in CRDS.iter() {
        server.install(crd.clone()).unwrap();
    }
}

/// The state that survives the incarnations of the controller.
pub struct World {
    /// The API server.
    pub server: Server,
    /// The registries.
    pub registries: Registries,
    /// The objects that will be restored.
    pub backup: Mutex<Backup>,
    /// The state of the component descriptors.
    pub descriptors: Mutex<Descriptors>,
    /// What users have written into packages.
    pub packages: Mutex<Packages>,
    /// The clusters of the Targets.
    pub clusters: Mutex<Clusters>,
    /// The clusters that report.
    pub reporters: Mutex<Reporters>,
    /// The fields of Releases that users have changed although Flux cannot do that in place.
    pub disruptive: Mutex<BTreeSet<&'static str>>,
    /// The tags that the controller has deleted.
    pub deletions: Deletions,
    /// The charts that clusters use, or have used recently.
    pub keeping: Keeping,
    /// Tags whose RenderArtifacts a user has deleted, and that the controller has not requested since. If it never has
    /// credentials for them, it does not know that they exist.
    pub left_behind: Mutex<BTreeSet<(String, String)>>,
    /// The last state that was checked for lost and orphaned tags.
    pub checked: Mutex<invariants::Checked>,
    /// The parsed objects.
    pub objects: Mutex<invariants::Objects>,
    /// The trace of the run.
    pub trace: Trace,
    /// Errors from places that must not panic.
    pub broken: Mutex<Vec<String>>,
    epoch: Timestamp,
    began: Instant,
    noisy: AtomicBool,
    /// The time of the last poll, and the number of polls at that time.
    moment: Mutex<(Instant, u32)>,
    /// The number of requests that an idle controller does not send: all except watches, which are renewed forever. If
    /// tags are checked, only writes count.
    requests: AtomicU64,
    kill: Mutex<Option<Arc<Kill>>>,
}

impl fmt::Debug for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("World").finish_non_exhaustive()
    }
}

impl World {
    /// Returns the namespaces and names of all objects of a kind.
    pub fn names(&self, kind: &str) -> Vec<(String, String)> {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let names = self
            .server
            .objects(kind)
            .map(|object| (text(&object["metadata"]["namespace"]), text(&object["metadata"]["name"])));
        names.collect()
    }

    /// Returns whether the actors are in an endless loop. Virtual time only advances while all tasks are waiting.
    fn is_spinning(&self) -> bool {
        let mut moment = self.moment.lock().unwrap();
        let now = Instant::now();
        moment.1 = if moment.0 == now { moment.1 + 1 } else { 0 };
        moment.0 = now;
        if moment.1 == SPINNING {
            self.broken.lock().unwrap().push("the actors spin: time stands still".to_owned());
        }
        moment.1 >= SPINNING
    }

    /// Returns the current time of all clocks.
    pub fn now(&self) -> Timestamp {
        self.epoch.checked_add(self.began.elapsed()).unwrap()
    }

    fn kill(&self) -> Option<Arc<Kill>> {
        self.kill.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// The decisions of a seed for the whole run.
#[derive(Clone, Copy, Debug)]
struct Plan {
    behaviour: Deletes,
    kills: u32,
    hot: bool,
    renders: usize,
    reconciles: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Deletes {
    Tags,
    DigestsAfter400,
    DigestsAfter405,
    DigestsAfter404,
    Later,
}

impl Plan {
    fn of(rng: &mut fastrand::Rng) -> Self {
        let behaviour = match rng.u32(0..10) {
            0..5 => Deletes::Tags,
            5 => Deletes::DigestsAfter400,
            6 => Deletes::DigestsAfter405,
            7 => Deletes::DigestsAfter404,
            _ => Deletes::Later,
        };
        Self {
            behaviour,
            kills: rng.u32(0..8),
            hot: rng.bool(),
            renders: [0, 1, 2, 20][rng.usize(0..4)],
            reconciles: [1, 3, 50][rng.usize(0..3)],
        }
    }

    fn behaviour(self) -> Behaviour {
        match self.behaviour {
            Deletes::Tags => Behaviour::default(),
            Deletes::DigestsAfter400 => Behaviour::distribution_2(),
            Deletes::DigestsAfter405 => Behaviour::refuses_tags_with_405(),
            Deletes::DigestsAfter404 => Behaviour::returns_404_for_existing_tags(),
            Deletes::Later => Behaviour::deletes_later(3),
        }
    }

    /// If a registry deletes tags later and loses a response, only the regular check for lost tags can repair the tag.
    /// This check is disabled here, so such runs have no registry faults and no kills.
    fn spares_the_registry(self) -> bool {
        self.behaviour == Deletes::Later
    }
}

struct Story {
    world: Arc<World>,
    seed: u64,
    rng: fastrand::Rng,
    plan: Plan,
    steps_left: u32,
    kills_left: u32,
    incarnations: u32,
    password: u32,
    secrets_due: bool,
    /// When the late requests of earlier incarnations take effect.
    landings: Vec<Instant>,
    is_over: bool,
}

impl Story {
    fn new(seed: u64, keep: Keep) -> Self {
        let mut rng = fastrand::Rng::with_seed(seed);
        let plan = Plan::of(&mut rng);
        let epoch: Timestamp = "2026-01-01T00:00:00Z".parse().unwrap();
        let server = Server::builder()
            .clock(Arc::new(TokioClock::starting_at(epoch)))
            .seed(seed)
            .request_log_capacity(200)
            .watch_window(64)
            .build();
        install_crds(&server);
        if packages::are_in(seed) {
            for crd in solar_api::package_crds() {
                server.apply_crd(crd).unwrap();
            }
        }
        let store = |host| (host, RegistryStore::new(plan.behaviour(), access(host, 0)));
        let descriptors = RegistryStore::new(Behaviour::default(), Access::Open);
        let registries = Registries {
            descriptors,
            stores: BTreeMap::from([store(SHARED_HOST), store(OWN_HOST)]),
            elsewhere: RegistryStore::new(Behaviour::default(), Access::Open),
        };
        let world = Arc::new(World {
            server,
            registries,
            backup: Mutex::default(),
            descriptors: Mutex::new(Descriptors::new(epoch)),
            packages: Mutex::new(Packages::new(seed)),
            clusters: Mutex::default(),
            reporters: Mutex::new(Reporters::new(seed)),
            disruptive: Mutex::default(),
            deletions: Deletions::default(),
            keeping: Keeping::default(),
            left_behind: Mutex::default(),
            checked: Mutex::default(),
            objects: Mutex::default(),
            trace: Trace::new(keep),
            broken: Mutex::default(),
            epoch,
            began: Instant::now(),
            noisy: AtomicBool::new(true),
            moment: Mutex::new((Instant::now(), 0)),
            requests: AtomicU64::new(0),
            kill: Mutex::new(None),
        });
        hook_up(&world, plan, seed);
        let kills_left = if plan.spares_the_registry() { 0 } else { plan.kills };
        Self {
            world,
            seed,
            rng,
            plan,
            steps_left: if seed.is_multiple_of(5) || packages::are_in(seed) { STEPS.0 } else { STEPS.1 },
            kills_left,
            incarnations: 0,
            password: 0,
            secrets_due: false,
            landings: Vec::new(),
            is_over: false,
        }
    }

    /// Runs a controller until it is killed or shut down, or until the end of the run.
    async fn incarnation(&mut self) {
        if self.incarnations == 0 {
            for component in descriptors::COMPONENTS {
                self.set_descriptor(component, true).await;
            }
            self.reapply();
        } else {
            self.downtime().await;
            // A late request may have written a status that the next controller replaces before the next regular check.
            invariants::hold(&self.world);
        }
        let kill = self.next_kill();
        *self.world.kill.lock().unwrap() = Some(kill.clone());
        self.world.trace.line(format_args!("start {} {:?}", kill.actor, self.plan));
        let running = self.start(&kill);
        while self.steps_left > 0 {
            self.steps_left -= 1;
            self.caps_hold(&running);
            self.step().await;
            let most = if self.plan.hot { 1 << self.rng.u32(3..12) } else { 4_000 };
            self.pause(&kill, most).await;
            self.check(&running);
            if kill.is_dead() {
                self.bury(&kill);
                return;
            }
            if self.kills_left > 0 && self.rng.u32(0..40) == 0 {
                // A shutdown counts as a kill.
                self.kills_left -= 1;
                self.world.trace.line(format_args!("shut down"));
                running.shut_down().await;
                return;
            }
        }
        self.calm();
        // The point of the kill may still come during the final checks.
        let is_over = tokio::select! {
            biased;
            () = kill.ended() => false,
            () = self.end(&running) => true,
        };
        if is_over {
            self.is_over = true;
            running.shut_down().await;
        } else {
            self.bury(&kill);
        }
    }

    fn next_kill(&mut self) -> Arc<Kill> {
        self.incarnations += 1;
        let point = if self.kills_left == 0 {
            Point::Never
        } else {
            self.kills_left -= 1;
            let upto = |rng: &mut fastrand::Rng, bits: u32| {
                let bits = rng.u32(0..bits);
                1 + rng.u64(..(1 << bits))
            };
            match self.rng.u32(0..10) {
                0..3 => Point::Poll(upto(&mut self.rng, 13)),
                3..5 => Point::BeforeWrite(upto(&mut self.rng, 9)),
                5..7 => Point::AfterWrite(upto(&mut self.rng, 9)),
                7..8 => Point::BeforeRegistry(upto(&mut self.rng, 7)),
                _ => Point::AfterRegistry(upto(&mut self.rng, 7)),
            }
        };
        let remains = if self.rng.bool() { Remains::Late(self.rng.u32(1..6)) } else { Remains::Fenced };
        Kill::new(format!("controller-{}", self.incarnations), point, remains, self.rng.u64(..))
    }

    fn start(&self, kill: &Arc<Kill>) -> Running {
        let world = &self.world;
        let options = Options {
            controllers: packages::are_in(self.seed).then(|| [PACKAGE_REVISION, PACKAGE].into()),
            seed: self.seed,
            max_concurrent_renders: self.plan.renders,
            max_concurrent_reconciles: self.plan.reconciles,
            artifact: ArtifactOptions {
                check_interval: checks_tags(self.seed).then_some(TAG_CHECKS),
                ..Options::default().artifact
            },
            // Regular checks of Registries would disturb the check that an idle controller sends no requests.
            registry_check_interval: None,
            availability: AvailabilityOptions { interval: descriptors::INTERVAL, grace: descriptors::GRACE },
            // Depending on the seed, actors are passivated between two changes, or just when the next change arrives.
            passivate_after: Duration::from_millis(match self.seed % 4 {
                0 => 200,
                1 => 1_000,
                2 => 10_000,
                _ => 60_000,
            }),
            ..Options::default()
        };
        let hook = {
            let (world, kill) = (world.clone(), kill.clone());
            move |label: &str| {
                let verdict = if world.is_spinning() { HookAction::Freeze } else { kill.on_poll(label) };
                world.descriptors.lock().unwrap().polls(label);
                world.trace.line(format_args!("poll {label} {verdict:?}"));
                verdict
            }
        };
        let now = world.now();
        let ports = Ports {
            api: writes::api(&world.server, &kill.actor),
            registry: writes::registry(world.registries.client(&kill.actor))
                .with_retries(rng::seeded(options.seed, "registry")),
            clock: Clock::simulated(now),
            cpu: Cpu::Inline,
            git: None,
            functions: None,
            spawner: Spawner::hooked(Arc::new(hook)),
        };
        root::start(options, ports, Vec::new(), &kill.actor)
    }

    /// Discards the requests in flight of a killed incarnation, or delays them.
    fn bury(&mut self, kill: &Kill) {
        self.world.trace.line(format_args!("killed {}", kill.actor));
        if kill.leaves_late_requests() {
            let held = self.world.server.held() - self.landings.len();
            let landings = (0..held).map(|_| Instant::now() + LATEST.mul_f64(self.rng.f64()));
            let landings: Vec<_> = landings.collect();
            self.landings.extend(landings);
            self.landings.sort();
        } else {
            self.world.server.fence(&kill.actor);
            self.world.registries.all().for_each(|store| store.fence(&kill.actor));
            self.world.registries.descriptors.fence(&kill.actor);
        }
    }

    async fn downtime(&mut self) {
        for _ in 0..self.rng.u32(0..3) {
            self.step().await;
            let time = Duration::from_millis(self.rng.u64(0..5_000));
            self.wait(time).await;
        }
    }

    /// Waits for a random time below `most` milliseconds, or until the incarnation is dead.
    async fn pause(&mut self, kill: &Kill, most: u64) {
        let time = Duration::from_millis(self.rng.u64(0..most));
        tokio::select! {
            biased;
            () = kill.ended() => {}
            () = self.wait(time) => {}
        }
    }

    /// Waits for this time. Meanwhile late requests take effect, and the invariants are checked regularly.
    async fn wait(&mut self, time: Duration) {
        let until = Instant::now() + time;
        while Instant::now() + LOOK_EVERY < until {
            self.wait_until(Instant::now() + LOOK_EVERY).await;
            invariants::hold(&self.world);
        }
        self.wait_until(until).await;
    }

    async fn wait_until(&mut self, until: Instant) {
        while let Some(due) = self.landings.first().copied().filter(|due| *due <= until) {
            tokio::time::sleep_until(due).await;
            self.landings.remove(0);
            self.world.trace.line(format_args!("a late request lands"));
            self.world.server.release_held();
        }
        tokio::time::sleep_until(until).await;
    }

    async fn step(&mut self) {
        if packages::are_in(self.seed) {
            return self.work_on_a_package().await;
        }
        if std::mem::take(&mut self.secrets_due) {
            self.install_secrets();
        }
        let to_come = self.world.backup.lock().unwrap().len();
        if to_come > 0 {
            let count = self.rng.usize(0..=to_come);
            self.restore_from_backup(count);
        }
        let world = self.world.clone();
        let stirred = world.reporters.lock().unwrap().stir(world.names("Target"));
        if let Some((target, interval)) = stirred {
            self.request("PATCH", "Target", &target, &interval).await;
        }
        let (target, requests) = world.reporters.lock().unwrap().befall(&world).unwrap_or_default();
        for (method, kind, body) in requests {
            self.request(method, kind, &target, &body).await;
        }
        let Some(action) = fleet::action(&mut self.rng, self.plan.hot, &|kind| world.names(kind)) else {
            return;
        };
        self.world.trace.line(format_args!("user {action:?}"));
        invariants::observe_bindings(&self.world);
        match action {
            UserAction::Disrupt { name, field, value } => {
                self.world.disruptive.lock().unwrap().insert(field);
                self.request("PATCH", "Release", &name, &json!({ "spec": { field: value } })).await;
            }
            UserAction::Change { kind, name, patch } => self.request("PATCH", kind, &name, &patch).await,
            // An artifact that was restored without its finalizer cannot delete its tag yet.
            UserAction::Delete { kind: "RenderArtifact", name } if self.has_no_finalizer(&name) => {}
            UserAction::Delete { kind, name } => {
                if fleet::OWN_KINDS.iter().any(|(own, _)| *own == kind) {
                    self.world.keeping.forget(&name.0, self.world.now());
                }
                self.request("DELETE", kind, &name, &json!({})).await;
                invariants::observe_bindings(&self.world);
            }
            UserAction::Reapply => self.apply_everything().await,
            // The deletions that such a registry has postponed would be lost together with the controller, or take effect
            // after the RenderBindings are restored.
            UserAction::LoseAndRestore { .. } if self.plan.spares_the_registry() => {}
            UserAction::LoseAndRestore { namespace } => self.lose_and_restore(namespace).await,
            UserAction::Descriptor { component, there } => self.set_descriptor(component, there).await,
            UserAction::RotatePassword => {
                self.password += 1;
                for (host, store) in &self.world.registries.stores {
                    store.set_access(access(host, self.password));
                }
                self.secrets_due = true;
            }
            UserAction::LoseChart => self.lose_chart(),
            UserAction::BreakWatches { expire: true } => drop(self.world.server.expire_watches(|_| true)),
            UserAction::BreakWatches { expire: false } => drop(self.world.server.cut_watches(|_| true)),
        }
    }

    /// Deletes a tag, whether it is in use or not. Only regular checks notice that.
    fn lose_chart(&mut self) {
        let stores = self.world.registries.stores.values();
        let tags = stores.flat_map(|store| store.all_tags().into_keys().map(move |lies| (store, lies)));
        // The tags of artifacts that are being deleted are not checked regularly.
        let deleted = self.world.server.objects("RenderArtifact");
        let deleted = deleted.filter(|artifact| !artifact["metadata"]["deletionTimestamp"].is_null());
        let deleted: Vec<_> = deleted.map(|artifact| artifact["spec"].clone()).collect();
        let is_deleted = |(repository, tag): &(String, String)| {
            deleted.iter().any(|spec| spec["repository"] == **repository && spec["tag"] == **tag)
        };
        let tags: Vec<_> = tags.filter(|(_, lies)| checks_tags(self.seed) && !is_deleted(lies)).collect();
        let Some((store, lies)) = self.rng.choice(tags) else { return };
        self.world.trace.line(format_args!("{lies:?} is lost"));
        store.remove_tag(&lies.0, &lies.1);
        self.world.keeping.lose_chart();
        self.world.deletions.note(lies, self.world.now(), TAG_CHECKS);
    }

    /// Saves files and changes a PackageRevision so quickly that some changes arrive during a rendering.
    async fn work_on_a_package(&mut self) {
        let Some(name) = packages::choose(&self.world, &mut self.rng) else { return };
        for _ in 0..self.rng.u32(1..8) {
            packages::act(&self.world, &mut self.rng, &name).await;
            let time = Duration::from_millis(self.rng.u64(0..1_000));
            self.wait(time).await;
        }
    }

    async fn set_descriptor(&self, component: &'static str, there: bool) {
        let now = self.world.now();
        {
            let mut truth = self.world.descriptors.lock().unwrap();
            if there { truth.appears(component, now) } else { truth.disappears(component, now) }
        }
        descriptors::set(&self.world.registries.descriptors, component, there).await;
    }

    async fn request(&self, method: &str, kind: &str, (namespace, name): &(String, String), body: &Value) {
        let root = if kind == "Secret" { "/api/v1" } else { "/apis/solar.opendefense.cloud/v1alpha1" };
        let uri = format!("{root}/namespaces/{namespace}/{}/{name}", fleet::plural(kind));
        let request = http::Request::builder()
            .method(method)
            .uri(uri)
            .header(
                "content-type",
                if method == "PATCH" { "application/merge-patch+json" } else { "application/json" },
            )
            .body(serde_json::to_vec(body).unwrap())
            .unwrap();
        let answer = self.world.server.client("default").request::<Value>(request).await;
        match answer {
            Err(kube::Error::Api(status)) if !status.is_not_found() => {
                panic!("{method} {kind} {name}: {status:?}")
            }
            Err(error) => self.world.trace.line(format_args!("refused: {error}")),
            Ok(_) => {}
        }
    }

    fn install_secrets(&self) {
        if packages::are_in(self.seed) {
            return;
        }
        for secret in fleet::objects(self.password).into_iter().filter(|o| o["kind"] == "Secret") {
            self.world.server.install(secret).unwrap();
        }
    }

    fn has_no_finalizer(&self, (namespace, name): &(String, String)) -> bool {
        let artifact = self.world.server.get_object("RenderArtifact", namespace, name);
        artifact.is_some_and(|artifact| artifact["metadata"]["finalizers"].is_null())
    }

    /// Deletes one namespace, or the whole cluster with its controller, whose requests no longer take effect.
    async fn lose_and_restore(&mut self, namespace: Option<&str>) {
        let is_lost = |other: &str| namespace.is_none_or(|namespace| namespace == other);
        let backup = Backup::take(&self.world.server, &mut self.rng, is_lost);
        ["team-a", "team-b"]
            .into_iter()
            .filter(|it| is_lost(it))
            .for_each(|it| self.world.keeping.forget(it, self.world.now()));
        let tags = self.world.registries.stores.values().flat_map(|store| store.all_tags().into_keys());
        let left = tags.filter(|(repository, _)| is_lost(repository.split('/').next().unwrap_or_default()));
        self.world.left_behind.lock().unwrap().extend(left);
        self.world.backup.lock().unwrap().extend(backup);
        if namespace.is_none() {
            for number in 1..=self.incarnations {
                let actor = format!("controller-{number}");
                self.world.server.fence(&actor);
                self.world.registries.all().for_each(|store| store.fence(&actor));
                self.world.registries.descriptors.fence(&actor);
            }
            if let Some(kill) = self.world.kill() {
                kill.end();
            }
        }
        let kinds =
            fleet::USER_KINDS.iter().chain(&fleet::OWN_KINDS).map(|(kind, _)| *kind).chain(["Secret"]);
        let mut lost: Vec<_> = kinds
            .flat_map(|kind| self.world.names(kind).into_iter().map(move |name| (kind, name)))
            .filter(|(_, (namespace, _))| is_lost(namespace))
            .collect();
        self.rng.shuffle(&mut lost);
        for (kind, name) in lost {
            if namespace.is_none() {
                let patch = json!({ "metadata": { "finalizers": null } });
                self.request("PATCH", kind, &name, &patch).await;
            }
            self.request("DELETE", kind, &name, &json!({})).await;
        }
        self.secrets_due = true;
    }

    fn restore_from_backup(&self, count: usize) {
        self.world.trace.line(format_args!("{count} objects are restored"));
        self.world.backup.lock().unwrap().restore(&self.world.server, count);
    }

    /// Applies all manifests, like a GitOps tool that also labels the objects.
    async fn apply_everything(&mut self) {
        let number = self.rng.u32(0..3).to_string();
        if !packages::are_in(self.seed) {
            for object in fleet::objects(self.password) {
                let kind = fleet::USER_KINDS.iter().find(|(kind, _)| object["kind"] == *kind);
                let Some((kind, _)) = kind else { continue };
                let [namespace, name] =
                    ["namespace", "name"].map(|it| object["metadata"][it].as_str().unwrap().to_owned());
                let labels = json!({ "applied-by": "gitops", "revision": number });
                let patch = json!({ "metadata": { "labels": labels }, "spec": object["spec"] });
                self.request("PATCH", kind, &(namespace, name), &patch).await;
            }
        }
        self.reapply();
    }

    /// Creates all missing objects, and corrects the Secrets.
    fn reapply(&mut self) {
        self.secrets_due = false;
        self.install_missing(|_| true);
        self.install_secrets();
    }

    fn install_missing(&self, wanted: impl Fn(&str) -> bool) {
        if packages::are_in(self.seed) {
            return packages::install_missing(&self.world);
        }
        for object in fleet::objects(self.password) {
            let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            let kind = text(&object["kind"]);
            let (namespace, name) =
                (text(&object["metadata"]["namespace"]), text(&object["metadata"]["name"]));
            if wanted(&kind) && self.world.server.get_object(&kind, &namespace, &name).is_none() {
                self.world.server.install(object).unwrap();
            }
        }
    }

    /// Ends the faults.
    fn calm(&mut self) {
        self.world.noisy.store(false, Ordering::Relaxed);
        self.install_secrets();
        self.restore_from_backup(usize::MAX);
        self.world.trace.line(format_args!("calm"));
    }

    /// Checks the limits for concurrent reconciles, renders and availability checks.
    fn caps_hold(&self, running: &Running) {
        let checks = running.app.observed.checks().clone();
        assert!(checks.running.len() <= 4, "{checks:?}");
        let within = |busy: usize, cap: usize| cap == 0 || busy <= cap;
        let reconciles = running.app.actors.running();
        assert!(within(reconciles, self.plan.reconciles), "{reconciles} reconciles");
        let renders = running.app.jobs().running.len();
        assert!(within(renders, self.plan.renders), "{renders} renders");
    }

    /// Checks that the controller had no internal errors, such as panics and endless reconciles. It recovers from them,
    /// so the other checks would not notice them.
    fn no_fault_inside(running: &Running) {
        assert_eq!(running.app.actors.first_fault(), None);
        let restarts = running.app.observed.checks().restarts;
        assert_eq!(restarts, 0, "the registry actor was started again");
    }

    /// Checks the invariants. Returns whether anything has changed since the last check.
    fn check(&self, running: &Running) -> bool {
        if let State::Failed(reason) = &*running.state.borrow() {
            panic!("the controller failed: {reason}");
        }
        invariants::hold(&self.world)
    }

    /// Waits until `level` returns `Ok`.
    async fn until(&mut self, running: &Running, what: &str, level: impl Fn(&World) -> Result<(), String>) {
        let deadline = Instant::now() + PATIENCE;
        self.check(running);
        loop {
            let Err(missing) = level(&self.world) else { return };
            assert!(
                Instant::now() < deadline,
                "never: {what}: {missing}\n{}",
                invariants::describe(&self.world)
            );
            self.decide_about_found_workloads().await;
            self.wait(Duration::from_secs(1)).await;
            while !self.check(running) && Instant::now() < deadline {
                self.wait(Duration::from_secs(1)).await;
            }
        }
    }

    /// Confirms the removal or the change of the workloads that Targets have only found in the registry, as a person would.
    async fn decide_about_found_workloads(&self) {
        let client = self.world.server.client("default");
        let targets: Vec<_> = self.world.server.objects("Target").collect();
        let held = targets.iter().filter_map(|target| target["status"]["held"].as_array()).flatten();
        for held in held {
            let release = held["release"].as_str().unwrap();
            if held["reason"] == "UnbindingNotSeen" {
                person::confirm_removal(&client, &[release]).await;
            } else if held["reason"] == "Restored" && self.has_status(release) {
                // The faults of the API server may refuse the command, which is then repeated.
                person::accept(&client, &["accept-restore", release]).await.ok();
            }
        }
    }

    /// Returns whether the status of `release` has counted its last acceptance. A command in each second would make that write
    /// conflict for ever.
    fn has_status(&self, release: &str) -> bool {
        let (namespace, name) = release.split_once('/').unwrap();
        self.world.server.get_object("Release", namespace, name).is_some_and(|it| {
            let (last, changes) = (
                &it["metadata"]["annotations"][solar_api::names::ACCEPT_RESTORE_ANNOTATION],
                &it["status"]["changes"],
            );
            let is_counted = |last| changes["acceptance"]["hash"] == solar_core::naming::hash::hash8(last);
            changes.is_object() && last.as_str().is_none_or(is_counted)
        })
    }

    /// Checks that everything converges after the faults have stopped.
    async fn end(&mut self, running: &Running) {
        for target in self.world.names("Target") {
            self.request("PATCH", "Target", &target, &json!({ "spec": { "reportInterval": null } })).await;
        }
        self.world.reporters.lock().unwrap().calm();
        self.wait(LATEST).await;
        packages::back_to_draft(&self.world).await;
        self.until(running, "every Target is ready, or says why not", invariants::explained).await;
        self.until(running, "every ready Target is installed, or says why not", invariants::installed).await;
        self.until(running, "every package is rendered, or says why not", packages::settled).await;
        Self::no_fault_inside(running);
        self.delete_everything().await;
        self.until(running, "nothing is left", invariants::nothing_is_left).await;
        self.until(running, "no packages are left", packages::nothing_is_left).await;
        if self.seed.is_multiple_of(2) {
            self.reapply();
            self.until(running, "everything is ready", invariants::all_ready).await;
            self.until(running, "every package is rendered", packages::settled).await;
        }
        // A ready Target may still delay a removal. Then its cluster reports, and actors check the result of their last
        // actions within half a minute. After that there must be nothing left to do.
        self.wait(Options::default().target.removal_delay + Duration::from_secs(120)).await;
        let before = self.requests();
        self.wait(SILENCE).await;
        let after = self.requests();
        assert_eq!(after, before, "no request follows: {:?}", self.world.server.requests().last());
        self.check(running);
        let pending = invariants::pending(&self.world);
        assert!(pending.is_empty(), "versions are still in their grace period: {pending:?}");
        Self::no_fault_inside(running);
        let idle_finalizers = invariants::idle_finalizers(&self.world);
        assert!(idle_finalizers.is_empty(), "finalizers without reason: {idle_finalizers:?}");
        self.world.trace.line(format_args!("{}", invariants::describe(&self.world)));
        if self.seed % 20 == 2 {
            self.outlast_the_grace_period().await;
        }
    }

    /// Changes all Releases four times, and waits until only the last bootstrap versions keep replaced charts. The rest of
    /// a run is usually too short for this.
    async fn outlast_the_grace_period(&mut self) {
        for round in 0..4 {
            for name in self.world.names("Release") {
                self.request("PATCH", "Release", &name, &json!({ "spec": { "values": { "round": round } } }))
                    .await;
            }
            self.wait(Duration::from_secs(60)).await;
        }
        self.wait(Options::default().target.stale_grace).await;
    }

    fn requests(&self) -> u64 {
        self.world.requests.load(Ordering::Relaxed)
    }

    async fn delete_everything(&mut self) {
        if packages::are_in(self.seed) {
            return packages::delete_all(&self.world).await;
        }
        // The cleanup needs the credentials until the end. Without a grant, an earlier deletion of the Registry was not
        // delayed, and the new one must get its finalizer first.
        self.restore_credentials();
        self.wait(Duration::from_secs(60)).await;
        let mut doomed: Vec<_> = fleet::USER_KINDS
            .iter()
            .filter(|(kind, _)| *kind != "ReferenceGrant")
            .flat_map(|(kind, _)| self.world.names(kind).into_iter().map(move |name| (*kind, name)))
            .collect();
        self.rng.shuffle(&mut doomed);
        for (kind, name) in doomed {
            self.request("DELETE", kind, &name, &json!({})).await;
        }
    }

    /// Creates the missing Registries, ReferenceGrants and Secrets, without which tags cannot be deleted.
    fn restore_credentials(&self) {
        self.install_missing(|kind| matches!(kind, "Registry" | "ReferenceGrant" | "Secret"));
    }
}

/// Returns whether the controller checks its tags regularly.
fn checks_tags(seed: u64) -> bool {
    seed.is_multiple_of(3)
}

/// Returns the access rules of a registry. Each has its own user and password, so that misdirected credentials are
/// noticed.
fn access(host: &str, password: u32) -> Access {
    Access::basic(&fleet::user(host), &fleet::password(host, password))
}

/// Connects faults, kills and the trace to the servers, so that they see every request.
fn hook_up(world: &Arc<World>, plan: Plan, seed: u64) {
    let weak = Arc::downgrade(world);
    let rng = fastrand::Rng::with_seed(seed ^ 0x5eed);
    let chance = Mutex::new((FaultPlan::random(seed ^ 0xfa17, api_rates()), rng));
    world.server.set_faults(FaultPlan::new().decide(move |request| {
        let Some(world) = weak.upgrade() else { return ApiFault::None };
        let counts = request.verb.is_write() || request.verb != Verb::Watch && !checks_tags(seed);
        world.requests.fetch_add(u64::from(counts), Ordering::Relaxed);
        let (plan, rng) = &mut *chance.lock().unwrap();
        let fault = api_fault(&world, plan, rng, request);
        world.trace.line(format_args!("api {} {} {} {fault:?}", request.actor, request.verb, request.path));
        fault
    }));
    {
        let weak = Arc::downgrade(world);
        let mut rng = fastrand::Rng::with_seed(seed ^ 0xde5c);
        world.registries.descriptors.set_faults(move |request| {
            let Some(world) = weak.upgrade() else { return OciFault::None };
            let fault = descriptor_fault(&world, &mut rng, request);
            invariants::checks_descriptor(&world, request, &fault);
            world.trace.line(format_args!(
                "descriptors {} {} {} {fault:?}",
                request.actor, request.operation, request.repository
            ));
            fault
        });
    }
    for (number, store) in world.registries.all().enumerate() {
        let weak = Arc::downgrade(world);
        let mut rng = fastrand::Rng::with_seed(seed ^ (0xac1 + number as u64));
        let mut pages = Pages::default();
        let mut limit = RateLimit::new(seed ^ (0x429 + number as u64));
        store.set_faults(move |request| {
            let Some(world) = weak.upgrade() else { return OciFault::None };
            let is_read = matches!(
                request.operation,
                RegistryOperation::HeadManifest
                    | RegistryOperation::GetManifest
                    | RegistryOperation::HeadBlob
                    | RegistryOperation::Tags
            );
            world.requests.fetch_add(u64::from(!is_read || !checks_tags(seed)), Ordering::Relaxed);
            let lies = (request.repository.clone(), request.reference.clone());
            world.left_behind.lock().unwrap().remove(&lies);
            if request.operation == RegistryOperation::DeleteTag {
                invariants::may_delete(&world, &request.host, &request.repository, &request.reference);
            }
            let fault = registry_fault(&world, plan, &mut rng, (&mut pages, &mut limit), request);
            world.trace.line(format_args!(
                "registry {} {} {} {} {fault:?}",
                request.actor, request.operation, request.repository, request.reference
            ));
            fault
        });
    }
}

/// Returns how often the API server fails, per 1,000 requests.
pub fn api_rates() -> FaultRates {
    FaultRates {
        actor: None,
        conflict: 20,
        gone: 20,
        too_many_requests: 20,
        internal: 20,
        unavailable: 10,
        timed_out: 10,
        timed_out_after: 15,
        lose_answer: 30,
        refuse: 10,
        delay: 20,
        stale_list: 100,
        watch_cut: 30,
        watch_gone: 20,
        watch_delay: 40,
        watch_repeat: 50,
        watch_without_bookmarks: 50,
        longest_delay: Duration::from_secs(8),
    }
}

fn api_fault(
    world: &World,
    plan: &mut FaultPlan,
    rng: &mut fastrand::Rng,
    request: &RequestInfo,
) -> ApiFault {
    let Some(kill) = world.kill().filter(|kill| *kill.actor == *request.actor) else { return ApiFault::None };
    if let Some(fault) = kill.on_api(request) {
        return fault;
    }
    if !world.noisy.load(Ordering::Relaxed) {
        return ApiFault::None;
    }
    if request.verb != Verb::Watch && rng.u32(0..100) == 0 {
        return ApiFault::Hang;
    }
    // Gives users time for edits between the steps of a rendering.
    if request.resource.starts_with("packagerevision") && request.verb != Verb::Watch && rng.u32(0..3) == 0 {
        return ApiFault::Delay(Duration::from_millis(rng.u64(1..2_000)));
    }
    plan.next_fault(request)
}

fn descriptor_fault(world: &World, rng: &mut fastrand::Rng, request: &OciRequestInfo) -> OciFault {
    let Some(kill) = world.kill().filter(|kill| kill.actor == request.actor) else { return OciFault::None };
    if let Some(fault) = kill.on_registry(request.operation) {
        return fault;
    }
    if !world.noisy.load(Ordering::Relaxed) {
        return OciFault::None;
    }
    match rng.u32(0..100) {
        0..3 => OciFault::Cut,
        3..6 => OciFault::status(503, ""),
        6..8 => OciFault::Status { status: 429, code: "TOOMANYREQUESTS", retry_after: Some(2) },
        8..10 => OciFault::status(403, "DENIED"),
        10..12 => OciFault::Hang,
        12..30 => OciFault::Latency(Duration::from_millis(rng.u64(1..9_000))),
        _ => OciFault::None,
    }
}

fn registry_fault(
    world: &World,
    plan: Plan,
    rng: &mut fastrand::Rng,
    (pages, limit): (&mut Pages, &mut RateLimit),
    request: &OciRequestInfo,
) -> OciFault {
    let Some(kill) = world.kill().filter(|kill| kill.actor == request.actor) else { return OciFault::None };
    if let Some(fault) = kill.on_registry(request.operation) {
        return fault;
    }
    if !world.noisy.load(Ordering::Relaxed) || plan.spares_the_registry() {
        return OciFault::None;
    }
    if let Some(fault) = limit.next(request.operation).or_else(|| pages.next(rng)) {
        return fault;
    }
    match rng.u32(0..100) {
        0..2 => OciFault::Cut,
        2..5 => OciFault::CutAfterEffect,
        5..7 => OciFault::status(503, ""),
        7..8 => OciFault::Status { status: 429, code: "TOOMANYREQUESTS", retry_after: Some(2) },
        8..9 => OciFault::HangAfterEffect,
        9..14 => OciFault::CutAndLandLater(LATEST.mul_f64(rng.f64())),
        14..44 => OciFault::Latency(Duration::from_millis(rng.u64(1..3_000))),
        _ => OciFault::None,
    }
}
