//! Checks manifests against the CRDs.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde_json::{Map, Value, json};
use solar_core::object::ObjectName;

/// The schema of each kind.
static SCHEMAS: LazyLock<BTreeMap<String, Value>> = LazyLock::new(|| {
    let crds = solar_api::crds().into_iter();
    crds.map(|crd| (crd.spec.names.kind, json!(crd.spec.versions)[0]["schema"]["openAPIV3Schema"].take()))
        .collect()
});

/// Returns whether `object` belongs to the controller's API group.
pub(crate) fn is_own_kind(object: &Value) -> bool {
    object["apiVersion"].as_str().is_some_and(|it| it.starts_with(solar_api::GROUP))
}

/// Returns the kind of an object of the controller's API group, and `None` for other groups.
pub fn own_kind(object: &Value) -> Result<Option<&str>, String> {
    let (Some(api_version), Some(kind)) = (object["apiVersion"].as_str(), object["kind"].as_str()) else {
        return Err("a document has no apiVersion or no kind".to_owned());
    };
    let Some(version) = api_version.strip_prefix(solar_api::GROUP) else { return Ok(None) };
    if version.strip_prefix('/') != Some(solar_api::VERSION) {
        return Err(format!("the apiVersion {api_version} is unknown"));
    }
    if SCHEMAS.contains_key(kind) { Ok(Some(kind)) } else { Err(format!("the kind {kind} is unknown")) }
}

/// Checks the name of an object of `kind`, the names of its fields and the forms of its texts. It must have no
/// [null fields](crate::input::drop_nulls). `namespace` is the default.
pub fn name_and_fields(kind: &str, object: &Value, namespace: &str) -> Result<ObjectName, String> {
    let metadata = &object["metadata"];
    let namespace = metadata["namespace"].as_str().filter(|it| !it.is_empty()).unwrap_or(namespace);
    let name = ObjectName::new(namespace, metadata["name"].as_str().unwrap_or_default());
    if !name.is_possible() {
        return Err(format!("no {kind} can be named `{name}`"));
    }
    if let Some(field) = SCHEMAS.get(kind).and_then(|it| unknown(&object["spec"], &it["properties"]["spec"]))
    {
        return Err(format!("{kind} {name}: the field spec{field} is unknown"));
    }
    if let Some(sentence) = solar_api::malformed_text(kind, &object["spec"]) {
        return Err(format!("{kind} {name}: {sentence}"));
    }
    Ok(name)
}

/// Adds the defaults of its CRD to an object of `kind`, as the API server does.
pub fn add_defaults(kind: &str, object: &mut Value) {
    for_each_default(object, SCHEMAS.get(kind).unwrap_or(&Value::Null), &|fields, key, default| {
        fields.entry(key).or_insert_with(|| default.clone());
    });
}

/// Removes the fields that have the default of their CRD from an object of `kind`.
pub fn remove_defaults(kind: &str, object: &mut Value) {
    for_each_default(object, SCHEMAS.get(kind).unwrap_or(&Value::Null), &|fields, key, default| {
        fields.retain(|name, value| name != key || value != default);
    });
}

/// Calls `edit` with each map in `value`, for each of its fields that has a default.
fn for_each_default(
    value: &mut Value,
    schema: &Value,
    edit: &impl Fn(&mut Map<String, Value>, &str, &Value),
) {
    match value {
        _ if schema.is_null() => {}
        Value::Object(fields) => {
            for (key, inner) in schema["properties"].as_object().into_iter().flatten() {
                inner.get("default").into_iter().for_each(|default| edit(fields, key, default));
            }
            for (key, value) in fields {
                for_each_default(
                    value,
                    schema["properties"].get(key).unwrap_or(&schema["additionalProperties"]),
                    edit,
                );
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|it| for_each_default(it, &schema["items"], edit)),
        _ => {}
    }
}

/// Returns the path of a field that `schema` lacks. kubectl refuses such a manifest.
fn unknown(value: &Value, schema: &Value) -> Option<String> {
    let in_field = |(key, value): (&String, &Value)| match schema["properties"]
        .get(key)
        .or(schema.get("additionalProperties"))
    {
        Some(inner) => unknown(value, inner).map(|path| format!(".{key}{path}")),
        None => schema.get("properties").map(|_| format!(".{key}")),
    };
    let in_item = |(at, item)| unknown(item, &schema["items"]).map(|path| format!("[{at}]{path}"));
    match value {
        Value::Object(fields) => fields.iter().find_map(in_field),
        Value::Array(items) => items.iter().enumerate().find_map(in_item),
        _ => None,
    }
}
