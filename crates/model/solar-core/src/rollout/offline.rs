//! Which Targets are offline: they were silent before a revision could cut them off. They count for `maxOffline`.

use std::collections::BTreeSet;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::{RolloutPhase, RolloutStatus};

use super::begin::was_stable;
use super::pick::installed;
use super::revision;
use super::stages::Stages;
use super::tally::listed;
use crate::naming::object::ObjectName;
use crate::release::CachedRelease;
use crate::store::cache::Cache;
use crate::target_report::{Silence, standing};
use crate::targets::CachedTarget;

/// Records when the open revision has opened. Only a rollout with `maxOffline` stores that.
pub(super) fn note_opening(state: &mut RolloutStatus, stages: &Stages, now: Timestamp) {
    if state.phase == RolloutPhase::Staged && stages.max_offline.is_some() {
        state.open_time.get_or_insert(Time(now));
    } else {
        (state.open_time, state.first_open_time) = (None, None);
    }
}

/// Returns what to append to a message. It is empty if no Target is `offline`.
pub(super) fn remark(offline: &BTreeSet<ObjectName>) -> String {
    match listed(offline) {
        names if names.is_empty() => names,
        names => format!(". These Targets are offline, and get the revision later: {names}"),
    }
}

/// The last revision that a Target was given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Given {
    /// The stable revision, or none.
    Stable,
    /// A revision from before the stable one. The Target has missed a window, or a revert has brought that revision back.
    Earlier,
    /// A later revision, which never became stable.
    Unproven,
}

/// The times in the status of an open rollout, in seconds since 1970.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Opening {
    stable: String,
    time: i64,
    first_time: Option<i64>,
}

impl Opening {
    /// Returns `None` unless `state` is an open rollout with `maxOffline`.
    pub fn of(state: &RolloutStatus) -> Option<Self> {
        let second = |time: &Option<Time>| time.as_ref().map(|it| it.0.as_second());
        let (time, first_time) = (second(&state.open_time)?, second(&state.first_open_time));
        Some(Self { stable: state.stable.clone(), time, first_time })
    }

    /// Returns when a Target must have been silent, so that no unfinished revision can be the cause.
    fn silent_by(&self, given: Given) -> Option<i64> {
        match given {
            Given::Stable => Some(self.time),
            Given::Earlier => self.first_time,
            Given::Unproven => None,
        }
    }

    fn given(&self, cache: &Cache, release: &CachedRelease, target: &ObjectName) -> Given {
        let name = &release.meta.name;
        let Some(has) = installed(cache, name, target).and_then(|it| it.revision.as_deref()) else {
            return Given::Stable;
        };
        let id = revision::id_in(&has.name);
        // The status only remembers the last few stable revisions.
        let is_older = || {
            let stable = revision::find(cache, &revision::name(name, &self.stable));
            revision::find(cache, has).zip(stable).is_some_and(|(has, stable)| has.created < stable.created)
        };
        if id == self.stable {
            Given::Stable
        } else if release.rollout_state().is_some_and(|state| was_stable(state, id)) || is_older() {
            Given::Earlier
        } else {
            Given::Unproven
        }
    }

    /// Returns whether `target` is offline. A new report ends that, and the Target then waits for a batch like any other.
    pub fn is_offline(&self, cache: &Cache, release: &CachedRelease, target: &CachedTarget) -> bool {
        let Some(report) = cache.reports.get(&target.meta.name) else { return false };
        let was_silent = |second: i64| {
            Timestamp::from_second(second).is_ok_and(|time| match standing(report, target, time) {
                Err(Silence::Since(_)) => true,
                Err(Silence::NeverReported) => target.created <= second,
                _ => false,
            })
        };
        was_silent(self.time)
            && self.silent_by(self.given(cache, release, &target.meta.name)).is_some_and(was_silent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_silence_from_before_the_unfinished_revisions_of_a_target_counts() {
        for (given, first_time, expected) in [
            (Given::Stable, Some(10), Some(20)),
            (Given::Stable, None, Some(20)),
            (Given::Earlier, Some(10), Some(10)),
            (Given::Earlier, None, None),
            (Given::Unproven, Some(10), None),
        ] {
            let opening = Opening { stable: "old".into(), time: 20, first_time };
            assert_eq!(opening.silent_by(given), expected, "{given:?} {first_time:?}");
        }
    }
}
