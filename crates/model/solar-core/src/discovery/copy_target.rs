//! The Registry that gets the copies of charts from a Helm repository.

use std::sync::Arc;

use solar_api::{HelmRepository, RolloutStatus};

use crate::charts::layout;
use crate::component_version::CachedComponentVersion;
use crate::naming::object::ObjectName;
use crate::registry::CachedRegistry;
use crate::rollout;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, add};

/// Returns the Registry in `copyTo`, or else the only one with credentials beside `source`. If several have
/// credentials, returns the only Registry that Targets use.
///
/// # Errors
/// Says what to set.
pub fn copy_target(
    cache: &Cache,
    source: &CachedRegistry,
    repository: &HelmRepository,
) -> Result<Arc<CachedRegistry>, String> {
    let own = &source.meta.name;
    if let Some(named) = &repository.copy_to {
        let name = own.sibling(&*named.name);
        let found = cache.registries.get(&name).cloned();
        return found.ok_or_else(|| format!("Registry {name} does not exist: create it, or correct copyTo"));
    }
    let all = cache.registries.by(&IndexKey::Namespace(own.namespace.clone()));
    let (used, others): (Vec<_>, Vec<_>) = all
        .filter(|it| it.solar_secret.is_some())
        .partition(|it| cache.targets.count(&IndexKey::Registry(it.meta.name.clone())) > 0);
    let others: Vec<_> = others.into_iter().filter(|it| it.meta.name != *own).collect();
    match (&used[..], &others[..]) {
        ([only], _) | ([], [only]) => Ok(Arc::clone(only)),
        _ => {
            let names: Vec<_> = used.iter().chain(&others).map(|it| &*it.meta.name.name).collect();
            Err(format!(
                "the chart has to be copied to an OCI registry: set copyTo to a Registry with push credentials ({})",
                if names.is_empty() { "there is none".to_owned() } else { names.join(", ") }
            ))
        }
    }
}

/// Returns the Registry to which the copy of `version` has to move, if it is not where new copies go.
///
/// The other versions of a Release stay, because an undo needs them as their revisions have them. So does that of a
/// withdrawn revision, which would otherwise count as a new one.
pub fn new_copy_target(
    cache: &Cache,
    source: &CachedRegistry,
    repository: &HelmRepository,
    version: &CachedComponentVersion,
) -> Option<Arc<CachedRegistry>> {
    let (copy, host) = (version.copy.as_ref()?, &version.descriptor.registry.as_ref()?.host);
    let component = &version.component;
    let owner = cache.components.get(component).and_then(|it| cache.releases.get(&it.release.as_ref()?.0));
    let has_failed = |state: &RolloutStatus| rollout::withdrawal(state, &state.revision).is_some();
    if owner.is_some_and(|it| {
        it.version() != Some(&version.meta.name) || it.rollout_state().is_some_and(has_failed)
    }) {
        return None;
    }
    let target = copy_target(cache, source, repository).ok()?;
    let path = target.repository(&layout::component_repository(&component.namespace, &component.name));
    (target.hostname.host != *host || path != copy.repository).then_some(target)
}

/// Adds the Components that may have to move their copies, because `registry` has got its first Target or lost its last one.
pub(crate) fn wake_copiers(cache: &Cache, registry: &ObjectName, to: &mut Affected) {
    for component in cache.components.by(&IndexKey::Namespace(registry.namespace.clone())) {
        add(to, super::COMPONENT_DISCOVERY, &component.meta.name);
    }
}
