//! Finds the cluster, and creates a client for it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Uri;
use kube::client::ClientBuilder;
use kube::config::{AuthInfo, InClusterError, Kubeconfig, KubeconfigError};
use kube::{Client, Config};
use net_settings::pem;
use net_settings::proxy::ProxyRules;
use thiserror::Error;
use url::Url;

use super::Problem;
use super::client::limited;
use super::kubeconfig::{self, Unusable, default_files, merged};
use super::login::{self, Source};
use super::saved_tokens::UserEntry;
use crate::adapters::clock::Clock;

/// A connection without data for this long is dead, because the server ends every watch after less than 5 minutes.
const READ_TIMEOUT: Duration = Duration::from_secs(295);
/// Set by Kubernetes in every container.
const IN_CLUSTER: &str = "KUBERNETES_SERVICE_HOST";

/// Why no client could be created.
#[derive(Debug, Error)]
pub enum ConnectError {
    /// The kubeconfig is not usable. The text says why, and where it came from.
    #[error("{0}")]
    Kubeconfig(String),
    /// The pod's service account is not usable.
    #[error(
        "the service account of this pod cannot be used: {0}; name a kubeconfig with --kubeconfig instead"
    )]
    InCluster(#[from] InClusterError),
    /// HTTPS_PROXY is not a valid address.
    #[error("HTTPS_PROXY is not an address such as http://proxy.example.com:3128")]
    Proxy,
    /// kube rejects the configuration.
    #[error("the cluster cannot be reached this way: {0}")]
    Client(Problem),
}

/// Says why the kubeconfig that came `from` that place cannot be used.
fn describe(why: Unusable, from: &str) -> String {
    let start = format!("the kubeconfig cannot be used ({from})");
    match why {
        Unusable::Kube(error) => {
            format!("{start}: {}; name another kubeconfig with --kubeconfig", problem(&error))
        }
        Unusable::Field(why) => format!("{start}: {why}; correct it, or name another one with --kubeconfig"),
        Unusable::Pem(field, why) => format!("the {field} of the kubeconfig cannot be used ({from}): {why}"),
    }
}

/// Describes a problem with a kubeconfig. If a file cannot be read, kube's own text contains the path twice.
fn problem(error: &KubeconfigError) -> String {
    if let KubeconfigError::Parse(error) = error {
        // The parser quotes the file, which may contain a token.
        let line = error.location().map_or(1, |location| location.line());
        return format!("line {line} is not valid");
    }
    if let KubeconfigError::LoadContext(name) = error {
        return format!("there is no such context: {name}; check --context");
    }
    error.to_string().replace("'\"", "\"").replace("\"'", "\"")
}

/// A cluster to connect to.
#[derive(Debug)]
pub struct Cluster {
    config: Config,
    /// Whether the credentials are those of the pod, which kube renews itself.
    runs_in_pod: bool,
    /// Where renewed OIDC tokens are saved.
    user: UserEntry,
    /// Where the configuration came from, for messages.
    pub from: String,
}

impl Cluster {
    /// Finds the cluster in the same way as other controllers: the file `kubeconfig`, else the files in the variable
    /// KUBECONFIG, else the service account of the pod, else `~/.kube/config`. With a `context` the service account is
    /// skipped, because contexts exist only in a kubeconfig.
    #[allow(clippy::unused_async, reason = "the signature is public")]
    pub async fn find(kubeconfig: Option<&Path>, context: Option<&str>) -> Result<Self, ConnectError> {
        let in_cluster = std::env::var_os(IN_CLUSTER).is_some();
        let named = std::env::var_os("KUBECONFIG").is_some_and(|files| !files.is_empty());
        let mut found = match kubeconfig {
            Some(file) => {
                let from = format!("--kubeconfig {}", file.display());
                Self::of(Kubeconfig::read_from(file), vec![file.to_owned()], from, context)?
            }
            None if named => {
                Self::of(merged(), default_files(), "the variable KUBECONFIG".to_owned(), context)?
            }
            None if in_cluster && context.is_none() => Self {
                config: Config::incluster()?,
                runs_in_pod: true,
                user: UserEntry::default(),
                from: "the service account of this pod".to_owned(),
            },
            None => Self::of(Kubeconfig::read(), default_files(), "~/.kube/config".to_owned(), context)?,
        };
        // The sender of a request decides about retries, because it knows what depends on the request.
        found.config.default_retry = false;
        found.config.read_timeout = Some(READ_TIMEOUT);
        Ok(found)
    }

    /// Returns the cluster of the current context in the text of a kubeconfig, which is `from` that place.
    pub(crate) fn of_text(kubeconfig: &str, from: &str) -> Result<Self, ConnectError> {
        Self::of(Kubeconfig::from_yaml(kubeconfig), Vec::new(), from.to_owned(), None)
    }

    fn of(
        read: Result<Kubeconfig, KubeconfigError>,
        files: Vec<PathBuf>,
        from: String,
        context: Option<&str>,
    ) -> Result<Self, ConnectError> {
        let found = read.map_err(Unusable::Kube).and_then(|read| kubeconfig::config(read, context));
        let (config, name) = found.map_err(|why| ConnectError::Kubeconfig(describe(why, &from)))?;
        Ok(Self { config, runs_in_pod: false, user: UserEntry { files, name }, from })
    }

    /// Returns the address of the API server.
    pub fn url(&self) -> &Uri {
        &self.config.cluster_url
    }

    /// Returns how to reach and verify the API server, without any credentials.
    pub fn address(&self) -> kube::config::Cluster {
        let pem = |der: &Vec<u8>| {
            let text = STANDARD.encode(der);
            let lines: Vec<_> = text.as_bytes().chunks(64).map(String::from_utf8_lossy).collect();
            format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
        };
        let authorities = self.config.root_cert.as_ref().map(|all| all.iter().map(pem).collect::<String>());
        kube::config::Cluster {
            server: Some(self.config.cluster_url.to_string().trim_end_matches('/').to_owned()),
            certificate_authority_data: authorities.map(|pem| STANDARD.encode(pem)),
            tls_server_name: self.config.tls_server_name.clone(),
            insecure_skip_tls_verify: self.config.accept_invalid_certs.then_some(true),
            ..kube::config::Cluster::default()
        }
    }

    /// Returns the same cluster without any credentials or impersonation.
    pub fn anonymous(mut self) -> Self {
        self.config.auth_info = AuthInfo::default();
        self
    }

    /// Returns the namespace of the pod, or of the kubeconfig's context.
    pub fn namespace(&self) -> String {
        self.config.default_namespace.clone()
    }

    /// Returns how the user authenticates. Other servers check the same tokens with the API server.
    pub async fn credentials(self) -> Result<AuthInfo, String> {
        let mut user = self.config.auth_info;
        login::resolve_oidc(&mut user, self.user, Clock::machine()).await?;
        if user.token.is_none() {
            // kube would send the newline at the end of the file.
            let token = user
                .token_file
                .as_ref()
                .and_then(|file| std::fs::read(file).ok())
                .map(|bytes| pem::text(&bytes));
            let token = token.filter(|token| http::HeaderValue::from_str(token.trim()).is_ok());
            user.token = token.map(|token| token.trim().into());
        }
        Ok(user)
    }

    /// Creates a client that counts its requests, never retries by itself, and waits at most 20 s for a response to
    /// start. It uses HTTPS_PROXY unless the cluster is on loopback or in NO_PROXY. Call this inside the runtime that
    /// uses the client.
    pub fn client(mut self) -> Result<Client, ConnectError> {
        if self.config.proxy_url.is_none() {
            self.config.proxy_url = proxy_for(&self.config.cluster_url)?;
        }
        if !self.runs_in_pod
            && let Some(source) = Source::take(&mut self.config.auth_info, self.user)
        {
            return login::client(self.config, source, Clock::machine())
                .map_err(|error| ConnectError::Client(error.into()));
        }
        let builder = ClientBuilder::try_from(self.config);
        let builder = builder.map_err(|error| ConnectError::Client(error.into()))?;
        Ok(builder.with_layer(&tower::layer::layer_fn(limited)).build())
    }
}

/// Returns the proxy for `cluster` from the environment. Only HTTPS_PROXY applies to clusters and OIDC issuers.
pub(super) fn proxy_for(cluster: &Uri) -> Result<Option<Uri>, ConnectError> {
    let Ok(cluster) = Url::parse(&cluster.to_string()) else { return Ok(None) };
    let applies = |name: &str| ["HTTPS_PROXY", "NO_PROXY"].iter().any(|it| it.eq_ignore_ascii_case(name));
    let rules = ProxyRules::from_variables(|name| std::env::var(name).ok().filter(|_| applies(name)));
    let proxy = rules.proxy_for(&cluster).map_err(|_| ConnectError::Proxy)?;
    proxy.map(|proxy| kubeconfig::proxy_uri(proxy).ok_or(ConnectError::Proxy)).transpose()
}
