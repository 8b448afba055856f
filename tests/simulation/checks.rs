//! A team whose last stage needs a check. It records results, withdraws revisions and resumes them, while the controller is killed and
//! loses its status. The judge only remembers the commits and the commands:
//!
//! - Production gets a commit once the last result of its current attempt is a pass, and not before.
//! - After `rollout resume`, the canary gets the commit again, and the check has no result. A commit that was stable keeps its pass.

use std::time::Duration;

use serde_json::{Value, json};
use test_support::fleet::{
    MOMENT, counts, edit, fleet, lose_status, message, reason, release, replicas, stages,
};
use test_support::scene::{kill_and_start, object, pass};
use test_support::{Simulation, options};

use crate::person;
use crate::story::{in_system, on_own_thread, paused_runtime};

const STEPS: u32 = 30;
const UNDO_AFTER: u64 = 300;

/// The last commit.
#[derive(Debug, Default)]
struct Head {
    /// Its `replicaCount`.
    number: u64,
    /// Whether the result that counts is a pass.
    result: Option<bool>,
    was_stable: bool,
    /// Whether it waits for `rollout resume`.
    is_undone: bool,
}

struct Team {
    sim: Simulation,
    rng: fastrand::Rng,
    head: Head,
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
                team.settle().await;
            }
            team.end().await;
            team.log.join("\n")
        })
    })
}

impl Team {
    async fn new(seed: u64) -> Self {
        let (sim, rng) = (fleet(&["c-1", "r-1"]).await, fastrand::Rng::with_seed(seed));
        let mut spec = stages(json!({}), json!({ "checks": ["smoke"] }));
        spec["rollout"]["undoAfter"] = format!("{UNDO_AFTER}s").into();
        edit(&sim, spec).await;
        let head = Head { number: 1, ..Head::default() };
        let mut team = Self { sim, rng, head, controller: "controller".to_owned(), log: Vec::new() };
        team.commit().await;
        team.settle().await;
        team
    }

    fn state(&self) -> Value {
        release(&self.sim)["status"]["rollout"].take()
    }

    fn is_withdrawn(&self) -> bool {
        ["Withdrawn", "Paused"].contains(&&*reason(&self.sim, "RolledOut"))
    }

    async fn step(&mut self) {
        let (is_withdrawn, is_stable) = (self.is_withdrawn(), reason(&self.sim, "RolledOut") == "Complete");
        match self.rng.u32(0..10) {
            0 => self.commit().await,
            1 => {
                self.log.push("the status is lost".to_owned());
                lose_status(&self.sim).await;
            }
            2 if is_withdrawn => self.record(true).await,
            _ if is_withdrawn => self.resume().await,
            2..6 if is_stable => self.commit().await,
            _ if is_stable => self.undo(&["--now"]).await,
            2 => self.undo(&[]).await,
            3 | 4 => self.pass_and_undo().await,
            5 | 6 => self.record(true).await,
            _ => {
                self.record(false).await;
                if self.rng.bool() {
                    pass(Duration::from_secs(UNDO_AFTER)).await;
                }
            }
        }
    }

    async fn command(&mut self, verb: &str, arguments: &[&str]) -> bool {
        let done = person::rollout(&self.sim, &[&[verb, "fleet/web"], arguments].concat()).await;
        self.log.push(format!("rollout {verb} {arguments:?}: {done:?}"));
        done.is_ok()
    }

    async fn steer(&mut self, verb: &str, arguments: &[&str]) {
        let has_succeeded = self.command(verb, arguments).await;
        self.require(has_succeeded, "a command has failed");
    }

    async fn apply(&self) {
        self.sim.patch("releases", "fleet", "web", json!({ "spec": replicas(self.head.number) })).await;
    }

    async fn commit(&mut self) {
        self.head = Head { number: self.head.number + 1, ..Head::default() };
        self.log.push(format!("commit {}", self.head.number));
        let mut spec = replicas(self.head.number);
        spec["rollout"] = json!({ "paused": false });
        self.sim.patch("releases", "fleet", "web", json!({ "spec": spec })).await;
    }

    /// Records a result with the command, or without an attempt, as earlier releases do.
    async fn record(&mut self, has_passed: bool) {
        let id = self.state()["revision"].take();
        if self.rng.u32(0..3) == 0 {
            let result = if has_passed { "Passed" } else { "Failed" };
            let spec = json!({
                "releaseRef": { "name": "web" }, "revision": id, "stage": "rest", "name": "smoke", "result": result, "author": "ci",
            });
            self.sim
                .server
                .install(object("RolloutCheck", "fleet", &format!("old-{}", self.log.len()), spec))
                .unwrap();
            self.log.push(format!("an earlier release records {result} for {id}"));
        } else if !self
            .command(
                "check",
                &["smoke", "--revision", id.as_str().unwrap(), if has_passed { "--pass" } else { "--fail" }],
            )
            .await
        {
            return self.require(self.is_withdrawn(), "a result was refused");
        }
        self.head.result = Some(has_passed);
    }

    /// The pipeline applies the commit again afterwards.
    async fn undo(&mut self, arguments: &[&str]) {
        self.steer("undo", arguments).await;
        pass(MOMENT).await;
        self.apply().await;
        pass(MOMENT).await;
        self.require(self.is_withdrawn(), "an undone commit is not withdrawn");
        self.head.is_undone = true;
    }

    /// Withdraws a commit that has passed, before production gets it.
    async fn pass_and_undo(&mut self) {
        self.steer("pause", &[]).await;
        pass(MOMENT).await;
        self.record(true).await;
        self.undo(&[]).await;
    }

    async fn resume(&mut self) {
        self.steer("resume", &[]).await;
        self.head.is_undone = false;
        self.head.result = self.head.result.filter(|has_passed| *has_passed && self.head.was_stable);
    }

    /// Lets the controller act, perhaps with a restart, and judges the outcome.
    async fn settle(&mut self) {
        if self.rng.u32(0..3) == 0 {
            pass(Duration::from_millis(self.rng.choice([0, 5, 100, 2_000]).unwrap())).await;
            let next = format!("controller-{}", self.log.len());
            kill_and_start(&mut self.sim, &self.controller, &next, options());
            self.log.push(format!("{next} starts"));
            self.controller = next;
        }
        pass(3 * MOMENT).await;
        let has_it: Vec<_> = counts(&self.sim).into_iter().map(|it| it == self.head.number).collect();
        let found = (reason(&self.sim, "RolledOut"), has_it[0], has_it[1]);
        let is_right = match (self.head.result, (&*found.0, found.1, found.2)) {
            (_, ("Withdrawn" | "Paused", false, false)) => {
                self.head.is_undone || self.head.result == Some(false)
            }
            (None, ("AwaitingCheck", true, false))
            | (Some(false), ("CheckFailed", _, false))
            | (Some(true), ("Complete", true, true)) => true,
            _ => false,
        };
        self.require(is_right, &format!("{:?} has led to {found:?}", self.head));
        self.head.is_undone = self.is_withdrawn();
        self.head.was_stable |= found.0 == "Complete";
    }

    fn require(&self, holds: bool, otherwise: &str) {
        assert!(holds, "{otherwise}\n{}\n{}", self.log.join("\n"), message(&self.sim));
    }

    /// Whatever has happened to the last commit, its test can be repeated.
    async fn end(&mut self) {
        if self.is_withdrawn() {
            self.resume().await;
            self.settle().await;
        }
        self.record(true).await;
        self.settle().await;
        self.require(reason(&self.sim, "RolledOut") == "Complete", "the last commit has not arrived");
        if let Err(why) = crate::sleepers::check(&self.sim).await {
            self.require(false, &why);
        }
    }
}
