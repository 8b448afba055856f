//! Other RenderArtifacts that may refer to the same tag.
//!
//! A host may be spelled in two ways, and one registry may have two hostnames. Two different registries may also
//! contain the same repositories and tags. So a tag is deleted only if no other artifact needs it.

use std::sync::Arc;

use crate::charts::layout;
use crate::naming::object::ObjectName;
use crate::render_artifact::CachedRenderArtifact;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

/// Returns the other artifacts with the same chart path and tag, in any namespace, on any host and below any path.
pub fn others<'w>(
    cache: &'w Cache,
    artifact: &CachedRenderArtifact,
) -> impl Iterator<Item = &'w Arc<CachedRenderArtifact>> {
    let (name, coordinates) = (artifact.meta.name.clone(), artifact.coordinates.clone());
    let found = cache.render_artifacts.by(&IndexKey::tag(&coordinates.chart_path(), &coordinates.tag));
    // The key is a hash, which may collide.
    found.filter(move |other| {
        let theirs = &other.coordinates;
        other.meta.name != name
            && (theirs.chart_path(), &theirs.tag) == (coordinates.chart_path(), &coordinates.tag)
    })
}

/// Returns whether `other` may make `artifact` wait. A copy in a foreign namespace may only keep a tag from being deleted.
fn has_a_say(other: &CachedRenderArtifact, artifact: &CachedRenderArtifact) -> bool {
    let namespace = &other.meta.name.namespace;
    *namespace == artifact.meta.name.namespace
        || layout::namespace_of(&other.coordinates.repository).is_some_and(|owner| *owner == **namespace)
}

/// Returns whether the artifact keeps its tag: it is live, or still bound.
fn keeps_its_tag(cache: &Cache, artifact: &CachedRenderArtifact) -> bool {
    !artifact.meta.terminating
        || cache.render_bindings.count(&IndexKey::Artifact(artifact.meta.name.clone())) > 0
}

/// Returns another artifact that keeps the same tag on the same host. An earlier version may have spelled the host
/// differently, or a person may have created the artifact.
pub fn duplicate(cache: &Cache, artifact: &CachedRenderArtifact) -> Option<ObjectName> {
    let mut twins = others(cache, artifact).filter(|other| other.coordinates == artifact.coordinates);
    twins.find(|other| keeps_its_tag(cache, other)).map(|other| other.meta.name.clone())
}

/// Returns the artifacts that keep the same chart on other hosts, one for each repository. Another host may show the
/// same repository below another path.
pub fn on_other_hosts(cache: &Cache, artifact: &CachedRenderArtifact) -> Vec<Arc<CachedRenderArtifact>> {
    let mut found: Vec<Arc<CachedRenderArtifact>> = Vec::new();
    for other in
        others(cache, artifact).filter(|other| has_a_say(other, artifact) && keeps_its_tag(cache, other))
    {
        let is_known = other.coordinates.base_url == artifact.coordinates.base_url
            || found.iter().any(|known| known.coordinates == other.coordinates);
        if !is_known {
            found.push(other.clone());
        }
    }
    found
}

/// Returns whether another artifact with the same chart path and tag is terminating. If both addresses lead to one
/// repository, its cleanup may delete this tag.
pub fn is_deleted_elsewhere(cache: &Cache, artifact: &CachedRenderArtifact) -> bool {
    others(cache, artifact)
        .any(|other| other.meta.terminating && other.meta.name.namespace == artifact.meta.name.namespace)
}
