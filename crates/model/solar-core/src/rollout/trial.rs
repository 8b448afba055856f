//! The trial in a later stage: a few Targets get the [untried](super::untried) changes and soak, before the others follow.
//!
//! The record of the stage names these first Targets until the next batch starts. No budget excuses them.

use solar_api::{FirstTarget, Gate, Stall};

use super::advance::{Flow, Run};
use super::change::Change;
use super::members::{Members, Position};
use super::records;
use super::stages::target_name;
use super::tally::{Tally, listed};
use super::untried::{Fitness, Untried};
use crate::delivery::reasons::RolloutReason;
use crate::naming::object::ObjectName;

const REMEDY: &str = "bring it back, or run `rollout undo`. After `rollout skip`, another Target goes first";

fn name_of(first: &FirstTarget) -> ObjectName {
    target_name(&first.target, "")
}

impl<'a> Run<'a> {
    /// Returns the record of a Target that goes first in the stage at `at`.
    pub(super) fn as_first(&self, at: usize, name: &ObjectName) -> Option<&FirstTarget> {
        self.records[at].first.iter().find(|it| name_of(it) == *name)
    }

    /// Returns the members of the stage at `at` that go first.
    pub(super) fn first(&self, at: usize) -> Vec<(&'a ObjectName, &'a Position)> {
        let all = &self.members[at].all;
        self.records[at].first.iter().filter_map(|it| all.get_key_value(&name_of(it))).collect()
    }

    /// Returns the first Targets that still need a batch.
    pub(super) fn first_in_queue(&self, at: usize) -> Vec<&'a ObjectName> {
        let waiting = self.first(at).into_iter().filter(|(_, it)| matches!(it, Position::Waiting(_)));
        waiting.map(|it| it.0).filter(|name| !self.batch.contains(name)).collect()
    }

    /// Returns a clause about the trial in the stage at `at`, if it has one.
    pub(super) fn about_trial(&self, at: usize) -> String {
        match listed(self.first(at).into_iter().map(|it| it.0)) {
            names if names.is_empty() => names,
            names => format!("has a change that earlier stages do not get, so it goes to {names} first. It "),
        }
    }

    /// Drops the first Targets that can show nothing any more, so that others replace them. A failure is not dropped.
    pub(super) fn review_trials(&mut self) {
        for ((record, members), stage) in self.records.iter_mut().zip(self.members).zip(&self.stages.list) {
            record.first.retain_mut(|first| {
                let name = name_of(first);
                let position = members.all.get(&name);
                match position {
                    Some(Position::Waiting(_)) => {
                        first.silent = members.candidate(&name).is_some_and(|it| it.2 == Fitness::Silent);
                    }
                    Some(Position::Done(_)) => first.silent = false,
                    _ => {}
                }
                let is_out = matches!(
                    position,
                    None | Some(Position::Absent(_) | Position::Offline | Position::Unchanged)
                );
                stage.gate == Gate::Installed
                    && !self.skipped.contains(&name)
                    && (!is_out || self.failures.stages.contains_key(&name))
            });
        }
    }

    /// Returns the changes that a done Target of the stage at `at` has. Skipped and failed Targets prove nothing.
    fn tried_in(&self, at: usize) -> Vec<&'a Change> {
        let failed = self.failures.stages.keys().filter(|name| !self.skipped.contains(name));
        self.members[at].tried(self.skipped.iter().chain(failed))
    }

    /// Returns whether the stage at `at` shows that the revision works. If that changes no Target, any done Target shows it.
    pub(super) fn has_proof(&self, at: usize, tally: &Tally<'_>) -> bool {
        if self.members.iter().any(Members::has_changes) {
            !self.tried_in(at).is_empty()
        } else {
            tally.done > 0
        }
    }

    /// Returns whether nothing up to the stage at `at` shows that the revision works. No budget makes up for that.
    pub(super) fn lacks_evidence(&self, at: usize, tally: &Tally<'_>) -> bool {
        let members = &self.members[at];
        let skipped = self.skipped.iter().filter_map(|name| members.candidate(name)).count();
        let has_changes = members.changes().map(|it| it.1).sum::<usize>() > skipped;
        !self.is_proven_before(at) && (tally.done == 0 || has_changes && self.tried_in(at).is_empty())
    }

    /// Returns what has to go to one Target first in the stage at `at`, if anything. Only the `witnesses` first stages count as proof.
    fn untried(&self, at: usize, witnesses: usize) -> Option<Untried> {
        let is_later = self.records[..at].iter().any(records::is_used) || self.stages.replaces_canary(at);
        if !is_later || self.stages.list[at].gate != Gate::Installed {
            return None;
        }
        // A Target that has moved into a stage without a soak has proven nothing there.
        let witnesses = (0..witnesses).filter(|it| *it == at || !self.records[*it].unproven);
        let tried: Vec<_> = witnesses.flat_map(|it| self.tried_in(it)).collect();
        let all = self.members.iter().flat_map(Members::changes);
        Some(Untried::of(all, &tried, self.is_proven_before(at + 1)))
            .filter(|untried| self.members[at].changes().any(|(change, _)| untried.includes(change)))
    }

    /// Chooses the first Targets of the stage at `at` among the Targets that already have its untried change.
    ///
    /// A Target can have the change before its stage starts, for example after a later commit was reverted.
    pub(super) fn resume_trial(&mut self, at: usize) -> Flow {
        let Some(untried) = self.untried(at, at).filter(|_| self.records[at].first.is_empty()) else {
            return Ok(());
        };
        let members = &self.members[at];
        let ahead = members.all.iter().filter(|(name, it)| {
            matches!(it, Position::Open(..) | Position::Done(_)) && !self.skipped.contains(name)
        });
        let chosen = untried.choose(ahead.filter_map(|(name, _)| members.candidate(name))).into_iter();
        self.records[at].first =
            chosen.map(|it| FirstTarget { target: it.0.to_string(), silent: false }).collect();
        self.check_failures()
    }

    /// Returns the Targets that have to go first before the stage at `at` starts another batch.
    pub(super) fn next_trial(&self, at: usize) -> Flow<Vec<FirstTarget>> {
        let members = &self.members[at];
        let Some(untried) = members.waiting.first().and_then(|_| self.untried(at, at + 1)) else {
            return Ok(Vec::new());
        };
        // After a restart, such a Target may turn out to have tried the change.
        let mut unfinished = self.members[..=at].iter().flat_map(Members::unfinished);
        if let Some((name, _)) =
            unfinished.find(|(name, it)| **it == Position::Unheard && !self.skipped.contains(name))
        {
            return self.waits(RolloutReason::Progressing, &format!("waits for {name}"));
        }
        let queue = self.queue(at).filter(|name| !self.skipped.contains(name));
        let candidates = queue
            .filter_map(|name| members.candidate(name))
            .filter(|(name, _, it)| matches!(it, Fitness::Exposed(..)) || !members.open.contains(name));
        let chosen = untried.choose(candidates).into_iter();
        Ok(chosen
            .map(|(name, _, it)| FirstTarget { target: name.to_string(), silent: it == Fitness::Silent })
            .collect())
    }

    /// Begins the next trial, or ends the last one. Stalls if the Target that has to go first cannot take the revision.
    pub(super) fn begin_trial(&mut self, at: usize) -> Flow {
        let next = self.next_trial(at)?;
        for name in next.iter().map(name_of) {
            if let Some(Position::Absent(why)) = self.members[at].all.get(&name) {
                self.note_stall(at, Stall::SILENT, [&name]);
                return self.stall(at, &format!("{name} got an earlier edit first, and {why} now: {REMEDY}"));
            }
        }
        self.replace_trial(at, next);
        Ok(())
    }

    /// Ends the trial of the stage at `at`, and begins one with the Targets in `next`, if there are any.
    pub(super) fn replace_trial(&mut self, at: usize, next: Vec<FirstTarget>) {
        if !std::mem::replace(&mut self.records[at].first, next).is_empty() {
            self.state.soak_repeats = None;
            self.reopen(at);
        }
    }

    /// Stalls if offline Targets share a change that no other Target has tried. They would all get it at once when they return.
    pub(super) fn check_offline_changes(&mut self) -> Flow {
        if self.state.expedited || self.members.iter().all(|it| it.offline.is_empty()) {
            return Ok(());
        }
        let tried: Vec<_> = (0..self.members.len()).flat_map(|at| self.tried_in(at)).collect();
        let untried = Untried::of(self.members.iter().flat_map(Members::changes), &tried, true);
        for (at, members) in self.members.iter().enumerate() {
            let offline = members.offline.iter().filter(|name| !self.skipped.contains(name));
            let names: Vec<_> = offline
                .filter(|name| members.candidate(name).is_some_and(|it| untried.includes(it.1)))
                .collect();
            if !names.is_empty() {
                let why = format!(
                    "has stopped in stage {}, because only offline Targets get a part of its change: bring one of {} back to try it, \
                     or run `rollout skip`",
                    self.stages.name(at),
                    listed(names.iter().copied())
                );
                self.note_stall(at, Stall::SILENT, names);
                return self.waits(RolloutReason::BudgetExceeded, &why);
            }
        }
        Ok(())
    }

    /// Stalls if a first Target has fallen silent after it got the change, which may have cut it off.
    pub(super) fn check_first_silence(&mut self, at: usize, tally: &Tally<'a>) -> Flow {
        let lost = tally.silent.iter().find(|(name, _)| self.as_first(at, name).is_some_and(|it| !it.silent));
        let Some(&(name, why)) = lost else { return Ok(()) };
        self.note_stall(at, Stall::SILENT, [name]);
        self.stall(at, &format!("{name} got a change before all other Targets, and {why} now: {REMEDY}"))
    }
}
