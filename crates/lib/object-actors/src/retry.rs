//! When a failed reconcile is tried again.

use std::fmt::Display;
use std::time::Duration;

/// The properties of a reconcile error that the engine needs.
pub trait Failure: Display + Send {
    /// Returns the value of the metric label `result`, from a closed set.
    fn label(&self) -> &'static str;

    /// Returns when the reconcile is tried again.
    fn retry(&self) -> Retry;

    /// Returns whether the error can only be caused by a bug in this program.
    fn is_bug(&self) -> bool {
        false
    }
}

/// When a failed reconcile is tried again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retry {
    /// The error is a normal conflict with other clients. The first retries are quick, and only debug lines are logged.
    pub is_soon: bool,
    /// Longest delay after many consecutive failures.
    pub longest: Duration,
    /// Shortest delay, if the server asked for one.
    pub not_before: Option<Duration>,
}

impl Retry {
    /// Starts with quick retries, and continues like [`Self::backoff`].
    pub fn soon(longest: Duration) -> Self {
        Self { is_soon: true, ..Self::backoff(longest) }
    }

    /// Doubles the delay after each failure, up to `longest`.
    pub fn backoff(longest: Duration) -> Self {
        Self { is_soon: false, longest, not_before: None }
    }

    /// Waits at least `wait`, if given.
    pub fn not_before(self, wait: Option<Duration>) -> Self {
        Self { not_before: wait, ..self }
    }
}

/// Returns the delay after a failure. `failures` is the number of consecutive failures before it.
///
/// `base` doubles with each failure up to `longest`. `jitter` between 0 and 1 shortens the delay by up to a quarter.
pub fn backoff(failures: u32, base: Duration, longest: Duration, jitter: f64) -> Duration {
    let factor = 1_u32.checked_shl(failures).unwrap_or(u32::MAX);
    base.saturating_mul(factor).min(longest).mul_f64(1.0 - 0.25 * jitter.clamp(0.0, 1.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_double_up_to_the_longest_and_jitter_takes_off_a_quarter_at_most() {
        let wait = |failures, jitter| {
            backoff(failures, Duration::from_millis(200), Duration::from_secs(300), jitter).as_millis()
        };
        for (failures, jitter, expected) in [
            (0, 0.0, 200),
            (1, 0.0, 400),
            (10, 0.0, 204_800),
            (11, 0.0, 300_000),
            (31, 0.0, 300_000),
            (1_000, 0.0, 300_000),
            (0, 1.0, 150),
            (1_000, 0.5, 262_500),
        ] {
            assert_eq!(wait(failures, jitter), expected, "{failures} {jitter}");
        }
    }
}
