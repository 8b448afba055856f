//! Signs a bootstrap chart. The chart is pushed by its digest first, because GitLab refuses a signature without its subject,
//! and gets its tag last.
//!
//! The RenderArtifact records the digests of the signatures before the first upload. So its cleanup finds them, wherever
//! the job or the process ends.

use oci_registry::{
    Artifact, Digest, Endpoint, MANIFEST_MEDIA_TYPE, Signatures, StoredSignatures, UntagProgress,
    delete_signatures,
};
use solar_core::render_artifact::Written;
use solar_core::render_task::JobOutcome;
use solar_core::reporting::condition;
use solar_core::reporting::event::NewEvent;
use solar_render::TargetKeys;
use tokio::sync::oneshot;

use super::push::{BUSY, Push};
use crate::actors::shared::error::JobEnd;
use crate::actors::shared::signing;
use crate::adapters::kubernetes::Regarding;
use crate::messages::render_artifact::ArtifactMessage;

impl Push {
    /// Pushes the signatures of `chart` unless they are there, and deletes all others. Unless the chart `is_tagged`
    /// already, it is pushed without a tag.
    pub(super) async fn sign(
        &self,
        endpoint: &Endpoint,
        keys: &TargetKeys,
        chart: &Artifact,
        is_tagged: bool,
    ) -> Result<StoredSignatures, JobEnd> {
        let (registry, repository) = (&self.job.app.registry, &*self.task.coordinates.repository);
        let envelopes = keys.sign(MANIFEST_MEDIA_TYPE, chart.digest().as_str(), chart.manifest().len());
        let signatures = Signatures::new(chart, envelopes.into_iter().map(|it| (it.jws, it.certificate)));
        let wanted = signatures.stored();
        let is_complete = is_tagged && registry.has_signatures(endpoint, repository, &wanted).await?;
        let mut known = vec![wanted.clone()];
        if is_tagged && !is_complete {
            // A restored RenderArtifact may not know the current signatures.
            known.extend(registry.listed_signatures(endpoint, repository, chart.digest()).await?);
        }
        let recorded = self.record(&known).await?;
        if !is_tagged {
            self.write(registry.push_untagged(endpoint, repository, chart)).await?;
        }
        if !is_complete {
            self.write(registry.push_signatures(endpoint, repository, &signatures)).await?;
        }
        for outdated in recorded.iter().filter(|recorded| **recorded != wanted) {
            self.delete(endpoint, outdated, &wanted).await?;
        }
        Ok(wanted)
    }

    /// Adds `signatures` to the status of the RenderArtifact, and returns all that it has.
    async fn record(&self, signatures: &[StoredSignatures]) -> Result<Vec<StoredSignatures>, JobEnd> {
        let open = self.job.ticket.borrow().clone().ok_or(JobEnd::Outcome(JobOutcome::Stale))?;
        let signatures = signatures.iter().map(signing::to_status).collect();
        let (reply, answer) = oneshot::channel();
        self.ask(ArtifactMessage::RecordSignatures { ticket: open.ticket, signatures, reply })?;
        // Without an answer, the ticket is no longer valid.
        let denied = |_| JobEnd::Outcome(JobOutcome::PushDenied { retry_after: Some(BUSY) });
        Ok(signing::from_status(&answer.await.map_err(denied)?))
    }

    /// Deletes the parts of `outdated` that are not `wanted`. A refusal only causes a warning, because the chart has its
    /// new signatures, and another attempt would be refused too.
    async fn delete(
        &self,
        endpoint: &Endpoint,
        outdated: &StoredSignatures,
        wanted: &StoredSignatures,
    ) -> Result<(), JobEnd> {
        let (registry, repository) = (&self.job.app.registry, &*self.task.coordinates.repository);
        if outdated.subject == wanted.subject {
            let (mut left, mut refusal) = (Vec::new(), None);
            for digest in outdated.manifests.iter().filter(|digest| !wanted.manifests.contains(digest)) {
                if let Some(cause) = self.write(registry.try_discard(endpoint, repository, digest)).await? {
                    left.push(digest.clone());
                    refusal = Some(cause);
                }
            }
            if let Some(cause) = refusal {
                self.warn_of_leftovers(&left, &cause);
            }
            return Ok(());
        }
        // An earlier task has signed other content for this tag.
        self.mark(Written::Unanswered(self.job.app.clock.now()));
        let mut progress = UntagProgress::default();
        if let Err(error) = delete_signatures(registry, endpoint, repository, outdated, &mut progress).await {
            if let Some(throttled) = error.oci_error().filter(|it| it.is_throttled()) {
                return Err(throttled.clone().into());
            }
            if !error.is_definite_refusal() {
                let message = format!("the signatures of an earlier chart were not deleted: {error}");
                return Err(JobEnd::External { message, retry_after: None });
            }
            self.warn_of_leftovers(&outdated.manifests, &error.to_string());
        }
        Ok(())
    }

    /// Names the `manifests` of old signatures that stay in the registry, in the log and in an event of the RenderArtifact.
    fn warn_of_leftovers(&self, manifests: &[Digest], cause: &str) {
        let (app, name) = (&self.job.app, self.task.artifact());
        let manifests: Vec<&str> = manifests.iter().map(Digest::as_str).collect();
        let note = format!(
            "old signatures of {} were not deleted: {cause}. Flux only tries three signatures of a chart, so delete \
             these manifests yourself: {}",
            self.task.coordinates.chart_url(),
            manifests.join(", ")
        );
        tracing::warn!(artifact = %name, note, "old signatures stay in the registry");
        if let Some(artifact) = app.cache.read().render_artifacts.get(name) {
            let note = condition::fit_text(&note, condition::MAX_NOTE);
            let event = NewEvent { warning: true, reason: "OCICleanupFailed", note };
            app.events.emit(Regarding::new("RenderArtifact", &artifact.meta), event);
        }
    }
}
