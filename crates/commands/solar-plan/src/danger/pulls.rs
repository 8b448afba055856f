//! Finds the Registries from which clusters would pull in another way. That passes no stage, and a cluster that lacks the new
//! Secret can no longer pull the chart that would deliver it.

use std::collections::{BTreeMap, BTreeSet};

use solar_core::access::hostname;
use solar_core::access::pull_access::PullAccess;
use solar_core::naming::object::ObjectName;
use solar_core::registry::CachedRegistry;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;
use solar_explain::escape;

/// The pull settings of the Registries that are in use.
pub(crate) struct Pulls(BTreeMap<ObjectName, Pull>);

struct Pull {
    address: String,
    access: Option<PullAccess>,
}

/// Returns whether `registry` serves the `spec.chart` of a bound Release.
fn serves_chart(cache: &Cache, registry: &CachedRegistry) -> bool {
    let address = registry.hostname.to_string();
    let releases = cache.releases.iter().filter(|it| {
        it.chart.is_some()
            && it.meta.name.namespace == registry.meta.name.namespace
            && cache.release_bindings.count(&IndexKey::Release(it.meta.name.clone())) > 0
    });
    let versions = releases.filter_map(|it| cache.component_versions.get(it.version()?));
    versions.flat_map(|it| it.repositories.keys()).any(|it| hostname::is_within(it, &address))
}

impl Pulls {
    pub fn of(cache: &Cache) -> Self {
        let bound = cache.registry_bindings.iter().map(|it| &it.registry);
        let named: BTreeSet<_> = cache.targets.iter().map(|it| &it.registry).chain(bound).collect();
        let used =
            cache.registries.iter().filter(|it| named.contains(&it.meta.name) || serves_chart(cache, it));
        let pull = |it: &CachedRegistry| Pull { address: it.hostname.to_string(), access: it.pull.clone() };
        Self(used.map(|it| (it.meta.name.clone(), pull(it))).collect())
    }

    /// Returns a danger for each Registry that has other settings `later`, under its own name or a new one.
    pub fn dangers(&self, later: &Self) -> Vec<String> {
        let danger = |(name, Pull { address, access: old }): (&ObjectName, &Pull)| {
            let mut added = later.0.iter().filter(|it| !self.0.contains_key(it.0));
            let renamed = || added.find(|it| it.0.namespace == name.namespace && it.1.address == *address);
            let (name, new) = later.0.get_key_value(name).or_else(renamed)?;
            let new = Some(&new.access).filter(|new| *new != old)?;
            let [before, after] =
                [old, new].map(|it| it.as_ref().map_or_else(|| "none".to_owned(), ToString::to_string));
            let [old_secret, new_secret] = [old, new].map(|it| it.as_ref().and_then(|it| it.secret.as_ref()));
            let what = if old_secret == new_secret { "its pull settings" } else { "targetPullSecretName" };
            Some(escape::line(&format!(
                "Registry {name} changes {what} from {before} to {after}, for all its Targets at once. A cluster that cannot \
                 pull that way gets no further chart from it. First make sure that every cluster can, also the silent, \
                 suspended and pinned ones"
            )))
        };
        self.0.iter().filter_map(danger).collect()
    }
}
