//! Responses for the results of operations.

use bytes::{BufMut, Bytes, BytesMut};
use http::{HeaderValue, Response, StatusCode, header};
use serde_json::{Value, json};

use super::{
    accept::{Format, Shape},
    body::ResponseBody,
};
use crate::{
    convert::{metadata_only, object_json},
    inner::Inner,
    ops::{OperationResult, Target},
    status::ApiError,
    table,
    watch::WatchStream,
};

pub(crate) fn error(error: &ApiError, format: Format) -> Response<ResponseBody> {
    let mut response = value(error.code, &error.to_json(), format.yaml);
    if let Some(seconds) = error.retry_after_seconds() {
        response.headers_mut().insert(header::RETRY_AFTER, seconds.into());
    }
    response
}

pub(crate) fn value(code: u16, value: &Value, yaml: bool) -> Response<ResponseBody> {
    bytes(code, value.to_string().into(), yaml)
}

pub(crate) fn text(code: u16, text: &str) -> Response<ResponseBody> {
    with_type(code, Bytes::from(text.to_owned()), "text/plain; charset=utf-8")
}

pub(crate) fn stream(stream: WatchStream) -> Response<ResponseBody> {
    let mut response = Response::new(ResponseBody::watch(stream));
    let json = HeaderValue::from_static("application/json");
    response.headers_mut().insert(header::CONTENT_TYPE, json);
    response
}

fn bytes(code: u16, json: Bytes, yaml: bool) -> Response<ResponseBody> {
    if yaml {
        let parsed: Value = serde_json::from_slice(&json).unwrap_or_default();
        if let Ok(text) = serde_saphyr::to_string(&parsed) {
            return with_type(code, text.into(), "application/yaml");
        }
    }
    with_type(code, json, "application/json")
}

pub(crate) fn with_type(code: u16, body: Bytes, media: &'static str) -> Response<ResponseBody> {
    let mut response = Response::new(ResponseBody::once(body));
    // Faults can have any code, also invalid ones.
    *response.status_mut() = StatusCode::from_u16(code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(media));
    response
}

/// The result of an operation, in the format that the client accepts.
pub(crate) fn outcome(
    inner: &Inner,
    target: &Target,
    outcome: OperationResult,
    format: Format,
    include: &str,
) -> Response<ResponseBody> {
    match outcome {
        OperationResult::Value(code, found) => value(code, &found, format.yaml),
        OperationResult::One { code, object, warnings } => {
            let json = table::object(target, &object, format.shape, include, inner.now(), true);
            let mut response = bytes(code, json, format.yaml);
            for warning in &warnings {
                if let Ok(value) = HeaderValue::from_str(&format!("299 - {}", Value::from(warning.as_str())))
                {
                    response.headers_mut().append(header::WARNING, value);
                }
            }
            response
        }
        OperationResult::Many { objects, revision, continues, remaining } => {
            let mut meta = json!({ "resourceVersion": revision.to_string() });
            if let Some(token) = continues {
                meta["continue"] = token.into();
            }
            if let Some(remaining) = remaining {
                meta["remainingItemCount"] = remaining.into();
            }
            let json = match format.shape {
                Shape::Table => {
                    let now = inner.now();
                    let rows = objects.iter().map(|o| table::row(target, o, include, now)).collect();
                    table::table(target, meta, rows, true).to_string().into()
                }
                Shape::Metadata => {
                    let items: Vec<Bytes> =
                        objects.iter().map(|o| metadata_only(o).to_string().into()).collect();
                    list("meta.k8s.io/v1", "PartialObjectMetadataList", &meta, &items)
                }
                _ => {
                    let items: Vec<Bytes> = objects.iter().map(|o| object_json(target, o)).collect();
                    let version = target.resource.api_version(target.version);
                    list(&version, &target.resource.list_kind, &meta, &items)
                }
            };
            bytes(200, json, format.yaml)
        }
    }
}

/// A list of items that are already JSON.
fn list(api_version: &str, kind: &str, meta: &Value, items: &[Bytes]) -> Bytes {
    let head = format!(
        "{{\"apiVersion\":{},\"kind\":{},\"metadata\":{meta},\"items\":[",
        Value::from(api_version),
        Value::from(kind)
    );
    let size = head.len() + 2 + items.iter().map(|i| i.len() + 1).sum::<usize>();
    let mut body = BytesMut::with_capacity(size);
    body.put_slice(head.as_bytes());
    for (index, item) in items.iter().enumerate() {
        if index > 0 {
            body.put_u8(b',');
        }
        body.put_slice(item);
    }
    body.put_slice(b"]}");
    body.freeze()
}
