//! The references between objects.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_core::cache::Cache;
use solar_core::object::ObjectName;
use solar_core::package_revision::source;
use solar_core::table::IndexKey;
use solar_core::{names, registry, registry_binding};

use crate::cause::Object;

/// Returns the object that a key of the cache refers to, if a user has written that reference.
pub fn referred(key: &IndexKey) -> Option<Object> {
    match key {
        IndexKey::Target(name) => Some(Object::new("Target", name)),
        IndexKey::Registry(name) => Some(Object::new("Registry", name)),
        IndexKey::Release(name) => Some(Object::new("Release", name)),
        IndexKey::ComponentVersion(name) => Some(Object::new("ComponentVersion", name)),
        _ => None,
    }
}

/// Returns the objects that `object` needs. A Target's bindings refer to it, and are not among them.
pub(crate) fn needs(cache: &Cache, Object { kind, name }: &Object) -> Vec<Object> {
    let keys = cache.table(kind).and_then(|table| Some(table.get(name)?.index())).unwrap_or_default();
    let needed = |key: &IndexKey| match key {
        // These are the former names of a Target.
        IndexKey::Target(_) if *kind == "Target" => None,
        // A Component does not need its owner, and a Release says itself why its chart has no version.
        IndexKey::Release(_) if *kind == "Component" => None,
        IndexKey::ComponentVersion(version)
            if *kind == "Release"
                && cache.releases.get(name)?.chart.as_ref().is_some_and(|it| it.component == *version) =>
        {
            None
        }
        // A revision does not need its source any more once it has files.
        IndexKey::PackageSource(from) => source::is_waiting(&cache.package_revisions.get(name)?.object)
            .then(|| Object::new("PackageRevision", from)),
        IndexKey::Host(_) if *kind == "Component" => {
            let component = cache.components.get(name)?;
            let serving = registry::serving(
                cache,
                &name.namespace,
                &component.registry.host,
                &component.repository_on_host(),
            );
            Some(Object::new("Registry", &serving?.meta.name))
        }
        key => referred(key),
    };
    keys.iter().filter_map(needed).collect()
}

/// Returns the RegistryBindings that name or may select `target`.
pub(crate) fn registry_bindings(cache: &Cache, target: &ObjectName) -> Vec<Object> {
    let bindings = registry_binding::of_target(cache, target).into_iter();
    bindings.map(|binding| Object::new("RegistryBinding", &binding.meta.name)).collect()
}

/// Returns the RenderArtifacts that the conditions of the Target `target` name.
#[deprecated = "read `status.cause` of the Target instead"]
pub fn named_artifacts(target: &ObjectName, conditions: &[Condition]) -> Vec<Object> {
    let words = conditions.iter().flat_map(|condition| condition.message.split([' ', ',', ';', '(', ')']));
    let names = words.filter(|word| word.starts_with(names::ARTIFACT_PREFIX));
    names
        .map(|name| Object::new("RenderArtifact", &target.sibling(name.trim_end_matches([':', '.']))))
        .collect()
}
