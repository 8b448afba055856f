//! Reads what a Target's decision needs beyond the cache.

use std::sync::Arc;

use object_actors::Context;
use solar_api::{JsonObject, ReleaseBinding, Target};
use solar_core::naming::hash::PayloadHash;
use solar_core::targets::{self, CachedTarget, KnownBindings, Question};

use super::TargetKind;
use crate::actors::shared::app::App;
use crate::actors::shared::error::ReconcileError;
use crate::actors::watch::barrier;
use crate::adapters::kubernetes::ApiError;
use crate::adapters::memory::Need;

/// Answers `question`, and keeps the answer for the next decision.
pub(super) async fn answer(
    ctx: &Context<TargetKind>,
    target: &CachedTarget,
    question: &Question,
) -> Result<(), ReconcileError> {
    let (app, name) = (&ctx.app, &target.meta.name);
    match question {
        Question::Userdata(wanted) => {
            let _reservation = app
                .memory
                .reserve(&[name.namespace.clone(), "values".into()], Need::Bytes(target.memory))
                .await;
            let userdata = userdata(app, target).await?;
            if PayloadHash::of_object(Some(&userdata)) != target.userdata {
                return Err(ReconcileError::Outdated(name.clone()));
            }
            ctx.memory().core.read_userdata(wanted, &userdata);
        }
        Question::UnwatchedBindings => {
            let found = match bindings(app, target).await.map_err(ReconcileError::from) {
                Ok(found) => {
                    Ok(targets::unwatched_bindings(name, &found, app.options.target.watched.as_deref()))
                }
                Err(error) => Err(error.refusal().ok_or(error)?),
            };
            ctx.memory().core.read_unwatched(found, app.now());
        }
    }
    Ok(())
}

/// Returns the userdata of `target`, or that of a newer version.
pub(super) async fn userdata(app: &App, target: &CachedTarget) -> Result<JsonObject, ApiError> {
    if !target.has_userdata() {
        return Ok(JsonObject::new());
    }
    let whole: Arc<Target> = app.payloads.get(&app.api, &target.meta.name, &target.meta.revision()).await?;
    Ok(whole.spec.userdata.clone().unwrap_or_default())
}

/// Like [`bindings`], but may leave out the bindings that a plan has `considered`. Fails if the cache has received another
/// binding since.
pub(super) async fn unknown_bindings(
    app: &App,
    target: &CachedTarget,
    considered: &KnownBindings,
) -> Result<Vec<ReleaseBinding>, ReconcileError> {
    let is_current = barrier::pass::<ReleaseBinding>(app, None).await;
    let found = if is_current { Vec::new() } else { bindings(app, target).await? };
    match KnownBindings::of(&app.cache.read(), &target.meta.name).new_since(considered) {
        Some(binding) => Err(ReconcileError::Outdated(binding)),
        None => Ok(found),
    }
}

/// Returns the ReleaseBindings with the name of `target`. Reads all namespaces, because `--watch-namespace` may leave out some
/// that bind Releases.
async fn bindings(app: &App, target: &CachedTarget) -> Result<Vec<ReleaseBinding>, ApiError> {
    app.api.list_by(None, "spec.targetRef.name", &target.meta.name.name).await
}
