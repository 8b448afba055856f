//! Determines whether a tag that should be deleted is still needed under another hostname.

use oci_registry::{Endpoint, Reference, SameRegistryError, UntagError};
use solar_core::naming::object::ObjectName;
use solar_core::render_artifact::{self, CachedRenderArtifact, Comparison};
use solar_core::reporting::event::NewEvent;

use super::credentials::endpoint;
use super::own::lock;
use crate::actors::shared::access;
use crate::actors::shared::app::App;
use crate::actors::shared::error::CleanupFailure;
use crate::adapters::kubernetes::Regarding;

/// Returns the artifact on another host for which the tag of `artifact`, reachable at `here`, has to stay. Asks the
/// registries of all artifacts with the same chart and tag; if none needs the tag, but one does not answer, that is
/// the error.
pub(super) async fn needed_by(
    app: &App,
    artifact: &CachedRenderArtifact,
    here: &Endpoint,
) -> Result<Option<ObjectName>, CleanupFailure> {
    let others = render_artifact::on_other_hosts(&app.cache.read(), artifact);
    if others.is_empty() {
        return Ok(None);
    }
    let tag = Reference::tag(&*artifact.coordinates.tag);
    let found = app.registry.head(here, &artifact.coordinates.repository, &tag).await;
    if found.map_err(UntagError::from)?.is_none() {
        // The tag is already gone, so no other artifact can lose it.
        return Ok(None);
    }
    let mut unknown = None;
    for other in others {
        let name = other.meta.name.clone();
        match is_same_registry(app, artifact, here, &other).await {
            Ok(true) => return Ok(Some(name)),
            Ok(false) => {}
            Err(cause) => unknown = Some(CleanupFailure::OtherHost { other: name, cause }),
        }
    }
    unknown.map_or(Ok(None), Err)
}

/// Returns an endpoint of the tag's registry if the artifact's Registry has another hostname by now, or if it
/// was deleted together with its Secret.
///
/// An earlier hostname must lead to the same registry. If it seems to be closed for good, the current hostname must have the
/// chart that was pushed.
pub(super) async fn after_change(app: &App, artifact: &CachedRenderArtifact) -> Option<Endpoint> {
    let [today, former] = access::left_endpoints(app, artifact).await?;
    if today.host == former.host {
        return Some(today);
    }
    let repository = &artifact.coordinates.repository;
    let same = app.registry.is_same_registry(&today, &former, repository, None, &nonce(app, artifact)).await;
    let comparison = match same {
        Ok(true) => Comparison::Same,
        Ok(false) => Comparison::Different,
        Err(SameRegistryError::Failed(error)) if error.host == former.host && error.is_unanswered() => {
            Comparison::Unanswered
        }
        Err(_) => Comparison::Failed,
    };
    let key = [&*artifact.meta.name.namespace, &former.host, &today.host];
    // The earlier hostname may have been switched off, and then no comparison can ever succeed.
    let is_closed = lock(&app.former_hosts).record(key, comparison, app.now());
    if is_closed && artifact.meta.terminating && has_chart(app, &today, artifact).await {
        let note = format!(
            "{} has not responded for an hour, and {} has the same chart, so both count as one registry. If they are \
             not, delete {} by hand",
            former.host, today.host, artifact.coordinates
        );
        tracing::warn!(artifact = %artifact.meta.name, note, "an earlier hostname counts as closed");
        let event = NewEvent { warning: true, reason: "HostnameClosed", note };
        app.events.emit(Regarding::new("RenderArtifact", &artifact.meta), event);
        return Some(today);
    }
    (comparison == Comparison::Same).then_some(today)
}

/// Returns whether the tag at `endpoint` holds the chart that was pushed for `artifact`.
async fn has_chart(app: &App, endpoint: &Endpoint, artifact: &CachedRenderArtifact) -> bool {
    let tag = Reference::tag(&*artifact.coordinates.tag);
    let found = app.registry.head(endpoint, &artifact.coordinates.repository, &tag).await;
    let found = found.ok().flatten();
    found.is_some_and(|found| artifact.status.get().digest.as_deref() == Some(found.as_str()))
}

/// Returns whether the tag of `other` is in the registry at `here`, or why this is unknown.
async fn is_same_registry(
    app: &App,
    artifact: &CachedRenderArtifact,
    here: &Endpoint,
    other: &CachedRenderArtifact,
) -> Result<bool, String> {
    let there = match endpoint(app, "RenderArtifact", other, other.registry.as_ref()).await {
        Ok(there) => there,
        Err(error) => after_change(app, other).await.ok_or_else(|| error.to_string())?,
    };
    let (ours, theirs) = (&*artifact.coordinates.repository, &*other.coordinates.repository);
    if there.host == here.host {
        return Ok(ours == theirs);
    }
    let held = other.status.get().digest.is_some().then(|| Reference::tag(&*other.coordinates.tag));
    let nonce = nonce(app, artifact);
    let is_same =
        app.registry.is_same_repository((here, ours), (&there, theirs), held.as_ref(), &nonce).await;
    is_same.map_err(|error| error.to_string())
}

/// Returns a text that was never used before, not even by an earlier process with the same seed.
fn nonce(app: &App, artifact: &CachedRenderArtifact) -> String {
    let who = format!("{} {}", artifact.meta.uid, app.clock.wall_exact());
    format!("{:032x}", app.seeded_rng(&who).u128(..))
}
