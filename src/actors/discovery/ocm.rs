//! Reads one version of an OCM component.

use std::collections::BTreeMap;

use allowance::Allowance;
use component_model::locate::{self, Next};
use component_model::template::{self, MAX_TEMPLATE};
use component_model::{Access, ChartMetadata, Descriptor, ImageReference, Invalid, Resource};
use oci_registry::{Digest, Manifest, Reference};
use solar_api::ResourceAccess;
use solar_core::access::host;
use solar_core::charts::layout;
use solar_core::discovery::SkipReason::{InvalidChart, InvalidDescriptor, InvalidValuesTemplate};
use solar_core::discovery::{Location, Scope, Skip, names};
use solar_core::registry;

use super::copies;
use super::objects::{Found, helm};
use super::source::{Repository, because};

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
                .map(|it| (resource.name.clone(), access(scope, source, &complete(resource, it)))),
        );
    }
    let (values, template_digest) = values(source, descriptor, &chart).await?.unzip();
    let (address, metadata) = match (&chart.access, chart.address(&host, &repository)) {
        (Access::Blobs { chunks, .. }, _) => {
            let path =
                layout::component_repository(&scope.registry.meta.name.namespace, &names::sanitize(name, 63));
            copies::push(source, chunks, &scope.registry.repository(&path)).await?
        }
        (_, Some(address)) => pin(scope, source, &chart, address).await?,
        (access, None) => {
            let kind = if let Access::Other(kind) = access { kind } else { "" };
            let why = format!(
                "the chart has the access type {kind:?}: store it as an OCI artifact or a local blob"
            );
            return Err(Skip::new(InvalidChart, why));
        }
    };
    // Earlier controllers and SolAr read either a tag or a digest for a chart.
    let address =
        if address.digest.is_empty() { address } else { ImageReference { tag: String::new(), ..address } };
    let helm = Some(solar_api::HelmResource { values_template: values, ..helm(metadata) });
    resources.insert(chart.name.clone(), ResourceAccess { helm, ..access(scope, source, &address) });
    Ok(Found {
        name: name.to_owned(),
        resources,
        chart: chart.name,
        digest: None,
        descriptor: Some((source.endpoint.host.clone(), source.name.to_owned())),
        annotations: Vec::from_iter(
            template_digest.map(|digest| (solar_api::names::VALUES_TEMPLATE_ANNOTATION, digest.to_string())),
        ),
    })
}

/// The copies of the values while their ComponentVersion is created.
const VALUES_COPIES: usize = 4;

/// Returns the result of the values template of `chart`, and the digest of the template.
async fn values(
    source: &Repository<'_>,
    descriptor: Descriptor,
    chart: &Resource,
) -> Result<Option<(String, Digest)>, Skip> {
    descriptor.check_templates(chart).map_err(because(InvalidValuesTemplate))?;
    let Some(resource) = descriptor.values_template(chart) else { return Ok(None) };
    let Access::Blobs { chunks, .. } = &resource.access else {
        return Err(Skip::new(InvalidValuesTemplate, "the values template is not a local blob"));
    };
    let text = source.local_blob(chunks, MAX_TEMPLATE, InvalidValuesTemplate).await?;
    let (host, repository) = (source.endpoint.host.clone(), source.name.to_owned());
    let secrets = registry::pull_secrets(&source.app.cache.read(), &source.registry.meta.name.namespace);
    let render = move |allowance: &Allowance| {
        let descriptor = descriptor.with_pull_secrets(secrets);
        let values = template::render_within(&text, &descriptor, (&host, &repository), allowance)?;
        allowance.check(component_model::memory_for(values.as_bytes()))?;
        allowance.take(values.len() * VALUES_COPIES)?;
        solar_render::check_values(&values)
            .map_err(|why| Invalid(format!("Helm cannot read the result as values: {why}")))?;
        Ok(Some((values, Digest::of(&text))))
    };
    source.compute(InvalidValuesTemplate, render).await
}

pub(super) async fn descriptor(source: &Repository<'_>, manifest: &Manifest) -> Result<Descriptor, Skip> {
    let invalid = because(InvalidDescriptor);
    let mut next = locate::next(&manifest.bytes).map_err(&invalid)?;
    if let Next::Manifest(digest) = next {
        next = locate::next(&source.manifest(&digest.into()).await?.bytes).map_err(&invalid)?;
    }
    let Next::Config(config) = next else {
        return Err(Skip::new(InvalidDescriptor, "the index leads to another index"));
    };
    let layer = locate::layer(&source.config(&config, InvalidDescriptor).await?).map_err(invalid)?;
    let layer = source.blob(&layer, component_model::MAX_DESCRIPTOR, InvalidDescriptor).await?;
    let host = source.endpoint.host.clone();
    source
        .compute(InvalidDescriptor, move |allowance| Descriptor::of_layer_within(&layer, &host, allowance))
        .await
}

/// Returns the address of an artifact with both its tag and its digest, as far as the descriptor has a digest.
fn complete(resource: &Resource, mut address: ImageReference) -> ImageReference {
    if address.digest.is_empty() {
        address.digest = resource.manifest_digest.as_ref().map(Digest::to_string).unwrap_or_default();
    } else if address.tag.is_empty() {
        address.tag = resource.nominal_tag();
    }
    address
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
            (tag, digest) => format!("{tag}@{digest}"),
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
    let repository = Repository { reservation: source.reservation.clone(), ..repository };
    let tag = Reference::tag(if address.tag.is_empty() { "latest" } else { &address.tag });
    // A transfer between registries may rewrite the manifest, and leave the digest of the resource as it was.
    let manifest = match (written, stated) {
        (Some(digest), _) => repository.manifest(&digest.into()).await?,
        (None, Some(digest)) if let Some(manifest) = repository.find(&digest.clone().into()).await? => {
            manifest
        }
        (None, _) => repository.manifest(&tag).await?,
    };
    let (digest, metadata) = repository.chart(&manifest).await?;
    Ok((ImageReference { digest: digest.to_string(), ..address.clone() }, metadata))
}
