//! Sends a request: authentication, redirects, timeouts.
//!
//! The first attempt carries no credentials unless a cached authorization or challenge fits. A 401 is answered once.

use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, header};
use url::Url;

use super::Credentials;
use super::auth::{self, Access, Authorization, Challenge};
use super::call::{Call, FinalResponse, Message, SMALL_BODY, location};
use super::client::RegistryClient;
use super::error::{OciError, OciErrorKind, Operation};
use super::response::{self, Source};
use super::transport::TransportError;

const MAX_REDIRECTS: usize = 5;

/// Timeouts for a request, including its authentication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// HEAD, GET and lists of tags.
    pub read: Duration,
    /// Uploads, PUT and, [by default](RegistryClient::with_delete_timeout), DELETE. It must be shorter than the 30 s for
    /// which the controller treats a push without a response as in progress.
    pub write: Duration,
}

impl Default for Timeouts {
    /// 10 s for reads, 20 s for writes.
    fn default() -> Self {
        Self { read: Duration::from_secs(10), write: Duration::from_secs(20) }
    }
}

impl RegistryClient {
    /// Sends a request and returns the response of the registry. Retries if this client does.
    pub(super) async fn call(&self, call: &Call<'_>, message: &Message) -> Result<Response<Bytes>, OciError> {
        self.with_retry(|| self.attempt(call, message)).await
    }

    /// Sends a request once. 429, 5xx and responses that do not come from a registry are errors.
    pub(super) async fn attempt(
        &self,
        call: &Call<'_>,
        message: &Message,
    ) -> Result<Response<Bytes>, OciError> {
        let response = self.exchange(call, message).await?;
        match response::check_source(call.operation, &response) {
            Source::Registry => Ok(response),
            Source::Other(kind) => Err(call.error(kind)),
            Source::Unclear => {
                // The ping between both requests detects a proxy page that appears or disappears meanwhile.
                self.ping(call).await?;
                let response = self.exchange(call, message).await?;
                match response::check_source(call.operation, &response) {
                    Source::Other(kind) => Err(call.error(kind)),
                    Source::Registry | Source::Unclear => Ok(response),
                }
            }
        }
    }

    async fn exchange(&self, call: &Call<'_>, message: &Message) -> Result<Response<Bytes>, OciError> {
        self.paced(call, || self.exchange_now(call, message)).await
    }

    async fn exchange_now(&self, call: &Call<'_>, message: &Message) -> Result<Response<Bytes>, OciError> {
        let result = self.with_timeout(call, self.send_authorized(call, message)).await;
        count(call.operation, result.as_ref().map(Response::status));
        let response = result?;
        match response.status().as_u16() {
            // 501 means that the registry does not support the request. The caller may have an alternative.
            429 | 500 | 502.. => Err(call.status_error(&response)),
            _ => Ok(response),
        }
    }

    /// Checks that `/v2/` responds like a registry. A request for credentials is enough.
    pub(super) async fn ping(&self, call: &Call<'_>) -> Result<(), OciError> {
        let ping = Call { operation: Operation::Ping, access: Access::Pull, repository: "", ..*call };
        let answered = self.exchange(&ping, &Message::new(Method::GET, ping.api_url("")?)).await;
        let kind = match answered {
            Ok(response) => match response::check_source(ping.operation, &response) {
                Source::Registry if response.status().is_success() => return Ok(()),
                Source::Other(kind) => kind,
                Source::Registry | Source::Unclear => ping.status_error(&response).kind,
            },
            Err(OciError { kind: OciErrorKind::Unauthorized { .. }, .. }) => return Ok(()),
            Err(error) => error.kind,
        };
        Err(call.error(kind))
    }

    pub(super) async fn with_timeout<R>(
        &self,
        call: &Call<'_>,
        work: impl Future<Output = Result<R, OciError>>,
    ) -> Result<R, OciError> {
        let after = match call.access {
            Access::Pull => self.timeouts.read,
            Access::Push => self.timeouts.write,
            Access::Delete => self.delete_timeout,
        };
        let result = tokio::time::timeout(after, work).await;
        result.unwrap_or_else(|_| Err(call.error(OciErrorKind::TimedOut { after })))
    }

    pub(super) async fn send_authorized(
        &self,
        call: &Call<'_>,
        message: &Message,
    ) -> Result<Response<Bytes>, OciError> {
        let is_read = call.access == Access::Pull && !call.repository.is_empty();
        let call = &Call { access: if is_read { self.read_access } else { call.access }, ..*call };
        let Call { access, endpoint, repository, .. } = *call;
        let fresh = self.authorize_early(call).await;
        let first = self.follow(call, message, fresh.as_ref()).await?;
        if first.response.status() != StatusCode::UNAUTHORIZED {
            return Ok(first.response);
        }
        self.authorizations.forget(endpoint, repository, access);
        let refused = || call.status_error(&first.response);
        // Only the registry itself may ask for credentials.
        let is_registry = first.url.origin() == call.api_url("")?.origin();
        let challenge =
            auth::challenge(first.response.headers()).filter(|_| is_registry).ok_or_else(refused)?;
        let challenge = challenge.for_access(repository, access);
        let (authorization, lifetime) =
            self.answer_challenge(call, &challenge).await.ok_or_else(refused)??;
        let second = self.follow(call, message, Some(&authorization)).await?;
        if second.response.status() == StatusCode::UNAUTHORIZED {
            return Err(call.status_error(&second.response));
        }
        self.authorizations.put(endpoint, repository, access, authorization, lifetime);
        self.authorizations.put_challenge(endpoint, repository, access, challenge);
        Ok(second.response)
    }

    /// Sends a request and follows redirects. Only the registry itself receives the authorization.
    pub(super) async fn follow(
        &self,
        call: &Call<'_>,
        message: &Message,
        authorization: Option<&Authorization>,
    ) -> Result<FinalResponse, OciError> {
        let registry = call.api_url("")?.origin();
        let mut url = message.url.clone();
        for _ in 0..=MAX_REDIRECTS {
            let mine = authorization.filter(|_| url.origin() == registry);
            let response = self.send(call, message, &url, mine).await?;
            if !response.status().is_redirection() || response.status() == StatusCode::NOT_MODIFIED {
                return Ok(FinalResponse { url, response });
            }
            let safe = matches!(message.method, Method::GET | Method::HEAD);
            if !safe && !matches!(response.status().as_u16(), 307 | 308) {
                return Err(
                    call.protocol_error(format!("redirect {} of a write", response.status().as_u16()))
                );
            }
            let target = location(&url, response.headers())
                .ok_or_else(|| call.protocol_error("redirect without a valid location"))?;
            if url.scheme() == "https" && target.scheme() != "https" {
                return Err(call.protocol_error("redirect from https to plain http"));
            }
            url = target;
        }
        Err(call.protocol_error(format!("more than {MAX_REDIRECTS} redirects")))
    }

    async fn send(
        &self,
        call: &Call<'_>,
        message: &Message,
        url: &Url,
        authorization: Option<&Authorization>,
    ) -> Result<Response<Bytes>, OciError> {
        let mut request = Request::builder()
            .method(message.method.clone())
            .uri(url.as_str())
            .body(message.body.clone())
            .map_err(|error| call.error(OciErrorKind::Client { cause: error.to_string() }))?;
        request.extensions_mut().insert(call.operation);
        request.headers_mut().clone_from(&message.headers);
        if let Some(value) = authorization.and_then(Authorization::header) {
            request.headers_mut().insert(header::AUTHORIZATION, value);
        }
        let sent = match &message.streamed {
            None => self.transport.send(request, call.limit).await,
            Some(streamed) => streamed.send(&*self.transport, request, call.limit).await,
        };
        sent.map_err(|error| call.error(transport_failure(error, call.limit)))
    }

    /// Returns a cached authorization, or a new token if the registry's challenge is known.
    pub(super) async fn authorize_early(&self, call: &Call<'_>) -> Option<Authorization> {
        let Call { access, endpoint, repository, .. } = *call;
        if let Some(cached) = self.authorizations.get(endpoint, repository, access) {
            return Some(cached);
        }
        let challenge = self.authorizations.expected_challenge(endpoint, repository, access)?;
        let Some(Ok((token, lifetime))) = self.answer_challenge(call, &challenge).await else {
            // The challenge may be outdated. The registry's 401 contains the current one.
            self.authorizations.forget(endpoint, repository, access);
            return None;
        };
        self.authorizations.put(endpoint, repository, access, token.clone(), lifetime);
        Some(token)
    }

    /// Answers a challenge with the credentials of the endpoint. Returns `None` if they are of the wrong type.
    async fn answer_challenge(
        &self,
        call: &Call<'_>,
        challenge: &Challenge,
    ) -> Option<Result<(Authorization, Duration), OciError>> {
        match (challenge, &call.endpoint.credentials) {
            (Challenge::Basic, Credentials::Basic { username, password }) => {
                Some(Ok((Authorization::Basic(username.clone(), password.clone()), Duration::MAX)))
            }
            (Challenge::Basic, _) => None,
            (Challenge::Bearer { realm, service, scope }, _) => {
                Some(self.token(call, realm, service.as_deref(), scope.as_deref()).await)
            }
        }
    }

    async fn token(
        &self,
        call: &Call<'_>,
        realm: &str,
        service: Option<&str>,
        scope: Option<&str>,
    ) -> Result<(Authorization, Duration), OciError> {
        let call = Call { operation: Operation::Token, limit: SMALL_BODY, ..*call };
        let realm =
            Url::parse(realm).map_err(|_| call.protocol_error("the token endpoint is not a valid URL"))?;
        if !auth::is_trusted_realm(&call.api_url("")?, &realm) {
            let realm = realm.origin().ascii_serialization();
            return Err(call.error(OciErrorKind::RealmRefused { realm }));
        }
        let request =
            auth::token_request(&realm, service, scope, &call.endpoint.credentials).ok_or_else(|| {
                call.error(OciErrorKind::Client { cause: "the credentials do not fit into a header".into() })
            })?;
        let sent = self.transport.send(request, call.limit).await;
        let response = sent.map_err(|error| call.error(transport_failure(error, call.limit)));
        count(Operation::Token, response.as_ref().map(Response::status));
        let response = response?;
        if !response.status().is_success() {
            return Err(call.status_error(&response));
        }
        let token = auth::parse_token(response.body())
            .map(|(token, lifetime)| (Authorization::Bearer(token), lifetime));
        token
            .filter(|(authorization, _)| authorization.header().is_some())
            .ok_or_else(|| call.protocol_error("the response of the token endpoint contains no usable token"))
    }
}

pub(super) fn transport_failure(error: TransportError, limit: usize) -> OciErrorKind {
    match error {
        TransportError::Unreachable(cause) => OciErrorKind::Unreachable { cause },
        TransportError::Disconnected(cause) => OciErrorKind::Disconnected { cause },
        TransportError::TooLarge => OciErrorKind::TooLarge { limit },
        TransportError::NotLeading => OciErrorKind::NotLeading,
    }
}

/// Counts the request in `solar_oci_requests_total`.
pub(super) fn count(operation: Operation, result: Result<StatusCode, &OciError>) {
    let code = match result {
        Ok(status) => status.as_str().to_owned(),
        Err(error) => error.label().to_owned(),
    };
    metrics::counter!("solar_oci_requests_total", "operation" => operation.as_str(), "code" => code)
        .increment(1);
}
