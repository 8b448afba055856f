//! Downloads over real connections, with the crate `oci-client`.
//!
//! `oci-client` only transfers the content. A HEAD through the transport comes first: it logs in, and tells a missing
//! blob, a rate limit and a maintenance page apart, which the errors of `oci-client` do not.

use std::io;
use std::num::NonZeroUsize;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use http::{Response, StatusCode};
use lru::LruCache;
use net_settings::proxy::{FixedProxies, ProxyRules};
use oci_client::client::{Certificate, CertificateEncoding, ClientConfig, ClientProtocol};
use oci_client::errors::{OciDistributionError, OciErrorCode};
use oci_client::secrets::RegistryAuth;
use oci_client::token_cache::RegistryTokenType;
use oci_client::{Client, RegistryOperation};
use url::Url;

use super::Digest;
use super::auth::Authorization;
use super::call::Call;
use super::client::RegistryClient;
use super::download::{Chunks, Downloads, InMemory, wrong_digest};
use super::error::{OciError, OciErrorKind};
use super::http_transport::{CONNECT_TIMEOUT, HttpTransport, USER_AGENT, cause_of, failure};
use super::session::{count, transport_failure};

const MAX_CLIENTS: NonZeroUsize = NonZeroUsize::new(32).unwrap();

/// Whether the system has certificate authorities. Without them, creating a [`Client`] panics, even with a CA file.
static HAS_SYSTEM_CAS: LazyLock<bool> = LazyLock::new(|| reqwest::Client::builder().build().is_ok());

/// What a [`Client`] is created for. It keeps its first credential forever, so each credential has its own.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Key {
    origin: url::Origin,
    authorization: Option<Authorization>,
    ca: Bytes,
}

pub(super) struct HttpDownloads {
    transport: Arc<HttpTransport>,
    clients: Mutex<LruCache<Key, Client>>,
}

impl HttpDownloads {
    /// Returns downloads that trust the same certificate authorities as `transport`.
    pub(super) fn new(transport: Arc<HttpTransport>) -> Self {
        Self { transport, clients: Mutex::new(LruCache::new(MAX_CLIENTS)) }
    }

    fn client(
        &self,
        call: &Call<'_>,
        authorization: Option<Authorization>,
        timeout: Duration,
    ) -> Result<Client, OciError> {
        let registry = call.api_url("")?;
        let key = Key { origin: registry.origin(), authorization, ca: self.transport.ca() };
        let create = || {
            let ca = Certificate { encoding: CertificateEncoding::Pem, data: key.ca.to_vec() };
            let mut config = ClientConfig {
                protocol: if call.endpoint.plain_http { ClientProtocol::Http } else { ClientProtocol::Https },
                extra_root_certificates: if key.ca.is_empty() { Vec::new() } else { vec![ca] },
                connect_timeout: Some(CONNECT_TIMEOUT),
                read_timeout: Some(timeout),
                user_agent: USER_AGENT,
                ..ClientConfig::default()
            };
            set_proxies(&mut config, &ProxyRules::from_env(), &registry);
            // `Client::new` would ignore an invalid configuration.
            Client::try_from(config).map_err(|error| {
                let cause = match error {
                    OciDistributionError::RequestError(error) => cause_of(error),
                    _ => "the configuration is not valid".to_owned(),
                };
                call.error(OciErrorKind::Client { cause })
            })
        };
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        clients.try_get_or_insert(key.clone(), create).cloned()
    }
}

#[async_trait]
impl Downloads for HttpDownloads {
    async fn open(
        &self,
        client: &RegistryClient,
        call: &Call<'_>,
        digest: &Digest,
    ) -> Result<Option<Chunks>, OciError> {
        if !*HAS_SYSTEM_CAS {
            return InMemory.open(client, call, digest).await;
        }
        let Call { endpoint, repository, limit, .. } = *call;
        if !client.without_retries().has_blob(endpoint, repository, digest).await? {
            return Ok(None);
        }
        let after = client.timeouts.read;
        let download = || async {
            let authorization = client.authorize_early(&Call { access: client.read_access, ..*call }).await;
            let downloader = self.client(call, authorization.clone(), after)?;
            let blob = oci_client::Reference::with_digest(
                endpoint.api_host().into(),
                repository.into(),
                digest.to_string(),
            );
            authorize(&downloader, &blob, authorization).await;
            match downloader.pull_blob_stream(&blob, digest.as_str()).await {
                Ok(stream) => Ok(Some(stream)),
                Err(error) if is_missing(&error) => Ok(None),
                Err(error) => Err(refusal(call, error, after)),
            }
        };
        let counted = || async {
            let opened = client.with_timeout(call, download()).await;
            count(
                call.operation,
                opened.as_ref().map(|it| if it.is_some() { StatusCode::OK } else { StatusCode::NOT_FOUND }),
            );
            opened
        };
        let Some(stream) = client.paced(call, counted).await? else { return Ok(None) };
        let failed = call.error(OciErrorKind::TooLarge { limit });
        if stream.content_length.is_some_and(|length| length > limit as u64) {
            return Err(failed);
        }
        Ok(Some(
            stream
                .map_err(move |error| OciError { kind: interruption(error, after), ..failed.clone() })
                .boxed(),
        ))
    }
}

/// Lets `downloader` send `authorization`. It gets no password to log in with, because it trusts every token endpoint.
async fn authorize(downloader: &Client, blob: &oci_client::Reference, authorization: Option<Authorization>) {
    let registry = blob.resolve_registry();
    match authorization {
        None => {}
        Some(Authorization::Bearer(token)) => {
            downloader.store_auth_if_needed(registry, &RegistryAuth::Bearer(token)).await;
        }
        Some(Authorization::Basic(username, password)) => {
            downloader.store_auth_if_needed(registry, &RegistryAuth::Anonymous).await;
            downloader
                .tokens
                .insert(blob, RegistryOperation::Pull, RegistryTokenType::Basic(username, password))
                .await;
        }
    }
}

fn is_missing(error: &OciDistributionError) -> bool {
    let OciDistributionError::RegistryError { envelope, .. } = error else { return false };
    let mut codes = envelope.errors.iter().map(|error| &error.code);
    codes.any(|code| {
        matches!(code, OciErrorCode::BlobUnknown | OciErrorCode::NameUnknown | OciErrorCode::NotFound)
    })
}

/// Converts an error before the content. Its text is not used: it contains the URL, which may have a signature.
fn refusal(call: &Call<'_>, error: OciDistributionError, after: Duration) -> OciError {
    let (status, body) = match error {
        OciDistributionError::RequestError(error) => return call.error(unanswered(error, after)),
        OciDistributionError::UnauthorizedError { .. } => (401, Vec::new()),
        OciDistributionError::ServerError { code, message, .. } => (code, message.into_bytes()),
        // This error lacks the status, which was a 4xx.
        OciDistributionError::RegistryError { envelope, .. } => {
            let status = match envelope.errors.first().map(|error| &error.code) {
                Some(OciErrorCode::Denied) => 403,
                Some(OciErrorCode::Toomanyrequests) => 429,
                _ => 400,
            };
            (status, serde_json::to_vec(&envelope).unwrap_or_default())
        }
        _ => return call.protocol_error("the headers of the blob are not valid"),
    };
    let mut response = Response::new(Bytes::from(body));
    *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY);
    call.status_error(&response)
}

/// Converts an error within the content.
fn interruption(error: io::Error, after: Duration) -> OciErrorKind {
    error.downcast().map_or_else(|_| wrong_digest(), |error| unanswered(error, after))
}

fn unanswered(error: reqwest::Error, after: Duration) -> OciErrorKind {
    if error.is_timeout() && !error.is_connect() {
        OciErrorKind::TimedOut { after }
    } else {
        transport_failure(failure(error), 0)
    }
}

fn set_proxies(config: &mut ClientConfig, rules: &ProxyRules, registry: &Url) {
    let FixedProxies { https, http, no_proxy } = FixedProxies::of(rules, registry);
    (config.https_proxy, config.http_proxy, config.no_proxy) = (https, http, Some(no_proxy));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn downloads_get_the_same_proxies_and_exceptions() {
        let rules = ProxyRules::from_variables(|name| match name {
            "HTTPS_PROXY" => Some("s.example:3128".into()),
            "ALL_PROXY" => Some("socks5://all.example:1080".into()),
            "NO_PROXY" => Some("*.a.example, b.example:5000".into()),
            _ => None,
        });
        for (registry, own) in [("https://b.example:5000", "b.example,"), ("https://b.example", "")] {
            let mut config = ClientConfig::default();
            set_proxies(&mut config, &rules, &Url::parse(registry).expect("a URL"));
            assert_eq!(config.https_proxy.as_deref(), Some("http://s.example:3128/"));
            assert_eq!(config.http_proxy.as_deref(), Some("socks5://all.example:1080"));
            assert_eq!(
                config.no_proxy,
                Some(format!("localhost,127.0.0.0/8,::1,{own}a.example,b.example:5000"))
            );
        }
    }
}
