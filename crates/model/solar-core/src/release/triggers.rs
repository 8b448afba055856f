//! The actors that a change of a Release affects.

use solar_api::names::RELEASE_REF_FINALIZER;

use crate::component::package;
use crate::delivery::hold_reason::HoldReason;
use crate::discovery::COMPONENT_DISCOVERY;
use crate::naming::object::ObjectName;
use crate::profile::PROFILE;
use crate::profile::triggers::targets_of_profile;
use crate::relations::protection::{Protected, RELEASE_PROTECTION};
use crate::release::{CachedRelease, RELEASE};
use crate::release_binding::RELEASE_BINDING;
use crate::rollout::{open_revision, wake_passed};
use crate::store::actor::ActorKind;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{
    Affected, Triggers, add, existence_changed, finalizer_changed, has_changed, protect,
};
use crate::targets::TARGET;

impl Triggers for CachedRelease {
    const STATUS_OWNER: Option<ActorKind> = Some(RELEASE);

    fn has_same_status(&self, other: &Self) -> bool {
        self.status == other.status
    }

    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected) {
        let Some(name) = old.or(new).map(|release| release.meta.name.clone()) else { return };
        let metas = (old.map(|r| &r.meta), new.map(|r| &r.meta));
        protect(to, Protected::ComponentVersion, old, new, |release| {
            Some(release.content.component_version.clone())
        });
        let protection_changed = has_changed(metas.0, metas.1)
            || new.map(|r| r.meta.finalizers.len()) != old.map(|r| r.meta.finalizers.len());
        if protection_changed {
            add(to, RELEASE_PROTECTION, &name);
        }
        if existence_changed(metas.0, metas.1) || finalizer_changed(metas.0, metas.1, RELEASE_REF_FINALIZER) {
            for profile in cache.profiles.by(&IndexKey::Release(name.clone())) {
                add(to, PROFILE, &profile.meta.name);
                targets_of_profile(cache, profile, to);
            }
        }
        if let Some(new) = new {
            wake_passed(cache, old.and_then(|old| old.rollout.as_deref()), new, to);
        }
        if let Some((old, new)) = old.zip(new) {
            // Targets forget their workloads once the allowed revision is stable. Nothing else wakes the Targets that already have it.
            let is_settled = |it: &Self| {
                it.rollout_state().is_some_and(|state| it.allowed_empty.as_deref() == Some(&*state.stable))
            };
            if old.allowed_empty != new.allowed_empty || is_settled(old) != is_settled(new) {
                targets_of_release(cache, &name, to);
            }
            wake_for_dependents(cache, old, new, to);
            if old.rollout_state().map_or(&[][..], |it| &it.attempts)
                != new.rollout_state().map_or(&[][..], |it| &it.attempts)
            {
                crate::rollout_check::wake(cache, &name, to);
            }
        }
        if let Some(new) =
            new.filter(|new| old.is_none_or(|old| old.withdrawn_versions() != new.withdrawn_versions()))
        {
            new.chart.iter().for_each(|chart| add(to, COMPONENT_DISCOVERY, &chart.component));
        }
        let annotations = |it: &Self| {
            let lookup = it.chart.as_ref().map(|chart| (chart.request.clone(), chart.accepted.clone()));
            (
                it.cursor_copy.clone(),
                it.commit.clone(),
                it.rollout.as_ref().map(|it| it.request.clone()),
                lookup,
            )
        };
        if old.map(annotations) != new.map(annotations) {
            add(to, RELEASE, &name);
        }
        if old.map(|it| &it.accepted_restore) != new.map(|it| &it.accepted_restore) {
            add(to, RELEASE, &name);
        }
        let acceptance = |it: Option<&Self>| {
            it.filter(|it| it.accepted_restore.is_some()).and_then(super::changes::counted_acceptance)
        };
        if acceptance(old) != acceptance(new) {
            targets_of_release(cache, &name, to);
        }
        let is_same = old.zip(new).is_some_and(|(old, new)| {
            old.labels == new.labels
                && old.content.component_version == new.content.component_version
                && old.rollout.is_some() == new.rollout.is_some()
        });
        if !has_changed(metas.0, metas.1) && is_same {
            return;
        }
        add(to, RELEASE, &name);
        old.iter().chain(&new).for_each(|it| package::wake(cache, &it.content.component_version, to));
        // Targets that no longer have a binding read the limit and the policy from the Release.
        for reason in HoldReason::ALL {
            cache.targets.by(&IndexKey::holds(reason, &name)).for_each(|it| add(to, TARGET, &it.meta.name));
        }
        let waits_for_cursor =
            old.zip(new).is_some_and(|(old, new)| new.rollout.is_some() && has_same_rank(old, new));
        for binding in cache.release_bindings.by(&IndexKey::Release(name)) {
            if !waits_for_cursor {
                add(to, TARGET, &binding.target);
            }
            add(to, RELEASE_BINDING, &binding.meta.name);
        }
    }
}

/// Adds the Targets on which dependents may have waited for the rollout of a Release, and need not any more.
fn wake_for_dependents(cache: &Cache, old: &CachedRelease, new: &CachedRelease, to: &mut Affected) {
    // An expedited revision no longer waits for its own dependencies.
    let is_expedited = |it: &CachedRelease| it.rollout_state().is_some_and(|state| state.expedited);
    if is_expedited(new) && !is_expedited(old) && !new.content.settings().depends_on.is_empty() {
        targets_of_release(cache, &new.meta.name, to);
    }
    let (before, after) = ((old.is_undecided, open_revision(old)), (new.is_undecided, open_revision(new)));
    if before == after || before == (false, None) {
        return;
    }
    let name = new.status.get().effective_unique_name;
    if name.is_some_and(|name| cache.releases.count(&IndexKey::DependsOn(name.into())) > 0) {
        targets_of_release(cache, &new.meta.name, to);
    }
}

/// Returns whether the fields are equal that no revision contains, and that Targets act on at once.
fn has_same_rank(old: &CachedRelease, new: &CachedRelease) -> bool {
    (&old.meta.uid, &old.labels, &old.unique_name, &old.anti_affinity, old.priority)
        == (&new.meta.uid, &new.labels, &new.unique_name, &new.anti_affinity, new.priority)
        && (&old.max_uninstalls, old.selector.is_some()) == (&new.max_uninstalls, new.selector.is_some())
}

pub(crate) fn targets_of_release(cache: &Cache, release: &ObjectName, to: &mut Affected) {
    for binding in cache.release_bindings.by(&IndexKey::Release(release.clone())) {
        add(to, TARGET, &binding.target);
    }
}
