//! Counts the writes of a reconcile, for its record in the history, and as a sign of its progress.

use std::sync::Arc;
use std::sync::atomic::AtomicU16;
use std::sync::atomic::Ordering::Relaxed;

tokio::task_local! {
    static WRITES: Writes;
}

/// The number of writes of an actor's current or last reconcile.
#[derive(Clone, Default)]
pub(crate) struct Writes(Arc<AtomicU16>);

/// Counts a write of the current reconcile. Has no effect in other tasks.
pub fn count_write() {
    let _ = WRITES.try_with(|writes| writes.0.store(writes.count().saturating_add(1), Relaxed));
}

impl Writes {
    pub fn count(&self) -> u16 {
        self.0.load(Relaxed)
    }

    /// Begins to count the writes of `reconcile`.
    pub fn of<F: Future>(&self, reconcile: F) -> impl Future<Output = F::Output> + use<F> {
        self.0.store(0, Relaxed);
        // The future has several kilobytes, and each wrapper would copy it.
        WRITES.scope(self.clone(), Box::pin(reconcile))
    }
}
