//! The actor of a ComponentVersion: protects the version and its Component from deletion, and reports whether the
//! registry has the version's descriptor.

use std::sync::Arc;

use object_actors::{Action, Context, Reconciler};
use solar_api::names::{COMPONENT_REF_FINALIZER, COMPONENT_VERSION_FINALIZER};
use solar_api::{Component, ComponentVersion};
use solar_core::component_version::availability::{
    self, AvailabilityFinding, AvailabilityStep, Now, Subject,
};
use solar_core::component_version::{COMPONENT_VERSION, CachedComponentVersion};
use solar_core::naming::object::{Meta, ObjectName};
use solar_core::store::actor::ActorKey;
use solar_core::store::cache::Cache;

use super::shared::app::App;
use super::shared::error::ReconcileError;
use super::shared::explain::{Explain, status_change};
use super::shared::finalizers::{ensure, protect, remove_own};
use super::shared::pending_writes::{ObjectMemory, catch_up, current, has_caught_up, keep};
use super::shared::unreadable;
use crate::adapters::kubernetes::Expect;
use crate::messages::availability::CheckManifest;
use crate::messages::component_version::ComponentVersionMessage;

/// Maximum steps of one reconcile, which normally has a status write, a check request and a wait.
const MAX_STEPS: usize = 8;

/// The actors of ComponentVersions.
pub struct ComponentVersionKind;

impl Reconciler for ComponentVersionKind {
    const KIND: &'static str = COMPONENT_VERSION.0;
    type App = App;
    type Message = ComponentVersionMessage;
    type Memory = ObjectMemory<CachedComponentVersion, availability::Memory>;
    type BackgroundResult = ();
    type Error = ReconcileError;

    async fn reconcile(ctx: &mut Context<Self>) -> Result<Action, ReconcileError> {
        catch_up::<_, _, _, ComponentVersion>(ctx).await?;
        let seen = observe(ctx);
        handle_messages(ctx);
        if unreadable::report::<_, ComponentVersion>(ctx).await? {
            return Ok(Action::await_change());
        }
        let Some(seen) = seen else { return Ok(Action::await_change()) };
        let version = seen.version;
        let written = if version.meta.terminating {
            // This finalizer has no further use. A Release may still protect the version with its own.
            remove_own::<ComponentVersion>(&ctx.app, &version.meta, COMPONENT_VERSION_FINALIZER).await?
        } else {
            ensure::<ComponentVersion>(&ctx.app, &version.meta, COMPONENT_VERSION_FINALIZER).await?
        };
        if let Some(written) = written {
            keep(ctx, &written);
        }
        if version.meta.terminating {
            return Ok(Action::await_change());
        }
        // The availability is checked even if the Component cannot be protected now. The error causes a retry.
        let protected = match seen.component {
            Some(component) => protect::<Component>(&ctx.app, &component, COMPONENT_REF_FINALIZER).await,
            None => Ok(()),
        };
        let action = check(ctx).await?;
        protected.map(|()| action)
    }

    fn may_forget(app: &App, key: &ActorKey, memory: &mut Self::Memory) -> bool {
        // Discards the pending write once the watch shows it. The other state must be kept: no status records when the
        // check was requested.
        has_caught_up(app, &key.object, &mut memory.pending);
        app.cache.read().component_versions.get(&key.object).is_none()
    }
}

impl Explain for ComponentVersionKind {
    fn next_steps(app: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        let version = cache.component_versions.get(name)?;
        let subject = availability::subject(cache, version);
        let now = Now { moment: app.now(), began: app.began(), wall: app.clock.wall_exact() };
        let mut memory = availability::Memory::default();
        Some(match availability::next(version, &subject, &mut memory, now, &app.options.availability) {
            AvailabilityStep::Wait(_) => Vec::new(),
            AvailabilityStep::Ask { host, .. } => vec![format!("Check whether {host} has the descriptor.")],
            AvailabilityStep::Write(status) => {
                vec![status_change(&version.status.get().conditions, &status.conditions)]
            }
        })
    }
}

struct Seen {
    version: Arc<CachedComponentVersion>,
    /// The Component, if it exists.
    component: Option<Meta>,
    subject: Result<Subject, AvailabilityFinding>,
}

fn observe(ctx: &Context<ComponentVersionKind>) -> Option<Seen> {
    let version = current(ctx)?;
    let cache = ctx.app.cache.read();
    let component = cache.components.get(&version.component).map(|component| component.meta.clone());
    let subject = availability::subject(&cache, &version);
    Some(Seen { version, component, subject })
}

fn handle_messages(ctx: &Context<ComponentVersionKind>) {
    let (now, interval) = (ctx.app.now(), ctx.app.options.availability.interval);
    let mut memory = ctx.memory();
    while let Some(received) = ctx.next_message() {
        match received.message {
            ComponentVersionMessage::CheckStarted => memory.core.started(now),
            ComponentVersionMessage::CheckQueued { retry_after } => {
                memory.core.throttled(retry_after, now, interval);
            }
            ComponentVersionMessage::Checked(checked) => memory.core.checked(*checked),
        }
    }
}

/// Continues the check as far as possible without waiting.
async fn check(ctx: &Context<ComponentVersionKind>) -> Result<Action, ReconcileError> {
    let options = ctx.app.options.availability;
    for _ in 0..MAX_STEPS {
        let Some(Seen { version, subject, .. }) = observe(ctx) else { return Ok(Action::await_change()) };
        let now = Now { moment: ctx.app.now(), began: ctx.app.began(), wall: ctx.app.clock.wall_exact() };
        let step = availability::next(&version, &subject, &mut ctx.memory().core, now, &options);
        tracing::debug!(?step, "the next step");
        match step {
            AvailabilityStep::Wait(until) => {
                return Ok(until.map(|until| until.duration_since(now.moment)).into());
            }
            AvailabilityStep::Ask { host, due, lane } => {
                ctx.app.ask_for_check(CheckManifest { version: ctx.key.object.clone(), host, due, lane });
            }
            AvailabilityStep::Write(status) => write_status(ctx, &version, &status).await?,
        }
    }
    Err(ReconcileError::Endless(MAX_STEPS))
}

async fn write_status(
    ctx: &Context<ComponentVersionKind>,
    version: &CachedComponentVersion,
    status: &solar_api::ComponentVersionStatus,
) -> Result<(), ReconcileError> {
    let expect = Expect::unchanged(&version.meta);
    let written = ctx
        .app
        .api
        .write_status::<ComponentVersion, _>(&ctx.key.object, expect, &version.status.get(), status)
        .await?;
    if let Some(written) = written {
        keep(ctx, &written);
    }
    ctx.memory().core.written();
    Ok(())
}
