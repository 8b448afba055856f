//! The actor of a RenderArtifact: the lock on one tag.
//!
//! It is the only writer of its artifact and of the artifact's bindings, apart from the mark that records a second writer. It first serves
//! requests in order, and then takes the steps that the core plans. Checks and cleanups of the tag run in background tasks, so
//! that a slow registry does not block a reconcile.

mod api;
mod background;
mod batch;
mod check;
mod cleanup;
mod credentials;
mod memory;
mod other_hosts;
mod own;
mod requests;
mod second_writer;
mod unbound;

use std::sync::Arc;
use std::time::Duration;

use either::Either;
use object_actors::{Action, Context, Reconciler, Restore};
use oci_registry::UntagProgress;
use solar_api::conditions::oci_cleanup;
use solar_api::names::{REGISTRY_REF_FINALIZER, RENDER_ARTIFACT_FINALIZER};
use solar_api::{Registry, RenderArtifact, RenderArtifactStatus, Target};
use solar_core::naming::object::ObjectName;
use solar_core::relations::grant;
use solar_core::render_artifact::{
    self, ArtifactMemory, ArtifactStep, CachedRenderArtifact, RENDER_ARTIFACT, View,
};
use solar_core::render_binding::CachedRenderBinding;
use solar_core::reporting::condition;
use solar_core::reporting::event::NewEvent;
use solar_core::store::actor::ActorKey;
use solar_core::store::cache::Cache;

use super::shared::app::App;
use super::shared::error::ReconcileError;
use super::shared::explain::Explain;
use super::shared::finalizers::protect;
use super::shared::second_writer::set_mark;
use super::shared::unreadable;
use super::watch::barrier::ROUND_TIMEOUT;
use crate::adapters::kubernetes::{ApiError, Expect, Problem, add_finalizer, remove_finalizer};
use crate::messages::render_artifact::ArtifactMessage;
use api::{confirm, read, read_deleted, repin, stays};
use credentials::cleanup_fingerprint;
pub use memory::{Memory, RegistryAnswer, RenderArtifactKind};
use own::{emit, keep_artifact, keep_or_forget_artifact, known, lock, with_view, write_status};

/// How often to check whether a job or the pool still holds the open ticket.
const TICKET_CHECK: Duration = Duration::from_secs(30);
/// Maximum steps of one reconcile. A plan that never ends is a bug, and the actor continues after a pause.
const MAX_STEPS: usize = 256;

impl Reconciler for RenderArtifactKind {
    const KIND: &'static str = RENDER_ARTIFACT.0;
    type App = App;
    type Message = ArtifactMessage;
    type Memory = Memory;
    type BackgroundResult = RegistryAnswer;
    type Error = ReconcileError;

    async fn reconcile(ctx: &mut Context<Self>) -> Result<Action, ReconcileError> {
        // The actor may have been created before this process became the leader.
        let quiet_until = ctx.app.quiet_until();
        ctx.memory().core.reconcile_begins(quiet_until);
        // Each part runs even if another fails: a request that cannot be served must not prevent the status write, and
        // vice versa. The first error is returned.
        let reported = unreadable::report::<_, RenderArtifact>(ctx).await;
        let taken = background::handle_result(ctx).await;
        let taken = read_after_conflict(ctx, taken).await;
        let served = requests::serve_all(ctx).await;
        // This must come after serving requests: they may include the message that closes the ticket, which also tells
        // that no write is outstanding.
        close_lost_ticket(ctx);
        ctx.memory().core.requests_served();
        let served = read_after_conflict(ctx, served).await;
        let said = cleanup::write_owed_condition(ctx).await;
        let said = read_after_conflict(ctx, said).await;
        let settled = match reported {
            Ok(false) => settle(ctx).await,
            reported => reported.map(|_| Action::await_change()),
        };
        let settled = read_after_conflict(ctx, settled).await;
        taken.and(served).and(said).and(settled)
    }

    /// Jobs do not wait behind Targets: charts that were begun are finished before others are begun. Messages that close
    /// a ticket, for which others may wait, come from jobs, too.
    fn is_urgent(message: &ArtifactMessage) -> bool {
        use ArtifactMessage::{OpenPush, PushFailed, Pushed, RecordSignatures};
        matches!(message, OpenPush { .. } | RecordSignatures { .. } | Pushed { .. } | PushFailed { .. })
    }

    fn topic(message: &ArtifactMessage) -> &'static str {
        message.topic()
    }

    fn may_forget(app: &App, key: &ActorKey, memory: &mut Memory) -> bool {
        let cache = app.cache.read();
        // Discards pending writes that the watch shows by now. The other state must be kept: no status records which
        // tickets were issued and when the tag was checked.
        View::of(&cache, &key.object, &mut memory.core);
        cache.render_artifacts.get(&key.object).is_none()
            && memory.core.is_idle(app.now())
            && memory.core.own_artifact.is_none()
            && memory.core.own_bindings.is_empty()
            && memory.waiting.is_empty()
            && memory.unserved.is_empty()
    }

    fn compact(memory: Memory) -> Restore<Memory> {
        // `progress_uid` only matters with progress, and `held` only with an open ticket.
        let Memory { core, progress, progress_uid: _, held: _, waiting, unserved, asked, owed_condition } =
            &memory;
        let is_settled = *lock(progress) == UntagProgress::default()
            && waiting.is_empty()
            && unserved.is_empty()
            && asked.is_none()
            && owed_condition.is_none();
        match core.compact().filter(|_| is_settled) {
            Some(core) => Box::new(move || Memory { core: core(), ..Memory::default() }),
            None => Box::new(|| memory),
        }
    }
}

impl Explain for RenderArtifactKind {
    fn next_steps(app: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        cache.render_artifacts.get(name)?;
        // The actor first reads the bindings from the API server. The step after that says more.
        let mut memory = ArtifactMemory::default();
        memory.read(true);
        let view = View::of(cache, name, &mut memory);
        let step = render_artifact::next(cache, &view, &mut memory, &app.options.artifact, app.now());
        Some(artifact_step(step).into_iter().collect())
    }
}

/// Reads the artifact and its bindings after an error which shows that the cache is behind. The watch may never report the
/// change: if an object was created and deleted between two reconciles, only the pending write is left, and the same
/// request would fail forever.
async fn read_after_conflict<T>(
    ctx: &Context<RenderArtifactKind>,
    done: Result<T, ReconcileError>,
) -> Result<T, ReconcileError> {
    if let Err(ReconcileError::Api(error)) = &done
        && matches!(error.problem, Problem::NotFound | Problem::Conflict | Problem::AlreadyExists)
    {
        read(ctx).await?;
    }
    done
}

/// Takes the steps that the core plans.
async fn settle(ctx: &mut Context<RenderArtifactKind>) -> Result<Action, ReconcileError> {
    for _ in 0..MAX_STEPS {
        let now = ctx.app.now();
        let step = {
            let cache = ctx.app.cache.read();
            let options = ctx.app.options.artifact;
            let mut memory = ctx.memory();
            let view = View::of(&cache, &ctx.key.object, &mut memory.core);
            if let Some(artifact) = &view.artifact {
                memory.core.retry_if_changed(|| cleanup_fingerprint(&cache, artifact));
            }
            memory.core.notice(view.artifact.as_deref(), now);
            if let Some(artifact) = view.artifact.as_ref().filter(|_| !memory.core.is_check_scheduled()) {
                let within = match artifact.status.get().digest {
                    Some(_) => options.first_check_within(cache.render_artifacts.len()),
                    None => options.check_interval,
                };
                memory.core.schedule_check(within.map(|within| check::next_time(&ctx.app, artifact, within)));
            }
            render_artifact::next(&cache, &view, &mut memory.core, &options, now)
        };
        if !matches!(step, ArtifactStep::Read) {
            ctx.memory().asked = None;
        }
        match step {
            ArtifactStep::Read if let Some(artifact) = known(ctx) => {
                if unbound::read(ctx, &artifact).await? == unbound::Reading::Waits {
                    // If the watch is restarted meanwhile, nothing else wakes this actor.
                    return Ok(Action::requeue(3 * ROUND_TIMEOUT));
                }
            }
            ArtifactStep::Wait(until) => {
                protect_registry(ctx).await?;
                let ticket = ctx.memory().core.ticket().is_some().then_some(TICKET_CHECK);
                let waits = [until.map(|until| until.duration_since(now)), ticket];
                return Ok(waits.into_iter().flatten().min().into());
            }
            step => perform(ctx, step).await?,
        }
    }
    Err(ReconcileError::Endless(MAX_STEPS))
}

/// Protects the Registry whose credentials will delete the tag, if the artifact may use it. They may also do that after a
/// change of its hostname.
async fn protect_registry(ctx: &Context<RenderArtifactKind>) -> Result<(), ReconcileError> {
    let Some(artifact) = known(ctx) else { return Ok(()) };
    // A restored artifact gets its finalizer later.
    if artifact.meta.terminating && !artifact.meta.has_finalizer(RENDER_ARTIFACT_FINALIZER) {
        return Ok(());
    }
    let registry = {
        let cache = ctx.app.cache.read();
        let registry = artifact.registry.as_ref().and_then(|name| cache.registries.get(name));
        let usable = registry.filter(|registry| {
            let (own, theirs) = (&ctx.key.object.namespace, &registry.meta.name.namespace);
            grant::allowed(&cache, "RenderArtifact", own, "Registry", theirs)
        });
        usable.map(|registry| registry.meta.clone())
    };
    match registry {
        Some(registry) => protect::<Registry>(&ctx.app, &registry, REGISTRY_REF_FINALIZER).await,
        None => Ok(()),
    }
}

/// Closes a ticket that neither a job nor the pool holds any more. The message that closes it was lost, or is not served
/// yet.
fn close_lost_ticket(ctx: &Context<RenderArtifactKind>) {
    let lost = {
        let memory = ctx.memory();
        memory
            .core
            .ticket()
            .map(|ticket| ticket.id)
            .filter(|_| memory.held.as_ref().is_none_or(|held| held.has_changed().is_err()))
    };
    if let Some(id) = lost {
        requests::close_ticket(ctx, id);
    }
}

async fn perform(ctx: &mut Context<RenderArtifactKind>, step: ArtifactStep) -> Result<(), ReconcileError> {
    let Some(artifact) = known(ctx) else {
        return match step {
            ArtifactStep::CheckOwner(binding) => check_owner(ctx, &binding).await,
            ArtifactStep::ReadDeleted => read_deleted(ctx).await,
            _ => read(ctx).await.map(drop),
        };
    };
    match step {
        ArtifactStep::Wait(_) => Ok(()),
        ArtifactStep::Read => confirm(ctx).await,
        ArtifactStep::ReadDeleted => read_deleted(ctx).await,
        ArtifactStep::CheckOwner(binding) => check_owner(ctx, &binding).await,
        ArtifactStep::Repin(registry) => repin(ctx, &registry).await,
        ArtifactStep::AddFinalizer => {
            let meta = &artifact.meta;
            let patch = add_finalizer(&meta.uid, &meta.finalizers, RENDER_ARTIFACT_FINALIZER);
            let patched = ctx.app.api.patch::<RenderArtifact>(&meta.name, &patch).await?;
            keep_artifact(ctx, &patched);
            Ok(())
        }
        ArtifactStep::SetMark(mark) => {
            keep_artifact(ctx, &set_mark(&ctx.app, &artifact, &mark).await?);
            Ok(())
        }
        ArtifactStep::SetChartUrl(url) => {
            let mut wanted = RenderArtifactStatus { chart_url: Some(url), ..artifact.status.get() };
            // The artifact is live, so an earlier cleanup no longer matters.
            wanted.conditions.retain(|condition| condition.type_ != oci_cleanup::TYPE);
            write_status(ctx, &artifact, &wanted).await
        }
        ArtifactStep::SetOverwritten(is_overwritten) => {
            let wanted = artifact.without_chart(is_overwritten, ctx.app.clock.wall());
            write_status(ctx, &artifact, &wanted).await
        }
        ArtifactStep::ClearCleanupFailure => {
            let mut wanted = artifact.status.get();
            wanted.conditions.retain(|condition| condition.type_ != oci_cleanup::TYPE);
            write_status(ctx, &artifact, &wanted).await
        }
        ArtifactStep::SetCleanupFailure(failure) => {
            let mut wanted = RenderArtifactStatus { cause: None, ..artifact.status.get() };
            condition::set(&mut wanted.conditions, &failure, artifact.meta.generation, ctx.app.clock.wall());
            write_status(ctx, &artifact, &wanted).await
        }
        ArtifactStep::DeleteSelf => {
            let meta = &artifact.meta;
            let left = ctx.app.api.delete::<RenderArtifact>(&meta.name, Expect::unchanged(meta)).await?;
            keep_or_forget_artifact(ctx, left.and_then(Either::left).as_ref(), &meta.uid);
            Ok(())
        }
        ArtifactStep::AnnounceKept => {
            ctx.memory().core.announced(&artifact.meta.uid);
            let note = "the tag is kept: a RenderBinding still names this artifact".to_owned();
            emit(ctx, &artifact, NewEvent { warning: false, reason: "OCICleanupSkipped", note });
            Ok(())
        }
        ArtifactStep::CheckTag => {
            check::start(ctx, artifact);
            Ok(())
        }
        ArtifactStep::DeleteTag => {
            cleanup::start(ctx, artifact);
            Ok(())
        }
        ArtifactStep::SkipTag(cause) => {
            cleanup::abandon(ctx, &artifact, &cause);
            Ok(())
        }
        ArtifactStep::LeaveTagTo(duplicate) => {
            if !stays(&ctx.app, &duplicate).await? {
                // The watch is behind the API server. Its next event does not wake this actor, so the retry checks
                // again.
                return Err(ReconcileError::Outdated(duplicate));
            }
            cleanup::yield_to(ctx, &artifact, &duplicate);
            Ok(())
        }
        ArtifactStep::RemoveFinalizer => finish(ctx, &artifact).await,
    }
}

/// Removes a binding whose owner is gone or was replaced by another object of the same name, according to an API read.
async fn check_owner(
    ctx: &Context<RenderArtifactKind>,
    binding: &Arc<CachedRenderBinding>,
) -> Result<(), ReconcileError> {
    let owner = ctx.app.api.get::<Target>(&binding.owner).await?;
    let uid = owner.and_then(|target| target.metadata.uid);
    let stands = match (&uid, &binding.controller) {
        (None, _) => false,
        (Some(uid), Some(controller)) => **uid == *controller.uid,
        (Some(_), None) => true,
    };
    if stands {
        // The watch is behind the API server, and wakes this actor when it has caught up.
        return Err(ReconcileError::Outdated(binding.owner.clone()));
    }
    // Do not look for the name that a Target would give its binding: this one may have been created under any name.
    let decision = with_view(ctx, |view, _| render_artifact::release(view, vec![binding.clone()]));
    requests::remove_bindings(ctx, decision).await
}

/// Removes the finalizer. If another client has created a binding in the meantime, reports it: its owner binds and
/// pushes again.
async fn finish(
    ctx: &Context<RenderArtifactKind>,
    artifact: &CachedRenderArtifact,
) -> Result<(), ReconcileError> {
    let meta = &artifact.meta;
    let patch = remove_finalizer(&meta.uid, &meta.finalizers, RENDER_ARTIFACT_FINALIZER, None);
    match ctx.app.api.patch::<RenderArtifact>(&meta.name, &patch).await {
        // Another finalizer keeps it, or a restore of etcd has taken its deletion back.
        Ok(patched)
            if patched.metadata.finalizers.iter().flatten().next().is_some()
                || patched.metadata.deletion_timestamp.is_none() =>
        {
            keep_artifact(ctx, &patched);
        }
        Ok(_) | Err(ApiError { problem: Problem::NotFound, .. }) => {
            keep_or_forget_artifact(ctx, None, &meta.uid);
        }
        Err(error) => return Err(error.into()),
    }
    if let Some(name) =
        with_view(ctx, |view, _| view.bindings.values().next().map(|it| it.meta.name.name.clone()))
    {
        let note = format!(
            "RenderBinding {name} appeared while the tag was deleted; its owner pushes the chart again"
        );
        emit(ctx, artifact, NewEvent { warning: true, reason: "OCICleanupFailed", note });
    }
    Ok(())
}

fn artifact_step(step: ArtifactStep) -> Option<String> {
    Some(match step {
        ArtifactStep::Wait(_) => return None,
        ArtifactStep::Read => "Read the artifact and its bindings from the API server.".to_owned(),
        ArtifactStep::ReadDeleted => "Check whether the deleted objects are still gone.".to_owned(),
        ArtifactStep::AddFinalizer => "Add the finalizer.".to_owned(),
        ArtifactStep::SetMark(_) => "Record that another management cluster has taken over.".to_owned(),
        ArtifactStep::SetChartUrl(url) => format!("Set status.chartURL to {url}."),
        ArtifactStep::SetOverwritten(true) => "Report that another client pushed the chart.".to_owned(),
        ArtifactStep::SetOverwritten(false) => {
            "Remove the report that another client pushed the chart.".to_owned()
        }
        ArtifactStep::ClearCleanupFailure => "Remove the condition OCICleanup.".to_owned(),
        ArtifactStep::SetCleanupFailure(failure) => {
            format!("Set the condition OCICleanup: {}", failure.message)
        }
        ArtifactStep::Repin(registry) => format!("Set spec.registryRef to Registry {registry}."),
        ArtifactStep::CheckOwner(binding) => {
            format!("Delete RenderBinding {} if its Target does not exist.", binding.meta.name)
        }
        ArtifactStep::DeleteSelf => "Delete the artifact, because no Target needs it.".to_owned(),
        ArtifactStep::AnnounceKept => "Record an event: a Target still needs the tag.".to_owned(),
        ArtifactStep::CheckTag => "Check whether the tag exists.".to_owned(),
        ArtifactStep::DeleteTag => "Delete the tag.".to_owned(),
        ArtifactStep::SkipTag(why) => format!("Remove the finalizer without deleting the tag: {why}."),
        ArtifactStep::LeaveTagTo(other) => {
            format!("Leave the tag to RenderArtifact {other}, and remove the finalizer.")
        }
        ArtifactStep::RemoveFinalizer => "Remove the finalizer.".to_owned(),
    })
}
