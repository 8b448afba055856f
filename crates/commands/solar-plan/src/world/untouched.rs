//! Finds the Targets that the manifests do not touch, so that each keeps the decision of the earlier state.
//!
//! This only holds for a decision that [is self-contained](Preview::is_self_contained). Any other one may depend on the whole fleet.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use solar_core::component_version::CachedComponentVersion;
use solar_core::naming::object::ObjectName;
use solar_core::profile::{self, CachedProfile};
use solar_core::reference_grant::CachedGrant;
use solar_core::registry::CachedRegistry;
use solar_core::registry_binding::{self, CachedRegistryBinding};
use solar_core::release::CachedRelease;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;
use solar_core::targets::{CachedTarget, Preview};

use super::previews::Previewed;

/// The decisions of the earlier state, with all of their input that a manifest can change.
pub(super) struct Decisions {
    common: Common,
    releases: BTreeMap<ObjectName, Versioned>,
    profiles: BTreeMap<ObjectName, Arc<CachedProfile>>,
    targets: BTreeMap<ObjectName, (Own, Arc<Preview>)>,
}

/// The input of all Targets.
#[derive(PartialEq)]
struct Common {
    registries: Vec<Arc<CachedRegistry>>,
    grants: Vec<Arc<CachedGrant>>,
    /// The namespaces that have Targets.
    namespaces: BTreeSet<Arc<str>>,
}

#[derive(PartialEq)]
struct Versioned(CachedRelease, Option<Arc<CachedComponentVersion>>);

/// The input of one Target, besides its Releases.
#[derive(PartialEq)]
struct Own {
    target: Arc<CachedTarget>,
    successors: Vec<Arc<CachedTarget>>,
    bindings: Vec<Arc<CachedReleaseBinding>>,
    registry_bindings: Vec<Arc<CachedRegistryBinding>>,
}

impl Common {
    fn of(cache: &Cache) -> Self {
        Self {
            registries: cache.registries.iter().cloned().collect(),
            grants: cache.grants.iter().cloned().collect(),
            namespaces: cache.targets.names().map(|it| it.namespace.clone()).collect(),
        }
    }
}

impl Versioned {
    fn of(cache: &Cache, release: &CachedRelease) -> Self {
        let version = cache.component_versions.get(&release.content.component_version).cloned();
        // `build` gives each Release the new commit, which no Target reads.
        Self(CachedRelease { commit: None, is_as_committed: None, ..release.clone() }, version)
    }
}

impl Own {
    fn of(cache: &Cache, target: &Arc<CachedTarget>) -> Self {
        let key = IndexKey::Target(target.meta.name.clone());
        Self {
            target: target.clone(),
            successors: cache.targets.by(&key).cloned().collect(),
            bindings: cache.release_bindings.by(&key).cloned().collect(),
            registry_bindings: registry_binding::of_target(cache, &target.meta.name)
                .into_iter()
                .cloned()
                .collect(),
        }
    }
}

impl Decisions {
    pub fn of(cache: &Cache, previews: &[Previewed]) -> Self {
        let lasting = previews.iter().filter(|it| it.preview.is_self_contained);
        Self {
            common: Common::of(cache),
            releases: cache
                .releases
                .iter()
                .map(|it| (it.meta.name.clone(), Versioned::of(cache, it)))
                .collect(),
            profiles: cache.profiles.iter().map(|it| (it.meta.name.clone(), it.clone())).collect(),
            targets: lasting
                .map(|it| (it.target.meta.name.clone(), (Own::of(cache, &it.target), it.preview.clone())))
                .collect(),
        }
    }

    /// Returns the decisions that also hold for `cache`, by Target.
    pub fn untouched(&self, cache: &Cache) -> BTreeMap<&ObjectName, &Arc<Preview>> {
        if self.common != Common::of(cache) {
            return BTreeMap::new();
        }
        let is_edited = |name: &&ObjectName| {
            cache.releases.get(name).map(|it| Versioned::of(cache, it)).as_ref() != self.releases.get(name)
        };
        let releases: BTreeSet<_> =
            self.releases.keys().chain(cache.releases.names()).filter(is_edited).collect();
        // A Profile that cannot bind its Release still claims its Targets.
        let is_new = |new: &&Arc<CachedProfile>| {
            let old = self.profiles.get(&new.meta.name);
            releases.contains(&new.release)
                || old.is_none_or(|old| (&old.release, &old.selector) != (&new.release, &new.selector))
        };
        let profiles: Vec<_> = cache
            .profiles
            .iter()
            .filter(is_new)
            .map(|it| (it, profile::scope(cache, &it.meta.name.namespace)))
            .collect();
        let is_untouched = |name: &ObjectName, own: &Own| {
            !own.bindings.iter().any(|it| releases.contains(&it.release))
                && !profiles.iter().any(|(it, scope)| {
                    scope.contains(&name.namespace) && profile::selects(it, Some(&own.target))
                })
                && cache.targets.get(name).is_some_and(|target| Own::of(cache, target) == *own)
        };
        let untouched = self.targets.iter().filter(|(name, (own, _))| is_untouched(name, own));
        untouched.map(|(name, (_, preview))| (name, preview)).collect()
    }
}
