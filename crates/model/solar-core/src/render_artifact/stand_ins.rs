//! Decides which other Registries may lend their account to an artifact.

use std::collections::BTreeSet;

use crate::access::hostname;
use crate::naming::object::ObjectName;
use crate::relations::grant;
use crate::render_artifact::CachedRenderArtifact;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

/// Returns the Registries that stand in for that of `artifact`, because its hostname no longer leads to the tag.
///
/// They are in the namespace of the artifact or of its Registry, and have the hostname with the longest path that leads to
/// the tag. Nothing stands in for a Registry that is missing, is not granted, or lacks its Secret: another account may have
/// more rights than the user has chosen.
/// Registries without push credentials do not count, because some registries answer 404 to anonymous requests.
pub fn stand_ins(cache: &Cache, artifact: &CachedRenderArtifact) -> BTreeSet<ObjectName> {
    let (namespace, at) = (&artifact.meta.name.namespace, &artifact.coordinates);
    let moved = artifact.registry.as_ref().and_then(|name| cache.registries.get(name)).filter(|own| {
        let home = &own.meta.name.namespace;
        let leads_to_tag = *own.hostname.host == *at.base_url
            && [namespace, home].into_iter().any(|user| own.serves(user, &at.repository));
        !leads_to_tag && grant::allowed(cache, "RenderArtifact", namespace, "Registry", home)
    });
    let Some(own) = moved else { return BTreeSet::new() };
    let keys = [namespace, &own.meta.name.namespace].map(|namespace| IndexKey::host(namespace, &at.base_url));
    let beside = keys.iter().flat_map(|key| cache.registries.by(key));
    let fitting: Vec<_> = beside
        .filter(|it| it.solar_secret.is_some() && hostname::is_within(&at.repository, &it.hostname.path))
        .collect();
    let longest = fitting.iter().map(|it| it.hostname.path.len()).max();
    fitting
        .iter()
        .filter(|it| Some(it.hostname.path.len()) == longest)
        .map(|it| it.meta.name.clone())
        .collect()
}
