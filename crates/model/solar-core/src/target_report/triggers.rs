//! The actors that a change of a TargetReport affects.

use std::sync::Arc;

use jiff::Timestamp;

use super::cached::{CachedReport, Observation, TARGET_REPORT};
use super::stopped;
use crate::release::RELEASE;
use crate::rollout::wake_for_report;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, Listing, Triggers, add};
use crate::targets::TARGET;

impl Triggers for CachedReport {
    const IS_OPTIONAL: bool = true;

    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected) {
        let Some(name) = old.or(new).map(|report| &report.meta.name) else { return };
        // This actor wakes the Target if a heartbeat ends a silence.
        add(to, TARGET_REPORT, name);
        let is_heartbeat = old.zip(new).is_some_and(|(old, new)| old.is_repeated_by(new));
        // After a revert, only a later report shows that a cluster with an earlier bootstrap chart still runs the release.
        let is_behind = || {
            let reported = new.and_then(|it| Some(it.observation.as_ref()?.version));
            cache.targets.get(name).is_some_and(|it| reported < Some(it.status.get().bootstrap_version))
        };
        // A new key changes nothing else in a report. After a revocation, even a repeated report is news.
        let is_unrecorded = || {
            let report = new.and_then(|it| it.observation.as_ref());
            cache.targets.get(name).zip(report).is_some_and(|(target, report)| {
                let (status, key) = (target.status.get(), report.agent_key.as_deref());
                target.revoked_at.is_some() && !status.had_reported
                    || key.is_some() && key != status.agent_key.as_deref()
            })
        };
        if !is_heartbeat || is_behind() || is_unrecorded() {
            add(to, TARGET, name);
        }
        wake_for_report(cache, name, to);
        if new.is_none() {
            for binding in cache.release_bindings.by(&IndexKey::Target(name.clone())) {
                add(to, RELEASE, &binding.release);
            }
        }
    }

    /// A hidden report means a silent cluster. A missing report means a cluster without an agent.
    fn set_listing(cache: &mut Cache, namespace: Option<&Arc<str>>, listing: Listing, _: &mut Affected) {
        if listing == Listing::Forbidden {
            cache.forbidden_reports.insert(namespace.cloned());
        } else {
            cache.forbidden_reports.remove(&namespace.cloned());
        }
    }

    fn arrives(&mut self, at: Timestamp) {
        if let Some(observation) = &mut self.observation {
            observation.arrives(at);
        }
    }

    fn before_insert(&mut self, old: Option<&Self>, _: bool) {
        let Some(old) = old.filter(|old| old.meta.uid == self.meta.uid) else { return };
        (self.rival, self.contested_at) = (old.rival.clone(), old.contested_at);
        if let Some((earlier, new)) = old.observation.as_ref().zip(self.observation.as_mut()) {
            if new.observed_at == earlier.observed_at {
                // A write of the status or of a label is no sign of life.
                new.arrived_at = earlier.arrived_at;
            }
            if new.time() < earlier.time() {
                new.clone_from(earlier);
                self.is_outdated = true;
            }
            let known = std::mem::take(&mut self.stopped).into_iter().chain(old.stopped.iter().cloned());
            self.stopped = stopped::apply(known.chain(stopped::between(earlier, new)).collect(), new);
            new.continues(earlier);
            if new.reporter != earlier.reporter {
                let goes_on = old.contested_at.is_some()
                    && self.rival.as_ref().is_some_and(|it| it.reporter == new.reporter);
                let is_contested = (goes_on || has_returned(self.rival.as_deref(), new))
                    && earlier.reporter.is_some()
                    && !earlier.is_repeated_by(new);
                self.contested_at = is_contested.then(|| new.time());
                self.rival = Some(Arc::new(earlier.clone()));
            }
        }
        if old.is_repeated_by(self) {
            self.version = old.version;
        }
    }
}

impl CachedReport {
    fn is_repeated_by(&self, other: &Self) -> bool {
        match (&self.observation, &other.observation) {
            (Some(own), Some(other)) => own.is_repeated_by(other),
            (own, other) => own == other,
        }
    }
}

/// Returns whether an agent says again what it said `before` another reporter wrote.
///
/// A restarted agent never returns, and two agents on one cluster follow its changes together. A clone has the same
/// objects and the same token as its original, so only this pattern shows it.
fn has_returned(before: Option<&Observation>, new: &Observation) -> bool {
    new.reporter.is_some() && before.is_some_and(|it| it.reporter == new.reporter && it.is_repeated_by(new))
}
