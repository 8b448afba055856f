//! The login of a ServiceAccount on the management cluster.

use serde_json::{Value, json};

/// Returns the Secret `name`, in which Kubernetes puts a token of `account` that never expires.
pub fn token_secret(namespace: &str, name: &str, account: &str) -> Value {
    let annotations = json!({ "kubernetes.io/service-account.name": account });
    json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": { "name": name, "namespace": namespace, "annotations": annotations },
        "type": "kubernetes.io/service-account-token",
    })
}

/// Returns a kubeconfig for the management cluster at `address`.
pub fn kubeconfig(address: &kube::config::Cluster, namespace: &str, user: &str, token: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{ "name": "management", "cluster": address }],
        "users": [{ "name": user, "user": { "token": token } }],
        "contexts": [{ "name": "management", "context": { "cluster": "management", "user": user, "namespace": namespace } }],
        "current-context": "management",
    })
}
