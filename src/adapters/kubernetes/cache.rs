//! The cache: the objects that the watches have shown, shared by all reconciles.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::Deref;
use std::sync::{Arc, RwLock, RwLockReadGuard, RwLockWriteGuard, TryLockError};
use std::time::Duration;

use solar_core::naming::object::ObjectName;
use solar_core::rollout::{self, Handed};
use solar_core::store::actor::{ActorKey, ActorKind};
use solar_core::store::cache::Cache;
use solar_core::store::triggers::{Affected, Listing, Triggers, status_owner};
use solar_core::store::unreadable::{self, Unreadable};
use tokio::time::Instant;

/// Reads and writes of the cache take much less than this.
const HANGS_AFTER: Duration = Duration::from_secs(1);
/// How often [`SharedCache::is_readable`] tries to read.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

thread_local! {
    static READING: Cell<bool> = const { Cell::new(false) };
}

/// Read access to the cache. Each thread may have only one at a time: a second read behind a waiting writer would
/// deadlock.
pub struct CacheRef<'a> {
    cache: RwLockReadGuard<'a, Cache>,
}

impl Deref for CacheRef<'_> {
    type Target = Cache;

    fn deref(&self) -> &Cache {
        &self.cache
    }
}

impl Drop for CacheRef<'_> {
    fn drop(&mut self) {
        READING.set(false);
    }
}

/// The cache behind a lock; never held across an await.
#[derive(Debug, Default)]
pub struct SharedCache {
    cache: RwLock<Cache>,
}

impl SharedCache {
    /// Locks the cache for reading.
    ///
    /// # Panics
    /// Panics if this thread already reads the cache, because that could deadlock with a waiting writer.
    pub fn read(&self) -> CacheRef<'_> {
        assert!(!READING.replace(true), "this thread already reads the cache");
        CacheRef { cache: self.cache.read().unwrap_or_else(std::sync::PoisonError::into_inner) }
    }

    /// Returns whether the cache can be read within a second. Otherwise a reader hangs, and a watch waits to write, so
    /// that [`Self::read`] would hang, too.
    pub async fn is_readable(&self) -> bool {
        let start = Instant::now();
        while matches!(self.cache.try_read(), Err(TryLockError::WouldBlock)) {
            if start.elapsed() >= HANGS_AFTER {
                return false;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        true
    }

    fn write(&self) -> RwLockWriteGuard<'_, Cache> {
        self.cache.write().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// Stores `cached`. Returns the affected actors, and the actor that owns the status if the status has changed.
    /// `live` means that the object comes from a watch event, not from a list.
    pub fn apply<R: Triggers>(&self, mut cached: R, live: bool) -> (Affected, Option<ActorKey>) {
        let mut cache = self.write();
        let name = cached.meta().name.clone();
        let old = R::table(&cache).get(&name).cloned();
        cached.before_insert(old.as_deref(), live);
        let keeper = status_owner(old.as_deref(), &cached);
        cache.insert(cached);
        let mut affected = Affected::new();
        let new = R::table(&cache).get(&name).cloned();
        R::affected(&cache, old.as_deref(), new.as_deref(), &mut affected);
        if cache.unreadable.remove(R::KIND, &name) {
            readability_changed::<R>(&cache, &name, &mut affected);
        }
        (affected, keeper)
    }

    /// Stores an object that cannot be parsed. Returns the affected actors.
    ///
    /// Its last readable version stays. If the object is being deleted, that version gets the new metadata, so that the
    /// deletion can finish.
    pub fn apply_unreadable<R: Triggers>(&self, object: Unreadable) -> Affected {
        let name = object.meta.name.clone();
        let last = R::table(&self.read()).get(&name).cloned();
        let mut affected = match last {
            Some(last) if last.meta().uid != object.meta.uid => self.remove::<R>(&name),
            Some(last) if object.meta.terminating => {
                let mut last = R::clone(&last);
                *last.meta_mut() = object.meta;
                return self.apply(last, false).0;
            }
            _ => Affected::new(),
        };
        let mut cache = self.write();
        cache.unreadable.insert(R::KIND, object);
        readability_changed::<R>(&cache, &name, &mut affected);
        affected
    }

    /// Notes whether a kind can be listed in a namespace, or in all. Returns the affected actors.
    pub fn set_listing<R: Triggers>(&self, namespace: Option<&Arc<str>>, listing: Listing) -> Affected {
        let mut affected = Affected::new();
        R::set_listing(&mut self.write(), namespace, listing, &mut affected);
        affected
    }

    /// Stores the Targets that may take the new revision of `release`. Returns the affected actors.
    pub fn hand_out(&self, release: &ObjectName, handed: &Arc<Handed>) -> Affected {
        if rollout::is_published(&self.read(), release, handed) {
            return Affected::new();
        }
        rollout::publish(&mut self.write(), release, handed)
    }

    /// See [`Cache::forget_predecessors`].
    pub fn forget_predecessors(&self) {
        self.write().forget_predecessors();
    }

    /// Removes the object `name`. Returns the affected actors.
    pub fn remove<R: Triggers>(&self, name: &ObjectName) -> Affected {
        let mut cache = self.write();
        let mut affected = Affected::new();
        if let Some(old) = cache.remove::<R>(name) {
            R::affected(&cache, Some(&old), None, &mut affected);
        }
        if cache.unreadable.remove(R::KIND, name) {
            readability_changed::<R>(&cache, name, &mut affected);
        }
        affected
    }

    /// Removes the objects that are missing from a complete list of `namespace`, or of all namespaces. Returns the
    /// affected actors.
    pub fn sweep<R: Triggers>(&self, namespace: Option<&str>, listed: &BTreeSet<ObjectName>) -> Affected {
        let in_scope = |name: &ObjectName| namespace.is_none_or(|namespace| *name.namespace == *namespace);
        let gone: Vec<ObjectName> = {
            let cache = self.read();
            let names = R::table(&cache).iter().map(|cached| cached.meta().name.clone());
            let names = names.chain(cache.unreadable.names(R::KIND).cloned());
            names.filter(|name| in_scope(name) && !listed.contains(name)).collect()
        };
        gone.iter().flat_map(|name| self.remove::<R>(name)).collect()
    }
}

/// Adds the actor of the object `name`, and the actors of the objects that refer to it.
fn readability_changed<R: Triggers>(cache: &Cache, name: &ObjectName, to: &mut Affected) {
    to.insert(ActorKey::new(ActorKind(R::KIND), name.clone()));
    unreadable::referrers(cache, R::KIND, name, to);
}
