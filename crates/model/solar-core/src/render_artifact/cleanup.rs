//! The progress of deleting a tag.

use std::time::Duration;

use backoff::Backoff;

use crate::time::moment::Moment;
use crate::time::retry;

/// Why the last attempt to delete the tag failed. It decides the answer to a Target that wants to bind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CleanupProblem {
    /// There are no credentials for the tag: its Registry, a ReferenceGrant or a Secret is missing or wrong. A Target
    /// may bind the artifact again, and so give it another Registry.
    NoCredentials,
    /// The registry does not support deletion. The tag can be used again.
    Refused,
    /// Any other failure. The next attempt may succeed.
    Other,
}

/// The progress of deleting the tag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Cleanup {
    /// The tag may exist. It is deleted once the artifact is terminating and has no bindings.
    Open(Attempts),
    /// The tag is gone, or belongs to another artifact. The finalizer is removed next.
    Done,
}

impl Default for Cleanup {
    fn default() -> Self {
        Self::Open(Attempts::default())
    }
}

/// What earlier attempts to delete the tag have shown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Attempts {
    failures: u32,
    /// The earliest time of the next attempt.
    pub(super) retry_at: Option<Moment>,
    /// Why the last attempt failed, also in one sentence.
    pub(super) problem: Option<(CleanupProblem, String)>,
    /// What the last result depended on besides the registry. If it changes, the next attempt is made at once.
    pub(super) fingerprint: Option<String>,
}

/// The limits of the delay before the next attempt.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Delay {
    /// The shortest delay, which the registry may have asked for.
    pub shortest: Duration,
    /// The longest backoff.
    pub longest: Duration,
    /// The jitter, in 0..1.
    pub jitter: f64,
}

impl Delay {
    /// The usual backoff.
    pub fn usual(jitter: f64) -> Self {
        Self { shortest: Duration::ZERO, longest: retry::TAG.longest, jitter }
    }
}

impl Attempts {
    /// Counts a failure, and sets the time of the next attempt.
    pub(super) fn postpone(&mut self, delay: Delay, now: Moment) {
        let wait = Backoff { longest: delay.longest, ..retry::TAG }.delay(self.failures, delay.jitter);
        self.failures += 1;
        self.retry_at = Some(now + wait.max(delay.shortest));
    }
}
