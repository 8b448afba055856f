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
use crate::delivery::Contact;
use crate::naming::object::ObjectName;
use crate::release::CachedRelease;
use crate::store::cache::Cache;
use crate::target_report::Silence;
use crate::targets::CachedTarget;

/// Records when the open revision has opened, and the first one since the stable one. Only a rollout with `maxOffline` stores that.
///
/// The first time outlasts an undo and a revert, because a cluster that was cut off never fetches them.
pub(super) fn note_opening(state: &mut RolloutStatus, stages: &Stages, now: Timestamp) {
    if stages.max_offline.is_none() {
        (state.open_time, state.first_open_time) = (None, None);
    } else if state.phase == RolloutPhase::Staged {
        state.open_time.get_or_insert(Time(now));
        state.first_open_time.get_or_insert(Time(now));
    } else {
        state.open_time = None;
    }
}

/// Returns what to append to a message. It is empty if no Target is `offline`.
pub(super) fn remark(offline: &BTreeSet<ObjectName>) -> String {
    match listed(offline) {
        names if names.is_empty() => names,
        names => format!(". These Targets are offline, and get the revision later: {names}"),
    }
}

/// When the first revision since the stable one has opened. Later silence may come from an unfinished revision.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Opening {
    stable: String,
    /// In seconds since 1970, as the status stores it.
    second: i64,
}

impl Opening {
    /// Returns `None` unless `state` is an open rollout with `maxOffline`.
    pub fn of(state: &RolloutStatus) -> Option<Self> {
        let first = state.open_time.as_ref().and(state.first_open_time.as_ref())?;
        Some(Self { stable: state.stable.clone(), second: first.0.as_second() })
    }

    /// Returns whether the last revision that `target` was given is later than the stable one, and never became stable.
    fn has_unproven(&self, cache: &Cache, release: &CachedRelease, target: &ObjectName) -> bool {
        let name = &release.meta.name;
        let Some(has) = installed(cache, name, target).and_then(|it| it.revision.as_deref()) else {
            return false;
        };
        // The status only remembers the last few stable revisions.
        let is_older = || {
            let stable = revision::find(cache, &revision::name(name, &self.stable));
            revision::find(cache, has).zip(stable).is_some_and(|(has, stable)| has.created < stable.created)
        };
        let id = revision::id_in(&has.name);
        !(id == self.stable || release.rollout_state().is_some_and(|it| was_stable(it, id)) || is_older())
    }

    /// Returns whether `target` is offline. A new report ends that, and the Target then waits for a batch like any other.
    pub fn is_offline(&self, cache: &Cache, release: &CachedRelease, target: &CachedTarget) -> bool {
        let was_silent = |time| match Contact::of(cache, target, time) {
            Contact::Lost(Silence::Since(_)) => true,
            Contact::Lost(Silence::NeverReported | Silence::UsedToReport) => target.created <= self.second,
            _ => false,
        };
        Timestamp::from_second(self.second).is_ok_and(was_silent)
            && !self.has_unproven(cache, release, &target.meta.name)
    }
}
