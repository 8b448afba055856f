//! The background tasks that use a registry: they check the tag and try to delete it. They run outside of reconciles,
//! and a later reconcile processes their result.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use object_actors::{Context, Retry};
use oci_registry::{
    Credentials, Digest, Endpoint, Reference, UntagOutcome, UntagProgress, UntagRequest, chart_layer,
    is_placeholder_manifest, untag,
};
use solar_api::RenderArtifact;
use solar_api::conditions::oci_cleanup;
use solar_core::backoff::{self, FailedCheck};
use solar_core::condition::{self, Wanted};
use solar_core::event::NewEvent;
use solar_core::moment::Moment;
use solar_core::object::{Meta, ObjectName};
use solar_core::render_artifact::{self, ArtifactMemory, CachedRenderArtifact, CleanupProblem, TagCheck};
use solar_core::{layout, schedule, target};

use super::api::{bindings_of, stays};
use super::credentials::{cleanup_fingerprint, endpoint, other_registries};
use super::memory::{CLEANUP_TIMEOUT, Cleaned, Finding, RenderArtifactKind};
use super::other_hosts;
use super::own::{emit, event, known, lock, log_cleanup, with_view, write_status};
use crate::actors::access::{self, AccessError};
use crate::actors::app::App;
use crate::actors::error::{CleanupFailure, Consequence, Failed, ReconcileError, consequence, failed_check};
use crate::adapters::kubernetes::{ApiError, Regarding};

/// First delay after a failed attempt.
const RETRY_BASE: Duration = Duration::from_secs(1);
/// First delay after a failed check for a Target that wants to bind.
const BIND_RETRY_BASE: Duration = Duration::from_secs(5);
/// Longest delay after a failed attempt.
const RETRY_CAP: Duration = Duration::from_secs(300);

/// Returns when to check the tag of `artifact`, `interval` from now at the latest.
pub(super) fn next_check(app: &App, artifact: &CachedRenderArtifact, interval: Duration) -> Moment {
    let wall = app.clock.wall_exact();
    let next = schedule::next_time(&artifact.meta.uid, wall, interval);
    app.now() + next.duration_since(wall).unsigned_abs()
}

/// Starts a check of the tag.
pub(super) fn check_tag(ctx: &mut Context<RenderArtifactKind>, artifact: Arc<CachedRenderArtifact>) {
    let interval = ctx.app.options.artifact.check_interval;
    let (last_ticket, other_registries) = {
        let cache = ctx.app.cache.read();
        let mut memory = ctx.memory();
        memory.core.background_task = true;
        memory.core.check_at = interval.map(|interval| next_check(&ctx.app, &artifact, interval));
        let named = &memory.core.cleanup.other_registries;
        (memory.core.last_ticket, other_registries(&cache, &artifact, named))
    };
    let app = ctx.app.clone();
    ctx.run_in_background(&artifact.coordinates.base_url.clone(), async move {
        let uid = artifact.meta.uid.clone();
        // The Registry may have another hostname by now, while clusters still use this chart.
        let found = match any_endpoint(&app, &artifact, &other_registries).await {
            Ok(endpoint) => {
                let found = see_complete(&app, &artifact, &endpoint).await;
                if found.is_ok() {
                    warn_of_later_bootstrap(&app, &artifact, &endpoint).await;
                }
                found
            }
            Err(error) => Err(error.to_string().into()),
        };
        Finding::TagChecked { uid, last_ticket, found }
    });
}

/// Starts a check of the tag with the credentials of the Registry named by a Target that wants to bind. If another
/// background task is running, the waiting requests are reconsidered when it ends.
pub(super) fn check_tag_for_bind(ctx: &mut Context<RenderArtifactKind>, registry: ObjectName) {
    let Some(artifact) = known(ctx) else { return };
    {
        let mut memory = ctx.memory();
        if memory.core.background_task {
            return;
        }
        memory.core.background_task = true;
        memory.core.cleaning = false;
    }
    let app = ctx.app.clone();
    ctx.run_in_background(&artifact.coordinates.base_url.clone(), async move {
        let uid = artifact.meta.uid.clone();
        let found = see(&app, "Target", &artifact, Some(&registry)).await;
        Finding::TagForBind(TagCheck { uid, registry, found })
    });
}

/// Returns the digest in the tag if the registry has the chart's layer, too. A garbage collection during the push may have
/// deleted it. The placeholder manifest of an interrupted cleanup does not count.
async fn see_complete(
    app: &App,
    artifact: &CachedRenderArtifact,
    endpoint: &Endpoint,
) -> Result<Option<String>, FailedCheck> {
    let repository = &artifact.coordinates.repository;
    let tag = Reference::tag(artifact.coordinates.tag.to_string());
    let manifest = app.registry.manifest(endpoint, repository, &tag).await;
    let manifest = manifest.map_err(|error| failed_check(&error))?;
    let Some(manifest) = manifest.filter(|manifest| !is_placeholder_manifest(&manifest.bytes)) else {
        return Ok(None);
    };
    if let Some((layer, _)) = chart_layer(&manifest.bytes) {
        let has_layer = app.registry.has_blob(endpoint, repository, &layer).await;
        if !has_layer.map_err(|error| failed_check(&error))? {
            return Ok(None);
        }
    }
    Ok(Some(manifest.digest.as_str().to_owned()))
}

/// Warns if `artifact` is the latest known bootstrap chart of a Target, and the registry has a later one. The API server was
/// probably restored from a backup, and clusters install the later chart.
async fn warn_of_later_bootstrap(app: &App, artifact: &CachedRenderArtifact, endpoint: &Endpoint) {
    let latest = || target::latest_bootstrap(&app.cache.read(), artifact);
    if latest().is_none() {
        return;
    }
    let repository = &artifact.coordinates.repository;
    // Some accounts may not list tags.
    let tags = app.registry.tags(endpoint, repository).await.unwrap_or_default();
    let highest = tags.iter().filter_map(|tag| layout::parse_bootstrap_tag(tag)).max();
    // The Target may have got its next chart meanwhile.
    let (Some(highest), Some((target, version))) = (highest, latest()) else { return };
    if highest <= version.max(target.status.get().bootstrap_version) {
        return;
    }
    let (namespace, name) = (&target.meta.name.namespace, &target.meta.name.name);
    let note = format!(
        "The registry has {repository}:{}, which is later than the bootstrap chart of this Target, probably because the API \
         server was restored from a backup. The cluster installs the later chart. Check the Releases of this Target, then let \
         it continue after that version: kubectl patch target {name} -n {namespace} --subresource=status --type=merge \
         -p '{{\"status\":{{\"bootstrapVersion\":{highest}}}}}'",
        layout::bootstrap_tag(highest)
    );
    tracing::warn!(target = %target.meta.name, note, "the registry has a later bootstrap chart");
    let event = NewEvent { warning: true, reason: "LaterBootstrap", note };
    app.events.emit(Regarding::new("Target", &target.meta), event);
}

/// Returns the digest in the tag, using the credentials of `registry` and the permissions of an object of `kind`.
async fn see(
    app: &App,
    kind: &'static str,
    artifact: &CachedRenderArtifact,
    registry: Option<&ObjectName>,
) -> Result<Option<String>, FailedCheck> {
    let endpoint = endpoint(app, kind, artifact, registry).await.map_err(|error| error.to_string())?;
    let tag = Reference::tag(artifact.coordinates.tag.to_string());
    let found = app.registry.head(&endpoint, &artifact.coordinates.repository, &tag).await;
    found.map(|digest| digest.map(|digest| digest.as_str().to_owned())).map_err(|error| failed_check(&error))
}

/// Starts an attempt to delete the tag.
pub(super) fn send_cleanup(ctx: &mut Context<RenderArtifactKind>, artifact: Arc<CachedRenderArtifact>) {
    let (fingerprint, other_registries) = {
        let cache = ctx.app.cache.read();
        let other_registries =
            other_registries(&cache, &artifact, &ctx.memory().core.cleanup.other_registries);
        (cleanup_fingerprint(&cache, &artifact, &other_registries), other_registries)
    };
    let progress = {
        let mut memory = ctx.memory();
        memory.core.background_task = true;
        memory.core.cleanup.fingerprint = Some(fingerprint);
        if memory.progress_uid != artifact.meta.uid {
            memory.progress_uid = artifact.meta.uid.clone();
            memory.progress = Arc::default();
        }
        memory.progress.clone()
    };
    let app = ctx.app.clone();
    ctx.run_in_background(&artifact.coordinates.base_url.clone(), async move {
        clean_up(&app, &artifact, &other_registries, progress).await.unwrap_or_else(Finding::NotConfirmed)
    });
}

async fn clean_up(
    app: &App,
    artifact: &CachedRenderArtifact,
    other_registries: &BTreeSet<ObjectName>,
    progress: Arc<Mutex<UntagProgress>>,
) -> Result<Finding, ReconcileError> {
    // This task may have waited a long time for a slow registry, so the earlier reads are no longer valid.
    let Some(artifact) = still_unbound(app, &artifact.meta).await? else { return Ok(Finding::NotTried) };
    // The progress of earlier attempts is written back even if this task is dropped midway.
    let known = lock(&progress).clone();
    let mut carried = Carried { progress: known, home: progress };
    let attempt = delete_tag(app, &artifact, other_registries, &mut carried.progress);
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
            return Ok(Finding::NotTried);
        }
    }
    Ok(Finding::CleanedUp { uid: artifact.meta.uid, result })
}

/// Returns the current artifact if API reads confirm that its tag should still be deleted.
async fn still_unbound(app: &App, meta: &Meta) -> Result<Option<CachedRenderArtifact>, ApiError> {
    let found = app.api.get::<RenderArtifact>(&meta.name).await?;
    let found = found.as_ref().map(CachedRenderArtifact::from);
    let Some(artifact) = found.filter(|found| found.meta.uid == meta.uid && found.meta.terminating) else {
        return Ok(None);
    };
    // Read the bindings last, because a binding is created before its artifact.
    let bindings = bindings_of(app, &meta.name).await?;
    let has_twin = || render_artifact::duplicate(&app.cache.read(), &artifact).is_some();
    Ok((bindings.is_empty() && !has_twin()).then_some(artifact))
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
    other_registries: &BTreeSet<ObjectName>,
    progress: &mut UntagProgress,
) -> Result<Cleaned, CleanupFailure> {
    let endpoint = any_endpoint(app, artifact, other_registries).await?;
    if let Some(other) = other_hosts::needed_by(app, artifact, &endpoint).await? {
        return Ok(Cleaned::KeptFor(other));
    }
    // An invalid digest in the status is treated like an absent one.
    let expected = artifact.status.get().digest.as_deref().and_then(|digest| digest.parse::<Digest>().ok());
    let request = UntagRequest {
        endpoint: &endpoint,
        repository: &artifact.coordinates.repository,
        tag: &artifact.coordinates.tag,
        expected: expected.as_ref(),
    };
    Ok(Cleaned::Untagged(untag(&app.registry, &request, progress).await?))
}

/// Returns an endpoint with the artifact's own credentials, or else those of another Registry. If there are none, the
/// result is that of the artifact's own Registry, which may allow anonymous requests.
async fn any_endpoint(
    app: &App,
    artifact: &CachedRenderArtifact,
    other_registries: &BTreeSet<ObjectName>,
) -> Result<Endpoint, AccessError> {
    let own = endpoint(app, "RenderArtifact", artifact, artifact.registry.as_ref()).await;
    let is_anonymous = own.as_ref().is_ok_and(|own| own.credentials == Credentials::Anonymous);
    if matches!(own, Ok(_) | Err(AccessError::Api(_))) && !is_anonymous {
        return own;
    }
    for other in other_registries {
        if let Ok(found) = endpoint(app, "RenderArtifact", artifact, Some(other)).await {
            return Ok(found);
        }
    }
    other_hosts::after_change(app, artifact).await.map_or(own, Ok)
}

/// Processes the result of a background task.
pub(super) async fn handle_result(ctx: &mut Context<RenderArtifactKind>) -> Result<(), ReconcileError> {
    let Some(finding) = ctx.found.take() else {
        if ctx.memory().core.background_task && !ctx.is_background_running {
            died(ctx);
        }
        return Ok(());
    };
    ctx.memory().core.background_task = false;
    let artifact = known(ctx);
    match finding {
        Finding::TagChecked { uid, last_ticket, found } => {
            let Some(artifact) = artifact.filter(|artifact| artifact.meta.uid == uid) else { return Ok(()) };
            // A push may have changed the tag since the check.
            let is_outdated = ctx.memory().core.last_ticket != last_ticket;
            if is_outdated && !artifact.meta.terminating {
                return Ok(());
            }
            tag_checked(ctx, &artifact, found).await
        }
        Finding::TagForBind(mut tag_check) => {
            let jitter = ctx.rng.f64();
            let mut memory = ctx.memory();
            match &mut tag_check.found {
                Ok(_) => memory.core.check_failures = 0,
                Err(failed) => {
                    let failures = memory.core.check_failures;
                    failed.retry_after = Some(failed.delay(failures, BIND_RETRY_BASE, RETRY_CAP, jitter));
                    memory.core.check_failures += 1;
                }
            }
            memory.core.tag_check = Some(tag_check);
            Ok(())
        }
        // This reconcile reads the objects again before it decides.
        Finding::NotTried => Ok(()),
        Finding::NotConfirmed(error) => {
            // The problem that an earlier attempt reported is kept.
            let (now, jitter) = (ctx.app.now(), ctx.rng.f64());
            retry_cleanup(&mut ctx.memory().core, Retry::backoff(RETRY_CAP), now, jitter);
            Err(error)
        }
        Finding::CleanedUp { uid, result } => {
            // This concerns the tag, so it applies even if the artifact was replaced.
            note_unanswered(ctx);
            if let Some(artifact) = artifact.filter(|artifact| artifact.meta.uid == uid) {
                cleaned_up(ctx, &artifact, result);
            }
            Ok(())
        }
    }
}

/// Handles a background task that ended without a result. What it wrote may still take effect.
fn died(ctx: &mut Context<RenderArtifactKind>) {
    let now = ctx.app.now();
    let jitter = ctx.rng.f64();
    let mut memory = ctx.memory();
    memory.core.background_task = false;
    if memory.core.cleaning {
        let until = Some(now + render_artifact::UNANSWERED_WRITE);
        memory.core.under_way_until = memory.core.under_way_until.max(until);
        memory.core.untouched = None;
        let cause = "the attempt was cut short".to_owned();
        retry_cleanup(&mut memory.core, Retry::backoff(RETRY_CAP), now, jitter);
        note_problem(&mut memory.core, CleanupProblem::Other, cause);
    } else {
        postpone_check(&mut memory.core, &FailedCheck::default(), now, jitter);
        // The senders repeat their requests.
        memory.waiting.clear();
    }
}

async fn tag_checked(
    ctx: &mut Context<RenderArtifactKind>,
    artifact: &CachedRenderArtifact,
    found: Result<Option<String>, FailedCheck>,
) -> Result<(), ReconcileError> {
    match found {
        Ok(found) => {
            let pushed = artifact.status.get().digest;
            let missed = ctx.memory().core.missed.clone();
            let wanted = artifact.after_check(found.as_deref(), missed.as_deref(), ctx.app.clock.wall());
            if wanted.digest != pushed {
                if let Some(pushed) = &pushed {
                    let found = found.as_deref().unwrap_or("nothing");
                    let chart = artifact.address();
                    tracing::warn!(artifact = %artifact.meta.name, chart, found, pushed, "a tag does not hold the chart that was pushed");
                }
                // The check counts only once this is written, because it tells the owners that their chart has to be
                // pushed again.
                if let Err(error) = write_status(ctx, artifact, &wanted).await {
                    let (now, jitter) = (ctx.app.now(), ctx.rng.f64());
                    postpone_check(&mut ctx.memory().core, &FailedCheck::default(), now, jitter);
                    return Err(error);
                }
            }
            let mut memory = ctx.memory();
            memory.core.check_failures = 0;
            memory.core.missed = if found.is_none() { pushed.or(missed) } else { None };
            memory.core.in_doubt = false;
            memory.core.checked = Some(artifact.meta.uid.clone());
        }
        Err(failed) => {
            let (now, jitter) = (ctx.app.now(), ctx.rng.f64());
            let is_first = ctx.memory().core.check_failures == 0;
            postpone_check(&mut ctx.memory().core, &failed, now, jitter);
            if is_first {
                tracing::info!(artifact = %artifact.meta.name, error = failed.cause, "a tag cannot be checked; retrying");
            }
        }
    }
    Ok(())
}

fn cleaned_up(
    ctx: &mut Context<RenderArtifactKind>,
    artifact: &CachedRenderArtifact,
    result: Result<Cleaned, CleanupFailure>,
) {
    let failure = match result {
        Ok(Cleaned::Untagged(outcome)) => return succeeded(ctx, artifact, &outcome),
        Ok(Cleaned::KeptFor(other)) => {
            let note = format!(
                "the tag is kept: RenderArtifact {other} needs it, on another host of the same registry"
            );
            return end(ctx, artifact, event("OCICleanupSkipped", &note));
        }
        Err(failure) => failure,
    };
    if failure.problem() == CleanupProblem::NoCredentials {
        if ctx.memory().core.has_nothing_to_delete(artifact) {
            let note = format!("no tag is deleted, because nothing was pushed: {failure}");
            end(ctx, artifact, event("OCICleanupSkipped", &note));
            return;
        }
    } else {
        // The attempt may have written to the tag.
        ctx.memory().core.untouched = None;
    }
    let Consequence { label, reason, event, retry } = consequence(Failed::Cleanup(&failure));
    metrics::counter!("solar_tag_deletions_total", "result" => label).increment(1);
    let jitter = ctx.rng.f64();
    let now = ctx.app.now();
    let message = message(ctx, artifact, &failure);
    if let Some(reason) = event {
        emit(ctx, artifact, NewEvent { warning: true, reason, note: message.clone() });
    }
    let mut memory = ctx.memory();
    retry_cleanup(&mut memory.core, retry.unwrap_or(Retry::backoff(RETRY_CAP)), now, jitter);
    note_problem(&mut memory.core, failure.problem(), message.clone());
    memory.owed_condition =
        reason.map(|reason| (artifact.meta.uid.clone(), Wanted::no(oci_cleanup::TYPE, reason, message)));
}

/// Returns why the tag was not deleted, with advice if the registry rejected the credentials.
fn message(
    ctx: &Context<RenderArtifactKind>,
    artifact: &CachedRenderArtifact,
    failure: &CleanupFailure,
) -> String {
    let message = format!("{} was not deleted: {failure}", artifact.coordinates);
    let refused = if let CleanupFailure::Untag(error) = failure { error.oci_error() } else { None };
    match refused {
        Some(error) => access::with_advice(&ctx.app, message, error, artifact.registry.as_ref()),
        None => message,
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
    memory.core.cleanup = render_artifact::Cleanup { done: true, ..render_artifact::Cleanup::default() };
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
    let Some((uid, wanted)) = ctx.memory().owed_condition.clone() else { return Ok(()) };
    // If the artifact has bindings again, the earlier failure no longer matters.
    let unheld = with_view(ctx, |view, _| view.artifact.clone().filter(|_| view.bindings.is_empty()));
    let artifact = unheld.filter(|artifact| artifact.meta.uid == uid);
    if let Some(artifact) = artifact {
        let stored = artifact.status.get();
        let mut status = stored.clone();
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
fn note_unanswered(ctx: &Context<RenderArtifactKind>) {
    let now = ctx.app.now();
    let mut memory = ctx.memory();
    let unanswered = lock(&memory.progress).unanswered_write();
    if let Some(at) = unanswered {
        let until = now + render_artifact::UNANSWERED_WRITE - at.elapsed();
        memory.core.under_way_until = memory.core.under_way_until.max(Some(until));
    }
}

fn note_problem(memory: &mut ArtifactMemory, problem: CleanupProblem, cause: String) {
    memory.cleanup.cause = Some(cause);
    memory.cleanup.problem = Some(problem);
}

/// Sets the time of the next attempt. `retry_after` is the delay that the server asked for.
fn retry_cleanup(memory: &mut ArtifactMemory, retry: Retry, now: Moment, jitter: f64) {
    let wait = backoff::delay(memory.cleanup.failures, RETRY_BASE, retry.longest, jitter);
    memory.cleanup.failures += 1;
    memory.cleanup.retry_at = Some(now + wait.max(retry.not_before.unwrap_or_default()));
}

fn postpone_check(memory: &mut ArtifactMemory, failed: &FailedCheck, now: Moment, jitter: f64) {
    let wait = failed.delay(memory.check_failures, RETRY_BASE, RETRY_CAP, jitter);
    memory.check_failures += 1;
    memory.check_not_before = Some(now + wait);
    // The tag of an artifact in use is checked again soon, not only at the next regular time.
    memory.check_at = Some(now);
}
