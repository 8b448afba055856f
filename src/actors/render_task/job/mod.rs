//! A render job: turns the spec of one RenderTask into a chart in the registry.
//!
//! The steps: render, request a ticket from the artifact's actor, read the task again, check who is in charge, check the
//! tag, sign and push if needed, report to the artifact's actor. The job occupies a render slot, but does not block a
//! reconcile. Its ticket is returned however the job ends.

mod push;
mod second_writer;
mod sign;

use std::sync::{Arc, Mutex, PoisonError};

use kube::api::ObjectMeta;
use object_actors::Undelivered;
use oci_registry::Artifact;
use solar_api::names::RENDER_REQUEST_ANNOTATION;
use solar_api::{RenderTask, RenderTaskType};
use solar_core::charts::content;
use solar_core::naming::object::{ObjectName, Revision};
use solar_core::render_artifact::RENDER_ARTIFACT;
use solar_core::render_task::{
    CachedRenderTask, JobOutcome, Origin, RENDER_TASK, TaskMemory, is_owned_by_target,
};
use solar_core::reporting::event::NewEvent;
use solar_core::store::actor::ActorKey;
use solar_core::targets::TARGET;
use solar_render::RenderedChart;
use tokio::time::Instant;
use tracing::field::Empty;
use tracing::{Instrument as _, Span};

use self::push::Push;
use crate::actors::shared::app::App;
use crate::actors::shared::error::JobEnd;
use crate::actors::shared::input::Work;
use crate::adapters::kept::Shared;
use crate::adapters::kubernetes::{ApiError, Problem, Regarding, persistently};
use crate::adapters::memory::{Need, Reservation};
use crate::adapters::traces::{self, TRACES_ONLY};
use crate::messages::render_artifact::{ArtifactMessage, HeldTicket};
use crate::messages::render_pool::{Admission, JobStep, RenderJob, RunningJob, SlotGuard};
use crate::messages::render_task::RenderTaskMessage;

/// A rendered chart, ready to push.
#[derive(Debug)]
struct ReadyChart {
    /// The chart.
    chart: RenderedChart,
    /// The artifact to push.
    artifact: Artifact,
}

/// The job of one RenderTask. It keeps the task as it was at submission: if the task changes before the chart is ready,
/// the job is stale.
pub struct ChartJob {
    app: Arc<App>,
    submitter: ActorKey,
    owner: ObjectName,
    /// The host of the registry.
    host: Box<str>,
    uid: Box<str>,
    generation: i64,
    /// Value of the task's render request annotation.
    render_request: Option<Box<str>>,
    /// Whether to check the registry even if the tag is known to hold this chart, because a user asked for it.
    is_forced: bool,
    /// Whether the pool may have refused an earlier job of the task.
    was_refused: bool,
    content_key: String,
    /// The memory that the render takes.
    memory: usize,
    /// Whether the render may have ended an earlier process.
    is_suspect: bool,
    /// The open ticket.
    ticket: HeldTicket,
    /// The current step.
    doing: Mutex<Option<JobStep>>,
    /// In the trace of the reconcile that submits the job.
    span: Span,
}

impl ChartJob {
    /// Creates a job for the current state of `task`.
    pub fn new(app: Arc<App>, task: &CachedRenderTask, memory: &TaskMemory) -> Self {
        Self {
            app,
            submitter: ActorKey::new(RENDER_TASK, task.meta.name.clone()),
            owner: task.owner.clone(),
            host: Box::from(&*task.coordinates.base_url),
            uid: task.meta.uid.clone(),
            generation: task.meta.generation,
            render_request: task.render_request.clone(),
            is_forced: memory.is_forced(),
            was_refused: memory.was_refused(),
            content_key: content_key(task),
            memory: task.memory,
            is_suspect: task.is_suspect(),
            ticket: HeldTicket::default(),
            doing: Mutex::default(),
            span: tracing::info_span!(target: TRACES_ONLY, "job", otel.status_description = Empty),
        }
    }

    /// Records the start of a step for the debug pages.
    fn begins(&self, what: &'static str, at_registry: bool) {
        let doing = JobStep { what, at_registry, since: Instant::now() };
        *self.doing.lock().unwrap_or_else(PoisonError::into_inner) = Some(doing);
    }

    /// Sends a message to the task's actor.
    fn tell(&self, message: RenderTaskMessage) {
        // Sending fails only during shutdown.
        let _ = self.app.actors.send(&self.submitter, self.submitter.clone(), message);
    }

    /// Sends a message to the actor of an artifact.
    fn tell_artifact(&self, artifact: &ObjectName, message: ArtifactMessage) -> Result<(), Undelivered> {
        self.app.actors.send(
            &ActorKey::new(RENDER_ARTIFACT, artifact.clone()),
            self.submitter.clone(),
            message,
        )
    }

    /// Gives back the ticket if it is still open when the job ends.
    fn give_ticket_back(&self) {
        let Some(open) = self.ticket.borrow().clone() else { return };
        let message = ArtifactMessage::PushFailed { ticket: open.ticket };
        // Sending fails only during shutdown.
        let _ = self.tell_artifact(&open.artifact, message);
    }
}

impl RenderJob for ChartJob {
    fn submitter(&self) -> &ActorKey {
        &self.submitter
    }

    fn origin(&self) -> Origin {
        let cause = self.app.actors.last_change(&ActorKey::new(TARGET, self.owner.clone()));
        Origin { cause: cause.unwrap_or_default(), owner: self.owner.clone() }
    }

    fn content_key(&self) -> &str {
        &self.content_key
    }

    fn run(self: Arc<Self>, rendered: Option<Shared>, slot_guard: SlotGuard) -> RunningJob {
        let span = self.span.clone();
        let run = async move {
            // While the registry host is paused, the job ends at once, so that a job for another host can use its render slot.
            if let Some(rest) = self.app.registry.pause_of(&self.host) {
                return (JobOutcome::PushDenied { retry_after: Some(rest) }, None);
            }
            let ready = rendered.and_then(|rendered| rendered.downcast().ok());
            let (task, chart) = match self.prepare(ready, slot_guard).await {
                Ok(prepared) => prepared,
                Err(end) => return (end.into(), None),
            };
            if let Some(note) = chart.chart.size_warning() {
                let event = NewEvent { warning: true, reason: "LargeChart", note };
                self.app.events.emit(Regarding::new(RENDER_TASK.0, &task.meta), event);
            }
            // The chart and the artifact each have the package.
            let size =
                chart.chart.files.values().map(|file| file.len()).sum::<usize>() + 2 * chart.chart.tgz.len();
            let is_shared = task.type_ == RenderTaskType::Release;
            let push = Push { job: self, task, chart: chart.clone() };
            let outcome = push.run().await.unwrap_or_else(JobOutcome::from);
            (outcome, is_shared.then_some((chart as Shared, size)))
        };
        Box::pin(run.instrument(span))
    }

    fn doing(&self) -> Option<JobStep> {
        *self.doing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn admission(&self, admission: Admission) {
        // The task's actor assumes that its job is admitted. `Admitted` causes a reconcile, so it is only sent if it may have to
        // replace an earlier refusal.
        if matches!(admission, Admission::Admitted) && !self.was_refused {
            return;
        }
        let _in_trace = self.span.enter();
        self.tell(RenderTaskMessage::Admission(admission));
    }

    fn ended(&self, outcome: Option<JobOutcome>) {
        let _in_trace = self.span.enter();
        self.give_ticket_back();
        if let Some(outcome) = outcome {
            if let JobOutcome::Failed { message, .. } = &outcome {
                traces::mark_failed(message);
            }
            self.tell(RenderTaskMessage::JobEnded { uid: self.uid.clone(), outcome });
        }
    }
}

impl ChartJob {
    /// Returns the task and its chart. The chart is rendered unless an earlier job with equal content has done so.
    async fn prepare(
        &self,
        ready: Option<Arc<ReadyChart>>,
        slot_guard: SlotGuard,
    ) -> Result<(Arc<CachedRenderTask>, Arc<ReadyChart>), JobEnd> {
        let (app, name) = (&self.app, &self.submitter.object);
        let cached = app.cache.read().render_tasks.get(name).cloned();
        let cached = cached.filter(|cached| cached.meta.uid == self.uid);
        if let (Some(cached), Some(ready)) = (&cached, ready) {
            return Ok((cached.clone(), ready));
        }
        app.memory
            .admit(self.memory)
            .map_err(|exceeded| JobEnd::Input(format!("the input of the chart is too large: {exceeded}")))?;
        self.begins("waits for memory", false);
        let need = if self.is_suspect { Need::Alone } else { Need::Bytes(self.memory) };
        let work = Work {
            object: name,
            sort: "charts",
            subject: self.render_request.as_deref().unwrap_or_default(),
            need,
        };
        let rendered =
            work.run::<RenderTask, _, _>(app, |reservation| self.render((reservation, slot_guard.clone())));
        rendered.await.map_err(|halted| JobEnd::Outcome(halted.into()))?
    }

    /// Reads the task and renders its chart. `held` is kept until the render ends, even if the job is aborted.
    async fn render(
        &self,
        held: (Reservation, SlotGuard),
    ) -> Result<(Arc<CachedRenderTask>, Arc<ReadyChart>), JobEnd> {
        let (app, name) = (&self.app, &self.submitter.object);
        self.begins("reads the RenderTask", false);
        let revision = Revision { uid: self.uid.clone(), generation: self.generation };
        let read = || app.payloads.get::<RenderTask>(&app.api, name, &revision);
        let task = match persistently(read).await {
            Err(ApiError { problem: Problem::NotFound, .. }) => {
                return Err(JobEnd::Outcome(JobOutcome::Stale));
            }
            task => task?,
        };
        if task.metadata.uid.as_deref() != Some(&self.uid) {
            return Err(JobEnd::Outcome(JobOutcome::Stale));
        }
        let cached = Arc::new(CachedRenderTask::from(task.as_ref()));
        if is_owned_by_target(&cached) && !content::tag_matches_content(&task.spec) {
            return Err(JobEnd::Input(format!(
                "spec.tag {} does not belong to the content of this task, which was changed after it was made: delete \
                 the task",
                task.spec.tag
            )));
        }
        if is_owned_by_target(&cached) && cached.installs.iter().any(|release| release.incomplete.is_some()) {
            return Err(JobEnd::Input(
                "an earlier version of the controller has created this task, so its chart might uninstall workloads: its \
                 Target creates another one"
                    .to_owned(),
            ));
        }
        self.begins("renders the chart", false);
        let began = Instant::now();
        let render = move || {
            let rendered = solar_render::render(&task.spec);
            drop(held);
            rendered
        };
        let rendered =
            app.cpu.run(render).instrument(tracing::info_span!(target: TRACES_ONLY, "render")).await;
        metrics::histogram!("solar_render_duration_seconds", "kind" => "RenderTask").record(began.elapsed());
        let chart = match rendered {
            Ok(Ok(chart)) => chart,
            Ok(Err(error)) => return Err(JobEnd::Input(error.to_string())),
            Err(error) => return Err(JobEnd::Input(format!("rendering failed: {error}"))),
        };
        let artifact = Artifact::chart(chart.config.clone(), chart.tgz.clone(), &chart.annotations);
        Ok((cached, Arc::new(ReadyChart { chart, artifact })))
    }

    /// Returns whether `task` has changed since the job was submitted.
    fn is_stale(&self, task: &ObjectMeta) -> bool {
        let annotations = task.annotations.as_ref();
        let request = annotations.and_then(|annotations| annotations.get(RENDER_REQUEST_ANNOTATION));
        task.uid.as_deref() != Some(&self.uid)
            || task.generation != Some(self.generation)
            || task.deletion_timestamp.is_some()
            || request.map(String::as_str) != self.render_request.as_deref()
    }
}

fn content_key(task: &CachedRenderTask) -> String {
    // The hash does not include the name and the description of the chart. For Targets, they follow from the rest.
    let uid = if is_owned_by_target(task) { "" } else { &*task.meta.uid };
    format!("{} {}{uid}", task.artifact(), task.content.to_hex())
}
