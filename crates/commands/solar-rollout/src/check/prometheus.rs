//! Sends the query of a check to Prometheus.

use std::error::Error;
use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use http::header::AUTHORIZATION;
use http::{HeaderMap, StatusCode};
use net_settings::pem;
use net_settings::proxy::ProxyRules;
use url::Url;

use super::headers::{self, Secrets};
use super::turn::{Halt, stop};
use super::{Bounds, REQUEST_TIMEOUT, TestResult, query, samples};

/// The most bytes of a response.
const MAX_RESPONSE: usize = 4 << 20;

/// A query. It has no `Debug`, because its address may contain a password.
pub struct Prometheus {
    client: reqwest::Client,
    /// Whether its samples can tell a pass from a failure.
    is_decisive: bool,
    url: Url,
    bounds: Bounds,
    access: Access,
}

/// How a query gets into Prometheus. It has no `Debug`, because a header may be a secret.
pub struct Access {
    /// Contains a bearer token.
    pub token_file: Option<PathBuf>,
    /// Contains further CA certificates.
    pub ca_file: Option<PathBuf>,
    /// Each as `NAME: VALUE`.
    pub headers: Vec<String>,
    /// Contains further headers, one in each line.
    pub header_file: Option<PathBuf>,
}

impl Access {
    /// Returns the headers for a request to `url`. The files are read each time, because a projected token may expire during the wait.
    fn headers(&self, url: &Url) -> Result<HeaderMap, String> {
        let mut all = HeaderMap::new();
        for line in &self.headers {
            headers::add(&mut all, line).map_err(|why| format!("a --prometheus-header {why}"))?;
        }
        if let Some(path) = &self.header_file {
            headers::add_file(&mut all, path)?;
        }
        let has_user = !url.username().is_empty() || url.password().is_some();
        if [has_user, self.token_file.is_some(), all.contains_key(AUTHORIZATION)]
            .iter()
            .filter(|it| **it)
            .count()
            > 1
        {
            return Err("give only one of credentials in --prometheus, --prometheus-token-file, and the header Authorization".to_owned());
        }
        if let Some(path) = &self.token_file {
            headers::add(&mut all, &format!("{AUTHORIZATION}: Bearer {}", token(path)?))?;
        }
        Ok(all)
    }
}

/// Returns what the error of a server or a proxy may quote from `request`.
fn secrets(request: &reqwest::Request, address: &Url) -> Secrets {
    let values = || request.headers().values().filter_map(|it| it.to_str().ok());
    let passwords: Vec<_> = values()
        .filter_map(|it| {
            let login = String::from_utf8(BASE64_STANDARD.decode(it.strip_prefix("Basic ")?).ok()?).ok()?;
            Some(login.split_once(':')?.1.to_owned())
        })
        .collect();
    Secrets::of(values().chain(passwords.iter().map(String::as_str)).chain(address.password()))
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
    solar_fleet::root_cause(&error.without_url())
}

impl Prometheus {
    /// Checks the address, the query and the files, so that a mistake shows before the wait.
    pub fn new(address: &str, query: &str, bounds: Bounds, access: Access) -> Result<Self, String> {
        let url = endpoint(address, query)?;
        bounds.validate()?;
        query::validate(query, bounds.are_given())?;
        access.headers(&url)?;
        let builder = reqwest::Client::builder()
            // Another server must neither get the token nor decide the check.
            .redirect(reqwest::redirect::Policy::none())
            .proxy(ProxyRules::from_env().for_reqwest())
            .timeout(REQUEST_TIMEOUT);
        let builder = match &access.ca_file {
            Some(path) => builder.tls_certs_merge(authorities(path)?),
            // An image without CAs can still use plain HTTP.
            None if url.scheme() == "http" => builder.tls_certs_only([]),
            None => builder,
        };
        let client = builder
            .build()
            .map_err(|error| format!("cannot create a client for Prometheus: {}", cause(error)))?;
        let is_decisive = bounds.are_given() || query::is_yes_or_no(query);
        Ok(Self { client, is_decisive, url, bounds, access })
    }

    pub(super) async fn ask(&self) -> Result<TestResult, Halt> {
        let no_answer = |why| Halt::Wait(format!("Prometheus gives no answer: {why}"));
        let headers = self.access.headers(&self.url).map_err(no_answer)?;
        let request =
            self.client.get(self.url.clone()).headers(headers).build().map_err(cause).map_err(no_answer)?;
        let secrets = secrets(&request, &self.url);
        let (status, body) = self.send(request).await.map_err(no_answer)?;
        let result = samples::verdict(status, &body, self.bounds, &secrets)?;
        if !self.is_decisive {
            return stop(
                "--query computes a number, and 1 may not mean success: a share of errors is 1 if all requests fail. Give --below \
                 or --above",
            );
        }
        Ok(result)
    }

    async fn send(&self, request: reqwest::Request) -> Result<(StatusCode, String), String> {
        let (mut response, mut bytes) = (self.client.execute(request).await.map_err(cause)?, Vec::new());
        while let Some(chunk) = response.chunk().await.map_err(cause)? {
            if bytes.len() + chunk.len() > MAX_RESPONSE {
                return Err(format!("the response exceeds {} MiB: aggregate with `min`", MAX_RESPONSE >> 20));
            }
            bytes.extend_from_slice(&chunk);
        }
        Ok((response.status(), String::from_utf8_lossy(&bytes).into_owned()))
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
