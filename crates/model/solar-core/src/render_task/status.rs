//! The status of a RenderTask.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::RenderTaskStatus;
use solar_api::conditions::render_task as reason;

use super::{CachedRenderTask, Fault, JobOutcome, MAX_ATTEMPTS, Signed, TaskStep};
use crate::reporting::condition::{self, Status, Wanted};
use crate::reporting::event::NewEvent;
use crate::reporting::summary::Summary;

/// The conditions about attempts, in their order in the status.
const JOB_CONDITIONS: [&str; 3] = [reason::JOB_SUCCEEDED, reason::JOB_FAILED, reason::JOB_SCHEDULED];

/// The reason of the event for a failed attempt.
pub const JOB_FAILED_EVENT: &str = "JobFailed";

/// Returns the status for a result, unless the stored one already shows it.
pub(super) fn write_result(
    task: &CachedRenderTask,
    result: &JobOutcome,
    wall: Timestamp,
) -> Option<TaskStep> {
    match result {
        JobOutcome::Succeeded { digest, chart_url, signed } => {
            succeeded_status(task, wall, digest, chart_url, signed.as_deref())
        }
        JobOutcome::Failed { message, fault } => failed_status(task, wall, message, fault),
        JobOutcome::Stale | JobOutcome::PushDenied { .. } => None,
    }
}

fn succeeded_status(
    task: &CachedRenderTask,
    wall: Timestamp,
    digest: &str,
    chart_url: &str,
    signed: Option<&Signed>,
) -> Option<TaskStep> {
    let mut status = task.status.get();
    let has_recovered = failure(&status.conditions).is_some();
    status.conditions.retain(|condition| condition.type_ != reason::JOB_FAILED);
    let message = format!("{chart_url} has digest {digest}");
    set(&mut status, task, reason::JOB_SUCCEEDED, true, reason::JOB_SUCCEEDED, &message, wall);
    status.attempts = None;
    status.cause = None;
    status.digest = Some(digest.to_owned());
    status.chart_url = Some(chart_url.to_owned());
    status.signed_with = signed.map(|signed| signed.with.clone());
    status.certificates = signed.map(|signed| signed.certificates.clone()).unwrap_or_default();
    // Thousands of tasks may succeed at once. The event is only of use to people who have seen a failure.
    let event = has_recovered.then_some(NewEvent { warning: false, reason: "JobSucceeded", note: message });
    write(task, status, event, wall)
}

fn failed_status(task: &CachedRenderTask, wall: Timestamp, message: &str, fault: &Fault) -> Option<TaskStep> {
    let mut status = task.status.get();
    status.conditions.retain(|condition| condition.type_ != reason::JOB_SUCCEEDED);
    status.digest = None;
    status.chart_url = None;
    status.signed_with = None;
    status.certificates.clear();
    status.cause = if let Fault::Registry { cause, .. } = fault { cause.to_status() } else { None };
    status.attempts = fault.is_final().then_some(MAX_ATTEMPTS);
    set(&mut status, task, reason::JOB_FAILED, true, fault.reason(), message, wall);
    let event = NewEvent { warning: true, reason: JOB_FAILED_EVENT, note: message.to_owned() };
    write(task, status, Some(event), wall)
}

/// Returns the step that writes `status` with the summary of its conditions, unless the stored one is equal.
pub(super) fn write(
    task: &CachedRenderTask,
    mut status: RenderTaskStatus,
    event: Option<NewEvent>,
    wall: Timestamp,
) -> Option<TaskStep> {
    if status.conditions.iter().any(|condition| JOB_CONDITIONS.contains(&&*condition.type_)) {
        let summary = Summary { has_own_ready: false, is_final: has_failed_finally(&status) };
        summary.apply(&mut status.conditions, task.meta.generation, wall);
        status.observed_generation = Some(task.meta.generation);
    }
    // Older definitions do not have these fields.
    let (observed_generation, cause) = (status.observed_generation, status.cause.clone());
    let stored = RenderTaskStatus { observed_generation, cause, ..task.status.get() };
    (status != stored).then_some(TaskStep::WriteStatus(status, event))
}

/// Returns whether the last attempt failed, and no other follows until a user changes something.
pub fn has_failed_finally(status: &RenderTaskStatus) -> bool {
    condition::is_true(&status.conditions, reason::JOB_FAILED)
        && status.attempts.is_some_and(|attempts| attempts >= MAX_ATTEMPTS)
}

/// Returns the condition `JobFailed` of a task that has not succeeded since. It remains while another attempt runs.
pub fn failure(conditions: &[Condition]) -> Option<&Condition> {
    let failed = condition::find(conditions, reason::JOB_FAILED)?;
    (failed.status == Status::True.as_str() || failed.reason == reason::RETRYING).then_some(failed)
}

pub(super) fn is_true(task: &CachedRenderTask, type_: &str) -> bool {
    task.status
        .get()
        .conditions
        .iter()
        .any(|condition| condition.type_ == type_ && condition.status == "True")
}

/// Sets a condition. Sorts the conditions, because the status column shows the first one that is True.
pub(super) fn set(
    status: &mut RenderTaskStatus,
    task: &CachedRenderTask,
    type_: &'static str,
    is_true: bool,
    reason: &'static str,
    message: &str,
    wall: Timestamp,
) {
    let status_word = if is_true { Status::True } else { Status::False };
    let wanted = Wanted { type_, status: status_word, reason, message: message.to_owned() };
    condition::set(&mut status.conditions, &wanted, task.meta.generation, wall);
    status.conditions.sort_by_key(rank);
}

fn rank(condition: &Condition) -> usize {
    let rank = JOB_CONDITIONS.iter().position(|type_| condition.type_ == *type_);
    rank.unwrap_or(JOB_CONDITIONS.len())
}
