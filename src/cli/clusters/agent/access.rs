//! The flags that say how an agent reaches the management cluster.

use std::path::PathBuf;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use net_settings::pem;
use solar_terminal::duration;

use crate::cli::args::connection::ConnectArgs;

/// Where an agent finds the management cluster.
#[derive(Debug, Args)]
pub struct ServerArgs {
    /// Address at which the agent reaches the management cluster; that of your kubeconfig by default
    #[arg(long, value_name = "URL")]
    pub server: Option<url::Url>,
    /// PEM file with the CA that the agent trusts for the management cluster; by default the CA in your kubeconfig
    #[arg(long, value_name = "FILE")]
    pub server_ca: Option<PathBuf>,
}

impl ServerArgs {
    /// Returns the entry for the management cluster in an agent's kubeconfig: that of the user's kubeconfig, with these flags.
    pub(in crate::cli) async fn resolve(
        &self,
        connect: &ConnectArgs,
    ) -> Result<kube::config::Cluster, String> {
        self.applied_to(connect.address().await?)
    }

    fn applied_to(&self, mut address: kube::config::Cluster) -> Result<kube::config::Cluster, String> {
        if let Some(server) = &self.server {
            address.server = Some(server.as_str().trim_end_matches('/').to_owned());
        }
        if let Some(file) = &self.server_ca {
            let failed = |why: String| format!("--server-ca {}: {why}", file.display());
            let bytes = std::fs::read(file).map_err(|error| failed(error.to_string()))?;
            let plain = pem::certificates(&bytes);
            if plain == Err(pem::InvalidPem::Missing) || pem::text(&bytes).contains("PRIVATE KEY") {
                return Err(failed("it must contain PEM certificates, and no key".to_owned()));
            }
            let plain = plain.map_err(|problem| failed(problem.to_string()))?;
            address.certificate_authority_data = Some(STANDARD.encode(plain));
            address.insecure_skip_tls_verify = None;
        }
        Ok(address)
    }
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
        self.with_proxy(self.endpoint.applied_to(address)?)
    }

    /// Returns the entry of the user's kubeconfig, with these flags.
    pub(super) async fn resolve(&self, connect: &ConnectArgs) -> Result<kube::config::Cluster, String> {
        self.with_proxy(self.endpoint.resolve(connect).await?)
    }

    fn with_proxy(&self, mut address: kube::config::Cluster) -> Result<kube::config::Cluster, String> {
        if let Some(proxy) = &self.proxy {
            if !["http", "https", "socks5"].contains(&proxy.scheme()) {
                return Err("--proxy is not an address such as http://proxy.example.com:3128".to_owned());
            }
            address.proxy_url = Some(proxy.to_string());
        }
        Ok(address)
    }
}
