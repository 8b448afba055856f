//! The flags that say how an agent reaches the management cluster.

use std::path::PathBuf;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use net_settings::pem;
use solar_api::ConnectSettings;
use solar_explain::escape;
use solar_terminal::duration;

/// Where an agent or a pipeline finds the management cluster.
#[derive(Debug, Args)]
pub struct ServerArgs {
    /// Address at which the new logins reach the management cluster; that of your kubeconfig by default
    #[arg(long, value_name = "URL")]
    pub server: Option<url::Url>,
    /// PEM file with the CA for that address; by default the CA in your kubeconfig
    #[arg(long, value_name = "FILE")]
    pub server_ca: Option<PathBuf>,
}

impl ServerArgs {
    /// Returns these flags for a shell, each after a space.
    pub(in crate::cli) fn words(&self) -> String {
        let server = self.server().map(|it| ("--server", solar_process::without_credentials(it)));
        let ca = self.server_ca.as_ref().map(|it| ("--server-ca", it.display().to_string()));
        server
            .into_iter()
            .chain(ca)
            .map(|(flag, value)| [" ", flag, " ", &escape::word(&value)].concat())
            .collect()
    }

    pub(in crate::cli) fn server(&self) -> Option<&str> {
        self.server.as_ref().map(|it| it.as_str().trim_end_matches('/'))
    }

    /// Returns whether `--server` names another address than a Target has `stated`. The Target's CA then no longer counts.
    pub(in crate::cli) fn moves(&self, stated: &ConnectSettings) -> bool {
        self.server().zip(stated.server.as_deref()).is_some_and(|(own, it)| own != it.trim_end_matches('/'))
    }

    /// Returns `address` with these flags.
    pub(in crate::cli) fn applied_to(
        &self,
        mut address: kube::config::Cluster,
    ) -> Result<kube::config::Cluster, String> {
        address.server = self.server().map(str::to_owned).or(address.server);
        let Some(file) = &self.server_ca else { return Ok(address) };
        let bytes = std::fs::read(file).map_err(|error| error.to_string());
        bytes
            .and_then(|it| with_ca(address, &it))
            .map_err(|why| format!("--server-ca {}: {why}", file.display()))
    }
}

fn with_ca(address: kube::config::Cluster, bytes: &[u8]) -> Result<kube::config::Cluster, String> {
    let plain = pem::certificates(bytes);
    if plain == Err(pem::InvalidPem::Missing) || pem::text(bytes).contains("PRIVATE KEY") {
        return Err("it must contain PEM certificates, and no key".to_owned());
    }
    let certificate_authority_data = Some(STANDARD.encode(plain.map_err(|problem| problem.to_string())?));
    Ok(kube::config::Cluster { certificate_authority_data, insecure_skip_tls_verify: None, ..address })
}

/// Returns `address` with the server and the CA that a Target has `stated`.
pub(in crate::cli) fn as_stated(
    mut address: kube::config::Cluster,
    stated: &ConnectSettings,
) -> Result<kube::config::Cluster, String> {
    if let Some(server) = &stated.server {
        let url = url::Url::parse(server).ok().filter(url::Url::has_host);
        let url =
            url.ok_or("spec.connect.server of the Target: write it like https://hub.example.com:6443")?;
        address.server = Some(url.as_str().trim_end_matches('/').to_owned());
    }
    let Some(ca) = &stated.server_ca else { return Ok(address) };
    with_ca(address, ca.as_bytes()).map_err(|why| format!("spec.connect.serverCA of the Target: {why}"))
}

/// How an agent reaches the management cluster.
#[derive(Debug, Args)]
pub struct AccessArgs {
    /// The address and the CA.
    #[command(flatten)]
    pub endpoint: ServerArgs,
    /// Proxy through which the agent reaches the management cluster
    #[arg(long, value_name = "URL")]
    pub proxy: Option<url::Url>,
    /// How long each token of the agent is valid; 365d by default. The API server may shorten this. The agent renews its token itself
    #[arg(long, value_parser = duration, value_name = "DURATION")]
    pub duration: Option<Duration>,
    /// Give the agent a token that never expires, stored in a Secret on the management cluster. Use it for a cluster that may be
    /// offline for too long to renew its token
    #[arg(long, conflicts_with = "duration")]
    pub permanent: bool,
}

impl AccessArgs {
    /// Returns `address`, the entry for the management cluster in the agent's kubeconfig, with these flags.
    pub(in crate::cli) fn applied_to(
        &self,
        address: kube::config::Cluster,
    ) -> Result<kube::config::Cluster, String> {
        let mut address = self.endpoint.applied_to(address)?;
        if let Some(url) = &self.proxy {
            address.proxy_url = Some(proxy(url.as_str()).map_err(|_| format!("--proxy is {NO_PROXY}"))?);
        }
        Ok(address)
    }
}

const NO_PROXY: &str = "not an address such as http://proxy.example.com:3128";

/// Checks the address of a proxy. The error does not quote it, because it may have a password.
pub(in crate::cli) fn proxy(text: &str) -> Result<String, String> {
    let url = url::Url::parse(text).ok().filter(|it| ["http", "https", "socks5"].contains(&it.scheme()));
    url.map(String::from).ok_or_else(|| format!("it is {NO_PROXY}"))
}
