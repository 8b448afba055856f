//! Counts the writes of a reconcile, for its record in the history.

use std::cell::Cell;

tokio::task_local! {
    static WRITES: Cell<u16>;
}

/// Counts a write of the current reconcile, for its history. Has no effect in other tasks.
pub fn count_write() {
    let _ = WRITES.try_with(|writes| writes.set(writes.get().saturating_add(1)));
}

/// Runs `reconcile` and returns its output with the number of writes.
pub(crate) fn counted<T>(reconcile: impl Future<Output = T>) -> impl Future<Output = (T, u16)> {
    // The future has several kilobytes, and each wrapper would copy it.
    let reconcile = Box::pin(reconcile);
    WRITES.scope(Cell::new(0), async { (reconcile.await, WRITES.get().get()) })
}
