//! The actor of a RenderTask: submits its chart to the render pool, and writes the outcome to the status.

mod job;

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use object_actors::{Action, Context, Reconciler};
use solar_api::{RenderTask, Target};
use solar_core::access::credential;
use solar_core::naming::object::ObjectName;
use solar_core::render_task::{
    self, CachedRenderTask, JobOutcome, RENDER_TASK, TaskMemory, TaskStep, TaskView, is_owned_by_target,
};
use solar_core::reporting::condition;
use solar_core::reporting::event::NewEvent;
use solar_core::store::actor::ActorKey;
use solar_core::store::cache::Cache;
use solar_core::store::pending::PendingWrite;

use self::job::ChartJob;
use super::shared::app::App;
use super::shared::error::ReconcileError;
use super::shared::explain::{Explain, status_change};
use super::shared::failures::log_change;
use super::shared::pending_writes::{ObjectMemory, catch_up, current, has_caught_up, write_status};
use super::shared::{access, unreadable};
use crate::adapters::kubernetes::{Expect, Regarding};
use crate::messages::render_pool::{Admission, PoolMessage};
use crate::messages::render_task::RenderTaskMessage;

/// Maximum steps of one reconcile, which normally has a result and a submission.
const MAX_STEPS: usize = 8;

/// The actors of RenderTasks.
pub struct RenderTaskKind;

impl Reconciler for RenderTaskKind {
    const KIND: &'static str = RENDER_TASK.0;
    type App = App;
    type Message = RenderTaskMessage;
    type Memory = ObjectMemory<CachedRenderTask, TaskMemory>;
    type BackgroundResult = ();
    type Error = ReconcileError;

    async fn reconcile(ctx: &mut Context<Self>) -> Result<Action, ReconcileError> {
        catch_up::<_, _, _, RenderTask>(ctx).await?;
        // Clears the memory if it belongs to an earlier task of the same name.
        let task = current(ctx);
        handle_messages(ctx, task.as_deref());
        if unreadable::report::<_, RenderTask>(ctx).await? {
            return Ok(Action::await_change());
        }
        for _ in 0..MAX_STEPS {
            let now = ctx.app.now();
            let wall = ctx.app.clock.wall();
            let Some(task) = current(ctx) else {
                withdraw(ctx);
                return Ok(Action::await_change());
            };
            if task.meta.terminating {
                withdraw(ctx);
            }
            let step = {
                let cache = ctx.app.cache.read();
                let around = fingerprint(&cache, &task);
                let view = view(&ctx.app, &cache, &task, &around);
                render_task::next(&task, &view, &mut ctx.memory().core, now, wall)
            };
            tracing::debug!(?step, "the next step");
            match step {
                TaskStep::Wait(until) => return Ok(until.map(|until| until.duration_since(now)).into()),
                TaskStep::WriteStatus(status, event) => save_status(ctx, &task, &status, event).await?,
                TaskStep::Submit => submit(ctx, &task),
                TaskStep::CheckOwner => {
                    check_owner(ctx, &task).await?;
                    return Ok(Action::await_change());
                }
            }
        }
        Err(ReconcileError::Endless(MAX_STEPS))
    }

    /// A late answer of the pool must not replace the outcome of a job.
    fn topic(message: &RenderTaskMessage) -> &'static str {
        if matches!(message, RenderTaskMessage::Admission(_)) { "admission" } else { "" }
    }

    fn may_forget(app: &App, key: &ActorKey, memory: &mut Self::Memory) -> bool {
        let task = app.cache.read().render_tasks.get(&key.object).cloned();
        let has_caught_up = has_caught_up(app, &key.object, &mut memory.pending);
        match task {
            Some(task) => has_caught_up && memory.core.is_dispensable(&task, app.now()),
            None => !memory.core.is_submitted(),
        }
    }
}

impl Explain for RenderTaskKind {
    fn next_steps(app: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        let task = cache.render_tasks.get(name)?;
        let around = fingerprint(cache, task);
        let view = view(app, cache, task, &around);
        let step = render_task::next(task, &view, &mut TaskMemory::default(), app.now(), app.clock.wall());
        Some(task_step(&step, &task.status.get().conditions).into_iter().collect())
    }
}

/// Returns the state around `task`.
fn view<'a>(app: &App, cache: &'a Cache, task: &CachedRenderTask, fingerprint: &'a str) -> TaskView<'a> {
    TaskView {
        artifact: cache.render_artifacts.get(task.artifact()).map(AsRef::as_ref),
        bound: is_bound(cache, task) && !render_task::is_stopped(cache, task),
        is_busy: app.actors.postponed() > 0,
        fingerprint,
        signing: render_task::signing_secret(cache, task),
        lost_grace: render_task::is_lost(cache, task).then(|| app.options.artifact.restore_grace()),
    }
}

/// Returns whether the task may push: its Target uses the artifact, or no Target owns the task.
fn is_bound(cache: &Cache, task: &CachedRenderTask) -> bool {
    let Some(owner) = task.controller.as_ref().filter(|_| is_owned_by_target(task)) else {
        // A task that lost its owner reference waits until the Target has restored it.
        return task.controller.is_some() || !task.owner_kind.is_target();
    };
    let target = task.meta.name.sibling(&*owner.name);
    cache
        .bindings_between(&target, task.artifact())
        .any(|binding| binding.controller.as_ref().is_some_and(|holder| holder.uid == owner.uid))
}

fn fingerprint(cache: &Cache, task: &CachedRenderTask) -> String {
    if let Some(secret) = task.pushes_by_secret() {
        return format!("{secret} {}", credential::is_named_for(cache, secret, &task.coordinates.base_url));
    }
    // A Target's grant applies to the tasks that it owns.
    let kind = if is_owned_by_target(task) { "Target" } else { "RenderTask" };
    let access = access::fingerprint(cache, kind, &task.meta.name.namespace, task.registry.as_ref());
    access + render_task::signing_secret(cache, task).map_or("", |secret| &secret.version)
}

fn handle_messages(ctx: &mut Context<RenderTaskKind>, task: Option<&CachedRenderTask>) {
    let now = ctx.app.now();
    while let Some(received) = ctx.next_message() {
        match received.message {
            RenderTaskMessage::Admission(Admission::Full { retry_after }) => {
                ctx.memory().core.refused(now + retry_after);
            }
            RenderTaskMessage::Admission(Admission::Admitted) => ctx.memory().core.admitted(),
            // This message may have replaced a message that the pool is full. Either way no job was admitted.
            RenderTaskMessage::Admission(Admission::SlotFree) => ctx.memory().core.left_pool(),
            RenderTaskMessage::JobEnded { uid, outcome } => match task.filter(|task| task.meta.uid == uid) {
                Some(task) => {
                    let jitter = ctx.rng.f64();
                    let cache = ctx.app.cache.read();
                    let around = fingerprint(&cache, task);
                    let is_put_off = matches!(outcome, JobOutcome::PushDenied { .. });
                    ctx.memory().core.job_ended(&view(&ctx.app, &cache, task, &around), outcome, now, jitter);
                    if is_put_off && ctx.app.registry.pause_of(&task.coordinates.base_url).is_some() {
                        ctx.memory().core.throttled();
                    }
                }
                // The outcome of an earlier task of this name is ignored.
                None => ctx.memory().core.answered(),
            },
        }
    }
}

fn submit(ctx: &Context<RenderTaskKind>, task: &CachedRenderTask) {
    let job = Arc::new(ChartJob::new(ctx.app.clone(), task, &ctx.memory().core));
    let now = ctx.app.now();
    let is_sent = ctx.app.tell_pool(PoolMessage::Submit(job));
    let mut memory = ctx.memory();
    if is_sent {
        memory.core.submitted(now);
    } else {
        memory.core.not_delivered(now);
    }
}

fn withdraw(ctx: &Context<RenderTaskKind>) {
    let mut memory = ctx.memory();
    if memory.core.is_known_to_pool() && ctx.app.tell_pool(PoolMessage::Withdraw(ctx.key.clone())) {
        memory.core.left_pool();
    }
}

/// Deletes a task whose Target does not exist.
async fn check_owner(ctx: &Context<RenderTaskKind>, task: &CachedRenderTask) -> Result<(), ReconcileError> {
    if ctx.app.api.get::<Target>(&task.owner).await?.is_some() {
        // The watch is behind the API server.
        return Err(ReconcileError::Outdated(task.owner.clone()));
    }
    ctx.app.api.delete::<RenderTask>(&task.meta.name, Expect::unchanged(&task.meta)).await?;
    tracing::info!(task = %task.meta.name, owner = %task.owner, "deleted a RenderTask whose Target does not exist");
    Ok(())
}

async fn save_status(
    ctx: &Context<RenderTaskKind>,
    task: &CachedRenderTask,
    status: &solar_api::RenderTaskStatus,
    event: Option<NewEvent>,
) -> Result<(), ReconcileError> {
    let stored = task.status.get();
    let written = write_status::<_, RenderTask, _>(ctx, &task.meta, &stored, status).await?;
    if let Some(written) = written {
        let (before, now) =
            (render_task::failure(&stored.conditions), render_task::failure(&status.conditions));
        let message = now.map_or("", |failure| failure.message.as_str());
        // Compares the types of the conditions, not their reasons. A reason also changes when a retry starts, which needs no log
        // line.
        let before = before.map(|failure| failure.type_.as_str());
        let now = now.map(|failure| failure.type_.as_str());
        log_change("RenderTask", &ctx.key.object, before, now, message);
        let mut cached = CachedRenderTask::from(&written);
        cached.seen_created = task.seen_created;
        if status.digest.is_some() {
            // A finished task leaves the cache of whole objects. It would otherwise displace Releases that other Targets still
            // need.
            ctx.app.payloads.forget::<RenderTask>(&ctx.key.object);
        } else {
            ctx.app.payloads.keep(written);
        }
        let since = ctx.app.now();
        ctx.memory().pending = Some(PendingWrite::Present { object: Arc::new(cached), since });
        if let Some(event) = event {
            ctx.app.events.emit(Regarding::new("RenderTask", &task.meta), event);
        }
    }
    Ok(())
}

fn task_step(step: &TaskStep, stored: &[Condition]) -> Option<String> {
    match step {
        TaskStep::WriteStatus(status, _) if condition::same(stored, &status.conditions) => {
            Some("Record the render request in the status.".to_owned())
        }
        TaskStep::WriteStatus(status, _) => Some(status_change(stored, &status.conditions)),
        TaskStep::Submit => Some("Submit a job to the render pool.".to_owned()),
        TaskStep::CheckOwner => Some("Delete the task if its Target does not exist.".to_owned()),
        TaskStep::Wait(_) => None,
    }
}
