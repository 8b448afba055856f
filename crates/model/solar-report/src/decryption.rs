//! Judges the Kustomization that decrypts a Secret. Its messages can quote a password, so they are never passed on.

use serde_json::Value;
use solar_api::names::DECRYPTS_ANNOTATION;

use crate::objects::{annotation, condition};

/// The API group and the kind of a Kustomization.
pub(crate) const KUSTOMIZATION: [&str; 2] = ["kustomize.toolkit.fluxcd.io", "Kustomization"];

/// Returns why the Secret of `kustomization` is not as its chart has it, and what to do.
pub(crate) fn trouble(kustomization: &Value) -> Option<String> {
    let secret = annotation(kustomization, DECRYPTS_ANNOTATION)?;
    let ready = condition(kustomization, "Ready").unwrap_or(&Value::Null);
    let is_applied = kustomization["status"]["observedGeneration"] == kustomization["metadata"]["generation"];
    let keys = kustomization["spec"]["decryption"]["secretRef"]["name"].as_str();
    let keys = keys.map_or_else(
        || "kustomize-controller".to_owned(),
        |it| format!("the Secret {it} in the namespace of Flux"),
    );
    let message = ready["message"].as_str().unwrap_or_default();
    // It retries, and keeps the reason of the last failure only between its attempts.
    let cause = match ready["reason"].as_str().filter(|_| ready["status"] == "False") {
        Some("BuildFailed") if message.contains("secrets \"") && message.contains("\" not found") => {
            format!("{keys} does not exist. Create it, with the key as identity.agekey")
        }
        Some("BuildFailed") => {
            format!(
                "{keys} has no key that fits, or the file was edited without sops. Encrypt the file for a key of this cluster"
            )
        }
        Some("ReconciliationFailed") => format!(
            "Kubernetes refuses it, as for a missing namespace, a changed type, or `data` that is no Base64. Flux's message may quote \
             a password, so read it on the cluster, in the Kustomization {}",
            kustomization["metadata"]["name"].as_str().unwrap_or_default()
        ),
        // Without its chart, Flux leaves the Secret as it is.
        _ if is_applied => return None,
        Some(_) => "Flux cannot read its chart".to_owned(),
        None if ready["status"] == "Unknown" => {
            format!("Flux is still trying. Check that {keys} has a key that fits")
        }
        None => "Flux has not looked at it. Check that kustomize-controller runs".to_owned(),
    };
    Some(format!("The encrypted Secret {secret} is not applied: {cause}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_cause_is_in_our_own_words() {
        let missing = r#"secrets "sops-keys" not found"#;
        for (observed, status, reason, message, expected) in [
            (2, "True", "ReconciliationSucceeded", "", None),
            (2, "Unknown", "Progressing", "", None),
            (2, "False", "ArtifactFailed", "", None),
            (2, "False", "BuildFailed", "hunter2", Some("has no key that fits")),
            (
                1,
                "False",
                "BuildFailed",
                "hunter2",
                Some("the Secret sops-keys in the namespace of Flux has no key"),
            ),
            (1, "False", "BuildFailed", missing, Some("does not exist")),
            (1, "False", "ReconciliationFailed", "hunter2", Some("Kubernetes refuses it")),
            (1, "False", "ArtifactFailed", "hunter2", Some("cannot read its chart")),
            (1, "Unknown", "Progressing", "", Some("still trying")),
            (1, "True", "ReconciliationSucceeded", "", Some("kustomize-controller runs")),
        ] {
            let ready = json!({ "type": "Ready", "status": status, "reason": reason, "message": message });
            let mut object = json!({
                "metadata": { "generation": 2, "annotations": { DECRYPTS_ANNOTATION: "shop/db" } },
                "spec": { "decryption": { "secretRef": { "name": "sops-keys" } } },
                "status": { "observedGeneration": observed, "conditions": [ready] },
            });
            let found = trouble(&object);
            assert_eq!(found.is_some(), expected.is_some(), "{ready}");
            assert!(
                found.iter().zip(expected).all(|(it, part)| it.contains(part) && !it.contains("hunter2")),
                "{found:?}"
            );
            object["metadata"]["annotations"].take();
            assert_eq!(trouble(&object), None);
        }
    }
}
