//! Client-side `kubectl apply` drops the fields of values and userdata that are null. Server-side apply keeps them.

use serde_json::Value;

/// Removes the fields that client-side apply drops from `wanted`, and adds their paths to `dropped`. A null that is `stored`
/// stays, because kubectl only sends differences.
pub(super) fn drop(wanted: &mut Value, stored: &Value, path: &str, dropped: &mut Vec<String>) {
    match wanted {
        _ if wanted == stored => {}
        Value::Object(fields) => fields.retain(|key, value| {
            let path = format!("{path}.{key}");
            drop(value, &stored[key], &path, dropped);
            let is_dropped = value.is_null() && stored.get(key) != Some(&Value::Null);
            dropped.extend(is_dropped.then_some(path));
            !is_dropped
        }),
        // A changed list is sent as a whole.
        Value::Array(items) => {
            for (at, item) in items.iter_mut().enumerate() {
                drop(item, &Value::Null, &format!("{path}[{at}]"), dropped);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn a_null_field_is_dropped_unless_it_is_stored_already() {
        let file = json!({ "a": { "b": null }, "list": [null, { "c": null }] });
        let bare = json!({ "a": {}, "list": [null, {}] });
        for (stored, expected, paths) in [
            (json!(null), bare.clone(), "spec.a.b spec.list[1].c"),
            (json!({ "a": { "b": 1 }, "list": [1, { "c": null }] }), bare, "spec.a.b spec.list[1].c"),
            (json!({ "a": { "b": null, "x": 1 }, "list": [null, { "c": null }] }), file.clone(), ""),
        ] {
            let (mut wanted, mut dropped) = (file.clone(), Vec::new());
            super::drop(&mut wanted, &stored, "spec", &mut dropped);
            assert_eq!((wanted, dropped.join(" ")), (expected, paths.to_owned()));
        }
    }
}
