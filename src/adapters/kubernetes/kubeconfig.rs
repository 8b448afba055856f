//! Reads kubeconfigs as kubectl does.
//!
//! kube's own loader refuses values of NO_PROXY that kubectl accepts, and treats empty fields as set.

use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Uri;
use kube::Config;
use kube::config::{AuthInfo, Cluster, ExecAuthCluster, Kubeconfig, KubeconfigError};
use net_settings::pem::{self, InvalidPem};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use secrecy::ExposeSecret as _;
use url::Url;

/// The port of a SOCKS proxy whose URL has none.
const SOCKS_PORT: u16 = 1080;

/// Why a kubeconfig cannot be used.
#[derive(Debug)]
pub(super) enum Unusable {
    /// A problem that kube has an error for.
    Kube(KubeconfigError),
    /// A field is invalid. The text leaves out its value, which may contain a password.
    Field(&'static str),
    /// This field has, or names, a file that is not valid PEM.
    Pem(&'static str, InvalidPem),
}

impl From<KubeconfigError> for Unusable {
    fn from(error: KubeconfigError) -> Self {
        Self::Kube(error)
    }
}

/// Returns the files in the variable KUBECONFIG, or else `~/.kube/config`.
pub(super) fn default_files() -> Vec<PathBuf> {
    match std::env::var_os("KUBECONFIG").filter(|files| !files.is_empty()) {
        Some(files) => std::env::split_paths(&files).collect(),
        None => std::env::home_dir().map(|home| home.join(".kube/config")).into_iter().collect(),
    }
}

/// Merges the files in the variable KUBECONFIG. Files may be missing if at least one exists.
pub(super) fn merged() -> Result<Kubeconfig, KubeconfigError> {
    let files = std::env::var_os("KUBECONFIG").unwrap_or_default();
    let mut read = std::env::split_paths(&files).filter(|file| file.exists()).map(mergeable);
    let Some(first) = read.next() else { return Kubeconfig::read() };
    read.try_fold(first?, |merged, next| merged.merge(next?))
}

/// Reads a file whose empty fields do not hide those of later files.
fn mergeable(file: PathBuf) -> Result<Kubeconfig, KubeconfigError> {
    let mut read = Kubeconfig::read_from(file)?;
    unset_empty([&mut read.current_context, &mut read.kind, &mut read.api_version]);
    Ok(read)
}

fn unset_empty<const N: usize>(fields: [&mut Option<String>; N]) {
    for field in fields {
        field.take_if(|text| text.is_empty());
    }
}

/// Returns the configuration of `context`, or of the current context, and the name of its user. It has only the
/// kubeconfig's own proxy.
pub(super) fn config(kubeconfig: Kubeconfig, context: Option<&str>) -> Result<(Config, String), Unusable> {
    let Kubeconfig { current_context, contexts, clusters, auth_infos, .. } = kubeconfig;
    let name = context.into_iter().chain(current_context.as_deref()).find(|name| !name.is_empty());
    let name = name.ok_or(KubeconfigError::CurrentContextNotSet)?;
    let context = contexts.into_iter().find(|named| named.name == name).and_then(|named| named.context);
    let context = context.ok_or_else(|| KubeconfigError::LoadContext(name.to_owned()))?;
    let cluster =
        clusters.into_iter().find(|named| named.name == context.cluster).and_then(|named| named.cluster);
    let mut cluster = cluster.ok_or(KubeconfigError::LoadClusterOfContext(context.cluster))?;
    let user = auth_infos.into_iter().find(|named| Some(&named.name) == context.user.as_ref());
    let user = user.and_then(|named| named.auth_info);
    unset_empty([
        &mut cluster.certificate_authority_data,
        &mut cluster.proxy_url,
        &mut cluster.tls_server_name,
    ]);

    let loaded = ExecAuthCluster::try_from(&cluster)?;
    let mut config = Config::new(server(&cluster, user.is_some())?);
    let authorities = loaded.certificate_authority_data.as_deref().map(certificates).transpose();
    config.root_cert = authorities.map_err(|problem| Unusable::Pem("certificate-authority", problem))?;
    config.accept_invalid_certs = cluster.insecure_skip_tls_verify.unwrap_or_default();
    config.disable_compression = cluster.disable_compression.unwrap_or_default();
    config.tls_server_name = cluster.tls_server_name;
    if let Some(proxy) = cluster.proxy_url {
        let proxy = Url::parse(&proxy).ok().and_then(proxy_uri);
        config.proxy_url =
            Some(proxy.ok_or(Unusable::Field("proxy-url is not an http, https or socks5 URL"))?);
    }
    if let Some(namespace) = context.namespace.filter(|namespace| !namespace.is_empty()) {
        config.default_namespace = namespace;
    }
    config.auth_info = credentials(user.unwrap_or_default(), loaded)?;
    Ok((config, context.user.unwrap_or_default()))
}

/// Returns the URL of the API server. Without a scheme, it has TLS if there are settings for TLS or a user.
fn server(cluster: &Cluster, has_user: bool) -> Result<Uri, Unusable> {
    let server = cluster.server.as_deref().ok_or(KubeconfigError::MissingClusterUrl)?;
    let has_authority =
        cluster.certificate_authority.is_some() || cluster.certificate_authority_data.is_some();
    let scheme = if server.contains("://") {
        ""
    } else if has_user || has_authority || cluster.insecure_skip_tls_verify == Some(true) {
        "https://"
    } else {
        "http://"
    };
    let url = format!("{scheme}{server}").parse().ok();
    url.filter(|url: &Uri| matches!(url.scheme_str(), Some("http" | "https")))
        .ok_or(Unusable::Field("server is not an address such as https://cluster.example.com:6443"))
}

/// Returns the certificates in a PEM file as DER.
pub(crate) fn certificates(file: &[u8]) -> Result<Vec<Vec<u8>>, InvalidPem> {
    let plain = pem::certificates(file)?;
    let read = CertificateDer::pem_slice_iter(plain.as_bytes()).zip(1..);
    read.map(|(der, number)| der.map(|der| der.to_vec()).map_err(|_| InvalidPem::Damaged(number))).collect()
}

/// Returns the bytes in `data`, or else in `file`. Returns `None` if they cannot be read, which kube reports.
fn load_field(data: Option<&str>, file: Option<&str>) -> Option<Vec<u8>> {
    match data {
        Some(data) => STANDARD.decode(data).ok(),
        None => std::fs::read(file?).ok(),
    }
}

/// Converts the URL of a proxy for kube. Returns `None` if kube does not support its scheme.
pub(super) fn proxy_uri(mut proxy: Url) -> Option<Uri> {
    match proxy.scheme() {
        "http" | "https" | "socks5" => {}
        // With both schemes, the proxy resolves the name of the cluster.
        "socks5h" => proxy.set_scheme("socks5").ok()?,
        _ => return None,
    }
    if proxy.scheme() == "socks5" && proxy.port().is_none() {
        proxy.set_port(Some(SOCKS_PORT)).ok()?;
    }
    proxy.as_str().parse().ok()
}

fn credentials(mut user: AuthInfo, cluster: ExecAuthCluster) -> Result<AuthInfo, Unusable> {
    unset_empty([&mut user.username, &mut user.client_certificate_data]);
    if let Some(token) = user.token.take() {
        let token = token.expose_secret().trim();
        // kube panics if a token does not fit into a header.
        if http::HeaderValue::from_str(token).is_err() {
            return Err(Unusable::Field("the token contains a control character"));
        }
        user.token = (!token.is_empty()).then(|| token.into());
    }
    if let Some(file) =
        load_field(user.client_certificate_data.as_deref(), user.client_certificate.as_deref())
    {
        let plain = pem::certificates(&file).map_err(|it| Unusable::Pem("client-certificate", it))?;
        user.client_certificate_data = Some(STANDARD.encode(plain));
    }
    user.client_key_data.take_if(|key| key.expose_secret().is_empty());
    let key = user.client_key_data.as_ref().map(secrecy::ExposeSecret::expose_secret);
    if let Some(file) = load_field(key, user.client_key.as_deref()) {
        let plain = pem::private_key(&file).map_err(|it| Unusable::Pem("client-key", it))?;
        user.client_key_data = Some(STANDARD.encode(plain).into());
    }
    if let Some(exec) = user.exec.as_mut().filter(|exec| exec.provide_cluster_info) {
        exec.cluster = Some(cluster);
    }
    Ok(user)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn load(cluster: Value, user: Value) -> Result<Config, Unusable> {
        let kubeconfig = json!({
            "current-context": "c",
            "contexts": [{ "name": "c", "context": { "cluster": "c", "user": "u", "namespace": "" } }],
            "clusters": [{ "name": "c", "cluster": cluster }],
            "users": [{ "name": "u", "user": user }],
        });
        config(serde_json::from_value(kubeconfig).unwrap(), None).map(|(config, _)| config)
    }

    #[test]
    fn a_server_without_a_scheme_only_gets_credentials_over_tls() {
        for (server, user, expected) in [
            ("c.example:6443", json!({ "token": "t" }), "https://c.example:6443/"),
            ("localhost:8001", Value::Null, "http://localhost:8001/"),
            ("https://c.example/k8s/a", Value::Null, "https://c.example/k8s/a"),
        ] {
            let config = load(json!({ "server": server }), user).unwrap();
            assert_eq!(config.cluster_url.to_string(), expected);
        }
    }

    #[test]
    fn a_socks_proxy_has_a_default_port() {
        let cluster = json!({ "server": "https://c.example", "proxy-url": "socks5h://p.example" });
        assert_eq!(load(cluster, Value::Null).unwrap().proxy_url.unwrap(), "socks5://p.example:1080/");
    }

    #[test]
    fn empty_fields_count_as_absent() {
        let cluster =
            json!({ "server": "https://c.example", "proxy-url": "", "certificate-authority-data": "" });
        let config = load(cluster, json!({ "token": "" })).unwrap();
        assert_eq!((config.proxy_url, config.root_cert, &*config.default_namespace), (None, None, "default"));
        assert!(config.auth_info.token.is_none());
    }

    #[test]
    fn invalid_fields_are_named_without_their_values() {
        let server = "https://c.example";
        for (cluster, user, field) in [
            (json!({ "server": "" }), Value::Null, "server"),
            (json!({ "server": "/api" }), Value::Null, "server"),
            (json!({ "server": "ftp://c.example" }), Value::Null, "server"),
            (json!({ "server": server, "proxy-url": "ftp://me:sesame@p.example" }), Value::Null, "proxy-url"),
            (json!({ "server": server }), json!({ "token": "open\nsesame" }), "the token"),
        ] {
            let Err(Unusable::Field(problem)) = load(cluster, user) else { panic!("{field} is accepted") };
            assert!(problem.starts_with(field) && !problem.contains("sesame"), "{problem}");
        }
    }

    #[test]
    fn certificates_and_keys_may_have_byte_order_marks_but_no_damage() {
        let made = rcgen::generate_simple_self_signed(["c.example".to_owned()]).unwrap();
        let (certificate, key) = (made.cert.pem(), made.signing_key.serialize_pem());
        let marked = |text: &str| STANDARD.encode(format!("\u{feff}{text}"));
        let authorities = marked(&format!("{certificate}\u{feff}{certificate}"));
        let cluster = json!({ "server": "https://c.example", "certificate-authority-data": authorities });
        let user = |key: &str| json!({ "client-certificate-data": marked(&certificate), "client-key-data": marked(key) });
        let config = load(cluster.clone(), user(&key)).unwrap();
        assert_eq!(config.root_cert, Some(vec![made.cert.der().to_vec(); 2]));
        assert_eq!(config.auth_info.client_certificate_data, Some(STANDARD.encode(&certificate)));
        assert_eq!(config.auth_info.client_key_data.unwrap().expose_secret(), STANDARD.encode(&key));
        let refused = load(cluster, user(&key[..60]));
        assert!(matches!(refused, Err(Unusable::Pem("client-key", InvalidPem::Damaged(1)))));
    }
}
