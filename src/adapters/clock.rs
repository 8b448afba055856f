//! The clock port. Monotonic time is tokio's, so that it stops when a test pauses it.

use std::time::Duration;

use jiff::Timestamp;
use solar_core::time::moment::Moment;
use tokio::time::Instant;

/// The source of wall time.
#[derive(Clone, Copy, Debug)]
enum Wall {
    /// The machine's clock.
    Machine,
    /// An epoch plus the time since the clock was created.
    Since(Timestamp),
}

/// Provides monotonic and wall time.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    start: Instant,
    wall: Wall,
}

impl Clock {
    /// Creates a clock that shows the machine's time.
    pub fn machine() -> Self {
        Self { start: Instant::now(), wall: Wall::Machine }
    }

    /// Creates a clock that starts at `epoch` and advances with tokio's time, so that every run shows the same times.
    pub fn simulated(epoch: Timestamp) -> Self {
        Self { start: Instant::now(), wall: Wall::Since(epoch) }
    }

    /// Returns the current moment, measured from the creation of the clock.
    pub fn now(&self) -> Moment {
        Moment::after_start(self.elapsed())
    }

    /// Returns the time since the clock was created. It never jumps.
    pub fn elapsed(&self) -> Duration {
        self.start.elapsed()
    }

    /// Converts a moment to an instant of the runtime.
    pub fn instant(&self, moment: Moment) -> Instant {
        self.start + moment.since_start()
    }

    /// Converts an instant of the runtime to a moment.
    pub fn moment(&self, instant: Instant) -> Moment {
        Moment::after_start(instant.saturating_duration_since(self.start))
    }

    /// Returns wall time in whole seconds, as Kubernetes writes it.
    pub fn wall(&self) -> Timestamp {
        let now = self.wall_exact();
        Timestamp::from_second(now.as_second()).unwrap_or(now)
    }

    /// Returns wall time with its fraction of a second.
    #[allow(clippy::disallowed_methods, reason = "the one place that reads the machine's clock")]
    pub fn wall_exact(&self) -> Timestamp {
        match self.wall {
            Wall::Machine => Timestamp::now(),
            Wall::Since(epoch) => epoch + self.elapsed(),
        }
    }
}
