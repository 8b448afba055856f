//! The form in which a chart has Secrets that SOPS has encrypted.

use serde_json::Value;
use solar_api::JsonObject;
use solar_api::names::DECRYPTS_ANNOTATION;

use super::{Files, TEMPLATE_PATH};

pub(super) const TEMPLATE: &str = include_str!("../../templates/folder/secrets.yaml");
/// Where the template that prints the objects moves.
pub(super) const INNER_PATH: &str = "templates/_objects.tpl";
/// The field by which the template recognizes such a Secret.
const MARK: &str = "x-solar-encrypted";
/// The only file that the Kustomizations read. Their patches replace it.
const STUB: (&str, &str) = ("sops/stub.yaml", "apiVersion: v1\nkind: Secret\nmetadata:\n  name: stub\n");

/// The flag with which Helm renders such a chart without a cluster.
pub const DECRYPTION_FLAG: &str = "--set-string=solar.namespace=flux-system,solar.source=workload";

/// Makes the chart hand `secret` to Flux for decryption.
pub fn mark_encrypted(secret: &mut JsonObject) {
    secret.insert(MARK.to_owned(), true.into());
}

pub(super) fn is_marked(object: &JsonObject) -> bool {
    object.contains_key(MARK)
}

/// Turns the template in `files` into a helper, and adds the template that prints the Kustomizations.
pub(super) fn wrap(files: &mut Files) {
    let inner = files.insert(TEMPLATE_PATH.to_owned(), TEMPLATE.as_bytes().to_vec());
    files.insert(INNER_PATH.to_owned(), inner.unwrap_or_default());
    files.insert(STUB.0.to_owned(), STUB.1.as_bytes().to_vec());
}

/// Returns the encrypted Secret for which a chart has printed `object`, if that is one of its Kustomizations.
pub fn encrypted_secret(object: &Value) -> Option<Value> {
    object["metadata"]["annotations"]
        .get(DECRYPTS_ANNOTATION)
        .filter(|_| object["kind"] == "Kustomization")?;
    let operations: Value = serde_json::from_str(object["spec"]["patches"][0]["patch"].as_str()?).ok()?;
    Some(operations[0]["value"].clone()).filter(Value::is_object)
}
