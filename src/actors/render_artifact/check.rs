//! Checks in a background task whether the tag exists.

use std::sync::Arc;
use std::time::Duration;

use object_actors::Context;
use oci_registry::{Digest, Endpoint, OciError, Reference, chart_layer, is_placeholder_manifest};
use solar_core::access::failed_check::FailedCheck;
use solar_core::charts::layout;
use solar_core::naming::object::ObjectName;
use solar_core::render_artifact::{CachedRenderArtifact, Claim, TagCheck, Verdict};
use solar_core::reporting::event::NewEvent;
use solar_core::store::actor::ActorKey;
use solar_core::store::table::IndexKey;
use solar_core::targets;
use solar_core::targets::TARGET;
use solar_core::time::moment::Moment;
use solar_core::time::schedule;

use super::credentials::{any_endpoint, endpoint};
use super::memory::{RegistryAnswer, RenderArtifactKind};
use super::own::{known, write_status};
use crate::actors::shared::app::App;
use crate::actors::shared::error::{ReconcileError, failed_check};
use crate::actors::shared::{bootstrap_history, second_writer, signing};
use crate::adapters::kubernetes::Regarding;
use crate::messages::target::TargetMessage;

/// Returns when to check the tag of `artifact`, `interval` from now at the latest.
pub(super) fn next_time(app: &App, artifact: &CachedRenderArtifact, interval: Duration) -> Moment {
    let wall = app.clock.wall_exact();
    let next = schedule::next_time(&artifact.meta.uid, wall, interval);
    app.now() + next.duration_since(wall).unsigned_abs()
}

/// Starts a check of the tag.
pub(super) fn start(ctx: &mut Context<RenderArtifactKind>, artifact: Arc<CachedRenderArtifact>) {
    let interval = ctx.app.options.artifact.check_interval;
    let last_ticket = {
        let mut memory = ctx.memory();
        memory.core.check_began();
        memory.core.schedule_check(interval.map(|interval| next_time(&ctx.app, &artifact, interval)));
        memory.core.last_ticket()
    };
    let app = ctx.app.clone();
    ctx.run_in_background(&artifact.coordinates.base_url.clone(), async move {
        let uid = artifact.meta.uid.clone();
        // The Registry may have another hostname by now, while clusters still use this chart.
        let (found, later) = match any_endpoint(&app, &artifact).await {
            Ok(endpoint) => match see_complete(&app, &artifact, &endpoint).await {
                Ok(found) => (Ok(found), later_bootstrap(&app, &artifact, &endpoint).await),
                Err(failed) => (Err(failed), None),
            },
            Err(error) => (Err(error.to_string().into()), None),
        };
        RegistryAnswer::TagChecked { uid, last_ticket, found, later }
    });
}

/// Starts a check of the tag with the credentials of the Registry named by a Target that wants to bind. If another
/// background task is running, the waiting requests are reconsidered when it ends.
pub(super) fn for_bind(ctx: &mut Context<RenderArtifactKind>, registry: ObjectName) {
    let Some(artifact) = known(ctx) else { return };
    {
        let mut memory = ctx.memory();
        if memory.core.task().is_some() {
            return;
        }
        memory.core.check_began();
    }
    let app = ctx.app.clone();
    ctx.run_in_background(&artifact.coordinates.base_url.clone(), async move {
        let uid = artifact.meta.uid.clone();
        let found = see(&app, "Target", &artifact, Some(&registry)).await;
        RegistryAnswer::TagForBind(TagCheck { uid, registry, found })
    });
}

/// Returns the digest in the tag if the registry has the chart's layer and signatures, too. A garbage collection may have
/// deleted them. The placeholder manifest of an interrupted cleanup does not count.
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
    let lost = has_lost_signatures(app, artifact, endpoint, &manifest.digest).await;
    if lost.map_err(|error| failed_check(&error))? {
        tracing::warn!(artifact = %artifact.meta.name, "the signatures of a chart are lost");
        return Ok(None);
    }
    Ok(Some(manifest.digest.as_str().to_owned()))
}

/// Returns whether `chart` was signed, has to be signed, and lacks its signatures.
async fn has_lost_signatures(
    app: &App,
    artifact: &CachedRenderArtifact,
    endpoint: &Endpoint,
    chart: &Digest,
) -> Result<bool, OciError> {
    // Nothing signs a replaced chart again, and it must not count as lost while a cluster may use it.
    let has_task = app.cache.read().render_tasks.count(&IndexKey::Artifact(artifact.meta.name.clone())) > 0;
    // While there are several, a job is replacing them.
    match &signing::from_status(&artifact.status.get().signatures)[..] {
        [stored]
            if stored.subject == *chart
                && has_task
                && signing::is_on_for(app, artifact.registry.as_ref()) =>
        {
            Ok(!app.registry.has_signatures(endpoint, &artifact.coordinates.repository, stored).await?)
        }
        _ => Ok(false),
    }
}

/// Returns a later version in the registry, if `artifact` is the latest known bootstrap chart of a Target. A forged chart
/// must not choose the Target's next version, so with signing it needs a signature.
async fn later_bootstrap(app: &App, artifact: &CachedRenderArtifact, endpoint: &Endpoint) -> Option<i64> {
    let (target, own) = targets::latest_bootstrap(&app.cache.read(), artifact)?;
    let repository = &artifact.coordinates.repository;
    let (claim, registry) = (Claim::of(&app.cache.read(), artifact)?, &app.patient_registry);
    let listed = second_writer::listed(registry, endpoint, &claim).await.ok()??;
    // The chart of a successor is no sign of a restore.
    if let Ok(Verdict::Replaced) = second_writer::verify(app, registry, endpoint, &claim, Some(&listed)).await
    {
        return None;
    }
    let highest = listed.last().copied().filter(|it| *it > own)?;
    let tag = layout::bootstrap_tag(highest);
    if bootstrap_history::is_trusted(app, endpoint, &target, (repository, &tag)).await? {
        return Some(highest);
    }
    // The Target may have pushed that chart meanwhile, and is about to sign it.
    if targets::latest_bootstrap(&app.cache.read(), artifact).is_some() {
        let note = format!(
            "The registry has {repository}:{tag}, which is later than the bootstrap chart of this Target, but lacks its signature. \
             Delete that tag if it is foreign. After a restore, put the signing key of that time back"
        );
        let event = NewEvent { warning: true, reason: "LaterBootstrap", note };
        app.events.emit(Regarding::new("Target", &target.meta), event);
    }
    None
}

/// Tells the Target of `artifact` if it does not know the version `highest`. The API server was probably restored from a backup,
/// and the cluster installs that later chart.
pub(super) fn tell_of_later_bootstrap(
    ctx: &Context<RenderArtifactKind>,
    artifact: &CachedRenderArtifact,
    highest: i64,
) {
    // The Target may have got its next chart meanwhile.
    let Some((target, version)) = targets::latest_bootstrap(&ctx.app.cache.read(), artifact) else { return };
    if highest <= version.max(target.status.get().bootstrap_version) {
        return;
    }
    let note = format!(
        "The registry has {}:{}, which is later than the bootstrap chart of this Target, probably because the API server was \
         restored from a backup. Apply git, and then run `solar-controller recover`",
        artifact.coordinates.repository,
        layout::bootstrap_tag(highest)
    );
    tracing::warn!(owner = %target.meta.name, note, "the registry has a later bootstrap chart");
    let event = NewEvent { warning: true, reason: "LaterBootstrap", note };
    ctx.app.events.emit(Regarding::new("Target", &target.meta), event);
    let message = TargetMessage::LaterChart { registry: target.registry.clone(), version: highest };
    // Without this message, the Target still looks before its next chart.
    let _ = ctx.send(&ActorKey::new(TARGET, target.meta.name.clone()), message);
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
    let found = app.patient_registry.head(&endpoint, &artifact.coordinates.repository, &tag).await;
    found.map(|digest| digest.map(|digest| digest.as_str().to_owned())).map_err(|error| failed_check(&error))
}

/// Records what a check has found.
pub(super) async fn tag_checked(
    ctx: &mut Context<RenderArtifactKind>,
    artifact: &CachedRenderArtifact,
    found: Result<Option<String>, FailedCheck>,
) -> Result<(), ReconcileError> {
    match found {
        Ok(found) => {
            let pushed = artifact.status.get().digest;
            let missed = ctx.memory().core.missed().map(str::to_owned);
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
                    ctx.memory().core.check_failed(&FailedCheck::default(), now, jitter);
                    return Err(error);
                }
            }
            let missed = if found.is_none() { pushed.or(missed) } else { None };
            ctx.memory().core.check_succeeded(&artifact.meta.uid, missed);
        }
        Err(failed) => {
            let (now, jitter) = (ctx.app.now(), ctx.rng.f64());
            if ctx.memory().core.check_failed(&failed, now, jitter) == 1 {
                tracing::info!(artifact = %artifact.meta.name, error = failed.cause, "a tag cannot be checked; retrying");
            }
        }
    }
    Ok(())
}
