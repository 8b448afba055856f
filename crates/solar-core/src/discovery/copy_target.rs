//! The Registry that gets the copies of charts from a Helm repository.

use std::sync::Arc;

use solar_api::HelmRepository;

use crate::cache::Cache;
use crate::registry::CachedRegistry;
use crate::table::IndexKey;

/// Returns the Registry in `copyTo`, or else the only one with credentials beside `source`. Of several, it is the only
/// one that Targets use.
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
