//! The parameters and results of the client.

use bytes::Bytes;

use super::{Credentials, Digest};

/// A registry and the credentials for it.
///
/// `host` must be normalised: lower case, without the default port, IPv6 in brackets.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Endpoint {
    /// `host[:port]`.
    pub host: String,
    /// Whether to use HTTP without TLS.
    pub plain_http: bool,
    /// Credentials for this host only.
    pub credentials: Credentials,
}

impl Endpoint {
    /// Returns an endpoint without credentials.
    pub fn anonymous(host: impl Into<String>, plain_http: bool) -> Self {
        Self { host: host.into(), plain_http, credentials: Credentials::Anonymous }
    }

    /// Replaces the credentials.
    pub fn with_credentials(mut self, credentials: Credentials) -> Self {
        self.credentials = credentials;
        self
    }

    /// Returns `http` or `https`.
    pub fn scheme(&self) -> &'static str {
        if self.plain_http { "http" } else { "https" }
    }

    /// Returns the host of the API, which has another name for Docker Hub.
    pub fn api_host(&self) -> &str {
        if self.host == "docker.io" { "registry-1.docker.io" } else { &self.host }
    }
}

/// A manifest as stored by the registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    /// The exact bytes.
    pub bytes: Bytes,
    /// Computed from `bytes`, not taken from a header.
    pub digest: Digest,
    /// The `Content-Type` of the response. Empty if there is none.
    pub media_type: String,
}

/// The response to a DELETE. The status does not prove that anything was deleted: check with HEAD.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteOutcome {
    /// 2xx, or a 4xx other than 401, 403 and 429.
    pub status: u16,
    /// The error code of the registry, such as `UNSUPPORTED`.
    pub code: Option<String>,
    /// The error message of the registry, shortened and redacted.
    pub detail: Option<String>,
}

impl DeleteOutcome {
    /// Returns whether the registry accepted the deletion, which may happen later. The specification requires 202,
    /// but some registries answer 200 or 204.
    pub fn accepted(&self) -> bool {
        (200..300).contains(&self.status)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_never_printed() {
        let endpoint = Endpoint::anonymous("r.example", false).with_credentials(Credentials::Basic {
            username: "sesame-user".into(),
            password: "sesame-password".into(),
        });
        let token = Credentials::IdentityToken { token: "sesame-token".into() };
        assert!(!format!("{endpoint:?} {token:?}").contains("sesame"));
    }
}
