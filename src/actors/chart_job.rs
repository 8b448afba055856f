//! A render job: turns the spec of one RenderTask into a chart in the registry.
//!
//! The steps: render, request a ticket from the artifact's actor, read the task again, check the tag, push if needed,
//! report to the artifact's actor. The job occupies a render slot, but does not block a reconcile. Its ticket is
//! returned however the job ends.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use object_actors::Undelivered;
use oci_registry::{
    Artifact, Digest, Endpoint, OciErrorKind, Reference, chart_layer, is_placeholder_manifest,
};
use solar_api::conditions::{render_task as reason, summary};
use solar_api::names::RENDER_REQUEST_ANNOTATION;
use solar_api::{RenderTask, RenderTaskType};
use solar_core::actor::{ActorKey, ActorKind};
use solar_core::condition;
use solar_core::content;
use solar_core::event::NewEvent;
use solar_core::object::{ObjectName, Revision};
use solar_core::registry::REGISTRY;
use solar_core::render_artifact::{Owner, PushDecision, PushRequest, RENDER_ARTIFACT, Written};
use solar_core::render_task::{
    CachedRenderTask, JobOutcome, Origin, RENDER_TASK, TaskMemory, is_owned_by_target,
};
use solar_core::target::TARGET;
use solar_render::RenderedChart;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::field::Empty;
use tracing::{Instrument as _, Span};

use super::access;
use super::app::App;
use super::error::JobEnd;
use crate::adapters::kubernetes::{ApiError, Problem, Regarding, persistently};
use crate::adapters::traces::{self, TRACES_ONLY};
use crate::messages::registry::CredentialsUsed;
use crate::messages::render_artifact::{ArtifactMessage, HeldTicket, OpenTicket};
use crate::messages::render_pool::{Admission, JobStep, RenderJob, Rendered, RunningJob, SlotGuard};
use crate::messages::render_task::RenderTaskMessage;

/// The sender of ticket requests.
const JOB: &str = "ChartJob";
/// The sender of messages that close a ticket.
const TICKET: &str = "PushTicket";
/// Delay before a task tries again while another job is pushing its artifact.
const BUSY: Duration = Duration::from_secs(1);
/// Delay before a task tries again while its tag is being deleted.
const TAG_BEING_DELETED: Duration = Duration::from_secs(5);
/// The largest existing chart that is fetched for comparison, in bytes.
const COMPARE_LIMIT: usize = 16 * 1024 * 1024;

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
    uid: Box<str>,
    generation: i64,
    /// Value of the task's render request annotation.
    render_request: Option<Box<str>>,
    /// Whether to check the registry even if the tag is known to hold this chart, because a user asked for it.
    is_forced: bool,
    /// Whether the pool may have refused an earlier job of the task.
    was_refused: bool,
    content_key: String,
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
            uid: task.meta.uid.clone(),
            generation: task.meta.generation,
            render_request: task.render_request.clone(),
            is_forced: memory.is_forced(),
            was_refused: memory.was_refused(),
            content_key: content_key(task),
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

    /// Sends a message to the task's actor. `topic` is part of the sender, because an inbox keeps only the last message
    /// of each sender: a late admission must not replace the outcome.
    fn tell(&self, topic: &str, message: RenderTaskMessage) {
        let from = ActorKey::new(ActorKind("RenderPool"), ObjectName::new("-", topic));
        // Sending fails only during shutdown.
        let _ = self.app.actors.send(&self.submitter, from, message);
    }

    fn open_ticket(&self) -> MutexGuard<'_, Option<OpenTicket>> {
        self.ticket.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends a message to the actor of an artifact. As in [`Self::tell`], `topic` is part of the sender: the next
    /// request for a ticket must not replace the message that closes the last one.
    fn tell_artifact(
        &self,
        artifact: &ObjectName,
        topic: &'static str,
        message: ArtifactMessage,
    ) -> Result<(), Undelivered> {
        let from = ActorKey::new(ActorKind(topic), self.submitter.object.clone());
        self.app.actors.send(&ActorKey::new(RENDER_ARTIFACT, artifact.clone()), from, message)
    }

    /// Gives back the ticket if it is still open when the job ends.
    fn give_ticket_back(&self) {
        let Some(open) = self.open_ticket().clone() else { return };
        let message = ArtifactMessage::PushFailed { ticket: open.ticket };
        // Sending fails only during shutdown.
        let _ = self.tell_artifact(&open.artifact, TICKET, message);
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

    fn run(self: Arc<Self>, rendered: Option<Rendered>, slot_guard: SlotGuard) -> RunningJob {
        let span = self.span.clone();
        let run = async move {
            let ready = rendered.and_then(|rendered| rendered.downcast().ok());
            let (task, chart) = match self.prepare(ready, slot_guard).await {
                Ok(prepared) => prepared,
                Err(end) => return (end.into(), None),
            };
            if let Some(note) = chart.chart.size_warning() {
                let event = NewEvent { warning: true, reason: "LargeChart", note };
                self.app.events.emit(Regarding::new(RENDER_TASK.0, &task.meta), event);
            }
            let push = Push { job: self, task, chart: chart.clone() };
            let outcome = push.run().await.unwrap_or_else(JobOutcome::from);
            (outcome, Some(chart as Rendered))
        };
        Box::pin(run.instrument(span))
    }

    fn doing(&self) -> Option<JobStep> {
        *self.doing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn admission(&self, admission: Admission) {
        // The task assumes that its job is admitted. The message is only worth a reconcile if it may replace an older one.
        if matches!(admission, Admission::Admitted) && !self.was_refused {
            return;
        }
        let _in_trace = self.span.enter();
        self.tell("admissions", RenderTaskMessage::Admission(admission));
    }

    fn ended(&self, outcome: Option<JobOutcome>) {
        let _in_trace = self.span.enter();
        self.give_ticket_back();
        if let Some(outcome) = outcome {
            if let JobOutcome::Failed { message, .. } = &outcome {
                traces::mark_failed(message);
            }
            self.tell("jobs", RenderTaskMessage::JobEnded { uid: self.uid.clone(), outcome });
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
            drop(slot_guard);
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
    fn is_stale(&self, task: &RenderTask) -> bool {
        let annotations = task.metadata.annotations.as_ref();
        let request = annotations.and_then(|annotations| annotations.get(RENDER_REQUEST_ANNOTATION));
        task.metadata.uid.as_deref() != Some(&self.uid)
            || task.metadata.deletion_timestamp.is_some()
            || request.map(String::as_str) != self.render_request.as_deref()
    }
}

fn content_key(task: &CachedRenderTask) -> String {
    // The hash does not include the name and the description of the chart. For Targets, they follow from the rest.
    let uid = if is_owned_by_target(task) { "" } else { &*task.meta.uid };
    format!("{} {}{uid}", task.artifact(), task.content.to_hex())
}

/// The second half of a job: from the rendered chart to the registry.
struct Push {
    job: Arc<ChartJob>,
    task: Arc<CachedRenderTask>,
    chart: Arc<ReadyChart>,
}

impl Push {
    async fn run(&self) -> Result<JobOutcome, JobEnd> {
        if !self.open().await? {
            // The Target's status already reports a missing Registry. For other tasks, nothing has checked yet whether
            // they may push there.
            if !is_owned_by_target(&self.task) {
                self.endpoint().await?;
            }
            // The status write has the task's version as precondition, which is sufficient when nothing is pushed.
            return Ok(self.succeeded(self.chart.artifact.digest().as_str()));
        }
        self.read_again().await?;
        let endpoint = self.endpoint().await?;
        self.job.begins("pushes the chart", true);
        let began = Instant::now();
        let pushed = self.push(&endpoint).await;
        if matches!(pushed, Ok(_) | Err(JobEnd::Unauthorized(_))) {
            self.tell_registry(pushed.is_ok());
        }
        let digest = pushed.map_err(|end| self.with_advice(end))?;
        metrics::histogram!("solar_push_duration_seconds").record(began.elapsed());
        self.done(digest.as_str()).await
    }

    /// Returns the digest in the tag, after pushing the chart if it is not there.
    async fn push(&self, endpoint: &Endpoint) -> Result<Digest, JobEnd> {
        match self.existing_chart(endpoint).await? {
            Some(digest) => Ok(digest),
            None => self.upload(endpoint).await,
        }
    }

    /// Tells the Registry whether pushes `work`, unless its condition `Ready` says so.
    fn tell_registry(&self, work: bool) {
        let app = &self.job.app;
        let Some(registry) = self.task.registry.as_ref().filter(|_| self.task.push_secret.is_none()) else {
            return;
        };
        let Some(conditions) = app.cache.read().registries.get(registry).map(|it| it.conditions.get()) else {
            return;
        };
        let is_checked = condition::find(&conditions, summary::READY).is_some();
        if !is_checked || condition::is_true(&conditions, summary::READY) != work {
            let to = ActorKey::new(REGISTRY, registry.clone());
            // The next regular check comes to the same result.
            let _ = app.actors.send(&to, self.job.submitter.clone(), CredentialsUsed { work });
        }
    }

    /// Requests a ticket. Returns `false` if none is needed, because the tag is known to hold this chart.
    async fn open(&self) -> Result<bool, JobEnd> {
        let owner = self.task.controller.as_ref().filter(|_| is_owned_by_target(&self.task));
        let request = PushRequest {
            coordinates: (*self.task.coordinates).clone(),
            owner: owner.map(|owner| Owner {
                target: self.task.meta.name.sibling(&*owner.name),
                uid: owner.uid.clone(),
            }),
            digest: (!self.job.is_forced).then(|| self.chart.artifact.digest().as_str().to_owned()),
        };
        self.job.begins("waits until its RenderArtifact allows the push", false);
        let (reply, answer) = oneshot::channel();
        self.ask(
            JOB,
            ArtifactMessage::OpenPush { request: request.into(), held: self.job.ticket.clone(), reply },
        )?;
        let held = |retry_after| Err(JobEnd::Outcome(JobOutcome::PushDenied { retry_after }));
        match answer.await {
            Ok(PushDecision::Granted { .. }) => Ok(true),
            Ok(PushDecision::Known) => Ok(false),
            Ok(PushDecision::NotBound) => held(None),
            Ok(PushDecision::Terminating | PushDecision::ReadFirst) => held(Some(TAG_BEING_DELETED)),
            // No answer means that the artifact's actor was restarted: try again a little later.
            Ok(PushDecision::Busy) | Err(_) => held(Some(BUSY)),
        }
    }

    /// Reads the task from the API server, not the cache. The chart is pushed only if the task still asks for it.
    async fn read_again(&self) -> Result<(), JobEnd> {
        let task = self.job.app.api.get_persistently::<RenderTask>(&self.job.submitter.object).await?;
        match task {
            Some(task) if !self.job.is_stale(&task) => Ok(()),
            _ => Err(JobEnd::Outcome(JobOutcome::Stale)),
        }
    }

    async fn endpoint(&self) -> Result<Endpoint, JobEnd> {
        let task = &self.task;
        let namespace = &task.meta.name.namespace;
        match (&task.registry, &task.push_secret) {
            (Some(registry), _) => {
                let kind = if self.target_names(registry) { "Target" } else { "RenderTask" };
                let found = access::endpoint(
                    &self.job.app,
                    kind,
                    namespace,
                    Some(registry),
                    &task.coordinates.base_url,
                    &task.coordinates.repository,
                );
                Ok(found.await?)
            }
            (None, Some(secret)) => {
                let credentials = access::push_secret_credentials(
                    &self.job.app,
                    secret,
                    &task.coordinates.base_url,
                    &task.coordinates.repository,
                )
                .await?;
                Ok(Endpoint::anonymous(&*task.coordinates.base_url, task.plain_http)
                    .with_credentials(credentials))
            }
            (None, None) => Ok(Endpoint::anonymous(&*task.coordinates.base_url, task.plain_http)),
        }
    }

    /// Returns whether a Target owns this task and still names `registry`. In that case the Target's grant applies to
    /// the task.
    fn target_names(&self, registry: &ObjectName) -> bool {
        let Some(owner) = self.task.controller.as_ref().filter(|_| is_owned_by_target(&self.task)) else {
            return false;
        };
        let cache = self.job.app.cache.read();
        let target = cache.targets.get(&self.task.meta.name.sibling(&*owner.name));
        target.is_some_and(|target| target.meta.uid == owner.uid && target.registry == *registry)
    }

    /// Returns the digest in the tag if it is this chart. Returns `None` if the chart must be pushed: the tag is absent or
    /// holds the placeholder manifest of an interrupted cleanup, or a user asked for it. Any other chart is a conflict.
    async fn existing_chart(&self, endpoint: &Endpoint) -> Result<Option<Digest>, JobEnd> {
        let tag = Reference::tag(self.task.coordinates.tag.to_string());
        let registry = &self.job.app.registry;
        let Some(found) = registry.head(endpoint, &self.task.coordinates.repository, &tag).await? else {
            return Ok(None);
        };
        if found == *self.chart.artifact.digest() {
            let is_complete = !self.job.is_forced && self.has_layer(endpoint).await?;
            return Ok(Some(found).filter(|_| is_complete));
        }
        let Some(manifest) = registry.manifest(endpoint, &self.task.coordinates.repository, &tag).await?
        else {
            return Ok(None);
        };
        if is_placeholder_manifest(&manifest.bytes) {
            return Ok(None);
        }
        let layer = chart_layer(&manifest.bytes).filter(|(_, size)| *size <= COMPARE_LIMIT as u64);
        if let Some((layer, _)) = layer {
            let blob =
                registry.blob(endpoint, &self.task.coordinates.repository, &layer, COMPARE_LIMIT).await?;
            if blob.is_some_and(|tgz| self.chart.chart.has_content_of(&tgz)) {
                return Ok(Some(manifest.digest));
            }
        }
        // Only the content of a Target's release chart follows from its tag. A task without a Target may have any content,
        // and this controller may have pushed another bootstrap chart before the API server was restored from a backup.
        if self.task.type_ == RenderTaskType::Release && is_owned_by_target(&self.task) {
            self.mark(Written::TagTaken);
        }
        Err(JobEnd::TagTaken(format!(
            "{} holds {}, pushed by another client; this chart has digest {}: delete that tag, which is checked \
             every few minutes, or change the {}",
            self.chart_url(),
            manifest.digest,
            self.chart.artifact.digest(),
            match self.task.type_ {
                RenderTaskType::Release => "Release",
                RenderTaskType::Bootstrap => "Target's releases",
            }
        )))
    }

    /// Returns whether the registry has the layer of this chart. This is only checked if the task has pushed it before, because
    /// a garbage collection may have deleted it since.
    async fn has_layer(&self, endpoint: &Endpoint) -> Result<bool, JobEnd> {
        let was_pushed = condition::is_true(&self.task.status.get().conditions, reason::JOB_SUCCEEDED);
        let layer = chart_layer(self.chart.artifact.manifest()).filter(|_| was_pushed);
        let Some((layer, _)) = layer else { return Ok(true) };
        let registry = &self.job.app.registry;
        Ok(registry.has_blob(endpoint, &self.task.coordinates.repository, &layer).await?)
    }

    async fn upload(&self, endpoint: &Endpoint) -> Result<Digest, JobEnd> {
        self.mark(Written::Unanswered(self.job.app.clock.now()));
        let pushed = self
            .job
            .app
            .registry
            .push(
                endpoint,
                &self.task.coordinates.repository,
                &self.task.coordinates.tag,
                &self.chart.artifact,
            )
            .instrument(tracing::info_span!(target: TRACES_ONLY, "push", chart = self.chart_url()))
            .await;
        match pushed {
            Ok(digest) => {
                self.mark(Written::Answered);
                Ok(digest)
            }
            Err(error) => {
                let is_answered = !error.may_still_take_effect();
                let now = self.job.app.clock.now();
                self.mark(if is_answered { Written::Answered } else { Written::Unanswered(now) });
                // A rate limit says nothing about the next push. The caller reports refused credentials.
                if !error.is_unauthorized() && !matches!(error.kind, OciErrorKind::Throttled { .. }) {
                    self.tell_registry(false);
                }
                Err(error.into())
            }
        }
    }

    /// Reports the digest to the artifact's actor, and waits until it is in the artifact's status.
    async fn done(&self, digest: &str) -> Result<JobOutcome, JobEnd> {
        let Some(open) = self.job.open_ticket().clone() else { return Ok(JobOutcome::Stale) };
        self.job.begins("waits until its RenderArtifact shows the digest", false);
        let (done, written) = oneshot::channel();
        self.ask(TICKET, ArtifactMessage::Pushed { ticket: open.ticket, digest: digest.to_owned(), done })?;
        if written.await.is_err() {
            // The artifact's actor was restarted and has lost the ticket: check the tag once more.
            return Err(JobEnd::Outcome(JobOutcome::PushDenied { retry_after: Some(BUSY) }));
        }
        self.job.open_ticket().take();
        Ok(self.succeeded(digest))
    }

    fn succeeded(&self, digest: &str) -> JobOutcome {
        JobOutcome::Succeeded { digest: digest.to_owned(), chart_url: self.chart_url() }
    }

    /// Adds which Secret to check, if the registry rejected the credentials.
    fn with_advice(&self, end: JobEnd) -> JobEnd {
        let JobEnd::Unauthorized(message) = end else { return end };
        let cache = self.job.app.cache.read();
        let advice =
            access::credentials_advice(&cache, self.task.registry.as_ref(), self.task.push_secret.as_ref());
        JobEnd::Unauthorized(format!("{message}: {advice}"))
    }

    fn chart_url(&self) -> String {
        self.task.coordinates.chart_url()
    }

    /// Sends a message to the artifact's actor.
    fn ask(&self, topic: &'static str, message: ArtifactMessage) -> Result<(), JobEnd> {
        let artifact = self.task.artifact();
        self.job.tell_artifact(artifact, topic, message).map_err(|undelivered| JobEnd::External {
            message: format!("RenderArtifact {artifact}: {undelivered}"),
            retry_after: None,
        })
    }

    /// Records in the ticket what was written under it.
    fn mark(&self, written: Written) {
        if let Some(open) = self.job.open_ticket().as_mut() {
            open.written = written;
        }
    }
}
