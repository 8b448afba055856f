//! Gives the example Releases an earlier creation time.
//!
//! A Target waits a few seconds before it installs a new Release with stages, in case that Release takes over a workload
//! elsewhere. Nothing runs before the examples, so they can skip the wait. The user's own Releases still have it.

use std::sync::atomic::{AtomicBool, Ordering};

use jiff::{SignedDuration, Timestamp};
use kube_embedded::{Clock, SystemClock};

/// The length of that wait.
const AGE: SignedDuration = SignedDuration::from_secs(5);

/// The clock of the embedded API server.
#[derive(Default)]
pub(super) struct Backdating(AtomicBool);

impl Backdating {
    /// Runs `work`. Objects that are created meanwhile start with an age of [`AGE`].
    pub(super) async fn during<T>(&self, work: impl Future<Output = T>) -> T {
        self.0.store(true, Ordering::Relaxed);
        let result = work.await;
        self.0.store(false, Ordering::Relaxed);
        result
    }
}

impl Clock for Backdating {
    fn now(&self) -> Timestamp {
        let now = SystemClock.now();
        if self.0.load(Ordering::Relaxed) { now - AGE } else { now }
    }
}
