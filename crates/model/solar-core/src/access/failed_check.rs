//! A failed request to a registry, and when to repeat it.

use std::time::Duration;

use backoff::Backoff;

use crate::delivery::cause::Cause;

/// Why a registry could not be examined.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FailedCheck {
    /// The cause, for people.
    pub cause: String,
    /// The host or the Secret, if one is at fault.
    pub blamed: Option<Cause>,
    /// The delay that the registry asked for.
    pub retry_after: Option<Duration>,
}

impl From<String> for FailedCheck {
    fn from(cause: String) -> Self {
        Self { cause, ..Self::default() }
    }
}

impl FailedCheck {
    /// Returns the delay before the next check: that of `backoff`, or longer if the registry asked for it.
    pub fn delay(&self, attempt: u32, backoff: Backoff, jitter: f64) -> Duration {
        backoff.delay(attempt, jitter).max(self.retry_after.unwrap_or_default())
    }
}
