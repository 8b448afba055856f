//! Sends the query of a check to Prometheus.

use std::error::Error;
use std::path::{Path, PathBuf};

use http::StatusCode;
use net_settings::pem;
use net_settings::proxy::ProxyRules;
use url::Url;

use super::turn::Halt;
use super::{REQUEST_TIMEOUT, TestResult, samples};

/// The most bytes of a response.
const MAX_RESPONSE: usize = 4 << 20;

/// A query. It has no `Debug`, because its address may contain a password.
pub struct Prometheus {
    client: reqwest::Client,
    url: Url,
    /// It is read for each request, because a projected token may expire during the wait.
    token_file: Option<PathBuf>,
}

/// Returns the address of an instant query. It keeps the path and the parameters of `address`.
fn endpoint(address: &str, query: &str) -> Result<Url, String> {
    let url = Url::parse(address).ok().filter(|it| ["http", "https"].contains(&it.scheme()));
    let mut url = url.ok_or("--prometheus is not an address such as http://prometheus:9090")?;
    if query.trim().is_empty() || url.query_pairs().any(|(name, _)| name == "query") {
        return Err("give the expression in --query, and only there".to_owned());
    }
    let path = format!("{}/api/v1/query", url.path().trim_end_matches('/').trim_end_matches("/api/v1/query"));
    url.set_path(&path);
    url.query_pairs_mut().append_pair("query", query);
    Ok(url)
}

/// Reads a token. Errors leave out the path, which may be the token by mistake.
fn token(path: &Path) -> Result<String, String> {
    let bytes =
        std::fs::read(path).map_err(|error| format!("cannot read --prometheus-token-file: {error}"))?;
    let token = pem::text(&bytes).trim().to_owned();
    if token.is_empty() || !token.bytes().all(|it| it.is_ascii_graphic()) {
        return Err("--prometheus-token-file must contain one token, and nothing else".to_owned());
    }
    Ok(token)
}

fn authorities(path: &Path) -> Result<Vec<reqwest::Certificate>, String> {
    let read = || -> Result<_, Box<dyn Error>> {
        Ok(reqwest::Certificate::from_pem_bundle(pem::certificates(&std::fs::read(path)?)?.as_bytes())?)
    };
    read().map_err(|why| format!("cannot use --prometheus-ca-file {}: {why}", path.display()))
}

/// Returns the innermost cause, without the address.
fn cause(error: reqwest::Error) -> String {
    let error = error.without_url();
    let mut inner: &dyn Error = &error;
    while let Some(source) = inner.source() {
        inner = source;
    }
    inner.to_string()
}

impl Prometheus {
    /// Checks the address and the files, so that a mistake shows before the wait.
    pub fn new(
        address: &str,
        query: &str,
        token_file: Option<&Path>,
        ca_file: Option<&Path>,
    ) -> Result<Self, String> {
        let url = endpoint(address, query)?;
        if token_file.map(token).transpose()?.is_some()
            && (!url.username().is_empty() || url.password().is_some())
        {
            return Err(
                "--prometheus contains credentials: remove them, or --prometheus-token-file".to_owned()
            );
        }
        let builder = reqwest::Client::builder()
            // Another server must neither get the token nor decide the check.
            .redirect(reqwest::redirect::Policy::none())
            .proxy(ProxyRules::from_env().for_reqwest())
            .timeout(REQUEST_TIMEOUT);
        let builder = match ca_file {
            Some(path) => builder.tls_certs_merge(authorities(path)?),
            // An image without CAs can still use plain HTTP.
            None if url.scheme() == "http" => builder.tls_certs_only([]),
            None => builder,
        };
        let client = builder
            .build()
            .map_err(|error| format!("cannot create a client for Prometheus: {}", cause(error)))?;
        Ok(Self { client, url, token_file: token_file.map(Into::into) })
    }

    pub(super) async fn ask(&self) -> Result<TestResult, Halt> {
        let (status, body) =
            self.send().await.map_err(|why| Halt::Wait(format!("Prometheus gives no answer: {why}")))?;
        samples::verdict(status, &body)
    }

    async fn send(&self) -> Result<(StatusCode, String), String> {
        let token = self.token_file.as_deref().map(token).transpose()?;
        let mut request = self.client.get(self.url.clone());
        if let Some(token) = &token {
            request = request.bearer_auth(token);
        }
        let (mut response, mut bytes) = (request.send().await.map_err(cause)?, Vec::new());
        while let Some(chunk) = response.chunk().await.map_err(cause)? {
            if bytes.len() + chunk.len() > MAX_RESPONSE {
                return Err(format!("the response exceeds {} MiB: aggregate with `min`", MAX_RESPONSE >> 20));
            }
            bytes.extend_from_slice(&chunk);
        }
        let (status, body) = (response.status(), String::from_utf8_lossy(&bytes));
        // The error of a proxy may quote the request.
        Ok(match token.as_deref().or(self.url.password()).filter(|_| status != StatusCode::OK) {
            Some(secret) => (status, body.replace(secret, "***")),
            None => (status, body.into_owned()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_keeps_its_prefix_and_parameters() {
        for (address, expected) in [
            ("http://p:9090", Some("http://p:9090/api/v1/query?query=a%2Bb")),
            ("https://p/metrics/?tenant=x", Some("https://p/metrics/api/v1/query?tenant=x&query=a%2Bb")),
            ("https://p/api/v1/query", Some("https://p/api/v1/query?query=a%2Bb")),
            ("https://p/api/v1/query?query=1", None),
            ("p:9090", None),
        ] {
            assert_eq!(endpoint(address, "a+b").ok().as_ref().map(Url::as_str), expected, "{address}");
        }
    }
}
