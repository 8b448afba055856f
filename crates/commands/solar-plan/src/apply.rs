//! What becomes of a manifest and the stored object: by `apply` for the member of a set, and otherwise by `kubectl apply`.

use jiff::Timestamp;
use serde_json::{Value, json};
use solar_api::names::LAST_APPLIED_ANNOTATION;
use solar_build::Object;
use solar_explain::escape;
use solar_pipeline::apply::{Forecast, forecast};

use super::manifests::Manifest;

/// An object after a manifest was applied.
pub(super) struct Applied {
    pub object: Value,
    /// What will differ from the manifest, or is overwritten.
    pub warnings: Vec<String>,
}

/// Returns the object after `manifest` was applied, or why `apply` would refuse it.
pub(super) fn apply(
    manifest: &Manifest,
    stored: Option<&Value>,
    is_server_side: bool,
    now: Timestamp,
) -> Result<Applied, String> {
    if let Some(stored) = stored {
        let Manifest { file, object, chart, .. } = manifest.clone();
        if let Some(Forecast { mut object, warnings }) =
            forecast(Object { file, value: object, chart }, stored)?
        {
            if object["spec"] != stored["spec"] {
                object["metadata"]["generation"] =
                    (stored["metadata"]["generation"].as_i64().unwrap_or_default() + 1).into();
            }
            return Ok(Applied { object, warnings: warnings.iter().map(|it| escape::line(it)).collect() });
        }
    }
    Ok(by_kubectl(manifest, stored, is_server_side, now))
}

/// Replaces the spec of an object as a whole. Labels and annotations stay, unless an earlier `kubectl apply` has set them.
pub(super) fn by_kubectl(
    manifest: &Manifest,
    stored: Option<&Value>,
    is_server_side: bool,
    now: Timestamp,
) -> Applied {
    let Manifest { kind, name, object: wanted, .. } = manifest;
    let mut object = stored.cloned().unwrap_or_else(|| {
        let uid = format!("{kind} {name}");
        let metadata =
            json!({ "namespace": *name.namespace, "name": *name.name, "uid": uid, "creationTimestamp": now });
        json!({ "apiVersion": wanted["apiVersion"], "kind": kind, "metadata": metadata })
    });
    let mut metadata = object["metadata"].take();
    let last = metadata["annotations"][LAST_APPLIED_ANNOTATION].as_str();
    let last: Value = serde_json::from_str(last.unwrap_or_default()).unwrap_or_default();
    let managers = metadata["managedFields"].as_array().into_iter().flatten();
    let applied: Vec<_> =
        managers.filter(|it| it["operation"] == "Apply").map(|it| it["fieldsV1"].clone()).collect();
    for field in ["labels", "annotations"] {
        let was_applied = |key: &String| {
            last["metadata"][field].get(key).is_some()
                || applied
                    .iter()
                    .any(|it| it["f:metadata"][format!("f:{field}")].get(format!("f:{key}")).is_some())
        };
        let mut entries = metadata[field].as_object().cloned().unwrap_or_default();
        entries.retain(|key, _| !was_applied(key));
        entries.extend(wanted["metadata"][field].as_object().cloned().unwrap_or_default());
        metadata[field] = entries.into();
    }
    let (mut sent, mut lost_nulls) = (wanted["spec"].clone(), Vec::new());
    if !is_server_side && !applied.iter().any(|it| it.get("f:spec").is_some()) {
        drop_nulls(&mut sent, &object["spec"], "spec", &mut lost_nulls);
    }
    // Without the annotation, it is unknown how the object is applied.
    let spec = if last.is_null() { wanted["spec"].clone() } else { sent };
    let with_defaults = |spec: &Value| {
        let mut whole = json!({ "spec": spec });
        solar_build::check::add_defaults(kind, &mut whole);
        whole
    };
    if object["spec"] != spec && (stored.is_none() || with_defaults(&object["spec"]) != with_defaults(&spec))
    {
        metadata["generation"] = (metadata["generation"].as_i64().unwrap_or_default() + 1).into();
    }
    (object["metadata"], object["spec"]) = (metadata, spec);
    let warning = |path: &String| {
        format!(
            "{kind} {name}: client-side `kubectl apply` drops the null at {path}: apply and plan with --server-side"
        )
    };
    Applied { object, warnings: lost_nulls.iter().map(warning).collect() }
}

/// Removes the fields that client-side apply drops from `wanted`, and adds their paths to `dropped`. A null that is `stored`
/// stays, because kubectl only sends differences.
fn drop_nulls(wanted: &mut Value, stored: &Value, path: &str, dropped: &mut Vec<String>) {
    match wanted {
        _ if wanted == stored => {}
        Value::Object(fields) => fields.retain(|key, value| {
            let path = format!("{path}.{key}");
            drop_nulls(value, &stored[key], &path, dropped);
            let is_dropped = value.is_null() && stored.get(key) != Some(&Value::Null);
            dropped.extend(is_dropped.then_some(path));
            !is_dropped
        }),
        // A changed list is sent as a whole.
        Value::Array(items) => {
            for (at, item) in items.iter_mut().enumerate() {
                drop_nulls(item, &Value::Null, &format!("{path}[{at}]"), dropped);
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
            super::drop_nulls(&mut wanted, &stored, "spec", &mut dropped);
            assert_eq!((wanted, dropped.join(" ")), (expected, paths.to_owned()));
        }
    }
}
