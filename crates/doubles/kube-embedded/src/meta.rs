//! Access to the `metadata` of JSON objects, and other helpers for JSON.

use serde_json::{Map, Value};

/// A Kubernetes object as JSON.
pub(crate) type Json = Map<String, Value>;

/// `metadata`; `None` if it is missing or not an object.
pub(crate) fn metadata(object: &Json) -> Option<&Json> {
    object.get("metadata").and_then(Value::as_object)
}

/// `metadata`, created if it is missing.
pub(crate) fn metadata_mut(object: &mut Json) -> &mut Json {
    object_in(object.entry("metadata").or_insert(Value::Null))
}

/// The object in a slot. Any other value is replaced by an empty object.
pub(crate) fn object_in(slot: &mut Value) -> &mut Json {
    if !slot.is_object() {
        *slot = Value::Object(Map::new());
    }
    match slot {
        Value::Object(map) => map,
        _ => unreachable!("made an object above"),
    }
}

/// Runs `f` on an object as a [`Value`], without copying it.
pub(crate) fn with_value(object: &mut Json, f: impl FnOnce(&mut Value)) {
    let mut value = Value::Object(std::mem::take(object));
    f(&mut value);
    if let Value::Object(map) = value {
        *object = map;
    }
}

/// A string field of `metadata`; empty if it is missing.
pub(crate) fn text<'a>(object: &'a Json, field: &str) -> &'a str {
    metadata(object).and_then(|m| m.get(field)).and_then(Value::as_str).unwrap_or_default()
}

pub(crate) fn finalizers(object: &Json) -> Vec<&str> {
    strings(metadata(object).and_then(|m| m.get("finalizers")))
}

/// Whether the object has a deletion timestamp.
pub(crate) fn is_deleting(object: &Json) -> bool {
    metadata(object).and_then(|m| m.get("deletionTimestamp")).is_some_and(|v| !v.is_null())
}

/// `metadata.generation`; 0 if it is missing.
pub(crate) fn generation(object: &Json) -> i64 {
    metadata(object).and_then(|m| m.get("generation")).and_then(Value::as_i64).unwrap_or_default()
}

pub(crate) fn owners(object: &Json) -> impl Iterator<Item = &Json> {
    metadata(object)
        .and_then(|m| m.get("ownerReferences"))
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
        .filter_map(Value::as_object)
}

/// Removes a finalizer, and the list if it is then empty.
pub(crate) fn remove_finalizer(object: &mut Json, name: &str) {
    let meta = metadata_mut(object);
    let Some(Value::Array(list)) = meta.get_mut("finalizers") else {
        return;
    };
    list.retain(|f| f.as_str() != Some(name));
    if list.is_empty() {
        meta.remove("finalizers");
    }
}

/// Adds a finalizer, unless the object has it.
pub(crate) fn add_finalizer(object: &mut Json, name: &str) {
    let list = metadata_mut(object).entry("finalizers").or_insert_with(|| Value::Array(Vec::new()));
    if let Value::Array(list) = list
        && !list.iter().any(|f| f.as_str() == Some(name))
    {
        list.push(name.into());
    }
}

/// The strings in a JSON array; empty if there is no array.
pub(crate) fn strings(list: Option<&Value>) -> Vec<&str> {
    list.and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str).collect()
}

/// Like [`strings`], but owned.
pub(crate) fn owned_strings(list: Option<&Value>) -> Vec<String> {
    strings(list).into_iter().map(str::to_owned).collect()
}

/// The value at a path of field names.
pub(crate) fn lookup<'a>(object: &'a Json, path: &[Box<str>]) -> Option<&'a Value> {
    let (first, rest) = path.split_first()?;
    let mut value = object.get(&**first)?;
    for name in rest {
        value = value.get(&**name)?;
    }
    Some(value)
}

/// How deep objects and arrays may nest, so that `serde_json` can parse them again.
pub(crate) const MAX_DEPTH: usize = 127;

/// Whether objects and arrays nest deeper than `limit`.
pub(crate) fn is_deeper(value: &Value, limit: usize) -> bool {
    let Some(below) = limit.checked_sub(1) else {
        return value.is_object() || value.is_array();
    };
    match value {
        Value::Object(map) => map.values().any(|child| is_deeper(child, below)),
        Value::Array(list) => list.iter().any(|child| is_deeper(child, below)),
        _ => false,
    }
}

/// The size of a value as JSON, in bytes.
pub(crate) fn json_size(value: &impl serde::Serialize) -> usize {
    struct Count(usize);
    impl std::io::Write for Count {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0 += bytes.len();
            Ok(bytes.len())
        }
        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
    let mut count = Count(0);
    // The writer cannot fail, and JSON trees always serialize.
    let _ = serde_json::to_writer(&mut count, value);
    count.0
}

/// The name of a value's type in error messages.
pub(crate) fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(n) if n.is_f64() => "number",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}
