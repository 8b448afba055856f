//! Signing Secrets, and the signatures in the embedded registry.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use oci_embedded::RegistryStore;
use oci_registry::{Digest, Reference};
use serde_json::{Map, Value, json};

/// Returns the Secret `signing` with these entries. Each has a value of its own.
pub fn signing_secret(namespace: &str, entries: &[&str]) -> Value {
    let value = |entry| STANDARD.encode(format!("sesame-{entry}-0123456789abcdef0123456789"));
    let data: Map<_, _> = entries.iter().map(|entry| ((*entry).to_owned(), value(entry).into())).collect();
    json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "signing", "namespace": namespace }, "data": data })
}

/// Returns the patch that makes a Registry sign with that Secret.
pub fn signs() -> Value {
    json!({ "spec": { "signingSecretRef": { "name": "signing" } } })
}

/// Returns the certificates in the status of `target`, in base64 without the lines of PEM.
pub fn certificates(target: &Value) -> BTreeSet<String> {
    let all = target["status"]["certificates"].as_object().into_iter().flat_map(Map::values);
    all.map(|pem| pem.as_str().unwrap().lines().filter(|line| !line.starts_with('-')).collect()).collect()
}

/// Returns the tag of the index that lists the signatures of `chart`.
pub fn index_tag(chart: &Digest) -> String {
    chart.as_str().replace(':', "-")
}

/// Returns the certificates of the complete signatures that the index of `chart` lists.
pub fn signers(store: &RegistryStore, repository: &str, chart: &Digest) -> BTreeSet<String> {
    let parse = |bytes: bytes::Bytes| serde_json::from_slice::<Value>(&bytes).unwrap();
    let digest = |descriptor: &Value| descriptor["digest"].as_str().unwrap().parse::<Digest>().unwrap();
    let index = store.manifest(repository, &Reference::tag(index_tag(chart))).map(parse).unwrap_or_default();
    let signer = |entry: &Value| {
        let manifest = parse(store.manifest(repository, &Reference::Digest(digest(entry)))?);
        assert_eq!(digest(&manifest["subject"]), *chart);
        let envelope = parse(store.blob(repository, &digest(&manifest["layers"][0]))?);
        Some(envelope["header"]["x5c"][0].as_str().unwrap().to_owned())
    };
    index["manifests"].as_array().into_iter().flatten().filter_map(signer).collect()
}
