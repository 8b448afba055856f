//! Converts instants to wall time, and prints ages.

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

/// Returns a duration as `kubectl` prints it, such as `5h12m`.
pub fn short(time: Duration) -> String {
    let seconds = time.as_secs();
    let (minutes, hours, days) = (seconds / 60, seconds / 3_600, seconds / 86_400);
    let two = |large: u64, unit: char, small: u64, small_unit: char| match small {
        0 => format!("{large}{unit}"),
        _ => format!("{large}{unit}{small}{small_unit}"),
    };
    match seconds {
        0 => format!("{}ms", time.as_millis()),
        1..120 => format!("{seconds}s"),
        120..600 => two(minutes, 'm', seconds % 60, 's'),
        600..7_200 => format!("{minutes}m"),
        7_200..172_800 => two(hours, 'h', minutes % 60, 'm'),
        _ => two(days, 'd', hours % 24, 'h'),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ages_have_at_most_two_units() {
        for (millis, text) in [
            (0, "0ms"),
            (40, "40ms"),
            (1_900, "1s"),
            (119_000, "119s"),
            (130_000, "2m10s"),
            (5_000_000, "83m"),
            (7_200_000, "2h"),
            (18_720_000, "5h12m"),
            (266_400_000, "3d2h"),
        ] {
            assert_eq!(short(Duration::from_millis(millis)), text);
        }
    }
}
