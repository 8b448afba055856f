//! Finds the Targets for which one decision is enough, in a world without a cluster.
//!
//! Such a world has no tasks, reports or statuses. So two Targets with the same [`Likeness`] give the decision the same input,
//! except for their names and the values that Releases take from them. The names only appear in messages, and the values only
//! count if one is missing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use solar_core::naming::hash::PayloadHash;
use solar_core::naming::object::{Meta, ObjectName};
use solar_core::registry_binding::{self, Targets};
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::store::table::IndexKey;
use solar_core::targets::CachedTarget;

use super::World;

/// What a decision can learn about a Target. It has whole objects, so that a new field counts until it is blanked here.
#[derive(PartialEq)]
struct Likeness<'a> {
    target: CachedTarget,
    /// In the order of their names, which decides between rivals.
    bindings: Vec<CachedReleaseBinding>,
    /// The Registry of each RegistryBinding, and whether that has an invalid selector. Their names only appear in messages.
    registries: Vec<(&'a ObjectName, bool)>,
}

fn without_identity(meta: &Meta, name: &ObjectName) -> Meta {
    Meta { name: name.clone(), uid: Box::default(), ..meta.clone() }
}

impl World {
    /// Returns for each of `targets` the position of the first Target with the same likeness.
    pub(super) fn models(&self, targets: &[Arc<CachedTarget>]) -> Vec<usize> {
        let (selected, mut known) = (self.selected_labels(), BTreeMap::<_, Vec<_>>::new());
        let model = |(position, target): (usize, &Arc<CachedTarget>)| {
            let Some(own) = self.likeness(target, &selected) else { return position };
            let past = self.installed.past(&target.meta.name).map(|it| &it.model);
            let similar = known.entry((past, own.target.labels.clone(), own.registries.clone())).or_default();
            if let Some((first, _)) = similar.iter().find(|(_, other)| *other == own) {
                return *first;
            }
            similar.push((position, own));
            position
        };
        targets.iter().enumerate().map(model).collect()
    }

    /// Returns the keys of the labels that a Profile or an override asks for.
    fn selected_labels(&self) -> BTreeSet<&String> {
        let overrides = self.objects.releases.values().flat_map(|it| &it.spec.overrides);
        let of_profiles = self.cache().profiles.iter().map(|it| &it.selector);
        let mut keys = BTreeSet::new();
        for selector in overrides.map(|it| &it.target_selector).chain(of_profiles) {
            keys.extend(selector.match_labels.iter().flat_map(BTreeMap::keys));
            keys.extend(selector.match_expressions.iter().flatten().map(|it| &it.key));
        }
        keys
    }

    /// Returns `None` if the very name or uid of `target` may lead the decision to something else.
    fn likeness(&self, target: &CachedTarget, selected: &BTreeSet<&String>) -> Option<Likeness<'_>> {
        let (cache, name) = (self.cache(), &target.meta.name);
        let key = IndexKey::Target(name.clone());
        let is_renamed = !target.former_names.is_empty() || cache.targets.count(&key) > 0;
        if self.installed.is_recorded()
            || is_renamed
            || self.left_by_bindings.contains(name)
            || !target.confirmations.is_empty()
        {
            return None;
        }
        let blank = name.sibling("");
        let binding = |it: &Arc<CachedReleaseBinding>| CachedReleaseBinding {
            meta: without_identity(&it.meta, &blank),
            target: blank.clone(),
            ..CachedReleaseBinding::clone(it)
        };
        let mut target = CachedTarget {
            meta: without_identity(&target.meta, &blank),
            userdata: PayloadHash::of_object(None),
            memory: 0,
            ..target.clone()
        };
        target.labels.retain(|key, _| selected.contains(key));
        Some(Likeness {
            target,
            bindings: cache.release_bindings.by(&key).map(binding).collect(),
            registries: registry_binding::of_target(cache, name)
                .into_iter()
                .map(|it| (&it.registry, matches!(it.targets, Targets::Invalid(_))))
                .collect(),
        })
    }
}
