//! The rate limit of availability checks: 10 per second, with bursts of 20. The numbers are fixed, because the
//! documentation promises them to the operators of registries.

use std::num::NonZeroU32;
use std::time::Duration;

use governor::clock::Clock as GovernorClock;
use governor::middleware::StateInformationMiddleware;
use governor::state::{InMemoryState, NotKeyed};
use governor::{Quota, RateLimiter};

use crate::adapters::clock::Clock;

/// Tokens per second.
pub const PER_SECOND: u32 = 10;
/// Capacity of the bucket.
pub const BURST: u32 = 20;
/// Time between two tokens.
pub const PACE: Duration = Duration::from_millis(1_000 / PER_SECOND as u64);

/// Makes governor use the controller's clock, so that it stops when time is paused.
#[derive(Clone, Copy, Debug)]
struct MonotonicClock(Clock);

impl GovernorClock for MonotonicClock {
    type Instant = Duration;

    fn now(&self) -> Duration {
        self.0.elapsed()
    }
}

/// A token bucket with a single user.
#[derive(Debug)]
pub struct TokenBucket {
    clock: Clock,
    limiter: RateLimiter<NotKeyed, InMemoryState, MonotonicClock, StateInformationMiddleware>,
    /// The tokens left after one was last taken, and the time of that.
    left: (u32, Duration),
}

impl TokenBucket {
    /// Creates a full bucket that uses `clock`.
    pub fn new(clock: Clock) -> Self {
        const RATE: NonZeroU32 = NonZeroU32::new(PER_SECOND).unwrap();
        const FULL: NonZeroU32 = NonZeroU32::new(BURST).unwrap();
        let quota = Quota::per_second(RATE).allow_burst(FULL);
        let limiter = RateLimiter::direct_with_clock(quota, MonotonicClock(clock)).with_middleware();
        Self { clock, limiter, left: (BURST, clock.elapsed()) }
    }

    /// Takes a token.
    ///
    /// # Errors
    /// Returns the time until the next token.
    pub fn take(&mut self) -> Result<(), Duration> {
        let now = self.clock.elapsed();
        match self.limiter.check() {
            Ok(state) => {
                self.left = (state.remaining_burst_capacity(), now);
                Ok(())
            }
            // Never zero: a caller that waits for no time would retry forever while the clock is paused.
            Err(denied) => Err(denied.wait_time_from(now).max(Duration::from_millis(1))),
        }
    }

    /// Returns the tokens that were left when one was last taken, and the time of that.
    pub fn left(&self) -> (u32, Duration) {
        self.left
    }

    /// Returns the number of free tokens at the time `now`, if `left` is the result of [`Self::left`].
    pub fn tokens_at((left, at): (u32, Duration), now: Duration) -> u32 {
        let since = now.saturating_sub(at);
        let come = u32::try_from(since.as_nanos() / PACE.as_nanos()).unwrap_or(u32::MAX);
        left.saturating_add(come).min(BURST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn free(bucket: &TokenBucket) -> u32 {
        TokenBucket::tokens_at(bucket.left, bucket.clock.elapsed())
    }

    fn taken(bucket: &mut TokenBucket) -> u32 {
        let mut taken = 0;
        while bucket.take().is_ok() {
            taken += 1;
        }
        taken
    }

    #[tokio::test(start_paused = true)]
    async fn twenty_at_once_then_one_each_tenth_of_a_second_and_never_more_than_twenty() {
        let mut bucket = TokenBucket::new(Clock::machine());
        assert_eq!((free(&bucket), taken(&mut bucket), free(&bucket)), (20, 20, 0));
        assert_eq!(bucket.take(), Err(Duration::from_millis(100)));
        for _ in 0..3 {
            tokio::time::advance(Duration::from_millis(100)).await;
            assert_eq!((free(&bucket), taken(&mut bucket)), (1, 1));
        }
        tokio::time::advance(Duration::from_millis(550)).await;
        assert_eq!((free(&bucket), taken(&mut bucket)), (5, 5));
        assert_eq!(bucket.take(), Err(Duration::from_millis(50)));
        tokio::time::advance(Duration::from_secs(3_600)).await;
        assert_eq!((free(&bucket), taken(&mut bucket)), (20, 20));
    }
}
