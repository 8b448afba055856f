//! Checks manifests against the CRDs, and for mistakes that show without the rest of the fleet.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde_json::{Map, Value, json};
use solar_api::{Release, ReleaseSpec};
use solar_core::delivery::Content;
use solar_core::naming::object::ObjectName;
use solar_core::release::shorthand::Chart;
use solar_core::rollout::Stages;

/// The kinds that users write, and that decide what a Target installs.
pub const EDITABLE: [&str; 8] = [
    "ComponentVersion",
    "Profile",
    "ReferenceGrant",
    "Registry",
    "RegistryBinding",
    "Release",
    "ReleaseBinding",
    "Target",
];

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

/// Returns whether `object` is a Release of that group.
pub(crate) fn is_release(object: &Value) -> bool {
    object["kind"] == "Release" && is_own_kind(object)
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
/// [null fields](solar_input::drop_nulls). `namespace` is the default.
pub fn name_and_fields(kind: &str, object: &Value, namespace: &str) -> Result<ObjectName, String> {
    let metadata = &object["metadata"];
    let namespace = metadata["namespace"].as_str().filter(|it| !it.is_empty()).unwrap_or(namespace);
    let name = ObjectName::new(namespace, metadata["name"].as_str().unwrap_or_default());
    if !name.is_possible() {
        return Err(format!("no {kind} can be named `{name}`"));
    }
    if let Some(field) = unknown_in_spec(kind, &object["spec"]) {
        return Err(format!("{kind} {name}: the field spec{field} is unknown"));
    }
    if let Some(sentence) = solar_api::malformed_text(kind, &object["spec"]) {
        return Err(format!("{kind} {name}: {sentence}"));
    }
    if kind == "ComponentVersion" && lacks_component(&object["spec"]) {
        return Err(format!(
            "{kind} {name} needs the name of its component: set spec.componentRef or spec.componentName"
        ));
    }
    Ok(name)
}

/// Returns the path of a field in `spec` that the CRD of `kind` lacks, such as `.helm.kep`.
pub(crate) fn unknown_in_spec(kind: &str, spec: &Value) -> Option<String> {
    unknown(spec, &SCHEMAS.get(kind)?["properties"]["spec"])
}

/// Returns whether the `spec` of a ComponentVersion names no component, which the API server refuses.
fn lacks_component(spec: &Value) -> bool {
    let name = spec["componentName"].as_str().unwrap_or_default();
    spec["componentRef"].is_null() && solar_api::component_object_name(name).is_empty()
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

/// Parses a Release.
///
/// # Errors
/// Names a mistake that shows without the rest of the fleet.
pub fn checked_release(name: &ObjectName, object: &Value) -> Result<Release, String> {
    let release: Release = serde_json::from_value(object.clone()).map_err(|error| error.to_string())?;
    release.spec.rollout.as_ref().map(Stages::parse).transpose()?;
    check_shorthand(name, &release.spec)?;
    Content::of(&release.spec, &name.namespace).fault().map_or(Ok(()), Err)?;
    Ok(release)
}

/// Refuses a spec that the API server or the controller would refuse.
pub fn check_shorthand(name: &ObjectName, spec: &ReleaseSpec) -> Result<(), String> {
    if spec.chart.is_some() != spec.component_version_ref.is_empty() {
        return Err(
            "a Release needs either spec.chart or spec.componentVersionRef: set exactly one".to_owned()
        );
    }
    if spec.defaults.is_some() && spec.target_namespace.as_ref().is_none_or(String::is_empty) {
        return Err("spec.defaults needs spec.targetNamespace: set it, to flux-system if the workload already runs there".to_owned());
    }
    spec.chart.iter().try_for_each(|source| Chart::new(name, source).component_spec().map(drop))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_needs_a_reference_or_the_name_of_its_component() {
        let refusal = "ComponentVersion fleet/a needs the name of its component: set spec.componentRef or spec.componentName";
        for (spec, expected) in [
            (json!({ "componentRef": { "name": "web" } }), None),
            (json!({ "componentName": "acme.example/web" }), None),
            (json!({ "componentName": "/" }), Some(refusal)),
            (json!({ "tag": "1.0.0" }), Some(refusal)),
        ] {
            let object = json!({ "metadata": { "name": "a" }, "spec": spec });
            assert_eq!(
                name_and_fields("ComponentVersion", &object, "fleet").err().as_deref(),
                expected,
                "{spec}"
            );
        }
    }
}
