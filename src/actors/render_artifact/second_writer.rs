//! The check before a deletion that no other management cluster has taken over, and the annotations that it relies on.

use std::collections::BTreeMap;

use oci_registry::{Endpoint, UntagError};
use solar_api::names::{REPLACED_ANNOTATION, WRITER_ANNOTATION};
use solar_core::charts::coordinates::Coordinates;
use solar_core::charts::layout;
use solar_core::naming::object::ObjectName;
use solar_core::render_artifact::{self, CachedRenderArtifact, Claim, Owner, Verdict};
use solar_core::store::cache::Cache;

use super::credentials::any_endpoint;
use crate::actors::shared::app::App;
use crate::actors::shared::error::CleanupFailure;
use crate::actors::shared::second_writer::{self, Doubt};

/// Returns the annotations of a new artifact for `owner`.
pub(super) fn annotations(
    cache: &Cache,
    owner: &Owner,
    coordinates: &Coordinates,
    registry: &ObjectName,
) -> Option<BTreeMap<String, String>> {
    let is_bootstrap = coordinates.chart_path() == layout::bootstrap_repository(&owner.target);
    let target = cache.targets.get(&owner.target).filter(|it| is_bootstrap && it.meta.uid == owner.uid);
    let writer = target.map(|it| (WRITER_ANNOTATION.to_owned(), it.writer()));
    let mark = render_artifact::mark_in(cache, &owner.target.namespace, registry);
    let mark = mark.map(|it| (REPLACED_ANNOTATION.to_owned(), it.to_string()));
    Some(writer.into_iter().chain(mark).collect::<BTreeMap<_, _>>()).filter(|it| !it.is_empty())
}

/// Returns whether this management cluster may delete the tag of `artifact`, which `endpoint` reaches.
pub(super) async fn before_deletion(
    app: &App,
    artifact: &CachedRenderArtifact,
    endpoint: &Endpoint,
) -> Result<Verdict, CleanupFailure> {
    let witnesses = render_artifact::witnesses(&app.cache.read(), artifact);
    for witness in witnesses {
        let Some(claim) = Claim::of(&app.cache.read(), &witness) else { continue };
        // A Secret may have other credentials for each repository.
        let endpoint =
            if artifact.is_bootstrap() { endpoint.clone() } else { any_endpoint(app, &witness).await? };
        let listed =
            second_writer::listed(&app.registry, &endpoint, &claim).await.map_err(UntagError::from)?;
        match second_writer::verify(app, &app.registry, &endpoint, &claim, listed.as_ref()).await {
            Ok(Verdict::InCharge) => {}
            Ok(Verdict::Replaced) => return Ok(Verdict::Replaced),
            Err(Doubt::Registry(error)) => return Err(UntagError::from(error).into()),
            Err(doubt) => return Err(CleanupFailure::UnknownWriter(doubt.to_string())),
        }
    }
    // Another artifact may have found a successor meanwhile.
    let is_kept = render_artifact::kept_by_mark(&app.cache.read(), artifact).is_some();
    Ok(if is_kept { Verdict::Replaced } else { Verdict::InCharge })
}
