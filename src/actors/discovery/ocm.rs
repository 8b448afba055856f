//! Reads one version of an OCM component.

use std::collections::BTreeMap;

use component_model::locate::{self, Next};
use component_model::template::{self, MAX_TEMPLATE};
use component_model::{Access, ChartMetadata, Descriptor, ImageReference, Invalid, PackagedChart, Resource};
use oci_registry::{Artifact, Digest, Manifest, Reference};
use solar_api::ResourceAccess;
use solar_core::discovery::SkipReason::{InvalidChart, InvalidDescriptor, InvalidValuesTemplate};
use solar_core::discovery::{Location, Scope, Skip, SkipReason, names};
use solar_core::{host, layout, registry};

use super::objects::{Found, helm};
use super::source::{Repository, because};

/// The most parts of a local blob.
const MAX_CHUNKS: usize = 16;

pub(super) async fn read(
    scope: &Scope,
    source: &Repository<'_>,
    version: &str,
    manifest: &Manifest,
) -> Result<Found, Skip> {
    let (host, repository) = (source.endpoint.host.clone(), source.name.to_owned());
    let descriptor = descriptor(source, manifest).await?;
    let name = Location::of(source.name).map_or(source.name, |location| location.name);
    if !descriptor.name.eq_ignore_ascii_case(name) || descriptor.version != version {
        let why =
            format!("the descriptor belongs to {} {}, not to this tag", descriptor.name, descriptor.version);
        return Err(Skip::new(InvalidDescriptor, why));
    }
    let chart = descriptor.chart().map_err(because(InvalidChart))?.clone();
    let mut resources = BTreeMap::new();
    for resource in &descriptor.resources {
        resources.extend(
            resource
                .address(&host, &repository)
                .map(|it| (resource.name.clone(), access(scope, source, &it))),
        );
    }
    let (values, template_digest) = match descriptor.values_template(&chart).map(|it| it.access.clone()) {
        None => (None, None),
        Some(Access::Blobs { chunks, .. }) => {
            let text = local_blob(source, &chunks, MAX_TEMPLATE, InvalidValuesTemplate).await?;
            let digest = Digest::of(&text);
            let render = move || template::render(&text, &descriptor, &host, &repository);
            (Some(compute(source, InvalidValuesTemplate, render).await?), Some(digest))
        }
        Some(_) => return Err(Skip::new(InvalidValuesTemplate, "the values template is not a local blob")),
    };
    let (address, metadata) = match (&chart.access, chart.address(&source.endpoint.host, source.name)) {
        (Access::Blobs { chunks, .. }, _) => copy(scope, source, name, chunks).await?,
        (_, Some(address)) => pin(scope, source, &chart, address).await?,
        (access, None) => {
            return Err(Skip::new(
                InvalidChart,
                format!("the chart has the access {access:?}: store it as an OCI artifact or a local blob"),
            ));
        }
    };
    let helm = Some(solar_api::HelmResource { values_template: values, ..helm(metadata) });
    resources.insert(chart.name.clone(), ResourceAccess { helm, ..access(scope, source, &address) });
    Ok(Found {
        name: name.to_owned(),
        resources,
        chart: chart.name,
        descriptor: Some((source.endpoint.host.clone(), source.name.to_owned())),
        annotation: template_digest
            .map(|digest| (solar_api::names::VALUES_TEMPLATE_ANNOTATION, digest.to_string())),
    })
}

/// Runs `work` where it does not block actors.
async fn compute<T: Send + 'static>(
    source: &Repository<'_>,
    reason: SkipReason,
    work: impl FnOnce() -> Result<T, Invalid> + Send + 'static,
) -> Result<T, Skip> {
    source.app.cpu.run(work).await.map_err(|panicked| Skip::new(reason, panicked))?.map_err(because(reason))
}

async fn descriptor(source: &Repository<'_>, manifest: &Manifest) -> Result<Descriptor, Skip> {
    let invalid = because(InvalidDescriptor);
    let mut next = locate::next(&manifest.bytes).map_err(&invalid)?;
    if let Next::Manifest(digest) = next {
        next = locate::next(&source.manifest(&digest.into()).await?.bytes).map_err(&invalid)?;
    }
    let Next::Config(config) = next else {
        return Err(Skip::new(InvalidDescriptor, "the index leads to another index"));
    };
    let layer = locate::layer(&source.blob(&config, locate::MAX_CONFIG, InvalidDescriptor).await?)
        .map_err(invalid)?;
    let layer = source.blob(&layer, component_model::MAX_DESCRIPTOR, InvalidDescriptor).await?;
    let host = source.endpoint.host.clone();
    compute(source, InvalidDescriptor, move || Descriptor::of_layer(&layer, &host)).await
}

async fn local_blob(
    source: &Repository<'_>,
    chunks: &[Digest],
    limit: usize,
    reason: SkipReason,
) -> Result<Vec<u8>, Skip> {
    if chunks.len() > MAX_CHUNKS {
        return Err(Skip::new(reason, format!("a local blob has more than {MAX_CHUNKS} parts")));
    }
    let mut blob = Vec::new();
    for chunk in chunks {
        blob.extend_from_slice(&source.blob(chunk, limit - blob.len(), reason).await?);
    }
    Ok(blob)
}

/// Returns the Registry of the same namespace for `address`. Discovery contacts no other host.
fn serving(
    scope: &Scope,
    source: &Repository<'_>,
    address: &ImageReference,
) -> Option<std::sync::Arc<registry::CachedRegistry>> {
    let (own, host) = (&scope.registry, host::normalise(&address.host));
    let best =
        registry::serving(&source.app.cache.read(), &own.meta.name.namespace, &host, &address.repository)
            .cloned()?;
    Some(if best.hostname.host == own.hostname.host && best.hostname.path == own.hostname.path {
        own.clone()
    } else {
        best
    })
}

fn access(scope: &Scope, source: &Repository<'_>, address: &ImageReference) -> ResourceAccess {
    let ImageReference { is_plain_http, host, repository, tag, digest } = address;
    let is_own_host = *host == source.endpoint.host;
    ResourceAccess {
        repository: format!("{host}/{repository}"),
        insecure: serving(scope, source, address)
            .map_or(*is_plain_http || is_own_host && source.endpoint.plain_http, |it| it.plain_http),
        tag: match (&**tag, &**digest) {
            ("", "") => "latest".to_owned(),
            (tag, "") => tag.to_owned(),
            (_, digest) => format!("@{digest}"),
        },
        helm: None,
    }
}

/// Returns the address of a chart with its digest, and its metadata. Without a Registry, the descriptor has to tell both.
async fn pin(
    scope: &Scope,
    source: &Repository<'_>,
    chart: &Resource,
    address: ImageReference,
) -> Result<(ImageReference, ChartMetadata), Skip> {
    let written = address.digest.parse::<Digest>().ok();
    let stated = written.clone().or_else(|| chart.manifest_digest.clone());
    let Some(registry) = serving(scope, source, &address) else {
        let name = layout::chart_name(&address.repository).to_owned();
        let version =
            if address.tag.is_empty() { chart.version.clone() } else { address.tag.replace('_', "+") };
        let digest = stated.map(|digest| digest.to_string()).unwrap_or_default();
        return Ok((
            ImageReference { digest, ..address },
            ChartMetadata { name, version, ..ChartMetadata::default() },
        ));
    };
    let repository = Repository::open(source.app, &registry, &address.repository).await?;
    let tag = Reference::tag(if address.tag.is_empty() { "latest" } else { &address.tag });
    // A transfer between registries may rewrite the manifest, and leave the digest of the resource as it was.
    let manifest = match (written, stated) {
        (Some(digest), _) => repository.manifest(&digest.into()).await?,
        (None, Some(digest)) if let Some(manifest) = repository.find(&digest.clone().into()).await? => {
            manifest
        }
        (None, _) => repository.manifest(&tag).await?,
    };
    let metadata = repository.chart(&manifest).await?;
    Ok((ImageReference { digest: manifest.digest.to_string(), ..address.clone() }, metadata))
}

/// Pushes a chart that is a local blob, because Flux can only pull an artifact. Its tag is its digest, so none is overwritten.
async fn copy(
    scope: &Scope,
    source: &Repository<'_>,
    name: &str,
    chunks: &[Digest],
) -> Result<(ImageReference, ChartMetadata), Skip> {
    let app = source.app;
    let _permit = app.discovery.copies.acquire().await;
    let blob = local_blob(source, chunks, component_model::MAX_CHART, InvalidChart).await?;
    let PackagedChart { metadata, config, tgz } =
        compute(source, InvalidChart, move || PackagedChart::of_blob(&blob)).await?;
    let artifact = Artifact::chart(config, tgz, &BTreeMap::new());
    let path = layout::component_repository(&scope.registry.meta.name.namespace, &names::sanitize(name, 63));
    let repository = scope.registry.repository(&path);
    let target = Repository::open(app, &scope.registry, &repository).await?;
    let tag = format!("content-{}", artifact.digest().as_str().trim_start_matches("sha256:"));
    let digest =
        app.registry.push(&target.endpoint, &repository, &tag, &artifact).await.map_err(|error| {
            let skip = target.skip(&error);
            Skip {
                message: format!("The chart is a local blob, and has to be copied: {}", skip.message),
                ..skip
            }
        })?;
    let host = target.endpoint.host;
    Ok((
        ImageReference { host, repository, digest: digest.to_string(), ..ImageReference::default() },
        metadata,
    ))
}
