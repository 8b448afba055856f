//! The second story of each seed: a staged rollout with edits, kills, restores and changing clusters. In odd seeds the
//! API server also fails and lags.
//!
//! Each edit has a higher `replicaCount`. The Target `c-0` always stays a working canary, so the rules need not ask the
//! controller what it allows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use kube_embedded::{Fault, FaultPlan};
use serde_json::json;
use solar_api::names::SIMULATE_LABEL;
use solar_core::delivery::{Contact, State};
use solar_core::target::deliveries;

use crate::scene::{HERE, kill_and_start, pass};
use crate::staged_fleet::{
    broken, edit, fleet, join, label, lose_status, message, reason, release, replicas, stages, values,
};
use crate::story::{api_rates, message_of};
use crate::support::{Simulation, on_paused_time, options};

/// What a Target was given, and whether it has ever been a canary.
#[derive(Default)]
struct Edge {
    count: u64,
    was_canary: bool,
}

#[derive(Default)]
struct Story {
    edges: BTreeMap<String, Edge>,
    /// The counts that have run on `c-0`.
    proven: BTreeSet<u64>,
    /// The counts that a user has returned to.
    undone_to: BTreeSet<u64>,
    newest: u64,
    starts: u32,
    steps: Vec<String>,
}

impl Story {
    fn check(&mut self, sim: &Simulation) {
        for (name, edge) in &mut self.edges {
            let values = values(sim, name);
            let Some(count) = values["replicaCount"].as_u64().filter(|count| *count != edge.count) else {
                continue;
            };
            if name == "c-0" && values["simulatedFailure"].is_null() {
                self.proven.insert(count);
            }
            assert!(
                edge.was_canary || self.proven.contains(&count),
                "{name} has {count} too early: {:#?}",
                self.steps
            );
            assert!(
                count > edge.count || self.undone_to.contains(&count),
                "{name} is back at {count}: {:#?}",
                self.steps
            );
            edge.count = count;
        }
    }

    async fn step(&mut self, sim: &mut Simulation, rng: &mut fastrand::Rng) {
        let others: Vec<_> = self.edges.keys().filter(|name| *name != "c-0").cloned().collect();
        let (action, target) = (rng.u32(0..11), rng.choice(others));
        self.steps.push(format!("{action} {target:?} after {} {}", self.newest, message(sim)));
        match (action, target) {
            (0..=2, _) => {
                self.newest += 1;
                let spec = if action == 0 { broken(self.newest) } else { replicas(self.newest) };
                sim.patch("releases", "fleet", "web", json!({ "spec": spec })).await;
            }
            (3, _) => {
                let stable = release(sim)["status"]["rollout"]["stable"].take();
                let stable = sim.server.get_object(
                    "ReleaseRevision",
                    "fleet",
                    &format!("web-{}", stable.as_str().unwrap_or_default()),
                );
                if let Some(count) = stable.and_then(|it| it["spec"]["values"]["replicaCount"].as_u64()) {
                    self.undone_to.insert(count);
                    sim.patch("releases", "fleet", "web", json!({ "spec": replicas(count) })).await;
                }
            }
            (4 | 5, _) => {
                let name = |starts| {
                    if starts == 0 { "controller".to_owned() } else { format!("controller-{starts}") }
                };
                sim.server.fence(&name(self.starts));
                if action == 5 {
                    lose_status(sim).await;
                }
                kill_and_start(sim, &name(self.starts), &name(self.starts + 1), options());
                self.starts += 1;
            }
            (6, Some(target)) => {
                label(sim, &target, SIMULATE_LABEL, rng.choice(["silent", "failing", "running"]).unwrap())
                    .await;
            }
            (7, Some(target)) => {
                let is_canary = rng.bool();
                self.edges.get_mut(&target).unwrap().was_canary |= is_canary;
                label(sim, &target, "ring", if is_canary { "c" } else { "r" }).await;
            }
            (8, Some(target)) => {
                self.edges.remove(&target);
                sim.delete(&format!("{HERE}/targets/{target}")).await;
            }
            (9, _) => pass_checking(self, sim, 20, Duration::from_mins(1)).await,
            _ => {
                let name = format!("r-{}-{}", rng.u32(0..10), self.steps.len());
                join(sim, &name);
                self.edges.insert(name, Edge::default());
            }
        }
    }
}

async fn pass_checking(story: &mut Story, sim: &Simulation, times: u32, step: Duration) {
    for _ in 0..times {
        pass(step).await;
        story.check(sim);
    }
}

/// Checks that the gates, the counts, the conditions of the Targets and the deliveries behind the page agree.
fn check_agreement(sim: &Simulation, story: &Story) {
    let (status, app) = (release(sim)["status"].take(), &sim.running.app);
    let (cache, wanted) = (app.cache.read(), status["rollout"]["revision"].as_str());
    let mut counts = json!({ "installed": 0, "installing": 0, "failed": 0, "unknown": 0 });
    for target in cache.targets.iter() {
        let [delivery] = &deliveries(&cache, target, app.clock.wall())[..] else { panic!("{target:?}") };
        let count = &mut counts[format!("{:?}", delivery.count(wanted)).to_lowercase()];
        *count = json!(count.as_u64().unwrap() + 1);
        let shown =
            sim.condition("Target", "fleet", &target.meta.name.name, "Installed").unwrap_or_default().1;
        let expected = match (&delivery.state, delivery.contact) {
            (_, Contact::None) => "",
            (_, Contact::Lost(_)) => "Silent",
            (State::Installed, _) => "UpToDate",
            (State::Failed(_), _) => "Failed",
            _ => "Installing",
        };
        assert_eq!(shown, expected, "{delivery:?}: {:#?}", story.steps);
    }
    // A Target that the cursor has not passed may have the revision, too.
    let stages = status["rollout"]["stages"].as_array().into_iter().flatten();
    let done: u64 = stages.filter_map(|stage| stage["done"].as_u64()).sum();
    assert!(Some(done) <= counts["installed"].as_u64(), "{status}: {:#?}", story.steps);
    assert_eq!(status["targets"], counts, "{:#?}", story.steps);
}

async fn tell(seed: u64) {
    let (mut rng, names) = (fastrand::Rng::with_seed(seed), ["c-0", "c-1", "r-1", "r-4", "r-7"]);
    let mut sim = fleet(&names).await;
    edit(&sim, stages(json!({ "soak": "3s" }), json!({ "batchSize": 1, "maxSilent": 1, "deadline": "2m" })))
        .await;
    let edges = names.map(|name| (name.to_owned(), Edge { count: 1, was_canary: name.starts_with('c') }));
    let mut story = Story { edges: edges.into(), proven: [1].into(), newest: 1, ..Story::default() };
    story.steps.push(format!("seed {seed}"));
    if seed % 2 == 1 {
        let plan = Mutex::new(FaultPlan::random(seed, api_rates()));
        sim.server.set_faults(FaultPlan::new().decide(move |request| {
            if request.actor.starts_with("controller") {
                plan.lock().unwrap().next_fault(request)
            } else {
                Fault::None
            }
        }));
    }
    for _ in 0..30 {
        story.step(&mut sim, &mut rng).await;
        let times = rng.u32(0..12);
        pass_checking(&mut story, &sim, times, Duration::from_millis(rng.u64(1..900))).await;
    }
    sim.server.set_faults(FaultPlan::new());
    pass_checking(&mut story, &sim, 30, Duration::from_secs(30)).await;
    check_agreement(&sim, &story);
    let said = message(&sim);
    let names_target = story.edges.keys().any(|name| said.contains(&format!("fleet/{name}")));
    assert!(reason(&sim, "RolledOut") == "Complete" || names_target, "{said}: {:#?}", story.steps);

    for name in story.edges.keys() {
        label(&sim, name, SIMULATE_LABEL, "running").await;
    }
    let last = story.newest + 1;
    sim.patch("releases", "fleet", "web", json!({ "spec": replicas(last) })).await;
    pass_checking(&mut story, &sim, 60, Duration::from_secs(1)).await;
    assert_eq!(reason(&sim, "RolledOut"), "Complete", "{}: {:#?}", message(&sim), story.steps);
    assert!(story.edges.values().all(|edge| edge.count == last), "{:#?}", story.steps);
    check_agreement(&sim, &story);
}

/// Runs the story of `seed`. The error is the message of the failed check.
pub fn run(seed: u64) -> Result<(), String> {
    std::panic::catch_unwind(|| on_paused_time(move || tell(seed))).map_err(message_of)
}
