//! Times for periodic checks. They depend only on the object's uid and the wall clock, so that a restart keeps them and
//! the objects of a cluster are spread evenly.

use std::time::Duration;

use backoff::Backoff;
use jiff::Timestamp;
use sha2::{Digest as _, Sha256};

/// Returns the offset of an object's check times from the multiples of `interval`. It is shorter than `interval` and in
/// whole milliseconds.
pub fn phase(uid: &str, interval: Duration) -> Duration {
    let hash = Sha256::digest(uid.as_bytes());
    let number = hash.iter().take(8).fold(0_u64, |number, byte| (number << 8) | u64::from(*byte));
    Duration::from_millis(number % millis(interval).unsigned_abs())
}

/// Returns the object's next check time after `after`, at most one interval later.
///
/// An interval below one millisecond counts as one millisecond.
pub fn next_time(uid: &str, after: Timestamp, interval: Duration) -> Timestamp {
    let interval_millis = millis(interval);
    let phase = i64::try_from(phase(uid, interval).as_millis()).unwrap_or_default();
    let after = after.as_millisecond();
    let wait = (phase - after).rem_euclid(interval_millis);
    let wait = if wait == 0 { interval_millis } else { wait };
    Timestamp::from_millisecond(after.saturating_add(wait)).unwrap_or(Timestamp::MAX)
}

fn millis(interval: Duration) -> i64 {
    i64::try_from(interval.as_millis()).unwrap_or(i64::MAX).max(1)
}

/// Returns the time until the next check for something that has been missing `since`.
///
/// The first check is due one delay of `backoff` after `since`, and each further one after the next delay. The result depends
/// on nothing but the arguments, so a restart does not change the schedule. `jitter` (0 to 1) delays the check by up to
/// a quarter of the interval.
pub fn until_next_check(since: Timestamp, now: Timestamp, backoff: Backoff, jitter: f64) -> Duration {
    let elapsed = Duration::try_from(now.duration_since(since)).unwrap_or(Duration::ZERO);
    // With a first delay of zero the loop below would never end.
    let backoff = Backoff { first: backoff.first.max(Duration::from_millis(1)), ..backoff };
    let (mut due, mut step, mut times) = (backoff.first, backoff.first, 0);
    while due <= elapsed && step < backoff.longest {
        times += 1;
        step = backoff.full(times);
        due = due.saturating_add(step);
    }
    if due <= elapsed {
        let step_nanos = step.as_nanos().max(1);
        let over = elapsed.saturating_sub(due).as_nanos() % step_nanos;
        due = elapsed
            .saturating_add(Duration::from_nanos(u64::try_from(step_nanos - over).unwrap_or(u64::MAX)));
    }
    due.saturating_sub(elapsed).saturating_add(step.mul_f64(backoff::share(jitter)))
}
