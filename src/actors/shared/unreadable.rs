//! Reports in the status of an object that it cannot be parsed.

use object_actors::{Context, Reconciler};
use serde_json::json;

use super::app::App;
use super::error::ReconcileError;
use crate::adapters::kubernetes::{Expect, Namespaced, kind_name};

/// Returns whether the actor's own object cannot be parsed, after writing the cause to its status. The actor must not
/// act on the cached object then, which is an earlier version.
pub async fn report<A, K>(ctx: &Context<A>) -> Result<bool, ReconcileError>
where
    A: Reconciler<App = App>,
    K: Namespaced,
{
    let found = ctx.app.cache.read().unreadable.get(kind_name::<K>(), &ctx.key.object).cloned();
    let Some(object) = found else { return Ok(false) };
    if let Some(status) = object.wanted_status(ctx.app.clock.wall()) {
        ctx.app
            .api
            .merge_status::<K>(&ctx.key.object, Expect::unchanged(&object.meta), json!(status))
            .await?;
    }
    Ok(true)
}
