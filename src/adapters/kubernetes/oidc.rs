//! The auth provider `oidc` of kubeconfigs: renews an expired ID token with the refresh token, as kubectl does.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use http::{HeaderValue, Request, StatusCode, Uri, header};
use http_body::Body as _;
use jiff::Timestamp;
use kube::client::Body;
use kube::config::AuthProviderConfig;
use kube::{Client, Config};
use net_settings::pem::InvalidPem;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use super::chain;
use super::connect::proxy_for;
use super::kubeconfig::certificates;
use super::saved_tokens::{SavedTokens, Tokens};

/// Time limit of a request to the issuer.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The largest response of an issuer, in bytes.
const MAX_RESPONSE: usize = 1024 * 1024;

/// The errors of OAuth 2.0 (RFC 6749, section 5.2). Other texts of the issuer are not shown, because they may quote a token.
const ERROR_CODES: [&str; 6] = [
    "invalid_request",
    "invalid_client",
    "invalid_grant",
    "unauthorized_client",
    "unsupported_grant_type",
    "invalid_scope",
];

/// Why the ID token was not renewed.
#[derive(Debug, Error)]
pub(super) enum OidcError {
    #[error("the id-token has expired, and the auth provider oidc has no valid {0}: log in again")]
    Setting(&'static str),
    #[error("the idp-certificate-authority of the auth provider oidc cannot be used: {0}")]
    Authority(InvalidPem),
    #[error("the OIDC issuer cannot be reached: {0}")]
    Unreachable(String),
    #[error("the OIDC issuer answers {0} without a valid {1}: check idp-issuer-url, or log in again")]
    Response(StatusCode, &'static str),
    #[error("the OIDC issuer refuses the refresh-token with {0}: log in again")]
    Refused(&'static str),
}

/// The login of one user at one issuer.
pub(super) struct Oidc {
    settings: BTreeMap<String, String>,
    tokens: Tokens,
    saved: SavedTokens,
}

impl Oidc {
    /// Returns `None` for another auth provider.
    pub(super) fn new(provider: &AuthProviderConfig, saved: SavedTokens) -> Option<Self> {
        let settings = provider.config.clone().into_iter().filter(|(_, value)| !value.is_empty()).collect();
        (provider.name == "oidc").then(|| Self { settings, tokens: Tokens::of(provider), saved })
    }

    /// Returns the ID token and its expiry. A missing token counts as expired.
    pub(super) fn id_token(&self) -> (Option<String>, Option<Timestamp>) {
        let token = self.tokens.id.clone();
        let expires = token.as_deref().map_or(Some(Timestamp::UNIX_EPOCH), expiry);
        (token, expires)
    }

    /// Gets an ID token that is valid beyond `needed_until`, from the kubeconfig or from the issuer.
    pub(super) async fn renew(&mut self, needed_until: Timestamp) -> Result<(), OidcError> {
        // kubectl may have used the refresh token, and many issuers accept each one only once.
        if let Some(newer) = self.saved.changed() {
            self.tokens = newer;
        }
        if self.id_token().1.is_none_or(|expires| expires > needed_until) {
            return Ok(());
        }
        let Issued { id_token, refresh_token, .. } = self.refresh().await?;
        self.tokens.id = id_token.filter(|token| !token.is_empty());
        if let Some(rotated) = refresh_token.filter(|token| !token.is_empty()) {
            self.tokens.refresh = Some(rotated);
        }
        if let Err(error) = self.saved.save(&self.tokens) {
            tracing::warn!(%error, "the new OIDC tokens cannot be saved in the kubeconfig: kubectl may need a new login");
        }
        if self.tokens.id.is_some() { Ok(()) } else { Err(OidcError::Response(StatusCode::OK, "id_token")) }
    }

    fn setting(&self, key: &'static str) -> Result<&str, OidcError> {
        self.settings.get(key).map(String::as_str).ok_or(OidcError::Setting(key))
    }

    async fn refresh(&self) -> Result<Issued, OidcError> {
        let token = self.tokens.refresh.as_deref().ok_or(OidcError::Setting("refresh-token"))?;
        let (id, secret) = (self.setting("client-id")?, self.setting("client-secret").ok());
        let endpoint = self.token_endpoint().await?;
        let mut answer =
            self.send::<Issued>(refresh_request(&endpoint, token, ClientAuth::Header, id, secret)).await?;
        // Issuers accept the client's credentials in one of two places.
        if answer.0.is_client_error() {
            answer = self.send(refresh_request(&endpoint, token, ClientAuth::Form, id, secret)).await?;
        }
        match answer {
            (StatusCode::OK, Some(issued)) => Ok(issued),
            (status, issued) => {
                let error = issued.and_then(|issued| issued.error);
                let code = ERROR_CODES.into_iter().find(|code| Some(*code) == error.as_deref());
                Err(code.map_or(OidcError::Response(status, "id_token"), OidcError::Refused))
            }
        }
    }

    async fn token_endpoint(&self) -> Result<Uri, OidcError> {
        #[derive(Deserialize)]
        struct Metadata {
            token_endpoint: String,
        }
        let issuer = self.setting("idp-issuer-url")?.trim_end_matches('/');
        let request = Request::get(format!("{issuer}/.well-known/openid-configuration")).body(Vec::new());
        let request = request.map_err(|_| OidcError::Setting("idp-issuer-url"))?;
        let (status, metadata) = self.send::<Metadata>(request).await?;
        let endpoint = metadata.and_then(|metadata| metadata.token_endpoint.parse().ok());
        endpoint.ok_or(OidcError::Response(status, "token_endpoint"))
    }

    /// Returns the status of the response, and its body if that is a `T`.
    async fn send<T: DeserializeOwned>(
        &self,
        mut request: Request<Vec<u8>>,
    ) -> Result<(StatusCode, Option<T>), OidcError> {
        let mut origin = std::mem::take(request.uri_mut()).into_parts();
        *request.uri_mut() = origin
            .path_and_query
            .replace(http::uri::PathAndQuery::from_static("/"))
            .map(Uri::from)
            .unwrap_or_default();
        let origin = Uri::from_parts(origin).ok().filter(|origin| origin.scheme().is_some());
        let client = self.client(origin.ok_or(OidcError::Setting("idp-issuer-url"))?)?;
        let exchange = async {
            let (head, body) = client.send(request.map(Body::from)).await?.into_parts();
            Ok((head.status, serde_json::from_slice(&read(body).await?).ok()))
        };
        match tokio::time::timeout(TIMEOUT, exchange).await {
            Ok(answer) => answer.map_err(|error: kube::Error| OidcError::Unreachable(chain(&error))),
            Err(_) => Err(OidcError::Unreachable(format!("no answer within {} s", TIMEOUT.as_secs()))),
        }
    }

    fn client(&self, origin: Uri) -> Result<Client, OidcError> {
        let mut config = Config::new(origin);
        config.default_retry = false;
        config.proxy_url =
            proxy_for(&config.cluster_url).map_err(|error| OidcError::Unreachable(error.to_string()))?;
        let data = self.setting("idp-certificate-authority-data").map(|data| STANDARD.decode(data).ok());
        let pem =
            data.or_else(|_| self.setting("idp-certificate-authority").map(|file| std::fs::read(file).ok()));
        if let Ok(pem) = pem {
            let pem = pem.ok_or(OidcError::Setting("idp-certificate-authority"))?;
            config.root_cert = Some(certificates(&pem).map_err(OidcError::Authority)?);
        }
        Client::try_from(config).map_err(|error| OidcError::Unreachable(chain(&error)))
    }
}

/// The response of the token endpoint.
#[derive(Deserialize)]
struct Issued {
    id_token: Option<String>,
    refresh_token: Option<String>,
    error: Option<String>,
}

/// Where a request has the ID and the secret of the client.
#[derive(Clone, Copy)]
enum ClientAuth {
    Header,
    Form,
}

fn refresh_request(
    endpoint: &Uri,
    token: &str,
    auth: ClientAuth,
    id: &str,
    secret: Option<&str>,
) -> Request<Vec<u8>> {
    let mut request = Request::new(Vec::new());
    let mut form = form_urlencoded::Serializer::new(String::new());
    form.append_pair("grant_type", "refresh_token").append_pair("refresh_token", token);
    match auth {
        ClientAuth::Header => {
            let parts = [id, secret.unwrap_or_default()];
            let parts =
                parts.map(|part| form_urlencoded::byte_serialize(part.as_bytes()).collect::<String>());
            // Base64 is always valid in a header.
            if let Ok(mut basic) =
                HeaderValue::try_from(format!("Basic {}", STANDARD.encode(parts.join(":"))))
            {
                basic.set_sensitive(true);
                request.headers_mut().insert(header::AUTHORIZATION, basic);
            }
        }
        ClientAuth::Form => {
            form.append_pair("client_id", id).extend_pairs(secret.map(|secret| ("client_secret", secret)));
        }
    }
    request
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded"));
    *request.method_mut() = http::Method::POST;
    *request.uri_mut() = endpoint.clone();
    *request.body_mut() = form.finish().into_bytes();
    request
}

/// Reads a body, and stops when it exceeds [`MAX_RESPONSE`].
async fn read(mut body: Body) -> Result<Vec<u8>, kube::Error> {
    let mut bytes = Vec::new();
    while bytes.len() <= MAX_RESPONSE
        && let Some(frame) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await
    {
        bytes.extend(frame?.into_data().unwrap_or_default());
    }
    Ok(bytes)
}

/// Returns the claim `exp` of a JSON web token. The API server checks the signature.
fn expiry(token: &str) -> Option<Timestamp> {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?.trim_end_matches('=')).ok()?;
    let seconds = serde_json::from_slice::<serde_json::Value>(&claims).ok()?.get("exp")?.as_f64()?;
    Timestamp::UNIX_EPOCH.checked_add(Duration::try_from_secs_f64(seconds).ok()?).ok()
}
