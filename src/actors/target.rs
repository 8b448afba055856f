//! The actor of a Target: takes the steps that the core plans.

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::api::ObjectMeta;
use object_actors::{Action, Context, Reconciler, Restore, Undelivered};
use serde_json::json;
use solar_api::names::{
    REGISTRY_REF_FINALIZER, RENDER_REQUEST_ANNOTATION, TARGET_FINALIZER, TRACE_PARENT_ANNOTATION,
};
use solar_api::{
    ComponentVersion, JsonObject, Registry, RegistryBinding, Release, ReleaseBinding, RenderBinding,
    RenderTask, RenderTaskSpec, Target,
};
use solar_core::actor::ActorKey;
use solar_core::backoff::FailedCheck;
use solar_core::cache::Cache;
use solar_core::labels;
use solar_core::object::ObjectName;
use solar_core::release_binding::RELEASE_BINDING;
use solar_core::render_artifact::{Owner, RENDER_ARTIFACT};
use solar_core::render_binding::Replaced;
use solar_core::target::{
    self, Acceptance, BindRequest, CachedTarget, HistoryLookUp, NewBootstrapTask, NewReleaseTask,
    OutdatedInput, RecentAction, StillBound, TARGET, TargetMemory, TargetPlan, TargetState, TargetStep,
};

use super::access;
use super::app::App;
use super::bootstrap_history;
use super::error::ReconcileError;
use super::explain::{Explain, status_change};
use super::failures::log_change;
use super::finalizers::{ensure, protect, remove_own};
use super::pending_writes::{self, ObjectMemory};
use super::references::{adopt, controlled_by};
use super::unreadable;
use crate::adapters::kubernetes::{ApiError, Expect, Problem, Regarding};
use crate::adapters::traces;
use crate::messages::release_binding::ReleaseBindingMessage;
use crate::messages::render_artifact::ArtifactMessage;
use crate::messages::target::TargetMessage;

/// The actors of Targets.
pub struct TargetKind;

impl Reconciler for TargetKind {
    const KIND: &'static str = TARGET.0;
    type App = App;
    type Message = TargetMessage;
    type Memory = ObjectMemory<CachedTarget, TargetState>;
    type BackgroundResult = Result<HistoryLookUp, FailedCheck>;
    type Error = ReconcileError;

    async fn reconcile(ctx: &mut Context<Self>) -> Result<Action, ReconcileError> {
        pending_writes::catch_up::<_, _, _, Target>(ctx).await?;
        if unreadable::report::<_, Target>(ctx).await? {
            // The requests are repeated once the Target is corrected.
            while ctx.next_message().is_some() {}
            return Ok(Action::await_change());
        }
        let Some(target) = current(ctx) else { return Ok(Action::await_change()) };
        store_lookup_result(ctx, &target);
        let plan = plan(ctx, &target);
        let told = tell_bindings(ctx, &target, &plan.acceptances)?;
        if take_steps(ctx, target, plan.steps).await? {
            // The refusal has to be written to the status.
            return Ok(Action::requeue(Duration::ZERO));
        }
        let next_check = next_check(ctx);
        let action = Action::from([plan.wake_after, next_check, told].into_iter().flatten().min());
        // The push of the bootstrap chart does not count. A slow registry would hold up the rollout, and the render pool
        // has a limit of its own.
        Ok(action.unfinished(plan.is_preparing || ctx.memory().core.awaits_effect()))
    }

    fn debounce(app: &App, key: &ActorKey) -> Duration {
        target::debounce(&app.cache.read(), &key.object)
    }

    fn may_forget(app: &App, key: &ActorKey, memory: &mut Self::Memory) -> bool {
        let is_gone = app.cache.read().targets.get(&key.object).is_none();
        is_gone
            || (pending_writes::has_caught_up(app, &key.object, &mut memory.pending)
                && memory.core.is_dispensable())
    }

    fn compact(memory: Self::Memory) -> Restore<Self::Memory> {
        let Some(version) = memory.core.only_version().filter(|_| memory.pending.is_none()) else {
            return Box::new(|| memory);
        };
        let (uid, graces) = (memory.uid, memory.core.graces);
        Box::new(move || {
            let mut core = TargetState::default();
            core.assign_version(version);
            core.graces = graces;
            ObjectMemory { pending: None, uid, core }
        })
    }
}

impl Explain for TargetKind {
    fn next_steps(app: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        let target = cache.targets.get(name)?;
        let memory = TargetMemory::default();
        let plan = target::decide(cache, target, &memory, &app.options.target, app.clock.wall());
        let stored = target.status.get().conditions;
        Some(plan.steps.iter().map(|step| target_step(step, &stored)).collect())
    }
}

/// Returns the current Target. If it is gone, or a new one of the same name, the messages to the earlier one are discarded.
fn current(ctx: &Context<TargetKind>) -> Option<Arc<CachedTarget>> {
    let earlier = ctx.memory().uid.clone();
    let target = pending_writes::current(ctx);
    if target.as_ref().is_none_or(|target| target.meta.uid != earlier) {
        while ctx.next_message().is_some() {}
    }
    target
}

/// Returns when to check the effect of recent actions.
fn next_check(ctx: &Context<TargetKind>) -> Option<Duration> {
    let backlog = |artifact: &Arc<str>| {
        let key = ActorKey::new(RENDER_ARTIFACT, ctx.key.object.sibling(artifact.clone()));
        ctx.app.actors.snapshot(&key).map_or(0, |actor| actor.messages)
    };
    ctx.memory().core.next_check(ctx.app.now(), backlog)
}

/// Stores the result of a look-up of earlier bootstrap versions.
fn store_lookup_result(ctx: &mut Context<TargetKind>, target: &CachedTarget) {
    let fingerprint = {
        let cache = ctx.app.cache.read();
        access::fingerprint(&cache, "Target", &ctx.key.object.namespace, Some(&target.registry))
    };
    let (now, jitter, finding) = (ctx.app.now(), ctx.rng.f64(), ctx.found.take());
    ctx.memory().core.looked_up(finding, fingerprint, now, jitter);
}

fn plan(ctx: &Context<TargetKind>, target: &CachedTarget) -> TargetPlan {
    let (now, wall) = (ctx.app.now(), ctx.app.clock.wall());
    let cache = ctx.app.cache.read();
    let state = &mut ctx.memory().core;
    while let Some(received) = ctx.next_message() {
        // An answer that concerns an earlier Registry is ignored.
        if let TargetMessage::BindAnswered { registry, answer } = received.message
            && registry == target.registry
        {
            state.answered(received.from.object.name.clone(), answer, ctx.app.clock.moment(received.at));
        }
    }
    state.plan(&cache, target, &ctx.app.options.target, now, wall)
}

/// Reports to ReleaseBindings whether the Target accepted them, for their condition `Accepted`. Returns when to check
/// that they show it.
fn tell_bindings(
    ctx: &mut Context<TargetKind>,
    target: &CachedTarget,
    acceptances: &[Acceptance],
) -> Result<Option<Duration>, ReconcileError> {
    let (now, jitter) = (ctx.app.now(), ctx.rng.f64());
    let (due, next) = ctx.memory().core.acceptances.due(acceptances, now, jitter);
    for (verdict, is_new) in due {
        if let Some(event) = verdict.event().filter(|_| is_new) {
            ctx.app.events.emit(Regarding::new("Target", &target.meta), event);
        }
        let to = ActorKey::new(RELEASE_BINDING, verdict.binding.clone());
        let message = ReleaseBindingMessage::Acceptance(verdict.accepted.clone());
        match ctx.send(&to, message) {
            // `--controllers` can leave out the actors of ReleaseBindings.
            Ok(()) | Err(Undelivered::NotRunning) => {}
            Err(undelivered) => return Err(ReconcileError::Undelivered { to, undelivered }),
        }
    }
    Ok(next.map(|next| next.duration_since(now)))
}

/// Returns whether `action` should be taken now, and records it if so.
fn begin(ctx: &Context<TargetKind>, action: RecentAction) -> bool {
    let now = ctx.app.now();
    ctx.memory().core.begin(action, now)
}

/// The result of a step.
enum Done {
    /// The step was taken earlier, and the watch does not show it yet.
    Before,
    /// The step was taken.
    Now,
    /// The step was taken, and this is the changed Target.
    Changed(Arc<CachedTarget>),
    /// The API server refuses the step. The reason is kept for the status.
    Refused,
}

/// Takes the steps one after the other. Returns whether the API server refused one. After a failure, steps that do not
/// depend on the failed one still run. If the API server seems to be unavailable, only the status write is still
/// attempted, so that users can see the progress.
async fn take_steps(
    ctx: &mut Context<TargetKind>,
    mut target: Arc<CachedTarget>,
    steps: Vec<TargetStep>,
) -> Result<bool, ReconcileError> {
    let mut first_error = Ok(());
    let (mut is_api_unavailable, mut is_refused) = (false, false);
    let mut failed: Vec<&TargetStep> = Vec::new();
    let mut step_was_taken = false;
    for step in &steps {
        let needs_none = || failed.iter().all(|failed| step.is_independent_of(failed));
        let may_go_on = match step {
            // An event is emitted only once, when the step is taken.
            TargetStep::Emit(_) => step_was_taken,
            TargetStep::WriteStatus(_) => needs_none(),
            _ => !is_api_unavailable && needs_none(),
        };
        step_was_taken = false;
        if !may_go_on {
            continue;
        }
        match perform(ctx, &target, step).await {
            Ok(Done::Before) => {}
            Ok(Done::Now) => step_was_taken = true,
            Ok(Done::Changed(changed)) => {
                target = changed;
                step_was_taken = true;
            }
            Ok(Done::Refused) => is_refused = true,
            Err(error) => {
                // Which steps may still run depends only on the kind of the failed step.
                let is_known = |known: &&TargetStep| discriminant(*known) == discriminant(step);
                if !failed.iter().any(is_known) {
                    failed.push(step);
                }
                is_api_unavailable |= error.is_api_unavailable();
                first_error = first_error.and(Err(error));
            }
        }
    }
    first_error.map(|()| is_refused)
}

/// Takes one step.
async fn perform(
    ctx: &mut Context<TargetKind>,
    target: &CachedTarget,
    step: &TargetStep,
) -> Result<Done, ReconcileError> {
    match step {
        TargetStep::AddFinalizer => {
            let held = ensure::<Target>(&ctx.app, &target.meta, TARGET_FINALIZER).await?;
            return Ok(held.map_or(Done::Now, |held| Done::Changed(keep(ctx, &held))));
        }
        TargetStep::WriteStatus(status) => {
            let written = write_status(ctx, target, status).await?;
            return Ok(written.map_or(Done::Now, Done::Changed));
        }
        TargetStep::ProtectRegistry(registry) => protect_registry(ctx, registry).await?,
        TargetStep::Bind(request) => return bind(ctx, target, request),
        TargetStep::Unbind { artifact } => unbind(ctx, target, artifact)?,
        TargetStep::MarkReplaced { artifact, replaced } => mark_replaced(ctx, target, artifact, *replaced)?,
        TargetStep::AdoptTask { name, uid } => return adopt_task(ctx, target, name, uid).await,
        TargetStep::CreateReleaseTask(new_task) => return create_release_task(ctx, target, new_task).await,
        TargetStep::CreateBootstrapTask(new_task) => {
            return create_bootstrap_task(ctx, target, new_task).await;
        }
        TargetStep::LookUpBootstrapHistory { registry, up_to, .. } => {
            let now = ctx.app.now();
            if !ctx.is_background_running && ctx.memory().core.may_look_up(now) {
                let host =
                    ctx.app.cache.read().registries.get(registry).map(|found| found.hostname.host.clone());
                let background_task =
                    bootstrap_history::look_up(ctx.app.clone(), target.clone(), registry.clone(), *up_to);
                ctx.run_in_background(host.as_deref().unwrap_or_default(), background_task);
            }
        }
        TargetStep::RequestRender { name, uid, request } => {
            return request_render(ctx, name, uid, request).await;
        }
        TargetStep::DeleteTask { name, uid } => return delete_task(ctx, name, uid).await,
        TargetStep::RemoveFinalizer => remove_own_finalizer(ctx, target).await?,
        TargetStep::Emit(event) => {
            ctx.app.events.emit(Regarding::new("Target", &target.meta), event.clone());
        }
    }
    Ok(Done::Now)
}

async fn write_status(
    ctx: &Context<TargetKind>,
    target: &CachedTarget,
    status: &solar_api::TargetStatus,
) -> Result<Option<Arc<CachedTarget>>, ReconcileError> {
    let expect = Expect { uid: &target.meta.uid, resource_version: Some(&target.meta.resource_version) };
    let stored = target.status.get();
    let written = pending_writes::write_status::<_, Target, _>(ctx, expect, &stored, status).await?;
    ctx.memory().core.status_written();
    if written.is_some() {
        let before = target::failure(&stored.conditions).map(|failure| failure.reason.as_str());
        let (now, message) = target::failure(&status.conditions)
            .map_or((None, ""), |failure| (Some(failure.reason.as_str()), failure.message.as_str()));
        log_change("Target", &ctx.key.object, before, now, message);
    }
    Ok(written.map(|written| keep(ctx, &written)))
}

fn keep(ctx: &Context<TargetKind>, target: &Target) -> Arc<CachedTarget> {
    if target.spec.userdata.is_some() {
        // A bootstrap chart needs the userdata soon.
        ctx.app.payloads.keep(target.clone());
    }
    pending_writes::keep(ctx, target)
}

async fn protect_registry(ctx: &Context<TargetKind>, registry: &ObjectName) -> Result<(), ReconcileError> {
    let action = RecentAction::Protect(registry.clone());
    if ctx.memory().core.is_recent(&action) {
        return Ok(());
    }
    let meta = ctx.app.cache.read().registries.get(registry).map(|registry| registry.meta.clone());
    let Some(meta) = meta else { return Err(ReconcileError::Outdated(registry.clone())) };
    protect::<Registry>(&ctx.app, &meta, REGISTRY_REF_FINALIZER).await?;
    begin(ctx, action);
    Ok(())
}

fn bind(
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

fn unbind(
    ctx: &Context<TargetKind>,
    target: &CachedTarget,
    artifact: &Arc<str>,
) -> Result<(), ReconcileError> {
    if !begin(ctx, RecentAction::Unbind(artifact.clone())) {
        return Ok(());
    }
    ask(ctx, artifact, ArtifactMessage::Unbind { owner: owner(target) })
}

fn mark_replaced(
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
        ctx.memory().core.undelivered(artifact);
        ReconcileError::Undelivered { to, undelivered }
    })
}

async fn create_release_task(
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
        let release =
            app.payloads.get::<Release>(&app.api, &new_task.release, &new_task.release_revision).await?;
        let version = app
            .payloads
            .get::<ComponentVersion>(
                &app.api,
                &new_task.component_version,
                &new_task.component_version_revision,
            )
            .await?;
        let plain_http = is_plain_http(app, &new_task.registry);
        let spec = target::release_task(target, new_task, &release, &version, plain_http);
        create_task(ctx, target, &new_task.name, spec).await
    }
    .await;
    note_created(ctx, &new_task.name, made)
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
            state.created(task);
            return Ok(done);
        }
        Err(error) => error,
    };
    state.failed(&RecentAction::Create(task.clone()));
    let Some(cause) = error.refusal() else { return Err(error) };
    if state.refused(task, &cause, now) {
        tracing::warn!(target = %ctx.key.object, %task, cause, "a RenderTask was refused");
    }
    Ok(Done::Refused)
}

fn is_plain_http(app: &App, registry: &ObjectName) -> bool {
    app.cache.read().registries.get(registry).is_some_and(|registry| registry.plain_http)
}

async fn create_bootstrap_task(
    ctx: &Context<TargetKind>,
    target: &CachedTarget,
    new_task: &NewBootstrapTask,
) -> Result<Done, ReconcileError> {
    ctx.memory().core.assign_version(new_task.given);
    if !begin(ctx, RecentAction::Create(new_task.name.clone())) {
        return Ok(Done::Before);
    }
    let made = async {
        let app = &ctx.app;
        if new_task.releases.is_empty() || new_task.uninstalls {
            confirm_unbound(app, &ctx.key.object, new_task).await?;
        }
        ctx.memory().core.expect(new_task.installation.clone());
        let userdata = if target.has_userdata() {
            let revision = target.meta.revision();
            let whole = app.payloads.get::<Target>(&app.api, &ctx.key.object, &revision).await?;
            whole.spec.userdata.clone().unwrap_or_default()
        } else {
            JsonObject::new()
        };
        let spec = target::bootstrap_task(target, new_task, userdata, is_plain_http(app, &new_task.registry));
        create_task(ctx, target, &new_task.name, spec).await
    }
    .await;
    note_created(ctx, &new_task.name, made)
}

/// Fails if API reads show a ReleaseBinding that forbids a bootstrap chart without its release. Reads all namespaces, because
/// `--watch-namespace` may leave out some that bind Releases.
async fn confirm_unbound(
    app: &App,
    target: &ObjectName,
    new_task: &NewBootstrapTask,
) -> Result<(), ReconcileError> {
    let bindings = app.api.list_by::<ReleaseBinding>(None, "spec.targetRef.name", &target.name).await?;
    let watched = app.options.target.watched.as_deref();
    let is_empty = new_task.releases.is_empty();
    let message = match target::still_bound(&app.cache.read(), target, &bindings, watched, is_empty) {
        None => return Ok(()),
        Some(StillBound::Unknown(binding)) => return Err(ReconcileError::Outdated(binding)),
        Some(StillBound::NotWatched(binding)) => format!(
            "ReleaseBinding {binding} binds a Release from a namespace that is not watched, so the last bootstrap chart \
             stays: add the namespace to --watch-namespace, or delete the ReleaseBinding"
        ),
        Some(StillBound::Replaced(successor)) => format!(
            "Target {successor} replaces this one, so the last bootstrap chart stays: connect the cluster to that Target, and \
             delete this one"
        ),
        Some(StillBound::ToMissingTarget { binding, missing }) => format!(
            "ReleaseBinding {binding} now names Target {missing}, which does not exist, so the last bootstrap chart stays: \
             correct spec.targetRef, create that Target, or delete the ReleaseBinding"
        ),
    };
    Err(invalid_task(target.sibling(new_task.name.clone()), message))
}

/// Fails if an API read shows a RegistryBinding that `--watch-namespace` excludes, and that may define the Secret which the
/// new chart would lack.
async fn confirm_no_secret(
    app: &App,
    target: &ObjectName,
    new_task: &NewReleaseTask,
) -> Result<(), ReconcileError> {
    let Some(watched) = app.options.target.watched.as_deref() else { return Ok(()) };
    let bindings = app.api.list_by::<RegistryBinding>(None, "spec.targetRef.name", &target.name).await?;
    let found = target::unwatched_registry_binding(&app.cache.read(), target, &bindings, watched);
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
            annotations: Some(task_annotations(target)).filter(|annotations| !annotations.is_empty()),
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

fn task_annotations(target: &CachedTarget) -> BTreeMap<String, String> {
    // The first attempt already is the requested one.
    let request =
        target.render_request.as_ref().map(|request| (RENDER_REQUEST_ANNOTATION, request.to_string()));
    let trace = traces::current_parent().map(|parent| (TRACE_PARENT_ANNOTATION, parent.to_string()));
    request.into_iter().chain(trace).map(|(name, value)| (name.to_owned(), value)).collect()
}

async fn request_render(
    ctx: &Context<TargetKind>,
    name: &Arc<str>,
    uid: &str,
    request: &str,
) -> Result<Done, ReconcileError> {
    let action = RecentAction::RequestRender(uid.into(), request.into());
    if !begin(ctx, action.clone()) {
        return Ok(Done::Before);
    }
    let expect = Expect { uid, resource_version: None };
    // Replaces the trace of the last attempt, too.
    let annotations =
        json!({ RENDER_REQUEST_ANNOTATION: request, TRACE_PARENT_ANNOTATION: traces::current_parent() });
    let change = json!({ "metadata": { "annotations": annotations } });
    match ctx.app.api.merge::<RenderTask>(&ctx.key.object.sibling(name.clone()), expect, change).await {
        Ok(_) => Ok(Done::Now),
        Err(error) => {
            ctx.memory().core.failed(&action);
            Err(error.into())
        }
    }
}

async fn adopt_task(
    ctx: &Context<TargetKind>,
    target: &CachedTarget,
    name: &Arc<str>,
    uid: &str,
) -> Result<Done, ReconcileError> {
    let action = RecentAction::Adopt(uid.into());
    if !begin(ctx, action.clone()) {
        return Ok(Done::Before);
    }
    let name = ctx.key.object.sibling(name.clone());
    let owner = (&target.meta.name, &*target.meta.uid);
    match adopt::<RenderTask, Target>(&ctx.app, (&name, uid), owner).await {
        Ok(_) => Ok(Done::Now),
        Err(error) => {
            ctx.memory().core.failed(&action);
            Err(error)
        }
    }
}

async fn delete_task(ctx: &Context<TargetKind>, name: &Arc<str>, uid: &str) -> Result<Done, ReconcileError> {
    if !begin(ctx, RecentAction::Delete(uid.into())) {
        return Ok(Done::Before);
    }
    let expect = Expect { uid, resource_version: None };
    match ctx.app.api.delete::<RenderTask>(&ctx.key.object.sibling(name.clone()), expect).await {
        Ok(Some(_)) => Ok(Done::Now),
        // It is already gone. A conflict means that another task has the name by now.
        Ok(None) | Err(ApiError { problem: Problem::Conflict, .. }) => Ok(Done::Before),
        Err(error) => {
            ctx.memory().core.failed(&RecentAction::Delete(uid.into()));
            Err(error.into())
        }
    }
}

/// Removes the Target's finalizer once API reads show that nothing of the Target is left.
async fn remove_own_finalizer(
    ctx: &Context<TargetKind>,
    target: &CachedTarget,
) -> Result<(), ReconcileError> {
    let api = &ctx.app.api;
    let (namespace, name) = (Some(&*ctx.key.object.namespace), &*ctx.key.object.name);
    let tasks = api.list_by::<RenderTask>(namespace, "spec.ownerName", name).await;
    let tasks = api.or_default_without_crd(tasks).await?;
    let bindings = api.list_by::<RenderBinding>(namespace, "spec.ownerName", name).await;
    let bindings = api.or_default_without_crd(bindings).await?;
    if target::has_dependents(target, &tasks, &bindings) {
        // The watch is behind the API server. Its next event wakes this actor.
        return Err(ReconcileError::Outdated(ctx.key.object.clone()));
    }
    if let Some(updated) = remove_own::<Target>(&ctx.app, &target.meta, TARGET_FINALIZER).await? {
        keep(ctx, &updated);
    }
    Ok(())
}

fn target_step(step: &TargetStep, stored: &[Condition]) -> String {
    match step {
        TargetStep::AddFinalizer => "Add the finalizer.".to_owned(),
        TargetStep::ProtectRegistry(registry) => format!("Protect Registry {registry} with a finalizer."),
        TargetStep::Bind(request) => {
            format!("Ask RenderArtifact {} to bind {}.", request.artifact, request.coordinates)
        }
        TargetStep::CreateReleaseTask(task) => {
            format!("Create RenderTask {} for Release {}.", task.name, task.release)
        }
        TargetStep::CreateBootstrapTask(task) => {
            format!(
                "Create RenderTask {} for version {} of the bootstrap chart.",
                task.name, task.given.version
            )
        }
        TargetStep::WriteStatus(status) => status_change(stored, &status.conditions),
        TargetStep::LookUpBootstrapHistory { registry, repository, .. } => {
            format!("Read the earlier bootstrap charts of {repository} in Registry {registry}.")
        }
        TargetStep::Unbind { artifact } => format!("Ask RenderArtifact {artifact} to unbind."),
        TargetStep::RequestRender { name, .. } => format!("Copy the render request to RenderTask {name}."),
        TargetStep::MarkReplaced { artifact, .. } => {
            format!("Ask RenderArtifact {artifact} to mark the chart as replaced.")
        }
        TargetStep::AdoptTask { name, .. } => format!("Restore the owner reference of RenderTask {name}."),
        TargetStep::DeleteTask { name, .. } => format!("Delete RenderTask {name}."),
        TargetStep::RemoveFinalizer => "Remove the finalizer.".to_owned(),
        TargetStep::Emit(event) => format!("Record the event {}: {}", event.reason, event.note),
    }
}
