//! When a rollout lets Targets read their edits. The controller cannot tell half a commit from a deliberate edit, so edits rest, and an
//! override without Targets needs an approval.

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::StagePhase;

use super::advance::{Flow, Run};
use super::members::Position;
use super::tally::{listed, silence};
use crate::delivery::State;
use crate::delivery::reasons::RolloutReason;
use crate::naming::object::ObjectName;

impl Run<'_> {
    /// Waits until the last edits have rested. The message has no time, which would cost a write for each edit.
    pub(super) fn await_rest(&mut self) -> Flow {
        match self.roster.edits.rest_until.and_then(|end| self.until(end, SignedDuration::ZERO)) {
            Some(_) => self
                .waits(RolloutReason::Progressing, "waits until no Target was edited for the removal delay"),
            None => Ok(()),
        }
    }

    /// Returns a clause about the Targets of the stage at `at` that would lose an override to half a rename.
    pub(super) fn loss(&self, at: usize) -> Option<String> {
        let (idle, losing) = (self.roster.idle_override?, &self.members[at].losing);
        (!losing.is_empty()).then(|| {
            format!(
                ", because spec.overrides[{idle}] selects no Target, and {} would lose an override. If a label was renamed, rename it \
                 on both sides. Otherwise",
                listed(losing)
            )
        })
    }

    /// Returns whether both safeguards let the Targets of the stage at `at` read.
    pub(super) fn may_read(&self, at: usize) -> bool {
        self.roster.edits.rest_until.is_none() && (self.loss(at).is_none() || self.has_approval(at))
    }

    /// Returns whether an edited Target of the stage at `at` waits for a batch, or will once it is done.
    pub(super) fn has_edits(&self, at: usize) -> bool {
        let members = &self.members[at];
        let waits = |name: &ObjectName| matches!(members.all.get(name), Some(Position::Waiting(_)));
        members.edited.iter().any(|name| waits(name) && !self.skipped.contains(name))
            || !members.edited.is_empty()
                && self.tally(at).pending.iter().any(|it| members.edited.contains(it))
    }

    /// Gives a batch to the edited Targets that fail or are silent with the revision. They would keep their own correction waiting.
    pub(super) fn retry_edited(&mut self) {
        for (at, members) in self.members.iter().enumerate().filter(|_| !self.stages.is_paused) {
            // A Target that is not broken yet has no reason to go before the canary.
            let is_first =
                || (0..at).all(|it| self.records[it].phase != StagePhase::Started && !self.has_edits(it));
            let is_stuck = |name: &&ObjectName| match members.all.get(*name) {
                Some(Position::Waiting(_) | Position::Open(..))
                    if self.failures.stages.contains_key(*name) =>
                {
                    true
                }
                Some(Position::Open(State::Failed(_) | State::Obstructed(_), _)) => true,
                Some(Position::Open(state, _)) => {
                    (silence(state).is_some() || matches!(state, State::Degraded(_))) && is_first()
                }
                _ => false,
            };
            let stuck: Vec<_> = members.edited.iter().filter(is_stuck).collect();
            if stuck.is_empty()
                || self.await_rest().and(self.await_checks(at)).and(self.await_window(at)).is_err()
                || !self.may_read(at)
            {
                continue;
            }
            // A failure with the earlier values says nothing about the new ones.
            self.failures.stages.retain(|name, _| !stuck.contains(&name));
            self.retried.extend(stuck);
            self.reopen(at);
            // The correction gets the whole time of `undoAfter`.
            (self.state.stall_time, self.state.stalled_seconds) = (None, None);
            self.state.batch_time = Some(Time(self.now));
        }
    }

    /// Returns the edited Targets that a complete rollout has gone on without. They get its edits as they would get its content.
    pub(super) fn edited_latecomers(&self) -> Vec<ObjectName> {
        let stages = self
            .members
            .iter()
            .enumerate()
            .filter(|(at, _)| self.records[*at].phase == StagePhase::Passed && self.may_read(*at));
        let has_ticket = |name: &&ObjectName| {
            self.roster.handed().targets.get(*name).is_some_and(|it| it.inputs.is_some())
        };
        stages
            .flat_map(|(_, it)| it.edited.iter().chain(it.open.iter().filter(has_ticket)))
            .cloned()
            .collect()
    }
}
