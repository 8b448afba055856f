//! A team that commits for single environments, often several times during one rollout, while the controller is killed. The checks
//! only use the commits, the approvals and the values in the charts:
//!
//! - No bad override or variant is on two Targets of the later stage, although its budget allows any number of failures.
//! - No Target of that stage gets other values without an approval of them, or outside the window.
//! - Good commits arrive in the end, and one for the canary alone needs no approval.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};
use solar_api::names::SIMULATE_LABEL;
use test_support::fleet::{edit, fleet, label, message, reason, release, stages, workload};
use test_support::scene::{kill_and_start, object, pass};
use test_support::{Simulation, options};

use crate::story::{in_system, on_own_thread, paused_runtime};

/// The first letter of a Target is its environment. The canary comes first.
const TARGETS: [&str; 6] = ["c-1", "e-1", "e-2", "e-3", "u-1", "u-2"];
const ENVIRONMENTS: [&str; 3] = ["c", "e", "u"];
const FAULTS: [&str; 2] = ["simulatedFailure", "simulatedCrash"];
const STEPS: u32 = 24;
/// How long a chart may take after its batch has started.
const REACTION: Duration = Duration::from_secs(10);

#[derive(Clone)]
struct Commit {
    /// By environment. Each picks its own variant.
    values: BTreeMap<&'static str, Value>,
    /// The version of the chart.
    chart: String,
}

impl Commit {
    fn overrides(&self) -> Value {
        let layer = |(ring, values): (&&str, &Value)| {
            let mut values = values.clone();
            values["variant"] = json!(ring);
            json!({ "targetSelector": { "matchLabels": { "ring": ring } }, "values": values })
        };
        json!({ "overrides": self.values.iter().map(layer).collect::<Vec<_>>() })
    }
}

/// Returns the values in the newest chart of a Target, and as `chart` the version of its workload.
fn content(sim: &Simulation, target: &str) -> Value {
    let workload = workload(sim, target).unwrap();
    let mut content = Value::clone(&workload.values);
    content["chart"] = json!(workload.reference.tag);
    content
}

struct Team {
    sim: Simulation,
    rng: fastrand::Rng,
    head: Commit,
    approved: Vec<Commit>,
    /// The versions of the chart that fail, each with its variant.
    bad_variants: Vec<[Value; 2]>,
    window: Option<Range<Timestamp>>,
    /// The address of the last chart of each Target, and its [`content`].
    charts: BTreeMap<&'static str, (Value, Value)>,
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
            }
            team.end().await;
            team.log.join("\n")
        })
    })
}

fn rollout(window: &Value) -> Value {
    stages(json!({ "soak": "20s" }), json!({ "approval": "Manual", "maxFailed": "100%", "window": window }))
}

impl Team {
    async fn new(seed: u64) -> Self {
        let (sim, mut rng) = (fleet(&TARGETS).await, fastrand::Rng::with_seed(seed));
        let head =
            Commit { values: ENVIRONMENTS.map(|it| (it, json!({}))).into(), chart: "1.0.0".to_owned() };
        edit(&sim, head.overrides()).await;
        let start = sim.server.now().as_second() / 60 + rng.i64(1..4);
        let [from, to] = [start, start + 3].map(|minute| Timestamp::from_second(minute * 60).unwrap());
        let window = rng.bool().then_some(from..to);
        let [from, to] = [from, to].map(|it| it.strftime("%H:%M").to_string());
        edit(&sim, rollout(&json!(window.as_ref().map(|_| json!({ "from": from, "to": to }))))).await;
        let charts = TARGETS.map(|name| (name, (Value::Null, content(&sim, name)))).into();
        let controller = "controller".to_owned();
        Self {
            sim,
            rng,
            head,
            bad_variants: Vec::new(),
            approved: Vec::new(),
            window,
            charts,
            controller,
            log: Vec::new(),
        }
    }

    async fn step(&mut self) {
        match self.rng.u32(0..13) {
            0..3 => {
                let at = self.rng.usize(0..ENVIRONMENTS.len());
                let fault = FAULTS.get(self.rng.usize(0..if at == 0 { 12 } else { 4 }));
                self.commit(&ENVIRONMENTS[at..=at], fault.copied()).await;
            }
            3 => self.commit(&ENVIRONMENTS, None).await,
            4 => {
                let next = format!("controller-{}", self.log.len());
                kill_and_start(&mut self.sim, &self.controller, &next, options());
                self.log.push(format!("{next} starts"));
                self.controller = next;
            }
            5..7 => {
                let bad = ENVIRONMENTS.get(self.rng.usize(1..5));
                self.commit_chart(bad.copied()).await;
            }
            7 => self.commit_and_revert().await,
            _ => self.approve().await,
        }
        let seconds = [0, 1, 5, 30, 60][self.rng.usize(0..5)];
        self.watch(seconds).await;
    }

    async fn commit(&mut self, environments: &[&'static str], fault: Option<&str>) {
        let mut values = json!({ "note": self.log.len() });
        if let Some(fault) = fault {
            values[fault] = format!("mistake {}", self.log.len()).into();
        }
        self.log.push(format!("commit {values} for {environments:?}"));
        self.head.values.extend(environments.iter().map(|it| (*it, values.clone())));
        self.patch(self.head.overrides()).await;
    }

    /// Interrupts an open rollout, which then begins again with the Targets that it has reached.
    async fn commit_and_revert(&mut self) {
        let head = self.head.clone();
        self.commit(&ENVIRONMENTS[2..], None).await;
        self.watch(2).await;
        self.log.push("revert".to_owned());
        self.head = head;
        self.patch(self.head.overrides()).await;
    }

    /// Commits an edit of an overlay, which may break the variant `bad`.
    async fn commit_chart(&mut self, bad: Option<&str>) {
        let version = format!("2.{}.0", self.log.len());
        self.log.push(format!("commit chart {version}, bad for {bad:?}"));
        let first = self.sim.server.get_object("ComponentVersion", "fleet", "web-1").unwrap();
        let spec = serde_json::from_str(&first["spec"].to_string().replace("1.0.0", &version)).unwrap();
        self.sim.server.install(object("ComponentVersion", "fleet", &version, spec)).unwrap();
        self.patch(json!({ "componentVersionRef": { "name": version } })).await;
        self.bad_variants.extend(bad.map(|it| [json!(version), json!(it)]));
        self.head.chart = version;
    }

    fn bad_variant_of(&self, name: &str) -> Option<[Value; 2]> {
        Some(["chart", "variant"].map(|key| self.charts[name].1[key].clone()))
            .filter(|it| self.bad_variants.contains(it))
    }

    /// Approves the last commit, if its revision is known.
    async fn approve(&mut self) {
        let release = release(&self.sim);
        let state = &release["status"]["rollout"];
        if release["status"]["observedGeneration"] == release["metadata"]["generation"]
            && state["next"].is_null()
        {
            self.log.push(format!("approve {}", state["revision"]));
            self.approved.push(self.head.clone());
            self.patch(
                json!({ "rollout": { "approvals": [{ "revision": state["revision"], "stage": "rest" }] } }),
            )
            .await;
        }
    }

    async fn patch(&self, spec: Value) {
        self.sim.patch("releases", "fleet", "web", json!({ "spec": spec })).await;
    }

    async fn watch(&mut self, seconds: u32) {
        for _ in 0..seconds {
            pass(Duration::from_secs(1)).await;
            let changed: Vec<_> = TARGETS.into_iter().filter(|name| self.has_new_values(name)).collect();
            for name in changed.into_iter().filter(|name| *name != TARGETS[0]) {
                self.judge(name);
                let state = if self.bad_variant_of(name).is_some() { "failing" } else { "running" };
                label(&self.sim, name, SIMULATE_LABEL, state).await;
            }
        }
    }

    fn has_new_values(&mut self, name: &'static str) -> bool {
        let url = self.sim.server.get_object("Target", "fleet", name).unwrap()["status"]["chartURL"].take();
        if self.charts[name].0 == url {
            return false;
        }
        let values = content(&self.sim, name);
        self.log.push(format!("{name} has {values}"));
        self.charts.insert(name, (url, values.clone())).is_some_and(|(_, old)| old != values)
    }

    fn runs(&self, name: &str, commit: &Commit) -> bool {
        let content = &self.charts[name].1;
        content["chart"] == commit.chart && content["note"] == commit.values[&name[..1]]["note"]
    }

    /// Checks a Target of the later stage that has just got other values.
    fn judge(&self, name: &str) {
        let (values, now) = (&self.charts[name].1, self.sim.server.now());
        self.require(self.approved.iter().any(|it| self.runs(name, it)), "a change was not approved");
        let is_open = self.window.as_ref().is_none_or(|it| (it.start..it.end + REACTION).contains(&now));
        self.require(is_open, "a change has come outside the window");
        if let bad @ Some(_) = self.bad_variant_of(name) {
            let victims = TARGETS.into_iter().filter(|it| self.bad_variant_of(it) == bad);
            self.require(victims.count() == 1, "a bad variant has reached a second Target");
        }
        for fault in FAULTS.into_iter().filter(|it| !values[it].is_null()) {
            let victims = self.charts.values().filter(|(_, other)| other[fault] == values[fault]);
            self.require(victims.count() == 1, "a bad override has reached a second Target");
        }
    }

    fn require(&self, holds: bool, otherwise: &str) {
        assert!(holds, "{otherwise}\n{}\n{}", self.log.join("\n"), message(&self.sim));
    }

    fn is_complete(&self) -> bool {
        reason(&self.sim, "RolledOut") == "Complete" && TARGETS.iter().all(|it| self.runs(it, &self.head))
    }

    async fn end(&mut self) {
        self.window = None;
        self.patch(rollout(&Value::Null)).await;
        for environment in ENVIRONMENTS {
            self.commit(&[environment], None).await;
        }
        self.commit_chart(None).await;
        self.watch(20).await;
        self.approve().await;
        self.watch(120).await;
        self.require(self.is_complete(), "good commits have not arrived");
        self.commit(&ENVIRONMENTS[..1], None).await;
        self.watch(60).await;
        self.require(self.is_complete(), "a commit for the canary waits for another stage");
        self.watch(20).await;
        if let Err(why) = crate::sleepers::check(&self.sim).await {
            self.require(false, &why);
        }
    }
}
