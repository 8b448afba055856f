//! Which credentials can be used for the tag of an artifact.

use oci_registry::Endpoint;
use solar_core::naming::object::ObjectName;
use solar_core::render_artifact::{CachedRenderArtifact, stand_ins};
use solar_core::store::cache::Cache;

use super::other_hosts;
use crate::actors::shared::access::{self, AccessError};
use crate::actors::shared::app::App;

pub(super) async fn endpoint(
    app: &App,
    kind: &'static str,
    artifact: &CachedRenderArtifact,
    registry: Option<&ObjectName>,
) -> Result<Endpoint, AccessError> {
    let namespace = &artifact.meta.name.namespace;
    access::endpoint(
        app,
        kind,
        namespace,
        registry,
        &artifact.coordinates.base_url,
        &artifact.coordinates.repository,
    )
    .await
}

/// Returns a fingerprint of the objects that a cleanup depends on. Secrets are not included, because they are not
/// watched.
pub(super) fn cleanup_fingerprint(cache: &Cache, artifact: &CachedRenderArtifact) -> String {
    let namespace = &artifact.meta.name.namespace;
    let others = stand_ins(cache, artifact);
    let around = |registry| access::fingerprint(cache, "RenderArtifact", namespace, registry);
    let found: Vec<String> = others.iter().map(|other| around(Some(other))).collect();
    // The Registry may be going with the namespace, which should not wait for the next retry.
    let own = artifact.registry.as_ref().and_then(|name| cache.registries.get(name));
    let is_deleted = own.is_some_and(|it| it.meta.terminating);
    format!("{} {:?} {is_deleted} {found:?}", around(artifact.registry.as_ref()), artifact.registry)
}

/// Returns an endpoint with the artifact's own credentials, or else those of a Registry that [stands in](stand_ins)
/// for its own. If there are none, the result is the error of the artifact's own Registry.
pub(super) async fn any_endpoint(
    app: &App,
    artifact: &CachedRenderArtifact,
) -> Result<Endpoint, AccessError> {
    let own = endpoint(app, "RenderArtifact", artifact, artifact.registry.as_ref()).await;
    if matches!(own, Ok(_) | Err(AccessError::Api(_))) {
        return own;
    }
    let others = stand_ins(&app.cache.read(), artifact);
    for other in &others {
        if let Ok(found) = endpoint(app, "RenderArtifact", artifact, Some(other)).await {
            return Ok(found);
        }
    }
    other_hosts::after_change(app, artifact).await.map_or(own, Ok)
}
