//! The waits of a decision that time ends.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::cached::CachedTarget;
use super::plan::Missing;
use crate::naming::object::ObjectName;

/// How often a Target looks whether other Targets still hold a Release. The end of their hold does not wake it.
pub(crate) const ASK_OTHERS_AFTER: Duration = Duration::from_mins(1);

/// How long the next chart waits for a Release that usually needs a moment, so that one commit makes one version.
const PATIENCE: Duration = Duration::from_secs(10);

/// The time of a decision, and how long its waits have lasted.
#[derive(Clone, Copy)]
pub(crate) struct Clock<'a> {
    pub(crate) now: Timestamp,
    pub(crate) removal_delay: Duration,
    /// When each wait began. The actor forgets a wait as soon as a decision does not [time](Timers::add) it.
    pub(crate) since: &'a BTreeMap<Missing, Timestamp>,
}

impl Clock<'_> {
    /// Returns how long `missing` has been missing.
    pub(crate) fn missing_for(&self, missing: &Missing) -> Duration {
        let since = self.since.get(missing).copied().unwrap_or(self.now);
        Duration::try_from(self.now.duration_since(since)).unwrap_or_default()
    }

    /// Returns whether the removal delay has passed since that `second`. A time in the future means that the clock was set back.
    pub(crate) fn is_old(&self, second: i64) -> bool {
        self.now.as_second().abs_diff(second) >= self.removal_delay.as_secs()
    }

    /// Returns how much longer the next chart of `target` waits for `release`. It does not wait for a held Release.
    pub(crate) fn patience(&self, target: &CachedTarget, release: &ObjectName) -> Option<Duration> {
        let left = PATIENCE.saturating_sub(self.missing_for(&Missing::Chart(release.clone())));
        Some(left).filter(|left| !left.is_zero() && target.hold_of(release).is_none())
    }
}

/// What a decision waits for.
#[derive(Default)]
pub(crate) struct Timers {
    /// What is timed from now on.
    pub(crate) missing: Vec<Missing>,
    /// When the first wait is over.
    pub(crate) due_in: Option<Duration>,
}

impl Timers {
    /// Times `missing`, of whose wait so much is `left`.
    pub(crate) fn add(&mut self, missing: Missing, left: Duration) {
        self.missing.push(missing);
        self.wake_after(left);
    }

    pub(crate) fn wake_after(&mut self, left: Duration) {
        self.due_in = self.due_in.into_iter().chain((!left.is_zero()).then_some(left)).min();
    }

    /// Times `missing`, and returns whether it has not been missing for the whole removal delay yet.
    pub(crate) fn delays(&mut self, clock: Clock<'_>, missing: Missing) -> bool {
        let left = clock.removal_delay.saturating_sub(clock.missing_for(&missing));
        self.add(missing, left);
        !left.is_zero()
    }
}
