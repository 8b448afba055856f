//! Decides whether a response comes from a registry at all.
//!
//! Proxies answer in place of a registry: with maintenance pages, login pages and "not found" pages. Such a response
//! says nothing about a tag, so every response passes through [`check_source`].

use bytes::Bytes;
use http::{HeaderMap, Response, header};

use super::error::{OciErrorKind, Operation};

/// How many bytes of a body are inspected for signs of a web page.
const SNIFF_LENGTH: usize = 64;

/// Who sent a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// A registry, as far as the response shows.
    Registry,
    /// A 404 that may come from a registry or from a proxy. Another request must decide.
    Unclear,
    /// Something else.
    Other(OciErrorKind),
}

/// Determines who sent the response to a request for `operation`.
///
/// 429 and 5xx are accepted from any sender: they mean "retry later" from a proxy, too.
#[allow(clippy::match_same_arms, reason = "the first arm that matches counts")]
pub(crate) fn check_source(operation: Operation, response: &Response<Bytes>) -> Source {
    let status = response.status().as_u16();
    let headers = response.headers();
    let body = response.body();
    let page = is_web_page(headers, body);
    let other = |what| Source::Other(OciErrorKind::NotARegistry { status, what });
    match (operation, status) {
        // Blobs have no format. The client verifies their digest.
        (Operation::GetBlob, 200..=299) => Source::Registry,
        (_, 200..=299) if page => other("a web page"),
        (Operation::GetManifest, 200..=299) if !is_manifest(body) => other("something other than a manifest"),
        (Operation::Tags, 200..=299) if !is_tag_list(body) => other("something other than a list of tags"),
        (Operation::Ping, 200..=299) if !is_ping(headers, body) => other("something else"),
        // A HEAD after the write shows whether it took effect.
        (Operation::PushBlob | Operation::PushManifest | Operation::Delete, 404) if !page => Source::Registry,
        (_, 404) if !page && names_an_error(headers, body) => Source::Registry,
        (Operation::PushBlob | Operation::PushManifest | Operation::Delete | Operation::Ping, 404) => {
            other("a page for an unknown path")
        }
        (_, 404) => Source::Unclear,
        // A proxy that forbids HEAD may allow GET.
        (Operation::Head, 400 | 405 | 406) => Source::Registry,
        // A proxy may require authentication on behalf of the registry.
        (_, 401) if headers.contains_key(header::WWW_AUTHENTICATE) => Source::Registry,
        (_, 400..=428 | 430..=499) if page => other("a web page"),
        _ => Source::Registry,
    }
}

fn is_web_page(headers: &HeaderMap, body: &[u8]) -> bool {
    let text = body[..body.len().min(SNIFF_LENGTH)].trim_ascii_start();
    content_type(headers).contains("html") || text.starts_with(b"<")
}

fn content_type(headers: &HeaderMap) -> &str {
    headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// Image manifests and indexes must state a schema version.
fn is_manifest(body: &[u8]) -> bool {
    #[derive(serde::Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Manifest {
        #[serde(rename = "schemaVersion")]
        _schema_version: u64,
    }
    serde_json::from_slice::<Manifest>(body).is_ok()
}

fn is_tag_list(body: &[u8]) -> bool {
    let body: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
    body.get("tags").is_some_and(|tags| tags.is_null() || tags.is_array())
}

/// Registries answer `/v2/` with any JSON, or with no body.
fn is_ping(headers: &HeaderMap, body: &[u8]) -> bool {
    headers.contains_key(API_VERSION)
        || body.is_empty()
        || serde_json::from_slice::<serde::de::IgnoredAny>(body).is_ok()
}

const API_VERSION: &str = "docker-distribution-api-version";

/// Returns whether a 404 has the form that the distribution specification requires. A HEAD response has no body, so its
/// headers must do. Other services also send JSON, but not the version header of this API.
fn names_an_error(headers: &HeaderMap, body: &[u8]) -> bool {
    let named = headers.contains_key(API_VERSION) && content_type(headers).contains("json");
    ErrorBody::parse(body).is_some() || named && body.is_empty()
}

/// The first error in the error body of a registry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ErrorBody {
    /// The error code, such as `MANIFEST_UNKNOWN`.
    pub(crate) code: String,
    /// The description by the registry.
    pub(crate) message: String,
}

impl ErrorBody {
    pub(crate) fn parse(body: &[u8]) -> Option<Self> {
        #[derive(serde::Deserialize)]
        struct Entry {
            code: String,
            message: Option<String>,
        }
        #[derive(serde::Deserialize)]
        struct Errors {
            errors: Vec<Entry>,
        }
        let errors: Errors = serde_json::from_slice(body).ok()?;
        let Entry { code, message } = errors.errors.into_iter().next()?;
        let plain = code.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        (plain && (1..=64).contains(&code.len())).then(|| Self { code, message: message.unwrap_or_default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(
        status: u16,
        headers: &[(&'static str, &'static str)],
        body: &'static str,
    ) -> Response<Bytes> {
        let mut response = Response::builder().status(status);
        for (name, value) in headers {
            response = response.header(*name, *value);
        }
        response.body(Bytes::from_static(body.as_bytes())).expect("a response")
    }

    const HTML: (&str, &str) = ("content-type", "text/html; charset=utf-8");
    const JSON: (&str, &str) = ("content-type", "application/json");
    const VERSION: (&str, &str) = (API_VERSION, "registry/2.0");
    const PAGE: &str = "<html>Down for maintenance</html>";
    const MANIFEST: &str = r#"{"schemaVersion":2,"config":{},"layers":[]}"#;
    const UNKNOWN: &str = r#"{"errors":[{"code":"MANIFEST_UNKNOWN","message":"manifest unknown"}]}"#;

    #[test]
    fn the_sender_is_recognised_by_status_headers_and_body() {
        use Operation::{Delete, GetBlob, GetManifest, Head, Ping, PushBlob, PushManifest, Tags};
        #[derive(Debug, PartialEq)]
        enum Is {
            Registry,
            Unclear,
            Other,
        }
        let table = [
            // A web page with status 200 is not a success.
            (Head, response(200, &[HTML], ""), Is::Other),
            (GetManifest, response(200, &[HTML], PAGE), Is::Other),
            (Tags, response(200, &[HTML], PAGE), Is::Other),
            (Delete, response(200, &[HTML], PAGE), Is::Other),
            (PushManifest, response(200, &[], PAGE), Is::Other),
            (Ping, response(200, &[HTML, VERSION], PAGE), Is::Other),
            // Neither is JSON of another service.
            (GetManifest, response(200, &[JSON], r#"{"status":"maintenance"}"#), Is::Other),
            (Tags, response(200, &[JSON], r#"{"status":"maintenance"}"#), Is::Other),
            (Ping, response(200, &[("content-type", "text/plain")], "OK"), Is::Other),
            // Registries differ in content types and bodies.
            (Head, response(200, &[], ""), Is::Registry),
            (GetManifest, response(200, &[], MANIFEST), Is::Registry),
            (GetBlob, response(200, &[], "<any>"), Is::Registry),
            (Tags, response(200, &[], r#"{"name":"a","tags":null}"#), Is::Registry),
            (PushManifest, response(201, &[], ""), Is::Registry),
            (PushBlob, response(202, &[], ""), Is::Registry),
            (Delete, response(202, &[], ""), Is::Registry),
            (Ping, response(200, &[], ""), Is::Registry),
            (Ping, response(200, &[JSON], "true"), Is::Registry),
            // A 404 from a registry.
            (Head, response(404, &[JSON, VERSION], ""), Is::Registry),
            (GetManifest, response(404, &[JSON], UNKNOWN), Is::Registry),
            (Tags, response(404, &[], UNKNOWN), Is::Registry),
            // A 404 that a proxy could have sent.
            (Head, response(404, &[JSON], ""), Is::Unclear),
            (Head, response(404, &[HTML, VERSION], ""), Is::Unclear),
            (GetManifest, response(404, &[JSON, VERSION], r#"{"message":"no Route matched"}"#), Is::Unclear),
            (GetManifest, response(404, &[HTML], PAGE), Is::Unclear),
            (GetBlob, response(404, &[], "404 page not found"), Is::Unclear),
            (Ping, response(404, &[], ""), Is::Other),
            (PushBlob, response(404, &[HTML], PAGE), Is::Other),
            (Delete, response(404, &[HTML], PAGE), Is::Other),
            (Delete, response(404, &[], "404 page not found"), Is::Registry),
            // Other refusals.
            (Head, response(405, &[HTML], ""), Is::Registry),
            (Delete, response(405, &[HTML], PAGE), Is::Other),
            (Delete, response(405, &[JSON], r#"{"errors":[{"code":"UNSUPPORTED"}]}"#), Is::Registry),
            (GetManifest, response(403, &[HTML], PAGE), Is::Other),
            (GetManifest, response(401, &[HTML], PAGE), Is::Other),
            (
                GetManifest,
                response(401, &[HTML, ("www-authenticate", "Basic realm=\"r\"")], PAGE),
                Is::Registry,
            ),
            (GetManifest, response(503, &[HTML], PAGE), Is::Registry),
            (GetManifest, response(429, &[HTML], PAGE), Is::Registry),
        ];
        for (operation, response, expected) in table {
            let is = match check_source(operation, &response) {
                Source::Registry => Is::Registry,
                Source::Unclear => Is::Unclear,
                Source::Other(_) => Is::Other,
            };
            assert_eq!(is, expected, "{operation}: {response:?}");
        }
    }

    #[test]
    fn bodies_in_another_format_are_not_errors_of_a_registry() {
        let error = ErrorBody::parse(UNKNOWN.as_bytes()).map(|body| (body.code, body.message));
        assert_eq!(error, Some(("MANIFEST_UNKNOWN".to_owned(), "manifest unknown".to_owned())));
        let long = format!(r#"{{"errors":[{{"code":"{}"}}]}}"#, "A".repeat(65));
        for body in
            ["", "404 page not found", "{}", r#"{"errors":[]}"#, r#"{"errors":[{"code":"a b\nc"}]}"#, &long]
        {
            assert_eq!(ErrorBody::parse(body.as_bytes()), None, "{body}");
        }
    }
}
