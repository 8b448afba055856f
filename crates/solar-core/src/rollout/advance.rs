//! Decides how a rollout goes on. Nothing is latched: a rollout that has stalled continues when its Targets recover.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::conditions::rolled_out::{
    AWAITING_APPROVAL, BUDGET_EXCEEDED, COMPLETE, PAUSED, PROGRESSING, SOAKING, TYPE,
};
use solar_api::{RolloutPhase, RolloutStatus, StageStatus};

use super::cursor::{has_passed, is_up_to, position};
use super::stages::{OTHERS, Stages};
use crate::condition::Wanted;
use crate::delivery::roster::Members;
use crate::delivery::{Roster, State};
use crate::object::ObjectName;

/// How long a restored rollout waits for the rest of the backup. Without their Targets, stages would be skipped.
const AFTER_RESTORE: SignedDuration = SignedDuration::from_mins(5);
/// How long a Target may need to replace a failure of the earlier revision in its conditions.
const STALE_FAILURE: SignedDuration = SignedDuration::from_secs(10);
/// The most Targets that a message names.
const MAX_NAMED: usize = 5;

/// The next status of a rollout.
#[derive(Clone, Debug, PartialEq)]
pub struct Decision {
    /// `status.rollout`.
    pub state: Option<RolloutStatus>,
    /// `RolledOut`.
    pub condition: Wanted,
    /// When to decide again, even if nothing changes.
    pub wake_after: Option<Duration>,
}

/// Returns `state` for the revision `wanted`. Another revision, or other stages, start again at the first stage.
pub fn begin(state: RolloutStatus, wanted: &str, stages: &Stages, now: Timestamp) -> RolloutStatus {
    let has_stages = state.phase != RolloutPhase::Staged || state.stages_hash.as_ref() == Some(&stages.hash);
    if state.revision == wanted && has_stages {
        return state;
    }
    let RolloutStatus { stable, previous, restore_time, .. } = state;
    RolloutStatus {
        phase: if wanted == stable { RolloutPhase::AtOnce } else { RolloutPhase::Staged },
        revision: wanted.to_owned(),
        stages_hash: Some(stages.hash.clone()),
        batch_time: Some(Time(now)),
        stable,
        previous,
        restore_time,
        ..RolloutStatus::default()
    }
}

/// Moves the cursor as far as the gates allow.
pub fn advance(stages: &Stages, state: RolloutStatus, roster: &Roster, now: Timestamp) -> Decision {
    let mut run = Run { stages, members: &roster.stages, now, state, due: None };
    run.state.awaits_approval = None;
    let waits = match run.state.phase {
        RolloutPhase::Staged => run.staged(),
        RolloutPhase::AtOnce => run.at_once(),
        RolloutPhase::Complete => Ok(()),
    };
    let condition = match waits {
        Ok(()) => run.complete(),
        Err(condition) => {
            run.count();
            condition
        }
    };
    let due = run.due.filter(|_| run.state.phase != RolloutPhase::Complete);
    let wake_after = due.map(|due| due.duration_since(now).unsigned_abs());
    Decision { state: Some(run.state), condition, wake_after }
}

/// The Targets of a stage that the cursor has passed. Counting them visits only the unfinished ones.
#[derive(Default)]
struct Tally<'a> {
    /// All Targets of the stage.
    total: usize,
    done: usize,
    pending: Vec<&'a ObjectName>,
    failed: Vec<(&'a ObjectName, &'a str)>,
    silent: Vec<(&'a ObjectName, &'a str)>,
}

/// `Err` is the condition that says what the rollout waits for.
type Flow = Result<(), Wanted>;

struct Run<'a> {
    stages: &'a Stages,
    /// By stage.
    members: &'a [Members],
    now: Timestamp,
    state: RolloutStatus,
    due: Option<Timestamp>,
}

fn listed<'a>(names: impl ExactSizeIterator<Item = &'a ObjectName>) -> String {
    let more = names.len().checked_sub(MAX_NAMED).filter(|more| *more > 0);
    let named: Vec<_> = names.take(MAX_NAMED).map(ToString::to_string).collect();
    named.join(", ") + &more.map(|more| format!(" and {more} more")).unwrap_or_default()
}

impl<'a> Run<'a> {
    /// Returns when `duration` after `start` is over, unless it is already.
    fn until(&mut self, start: Timestamp, duration: SignedDuration) -> Option<Timestamp> {
        let end =
            Some(start.saturating_add(duration).unwrap_or(Timestamp::MAX)).filter(|end| *end > self.now)?;
        self.due = Some(self.due.map_or(end, |due| due.min(end)));
        Some(end)
    }

    fn total(&self) -> usize {
        self.members.iter().map(|members| members.names.len()).sum()
    }

    fn tally(&mut self, stage: usize) -> Tally<'a> {
        let Members { names, open } = &self.members[stage];
        let passed = names.partition_point(|name| has_passed(self.stages, &self.state, stage, name));
        let mut tally = Tally { total: names.len(), done: passed, ..Tally::default() };
        let is_current =
            self.state.phase != RolloutPhase::Staged || position(self.stages, &self.state) == Some(stage);
        let batch_time = self.state.batch_time.get_or_insert(Time(self.now)).0;
        for (name, (state, own)) in open.iter().take_while(|(name, _)| names[..passed].last() >= Some(name)) {
            tally.done -= 1;
            let is_in_batch = is_current && !is_up_to(name, self.state.previous_cursor.as_ref());
            match state {
                State::Suspended => tally.silent.push((name, "is suspended")),
                State::Rendered => tally.silent.push((name, "has no TargetReport")),
                State::Silent(_) => tally.silent.push((name, "is silent")),
                State::Blocked(_) if is_in_batch && self.until(batch_time, STALE_FAILURE).is_some() => {
                    tally.pending.push(name);
                }
                State::Blocked(why) | State::Failed(why) => tally.failed.push((name, why)),
                State::Refused(_)
                | State::Rendering
                | State::Installing
                | State::Installed
                | State::Unhealthy(_) => {
                    let since = (*own).max(is_in_batch.then_some(batch_time)).unwrap_or(self.now);
                    match self.stages.list[stage].deadline {
                        Some(deadline) if self.until(since, deadline).is_none() => {
                            tally.failed.push((name, "It has missed the deadline of the stage"));
                        }
                        _ => tally.pending.push(name),
                    }
                }
            }
        }
        tally
    }

    fn waits(&self, reason: &'static str, what: &str) -> Wanted {
        Wanted::no(TYPE, reason, format!("Revision {} {what}", self.state.revision))
    }

    /// Returns the tally of a stage whose failures are within its budget.
    fn healthy(&mut self, at: usize) -> Result<Tally<'a>, Wanted> {
        let (tally, stage) = (self.tally(at), &self.stages.list[at]);
        let most = stage.max_failed.of(tally.total);
        let Some((first, why)) = tally.failed.first().filter(|_| tally.failed.len() > most) else {
            return Ok(tally);
        };
        self.state.soak_time = None;
        let (name, names) = (&stage.name, listed(tally.failed.iter().map(|it| it.0)));
        let what = format!(
            "has stopped in stage {name}, because it fails on {names} (maxFailed: {most}). {first}: {why}"
        );
        Err(self.waits(BUDGET_EXCEEDED, &what))
    }

    fn unless_paused(&self) -> Flow {
        if self.stages.is_paused {
            Err(self.waits(PAUSED, "is paused: run `rollout resume`, or unset spec.rollout.paused"))
        } else {
            Ok(())
        }
    }

    fn staged(&mut self) -> Flow {
        let restored = self.state.restore_time.clone();
        if let Some(end) = restored.and_then(|time| self.until(time.0, AFTER_RESTORE)) {
            return Err(
                self.waits(PROGRESSING, &format!("was restored, and waits until {end} for its Targets"))
            );
        }
        self.state.restore_time = None;
        // Bindings that are created again must not find the rest of the stages skipped.
        if self.total() == 0 && self.state.stage.is_some() {
            return Err(self.waits(PROGRESSING, "has lost all its Targets, and waits for a ReleaseBinding"));
        }
        let current = position(self.stages, &self.state);
        for earlier in 0..current.unwrap_or_default() {
            self.healthy(earlier)?;
        }
        for at in current.unwrap_or_default()..self.stages.list.len() {
            if self.members[at].names.is_empty() {
                continue;
            }
            if Some(at) != current {
                self.start(at)?;
            }
            self.finish(at)?;
        }
        self.unless_paused()
    }

    fn start(&mut self, at: usize) -> Flow {
        self.unless_paused()?;
        let stage = &self.stages.list[at];
        let mut approvals = self.stages.approvals.iter();
        if stage.is_manual
            && !approvals.any(|it| it.revision == self.state.revision && it.stage == stage.name)
        {
            self.state.awaits_approval = Some(stage.name.clone());
            let what = format!(
                "waits for the approval of stage {}: run `rollout approve`, or add it to spec.rollout.approvals",
                stage.name
            );
            return Err(self.waits(AWAITING_APPROVAL, &what));
        }
        self.state.stage = Some(stage.name.clone());
        (self.state.cursor, self.state.previous_cursor, self.state.soak_time) = (None, None, None);
        Ok(())
    }

    fn finish(&mut self, at: usize) -> Flow {
        let stage = &self.stages.list[at];
        loop {
            let tally = self.healthy(at)?;
            let most = stage.max_silent.of(tally.total);
            if let Some((first, why)) = tally.silent.first().filter(|_| tally.silent.len() > most) {
                self.state.soak_time = None;
                let names = listed(tally.silent.iter().map(|it| it.0));
                let what = format!(
                    "has stopped in stage {}, because nothing is known about {names} (maxSilent: {most}). {first} {why}",
                    stage.name
                );
                return Err(self.waits(BUDGET_EXCEEDED, &what));
            }
            self.unless_paused()?;
            if !tally.pending.is_empty() {
                let names = listed(tally.pending.into_iter());
                return Err(self.waits(PROGRESSING, &format!("waits in stage {} for {names}", stage.name)));
            }
            if !self.start_batch(at, stage.batch.of(tally.total).max(1)) {
                break;
            }
        }
        let Some(soak) = stage.soak else { return Ok(()) };
        let since = self.state.soak_time.get_or_insert(Time(self.now)).0;
        match self.until(since, soak) {
            Some(end) => Err(self.waits(SOAKING, &format!("soaks in stage {} until {end}", stage.name))),
            None => Ok(()),
        }
    }

    /// Passes the next `size` Targets that are not done yet. Returns false if the cursor has passed the whole stage.
    fn start_batch(&mut self, at: usize, size: usize) -> bool {
        let (mut last, mut taken) = (None, 0);
        let Members { names, open } = &self.members[at];
        for name in &names[names.partition_point(|name| is_up_to(name, self.state.cursor.as_ref()))..] {
            taken += usize::from(open.contains_key(name));
            if taken > size {
                break;
            }
            last = Some(name);
        }
        let Some(last) = last else { return false };
        self.state.previous_cursor = self.state.cursor.replace(last.to_string());
        (self.state.batch_time, self.state.soak_time) = (Some(Time(self.now)), None);
        true
    }

    /// Silent Targets do not matter here, because no later stage depends on them.
    fn at_once(&mut self) -> Flow {
        let mut pending = Vec::new();
        for at in 0..self.stages.list.len() {
            pending.extend(self.healthy(at)?.pending);
        }
        if pending.is_empty() {
            return Ok(());
        }
        Err(self.waits(
            PROGRESSING,
            &format!("goes to all Targets at once, and waits for {}", listed(pending.into_iter())),
        ))
    }

    fn complete(&mut self) -> Wanted {
        let RolloutStatus { revision, stable, previous, restore_time, .. } = std::mem::take(&mut self.state);
        let message = format!("Revision {revision} is the stable one");
        self.state = RolloutStatus {
            phase: RolloutPhase::Complete,
            previous: if stable == revision { previous } else { Some(stable) },
            stable: revision.clone(),
            revision,
            restore_time,
            ..RolloutStatus::default()
        };
        Wanted::yes(TYPE, COMPLETE, message)
    }

    fn count(&mut self) {
        let number = |count: usize| i32::try_from(count).unwrap_or(i32::MAX);
        let stages = (0..self.stages.list.len()).map(|at| {
            let Tally { total, done, pending, failed, silent } = self.tally(at);
            let [total, done, pending, failed, silent] =
                [total, done, pending.len(), failed.len(), silent.len()].map(number);
            StageStatus { name: self.stages.name(at).to_owned(), total, done, pending, failed, silent }
        });
        let stages: Vec<_> = stages.filter(|stage| stage.total > 0 || stage.name != OTHERS).collect();
        let done: i32 = stages.iter().map(|stage| stage.done).sum();
        (self.state.progress, self.state.stages) = (Some(format!("{done}/{}", self.total())), stages);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// The stages `canary` and `rest`, with these further fields.
    fn stages(mut canary: Value, mut rest: Value, mut rollout: Value) -> Stages {
        canary["name"] = "canary".into();
        canary["targetSelector"] = json!({ "matchLabels": { "ring": "canary" } });
        rest["name"] = "rest".into();
        rollout["stages"] = json!([canary, rest]);
        Stages::parse(&serde_json::from_value(rollout).unwrap()).unwrap()
    }

    /// Decides for each step in turn. A step is a time, and the Targets `a`, `b`, … of both stages as letters: done,
    /// pending, blocked, failed, silent, or `-` for none. The result is the reason, the stage and the cursor.
    #[track_caller]
    fn check(stages: &Stages, steps: &[(i64, &str, &str)]) {
        let stable =
            RolloutStatus { revision: "old".into(), stable: "old".into(), ..RolloutStatus::default() };
        let mut state = begin(stable, "new", stages, Timestamp::UNIX_EPOCH);
        for (second, fleet, expected) in steps {
            let letters =
                fleet.split(' ').enumerate().flat_map(|(stage, it)| it.chars().map(move |it| (stage, it)));
            let mut members = Roster::default();
            members.stages.resize_with(2, Members::default);
            for ((stage, letter), name) in letters.zip('a'..) {
                let state = match letter {
                    'd' => None,
                    'p' => Some(State::Installing),
                    'b' => Some(State::Blocked("why".into())),
                    'f' => Some(State::Failed("why".into())),
                    's' => Some(State::Rendered),
                    _ => continue,
                };
                let open = state.map(|state| (state, Some(Timestamp::UNIX_EPOCH)));
                members.stages[stage].insert(&ObjectName::new("n", name.to_string()), open);
            }
            let now = Timestamp::from_second(*second).unwrap();
            let decision = advance(stages, state, &members, now);
            state = decision.state.clone().unwrap();
            let parts = [Some(decision.condition.reason), state.stage.as_deref(), state.cursor.as_deref()];
            assert_eq!(
                parts.into_iter().flatten().collect::<Vec<_>>().join(" "),
                *expected,
                "{second} {fleet}"
            );
            assert_eq!(advance(stages, state.clone(), &members, now).state, decision.state, "a second write");
        }
    }

    #[test]
    fn batches_follow_each_other_and_targets_that_are_done_take_no_place() {
        check(
            &stages(json!({}), json!({ "batchSize": "40%" }), json!({})),
            &[
                (0, "pp ppdpp", "Progressing canary n/b"),
                (1, "dp ppdpp", "Progressing canary n/b"),
                (2, "dd ppdpp", "Progressing rest n/e"),
                (3, "dd dddpp", "Progressing rest n/g"),
                (4, "dd ddddd", "Complete"),
            ],
        );
    }

    #[test]
    fn the_soak_starts_when_the_stage_is_done_and_again_after_a_failure_but_not_after_a_flap() {
        check(
            &stages(json!({ "soak": "100s" }), json!({}), json!({})),
            &[
                (0, "p p", "Progressing canary n/a"),
                (500, "d p", "Soaking canary n/a"),
                (550, "f p", "BudgetExceeded canary n/a"),
                (600, "d p", "Soaking canary n/a"),
                (650, "p p", "Progressing canary n/a"),
                (699, "d p", "Soaking canary n/a"),
                (700, "d p", "Progressing rest n/b"),
                (701, "f d", "BudgetExceeded rest n/b"),
            ],
        );
    }

    #[test]
    fn silent_and_failed_targets_have_budgets_of_their_own() {
        check(
            &stages(json!({}), json!({ "batchSize": 1, "maxSilent": 1, "maxFailed": "25%" }), json!({})),
            &[
                (0, "s pppp", "BudgetExceeded canary n/a"),
                (1, "d sppp", "Progressing rest n/c"),
                (2, "s sfpp", "Progressing rest n/d"),
                (3, "d sffp", "BudgetExceeded rest n/d"),
                (4, "d sfsp", "BudgetExceeded rest n/d"),
                (5, "d sfdd", "Complete"),
            ],
        );
    }

    #[test]
    fn a_deadline_counts_for_each_batch_and_an_old_failure_not_at_once() {
        check(
            &stages(json!({}), json!({ "batchSize": 1, "deadline": "1m", "maxFailed": 1 }), json!({})),
            &[
                (0, "b ppp", "Progressing canary n/a"),
                (10, "b ppp", "BudgetExceeded canary n/a"),
                (100, "d ppp", "Progressing rest n/b"),
                (159, "d ppp", "Progressing rest n/b"),
                (160, "d ppp", "Progressing rest n/c"),
                (161, "d pdp", "Progressing rest n/d"),
                (221, "d pdp", "BudgetExceeded rest n/d"),
            ],
        );
    }

    #[test]
    fn targets_join_and_leave_and_an_empty_stage_waits_for_nothing() {
        let stages =
            stages(json!({ "approval": "Manual", "soak": "1h" }), json!({ "batchSize": 1 }), json!({}));
        check(
            &stages,
            &[
                (0, "- -pp", "Progressing rest n/c"),
                (1, "- p-p", "Progressing rest n/c"),
                (2, "- d-pp", "Progressing rest n/d"),
                (3, "- -", "Progressing rest n/d"),
                (4, "- d-d", "Complete"),
            ],
        );
    }

    #[test]
    fn an_approval_counts_for_its_revision_and_stage_and_a_pause_passes_nobody() {
        let manual = |rollout| stages(json!({}), json!({ "approval": "Manual" }), rollout);
        let approved =
            |revision, stage| manual(json!({ "approvals": [{ "revision": revision, "stage": stage }] }));
        check(&approved("old", "rest"), &[(0, "d p", "AwaitingApproval canary n/a")]);
        check(&approved("new", "canary"), &[(0, "d p", "AwaitingApproval canary n/a")]);
        check(&approved("new", "rest"), &[(0, "d p", "Progressing rest n/b")]);
        check(&manual(json!({ "paused": true })), &[(0, "p p", "Paused")]);
    }
}
