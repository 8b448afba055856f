//! The actors that a change of a ComponentVersion affects.

use std::sync::Arc;

use crate::component::package::{self, PACKAGE_CHARTS};
use crate::component_version::{COMPONENT_VERSION, CachedComponentVersion};
use crate::discovery::Origin;
use crate::registry::REGISTRY;
use crate::relations::protection::{COMPONENT_VERSION_PROTECTION, Protected};
use crate::release::RELEASE;
use crate::release::triggers::targets_of_release;
use crate::render_artifact::RENDER_ARTIFACT;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, Triggers, add, has_changed, protect};

impl Triggers for CachedComponentVersion {
    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected) {
        let Some(name) = old.or(new).map(|version| version.meta.name.clone()) else { return };
        protect(to, Protected::Component, old, new, |version| Some(version.component.clone()));
        let has_changed = has_changed(old.map(|v| &v.meta), new.map(|v| &v.meta));
        if has_changed || old.map(|v| v.meta.finalizers.len()) != new.map(|v| v.meta.finalizers.len()) {
            add(to, COMPONENT_VERSION_PROTECTION, &name);
            for version in old.into_iter().chain(new).filter(|it| matches!(it.origin, Origin::Package(_))) {
                add(to, PACKAGE_CHARTS, &version.component);
                if let Some(artifact) = package::artifact(version) {
                    add(to, RENDER_ARTIFACT, &artifact);
                }
            }
        }
        if has_changed || old.map(|v| &v.recheck) != new.map(|v| &v.recheck) {
            add(to, COMPONENT_VERSION, &name);
        }
        if let Some(new) = new.filter(|new| old.is_some_and(|old| old.moved_to() != new.moved_to())) {
            crate::release::shorthand::wake(cache, &new.component, to);
        }
        if !has_changed {
            return;
        }
        for version in old.iter().chain(&new) {
            crate::release::shorthand::wake(cache, &version.component, to);
            version.copy_artifact().iter().for_each(|artifact| add(to, RENDER_ARTIFACT, artifact));
            if let Some(host) = &version.archive_host {
                for registry in cache.registries.by(&IndexKey::host(&name.namespace, host)) {
                    add(to, REGISTRY, &registry.meta.name);
                }
            }
        }
        for release in cache.releases.by(&IndexKey::ComponentVersion(name)) {
            add(to, RELEASE, &release.meta.name);
            if release.rollout.is_none() {
                targets_of_release(cache, &release.meta.name, to);
            }
        }
    }
}

/// Adds the ComponentVersions whose descriptors are on `host`, according to themselves or to their Component.
pub(crate) fn versions_on_host(cache: &Cache, namespace: &Arc<str>, host: &str, to: &mut Affected) {
    let key = IndexKey::host(namespace, host);
    for version in cache.component_versions.by(&key) {
        add(to, COMPONENT_VERSION, &version.meta.name);
    }
    for component in cache.components.by(&key) {
        let versions = cache.component_versions.by(&IndexKey::Component(component.meta.name.clone()));
        for version in versions.filter(|version| version.descriptor.registry.is_none()) {
            add(to, COMPONENT_VERSION, &version.meta.name);
        }
    }
}
