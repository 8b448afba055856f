//! Asks the registry whether another management cluster has taken over a Target, and records it if so.

use std::collections::BTreeSet;

use oci_registry::{Endpoint, OciError, Reference, RegistryClient};
use serde_json::json;
use solar_api::RenderArtifact;
use solar_api::names::REPLACED_ANNOTATION;
use solar_core::charts::layout;
use solar_core::render_artifact::{CachedRenderArtifact, Claim, Mark, Verdict};
use thiserror::Error;

use super::app::App;
use crate::adapters::kubernetes::{ApiError, Expect};

/// How many of the highest tags are read. A tag may be gone by now, or hold something that names no writer.
const ATTEMPTS: usize = 3;

/// Why it is not known who is in charge.
#[derive(Debug, Error)]
pub enum Doubt {
    /// The registry refused or failed.
    #[error(transparent)]
    Registry(#[from] OciError),
    /// The newest chart has a record that cannot be read.
    #[error(
        "{0} does not say which management cluster is in charge, because its record is damaged: delete that tag"
    )]
    Damaged(String),
    /// The mark could not be written.
    #[error(transparent)]
    Api(#[from] ApiError),
}

/// Returns the versions in the repository of `claim`, or `None` if the registry does not list them.
pub async fn listed(
    registry: &RegistryClient,
    endpoint: &Endpoint,
    claim: &Claim,
) -> Result<Option<BTreeSet<i64>>, OciError> {
    match registry.certain_tags(endpoint, &claim.newest.coordinates.repository).await {
        Ok(tags) => Ok(tags.map(|it| it.iter().filter_map(|tag| layout::parse_bootstrap_tag(tag)).collect())),
        // If the password is wrong, the registry refuses the next request, too.
        Err(error) if error.is_unauthorized() => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns who is in charge of the repository of `claim`, which has the `listed` versions. That takes no request if the highest one
/// is the last that was pushed from here. Without a list, only the next version can be tried.
///
/// The signature is not checked, because a successor may have another key. A forged chart can only stop the Target.
pub async fn verify(
    app: &App,
    registry: &RegistryClient,
    endpoint: &Endpoint,
    claim: &Claim,
    listed: Option<&BTreeSet<i64>>,
) -> Result<Verdict, Doubt> {
    let repository = &claim.newest.coordinates.repository;
    let next = claim.pushed.map(|it| it + 1);
    let next =
        next.or_else(|| layout::parse_bootstrap_tag(&claim.newest.coordinates.tag)).into_iter().collect();
    let foreign = listed.unwrap_or(&next).iter().rev().take_while(|it| Some(**it) != claim.pushed);
    for &version in foreign.take(ATTEMPTS) {
        let tag = layout::bootstrap_tag(version);
        let Some(manifest) = registry.manifest(endpoint, repository, &Reference::tag(&*tag)).await? else {
            continue;
        };
        let record = solar_render::record_of_manifest(&manifest.bytes)
            .ok_or_else(|| Doubt::Damaged(format!("{repository}:{tag}")))?;
        // The Target may have been created again or renewed during the requests.
        let Some(claim) = Claim::of(&app.cache.read(), &claim.newest) else { break };
        let Some(verdict) = claim.judge(version, &record) else { continue };
        if verdict == Verdict::Replaced && claim.newest.mark.as_deref() != Some(&claim.mark) {
            set_mark(app, &claim.newest, &claim.mark).await?;
            let chart = format!("{repository}:{tag}");
            tracing::warn!(artifact = %claim.newest.meta.name, chart, "another management cluster has taken over a Target");
        }
        return Ok(verdict);
    }
    Ok(Verdict::InCharge)
}

/// Puts `mark` on `artifact`.
pub async fn set_mark(
    app: &App,
    artifact: &CachedRenderArtifact,
    mark: &Mark,
) -> Result<RenderArtifact, ApiError> {
    let change = json!({ "metadata": { "annotations": { REPLACED_ANNOTATION: mark.to_string() } } });
    app.api.merge(&artifact.meta.name, Expect::same(&artifact.meta.uid), change).await
}
