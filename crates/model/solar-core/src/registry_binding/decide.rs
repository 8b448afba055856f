//! The status of a RegistryBinding.

use std::sync::Arc;

use solar_api::PullOptions;
use solar_api::conditions::{registry_resolved, target_resolved};
use solar_api::names::REGISTRY_REF_FINALIZER;

use super::cached::CachedRegistryBinding;
use super::targets::{Targets, reach, selected};
use crate::relations::grant;
use crate::reporting::binding::{absent, target};
use crate::reporting::condition::Wanted;
use crate::store::cache::Cache;

/// Returns the conditions of a RegistryBinding. `watched` are the watched namespaces; `None` means all.
pub fn conditions(
    cache: &Cache,
    binding: &CachedRegistryBinding,
    watched: Option<&[Arc<str>]>,
) -> Vec<Wanted> {
    let registry = cache.registries.get(&binding.registry);
    let meta = registry.map(|registry| &registry.meta);
    let usable = registry.filter(|registry| registry.meta.can_be_depended_on(REGISTRY_REF_FINALIZER));
    let condition = match (cache.unreadable.sentence("Registry", &binding.registry), usable) {
        (Some(message), _) => Wanted::no(registry_resolved::TYPE, registry_resolved::NOT_FOUND, message),
        (None, Some(registry)) => {
            let secret = registry.pull.as_ref().and_then(|pull| pull.secret.as_deref());
            let secret = secret.map(|secret| format!("the Secret {secret}"));
            let options = registry.pull.iter().flat_map(|pull| &pull.options).flat_map(PullOptions::fields);
            let means: Vec<String> =
                secret.into_iter().chain(options.map(|(name, value)| format!("{name} {value}"))).collect();
            let how = if means.is_empty() {
                "anonymously, because it has no targetPullSecretName".to_owned()
            } else {
                format!("with {} of the target cluster", means.join(" and "))
            };
            let message = format!("Charts and images of {} are pulled {how}", registry.hostname);
            Wanted::yes(registry_resolved::TYPE, registry_resolved::RESOLVED, message)
        }
        (None, None) => Wanted::no(
            registry_resolved::TYPE,
            registry_resolved::NOT_FOUND,
            absent("Registry", &binding.registry, meta, "spec.registryRef"),
        ),
    };
    vec![targets(cache, binding, watched), condition]
}

fn targets(cache: &Cache, binding: &CachedRegistryBinding, watched: Option<&[Arc<str>]>) -> Wanted {
    use target_resolved::{INVALID_SELECTOR, NOT_GRANTED, RESOLVED, TYPE};
    match &binding.targets {
        Targets::Named(name) => return target(cache, "RegistryBinding", &binding.meta.name, name, watched),
        Targets::Invalid(why) => {
            let message =
                format!("{why}; charts that use its pull secret stay as they are until it is corrected");
            return Wanted::no(TYPE, INVALID_SELECTOR, message);
        }
        Targets::Selected(_) => {}
    }
    let own = &binding.meta.name.namespace;
    let mut count = 0;
    for namespace in reach(cache, binding) {
        let matching = selected(cache, binding, &namespace).count();
        if matching > 0 && !grant::allowed(cache, "RegistryBinding", own, "Target", &namespace) {
            let message = format!(
                "Namespace {namespace} no longer lets RegistryBindings of namespace {own} select its Targets: create a \
                 ReferenceGrant there from RegistryBinding to Target, or delete this binding and create it again"
            );
            return Wanted::no(TYPE, NOT_GRANTED, message);
        }
        count += matching;
    }
    let subject = if count == 1 { "Target matches" } else { "Targets match" };
    Wanted::yes(TYPE, RESOLVED, format!("{count} {subject} spec.targetSelector"))
}

/// Returns `status.targetNamespaces`.
///
/// The list distinguishes a revoked ReferenceGrant from a grant that never existed, because a selector names no namespace.
pub fn target_namespaces(cache: &Cache, binding: &CachedRegistryBinding) -> Vec<String> {
    if binding.targets.named().is_some() {
        return Vec::new();
    }
    let others = reach(cache, binding).into_iter().filter(|it| *it != binding.meta.name.namespace);
    others.filter(|it| selected(cache, binding, it).next().is_some()).map(|it| it.to_string()).collect()
}
