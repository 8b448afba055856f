//! The actors that a change of a ReleaseBinding affects.

use crate::delivery::hold_reason::HoldReason;
use crate::profile::{self, PROFILE, PROFILE_BINDINGS};
use crate::relations::grant;
use crate::relations::protection::Protected;
use crate::release::RELEASE;
use crate::release_binding::{CachedReleaseBinding, RELEASE_BINDING};
use crate::store::actor::ActorKind;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, Triggers, add, has_changed, protect};
use crate::targets::TARGET;

/// A Release for so few Targets is no part of a large delivery. The first Targets of one pass for that, too.
const FEW_TARGETS: usize = 3;

impl Triggers for CachedReleaseBinding {
    const STATUS_OWNER: Option<ActorKind> = Some(RELEASE_BINDING);

    fn has_same_status(&self, other: &Self) -> bool {
        self.shared_conditions == other.shared_conditions
    }

    fn stands_out(&self, cache: &Cache) -> bool {
        cache.release_bindings.count(&IndexKey::Release(self.release.clone())) <= FEW_TARGETS
    }

    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected) {
        let metas = (old.map(|b| &b.meta), new.map(|b| &b.meta));
        let has_changed = has_changed(metas.0, metas.1);
        // The Target sends a lost verdict again. Another client may have removed it, or a write may have arrived late that
        // was decided while the Target was missing.
        if let (Some(old), Some(new)) = (old, new)
            && old.accepted != 0
            && new.accepted == 0
            && cache.targets.get(&new.target).is_some()
            && grant::allowed(
                cache,
                "ReleaseBinding",
                &new.meta.name.namespace,
                "Target",
                &new.target.namespace,
            )
        {
            add(to, TARGET, &new.target);
        }
        if has_changed {
            for binding in old.iter().chain(&new) {
                add(to, TARGET, &binding.target);
                add(to, RELEASE_BINDING, &binding.meta.name);
                if profile::may_adopt(cache, binding) {
                    add(to, PROFILE_BINDINGS, &binding.target);
                }
            }
        }
        // Targets may keep a workload because of this binding, until it is corrected or deleted, or finds its Target.
        if let Some(old) = old.filter(|old| old.may_be_misdirected())
            && (has_changed || !new.is_some_and(Self::may_be_misdirected))
        {
            for target in cache.targets.by(&IndexKey::holds(HoldReason::MaybeBound, &old.release)) {
                add(to, TARGET, &target.meta.name);
            }
        }
        if has_changed || old.and_then(Self::profile) != new.and_then(Self::profile) {
            for binding in old.iter().chain(&new) {
                if let Some((profile, _)) = binding.profile() {
                    add(to, PROFILE, &profile);
                    // New bindings are included: the selection may have changed since the decision to create them, when
                    // the cache did not contain them yet.
                    add(to, PROFILE_BINDINGS, &binding.target);
                }
            }
        }
        let counts = cache.counts_targets();
        for binding in old.iter().chain(&new).filter(|it| counts || crate::release::held::follows(cache, it))
        {
            add(to, RELEASE, &binding.release);
        }
        protect(to, Protected::Release, old, new, |binding| Some(binding.release.clone()));
    }

    fn before_insert(&mut self, old: Option<&Self>, _: bool) {
        if let Some(old) = old.filter(|old| old.meta.uid == self.meta.uid) {
            (self.former_targets, self.has_unseen_edit) = (old.former_targets.clone(), old.has_unseen_edit);
            if old.target != self.target && !self.former_targets.contains(&old.target) {
                self.former_targets =
                    [&*self.former_targets, std::slice::from_ref(&old.target)].concat().into();
            }
        } else {
            // A Profile never gives its bindings another Target.
            self.has_unseen_edit = self.meta.generation > 1 && self.profile().is_none();
        }
        // The edit was no typo, even if that Target is deleted later.
        if self.may_be_misdirected() && self.has_found_target() {
            (self.former_targets, self.has_unseen_edit) = (Box::default(), false);
        }
    }
}
