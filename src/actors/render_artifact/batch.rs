//! Writes the bindings of several Targets at once, so that a rollout is not limited to one Target per round trip.

use futures::future::join_all;
use object_actors::Context;
use solar_core::naming::names;
use solar_core::render_artifact::{self, BindDecision, BindingChange};

use super::memory::RenderArtifactKind;
use super::own::{keep_binding, known, with_view};
use super::requests::{Request, mark_replaced, new_binding};
use crate::actors::shared::error::ReconcileError;
use crate::adapters::kubernetes::{ApiError, Problem};
use crate::messages::render_artifact::ArtifactMessage;

/// Maximum number of requests in a batch.
const MAX_BATCH: usize = 16;

/// The result of writing the binding for a request. `None` leaves the write to the code that serves the request.
type Written = Option<Result<(), ReconcileError>>;

/// Takes the next request, or the next few if each only concerns the binding of another Target.
pub(super) fn next_batch(ctx: &Context<RenderArtifactKind>) -> Vec<Request> {
    let is_about_binding = |request: &Request| {
        matches!(request.message, ArtifactMessage::Bind { .. } | ArtifactMessage::MarkReplaced { .. })
    };
    let mut batch = Vec::from_iter(ctx.next_message());
    while batch.len() < MAX_BATCH
        && batch.first().is_some_and(is_about_binding)
        && let Some(next) = ctx.next_message()
    {
        if !is_about_binding(&next) || batch.iter().any(|earlier| earlier.from == next.from) {
            ctx.put_back(next);
            break;
        }
        batch.push(next);
    }
    batch
}

/// Writes the bindings for `batch`, and returns a result for each request. Serve the requests afterwards, in order.
pub(super) async fn write_together(ctx: &Context<RenderArtifactKind>, batch: &[Request]) -> Vec<Written> {
    if batch.len() < 2 || known(ctx).is_none_or(|artifact| artifact.meta.terminating) {
        return batch.iter().map(|_| None).collect();
    }
    ctx.memory().core.bindings_may_change();
    let writes: Vec<_> = batch.iter().map(|request| write(ctx, &request.message)).collect();
    join_all(writes).await
}

/// Creates or marks a binding, if nothing else has to be done first.
async fn write(ctx: &Context<RenderArtifactKind>, message: &ArtifactMessage) -> Written {
    match message {
        ArtifactMessage::MarkReplaced { owner, replaced } => Some(mark_replaced(ctx, owner, *replaced).await),
        ArtifactMessage::Bind { owner, coordinates, registry, .. } => {
            let now = ctx.app.now();
            let name = with_view(ctx, |view, memory| {
                let decision = render_artifact::bind(view, memory, owner, coordinates, registry, now);
                let only_create =
                    BindDecision::Proceed { binding: BindingChange::Create, create_artifact: false };
                let first = names::bindings(&ctx.key.object.name, &owner.target.name).next();
                first.filter(|name| decision == only_create && !view.bindings.is_taken(name))
            })?;
            match ctx.app.api.create(&new_binding(ctx, owner, registry, name)).await {
                // This needs a list of the bindings, which could miss the other writes of the batch.
                Err(ApiError { problem: Problem::AlreadyExists, .. }) => None,
                created => Some(created.map(|created| keep_binding(ctx, &created)).map_err(Into::into)),
            }
        }
        _ => None,
    }
}
