//! Brings the objects of a build into the form that is applied.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use kube::Client;
use serde_json::{Value, json};
use solar_api::names::{
    APPLIED_ANNOTATION, LAST_APPLIED_ANNOTATION, SET_LABEL, SOURCE_COMMIT_ANNOTATION,
    SOURCE_CONTENT_ANNOTATION, SOURCE_FILE_ANNOTATION, SOURCE_FOLDER_ANNOTATION,
    SOURCE_REPOSITORY_ANNOTATION, SOURCE_SUBJECT_ANNOTATION,
};
use solar_build::{Object, defaults};
use solar_rollout::PAUSED_ANNOTATION;

use super::api::{Discovery, Resource};
use crate::fields;
use crate::record::Key;

/// The annotations that say where in the checkout a Release comes from.
pub(super) const LOCATION: [&str; 3] =
    [SOURCE_FILE_ANNOTATION, SOURCE_FOLDER_ANNOTATION, defaults::ANNOTATION];
/// The annotations that differ with each commit.
pub(super) const COMMIT: [&str; 3] =
    [SOURCE_COMMIT_ANNOTATION, SOURCE_SUBJECT_ANNOTATION, SOURCE_REPOSITORY_ANNOTATION];
/// The marks of `kubectl apply`. An object that keeps the label could be pruned by an old job.
pub(super) const MARKS_OF_KUBECTL: [[&str; 3]; 2] = [
    ["metadata", "annotations", LAST_APPLIED_ANNOTATION],
    ["metadata", "labels", "applyset.kubernetes.io/part-of"],
];
/// See [`PAUSED_ANNOTATION`].
pub(super) const PAUSE_MARK: [&str; 3] = ["metadata", "annotations", PAUSED_ANNOTATION];
const OWN_MARKS: [[&str; 3]; 3] =
    [["metadata", "annotations", APPLIED_ANNOTATION], ["metadata", "labels", SET_LABEL], PAUSE_MARK];
/// The metadata that the output of `kubectl get` has, and that belongs to the server.
const FROM_SERVER: [&str; 6] =
    ["creationTimestamp", "generation", "managedFields", "resourceVersion", "selfLink", "uid"];

/// An object in the files.
pub(super) struct Manifest {
    pub key: Key,
    pub resource: Resource,
    pub object: Object,
}

impl Manifest {
    /// Returns the value of [`Stamp::manifest`](crate::stamp::Stamp::manifest).
    pub fn hash(&self) -> String {
        hash(&self.object.value)
    }

    /// Returns an error about this object.
    pub fn error(&self, why: impl std::fmt::Display) -> String {
        format!("{}: {}: {why}", self.object.file, self.key)
    }
}

/// Like [`Manifest::hash`], for a [normalized](normalize) object.
pub(super) fn hash(object: &Value) -> String {
    fields::hash(&without_notes(object))
}

/// Returns `object` without its status, and without what only says who has applied it, and from where.
pub(super) fn without_notes(object: &Value) -> Value {
    let mut bare = object.clone();
    strip(&mut bare);
    for key in COMMIT.into_iter().chain(LOCATION).chain([SOURCE_CONTENT_ANNOTATION]) {
        fields::remove(&mut bare, &["metadata", "annotations", key]);
    }
    for field in ["labels", "annotations"] {
        if bare["metadata"][field].is_null() {
            bare["metadata"][field] = json!({});
        }
    }
    bare
}

fn strip(object: &mut Value) {
    fields::remove(object, &["status"]);
    for field in FROM_SERVER {
        fields::remove(object, &["metadata", field]);
    }
    for path in MARKS_OF_KUBECTL.iter().chain(&OWN_MARKS) {
        fields::remove(object, path);
    }
}

/// Returns whether `key` is a CRD.
pub(super) fn is_crd(key: &Key) -> bool {
    key.group == "apiextensions.k8s.io" && key.kind == "CustomResourceDefinition"
}

/// Returns when an object is applied: after those that it needs. Pruning has the reverse order.
pub(super) fn rank(key: &Key) -> u8 {
    match key.own_kind() {
        None if key.is_core("Namespace") || is_crd(key) => 0,
        // Kubernetes deletes the token Secret of an account that does not exist yet.
        None if key.is_core("ServiceAccount") => 1,
        None if key.kind.ends_with("RoleBinding") => 3,
        None => 2,
        Some("Registry" | "ReferenceGrant") => 4,
        Some("RegistryBinding" | "Component") => 5,
        Some("Target" | "ComponentVersion") => 6,
        Some("Release") => 7,
        Some(_) => 8,
    }
}

/// Returns the manifests in the order in which they are applied, or all errors. `namespace` is that of objects that name none.
pub(super) async fn all(
    client: &Client,
    discovery: &mut Discovery,
    objects: Vec<Object>,
    namespace: &str,
) -> Result<Vec<Manifest>, Vec<String>> {
    let crds = objects.iter().filter(|it| it.value["kind"] == "CustomResourceDefinition");
    let crds: Vec<_> = crds.map(|it| it.value["spec"].clone()).collect();
    let (mut all, mut errors) = (BTreeMap::<_, Manifest>::new(), Vec::new());
    for mut object in objects {
        let mut key = match normalize(&mut object.value, namespace) {
            Ok(key) => key,
            Err(why) => {
                errors.push(format!("{}: {why}", object.file));
                continue;
            }
        };
        let version = object.value["apiVersion"].as_str().unwrap_or_default();
        let served = discovery.of_kind(client, version, &key.kind).await.map_err(|why| vec![why])?;
        let Some(resource) =
            served.or_else(|| crds.iter().find_map(|crd| defined_by(crd, version, &key.kind)))
        else {
            errors.push(format!(
                "{}: the management cluster has no kind {} in apiVersion {version}: correct them, or install its CRD",
                object.file, key.kind
            ));
            continue;
        };
        if !resource.is_namespaced {
            key.namespace.clear();
            fields::remove(&mut object.value, &["metadata", "namespace"]);
        }
        let (place, manifest) = ((rank(&key), key.clone()), Manifest { key, resource, object });
        let twin = all.get(&place).map(|it| &it.object.file);
        errors.extend(
            twin.map(|file| manifest.error(format!("it is also in {file}: remove or rename one of them"))),
        );
        all.insert(place, manifest);
    }
    if errors.is_empty() { Ok(all.into_values().collect()) } else { Err(errors) }
}

fn defined_by(crd: &Value, api_version: &str, kind: &str) -> Option<Resource> {
    let (group, version) = api_version.split_once('/')?;
    let has_version = crd["versions"].as_array()?.iter().any(|it| it["name"] == version);
    (crd["group"] == group && crd["names"]["kind"] == kind && has_version).then_some(Resource {
        api_version: api_version.to_owned(),
        plural: crd["names"]["plural"].as_str()?.to_owned(),
        is_namespaced: crd["scope"] == "Namespaced",
        is_new: true,
    })
}

/// Gives `object` the form in which the server stores it, as far as that is known, and returns its key.
pub(super) fn normalize(object: &mut Value, namespace: &str) -> Result<Key, String> {
    solar_input::drop_nulls(object);
    strip(object);
    let text = |path: &[&str]| match fields::get(object, path) {
        Some(Value::String(text)) if !text.is_empty() => Ok(text.clone()),
        None | Some(Value::String(_)) if path == ["metadata", "namespace"] => Ok(namespace.to_owned()),
        None | Some(Value::String(_)) => Err(format!("{} is missing", path.join("."))),
        Some(_) => Err(format!("{} must be text: put it in quotes", path.join("."))),
    };
    let version = text(&["apiVersion"])?;
    if version.contains(|it: char| !it.is_ascii_alphanumeric() && !"./-".contains(it)) {
        return Err(format!("the apiVersion {version} is unknown"));
    }
    let key = Key {
        group: version.split_once('/').map_or("", |(group, _)| group).to_owned(),
        kind: text(&["kind"])?,
        namespace: text(&["metadata", "namespace"])?,
        name: text(&["metadata", "name"])?,
    };
    if key.name.contains(['/', '%']) || key.name.trim_matches('.').is_empty() {
        return Err(format!("metadata.name: no {} can be named `{}`", key.kind, key.name));
    }
    let mut maps: Vec<&[&str]> = vec![&["metadata", "labels"], &["metadata", "annotations"]];
    if key.is_core("Secret") {
        maps.extend([&["data"][..], &["stringData"]]);
    }
    maps.into_iter().try_for_each(|path| check_texts(object, path)).map_err(|why| format!("{key}: {why}"))?;
    if key.is_core("Secret") {
        encode_secret(object).map_err(|why| format!("{key}: {why}"))?;
    }
    object["metadata"]["namespace"] = json!(key.namespace);
    Ok(key)
}

/// Fails unless the field at `path` is a map of texts, or absent.
fn check_texts(object: &Value, path: &[&str]) -> Result<(), String> {
    let Some(map) = fields::get(object, path) else { return Ok(()) };
    let mut entries = map.as_object().ok_or_else(|| format!("{} must be a map", path.join(".")))?.iter();
    let wrong = entries.find(|(_, value)| !value.is_string());
    wrong.map_or(Ok(()), |(key, _)| Err(format!("{}.{key} must be text: put it in quotes", path.join("."))))
}

/// Moves `stringData` to `data`. Otherwise nobody would own the entries, and one that is removed from git would stay.
fn encode_secret(secret: &mut Value) -> Result<(), String> {
    for (key, value) in secret.get_mut("data").and_then(Value::as_object_mut).into_iter().flatten() {
        let text = value.as_str().unwrap_or_default().replace(['\r', '\n'], "");
        BASE64_STANDARD
            .decode(&text)
            .map_err(|_| format!("data.{key} is not base64: move it to stringData"))?;
        *value = text.into();
    }
    for (key, text) in
        fields::remove(secret, &["stringData"]).unwrap_or_default().as_object().into_iter().flatten()
    {
        secret["data"][key] = BASE64_STANDARD.encode(text.as_str().unwrap_or_default()).into();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn normalized(fields: &str) -> Result<Value, String> {
        let mut object =
            solar_input::documents(&format!("{{apiVersion: v1, kind: Secret, {fields}}}")).unwrap().remove(0);
        normalize(&mut object, "fleet").map(|_| without_notes(&object))
    }

    #[test]
    fn an_exported_or_rebuilt_manifest_is_the_same_one() {
        for fields in [
            "metadata: {name: a}, stringData: {b: hi}",
            r#"metadata: {name: a, namespace: fleet, uid: x, resourceVersion: '1'}, data: {b: "aG\nk="}, status: {}"#,
            "metadata: {name: a, labels: ~, annotations: {solar.opendefense.cloud/source-commit: c}}, data: {b: aGk=}",
        ] {
            assert_eq!(
                normalized(fields).unwrap(),
                normalized("metadata: {name: a}, data: {b: aGk=}").unwrap()
            );
        }
    }

    #[test]
    fn an_error_names_the_field_but_not_its_value() {
        for (fields, expected) in [
            ("metadata: a", "metadata.name is missing"),
            ("metadata: {name: a/b}", "no Secret can be named"),
            ("metadata: {name: a, namespace: 4711}", "metadata.namespace must be text"),
            ("metadata: {name: a, labels: [a]}", "metadata.labels must be a map"),
            ("metadata: {name: a}, stringData: {pin: 4711}", "stringData.pin must be text"),
            ("metadata: {name: a}, data: {pin: 4711!}", "data.pin is not base64"),
        ] {
            let error = normalized(fields).unwrap_err();
            assert!(error.contains(expected) && !error.contains("4711"), "{error}");
        }
    }
}
