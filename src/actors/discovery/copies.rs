//! The copies of charts that are local blobs. Flux can only pull an artifact.

use std::collections::BTreeMap;

use component_model::{Access, ChartMetadata, ImageReference, PackagedChart};
use oci_registry::{Artifact, Digest, chart_layer};
use solar_api::ComponentVersion;
use solar_api::conditions::chart_available::{COPY_LOST, TYPE};
use solar_core::component_version::{CachedComponentVersion, ChartCopy};
use solar_core::discovery::SkipReason::InvalidChart;
use solar_core::discovery::{COPY_TAG_PREFIX, Skip};
use solar_core::naming::object::Meta;
use solar_core::reporting::condition::{self, Wanted};

use super::objects::write;
use super::ocm;
use super::source::{Repository, because, unavailable};
use crate::actors::shared::app::App;
use crate::adapters::kubernetes::Expect;

/// Pushes the chart in `chunks` to `repository`. Its tag is its digest, so none is overwritten.
pub(super) async fn push(
    source: &Repository<'_>,
    chunks: &[Digest],
    repository: &str,
) -> Result<(ImageReference, ChartMetadata), Skip> {
    let blob = source.local_blob(chunks, component_model::MAX_CHART, InvalidChart).await?;
    let PackagedChart { metadata, config, tgz } = source
        .compute(InvalidChart, move |allowance| PackagedChart::of_blob_within(&blob, allowance))
        .await?;
    let artifact = Artifact::chart(config, tgz, &BTreeMap::new());
    let target = Repository::open(source.app, source.registry, repository).await?;
    let tag = format!("{COPY_TAG_PREFIX}{}", artifact.digest().as_str().trim_start_matches("sha256:"));
    let digest = target.push(&tag, &artifact).await.map_err(|skip| Skip {
        message: format!("The chart is a local blob, and has to be copied: {}", skip.message),
        ..skip
    })?;
    let (host, repository) = (target.endpoint.host, repository.to_owned());
    Ok((
        ImageReference { host, repository, digest: digest.to_string(), ..ImageReference::default() },
        metadata,
    ))
}

/// Pushes the copy of `version` again if the registry has lost it. The version says so until it is back.
pub(super) async fn look_after(
    source: &Repository<'_>,
    version: &CachedComponentVersion,
    copy: &ChartCopy,
) -> Result<(), Skip> {
    let restored =
        source.within_budget(&version.tag, |source| async move { restore(&source, version, copy).await });
    look_after_with(source, version, copy, restored).await
}

/// Like [`look_after`], for a copy in the Registry of `source` that `restored` pushes again.
pub(super) async fn look_after_with(
    source: &Repository<'_>,
    version: &CachedComponentVersion,
    copy: &ChartCopy,
    restored: impl Future<Output = Result<(), Skip>>,
) -> Result<(), Skip> {
    let app = source.app;
    let is_reported = condition::find(&version.status.get().conditions, TYPE).is_some();
    if exists(source, copy).await? {
        return if is_reported { report(app, &version.meta, None).await } else { Ok(()) };
    }
    let lost = format!(
        "The registry has lost the copy of the chart at {}/{}",
        source.endpoint.host, copy.repository
    );
    if !is_reported {
        report(app, &version.meta, Some(format!("{lost}. It is being pushed again"))).await?;
    }
    let Err(failure) = restored.await else { return report(app, &version.meta, None).await };
    let message = format!("{lost}, and it cannot be pushed again: {}", failure.message);
    report(app, &version.meta, Some(message.clone())).await?;
    Err(Skip { retry_after: failure.retry_after, ..unavailable(message) })
}

/// Returns whether the registry has the manifest of `copy`, and its layer.
async fn exists(source: &Repository<'_>, copy: &ChartCopy) -> Result<bool, Skip> {
    let target = Repository::open(source.app, source.registry, &copy.repository).await?;
    let manifest = target.find(&copy.digest.clone().into()).await?;
    let Some((layer, _)) = manifest.and_then(|manifest| chart_layer(&manifest.bytes)) else {
        return Ok(false);
    };
    target.client.has_blob(&target.endpoint, target.name, &layer).await.map_err(|error| target.skip(&error))
}

/// Copies the chart of the descriptor that `version` was made from. Its tag may have moved.
async fn restore(
    source: &Repository<'_>,
    version: &CachedComponentVersion,
    copy: &ChartCopy,
) -> Result<(), Skip> {
    let digest = version.descriptor.digest.as_deref().and_then(|digest| digest.parse::<Digest>().ok());
    let digest = digest.ok_or_else(|| unavailable("spec.digest names no descriptor"))?;
    let descriptor = ocm::descriptor(source, &source.manifest(&digest.into()).await?).await?;
    if let Access::Blobs { chunks, .. } = &descriptor.chart().map_err(because(InvalidChart))?.access
        && push(source, chunks, &copy.repository).await?.0.digest == copy.digest.as_str()
    {
        return Ok(());
    }
    Err(unavailable("the descriptor has another chart than the version"))
}

/// Sets the condition about a lost copy, or removes it.
async fn report(app: &App, meta: &Meta, problem: Option<String>) -> Result<(), Skip> {
    // The cache may not show the last write yet.
    let Some(version) = write(app, app.api.get::<ComponentVersion>(&meta.name)).await? else { return Ok(()) };
    let stored = version.status.unwrap_or_default();
    let mut status = stored.clone();
    match problem {
        Some(message) => {
            condition::set(
                &mut status.conditions,
                &Wanted::no(TYPE, COPY_LOST, message),
                meta.generation,
                app.clock.wall(),
            );
        }
        None => status.conditions.retain(|condition| condition.type_ != TYPE),
    }
    let expect = Expect { uid: &meta.uid, resource_version: version.metadata.resource_version.as_deref() };
    write(app, app.api.write_status::<ComponentVersion, _>(&meta.name, expect, &stored, &status))
        .await
        .map(drop)
}
