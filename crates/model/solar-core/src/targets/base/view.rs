//! The arguments of a decision.

use std::sync::Arc;

use jiff::Timestamp;

use super::cached::CachedTarget;
use super::plan::{TargetMemory, TargetOptions};
use super::timers::Clock;
use crate::naming::object::ObjectName;
use crate::store::cache::Cache;
use crate::target_report;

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

    /// Returns whether the Target has a report, may have one, or waits for one because its cluster used to report.
    pub(crate) fn has_report(&self) -> bool {
        self.cache.reports.get(self.name()).is_some() || self.target.had_reported || self.has_hidden_report()
    }

    /// Returns the name of the Target.
    pub(crate) fn name(&self) -> &ObjectName {
        &self.target.meta.name
    }

    /// Returns whether `namespace` is watched.
    pub(crate) fn watches(&self, namespace: &Arc<str>) -> bool {
        self.options.watched.as_ref().is_none_or(|watched| watched.contains(namespace))
    }

    pub(crate) fn clock(&self) -> Clock<'_> {
        Clock { now: self.now, removal_delay: self.options.removal_delay, since: &self.memory.missing }
    }
}
