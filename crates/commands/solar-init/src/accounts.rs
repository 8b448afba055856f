//! The pipeline's accounts. Their tokens are in Secrets, because clouds shorten all other tokens to a day or two.

use serde_json::Value;
use solar_cluster::{Connection, account};
use solar_core::naming::object::ObjectName;

use crate::files::scalar;

/// The accounts for `apply` and for `wait`.
pub(crate) const ACCOUNTS: [&str; 2] = ["solar-apply", "solar-follow"];

/// Returns the objects of the accounts. The Secrets come last, because Kubernetes deletes one whose account is missing.
pub(crate) fn objects(manifests: &str, namespace: &str) -> Result<Vec<Value>, String> {
    let mut objects = solar_input::objects(
        &manifests.replace("namespace: fleet", &format!("namespace: {}", scalar(namespace))),
    )?;
    objects.extend(ACCOUNTS.map(|it| account::token_secret(namespace, &secret(it), it)));
    Ok(objects)
}

fn secret(account: &str) -> String {
    format!("{account}-token")
}

/// Waits until Kubernetes has issued the token of `account`.
pub(crate) async fn token(connection: &Connection, namespace: &str, account: &str) -> Result<String, String> {
    account::issued_token(connection, &ObjectName::new(namespace, &*secret(account))).await
}

pub(crate) fn kubeconfig(
    address: &kube::config::Cluster,
    namespace: &str,
    account: &str,
    token: &str,
) -> Result<String, String> {
    let config = account::kubeconfig(address, namespace, account, token);
    serde_saphyr::to_string(&config).map_err(|_| format!("cannot write the kubeconfig of {account}"))
}

/// Returns whether a saved kubeconfig has `token`. It then stays, because the user may have corrected its address.
pub(crate) fn has_token(saved: &[u8], token: &str) -> bool {
    String::from_utf8_lossy(saved).contains(token)
}
