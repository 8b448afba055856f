//! Stops all decisions until every kind is listed again, once the store of the API server may have been restored.
//!
//! The lists end one after the other. Meanwhile the cache has old Releases beside current Targets, which looks like an edit.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::actors::shared::app::App;
use crate::actors::shared::observed::WatchName;

/// How far a watch has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    /// A list that has begun earlier does not count.
    Due,
    Listing,
    Done,
}

/// The watches that have had their first list. Until then, the root keeps the actors that need them from starting.
#[derive(Default)]
pub struct Relisting {
    watches: Mutex<BTreeMap<WatchName, Progress>>,
    count: AtomicU32,
}

impl Relisting {
    fn watches(&self) -> MutexGuard<'_, BTreeMap<WatchName, Progress>> {
        self.watches.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns how often all kinds were asked to list again. What an actor has learned before may be about other objects.
    pub fn count(&self) -> u32 {
        self.count.load(Ordering::Relaxed)
    }
}

/// Pauses the actors, and makes every watch list again that is not about to.
pub(super) fn begin(app: &App) {
    let mut watches = app.relisting.watches();
    if !watches.is_empty() && watches.values().all(|it| *it == Progress::Done) {
        tracing::info!(
            "the API server was away, and may have been restored: all actors wait until every kind is listed again"
        );
        app.actors.pause(true);
    }
    for (name, progress) in watches.iter_mut().filter(|(_, it)| **it == Progress::Done) {
        *progress = Progress::Due;
        app.barriers.open(name.clone()).must_list.notify_one();
    }
    app.relisting.count.fetch_add(1, Ordering::Relaxed);
}

/// Notes that the watch `name` begins a list.
pub(super) fn list_begins(app: &App, name: &WatchName) {
    if let Some(progress @ Progress::Due) = app.relisting.watches().get_mut(name) {
        *progress = Progress::Listing;
    }
}

/// Notes that the watch `name` has all objects that it can get. The actors go on after the last one.
pub(super) fn list_ends(app: &App, name: &WatchName) {
    let mut watches = app.relisting.watches();
    let progress = watches.entry(name.clone()).or_insert(Progress::Done);
    if *progress != Progress::Listing {
        return;
    }
    *progress = Progress::Done;
    if watches.values().all(|it| *it == Progress::Done) {
        tracing::info!("every kind is listed again");
        app.cache.forget_predecessors();
        app.actors.pause(false);
    }
}
