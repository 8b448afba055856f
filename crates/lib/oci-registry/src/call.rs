//! One API request, and the errors of its response.

use bytes::Bytes;
use http::{HeaderMap, Method, Response, header};
use url::Url;

use super::auth::Access;
use super::error::{OciError, OciErrorKind, Operation};
use super::redact::redact;
use super::response::{self, ErrorBody, Source};
use super::transfer::Streamed;
use super::types::Endpoint;
use super::{Reference, check_repository, check_tag, retry_after};

/// Size limit in bytes for responses without content: error bodies, tokens.
pub(super) const SMALL_BODY: usize = 256 * 1024;

/// The purpose and the target of a request.
pub(super) struct Call<'a> {
    pub(super) operation: Operation,
    pub(super) access: Access,
    pub(super) endpoint: &'a Endpoint,
    pub(super) repository: &'a str,
    pub(super) limit: usize,
}

/// A request that can be sent several times.
pub(super) struct Message {
    pub(super) method: Method,
    pub(super) url: Url,
    pub(super) headers: HeaderMap,
    pub(super) body: Bytes,
    pub(super) streamed: Option<Streamed>,
}

impl Message {
    pub(super) fn new(method: Method, url: Url) -> Self {
        Self { method, url, headers: HeaderMap::new(), body: Bytes::new(), streamed: None }
    }

    pub(super) fn header(mut self, name: header::HeaderName, value: &'static str) -> Self {
        self.headers.insert(name, header::HeaderValue::from_static(value));
        self
    }

    pub(super) fn body(mut self, body: &Bytes) -> Self {
        self.body = body.clone();
        self
    }
}

/// A response, and the URL that sent it after redirects.
pub(super) struct FinalResponse {
    pub(super) url: Url,
    pub(super) response: Response<Bytes>,
}

impl<'a> Call<'a> {
    /// Creates a call. `limit` is the maximum size of the response in bytes.
    pub(super) fn new(
        operation: Operation,
        access: Access,
        (endpoint, repository): (&'a Endpoint, &'a str),
        limit: usize,
    ) -> Self {
        Self { operation, access, endpoint, repository, limit }
    }

    pub(super) fn error(&self, kind: OciErrorKind) -> OciError {
        OciError {
            operation: self.operation,
            host: self.endpoint.host.clone(),
            repository: self.repository.to_owned(),
            kind,
            detail: None,
        }
    }

    pub(super) fn protocol_error(&self, what: impl Into<String>) -> OciError {
        self.error(OciErrorKind::Protocol { what: what.into() })
    }

    /// Returns the error for a response that is neither a success nor an expected 404.
    pub(super) fn status_error(&self, response: &Response<Bytes>) -> OciError {
        if let Source::Other(kind) = response::check_source(self.operation, response) {
            return self.error(kind);
        }
        let body = ErrorBody::parse(response.body()).unwrap_or_default();
        let code = (!body.code.is_empty()).then_some(body.code);
        let kind = match response.status().as_u16() {
            401 => OciErrorKind::Unauthorized { code },
            403 => OciErrorKind::Forbidden { code },
            429 => OciErrorKind::Throttled { retry_after: retry_after::wait(response.headers()) },
            status @ 500.. => {
                OciErrorKind::Server { status, retry_after: retry_after::wait(response.headers()) }
            }
            status @ 400.. => OciErrorKind::Rejected { status, code },
            status => OciErrorKind::Protocol { what: format!("status {status}") },
        };
        let detail = redact(&body.message, &self.endpoint.credentials);
        OciError { detail, ..self.error(kind) }
    }

    /// Returns the URL of `tail` in the repository.
    pub(super) fn url(&self, tail: &str) -> Result<Url, OciError> {
        check_repository(self.repository).map_err(|error| self.error(error.into()))?;
        self.api_url(&format!("{}/{tail}", self.repository))
    }

    /// Returns the URL of `path` below `/v2/`.
    pub(super) fn api_url(&self, path: &str) -> Result<Url, OciError> {
        let (scheme, host) = (self.endpoint.scheme(), self.endpoint.api_host());
        Url::parse(&format!("{scheme}://{host}/v2/{path}"))
            .map_err(|error| self.error(OciErrorKind::Client { cause: format!("host {host:?}: {error}") }))
    }

    pub(super) fn manifest_url(&self, reference: &Reference) -> Result<Url, OciError> {
        if let Reference::Tag(tag) = reference {
            check_tag(tag).map_err(|error| self.error(error.into()))?;
        }
        self.url(&format!("manifests/{}", reference.as_str()))
    }
}

/// Resolves the `Location` header against the URL of the request.
pub(super) fn location(base: &Url, headers: &HeaderMap) -> Option<Url> {
    base.join(headers.get(header::LOCATION)?.to_str().ok()?).ok()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn each_error_status_has_its_own_kind() {
        let endpoint = Endpoint::anonymous("r.example", false);
        let call = Call {
            operation: Operation::PushManifest,
            access: Access::Push,
            endpoint: &endpoint,
            repository: "a",
            limit: 0,
        };
        let retry_after = Some(Duration::from_secs(7));
        let code = Some("DENIED".to_owned());
        let table = [
            (401, OciErrorKind::Unauthorized { code: code.clone() }),
            (403, OciErrorKind::Forbidden { code: code.clone() }),
            (409, OciErrorKind::Rejected { status: 409, code }),
            (429, OciErrorKind::Throttled { retry_after }),
            (503, OciErrorKind::Server { status: 503, retry_after }),
        ];
        for (status, expected) in table {
            let body = Bytes::from_static(br#"{"errors":[{"code":"DENIED","message":"quota\nexceeded"}]}"#);
            let response =
                Response::builder().status(status).header("retry-after", "7").body(body).expect("a response");
            let error = call.status_error(&response);
            assert_eq!((error.kind, error.detail.as_deref()), (expected, Some("quota exceeded")));
        }
    }
}
