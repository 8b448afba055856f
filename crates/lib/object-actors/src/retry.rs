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
