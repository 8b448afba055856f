//! Kubeconfigs with the auth provider `oidc`, with a local issuer that rotates its refresh tokens.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::{Value, json};
use solar_controller::adapters::kubernetes::{Cluster, Problem};
use test_bed::Authority;
use tokio::net::TcpListener;

/// Expiries in the years 2001 and 2096.
const EXPIRED: i64 = 1_000_000_000;
const VALID: i64 = 4_000_000_000;

fn id_token(expires: i64) -> String {
    format!("header.{}.signature", URL_SAFE_NO_PAD.encode(json!({ "exp": expires }).to_string()))
}

/// One server that is the issuer below `/realm`, and the API server.
struct Issuer {
    url: String,
    authority: PathBuf,
    kubeconfig: PathBuf,
    /// Whether the client's secret must be in the form, and not in a header.
    wants_form: bool,
    /// How often it has issued tokens. It only accepts the refresh token `sesame-` with this number.
    issued: Mutex<usize>,
}

impl Issuer {
    fn answer(&self, request: &http::request::Parts, body: &[u8]) -> (u16, Value) {
        let authorization = request.headers.get("authorization").map_or("", |value| value.to_str().unwrap());
        let form: BTreeMap<_, _> = form_urlencoded::parse(body).collect();
        let field = |name: &str| form.get(name).map_or("", AsRef::as_ref);
        let is_client = if self.wants_form {
            [field("client_id"), field("client_secret")] == ["cli", "s&cret"]
        } else {
            authorization == format!("Basic {}", STANDARD.encode("cli:s%26cret"))
        };
        let mut issued = self.issued.lock().unwrap();
        let is_granted =
            field("grant_type") == "refresh_token" && field("refresh_token") == format!("sesame-{issued}");
        match request.uri.path() {
            "/realm/.well-known/openid-configuration" => {
                (200, json!({ "token_endpoint": format!("{}/realm/token", self.url) }))
            }
            "/realm/token" if !is_granted => {
                (400, json!({ "error": "invalid_grant", "error_description": field("refresh_token") }))
            }
            "/realm/token" if !is_client => (401, json!({ "error": "invalid_client" })),
            "/realm/token" => {
                *issued += 1;
                (200, json!({ "id_token": id_token(VALID), "refresh_token": format!("sesame-{issued}") }))
            }
            _ if authorization == format!("Bearer {}", id_token(VALID)) => (200, json!({})),
            _ => (401, json!({})),
        }
    }

    /// Returns a kubeconfig with these YAML values.
    fn text(&self, id_token: &str, refresh_token: &str) -> String {
        let (url, authority) = (&self.url, self.authority.display());
        format!(
            "# my cluster
current-context: c
contexts: [{{name: c, context: {{cluster: c, user: u}}}}]
clusters: [{{name: c, cluster: {{server: '{url}', certificate-authority: '{authority}'}}}}]
users:
  - name: u
    user:
      auth-provider:
        name: oidc
        config:
          idp-issuer-url: {url}/realm/
          idp-certificate-authority: {authority}
          client-id: cli
          client-secret: s&cret
          id-token: {id_token}
          refresh-token: {refresh_token}
"
        )
    }

    fn save(&self, expires: i64, refresh_token: &str) {
        fs::write(&self.kubeconfig, self.text(&id_token(expires), refresh_token)).unwrap();
    }

    async fn client(&self) -> kube::Client {
        Cluster::find(Some(&self.kubeconfig), None).await.unwrap().client().unwrap()
    }
}

async fn get(client: &kube::Client) -> Result<(), String> {
    let answer = client.request_text(http::Request::get("/api").body(Vec::new()).unwrap()).await;
    answer.map(drop).map_err(|error| Problem::from(error).to_string())
}

fn acceptor(authority: &Authority) -> tokio_rustls::TlsAcceptor {
    let identity = authority.server();
    let chain = vec![CertificateDer::from_pem_file(identity.certificate).unwrap()];
    let config = rustls::ServerConfig::builder().with_no_client_auth();
    Arc::new(config.with_single_cert(chain, PrivateKeyDer::from_pem_file(identity.key).unwrap()).unwrap())
        .into()
}

async fn with_issuer(wants_form: bool, test: impl AsyncFnOnce(&Issuer)) {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::new(folder.path());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let issuer = Arc::new(Issuer {
        url: format!("https://{}", listener.local_addr().unwrap()),
        authority: authority.certificate.clone(),
        kubeconfig: folder.path().join("config"),
        wants_form,
        issued: Mutex::new(0),
    });
    let served = issuer.clone();
    let answer = move |request: http_server::Request| {
        let issuer = served.clone();
        async move {
            let (head, body) = request.into_parts();
            let (status, body) = issuer.answer(&head, &body.collect().await.unwrap().to_bytes());
            Ok::<_, Infallible>(
                http::Response::builder().status(status).body(Full::<Bytes>::from(body.to_string())).unwrap(),
            )
        }
    };
    let tls = acceptor(&authority);
    let server = http_server::serve_wrapped(
        listener,
        Default::default(),
        |stream| tls.accept(stream),
        || answer.clone(),
        std::future::pending(),
    );
    tokio::select! {
        () = server => unreachable!(),
        () = test(&issuer) => {}
    }
}

fn mode(file: &Path) -> u32 {
    fs::metadata(file).unwrap().permissions().mode() & 0o777
}

#[tokio::test]
async fn an_expired_id_token_is_renewed_once_and_saved_for_kubectl() {
    for wants_form in [false, true] {
        with_issuer(wants_form, async |issuer| {
            issuer.save(EXPIRED, "sesame-0");
            fs::set_permissions(&issuer.kubeconfig, fs::Permissions::from_mode(0o640)).unwrap();
            let client = issuer.client().await;
            assert_eq!(tokio::join!(get(&client), get(&client)), (Ok(()), Ok(())));
            let expected = issuer.text(&format!("\"{}\"", id_token(VALID)), "\"sesame-1\"");
            assert!(fs::read_to_string(&issuer.kubeconfig).unwrap() == expected, "only the tokens change");
            assert_eq!(mode(&issuer.kubeconfig), 0o640);
            assert!(!issuer.kubeconfig.with_extension("lock").exists());
            assert_eq!(get(&issuer.client().await).await, Ok(()));
            assert_eq!(*issuer.issued.lock().unwrap(), 1);
        })
        .await;
    }
}

#[tokio::test]
async fn a_refresh_token_that_kubectl_has_saved_meanwhile_is_used() {
    with_issuer(false, async |issuer| {
        issuer.save(EXPIRED, "sesame-used");
        let client = issuer.client().await;
        issuer.save(EXPIRED, "sesame-0");
        assert_eq!(get(&client).await, Ok(()));
    })
    .await;
}

#[tokio::test]
async fn a_locked_kubeconfig_is_not_written_and_the_new_token_is_used() {
    with_issuer(false, async |issuer| {
        issuer.save(EXPIRED, "sesame-0");
        let lock = issuer.kubeconfig.with_extension("lock");
        fs::write(&lock, "").unwrap();
        assert_eq!(get(&issuer.client().await).await, Ok(()));
        assert!(lock.exists() && fs::read_to_string(&issuer.kubeconfig).unwrap().contains("sesame-0"));
    })
    .await;
}

#[tokio::test]
async fn a_failed_renewal_is_explained_without_a_token() {
    for (refresh_token, cause) in [
        ("sesame-revoked", "the OIDC issuer refuses the refresh-token with invalid_grant: log in again"),
        (
            "''",
            "the id-token has expired, and the auth provider oidc has no valid refresh-token: log in again",
        ),
    ] {
        with_issuer(false, async |issuer| {
            issuer.save(EXPIRED, refresh_token);
            let expected = format!("the credentials of the kubeconfig cannot be renewed: {cause}");
            assert_eq!(get(&issuer.client().await).await, Err(expected));
        })
        .await;
    }
}
