//! How the Targets of a stage count: as done, on their way, failed or silent.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use solar_api::{Gate, RolloutPhase, StagePhase, StageStatus};

use super::advance::Run;
use super::members::Position;
use super::pick::{is_up_to, position};
use super::stages::OTHERS;
use crate::delivery::State;
use crate::naming::object::ObjectName;
use crate::reporting::wording;

/// How long a Target may need to replace a failure of the earlier revision in its conditions.
const STALE_FAILURE: SignedDuration = SignedDuration::from_secs(10);
/// The most Targets that a message names.
pub(super) const MAX_NAMED: usize = 5;

/// The Targets of a stage. Skipped and waiting Targets only count in `total`, and unchanged ones not at all.
#[derive(Default)]
pub(super) struct Tally<'a> {
    pub total: usize,
    pub done: usize,
    pub pending: BTreeSet<&'a ObjectName>,
    /// They include Targets that have left the stage since.
    pub failed: Vec<ObjectName>,
    /// The Targets that cannot take the revision, through no fault of it. They count against `maxFailed`, but are
    /// not remembered, and never withdraw the revision.
    pub stopped: Vec<&'a ObjectName>,
    pub silent: Vec<(&'a ObjectName, &'static str)>,
    /// The offline Targets within `maxOffline`. Further ones count as silent.
    pub offline: Vec<&'a ObjectName>,
}

/// Returns the first few of `names`, and the number of the others.
pub(super) fn listed<'a>(names: impl IntoIterator<Item = &'a ObjectName>) -> String {
    wording::listed(names, MAX_NAMED)
}

pub(super) fn silence(state: &State) -> Option<&'static str> {
    match state {
        State::Suspended => Some("is suspended"),
        State::Rendered => Some("has no TargetReport"),
        State::Silent(_) => Some("is silent"),
        _ => None,
    }
}

impl<'a> Run<'a> {
    /// Returns the position of a Target in whichever stage it is now.
    pub(super) fn find(&self, name: &ObjectName) -> Option<&'a Position> {
        self.members.iter().find_map(|members| members.all.get(name))
    }

    /// Returns whether the batches of the stage at `at` have passed this name.
    pub(super) fn is_behind_cursor(&self, at: usize, name: &ObjectName) -> bool {
        if position(self.stages, &self.state) == Some(at) {
            is_up_to(name, self.state.cursor.as_ref())
        } else {
            self.records[at].phase == StagePhase::Passed
        }
    }

    /// Adds the Targets that fail now. A failure only ends when its Target passes the gate of the stage where it failed.
    pub(super) fn update_failures(&mut self) {
        let (stages, mut failures) = (self.stages, std::mem::take(&mut self.failures.stages));
        // Deleting, relabelling or suspending a Target does not make the revision any better, so its failure stays.
        failures.retain(|name, stage| match self.find(name) {
            Some(Position::Done(report)) => {
                report.is_none() && stages.list[stages.named(stage)].gate == Gate::Installed
            }
            _ => true,
        });
        let batch_time = self.batch_time();
        self.note_setbacks();
        for (at, (stage, members)) in stages.list.iter().zip(self.members).enumerate() {
            for (name, position) in members.unfinished() {
                let Position::Open(state, since) = position else { continue };
                let waits = matches!(
                    state,
                    State::Waiting(_) | State::Stopped(_) | State::Obstructed(_) | State::Degraded(_)
                );
                if waits {
                    self.failures.waits.insert(name.clone(), None);
                }
                let resumed = self
                    .failures
                    .waits
                    .get_mut(name)
                    .filter(|_| !waits)
                    .map(|it| *it.get_or_insert(self.now));
                let is_overdue = |run: &mut Self, (since, deadline): (Timestamp, SignedDuration)| {
                    run.until(since.max(batch_time).max(resumed.unwrap_or(since)), deadline).is_none()
                };
                let has_failed = match state {
                    State::Failed(_) => true,
                    State::Blocked(_) => self.until(batch_time, STALE_FAILURE).is_none(),
                    State::Stopped(_) => {
                        // It counts in the tally from then on.
                        self.until(batch_time, STALE_FAILURE);
                        false
                    }
                    _ if waits || silence(state).is_some() => false,
                    _ if !since.zip(stage.deadline).is_some_and(|limit| is_overdue(self, limit)) => false,
                    _ if members.untried.contains(name) => {
                        self.late.insert(name);
                        false
                    }
                    _ => true,
                };
                if has_failed && !failures.contains_key(name) && !self.retried.contains(name) {
                    failures.insert(name.clone(), stage.name.clone());
                }
            }
            let Some(soak) = self.soak_of(at).filter(|_| self.state.phase == RolloutPhase::Staged) else {
                continue;
            };
            for (name, restarts) in members.restarts.iter().filter(|(_, it)| it.are_too_many(soak)) {
                // It has recovered once it has lasted for a whole soak.
                if self.until(restarts.last(), soak).is_some() && !self.retried.contains(name) {
                    failures.entry(name.clone()).or_insert_with(|| stage.name.clone());
                }
            }
        }
        self.failures.stages = failures;
    }

    /// Starts the deadline again for each Target that has just fallen behind. The Target's own time may be much earlier,
    /// because of another Release.
    fn note_setbacks(&mut self) {
        let unfinished =
            self.members.iter().flat_map(|members| &members.open).cloned().collect::<BTreeSet<_>>();
        if let Some(before) = &self.failures.unfinished {
            let behind = unfinished.difference(before).map(|name| (name.clone(), Some(self.now)));
            self.failures.waits.extend(behind);
        }
        self.failures.unfinished = Some(unfinished);
    }

    /// Returns a sentence about a Target that counts as failed.
    pub(super) fn why_failed(&self, name: &ObjectName) -> String {
        let has_deadline = |at: usize| self.stages.list[at].deadline.is_some();
        let stage = self.members.iter().position(|members| members.all.contains_key(name));
        let restarts = stage.and_then(|at| self.members[at].restarts.get(name));
        match self.find(name) {
            Some(Position::Open(
                State::Failed(why)
                | State::Blocked(why)
                | State::Stopped(why)
                | State::Obstructed(why)
                | State::Unhealthy(why)
                | State::Degraded(why),
                _,
            )) => why,
            Some(_) if self.late.contains(name) => {
                "It has not begun to install the revision within the deadline of the stage"
            }
            Some(_) if let Some(restarts) = restarts => {
                return format!("On the cluster, {}", restarts.describe());
            }
            Some(Position::Open(State::Rendering | State::Installing, _))
                if stage.is_some_and(has_deadline) =>
            {
                "It has not become healthy within the deadline of the stage"
            }
            Some(_) => "It has failed, and has not reported this revision as healthy since",
            None => "It has failed, and has left the rollout since",
        }
        .to_owned()
    }

    /// Counts the Targets of the stage at `at`. Visits only the unfinished and the skipped ones.
    pub(super) fn tally(&self, at: usize) -> Tally<'a> {
        let (members, failures) = (&self.members[at], &self.failures.stages);
        let done = members.done.len() - self.skipped.iter().filter(|name| members.is_done(name)).count();
        let mut tally = Tally { total: members.counted(), done, ..Tally::default() };
        let counts = |name: &ObjectName| !self.skipped.contains(name);
        let failed = failures.iter().filter(|(name, stage)| {
            let is_here = matches!(members.all.get(*name), Some(Position::Open(..)));
            counts(name) && (is_here || self.stages.named(stage) == at)
        });
        tally.failed = failed.map(|(name, _)| name.clone()).collect();
        tally.done -= tally.failed.iter().filter(|name| members.is_done(name)).count();
        let mut degraded = Vec::new();
        let began = self.state.batch_time.as_ref().map_or(self.now, |time| time.0);
        let is_settled = self.now.duration_since(began) >= STALE_FAILURE;
        let batch = self.batch.iter().filter_map(|name| members.all.get_key_value(*name));
        for (name, position) in members.unfinished().chain(batch) {
            match position {
                _ if !counts(name) || tally.failed.binary_search(name).is_ok() => {}
                Position::Absent(why) if self.is_behind_cursor(at, name) => tally.silent.push((name, why)),
                Position::Absent(_) => {}
                Position::Open(State::Degraded(_), _) if self.as_first(at, name).is_none() => {
                    degraded.push(name);
                }
                Position::Open(..) if self.late.contains(name) => tally.stopped.push(name),
                Position::Open(State::Obstructed(_), _) => tally.stopped.push(name),
                Position::Open(State::Stopped(_), _) if is_settled => tally.stopped.push(name),
                Position::Open(state, _) if let Some(why) = silence(state) => tally.silent.push((name, why)),
                _ => drop(tally.pending.insert(name)),
            }
        }
        let mut offline =
            members.offline.iter().filter(|name| counts(name) && tally.failed.binary_search(name).is_err());
        tally.offline = offline.by_ref().take(self.stages.offline_budget(tally.total)).collect();
        tally.silent.extend(offline.map(|name| (name, "is offline, and maxOffline has no room for it")));
        // In a large stage, some node always fails. Beyond the budget, the stage waits for them.
        let troubled = degraded.len() + tally.stopped.len() + tally.failed.len();
        if tally.done > 0 && troubled <= self.stages.list[at].max_failed.of(tally.total) {
            tally.stopped.extend(degraded);
        } else {
            tally.pending.extend(degraded);
        }
        tally
    }

    /// Writes the numbers of all stages to the status.
    pub(super) fn count(&mut self) {
        let number = |count: usize| i32::try_from(count).unwrap_or(i32::MAX);
        let stages = (0..self.stages.list.len()).map(|at| {
            let Tally { total, done, pending, failed, stopped, silent, offline } = self.tally(at);
            let silent = silent.len() + offline.len();
            let [total, done, pending, failed, silent] =
                [total, done, pending.len(), failed.len() + stopped.len(), silent].map(number);
            let unchanged = number(self.members[at].unchanged);
            let (total, unchanged) = (total + unchanged, (unchanged > 0).then_some(unchanged));
            StageStatus {
                name: self.stages.name(at).to_owned(),
                total,
                done,
                pending,
                failed,
                silent,
                unchanged,
            }
        });
        let stages: Vec<_> = stages.filter(|it| it.total + it.failed > 0 || it.name != OTHERS).collect();
        let (done, total) =
            stages.iter().fold((0, 0), |sum, stage| (sum.0 + stage.done, sum.1 + stage.changed()));
        (self.state.progress, self.state.stages) = (Some(format!("{done}/{total}")), stages);
    }
}
