//! The references between objects.

use solar_core::naming::object::ObjectName;
use solar_core::package_revision::source;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;
use solar_core::{registry, registry_binding};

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
        IndexKey::ComponentVersion(_)
            if *kind == "Release" && cache.releases.get(name)?.version().is_none() =>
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

/// Returns the Components whose discovery would give a ComponentVersion the name of `version`.
pub(crate) fn discoverers(Object { kind, name }: &Object) -> Vec<Object> {
    let is_version =
        |rest: &str| rest.trim_start_matches('v').starts_with(|first: char| first.is_ascii_digit());
    let ends = name.name.match_indices('-').map(|(at, _)| at).filter(|at| is_version(&name.name[at + 1..]));
    let components = ends.map(|at| Object::new("Component", &name.sibling(&name.name[..at])));
    components.filter(|_| *kind == "ComponentVersion").take(3).collect()
}

/// Returns whether a Release stands for `object`, and reports its problems in the terms of its own fields.
pub(crate) fn is_generated(cache: &Cache, Object { kind, name }: &Object) -> bool {
    let owner = match *kind {
        "Component" => cache.components.get(name).and_then(|it| Some(&it.release.as_ref()?.0)),
        "Profile" => cache.profiles.get(name).filter(|it| it.is_generated()).map(|it| &it.release),
        _ => None,
    };
    let is_deleted =
        cache.table(kind).and_then(|table| table.get(name)).is_some_and(|it| it.meta().terminating);
    !is_deleted && owner.is_some_and(|release| cache.releases.get(release).is_some())
}

/// Returns the RegistryBindings that name or may select `target`.
pub(crate) fn registry_bindings(cache: &Cache, target: &ObjectName) -> Vec<Object> {
    let bindings = registry_binding::of_target(cache, target).into_iter();
    bindings.map(|binding| Object::new("RegistryBinding", &binding.meta.name)).collect()
}
