//! An OCM component for discovery to find. Tests build their own with the same function.

use oci_registry::{Blob, Digest, Endpoint, MANIFEST_MEDIA_TYPE, OciError, Reference, RegistryClient};
use serde_json::{Value, json};

const CONFIG: &str = "application/vnd.ocm.software.component.config.v1+json";
const LAYER: &str = "application/vnd.ocm.software.component-descriptor.v2+json";
const TEMPLATE: &str = "\
{{- $image := index .OCIResources \"image\" -}}
image:
  repository: {{ $image.Host }}/{{ $image.Repository }}
  tag: {{ $image.Tag | quote }}
";

/// Returns the entry for `blob` in a manifest.
pub fn entry(blob: &Blob) -> Value {
    json!({ "mediaType": blob.media_type, "digest": blob.digest.as_str(), "size": blob.bytes.len() })
}

/// Pushes a component version with the layer `descriptor` and the `local` blobs. Returns its manifest.
///
/// # Errors
/// If the registry refuses it.
pub async fn push_version(
    registry: &RegistryClient,
    (endpoint, repository): (&Endpoint, &str),
    reference: &Reference,
    descriptor: Vec<u8>,
    local: &[Blob],
) -> Result<Blob, OciError> {
    let descriptor = Blob::new(descriptor, LAYER);
    let config = Blob::new(json!({ "componentDescriptorLayer": entry(&descriptor) }).to_string(), CONFIG);
    let blobs: Vec<_> = [&config, &descriptor].into_iter().chain(local).collect();
    let layers: Vec<_> = blobs[1..].iter().map(|blob| entry(blob)).collect();
    let manifest = json!({ "schemaVersion": 2, "mediaType": MANIFEST_MEDIA_TYPE, "config": entry(&config), "layers": layers });
    let manifest = Blob::new(manifest.to_string(), MANIFEST_MEDIA_TYPE);
    registry.push_manifest(endpoint, repository, reference, &manifest, &blobs).await.map(|_| manifest)
}

/// Pushes the component that examples/07-discovery.yaml releases.
pub(super) async fn push_example(registry: &RegistryClient, endpoint: &Endpoint) -> Result<Digest, OciError> {
    let template = Blob::new(TEMPLATE, "text/plain");
    let artifact = |reference: &str| json!({ "type": "ociArtifact", "imageReference": reference });
    let resources = json!([
        { "name": "chart", "type": "helmChart", "access": artifact("ghcr.io/stefanprodan/charts/podinfo:6.7.0") },
        { "name": "image", "type": "ociImage", "access": artifact("ghcr.io/stefanprodan/podinfo:6.7.0") },
        {
            "name": "values",
            "type": "yaml",
            "labels": [{ "name": "opendefense.cloud/helm/values-for", "value": "chart" }],
            "access": { "type": "localBlob", "localReference": template.digest.as_str(), "mediaType": template.media_type },
        },
    ]);
    let component = json!({ "name": "example.com/greeter", "version": "1.0.0", "provider": "example.com", "resources": resources });
    let descriptor = json!({ "meta": { "schemaVersion": "v2" }, "component": component }).to_string();
    let at = (endpoint, "catalog/component-descriptors/example.com/greeter");
    push_version(registry, at, &Reference::tag("1.0.0"), descriptor.into(), &[template])
        .await
        .map(|it| it.digest)
}
