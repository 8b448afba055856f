//! The actors that a change of a RegistryBinding affects, and the changes that affect a selector.

use std::sync::Arc;

use super::targets::{over, reach, selected};
use crate::registry_binding::{CachedRegistryBinding, REGISTRY_BINDING};
use crate::relations::protection::Protected;
use crate::store::actor::ActorKind;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, Triggers, add, has_changed, protect};
use crate::targets::{CachedTarget, TARGET};

impl Triggers for CachedRegistryBinding {
    const STATUS_OWNER: Option<ActorKind> = Some(REGISTRY_BINDING);

    fn has_same_status(&self, other: &Self) -> bool {
        self.conditions == other.conditions && self.target_namespaces == other.target_namespaces
    }

    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected) {
        if has_changed(old.map(|b| &b.meta), new.map(|b| &b.meta))
            || old.map(|b| &b.target_namespaces) != new.map(|b| &b.target_namespaces)
        {
            for binding in old.iter().chain(&new) {
                binding_and_targets(cache, binding, to);
            }
        }
        protect(to, Protected::Registry, old, new, |binding| Some(binding.registry.clone()));
    }
}

/// Adds `binding` and its Targets.
pub(crate) fn binding_and_targets(cache: &Cache, binding: &CachedRegistryBinding, to: &mut Affected) {
    add(to, REGISTRY_BINDING, &binding.meta.name);
    if let Some(target) = binding.targets.named() {
        return add(to, TARGET, target);
    }
    for namespace in reach(cache, binding) {
        selected(cache, binding, &namespace).for_each(|target| add(to, TARGET, &target.meta.name));
    }
}

/// Adds the bindings that begin or cease to select a Target.
pub(crate) fn selectors_of_target(
    cache: &Cache,
    old: Option<&CachedTarget>,
    new: Option<&CachedTarget>,
    to: &mut Affected,
) {
    let Some(name) = old.or(new).map(|target| &target.meta.name) else { return };
    for binding in over(cache, &name.namespace) {
        let selects =
            |it: Option<&CachedTarget>| it.is_some_and(|it| binding.targets.may_include(name, &it.labels));
        if selects(old) != selects(new) {
            add(to, REGISTRY_BINDING, &binding.meta.name);
        }
    }
}

/// Adds the bindings with a selector in namespace `from`, and their Targets in `namespace`, whose grant has changed.
pub(crate) fn selectors_of_grant(cache: &Cache, from: &str, namespace: &Arc<str>, to: &mut Affected) {
    for binding in cache.registry_bindings.by(&IndexKey::Namespace(from.into())) {
        add(to, REGISTRY_BINDING, &binding.meta.name);
        selected(cache, binding, namespace).for_each(|target| add(to, TARGET, &target.meta.name));
    }
}
