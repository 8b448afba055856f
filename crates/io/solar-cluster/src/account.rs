//! The login of a ServiceAccount on the management cluster.

use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use serde_json::{Value, json};
use solar_core::naming::object::ObjectName;
use solar_fleet::Problem;

use crate::throttling::LONGEST_WAIT;
use crate::{Connection, explain};

/// How often, and after which pause, to look for the token in a new Secret.
const LOOKS: (u32, Duration) = (240, Duration::from_millis(250));
/// How long one look may take.
const TIMEOUT: Duration = Duration::from_secs(25).saturating_add(LONGEST_WAIT);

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

/// Waits until Kubernetes has put a token into the [`token_secret`] with this `name`. Fails after a minute.
pub async fn issued_token(connection: &Connection, name: &ObjectName) -> Result<String, String> {
    let api: Api<Secret> = Api::namespaced(connection.client.clone(), &name.namespace);
    for _ in 0..LOOKS.0 {
        let answer = tokio::time::timeout(TIMEOUT, api.get_opt(&name.name)).await;
        let answer = answer.map_or(Err(Problem::TimedOut(TIMEOUT)), |it| it.map_err(Problem::from));
        let secret =
            answer.map_err(|problem| explain(&format!("Secret {name}"), &connection.url, &problem))?;
        let token = secret.and_then(|it| String::from_utf8(it.data?.remove("token")?.0).ok());
        if let Some(token) = token.filter(|it| !it.is_empty()) {
            return Ok(token);
        }
        tokio::time::sleep(LOOKS.1).await;
    }
    Err(format!("Kubernetes has put no token into Secret {name}: check that its token controller runs"))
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
