//! Admission of writes: identity, metadata, defaulting, pruning, schema validation and CEL rules.

use std::sync::{Arc, LazyLock};

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use serde_json::{Value, json};

use super::{FieldValidation, Received, Target, WriteOptions, Writer, builtin};
use crate::{
    convert,
    field::{FieldError, FieldErrors, Path},
    meta::{self, Json},
    names,
    resource::{Builtin, Resource},
    schema::Schema,
    status::{ApiError, Subject},
    store::gc,
};

/// The schema that validates `metadata`, which all kinds share.
static METADATA: LazyLock<Arc<Schema>> = LazyLock::new(|| Schema::builtin(&metadata_schema()));

/// Returns the schema of `metadata`. It has no list types, because they would reject duplicate finalizers and owners.
pub(crate) fn metadata_schema() -> Value {
    let text = json!({ "type": "string" });
    let map = json!({ "type": "object", "additionalProperties": { "type": "string" } });
    json!({ "type": "object", "properties": {
        "name": text, "generateName": text, "namespace": text, "uid": text, "resourceVersion": text,
        "selfLink": text, "creationTimestamp": text, "deletionTimestamp": text,
        "generation": { "type": "integer" }, "deletionGracePeriodSeconds": { "type": "integer" },
        "labels": map, "annotations": map,
        "finalizers": { "type": "array", "items": text },
        "managedFields": { "type": "array", "items": {
            "type": "object", "x-kubernetes-preserve-unknown-fields": true,
        } },
        "ownerReferences": { "type": "array", "items": { "type": "object", "properties": {
            "apiVersion": text, "kind": text, "name": text, "uid": text,
            "controller": { "type": "boolean" }, "blockOwnerDeletion": { "type": "boolean" },
        } } },
    } })
}

/// Checks that an object matches the kind and namespace of its request, converts it to the storage version, and prunes
/// unknown fields.
pub(crate) fn receive(
    target: &Target,
    mut object: Json,
    options: &WriteOptions,
) -> Result<Received, ApiError> {
    check_depth(&object)?;
    check_identity(target, &object)?;
    let mut dropped = Vec::new();
    prune_metadata(&mut object, &mut dropped)?;
    if let Some(version) = target.version() {
        // As in kube-apiserver, the nulls of an applied custom object reach validation. Pruning would drop them silently.
        let keeps_nulls = matches!(options.writer, Writer::Applier) && target.resource.builtin.is_none();
        let unpruned = keeps_nulls.then(|| object.clone());
        version.schema.prune_object(&mut object, true, &Path::ROOT, &mut dropped);
        object = unpruned.filter(|_| dropped.is_empty()).unwrap_or(object);
    }
    if target.resource.builtin.is_some() {
        check_types(target, &object, options)?;
    }
    let warnings = report(target, &object, &dropped, options)?;
    let mut object = convert::to_storage(&target.resource, object);
    if !target.resource.namespaced {
        meta::metadata_mut(&mut object).remove("namespace");
    } else if meta::text(&object, "namespace").is_empty() {
        meta::metadata_mut(&mut object).insert("namespace".into(), Value::from(&*target.namespace));
    }
    Ok(Received { object, warnings })
}

/// The maximum size of an object, as in etcd.
const MAX_SIZE: usize = 1024 * 1024 * 3 / 2;

/// Checks that an object can be parsed again after it was stored. Objects from HTTP requests always can,
/// until they get `managedFields`.
pub(crate) fn check_depth(object: &Json) -> Result<(), ApiError> {
    let deep = object.values().any(|value| meta::is_deeper(value, meta::MAX_DEPTH - 1));
    if !deep {
        return Ok(());
    }
    let why = format!("the object nests deeper than {} objects and lists", meta::MAX_DEPTH);
    Err(ApiError::bad_request(why))
}

/// Checks that an object is small enough for the store.
pub(crate) fn check_size(object: &Json) -> Result<(), ApiError> {
    // etcd's error, which kube-apiserver returns without a reason.
    if meta::json_size(object) > MAX_SIZE {
        return Err(ApiError::new(500, "", "etcdserver: request is too large"));
    }
    Ok(())
}

pub(crate) fn check_identity(target: &Target, object: &Json) -> Result<(), ApiError> {
    let text = |field: &str| object.get(field).and_then(Value::as_str).unwrap_or_default();
    let expected = target.resource.api_version(target.version);
    let (version, kind) = (text("apiVersion"), text("kind"));
    if !version.is_empty() && version != expected {
        return Err(ApiError::bad_request(format!(
            "the API version in the data ({version}) does not match the expected API version ({expected})"
        )));
    }
    if target.resource.builtin.is_none() {
        check_custom_identity(target, object)?;
    }
    if !kind.is_empty() && *kind != *target.resource.kind {
        return Err(ApiError::bad_request(format!(
            "{kind} in version \"{version}\" cannot be handled as a {}: the kind in the data does not match the expected \
             kind",
            target.resource.kind
        )));
    }
    let namespace = meta::text(object, "namespace");
    if !namespace.is_empty() && target.resource.namespaced && *namespace != *target.namespace {
        return Err(ApiError::bad_request(
            "the namespace of the provided object does not match the namespace sent on the request",
        ));
    }
    Ok(())
}

/// Checks the types of a built-in kind. kube-apiserver decodes these into Go types, so a wrong type is a bad request.
fn check_types(target: &Target, object: &Json, options: &WriteOptions) -> Result<(), ApiError> {
    let Some(version) = target.version() else { return Ok(()) };
    let mut errors = Vec::new();
    for (name, schema) in &version.schema.properties {
        if let Some(value) = object.get(name).filter(|v| !v.is_null()) {
            schema.validate(value, &Path::ROOT.field(name), &mut errors);
        }
    }
    let Some(error) = errors.first() else { return Ok(()) };
    if options.patch {
        return Err(ApiError::invalid_patch(&Value::Object(object.clone()), &error.message()));
    }
    Err(ApiError::bad_request(format!(
        "{kind} in version \"{}\" cannot be handled as a {kind}: {}",
        version.name,
        error.message(),
        kind = target.resource.kind,
    )))
}

/// Custom objects must name their kind and version.
fn check_custom_identity(target: &Target, object: &Json) -> Result<(), ApiError> {
    let text = |field: &str| object.get(field).and_then(Value::as_str).unwrap_or_default();
    for (field, name) in [("kind", "Kind"), ("apiVersion", "apiVersion")] {
        if text(field).is_empty() {
            let shown = Value::Object(object.clone());
            return Err(ApiError::bad_request(format!("Object '{name}' is missing in '{shown}'")));
        }
    }
    let kind = text("kind");
    if *kind == *target.resource.kind {
        return Ok(());
    }
    let must = format!("must be {}", target.resource.kind);
    let subject = Subject { kind, ..target.resource.subject() };
    Err(ApiError::invalid(
        subject,
        meta::text(object, "name"),
        &[FieldError::invalid_str("kind", kind, &must)],
    ))
}

fn prune_metadata(object: &mut Json, dropped: &mut Vec<String>) -> Result<(), ApiError> {
    let Some(metadata) = object.get_mut("metadata") else {
        return Ok(());
    };
    let path = Path::ROOT.field("metadata");
    if let Value::Object(map) = metadata {
        // Clients send `creationTimestamp: null` for an unset time.
        map.retain(|_, v| !v.is_null());
    }
    METADATA.prune(metadata, false, &path, dropped);
    let mut errors = Vec::new();
    METADATA.validate(metadata, &path, &mut errors);
    match errors.first() {
        None => Ok(()),
        Some(error) => {
            Err(ApiError::bad_request(format!("the object provided is unrecognized: {}", error.message())))
        }
    }
}

/// The maximum size of all warnings in a response, as in kube-apiserver.
const MAX_WARNINGS: usize = 4 * 1024;

fn truncate(warnings: Vec<String>) -> Vec<String> {
    let mut size = 0;
    let fits = |warning: &String| {
        size += warning.len();
        size <= MAX_WARNINGS
    };
    warnings.into_iter().take_while(fits).collect()
}

fn report(
    target: &Target,
    object: &Json,
    dropped: &[String],
    options: &WriteOptions,
) -> Result<Vec<String>, ApiError> {
    let unknown = dropped.iter().map(|f| format!("unknown field \"{f}\""));
    let warnings: Vec<String> = options.duplicates.iter().cloned().chain(unknown).collect();
    match options.fields {
        FieldValidation::Ignore => Ok(Vec::new()),
        FieldValidation::Warn => Ok(truncate(warnings)),
        FieldValidation::Strict if warnings.is_empty() => Ok(warnings),
        FieldValidation::Strict if options.patch => Err(ApiError::invalid_patch(
            &Value::Object(object.clone()),
            &format!("strict decoding error: {}", warnings.join(", ")),
        )),
        FieldValidation::Strict => Err(ApiError::bad_request(format!(
            "{kind} in version \"{version}\" cannot be handled as a {kind}: strict decoding error: {}",
            warnings.join(", "),
            kind = target.resource.kind,
            version = target.version().map_or("", |v| &v.name),
        ))),
    }
}

/// Sets defaults and checks an object against schema and rules. `old` is the stored object for an update.
pub(crate) fn check_content(
    target: &Target,
    object: &mut Json,
    old: Option<&Value>,
    errors: &mut FieldErrors,
) {
    let Some(version) = target.version() else {
        return;
    };
    let schema = &version.schema;
    let builtin = target.resource.builtin.is_some();
    let mut found = Vec::new();
    meta::with_value(object, |value| {
        schema.apply_defaults(value);
        // The types of built-in kinds were checked on arrival.
        if !builtin {
            check_custom(schema, value, old, &mut found);
        }
    });
    if builtin {
        builtin::check(&target.resource, object, old.and_then(Value::as_object), &mut found);
    }
    errors.append(&mut found);
}

fn check_custom(schema: &Schema, value: &Value, old: Option<&Value>, errors: &mut FieldErrors) {
    schema.validate(value, &Path::ROOT, errors);
    if let Some(old) = old {
        // As in kube-apiserver, an update may keep invalid values that it does not change.
        errors.retain(|e| !schema.is_unchanged(value, old, &e.field));
    }
    if errors.iter().any(|e| e.blocks_rules) {
        if schema.has_rules() {
            errors.push(FieldError::invalid(
                "<nil>",
                &Value::Null,
                "some validation rules were not checked because the object was invalid; correct the existing errors to \
                 complete validation",
            ));
        }
    } else {
        let mut broken = Vec::new();
        schema.check_rules(value, old, &mut broken);
        if let Some(old) = old {
            broken.retain(|e| !schema.is_unchanged(value, old, &e.field));
        }
        errors.append(&mut broken);
    }
}

/// Checks the metadata of an object of any kind.
pub(crate) fn check_metadata(resource: &Resource, object: &Json, errors: &mut FieldErrors) {
    let name = meta::text(object, "name");
    if name.is_empty() {
        errors.push(FieldError::required("metadata.name", "name or generateName is required"));
    } else if let Some(why) = check_name(resource, name) {
        errors.push(FieldError::invalid_str("metadata.name", name, &why));
    }
    let Some(metadata) = meta::metadata(object) else {
        return;
    };
    let map = |field: &str| metadata.get(field).and_then(Value::as_object).into_iter().flatten();
    for (key, value) in map("labels") {
        let value = value.as_str().unwrap_or_default();
        if let Some(why) = names::check_qualified(key) {
            errors.push(FieldError::invalid_str("metadata.labels", key, &why));
        }
        if let Some(why) = names::check_label_value(value) {
            errors.push(FieldError::invalid_str("metadata.labels", value, &why));
        }
    }
    let mut size = 0;
    for (key, value) in map("annotations") {
        size += key.len() + value.as_str().unwrap_or_default().len();
        if let Some(why) = names::check_qualified(&key.to_lowercase()) {
            errors.push(FieldError::invalid_str("metadata.annotations", key, &why));
        }
    }
    if size > 256 * 1024 {
        errors.push(FieldError::too_long("metadata.annotations", 256 * 1024));
    }
    for (index, finalizer) in meta::finalizers(object).into_iter().enumerate() {
        if let Some(why) = names::check_qualified(finalizer) {
            errors.push(FieldError::invalid_str("metadata.finalizers", finalizer, &why));
        } else if resource.builtin.is_some() && !finalizer.contains('/') && !STANDARD.contains(&finalizer) {
            let why = "name is neither a standard finalizer name nor is it fully qualified";
            let field = format!("metadata.finalizers[{index}]");
            errors.push(FieldError::invalid_str(field, finalizer, why));
        }
    }
    check_owners(object, errors);
}

/// Finalizers without a domain that built-in kinds may have.
const STANDARD: [&str; 4] = ["kubernetes", gc::FOREGROUND, gc::ORPHAN, gc::CRD_CLEANUP];

fn check_name(resource: &Resource, name: &str) -> Option<String> {
    match resource.builtin {
        Some(Builtin::Namespace) => names::check_label(name),
        _ => names::check_subdomain(name),
    }
}

fn check_owners(object: &Json, errors: &mut FieldErrors) {
    for (index, owner) in meta::owners(object).enumerate() {
        for field in ["apiVersion", "kind", "name", "uid"] {
            if owner.get(field).and_then(Value::as_str).unwrap_or_default().is_empty() {
                let path = format!("metadata.ownerReferences[{index}].{field}");
                errors.push(FieldError::required(path, &format!("{field} must not be empty")));
            }
        }
    }
    let is_controller = |o: &&Json| o.get("controller").and_then(Value::as_bool) == Some(true);
    if meta::owners(object).filter(is_controller).count() > 1 {
        errors.push(FieldError::invalid_str(
            "metadata.ownerReferences",
            "",
            "Only one reference can have Controller set to true",
        ));
    }
}

/// Sets the defaults that kube-apiserver sets in code.
pub(crate) fn set_builtin_defaults(
    resource: &Resource,
    object: &mut Json,
    creating: bool,
    now: jiff::Timestamp,
) {
    match resource.builtin {
        Some(Builtin::Namespace) => {
            let name = Value::from(meta::text(object, "name"));
            let labels = meta::metadata_mut(object).entry("labels").or_insert_with(|| json!({}));
            labels["kubernetes.io/metadata.name"] = name;
            if creating {
                object.insert("spec".into(), json!({ "finalizers": ["kubernetes"] }));
                object.insert("status".into(), json!({ "phase": "Active" }));
            }
        }
        Some(Builtin::Secret) => {
            object.entry("type").or_insert_with(|| "Opaque".into());
            merge_string_data(object);
        }
        Some(Builtin::Crd) => {
            crate::crd::set_defaults(object, now);
            if creating {
                meta::add_finalizer(object, gc::CRD_CLEANUP);
            }
        }
        _ => {}
    }
}

fn merge_string_data(secret: &mut Json) {
    let Some(Value::Object(plain)) = secret.remove("stringData") else {
        return;
    };
    let data = secret.entry("data").or_insert_with(|| json!({}));
    for (key, value) in plain {
        if let Some(text) = value.as_str() {
            data[key] = BASE64.encode(text).into();
        }
    }
}
