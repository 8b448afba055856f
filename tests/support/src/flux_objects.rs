//! Objects as Flux leaves them, for a cluster without its controllers.

use serde_json::{Value, json};

const KINDS: [(&str, &str, &str, &str); 2] = [
    ("helm.toolkit.fluxcd.io", "v2", "HelmRelease", "helmreleases"),
    ("source.toolkit.fluxcd.io", "v1", "OCIRepository", "ocirepositories"),
];

/// The CRDs of Flux.
pub fn flux_crds() -> [Value; 2] {
    crds(KINDS)
}

/// A Deployment in `flux-system` that the HelmRelease `release` has installed. It needs all of its three Pods.
pub fn deployment(name: &str, release: &str, available: u32) -> Value {
    let labels =
        json!({ "helm.toolkit.fluxcd.io/name": release, "helm.toolkit.fluxcd.io/namespace": "flux-system" });
    let condition = json!({ "type": "Available", "status": if available == 3 { "True" } else { "False" } });
    let variable = |number| json!({ "name": format!("SETTING_{number}"), "value": "x".repeat(40) });
    let variables = (0..40).map(variable).collect::<Vec<_>>();
    let pod = json!({
        "metadata": { "labels": { "app": name } },
        "spec": { "containers": [{ "name": "app", "image": "app", "env": variables }] },
    });
    json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": { "name": name, "namespace": "flux-system", "labels": labels },
        "spec": { "replicas": 3, "selector": { "matchLabels": { "app": name } }, "template": pod },
        "status": {
            "observedGeneration": 1, "replicas": 3, "readyReplicas": available, "availableReplicas": available,
            "conditions": [condition],
        },
    })
}

/// The objects of the release `name`. The HelmRelease of its workload is `NAME-app`.
pub fn release(name: &str, version: &str) -> Vec<Value> {
    let middle = json!({ "meta.helm.sh/release-name": "bootstrap", "solar.opendefense.cloud/release": name });
    let inner = json!({ "meta.helm.sh/release-name": name, "solar.opendefense.cloud/component": "app" });
    [level(name, &middle, version), level(&format!("{name}-app"), &inner, version)].concat()
}

/// CRDs that accept anything, each for a group, a version, a kind and its plural.
pub fn crds<const N: usize>(kinds: [(&str, &str, &str, &str); N]) -> [Value; N] {
    kinds.map(|(group, version, kind, plural)| {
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

/// A Pod of the Deployment `name`, with a spec of the usual size.
pub fn pod(name: &str, number: u32, status: &Value) -> Value {
    let owner = json!({ "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": format!("{name}-1"), "uid": name, "controller": true });
    let metadata = json!({
        "name": format!("{name}-1-{number}"), "namespace": "flux-system", "labels": { "pod-template-hash": "1" },
        "ownerReferences": [owner],
    });
    let spec = deployment(name, "", 0)["spec"]["template"]["spec"].take();
    json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": status })
}
