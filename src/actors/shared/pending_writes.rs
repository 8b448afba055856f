//! Helpers for actors that remember their last write to their own object.

use std::sync::Arc;

use object_actors::{Context, Reconciler};
use serde::Serialize;
use solar_core::naming::object::{Meta, ObjectName};
use solar_core::store::cache::HasTable;
use solar_core::store::pending::{PendingWrite, is_overdue, settle};

use solar_core::reporting::event::NewEvent;
use solar_explain::{Object, STATUS_NOT_WRITTEN, Unwritten};

use super::app::App;
use super::error::ReconcileError;
use crate::adapters::kubernetes::{ApiError, Expect, Namespaced, Regarding, kind_name};

/// What the actor of an object keeps between reconciles.
#[derive(Debug)]
pub struct ObjectMemory<R, M> {
    /// The last write to the own object, until the watch has caught up.
    pub pending: Option<PendingWrite<R>>,
    /// Uid of the object that `core` is about.
    pub uid: Box<str>,
    /// How often all kinds had been listed again at the last reconcile.
    pub relistings: u32,
    /// The rest.
    pub core: M,
}

impl<R, M: Default> Default for ObjectMemory<R, M> {
    fn default() -> Self {
        Self { pending: None, uid: Box::default(), relistings: 0, core: M::default() }
    }
}

/// Forgets the last write if all kinds were listed again since, because a restore may have taken it back. Returns whether they were.
pub fn forget_after_relisting<A, R, M>(ctx: &Context<A>) -> bool
where
    A: Reconciler<App = App, Memory = ObjectMemory<R, M>>,
{
    let (mut memory, now) = (ctx.memory(), ctx.app.relisting.count());
    let is_news = std::mem::replace(&mut memory.relistings, now) != now;
    memory.pending.take_if(|_| is_news);
    is_news
}

/// Reads the object again if the watch has not shown the actor's last write for a long time. After the API server was
/// restored from a backup, the watch never shows it, and every write based on that version is refused.
pub async fn catch_up<A, R, M, K>(ctx: &Context<A>) -> Result<(), ReconcileError>
where
    A: Reconciler<App = App, Memory = ObjectMemory<R, M>>,
    R: HasTable + for<'a> From<&'a K>,
    K: Namespaced,
{
    forget_after_relisting(ctx);
    let overdue = {
        let cache = ctx.app.cache.read();
        cache.unreadable.get(kind_name::<K>(), &ctx.key.object).is_none()
            && is_overdue(R::table(&cache).get(&ctx.key.object), ctx.memory().pending.as_ref(), ctx.app.now())
    };
    if overdue {
        match ctx.app.api.get::<K>(&ctx.key.object).await? {
            Some(found) => drop(keep(ctx, &found)),
            None => ctx.memory().pending = None,
        }
    }
    Ok(())
}

/// Returns the object from the watch, or from the actor's last write while the watch is behind; `None` if it is gone.
pub fn observe<A, R, M>(ctx: &Context<A>) -> Option<Arc<R>>
where
    A: Reconciler<App = App, Memory = ObjectMemory<R, M>>,
    R: HasTable,
{
    let cache = ctx.app.cache.read();
    let watched = R::table(&cache).get(&ctx.key.object);
    let cached = settle(watched, &mut ctx.memory().pending)?;
    // An object that is absent from the watch is gone, even if a recent write is still remembered.
    watched?;
    Some(cached)
}

/// Like [`observe`], but first clears the memory if the object is a new one of the same name.
pub fn current<A, R, M>(ctx: &Context<A>) -> Option<Arc<R>>
where
    A: Reconciler<App = App, Memory = ObjectMemory<R, M>>,
    R: HasTable,
    M: Default,
{
    let object = observe(ctx)?;
    let mut memory = ctx.memory();
    if memory.uid != object.meta().uid {
        memory.uid = object.meta().uid.clone();
        memory.core = M::default();
    }
    Some(object)
}

/// Returns whether the last write to the object `name` can be forgotten: the watch shows it, or the object is gone.
pub fn has_caught_up<R: HasTable>(
    app: &App,
    name: &ObjectName,
    pending: &mut Option<PendingWrite<R>>,
) -> bool {
    let cache = app.cache.read();
    let watched = R::table(&cache).get(name);
    settle(watched, pending);
    pending.is_none() || watched.is_none()
}

/// Remembers the object as the API server returned it after a write.
pub fn keep<A, R, M, K>(ctx: &Context<A>, object: &K) -> Arc<R>
where
    A: Reconciler<App = App, Memory = ObjectMemory<R, M>>,
    R: HasTable + for<'a> From<&'a K>,
{
    let cached = Arc::new(R::from(object));
    ctx.memory().pending = Some(PendingWrite::Present { object: cached.clone(), since: ctx.app.now() });
    cached
}

/// Writes the difference between two statuses of the actor's own object, as [`Api::write_status`] does, unless it
/// has changed since `meta` was read. The watch event for this write does not wake the actor.
///
/// [`Api::write_status`]: crate::adapters::kubernetes::Api::write_status
pub async fn write_status<A, K, S>(
    ctx: &Context<A>,
    meta: &Meta,
    stored: &S,
    wanted: &S,
) -> Result<Option<K>, ApiError>
where
    A: Reconciler<App = App>,
    K: Namespaced,
    S: Serialize + Sync,
{
    let written = ctx.app.api.write_status::<K, S>(&meta.name, Expect::unchanged(meta), stored, wanted).await;
    let written = written.inspect_err(|error| report_unwritten(&ctx.app, meta, error))?;
    if let Some(version) = written.as_ref().and_then(|written| written.meta().resource_version.as_deref()) {
        ctx.wrote_status(version);
        ctx.app.observed.wrote(kind_name::<K>(), &ctx.key.object.namespace, version);
    }
    Ok(written)
}

/// Reports a refused status with an event and to the debug pages, because no condition can.
fn report_unwritten(app: &App, meta: &Meta, error: &ApiError) {
    let Some(message) = ReconcileError::Api(error.clone()).redacted().refusal() else { return };
    let message = format!("The status is outdated, because it cannot be written: {message}");
    let version = &*meta.resource_version;
    let regarding = Regarding { resource_version: Some(version.into()), ..Regarding::new(error.kind, meta) };
    app.events.emit(regarding, NewEvent { warning: true, reason: STATUS_NOT_WRITTEN, note: message.clone() });
    app.observed.status_refused(
        Object::new(error.kind, &meta.name),
        Unwritten { resource_version: version.into(), message },
    );
}
