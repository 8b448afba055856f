//! What the status of a Release means for a pipeline. `release` and `hidden` gather the facts, and these tables decide.

use solar_api::{Stall, TargetCounts};
use solar_core::delivery::reasons::{Need, RolloutReason};

use super::objects::UNPROCESSED;
use super::report::WaitState;

fn unprocessed() -> WaitState {
    WaitState::Waiting(UNPROCESSED.to_owned())
}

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
            Rollout::Outdated => return unprocessed(),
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

/// The facts about a Release whose Targets cannot be read.
#[derive(Debug, Default)]
pub(super) struct Hidden<'a> {
    /// Whether its rollout is open, so that [`Stages`] decides.
    pub is_open: bool,
    /// The need behind `Deliverable`, with its message.
    pub hold: Option<(Option<Need>, &'a str)>,
    /// What the status says about its Targets, unless it is from before the change.
    pub counts: Counts,
    /// The message of `Installed`.
    pub message: &'a str,
    /// Whether a budget or a skip may excuse a failure.
    pub may_fail: bool,
    /// Whether all stages have `gate: Rendered`.
    pub only_renders: bool,
}

/// The numbers in `status.targets`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Counts {
    /// No Target has a report.
    #[default]
    Missing,
    /// They are from before the change, or lack some Targets.
    Outdated,
    Current(TargetCounts),
}

impl Hidden<'_> {
    /// `unknown` returns the result for a subject that only the Targets could confirm.
    pub fn decide(&self, unknown: impl Fn(&str) -> WaitState) -> WaitState {
        let message = || self.message.to_owned();
        match (self.hold, self.counts) {
            _ if self.is_open => WaitState::Done,
            (Some((need, why)), _) if need.is_some_and(Need::is_stuck) => WaitState::Failing(why.to_owned()),
            (Some((_, why)), _) => WaitState::Waiting(why.to_owned()),
            (_, Counts::Outdated) => unprocessed(),
            (_, Counts::Current(TargetCounts { failed: 1.., .. })) if self.may_fail => {
                unknown("An excuse for its failures")
            }
            (_, Counts::Current(TargetCounts { failed: 1.., .. })) => WaitState::Failing(message()),
            _ if self.only_renders => WaitState::Done,
            (_, Counts::Current(TargetCounts { installing: 1.., .. })) => WaitState::Waiting(message()),
            (_, Counts::Current(TargetCounts { unknown: 0, .. })) => WaitState::Done,
            _ => unknown("A Target that is silent, or has no report,"),
        }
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

    #[test]
    fn hidden_targets_only_succeed_if_current_counts_show_it() {
        let counts = |installing, failed, unknown| {
            Counts::Current(TargetCounts { installing, failed, unknown, ..TargetCounts::default() })
        };
        let with = |counts| Hidden { counts, ..Hidden::default() };
        let held = |need| Hidden { hold: Some((Some(need), "")), ..with(counts(0, 0, 0)) };
        for (facts, expected) in [
            (with(counts(0, 0, 0)), "Done"),
            (with(counts(1, 0, 0)), "Waiting"),
            (with(counts(0, 0, 1)), "Waiting"),
            (with(counts(1, 1, 0)), "Failing"),
            (with(Counts::Outdated), "Waiting"),
            (with(Counts::Missing), "Waiting"),
            (Hidden { may_fail: true, ..with(counts(0, 1, 0)) }, "Waiting"),
            (Hidden { only_renders: true, ..with(Counts::Missing) }, "Done"),
            (Hidden { only_renders: true, ..with(counts(0, 1, 0)) }, "Failing"),
            (Hidden { is_open: true, ..with(counts(0, 1, 0)) }, "Done"),
            (held(Need::Acceptance), "Failing"),
            (held(Need::Confirmation), "Waiting"),
        ] {
            let found = facts.decide(|what| WaitState::Waiting(what.to_owned()));
            assert_eq!(word(&found), expected, "{facts:?}");
        }
    }
}
