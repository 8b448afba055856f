//! Exponential backoff with jitter. The values are in [`retry`](crate::time::retry).

use std::time::Duration;

use jiff::Timestamp;

/// A delay that doubles with each failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// The delay after the first failure.
    pub first: Duration,
    /// The longest delay.
    pub longest: Duration,
}

impl Backoff {
    /// Returns the delay after `attempt` earlier failures, as [`delay`] does.
    pub fn delay(self, attempt: u32, jitter: f64) -> Duration {
        delay(attempt, self.first, self.longest, jitter)
    }
}

/// The largest share of a delay that jitter removes.
const JITTER: f64 = 0.25;

/// Returns the delay before the next attempt, after `attempt` earlier failures (the first failure counts as 0).
///
/// The delay is `base`, doubled for each failure, at most `cap`. `jitter` (0 to 1) shortens it by up to a quarter.
pub fn delay(attempt: u32, base: Duration, cap: Duration, jitter: f64) -> Duration {
    doubled(attempt, base, cap).mul_f64(1.0 - JITTER * fraction(jitter))
}

fn doubled(times: u32, base: Duration, cap: Duration) -> Duration {
    let factor = 1_u32.checked_shl(times).unwrap_or(u32::MAX);
    base.saturating_mul(factor).min(cap)
}

/// Returns the time until the next check for something that has been missing `since`.
///
/// The first check is due `base` after `since`. Each further interval is twice as long, up to `cap`. The result depends
/// on nothing but the arguments, so a restart does not change the schedule. `jitter` (0 to 1) delays the check by up to
/// a quarter of the interval.
pub fn until_next_check(
    since: Timestamp,
    now: Timestamp,
    base: Duration,
    cap: Duration,
    jitter: f64,
) -> Duration {
    let elapsed = Duration::try_from(now.duration_since(since)).unwrap_or(Duration::ZERO);
    // With a base of zero the loop below would never end.
    let base = base.max(Duration::from_millis(1));
    let (mut due, mut step, mut times) = (base, base, 0);
    while due <= elapsed && step < cap {
        times += 1;
        step = doubled(times, base, cap);
        due = due.saturating_add(step);
    }
    if due <= elapsed {
        let step_nanos = step.as_nanos().max(1);
        let over = elapsed.saturating_sub(due).as_nanos() % step_nanos;
        due = elapsed
            .saturating_add(Duration::from_nanos(u64::try_from(step_nanos - over).unwrap_or(u64::MAX)));
    }
    due.saturating_sub(elapsed).saturating_add(step.mul_f64(JITTER * fraction(jitter)))
}

fn fraction(jitter: f64) -> f64 {
    if jitter.is_nan() { 0.0 } else { jitter.clamp(0.0, 1.0) }
}
