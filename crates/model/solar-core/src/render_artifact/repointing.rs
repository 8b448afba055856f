//! Decides when a binding follows its Target to another Registry.
//!
//! A Target never binds a replaced chart again. Without this rule, such a chart would depend on a Registry that was renamed
//! long ago, and whose Secret is gone.

use solar_api::names::REGISTRY_REF_FINALIZER;

use crate::naming::object::ObjectName;
use crate::relations::grant;
use crate::render_binding::CachedRenderBinding;
use crate::store::cache::Cache;

/// Returns the current Registry of the Target that owns `binding`, if that Registry pushes to the chart's address, and if
/// both the Target and the artifact may use its account.
pub(super) fn current_registry<'c>(
    cache: &'c Cache,
    binding: &CachedRenderBinding,
) -> Option<&'c ObjectName> {
    let target = cache.targets.get(&binding.owner).filter(|_| binding.owner_kind.is_target())?;
    let registry = cache.registries.get(&target.registry)?;
    let artifact = cache.render_artifacts.get(&binding.artifact)?;
    let is_granted = |kind| {
        grant::allowed(cache, kind, &binding.artifact.namespace, "Registry", &target.registry.namespace)
    };
    let can_delete = binding.controller.as_ref().is_none_or(|controller| controller.uid == target.meta.uid)
        && registry.pushes_to(&artifact.coordinates)
        && registry.solar_secret.is_some()
        && registry.meta.can_be_depended_on(REGISTRY_REF_FINALIZER)
        && is_granted("Target")
        && is_granted("RenderArtifact");
    can_delete.then_some(&target.registry)
}

/// Returns the Registry that `binding` must name instead of its present one: the one to which its Target has changed, if
/// that can delete the chart.
pub fn repointed<'c>(cache: &'c Cache, binding: &CachedRenderBinding) -> Option<&'c ObjectName> {
    current_registry(cache, binding)
        .filter(|it| !binding.meta.terminating && binding.registry.as_ref() != Some(it))
}
