//! Resolves the render registry.

use std::sync::Arc;

use solar_api::conditions::registry_resolved as reason;
use solar_api::names::REGISTRY_REF_FINALIZER;

use crate::naming::object::ObjectName;
use crate::registry::CachedRegistry;
use crate::relations::grant;
use crate::reporting::condition::Wanted;
use crate::targets::base::view::View;

/// The render registry.
pub(crate) struct RenderRegistry {
    /// The Registry, if charts can be pushed to it.
    pub(crate) usable: Option<Arc<CachedRegistry>>,
    /// The Registry, if it needs a finalizer first.
    pub(crate) protect: Option<ObjectName>,
    /// `RegistryResolved`.
    pub(crate) condition: Wanted,
}

impl RenderRegistry {
    fn unusable(reason: &'static str, message: String) -> Self {
        Self { usable: None, protect: None, condition: Wanted::no(reason::TYPE, reason, message) }
    }
}

pub(crate) fn resolve(view: &View<'_>) -> RenderRegistry {
    let name = &view.target.registry;
    let own = &view.name().namespace;
    // ReferenceGrants in an unwatched namespace are not seen either, so this check comes first.
    if !view.watches(&name.namespace) {
        let message = format!(
            "The namespace of Registry {name} is not watched: add it to --watch-namespace, or name a Registry of another one"
        );
        return RenderRegistry::unusable(reason::NOT_WATCHED, message);
    }
    if !grant::allowed(view.cache, "Target", own, "Registry", &name.namespace) {
        let message = format!(
            "Namespace {} does not let Targets of namespace {own} use its Registry {}: create a ReferenceGrant there from \
             {} to Registry",
            name.namespace,
            name.name,
            grant::kinds_beside("Target")
        );
        return RenderRegistry::unusable(reason::NOT_GRANTED, message);
    }
    if let Some(message) = view.cache.unreadable.sentence("Registry", name) {
        return RenderRegistry::unusable(reason::NOT_FOUND, message);
    }
    match view.cache.registries.get(name) {
        None => {
            let message =
                format!("Registry {name} does not exist: create it, or correct spec.renderRegistryRef");
            RenderRegistry::unusable(reason::NOT_FOUND, message)
        }
        Some(registry) if !registry.meta.can_be_depended_on(REGISTRY_REF_FINALIZER) => {
            let message = format!("Registry {name} is being deleted: create it again, or name another one");
            RenderRegistry::unusable(reason::NOT_FOUND, message)
        }
        Some(registry) => existing(view, registry),
    }
}

fn existing(view: &View<'_>, registry: &Arc<CachedRegistry>) -> RenderRegistry {
    let name = &registry.meta.name;
    let protect = (!registry.meta.has_finalizer(REGISTRY_REF_FINALIZER)).then(|| name.clone());
    if let Err(problem) = registry.hostname.validate() {
        let message = format!("The hostname of Registry {name} is not valid: {problem}");
        return RenderRegistry { protect, ..RenderRegistry::unusable(reason::INVALID_HOSTNAME, message) };
    }
    if registry.solar_secret.is_none() {
        let message = format!(
            "Registry {name} has no push credentials: set its spec.solarSecretRef to a Secret in its namespace"
        );
        return RenderRegistry {
            protect,
            ..RenderRegistry::unusable(reason::MISSING_SOLAR_SECRET_REF, message)
        };
    }
    let mut message = format!("Charts are pushed to Registry {name} ({})", registry.hostname);
    let own = &view.name().namespace;
    if !grant::allowed(view.cache, "RenderArtifact", own, "Registry", &name.namespace) {
        message = format!(
            "{message}, but cannot be deleted there: add RenderArtifact of namespace {own} to the ReferenceGrant in \
             namespace {}",
            name.namespace
        );
    }
    let condition = Wanted::yes(reason::TYPE, reason::RESOLVED, message);
    RenderRegistry { usable: Some(registry.clone()), protect, condition }
}
