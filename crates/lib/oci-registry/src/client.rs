//! The operations of the client, mapped to requests of the distribution API.

use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, Method, header};

use super::auth::{Access, AuthorizationCache};
use super::call::{Call, Message, SMALL_BODY};
use super::download::{Downloads, InMemory};
use super::error::{OciError, Operation};
use super::pauses::Pauses;
use super::redact::redact;
use super::response::ErrorBody;
use super::retry::Jitter;
use super::same_registry::Comparisons;
use super::session::Timeouts;
use super::transport::Transport;
use super::types::{DeleteOutcome, Endpoint, Manifest};
use super::{Digest, Reference};

/// Maximum size of a manifest in bytes. Registries accept no larger ones.
pub const MANIFEST_LIMIT: usize = 4 * 1024 * 1024;

/// Maximum size of all pages of a list of tags or repositories. 100,000 of the longest tags fit.
pub const LIST_LIMIT: usize = 16 * 1024 * 1024;

const DIGEST_HEADER: &str = "docker-content-digest";
const MANIFEST_ACCEPT: &str = "application/vnd.oci.image.manifest.v1+json, \
    application/vnd.oci.image.index.v1+json, \
    application/vnd.docker.distribution.manifest.v2+json, \
    application/vnd.docker.distribution.manifest.list.v2+json";

/// A client for any number of registries. Clones are cheap and share cached authorizations.
///
/// A 404 for a tag, a digest or a repository is a result, not an error.
#[derive(Clone)]
pub struct RegistryClient {
    pub(super) transport: Arc<dyn Transport>,
    pub(super) downloads: Arc<dyn Downloads>,
    pub(super) timeouts: Timeouts,
    /// The timeout of a DELETE.
    pub(super) delete_timeout: Duration,
    pub(super) authorizations: Arc<AuthorizationCache>,
    pub(super) jitter: Option<Arc<Jitter>>,
    pub(super) pauses: Option<Arc<Pauses>>,
    /// Whether requests wait for the end of a pause.
    pub(super) is_patient: bool,
    pub(super) comparisons: Arc<Comparisons>,
    /// The permission that tokens for reads are requested with.
    pub(super) read_access: Access,
    /// The most bytes of all pages of a list.
    pub(super) list_limit: usize,
}

impl RegistryClient {
    /// Returns a client that sends each request once.
    pub fn new(transport: Arc<dyn Transport>, timeouts: Timeouts) -> Self {
        Self {
            transport,
            downloads: Arc::new(InMemory),
            timeouts,
            delete_timeout: timeouts.write,
            authorizations: Arc::new(AuthorizationCache::new()),
            jitter: None,
            pauses: None,
            is_patient: false,
            comparisons: Arc::new(Comparisons::new()),
            read_access: Access::Pull,
            list_limit: LIST_LIMIT,
        }
    }

    /// Makes up to three attempts for reads and uploads, within seconds, after connection failures, 429 and 5xx.
    /// `jitter` spreads the delays.
    ///
    /// A DELETE is never retried: the caller must first check its effect with HEAD.
    pub fn with_retries(mut self, jitter: fastrand::Rng) -> Self {
        self.jitter = Some(Arc::new(Jitter::new(jitter)));
        self
    }

    /// Returns a client whose lists of tags and repositories fail above `bytes`, if that is less than [`LIST_LIMIT`].
    pub fn with_list_limit(&self, bytes: usize) -> Self {
        Self { list_limit: bytes.min(LIST_LIMIT), ..self.clone() }
    }

    /// Returns a client that waits this long for the response to a DELETE, instead of [`Timeouts::write`].
    pub fn with_delete_timeout(&self, timeout: Duration) -> Self {
        Self { delete_timeout: timeout, ..self.clone() }
    }

    /// Returns a client without retries, for callers that schedule their own.
    pub fn without_retries(&self) -> Self {
        Self { jitter: None, ..self.clone() }
    }

    /// Returns a client for the reads that precede a push. Like `oras push`, it requests their tokens with the action
    /// `push`, and the push uses the same token.
    ///
    /// Quay creates a repository when such a token is requested. With any other token it answers 401 for a repository
    /// that does not exist.
    pub fn for_push(&self) -> Self {
        Self { read_access: Access::Push, ..self.clone() }
    }

    /// Wraps the transport of this client. With [`Self::over_http`], the content of downloaded blobs does not pass
    /// through it.
    pub fn wrap_transport(mut self, wrap: impl FnOnce(Arc<dyn Transport>) -> Arc<dyn Transport>) -> Self {
        self.transport = wrap(self.transport);
        self
    }

    /// Checks whether the registry responds and accepts the credentials of `endpoint`.
    pub async fn check_login(&self, endpoint: &Endpoint) -> Result<(), OciError> {
        let call = Call::new(Operation::Ping, Access::Pull, (endpoint, ""), SMALL_BODY);
        let response = self.call(&call, &Message::new(Method::GET, call.api_url("")?)).await?;
        if response.status().is_success() { Ok(()) } else { Err(call.status_error(&response)) }
    }

    /// Returns the digest that `reference` resolves to, or `None` if it does not exist.
    ///
    /// Falls back to GET if the registry rejects HEAD or returns no digest.
    pub async fn head(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        reference: &Reference,
    ) -> Result<Option<Digest>, OciError> {
        let call = Call::new(Operation::Head, Access::Pull, (endpoint, repository), SMALL_BODY);
        let message =
            Message::new(Method::HEAD, call.manifest_url(reference)?).header(header::ACCEPT, MANIFEST_ACCEPT);
        let response = self.call(&call, &message).await?;
        let status = response.status();
        match (status.as_u16(), stated_digest(response.headers())) {
            (404, _) => Ok(None),
            (200..=299, Some(digest)) if is_comparable(&digest, reference) => Ok(Some(digest)),
            // No digest, one of another algorithm, or no support for HEAD.
            (200..=299 | 400 | 405 | 406 | 501, _) => {
                Ok(self.manifest(endpoint, repository, reference).await?.map(|manifest| manifest.digest))
            }
            _ => Err(call.status_error(&response)),
        }
    }

    /// Returns the manifest at `reference`, or `None` if it does not exist. The limit is [`MANIFEST_LIMIT`].
    pub async fn manifest(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        reference: &Reference,
    ) -> Result<Option<Manifest>, OciError> {
        let operation = Operation::GetManifest;
        let call = Call::new(operation, Access::Pull, (endpoint, repository), MANIFEST_LIMIT);
        let message =
            Message::new(Method::GET, call.manifest_url(reference)?).header(header::ACCEPT, MANIFEST_ACCEPT);
        let response = self.call(&call, &message).await?;
        match response.status().as_u16() {
            404 => return Ok(None),
            200..=299 => {}
            _ => return Err(call.status_error(&response)),
        }
        if stated_digest(response.headers()).is_some_and(|stated| !stated.is_of(response.body())) {
            return Err(call.protocol_error("the manifest does not match the digest that came with it"));
        }
        let digest = match reference {
            Reference::Tag(_) => Digest::of(response.body()),
            Reference::Digest(asked) if asked.is_of(response.body()) => asked.clone(),
            Reference::Digest(_) => return Err(call.protocol_error("the manifest does not match its digest")),
        };
        let media_type = response.headers().get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
        Ok(Some(Manifest {
            media_type: media_type.unwrap_or_default().to_owned(),
            digest,
            bytes: response.into_body(),
        }))
    }

    /// Returns whether a blob exists. Registries that reject HEAD are believed to have it.
    pub async fn has_blob(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        digest: &Digest,
    ) -> Result<bool, OciError> {
        Ok(self.head_blob(endpoint, repository, digest).await?.unwrap_or(true))
    }

    /// Returns whether a blob exists, or `None` if the registry rejects HEAD.
    pub(super) async fn head_blob(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        digest: &Digest,
    ) -> Result<Option<bool>, OciError> {
        let call = Call::new(Operation::Head, Access::Pull, (endpoint, repository), SMALL_BODY);
        let url = call.url(&format!("blobs/{digest}"))?;
        let response = self.call(&call, &Message::new(Method::HEAD, url)).await?;
        match response.status().as_u16() {
            404 => Ok(Some(false)),
            200..=299 => Ok(Some(true)),
            400 | 405 | 406 | 501 => Ok(None),
            _ => Err(call.status_error(&response)),
        }
    }

    /// Deletes a tag or digest, in one attempt. 401, 403, 429, 5xx and lost responses are errors. Every other status is
    /// returned, but does not prove that anything was deleted: see [`untag()`](crate::untag()).
    pub async fn delete(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        reference: &Reference,
    ) -> Result<DeleteOutcome, OciError> {
        let operation = Operation::Delete;
        let call = Call::new(operation, Access::Delete, (endpoint, repository), SMALL_BODY);
        let message = Message::new(Method::DELETE, call.manifest_url(reference)?);
        let response = self.attempt(&call, &message).await?;
        match response.status().as_u16() {
            401 | 403 => Err(call.status_error(&response)),
            status @ (200..=299 | 400..=499) => {
                let body = ErrorBody::parse(response.body());
                let detail = body.as_ref().and_then(|body| redact(&body.message, &endpoint.credentials));
                Ok(DeleteOutcome { status, code: body.map(|body| body.code), detail })
            }
            _ => Err(call.status_error(&response)),
        }
    }
}

/// Returns the digest in the headers of a response.
pub(super) fn stated_digest(headers: &HeaderMap) -> Option<Digest> {
    headers.get(DIGEST_HEADER)?.to_str().ok()?.parse().ok()
}

/// Returns whether `stated` can be compared with `reference`: content has one digest per algorithm.
fn is_comparable(stated: &Digest, reference: &Reference) -> bool {
    match reference {
        Reference::Tag(_) => true,
        Reference::Digest(asked) => stated.algorithm() == asked.algorithm(),
    }
}
