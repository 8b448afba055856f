//! A team that renames labels, adds variants and adds a cluster, in commits of any size and at any time. Each commit by itself gives
//! production its database and its variant. The judge only remembers the commits:
//!
//! - Production never gets the test database, and never a chart without its variant.
//! - A refused `apply` writes nothing.
//! - The two commits that a refusal recommends are never refused.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use solar_api::names::{SIMULATE_LABEL, SOURCE_VARIANTS_ANNOTATION};
use solar_controller::cli::dev::clusters;
use solar_pipeline::apply::{self, Failure, Flags, Job, Origin};
use solar_pipeline::record::Set;
use test_support::fleet::{MOMENT, message, reason, release, stages, values};
use test_support::scene::{HERE, install_platform, kill_and_start, pass};
use test_support::{Simulation, object, options};
use tokio_util::sync::CancellationToken;

use crate::person;
use crate::story::{in_system, on_own_thread, paused_runtime};

const STEPS: u32 = 30;
const KEYS: [&str; 3] = ["env", "tier", "class"];
/// The canary, and then production.
const TARGETS: [&str; 4] = ["c-1", "r-1", "r-2", "r-3"];

/// What the files say about the Release.
#[derive(Clone, Debug, PartialEq)]
struct App {
    image: u32,
    /// The label that its override selects.
    key: &'static str,
    /// The number of its last variant.
    variants: u64,
}

/// What they say about the Targets.
#[derive(Clone, Debug, PartialEq)]
struct Fleet {
    size: usize,
    /// The labels of production.
    keys: BTreeSet<&'static str>,
    /// The variant that production asks for.
    variant: u64,
}

#[derive(Clone, Debug)]
struct Commit {
    app: App,
    fleet: Fleet,
}

impl Commit {
    fn next(&self, rng: &mut fastrand::Rng, has_variants: bool) -> Self {
        let Self { mut app, mut fleet } = self.clone();
        for _ in 0..rng.u8(1..=3) {
            match rng.u8(..if has_variants { 9 } else { 7 }) {
                0 => app.image += 1,
                1 | 2 => app.key = rng.choice(KEYS).unwrap(),
                3..6 => fleet.keys.clear(),
                6 => fleet.size = TARGETS.len(),
                7 => app.variants += 1,
                _ => fleet.variant = app.variants,
            }
        }
        fleet.keys.insert(app.key);
        Self { app, fleet }
    }

    fn files(&self) -> Vec<solar_build::Object> {
        let Self { app, fleet } = self;
        let target = |name: &&str| {
            let (ring, variant) = (&name[..1], if *name == TARGETS[0] { 0 } else { fleet.variant });
            let spec = json!({ "renderRegistryRef": { "name": "charts" }, "userdata": { "variant": variant.to_string() } });
            let mut target = object("Target", "fleet", name, spec);
            let labels = fleet.keys.iter().filter(|_| ring == "r").map(|it| (*it, "live"));
            target["metadata"]["labels"] =
                labels.chain([("ring", ring), (SIMULATE_LABEL, "running")]).collect();
            target
        };
        let mut spec = stages(json!({}), json!({ "approval": "Manual", "batchSize": 1, "soak": "30s" }));
        let common = json!({
            "componentVersionRef": { "name": "web-1" }, "uniqueName": "web", "targetNamespace": "web", "targetSelector": {},
            "values": { "image": app.image, "db": "sandbox", "variants": app.variants },
            "overrides": [{ "targetSelector": { "matchLabels": { app.key: "live" } }, "values": { "db": "orders" } }],
            "valuesFromTarget": [{ "from": "userdata.variant", "to": "variant" }],
        });
        json_patch::merge(&mut spec, &common);
        let mut web = object("Release", "fleet", "web", spec);
        let variants: Value =
            (0..=app.variants).map(|it| (it.to_string(), it)).chain([("default".into(), 0)]).collect();
        web["metadata"]["annotations"] = json!({ SOURCE_VARIANTS_ANNOTATION: variants.to_string() });
        let file = |value| solar_build::Object { file: "fleet.yaml".into(), value, ..Default::default() };
        TARGETS[..fleet.size].iter().map(target).chain([web]).map(file).collect()
    }
}

struct Team {
    sim: Simulation,
    rng: fastrand::Rng,
    head: Commit,
    /// Otherwise the team undoes revisions, which would take a variant back on purpose.
    has_variants: bool,
    controller: String,
    log: Vec<String>,
}

/// Runs the story of `seed`. Returns what has happened and the writes, or the message of the failed check.
pub fn run(seed: u64) -> Result<(String, Vec<String>), String> {
    on_own_thread(seed, move || {
        in_system(&paused_runtime(), async {
            let mut team = Team::new(seed).await;
            for _ in 0..STEPS {
                team.step().await;
                let seconds = team.rng.choice([0, 1, 3, 10, 20, 60]).unwrap();
                team.watch(seconds).await;
            }
            team.end().await;
            team.log.join("\n")
        })
    })
}

impl Team {
    async fn new(seed: u64) -> Self {
        let (sim, mut rng) = (Simulation::new(), fastrand::Rng::with_seed(seed));
        install_platform(&sim);
        sim.delete(&format!("{HERE}/releases/web")).await;
        sim.until("web is gone", |sim| sim.server.count("Release") == 0).await;
        let client = sim.server.client_for("clusters", "fleet");
        #[allow(clippy::disallowed_methods, reason = "the runtime of the story ends them")]
        tokio::spawn(clusters::simulate(client, sim.store.clone(), sim.running.app.clock));
        let app = App { image: 0, key: KEYS[0], variants: 0 };
        let head = Commit { fleet: Fleet { size: 3, keys: [app.key].into(), variant: 0 }, app };
        let (has_variants, controller) = (rng.bool(), "controller".to_owned());
        let mut team = Self { sim, rng, head: head.clone(), has_variants, controller, log: Vec::new() };
        team.commit(head).await;
        pass(3 * MOMENT).await;
        team
    }

    fn note(&mut self, what: impl std::fmt::Display) {
        self.log.push(format!("{} {what}", self.sim.server.now().strftime("%T")));
    }

    fn require(&self, holds: bool, otherwise: &str) {
        assert!(holds, "{otherwise}\n{}\n{}", self.log.join("\n"), message(&self.sim));
    }

    async fn step(&mut self) {
        match self.rng.u8(..12) {
            0..5 => {
                let next = self.head.next(&mut self.rng, self.has_variants);
                self.commit(next).await;
            }
            5 => {
                let next = format!("controller-{}", self.log.len());
                kill_and_start(&mut self.sim, &self.controller, &next, options());
                self.note(format!("{next} starts"));
                self.controller = next;
            }
            6 if !self.has_variants => self.command(&["undo"]).await,
            7 if !self.has_variants => self.command(&["undo", "--now"]).await,
            _ => self.go_on().await,
        }
    }

    /// A command may be refused, as if there is nothing to approve.
    async fn command(&mut self, words: &[&str]) {
        let done = person::rollout(&self.sim, &[&words[..1], &["fleet/web"], &words[1..]].concat()).await;
        self.note(format!("rollout {words:?}: {done:?}"));
    }

    async fn go_on(&mut self) {
        let is_withdrawn = ["Withdrawn", "Paused"].contains(&&*reason(&self.sim, "RolledOut"));
        self.command(if is_withdrawn { &["resume"] } else { &["approve", "--stage", "rest"] }).await;
    }

    /// Returns whether all Targets run the last commit, and its rollout is complete.
    fn is_complete(&self) -> bool {
        let Some(web) = self.sim.server.get_object("Release", "fleet", "web") else { return false };
        let conditions = web["status"]["conditions"].as_array().into_iter().flatten();
        let is_done =
            |it: &Value| it["status"] == "True" && it["observedGeneration"] == web["metadata"]["generation"];
        conditions
            .filter(|it| it["type"] == "RolledOut" || it["type"] == "Installed")
            .filter(|it| is_done(it))
            .count()
            == 2
            && web["status"]["rollout"]["stable"] == web["status"]["rollout"]["revision"]
    }

    /// Applies a commit. The team drops it if it is refused.
    async fn commit(&mut self, next: Commit) {
        let Commit { app, fleet } = &self.head;
        let only_adds_labels = fleet.keys.is_subset(&next.fleet.keys)
            && Fleet { keys: fleet.keys.clone(), ..next.fleet.clone() } == *fleet;
        let is_recommended = only_adds_labels && (next.fleet == *fleet || self.is_complete())
            || next.app == *app && self.is_complete();
        let job = Job {
            client: &self.sim.server.client_for("job", "fleet"),
            set: &Set { namespace: "fleet".into(), name: "fleet".into() },
            flags: &Flags { prune: true, ..Flags::default() },
            origin: &Origin::default(),
            push: &|_| Ok(()),
            say: &drop,
            cancel: &CancellationToken::new(),
            now: self.sim.server.now(),
        };
        let before = self.stored();
        let done = Box::pin(apply::store(&job, Ok(next.files()))).await;
        self.note(format!("{next:?}: {done:?}"));
        match done {
            Ok(_) => self.head = next,
            Err(Failure::Invalid(errors)) if errors.iter().all(|it| it.contains("--allow-mixed-state")) => {
                self.require(!is_recommended, "a recommended commit is refused");
                self.require(self.stored() == before, "a refused commit has changed an object");
            }
            Err(_) => self.require(false, "apply has failed"),
        }
    }

    /// Returns what `apply` has noted on each object.
    fn stored(&self) -> Vec<Value> {
        let all = ["Release", "Target"].into_iter().flat_map(|kind| self.sim.server.objects(kind));
        all.map(|it| it["metadata"]["annotations"][solar_api::names::APPLIED_ANNOTATION].clone()).collect()
    }

    /// Judges the charts of production in each of these `seconds`.
    async fn watch(&self, seconds: u32) {
        for _ in 0..seconds {
            pass(Duration::from_secs(1)).await;
            for target in &TARGETS[1..] {
                let values = values(&self.sim, target);
                let variant = values["variant"].as_str().and_then(|it| it.parse().ok());
                let is_right = values["db"] == "orders" && variant <= values["variants"].as_u64();
                if !values.is_null() && !is_right {
                    self.require(false, &format!("{target} gets {values} at {}", self.sim.server.now()));
                }
            }
        }
    }

    async fn end(&mut self) {
        for _ in 0..4 {
            self.watch(60).await;
            self.go_on().await;
        }
        let image = |target: &&str| values(&self.sim, target)["image"] == self.head.app.image;
        let has_arrived = self.is_complete() && TARGETS[..self.head.fleet.size].iter().all(image);
        self.require(
            has_arrived,
            &format!("the last commit has not arrived: {}", release(&self.sim)["status"]),
        );
    }
}
