//! Converts instants to wall time.

use std::time::Duration;

use jiff::{Timestamp, Unit};
use tokio::time::Instant;

use crate::adapters::clock::Clock;

/// The current time by both clocks.
#[derive(Clone, Copy, Debug)]
pub struct Times {
    /// Wall time.
    pub wall: Timestamp,
    /// Monotonic time.
    pub now: Instant,
}

impl Times {
    /// Reads both clocks.
    pub fn read(clock: Clock) -> Self {
        Self { wall: clock.wall_exact(), now: Instant::now() }
    }

    /// Returns the wall time of an instant, in whole milliseconds.
    pub fn of(&self, instant: Instant) -> Timestamp {
        let time = match instant.checked_duration_since(self.now) {
            Some(ahead) => self.wall.checked_add(ahead),
            None => self.wall.checked_sub(self.now - instant),
        };
        time.and_then(|time| time.round(Unit::Millisecond)).unwrap_or(self.wall)
    }

    /// Returns how long ago an instant was.
    pub fn age(&self, instant: Instant) -> Duration {
        self.now.saturating_duration_since(instant)
    }
}

/// Returns the time between two timestamps; zero if `earlier` is later.
pub fn between(earlier: Timestamp, later: Timestamp) -> Duration {
    Duration::try_from(later.duration_since(earlier)).unwrap_or_default()
}
