//! An admission webhook over TLS that rejects, is unreachable, does not answer, or allows.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{Request, Response, StatusCode, header};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use kube_embedded::{Fault, FaultRule, Verb};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::{Value, json};
use test_bed::Authority;
use test_support::test_cluster::{TestCluster, merge_patch, name};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Behaviour {
    Refuses,
    /// Accepts no connections, and answers 503 on open ones.
    Away,
    /// Accepts requests but never answers.
    Silent,
    Allows,
}

/// The webhook server. Its task ends with the runtime of the test.
pub struct Webhook {
    behaviour: watch::Sender<Behaviour>,
    /// Its address.
    url: String,
    /// The CA bundle for the webhook configuration.
    ca: String,
}

/// The message of a rejection.
pub const REFUSAL: &str = "the auditors are on holiday";
const CONFIGURATIONS: &str = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";

/// Serves admission reviews over TLS.
async fn serve(listener: TcpListener, acceptor: TlsAcceptor, behaviour: watch::Receiver<Behaviour>) {
    let mut connections = JoinSet::new();
    loop {
        let Ok((stream, _)) = listener.accept().await else { continue };
        if *behaviour.borrow() == Behaviour::Away {
            continue;
        }
        let (acceptor, behaviour) = (acceptor.clone(), behaviour.clone());
        connections.spawn(async move {
            let Ok(stream) = acceptor.accept(stream).await else { return };
            let answer = service_fn(|request| review(behaviour.clone(), request));
            // The API server may close connections at any time.
            let _ = http1::Builder::new().serve_connection(TokioIo::new(stream), answer).await;
        });
    }
}

async fn review(
    behaviour: watch::Receiver<Behaviour>,
    request: Request<Incoming>,
) -> Result<Response<String>, http::Error> {
    let behaviour = *behaviour.borrow();
    match behaviour {
        Behaviour::Away => {
            return Response::builder().status(StatusCode::SERVICE_UNAVAILABLE).body(String::new());
        }
        Behaviour::Silent => std::future::pending::<()>().await,
        Behaviour::Refuses | Behaviour::Allows => {}
    }
    let review = request.into_body().collect().await.unwrap().to_bytes();
    let review: Value = serde_json::from_slice(&review).unwrap();
    let status = json!({ "code": 403, "message": REFUSAL });
    let answer = json!({
        "apiVersion": "admission.k8s.io/v1",
        "kind": "AdmissionReview",
        "response": { "uid": review["request"]["uid"], "allowed": behaviour == Behaviour::Allows, "status": status },
    });
    Response::builder().header(header::CONTENT_TYPE, "application/json").body(answer.to_string())
}

impl Webhook {
    /// Starts a webhook that rejects everything.
    #[allow(clippy::disallowed_methods, reason = "its task belongs to the test's runtime and ends with it")]
    pub fn start(cluster: &TestCluster) -> Self {
        let authority = Authority::new(cluster.folder.path());
        let identity = authority.server();
        let chain = CertificateDer::pem_file_iter(&identity.certificate).unwrap();
        let chain = chain.collect::<Result<Vec<_>, _>>().unwrap();
        let key = PrivateKeyDer::from_pem_file(&identity.key).unwrap();
        let config =
            rustls::ServerConfig::builder().with_no_client_auth().with_single_cert(chain, key).unwrap();
        let listener = cluster.runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let url = format!("https://{}/", listener.local_addr().unwrap());
        let (behaviour, told) = watch::channel(Behaviour::Refuses);
        cluster.runtime.spawn(serve(listener, TlsAcceptor::from(Arc::new(config)), told));
        let ca = STANDARD.encode(std::fs::read(&authority.certificate).unwrap());
        Self { behaviour, url, ca }
    }

    /// Registers the webhook for `operations` on `resources` in the namespace `fleet`, with a timeout in
    /// `seconds`. The API server applies this after a moment.
    pub fn install(&self, cluster: &TestCluster, operations: &[&str], resources: &[&str], seconds: u8) {
        let fleet = cluster.namespace("fleet");
        let configuration = json!({
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "ValidatingWebhookConfiguration",
            "metadata": { "name": fleet },
            "webhooks": [{
                "name": "auditors.example.com",
                "admissionReviewVersions": ["v1"],
                "sideEffects": "None",
                "failurePolicy": "Fail",
                "timeoutSeconds": seconds,
                "clientConfig": { "url": self.url, "caBundle": self.ca },
                "namespaceSelector": { "matchLabels": { "kubernetes.io/metadata.name": fleet } },
                "rules": [{
                    "apiGroups": ["solar.opendefense.cloud"], "apiVersions": ["*"],
                    "operations": operations, "resources": resources,
                }],
            }],
        });
        cluster.ensure(CONFIGURATIONS, &configuration);
    }

    /// Removes the webhook configuration.
    pub fn uninstall(cluster: &TestCluster) {
        cluster.delete(&format!("{CONFIGURATIONS}/{}", cluster.namespace("fleet")), "Background");
    }

    /// Makes the webhook unreachable.
    pub fn go_away(&self) {
        self.behaviour.send_replace(Behaviour::Away);
    }

    /// Stops answering requests.
    pub fn stop_answering(&self) {
        self.behaviour.send_replace(Behaviour::Silent);
    }

    /// Allows everything from now on.
    pub fn allow(&self) {
        self.behaviour.send_replace(Behaviour::Allows);
    }
}

/// Lets updates of these objects in `fleet` and of their status hang from now on. There must be at least one object.
pub fn hang_updates_of(cluster: &TestCluster, plural: &str) {
    if let Some(server) = cluster.embedded_server() {
        server.add_fault(FaultRule::new(Fault::Hang).verb(Verb::Patch).resource(plural));
        return;
    }
    let webhook = Webhook::start(cluster);
    webhook.install(cluster, &["UPDATE"], &[plural, &format!("{plural}/status")], 30);
    let path = cluster.fleet(&format!("{plural}/{}?dryRun=All", name(&cluster.list(plural)[0])));
    let patch = json!({ "metadata": { "annotations": { "asks": "the webhook is in force" } } });
    cluster.until("the webhook is called", None, || {
        let answer = cluster.send(merge_patch(&path), &patch);
        answer.is_err_and(|(_, message)| message.contains(REFUSAL))
    });
    webhook.stop_answering();
}
