//! `status.delivery`: the result on each Target of a Release. A pipeline needs nothing else, so a team need not read the Targets.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use solar_api::conditions::{installed, summary};
use solar_api::{DeliveryStatus, Gate, RolloutPhase, RolloutStatus};

use super::Roster;
use super::membership::bindings;
use crate::delivery::result::{DeliveryResult, DeliveryResults, LEAVING, NEVER_REPORTED, UNDER_WAY};
use crate::delivery::{Delivery, State};
use crate::naming::hash::PayloadHash;
use crate::naming::object::ObjectName;
use crate::profile;
use crate::release::CachedRelease;
use crate::reporting::condition;
use crate::rollout::{self, Stages};
use crate::store::cache::Cache;
use crate::store::table::{CachedObject as _, IndexKey};
use crate::target_report::address;
use crate::targets::{self, CachedTarget};

/// The most Targets that a group names.
const MAX_NAMED: usize = 20;

type Found = (DeliveryResult, String);

fn bound<'a>(cache: &'a Cache, release: &ObjectName) -> BTreeSet<&'a ObjectName> {
    cache.release_bindings.by(&IndexKey::Release(release.clone())).map(|it| &it.target).collect()
}

fn hash_of(cache: &Cache, release: &CachedRelease, targets: &BTreeSet<&ObjectName>) -> String {
    let names: Vec<&str> = targets.iter().flat_map(|it| [&*it.namespace, &*it.name]).collect();
    let profiles = cache.profiles.by(&IndexKey::Release(release.meta.name.clone()));
    // The generation of the Release covers its own Profile.
    let profiles: Vec<_> =
        profiles.filter(|it| !it.is_generated()).map(|it| (&it.meta.uid, it.meta.generation)).collect();
    format!("{:.16}", PayloadHash::of(&(names.join(" "), profiles, release.rank)).to_hex())
}

/// Returns `status.delivery.inputs` for `release` as it is in `cache`.
pub fn delivery_inputs(cache: &Cache, release: &CachedRelease) -> String {
    hash_of(cache, release, &bound(cache, &release.meta.name))
}

/// Returns the Targets that the Profiles of `release` have yet to bind or to unbind.
fn rebinding<'a>(
    cache: &'a Cache,
    release: &ObjectName,
    bound: &BTreeSet<&ObjectName>,
) -> Vec<&'a ObjectName> {
    let mut found = Vec::new();
    for profile in cache.profiles.by(&IndexKey::Release(release.clone())) {
        let is_stuck = condition::find(&profile.conditions(), summary::READY).is_some_and(|it| {
            it.status == "False" && it.observed_generation == Some(profile.meta.generation)
        });
        if is_stuck || profile.meta.terminating {
            continue;
        }
        let owned = cache.release_bindings.by(&IndexKey::Profile(profile.meta.name.clone()));
        let owned: BTreeSet<_> = owned.map(|it| &it.target).collect();
        for namespace in profile::scope(cache, &release.namespace) {
            for target in cache.targets.by(&IndexKey::Namespace(namespace)).filter(|it| !it.meta.terminating)
            {
                let name = &target.meta.name;
                let is_due = if profile::selects(profile, Some(target)) {
                    !bound.contains(name)
                } else {
                    owned.contains(name)
                };
                found.extend(is_due.then_some(name));
            }
        }
    }
    found
}

/// Returns since when the cluster of `target` has been silent, unless the Target is also suspended.
fn silent_since(target: &CachedTarget, delivery: Option<&Delivery>) -> Option<Timestamp> {
    match delivery {
        _ if target.suspended => None,
        Some(delivery) => delivery.since.filter(|_| delivery.contact.has_stopped()),
        None => {
            let conditions = target.conditions();
            let silence =
                condition::find(&conditions, installed::TYPE).filter(|it| it.reason == installed::SILENT);
            Some(silence?.last_transition_time.0)
        }
    }
}

/// The facts about a Target that has not installed a revision, although its rollout is complete.
#[derive(Clone, Copy, Debug)]
enum Straggler {
    Skipped,
    /// It has passed `gate: Rendered`.
    Rendered,
    /// It is silent or suspended. With its position among such Targets of its stage, and `maxSilent`.
    Absent(usize, usize),
    /// It fails. With the failed Targets of its stage, and `maxFailed`.
    Failing(usize, usize),
    Other,
}

impl Straggler {
    /// Returns why a pipeline need not wait for it.
    fn excuse(self) -> Option<&'static str> {
        match self {
            Self::Skipped => Some("It is skipped"),
            Self::Rendered => Some("Its stage has gate: Rendered"),
            Self::Absent(position, budget) if position < budget => Some("It is within maxSilent"),
            Self::Failing(failed, budget) if failed <= budget => Some("It is within maxFailed"),
            Self::Absent(..) | Self::Failing(..) | Self::Other => None,
        }
    }
}

/// Returns the result of `delivery`. A Release in another namespace gets no cause that may name the workloads of others.
fn of_delivery(cache: &Cache, target: &CachedTarget, delivery: &Delivery, wanted: &str) -> Found {
    let (name, (result, why)) = (&target.meta.name, DeliveryResult::of(delivery, wanted));
    let is_guest = delivery.release.namespace != name.namespace;
    let is_about_target = match delivery.state {
        State::Obstructed(_) => !delivery.seen.is_tried,
        State::Stopped(_) => target.hold_of(&delivery.release).is_none(),
        _ => false,
    };
    let why = match result {
        DeliveryResult::Blocked if is_guest && is_about_target => {
            "The Target cannot deliver its bootstrap chart".to_owned()
        }
        DeliveryResult::Waiting | DeliveryResult::Blocked if target.suspended => {
            format!("{why}. To resume the Target, run `solar-controller resume {name}`")
        }
        DeliveryResult::Waiting if !is_guest && delivery.state == State::Installing => {
            address::stranded(cache, target).unwrap_or(why)
        }
        _ => why,
    };
    (result, why)
}

impl Roster {
    /// Returns `status.delivery`.
    ///
    /// Without stages and reports, a Release hears nothing from its Targets, and this returns `None`.
    pub(crate) fn results(
        &self,
        cache: &Cache,
        release: &CachedRelease,
        state: Option<&RolloutStatus>,
    ) -> Option<DeliveryStatus> {
        let wanted =
            self.basis.content.as_deref().filter(|_| self.basis.has_rollout || self.reports.0 > 0)?;
        let (name, bound) = (&release.meta.name, bound(cache, &release.meta.name));
        let mut found: BTreeMap<_, _> =
            bound.iter().map(|it| (*it, self.result(cache, release, it, wanted))).collect();
        let stages = release.rollout.as_ref().and_then(|it| it.stages.as_ref().ok());
        if let Some((stages, state)) = stages.zip(state.filter(|it| it.phase == RolloutPhase::Complete)) {
            self.excuse(cache, stages, state, &mut found);
        }
        // A Target only lists the workload as leaving once it has seen that the binding is gone.
        let departed = self.departed.iter().filter(|it| rollout::installed(cache, name, it).is_some());
        let leaving = cache.targets.by(&IndexKey::Release(name.clone())).map(|it| &it.meta.name);
        for target in departed.chain(leaving) {
            found.entry(target).or_insert_with(|| (DeliveryResult::Waiting, LEAVING.to_owned()));
        }
        for target in rebinding(cache, name, &bound) {
            found.insert(target, (DeliveryResult::Waiting, UNDER_WAY.to_owned()));
        }
        let mut results = DeliveryResults::default();
        for (target, (result, why)) in found {
            let delivery = || self.entries.get(target).and_then(|it| it.delivery.as_ref());
            let waiting = cache.targets.get(target).filter(|_| result == DeliveryResult::Waiting);
            match waiting.and_then(|it| silent_since(it, delivery())) {
                Some(since) => results.add_offline(target, why, since),
                None => results.add(target, (result, why)),
            }
        }
        Some(DeliveryStatus {
            revision: wanted.to_owned(),
            inputs: hash_of(cache, release, &bound),
            installed: results.installed,
            groups: results.groups(MAX_NAMED),
        })
    }

    /// Returns the result on a Target with a binding.
    fn result(&self, cache: &Cache, release: &CachedRelease, name: &ObjectName, wanted: &str) -> Found {
        let entry = self.entries.get(name);
        match cache.targets.get(name).zip(entry.and_then(|it| it.delivery.as_ref())) {
            Some((target, _)) if target.meta.terminating => {
                (DeliveryResult::NotAccepted, "The Target is being deleted".to_owned())
            }
            Some((_, delivery)) if delivery.rank != release.rank => {
                (DeliveryResult::Waiting, UNDER_WAY.to_owned())
            }
            Some((target, delivery)) => of_delivery(cache, target, delivery, wanted),
            None if entry.is_some_and(|it| it.count.is_some() && !it.has_report)
                && !self.basis.has_rollout =>
            {
                (DeliveryResult::NotConfirmed, NEVER_REPORTED.to_owned())
            }
            None => {
                let is_member = entry.is_some_and(|it| it.count.is_some());
                match bindings(cache, &release.meta.name, name)
                    .find_map(targets::refusal)
                    .filter(|_| !is_member)
                {
                    Some(why) => (DeliveryResult::NotAccepted, why),
                    None => (DeliveryResult::Waiting, UNDER_WAY.to_owned()),
                }
            }
        }
    }

    /// Excuses the Targets that the complete rollout in `state` need not wait for.
    fn excuse(
        &self,
        cache: &Cache,
        stages: &Stages,
        state: &RolloutStatus,
        found: &mut BTreeMap<&ObjectName, Found>,
    ) {
        let stage_of = |name: &ObjectName| Some(stages.of(&cache.targets.get(name)?.labels));
        let (skipped, mut failed) = (stages.skipped(state), vec![0; stages.list.len()]);
        let failing =
            found.iter().filter(|(name, it)| it.0 >= DeliveryResult::Blocked && !skipped.contains(*name));
        for at in failing.filter_map(|(name, _)| stage_of(name)) {
            failed[at] += 1;
        }
        let delivery_of = |name: &ObjectName| self.entries.get(name)?.delivery.as_ref();
        let mut open: Vec<_> = found.iter_mut().filter(|(_, it)| it.0 >= DeliveryResult::Waiting).collect();
        // `maxSilent` covers the latest absences first. A pipeline accepts a silence that is older than its commit anyway.
        open.sort_by_cached_key(|(name, _)| {
            let since = cache.targets.get(name).and_then(|it| silent_since(it, delivery_of(name)));
            Reverse(since.unwrap_or(Timestamp::MAX))
        });
        let mut absent = vec![0; stages.list.len()];
        for (name, (result, why)) in open {
            let Some((at, delivery)) = stage_of(name).zip(delivery_of(name)) else { continue };
            let (stage, total) = (&stages.list[at], self.stages.get(at).map_or(0, |it| it.all.len()));
            let straggler = if skipped.contains(*name) {
                Straggler::Skipped
            } else if *result >= DeliveryResult::Blocked {
                Straggler::Failing(failed[at], stage.max_failed.of(total))
            } else if stage.gate == Gate::Rendered
                && !delivery.is_edited()
                && delivery.before(Gate::Rendered, &state.revision).is_none()
            {
                Straggler::Rendered
            } else if delivery.contact.has_stopped() || delivery.state == State::Suspended {
                absent[at] += 1;
                Straggler::Absent(absent[at] - 1, stage.max_silent.of(total))
            } else {
                Straggler::Other
            };
            if let Some(excuse) = straggler.excuse() {
                // The steps of a cluster behind `gate: Rendered` would cost writes.
                *why = if matches!(straggler, Straggler::Rendered) {
                    excuse.to_owned()
                } else {
                    format!("{excuse}. {why}")
                };
                *result = DeliveryResult::Excused;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Straggler::{Absent, Failing, Other, Rendered, Skipped};

    #[test]
    fn a_complete_rollout_excuses_failures_and_absences_only_within_their_budgets() {
        for (straggler, expected) in [
            (Skipped, true),
            (Rendered, true),
            (Absent(0, 1), true),
            (Absent(1, 1), false),
            (Absent(0, 0), false),
            (Failing(1, 1), true),
            (Failing(2, 1), false),
            (Failing(1, 0), false),
            (Other, false),
        ] {
            assert_eq!(straggler.excuse().is_some(), expected, "{straggler:?}");
        }
    }
}
