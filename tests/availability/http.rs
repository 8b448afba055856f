//! Checks over HTTP against many kinds of answers. Each answer leads to a certain reason and a helpful
//! message.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use actix_rt::System;
use bytes::Bytes;
use http::{HeaderMap, Method, header};
use http_body_util::Full;
use http_server::{Limits, Request};
use kube_embedded::Server;
use object_actors::Spawner;
use oci_embedded::{Access, Behaviour, RegistryStore};
use serde_json::json;
use solar_controller::actors::root::{self, Running};
use solar_controller::actors::shared::app::{Options, Ports};
use solar_controller::adapters::kubernetes::{Api, bounded};
use test_support::availability::{self, NAMESPACE, REPOSITORY, available};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::Instant;

const PATIENCE: Duration = Duration::from_secs(60);
const PASSWORD: &str = "open-sesame";

type Response = http::Response<Full<Bytes>>;

/// The requests to a fake registry: method and credentials.
type Requests = Arc<Mutex<Vec<(Method, Option<String>)>>>;

/// A controller, registries of many kinds, and the expected condition of a version on each.
struct Registries {
    server: Server,
    running: Running,
    servers: JoinSet<()>,
    expected: Vec<(String, &'static str, Vec<String>)>,
    digest: String,
    manifest: Vec<u8>,
}

/// Runs `test` on its own actix system, in real time.
fn in_real_time<F: Future<Output = ()> + 'static>(test: impl FnOnce() -> F) {
    solar_controller::telemetry::init("off");
    let _ = rustls::crypto::ring::default_provider().install_default();
    let system =
        System::with_tokio_rt(|| tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap());
    system.block_on(test());
}

impl Registries {
    fn new(ca: Option<std::path::PathBuf>) -> Self {
        let server = Server::builder().build();
        for crd in solar_api::crds() {
            server.apply_crd(crd).unwrap();
        }
        availability::install_component(&server);
        let mut options = Options { takeover_wait: Duration::ZERO, ..Options::default() };
        // There are no repeated checks during the test, and none of Registries.
        options.availability.interval = Duration::from_secs(24 * 3_600);
        options.registry_check_interval = None;
        let api = Api::new(bounded(server.service_for("controller"), "default"));
        let ports = Ports::of_process(api, &options, ca, Spawner::default()).unwrap();
        let running = root::start(options, ports, Vec::new(), "test");
        let artifact = availability::descriptor("content");
        Self {
            server,
            running,
            servers: JoinSet::new(),
            expected: Vec::new(),
            digest: artifact.digest().to_string(),
            manifest: artifact.manifest().to_vec(),
        }
    }

    /// Installs a version on `host`, with the expected reason and parts of the message.
    fn expect(&mut self, host: &str, reason: &'static str, says: &[&str]) -> String {
        self.expect_with(host, reason, says, |_, _| {})
    }

    fn expect_with(
        &mut self,
        host: &str,
        reason: &'static str,
        says: &[&str],
        change: impl FnOnce(&mut serde_json::Value, &mut serde_json::Value),
    ) -> String {
        let name = format!("v-{}", self.expected.len());
        let mut registry = availability::registry(&name, host);
        let mut version = availability::version(&name, host, &self.digest);
        change(&mut registry, &mut version);
        availability::install(&self.server, registry);
        availability::install(&self.server, version);
        let says = says.iter().map(|text| (*text).to_owned()).collect();
        self.expected.push((name.clone(), reason, says));
        name
    }

    /// As [`Self::expect`], with a Registry that uses a Secret with this password.
    fn expect_with_password(
        &mut self,
        host: &str,
        password: &str,
        reason: &'static str,
        says: &[&str],
    ) -> String {
        let secret = format!("s-{}", self.expected.len());
        let config = json!({ "auths": { host: { "username": "robot", "password": password } } });
        availability::install(
            &self.server,
            json!({
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": { "name": secret, "namespace": NAMESPACE },
                "type": "kubernetes.io/dockerconfigjson",
                "stringData": { ".dockerconfigjson": config.to_string() },
            }),
        );
        let named = secret.clone();
        let mut all = vec![];
        all.extend_from_slice(says);
        self.expect_with(host, reason, &all, move |registry, _| {
            registry["spec"]["solarSecretRef"] = json!({ "name": named });
        })
    }

    async fn listen(&self) -> (TcpListener, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let host = listener.local_addr().unwrap().to_string();
        (listener, host)
    }

    /// Starts a registry that answers requests with `answer`. Also returns the recorded requests.
    async fn fake(
        &mut self,
        answer: impl Fn(&Method, &HeaderMap, &str) -> Response + Clone + Send + Sync + 'static,
    ) -> (String, Requests) {
        let (listener, host) = self.listen().await;
        let asked = Requests::default();
        let log = asked.clone();
        let connect = move || {
            let (answer, log) = (answer.clone(), log.clone());
            move |request: Request| {
                let credentials = request.headers().get(header::AUTHORIZATION);
                let credentials = credentials.map(|value| value.to_str().unwrap().to_owned());
                log.lock().unwrap().push((request.method().clone(), credentials));
                let answer = answer(request.method(), request.headers(), request.uri().path());
                std::future::ready(Ok::<_, Infallible>(answer))
            }
        };
        let serve = http_server::serve(listener, Limits::default(), connect, std::future::pending());
        self.servers.spawn(serve);
        (host, asked)
    }

    /// As [`Self::fake`], with the same answer to every request.
    async fn says(
        &mut self,
        status: u16,
        headers: &[(&'static str, &str)],
        body: &str,
    ) -> (String, Requests) {
        let headers: Vec<_> = headers.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
        let body = body.to_owned();
        self.fake(move |_, _, _| answer(status, &headers, body.clone().into_bytes())).await
    }

    /// Starts the embedded registry with the descriptor in it.
    async fn store(&mut self, access: Access, behaviour: Behaviour) -> (String, RegistryStore) {
        let store = RegistryStore::new(Behaviour::default(), Access::Open);
        let digest = availability::push(&store, REPOSITORY, "content").await;
        assert_eq!(digest.to_string(), self.digest);
        store.set_access(access);
        store.set_behaviour(behaviour);
        let (listener, host) = self.listen().await;
        let served = store.clone();
        self.servers.spawn(async move {
            oci_embedded::serve(served, listener, std::future::pending()).await.unwrap();
        });
        (host, store)
    }

    /// Starts a TCP server that handles each connection with `serve`.
    async fn raw<F: Future<Output = ()> + Send + 'static>(
        &mut self,
        serve: impl Fn(tokio::net::TcpStream) -> F + Send + 'static,
    ) -> String {
        let (listener, host) = self.listen().await;
        self.servers.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(serve(stream));
            }
        });
        host
    }

    /// Waits until every version has a condition, and compares it with the expected one.
    async fn compare(&self) {
        let deadline = Instant::now() + PATIENCE;
        let said: BTreeMap<_, _> = loop {
            let said = self.expected.iter().map(|(name, ..)| (name, available(&self.server, name)));
            let said: BTreeMap<_, _> = said.collect();
            if said.values().all(Option::is_some) {
                break said;
            }
            assert!(Instant::now() < deadline, "timed out with {said:#?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        };
        for (name, reason, says) in &self.expected {
            let (_, found, message) = said[name].clone().unwrap();
            assert_eq!(found, *reason, "{name}: {message}");
            for text in says {
                assert!(message.contains(text), "{name}: {message:?} does not say {text:?}");
            }
            assert!(!message.contains("sesame"), "{name}: {message}");
        }
    }
}

fn answer(status: u16, headers: &[(&'static str, String)], body: Vec<u8>) -> Response {
    let mut answer = http::Response::builder().status(status);
    for (name, value) in headers {
        answer = answer.header(*name, value.as_str());
    }
    answer.body(Full::from(body)).unwrap()
}

fn sha512(content: &[u8]) -> String {
    use sha2::Digest as _;
    use std::fmt::Write as _;
    sha2::Sha512::digest(content).iter().fold("sha512:".to_owned(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

const DIGEST: &str = "docker-content-digest";
const OTHER: &str = "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";

#[test]
fn every_answer_of_a_registry_leads_to_the_right_reason_after_one_attempt() {
    in_real_time(|| async {
        let mut registries = Registries::new(None);
        let digest = registries.digest.clone();
        let mut logs = Vec::new();

        let (host, log) = registries.says(200, &[(DIGEST, &digest)], "").await;
        registries.expect(
            &host,
            "DescriptorAvailable",
            &[&host, "component-descriptors/acme.org/web@sha256:"],
        );
        logs.push((log, vec![Method::HEAD]));
        let (host, log) = registries.says(200, &[(DIGEST, OTHER)], "").await;
        registries.expect(&host, "RegistryUnreachable", &["another digest", OTHER]);
        logs.push((log, vec![Method::HEAD]));

        // Without the header, the digest is computed from the content.
        let manifest = registries.manifest.clone();
        let (host, log) = registries.fake(move |_, _, _| answer(200, &[], manifest.clone())).await;
        registries.expect(&host, "DescriptorAvailable", &[]);
        logs.push((log, vec![Method::HEAD, Method::GET]));
        let (host, log) = registries.says(200, &[], "<html>please log in</html>").await;
        registries.expect(&host, "RegistryUnreachable", &["a web page"]);
        logs.push((log, vec![Method::HEAD, Method::GET]));

        // A digest with another algorithm does not help, so the content is read.
        let long = sha512(&registries.manifest);
        for (content, reason, says) in [
            (registries.manifest.clone(), "DescriptorAvailable", "@sha512:"),
            (b"something else".to_vec(), "RegistryUnreachable", "something other than a manifest"),
        ] {
            let stated = digest.clone();
            let (host, log) = registries
                .fake(move |_, _, _| answer(200, &[(DIGEST, stated.clone())], content.clone()))
                .await;
            let long = long.clone();
            registries
                .expect_with(&host, reason, &[says], |_, version| version["spec"]["digest"] = json!(long));
            logs.push((log, vec![Method::HEAD, Method::GET]));
        }

        let unknown = |code: &str| json!({"errors": [{"code": code}]}).to_string();
        for body in [unknown("MANIFEST_UNKNOWN"), unknown("NAME_UNKNOWN"), String::new()] {
            let (host, log) = registries
                .fake(move |_, _, path| match path {
                    "/v2/" => answer(200, &[], b"{}".to_vec()),
                    _ => answer(404, &[], body.clone().into_bytes()),
                })
                .await;
            registries.expect(
                &host,
                "DescriptorMissingPending",
                &["has been missing from the registry since", "15m"],
            );
            // HEAD answers have no body. So `/v2/` has to show that this is a registry, and the HEAD request
            // is repeated.
            logs.push((log, vec![Method::HEAD, Method::GET, Method::HEAD]));
        }
        for (status, headers, says) in [
            (403, &[][..], "403"),
            (429, &[("retry-after", "3600")][..], "429: too many requests; it asks to wait for 3600 s"),
            (
                429,
                &[("retry-after", "Fri, 31 Dec 2100 23:59:59 GMT")][..],
                "429: too many requests; it asks to wait for ",
            ),
            (429, &[][..], "429: too many requests"),
            (500, &[][..], "500"),
            (503, &[][..], "503"),
            (410, &[][..], "410"),
        ] {
            let (host, log) = registries.says(status, headers, "").await;
            registries.expect(&host, "RegistryUnreachable", &[says]);
            logs.push((log, vec![Method::HEAD]));
        }
        // A registry without support for HEAD.
        let get = Method::GET;
        for (status, reason, then) in
            [(200, "DescriptorAvailable", vec![get.clone()]), (404, "DescriptorMissingPending", vec![get; 3])]
        {
            let manifest = registries.manifest.clone();
            let (host, log) = registries
                .fake(move |method, _, path| match (method, path) {
                    (&Method::GET, "/v2/") => answer(200, &[], b"{}".to_vec()),
                    (&Method::GET, _) => answer(status, &[], manifest.clone()),
                    _ => answer(405, &[], Vec::new()),
                })
                .await;
            registries.expect(&host, reason, &[]);
            logs.push((log, [vec![Method::HEAD], then].concat()));
        }
        let behaviour = Behaviour { answers_head: false, ..Behaviour::default() };
        let (host, _) = registries.store(Access::Open, behaviour).await;
        registries.expect(&host, "DescriptorAvailable", &[]);
        registries.expect_with(&host, "RegistryUnreachable", &["acme.org/Web", "not valid"], |_, version| {
            version["spec"]["componentName"] = json!("acme.org/Web");
        });
        registries.compare().await;
        for (log, methods) in logs {
            let asked: Vec<_> = log.lock().unwrap().iter().map(|(method, _)| method.clone()).collect();
            assert_eq!(asked, methods, "a check is one attempt");
        }
        registries.running.shut_down().await;
    });
}

#[test]
fn credentials_are_sent_after_a_challenge_and_never_to_another_host() {
    in_real_time(|| async {
        let mut registries = Registries::new(None);
        for access in [Access::basic("robot", PASSWORD), Access::token("robot", PASSWORD)] {
            let (host, _) = registries.store(access, Behaviour::default()).await;
            registries.expect_with_password(&host, PASSWORD, "DescriptorAvailable", &[]);
        }
        for access in [Access::basic("robot", PASSWORD), Access::token("robot", PASSWORD)] {
            let (host, _) = registries.store(access, Behaviour::default()).await;
            let secret = format!("check Secret team/s-{}", registries.expected.len());
            registries.expect_with_password(&host, "wrong-sesame", "RegistryUnreachable", &["401", &secret]);
        }
        let (host, _) = registries.store(Access::basic("robot", PASSWORD), Behaviour::default()).await;
        registries.expect(
            &host,
            "RegistryUnreachable",
            &["401", "name a Secret with credentials in spec.solarSecretRef"],
        );
        let (host, _) = registries.store(Access::Open, Behaviour::default()).await;
        registries.expect_with(
            &host,
            "RegistryUnreachable",
            &["Secret team/gone does not exist"],
            |registry, _| {
                registry["spec"]["solarSecretRef"] = json!({ "name": "gone" });
            },
        );

        // A registry that redirects to another host, and requires a password itself.
        let digest = registries.digest.clone();
        let (elsewhere, seen_elsewhere) = registries.says(200, &[(DIGEST, &digest)], "").await;
        let (front, seen_in_front) = registries
            .fake(move |_, headers, path| {
                if headers.contains_key(header::AUTHORIZATION) {
                    answer(307, &[("location", format!("http://{elsewhere}{path}"))], Vec::new())
                } else {
                    answer(401, &[("www-authenticate", "Basic realm=\"r\"".to_owned())], Vec::new())
                }
            })
            .await;
        registries.expect_with_password(&front, PASSWORD, "DescriptorAvailable", &[]);
        registries.compare().await;
        assert!(seen_in_front.lock().unwrap().iter().any(|(_, shown)| shown.is_some()));
        let seen = seen_elsewhere.lock().unwrap().clone();
        assert!(!seen.is_empty() && seen.iter().all(|(_, shown)| shown.is_none()), "{seen:?}");
        registries.running.shut_down().await;
    });
}

#[test]
fn connection_errors_are_reported_as_unreachable_with_the_cause() {
    in_real_time(|| async {
        let folder = tempfile::tempdir().unwrap();
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = rcgen::CertificateParams::new(vec!["other.example".to_owned()])
            .unwrap()
            .self_signed(&key)
            .unwrap();
        let ca = folder.path().join("ca.pem");
        std::fs::write(&ca, certificate.pem()).unwrap();
        let mut registries = Registries::new(Some(ca));

        let handshakes = Arc::new(AtomicUsize::new(0));
        // A trusted certificate for another name, and an untrusted certificate.
        let untrusted_key = rcgen::KeyPair::generate().unwrap();
        let untrusted = rcgen::CertificateParams::new(vec!["127.0.0.1".to_owned()])
            .unwrap()
            .self_signed(&untrusted_key)
            .unwrap();
        let tls = |registry: &mut serde_json::Value, _: &mut serde_json::Value| {
            registry["spec"]["plainHTTP"] = json!(false);
        };
        for (certificate, key, says) in
            [(certificate, key, "not valid for name"), (untrusted, untrusted_key, "certificate")]
        {
            let config = rustls::ServerConfig::builder().with_no_client_auth().with_single_cert(
                vec![certificate.der().clone()],
                rustls::pki_types::PrivateKeyDer::Pkcs8(key.serialize_der().into()),
            );
            let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config.unwrap()));
            let counted = handshakes.clone();
            let host = registries
                .raw(move |stream| {
                    let acceptor = acceptor.clone();
                    counted.fetch_add(1, Ordering::SeqCst);
                    async move { drop(acceptor.accept(stream).await) }
                })
                .await;
            registries.expect_with(&host, "RegistryUnreachable", &["cannot be reached", says], tls);
        }
        registries.expect(
            "nowhere.invalid",
            "RegistryUnreachable",
            &["nowhere.invalid", "cannot be reached"],
        );
        let (listener, host) = registries.listen().await;
        drop(listener);
        registries.expect(&host, "RegistryUnreachable", &["cannot be reached"]);
        let reset = registries
            .raw(|mut stream| async move {
                let mut bytes = [0_u8; 64];
                let _ = stream.read(&mut bytes).await;
            })
            .await;
        registries.expect(&reset, "RegistryUnreachable", &["the connection broke"]);
        let hang = registries
            .raw(|mut stream| async move {
                let mut bytes = [0_u8; 4096];
                while stream.read(&mut bytes).await.is_ok_and(|read| read > 0) {}
            })
            .await;
        registries.expect(&hang, "RegistryUnreachable", &["no answer within 10 s"]);
        // A server that sends one byte at a time and never completes the answer.
        let drip = registries
            .raw(|mut stream| async move {
                let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nx: ").await;
                while stream.write_all(b"x").await.is_ok() {
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            })
            .await;
        registries.expect(&drip, "RegistryUnreachable", &["no answer within 10 s"]);
        let huge = registries
            .fake(|method, _, _| match *method {
                Method::GET => answer(200, &[], vec![b'x'; 5 * 1024 * 1024]),
                _ => answer(405, &[], Vec::new()),
            })
            .await;
        registries.expect(&huge.0, "RegistryUnreachable", &["exceeds 4194304 bytes"]);
        let (ring, asked) =
            registries.fake(|_, _, path| answer(302, &[("location", path.to_owned())], Vec::new())).await;
        registries.expect(&ring, "RegistryUnreachable", &["more than 5 redirects"]);
        registries.compare().await;
        // By now the slow checks have timed out, and no check has been repeated.
        assert_eq!(asked.lock().unwrap().len(), 6);
        assert_eq!(handshakes.load(Ordering::SeqCst), 2);
        registries.running.shut_down().await;
    });
}
