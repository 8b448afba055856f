//! The story of stale caches. Users unbind and bind a Release, edit it, and keep charts with RenderBindings of their own. Meanwhile
//! the watches of bindings are minutes late, and the store of the API server is restored under the running controller.
//!
//! The promise is that no workload and no tag with a binding is lost, and that an outdated Target pushes no chart before `recover`.

mod address;
mod judge;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use kube_embedded::{Fault, FaultPlan, FaultRule, Server, TokioClock, Verb, WatchFault};
use object_actors::Spawner;
use oci_embedded::{Access, Behaviour, RegistryStore};
use serde_json::{Value, json};
use solar_controller::actors::root;
use solar_controller::actors::shared::app::{Options, Ports};
use solar_core::charts::layout::parse_bootstrap_tag;
use tempfile::TempDir;

use self::address::Address;
use self::judge::{Judge, text};
pub use self::judge::{LOST_TAG, LOST_WORKLOAD};
use crate::story::{in_system, install_crds, on_own_thread, paused_runtime};
use test_support::scene::{HERE, install_platform, install_target, object, pass};
use test_support::{Simulation, recover};

const TARGETS: [&str; 2] = ["one", "two"];
const EPISODES: u32 = 3;
/// The seconds between two looks of the judge.
const TICK: u64 = 5;

/// A protection that a run takes from the controller, to show that the story needs it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    None,
    /// The barrier proves nothing.
    EveryRoundPasses,
    /// The restored API server answers at once, so each watch is resumed.
    HiddenRestore,
}

/// Runs the story of `seed`. Returns what has happened and the writes, or the message of the failed check.
pub fn run(seed: u64, flaw: Flaw) -> Result<(String, Vec<String>), String> {
    on_own_thread(seed, move || {
        in_system(&paused_runtime(), async {
            let mut world = World::new(seed, flaw).await;
            world.with_restart().await;
            for _ in 0..EPISODES {
                if world.rng.bool() { world.with_late_watches().await } else { world.with_restore().await }
            }
            world.end().await
        })
    })
}

struct World {
    sim: Simulation,
    address: Address,
    clock: Arc<TokioClock>,
    folder: TempDir,
    /// The file to which the API server writes.
    store: PathBuf,
    flaw: Flaw,
    rng: fastrand::Rng,
    judge: Judge,
    log: Vec<String>,
    second: u64,
}

fn open(clock: &Arc<TokioClock>, seed: u64, store: &Path) -> Server {
    Server::builder().clock(clock.clone()).seed(seed).request_log_capacity(5).open(store).unwrap().server
}

impl World {
    async fn new(seed: u64, flaw: Flaw) -> Self {
        let mut rng = fastrand::Rng::with_seed(seed);
        let clock = Arc::new(TokioClock::starting_at("2026-01-01T00:00:00Z".parse().unwrap()));
        let (folder, address) = (tempfile::tempdir().unwrap(), Address::default());
        let file = folder.path().join("first");
        let (server, store) =
            (open(&clock, seed, &file), RegistryStore::new(Behaviour::default(), Access::Open));
        install_crds(&server);
        address.set(Some(&server));

        let mut options =
            Options { seed, max_concurrent_reconciles: crate::slots(seed), ..test_support::options() };
        options.target.removal_delay = Duration::from_secs(rng.choice([0, 200]).unwrap());
        options.target.stale_grace = Duration::from_secs(rng.choice([0, 200]).unwrap());
        let ports = test_support::ports(
            &server,
            store.client("controller"),
            "controller",
            Spawner::default(),
            server.now(),
        );
        let ports = Ports { api: address.api(flaw == Flaw::EveryRoundPasses), ..ports };
        let running = root::start(options, ports, Vec::new(), "controller");
        let sim = Simulation { client: server.client("default"), server, store, running };
        install_platform(&sim);
        for target in TARGETS {
            install_target(&sim, target, "charts");
        }
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let (judge, log) = (Judge::default(), Vec::new());
        Self { sim, address, clock, folder, store: file, flaw, rng, judge, log, second: 0 }
    }

    fn note(&mut self, what: impl std::fmt::Display) {
        self.log.push(format!("{:>5} s {what}", self.second));
    }

    async fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds.div_ceil(TICK) {
            if let Err(why) = self.judge.look(&self.sim, self.second) {
                panic!("{why}\n{}\n{}", self.log.join("\n"), self.sim.describe());
            }
            pass(Duration::from_secs(TICK)).await;
            self.second += TICK;
        }
    }

    async fn pause(&mut self) {
        let seconds = self.rng.choice([0, 10, 50, 110]).unwrap();
        self.pass(seconds).await;
    }

    /// The API server is away for a moment, and has lost nothing.
    async fn with_restart(&mut self) {
        self.pass(10).await;
        let before = (self.sim.tags(), self.sim.server.resource_versions("Target"));
        self.address.set(None);
        self.pass(10).await;
        self.address.set(Some(&self.sim.server));
        self.pass(60).await;
        assert_eq!((self.sim.tags(), self.sim.server.resource_versions("Target")), before, "after a restart");
    }

    /// Bindings go and come, while the watches show that late.
    async fn with_late_watches(&mut self) {
        // The second watch of a round may be late, too.
        let (delay, watches) = (self.rng.u64(100..250), self.rng.choice([1, u64::MAX]).unwrap());
        self.note(format!("watches are {delay} s late"));
        for resource in ["releasebindings", "renderbindings"] {
            let late = WatchFault { delay: Some(Duration::from_secs(delay)), ..WatchFault::default() };
            self.sim.server.add_fault(
                FaultRule::new(Fault::Watch(late)).verb(Verb::Watch).resource(resource).times(watches),
            );
        }
        self.sim.server.cut_watches(|_| true);
        self.pass(10).await;
        self.let_go().await;
        self.pause().await;
        self.bind();
        self.pass(2 * delay + 200).await;
        self.note("watches are prompt");
        self.sim.server.set_faults(FaultPlan::new());
        self.sim.server.cut_watches(|_| true);
        self.pause().await;
    }

    /// Bindings go, and a snapshot brings them back.
    async fn with_restore(&mut self) {
        self.bind();
        self.pass(10).await;
        let snapshot = self.folder.path().join(self.log.len().to_string());
        std::fs::copy(&self.store, &snapshot).unwrap();
        self.note("a snapshot is taken");
        let known = TARGETS.map(|it| self.known_version(it));
        self.let_go().await;
        self.pause().await;
        if self.flaw != Flaw::HiddenRestore {
            self.address.set(None);
            let seconds = self.rng.u64(10..90);
            self.pass(seconds).await;
        }
        let server = open(&self.clock, self.rng.u64(..), &snapshot);
        // On a real cluster, Leases and events soon take the version past that of the cache.
        while server.resource_version() <= self.sim.server.resource_version() {
            let name = format!("filler-{}", server.resource_version());
            server
                .install(json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } }))
                .unwrap();
        }
        // The lists that grow with the fleet end last.
        for resource in ["targets", "rendertasks", "renderartifacts"] {
            let slow = Fault::Delay(Duration::from_secs(self.rng.choice([0, 15]).unwrap()));
            server.add_fault(FaultRule::new(slow).verb(Verb::List).resource(resource).times(2));
        }
        let pushed = TARGETS.map(|it| self.newest_version(it));
        self.address.set(Some(&server));
        (self.sim.client, self.sim.server, self.store) = (server.client("default"), server, snapshot);
        self.note("the snapshot is restored");
        self.pause().await;
        self.edit().await;
        self.pass(450).await;
        for (at, target) in TARGETS.into_iter().enumerate().filter(|_| self.flaw != Flaw::HiddenRestore) {
            let has_gone_on = pushed[at] > known[at] && self.newest_version(target) != pushed[at];
            assert!(!has_gone_on, "the outdated {target} has pushed a chart\n{}", self.log.join("\n"));
        }
        self.note("a person recovers, and accepts what is held");
        let options = solar_recover::Options { timeout: Duration::ZERO, ..recover::defaults() };
        recover::run(&self.sim, "here", &options).await;
        self.pass(60).await;
        crate::person::accept(&self.sim.client, &["accept-restore", "--all"]).await.ok();
        self.pass(30).await;
    }

    /// Returns the highest bootstrap version that the objects of `target` know.
    fn known_version(&self, target: &str) -> Option<i64> {
        let tasks = self.sim.server.objects("RenderTask").filter(|it| it["spec"]["ownerName"] == target);
        let status =
            self.sim.server.get_object("Target", "fleet", target)?["status"]["bootstrapVersion"].as_i64();
        tasks.filter_map(|it| parse_bootstrap_tag(it["spec"]["tag"].as_str()?)).chain(status).max()
    }

    /// The same in the registry.
    fn newest_version(&self, target: &str) -> Option<i64> {
        let prefix = format!("fleet/bootstrap-{target}:");
        self.sim.tags().iter().filter_map(|it| parse_bootstrap_tag(it.strip_prefix(&prefix)?)).max()
    }

    async fn edit(&mut self) {
        self.note("the Release is edited");
        self.sim
            .patch("releases", "fleet", "web", json!({ "spec": { "values": { "edit": self.log.len() } } }))
            .await;
    }

    fn keepers(&self) -> impl Iterator<Item = Value> + use<> {
        self.sim.server.objects("RenderBinding").filter(|it| it["spec"]["ownerKind"] == "Backup")
    }

    async fn delete(&self, plural: &str, objects: impl Iterator<Item = Value>) {
        for object in objects {
            self.sim.delete(&format!("{HERE}/{plural}/{}", text(&object["metadata"]["name"]))).await;
        }
    }

    /// Users keep no chart any longer, and unbind or edit the Release.
    async fn let_go(&mut self) {
        self.delete("renderbindings", self.keepers()).await;
        if self.rng.bool() {
            return self.edit().await;
        }
        let target = self.rng.choice(TARGETS).unwrap();
        self.note(format!("{target} is unbound"));
        let bindings = self.sim.server.objects("ReleaseBinding");
        self.delete("releasebindings", bindings.filter(|it| it["spec"]["targetRef"]["name"] == target)).await;
    }

    fn bind_targets(&self) {
        for target in TARGETS {
            if self.sim.server.objects("ReleaseBinding").all(|it| it["spec"]["targetRef"]["name"] != target) {
                let spec = json!({ "targetRef": { "name": target }, "releaseRef": { "name": "web" } });
                self.sim
                    .server
                    .install(object("ReleaseBinding", "fleet", &format!("{target}-{}", self.log.len()), spec))
                    .unwrap();
            }
        }
    }

    /// Users bind the Release to all Targets, and keep all charts.
    fn bind(&mut self) {
        self.note("everything is bound");
        self.bind_targets();
        for artifact in self
            .sim
            .server
            .objects("RenderArtifact")
            .filter(|it| it["metadata"]["deletionTimestamp"].is_null())
        {
            let name = text(&artifact["metadata"]["name"]);
            let spec = json!({ "renderArtifactRef": { "name": name }, "ownerKind": "Backup", "ownerName": "a", "ownerNamespace": "fleet" });
            let mut keeper = object("RenderBinding", "fleet", &format!("keep-{name}"), spec);
            let tag = format!("{}:{}", text(&artifact["spec"]["repository"]), text(&artifact["spec"]["tag"]));
            keeper["metadata"]["annotations"] = json!({ "tag": tag });
            self.sim.server.install(keeper).unwrap();
        }
    }

    /// Caution must not keep charts for ever.
    async fn end(mut self) -> String {
        self.bind_targets();
        self.delete("renderbindings", self.keepers()).await;
        let is_clean = |sim: &Simulation| {
            let bound: Vec<_> = sim
                .server
                .objects("RenderBinding")
                .map(|it| it["spec"]["renderArtifactRef"]["name"].clone())
                .collect();
            sim.server.objects("RenderArtifact").all(|it| bound.contains(&it["metadata"]["name"]))
        };
        self.pass(10).await;
        self.sim.until("no artifact is left without a binding", is_clean).await;
        self.log.join("\n")
    }
}
