//! Creates, changes and deletes a Target's RenderTasks.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::TryFutureExt as _;
use kube::api::ObjectMeta;
use object_actors::Context;
use serde_json::json;
use solar_api::names::{CREATED_BY_ANNOTATION, RENDER_REQUEST_ANNOTATION, TRACE_PARENT_ANNOTATION};
use solar_api::{
    ComponentVersion, RegistryBinding, Release, ReleaseRevision, RenderTask, RenderTaskSpec, Target,
};
use solar_core::naming::labels;
use solar_core::naming::object::ObjectName;
use solar_core::targets::{
    self, CachedTarget, NewBootstrapTask, NewReleaseTask, OutdatedInput, RecentAction, StillBound,
};

use super::{Done, TargetKind, begin, hurry_under_quota, questions};
use crate::actors::shared::app::App;
use crate::actors::shared::error::ReconcileError;
use crate::actors::shared::references::{adopt, controlled_by};
use crate::adapters::kubernetes::{ApiError, Expect, Problem};
use crate::adapters::memory::Reservation;
use crate::adapters::traces;

pub(super) async fn create_release_task(
    ctx: &Context<TargetKind>,
    target: &CachedTarget,
    new_task: &NewReleaseTask,
) -> Result<Done, ReconcileError> {
    if !begin(ctx, RecentAction::Create(new_task.name.clone())) {
        return Ok(Done::Before);
    }
    let made = async {
        let app = &ctx.app;
        if new_task.drops_secret {
            confirm_no_secret(app, &ctx.key.object, new_task).await?;
        }
        let memory = {
            let cache = app.cache.read();
            let stored =
                new_task.stored.as_ref().and_then(|it| Some(cache.revisions.get(&it.name)?.content.memory));
            stored.or_else(|| Some(cache.releases.get(&new_task.release)?.content.memory)).unwrap_or_default()
        };
        let _reservation = reserve(ctx, &new_task.name, memory).await?;
        let (release, version) = input(app, new_task).await?;
        let plain_http = is_plain_http(app, &new_task.registry);
        let spec = targets::release_task(target, new_task, &release, &version, plain_http);
        create_task(ctx, target, &new_task.name, spec).await
    }
    .await;
    note_created(ctx, &new_task.name, made)
}

/// Waits for the `memory` that the values of a new task take.
async fn reserve(
    ctx: &Context<TargetKind>,
    task: &Arc<str>,
    memory: usize,
) -> Result<Reservation, ReconcileError> {
    let (budget, target) = (&ctx.app.memory, &ctx.key.object);
    let too_large =
        |exceeded| invalid_task(target.sibling(task.clone()), format!("its input is too large: {exceeded}"));
    budget.reserve_values(&target.namespace, memory).await.map_err(too_large)
}

/// Returns the objects with the values and the resources of a new task.
async fn input(app: &App, task: &NewReleaseTask) -> Result<(Arc<Release>, Arc<ComponentVersion>), ApiError> {
    let App { api, payloads, .. } = app;
    if let Some(stored) = &task.stored {
        let revision = payloads.get::<ReleaseRevision>(api, &stored.name, &stored.revision()).await?;
        let (release, version) = solar_core::rollout::objects(&stored.name.namespace, &revision.spec);
        return Ok((Arc::new(release), Arc::new(version)));
    }
    let release = payloads.get(api, &task.release, &task.release_revision).await?;
    Ok((release, payloads.get(api, &task.component_version, &task.component_version_revision).await?))
}

/// Records the result of creating `task`. A refused task is not retried immediately.
fn note_created(
    ctx: &Context<TargetKind>,
    task: &Arc<str>,
    made: Result<Done, ReconcileError>,
) -> Result<Done, ReconcileError> {
    let now = ctx.app.now();
    let state = &mut ctx.memory().core;
    let error = match made {
        Ok(done) => {
            state.requests.created(task);
            return Ok(done);
        }
        Err(error) => error,
    };
    state.requests.failed(&RecentAction::Create(task.clone()));
    let Some(cause) = error.refusal() else { return Err(error) };
    hurry_under_quota(&ctx.app, &cause);
    if state.requests.refused(task, &cause, now) {
        tracing::warn!(
            owner = %ctx.key.object, %task, cause, "a RenderTask was refused"
        );
    }
    Ok(Done::Refused)
}

fn is_plain_http(app: &App, registry: &ObjectName) -> bool {
    app.cache.read().registries.get(registry).is_some_and(|registry| registry.plain_http)
}

pub(super) async fn create_bootstrap_task(
    ctx: &Context<TargetKind>,
    target: &CachedTarget,
    new_task: &NewBootstrapTask,
) -> Result<Done, ReconcileError> {
    ctx.memory().core.versions.assign_version(new_task.given);
    if !begin(ctx, RecentAction::Create(new_task.name.clone())) {
        return Ok(Done::Before);
    }
    let made = async {
        let app = &ctx.app;
        if new_task.releases.is_empty() || !new_task.dropped.is_empty() {
            confirm_unbound(ctx, target, new_task).await?;
        }
        let _reservation = reserve(ctx, &new_task.name, target.memory).await?;
        let userdata = questions::userdata(app, target).await?;
        let installation = new_task.installation.clone().with_userdata(&userdata);
        let spec =
            targets::bootstrap_task(target, new_task, userdata, is_plain_http(app, &new_task.registry));
        // Newer userdata must not get into the records of a chart that is never made.
        if spec.is_ok() {
            ctx.memory().core.versions.expect(installation);
        }
        create_task(ctx, target, &new_task.name, spec).await
    }
    .await;
    note_created(ctx, &new_task.name, made)
}

/// Fails if an API read shows a ReleaseBinding that the plan has not considered.
async fn confirm_unbound(
    ctx: &Context<TargetKind>,
    target: &CachedTarget,
    new_task: &NewBootstrapTask,
) -> Result<(), ReconcileError> {
    let (app, name) = (&ctx.app, &target.meta.name);
    let (found, watched) = (
        questions::unknown_bindings(app, target, &new_task.bindings).await?,
        app.options.target.watched.as_deref(),
    );
    let is_empty = new_task.releases.is_empty();
    let still_bound =
        targets::still_bound(&app.cache.read(), name, &found, watched, (&new_task.dropped, is_empty));
    match still_bound {
        None => Ok(()),
        Some(StillBound::Unknown(binding)) => Err(ReconcileError::Outdated(binding)),
        // The next plan holds that one workload.
        Some(StillBound::NotWatched(binding)) if !is_empty => {
            ctx.memory()
                .core
                .read_unwatched(Ok(targets::unwatched_bindings(name, &found, watched)), app.now());
            Err(ReconcileError::Outdated(binding))
        }
        Some(why) => Err(invalid_task(name.sibling(new_task.name.clone()), why.to_string())),
    }
}

/// Fails if an API read shows a RegistryBinding that `--watch-namespace` excludes, and that may define the Secret which the
/// new chart would lack.
async fn confirm_no_secret(
    app: &App,
    target: &ObjectName,
    new_task: &NewReleaseTask,
) -> Result<(), ReconcileError> {
    let Some(watched) = app.options.target.watched.as_deref() else { return Ok(()) };
    let mut bindings = app.api.list_by::<RegistryBinding>(None, "spec.targetRef.name", &target.name).await?;
    // Bindings with a selector have no name there.
    bindings.extend(app.api.list_by::<RegistryBinding>(None, "spec.targetRef.name", "").await?);
    let found = targets::unwatched_registry_binding(&app.cache.read(), target, &bindings, watched);
    let Some(binding) = found else { return Ok(()) };
    let message = format!(
        "RegistryBinding {binding} is in a namespace that is not watched, and may define the Secret of the last chart, so \
         that chart stays: add the namespace to --watch-namespace, or delete the RegistryBinding"
    );
    Err(invalid_task(target.sibling(new_task.name.clone()), message))
}

/// Returns the error for a RenderTask that must not be created.
fn invalid_task(task: ObjectName, message: String) -> ReconcileError {
    let (name, problem) = (task.to_string(), Problem::Invalid(message));
    ApiError { verb: "create", kind: "RenderTask", name, problem }.into()
}

async fn create_task(
    ctx: &Context<TargetKind>,
    target: &CachedTarget,
    name: &Arc<str>,
    spec: Result<RenderTaskSpec, OutdatedInput>,
) -> Result<Done, ReconcileError> {
    let spec = spec.map_err(|OutdatedInput(object)| ReconcileError::Outdated(object))?;
    let task = RenderTask {
        metadata: ObjectMeta {
            name: Some(name.to_string()),
            namespace: Some(ctx.key.object.namespace.to_string()),
            owner_references: Some(vec![controlled_by::<Target>(&target.meta.name, &target.meta.uid)]),
            labels: labels::inherited(&ctx.app.options.inherit_labels, &target.labels),
            annotations: Some(task_annotations(target, &spec)).filter(|annotations| !annotations.is_empty()),
            ..ObjectMeta::default()
        },
        spec,
        status: None,
    };
    match ctx.app.api.create(&task).await {
        Ok(created) => {
            ctx.app.payloads.keep(created);
            Ok(Done::Now)
        }
        // The watch will show the owner of the existing object.
        Err(ApiError { problem: Problem::AlreadyExists, .. }) => Ok(Done::Before),
        Err(error) => Err(error.into()),
    }
}

fn task_annotations(target: &CachedTarget, spec: &RenderTaskSpec) -> BTreeMap<String, String> {
    // The first attempt already is the requested one.
    let request =
        target.render_request.as_ref().map(|request| (RENDER_REQUEST_ANNOTATION, request.to_string()));
    let trace = traces::current_parent().map(|parent| (TRACE_PARENT_ANNOTATION, parent.to_string()));
    let creator = spec.bootstrap.as_ref().map(|_| (CREATED_BY_ANNOTATION, target.meta.uid.to_string()));
    request.into_iter().chain(trace).chain(creator).map(|(name, value)| (name.to_owned(), value)).collect()
}

pub(super) async fn request_render(
    ctx: &Context<TargetKind>,
    name: &Arc<str>,
    uid: &str,
    request: &str,
) -> Result<Done, ReconcileError> {
    // Replaces the trace of the last attempt, too.
    let annotations =
        json!({ RENDER_REQUEST_ANNOTATION: request, TRACE_PARENT_ANNOTATION: traces::current_parent() });
    let change = json!({ "metadata": { "annotations": annotations } });
    let name = ctx.key.object.sibling(name.clone());
    let merge = ctx.app.api.merge::<RenderTask>(&name, Expect::same(uid), change).map_ok(|_| Done::Now);
    once(ctx, RecentAction::RequestRender(uid.into(), request.into()), merge.err_into()).await
}

pub(super) async fn adopt_task(
    ctx: &Context<TargetKind>,
    target: &CachedTarget,
    name: &Arc<str>,
    uid: &str,
) -> Result<Done, ReconcileError> {
    let name = ctx.key.object.sibling(name.clone());
    let owner = (&target.meta.name, &*target.meta.uid);
    let adopt = adopt::<RenderTask, Target>(&ctx.app, (&name, uid), owner).map_ok(|_| Done::Now);
    once(ctx, RecentAction::Adopt(uid.into()), adopt).await
}

pub(super) async fn delete_task(
    ctx: &Context<TargetKind>,
    name: &Arc<str>,
    uid: &str,
) -> Result<Done, ReconcileError> {
    let name = ctx.key.object.sibling(name.clone());
    let delete = async {
        match ctx.app.api.delete::<RenderTask>(&name, Expect::same(uid)).await {
            Ok(Some(_)) => Ok(Done::Now),
            // It is already gone. A conflict means that another task has the name by now.
            Ok(None) | Err(ApiError { problem: Problem::Conflict, .. }) => Ok(Done::Before),
            Err(error) => Err(error.into()),
        }
    };
    once(ctx, RecentAction::Delete(uid.into()), delete).await
}

/// Sends the `request` for `action`, unless that was just done. A failed request does not count as done.
async fn once(
    ctx: &Context<TargetKind>,
    action: RecentAction,
    request: impl Future<Output = Result<Done, ReconcileError>>,
) -> Result<Done, ReconcileError> {
    if !begin(ctx, action.clone()) {
        return Ok(Done::Before);
    }
    request.await.inspect_err(|_| ctx.memory().core.requests.failed(&action))
}
