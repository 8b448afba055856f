//! The data that a template sees, with the field names of SolAr's Go types.

use std::collections::BTreeSet;
use std::sync::Arc;

use gotmpl::Value;
use serde_json::{Value as Json, json};

use crate::{Descriptor, ImageReference, Resource, items};

const REFERENCE: [&str; 4] = ["Digest", "Host", "Repository", "Tag"];

pub(super) fn map<K: Into<Arc<str>>>(entries: impl IntoIterator<Item = (K, Value)>) -> Value {
    Value::Map(Arc::new(entries.into_iter().map(|(key, value)| (key.into(), value)).collect()))
}

pub(super) fn string(text: impl AsRef<str>) -> Value {
    Value::String(text.as_ref().into())
}

/// Returns `.` of a template. The tags of the artifacts with the `pinned` digests end with their digest.
pub(super) fn of(
    descriptor: &Descriptor,
    (host, repository): (&str, &str),
    pinned: &BTreeSet<String>,
) -> Value {
    let address = |resource: &Resource| {
        let mut address = resource.address(host, repository)?;
        if address.tag.is_empty() && !address.digest.is_empty() {
            address.tag = resource.nominal_tag();
            if pinned.contains(&address.digest) {
                address.tag = format!("{}@{}", address.tag, address.digest);
            }
        }
        Some(reference(&address))
    };
    let addresses = descriptor.resources.iter().filter_map(|it| Some((&*it.name, address(it)?)));
    // A field of a Go struct exists even if the descriptor leaves it out.
    let filled = |fields: &Json, mut defaults: Json| {
        defaults["labels"] = json!([]);
        for (key, value) in fields.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
            defaults[key] = value.clone();
        }
        defaults
    };
    let mut component = filled(&descriptor.fields, json!({ "repositoryContexts": [], "creationTime": null }));
    component["provider"] = filled(&component["provider"], json!({ "name": "" }));
    for list in ["resources", "sources", "references"] {
        let defaults = json!({ "version": "", "extraIdentity": {}, "relation": "", "digest": null });
        component[list] = items(&component[list]).iter().map(|it| filled(it, defaults.clone())).collect();
    }
    map([("OCIResources", map(addresses)), ("Component", from_json(&component, true))])
}

pub(super) fn reference(it: &ImageReference) -> Value {
    map(REFERENCE.into_iter().zip([&it.digest, &it.host, &it.repository, &it.tag].map(string)))
}

/// Returns `value`, or the address if it is an image reference.
pub(super) fn printed(value: &Value) -> Value {
    let Value::Map(fields) = value else { return value.clone() };
    if !fields.keys().map(|key| &**key).eq(REFERENCE) {
        return value.clone();
    }
    let [_, host, repository, tag] = REFERENCE.map(|key| fields[key].to_string());
    string(ImageReference { host, repository, tag, ..ImageReference::default() }.to_string())
}

/// Converts JSON. The keys of a struct get a capital letter, except in the values of labels and in identities.
pub(super) fn from_json(json: &Json, is_struct: bool) -> Value {
    match json {
        Json::Null => Value::Nil,
        Json::Bool(it) => Value::Bool(*it),
        Json::Number(it) => {
            it.as_i64().map_or_else(|| Value::Float(it.as_f64().unwrap_or_default()), Value::Int)
        }
        Json::String(it) => string(it),
        Json::Array(items) => Value::List(items.iter().map(|item| from_json(item, is_struct)).collect()),
        Json::Object(entries) => map(entries.iter().map(|(key, value)| {
            let mut name = key.clone();
            name.get_mut(..1).filter(|_| is_struct).into_iter().for_each(str::make_ascii_uppercase);
            (name, from_json(value, is_struct && key != "value" && key != "extraIdentity"))
        })),
    }
}

pub(super) fn to_json(value: &Value) -> Json {
    match value {
        Value::Bool(it) => json!(it),
        Value::Int(it) => json!(it),
        Value::Uint(it) => json!(it),
        Value::Float(it) => json!(it),
        Value::String(it) => json!(**it),
        Value::List(items) => items.iter().map(to_json).collect(),
        Value::Map(entries) => entries.iter().map(|(key, value)| (key.to_string(), to_json(value))).collect(),
        Value::Nil | Value::Function(_) => Json::Null,
    }
}
