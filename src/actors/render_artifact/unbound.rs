//! Confirms that an artifact has no binding, before it or its tag is deleted.
//!
//! The [barrier](crate::actors::watch::barrier) only ever confirms that there is none. In every other case, the bindings are listed.

use object_actors::Context;
use solar_api::{RenderArtifact, RenderBinding};
use solar_core::naming::object::ObjectName;
use solar_core::render_artifact::CachedRenderArtifact;
use solar_core::store::table::IndexKey;

use super::api::{bindings_of, confirm};
use super::memory::RenderArtifactKind;
use super::own::{keep_artifact, with_view};
use crate::actors::shared::app::App;
use crate::actors::shared::error::ReconcileError;
use crate::actors::watch::barrier::{self, Ticket};
use crate::adapters::kubernetes::ApiError;

/// A request to the barrier.
#[derive(Debug)]
pub(super) struct Asked {
    ticket: Ticket,
    /// The resourceVersion of the artifact at that time. The bindings must be read after each change of it.
    version: Box<str>,
}

/// How far [`read`] has come.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Reading {
    Done,
    /// The barrier wakes the actor.
    Waits,
}

/// Makes sure that the actor knows its `artifact` and the bindings as the API server has them.
pub(super) async fn read(
    ctx: &Context<RenderArtifactKind>,
    artifact: &CachedRenderArtifact,
) -> Result<Reading, ReconcileError> {
    let (app, name, version) = (&ctx.app, &ctx.key.object, &*artifact.meta.resource_version);
    let asked = ctx.memory().asked.take().filter(|it| *it.version == *version);
    let seems_unbound = with_view(ctx, |view, _| view.bindings.is_empty());
    if seems_unbound {
        let proof = match barrier::of::<RenderBinding>(app, Some(&name.namespace)) {
            Ok(barrier) => {
                let asked =
                    asked.unwrap_or_else(|| Asked { ticket: barrier.ask(&ctx.key), version: version.into() });
                let Some(answer) = barrier.answer(asked.ticket) else {
                    ctx.memory().asked = Some(asked);
                    return Ok(Reading::Waits);
                };
                answer
            }
            Err(reason) => Err(reason),
        };
        if barrier::accept::<RenderBinding>(proof) && !has_cached_binding(app, name) {
            let found = app.api.get::<RenderArtifact>(name).await?;
            if let Some(found) = found.filter(|it| it.metadata.resource_version.as_deref() == Some(version)) {
                keep_artifact(ctx, &found);
                let core = &mut ctx.memory().core;
                // The cache now shows the results of all these writes.
                core.own_bindings.clear();
                core.read(true);
                return Ok(Reading::Done);
            }
        }
    }
    confirm(ctx).await.map(|()| Reading::Done)
}

/// Returns whether `artifact` still has no binding, after [`read`] has confirmed that for its deletion.
pub(super) async fn is_still(app: &App, artifact: &ObjectName) -> Result<bool, ApiError> {
    let is_current = barrier::pass::<RenderBinding>(app, Some(&artifact.namespace)).await;
    Ok(is_current && !has_cached_binding(app, artifact) || bindings_of(app, artifact).await?.is_empty())
}

fn has_cached_binding(app: &App, artifact: &ObjectName) -> bool {
    app.cache.read().render_bindings.count(&IndexKey::Artifact(artifact.clone())) > 0
}
