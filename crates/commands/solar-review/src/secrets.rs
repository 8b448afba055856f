//! Shows an encrypted Secret in place of its Kustomization, and finds the changes of Secrets that a rollout would not judge.

use serde_json::{Value, json};
use solar_api::{HealthCheck, HelmSettings};
use solar_render::folder::encrypted_secret;

use crate::objects::{self, Object, Objects};
use crate::{ObjectChange, upgrade};

/// The fields in the metadata of SOPS that change with each edit, or say nothing about the keys.
const NOISE: [&str; 5] = ["created_at", "enc", "lastmodified", "mac", "version"];

fn drop_noise(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|key, it| !NOISE.contains(&key.as_str()) && *it != json!([]));
            fields.values_mut().for_each(drop_noise);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_noise),
        _ => {}
    }
}

/// Replaces the Kustomization of an encrypted Secret with that Secret, whose field `sops` names its keys.
pub(crate) fn for_comparison(object: &mut Value, keep: &[String]) {
    let Some(mut secret) = encrypted_secret(object) else { return };
    if !secret["sops"].is_object() {
        secret["sops"] = json!({});
    }
    drop_noise(&mut secret["sops"]);
    objects::keep(&mut secret, keep);
    *object = secret;
}

/// The same, without all that only the key could show to be valid.
pub(crate) fn for_checks(object: &mut Value) {
    let Some(Value::Object(mut secret)) = encrypted_secret(object) else { return };
    secret.retain(|field, _| field != "sops" && field != "type");
    let entries = secret.iter_mut().filter(|(field, _)| ["data", "stringData"].contains(&field.as_str()));
    entries.filter_map(|(_, it)| it.as_object_mut()).flatten().for_each(|(_, it)| *it = "".into());
    *object = secret.into();
}

/// Marks the `changes` through which a Secret passes between Helm and kustomize-controller, neither of which knows of the other.
pub(crate) fn mark_new_owners(changes: &mut [ObjectChange], old: &Objects, new: &Objects) {
    let is_encrypted = |it: &Object| it.value["sops"].is_object();
    for (key, after) in new.iter().filter(|(key, _)| key.is_secret()) {
        let danger = match (old.get(key).map(is_encrypted), is_encrypted(after)) {
            (Some(false), true) => {
                "it becomes encrypted, so Helm deletes it, and Flux may take minutes to bring it back"
            }
            (Some(true), false) => {
                "it is no longer encrypted, so Helm refuses it, or Flux deletes it afterwards"
            }
            _ => continue,
        };
        upgrade::mark(changes, key, &format!("{danger}. Give it a new name in the same commit"));
    }
}

/// Returns a warning if `objects` have an ExternalSecret whose health nothing judges.
pub(crate) fn unjudged(objects: &Objects, helm: &HelmSettings) -> Option<String> {
    let has_external = objects.keys().any(|it| [&*it.group, &*it.kind] == HealthCheck::EXTERNAL_SECRET);
    let is_judged = helm.health_check_exprs.iter().any(|it| it.judges(HealthCheck::EXTERNAL_SECRET));
    (has_external && !is_judged).then(|| {
        format!(
            "a broken ExternalSecret would pass all stages: add {} to spec.helm.healthCheckExprs",
            HealthCheck::FOR_EXTERNAL_SECRETS
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::difference;

    /// Each word is a kind, a name and its content. The kind `Sops` is an encrypted Secret.
    fn workload(words: &str) -> Objects {
        let object = |word: &str| {
            let [kind, name, text] = word.split(':').collect::<Vec<_>>()[..] else { panic!("{word}") };
            let version = if kind == "ExternalSecret" { "external-secrets.io/v1" } else { "v1" };
            let mut object = json!({ "apiVersion": version, "kind": kind, "metadata": { "name": name }, "data": { "a": text } });
            if kind == "Sops" {
                (object["kind"], object["sops"]) = (json!("Secret"), json!({ "mac": text }));
                let patch = json!([{ "value": object }]).to_string();
                let metadata = json!({ "annotations": { solar_api::names::DECRYPTS_ANNOTATION: name } });
                object = json!({ "kind": "Kustomization", "metadata": metadata, "spec": { "patches": [{ "patch": patch }] } });
            }
            for_comparison(&mut object, &[]);
            object
        };
        objects::collect(Vec::new(), words.split_whitespace().map(object).collect(), "own")
    }

    #[test]
    fn a_change_of_secrets_is_dangerous_or_unjudged() {
        let rule = json!({ "healthCheckExprs": [{ "apiVersion": "external-secrets.io/v1", "kind": "ExternalSecret" }] });
        for (before, after, helm, expected) in [
            ("Sops:a:1 Pod:b:1", "Sops:a:2 Pod:b:2", &json!({}), ""),
            ("Sops:a:1", "Sops:a:1", &json!({}), ""),
            ("Secret:a:1 Pod:b:1", "Sops:a:1 Pod:b:2", &json!({}), "it becomes"),
            ("Sops:a:1 Pod:b:1", "Secret:a:1 Pod:b:2", &json!({}), "it is"),
            ("Secret:a:1", "Sops:b:1", &json!({}), ""),
            ("", "ExternalSecret:a:1", &json!({}), "a broken"),
            ("", "ExternalSecret:a:1", &rule, ""),
        ] {
            let (old, new) = (workload(before), workload(after));
            let mut changes = difference::between(Some(&old), Some(&new), true);
            mark_new_owners(&mut changes, &old, &new);
            let warnings = unjudged(&new, &serde_json::from_value(helm.clone()).unwrap());
            let all: Vec<_> = changes.into_iter().filter_map(|it| it.danger).chain(warnings).collect();
            let starts: Vec<_> = all.iter().flat_map(|it| it.split(' ').take(2)).collect();
            assert_eq!(starts.join(" "), expected, "{before} to {after}");
        }
    }
}
