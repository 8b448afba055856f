//! Server-side apply: updates an object, or creates it.

use serde_json::Value;

use super::{Failure, FieldValidation, OperationResult, Target, WriteOptions, Writer, create, update};
use crate::{
    field::FieldError,
    http::input,
    inner::Inner,
    managed::Applied,
    meta::{self, Json},
    status::ApiError,
};

pub(crate) fn apply(
    inner: &Inner,
    target: &Target,
    body: &[u8],
    manager: &str,
    force: bool,
    options: WriteOptions,
) -> Result<OperationResult, Failure> {
    if manager.is_empty() {
        let error = FieldError::required("fieldManager", "is required for apply patch");
        return Err(ApiError::invalid_options("PatchOptions", &[error]).into());
    }
    let (object, duplicates) = parse(target, body, options.fields)?;
    let applied = Applied::new(target, object, manager, force)?;
    let options = WriteOptions { duplicates, writer: Writer::Applier, ..options };
    let merge = |live| applied.merge_into(live, inner.now());
    loop {
        match update::update(inner, target, &options, false, &merge) {
            Err(Failure::Api(error)) if error.code == 404 && !target.status => {}
            updated => return updated,
        }
        let mut object = update::prepare_creation(target, merge(Json::new())?)?;
        update::check_name(target, &object)?;
        // An update drops these fields, so the same apply would otherwise write a second time.
        update::drop_empty_metadata(&mut object);
        match create::create(inner, target, object, &options) {
            // Another write came first: apply to its result.
            Err(Failure::Api(error)) if error.reason == "AlreadyExists" => {}
            created => return created,
        }
    }
}

/// Parses a body, which must name its kind and version. Also returns warnings about duplicate fields.
fn parse(target: &Target, body: &[u8], fields: FieldValidation) -> Result<(Json, Vec<String>), ApiError> {
    // Most clients send JSON, whose parser is faster and allows deeper nesting.
    let parsed = input::json(body).or_else(|_| input::yaml(body));
    let (mut value, duplicates) =
        parsed.map_err(|why| ApiError::bad_request(format!("error decoding YAML: {why}")))?;
    if fields == FieldValidation::Strict && !duplicates.is_empty() {
        return Err(ApiError::bad_request(format!("error strict decoding YAML: {}", duplicates.join(", "))));
    }
    let text = |field: &str| value.get(field).and_then(Value::as_str).unwrap_or_default();
    let (version, kind) = (text("apiVersion"), text("kind"));
    if version != target.resource.api_version(target.version) || *kind != *target.resource.kind {
        return Err(ApiError::bad_request(format!("invalid object type: {version}, Kind={kind}")));
    }
    let mut object = std::mem::take(meta::object_in(&mut value));
    // Without `metadata`, the merge would remove the name together with the manager's last label.
    object.entry("metadata").or_insert_with(|| Json::new().into());
    Ok((object, duplicates))
}
