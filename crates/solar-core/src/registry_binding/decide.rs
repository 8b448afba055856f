//! The conditions of a RegistryBinding.

use std::sync::Arc;

use solar_api::PullOptions;
use solar_api::conditions::registry_resolved;
use solar_api::names::REGISTRY_REF_FINALIZER;

use super::cached::CachedRegistryBinding;
use crate::binding::{absent, target};
use crate::cache::Cache;
use crate::condition::Wanted;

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
    vec![target(cache, "RegistryBinding", &binding.meta.name, &binding.target, watched), condition]
}
