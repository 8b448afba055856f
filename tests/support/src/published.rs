//! An API server with a Ready Target `fleet/edge-1`, whose charts are rendered and pushed without a controller.

use std::collections::BTreeMap;
use std::path::Path;

use flate2::Compression;
use flate2::write::GzEncoder;
use kube_embedded::Server;
use oci_registry::{Artifact, Digest, Endpoint, HttpOptions, RegistryClient};
use serde_json::{Value, json};
use tokio::runtime::{Builder, Runtime};

/// Packs files as a chart.
pub fn chart(files: &[(&str, &str)]) -> Artifact {
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    for (path, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        archive.append_data(&mut header, format!("app/{path}"), text.as_bytes()).unwrap();
    }
    Artifact::chart(&b"{}"[..], archive.into_inner().unwrap().finish().unwrap(), &BTreeMap::new())
}

pub struct Published {
    pub runtime: Runtime,
    pub client: RegistryClient,
    pub server: Server,
}

impl Published {
    /// Starts the server, and writes the file `kubeconfig` to `folder`.
    pub fn start(folder: &Path) -> Self {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let server = Server::builder().build();
        for crd in solar_api::crds() {
            server.apply_crd(crd).unwrap();
        }
        let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        std::fs::write(folder.join("kubeconfig"), server.kubeconfig(&url)).unwrap();
        let serving = server.clone();
        runtime.spawn(async move { serving.serve(listener, std::future::pending()).await });
        server
            .install(json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "fleet" } }))
            .unwrap();
        let client = runtime.block_on(async { RegistryClient::over_http(&HttpOptions::default()) }).unwrap();
        let published = Self { runtime, client, server };
        published.install("Registry", "charts", json!({ "hostname": "charts.example" }), json!({}));
        published
    }

    pub fn install(&self, kind: &str, name: &str, spec: Value, status: Value) {
        let object = json!({
            "apiVersion": "solar.opendefense.cloud/v1alpha1",
            "kind": kind,
            "metadata": { "name": name, "namespace": "fleet" },
            "spec": spec,
            "status": status,
        });
        self.server.install(object).unwrap();
    }

    pub fn push(&self, registry: &Endpoint, repository: &str, tag: &str, artifact: &Artifact) {
        self.runtime.block_on(self.client.push(registry, repository, tag, artifact)).unwrap();
    }

    /// Gives the Target a bootstrap `version` with the Release `web`, and returns the digest of that chart. The resource
    /// `chart` is the entrypoint.
    pub fn publish(&self, registry: &Endpoint, version: u32, resources: &Value, values: &Value) -> Digest {
        self.publish_with(registry, version, resources, json!({ "values": values }))
    }

    /// Like [`Self::publish`], with further fields of the release in its RenderTask.
    pub fn publish_with(
        &self,
        registry: &Endpoint,
        version: u32,
        resources: &Value,
        mut release: Value,
    ) -> Digest {
        let (host, tag) = (&registry.host, format!("v0.0.{version}"));
        release["input"] = json!({
            "component": { "name": "app" },
            "entrypoint": { "resourceName": "chart", "type": "helm" },
            "resources": resources,
        });
        let repository = "fleet/fleet/release-web";
        let digest = self.task(registry, "release", repository, &tag, release);
        let repository = format!("{host}/{repository}");
        let release =
            json!({ "repository": repository, "tag": tag, "digest": digest.as_str(), "insecure": true });
        let config = json!({ "input": { "releases": { "app": release } } });
        let digest = self.task(registry, "bootstrap", "fleet/bootstrap-edge-1", &tag, config);
        self.set_status(registry, version, "True", &json!({}));
        digest
    }

    /// Replaces the status of the Target.
    pub fn set_status(&self, registry: &Endpoint, version: u32, ready: &str, certificates: &Value) {
        let condition = json!({
            "type": "Ready",
            "status": ready,
            "reason": "Test",
            "message": "as the test says",
            "lastTransitionTime": "2026-01-01T00:00:00Z",
        });
        let status = json!({
            "observedGeneration": 1,
            "chartURL": format!("oci://{}/fleet/bootstrap-edge-1:v0.0.{version}", registry.host),
            "certificates": certificates,
            "conditions": [condition],
        });
        self.install("Target", "edge-1", json!({ "renderRegistryRef": { "name": "charts" } }), status);
    }

    /// Renders and pushes a chart, and stores its finished RenderTask.
    fn task(
        &self,
        registry: &Endpoint,
        kind: &str,
        repository: &str,
        tag: &str,
        mut config: Value,
    ) -> Digest {
        config["chart"] = json!({ "name": repository.rsplit('/').next(), "version": tag });
        let spec = json!({
            "type": kind,
            kind: config,
            "baseURL": registry.host,
            "repository": repository,
            "tag": tag,
            "plainHTTP": true,
            "ownerKind": "Target",
            "ownerName": "edge-1",
            "ownerNamespace": "fleet",
        });
        let chart = solar_render::render(&serde_json::from_value(spec.clone()).unwrap()).unwrap();
        let chart = Artifact::chart(chart.config, chart.tgz, &chart.annotations);
        self.push(registry, repository, tag, &chart);
        let url = format!("oci://{}/{repository}:{tag}", registry.host);
        let status = json!({ "chartURL": url, "digest": chart.digest().as_str() });
        self.install("RenderTask", &format!("{kind}-{tag}"), spec, status);
        chart.digest().clone()
    }
}
