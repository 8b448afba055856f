//! What the actor of a RenderTask keeps between reconciles, and the events that change it.

use std::time::Duration;

use solar_api::conditions::render_task as reason;

use super::decide::denied_mark;
use super::status::is_true;
use super::{CachedRenderTask, JobOutcome, TaskView};
use crate::time::moment::Moment;
use crate::time::retry;

/// How long a pushed digest counts although the watch does not show it in the status of the artifact.
pub(super) const DIGEST_LAG: Duration = Duration::from_secs(5);
/// How long a task waits for a change of its binding or artifact before it asks again. The change may have happened
/// before the answer.
const DENIED_RECHECK: Duration = Duration::from_secs(30);

/// What the render pool has of a task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Submission {
    /// Nothing. The task submits a job when it needs an attempt.
    #[default]
    None,
    /// A job, last sent at this time. An answer or the end of the job follows.
    Sent(Moment),
}

/// Why a task does not begin its next attempt. It begins at `until`, or as soon as the remembered state changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Pause {
    /// The artifact did not allow a push. `mark` is the state of binding and artifact.
    Denied { mark: String, until: Moment },
    /// The attempt failed. `fingerprint` is that of Registry, ReferenceGrant and host.
    Failed { fingerprint: String, until: Moment },
}

/// What the actor of a RenderTask keeps between reconciles.
#[derive(Clone, Debug, Default)]
pub struct TaskMemory {
    pub(super) submission: Submission,
    /// The fingerprint, and the state of binding and artifact, at the last submission.
    pub(super) submitted_with: Option<(String, String)>,
    /// No submission before this, because the pool or the artifact was busy.
    pub(super) refused_until: Option<Moment>,
    /// Whether the last job ended because the registry's host pauses.
    pub(super) is_throttled: bool,
    /// Since when the task has been waiting for a slot.
    pub(super) waiting_since: Option<Moment>,
    /// The result of the last job, until the status shows it.
    pub(super) result: Option<JobOutcome>,
    pub(super) pause: Option<Pause>,
    /// Consecutive outdated charts.
    stale: u32,
    /// Consecutive temporary failures.
    failures: u32,
    /// Whether a person has requested to render an existing chart again, and the status shows the request.
    pub(super) again: bool,
    /// The digest that the last job pushed, and when. The watch may not show it yet.
    pub(super) pushed: Option<(String, Moment)>,
    /// Since when the task has had neither an owner reference nor a Target.
    pub(super) lost_since: Option<Moment>,
}

impl TaskMemory {
    /// Notes that the pool was sent a job.
    pub fn submitted(&mut self, now: Moment) {
        self.submission = Submission::Sent(now);
    }

    /// Notes that a submission did not reach the pool.
    pub fn not_delivered(&mut self, now: Moment) {
        self.refused_until = Some(now + retry::POOL_MAILBOX_FULL);
    }

    /// Notes that the pool has started the job.
    pub fn admitted(&mut self) {
        self.refused_until = None;
    }

    /// Notes that the pool is full, and should be asked again at `until`.
    pub fn refused(&mut self, until: Moment) {
        self.answered();
        self.refused_until = Some(until);
    }

    /// Notes that the pool has nothing of the task any more: it keeps a slot for the next job, or was told to drop the task.
    pub fn left_pool(&mut self) {
        self.answered();
        self.refused_until = None;
    }

    /// Notes that the pool no longer has a submission of this task.
    pub fn answered(&mut self) {
        if self.is_submitted() {
            self.submission = Submission::None;
        }
    }

    /// Notes the end of the task's job. `jitter` is in 0..1.
    pub fn job_ended(&mut self, view: &TaskView<'_>, outcome: JobOutcome, now: Moment, jitter: f64) {
        self.answered();
        self.waiting_since = None;
        self.is_throttled = false;
        // Changes since the submission may not have reached the job, so the older state counts. One attempt too many
        // does no harm.
        let (fingerprint, mark) =
            self.submitted_with.take().unwrap_or_else(|| (view.fingerprint.to_owned(), denied_mark(view)));
        let stale = std::mem::take(&mut self.stale);
        match &outcome {
            JobOutcome::Stale => {
                if let Some(earlier) = stale.checked_sub(1) {
                    self.refused_until = Some(now + retry::OUTDATED_CHART.delay(earlier, jitter));
                }
                self.stale = stale.saturating_add(1);
            }
            JobOutcome::PushDenied { retry_after: Some(after) } => self.refused_until = Some(now + *after),
            JobOutcome::PushDenied { retry_after: None } => {
                self.pause = Some(Pause::Denied { mark, until: now + DENIED_RECHECK });
            }
            JobOutcome::Succeeded { digest, .. } => {
                (self.again, self.failures, self.pause) = (false, 0, None);
                self.pushed = Some((digest.clone(), now));
                self.result = Some(outcome);
            }
            JobOutcome::Failed { fault, .. } => {
                let backoff = retry::JOB.delay(self.failures, jitter);
                let until = fault.retry_after().map(|shortest| now + backoff.max(shortest));
                self.again = false;
                self.failures = until.map_or(0, |_| self.failures.saturating_add(1));
                self.pause = until.map(|until| Pause::Failed { fingerprint, until });
                self.result = Some(outcome);
            }
        }
    }

    /// Notes that the job that has just ended was put off because the registry's host pauses.
    pub fn throttled(&mut self) {
        self.is_throttled = true;
    }

    /// Returns whether the pool has a submission of this task.
    pub fn is_submitted(&self) -> bool {
        matches!(self.submission, Submission::Sent(_))
    }

    /// Returns whether the pool has a submission of this task, or has the task in its queue.
    pub fn is_known_to_pool(&self) -> bool {
        self.is_submitted() || self.was_refused()
    }

    /// Returns whether the task has had to wait for the pool or the artifact.
    pub fn was_refused(&self) -> bool {
        self.refused_until.is_some()
    }

    /// Returns whether the next job has to push although the chart exists.
    pub fn is_forced(&self) -> bool {
        self.again
    }

    /// Returns whether an empty memory would lead to the same steps from `now` on.
    pub fn is_dispensable(&self, task: &CachedRenderTask, now: Moment) -> bool {
        let is_resolved = is_true(task, reason::JOB_SUCCEEDED) || is_true(task, reason::JOB_FAILED);
        let is_attempt_ahead = self.is_submitted()
            || self.result.is_some()
            || self.again
            || self.pause.is_some()
            || self.refused_until.is_some_and(|until| now < until)
            || self.waiting_since.is_some()
            || self.lost_since.is_some();
        let is_watch_behind = self.pushed.as_ref().is_some_and(|(_, at)| now < *at + DIGEST_LAG);
        is_resolved && !is_attempt_ahead && !is_watch_behind && self.failures == 0 && self.stale == 0
    }
}
