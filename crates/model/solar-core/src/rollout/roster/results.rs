//! `status.delivery`: the result on each Target of a Release. A pipeline needs nothing else, so a team need not read the Targets.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use solar_api::{DeliveryStatus, Gate, RolloutPhase, RolloutStatus};

use super::Roster;
use super::membership::bindings;
use crate::delivery::result::{DeliveryResult, DeliveryResults, LEAVING, NEVER_REPORTED, UNDER_WAY};
use crate::delivery::{Contact, Delivery, State};
use crate::naming::hash::PayloadHash;
use crate::naming::object::ObjectName;
use crate::release::CachedRelease;
use crate::rollout::{self, Stages};
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::target_report::address;
use crate::targets::{self, CachedTarget};

/// The most Targets that a group names.
const MAX_NAMED: usize = 20;

type Found = (DeliveryResult, String);

fn bound<'a>(cache: &'a Cache, release: &ObjectName) -> BTreeSet<&'a ObjectName> {
    cache.release_bindings.by(&IndexKey::Release(release.clone())).map(|it| &it.target).collect()
}

fn hash_of(targets: &BTreeSet<&ObjectName>) -> String {
    let names: Vec<&str> = targets.iter().flat_map(|it| [&*it.namespace, &*it.name]).collect();
    format!("{:.16}", PayloadHash::of_bytes(names.join(" ").as_bytes()).to_hex())
}

/// Returns `status.delivery.bindings` for the present bindings of `release`.
pub fn hash_of_bindings(cache: &Cache, release: &ObjectName) -> String {
    hash_of(&bound(cache, release))
}

/// The facts about a Target that has not installed a revision, although its rollout is complete.
#[derive(Clone, Copy, Debug)]
enum Straggler {
    Skipped,
    /// It has passed `gate: Rendered`.
    Rendered,
    /// It is silent or suspended.
    Absent,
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
            Self::Absent => Some("The stages have gone on without it"),
            Self::Failing(failed, budget) if failed <= budget => Some("It is within maxFailed"),
            Self::Failing(..) | Self::Other => None,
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
    /// Returns `status.delivery`. `began` is the time of the last change of `release`.
    ///
    /// Without stages and reports, a Release hears nothing from its Targets, and this returns `None`.
    pub(crate) fn results(
        &self,
        cache: &Cache,
        release: &CachedRelease,
        state: Option<&RolloutStatus>,
        began: Timestamp,
    ) -> Option<DeliveryStatus> {
        let wanted =
            self.basis.content.as_deref().filter(|_| self.basis.has_rollout || self.reports.0 > 0)?;
        let (name, bound) = (&release.meta.name, bound(cache, &release.meta.name));
        let mut found: BTreeMap<_, _> =
            bound.iter().map(|it| (*it, self.result(cache, name, it, wanted))).collect();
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
        let mut results = DeliveryResults::default();
        for (target, (result, why)) in found {
            let was_silent = || {
                cache
                    .targets
                    .get(target)
                    .is_some_and(|it| !it.suspended && Contact::of(cache, it, began).has_stopped())
            };
            let is_offline = result == DeliveryResult::Waiting && was_silent();
            results.add(target, (if is_offline { DeliveryResult::Offline } else { result }, why));
        }
        Some(DeliveryStatus {
            revision: wanted.to_owned(),
            bindings: hash_of(&bound),
            installed: results.installed,
            groups: results.groups(MAX_NAMED),
        })
    }

    /// Returns the result on a Target with a binding.
    fn result(&self, cache: &Cache, release: &ObjectName, name: &ObjectName, wanted: &str) -> Found {
        let entry = self.entries.get(name);
        match cache.targets.get(name).zip(entry.and_then(|it| it.delivery.as_ref())) {
            Some((target, _)) if target.meta.terminating => {
                (DeliveryResult::NotAccepted, "The Target is being deleted".to_owned())
            }
            Some((target, delivery)) => of_delivery(cache, target, delivery, wanted),
            None if entry.is_some_and(|it| it.count.is_some() && !it.has_report)
                && !self.basis.has_rollout =>
            {
                (DeliveryResult::NotConfirmed, NEVER_REPORTED.to_owned())
            }
            None => {
                let is_member = entry.is_some_and(|it| it.count.is_some());
                match bindings(cache, release, name).find_map(targets::refusal).filter(|_| !is_member) {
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
        for (name, (result, why)) in found.iter_mut().filter(|(_, it)| it.0 >= DeliveryResult::Waiting) {
            let delivery = self.entries.get(*name).and_then(|it| it.delivery.as_ref());
            let Some((at, delivery)) = stage_of(name).zip(delivery) else { continue };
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
                Straggler::Absent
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
    fn a_complete_rollout_excuses_failures_only_within_their_budget() {
        for (straggler, expected) in [
            (Skipped, true),
            (Rendered, true),
            (Absent, true),
            (Failing(1, 1), true),
            (Failing(2, 1), false),
            (Failing(1, 0), false),
            (Other, false),
        ] {
            assert_eq!(straggler.excuse().is_some(), expected, "{straggler:?}");
        }
    }
}
