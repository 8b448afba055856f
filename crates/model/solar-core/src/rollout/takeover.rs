//! The open revision after a restore or a rebuild. It goes nowhere while a Target is outdated or holds it, and needs no stages if the
//! fleet runs it already.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use super::advance::{Flow, Run};
use super::tally::listed;
use crate::delivery::reasons::RolloutReason;
use crate::delivery::{Delivery, Finding, State};
use crate::naming::object::ObjectName;
use crate::rollout_check::Open;

/// What the Targets of a Release have found.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// The Targets that are outdated, hold the revision, or have yet to confirm that they run it.
    undecided: BTreeSet<ObjectName>,
    /// The Targets that a first revision may still change or break.
    unproven: BTreeSet<ObjectName>,
    /// The Targets that have found the revision running, and report it as healthy.
    witnesses: BTreeSet<ObjectName>,
    /// The second from which no further Target is expected.
    settled_at: i64,
}

impl Findings {
    pub(super) fn remove(&mut self, target: &ObjectName) {
        for names in [&mut self.undecided, &mut self.unproven, &mut self.witnesses] {
            names.remove(target);
        }
    }

    /// Adds a Target with its last `delivery`. `open` is the open revision, and `is_first` whether the Release has no stable one.
    pub(super) fn insert(
        &mut self,
        target: &ObjectName,
        delivery: Option<&Delivery>,
        open: Option<&str>,
        is_first: bool,
    ) {
        let baseline = delivery.map(|it| (it.baseline.finding, it.baseline.settled_at));
        let (finding, settled_at) = baseline.unwrap_or_default();
        let state = delivery.filter(|it| open.is_some() && it.content.as_deref() == open).map(|it| &it.state);
        self.note(target, finding, state, is_first);
        self.settled_at = self.settled_at.max(settled_at);
    }

    /// `state` is that of the open revision on the Target, if it has that.
    fn note(&mut self, target: &ObjectName, finding: Finding, state: Option<&State>, is_first: bool) {
        let names = match (finding, state) {
            (Finding::Undecided, _) => &mut self.undecided,
            (Finding::Runs, Some(State::Installed)) => &mut self.witnesses,
            _ if !is_first => return,
            (Finding::Runs, Some(_)) | (Finding::Given, Some(State::Installed)) | (Finding::Joins, None) => {
                return;
            }
            _ => &mut self.unproven,
        };
        names.insert(target.clone());
    }
}

impl<'a> Run<'a> {
    /// Returns a check of a ReferenceGrant that the revision has not passed.
    fn open_check_of_grant(&self) -> Option<&'a Open> {
        self.open_checks().find(|it| !it.check.scope.is_empty())
    }

    /// Stops the stages while a Target is undecided. Its hold is no failure, and what a person accepts must start at the first stage.
    pub(super) fn await_decisions(&mut self) -> Flow {
        let undecided = listed(self.roster.findings.undecided.difference(&self.skipped));
        if undecided.is_empty() {
            return Ok(());
        }
        // The Targets are not watched meanwhile, so a soak starts again.
        (self.state.soak_time, self.state.report_request_time, self.state.stall_time) = (None, None, None);
        match self.open_check_of_grant() {
            Some(open) => self.waits(RolloutReason::AwaitingCheck, &open.to_string()),
            None => self.waits(
                RolloutReason::Progressing,
                &format!("waits after a restore or a rebuild, until it matches or is accepted on {undecided}: `solar-controller recover` names the next step"),
            ),
        }
    }

    /// Returns whether the fleet has run the revision since before the restore or the rebuild, so that its stages would protect nothing.
    pub(super) fn runs_already(&mut self) -> bool {
        let Findings { undecided, unproven, witnesses, settled_at } = &self.roster.findings;
        let settled_at = Timestamp::from_second(*settled_at).unwrap_or(Timestamp::MAX);
        let targets: usize = self.members.iter().map(|it| it.all.len()).sum();
        (self.state.stable.is_empty() || witnesses.len() == targets)
            && undecided.is_empty()
            && unproven.is_empty()
            && !witnesses.is_empty()
            && self.open_check_of_grant().is_none()
            && self.until(settled_at, SignedDuration::ZERO).is_none()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use solar_api::{RolloutPhase, RolloutStatus};

    use super::*;
    use crate::rollout::members::{Members, Position};
    use crate::rollout::{Failures, Handout, Roster, Stages, advance, begin};

    /// Returns the decision about a first revision in this `second`, in a word. Each letter is a Target of a stage that needs an
    /// approval: undecided, runs it (healthy, silent), was given it (`g` healthy, `i` installing), joins, or differs.
    fn decision(fleet: &str, second: i64, mut rollout: Value) -> &'static str {
        rollout["stages"] = json!([{ "name": "all", "approval": "Manual" }]);
        let stages = Stages::parse(&serde_json::from_value(rollout).unwrap()).unwrap();
        let (mut roster, mut members) = (Roster::default(), Members::default());
        for (letter, name) in fleet.chars().zip('a'..) {
            let (finding, state) = match letter {
                'u' => (Finding::Undecided, Some(State::Stopped("held".into()))),
                'h' => (Finding::Runs, Some(State::Installed)),
                's' => (Finding::Runs, Some(State::Rendered)),
                'g' => (Finding::Given, Some(State::Installed)),
                'i' => (Finding::Given, Some(State::Installing)),
                'j' => (Finding::Joins, None),
                _ => (Finding::Differs, None),
            };
            let name = ObjectName::new("n", name.to_string());
            roster.findings.note(&name, finding, state.as_ref(), true);
            members.set(&name, Some(state.map_or(Position::Waiting(0), |it| Position::Open(it, None))));
        }
        (roster.stages, roster.findings.settled_at) = (vec![members], 120);
        let (mut state, mut failures) =
            (begin(RolloutStatus::default(), "r1", &stages, Timestamp::UNIX_EPOCH), Failures::default());
        // The first decision only counts the Targets.
        state = advance(&stages, state, &roster, &mut failures, Timestamp::UNIX_EPOCH).state.unwrap();
        let decision =
            advance(&stages, state, &roster, &mut failures, Timestamp::from_second(second).unwrap());
        assert!(
            matches!(&decision.handout, Handout::Add(it) | Handout::Only(it) if it.is_empty()),
            "{decision:?}"
        );
        match decision.state.unwrap() {
            state if state.phase == RolloutPhase::Complete && state.stable == "r1" && !state.unproven => {
                "stable"
            }
            _ if decision.wake_after == Some(std::time::Duration::from_secs(1)) => "soon",
            _ => decision.condition.reason,
        }
    }

    #[test]
    fn a_first_revision_needs_no_approval_if_the_fleet_has_run_it_before() {
        for (fleet, second, expected) in [
            ("h", 120, "stable"),
            ("hsjg", 120, "stable"),
            ("hh", 119, "soon"),
            ("hu", 900, "Progressing"),
            ("hd", 900, "AwaitingApproval"),
            ("hi", 200, "AwaitingApproval"),
            ("ss", 200, "AwaitingApproval"),
            ("gj", 900, "AwaitingApproval"),
        ] {
            assert_eq!(decision(fleet, second, json!({})), expected, "{fleet} {second}");
        }
        // A cluster that joins during a freeze needs a stable revision, too.
        for (fleet, expected) in [("hj", "stable"), ("hd", "Paused")] {
            assert_eq!(decision(fleet, 900, json!({ "paused": true })), expected, "{fleet}");
        }
    }
}
