//! The actors of ReleaseBindings and RegistryBindings: one implementation for both. Each protects the bound object from
//! deletion, and reports whether the binding has an effect.

use std::convert::Infallible;
use std::marker::PhantomData;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use object_actors::{Action, Context, Reconciler};
use serde::Serialize;
use solar_api as api;
use solar_api::conditions::accepted;
use solar_api::names::{
    REGISTRY_BINDING_FINALIZER, REGISTRY_REF_FINALIZER, RELEASE_BINDING_FINALIZER, RELEASE_REF_FINALIZER,
};
use solar_core::naming::object::{Meta, ObjectName};
use solar_core::registry_binding::{CachedRegistryBinding, REGISTRY_BINDING};
use solar_core::release_binding::{CachedReleaseBinding, RELEASE_BINDING};
use solar_core::reporting::binding::may_wait_for_target;
use solar_core::reporting::condition::Wanted;
use solar_core::reporting::summary::{Summary, observed_generation};
use solar_core::store::actor::{ActorKey, ActorKind};
use solar_core::store::cache::{Cache, HasTable};
use solar_core::store::pending::PostponedWrite;
use solar_core::store::table::{CachedObject as _, HasMeta as _};
use solar_core::targets::TARGET;

use super::shared::app::App;
use super::shared::error::{ReconcileError, or_keep};
use super::shared::explain::{Explain, status_change};
use super::shared::finalizers::{protect, remove_own};
use super::shared::pending_writes::{ObjectMemory, catch_up, has_caught_up, keep, observe, write_status};
use super::shared::unreadable;
use crate::adapters::kubernetes::Namespaced;
use crate::messages::release_binding::ReleaseBindingMessage;

/// A kind of binding.
pub trait Binding: Namespaced {
    /// The type that the cache keeps of a binding.
    type CachedObject: HasTable + for<'a> From<&'a Self>;
    /// The kind of object that it binds to a Target.
    type Bound: Namespaced;
    /// The type of its status.
    type Status: PartialEq + Serialize + Send + Sync;
    /// The messages that its actors receive.
    type Message: Send;
    /// The kind of its actors.
    const ACTOR: ActorKind;
    /// A finalizer that earlier versions added to bindings. It protects nothing.
    const OBSOLETE_FINALIZER: &'static str;
    /// The finalizer that a binding puts on the bound object.
    const REF_FINALIZER: &'static str;

    /// Returns the metadata of the bound object from the cache.
    fn bound(cache: &Cache, binding: &Self::CachedObject) -> Option<Meta>;
    /// Returns the Target's verdict from a message.
    fn verdict(message: Self::Message) -> Wanted;
    /// Returns the conditions that the binding should have; `verdict` is the latest message of its Target.
    fn wanted(
        cache: &Cache,
        binding: &Self::CachedObject,
        watched: Option<&[Arc<str>]>,
        verdict: Option<Wanted>,
    ) -> Vec<Wanted>;
    /// Returns whether a message of the Target will probably complete the conditions `wanted`.
    fn awaits_verdict(wanted: &[Wanted]) -> bool;
    /// Returns the Target that the binding names, or `None` if it has a selector.
    fn target(binding: &Self::CachedObject) -> Option<&ObjectName>;
    /// Returns the status as stored.
    fn stored(binding: &Self::CachedObject) -> Self::Status;
    /// Returns the status that the binding should have with these conditions.
    fn status(cache: &Cache, binding: &Self::CachedObject, conditions: Vec<Condition>) -> Self::Status;
}

impl Binding for api::ReleaseBinding {
    type CachedObject = CachedReleaseBinding;
    type Bound = api::Release;
    type Status = api::ReleaseBindingStatus;
    type Message = ReleaseBindingMessage;
    const ACTOR: ActorKind = RELEASE_BINDING;
    const OBSOLETE_FINALIZER: &'static str = RELEASE_BINDING_FINALIZER;
    const REF_FINALIZER: &'static str = RELEASE_REF_FINALIZER;

    fn bound(cache: &Cache, binding: &Self::CachedObject) -> Option<Meta> {
        cache.releases.get(&binding.release).map(|release| release.meta.clone())
    }
    fn verdict(ReleaseBindingMessage::Acceptance(accepted): ReleaseBindingMessage) -> Wanted {
        accepted
    }
    fn wanted(
        cache: &Cache,
        binding: &Self::CachedObject,
        watched: Option<&[Arc<str>]>,
        verdict: Option<Wanted>,
    ) -> Vec<Wanted> {
        solar_core::release_binding::conditions(cache, binding, watched, verdict)
    }
    fn awaits_verdict(wanted: &[Wanted]) -> bool {
        !wanted.iter().any(|wanted| wanted.type_ == accepted::TYPE)
    }
    fn target(binding: &Self::CachedObject) -> Option<&ObjectName> {
        Some(&binding.target)
    }
    fn stored(binding: &Self::CachedObject) -> Self::Status {
        let conditions = binding.conditions();
        api::ReleaseBindingStatus { observed_generation: observed_generation(&conditions), conditions }
    }
    fn status(_: &Cache, _: &Self::CachedObject, conditions: Vec<Condition>) -> Self::Status {
        api::ReleaseBindingStatus { observed_generation: observed_generation(&conditions), conditions }
    }
}

impl Binding for api::RegistryBinding {
    type CachedObject = CachedRegistryBinding;
    type Bound = api::Registry;
    type Status = api::RegistryBindingStatus;
    type Message = Infallible;
    const ACTOR: ActorKind = REGISTRY_BINDING;
    const OBSOLETE_FINALIZER: &'static str = REGISTRY_BINDING_FINALIZER;
    const REF_FINALIZER: &'static str = REGISTRY_REF_FINALIZER;

    fn bound(cache: &Cache, binding: &Self::CachedObject) -> Option<Meta> {
        cache.registries.get(&binding.registry).map(|registry| registry.meta.clone())
    }
    fn verdict(message: Infallible) -> Wanted {
        match message {}
    }
    fn wanted(
        cache: &Cache,
        binding: &Self::CachedObject,
        watched: Option<&[Arc<str>]>,
        _: Option<Wanted>,
    ) -> Vec<Wanted> {
        solar_core::registry_binding::conditions(cache, binding, watched)
    }
    fn awaits_verdict(_: &[Wanted]) -> bool {
        false
    }
    fn target(binding: &Self::CachedObject) -> Option<&ObjectName> {
        binding.targets.named()
    }
    fn stored(binding: &Self::CachedObject) -> Self::Status {
        let conditions = binding.conditions();
        let target_namespaces = binding.target_namespaces.iter().map(ToString::to_string).collect();
        Self::Status { observed_generation: observed_generation(&conditions), conditions, target_namespaces }
    }
    fn status(cache: &Cache, binding: &Self::CachedObject, conditions: Vec<Condition>) -> Self::Status {
        let target_namespaces = solar_core::registry_binding::target_namespaces(cache, binding);
        Self::Status { observed_generation: observed_generation(&conditions), conditions, target_namespaces }
    }
}

/// The actors of bindings of kind `K`.
pub struct BindingKind<K>(PhantomData<fn() -> K>);

impl<K: Binding> Reconciler for BindingKind<K> {
    const KIND: &'static str = K::ACTOR.0;
    type App = App;
    type Message = K::Message;
    /// Includes the status write that waits for the Target's verdict, or for further changes of selected Targets.
    type Memory = ObjectMemory<K::CachedObject, PostponedWrite>;
    type BackgroundResult = ();
    type Error = ReconcileError;

    async fn reconcile(ctx: &mut Context<Self>) -> Result<Action, ReconcileError> {
        catch_up::<_, _, _, K>(ctx).await?;
        let messages: Vec<_> = std::iter::from_fn(|| ctx.next_message()).collect();
        if unreadable::report::<_, K>(ctx).await? {
            return Ok(Action::await_change());
        }
        let Some(binding) = observe(ctx) else {
            ctx.memory().core.end();
            return Ok(Action::await_change());
        };
        let app = ctx.app.clone();
        if binding.meta().terminating {
            // The Protection of the bound object removes that object's finalizer once the binding is gone.
            if let Some(updated) = remove_own::<K>(&app, binding.meta(), K::OBSOLETE_FINALIZER).await? {
                keep(ctx, &updated);
            }
            return Ok(Action::await_change());
        }
        // The status is written even if a finalizer cannot be added now. The error causes a retry.
        let mut failed = Ok(());
        let bound = K::bound(&app.cache.read(), &binding);
        // An unprotected object that is being deleted accepts no finalizer: it counts as absent.
        if let Some(bound) = bound {
            or_keep(protect::<K::Bound>(&app, &bound, K::REF_FINALIZER).await, &mut failed)?;
        }
        let meta = binding.meta();
        let (stored, now) = (binding.conditions(), app.now());
        let target = K::target(&binding).map(|target| ActorKey::new(TARGET, target.clone()));
        // Many Targets may change at once. A selector counts them once for all of these changes.
        let is_recount = target.is_none() && observed_generation(&stored) == Some(meta.generation);
        if is_recount && let Some(until) = ctx.memory().core.wait(now) {
            return failed.map(|()| Action::requeue(until.duration_since(now)));
        }
        let verdict = messages.into_iter().find(|received| Some(&received.from) == target.as_ref());
        let verdict = verdict.map(|received| K::verdict(received.message));
        let watched = app.options.target.watched.as_deref();
        let wanted = K::wanted(&app.cache.read(), &binding, watched, verdict);
        let updated = Summary::default().updated(&stored, &wanted, meta.generation, app.clock.wall());
        let status = K::status(&app.cache.read(), &binding, updated.unwrap_or_else(|| stored.clone()));
        let stored_status = K::stored(&binding);
        if status == stored_status {
            ctx.memory().core.end();
            return failed.map(|()| Action::await_change());
        }
        if let Some(target) = target.filter(|_| failed.is_ok() && K::awaits_verdict(&wanted)) {
            // In a large rollout, the verdict comes when the Target has room for its bookkeeping.
            let may_wait = may_wait_for_target(&app.cache.read(), &target.object, &stored, &wanted);
            let is_delayed = may_wait && app.actors.is_behind(&target);
            let write = &mut ctx.memory().core;
            let until = if is_delayed { Some(write.extend(now)) } else { write.wait(now) };
            if let Some(until) = until {
                return Ok(Action::requeue(until.duration_since(now)));
            }
        }
        let written = write_status::<_, K, _>(ctx, meta, &stored_status, &status).await?;
        ctx.memory().core.end();
        if let Some(written) = written {
            keep(ctx, &written);
        }
        failed.map(|()| Action::await_change())
    }

    fn may_forget(app: &App, key: &ActorKey, memory: &mut Self::Memory) -> bool {
        !memory.core.is_waiting() && has_caught_up(app, &key.object, &mut memory.pending)
    }
}

impl<K: Binding> Explain for BindingKind<K> {
    fn next_steps(app: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        let binding = K::CachedObject::table(cache).get(name)?;
        let wanted = K::wanted(cache, binding, app.options.target.watched.as_deref(), None);
        let stored = binding.conditions();
        let generation = binding.meta().generation;
        let updated = Summary::default().updated(&stored, &wanted, generation, app.clock.wall());
        Some(updated.iter().map(|conditions| status_change(&stored, conditions)).collect())
    }
}
