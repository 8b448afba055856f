//! The form in which a chart has Secrets that SOPS has encrypted.

use std::sync::LazyLock;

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

/// [`TEMPLATE`] for a chart whose Pods read copies. Any edit of that one would give each chart with encrypted Secrets a new version.
///
/// The mark of a copy is the name of its original. All its versions share one Kustomization, so Flux only deletes the earlier copy
/// once it has decrypted the next one.
pub(super) static WITH_COPIES: LazyLock<String> = LazyLock::new(|| {
    let edits = [
        (
            "{{- $_ := unset $secret $mark }}",
            "{{- $original := get $secret $mark }}\n{{- $isCopy := kindIs \"string\" $original }}\n{{- $_ := unset $secret $mark }}",
        ),
        ("\".\" $secret.metadata.name }}", "\".\" (ternary $original $secret.metadata.name $isCopy) }}"),
        ("(sha256sum $id |", "(print $id (ternary \"/copy\" \"\" $isCopy) | sha256sum |"),
    ];
    edits.into_iter().fold(TEMPLATE.to_owned(), |text, (old, new)| text.replacen(old, new, 1))
});

/// Returns whether the chart in `files` has encrypted Secrets.
pub(super) fn is_wrapped(files: &Files) -> bool {
    super::has_template(files, TEMPLATE) || super::has_template(files, &WITH_COPIES)
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_chart_with_copies_differs_from_the_released_template() {
        assert_eq!(
            solar_core::naming::hash::sha256_hex(TEMPLATE.as_bytes()),
            "8cb6404f1309007d8050b7e30ff33b9cf877ad93f6bc3c4902480f772fc377cd"
        );
        assert_eq!(WITH_COPIES.matches("$isCopy").count(), 3);
    }
}
