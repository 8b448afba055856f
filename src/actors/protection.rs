//! The actors that protect objects from deletion while others refer to them: one implementation for all protected
//! kinds.
//!
//! A referrer adds the finalizer before it depends on the object. Only the object's Protection removes it, after API
//! reads have found no referrer, and with the object's version as precondition. It then checks once more for new
//! referrers.

use std::convert::Infallible;
use std::marker::PhantomData;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use object_actors::{Action, Context, Reconciler};
use serde::Serialize;
use solar_api as api;
use solar_core::naming::object::{Meta, ObjectName};
use solar_core::reference_grant::CachedGrant;
use solar_core::relations::protection::{BlockedDeletion, BlockedStep, Protected, Referrer, Users};
use solar_core::reporting::condition;
use solar_core::reporting::event::NewEvent;
use solar_core::store::actor::ActorKey;
use solar_core::store::cache::Cache;
use solar_core::targets::TARGET;

use super::shared::app::{App, UNTIL_LISTED};
use super::shared::error::ReconcileError;
use super::shared::explain::Explain;
use super::shared::finalizers::protect;
use crate::adapters::kubernetes::{
    ApiError, Expect, Namespaced, Problem, Regarding, kind_name, remove_finalizer,
};

/// A kind that can be protected.
pub trait ProtectedKind: Namespaced {
    /// Identifies the kind in `solar-core`.
    const PROTECTED: Protected;
}

macro_rules! protected {
    ($($kind:ident),*) => {
        $(impl ProtectedKind for api::$kind {
            const PROTECTED: Protected = Protected::$kind;
        })*
    };
}

protected!(Registry, Release, ComponentVersion, Component);

/// The actors that protect objects of kind `K`.
pub struct ProtectionKind<K>(PhantomData<fn() -> K>);

impl<K: ProtectedKind> Reconciler for ProtectionKind<K> {
    const KIND: &'static str = K::PROTECTED.actor_kind().0;
    type App = App;
    type Message = Infallible;
    type Memory = Memory;
    type BackgroundResult = ();
    type Error = ReconcileError;

    async fn reconcile(ctx: &mut Context<Self>) -> Result<Action, ReconcileError> {
        let app = &ctx.app;
        // This actor starts without RenderTasks, because most Releases do not need them.
        let lacks_tasks = app.options.runs(TARGET) && !app.actors.is_open(TARGET.0);
        if lacks_tasks && K::PROTECTED.awaits_targets(&app.cache.read(), &ctx.key.object) {
            return Ok(Action::requeue(UNTIL_LISTED));
        }
        let Some((meta, users)) = observe(ctx, K::PROTECTED) else { return Ok(Action::await_change()) };
        if !meta.has_finalizer(K::PROTECTED.finalizer()) {
            // An unbound Release needs its finalizer again if it now keeps something that its Targets have not seen.
            if users.advice.is_some() && users.count > 0 && !meta.terminating {
                protect::<K>(app, &meta, K::PROTECTED.finalizer()).await?;
            }
            let owed = ctx.memory().needs_recheck;
            return if owed { recheck(ctx, &meta).await } else { Ok(Action::await_change()) };
        }
        if users.count > 0 || is_referred_to::<K>(ctx, meta.terminating).await? {
            // If the watch is behind, the deletion of the referrer will wake this actor.
            return if meta.terminating {
                say_who_blocks::<K>(ctx, &meta, &users).await
            } else {
                Ok(Action::await_change())
            };
        }
        release::<K>(ctx, &meta).await
    }

    fn may_forget(app: &App, key: &ActorKey, memory: &mut Memory) -> bool {
        let is_gone = K::PROTECTED.meta(&app.cache.read(), &key.object).is_none();
        is_gone || (!memory.needs_recheck && memory.blocked.is_empty())
    }
}

impl<K: ProtectedKind> Explain for ProtectionKind<K> {
    fn next_steps(_: &App, cache: &Cache, name: &ObjectName) -> Option<Vec<String>> {
        let meta = K::PROTECTED.meta(cache, name)?;
        let (users, finalizer) = (K::PROTECTED.users(cache, name), K::PROTECTED.finalizer());
        Some(match users.count {
            _ if !meta.has_finalizer(finalizer) => Vec::new(),
            0 => vec![format!(
                "Remove the finalizer {finalizer}, if the API server has no object that refers here."
            )],
            _ if meta.terminating => {
                vec![format!("Keep the finalizer {finalizer} until these are deleted: {users}.")]
            }
            _ => Vec::new(),
        })
    }
}

/// Kept between reconciles.
#[derive(Debug, Default)]
pub struct Memory {
    /// The finalizer was removed, and the check for new referrers is still due.
    needs_recheck: bool,
    blocked: BlockedDeletion,
}

/// The object and the objects that refer to it, as the watch shows them.
fn observe<K: ProtectedKind>(
    ctx: &Context<ProtectionKind<K>>,
    protected: Protected,
) -> Option<(Meta, Users)> {
    let cache = ctx.app.cache.read();
    let meta = protected.meta(&cache, &ctx.key.object)?;
    Some((meta, protected.users(&cache, &ctx.key.object)))
}

/// The part of a status that this actor writes.
#[derive(Serialize)]
struct Conditions {
    conditions: Vec<Condition>,
}

/// Reports which objects block the deletion, once it has been blocked for a while.
async fn say_who_blocks<K: ProtectedKind>(
    ctx: &Context<ProtectionKind<K>>,
    meta: &Meta,
    users: &Users,
) -> Result<Action, ReconcileError> {
    let now = ctx.app.now();
    let stored = K::PROTECTED.conditions(&ctx.app.cache.read(), &ctx.key.object);
    let step = {
        let mut memory = ctx.memory();
        memory.blocked.waits(now);
        memory.blocked.next(users, stored.as_deref().unwrap_or_default(), now)
    };
    let (condition, is_new) = match step {
        BlockedStep::Wait(until) => return Ok(until.map(|until| until.duration_since(now)).into()),
        BlockedStep::SetCondition { condition, is_new } => (condition, is_new),
    };
    if let Some(stored) = stored {
        let mut conditions = stored.clone();
        condition::set(&mut conditions, &condition, meta.generation, ctx.app.clock.wall());
        let expect = Expect::unchanged(meta);
        let (stored, wanted) = (Conditions { conditions: stored }, Conditions { conditions });
        match ctx.app.api.write_status::<K, _>(&ctx.key.object, expect, &stored, &wanted).await {
            // During an upgrade, the CRD may still lack the status, or the role the permission. The event is sufficient
            // then.
            Err(ApiError { problem: Problem::NotFound | Problem::Forbidden(_), .. }) => {}
            written => drop(written?),
        }
    }
    ctx.memory().blocked.said(&condition, now);
    if is_new {
        let note = condition::fit_text(&condition.message, condition::MAX_NOTE);
        let event = NewEvent { warning: true, reason: "DeletionBlocked", note };
        ctx.app.events.emit(Regarding::new(kind_name::<K>(), meta), event);
    }
    Ok(Action::await_change())
}

async fn release<K: ProtectedKind>(
    ctx: &Context<ProtectionKind<K>>,
    meta: &Meta,
) -> Result<Action, ReconcileError> {
    let finalizer = K::PROTECTED.finalizer();
    ctx.memory().needs_recheck = true;
    let patch = remove_finalizer(&meta.uid, &meta.finalizers, finalizer, Some(&meta.resource_version));
    let released = match ctx.app.api.patch::<K>(&ctx.key.object, &patch).await {
        Ok(released) => released,
        Err(ApiError { problem: Problem::NotFound, .. }) => return Ok(Action::await_change()),
        Err(error) => return Err(error.into()),
    };
    recheck(ctx, &Meta::of(released.meta())).await
}

/// Puts the finalizer back if a new referrer has appeared in the meantime. A terminating object accepts no finalizer.
async fn recheck<K: ProtectedKind>(
    ctx: &Context<ProtectionKind<K>>,
    meta: &Meta,
) -> Result<Action, ReconcileError> {
    if !meta.terminating && is_referred_to::<K>(ctx, false).await? {
        protect::<K>(&ctx.app, meta, K::PROTECTED.finalizer()).await?;
    }
    ctx.memory().needs_recheck = false;
    Ok(Action::await_change())
}

/// Returns whether any referrer exists, according to API reads. If the object is `terminating`, only referrers that
/// block its deletion count.
async fn is_referred_to<K: ProtectedKind>(
    ctx: &Context<ProtectionKind<K>>,
    terminating: bool,
) -> Result<bool, ReconcileError> {
    let (app, name) = (&ctx.app, &ctx.key.object);
    let mut grants = Vec::new();
    if terminating && K::PROTECTED.referrers().iter().any(|referrer| referrer.cross_namespace) {
        // A grant that was just created must count.
        let found = app.api.list_in::<api::ReferenceGrant>(&name.namespace).await;
        let found = app.api.or_default_without_crd(found).await?;
        grants.extend(found.into_iter().filter_map(|grant| Some(CachedGrant::from(&grant.whole().ok()?))));
    }
    for referrer in K::PROTECTED.referrers() {
        let counts = |namespace: &str| {
            !terminating || K::PROTECTED.is_blocked_by(name, referrer.kind, namespace, grants.iter())
        };
        let mut found = refers(app, name, *referrer, counts).await;
        if terminating {
            found = app.api.or_default_without_crd(found).await;
        }
        if found? {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn refers(
    app: &App,
    name: &ObjectName,
    referrer: Referrer,
    counts: impl Fn(&str) -> bool,
) -> Result<bool, ApiError> {
    let namespace = (!referrer.cross_namespace).then_some(&*name.namespace);
    let means = |reference: &api::ObjectReference, own: Option<&String>| {
        let own = own.map_or("", String::as_str);
        reference.namespace_or(own) == &*name.namespace && counts(own)
    };
    let field = referrer.field;
    Ok(match referrer.kind {
        "Target" => app
            .api
            .list_by::<api::Target>(namespace, field, &name.name)
            .await?
            .iter()
            .any(|target| means(&target.spec.render_registry_ref, target.metadata.namespace.as_ref())),
        "RenderArtifact" => {
            app.api.list_by::<api::RenderArtifact>(namespace, field, &name.name).await?.iter().any(
                |artifact| {
                    let reference = artifact.spec.registry_ref.as_ref();
                    reference.is_some_and(|reference| means(reference, artifact.metadata.namespace.as_ref()))
                },
            )
        }
        "Release" => {
            app.api.list_by::<api::Release>(namespace, field, &name.name).await?.iter().any(|release| {
                means(&release.spec.component_version_ref, release.metadata.namespace.as_ref())
            })
        }
        "RegistryBinding" => any::<api::RegistryBinding>(app, namespace, field, name).await?,
        "ReleaseBinding" => any::<api::ReleaseBinding>(app, namespace, field, name).await?,
        "Profile" => any::<api::Profile>(app, namespace, field, name).await?,
        "ComponentVersion" => {
            // No field selector finds the Component that a version without the reference belongs to.
            any::<api::ComponentVersion>(app, namespace, field, name).await?
                || (app.api.list_by::<api::ComponentVersion>(namespace, field, "").await?.iter())
                    .any(|version| version.spec.component() == *name.name)
        }
        // An unknown referrer is a bug in this program. Keeping the finalizer is the safe choice.
        _ => true,
    })
}

async fn any<K: Namespaced>(
    app: &App,
    namespace: Option<&str>,
    field: &str,
    name: &ObjectName,
) -> Result<bool, ApiError> {
    Ok(!app.api.list_by::<K>(namespace, field, &name.name).await?.is_empty())
}
