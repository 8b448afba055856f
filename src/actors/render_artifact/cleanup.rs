//! Deletes the tag in a background task, and reports how that went.

use std::sync::{Arc, Mutex};

use object_actors::Context;
use oci_registry::{
    Digest, Reference, StoredSignatures, UntagError, UntagOutcome, UntagProgress, UntagRequest,
    delete_signatures, untag,
};
use solar_api::conditions::oci_cleanup;
use solar_api::{RenderArtifact, RenderArtifactSpec, RenderArtifactStatus};
use solar_core::charts::layout;
use solar_core::delivery::cause::Cause;
use solar_core::naming::object::{Meta, ObjectName};
use solar_core::render_artifact::{self, CachedRenderArtifact, CleanupProblem, Delay, Verdict};
use solar_core::reporting::condition::{self, Wanted};
use solar_core::reporting::event::NewEvent;

use super::api::stays;
use super::credentials::{any_endpoint, cleanup_fingerprint};
use super::memory::{CLEANUP_TIMEOUT, Cleaned, RegistryAnswer, RenderArtifactKind};
use super::own::{emit, event, lock, log_cleanup, with_view, write_status};
use super::{other_hosts, second_writer};
use crate::actors::shared::app::App;
use crate::actors::shared::error::{CleanupFailure, Consequence, Failed, ReconcileError, consequence};
use crate::actors::shared::{access, signing};
use crate::adapters::kubernetes::ApiError;

/// Starts an attempt to delete the tag.
pub(super) fn start(ctx: &mut Context<RenderArtifactKind>, artifact: Arc<CachedRenderArtifact>) {
    let fingerprint = cleanup_fingerprint(&ctx.app.cache.read(), &artifact);
    let must_ask = {
        let cache = ctx.app.cache.read();
        let memory = ctx.memory();
        render_artifact::may_be_teardown(&cache, &memory.core)
    };
    let progress = {
        let mut memory = ctx.memory();
        memory.core.cleanup_began(fingerprint);
        if memory.progress_uid != artifact.meta.uid {
            memory.progress_uid = artifact.meta.uid.clone();
            memory.progress = Arc::default();
        }
        memory.progress.clone()
    };
    let app = ctx.app.clone();
    ctx.run_in_background(&artifact.coordinates.base_url.clone(), async move {
        clean_up(&app, &artifact, must_ask, progress).await.unwrap_or_else(RegistryAnswer::NotConfirmed)
    });
}

async fn clean_up(
    app: &App,
    artifact: &CachedRenderArtifact,
    must_ask: bool,
    progress: Arc<Mutex<UntagProgress>>,
) -> Result<RegistryAnswer, ReconcileError> {
    if must_ask && let Some(what) = torn_down(app, artifact).await? {
        let uid = artifact.meta.uid.clone();
        return Ok(RegistryAnswer::CleanedUp { uid, result: Ok(Cleaned::Teardown(what)) });
    }
    // This task may have waited a long time for a slow registry, so the earlier reads are no longer valid.
    let Some(artifact) = still_unbound(app, &artifact.meta).await? else {
        return Ok(RegistryAnswer::NotTried);
    };
    // The progress of earlier attempts is written back even if this task is dropped midway.
    let known = lock(&progress).clone();
    let mut carried = Carried { progress: known, home: progress };
    let attempt = delete_tag(app, &artifact, &mut carried.progress);
    let result = match tokio::time::timeout(CLEANUP_TIMEOUT, attempt).await {
        Ok(result) => result,
        Err(_) => Err(CleanupFailure::TimedOut(CLEANUP_TIMEOUT)),
    };
    if let Ok(Cleaned::KeptFor(other)) = &result {
        if !stays(app, other).await? {
            return Err(ReconcileError::Outdated(other.clone()));
        }
        // If both were bound again meanwhile, for example by a restored backup, each could leave the tag to the other.
        if still_unbound(app, &artifact.meta).await?.is_none() {
            return Ok(RegistryAnswer::NotTried);
        }
    }
    Ok(RegistryAnswer::CleanedUp { uid: artifact.meta.uid, result })
}

/// Returns the CRD or the namespace whose deletion keeps the tag of `artifact`, according to the API server.
async fn torn_down(app: &App, artifact: &CachedRenderArtifact) -> Result<Option<String>, ApiError> {
    if let Some(kind) = render_artifact::deleted_crd(&app.api.served_with::<RenderArtifact>().await?) {
        return Ok(Some(format!("the CRD of {kind}")));
    }
    let (name, at) = (artifact.meta.name.sibling("dry-run"), &artifact.coordinates);
    let spec = RenderArtifactSpec {
        base_url: at.base_url.to_string(),
        repository: at.repository.to_string(),
        tag: at.tag.to_string(),
        render_task_ref: name.name.to_string(),
        registry_ref: None,
    };
    let is_closed = app.api.is_closed_to(&name, &RenderArtifact::new(&name.name, spec)).await?;
    Ok(is_closed.then(|| format!("namespace {} or the CRD of RenderArtifact", name.namespace)))
}

/// Returns the current artifact if API reads confirm that its tag should still be deleted.
async fn still_unbound(app: &App, meta: &Meta) -> Result<Option<CachedRenderArtifact>, ApiError> {
    let found = app.api.get::<RenderArtifact>(&meta.name).await?;
    let found = found.as_ref().map(CachedRenderArtifact::from);
    let Some(artifact) = found.filter(|found| found.meta.uid == meta.uid && found.meta.terminating) else {
        return Ok(None);
    };
    // Read the bindings last, because a binding is created before its artifact.
    let is_unbound = super::unbound::is_still(app, &meta.name).await?;
    let has_twin = || render_artifact::duplicate(&app.cache.read(), &artifact).is_some();
    Ok((is_unbound && !has_twin()).then_some(artifact))
}

struct Carried {
    progress: UntagProgress,
    home: Arc<Mutex<UntagProgress>>,
}

impl Drop for Carried {
    fn drop(&mut self) {
        *lock(&self.home) = self.progress.clone();
    }
}

async fn delete_tag(
    app: &App,
    artifact: &CachedRenderArtifact,
    progress: &mut UntagProgress,
) -> Result<Cleaned, CleanupFailure> {
    let endpoint = any_endpoint(app, artifact).await?;
    if second_writer::before_deletion(app, artifact, &endpoint).await? == Verdict::Replaced {
        return Ok(Cleaned::Replaced);
    }
    if let Some(other) = other_hosts::needed_by(app, artifact, &endpoint).await? {
        return Ok(Cleaned::KeptFor(other));
    }
    let status = artifact.status.get();
    // An invalid digest in the status is treated like an absent one.
    let expected = status.digest.as_deref().and_then(|digest| digest.parse::<Digest>().ok());
    let request = UntagRequest {
        endpoint: &endpoint,
        repository: &artifact.coordinates.repository,
        tag: &artifact.coordinates.tag,
        expected: expected.as_ref(),
    };
    let mut signed = signing::from_status(&status.signatures);
    let is_bootstrap = layout::parse_bootstrap_tag(request.tag).is_some();
    // An artifact that was restored without its status does not know its signatures.
    if signed.is_empty() && is_bootstrap && signing::is_on_for(app, artifact.registry.as_ref()) {
        signed.extend(find_signatures(app, &request).await?);
    }
    // A single slow DELETE may take all the time of the attempt.
    let registry = app.registry.with_delete_timeout(CLEANUP_TIMEOUT);
    let cleaned = if artifact.is_overwritten() {
        Cleaned::OnlySignatures
    } else {
        Cleaned::Untagged(untag(&registry, &request, progress).await?)
    };
    // In this order, the tag never holds a chart without its signatures.
    for signatures in signed {
        delete_signatures(&registry, &endpoint, request.repository, &signatures, progress).await?;
    }
    Ok(cleaned)
}

/// Returns the signatures that the registry lists for the chart. Without a known digest, only the tag leads to them.
async fn find_signatures(
    app: &App,
    request: &UntagRequest<'_>,
) -> Result<Option<StoredSignatures>, UntagError> {
    // The repository may never have been created.
    let (registry, endpoint, repository) = (app.registry.for_push(), request.endpoint, request.repository);
    let chart = match request.expected {
        Some(digest) => Some(digest.clone()),
        None => registry.head(endpoint, repository, &Reference::tag(request.tag)).await?,
    };
    let Some(chart) = chart else { return Ok(None) };
    Ok(registry.listed_signatures(endpoint, repository, &chart).await?)
}

/// Records how an attempt has ended.
pub(super) fn cleaned_up(
    ctx: &mut Context<RenderArtifactKind>,
    artifact: &CachedRenderArtifact,
    result: Result<Cleaned, CleanupFailure>,
) {
    let failure = match result {
        Ok(Cleaned::Untagged(outcome)) => return succeeded(ctx, artifact, &outcome),
        Ok(Cleaned::OnlySignatures) => return abandon(ctx, artifact, render_artifact::FOREIGN_CHART),
        Ok(Cleaned::KeptFor(other)) => {
            let note = format!(
                "the tag is kept: RenderArtifact {other} needs it, on another host of the same registry"
            );
            return end(ctx, artifact, event("OCICleanupSkipped", &note));
        }
        Ok(Cleaned::Teardown(what)) => {
            let note = format!("the tag is kept: {what} is being deleted");
            // A terminating namespace takes no events.
            tracing::info!(artifact = %artifact.meta.name, chart = %artifact.coordinates, note, "a chart stays");
            return end(ctx, artifact, event("OCICleanupSkipped", &note));
        }
        // The cleanup ends when the cache shows the mark, and the other artifacts have it.
        Ok(Cleaned::Replaced) => {
            let (delay, now) = (Delay::usual(ctx.rng.f64()), ctx.app.now());
            return ctx.memory().core.cleanup_postponed(delay, now);
        }
        Err(failure) => failure,
    };
    if failure.problem() == CleanupProblem::NoCredentials && ctx.memory().core.has_nothing_to_delete(artifact)
    {
        let note = format!("no tag is deleted, because nothing was pushed: {failure}");
        return end(ctx, artifact, event("OCICleanupSkipped", &note));
    }
    if let Some(wait) = failure.oci_error().and_then(|error| ctx.app.registry.wait_after(error)) {
        let (delay, now) = (Delay { shortest: wait, ..Delay::usual(ctx.rng.f64()) }, ctx.app.now());
        return ctx.memory().core.cleanup_failed(failure.problem(), failure.to_string(), delay, now);
    }
    let Consequence { label, reason, event, retry } = consequence(Failed::Cleanup(&failure));
    metrics::counter!("solar_tag_deletions_total", "result" => label).increment(1);
    let jitter = ctx.rng.f64();
    let now = ctx.app.now();
    let (message, cause) = describe(ctx, artifact, &failure);
    let cause = cause.and_then(|cause| cause.to_status());
    if let Some(reason) = event {
        emit(ctx, artifact, NewEvent { warning: true, reason, note: message.clone() });
    }
    let mut memory = ctx.memory();
    let delay = retry.map_or(Delay::usual(jitter), |retry| Delay {
        shortest: retry.not_before.unwrap_or_default(),
        longest: retry.longest,
        jitter,
    });
    // A deletion that the registry has accepted may still take effect, so no Target may bind the tag yet.
    let is_pending = lock(&memory.progress).delete_accepted();
    let problem = match failure.problem() {
        CleanupProblem::NoCredentials if is_pending => CleanupProblem::Other,
        problem => problem,
    };
    memory.core.cleanup_failed(problem, message.clone(), delay, now);
    memory.owed_condition = reason
        .map(|reason| (artifact.meta.uid.clone(), Wanted::no(oci_cleanup::TYPE, reason, message), cause));
}

/// Returns why the tag was not deleted, and the host or Secret that is at fault.
fn describe(
    ctx: &Context<RenderArtifactKind>,
    artifact: &CachedRenderArtifact,
    failure: &CleanupFailure,
) -> (String, Option<Cause>) {
    let message = format!("{} was not deleted: {failure}", artifact.coordinates);
    let refused = if let CleanupFailure::Untag(error) = failure { error.oci_error() } else { None };
    let (app, registry) = (&ctx.app, artifact.registry.as_ref());
    match (failure, refused) {
        (_, Some(error)) => {
            (access::with_advice(app, message, error, registry), access::cause_of(app, error, registry))
        }
        (CleanupFailure::Access(error), _) => (message, error.cause()),
        (CleanupFailure::TimedOut(_), _) => {
            (message, Some(Cause::Host { host: (*artifact.coordinates.base_url).into(), is_plain: false }))
        }
        _ => (message, None),
    }
}

fn succeeded(ctx: &Context<RenderArtifactKind>, artifact: &CachedRenderArtifact, outcome: &UntagOutcome) {
    metrics::counter!("solar_tag_deletions_total", "result" => "success").increment(1);
    let event = match outcome {
        UntagOutcome::Deleted => event("OCICleanupSucceeded", "the tag was deleted"),
        UntagOutcome::AlreadyGone => event("OCICleanupSucceeded", "the tag was already gone"),
        UntagOutcome::Overwritten { found, expected } => NewEvent {
            warning: true,
            reason: "OCICleanupFailed",
            note: format!(
                "the tag holds {found}, not {expected} that was pushed for this artifact: another client pushed it, \
                 so it is kept"
            ),
        },
    };
    end(ctx, artifact, event);
    *lock(&ctx.memory().progress) = UntagProgress::default();
}

/// Marks the cleanup as complete, and reports it with `event`.
fn end(ctx: &Context<RenderArtifactKind>, artifact: &CachedRenderArtifact, event: NewEvent) {
    emit(ctx, artifact, event);
    log_cleanup(artifact, &[]);
    let mut memory = ctx.memory();
    memory.core.cleanup_ended();
    memory.owed_condition = None;
}

/// Ends the cleanup of an artifact whose tag is not deleted because of `cause`.
pub(super) fn abandon(ctx: &Context<RenderArtifactKind>, artifact: &CachedRenderArtifact, cause: &str) {
    let note = format!("no tag is deleted, because {cause}");
    end(ctx, artifact, NewEvent { warning: true, reason: "OCICleanupFailed", note });
}

/// Ends the cleanup of an artifact whose tag `duplicate` still needs.
pub(super) fn yield_to(
    ctx: &Context<RenderArtifactKind>,
    artifact: &CachedRenderArtifact,
    duplicate: &ObjectName,
) {
    let note = format!("the tag is kept: RenderArtifact {duplicate} represents the same tag");
    end(ctx, artifact, event("OCICleanupSkipped", &note));
}

/// Writes the condition about the last failed attempt to delete the tag. It is kept in memory until the write succeeds.
pub(super) async fn write_owed_condition(ctx: &Context<RenderArtifactKind>) -> Result<(), ReconcileError> {
    let Some((uid, wanted, cause)) = ctx.memory().owed_condition.clone() else { return Ok(()) };
    // If the artifact has bindings again, the earlier failure no longer matters.
    let unheld = with_view(ctx, |view, _| view.artifact.clone().filter(|_| view.bindings.is_empty()));
    let artifact = unheld.filter(|artifact| artifact.meta.uid == uid);
    if let Some(artifact) = artifact {
        let stored = artifact.status.get();
        let mut status = RenderArtifactStatus { cause, ..stored.clone() };
        let now = ctx.app.clock.wall();
        condition::set(&mut status.conditions, &wanted, artifact.meta.generation, now);
        if !condition::same(&status.conditions, &stored.conditions) {
            write_status(ctx, &artifact, &status).await?;
        }
    }
    ctx.memory().owed_condition = None;
    Ok(())
}

/// Records that an unanswered delete request may still take effect.
pub(super) fn note_unanswered(ctx: &Context<RenderArtifactKind>) {
    let now = ctx.app.now();
    let mut memory = ctx.memory();
    let unanswered = lock(&memory.progress).unanswered_write();
    if let Some(at) = unanswered {
        memory.core.write_may_land(now + render_artifact::UNANSWERED_WRITE - at.elapsed());
    }
}
