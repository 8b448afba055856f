//! Does work on several threads.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Returns how many programs run at once. They also wait for disks and networks, so there are more than cores.
pub fn width() -> usize {
    std::thread::available_parallelism().map_or(2, |cores| (cores.get() * 2).min(16))
}

/// Returns the results of `work` in the order of `items`.
pub fn map<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let (waiting, results) = (Mutex::new(items.iter().enumerate()), Mutex::new(BTreeMap::new()));
    let next = || lock(&waiting).next();
    std::thread::scope(|scope| {
        for _ in 0..width().min(items.len()) {
            scope.spawn(|| {
                while let Some((position, item)) = next() {
                    let result = work(item);
                    lock(&results).insert(position, result);
                }
            });
        }
    });
    std::mem::take(&mut *lock(&results)).into_values().collect()
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
