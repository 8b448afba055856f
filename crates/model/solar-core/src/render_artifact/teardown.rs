//! Tags stay while their namespace or a CRD is being deleted. They are then the only record of what runs on the clusters,
//! and of the agents' keys.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::APIResource;

use super::memory::ArtifactMemory;
use crate::store::cache::Cache;

/// The kinds whose CRDs every installation has.
const REQUIRED: [&str; 14] = [
    "Component",
    "ComponentVersion",
    "Profile",
    "ReferenceGrant",
    "Registry",
    "RegistryBinding",
    "Release",
    "ReleaseBinding",
    "ReleaseRevision",
    "RenderArtifact",
    "RenderBinding",
    "RenderTask",
    "Target",
    "TargetReport",
];

/// The kinds whose CRDs may never have been installed.
const OPTIONAL: [&str; 1] = ["RolloutCheck"];

/// Returns whether the next attempt to delete the tag must first ask the API server about the namespace and the CRDs.
///
/// A change should cost no further request, so there is no question if a Target that still lives has itself released the
/// chart. A repeated attempt always asks: the deletion of the namespace may be why it fails.
pub fn may_be_teardown(cache: &Cache, memory: &ArtifactMemory) -> bool {
    let is_first = memory.attempts().is_some_and(|attempts| attempts.fingerprint.is_none());
    let is_released = memory.life.released_by.as_ref().is_some_and(|owner| {
        cache.targets.get(&owner.target).is_some_and(|it| it.meta.uid == owner.uid && !it.meta.terminating)
    });
    !(is_first && is_released)
}

/// Returns a kind whose CRD is being deleted or is gone. `served` is the discovery document of the API group, in which a
/// terminating CRD lacks the verb `create`.
pub fn deleted_crd(served: &[APIResource]) -> Option<&'static str> {
    REQUIRED.into_iter().chain(OPTIONAL).find(|kind| {
        // A subresource has the same kind.
        match served.iter().find(|it| it.kind == *kind && !it.name.contains('/')) {
            Some(resource) => !resource.verbs.iter().any(|verb| verb == "create"),
            None => !OPTIONAL.contains(kind),
        }
    })
}
