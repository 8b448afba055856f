//! The actors that a change of a Target affects.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::delivery::hold_reason::HoldReason;
use crate::profile::triggers::waiting_profile;
use crate::profile::{self, CachedProfile, PROFILE_BINDINGS};
use crate::registry::REGISTRY;
use crate::registry_binding::REGISTRY_BINDING;
use crate::registry_binding::triggers::selectors_of_target;
use crate::relations::protection::Protected;
use crate::release::RELEASE;
use crate::release_binding::RELEASE_BINDING;
use crate::render_artifact::RENDER_ARTIFACT;
use crate::render_task::RENDER_TASK;
use crate::rollout::{wake_rollouts_of, wake_staged};
use crate::store::actor::ActorKind;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, Triggers, add, existence_changed, has_changed, protect};
use crate::target_report::TARGET_REPORT;
use crate::targets::{CachedTarget, TARGET};

impl Triggers for CachedTarget {
    const STATUS_OWNER: Option<ActorKind> = Some(TARGET);

    fn has_same_status(&self, other: &Self) -> bool {
        self.status == other.status
    }

    fn stands_out(&self, _: &Cache) -> bool {
        self.meta.generation > 1
    }

    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected) {
        let Some(name) = old.or(new).map(|target| target.meta.name.clone()) else { return };
        let metas = (old.map(|t| &t.meta), new.map(|t| &t.meta));
        let annotated = |target: &Self| {
            (target.suspended, target.reconcile_request.clone(), target.render_request.clone())
        };
        if has_changed(metas.0, metas.1)
            || old.map(|t| &t.labels) != new.map(|t| &t.labels)
            || old.map(|t| &t.stated_identities) != new.map(|t| &t.stated_identities)
            || old.map(|t| t.confirmed_version) != new.map(|t| t.confirmed_version)
            || old.map(|t| t.has_wrong_confirmation) != new.map(|t| t.has_wrong_confirmation)
            || old.map(|t| &t.confirmations) != new.map(|t| &t.confirmations)
            || old.map(|t| &t.suspend_reason) != new.map(|t| &t.suspend_reason)
            || old.map(|t| (&t.renewal, &t.login, t.revoked_at))
                != new.map(|t| (&t.renewal, &t.login, t.revoked_at))
            || old.map(annotated) != new.map(annotated)
        {
            add(to, TARGET, &name);
        }
        if old.zip(new).is_some_and(|(old, new)| old.renewal != new.renewal) {
            // The tasks of a replaced Target wait for this.
            for task in cache.render_tasks.by(&IndexKey::Owner(name.clone())) {
                add(to, RENDER_TASK, &task.meta.name);
            }
        }
        wake_for_holds(cache, old, new, to);
        if old.map(|it| (&it.leaving, it.meta.terminating))
            != new.map(|it| (&it.leaving, it.meta.terminating))
        {
            let leaving = old.iter().chain(&new).flat_map(|it| &it.leaving);
            leaving.filter(|it| cache.releases.get(it).is_some()).for_each(|it| add(to, RELEASE, it));
        }
        wake_for_silence(cache, old, new, to);
        wake_rollouts_of(cache, &name, to);
        if old.is_some_and(|it| it.suspended) != new.is_some_and(|it| it.suspended)
            || old.zip(new).is_some_and(|(old, new)| old.labels != new.labels)
        {
            wake_staged(cache, &name, to);
        }
        if cache.reports.get(&name).is_some() {
            add(to, TARGET_REPORT, &name);
        }
        protect(to, Protected::Registry, old, new, |target| Some(target.registry.clone()));
        // The first Target of a Registry, and the end of the last one, change what is checked.
        for registry in old.iter().chain(&new).map(|target| &target.registry) {
            let is_same = old.map(|target| &target.registry) == new.map(|target| &target.registry);
            if !is_same && cache.targets.count(&IndexKey::Registry(registry.clone())) <= 1 {
                add(to, REGISTRY, registry);
                crate::discovery::wake_copiers(cache, registry, to);
            }
        }
        if existence_changed(metas.0, metas.1) {
            for binding in cache.render_bindings.by(&IndexKey::Owner(name.clone())) {
                add(to, RENDER_ARTIFACT, &binding.artifact);
            }
            for task in cache.render_tasks.by(&IndexKey::Owner(name.clone())) {
                if task.controller.is_none() {
                    add(to, RENDER_TASK, &task.meta.name);
                }
            }
            let key = IndexKey::Target(name.clone());
            for binding in cache.release_bindings.by(&key) {
                add(to, RELEASE_BINDING, &binding.meta.name);
                // A Target that is being deleted sends no deliveries, and no longer counts.
                if cache.counts_targets() {
                    add(to, RELEASE, &binding.release);
                }
                if binding.profile().is_some() {
                    add(to, PROFILE_BINDINGS, &name);
                }
            }
            for binding in cache.registry_bindings.by(&key) {
                add(to, REGISTRY_BINDING, &binding.meta.name);
            }
        }
        if existence_changed(metas.0, metas.1) || old.map(|t| &t.labels) != new.map(|t| &t.labels) {
            selectors_of_target(cache, old, new, to);
            let is_news = |profile: &&Arc<CachedProfile>| {
                profile::selects(profile, old) != profile::selects(profile, new)
            };
            for profile in profile::over(cache, &name.namespace).filter(is_news) {
                add(to, PROFILE_BINDINGS, &name);
                waiting_profile(profile, to);
            }
        }
    }
}

/// Adds a Target without a report and its Releases, if it begins or ceases to expect one. They all go by the stored status.
fn wake_for_silence(
    cache: &Cache,
    old: Option<&CachedTarget>,
    new: Option<&CachedTarget>,
    to: &mut Affected,
) {
    let Some(new) = new.filter(|new| new.had_reported != old.is_some_and(|old| old.had_reported)) else {
        return;
    };
    let name = &new.meta.name;
    if cache.reports.get(name).is_none_or(|report| report.observation.is_none()) {
        add(to, TARGET, name);
        for binding in cache.release_bindings.by(&IndexKey::Target(name.clone())) {
            add(to, RELEASE, &binding.release);
        }
    }
}

/// Adds the Releases whose items in `status.held` have changed. Also adds the Target if it waits for the cache to show that
/// a workload is leaving.
fn wake_for_holds(cache: &Cache, old: Option<&CachedTarget>, new: Option<&CachedTarget>, to: &mut Affected) {
    let [before, after] = [old, new].map(|target| {
        let target = target.filter(|it| !it.holds.is_empty() && !it.meta.terminating);
        let held = target.map(|it| it.status.get().held).unwrap_or_default();
        held.into_iter().map(|it| (HoldReason::of(&it), it.release, it.message)).collect::<BTreeSet<_>>()
    });
    for changed @ (reason, release, _) in before.symmetric_difference(&after) {
        let release = crate::rollout::target_name(release, "");
        if cache.releases.get(&release).is_some() {
            add(to, RELEASE, &release);
        }
        if let Some(new) = new.filter(|_| *reason == HoldReason::Leaving && after.contains(changed)) {
            add(to, TARGET, &new.meta.name);
        }
    }
}
