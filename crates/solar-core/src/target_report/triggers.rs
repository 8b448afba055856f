//! The actors that a change of a TargetReport affects.

use std::sync::Arc;

use jiff::Timestamp;

use super::cached::{CachedReport, TARGET_REPORT};
use crate::cache::Cache;
use crate::release::RELEASE;
use crate::rollout::wake_rollouts_of;
use crate::table::IndexKey;
use crate::target::TARGET;
use crate::triggers::{Affected, Triggers, add};

impl Triggers for CachedReport {
    const IS_OPTIONAL: bool = true;

    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected) {
        let Some(name) = old.or(new).map(|report| &report.meta.name) else { return };
        // This actor wakes the Target if a heartbeat ends a silence.
        add(to, TARGET_REPORT, name);
        let is_heartbeat =
            old.zip(new).is_some_and(|(old, new)| match (&old.observation, &new.observation) {
                (Some(old), Some(new)) => old.is_repeated_by(new),
                (old, new) => old == new,
            });
        if !is_heartbeat {
            add(to, TARGET, name);
            wake_rollouts_of(cache, name, to);
        }
        if new.is_none() {
            for binding in cache.release_bindings.by(&IndexKey::Target(name.clone())) {
                add(to, RELEASE, &binding.release);
            }
        }
    }

    /// A hidden report means a silent cluster. A missing report means a cluster without an agent.
    fn set_forbidden(cache: &mut Cache, namespace: Option<&Arc<str>>, is_forbidden: bool) {
        if is_forbidden {
            cache.forbidden_reports.insert(namespace.cloned());
        } else {
            cache.forbidden_reports.remove(&namespace.cloned());
        }
    }

    fn arrives(&mut self, at: Timestamp) {
        if let Some(observation) = &mut self.observation {
            observation.arrived_at.get_or_insert(at);
        }
    }

    fn before_insert(&mut self, old: Option<&Self>, _: bool) {
        let old = old.filter(|old| old.meta.uid == self.meta.uid).and_then(|old| old.observation.as_ref());
        let Some((old, new)) = old.zip(self.observation.as_mut()) else { return };
        if new.observed_at == old.observed_at {
            // A write of the status or of a label is no sign of life.
            new.arrived_at = old.arrived_at;
        }
        if new.time() < old.time() {
            new.clone_from(old);
            self.is_outdated = true;
        }
    }
}
