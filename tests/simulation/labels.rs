//! A team that renames labels, edits userdata and adds variants, in commits of any size and at any time. Half a rename may come late.
//! Each whole commit gives production its database and its variant. The judge only looks at the charts:
//!
//! - Production never gets the test database, a typo, or a chart without its variant.
//! - It only gets values that the canary has had, and no new ones during a pause or without an approval.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};
use solar_api::names::{SIMULATE_LABEL, SOURCE_VARIANTS_ANNOTATION};
use solar_controller::cli::dev::clusters;
use solar_pipeline::apply::{self, Flags, Job, Origin};
use solar_pipeline::record::Set;
use test_support::fleet::{MOMENT, message, reason, release, stages, values};
use test_support::scene::{HERE, install_platform, kill_and_start, pass};
use test_support::{Simulation, object, options};
use tokio_util::sync::CancellationToken;

use crate::person;
use crate::story::{in_system, on_own_thread, paused_runtime};

const STEPS: u32 = 30;
const DELAY: Duration = Duration::from_secs(20);
/// The seconds between a batch and the charts of its Targets, at most.
const LAG: u32 = 10;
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
    is_manual: bool,
}

/// What they say about the Targets.
#[derive(Clone, Debug, PartialEq)]
struct Fleet {
    /// Userdata that all Targets get.
    proxy: u32,
    has_typo: bool,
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
            match rng.u8(..if has_variants { 12 } else { 10 }) {
                0 => app.image += 1,
                1 | 2 => app.key = rng.choice(KEYS).unwrap(),
                3..6 => fleet.keys.clear(),
                6..9 => (fleet.proxy, fleet.has_typo) = (fleet.proxy + 1, false),
                9 => fleet.has_typo = !fleet.has_typo,
                10 => app.variants += 1,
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
            let mut userdata = json!({ "variant": variant.to_string(), "proxy": fleet.proxy });
            if fleet.has_typo {
                userdata["typo"] = "no such host".into();
            }
            let spec = json!({ "renderRegistryRef": { "name": "charts" }, "userdata": userdata });
            let mut target = object("Target", "fleet", name, spec);
            let labels = fleet.keys.iter().filter(|_| ring == "r").map(|it| (*it, "live"));
            target["metadata"]["labels"] =
                labels.chain([("ring", ring), (SIMULATE_LABEL, "running")]).collect();
            target
        };
        let mut spec = stages(json!({ "soak": "10s" }), json!({ "batchSize": 1, "soak": "30s" }));
        if app.is_manual {
            spec["rollout"]["stages"][1]["approval"] = "Manual".into();
        }
        let common = json!({
            "componentVersionRef": { "name": "web-1" }, "uniqueName": "web", "targetNamespace": "web", "targetSelector": {},
            "values": { "image": app.image, "db": "sandbox", "variants": app.variants },
            "overrides": [{ "targetSelector": { "matchLabels": { app.key: "live" } }, "values": { "db": "orders" } }],
            "valuesFromTarget": [
                { "from": "userdata.variant", "to": "variant" },
                { "from": "userdata.proxy", "to": "proxy" },
                { "from": "userdata.typo", "to": "simulatedFailure", "optional": true },
            ],
        });
        json_patch::merge(&mut spec, &common);
        let mut web = object("Release", "fleet", "web", spec);
        let variants: Value =
            (0..=app.variants).map(|it| (it.to_string(), it)).chain([("default".into(), 0)]).collect();
        web["metadata"]["annotations"] = json!({ SOURCE_VARIANTS_ANNOTATION: variants.to_string() });
        let file = |value| solar_build::Object { file: "fleet.yaml".into(), value, ..Default::default() };
        TARGETS.iter().map(target).chain([web]).map(file).collect()
    }
}

struct Team {
    sim: Simulation,
    rng: fastrand::Rng,
    head: Commit,
    /// Otherwise the team undoes revisions, which would take a variant back on purpose.
    has_variants: bool,
    controller: String,
    /// The revisions that no Target has a record of, because an undo has made them the previous one.
    forgotten: Vec<Value>,
    /// The image and the proxy of each chart so far, by Target.
    had: BTreeMap<&'static str, Vec<[Value; 2]>>,
    /// For how many seconds no batch of production could have started.
    closed_for: u32,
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

fn start(sim: &mut Simulation, old: &str, new: &str) {
    let mut options = options();
    options.target.removal_delay = DELAY;
    kill_and_start(sim, old, new, options);
}

impl Team {
    async fn new(seed: u64) -> Self {
        let (mut sim, mut rng) = (Simulation::new(), fastrand::Rng::with_seed(seed));
        start(&mut sim, "controller", "first");
        install_platform(&sim);
        sim.delete(&format!("{HERE}/releases/web")).await;
        sim.until("web is gone", |sim| sim.server.count("Release") == 0).await;
        let client = sim.server.client_for("clusters", "fleet");
        #[allow(clippy::disallowed_methods, reason = "the runtime of the story ends them")]
        tokio::spawn(clusters::simulate(client, sim.store.clone(), sim.running.app.clock));
        let app = App { image: 0, key: KEYS[0], variants: 0, is_manual: rng.bool() };
        let head =
            Commit { fleet: Fleet { proxy: 0, has_typo: false, keys: [app.key].into(), variant: 0 }, app };
        let (has_variants, controller) = (rng.bool(), "first".to_owned());
        let (forgotten, had, log) = Default::default();
        let mut team = Self {
            sim,
            rng,
            head: head.clone(),
            has_variants,
            controller,
            forgotten,
            had,
            closed_for: 0,
            log,
        };
        team.commit(head).await;
        pass(3 * MOMENT).await;
        team.watch(1).await;
        team
    }

    fn note(&mut self, what: impl std::fmt::Display) {
        self.log.push(format!("{} {what}", self.sim.server.now().strftime("%T")));
    }

    fn require(&self, holds: bool, otherwise: &str) {
        assert!(holds, "{otherwise}\n{}\n{}", self.log.join("\n"), message(&self.sim));
    }

    async fn step(&mut self) {
        match self.rng.u8(..15) {
            0..5 => {
                let next = self.head.next(&mut self.rng, self.has_variants);
                self.commit(next).await;
            }
            5 => {
                let next = format!("controller-{}", self.log.len());
                start(&mut self.sim, &self.controller, &next);
                self.note(format!("{next} starts"));
                self.controller = next;
            }
            6 if !self.has_variants => self.command(&["undo"]).await,
            7 if !self.has_variants && !self.forgotten.contains(&self.state()["previous"]) => {
                let earlier = self.state()["earlier"][0].clone();
                self.forgotten.push(earlier);
                self.command(&["undo", "--now"]).await;
            }
            8 => self.command(&["pause"]).await,
            9 if self.is_complete() => self.rename_in_halves().await,
            _ => self.go_on().await,
        }
    }

    /// A command may be refused, as if there is nothing to approve.
    async fn command(&mut self, words: &[&str]) {
        let done = person::rollout(&self.sim, &[&words[..1], &["fleet/web"], &words[1..]].concat()).await;
        self.note(format!("rollout {words:?}: {done:?}"));
    }

    fn state(&self) -> Value {
        release(&self.sim)["status"]["rollout"].take()
    }

    /// The team reads the message, and does not approve the loss of an override.
    async fn go_on(&mut self) {
        let is_paused = release(&self.sim)["spec"]["rollout"]["paused"] == true;
        if is_paused || ["Withdrawn", "Paused"].contains(&&*reason(&self.sim, "RolledOut")) {
            self.command(&["resume"]).await;
        } else if !message(&self.sim).contains("selects no Target") {
            self.command(&["approve"]).await;
        }
    }

    /// Renames the label on one side, and much later on the other.
    async fn rename_in_halves(&mut self) {
        let (mut half, mut whole) = (self.head.clone(), self.head.clone());
        whole.app.key = self.rng.choice(KEYS).unwrap();
        whole.fleet.keys = [whole.app.key].into();
        if self.rng.bool() {
            half.app = whole.app.clone();
        } else {
            half.fleet = whole.fleet.clone();
        }
        self.commit(half).await;
        self.watch(90).await;
        self.commit(whole).await;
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

    async fn commit(&mut self, next: Commit) {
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
        let done = Box::pin(apply::store(&job, Ok(next.files()))).await;
        self.note(format!("{next:?}: {done:?}"));
        self.require(done.is_ok(), "apply has failed");
        self.head = next;
    }

    /// Returns whether a batch of production may start now.
    fn is_open(&self) -> bool {
        let web = release(&self.sim);
        let (spec, state) = (&web["spec"]["rollout"], &web["status"]["rollout"]);
        let mut approvals = spec["approvals"].as_array().into_iter().flatten();
        let is_approved = !self.head.app.is_manual || approvals.any(|it| it["revision"] == state["revision"]);
        is_approved && spec["paused"] != true
    }

    /// Judges the charts in each of these `seconds`.
    async fn watch(&mut self, seconds: u32) {
        // A batch can start between two steps of the same second, such as an approval and a pause.
        if self.is_open() {
            self.closed_for = 0;
        }
        for _ in 0..seconds {
            pass(Duration::from_secs(1)).await;
            self.closed_for = if self.is_open() { 0 } else { self.closed_for + 1 };
            for target in TARGETS {
                let values = values(&self.sim, target);
                let own = ["image", "proxy"].map(|it| values[it].clone());
                let had = |target| self.had.get(target).is_some_and(|it| it.contains(&own));
                let (is_known, is_in_turn) = (had(target), had(TARGETS[0]) && self.closed_for <= LAG);
                let variant = values["variant"].as_str().and_then(|it| it.parse().ok());
                let is_right = values["db"] == "orders"
                    && values["simulatedFailure"].is_null()
                    && variant <= values["variants"].as_u64();
                if target != TARGETS[0] && !(is_right && (is_known || is_in_turn)) {
                    let (now, state) = (self.sim.server.now(), self.state());
                    self.require(false, &format!("{target} gets {values} at {now}: {state}"));
                }
                self.had.entry(target).or_default().extend((!is_known).then_some(own));
            }
        }
    }

    async fn end(&mut self) {
        let mut last = self.head.clone();
        last.fleet.has_typo = false;
        self.commit(last).await;
        for _ in 0..6 {
            self.watch(60).await;
            self.go_on().await;
        }
        let Commit { app, fleet } = &self.head;
        let has_it = |target: &&str| {
            let values = values(&self.sim, target);
            values["image"] == app.image
                && values["proxy"] == fleet.proxy
                && values["simulatedFailure"].is_null()
        };
        self.require(
            self.is_complete() && TARGETS.iter().all(has_it),
            &format!("the last commit has not arrived: {}", release(&self.sim)["status"]),
        );
    }
}
