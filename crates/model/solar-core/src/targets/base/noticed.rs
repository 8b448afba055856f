//! The restores that a Target has noticed, as its status lists them.

use solar_api::NoticedRestore;

use super::cached::CachedTarget;
use crate::naming::object::ObjectName;

/// Returns the item of `restore` in the stored status of `target`, unless it is over.
pub(crate) fn open_in(target: &CachedTarget, restore: &ObjectName) -> Option<NoticedRestore> {
    let mut all = target.status.get().restores.into_iter();
    all.find(|it| *it.namespace == *restore.namespace && *it.name == *restore.name && !it.over)
}

/// Returns when `restore` was noticed, in seconds since 1970.
pub(crate) fn second(restore: &NoticedRestore) -> i64 {
    restore.time.as_ref().map_or(0, |time| time.0.as_second())
}
