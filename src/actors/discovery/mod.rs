//! The actors of discovery: one for each Registry with OCM components, and one for each Component with a range of chart
//! versions. Each runs the jobs of its [`Scan`] in the background, and writes the result to its object's status.

mod copies;
mod doubts;
mod helm_repository;
mod job;
mod objects;
mod ocm;
pub mod package;
mod source;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex, PoisonError};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use object_actors::{Action, Context, ReconcileReason, Reconciler};
use serde_json::json;
use solar_api::conditions::discovered::TYPE;
use solar_api::{Component, Registry};
use solar_core::component_version::CachedComponentVersion;
use solar_core::discovery::{self, Done, Hint, Hints, Owner, Scan, Scope, Skip, SkipReason, State};
use solar_core::naming::object::{Meta, ObjectName};
use solar_core::registry::CachedRegistry;
use solar_core::reporting::condition;
use solar_core::reporting::event::NewEvent;
use solar_core::store::actor::{ActorKey, ActorKind};
use solar_core::store::cache::Cache;
use solar_core::time::moment::Moment;
use tokio::sync::Semaphore;

use super::shared::app::App;
use super::shared::error::ReconcileError;
use super::shared::explain::Explain;
use crate::adapters::kubernetes::{Expect, Namespaced, Regarding, kind_name};

/// What all actors of discovery share.
#[derive(Debug)]
pub struct Shared {
    /// The hints that wait for each actor.
    hints: Mutex<BTreeMap<ActorKey, Hints>>,
    /// The last index of each Component with a Helm repository.
    indexes: Mutex<BTreeMap<ObjectName, Arc<helm_repository::Index>>>,
    /// Limits the writes to the API server, so that scans leave room for pushes.
    writes: Semaphore,
}

impl Default for Shared {
    fn default() -> Self {
        Self { hints: Mutex::default(), indexes: Mutex::default(), writes: Semaphore::new(4) }
    }
}

impl Shared {
    fn hints(&self) -> std::sync::MutexGuard<'_, BTreeMap<ActorKey, Hints>> {
        self.hints.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Passes the hints for the Registry `name` to the actors that scan their places.
pub fn deliver(app: &App, name: &ObjectName, hints: impl IntoIterator<Item = Hint>) {
    for hint in hints {
        let receivers = discovery::receivers(&app.cache.read(), name, &hint);
        for key in receivers {
            send(app, &key, hint.clone());
        }
    }
}

fn send(app: &App, to: &ActorKey, hint: Hint) {
    app.discovery.hints().entry(to.clone()).or_default().add(hint);
    app.actors.wake_for(to, ReconcileReason::Message, Some("webhook".into()));
}

/// Makes the scan that has found `version` read it again, and look for the copy of its chart.
pub(super) fn look_again(app: &App, version: &CachedComponentVersion) {
    if let Some(copier) = discovery::copier_of(version) {
        return send(app, &copier, Hint::Everything);
    }
    let found = discovery::hint_for(&app.cache.read(), version).filter(|_| app.options.discovery);
    if let Some((registry, hint)) = found {
        deliver(app, &registry, [hint]);
    }
}

/// A kind whose objects ask for scans.
pub trait Scanned: Namespaced {
    /// The actors that scan.
    const ACTOR: ActorKind;
    /// Returns the object `name` from the cache.
    const OWNER: fn(&Cache, &ObjectName) -> Option<Owner>;
}

impl Scanned for Registry {
    const ACTOR: ActorKind = discovery::REGISTRY_DISCOVERY;
    const OWNER: fn(&Cache, &ObjectName) -> Option<Owner> = Owner::registry;
}

impl Scanned for Component {
    const ACTOR: ActorKind = discovery::COMPONENT_DISCOVERY;
    const OWNER: fn(&Cache, &ObjectName) -> Option<Owner> = Owner::component;
}

/// The actors that scan for the objects of the kind `K`.
pub struct DiscoveryKind<K>(PhantomData<fn() -> K>);

/// What an actor keeps between reconciles.
#[derive(Debug, Default)]
pub struct Memory {
    scan: Scan,
    /// The annotations that it has acted on.
    seen: Option<State>,
    /// The version of the object that its last status has replaced.
    replaced: Box<str>,
}

impl<K: Scanned> Reconciler for DiscoveryKind<K> {
    const KIND: &'static str = K::ACTOR.0;
    type App = App;
    type Message = Infallible;
    type Memory = Memory;
    type BackgroundResult = Done;
    type Error = ReconcileError;

    async fn reconcile(ctx: &mut Context<Self>) -> Result<Action, ReconcileError> {
        let app = ctx.app.clone();
        let owner = {
            let (cache, name) = (app.cache.read(), &ctx.key.object);
            let is_on =
                app.options.discovery || cache.components.get(name).is_some_and(|it| it.release.is_some());
            K::OWNER(&cache, name)
                .filter(|_| is_on)
                .filter(|it| !it.meta.terminating && cache.unreadable.get(kind_name::<K>(), name).is_none())
        };
        let due = if let Some(Owner { scope: Some(Ok(scope)), state, .. }) = &owner {
            advance(ctx, scope, state)
        } else {
            ctx.memory().scan = Scan::default();
            app.discovery.hints().remove(&ctx.key);
            if K::ACTOR == discovery::COMPONENT_DISCOVERY {
                app.discovery.indexes.lock().unwrap_or_else(PoisonError::into_inner).remove(&ctx.key.object);
            }
            None
        };
        // A status that cannot be written is tried again, and does not stop the scans.
        if let Some(owner) = &owner {
            report(ctx, owner).await?;
        }
        Ok(due.map(|due| due.duration_since(app.now())).into())
    }

    fn may_forget(app: &App, key: &ActorKey, _: &mut Memory) -> bool {
        K::OWNER(&app.cache.read(), &key.object).is_none_or(|owner| owner.scope.is_none())
    }
}

/// Takes the result of the last job and the new hints, and starts the next job. Returns when to look again.
fn advance<K: Scanned>(ctx: &mut Context<DiscoveryKind<K>>, scope: &Scope, state: &State) -> Option<Moment> {
    let (app, found, jitter) = (ctx.app.clone(), ctx.found.take(), ctx.rng.f64());
    let seen = ctx.memory().seen.replace(state.clone());
    let is_requested = seen.as_ref().is_some_and(|seen| seen.request != state.request);
    let forwarded = match seen {
        Some(seen) => Hints::between(seen.hints.as_deref(), state.hints.as_deref()),
        // The previous leader may not have read them.
        None => Hints::listed(state.hints.as_deref()),
    };
    deliver(&app, &ctx.key.object, forwarded);
    let next = {
        let scan = &mut ctx.memory().scan;
        scan.follow(scope);
        if is_requested {
            scan.hint(scope, Hints([Hint::Everything].into()));
        }
        if ctx.is_background_running {
            return None;
        }
        let died = || Done::Failed(Skip::new(SkipReason::Unavailable, "the job has ended without a result"));
        scan.end(scope, found.unwrap_or_else(died), app.now());
        scan.hint(scope, app.discovery.hints().remove(&ctx.key).unwrap_or_default());
        scan.next(scope, app.now(), jitter)
    };
    let resource = resource_of(&scope.registry);
    next.map(|job| ctx.run_in_background(&resource, job::run(app, scope.clone(), job))).err().flatten()
}

/// Returns what limits the jobs for `registry`. They wait neither for another namespace nor for checks of tags, whose
/// resource is the host.
fn resource_of(registry: &CachedRegistry) -> String {
    format!("scans of {} for {}", registry.hostname.host, registry.meta.name.namespace)
}

async fn report<K: Scanned>(ctx: &Context<DiscoveryKind<K>>, owner: &Owner) -> Result<(), ReconcileError> {
    let (app, meta) = (&ctx.app, &owner.meta);
    let wanted = {
        let memory = ctx.memory();
        // The watch wakes this actor when it shows the last write.
        discovery::status(owner, &memory.scan, app.clock.wall())
            .filter(|_| memory.replaced != meta.resource_version)
    };
    let Some((conditions, result)) = wanted else { return Ok(()) };
    let stored = json!({ "conditions": owner.conditions, "discovery": owner.state.status });
    let wanted = json!({ "conditions": conditions, "discovery": result });
    app.api.write_status::<K, _>(&meta.name, Expect::unchanged(meta), &stored, &wanted).await?;
    ctx.memory().replaced = meta.resource_version.clone();
    announce::<K>(app, meta, condition::find(&owner.conditions, TYPE), &conditions);
    Ok(())
}

/// Records an event if `Discovered` has a new problem.
fn announce<K: Namespaced>(app: &App, meta: &Meta, before: Option<&Condition>, now: &[Condition]) {
    let is_new =
        |it: &&Condition| it.status != "True" && before.is_none_or(|before| before.reason != it.reason);
    if let Some(problem) = condition::find(now, TYPE).filter(is_new) {
        let note = condition::fit_text(&problem.message, condition::MAX_NOTE);
        let event = NewEvent { warning: true, reason: discovery::PROBLEM_EVENT, note };
        app.events.emit(Regarding::new(kind_name::<K>(), meta), event);
    }
}

impl<K: Scanned> Explain for DiscoveryKind<K> {
    fn next_steps(_: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        let scope = K::OWNER(cache, name)?.scope.and_then(Result::ok);
        let step = |scope: Scope| {
            format!("Scan {} when its interval is over, or a webhook arrives.", scope.registry.hostname)
        };
        Some(scope.map(step).into_iter().collect())
    }
}
