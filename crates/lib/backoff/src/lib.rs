//! Exponential backoff. The caller supplies the jitter, so a seeded simulation gets the same delays in each run.

use std::time::Duration;

/// The largest share of a delay that jitter changes.
const JITTER: f64 = 0.25;

/// A delay that doubles with each failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// The delay after the first failure.
    pub first: Duration,
    /// The longest delay.
    pub longest: Duration,
}

impl Backoff {
    /// Returns the delay after a failure, without jitter. `earlier` is the number of consecutive failures before it.
    pub fn full(self, earlier: u32) -> Duration {
        let factor = 1_u32.checked_shl(earlier).unwrap_or(u32::MAX);
        self.first.saturating_mul(factor).min(self.longest)
    }

    /// Like [`Self::full`], but `jitter` (0 to 1) shortens the delay by up to a quarter.
    pub fn delay(self, earlier: u32, jitter: f64) -> Duration {
        self.full(earlier).mul_f64(1.0 - share(jitter))
    }
}

/// Returns the share of a delay that `jitter` (0 to 1) stands for: up to a quarter.
pub fn share(jitter: f64) -> f64 {
    if jitter.is_nan() { 0.0 } else { JITTER * jitter.clamp(0.0, 1.0) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_longest_and_jitter_removes_at_most_a_quarter() {
        let backoff = Backoff { first: Duration::from_secs(5), longest: Duration::from_mins(5) };
        for (earlier, jitter, milliseconds) in [
            (0, 0.0, 5_000),
            (1, 0.0, 10_000),
            (5, 0.0, 160_000),
            (6, 0.0, 300_000),
            (31, 0.0, 300_000),
            (32, 0.0, 300_000),
            (u32::MAX, 0.5, 262_500),
            (2, 1.0, 15_000),
            (2, 0.5, 17_500),
            (2, 9.0, 15_000),
            (2, f64::NAN, 20_000),
        ] {
            assert_eq!(backoff.delay(earlier, jitter).as_millis(), milliseconds, "{earlier} {jitter}");
        }
    }
}
