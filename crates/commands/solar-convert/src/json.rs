//! Reads JSON whose shape is not certain.

use serde_json::Value;
pub(crate) use solar_build::{group, text};

/// Returns the text of `value`, or `default` if there is none.
pub(crate) fn text_or<'a>(value: &'a Value, default: &'a str) -> &'a str {
    value.as_str().filter(|it| !it.is_empty()).unwrap_or(default)
}

/// Returns the items of a list, or none.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Returns whether `value` is more than null, false or empty.
pub(crate) fn is_set(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => false,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
        _ => true,
    }
}

/// Sets the field `key` of `object`, unless `value` is null, false or empty.
pub(crate) fn put(object: &mut Value, key: &str, value: impl Into<Value>) {
    let value = value.into();
    if is_set(&value) {
        object[key] = value;
    }
}

/// Returns the fields in the spec of a Release, with those of `chart`, `helm` and `rollout` one by one.
pub(crate) fn fields(spec: &Value) -> Vec<(String, &Value)> {
    let mut found = Vec::new();
    for (key, value) in spec.as_object().into_iter().flatten() {
        match value.as_object().filter(|_| ["chart", "helm", "rollout"].contains(&&**key)) {
            Some(inner) => found.extend(inner.iter().map(|(name, it)| (format!("{key}.{name}"), it))),
            None => found.push((key.clone(), value)),
        }
    }
    found.retain(|it| !it.1.is_null());
    found
}
