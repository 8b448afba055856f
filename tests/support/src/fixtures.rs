//! Loads what earlier releases of the controller have pushed and stored. `tests/fixtures/README.md` describes the folders.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use http::{Method, Request};
use oci_registry::{Artifact, Endpoint, Reference, RegistryClient, chart_layer};
use serde::Deserialize;
use serde_json::{Value, json};

/// The host of the registry in all fixtures.
pub const HOST: &str = "charts.test";

/// The folders with the same fleet from each earlier template. They are named like the namespace of their objects.
pub const FLEETS: [&str; 8] = [
    "template-1",
    "template-2",
    "template-3",
    "template-4",
    "template-5",
    "template-6",
    "template-7",
    "template-8",
];

/// How much of the old objects the API server has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Objects {
    /// Everything that the old controller has stored, with status.
    Stored,
    /// Only the manifests of the user, as after a restore from git.
    Manifests,
}

fn file(folder: &str, name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../fixtures").join(folder).join(name)
}

/// Pushes the charts of a folder with their original digests.
pub async fn push_charts(folder: &str, client: &RegistryClient, endpoint: &Endpoint) {
    #[derive(Deserialize)]
    struct Chart {
        repository: String,
        tag: String,
        digest: String,
        file: String,
        config: String,
        annotations: BTreeMap<String, String>,
    }
    for line in std::fs::read_to_string(file(folder, "charts.jsonl")).unwrap().lines() {
        let chart: Chart = serde_json::from_str(line).unwrap();
        let tgz = std::fs::read(file(folder, &chart.file)).unwrap();
        let artifact = Artifact::chart(chart.config, tgz, &chart.annotations);
        let digest = client.push(endpoint, &chart.repository, &chart.tag, &artifact).await.unwrap();
        assert_eq!(digest.as_str(), chart.digest, "{}", chart.file);
    }
}

/// Returns the digest of a chart's manifest and the packaged chart, or `None` if it does not exist.
pub async fn pull_chart(
    client: &RegistryClient,
    endpoint: &Endpoint,
    repository: &str,
    tag: &str,
) -> Option<(String, Bytes)> {
    let manifest = client.manifest(endpoint, repository, &Reference::tag(tag)).await.unwrap()?;
    let (layer, _) = chart_layer(&manifest.bytes)?;
    let tgz = client.blob(endpoint, repository, &layer, 1 << 20).await.unwrap()?;
    Some((oci_registry::Digest::of(&manifest.bytes).to_string(), tgz))
}

/// Creates the objects of a folder in its namespace, which must exist.
pub async fn create_objects(folder: &str, client: &kube::Client, which: Objects) {
    // The API server assigns new UIDs. Owners come before their dependents.
    let mut uids: Vec<(String, String)> = Vec::new();
    for line in std::fs::read_to_string(file(folder, "objects.jsonl")).unwrap().lines() {
        let line = uids.iter().fold(line.to_owned(), |line, (old, new)| line.replace(old, new));
        let mut object: Value = serde_json::from_str(&line).unwrap();
        let kind = object["kind"].as_str().unwrap().to_owned();
        if which == Objects::Manifests && kind.starts_with("Render") {
            continue;
        }
        let status = object.as_object_mut().unwrap().remove("status");
        let metadata = object["metadata"].as_object_mut().unwrap();
        let uid = metadata.remove("uid").unwrap();
        metadata.retain(|field, _| match which {
            Objects::Stored => field != "resourceVersion",
            Objects::Manifests => field == "name",
        });

        let path = collection(&kind, folder);
        let created = send(client, Method::POST, &path, &object).await;
        let [old, new] = [&uid, &created["metadata"]["uid"]].map(|uid| uid.as_str().unwrap().to_owned());
        // The status of a rollout names its own Release. The writer stays, because the charts record it.
        let (of_writer, of_new_writer) = (format!(r#""writer":"{old}"#), format!(r#""writer":"{new}"#));
        let status = status.map(|it| it.to_string().replace(&old, &new).replace(&of_new_writer, &of_writer));
        let status = status.map(|it| serde_json::from_str::<Value>(&it).unwrap());
        uids.push((old, new));
        if let Some(status) = status.filter(|_| which == Objects::Stored) {
            let path = format!("{path}/{}/status", object["metadata"]["name"].as_str().unwrap());
            send(client, Method::PATCH, &path, &json!({ "status": status })).await;
        }
    }
}

/// Returns the API path of a kind in a namespace.
pub fn collection(kind: &str, namespace: &str) -> String {
    let root = match kind {
        "Secret" | "ConfigMap" | "Pod" => "api/v1",
        "HelmRelease" => "apis/helm.toolkit.fluxcd.io/v2",
        "OCIRepository" => "apis/source.toolkit.fluxcd.io/v1",
        _ => "apis/solar.opendefense.cloud/v1alpha1",
    };
    let kind = kind.to_lowercase();
    let plural = kind.strip_suffix('y').map_or_else(|| format!("{kind}s"), |stem| format!("{stem}ies"));
    format!("/{root}/namespaces/{namespace}/{plural}")
}

/// Sends a request that must succeed. A patch is a merge patch.
pub async fn send(client: &kube::Client, method: Method, path: &str, body: &Value) -> Value {
    let content = if method == Method::PATCH { "application/merge-patch+json" } else { "application/json" };
    let body = if body.is_null() { Vec::new() } else { body.to_string().into_bytes() };
    let request = Request::builder().method(&method).uri(path).header("content-type", content);
    let response = client.request(request.body(body).unwrap()).await;
    response.unwrap_or_else(|error| panic!("{method} {path}: {error}"))
}
