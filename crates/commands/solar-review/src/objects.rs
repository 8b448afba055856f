//! The objects of a workload, in a form that can be compared.

use std::collections::{BTreeMap, VecDeque};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::Value;
use solar_api::HelmSettings;

/// It takes the place of what differs between two renderings of the same input.
pub(crate) const RANDOM: &str = "<random>";

/// What makes two objects the same one for Kubernetes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    pub kind: String,
    pub group: String,
    /// Empty for the namespace of the workload, and for objects without one.
    pub namespace: String,
    pub name: String,
    /// Hooks may share a name, and so do objects with random names.
    occurrence: usize,
}

/// How Helm treats an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Ordinary,
    /// Its annotation keeps Helm from deleting it.
    Kept,
    /// It is created for each run of the hook.
    Hook,
    /// It lies in the folder `crds`. Helm never deletes it.
    Definition,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Object {
    pub role: Role,
    pub value: Value,
}

pub(crate) type Objects = BTreeMap<Key, Object>;

impl Key {
    pub fn of(object: &Value) -> Self {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        Self {
            kind: text(&object["kind"]),
            group: group_and_version(object).0.to_owned(),
            namespace: text(&object["metadata"]["namespace"]),
            name: text(&object["metadata"]["name"]),
            occurrence: 0,
        }
    }

    pub fn is_secret(&self) -> bool {
        self.kind == "Secret" && self.group.is_empty()
    }

    pub fn is_configuration(&self) -> bool {
        self.is_secret() || self.kind == "ConfigMap" && self.group.is_empty()
    }

    pub fn title(&self) -> String {
        crate::difference::title(&self.kind, &self.namespace, &self.name).trim().to_owned()
    }

    /// Returns its namespace in a workload whose own is `default`.
    pub fn namespace_or<'a>(&'a self, default: &'a str) -> &'a str {
        if self.namespace.is_empty() { default } else { &self.namespace }
    }
}

/// Returns the items of a list, and none for any other value.
pub(crate) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Splits the `apiVersion` of an object. The core group is empty.
pub(crate) fn group_and_version(object: &Value) -> (&str, &str) {
    let api_version = object["apiVersion"].as_str().unwrap_or_default();
    api_version.split_once('/').unwrap_or(("", api_version))
}

/// Returns the objects among `documents`, with the items of each list in its place.
pub(crate) fn flatten(documents: Vec<Value>) -> Vec<Value> {
    let items = |mut document: Value| {
        let is_list = document["kind"].as_str().is_some_and(|kind| kind.ends_with("List"));
        let kind = document["kind"].as_str().map(|it| it.trim_end_matches("List").to_owned());
        let inherited = [("apiVersion", document["apiVersion"].clone()), ("kind", kind.into())];
        match document.get_mut("items").filter(|_| is_list) {
            Some(Value::Array(items)) => {
                for fields in items.iter_mut().filter_map(Value::as_object_mut) {
                    for (key, value) in &inherited {
                        fields.entry(*key).or_insert_with(|| value.clone());
                    }
                }
                flatten(std::mem::take(items))
            }
            Some(Value::Null) => Vec::new(),
            _ => vec![document],
        }
    };
    documents
        .into_iter()
        .filter(|it| it.as_object().is_some_and(|it| !it.is_empty()))
        .flat_map(items)
        .collect()
}

/// Annotates `object` as Flux does if its kind is one of `helm.keep`.
pub(crate) fn keep(object: &mut Value, kinds: &[String]) {
    let metadata = &object["metadata"];
    let has_room =
        metadata.is_object() && (metadata["annotations"].is_object() || metadata["annotations"].is_null());
    if has_room && object["kind"].as_str().is_some_and(|kind| HelmSettings::covers(kinds, kind)) {
        object["metadata"]["annotations"]["helm.sh/resource-policy"] = "keep".into();
    }
}

/// Returns the objects of a second rendering in the order of the `first`, or `None` if it has other kinds.
///
/// A chart may print its objects in any order, so they are paired by kind, namespace and name. Objects whose names are random keep
/// their order within their kind.
pub(crate) fn in_order_of(first: &[Value], again: Vec<Value>) -> Option<Vec<Value>> {
    let mut by_name: BTreeMap<_, VecDeque<_>> = BTreeMap::new();
    for (position, object) in again.into_iter().enumerate() {
        by_name.entry(Key::of(&object)).or_default().push_back((position, object));
    }
    let named: Vec<_> = first.iter().map(|it| by_name.get_mut(&Key::of(it))?.pop_front()).collect();
    let mut others: Vec<_> = by_name.into_values().flatten().collect();
    others.sort_by_key(|(position, _)| *position);
    let mut paired = Vec::new();
    for (object, namesake) in first.iter().zip(named) {
        let of_kind = || Some(others.remove(others.iter().position(|(_, it)| it["kind"] == object["kind"])?));
        paired.push(namesake.or_else(of_kind)?.1);
    }
    others.is_empty().then_some(paired)
}

/// Replaces all that `again` has otherwise with [`RANDOM`]. In a text, only the words that differ are replaced.
pub(crate) fn mask_random(value: &mut Value, again: &Value) {
    match (&mut *value, again) {
        (value, again) if value == again => {}
        (Value::Object(fields), Value::Object(others)) if fields.keys().eq(others.keys()) => {
            fields.values_mut().zip(others.values()).for_each(|(field, other)| mask_random(field, other));
        }
        (Value::Array(items), Value::Array(others)) if items.len() == others.len() => {
            items.iter_mut().zip(others).for_each(|(item, other)| mask_random(item, other));
        }
        // Some lines of two keys or certificates are equal by chance.
        (Value::String(text), Value::String(other))
            if text.lines().count() == other.lines().count() && !text.contains("-----BEGIN") =>
        {
            *text = text
                .lines()
                .zip(other.lines())
                .map(|(line, other)| mask_line(line, other))
                .collect::<Vec<_>>()
                .join("\n");
        }
        _ => *value = RANDOM.into(),
    }
}

/// Masks the span between the common first and last words. `+`, `/`, `=` and `:` split no words, because Base64 and
/// timestamps contain them.
fn mask_line(line: &str, again: &str) -> String {
    let [own, other] = [line, again]
        .map(|it| it.split_inclusive([' ', '"', '\'', '@', '?', '&', ';', ',']).collect::<Vec<_>>());
    let start = own.iter().zip(&other).take_while(|(own, other)| own == other).count();
    if start == own.len() && start == other.len() {
        return line.to_owned();
    }
    let ends = own[start..].iter().rev().zip(other[start..].iter().rev());
    let end = own.len() - ends.take_while(|(own, other)| own == other).count();
    format!("{}{RANDOM}{}", own[..start].concat(), own[end..].concat())
}

/// Decodes the data of a Secret, so that a file in it is compared by its lines. It is never shown.
pub(crate) fn decode_secret(object: &mut Value) {
    if !Key::of(object).is_secret() {
        return;
    }
    for value in
        object.get_mut("data").and_then(Value::as_object_mut).into_iter().flat_map(|it| it.values_mut())
    {
        let decoded =
            value.as_str().and_then(|text| String::from_utf8(BASE64_STANDARD.decode(text).ok()?).ok());
        *value = decoded.map_or_else(|| value.take(), Value::from);
    }
}

/// Returns the paths of the fields that are filled at random.
pub(crate) fn random_paths(value: &Value) -> Vec<String> {
    let paths = solar_input::paths_of_texts(value, |it| it.contains(RANDOM));
    paths.iter().map(|it| it.trim_start_matches('.').to_owned()).collect()
}

/// Sorts the `definitions` from the folder `crds` and the `templated` objects of a workload in `namespace`.
pub(crate) fn collect(definitions: Vec<Value>, templated: Vec<Value>, namespace: &str) -> Objects {
    let role = |object: &Value| {
        let annotations = &object["metadata"]["annotations"];
        match (&annotations["helm.sh/hook"], &annotations["helm.sh/resource-policy"]) {
            (Value::String(_), _) => Role::Hook,
            (_, Value::String(policy)) if policy.trim().eq_ignore_ascii_case("keep") => Role::Kept,
            _ => Role::Ordinary,
        }
    };
    let templated = templated.into_iter().map(|it| (role(&it), it));
    let mut objects = Objects::new();
    for (role, mut value) in templated.chain(definitions.into_iter().map(|it| (Role::Definition, it))) {
        // An API server keeps the empty keys of a ConfigMap or a Secret.
        solar_input::drop_nulls_except(&mut value, &["data", "stringData"]);
        value.sort_all_objects();
        if let Some(metadata) = value.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.retain(|key, it| key != "namespace" || *it != namespace);
        }
        let mut key = Key::of(&value);
        while objects.contains_key(&key) {
            key.occurrence += 1;
        }
        objects.insert(key, Object { role, value });
    }
    objects
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_what_differs_between_two_renderings_is_random() {
        let mut first = json!({ "a": 1, "b": ["x", "k1"], "c": "user=me\nkey=1\n", "d": { "r1": 1 } });
        mask_random(
            &mut first,
            &json!({ "a": 1, "b": ["x", "k2"], "c": "user=me\nkey=2\n", "d": { "r2": 1 } }),
        );
        assert_eq!(first, json!({ "a": 1, "b": ["x", RANDOM], "c": "user=me\n<random>", "d": RANDOM }));
        assert_eq!(random_paths(&first), ["b[1]", "c", "d"]);
    }

    #[test]
    fn two_renderings_are_paired_by_kind_namespace_and_name() {
        let objects = |text: &str| -> Vec<_> {
            let object = |path: &str| {
                let parts: Vec<_> = path.split('/').collect();
                json!({ "kind": parts[0], "metadata": { "name": parts[1], "namespace": parts.get(2) } })
            };
            text.split(' ').map(object).collect()
        };
        for (first, again, expected) in [
            ("Job/a Job/b Pod/a", "Pod/a Job/b Job/a", Some("Job/a Job/b Pod/a")),
            ("Job/a/one Job/a/two", "Job/a/two Job/a/one", Some("Job/a/one Job/a/two")),
            ("Job/a Job/a Job/b", "Job/b Job/a Job/a", Some("Job/a Job/a Job/b")),
            ("Job/r1 Job/a Job/r2 Pod/r3", "Job/a Pod/r4 Job/r9 Job/r5", Some("Job/r9 Job/a Job/r5 Pod/r4")),
            ("Job/a", "Pod/a", None),
            ("Job/a", "Job/a Job/b", None),
        ] {
            assert_eq!(
                in_order_of(&objects(first), objects(again)),
                expected.map(objects),
                "{first}, {again}"
            );
        }
    }

    #[test]
    fn the_rest_of_a_line_with_a_random_word_is_still_compared() {
        assert_eq!(
            mask_line("https://db-1/?id=Ab3&tls=on", "https://db-1/?id=Ax9&tls=on"),
            "https://db-1/?<random>tls=on"
        );
        assert_eq!(mask_line("me:a1@db-1", "me:b2@db-1"), "<random>db-1");
    }

    #[test]
    fn the_items_of_a_list_of_secrets_are_secrets() {
        let list = json!({ "apiVersion": "v1", "kind": "SecretList", "items": [{ "data": {} }] });
        assert!(Key::of(&flatten(vec![list])[0]).is_secret());
    }

    #[test]
    fn what_kubernetes_takes_for_the_same_is_equal() {
        let plain = json!({ "apiVersion": "v1", "kind": "A", "metadata": { "name": "a" } });
        let wordy = json!({ "apiVersion": "v1", "kind": "A", "metadata": { "name": "a", "namespace": "own", "labels": null } });
        let list = json!({ "kind": "List", "items": [wordy] });
        let of = |documents| collect(Vec::new(), flatten(documents), "own");
        assert_eq!(of(vec![Value::Null, json!({}), list]), of(vec![plain.clone()]));
        assert_eq!(of(vec![plain.clone(), plain]).len(), 2);
    }
}
