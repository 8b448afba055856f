//! The second half of a job: from the rendered chart to the registry.

use std::sync::Arc;
use std::time::Duration;

use kube::core::PartialObjectMeta;
use oci_registry::{
    Artifact, Digest, Endpoint, OciError, Reference, StoredSignatures, chart_layer, is_placeholder_manifest,
};
use solar_api::conditions::{render_task as reason, summary};
use solar_api::{RenderTask, RenderTaskType};
use solar_core::delivery::cause::Cause;
use solar_core::naming::object::ObjectName;
use solar_core::registry::{REGISTRY, SigningSecret};
use solar_core::render_artifact::{Owner, PushDecision, PushRequest, Written};
use solar_core::render_task::{self, CachedRenderTask, JobOutcome, Signed, is_owned_by_target};
use solar_core::reporting::condition;
use solar_core::store::actor::ActorKey;
use solar_render::TargetKeys;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::Instrument as _;

use super::second_writer::Tag;
use super::{ChartJob, ReadyChart};
use crate::actors::shared::error::JobEnd;
use crate::actors::shared::{access, signing};
use crate::adapters::traces::TRACES_ONLY;
use crate::messages::registry::CredentialsUsed;
use crate::messages::render_artifact::ArtifactMessage;

/// Delay before a task tries again while another job is pushing its artifact.
pub(super) const BUSY: Duration = Duration::from_secs(1);
/// Delay before a task tries again while its tag is being deleted.
const TAG_BEING_DELETED: Duration = Duration::from_secs(5);
/// The largest existing chart that is fetched for comparison, in bytes.
const COMPARE_LIMIT: usize = 16 * 1024 * 1024;

/// The push of one rendered chart.
pub(super) struct Push {
    pub(super) job: Arc<ChartJob>,
    pub(super) task: Arc<CachedRenderTask>,
    pub(super) chart: Arc<ReadyChart>,
}

/// A chart that the tag already holds, and whose files equal the rendered ones.
struct Existing {
    digest: Digest,
    /// The package of the existing chart, with the rendered config and annotations. If the Registry signs its charts, the digest
    /// of this artifact equals `digest`.
    content: Artifact,
}

impl Push {
    pub(super) async fn run(&self) -> Result<JobOutcome, JobEnd> {
        if !self.open().await? {
            // The Target's status already reports a missing Registry. For other tasks, nothing has checked yet whether
            // they may push there.
            if !is_owned_by_target(&self.task) {
                self.endpoint().await?;
            }
            // The status write has the task's version as precondition, which is sufficient when nothing is pushed.
            return Ok(self.succeeded(self.chart.artifact.digest().as_str(), None));
        }
        self.read_again().await?;
        let endpoint = self.endpoint().await?;
        // Only now is it certain that the Registry is known, and that the task may use it.
        let (keys, signed) = self.keys().await?.unzip();
        self.job.begins("pushes the chart", true);
        let began = Instant::now();
        let pushed = self.push(&endpoint, keys.as_ref()).await;
        if matches!(pushed, Ok(_) | Err(JobEnd::Unauthorized(_))) {
            self.tell_registry(pushed.is_ok());
        }
        let (digest, signatures) = pushed.map_err(|end| self.with_advice(self.or_wait(end)))?;
        metrics::histogram!("solar_push_duration_seconds").record(began.elapsed());
        self.done(digest.as_str(), signatures).await?;
        Ok(self.succeeded(digest.as_str(), signed))
    }

    fn signing_secret(&self) -> Option<SigningSecret> {
        render_task::signing_secret(&self.job.app.cache.read(), &self.task).cloned()
    }

    /// Returns the keys of the task's Target, if the chart has to be signed.
    async fn keys(&self) -> Result<Option<(TargetKeys, Signed)>, JobEnd> {
        let (Some(secret), Some(owner)) = (self.signing_secret(), &self.task.controller) else {
            return Ok(None);
        };
        let target = self.task.meta.name.sibling(&*owner.name);
        let keys = signing::keys(&self.job.app, &secret.name, &target).await?;
        let signed = Signed { with: secret.version, certificates: keys.certificates() };
        Ok(Some((keys, signed)))
    }

    /// Returns the digest in the tag and its signatures, after pushing what is not there.
    async fn push(
        &self,
        endpoint: &Endpoint,
        keys: Option<&TargetKeys>,
    ) -> Result<(Digest, Option<StoredSignatures>), JobEnd> {
        let existing = match self.ensure_in_charge(endpoint).await? {
            Tag::Free => None,
            Tag::Unknown => self.existing_chart(endpoint).await?,
        };
        let chart = existing.as_ref().map_or(&self.chart.artifact, |existing| &existing.content);
        let signatures = match keys {
            Some(keys) => Some(self.sign(endpoint, keys, chart, existing.is_some()).await?),
            None => None,
        };
        let digest = match existing {
            Some(existing) => existing.digest,
            None => self.upload(endpoint, signatures.is_some()).await?,
        };
        Ok((digest, signatures))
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
            // A lost message does no harm, because the Registry's next regular check comes to the same result.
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
            // The digest in the artifact's status says nothing about signatures.
            digest: (!self.job.is_forced && self.signing_secret().is_none())
                .then(|| self.chart.artifact.digest().as_str().to_owned()),
        };
        self.job.begins("waits until its RenderArtifact allows the push", false);
        let (reply, answer) = oneshot::channel();
        self.ask(ArtifactMessage::OpenPush {
            request: request.into(),
            held: self.job.ticket.clone(),
            reply,
        })?;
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
        let ChartJob { app, submitter, .. } = &*self.job;
        match app.api.get_persistently::<PartialObjectMeta<RenderTask>>(&submitter.object).await? {
            Some(task) if !self.job.is_stale(&task.metadata) => Ok(()),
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

    /// Returns the chart in the tag if it is this chart. Returns `None` if the chart must be pushed: the tag is absent or
    /// holds the placeholder manifest of an interrupted cleanup, or a user asked for it. Any other chart is a conflict.
    async fn existing_chart(&self, endpoint: &Endpoint) -> Result<Option<Existing>, JobEnd> {
        let tag = Reference::tag(self.task.coordinates.tag.to_string());
        let (app, registry) = (&self.job.app, &self.job.app.registry);
        if app.empty_repositories.take(&endpoint.host, &self.task.coordinates.repository, app.now()) {
            return Ok(None);
        }
        let Some(found) = registry.head(endpoint, &self.task.coordinates.repository, &tag).await? else {
            return Ok(None);
        };
        if found == *self.chart.artifact.digest() {
            let is_complete = !self.job.is_forced && self.has_layer(endpoint).await?;
            return Ok(is_complete.then(|| Existing { digest: found, content: self.chart.artifact.clone() }));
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
            let rendered = &self.chart.chart;
            if let Some(tgz) = blob.filter(|tgz| rendered.has_content_of(tgz)) {
                let content = Artifact::chart(rendered.config.clone(), tgz, &rendered.annotations);
                // A signature vouches for all bytes of the manifest, and Flux may read foreign ones differently.
                if *content.digest() == manifest.digest
                    || !signing::is_on_for(&self.job.app, self.task.registry.as_ref())
                {
                    return Ok(Some(Existing { digest: manifest.digest, content }));
                }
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

    /// Pushes the chart to its tag. If the chart `is_signed`, signing has already pushed it by its digest, so only the tag is
    /// set.
    async fn upload(&self, endpoint: &Endpoint, is_signed: bool) -> Result<Digest, JobEnd> {
        let (registry, at, chart) = (&self.job.app.registry, &self.task.coordinates, &self.chart.artifact);
        let push = async {
            if is_signed {
                registry.set_tag(endpoint, &at.repository, &at.tag, chart).await
            } else {
                registry.push(endpoint, &at.repository, &at.tag, chart).await
            }
        };
        let span = tracing::info_span!(target: TRACES_ONLY, "push", chart = self.chart_url());
        self.write(push.instrument(span)).await
    }

    /// Runs a write to the registry, and records in the ticket whether it got a response.
    pub(super) async fn write<T>(
        &self,
        write: impl Future<Output = Result<T, OciError>>,
    ) -> Result<T, JobEnd> {
        self.mark(Written::Unanswered(self.job.app.clock.now()));
        match write.await {
            Ok(written) => {
                self.mark(Written::Answered);
                Ok(written)
            }
            Err(error) => {
                let is_answered = !error.may_still_take_effect();
                let now = self.job.app.clock.now();
                self.mark(if is_answered { Written::Answered } else { Written::Unanswered(now) });
                // A rate limit says nothing about the next push. The caller reports refused credentials.
                if !error.is_unauthorized() && !error.is_throttled() {
                    self.tell_registry(false);
                }
                Err(error.into())
            }
        }
    }

    /// Reports the digest to the artifact's actor, and waits until it is in the artifact's status.
    async fn done(&self, digest: &str, signatures: Option<StoredSignatures>) -> Result<(), JobEnd> {
        let open = self.job.ticket.borrow().clone().ok_or(JobEnd::Outcome(JobOutcome::Stale))?;
        let signatures = signatures.map(|stored| Box::new(signing::to_status(&stored)));
        self.job.begins("waits until its RenderArtifact shows the digest", false);
        let (done, written) = oneshot::channel();
        self.ask(ArtifactMessage::Pushed {
            ticket: open.ticket,
            digest: digest.to_owned(),
            signatures,
            done,
        })?;
        if written.await.is_err() {
            // The artifact's actor was restarted and has lost the ticket: check the tag once more.
            return Err(JobEnd::Outcome(JobOutcome::PushDenied { retry_after: Some(BUSY) }));
        }
        self.job.ticket.send_replace(None);
        Ok(())
    }

    fn succeeded(&self, digest: &str, signed: Option<Signed>) -> JobOutcome {
        JobOutcome::Succeeded {
            digest: digest.to_owned(),
            chart_url: self.chart_url(),
            signed: signed.map(Box::new),
        }
    }

    /// Turns a 429 into a wait, unless it has lasted for minutes.
    fn or_wait(&self, end: JobEnd) -> JobEnd {
        let JobEnd::Throttled(error) = &end else { return end };
        let wait = self.job.app.registry.wait_after(error);
        wait.map_or(end, |wait| JobEnd::Outcome(JobOutcome::PushDenied { retry_after: Some(wait) }))
    }

    /// Adds which Secret to check, if the registry rejected the credentials.
    fn with_advice(&self, end: JobEnd) -> JobEnd {
        let JobEnd::Unauthorized(message) = end else { return end };
        let cache = self.job.app.cache.read();
        let advice =
            access::credentials_advice(&cache, self.task.registry.as_ref(), self.task.push_secret.as_ref());
        let message = format!("{message}: {advice}");
        let own =
            self.task.pushes_by_secret().map(|name| Cause::Secret { name: name.clone(), registry: None });
        match own.or_else(|| access::refused_secret(&cache, self.task.registry.as_ref())) {
            Some(cause) => JobEnd::Registry { cause, message, retry_after: None },
            None => JobEnd::Unauthorized(message),
        }
    }

    fn chart_url(&self) -> String {
        self.task.coordinates.chart_url()
    }

    /// Sends a message to the artifact's actor.
    pub(super) fn ask(&self, message: ArtifactMessage) -> Result<(), JobEnd> {
        let artifact = self.task.artifact();
        self.job.tell_artifact(artifact, message).map_err(|undelivered| JobEnd::External {
            message: format!("RenderArtifact {artifact}: {undelivered}"),
            retry_after: None,
        })
    }

    /// Records in the ticket what was written under it.
    pub(super) fn mark(&self, written: Written) {
        self.job.ticket.send_modify(|open| {
            if let Some(open) = open {
                open.written = written;
            }
        });
    }
}
