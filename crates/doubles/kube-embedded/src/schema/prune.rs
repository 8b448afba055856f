//! Pruning: removes fields that the schema does not know.

use serde_json::{Map, Value};

use super::node::{Additional, Schema};
use crate::field::Path;

/// The fields of every embedded object.
const OBJECT_FIELDS: [&str; 3] = ["apiVersion", "kind", "metadata"];

impl Schema {
    /// Removes unknown fields and adds their paths to `dropped`. `whole` marks a complete object, which always keeps
    /// its `apiVersion`, `kind` and `metadata`.
    pub fn prune(&self, value: &mut Value, whole: bool, path: &Path<'_>, dropped: &mut Vec<String>) {
        match value {
            Value::Object(map) => self.prune_object(map, whole || self.embedded, path, dropped),
            Value::Array(list) => {
                let Some(schema) = &self.items else { return };
                for (index, child) in list.iter_mut().enumerate() {
                    schema.prune(child, false, &path.index(index), dropped);
                }
            }
            _ => {}
        }
    }

    /// Like [`Self::prune`], for an object.
    pub fn prune_object(
        &self,
        map: &mut Map<String, Value>,
        whole: bool,
        path: &Path<'_>,
        dropped: &mut Vec<String>,
    ) {
        map.retain(|name, child| {
            if whole && OBJECT_FIELDS.contains(&name.as_str()) {
                return true;
            }
            let below = path.field(name);
            if let Some(schema) = self.properties.get(name) {
                return schema.keep(child, &below, dropped);
            }
            match &self.additional {
                Additional::Schema(schema) => schema.keep(child, &below, dropped),
                // `additionalProperties: true` allows any value, but no fields in it.
                Additional::Any => {
                    if !self.preserve_unknown {
                        empty(child, &below, dropped);
                    }
                    true
                }
                Additional::None if self.preserve_unknown => true,
                Additional::None => {
                    dropped.push(below.to_string());
                    false
                }
            }
        });
    }

    /// Prunes a value. Returns `false` for a `null` that stands for a missing field.
    fn keep(&self, value: &mut Value, path: &Path<'_>, dropped: &mut Vec<String>) -> bool {
        if value.is_null() && !self.nullable && self.default.is_none() {
            return false;
        }
        self.prune(value, false, path, dropped);
        true
    }
}

fn empty(value: &mut Value, path: &Path<'_>, dropped: &mut Vec<String>) {
    if let Value::Object(map) = value {
        dropped.extend(map.keys().map(|name| path.field(name).to_string()));
        map.clear();
    }
}
