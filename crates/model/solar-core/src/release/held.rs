//! The condition `Deliverable`: whether Targets hold a Release, according to their statuses.

use std::cell::LazyCell;

use solar_api::conditions::{accepted, target_resolved};

use crate::delivery::hold_reason::HoldReason;
use crate::delivery::reasons::DeliverableReason;
use crate::naming::object::ObjectName;
use crate::release_binding::CachedReleaseBinding;
use crate::reporting::condition::{self, Wanted};
use crate::store::cache::Cache;
use crate::store::table::{CachedObject as _, IndexKey};
use crate::targets::message_of;

/// Returns whether a Target that refuses a Release for this `reason` keeps it from being ready. A selector or a grant may be
/// meant to leave out some Targets. Two Releases with one name and priority share the fleet by accident.
fn is_mistake(reason: Option<&str>, is_accepted_anywhere: bool) -> bool {
    reason == Some(accepted::UNIQUE_NAME_TAKEN) || !is_accepted_anywhere
}

/// Returns the reason of `Accepted` in the bindings of `release` to `target`.
fn refusal(cache: &Cache, release: &ObjectName, target: &ObjectName) -> Option<String> {
    let bindings =
        cache.release_bindings.by(&IndexKey::Target(target.clone())).filter(|it| it.release == *release);
    let reasons = bindings
        .filter_map(|it| Some(condition::find(&it.shared_conditions.get(), accepted::TYPE)?.reason.clone()));
    // A second binding loses the name to the first one, which then has the real reason.
    reasons.min_by_key(|reason| reason == accepted::UNIQUE_NAME_TAKEN)
}

/// Returns the condition with the hold behind it, or `None` if nothing keeps `release` from its Targets.
///
/// The message names one Target and no number, because each change would cost a write.
pub(super) fn condition(cache: &Cache, release: &ObjectName) -> Option<(Wanted, Option<HoldReason>)> {
    let bindings = || cache.release_bindings.by(&IndexKey::Release(release.clone()));
    let is_accepted_anywhere = LazyCell::new(|| bindings().any(|binding| !binding.is_refused()));
    let of_targets = HoldReason::ALL.into_iter().find_map(|hold| {
        let reason = hold.on_release()?;
        let mut targets = cache.targets.by(&IndexKey::holds(hold, release)).filter(|target| {
            hold != HoldReason::NotAccepted
                || is_mistake(refusal(cache, release, &target.meta.name).as_deref(), *is_accepted_anywhere)
        });
        let first = targets.next()?;
        let item = first.status.get().held.into_iter().find(|it| it.release == release.to_string())?;
        let others = if targets.next().is_some() { " and others" } else { "" };
        let message = format!("On Target {}{others}: {}", first.meta.name, message_of(&item));
        Some((reason.condition(message), Some(hold)))
    });
    of_targets.or_else(|| {
        let first = bindings().next().filter(|_| bindings().all(|binding| lacks_grant(binding)))?;
        let why = condition::find(&first.conditions(), target_resolved::TYPE)?.message.clone();
        let message = format!("No Target accepts the Release. ReleaseBinding {}: {why}", first.meta.name);
        Some((DeliverableReason::NotAccepted.condition(message), None))
    })
}

/// Returns whether the stored status of `binding` says that it lacks a ReferenceGrant.
pub(crate) fn lacks_grant(binding: &CachedReleaseBinding) -> bool {
    binding.meta.name.namespace != binding.target.namespace
        && condition::find(&binding.shared_conditions.get(), target_resolved::TYPE)
            .is_some_and(|it| it.reason == target_resolved::NOT_GRANTED)
}

/// Returns whether a change of `binding` may change the condition of its Release.
pub(crate) fn follows(cache: &Cache, binding: &CachedReleaseBinding) -> bool {
    let release = &binding.release;
    let mut bindings = cache.release_bindings.by(&IndexKey::Release(release.clone()));
    cache.targets.count(&IndexKey::holds(HoldReason::NotAccepted, release)) > 0
        || lacks_grant(binding)
        || bindings.find(|other| other.meta.name != binding.meta.name).is_some_and(|other| lacks_grant(other))
}

#[cfg(test)]
mod tests {
    use solar_api::conditions::deliverable::{HELD, NOT_ACCEPTED, REMOVAL_UNCONFIRMED, WAITING};

    use super::*;

    #[test]
    fn every_hold_has_a_reason_unless_the_workload_is_leaving() {
        for (hold, expected) in [
            (HoldReason::Faulty, Some(HELD)),
            (HoldReason::Stopped, Some(HELD)),
            (HoldReason::TooManyUninstalls, Some(REMOVAL_UNCONFIRMED)),
            (HoldReason::UnbindingNotSeen, Some(REMOVAL_UNCONFIRMED)),
            (HoldReason::RemovalDelay, Some(WAITING)),
            (HoldReason::NotAccepted, Some(NOT_ACCEPTED)),
            (HoldReason::Leaving, None),
        ] {
            assert_eq!(hold.on_release().map(DeliverableReason::as_str), expected, "{hold:?}");
        }
    }

    #[test]
    fn a_refusal_is_a_mistake_if_the_name_is_taken_or_no_target_accepts_the_release() {
        for (reason, is_accepted_anywhere, expected) in [
            (Some(accepted::UNIQUE_NAME_TAKEN), true, true),
            (Some(accepted::ANTI_AFFINITY), false, true),
            (Some(accepted::ANTI_AFFINITY), true, false),
            (Some(accepted::OUTSIDE_LIMITS), true, false),
            (None, true, false),
        ] {
            assert_eq!(
                is_mistake(reason, is_accepted_anywhere),
                expected,
                "{reason:?} {is_accepted_anywhere}"
            );
        }
    }
}
