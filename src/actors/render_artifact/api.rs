//! Reads the artifact and its bindings from the API server, and changes them.

use std::collections::BTreeSet;

use either::Either;
use object_actors::Context;
use solar_api::{RenderArtifact, RenderBinding};
use solar_core::naming::object::ObjectName;
use solar_core::render_binding::CachedRenderBinding;
use solar_core::store::pending::PendingWrite;
use solar_core::time::moment::Moment;

use super::memory::RenderArtifactKind;
use super::own::{forget_binding, keep_artifact, keep_binding, keep_or_forget_artifact, known, with_view};
use crate::actors::shared::app::App;
use crate::actors::shared::error::ReconcileError;
use crate::actors::shared::references::refer_to_registry;
use crate::adapters::kubernetes::{ApiError, Expect, Listed};

/// Returns whether an artifact still needs its tag according to API reads: it is not being deleted, or has bindings.
pub(super) async fn stays(app: &App, name: &ObjectName) -> Result<bool, ApiError> {
    let Some(artifact) = app.api.get::<RenderArtifact>(name).await? else { return Ok(false) };
    if artifact.metadata.deletion_timestamp.is_none() {
        return Ok(true);
    }
    Ok(!bindings_of(app, name).await?.is_empty())
}

/// Like [`read`], but fails on an unreadable binding. Used before the artifact is released, because that binding may
/// still use it.
pub(super) async fn confirm(ctx: &Context<RenderArtifactKind>) -> Result<(), ReconcileError> {
    match read(ctx).await? {
        Some(unreadable) if !ctx.memory().core.is_confirmed() => Err(unreadable.into()),
        _ => Ok(()),
    }
}

/// Reads the artifact and its bindings from the API server, and remembers them. Returns the error of a binding that
/// cannot be parsed.
pub(super) async fn read(ctx: &Context<RenderArtifactKind>) -> Result<Option<ApiError>, ReconcileError> {
    let (known, bound) = with_view(ctx, |view, _| {
        (view.artifact.clone(), view.bindings.values().cloned().collect::<Vec<_>>())
    });
    let artifact = ctx.app.api.get::<RenderArtifact>(&ctx.key.object).await?;
    let bindings = if artifact.as_ref().is_some_and(|found| found.metadata.deletion_timestamp.is_none()) {
        list_bindings(&ctx.app, &ctx.key.object).await?
    } else {
        bindings_of(&ctx.app, &ctx.key.object).await?
    };
    match (&artifact, &known) {
        (Some(found), _) => keep_artifact(ctx, found),
        (None, Some(known)) => keep_or_forget_artifact(ctx, None, &known.meta.uid),
        (None, None) => ctx.memory().core.own_artifact = None,
    }
    let listed: BTreeSet<_> = bindings.iter().filter_map(|binding| binding.meta.name.as_deref()).collect();
    for binding in bound.iter().filter(|binding| !listed.contains(&*binding.meta.name.name)) {
        forget_binding(ctx, binding);
    }
    let mut readable = 0;
    let mut unreadable = None;
    for binding in bindings {
        match binding.whole() {
            Ok(binding) => {
                keep_binding(ctx, &binding);
                readable += 1;
            }
            Err(error) => unreadable = Some(error),
        }
    }
    ctx.memory().core.read(unreadable.is_none() || readable > 0);
    Ok(unreadable)
}

/// Reads the objects that this actor has deleted, but that the watch still shows. It reads them by name, because lists would
/// overload the API server when a slow watch affects the whole fleet.
pub(super) async fn read_deleted(ctx: &Context<RenderArtifactKind>) -> Result<(), ReconcileError> {
    let (name, now) = (&ctx.key.object, ctx.app.now());
    let is_due = |due: Option<Moment>| due.is_some_and(|due| due <= now);
    let (artifact, bindings) = {
        let core = &ctx.memory().core;
        (core.own_artifact.clone(), core.own_bindings.clone())
    };
    if let Some(own @ PendingWrite::Gone { uid, .. }) = &artifact
        && is_due(own.deletion_due())
    {
        let found = ctx.app.api.get::<RenderArtifact>(name).await?;
        keep_or_forget_artifact(ctx, found.as_ref(), uid);
    }
    for (binding, own) in &bindings {
        let PendingWrite::Gone { uid, .. } = own else { continue };
        if !is_due(own.deletion_due()) {
            continue;
        }
        let found = ctx.app.api.get::<RenderBinding>(&name.sibling(binding.clone())).await?;
        let own_bindings = &mut ctx.memory().core.own_bindings;
        if found.is_some_and(|it| it.metadata.uid.as_deref() == Some(uid)) {
            own_bindings.remove(binding);
        } else {
            own_bindings.insert(binding.clone(), PendingWrite::Gone { uid: uid.clone(), since: now });
        }
    }
    Ok(())
}

/// Like [`list_bindings`], for an artifact that is gone or being deleted. The CRD of the bindings may be gone, too.
pub(super) async fn bindings_of(
    app: &App,
    artifact: &ObjectName,
) -> Result<Vec<Listed<RenderBinding>>, ApiError> {
    app.api.or_default_without_crd(list_bindings(app, artifact).await).await
}

/// Returns the bindings of `artifact` from the API server.
async fn list_bindings(app: &App, artifact: &ObjectName) -> Result<Vec<Listed<RenderBinding>>, ApiError> {
    app.api.list_leniently_by(Some(&artifact.namespace), "spec.renderArtifactRef.name", &artifact.name).await
}

pub(super) async fn repin(
    ctx: &Context<RenderArtifactKind>,
    registry: &ObjectName,
) -> Result<(), ReconcileError> {
    let Some(artifact) = known(ctx) else { return Ok(()) };
    let expect = Expect::unchanged(&artifact.meta);
    let change = refer_to_registry(&ctx.key.object.namespace, registry);
    let patched: RenderArtifact = ctx.app.api.merge(&ctx.key.object, expect, change).await?;
    keep_artifact(ctx, &patched);
    Ok(())
}

pub(super) async fn delete_binding(
    ctx: &Context<RenderArtifactKind>,
    binding: &CachedRenderBinding,
) -> Result<(), ReconcileError> {
    let expect = Expect::same(&binding.meta.uid);
    let left = ctx.app.api.delete::<RenderBinding>(&binding.meta.name, expect).await?;
    match left {
        // Another controller's finalizer keeps it: it counts until it is gone.
        Some(Either::Left(left)) if left.metadata.deletion_timestamp.is_some() => keep_binding(ctx, &left),
        _ => forget_binding(ctx, binding),
    }
    Ok(())
}
