//! Objects as Flux leaves them, for a cluster without its controllers.

use serde_json::{Value, json};

const KINDS: [(&str, &str, &str, &str); 2] = [
    ("helm.toolkit.fluxcd.io", "v2", "HelmRelease", "helmreleases"),
    ("source.toolkit.fluxcd.io", "v1", "OCIRepository", "ocirepositories"),
];

/// CRDs that accept anything.
pub fn flux_crds() -> [Value; 2] {
    KINDS.map(|(group, version, kind, plural)| {
        let schema = json!({ "openAPIV3Schema": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } });
        json!({
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": { "name": format!("{plural}.{group}") },
            "spec": {
                "group": group,
                "scope": "Namespaced",
                "names": { "kind": kind, "plural": plural },
                "versions": [{ "name": version, "served": true, "storage": true, "schema": schema, "subresources": { "status": {} } }],
            },
        })
    })
}

/// A HelmRelease and its OCIRepository in `flux-system`, which have installed a chart of this version.
pub fn level(name: &str, annotations: &Value, version: &str) -> [Value; 2] {
    let digest = format!("sha256:{:0>64}", version.replace('.', ""));
    let release = json!({ "status": "deployed", "ociDigest": digest, "chartVersion": version });
    let status = json!({
        "conditions": [{ "type": "Ready", "status": "True", "observedGeneration": 1, "message": "It has succeeded" }],
        "observedGeneration": 1,
        "history": vec![release; 5],
        "lastAttemptedRevision": version,
        "lastAttemptedRevisionDigest": digest,
        "artifact": { "revision": format!("v{version}@{digest}") },
    });
    KINDS.map(|(group, version, kind, _)| {
        json!({
            "apiVersion": format!("{group}/{version}"),
            "kind": kind,
            "metadata": { "name": name, "namespace": "flux-system", "annotations": annotations },
            "spec": { "chartRef": { "name": name }, "values": { "text": "x".repeat(4_000) } },
            "status": status,
        })
    })
}
