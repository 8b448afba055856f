//! The render pool limits how many jobs render and push at the same time.
//!
//! A full pool never blocks. Jobs with equal content wait for the first of them without using a slot. They reuse its
//! result, and so do later jobs as long as the pool keeps it. A free slot is reserved for a second for the next
//! submitter in the queue. [`Admissions`] decides who is next.

mod jobs;

use std::collections::{BTreeMap, VecDeque};
use std::num::NonZeroUsize;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use actix::fut::ActorFutureExt;
use actix::{Actor, AsyncContext, Context, Handler, WrapFuture};
use object_actors::{Died, guard};
use solar_core::render_task::{Admissions, Fault, JobOutcome};
use solar_core::store::actor::ActorKey;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::Instant;

pub use self::jobs::{JobState, Jobs};
use super::shared::app::App;
use super::shared::error::{Failed, consequence};
use crate::adapters::kept::{Kept, Shared};
use crate::messages::render_pool::{Admission, JobResult, PoolMessage, RenderJob, StopRendering};

/// Each submitter has only a few messages in flight, and tries again if the mailbox is full.
pub const MAILBOX: usize = 1 << 17;

/// How many rendered results the pool keeps. New Targets need the charts of all their Releases in turn.
const KEPT_RESULTS: NonZeroUsize = NonZeroUsize::new(256).unwrap();
/// The memory of these results, which is outside the memory budget.
const KEPT_BYTES: usize = 32 << 20;

const PART: &str = "the render pool";

struct RunningJob {
    job: Arc<dyn RenderJob>,
    abort: AbortHandle,
    /// Closes when the last [`SlotGuard`](crate::messages::render_pool::SlotGuard) of the job is dropped.
    slot: watch::Sender<()>,
    /// The submitter has withdrawn: the job was aborted, and its outcome is not reported.
    is_withdrawn: bool,
    /// The next job of the same submitter, which starts after this one has ended.
    next: Option<Arc<dyn RenderJob>>,
}

/// The pool. Its table of jobs is [`App::jobs`].
pub struct RenderPool {
    app: Arc<App>,
    admissions: Admissions,
    /// Running jobs by submitter.
    jobs: BTreeMap<ActorKey, RunningJob>,
    /// Jobs that wait for a running job of equal content, by content key.
    joined: BTreeMap<String, VecDeque<Arc<dyn RenderJob>>>,
    /// The last results by content key.
    rendered: Kept<String>,
    rng: fastrand::Rng,
    is_stopped: bool,
}

impl RenderPool {
    /// Creates an empty pool.
    pub fn new(app: Arc<App>) -> Self {
        Self {
            admissions: Admissions::new(app.options.max_concurrent_renders),
            rng: app.seeded_rng("render pool"),
            app,
            jobs: BTreeMap::new(),
            joined: BTreeMap::new(),
            rendered: Kept::new(KEPT_RESULTS, KEPT_BYTES),
            is_stopped: false,
        }
    }

    /// Returns the lists of running and waiting jobs.
    fn lists(&self) -> MutexGuard<'_, Jobs> {
        self.app.jobs()
    }

    fn guarded<T: Default>(
        &mut self,
        ctx: &mut Context<Self>,
        message: &str,
        handle: impl FnOnce(&mut Self, &mut Context<Self>) -> T,
    ) -> T {
        let app = self.app.clone();
        guard(&app.spawner, &PART, message, self, ctx, handle, |_, panic| {
            app.report_death(PART, format!("panicked: {panic}"));
        })
    }

    fn submit(&mut self, ctx: &mut Context<Self>, job: Arc<dyn RenderJob>) {
        let submitter = job.submitter().clone();
        tracing::debug!(%submitter, "a job is submitted");
        if self.is_stopped {
            return;
        }
        if let Some(running) = self.jobs.get_mut(&submitter) {
            if running.is_withdrawn {
                running.next = Some(job.clone());
            }
            return job.admission(Admission::Admitted);
        }
        if self.lists().waits_for.contains_key(&submitter) {
            return job.admission(Admission::Admitted);
        }
        if self.lists().leaders.contains_key(job.content_key()) {
            self.forget_refused(&submitter);
            self.lists().waits_for.insert(submitter.clone(), job.content_key().to_owned());
            self.joined.entry(job.content_key().to_owned()).or_default().push_back(job.clone());
            tracing::debug!(%submitter, "a job waits for one of equal content");
            metrics::counter!("solar_render_joins_total").increment(1);
            return job.admission(Admission::Admitted);
        }
        if self.admissions.take(&submitter, &job.origin(), self.app.now()) {
            self.lists().refused.remove(&submitter);
            job.admission(Admission::Admitted);
            self.start(ctx, job);
        } else {
            self.refuse(job);
        }
    }

    /// Lets the submitter of `job` wait for a slot.
    fn refuse(&mut self, job: Arc<dyn RenderJob>) {
        let submitter = job.submitter().clone();
        tracing::debug!(%submitter, "no slot is free for a job");
        metrics::counter!("solar_render_refusals_total").increment(1);
        let jitter = 1.0 + self.rng.f64() / 2.0;
        let retry_after = self.app.options.render_requeue_delay.mul_f64(jitter);
        job.admission(Admission::Full { retry_after });
        self.lists().refused.insert(submitter, job);
    }

    fn forget_refused(&mut self, submitter: &ActorKey) {
        self.admissions.forget(submitter);
        self.lists().refused.remove(submitter);
    }

    fn start(&mut self, ctx: &mut Context<Self>, job: Arc<dyn RenderJob>) {
        let submitter = job.submitter().clone();
        let rendered = self.rendered.get(job.content_key());
        let (slot, slot_guard) = watch::channel(());
        let running = job.clone().run(rendered, slot_guard);
        let timeout = self.app.options.render_timeout;
        let label = format!("job of {submitter}");
        let task = self.app.spawner.spawn(&label, tokio::time::timeout(timeout, running));
        let abort = task.abort_handle();
        self.lists().leaders.entry(job.content_key().to_owned()).or_insert_with(|| submitter.clone());
        metrics::gauge!("solar_render_slots_in_use").increment(1.0);
        let ended_submitter = submitter.clone();
        ctx.spawn(task.into_actor(self).map(move |ended, pool, ctx| {
            let (outcome, rendered) = outcome_of(ended, timeout);
            pool.guarded(ctx, "the end of a job", |pool, ctx| {
                pool.ended(ctx, &ended_submitter, outcome, rendered);
            });
        }));
        tracing::debug!(%submitter, "a job has started");
        self.lists().running.insert(submitter.clone(), (job.clone(), Instant::now()));
        self.jobs.insert(submitter, RunningJob { job, abort, slot, is_withdrawn: false, next: None });
    }

    fn ended(
        &mut self,
        ctx: &mut Context<Self>,
        submitter: &ActorKey,
        outcome: JobOutcome,
        rendered: Option<(Shared, usize)>,
    ) {
        let Some(RunningJob { job, slot, is_withdrawn, next, .. }) = self.jobs.remove(submitter) else {
            return;
        };
        self.lists().running.remove(submitter);
        let result = label(&outcome);
        tracing::debug!(%submitter, result, "a job has ended");
        if !is_withdrawn {
            metrics::counter!("solar_renders_total", "kind" => submitter.kind.0, "result" => result)
                .increment(1);
        }
        job.ended((!is_withdrawn).then_some(outcome));
        if slot.is_closed() {
            self.freed();
        } else {
            tracing::warn!(%submitter, "a render continues although its job has ended; it keeps its slot");
            let closed = async move { slot.closed().await };
            ctx.spawn(closed.into_actor(self).map(|(), pool, ctx| {
                pool.guarded(ctx, "the end of a render without a job", |pool, _| pool.freed());
            }));
        }
        if let Some((rendered, size)) = rendered {
            self.rendered.put(job.content_key().to_owned(), rendered, size);
        }
        self.start_joined(ctx, job.content_key(), submitter);
        if let Some(next) = next {
            self.submit(ctx, next);
        }
    }

    /// Notifies the next submitter in the queue that a slot is free.
    fn freed(&mut self) {
        metrics::gauge!("solar_render_slots_in_use").decrement(1.0);
        let waiting = self.admissions.give_back(self.app.now());
        if let Some(job) = waiting.and_then(|waiting| self.lists().refused.remove(&waiting)) {
            job.admission(Admission::SlotFree);
        }
    }

    /// Starts the jobs that waited for this one, as many as there are free slots. The others wait for the first of them.
    fn start_joined(&mut self, ctx: &mut Context<Self>, content: &str, submitter: &ActorKey) {
        if self.lists().leaders.get(content) == Some(submitter) {
            self.lists().leaders.remove(content);
        }
        let Some(mut waiting) = self.joined.remove(content) else { return };
        let now = self.app.now();
        while let Some(next) = waiting.front().filter(|_| !self.is_stopped) {
            if !self.admissions.take(next.submitter(), &next.origin(), now) {
                break;
            }
            if let Some(next) = waiting.pop_front() {
                self.lists().waits_for.remove(next.submitter());
                self.start(ctx, next);
            }
        }
        if waiting.is_empty() {
            return;
        }
        if self.lists().leaders.contains_key(content) {
            self.joined.insert(content.to_owned(), waiting);
        } else {
            // There is neither a slot nor a running job to wait for: each submits again when notified.
            for job in waiting {
                self.lists().waits_for.remove(job.submitter());
                job.ended(Some(JobOutcome::Stale));
            }
        }
    }

    fn withdraw(&mut self, submitter: &ActorKey) {
        tracing::debug!(%submitter, "a job is withdrawn");
        self.forget_refused(submitter);
        let joined = self.lists().waits_for.remove(submitter);
        if let Some(content) = joined
            && let Some(waiting) = self.joined.get_mut(&content)
        {
            waiting.retain(|job| job.submitter() != submitter);
            if waiting.is_empty() {
                self.joined.remove(&content);
            }
        }
        if let Some(running) = self.jobs.get_mut(submitter)
            // Otherwise the job continues for the others, and notices by itself that its submitter is gone.
            && !self.joined.contains_key(running.job.content_key())
        {
            // Its slot becomes free once everything that it holds is dropped.
            running.is_withdrawn = true;
            running.next = None;
            running.abort.abort();
        }
    }
}

fn outcome_of(
    ended: Result<Result<JobResult, tokio::time::error::Elapsed>, Died>,
    timeout: Duration,
) -> JobResult {
    let message = match ended {
        Ok(Ok(ended)) => return ended,
        Ok(Err(_)) => format!("the job did not end within {} s", timeout.as_secs()),
        Err(died) => format!("the job {died}"),
    };
    (JobOutcome::Failed { fault: Fault::External { retry_after: None }, message }, None)
}

/// Returns the result of a job for metrics and logs. The message of a failure may quote files of a package.
fn label(outcome: &JobOutcome) -> &'static str {
    match outcome {
        JobOutcome::Succeeded { .. } => "success",
        JobOutcome::Failed { fault, .. } => consequence(Failed::Job(fault)).label,
        JobOutcome::Stale => "stale",
        JobOutcome::PushDenied { .. } => "held",
    }
}

impl Drop for RenderPool {
    /// Jobs refer to the application, which must not refer to them forever.
    fn drop(&mut self) {
        let jobs = std::mem::take(&mut *self.lists());
        drop(jobs);
    }
}

impl Actor for RenderPool {
    type Context = Context<Self>;
}

impl Handler<PoolMessage> for RenderPool {
    type Result = ();

    fn handle(&mut self, message: PoolMessage, ctx: &mut Context<Self>) {
        match message {
            PoolMessage::Submit(job) => self.guarded(ctx, "a submission", |pool, ctx| pool.submit(ctx, job)),
            PoolMessage::Withdraw(submitter) => {
                self.guarded(ctx, "a withdrawal", |pool, _| pool.withdraw(&submitter));
            }
        }
    }
}

impl Handler<StopRendering> for RenderPool {
    type Result = usize;

    fn handle(&mut self, _: StopRendering, ctx: &mut Context<Self>) -> usize {
        self.guarded(ctx, "the end", |pool, _| {
            pool.is_stopped = true;
            pool.jobs.len()
        })
    }
}
