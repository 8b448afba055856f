//! The transport for real connections.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::client::RegistryClient;
use super::http_download::HttpDownloads;
use super::session::Timeouts;
use super::transport::{ByteStream, Transport, TransportError};
use net_settings::pem::{self, InvalidPem};
use net_settings::proxy::ProxyRules;

pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
pub(super) const USER_AGENT: &str = concat!("solar-controller/", env!("CARGO_PKG_VERSION"));

/// Options for [`RegistryClient::over_http`].
#[derive(Clone, Debug, Default)]
pub struct HttpOptions {
    /// A PEM bundle of certificate authorities to trust in addition to those of the system. It is read again after a
    /// failed connection, so that it can be replaced at runtime.
    pub ca_file: Option<PathBuf>,
    /// Timeouts for requests.
    pub timeouts: Timeouts,
}

/// Why no client could be created.
#[derive(Debug, thiserror::Error)]
pub enum HttpOptionsError {
    /// The file cannot be read, or has a bad block.
    #[error("registry CA file {} cannot be read: {source}", path.display())]
    ReadCa {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The file contains no usable certificate.
    #[error("registry CA file {} contains no usable PEM certificate", path.display())]
    ParseCa {
        /// The file.
        path: PathBuf,
    },
    /// The HTTP client rejected its configuration.
    #[error("cannot create an HTTP client for registries: {cause}")]
    Client {
        /// The cause.
        cause: String,
    },
}

impl RegistryClient {
    /// Returns a client for real registries. Proxies are taken from the environment: see [`ProxyRules`].
    ///
    /// Call it inside the tokio runtime that will use the client, after installing a rustls crypto provider.
    pub fn over_http(options: &HttpOptions) -> Result<Self, HttpOptionsError> {
        let current = RwLock::new(TrustedClient::read(options.ca_file.as_deref())?);
        let transport = Arc::new(HttpTransport { ca_file: options.ca_file.clone(), current });
        let downloads = Arc::new(HttpDownloads::new(transport.clone()));
        Ok(Self { downloads, ..Self::new(transport, options.timeouts) })
    }
}

/// An HTTP client, and the content of the CA file that it trusts.
struct TrustedClient {
    client: reqwest::Client,
    pem: Bytes,
}

impl TrustedClient {
    fn read(ca_file: Option<&Path>) -> Result<Self, HttpOptionsError> {
        let (pem, authorities) = ca_file.map(read_ca).transpose()?.unwrap_or_default();
        let client = reqwest::Client::builder()
            .redirect(reqwest::redirect::Policy::none())
            .proxy(ProxyRules::from_env().for_reqwest())
            .connect_timeout(CONNECT_TIMEOUT)
            .user_agent(USER_AGENT)
            .tls_certs_merge(authorities)
            .build()
            .map_err(|error| HttpOptionsError::Client { cause: cause_of(error) })?;
        Ok(Self { client, pem: pem.into() })
    }
}

fn read_ca(path: &Path) -> Result<(Vec<u8>, Vec<reqwest::Certificate>), HttpOptionsError> {
    let unreadable = |source: io::Error| HttpOptionsError::ReadCa { path: path.to_owned(), source };
    let unusable = || HttpOptionsError::ParseCa { path: path.to_owned() };
    let plain = match pem::certificates(&std::fs::read(path).map_err(unreadable)?) {
        Ok(plain) => plain.into_bytes(),
        Err(InvalidPem::Missing) => return Err(unusable()),
        Err(problem) => return Err(unreadable(io::Error::new(io::ErrorKind::InvalidData, problem))),
    };
    let certificates = reqwest::Certificate::from_pem_bundle(&plain).map_err(|_| unusable())?;
    Ok((plain, certificates))
}

pub(super) struct HttpTransport {
    ca_file: Option<PathBuf>,
    current: RwLock<TrustedClient>,
}

impl HttpTransport {
    /// Returns the content of the CA file that is trusted now; empty if there is none.
    pub(super) fn ca(&self) -> Bytes {
        self.current.read().unwrap_or_else(PoisonError::into_inner).pem.clone()
    }

    fn client(&self) -> reqwest::Client {
        self.current.read().unwrap_or_else(PoisonError::into_inner).client.clone()
    }

    /// Replaces the client if the CA file changed. Returns whether it did. After an error, the previous CAs stay in effect.
    fn reload_ca_file(&self) -> Result<bool, HttpOptionsError> {
        let Some(path) = &self.ca_file else { return Ok(false) };
        let new = TrustedClient::read(Some(path.as_path()))?;
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        let changed = current.pem != new.pem;
        if changed {
            *current = new;
        }
        Ok(changed)
    }
}

#[async_trait]
impl Transport for HttpTransport {
    async fn send(
        &self,
        request: http::Request<Bytes>,
        limit: usize,
    ) -> Result<http::Response<Bytes>, TransportError> {
        match exchange(&self.client(), request.clone(), limit).await {
            // Nothing was sent, so the request can be repeated.
            Err(TransportError::Unreachable(cause)) => match self.reload_ca_file() {
                Ok(true) => exchange(&self.client(), request, limit).await,
                Ok(false) => Err(TransportError::Unreachable(cause)),
                Err(error) => Err(TransportError::Unreachable(format!("{cause}; {error}"))),
            },
            result => result,
        }
    }

    async fn upload(
        &self,
        request: http::Request<ByteStream>,
        limit: usize,
    ) -> Result<http::Response<Bytes>, TransportError> {
        let body = |chunks: ByteStream| reqwest::Body::wrap_stream(chunks.map_err(|_| "the body has failed"));
        exchange(&self.client(), request.map(body), limit).await
    }

    async fn download(
        &self,
        request: http::Request<Bytes>,
        limit: usize,
    ) -> Result<(http::Response<Bytes>, ByteStream), TransportError> {
        let mut response = execute(&self.client(), request).await?;
        if !response.status().is_success() {
            return Ok((collect(response, limit).await?, stream::empty().boxed()));
        }
        Ok((with_body(&mut response, Bytes::new()), response.bytes_stream().map_err(failure).boxed()))
    }
}

async fn exchange(
    client: &reqwest::Client,
    request: http::Request<impl Into<reqwest::Body>>,
    limit: usize,
) -> Result<http::Response<Bytes>, TransportError> {
    collect(execute(client, request).await?, limit).await
}

async fn execute(
    client: &reqwest::Client,
    request: http::Request<impl Into<reqwest::Body>>,
) -> Result<reqwest::Response, TransportError> {
    let request = request.try_into().map_err(|error| TransportError::Unreachable(cause_of(error)))?;
    client.execute(request).await.map_err(failure)
}

async fn collect(
    mut response: reqwest::Response,
    limit: usize,
) -> Result<http::Response<Bytes>, TransportError> {
    let length = response.content_length().map_or(0, |length| usize::try_from(length).unwrap_or(usize::MAX));
    if length > limit && response.status().is_success() {
        return Err(TransportError::TooLarge);
    }
    let mut body = BytesMut::with_capacity(length.min(limit));
    while let Some(chunk) = response.chunk().await.map_err(failure)? {
        if body.len() + chunk.len() > limit {
            if response.status().is_success() {
                return Err(TransportError::TooLarge);
            }
            body.extend_from_slice(&chunk[..limit - body.len()]);
            break;
        }
        body.extend_from_slice(&chunk);
    }
    Ok(with_body(&mut response, body.freeze()))
}

/// Takes the status and the headers of `response`.
fn with_body(response: &mut reqwest::Response, body: Bytes) -> http::Response<Bytes> {
    let mut answer = http::Response::new(body);
    *answer.status_mut() = response.status();
    *answer.headers_mut() = std::mem::take(response.headers_mut());
    answer
}

pub(super) fn failure(error: reqwest::Error) -> TransportError {
    let never_sent = error.is_connect() || error.is_builder();
    let cause = cause_of(error);
    if never_sent { TransportError::Unreachable(cause) } else { TransportError::Disconnected(cause) }
}

/// Returns the innermost causes of an error, without its URL.
pub(super) fn cause_of(error: reqwest::Error) -> String {
    let error = error.without_url();
    let mut chain = vec![error.to_string()];
    let mut source = std::error::Error::source(&error);
    while let Some(inner) = source {
        chain.push(inner.to_string());
        source = inner.source();
    }
    chain.dedup();
    let inner = chain.split_off(chain.len().saturating_sub(2));
    inner.join(": ").chars().take(300).collect()
}
