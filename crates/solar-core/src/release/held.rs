//! The condition `Deliverable`: whether Targets hold a Release, according to their statuses.

use solar_api::conditions::deliverable::{HELD, NOT_ACCEPTED, REMOVAL_UNCONFIRMED, TYPE, WAITING};
use solar_api::conditions::target_resolved;

use crate::cache::Cache;
use crate::condition::{self, Wanted};
use crate::object::ObjectName;
use crate::release_binding::CachedReleaseBinding;
use crate::table::{CachedObject as _, IndexKey};
use crate::target::{HoldReason, message_of};

/// Returns the reason of the condition for a Release that a Target holds, if that keeps it from being ready.
fn reason_for(hold: HoldReason, is_accepted_anywhere: impl FnOnce() -> bool) -> Option<&'static str> {
    match hold {
        HoldReason::Faulty | HoldReason::Blocked => Some(HELD),
        HoldReason::TooManyUninstalls | HoldReason::UnbindingNotSeen | HoldReason::MaybeBound => {
            Some(REMOVAL_UNCONFIRMED)
        }
        HoldReason::AwaitingCheck | HoldReason::CheckFailed => Some(hold.as_str()),
        HoldReason::Waiting | HoldReason::RemovalDelay => Some(WAITING),
        HoldReason::NotAccepted => (!is_accepted_anywhere()).then_some(NOT_ACCEPTED),
        HoldReason::Leaving => None,
    }
}

/// Returns the condition, or `None` if nothing keeps `release` from its Targets.
///
/// The message names one Target and no number, because each change would cost a write.
pub(super) fn condition(cache: &Cache, release: &ObjectName) -> Option<Wanted> {
    let bindings = || cache.release_bindings.by(&IndexKey::Release(release.clone()));
    let is_accepted_anywhere = || bindings().any(|binding| !binding.is_refused());
    let of_targets = HoldReason::ALL.into_iter().find_map(|hold| {
        let mut targets = cache.targets.by(&IndexKey::holds(hold, release));
        let first = targets.next()?;
        let reason = reason_for(hold, is_accepted_anywhere)?;
        let item = first.status.get().held.into_iter().find(|it| it.release == release.to_string())?;
        let others = if targets.next().is_some() { " and others" } else { "" };
        Some(Wanted::no(
            TYPE,
            reason,
            format!("On Target {}{others}: {}", first.meta.name, message_of(&item)),
        ))
    });
    of_targets.or_else(|| {
        let first = bindings().next().filter(|_| bindings().all(|binding| lacks_grant(binding)))?;
        let why = condition::find(&first.conditions(), target_resolved::TYPE)?.message.clone();
        Some(Wanted::no(
            TYPE,
            NOT_ACCEPTED,
            format!("No Target accepts the Release. ReleaseBinding {}: {why}", first.meta.name),
        ))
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
    use super::*;

    #[test]
    fn a_release_stays_ready_only_if_it_gives_way_or_another_target_accepts_it() {
        for (hold, is_accepted_anywhere, expected) in [
            (HoldReason::Faulty, true, Some(HELD)),
            (HoldReason::Blocked, true, Some(HELD)),
            (HoldReason::TooManyUninstalls, true, Some(REMOVAL_UNCONFIRMED)),
            (HoldReason::UnbindingNotSeen, false, Some(REMOVAL_UNCONFIRMED)),
            (HoldReason::RemovalDelay, true, Some(WAITING)),
            (HoldReason::NotAccepted, false, Some(NOT_ACCEPTED)),
            (HoldReason::NotAccepted, true, None),
            (HoldReason::Leaving, false, None),
        ] {
            assert_eq!(reason_for(hold, || is_accepted_anywhere), expected, "{hold:?}");
        }
    }
}
