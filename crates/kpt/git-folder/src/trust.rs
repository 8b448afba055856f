//! Builds the HTTP client, and replaces it when the CA file changes.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use net_settings::proxy::ProxyRules;

use crate::error::{Error, ErrorKind};
use crate::http::cause_of;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// While git prepares a pack, it sends a sign of life every 5 s.
const READ_TIMEOUT: Duration = Duration::from_secs(20);
/// Some servers offer the git protocol only to user agents that start with `git/`.
const USER_AGENT: &str = concat!("git/2.0 (solar-controller/", env!("CARGO_PKG_VERSION"), ")");

/// An HTTP client that trusts the current content of a CA file.
pub(crate) struct TrustedClient {
    ca_file: Option<PathBuf>,
    /// The client, and the PEM bundle that it was built with.
    current: Mutex<(reqwest::Client, Option<Vec<u8>>)>,
}

impl TrustedClient {
    pub(crate) fn new(ca_file: Option<PathBuf>) -> Result<Self, Error> {
        // This fails if the process already has a provider, which is then used.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let pem = ca_file.as_deref().map(read).transpose()?;
        let client = build(ca_file.as_deref().zip(pem.as_deref()))?;
        Ok(Self { ca_file, current: Mutex::new((client, pem)) })
    }

    /// Returns the client, after reading the CA file again. An unusable file leaves the previous CAs in effect.
    pub(crate) fn current(&self) -> reqwest::Client {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(path) = &self.ca_file
            && let Ok(pem) = read(path)
            && current.1.as_ref() != Some(&pem)
            && let Ok(client) = build(Some((path, &pem)))
        {
            *current = (client, Some(pem));
        }
        current.0.clone()
    }
}

fn read(path: &Path) -> Result<Vec<u8>, Error> {
    std::fs::read(path).map_err(|error| {
        ErrorKind::Invalid
            .because(format!("Git CA file `{}` cannot be read: {error}. Correct the path.", path.display()))
    })
}

fn build(ca_file: Option<(&Path, &[u8])>) -> Result<reqwest::Client, Error> {
    let parse = |(path, pem): (&Path, &[u8])| {
        let plain = net_settings::pem::certificates(pem).map_err(|why| why.to_string());
        let parsed =
            plain.and_then(|it| reqwest::Certificate::from_pem_bundle(it.as_bytes()).map_err(cause_of));
        parsed.map_err(|why| {
            ErrorKind::Invalid.because(format!(
                "Git CA file `{}` contains no usable certificates: {why}. Give a bundle in PEM format.",
                path.display()
            ))
        })
    };
    reqwest::Client::builder()
        .redirect(reqwest::redirect::Policy::none())
        .proxy(ProxyRules::from_env().for_reqwest())
        .connect_timeout(CONNECT_TIMEOUT)
        .read_timeout(READ_TIMEOUT)
        .user_agent(USER_AGENT)
        .tls_certs_merge(ca_file.map(parse).transpose()?.unwrap_or_default())
        .build()
        .map_err(|error| {
            ErrorKind::Invalid.because(format!(
                "The HTTP client for git cannot be created: {}. Check the CA certificates.",
                cause_of(error)
            ))
        })
}
