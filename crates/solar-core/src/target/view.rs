//! The arguments of a decision.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use super::plan::{Missing, TargetMemory, TargetOptions};
use crate::cache::Cache;
use crate::object::ObjectName;
use crate::target::CachedTarget;

/// How long the next chart waits for a Release that usually needs a moment, so that one commit makes one version.
const PATIENCE: Duration = Duration::from_secs(10);

/// The arguments of a decision.
#[derive(Clone, Copy)]
pub(super) struct View<'a> {
    pub(super) cache: &'a Cache,
    pub(super) target: &'a CachedTarget,
    pub(super) memory: &'a TargetMemory,
    pub(super) options: &'a TargetOptions,
    pub(super) now: Timestamp,
}

impl View<'_> {
    /// Returns the name of the Target.
    pub(super) fn name(&self) -> &ObjectName {
        &self.target.meta.name
    }

    /// Returns whether `namespace` is watched.
    pub(super) fn watches(&self, namespace: &Arc<str>) -> bool {
        self.options.watched.as_ref().is_none_or(|watched| watched.contains(namespace))
    }

    /// Returns how much longer the next chart waits for `release`. It does not wait for a held Release.
    pub(super) fn patience(&self, release: &ObjectName) -> Option<Duration> {
        let left = PATIENCE.saturating_sub(self.missing_for(&Missing::Chart(release.clone())));
        Some(left).filter(|left| !left.is_zero() && self.target.hold_of(release).is_none())
    }

    /// Returns how long `missing` has been missing.
    pub(super) fn missing_for(&self, missing: &Missing) -> Duration {
        let since = self.memory.missing.get(missing).copied().unwrap_or(self.now);
        Duration::try_from(self.now.duration_since(since)).unwrap_or_default()
    }
}

/// The waits of a decision that time ends.
#[derive(Default)]
pub(super) struct Timers {
    /// What is timed from now on.
    pub(super) missing: Vec<Missing>,
    /// When the first wait is over.
    pub(super) due_in: Option<Duration>,
}

impl Timers {
    /// Times `missing`, of whose wait so much is `left`.
    pub(super) fn add(&mut self, missing: Missing, left: Duration) {
        self.missing.push(missing);
        self.wake_after(left);
    }

    pub(super) fn wake_after(&mut self, left: Duration) {
        self.due_in = self.due_in.into_iter().chain((!left.is_zero()).then_some(left)).min();
    }

    /// Times `missing`, and returns whether it has not been missing for the whole removal delay yet.
    pub(super) fn delays(&mut self, view: &View<'_>, missing: Missing) -> bool {
        let left = view.options.removal_delay.saturating_sub(view.missing_for(&missing));
        self.add(missing, left);
        !left.is_zero()
    }
}
