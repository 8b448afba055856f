//! The actor of a Target: takes the steps that the core plans.

mod artifacts;
mod explain;
mod questions;
mod tasks;

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::sync::Arc;
use std::time::Duration;

use object_actors::{Action, Context, Reconciler, Restore, Undelivered};
use solar_api::names::{REGISTRY_REF_FINALIZER, TARGET_FINALIZER};
use solar_api::{Registry, RenderBinding, RenderTask, Target};
use solar_core::access::failed_check::FailedCheck;
use solar_core::delivery::Delivery;
use solar_core::naming::object::ObjectName;
use solar_core::release::RELEASE;
use solar_core::release_binding::RELEASE_BINDING;
use solar_core::render_artifact::RENDER_ARTIFACT;
use solar_core::reporting::quota;
use solar_core::store::actor::ActorKey;
use solar_core::store::table::IndexKey;
use solar_core::targets::{
    self, Acceptance, BindAnswer, CachedTarget, HistoryLookUp, Question, RecentAction, Room, TARGET,
    TargetPlan, TargetState, TargetStep, Versions,
};
use solar_core::time::retry;

use self::artifacts::{bind, mark_replaced, unbind};
use self::tasks::{adopt_task, create_bootstrap_task, create_release_task, delete_task, request_render};
use super::shared::access::{self, AccessError};
use super::shared::app::App;
use super::shared::error::ReconcileError;
use super::shared::failures::log_change;
use super::shared::finalizers::{ensure, protect, remove_own};
use super::shared::pending_writes::{self, ObjectMemory};
use super::shared::{audit, bootstrap_history, signing, unreadable};
use super::watch::barrier;
use crate::adapters::kubernetes::{ApiError, Expect, Regarding};
use crate::messages::release::ReleaseMessage;
use crate::messages::release_binding::ReleaseBindingMessage;
use crate::messages::target::TargetMessage;

/// How long a reconcile waits until its postponed events are written.
const FOR_EVENTS: Duration = Duration::from_secs(1);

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
        if pending_writes::forget_after_relisting(ctx) {
            // The objects may be older than the charts that this actor has made.
            ctx.memory().core.versions = Versions::default();
            ctx.found = None;
        }
        pending_writes::catch_up::<_, _, _, Target>(ctx).await?;
        if unreadable::report::<_, Target>(ctx).await? {
            // The requests are repeated once the Target is corrected.
            while ctx.next_message().is_some() {}
            return Ok(Action::await_change());
        }
        let Some(target) = current(ctx) else {
            ctx.app.logged.remove(&ctx.key.object);
            return Ok(Action::await_change());
        };
        store_lookup_result(ctx, &target);
        let mut plan = answered_plan(ctx, &target).await?;
        let published = publish_certificates(&ctx.app, &target, &mut plan).await;
        let weight = plan.weight();
        let told = tell_bindings(ctx, &target, &plan.acceptances)?;
        if let Some(event) = plan.with_verdicts {
            ctx.app.events.emit(Regarding::new("Target", &target.meta), event);
        }
        tell_releases(ctx, plan.deliveries)?;
        if take_steps(ctx, target, plan.steps).await? {
            // The refusal has to be written to the status.
            return Ok(Action::requeue(Duration::ZERO).postponed(plan.has_postponed));
        }
        if plan.has_late_event {
            // Otherwise the events of a whole rollout would overflow their queue.
            let _ = tokio::time::timeout(FOR_EVENTS, ctx.app.events.flush()).await;
        }
        published?;
        let next_check = next_check(ctx);
        let action = Action::from([plan.wake_after, next_check, told].into_iter().flatten().min());
        // The push of the bootstrap chart only counts while changes are collected. A slow registry would hold up the rollout,
        // and the render pool has a limit of its own.
        let is_unfinished = plan.is_preparing || ctx.memory().core.requests.awaits_effect();
        Ok(action.unfinished(is_unfinished).weighing(weight).postponed(plan.has_postponed))
    }

    /// The finding of a check must not replace the answer to a request.
    fn topic(message: &TargetMessage) -> &'static str {
        if matches!(message, TargetMessage::LaterChart { .. }) { "later" } else { "" }
    }

    fn debounce(app: &App, key: &ActorKey) -> Duration {
        targets::debounce(&app.cache.read(), &key.object)
    }

    fn awaits_results(app: &App, key: &ActorKey, memory: &Self::Memory) -> bool {
        memory.core.requests.awaits_results(&app.cache.read(), &key.object)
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
        let (uid, relistings, graces) = (memory.uid, memory.relistings, memory.core.graces);
        Box::new(move || {
            let mut core = TargetState::default();
            core.versions.assign_version(version);
            core.graces = graces;
            ObjectMemory { pending: None, uid, relistings, core }
        })
    }
}

/// Returns the current Target. If it is gone, or a new one of the same name, the messages to the earlier one are discarded.
fn current(ctx: &Context<TargetKind>) -> Option<Arc<CachedTarget>> {
    let earlier = ctx.memory().uid.clone();
    let target = pending_writes::current(ctx);
    if target.as_ref().is_none_or(|target| target.meta.uid != earlier) {
        while let Some(received) = ctx.next_message() {
            // An idle Target has no memory, and so seems new. This message is about its name, so it counts in any case.
            if let (TargetMessage::LaterChart { registry, version }, Some(_)) = (received.message, &target) {
                ctx.memory().core.versions.saw_later_chart(version, registry);
            }
        }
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
    ctx.memory().core.versions.looked_up(finding, fingerprint, now, jitter);
}

/// Answers questions until there is a plan. There are two kinds of questions, so a third one means that the input has changed.
async fn answered_plan(
    ctx: &Context<TargetKind>,
    target: &CachedTarget,
) -> Result<TargetPlan, ReconcileError> {
    for _ in 0..3 {
        match plan(ctx, target) {
            Ok(plan) => return Ok(plan),
            Err(question) => questions::answer(ctx, target, &question).await?,
        }
    }
    Err(ReconcileError::Outdated(target.meta.name.clone()))
}

fn plan(ctx: &Context<TargetKind>, target: &CachedTarget) -> Result<TargetPlan, Question> {
    let (now, wall) = (ctx.app.now(), ctx.app.clock.wall());
    let cache = ctx.app.cache.read();
    let state = &mut ctx.memory().core;
    while let Some(received) = ctx.next_message() {
        match received.message {
            // An answer that concerns an earlier Registry is ignored.
            TargetMessage::BindAnswered { registry, answer } if registry == target.registry => {
                if let BindAnswer::Refused { cause, .. } = &answer {
                    hurry_under_quota(&ctx.app, cause);
                }
                state.requests.answered(
                    received.from.object.name.clone(),
                    answer,
                    ctx.app.clock.moment(received.at),
                );
            }
            TargetMessage::LaterChart { registry, version } => {
                state.versions.saw_later_chart(version, registry);
            }
            TargetMessage::BindAnswered { .. } | TargetMessage::Unbound => {}
        }
    }
    let room = if ctx.has_room() { Room::Free } else { Room::Taken };
    let plan = state.plan(&cache, target, &ctx.app.options.target, room, now, wall)?;
    if cache.reports.get(&target.meta.name).is_some() {
        let news = ctx.app.logged.entry(target.meta.name.clone()).or_default().news(
            &cache,
            target,
            &plan.deliveries,
        );
        drop(cache);
        audit::log(&ctx.app, &news);
    }
    Ok(plan)
}

/// If a quota is the `cause` of a refusal, the objects that other Targets have yet to delete take up its room.
fn hurry_under_quota(app: &App, cause: &str) {
    if quota::exceeded_in(cause).is_some() {
        app.actors.hurry_bookkeeping(2 * retry::AFTER_REFUSAL);
    }
}

/// Derives the certificates of a Target without a bootstrap chart, if `plan` needs them.
async fn publish_certificates(
    app: &App,
    target: &CachedTarget,
    plan: &mut TargetPlan,
) -> Result<(), ReconcileError> {
    let Some(secret) = &plan.needs_certificates else { return Ok(()) };
    let certificates = match signing::keys(app, secret, &target.meta.name).await {
        Ok(keys) => keys.certificates(),
        Err(AccessError::Api(error)) => return Err(error.into()),
        // A change of the Secret wakes the Target.
        Err(_) => BTreeMap::new(),
    };
    plan.publish(target, certificates);
    Ok(())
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

/// Sends Releases their deliveries, for their counts and their gates.
fn tell_releases(ctx: &Context<TargetKind>, deliveries: Vec<Delivery>) -> Result<(), ReconcileError> {
    for delivery in deliveries {
        let to = ActorKey::new(RELEASE, delivery.release.clone());
        match ctx.send(&to, ReleaseMessage::Delivery(delivery)) {
            Ok(()) | Err(Undelivered::NotRunning) => {}
            Err(undelivered) => return Err(ReconcileError::Undelivered { to, undelivered }),
        }
    }
    Ok(())
}

/// Returns whether `action` should be taken now, and records it if so.
fn begin(ctx: &Context<TargetKind>, action: RecentAction) -> bool {
    let now = ctx.app.now();
    ctx.memory().core.requests.begin(action, now)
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
            if !ctx.is_background_running && ctx.memory().core.versions.may_look_up(now) {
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
        TargetStep::ForgetConfirmations(keys) => {
            let lines = solar_core::audit::of_confirmations(&ctx.app.cache.read(), target, keys);
            audit::log(&ctx.app, &lines);
            let expect =
                Expect { uid: &target.meta.uid, resource_version: Some(&target.meta.resource_version) };
            let annotations: BTreeMap<_, _> = keys.iter().map(|key| (key, serde_json::Value::Null)).collect();
            let change = serde_json::json!({ "metadata": { "annotations": annotations } });
            let changed = ctx.app.api.merge::<Target>(&target.meta.name, expect, change).await?;
            return Ok(Done::Changed(keep(ctx, &changed)));
        }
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
    let stored = target.status.get();
    let written = pending_writes::write_status::<_, Target, _>(ctx, &target.meta, &stored, status).await?;
    ctx.memory().core.status_written();
    if written.is_some() {
        let before = targets::failure(&stored.conditions).map(|failure| failure.reason.as_str());
        let (now, message) = targets::failure(&status.conditions)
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
    if ctx.memory().core.requests.is_recent(&action) {
        return Ok(());
    }
    let meta = ctx.app.cache.read().registries.get(registry).map(|registry| registry.meta.clone());
    let Some(meta) = meta else { return Err(ReconcileError::Outdated(registry.clone())) };
    protect::<Registry>(&ctx.app, &meta, REGISTRY_REF_FINALIZER).await?;
    begin(ctx, action);
    Ok(())
}

/// Returns whether the API server has a RenderTask or a RenderBinding of `target`.
async fn has_dependents(app: &App, target: &CachedTarget) -> Result<bool, ApiError> {
    let (namespace, name) = (&target.meta.name.namespace, &target.meta.name.name);
    let passed = tokio::join!(biased; barrier::pass::<RenderTask>(app, Some(namespace)), barrier::pass::<RenderBinding>(app, Some(namespace)));
    let cached = || {
        let (cache, key) = (app.cache.read(), IndexKey::Owner(target.meta.name.clone()));
        cache.render_tasks.count(&key) + cache.render_bindings.count(&key)
    };
    if passed == (true, true) && cached() == 0 {
        return Ok(false);
    }
    let tasks = app.api.list_by::<RenderTask>(Some(namespace), "spec.ownerName", name).await;
    let tasks = app.api.or_default_without_crd(tasks).await?;
    let bindings = app.api.list_by::<RenderBinding>(Some(namespace), "spec.ownerName", name).await;
    let bindings = app.api.or_default_without_crd(bindings).await?;
    Ok(targets::has_dependents(target, &tasks, &bindings))
}

/// Removes the Target's finalizer once API reads show that nothing of the Target is left.
async fn remove_own_finalizer(
    ctx: &Context<TargetKind>,
    target: &CachedTarget,
) -> Result<(), ReconcileError> {
    if has_dependents(&ctx.app, target).await? {
        // The watch is behind the API server. Its next event wakes this actor.
        return Err(ReconcileError::Outdated(ctx.key.object.clone()));
    }
    if let Some(updated) = remove_own::<Target>(&ctx.app, &target.meta, TARGET_FINALIZER).await? {
        keep(ctx, &updated);
    }
    Ok(())
}
