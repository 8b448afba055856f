//! Events about a changed rollout.

use solar_api::ReleaseStatus;
use solar_api::conditions::rolled_out::{
    AWAITING_APPROVAL, BUDGET_EXCEEDED, COMPLETE, INVALID, TOO_FEW_TARGETS, TYPE, WITHDRAWN,
};

use crate::condition;
use crate::event::NewEvent;

const STARTED_EVENT: &str = "RolloutStarted";
const STAGE_EVENT: &str = "StageStarted";
const SKIPPED_EVENT: &str = "StageSkipped";
const WITHDRAWN_EVENT: &str = "RevisionWithdrawn";
const APPROVAL_EVENT: &str = "AwaitingApproval";
const STALLED_EVENT: &str = "RolloutStalled";
const COMPLETE_EVENT: &str = "RolloutComplete";

/// Returns the events about the step from `old` to `new`, which has skipped `empty_stages`.
pub fn events(old: &ReleaseStatus, new: &ReleaseStatus, empty_stages: &[String]) -> Vec<NewEvent> {
    let Some(condition) = condition::find(&new.conditions, TYPE) else { return Vec::new() };
    let mut events = Vec::new();
    let mut add = |warning, reason, note: &str| {
        events.push(NewEvent { warning, reason, note: condition::fit_text(note, condition::MAX_NOTE) });
    };
    let mut is_new = false;
    if let Some(state) = &new.rollout {
        let (revision, before) =
            (&state.revision, old.rollout.as_ref().filter(|it| it.revision == state.revision));
        is_new = before.is_none();
        if is_new {
            add(false, STARTED_EVENT, &format!("The rollout of revision {revision} has started"));
        }
        for stage in empty_stages {
            let note = format!(
                "Revision {revision} skips stage {stage}, which has no Targets: set minTargets to stop instead"
            );
            add(true, SKIPPED_EVENT, &note);
        }
        if let Some(stage) = state.stage.as_ref().filter(|_| before.is_none_or(|it| it.stage != state.stage))
        {
            add(false, STAGE_EVENT, &format!("Revision {revision} enters stage {stage}"));
        }
    }
    if is_new || condition::find(&old.conditions, TYPE).is_none_or(|old| old.reason != condition.reason) {
        match &*condition.reason {
            COMPLETE => add(false, COMPLETE_EVENT, &condition.message),
            AWAITING_APPROVAL => add(false, APPROVAL_EVENT, &condition.message),
            WITHDRAWN => add(true, WITHDRAWN_EVENT, &condition.message),
            BUDGET_EXCEEDED | INVALID | TOO_FEW_TARGETS => add(true, STALLED_EVENT, &condition.message),
            _ => {}
        }
    }
    events
}
