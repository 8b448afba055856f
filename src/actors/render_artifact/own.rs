//! The objects as the artifact's actor last wrote or read them, kept until the watch has caught up.

use std::sync::{Arc, Mutex, PoisonError};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use object_actors::Context;
use solar_api::conditions::oci_cleanup;
use solar_api::{RenderArtifact, RenderArtifactStatus, RenderBinding};
use solar_core::render_artifact::{ArtifactMemory, CachedRenderArtifact, View};
use solar_core::render_binding::CachedRenderBinding;
use solar_core::reporting::condition;
use solar_core::reporting::event::NewEvent;
use solar_core::store::pending::PendingWrite;

use super::memory::RenderArtifactKind;
use crate::actors::shared::error::ReconcileError;
use crate::actors::shared::failures::log_change;
use crate::actors::shared::pending_writes;
use crate::adapters::kubernetes::Regarding;

pub(super) async fn write_status(
    ctx: &Context<RenderArtifactKind>,
    artifact: &CachedRenderArtifact,
    wanted: &RenderArtifactStatus,
) -> Result<(), ReconcileError> {
    let wanted = artifact.summarized(wanted.clone(), ctx.app.clock.wall());
    let (meta, stored) = (&artifact.meta, artifact.status.get());
    let written = pending_writes::write_status::<_, RenderArtifact, _>(ctx, meta, &stored, &wanted).await?;
    if let Some(written) = written {
        log_cleanup(artifact, &wanted.conditions);
        keep_artifact(ctx, &written);
    }
    Ok(())
}

/// Logs when the cleanup of the tag starts to fail or recovers: `conditions` are compared with the stored ones.
pub(super) fn log_cleanup(artifact: &CachedRenderArtifact, conditions: &[Condition]) {
    let stored = artifact.status.get().conditions;
    let before = condition::find(&stored, oci_cleanup::TYPE).map(|failure| failure.reason.as_str());
    let (now, message) = condition::find(conditions, oci_cleanup::TYPE)
        .map_or((None, ""), |failure| (Some(failure.reason.as_str()), failure.message.as_str()));
    log_change("RenderArtifact", &artifact.meta.name, before, now, message);
}

pub(super) fn keep_artifact(ctx: &Context<RenderArtifactKind>, artifact: &RenderArtifact) {
    let cached = Arc::new(CachedRenderArtifact::from(artifact));
    let since = ctx.app.now();
    ctx.memory().core.own_artifact = Some(PendingWrite::Present { object: cached, since });
}

pub(super) fn keep_or_forget_artifact(
    ctx: &Context<RenderArtifactKind>,
    left: Option<&RenderArtifact>,
    uid: &str,
) {
    match left {
        Some(left) if left.metadata.uid.as_deref() == Some(uid) => keep_artifact(ctx, left),
        _ => {
            ctx.memory().core.own_artifact =
                Some(PendingWrite::Gone { uid: uid.into(), since: ctx.app.now() });
        }
    }
}

pub(super) fn keep_binding(ctx: &Context<RenderArtifactKind>, binding: &RenderBinding) {
    let cached = Arc::new(CachedRenderBinding::from(binding));
    let since = ctx.app.now();
    let name = cached.meta.name.name.clone();
    ctx.memory().core.own_bindings.insert(name, PendingWrite::Present { object: cached, since });
}

pub(super) fn forget_binding(ctx: &Context<RenderArtifactKind>, binding: &CachedRenderBinding) {
    let gone = PendingWrite::Gone { uid: binding.meta.uid.clone(), since: ctx.app.now() };
    ctx.memory().core.own_bindings.insert(binding.meta.name.name.clone(), gone);
}

pub(super) fn emit(ctx: &Context<RenderArtifactKind>, artifact: &CachedRenderArtifact, event: NewEvent) {
    ctx.app.events.emit(Regarding::new("RenderArtifact", &artifact.meta), event);
}

pub(super) fn event(reason: &'static str, note: &str) -> NewEvent {
    NewEvent { warning: false, reason, note: note.to_owned() }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Calls `at` with the current artifact, its bindings and the actor's memory.
pub(super) fn with_view<T>(
    ctx: &Context<RenderArtifactKind>,
    at: impl FnOnce(&View<'_>, &mut ArtifactMemory) -> T,
) -> T {
    let cache = ctx.app.cache.read();
    let mut memory = ctx.memory();
    let view = View::of(&cache, &ctx.key.object, &mut memory.core);
    at(&view, &mut memory.core)
}

/// Returns the artifact.
pub(super) fn known(ctx: &Context<RenderArtifactKind>) -> Option<Arc<CachedRenderArtifact>> {
    with_view(ctx, |view, _| view.artifact.clone())
}
