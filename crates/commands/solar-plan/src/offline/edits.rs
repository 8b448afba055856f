//! Which objects differ between the earlier and the new files.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use solar_core::naming::object::ObjectName;

use crate::manifests::Manifest;

/// The annotations with which `build` names a commit. They change no workload.
const SOURCE_ANNOTATIONS: &str = "solar.opendefense.cloud/source-";

pub(super) type Key = (&'static str, ObjectName);

pub(super) fn key(manifest: &Manifest) -> Key {
    (manifest.kind, manifest.name.clone())
}

/// Returns whether two forms of one object have the same effect.
pub(super) fn is_same(old: &Value, new: &Value) -> bool {
    let [old, new] = [old, new].map(|object| {
        let mut object = object.clone();
        if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut)
            && let Value::Object(annotations) = metadata.entry("annotations").or_insert_with(|| json!({}))
        {
            annotations.retain(|key, _| !key.starts_with(SOURCE_ANNOTATIONS));
        }
        object
    });
    old == new
}

pub(super) struct Edits<'a> {
    /// The new and the edited objects.
    pub changed: Vec<Manifest>,
    /// Those among them whose `spec.chart` is new.
    pub with_other_chart: Vec<&'a Manifest>,
    pub deleted: BTreeMap<Key, &'a Manifest>,
}

impl<'a> Edits<'a> {
    pub fn between(old: &'a [Manifest], new: &'a [Manifest]) -> Self {
        let deleted = old.iter().map(|it| (key(it), it)).collect();
        let mut edits = Self { changed: Vec::new(), with_other_chart: Vec::new(), deleted };
        for manifest in new {
            let earlier = edits.deleted.remove(&key(manifest)).map(|it| &it.object);
            if earlier.is_none_or(|it| !is_same(it, &manifest.object)) {
                edits.changed.push(manifest.clone());
            }
            if earlier.is_none_or(|it| it["spec"]["chart"] != manifest.object["spec"]["chart"]) {
                edits.with_other_chart.push(manifest);
            }
        }
        edits
    }
}
