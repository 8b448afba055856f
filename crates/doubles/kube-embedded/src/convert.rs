//! Conversion of stored objects to and from the version and form that a client uses.

use bytes::Bytes;
use serde_json::{Value, json};

use crate::{
    meta::Json,
    ops::Target,
    resource::{Builtin, Resource},
    store::object::Object,
};

/// Event fields with different names in the core group and in `events.k8s.io`, in this order.
const EVENT_FIELDS: [(&str, &str); 7] = [
    ("involvedObject", "regarding"),
    ("message", "note"),
    ("reportingComponent", "reportingController"),
    ("source", "deprecatedSource"),
    ("firstTimestamp", "deprecatedFirstTimestamp"),
    ("lastTimestamp", "deprecatedLastTimestamp"),
    ("count", "deprecatedCount"),
];

/// Converts a stored object to a version.
pub(crate) fn to_version(resource: &Resource, version: usize, mut object: Json) -> Json {
    if resource.builtin == Some(Builtin::EventV1) {
        rename(&mut object, EVENT_FIELDS.iter().map(|(core, modern)| (*core, *modern)));
    }
    object.insert("apiVersion".into(), resource.api_version(version).into());
    object
}

/// Converts an object from a request to its storage version.
pub(crate) fn to_storage(resource: &Resource, mut object: Json) -> Json {
    if resource.builtin == Some(Builtin::EventV1) {
        rename(&mut object, EVENT_FIELDS.iter().map(|(core, modern)| (*modern, *core)));
        object.insert("apiVersion".into(), "v1".into());
    } else {
        object.insert("apiVersion".into(), resource.api_version(resource.storage).into());
    }
    object.insert("kind".into(), Value::from(&*resource.kind));
    object
}

fn rename<'a>(object: &mut Json, names: impl Iterator<Item = (&'a str, &'a str)>) {
    for (from, to) in names {
        if let Some(value) = object.remove(from) {
            object.insert(to.to_owned(), value);
        }
    }
}

/// The JSON of an object in the version of a request. In the storage version, it shares the stored bytes.
pub(crate) fn object_json(target: &Target, object: &Object) -> Bytes {
    if target.resource.stored_as(target.version) {
        return object.json.clone();
    }
    Value::Object(to_version(&target.resource, target.version, object.parse())).to_string().into()
}

/// An object reduced to its metadata.
pub(crate) fn metadata_only(object: &Object) -> Value {
    let metadata = object.parse().remove("metadata").unwrap_or_default();
    json!({ "apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadata", "metadata": metadata })
}
