//! The arguments of a decision.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use super::cached::CachedTarget;
use super::plan::{Missing, TargetMemory, TargetOptions};
use crate::cache::Cache;
use crate::object::ObjectName;
use crate::target_report;

/// How long the next chart waits for a Release that usually needs a moment, so that one commit makes one version.
const PATIENCE: Duration = Duration::from_secs(10);

/// The arguments of a decision.
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    pub(crate) cache: &'a Cache,
    pub(crate) target: &'a CachedTarget,
    pub(crate) memory: &'a TargetMemory,
    pub(crate) options: &'a TargetOptions,
    pub(crate) now: Timestamp,
}

impl View<'_> {
    /// Returns whether the Target had a report, and the controller may not see whether it still has.
    pub(crate) fn has_hidden_report(&self) -> bool {
        let is_own =
            |scope: &Option<_>| scope.as_ref().is_none_or(|namespace| *namespace == self.name().namespace);
        self.cache.forbidden_reports.iter().any(is_own)
            && target_report::is_shown_as_silent(self.target).is_some()
    }

    /// Returns the name of the Target.
    pub(crate) fn name(&self) -> &ObjectName {
        &self.target.meta.name
    }

    /// Returns whether `namespace` is watched.
    pub(crate) fn watches(&self, namespace: &Arc<str>) -> bool {
        self.options.watched.as_ref().is_none_or(|watched| watched.contains(namespace))
    }

    /// Returns how much longer the next chart waits for `release`. It does not wait for a held Release.
    pub(crate) fn patience(&self, release: &ObjectName) -> Option<Duration> {
        let left = PATIENCE.saturating_sub(self.missing_for(&Missing::Chart(release.clone())));
        Some(left).filter(|left| !left.is_zero() && self.target.hold_of(release).is_none())
    }

    /// Returns how long `missing` has been missing.
    pub(crate) fn missing_for(&self, missing: &Missing) -> Duration {
        let since = self.memory.missing.get(missing).copied().unwrap_or(self.now);
        Duration::try_from(self.now.duration_since(since)).unwrap_or_default()
    }
}

/// The waits of a decision that time ends.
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
    pub(crate) fn delays(&mut self, view: &View<'_>, missing: Missing) -> bool {
        let left = view.options.removal_delay.saturating_sub(view.missing_for(&missing));
        self.add(missing, left);
        !left.is_zero()
    }
}
