//! Events about a changed rollout.

use solar_api::conditions::rolled_out::{
    AWAITING_APPROVAL, AWAITING_CHECK, BUDGET_EXCEEDED, CHECK_FAILED, COMPLETE, INVALID, TOO_FEW_TARGETS,
    TYPE, WITHDRAWN,
};
use solar_api::{CheckRecord, CheckResult, Expedite, ReleaseStatus, Withdrawal};

use super::{Action, CachedRollout, Request, target_name, was_stable, withdrawal};
use crate::audit::{Line, Subject};
use crate::naming::hash::hash8;
use crate::release::Milestone;
use crate::reporting::condition;
use crate::reporting::event::NewEvent;

const STARTED_EVENT: &str = "RolloutStarted";
const STAGE_EVENT: &str = "StageStarted";
const SKIPPED_EVENT: &str = "StageSkipped";
const WITHDRAWN_EVENT: &str = "RevisionWithdrawn";
const APPROVAL_EVENT: &str = "AwaitingApproval";
const STALLED_EVENT: &str = "RolloutStalled";
const COMPLETE_EVENT: &str = "RolloutComplete";
const CHECK_EVENT: &str = "AwaitingCheck";
const APPROVED_EVENT: &str = "StageApproved";
const TARGET_SKIPPED_EVENT: &str = "TargetSkipped";
const EXPEDITED_EVENT: &str = "RolloutExpedited";
const UNDONE_EVENT: &str = "RolloutUndone";
const PAUSED_EVENT: &str = "RolloutPaused";
const RESUMED_EVENT: &str = "RolloutResumed";
const PAUSED_NOTE: &str = "The rollout is paused, so changes wait";
const PASSED_EVENT: &str = "CheckPassed";
const FAILED_EVENT: &str = "CheckFailed";
/// The most approvals and skips of one revision that get an event.
const MAX_ANNOUNCED: usize = 64;

fn event(warning: bool, reason: &'static str, note: &str) -> NewEvent {
    NewEvent { warning, reason, note: condition::fit_text(note, condition::MAX_NOTE) }
}

/// What a person has done, as an event and as a line of the audit log.
type Steering = (NewEvent, Line);

fn line(subject: Subject, revision: &str, by: Option<&str>) -> Line {
    Line { subject, revision: revision.to_owned(), by: by.unwrap_or_default().to_owned(), ..Line::default() }
}

/// Returns a pause, and each approval and skip of the revision in `status`.
fn orders(rollout: Option<&CachedRollout>, status: &ReleaseStatus) -> Vec<Steering> {
    let Some((stages, state)) = rollout.and_then(|it| it.stages.as_ref().ok()).zip(status.rollout.as_ref())
    else {
        return Vec::new();
    };
    let claim = |by: &Option<String>| {
        by.as_ref().map(|by| format!(". The entry claims to be from {by}")).unwrap_or_default()
    };
    let approvals = stages.approvals.iter().map(|it| {
        let note = format!("Revision {} is approved for stage {}{}", it.revision, it.stage, claim(&it.by));
        let line =
            Line { stage: it.stage.clone(), ..line(Subject::Approval, &it.revision, it.by.as_deref()) };
        (event(false, APPROVED_EVENT, &note), line)
    });
    let skips = stages.skips.iter().map(|it| {
        let note = format!("Revision {} goes on without {}{}", it.revision, it.target, claim(&it.by));
        let namespace = state.release.as_deref().and_then(|name| name.split('/').next()).unwrap_or_default();
        let cluster = target_name(&it.target, namespace).to_string();
        (
            event(false, TARGET_SKIPPED_EVENT, &note),
            Line { cluster, ..line(Subject::Skip, &it.revision, it.by.as_deref()) },
        )
    });
    // An entry stays announced while the spec has it, because an undo can return to its revision.
    let entries = approvals
        .chain(skips)
        .filter(|(it, line)| line.revision == state.revision || status.announced.contains(&hash8(&it.note)));
    let pause = stages
        .is_paused
        .then(|| (event(false, PAUSED_EVENT, PAUSED_NOTE), line(Subject::Pause, &state.revision, None)));
    pause.into_iter().chain(entries.take(MAX_ANNOUNCED)).collect()
}

/// Returns the request that the step from `old` to `new` has handled.
fn handled<'a>(rollout: &'a CachedRollout, old: &ReleaseStatus, new: &ReleaseStatus) -> Option<&'a Request> {
    let (before, after) = (old.rollout.as_ref()?, new.rollout.as_ref()?);
    rollout.request.as_ref().filter(|_| before.last_request != after.last_request)
}

/// Returns the end of a pause that `old` has announced, or of a withdrawal.
fn resumed(rollout: Option<&CachedRollout>, old: &ReleaseStatus, new: &ReleaseStatus) -> Option<Steering> {
    let has_ended = !rollout?.stages.as_ref().ok()?.is_paused && old.announced.contains(&hash8(PAUSED_NOTE))
        || handled(rollout?, old, new).is_some_and(|it| it.action == Action::Resume);
    let revision = &new.rollout.as_ref()?.revision;
    has_ended.then(|| {
        (event(false, RESUMED_EVENT, "The rollout is resumed"), line(Subject::Resume, revision, None))
    })
}

/// Returns the hashes for `status.announced`. With them, each pause, approval and skip has one event, even if the controller restarts.
pub fn announced(rollout: Option<&CachedRollout>, status: &ReleaseStatus) -> Vec<String> {
    orders(rollout, status).iter().map(|(it, _)| hash8(&it.note)).collect()
}

fn of_check(CheckRecord { check, result, author, message, .. }: &CheckRecord) -> Steering {
    let has_passed = *result == CheckResult::Passed;
    let (reason, verb) = if has_passed { (PASSED_EVENT, "passed") } else { (FAILED_EVENT, "failed") };
    let message = message.as_ref().map(|it| format!(": {it}")).unwrap_or_default();
    let note = format!(
        "Revision {} has {verb} the check {} of namespace {} for stage {}, whose author is given as {author}{message}",
        check.revision, check.name, check.namespace, check.stage
    );
    let (stage, state, own) =
        (check.stage.clone(), format!("{result:?}"), line(Subject::Check, &check.revision, Some(author)));
    (
        event(!has_passed, reason, &note),
        Line { stage, state, check: format!("{}/{}", check.namespace, check.name), ..own },
    )
}

/// Returns a request to undo, or a return to an earlier stable revision.
fn undo(rollout: Option<&CachedRollout>, old: &ReleaseStatus, new: &ReleaseStatus) -> Option<Steering> {
    let (before, after) = (old.rollout.as_ref()?, new.rollout.as_ref()?);
    let request = handled(rollout?, old, new).filter(|it| it.action != Action::Resume);
    let goes_back = after.revision != before.revision
        && before.revision == before.stable
        && was_stable(before, &after.revision);
    let undone = request.map(|it| &it.revision).or(goes_back.then_some(&before.revision))?;
    Some((
        event(false, UNDONE_EVENT, &format!("Revision {undone} is undone")),
        line(Subject::Undo, undone, None),
    ))
}

/// Returns an entry in `spec.rollout.expedite` that has just taken effect.
fn expedited(old: &ReleaseStatus, new: &ReleaseStatus) -> Option<Steering> {
    let record = new.rollout.as_ref()?.expedites.first().filter(|it| !it.late)?;
    let Expedite { revision, reason, by, .. } = &record.entry;
    let claim = by.as_ref().map(|by| format!(". The entry claims to be from {by}")).unwrap_or_default();
    let is_known = old.rollout.as_ref().is_some_and(|it| it.expedites.contains(record));
    let event = event(true, EXPEDITED_EVENT, &format!("Revision {revision} is expedited: {reason}{claim}"));
    (!is_known).then(|| (event, line(Subject::Expedite, revision, by.as_deref())))
}

fn steerings(rollout: Option<&CachedRollout>, old: &ReleaseStatus, new: &ReleaseStatus) -> Vec<Steering> {
    let orders = orders(rollout, new).into_iter().filter(|(it, _)| !old.announced.contains(&hash8(&it.note)));
    let checks = new.checks.iter().filter(|it| !old.checks.contains(it)).map(of_check);
    let others =
        [resumed(rollout, old, new), expedited(old, new), undo(rollout, old, new)].into_iter().flatten();
    orders.chain(checks).chain(others).collect()
}

/// Returns the lines of the audit log for what people have done between `old` and `new`, and for what the rollout has undone.
pub(crate) fn steered(
    rollout: Option<&CachedRollout>,
    old: &ReleaseStatus,
    new: &ReleaseStatus,
) -> Vec<Line> {
    let mut lines: Vec<_> = steerings(rollout, old, new).into_iter().map(|(_, line)| line).collect();
    if let Some(command) = rollout.and_then(|it| it.ordered_by.as_ref()) {
        for line in &mut lines {
            line.by.extend(command.author(line.subject, old));
        }
    }
    for Withdrawal { revision, .. } in new.rollout.iter().flat_map(|it| &it.withdrawn) {
        let is_known = old.rollout.as_ref().is_some_and(|it| withdrawal(it, revision).is_some())
            || lines.iter().any(|it| it.subject == Subject::Undo && it.revision == *revision);
        lines.extend((!is_known).then(|| line(Subject::Undo, revision, None)));
    }
    lines
}

/// Returns the events about the step from `old` to `new`, which has skipped `empty_stages`: first what people have done.
pub fn events(
    rollout: Option<&CachedRollout>,
    old: &ReleaseStatus,
    new: &ReleaseStatus,
    empty_stages: &[String],
) -> Vec<NewEvent> {
    steerings(rollout, old, new)
        .into_iter()
        .map(|(event, _)| event)
        .chain(progress(old, new, empty_stages))
        .collect()
}

/// Returns the end of a note that names the version and the commit of the revision in `status`.
fn origin(status: &ReleaseStatus) -> String {
    let is_current =
        |it: &Milestone| status.rollout.as_ref().is_some_and(|state| state.revision == it.revision);
    match Milestone::all(status).pop().filter(is_current) {
        None => String::new(),
        Some(Milestone { version, commit, .. }) if commit.is_empty() => format!(" (version {version})"),
        Some(Milestone { version, commit, .. }) => format!(" (version {version}, commit {commit})"),
    }
}

fn progress(old: &ReleaseStatus, new: &ReleaseStatus, empty_stages: &[String]) -> Vec<NewEvent> {
    let Some(condition) = condition::find(&new.conditions, TYPE) else { return Vec::new() };
    let mut events = Vec::new();
    // An invalid spec has no revision, and the one in the status is not its cause.
    let origin = if condition.reason == INVALID { String::new() } else { origin(new) };
    let mut add = |warning, reason, note: &str| {
        let note = condition::fit_text(note, condition::MAX_NOTE.saturating_sub(origin.len()));
        events.push(event(warning, reason, &format!("{note}{origin}")));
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
            AWAITING_CHECK => add(false, CHECK_EVENT, &condition.message),
            WITHDRAWN => add(true, WITHDRAWN_EVENT, &condition.message),
            BUDGET_EXCEEDED | CHECK_FAILED | INVALID | TOO_FEW_TARGETS => {
                add(true, STALLED_EVENT, &condition.message);
            }
            _ => {}
        }
    }
    events
}
