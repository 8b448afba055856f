//! The objects that were read for a tree.

use std::collections::BTreeMap;

use solar_api::{
    Component, ComponentVersion, PackageRevision, Profile, Registry, RegistryBinding, Release,
    ReleaseBinding, RenderArtifact, RenderBinding, RenderTask, Target, TargetReport,
};
use solar_core::cache::{Cache, HasTable};
use solar_core::component_version::CachedComponentVersion;
use solar_core::object::ObjectName;
use solar_core::package_revision::CachedPackageRevision;
use solar_core::unreadable::Unreadable;
use solar_core::{component, profile, registry, registry_binding, release, release_binding};
use solar_core::{render_artifact, render_binding, render_task, target, target_report};
use solar_explain::{Explanation, Facts, Object, Unwritten, explain};

use super::kinds::{Finding, MISSING};

/// The objects of one kind that were read.
#[derive(Clone, Debug)]
pub(super) struct Found<K> {
    /// The objects by name.
    pub objects: BTreeMap<ObjectName, K>,
    /// Why the API server does not show an object.
    pub missing: BTreeMap<ObjectName, Finding>,
    /// The objects that cannot be parsed. They are also in `missing`.
    pub unreadable: Vec<Unreadable>,
    /// Why a list is missing or incomplete.
    pub unlisted: Option<String>,
}

impl<K> Default for Found<K> {
    fn default() -> Self {
        Self { objects: BTreeMap::new(), missing: BTreeMap::new(), unreadable: Vec::new(), unlisted: None }
    }
}

/// Everything that was read for a tree.
#[derive(Clone, Debug, Default)]
#[allow(missing_docs, reason = "the names say it")]
pub(super) struct Objects {
    pub targets: Found<Target>,
    pub reports: Found<TargetReport>,
    pub profiles: Found<Profile>,
    pub releases: Found<Release>,
    pub release_bindings: Found<ReleaseBinding>,
    pub registries: Found<Registry>,
    pub registry_bindings: Found<RegistryBinding>,
    pub components: Found<Component>,
    pub component_versions: Found<ComponentVersion>,
    pub render_tasks: Found<RenderTask>,
    pub render_artifacts: Found<RenderArtifact>,
    pub render_bindings: Found<RenderBinding>,
    pub package_revisions: Found<PackageRevision>,
    /// The statuses that the API server refuses.
    pub unwritten: BTreeMap<Object, Unwritten>,
}

impl Objects {
    /// Returns the objects as the controller keeps them.
    pub fn cache(&self) -> Cache {
        let mut cache = Cache::default();
        macro_rules! insert {
            ($($found:ident as $cached:ty,)*) => {$(
                for object in self.$found.objects.values() {
                    cache.insert(<$cached>::from(object));
                }
                for object in &self.$found.unreadable {
                    cache.unreadable.insert(<$cached as HasTable>::KIND, object.clone());
                }
            )*};
        }
        insert! {
            targets as target::CachedTarget,
            reports as target_report::CachedReport,
            profiles as profile::CachedProfile,
            releases as release::CachedRelease,
            release_bindings as release_binding::CachedReleaseBinding,
            registries as registry::CachedRegistry,
            registry_bindings as registry_binding::CachedRegistryBinding,
            components as component::CachedComponent,
            component_versions as CachedComponentVersion,
            render_tasks as render_task::CachedRenderTask,
            render_artifacts as render_artifact::CachedRenderArtifact,
            render_bindings as render_binding::CachedRenderBinding,
            package_revisions as CachedPackageRevision,
        }
        cache
    }

    /// Returns why `object` is not ready. `cache` is the result of [`Self::cache`].
    pub fn explain(&self, cache: &Cache, object: &Object) -> Option<Explanation> {
        let is_missing = |Object { kind, name }: &Object| {
            let missing = match *kind {
                "Target" => &self.targets.missing,
                "Registry" => &self.registries.missing,
                "Release" => &self.releases.missing,
                _ => &self.component_versions.missing,
            };
            missing.get(name).is_some_and(|finding| finding.reason == MISSING)
        };
        explain(Facts { cache, is_missing: &is_missing, unwritten: &self.unwritten }, object)
    }
}
