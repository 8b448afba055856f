//! The next step of a RenderTask: a job, a status, or nothing.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::conditions::{render_task as reason, summary};
use solar_api::{RenderTaskStatus, Target};

use crate::backoff;
use crate::cache::Cache;
use crate::condition::{self, Status, Wanted};
use crate::event::NewEvent;
use crate::moment::Moment;
use crate::render_artifact::CachedRenderArtifact;
use crate::render_task::CachedRenderTask;
use crate::summary::Summary;

/// The number of attempts without any result before the task fails. The task itself may crash the process.
pub const MAX_ATTEMPTS: i32 = 3;
/// How long a task waits before its status shows that it is scheduled.
pub const SCHEDULED_AFTER: Duration = Duration::from_secs(2);
/// First delay after a temporary failure.
pub const RETRY_BASE: Duration = Duration::from_secs(5);
/// Longest delay after a temporary failure.
pub const RETRY_CAP: Duration = Duration::from_secs(300);

/// The conditions about attempts, in their order in the status.
const JOB_CONDITIONS: [&str; 3] = [reason::JOB_SUCCEEDED, reason::JOB_FAILED, reason::JOB_SCHEDULED];

/// The reason of the event for a failed attempt.
pub const JOB_FAILED_EVENT: &str = "JobFailed";

/// How long the watch may take to show a new digest.
const WATCH_LAG: Duration = Duration::from_secs(5);
/// How long a task waits for a change of its binding or artifact before it asks again. The change may have happened
/// before the answer.
const DENIED_RECHECK: Duration = Duration::from_secs(30);
/// How long a submission may stay without an answer before it is repeated. The answer may be lost with a failed
/// reconcile. The pool ignores duplicates.
pub const ASK_AGAIN: Duration = Duration::from_secs(30);
/// First delay if the chart was outdated twice in a row. The watch needs a moment.
const STALE_BASE: Duration = Duration::from_millis(100);
/// Longest delay after an outdated chart.
const STALE_CAP: Duration = Duration::from_secs(5);

/// The cause of a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The task's input. It would fail again, so there is no retry.
    Input,
    /// The tag already has a chart that another client has pushed. It is not overwritten. Later attempts check whether it
    /// was deleted.
    TagTaken,
    /// Something outside the task. It is retried with backoff, and at once if the cause changes.
    External {
        /// The delay that the registry asked for.
        retry_after: Option<Duration>,
    },
}

impl Fault {
    /// Returns the reason of the condition `JobFailed`.
    pub fn reason(self) -> &'static str {
        match self {
            Self::Input | Self::External { .. } => reason::JOB_FAILED,
            Self::TagTaken => reason::TAG_TAKEN,
        }
    }

    /// Returns the shortest delay before the next attempt, or `None` if only a change or a request by a person leads to
    /// one.
    pub fn retry_after(self) -> Option<Duration> {
        match self {
            Self::Input => None,
            Self::TagTaken => Some(RETRY_CAP),
            Self::External { retry_after } => Some(retry_after.unwrap_or_default()),
        }
    }

    /// Returns whether a person has to change something before an attempt can succeed.
    pub fn is_final(self) -> bool {
        !matches!(self, Self::External { .. })
    }
}

/// The result of a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobOutcome {
    /// The chart was pushed.
    Succeeded {
        /// Digest of its manifest.
        digest: String,
        /// Its `oci://` address.
        chart_url: String,
    },
    /// The attempt failed.
    Failed {
        /// The cause.
        fault: Fault,
        /// The cause in one sentence, for people.
        message: String,
    },
    /// The task changed while its chart was rendered. Nothing was pushed.
    Stale,
    /// The artifact did not allow a push. Nothing was pushed.
    PushDenied {
        /// When to try again; `None` means when binding or artifact change.
        retry_after: Option<Duration>,
    },
}

/// What the actor of a RenderTask keeps between reconciles.
#[derive(Clone, Debug, Default)]
pub struct TaskMemory {
    /// Whether a submission or job is running.
    pub submitted: bool,
    /// Whether a slot is reserved for the next job.
    pub has_slot: bool,
    /// Time of the last submission.
    pub asked_at: Option<Moment>,
    /// Result of the last job, until it is processed.
    pub outcome: Option<JobOutcome>,
    /// Result of the last job, until the status shows it.
    pub result: Option<JobOutcome>,
    /// No submission before this, because the pool was full.
    pub refused_until: Option<Moment>,
    /// Since when the task has been waiting for a slot.
    pub waiting_since: Option<Moment>,
    /// Consecutive outdated charts.
    pub stale: u32,
    /// Consecutive temporary failures.
    pub failures: u32,
    /// The earliest time of the next attempt.
    pub retry_at: Option<Moment>,
    /// The fingerprint of the last failed attempt: Registry, ReferenceGrant and host.
    pub failed_with: Option<String>,
    /// The fingerprint, and the state of binding and artifact, at the last submission.
    pub submitted_with: Option<(String, String)>,
    /// The number of attempts that the status must show before the next one starts.
    pub counted: Option<i32>,
    /// Whether a person has requested to render an existing chart again, and the status shows the request.
    pub again: bool,
    /// While the task waits for a change of binding or artifact: their state, and the end of the wait.
    pub denied: Option<(String, Moment)>,
    /// The digest that the last job pushed, and when. The watch may not show it yet.
    pub pushed: Option<(String, Moment)>,
    /// Since when the task has had neither an owner reference nor a Target.
    pub lost_since: Option<Moment>,
}

impl TaskMemory {
    /// Returns whether an empty memory would lead to the same steps from `now` on.
    pub fn is_dispensable(&self, task: &CachedRenderTask, now: Moment) -> bool {
        let is_resolved = is_true(task, reason::JOB_SUCCEEDED) || is_true(task, reason::JOB_FAILED);
        let is_attempt_ahead = self.submitted
            || self.outcome.is_some()
            || self.result.is_some()
            || self.again
            || self.denied.is_some()
            || self.retry_at.is_some()
            || self.refused_until.is_some_and(|until| now < until)
            || self.waiting_since.is_some()
            || self.lost_since.is_some();
        let is_watch_behind = self.pushed.as_ref().is_some_and(|(_, at)| now < *at + WATCH_LAG);
        is_resolved && !is_attempt_ahead && !is_watch_behind && self.failures == 0 && self.stale == 0
    }
}

/// The state around a task.
#[derive(Clone, Copy, Debug)]
pub struct TaskView<'a> {
    /// The RenderArtifact for the task's coordinates.
    pub artifact: Option<&'a CachedRenderArtifact>,
    /// Whether the task may push: its Target uses the artifact, or no Target owns the task.
    pub bound: bool,
    /// Whether this process saw the task being created. Then no earlier attempt can have crashed a process.
    pub seen_created: bool,
    /// Registry, ReferenceGrant and host as text. The text changes with any of them.
    pub fingerprint: &'a str,
    /// How long a task that [`is_lost`] waits for its Target; `None` if this task is not lost.
    pub lost_grace: Option<Duration>,
}

/// A step of the actor of a RenderTask.
#[derive(Clone, Debug, PartialEq)]
pub enum TaskStep {
    /// Write the status, then record the event.
    WriteStatus(RenderTaskStatus, Option<NewEvent>),
    /// Reserve a slot, before the attempt is counted.
    Reserve,
    /// Submit a job.
    Submit,
    /// Read the Target that the task names, and delete the task if there is none.
    CheckOwner,
    /// Wait until then, or until something changes.
    Wait(Option<Moment>),
}

/// Decides the next step. `jitter` is in 0..1.
pub fn next(
    task: &CachedRenderTask,
    view: &TaskView<'_>,
    memory: &mut TaskMemory,
    now: Moment,
    wall: Timestamp,
    jitter: f64,
) -> TaskStep {
    if task.meta.terminating {
        return TaskStep::Wait(None);
    }
    if let Some(outcome) = memory.outcome.take() {
        handle_result(view, memory, outcome, now, jitter);
    }
    // The result is kept until the status shows it, because the write may fail.
    if let Some(step) = memory.result.as_ref().and_then(|result| write_result(task, result, wall)) {
        return step;
    }
    memory.result = None;
    if memory.submitted {
        return out(task, view, memory, now, wall);
    }
    if !view.bound {
        // A new binding is a change, which ends the wait.
        memory.denied = None;
    }
    if let Some(grace) = view.lost_grace {
        let until = *memory.lost_since.get_or_insert(now) + grace;
        return if now < until { TaskStep::Wait(Some(until)) } else { TaskStep::CheckOwner };
    }
    memory.lost_since = None;
    if !wants_attempt(task, view, memory) {
        // No result follows that would replace the condition of a task that was unreadable for a while.
        let status = task.status.get();
        let was_unreadable =
            status.conditions.iter().any(|condition| condition.reason == summary::UNREADABLE);
        return was_unreadable
            .then(|| write(task, status, None, wall))
            .flatten()
            .unwrap_or(TaskStep::Wait(None));
    }
    if let Some(until) = watch_lags(task, memory, now) {
        return TaskStep::Wait(Some(until));
    }
    if let Some(wait) = not_yet(task, view, memory, now) {
        return wait;
    }
    if let Some(step) = before_attempt(task, view, memory, wall) {
        return step;
    }
    memory.waiting_since.get_or_insert(now);
    match memory.refused_until {
        Some(until) if now < until => waiting(task, memory, now, wall),
        _ => {
            memory.asked_at = Some(now);
            memory.submitted_with = Some((view.fingerprint.to_owned(), denied_mark(view)));
            submission(task, view, memory)
        }
    }
}

/// Returns the step that asks the pool for a slot or a job.
fn submission(task: &CachedRenderTask, view: &TaskView<'_>, memory: &mut TaskMemory) -> TaskStep {
    memory.has_slot = false;
    if is_uncounted(task, view, memory) { TaskStep::Reserve } else { TaskStep::Submit }
}

/// Returns whether the next attempt must be counted: an earlier one may have crashed the process.
fn is_uncounted(task: &CachedRenderTask, view: &TaskView<'_>, memory: &TaskMemory) -> bool {
    let is_resolved = is_true(task, reason::JOB_FAILED) || is_true(task, reason::JOB_SUCCEEDED);
    let is_counted = memory.counted.is_some_and(|wanted| attempts(task) >= wanted);
    !is_resolved && !requested(task) && !view.seen_created && !is_counted
}

/// Returns whether another attempt is needed.
fn wants_attempt(task: &CachedRenderTask, view: &TaskView<'_>, memory: &TaskMemory) -> bool {
    if !view.bound {
        return false;
    }
    if requested(task) || memory.again {
        return true;
    }
    if is_true(task, reason::JOB_SUCCEEDED) {
        let Some(digest) = task.status.get().digest else { return true };
        return match view.artifact {
            Some(artifact) => artifact.status.get().digest != Some(digest),
            None => task.controller.as_ref().is_some_and(|owner| *owner.kind == *"Target"),
        };
    }
    // The other chart may have been deleted.
    !has_failed_finally(&task.status.get()) || is_tag_taken(task)
}

fn is_tag_taken(task: &CachedRenderTask) -> bool {
    let status = task.status.get();
    failure(&status.conditions).is_some_and(|failed| failed.reason == reason::TAG_TAKEN)
}

/// Returns the end of the time in which a new digest counts although the watch does not show it in the artifact's
/// status.
fn watch_lags(task: &CachedRenderTask, memory: &TaskMemory, now: Moment) -> Option<Moment> {
    let (digest, at) = memory.pushed.as_ref()?;
    let until = *at + WATCH_LAG;
    let done = is_true(task, reason::JOB_SUCCEEDED) && task.status.get().digest.as_ref() == Some(digest);
    (done && !requested(task) && !memory.again && now < until).then_some(until)
}

/// Returns whether a person has requested another attempt.
fn requested(task: &CachedRenderTask) -> bool {
    task.render_request.as_deref() != task.status.get().observed_render_request.as_deref()
        && task.render_request.is_some()
}

/// Returns the remaining wait after a failure. It ends early if its cause changes or a person requests an attempt.
fn not_yet(
    task: &CachedRenderTask,
    view: &TaskView<'_>,
    memory: &mut TaskMemory,
    now: Moment,
) -> Option<TaskStep> {
    if requested(task) {
        memory.denied = None;
        memory.retry_at = None;
        return None;
    }
    if let Some((mark, until)) = &memory.denied {
        if now < *until && *mark == denied_mark(view) {
            return Some(TaskStep::Wait(Some(*until)));
        }
        memory.denied = None;
    }
    let retry_at = memory.retry_at?;
    if now >= retry_at || memory.failed_with.as_deref() != Some(view.fingerprint) {
        memory.retry_at = None;
        return None;
    }
    Some(TaskStep::Wait(Some(retry_at)))
}

/// Returns the status that must be written before an attempt starts.
fn before_attempt(
    task: &CachedRenderTask,
    view: &TaskView<'_>,
    memory: &mut TaskMemory,
    wall: Timestamp,
) -> Option<TaskStep> {
    let failed = is_true(task, reason::JOB_FAILED);
    let requested = requested(task);
    let unresolved = !failed && !is_true(task, reason::JOB_SUCCEEDED);
    if is_uncounted(task, view, memory) {
        if attempts(task) >= MAX_ATTEMPTS {
            let message = format!(
                "{MAX_ATTEMPTS} attempts ended without a result, perhaps with the process; change the input, or set \
                 the annotation {} to a new value to try again",
                solar_api::names::RENDER_REQUEST_ANNOTATION
            );
            return failed_status(task, wall, &message, Fault::Input);
        }
        // An attempt that waits for a slot cannot crash the process.
        if !memory.has_slot {
            return None;
        }
        let mut status = task.status.get();
        status.attempts = Some(attempts(task) + 1);
        memory.counted = status.attempts;
        return write(task, status, None, wall);
    }
    // While the tag is taken, attempts do not change the status.
    if !requested && (!failed || is_tag_taken(task)) {
        return None;
    }
    let mut status = task.status.get();
    status.attempts = None;
    status.observed_render_request = task.render_request.as_deref().map(Into::into);
    if let Some(before) = condition::find(&status.conditions, reason::JOB_FAILED).filter(|_| failed) {
        // The last error stays readable until there is a new result.
        let message = before.message.clone();
        set(&mut status, task, reason::JOB_FAILED, false, reason::RETRYING, &message, wall);
    }
    memory.counted = Some(0);
    memory.again = requested && !unresolved && !failed;
    write(task, status, None, wall)
}

/// Processes the result of a job.
fn handle_result(
    view: &TaskView<'_>,
    memory: &mut TaskMemory,
    outcome: JobOutcome,
    now: Moment,
    jitter: f64,
) {
    memory.waiting_since = None;
    // Changes since the submission may not have reached the job, so the older state counts. One attempt too many does
    // no harm.
    let (fingerprint, mark) =
        memory.submitted_with.take().unwrap_or_else(|| (view.fingerprint.to_owned(), denied_mark(view)));
    if outcome != JobOutcome::Stale {
        memory.stale = 0;
    }
    match &outcome {
        JobOutcome::Stale => {
            if let Some(earlier) = memory.stale.checked_sub(1) {
                memory.refused_until = Some(now + backoff::delay(earlier, STALE_BASE, STALE_CAP, jitter));
            }
            memory.stale = memory.stale.saturating_add(1);
        }
        JobOutcome::PushDenied { retry_after: Some(after) } => memory.refused_until = Some(now + *after),
        JobOutcome::PushDenied { retry_after: None } => memory.denied = Some((mark, now + DENIED_RECHECK)),
        JobOutcome::Succeeded { digest, .. } => {
            memory.again = false;
            memory.failures = 0;
            memory.retry_at = None;
            memory.pushed = Some((digest.clone(), now));
            memory.result = Some(outcome);
        }
        JobOutcome::Failed { fault, .. } => {
            memory.again = false;
            let backoff = backoff::delay(memory.failures, RETRY_BASE, RETRY_CAP, jitter);
            memory.retry_at = fault.retry_after().map(|shortest| now + backoff.max(shortest));
            memory.failed_with = memory.retry_at.map(|_| fingerprint);
            memory.failures = memory.retry_at.map_or(0, |_| memory.failures.saturating_add(1));
            memory.result = Some(outcome);
        }
    }
}

/// Returns the status for a result, unless the stored one already shows it.
fn write_result(task: &CachedRenderTask, result: &JobOutcome, wall: Timestamp) -> Option<TaskStep> {
    match result {
        JobOutcome::Succeeded { digest, chart_url } => succeeded_status(task, wall, digest, chart_url),
        JobOutcome::Failed { message, fault } => failed_status(task, wall, message, *fault),
        JobOutcome::Stale | JobOutcome::PushDenied { .. } => None,
    }
}

fn succeeded_status(
    task: &CachedRenderTask,
    wall: Timestamp,
    digest: &str,
    chart_url: &str,
) -> Option<TaskStep> {
    let mut status = task.status.get();
    let has_recovered = failure(&status.conditions).is_some();
    status.conditions.retain(|condition| condition.type_ != reason::JOB_FAILED);
    let message = format!("{chart_url} has digest {digest}");
    set(&mut status, task, reason::JOB_SUCCEEDED, true, reason::JOB_SUCCEEDED, &message, wall);
    status.attempts = None;
    status.digest = Some(digest.to_owned());
    status.chart_url = Some(chart_url.to_owned());
    // Thousands of tasks may succeed at once. The event is only of use to people who have seen a failure.
    let event = has_recovered.then_some(NewEvent { warning: false, reason: "JobSucceeded", note: message });
    write(task, status, event, wall)
}

fn failed_status(task: &CachedRenderTask, wall: Timestamp, message: &str, fault: Fault) -> Option<TaskStep> {
    let mut status = task.status.get();
    status.conditions.retain(|condition| condition.type_ != reason::JOB_SUCCEEDED);
    status.digest = None;
    status.chart_url = None;
    status.attempts = fault.is_final().then_some(MAX_ATTEMPTS);
    set(&mut status, task, reason::JOB_FAILED, true, fault.reason(), message, wall);
    let event = NewEvent { warning: true, reason: JOB_FAILED_EVENT, note: message.to_owned() };
    write(task, status, Some(event), wall)
}

/// Returns the step that writes `status` with the summary of its conditions, unless the stored one is equal.
fn write(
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
    // Older definitions do not have this field.
    let stored = RenderTaskStatus { observed_generation: status.observed_generation, ..task.status.get() };
    (status != stored).then_some(TaskStep::WriteStatus(status, event))
}

/// Returns whether the last attempt failed, and no other follows until a user changes something.
pub fn has_failed_finally(status: &RenderTaskStatus) -> bool {
    condition::is_true(&status.conditions, reason::JOB_FAILED)
        && status.attempts.is_some_and(|attempts| attempts >= MAX_ATTEMPTS)
}

/// The step while a submission is running. It is repeated if there was no answer for long.
fn out(
    task: &CachedRenderTask,
    view: &TaskView<'_>,
    memory: &mut TaskMemory,
    now: Moment,
    wall: Timestamp,
) -> TaskStep {
    let again = *memory.asked_at.get_or_insert(now) + ASK_AGAIN;
    if now >= again {
        memory.asked_at = Some(now);
        return submission(task, view, memory);
    }
    match waiting(task, memory, now, wall) {
        TaskStep::Wait(until) => TaskStep::Wait(Some(until.map_or(again, |until| until.min(again)))),
        step => step,
    }
}

/// The step while a job runs or waits for a slot. After a while the status shows it.
fn waiting(task: &CachedRenderTask, memory: &TaskMemory, now: Moment, wall: Timestamp) -> TaskStep {
    let Some(since) = memory.waiting_since else { return TaskStep::Wait(memory.retry_at) };
    let refused = memory.refused_until.filter(|until| now < *until);
    let announced =
        task.status.get().conditions.iter().any(|condition| condition.type_ == reason::JOB_SCHEDULED);
    if announced || !memory.submitted && refused.is_none() {
        return TaskStep::Wait(refused);
    }
    if now < since + SCHEDULED_AFTER {
        let deadline = since + SCHEDULED_AFTER;
        return TaskStep::Wait(Some(refused.map_or(deadline, |until| until.min(deadline))));
    }
    let mut status = task.status.get();
    let message = match refused {
        Some(_) => "waits to be rendered and pushed",
        None => "is being rendered and pushed, or waits for a chart of the same content",
    };
    set(&mut status, task, reason::JOB_SCHEDULED, true, reason::JOB_SCHEDULED, message, wall);
    write(task, status, None, wall).unwrap_or(TaskStep::Wait(refused))
}

/// Returns the condition `JobFailed` of a task that has not succeeded since. It remains while another attempt runs.
pub fn failure(conditions: &[Condition]) -> Option<&Condition> {
    let failed = condition::find(conditions, reason::JOB_FAILED)?;
    (failed.status == Status::True.as_str() || failed.reason == reason::RETRYING).then_some(failed)
}

fn denied_mark(view: &TaskView<'_>) -> String {
    match view.artifact {
        None => format!("{}", view.bound),
        Some(artifact) => format!(
            "{} {} {} {:?}",
            view.bound,
            artifact.meta.uid,
            artifact.meta.terminating,
            artifact.status.get().digest
        ),
    }
}

fn attempts(task: &CachedRenderTask) -> i32 {
    // A negative number would allow more attempts than intended.
    task.status.get().attempts.unwrap_or_default().max(0)
}

fn is_true(task: &CachedRenderTask, type_: &str) -> bool {
    task.status
        .get()
        .conditions
        .iter()
        .any(|condition| condition.type_ == type_ && condition.status == "True")
}

/// Sets a condition. Sorts the conditions, because the status column shows the first one that is True.
fn set(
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

/// Returns whether `task` has no owner reference, and the Target that its spec names does not exist. While a backup is
/// being restored, the Target may follow.
pub fn is_lost(cache: &Cache, task: &CachedRenderTask) -> bool {
    task.controller.is_none() && task.owner_kind.is_target() && cache.targets.get(&task.owner).is_none()
}

/// Returns whether a Target controls `task` by its owner reference.
pub fn is_owned_by_target(task: &CachedRenderTask) -> bool {
    task.controller.as_ref().is_some_and(|owner| *owner.kind == *<Target as kube::Resource>::kind(&()))
}
