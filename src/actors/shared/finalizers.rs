//! Adds and removes finalizers. Finalizers of other controllers are never changed: each write has the list that the
//! decision was based on as precondition.

use solar_core::naming::object::Meta;

use super::app::App;
use super::error::ReconcileError;
use crate::adapters::kubernetes::{ApiError, Namespaced, Problem, add_finalizer, remove_finalizer};

/// Maximum attempts to add a finalizer, each with the current list: other controllers may change it at the same time.
const TRIES: u32 = 4;

/// Puts `finalizer` on the object with this metadata. A referrer calls this before it depends on the object. An object
/// that is being deleted accepts no finalizer.
pub async fn protect<K: Namespaced>(
    app: &App,
    meta: &Meta,
    finalizer: &'static str,
) -> Result<(), ReconcileError> {
    if meta.terminating || meta.has_finalizer(finalizer) {
        return Ok(());
    }
    let key = (meta.uid.clone(), finalizer);
    let addition = app.additions.entry(key.clone()).or_default().clone();
    let mut is_added = addition.lock().await;
    match *is_added {
        Some(true) => return Ok(()),
        // The first referrer has failed, so all waiting referrers try at the same time. If they took turns, the last one could
        // wait for many timeouts.
        Some(false) => {
            drop(is_added);
            return ensure::<K>(app, meta, finalizer).await.map(drop);
        }
        None => {}
    }
    let added = ensure::<K>(app, meta, finalizer).await;
    *is_added = Some(added.is_ok());
    app.additions.remove(&key);
    added.map(drop)
}

/// Puts `finalizer` on an object unless it is being deleted. Returns the object afterwards, or `None` if there was
/// nothing to do. If the object turns out to be terminating without it, the result is `Outdated`: nothing may depend on
/// that object.
pub async fn ensure<K: Namespaced>(
    app: &App,
    meta: &Meta,
    finalizer: &str,
) -> Result<Option<K>, ReconcileError> {
    let mut meta = meta.clone();
    let mut found = None;
    for tries in 1.. {
        if meta.terminating || meta.has_finalizer(finalizer) {
            break;
        }
        let patch = add_finalizer(&meta.uid, &meta.finalizers, finalizer);
        let error = match app.api.patch::<K>(&meta.name, &patch).await {
            Ok(patched) => return Ok(Some(patched)),
            Err(error) if error.problem == Problem::Conflict && tries < TRIES => error,
            Err(error) => return Err(error.into()),
        };
        let Some(now) = app.api.get::<K>(&meta.name).await? else { return Err(error.into()) };
        let read = Meta::of(now.meta());
        if read.uid != meta.uid {
            return Err(error.into());
        }
        if read.terminating && !read.has_finalizer(finalizer) {
            return Err(ReconcileError::Outdated(read.name));
        }
        meta = read;
        found = Some(now);
    }
    Ok(found)
}

/// Removes the kind's own `finalizer`. Returns the object afterwards, or `None` if there was nothing to do or the
/// object is gone.
pub async fn remove_own<K: Namespaced>(
    app: &App,
    meta: &Meta,
    finalizer: &str,
) -> Result<Option<K>, ReconcileError> {
    if !meta.has_finalizer(finalizer) {
        return Ok(None);
    }
    let patch = remove_finalizer(&meta.uid, &meta.finalizers, finalizer, None);
    match app.api.patch::<K>(&meta.name, &patch).await {
        Ok(patched) => Ok(Some(patched)),
        Err(ApiError { problem: Problem::NotFound, .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}
