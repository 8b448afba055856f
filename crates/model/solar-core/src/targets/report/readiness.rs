//! Counts Targets by readiness.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::conditions::{ready, releases_rendered, releases_resolved, summary};

use crate::naming::object::ObjectName;
use crate::reporting::condition::{self, Status};
use crate::targets::base::cached::CachedTarget;

/// The reason for a Target without conditions.
const NEW: &str = "New";
/// The reason for any reason that this version does not know.
const OTHER: &str = "Other";

/// Returns since when a Target has been ready, or has tried to become so.
///
/// `Ready` alone does not say it: it stays False when a suspended Target continues, or gets its first release.
pub fn since(conditions: &[Condition]) -> Option<Timestamp> {
    let types = [ready::TYPE, summary::RECONCILING, summary::STALLED, releases_resolved::TYPE];
    let found = types.into_iter().filter_map(|type_| condition::find(conditions, type_));
    found.map(|condition| condition.last_transition_time.0).max()
}

/// Status and reason of the condition `Ready`. Both belong to a closed set, so that they can be metric labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Readiness {
    /// `True`, `False` or `Unknown`.
    pub status: &'static str,
    /// The reason. It is `New` if there is no condition yet, and `Other` if this version does not know the reason.
    pub reason: &'static str,
}

impl Readiness {
    /// Returns the readiness according to the stored status.
    pub fn of(target: &CachedTarget) -> Self {
        Self::with_time(target).0
    }

    /// Returns the readiness, and since when it has lasted, in seconds since 1970.
    fn with_time(target: &CachedTarget) -> (Self, i64) {
        let status = target.status.get();
        let Some(found) = condition::find(&status.conditions, ready::TYPE) else {
            return (Self { status: Status::Unknown.as_str(), reason: NEW }, i64::MAX);
        };
        let known = [Status::True, Status::False].map(Status::as_str).into_iter();
        let reasons = ready::REASONS.iter().copied();
        let readiness = Self {
            status: known
                .into_iter()
                .find(|known| *known == found.status)
                .unwrap_or(Status::Unknown.as_str()),
            reason: reasons.into_iter().find(|known| *known == found.reason).unwrap_or(OTHER),
        };
        (readiness, since(&status.conditions).map_or(i64::MAX, Timestamp::as_second))
    }

    /// Returns whether the Target is not ready although a user wants it to be.
    fn is_awaited(self) -> bool {
        self.status != Status::True.as_str()
            && ![ready::SUSPENDED, releases_rendered::NO_RELEASE_BINDINGS].contains(&self.reason)
    }
}

/// The number of Targets by readiness, and the names of the Targets that are not ready.
#[derive(Debug, Default)]
pub struct ReadinessCounts {
    counts: BTreeMap<Readiness, usize>,
    /// Targets that are not ready by reason, except suspended ones and those without releases. Each comes with the time
    /// of the change in seconds since 1970. A reason keeps its entry when it has no more Targets.
    unready: BTreeMap<&'static str, BTreeSet<(i64, ObjectName)>>,
}

impl ReadinessCounts {
    /// Updates the counts for a Target that changed from `old` to `new`.
    pub fn change(&mut self, old: Option<&CachedTarget>, new: Option<&CachedTarget>) {
        if let Some(old) = old {
            let (readiness, since) = Readiness::with_time(old);
            let count = self.counts.entry(readiness).or_default();
            *count = count.saturating_sub(1);
            if readiness.is_awaited() {
                let unready = self.unready.entry(readiness.reason).or_default();
                unready.remove(&(since, old.meta.name.clone()));
            }
        }
        if let Some(new) = new {
            let (readiness, since) = Readiness::with_time(new);
            *self.counts.entry(readiness).or_default() += 1;
            if readiness.is_awaited() {
                let unready = self.unready.entry(readiness.reason).or_default();
                unready.insert((since, new.meta.name.clone()));
            }
        }
    }

    /// Returns the counts, including counts that have dropped to 0.
    pub fn iter(&self) -> impl Iterator<Item = (Readiness, usize)> {
        self.counts.iter().map(|(readiness, count)| (*readiness, *count))
    }

    /// Returns the Targets that are not ready, the longest waiting first. Suspended Targets and those without releases are
    /// left out.
    pub fn unready(&self) -> impl Iterator<Item = &ObjectName> {
        let mut oldest: Vec<_> = self.unready.values().flatten().collect();
        oldest.sort_unstable();
        oldest.into_iter().map(|(_, name)| name)
    }

    /// Returns for each reason how long its longest waiting Target has not been ready. It is zero for a reason that has no
    /// more Targets. Targets without conditions are left out, because the time is unknown.
    pub fn longest_waits(&self, now: Timestamp) -> impl Iterator<Item = (&'static str, Duration)> {
        let wait = move |since: i64| u64::try_from(now.as_second().saturating_sub(since)).unwrap_or_default();
        self.unready.iter().filter(|(reason, _)| **reason != NEW).map(move |(reason, targets)| {
            let seconds = targets.first().map_or(0, |(since, _)| wait(*since));
            (*reason, Duration::from_secs(seconds))
        })
    }
}
