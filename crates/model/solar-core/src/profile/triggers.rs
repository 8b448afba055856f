//! The actors that a change of a Profile affects.

use solar_api::names::PROFILE_FINALIZER;

use super::decide::has_counted;
use crate::delivery::hold_reason::HoldReason;
use crate::profile::{self, CachedProfile, PROFILE, PROFILE_BINDINGS};
use crate::relations::protection::Protected;
use crate::store::actor::ActorKind;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, Triggers, add, finalizer_changed, has_changed, protect};
use crate::targets::TARGET;

impl Triggers for CachedProfile {
    const STATUS_OWNER: Option<ActorKind> = Some(PROFILE);

    fn has_same_status(&self, other: &Self) -> bool {
        self.status == other.status
    }

    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected) {
        protect(to, Protected::Release, old, new, |profile| Some(profile.release.clone()));
        let Some(profile) = new.or(old) else { return };
        if profile.is_generated() {
            let seen = |it: &Self| (it.meta.generation, it.status.get().conditions, has_counted(it));
            if old.map(seen) != new.map(seen) {
                add(to, crate::release::RELEASE, &profile.release);
            }
        } else if cache.counts_targets() && has_changed(old.map(|it| &it.meta), new.map(|it| &it.meta)) {
            // They note the Profile in `status.delivery`.
            old.iter().chain(&new).for_each(|it| add(to, crate::release::RELEASE, &it.release));
        }
        // A Profile without its Release may have kept workloads on the Targets that it selects.
        let waiting = cache.targets.by(&IndexKey::AwaitsConfirmation);
        for target in
            waiting.filter(|target| target.holds.iter().any(|(_, it)| *it == HoldReason::MaybeBound))
        {
            if old.is_some_and(|old| profile::selects(old, Some(target))) {
                add(to, TARGET, &target.meta.name);
            }
        }
        let metas = (old.map(|p| &p.meta), new.map(|p| &p.meta));
        let is_edited =
            has_changed(metas.0, metas.1) || finalizer_changed(metas.0, metas.1, PROFILE_FINALIZER);
        if is_edited {
            add(to, PROFILE, &profile.meta.name);
        }
        if is_edited || old.map(profile::unbinds) != new.map(profile::unbinds) {
            targets_of_profile(cache, profile, to);
        } else if old.map(has_counted) != new.map(has_counted) {
            bound_targets(cache, profile, to);
        }
    }
}

/// Adds `profile` if a single Target can change its condition.
pub(crate) fn waiting_profile(profile: &CachedProfile, to: &mut Affected) {
    if profile::follows_targets(profile) {
        add(to, PROFILE, &profile.meta.name);
    }
}

/// Adds the bindings of every Target that `profile` has bound or may select.
pub(crate) fn targets_of_profile(cache: &Cache, profile: &CachedProfile, to: &mut Affected) {
    for namespace in profile::scope(cache, &profile.meta.name.namespace) {
        for target in cache.targets.by(&IndexKey::Namespace(namespace)) {
            add(to, PROFILE_BINDINGS, &target.meta.name);
        }
    }
    bound_targets(cache, profile, to);
}

/// Adds the bindings of every Target that `profile` has bound.
fn bound_targets(cache: &Cache, profile: &CachedProfile, to: &mut Affected) {
    for binding in cache.release_bindings.by(&IndexKey::Profile(profile.meta.name.clone())) {
        add(to, PROFILE_BINDINGS, &binding.target);
    }
}
