//! An embedded registry and a client for it.

use std::collections::BTreeMap;
use std::time::Duration;

use oci_embedded::{Access, Behaviour, RegistryStore, serve};
use oci_registry::{Artifact, Credentials, Endpoint, HttpOptions, RegistryClient, Timeouts};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

pub const REPOSITORY: &str = "team-a/shop/release-web";
pub const BOTH: [Front; 2] = [Front::Http, Front::Memory];

thread_local! {
    /// Shared by all rigs of a test, because creating a client reads the certificates of the system.
    static PATIENT: RegistryClient = http_client(patient());
}

/// How the client reaches the registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Front {
    Http,
    Memory,
}

/// A registry, a client, and its endpoint.
pub struct Rig {
    pub store: RegistryStore,
    pub registry: RegistryClient,
    pub endpoint: Endpoint,
    /// Runs until it is dropped.
    _server: JoinSet<()>,
}

impl Rig {
    pub async fn new(front: Front, behaviour: Behaviour) -> Self {
        Self::with_access(front, behaviour, Access::Open).await
    }

    pub async fn with_access(front: Front, behaviour: Behaviour, access: Access) -> Self {
        let store = RegistryStore::new(behaviour, access);
        let mut server = JoinSet::new();
        let (registry, host): (RegistryClient, String) = match front {
            Front::Memory => (store.client("test"), "registry.example".into()),
            Front::Http => (PATIENT.with(Clone::clone), listen(&store, &mut server).await),
        };
        Self { store, registry, endpoint: Endpoint::anonymous(host, true), _server: server }
    }

    pub fn with_password(mut self, password: &str) -> Self {
        self.endpoint.credentials = basic(password);
        self
    }

    /// Pushes the same chart to each tag.
    pub async fn push(&self, content: &str, tags: &[&str]) -> Artifact {
        let artifact = chart(content);
        for tag in tags {
            let pushed = self.registry.push(&self.endpoint, REPOSITORY, tag, &artifact).await;
            assert_eq!(pushed.as_ref(), Ok(artifact.digest()));
        }
        artifact
    }
}

/// Starts an HTTP server and returns `host:port`.
pub async fn listen(store: &RegistryStore, server: &mut JoinSet<()>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let host = listener.local_addr().expect("its address").to_string();
    let store = store.clone();
    server.spawn(async move {
        serve(store, listener, std::future::pending()).await.expect("serving");
    });
    host
}

/// Returns a client for real connections.
pub fn http_client(timeouts: Timeouts) -> RegistryClient {
    rustls::crypto::ring::default_provider().install_default().ok();
    RegistryClient::over_http(&HttpOptions { ca_file: None, timeouts }).expect("a client")
}

/// Returns timeouts that are long enough for a busy machine.
pub fn patient() -> Timeouts {
    Timeouts { read: Duration::from_mins(1), write: Duration::from_mins(1) }
}

pub fn basic(password: &str) -> Credentials {
    Credentials::Basic { username: "robot".into(), password: password.into() }
}

pub fn chart(content: &str) -> Artifact {
    let annotations =
        BTreeMap::from([("org.opencontainers.image.title".to_owned(), "release-web".to_owned())]);
    Artifact::chart(
        br#"{"name":"release-web","version":"v0.0.1"}"#.to_vec(),
        content.as_bytes().to_vec(),
        &annotations,
    )
}
