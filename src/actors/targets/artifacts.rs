//! A Target's requests to the actors of its RenderArtifacts.

use std::sync::Arc;

use object_actors::Context;
use solar_core::render_artifact::{Owner, RENDER_ARTIFACT};
use solar_core::render_binding::Replaced;
use solar_core::store::actor::ActorKey;
use solar_core::targets::{BindRequest, CachedTarget, RecentAction};

use super::{Done, TargetKind, begin};
use crate::actors::shared::error::ReconcileError;
use crate::messages::render_artifact::ArtifactMessage;

pub(super) fn bind(
    ctx: &Context<TargetKind>,
    target: &CachedTarget,
    request: &BindRequest,
) -> Result<Done, ReconcileError> {
    if !begin(ctx, RecentAction::Bind(request.artifact.clone(), request.registry.clone())) {
        return Ok(Done::Before);
    }
    let message = ArtifactMessage::Bind {
        owner: owner(target),
        coordinates: ctx.app.cache.read().shared_coordinates(&request.coordinates),
        registry: request.registry.clone(),
        render_task: request.render_task.clone(),
    };
    ask(ctx, &request.artifact, message).map(|()| Done::Now)
}

pub(super) fn unbind(
    ctx: &Context<TargetKind>,
    target: &CachedTarget,
    artifact: &Arc<str>,
) -> Result<(), ReconcileError> {
    if !begin(ctx, RecentAction::Unbind(artifact.clone())) {
        return Ok(());
    }
    ask(ctx, artifact, ArtifactMessage::Unbind { owner: owner(target) })
}

pub(super) fn mark_replaced(
    ctx: &Context<TargetKind>,
    target: &CachedTarget,
    artifact: &Arc<str>,
    replaced: Replaced,
) -> Result<(), ReconcileError> {
    if !begin(ctx, RecentAction::MarkReplaced(artifact.clone())) {
        return Ok(());
    }
    ask(ctx, artifact, ArtifactMessage::MarkReplaced { owner: owner(target), replaced })
}

fn owner(target: &CachedTarget) -> Owner {
    Owner { target: target.meta.name.clone(), uid: target.meta.uid.clone() }
}

fn ask(
    ctx: &Context<TargetKind>,
    artifact: &Arc<str>,
    request: ArtifactMessage,
) -> Result<(), ReconcileError> {
    let to = ActorKey::new(RENDER_ARTIFACT, ctx.key.object.sibling(artifact.clone()));
    ctx.send(&to, request).map_err(|undelivered| {
        ctx.memory().core.requests.undelivered(artifact);
        ReconcileError::Undelivered { to, undelivered }
    })
}
