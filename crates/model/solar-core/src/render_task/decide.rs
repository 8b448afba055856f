//! The next step of a RenderTask: a job, a status, or nothing.

use std::time::Duration;

use jiff::Timestamp;
use solar_api::conditions::{render_task as reason, summary};
use solar_api::{RenderTaskStatus, RenderTaskType, Target};

use super::memory::{DIGEST_LAG, Pause, Submission, TaskMemory};
use super::status::{failure, has_failed_finally, is_true, set, write, write_result};
use crate::registry::SigningSecret;
use crate::render_artifact::{self, CachedRenderArtifact};
use crate::render_task::CachedRenderTask;
use crate::reporting::condition;
use crate::reporting::event::NewEvent;
use crate::store::cache::Cache;
use crate::targets::CachedTarget;
use crate::time::moment::Moment;

/// The value of `status.attempts` that marks a failure as final.
pub const MAX_ATTEMPTS: i32 = 3;
/// How long a task waits before its status shows that it is scheduled.
pub const SCHEDULED_AFTER: Duration = Duration::from_secs(2);
/// The same in a large rollout. Its tasks are slow because the servers are busy, and a write for each would slow them down further.
const SCHEDULED_AFTER_IF_BUSY: Duration = Duration::from_secs(25);

/// How long a submission may stay without an answer before it is repeated. The answer may be lost with a failed
/// reconcile. The pool ignores duplicates.
pub const RESUBMIT_DELAY: Duration = Duration::from_secs(30);

/// The state around a task.
#[derive(Clone, Copy, Debug)]
pub struct TaskView<'a> {
    /// The RenderArtifact for the task's coordinates.
    pub artifact: Option<&'a CachedRenderArtifact>,
    /// Whether the task may push: its Target uses the artifact, or no Target owns the task.
    pub bound: bool,
    /// Whether a large rollout is under way.
    pub is_busy: bool,
    /// Registry, ReferenceGrant and host as text. The text changes with any of them.
    pub fingerprint: &'a str,
    /// The Secret that has to sign the chart.
    pub signing: Option<&'a SigningSecret>,
    /// How long a task that [`is_lost`] waits for its Target; `None` if this task is not lost.
    pub lost_grace: Option<Duration>,
}

/// A step of the actor of a RenderTask.
#[derive(Clone, Debug, PartialEq)]
#[allow(clippy::large_enum_variant, reason = "a step is taken at once, and never stored")]
pub enum TaskStep {
    /// Write the status, then record the event.
    WriteStatus(RenderTaskStatus, Option<NewEvent>),
    /// Submit a job.
    Submit,
    /// Read the Target that the task names, and delete the task if there is none.
    CheckOwner,
    /// Wait until then, or until something changes.
    Wait(Option<Moment>),
}

/// Decides the next step.
pub fn next(
    task: &CachedRenderTask,
    view: &TaskView<'_>,
    memory: &mut TaskMemory,
    now: Moment,
    wall: Timestamp,
) -> TaskStep {
    if task.meta.terminating {
        return TaskStep::Wait(None);
    }
    // The result is kept until the status shows it, because the write may fail.
    if let Some(step) = memory.result.as_ref().and_then(|result| write_result(task, result, wall)) {
        return step;
    }
    memory.result = None;
    if let Submission::Sent(sent) = memory.submission {
        return out(task, view, memory, sent, now, wall);
    }
    if !view.bound {
        // A new binding is a change, which ends the wait.
        memory.pause.take_if(|pause| matches!(pause, Pause::Denied { .. }));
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
    if let Some(step) = before_attempt(task, memory, wall) {
        return step;
    }
    memory.waiting_since.get_or_insert(now);
    match memory.refused_until {
        Some(until) if now < until => waiting(task, view, memory, now, wall),
        _ => {
            memory.submission = Submission::None;
            memory.submitted_with = Some((view.fingerprint.to_owned(), denied_mark(view)));
            TaskStep::Submit
        }
    }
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
        let status = task.status.get();
        let Some(digest) = status.digest else { return true };
        if view.signing.is_some_and(|secret| status.signed_with.as_ref() != Some(&secret.version)) {
            return true;
        }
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
    let until = *at + DIGEST_LAG;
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
    let (until, is_unchanged) = match memory.pause.as_ref()? {
        Pause::Denied { mark, until } => (*until, *mark == denied_mark(view)),
        Pause::Failed { fingerprint, until } => (*until, fingerprint == view.fingerprint),
    };
    if now < until && is_unchanged && !requested(task) {
        return Some(TaskStep::Wait(Some(until)));
    }
    memory.pause = None;
    None
}

/// Returns the status that must be written before an attempt starts.
fn before_attempt(task: &CachedRenderTask, memory: &mut TaskMemory, wall: Timestamp) -> Option<TaskStep> {
    let failed = is_true(task, reason::JOB_FAILED);
    let requested = requested(task);
    let unresolved = !failed && !is_true(task, reason::JOB_SUCCEEDED);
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
    memory.again = requested && !unresolved && !failed;
    write(task, status, None, wall)
}

/// The step while a submission is running. It is repeated if there was no answer for long.
fn out(
    task: &CachedRenderTask,
    view: &TaskView<'_>,
    memory: &mut TaskMemory,
    sent: Moment,
    now: Moment,
    wall: Timestamp,
) -> TaskStep {
    let again = sent + RESUBMIT_DELAY;
    if now >= again {
        memory.submitted(now);
        return TaskStep::Submit;
    }
    match waiting(task, view, memory, now, wall) {
        TaskStep::Wait(until) => TaskStep::Wait(Some(until.map_or(again, |until| until.min(again)))),
        step => step,
    }
}

/// The step while a job runs or waits for a slot. After a while the status shows it.
fn waiting(
    task: &CachedRenderTask,
    view: &TaskView<'_>,
    memory: &TaskMemory,
    now: Moment,
    wall: Timestamp,
) -> TaskStep {
    let Some(since) = memory.waiting_since else { return TaskStep::Wait(None) };
    let refused = memory.refused_until.filter(|until| now < *until);
    let announced =
        task.status.get().conditions.iter().any(|condition| condition.type_ == reason::JOB_SCHEDULED);
    let is_throttled = memory.is_throttled && refused.is_some();
    if announced && !is_throttled || !memory.is_submitted() && refused.is_none() {
        return TaskStep::Wait(refused);
    }
    let deadline = since + if view.is_busy { SCHEDULED_AFTER_IF_BUSY } else { SCHEDULED_AFTER };
    if now < deadline {
        return TaskStep::Wait(Some(refused.map_or(deadline, |until| until.min(deadline))));
    }
    let mut status = task.status.get();
    let message = match refused {
        Some(_) if is_throttled => {
            format!("waits for {}, which has asked for a pause (429)", task.coordinates.base_url)
        }
        Some(_) => "waits to be rendered and pushed".to_owned(),
        None => "is being rendered and pushed, or waits for a chart of the same content".to_owned(),
    };
    set(&mut status, task, reason::JOB_SCHEDULED, true, reason::JOB_SCHEDULED, &message, wall);
    write(task, status, None, wall).unwrap_or(TaskStep::Wait(refused))
}

/// Returns the state of binding and artifact as text.
pub(super) fn denied_mark(view: &TaskView<'_>) -> String {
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

/// Returns whether `task` has no owner reference, and the Target that its spec names does not exist. While a backup is
/// being restored, the Target may follow.
pub fn is_lost(cache: &Cache, task: &CachedRenderTask) -> bool {
    task.controller.is_none() && task.owner_kind.is_target() && cache.targets.get(&task.owner).is_none()
}

/// Returns whether a Target controls `task` by its owner reference.
pub fn is_owned_by_target(task: &CachedRenderTask) -> bool {
    task.controller.as_ref().is_some_and(|owner| *owner.kind == *<Target as kube::Resource>::kind(&()))
}

/// Returns the Target that controls `task`.
pub fn owning_target<'a>(cache: &'a Cache, task: &CachedRenderTask) -> Option<&'a CachedTarget> {
    let owner = task.controller.as_ref().filter(|_| is_owned_by_target(task))?;
    cache
        .targets
        .get(&task.meta.name.sibling(&*owner.name))
        .map(AsRef::as_ref)
        .filter(|it| it.meta.uid == owner.uid)
}

/// Returns whether `task` must not push: its Target is replaced, or has planned it without the charts of another writer.
pub fn is_stopped(cache: &Cache, task: &CachedRenderTask) -> bool {
    owning_target(cache, task)
        .is_some_and(|target| task.precedes_renewal(target) || render_artifact::is_replaced(cache, target))
}

/// Returns the Secret that signs the chart of `task`. Only the bootstrap charts of Targets are signed.
pub fn signing_secret<'a>(cache: &'a Cache, task: &CachedRenderTask) -> Option<&'a SigningSecret> {
    let is_signed = task.type_ == RenderTaskType::Bootstrap && is_owned_by_target(task);
    cache.registries.get(task.registry.as_ref().filter(|_| is_signed)?)?.signing.as_ref()
}
