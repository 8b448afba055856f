//! What the rollout in the status of a Release means for a pipeline.

use solar_api::Stall;
use solar_core::delivery::reasons::RolloutReason;

use super::objects::UNPROCESSED;
use super::report::WaitState;

/// The facts about the stages of a Release.
#[derive(Debug)]
pub(super) struct Stages<'a> {
    /// The reason of `RolledOut`, unless it comes from a later version of the controller.
    pub reason: Option<RolloutReason>,
    /// That condition, for people.
    pub why: String,
    /// The rollout in the status.
    pub rollout: Rollout<'a>,
}

/// What the status says about the revision that the pipeline waits for.
#[derive(Clone, Copy, Debug)]
pub(super) enum Rollout<'a> {
    /// The Release has no revision yet.
    Missing,
    /// The status describes another revision, or the time before an undo.
    Outdated,
    /// The revision has passed its stages.
    Complete,
    /// It was undone.
    Withdrawn,
    /// It is open; with the reason of its [`Stall`].
    Open(Option<&'a str>),
}

impl Stages<'_> {
    pub fn decide(self) -> WaitState {
        let meaning = self.reason.map(RolloutReason::meaning);
        let result: fn(String) -> WaitState = match self.rollout {
            _ if meaning.is_some_and(|it| !it.has_revision) => WaitState::Failing,
            Rollout::Outdated => return WaitState::Waiting(UNPROCESSED.to_owned()),
            Rollout::Complete => return WaitState::Done,
            Rollout::Open(_) if !meaning.is_some_and(|it| it.need.is_stuck()) => WaitState::Waiting,
            // Unlike `rollout status`, a pipeline waits for a silent cluster: it may return, and says nothing against the commit.
            Rollout::Missing | Rollout::Open(Some(Stall::SILENT)) => WaitState::Waiting,
            Rollout::Withdrawn | Rollout::Open(Some(Stall::FAILED) | None) => WaitState::Failed,
            Rollout::Open(Some(_)) => WaitState::Failing,
        };
        result(self.why)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn word(state: &WaitState) -> String {
        format!("{state:?}").split('(').next().unwrap().to_owned()
    }

    #[test]
    fn a_rollout_fails_a_pipeline_once_waiting_cannot_help() {
        use RolloutReason::{
            AwaitingApproval, BudgetExceeded, CheckFailed, Complete, Paused, RevisionNotStored,
            TooFewTargets, Withdrawn,
        };
        for (reason, rollout, expected) in [
            (Some(Complete), Rollout::Complete, "Done"),
            (Some(Complete), Rollout::Outdated, "Waiting"),
            (Some(Withdrawn), Rollout::Outdated, "Waiting"),
            (Some(Withdrawn), Rollout::Withdrawn, "Failed"),
            (Some(Paused), Rollout::Withdrawn, "Failed"),
            (Some(Paused), Rollout::Open(None), "Waiting"),
            (Some(AwaitingApproval), Rollout::Open(None), "Waiting"),
            (Some(RevisionNotStored), Rollout::Outdated, "Failing"),
            (Some(CheckFailed), Rollout::Open(None), "Failed"),
            (Some(BudgetExceeded), Rollout::Open(Some(Stall::FAILED)), "Failed"),
            (Some(BudgetExceeded), Rollout::Open(Some(Stall::STOPPED)), "Failing"),
            (Some(BudgetExceeded), Rollout::Open(Some(Stall::SILENT)), "Waiting"),
            (Some(TooFewTargets), Rollout::Open(Some(Stall::MISSING)), "Failing"),
            (None, Rollout::Open(None), "Waiting"),
            (None, Rollout::Missing, "Waiting"),
        ] {
            let found = Stages { reason, why: String::new(), rollout }.decide();
            assert_eq!(word(&found), expected, "{reason:?} {rollout:?}");
        }
    }
}
