//! An OIDC issuer that logs everybody in as one user, and another site with a form.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::pending;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::json;
use test_bed::{Authority, Signer};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

pub const CLIENT: &str = "solar";
/// Expiries in the years 2001 and 2096.
pub const EXPIRED: i64 = 1_000_000_000;
pub const VALID: i64 = 4_000_000_000;

pub struct Issuer {
    pub url: String,
    /// The same server without TLS, for the browser. `/form?action=URL` is a page with a form that posts to `URL`.
    pub site: String,
    pub authority: PathBuf,
    signer: Signer,
    user: &'static str,
}

impl Issuer {
    /// Serves until the runtime is dropped. Every login succeeds at once, as `user`.
    pub fn start(folder: &Path, user: &'static str) -> (Arc<Self>, Runtime) {
        let _ = rustls::crypto::ring::default_provider().install_default();
        let (authority, runtime) = (Authority::new(folder), Runtime::new().unwrap());
        let [secure, plain] = [(); 2].map(|()| runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap());
        let issuer = Arc::new(Self {
            url: format!("https://{}", secure.local_addr().unwrap()),
            site: format!("http://{}", plain.local_addr().unwrap()),
            authority: authority.certificate.clone(),
            signer: authority.signer(),
            user,
        });
        let identity = authority.server();
        let config = rustls::ServerConfig::builder().with_no_client_auth().with_single_cert(
            vec![CertificateDer::from_pem_file(identity.certificate).unwrap()],
            PrivateKeyDer::from_pem_file(identity.key).unwrap(),
        );
        let (tls, served) = (tokio_rustls::TlsAcceptor::from(Arc::new(config.unwrap())), issuer.clone());
        let answer = move |request| served.clone().answer(request);
        runtime.spawn(async move {
            let connect = || answer.clone();
            tokio::join!(
                http_server::serve_wrapped(
                    secure,
                    Default::default(),
                    |it| tls.accept(it),
                    connect,
                    pending()
                ),
                http_server::serve(plain, Default::default(), connect, pending()),
            )
        });
        (issuer, runtime)
    }

    /// Returns an ID token for `USER@example.com`.
    pub fn token(&self, user: &str, expires: i64) -> String {
        self.id_token(user, expires, "")
    }

    fn id_token(&self, user: &str, expires: i64, nonce: &str) -> String {
        self.signer.sign(&json!({
            "iss": self.url,
            "aud": CLIENT,
            "sub": user,
            "email": format!("{user}@example.com"),
            "email_verified": true,
            "groups": [format!("team-of-{user}")],
            "exp": expires,
            "nonce": nonce,
        }))
    }

    async fn answer(
        self: Arc<Self>,
        request: http_server::Request,
    ) -> Result<http::Response<Full<Bytes>>, Infallible> {
        let (head, body) = request.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        let query = form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes());
        let fields: BTreeMap<_, _> = query.chain(form_urlencoded::parse(&body)).collect();
        let field = |name: &str| fields.get(name).map_or("", AsRef::as_ref);
        let response = http::Response::builder();
        let json = |it: serde_json::Value| {
            http::Response::builder().header("content-type", "application/json").body(it.to_string().into())
        };
        let response = match head.uri.path() {
            "/.well-known/openid-configuration" => json(json!({
                "issuer": self.url,
                "authorization_endpoint": format!("{}/authorize", self.site),
                "token_endpoint": format!("{}/token", self.url),
                "jwks_uri": format!("{}/keys", self.url),
                "id_token_signing_alg_values_supported": ["ES256"],
                "code_challenge_methods_supported": ["S256"],
            })),
            "/keys" => json(json!({ "keys": [self.signer.public_key()] })),
            "/authorize" => {
                // The code carries the nonce to the token endpoint.
                let code = format!("-{}", field("nonce"));
                let pairs = [("code", &*code), ("state", field("state"))];
                let back = url::Url::parse_with_params(field("redirect_uri"), pairs).unwrap();
                response.status(302).header("location", back.as_str()).body(Full::default())
            }
            "/token" => json(json!({
                "token_type": "Bearer",
                "access_token": "not-for-the-api-server",
                "expires_in": 3_600,
                "id_token": self.id_token(self.user, VALID, field("code").get(1..).unwrap_or_default()),
            })),
            "/form" => {
                let form = maud::html! { form method="post" action=(field("action")) { button { "Send" } } };
                response.header("content-type", "text/html").body(form.into_string().into())
            }
            _ => response.status(404).body(Full::default()),
        };
        Ok(response.unwrap())
    }
}
