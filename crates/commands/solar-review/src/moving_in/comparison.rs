//! Decides whether two sets of objects are the same ones, and which Pods a change from one to the other restarts.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{Hooks, Replacement};
use crate::configuration::{names_secret, pod_template};
use crate::objects::{Key, Objects, RANDOM, Role, decode_secret, random_paths};
use crate::{danger, generated};

/// The most characters of a value that a difference shows.
const MAX_SHOWN: usize = 100;

/// Objects without what a Release adds to all that it delivers.
pub(super) struct Comparable {
    objects: Objects,
    /// The Secrets whose names have the hash of a ciphertext. Flux's own build hashes the decrypted file.
    rehashed: Vec<Key>,
}

pub(super) fn hooks(objects: &Objects) -> Hooks {
    let mut hooks = Hooks::default();
    for (key, object) in objects {
        let annotations = &object.value["metadata"]["annotations"];
        match annotations["helm.sh/hook"].as_str() {
            Some(events) => hooks.events.extend(events.split(',').map(|it| it.trim().to_owned())),
            None => hooks.of_argo.extend(annotations.get("argocd.argoproj.io/hook").map(|_| key.title())),
        }
    }
    hooks
}

impl Comparable {
    /// Takes the objects that the other tool has rendered.
    pub fn old(mut objects: Objects, replacement: &Replacement) -> Self {
        for object in objects.values_mut().filter(|it| it.role != Role::Definition) {
            let Some(metadata) = object.value.get_mut("metadata").filter(|it| it.is_object()) else {
                continue;
            };
            for field in ["labels", "annotations"] {
                for (key, value) in replacement.metadata[field].as_object().into_iter().flatten() {
                    if metadata[field].is_object() || metadata[field].is_null() {
                        metadata[field][key] = value.clone();
                    }
                }
            }
        }
        Self::of(objects, Vec::new())
    }

    /// Takes the objects of a Release.
    pub fn new(mut objects: Objects) -> Self {
        let mut rehashed = Vec::new();
        for (key, object) in
            objects.iter_mut().filter(|(key, it)| key.is_secret() && it.value["sops"].is_object())
        {
            // A Secret that is encrypted as a whole has its keys there.
            let is_generated = object.value["sops"].as_object().is_some_and(serde_json::Map::is_empty);
            rehashed.extend((is_generated && generated::stem(&key.name).is_some()).then(|| key.clone()));
            decode_secret(&mut object.value);
        }
        Self::of(objects, rehashed)
    }

    fn of(mut objects: Objects, rehashed: Vec<Key>) -> Self {
        for object in objects.values_mut() {
            let Some(fields) = object.value.as_object_mut() else { continue };
            fields.remove("sops");
            let Some(Value::Object(metadata)) = fields.get_mut("metadata") else { continue };
            if let Some(Value::Object(annotations)) = metadata.get_mut("annotations") {
                annotations.remove("helm.sh/resource-policy");
            }
            metadata.retain(|_, it| it.as_object().is_none_or(|it| !it.is_empty()));
        }
        Self { objects, rehashed }
    }

    /// Returns a sentence for each object that `new` has otherwise. It may lack objects of the `dispensable` groups and kinds.
    pub fn differences(&self, new: &Self, dispensable: &BTreeSet<[String; 2]>) -> Vec<String> {
        let keys: BTreeSet<&Key> = self.objects.keys().chain(new.objects.keys()).collect();
        let difference = |key: &Key| match (self.objects.get(key), new.objects.get(key)) {
            (Some(old), Some(new)) => {
                let (path, old, new) = first_difference(&old.value, &new.value, "")?;
                Some(format!("{}: {}", key.title(), describe(key, path.trim_start_matches('.'), old, new)))
            }
            (Some(_), None) if dispensable.contains(&[key.group.clone(), key.kind.clone()]) => None,
            (Some(_), None) => Some(format!("{} is missing", key.title())),
            (None, _) => Some(format!("{} is new", key.title())),
        };
        keys.into_iter().filter_map(difference).collect()
    }

    /// Returns a sentence for each object in which `new` changes an immutable field.
    pub fn refusals(&self, new: &Self) -> Vec<String> {
        let lasting =
            new.objects.iter().filter(|(key, it)| it.role != Role::Hook && !key.name.contains(RANDOM));
        let refusals = lasting.filter_map(|(key, new)| {
            let why = danger::of_change(key, &self.objects.get(key)?.value, &new.value)?;
            Some(format!("{}: with the new version of its chart, {why}", key.title()))
        });
        refusals.collect()
    }

    /// Returns the workloads whose Pods are replaced by a change to `new`.
    pub fn restarts(&self, new: &Self) -> BTreeSet<String> {
        let restarts = |key: &Key, template: &Value| {
            self.objects.get(key).and_then(|old| pod_template(key, old)) != Some(template)
                || !random_paths(template).is_empty()
                || new
                    .rehashed
                    .iter()
                    .any(|it| it.namespace == key.namespace && names_secret(template, &it.name))
        };
        let workloads = new.objects.iter().filter_map(|(key, it)| Some((key, pod_template(key, it)?)));
        workloads.filter(|(key, template)| restarts(key, template)).map(|(key, _)| key.title()).collect()
    }

    pub fn random_secrets(&self) -> BTreeSet<String> {
        let secrets = self.objects.iter().filter(|(key, it)| key.is_secret() && it.role != Role::Hook);
        secrets.filter(|(_, it)| !random_paths(&it.value).is_empty()).map(|(key, _)| key.title()).collect()
    }
}

/// Returns the path of the first field that differs, with both values. The label with the version of the chart does not count.
fn first_difference<'a>(
    old: &'a Value,
    new: &'a Value,
    path: &str,
) -> Option<(String, &'a Value, &'a Value)> {
    let is_alike = match (old, new) {
        _ if old == new || old == RANDOM || new == RANDOM => true,
        (Value::Object(before), Value::Object(after)) => {
            let keys: BTreeSet<_> = before.keys().chain(after.keys()).collect();
            let is_version = |key: &str| path.ends_with("metadata.labels") && key == "helm.sh/chart";
            let mut keys = keys.into_iter().filter(|it| !is_version(it));
            return keys.find_map(|key| first_difference(&old[key], &new[key], &format!("{path}.{key}")));
        }
        (Value::Array(before), Value::Array(after)) if before.len() == after.len() => {
            let mut pairs = before.iter().zip(after).enumerate();
            return pairs.find_map(|(at, (old, new))| first_difference(old, new, &format!("{path}[{at}]")));
        }
        (Value::Number(old), Value::Number(new)) => {
            (old.is_f64() || new.is_f64()) && old.as_f64() == new.as_f64()
        }
        // Two random words may begin or end alike, so the masks of a line can differ.
        (Value::String(old), Value::String(new)) if old.contains(RANDOM) || new.contains(RANDOM) => {
            let is_alike =
                |(old, new): (&str, &str)| old == new || old.contains(RANDOM) || new.contains(RANDOM);
            old.lines().count() == new.lines().count() && old.lines().zip(new.lines()).all(is_alike)
        }
        _ => false,
    };
    (!is_alike).then(|| (path.to_owned(), old, new))
}

fn filled(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|it| !it.is_empty())
}

/// Any text or number of a workload may be a password. So only fields that never have one are shown with their values.
fn describe(key: &Key, path: &str, old: &Value, new: &Value) -> String {
    let is_public = path.contains("metadata.labels.")
        || [".image", ".replicas", "Port", ".port"].iter().any(|it| path.ends_with(it))
            && !path.starts_with("data.");
    let shown = |value: &Value| {
        let text = value.to_string();
        let is_plain = !value.is_object() && !value.is_array() && text.len() <= MAX_SHOWN;
        (is_public && is_plain && !key.is_secret()).then_some(text)
    };
    match (old, new, shown(old).zip(shown(new))) {
        (Value::Null, ..) => format!("{path} is new"),
        (_, Value::Null, _) => format!("{path} is missing"),
        (.., Some((old, new))) => format!("{path} changes from {old} to {new}"),
        (Value::Number(_) | Value::Bool(_), Value::String(_), _) => format!("{path} becomes text"),
        (Value::String(old), Value::String(new), _)
            if filled(old).eq(filled(new)) && old.lines().count() < new.lines().count() =>
        {
            format!("{path} gains empty lines, as folded text (`>`) does in Flux. Write it with `|`")
        }
        _ => format!("{path} changes"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::objects::collect;

    fn side(kind: &str, mut fields: Value) -> Comparable {
        (fields["apiVersion"], fields["kind"]) =
            (json!(if kind == "Deployment" { "apps/v1" } else { "v1" }), json!(kind));
        fields["metadata"]["name"] = json!("a");
        Comparable::new(collect(Vec::new(), vec![fields], "own"))
    }

    #[test]
    fn a_difference_names_its_field_and_shows_no_value_that_could_be_a_password() {
        let label = |key: &str, value: &str| json!({ "metadata": { "labels": { key: value } } });
        let keep = json!({ "metadata": { "annotations": { "helm.sh/resource-policy": "keep" } } });
        let spec = |key: &str, value: Value| json!({ "spec": { key: value } });
        let data = |value: &str| json!({ "stringData": { "a.image": value } });
        for (kind, old, new, expected) in [
            ("Pod", json!({}), keep, ""),
            ("Pod", label("helm.sh/chart", "a-1"), label("helm.sh/chart", "a-1_0"), ""),
            ("Pod", spec("a", json!(1)), spec("a", json!(1.0)), ""),
            ("Pod", spec("a", json!("x <random>\ny")), spec("a", json!("<random>\ny")), ""),
            (
                "Pod",
                spec("a", json!("<random>\ny")),
                spec("a", json!("<random>\nz")),
                "Pod a: spec.a changes",
            ),
            ("Pod", label("b", "1"), label("b", "2"), r#"Pod a: metadata.labels.b changes from "1" to "2""#),
            (
                "Pod",
                spec("image", json!("a")),
                spec("image", json!("b")),
                r#"Pod a: spec.image changes from "a" to "b""#,
            ),
            ("Pod", spec("pin", json!(1234)), spec("pin", json!("1234")), "Pod a: spec.pin becomes text"),
            ("Pod", spec("a", json!([1])), spec("b", json!([1])), "Pod a: spec.a is missing"),
            ("Secret", data("s3cret"), data("other"), "Secret a: stringData.a.image changes"),
        ] {
            assert_eq!(side(kind, old).differences(&side(kind, new), &BTreeSet::new()).concat(), expected);
        }
    }

    #[test]
    fn only_a_dispensable_kind_may_be_missing() {
        let (old, new) = (side("Pod", json!({})), side("Service", json!({})));
        assert_eq!(old.differences(&new, &BTreeSet::new()), ["Pod a is missing", "Service a is new"]);
        let kinds = ["Pod", "Service"].map(|it| [String::new(), it.to_owned()]).into();
        assert_eq!(old.differences(&new, &kinds), ["Service a is new"]);
    }

    #[test]
    fn another_or_a_random_template_restarts_pods_and_another_selector_is_refused() {
        let workload = |(selector, label): (&str, &str)| {
            let template =
                json!({ "metadata": { "labels": { "helm.sh/chart": label } }, "spec": { "containers": [] } });
            side("Deployment", json!({ "spec": { "selector": { "a": selector }, "template": template } }))
        };
        for (old, new, expected) in [
            (("1", "1"), ("1", "1"), [0, 0]),
            (("1", "1"), ("1", "2"), [1, 0]),
            (("1", RANDOM), ("1", RANDOM), [1, 0]),
            (("1", "1"), ("2", "1"), [0, 1]),
        ] {
            let (before, after) = (workload(old), workload(new));
            assert_eq!(
                [before.restarts(&after).len(), before.refusals(&after).len()],
                expected,
                "{old:?} {new:?}"
            );
        }
    }
}
