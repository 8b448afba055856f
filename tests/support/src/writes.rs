//! Records each write of the controller on this thread. Two builds behave alike for a seed if they have the same record.

use std::cell::RefCell;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt as _;
use http::{Method, Request};
use kube::client::Body;
use kube_embedded::Server;
use oci_registry::{RegistryClient, Transport, TransportError};
use solar_controller::adapters::kubernetes::{Api, bounded};
use solar_core::naming::hash::sha256_hex;
use tokio::time::Instant;
use tower::ServiceExt as _;

thread_local! {
    static RECORD: RefCell<Option<Record>> = const { RefCell::new(None) };
}

#[derive(Default)]
struct Record {
    first: Option<Instant>,
    lines: Vec<String>,
}

/// Runs `story`, and also returns a line for each write: its virtual time, its verb, its address and the hash of its body.
/// For a push, that hash is its digest.
pub fn of<T>(story: impl FnOnce() -> T) -> (T, Vec<String>) {
    RECORD.set(Some(Record::default()));
    (story(), RECORD.take().unwrap().lines)
}

fn note(request: &Request<Bytes>) {
    RECORD.with_borrow_mut(|record| {
        let Some(Record { first, lines }) = record else { return };
        let time = first.get_or_insert_with(Instant::now).elapsed().as_micros();
        lines.push(format!("{time} {} {} {}", request.method(), request.uri(), sha256_hex(request.body())));
    });
}

fn is_write(method: &Method) -> bool {
    method != Method::GET && method != Method::HEAD
}

/// Returns the controller's access to `server`.
pub fn api(server: &Server, actor: &str) -> Api {
    Api::new(bounded(server.service_for(actor).map_request(record), "default"))
}

/// Records a request to the API server, if it is a write.
pub fn record(request: Request<Body>) -> Request<Body> {
    if !is_write(request.method()) {
        return request;
    }
    // Waiting for the body would change the order of tasks.
    let request = request.map(|body| body.collect_bytes().now_or_never().unwrap().unwrap());
    note(&request);
    request.map(Body::from)
}

/// Returns `client` with its writes recorded.
pub fn registry(client: RegistryClient) -> RegistryClient {
    client.wrap_transport(|inner| Arc::new(Recorded(inner)))
}

struct Recorded(Arc<dyn Transport>);

#[async_trait::async_trait]
impl Transport for Recorded {
    async fn send(
        &self,
        request: Request<Bytes>,
        limit: usize,
    ) -> Result<http::Response<Bytes>, TransportError> {
        if is_write(request.method()) {
            note(&request);
        }
        self.0.send(request, limit).await
    }
}
