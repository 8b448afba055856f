//! The order in which the bootstrap charts of a Target are deleted.
//!
//! A cluster installs the highest version that it finds. If the newest chart were deleted first, the cluster would return to an
//! earlier one, and uninstall the releases that were bound since.

use std::sync::Arc;

use solar_api::conditions::oci_cleanup;
use solar_api::names::RENDER_ARTIFACT_FINALIZER;

use crate::charts::layout;
use crate::render_artifact::CachedRenderArtifact;
use crate::reporting::condition::{self, Wanted};
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

/// Returns the artifacts of all versions of a bootstrap chart, each with its version. Other charts have none.
pub(super) fn versions<'a>(
    cache: &'a Cache,
    artifact: &CachedRenderArtifact,
) -> Vec<(i64, &'a Arc<CachedRenderArtifact>)> {
    if version(artifact).is_none() {
        return Vec::new();
    }
    let key = IndexKey::repository(&artifact.meta.name.namespace, &artifact.coordinates.chart_path());
    cache.render_artifacts.by(&key).filter_map(|other| Some((version(other)?, other))).collect()
}

/// Returns an earlier version that has to be deleted before the tag of `artifact`, which is the newest one.
pub(super) fn earlier_version<'a>(
    cache: &'a Cache,
    artifact: &CachedRenderArtifact,
) -> Option<&'a CachedRenderArtifact> {
    let own = version(artifact)?;
    let versions = versions(cache, artifact);
    let is_here = |other: &CachedRenderArtifact| {
        let (theirs, own) = (&other.coordinates, &artifact.coordinates);
        (&theirs.base_url, &theirs.repository) == (&own.base_url, &own.repository)
    };
    let is_newer = |(version, other): &(i64, &Arc<CachedRenderArtifact>)| {
        *version > own && is_here(other) && other.status.get().digest.is_some()
    };
    if versions.iter().any(is_newer) {
        return None;
    }
    // Another host may be the same registry, but it may also be switched off.
    let has_failed = |other: &CachedRenderArtifact| {
        condition::find(&other.status.get().conditions, oci_cleanup::TYPE).is_some()
    };
    let earlier = versions.into_iter().filter(|(version, _)| *version < own).map(|(_, other)| &**other);
    earlier.filter(|other| is_here(other) || !has_failed(other)).find(|other| is_leaving(cache, other))
}

/// Returns the condition that says why `artifact` waits, if the cleanup of `earlier` has failed and it does not say so yet.
pub(super) fn unreported_failure(
    artifact: &CachedRenderArtifact,
    earlier: &CachedRenderArtifact,
) -> Option<Wanted> {
    let (own, theirs) = (artifact.status.get().conditions, earlier.status.get().conditions);
    let failure = condition::find(&theirs, oci_cleanup::TYPE)?;
    let reason = match &*failure.reason {
        oci_cleanup::AUTH_FAILED => oci_cleanup::AUTH_FAILED,
        oci_cleanup::DELETION_PENDING => oci_cleanup::DELETION_PENDING,
        _ => oci_cleanup::DELETE_FAILED,
    };
    let name = &earlier.meta.name.name;
    let message =
        format!("An earlier version has to be deleted first, RenderArtifact {name}: {}", failure.message);
    let said = condition::find(&own, oci_cleanup::TYPE);
    let is_reported =
        said.is_some_and(|it| it.reason == reason && it.message == condition::fit_message(&message));
    (!is_reported).then(|| Wanted::no(oci_cleanup::TYPE, reason, message))
}

fn version(artifact: &CachedRenderArtifact) -> Option<i64> {
    layout::parse_bootstrap_tag(&artifact.coordinates.tag)
}

/// Returns whether the tag of `artifact` will be deleted, because no Target keeps it.
pub(super) fn is_leaving(cache: &Cache, artifact: &CachedRenderArtifact) -> bool {
    let mut bindings = cache.render_bindings.by(&IndexKey::Artifact(artifact.meta.name.clone()));
    artifact.meta.has_finalizer(RENDER_ARTIFACT_FINALIZER)
        && bindings.all(|binding| {
            cache.is_orphaned(binding)
                || cache.targets.get(&binding.owner).is_some_and(|it| it.meta.terminating)
        })
}
