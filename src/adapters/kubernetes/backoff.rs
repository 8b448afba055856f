//! The delay before an interrupted watch continues.

use std::time::Duration;

use solar_core::time::retry;

/// A doubling delay with jitter from a seeded generator. It is reset when the watch works again.
#[derive(Debug)]
pub struct WatchBackoff {
    rng: fastrand::Rng,
    failures: u32,
}

impl WatchBackoff {
    /// Starts with the shortest delay.
    pub fn new(rng: fastrand::Rng) -> Self {
        Self { rng, failures: 0 }
    }

    /// Returns the delay after one more failure.
    pub fn wait(&mut self) -> Duration {
        let wait = retry::WATCH.delay(self.failures, self.rng.f64());
        self.failures = self.failures.saturating_add(1);
        wait
    }

    /// Resets the delay, because the watch works again.
    pub fn reset(&mut self) {
        self.failures = 0;
    }
}
