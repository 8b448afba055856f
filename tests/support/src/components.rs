//! Pushes OCM components and Helm charts for discovery to find.

use oci_registry::{Artifact, Blob, Endpoint, Reference, RegistryClient};
use serde_json::{Value, json};
use solar_controller::cli::dev::component::push_version;

/// Returns a tar archive with gzip.
pub fn tgz(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut archive =
        tar::Builder::new(flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast()));
    for (path, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o644);
        archive.append_data(&mut header, path, *content).unwrap();
    }
    archive.into_inner().unwrap().finish().unwrap()
}

/// Returns the chart `web`, with one template.
pub fn chart(version: &str, template: &str) -> Artifact {
    let config =
        json!({ "apiVersion": "v2", "name": "web", "version": version, "appVersion": "7" }).to_string();
    let package =
        tgz(&[("web/Chart.yaml", config.as_bytes()), ("web/templates/all.yaml", template.as_bytes())]);
    Artifact::chart(config, package, &Default::default())
}

/// Returns the package of a chart as a local blob.
pub fn package(chart: &Artifact) -> Blob {
    chart.blobs().last().unwrap().clone()
}

pub fn resource(name: &str, kind: &str, access: Value) -> Value {
    json!({ "name": name, "version": "1.0.0", "type": kind, "access": access })
}

pub fn artifact(reference: &str) -> Value {
    json!({ "type": "ociArtifact", "imageReference": reference })
}

pub fn local(blob: &Blob) -> Value {
    json!({ "type": "localBlob", "localReference": blob.digest.as_str(), "mediaType": blob.media_type })
}

/// Returns the resource of a values template for the resource `chart`.
pub fn values(template: &Blob) -> Value {
    let mut resource = resource("values", "yaml", local(template));
    resource["labels"] = json!([{ "name": "opendefense.cloud/helm/values-for", "value": "chart" }]);
    resource
}

pub fn descriptor(name: &str, version: &str, resources: &[Value]) -> Vec<u8> {
    let component = json!({ "name": name, "version": version, "provider": "acme", "resources": resources });
    json!({ "meta": { "schemaVersion": "v2" }, "component": component }).to_string().into()
}

/// A user of a registry.
pub struct Publisher {
    pub client: RegistryClient,
    pub endpoint: Endpoint,
}

impl Publisher {
    /// Pushes a chart to `charts/web`, and returns its digest.
    pub async fn chart(&self, version: &str, template: &str) -> String {
        let (tag, chart) = (version.replace('+', "_"), chart(version, template));
        self.client.push(&self.endpoint, "charts/web", &tag, &chart).await.unwrap().to_string()
    }

    /// Pushes a component version, and returns its digest. `name` may begin with `PREFIX/component-descriptors/`.
    pub async fn component(&self, name: &str, version: &str, resources: &[Value], blobs: &[Blob]) -> String {
        let own = name.rsplit("component-descriptors/").next().unwrap();
        let repository = if own == name { format!("component-descriptors/{name}") } else { name.to_owned() };
        self.layer(&repository, &version.replace('+', ".build-"), descriptor(own, version, resources), blobs)
            .await
    }

    /// Like [`Self::component`], with the chart `charts/web:1.0.0` of this registry.
    pub async fn simple(&self, name: &str, version: &str) -> String {
        let chart = artifact(&format!("{}/charts/web:1.0.0", self.endpoint.host));
        self.component(name, version, &[resource("chart", "helmChart", chart)], &[]).await
    }

    /// Pushes any bytes as a descriptor.
    pub async fn layer(&self, repository: &str, tag: &str, layer: Vec<u8>, blobs: &[Blob]) -> String {
        let pushed =
            push_version(&self.client, (&self.endpoint, repository), &Reference::tag(tag), layer, blobs)
                .await;
        pushed.unwrap().digest.to_string()
    }

    /// Pushes a version as the new OCM tools do: an index with the descriptor and the manifest of `chart`.
    pub async fn index(&self, name: &str, version: &str, chart: &Artifact) -> String {
        use solar_controller::cli::dev::component::entry;
        let Self { client, endpoint } = self;
        let repository = format!("component-descriptors/{name}");
        client.push(endpoint, &repository, "chart", chart).await.unwrap();
        let chart = Blob::new(chart.manifest().clone(), oci_registry::MANIFEST_MEDIA_TYPE);
        let layer = descriptor(name, version, &[resource("chart", "helmChart", local(&chart))]);
        let mut own = entry(
            &push_version(client, (endpoint, &repository), &Reference::tag("own"), layer, &[]).await.unwrap(),
        );
        own["annotations"] = json!({ "software.ocm.descriptor": "true" });
        let kind = "application/vnd.oci.image.index.v1+json";
        let index = Blob::new(
            json!({ "schemaVersion": 2, "mediaType": kind, "manifests": [entry(&chart), own] }).to_string(),
            kind,
        );
        client
            .push_manifest(endpoint, &repository, &Reference::tag(version), &index, &[])
            .await
            .unwrap()
            .to_string()
    }
}
