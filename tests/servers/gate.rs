//! A gate that holds the registry's responses until the test opens it.

use std::sync::Arc;

use bytes::Bytes;
use http::{Method, Response};
use http_body_util::{BodyExt as _, Full};
use http_server::{Limits, Request};
use oci_embedded::StoreTransport;
use oci_registry::Transport as _;
use test_support::program::Log;
use test_support::test_cluster::TestCluster;
use tokio::net::TcpListener;
use tokio::sync::watch;

/// The gate. The registry handles and logs each request at once; only the response waits.
#[derive(Clone)]
pub struct Gate {
    registry: StoreTransport,
    /// The method of the manifest requests whose responses are held. Each held response has one receiver.
    closed_for: Arc<watch::Sender<Option<Method>>>,
}

impl Gate {
    /// Starts an open gate, and makes it the cluster's registry host. Call it before the examples are installed.
    pub fn install(cluster: &mut TestCluster) -> Self {
        let listener = cluster.runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        cluster.registry = listener.local_addr().unwrap().to_string();
        let gate = Self {
            registry: cluster.store.transport("http"),
            closed_for: Arc::new(watch::Sender::new(None)),
        };
        let served = gate.clone();
        let connect = move || {
            let gate = served.clone();
            move |request: Request| gate.clone().handle(request)
        };
        cluster.runtime.spawn(http_server::serve(
            listener,
            Limits::default(),
            connect,
            std::future::pending(),
        ));
        gate
    }

    /// Holds the responses to manifest pushes.
    pub fn hold_pushes(&self) {
        self.closed_for.send_replace(Some(Method::PUT));
    }

    /// Holds the responses to availability checks.
    pub fn hold_checks(&self) {
        self.closed_for.send_replace(Some(Method::HEAD));
    }

    /// Returns the number of held responses that a client still waits for.
    pub fn held(&self) -> usize {
        self.closed_for.receiver_count()
    }

    /// Waits until at least `count` responses are held.
    pub fn until_held(&self, cluster: &TestCluster, log: &Log, count: usize) {
        cluster.until("requests wait at the gate", Some(log), || self.held() >= count);
    }

    /// Lets all responses pass, and waits until none is held.
    pub fn open(&self, cluster: &TestCluster) {
        self.closed_for.send_replace(None);
        cluster.until("all responses have passed the gate", None, || self.held() == 0);
    }

    /// Handles a request. An error closes the connection.
    async fn handle(self, request: Request) -> Result<Response<Full<Bytes>>, String> {
        let (head, body) = request.into_parts();
        let (method, is_manifest) = (head.method.clone(), head.uri.path().contains("/manifests/"));
        let body = body.collect().await.map_err(|error| error.to_string())?.to_bytes();
        let request = http::Request::from_parts(head, body);
        let response = self.registry.send(request, usize::MAX).await.map_err(|error| format!("{error:?}"))?;
        let is_held = is_manifest && *self.closed_for.borrow() == Some(method);
        if is_held {
            let mut closed_for = self.closed_for.subscribe();
            // This cannot fail, because `self` has the sender.
            closed_for.wait_for(Option::is_none).await.ok();
        }
        Ok(response.map(Full::new))
    }
}
