//! Messages to the render pool, which runs jobs of any kind.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use actix::Message;
use solar_core::render_task::{JobOutcome, Origin};
use solar_core::store::actor::ActorKey;
use tokio::time::Instant;

use crate::adapters::kept::Shared;

/// Something that is rendered and pushed, such as the chart of a RenderTask.
pub trait RenderJob: Send + Sync + 'static {
    /// Returns the actor that submits the job. It has one job at a time.
    fn submitter(&self) -> &ActorKey;

    /// Returns what the job is for. Causes and owners take turns at the render slots.
    fn origin(&self) -> Origin;

    /// Returns a key that is equal only for jobs with the same content and destination. Such jobs are rendered once.
    fn content_key(&self) -> &str;

    /// Renders and pushes. `rendered` is the result of an earlier job with the same content key.
    ///
    /// CPU work that cannot be aborted keeps a clone of `slot_guard` until it ends, and with it the render slot.
    fn run(self: Arc<Self>, rendered: Option<Shared>, slot_guard: SlotGuard) -> RunningJob;

    /// Returns what the running job is doing, for the debug pages.
    fn doing(&self) -> Option<JobStep> {
        None
    }

    /// Tells the submitter whether the job was admitted.
    fn admission(&self, admission: Admission);

    /// Called after the job has ended or was aborted, and everything that it held was dropped. Sends the outcome to the
    /// submitter. `outcome` is `None` if the submitter has withdrawn the job.
    fn ended(&self, outcome: Option<JobOutcome>);
}

/// What a running job is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JobStep {
    /// The step, as in "the job ...".
    pub what: &'static str,
    /// Whether it waits for the registry.
    pub at_registry: bool,
    /// When the step began.
    pub since: Instant,
}

/// Occupies a render slot. The slot is free once the job has ended and all its guards are dropped.
pub type SlotGuard = tokio::sync::watch::Receiver<()>;

/// A job's future. It returns the outcome, and the rendered result with its size if later jobs may need that.
pub type RunningJob = Pin<Box<dyn Future<Output = JobResult> + Send>>;

/// What a [`RunningJob`] returns.
pub type JobResult = (JobOutcome, Option<(Shared, usize)>);

/// A message from a submitter.
#[derive(Clone, Message)]
#[rtype(result = "()")]
pub enum PoolMessage {
    /// Runs this job. [`RenderJob::admission`] reports immediately whether it was admitted, and [`RenderJob::ended`]
    /// when an admitted job has ended.
    Submit(Arc<dyn RenderJob>),
    /// Withdraws the submitter's job. The job is aborted unless others share it.
    Withdraw(ActorKey),
}

/// Whether a job was admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// The job runs, or waits for a job of equal content.
    Admitted,
    /// A slot is free and reserved for a second: submit again.
    SlotFree,
    /// Every slot is taken.
    Full {
        /// When to submit again, unless [`Self::SlotFree`] arrives earlier.
        retry_after: Duration,
    },
}

/// Stops admitting jobs. Returns how many are still running.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "usize")]
pub struct StopRendering;
