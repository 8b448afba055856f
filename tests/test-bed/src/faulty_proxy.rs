//! A proxy in front of a registry that injects faults of networks and proxies.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinSet;

use crate::Registry;

/// The fault of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The connection ends, and the registry does not receive the request.
    CutBefore,
    /// The connection ends after the registry has handled the request.
    CutAfter,
    /// The registry receives the request after the client has given up.
    Late,
    /// The proxy responds with this status.
    Status(u16),
}

/// The faults to inject.
#[derive(Default)]
pub struct Plan {
    /// The number of requests so far.
    pub seen: usize,
    /// The number of one request, and its fault.
    pub fault: Option<(usize, Fault)>,
    /// Every n-th request has a fault. The faults are used in turn.
    pub repeated: Option<(usize, Vec<Fault>)>,
    /// The number of faults so far.
    pub injected: usize,
    /// The number of requests that the registry is handling.
    pub in_progress: usize,
    /// If set, reads of blobs are redirected to this host.
    pub blobs_at: Option<String>,
}

impl Plan {
    /// Counts a request and returns its fault.
    fn next(&mut self) -> Option<Fault> {
        self.seen += 1;
        let once = self.fault.filter(|(at, _)| *at == self.seen).map(|(_, fault)| fault);
        let repeated = self.repeated.as_ref().filter(|(every, _)| self.seen.is_multiple_of(*every));
        let fault = once.or_else(|| repeated.map(|(_, faults)| faults[self.injected % faults.len()]));
        self.injected += usize::from(fault.is_some());
        fault
    }
}

struct Shared {
    target: String,
    client: reqwest::Client,
    plan: Mutex<Plan>,
    late: Notify,
    late_done: Notify,
}

/// A proxy in front of a registry.
pub struct Proxy {
    /// The address of the proxy, `127.0.0.1:<port>`.
    pub host: String,
    shared: Arc<Shared>,
    _server: JoinSet<()>,
}

fn answer(status: u16, header: (&str, &str)) -> Response<Full<Bytes>> {
    let response = Response::builder().status(status).header(header.0, header.1);
    response.body(Full::default()).expect("a response")
}

/// Closes the connection without a response.
#[derive(Debug, thiserror::Error)]
#[error("cut")]
struct Cut;

impl Shared {
    fn plan(&self) -> MutexGuard<'_, Plan> {
        self.plan.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Forwards a request, and completes it even if the client disconnects.
    async fn forward(self: &Arc<Self>, request: Request<Bytes>) -> Response<Full<Bytes>> {
        let shared = Arc::clone(self);
        let (tell, told) = oneshot::channel();
        self.plan().in_progress += 1;
        detach(async move {
            let answer = shared.ask(request).await;
            shared.plan().in_progress -= 1;
            // The receiver is gone if the client has disconnected.
            tell.send(answer).ok();
        });
        told.await.expect("the response of the registry")
    }

    async fn ask(&self, request: Request<Bytes>) -> Response<Full<Bytes>> {
        let (parts, body) = request.into_parts();
        let url = format!("http://{}{}", self.target, parts.uri);
        let sent = self.client.request(parts.method, url).headers(parts.headers).body(body).send().await;
        let response = sent.expect("a response of the registry");
        let mut answer = Response::builder().status(response.status());
        *answer.headers_mut().expect("no error") = response.headers().clone();
        let body = response.bytes().await.expect("a complete body");
        answer.body(Full::new(body)).expect("a response")
    }

    async fn handle(self: Arc<Self>, request: Request<Incoming>) -> Result<Response<Full<Bytes>>, Cut> {
        let (parts, body) = request.into_parts();
        let body = body.collect().await.map_err(|_| Cut)?.to_bytes();
        let request = Request::from_parts(parts, body);
        let (fault, blobs_at) = {
            let mut plan = self.plan();
            (plan.next(), plan.blobs_at.clone())
        };
        let is_read = matches!(request.method().as_str(), "GET" | "HEAD");
        if let Some(host) = blobs_at.filter(|_| is_read && request.uri().path().contains("/blobs/sha256:")) {
            return Ok(answer(307, ("location", &format!("http://{host}{}", request.uri()))));
        }
        match fault {
            None => Ok(self.forward(request).await),
            Some(Fault::CutBefore) => Err(Cut),
            Some(Fault::CutAfter) => {
                self.forward(request).await;
                Err(Cut)
            }
            Some(Fault::Late) => {
                let shared = Arc::clone(&self);
                // This future is dropped when the client disconnects.
                detach(async move {
                    shared.late.notified().await;
                    shared.forward(request).await;
                    shared.late_done.notify_one();
                });
                std::future::pending().await
            }
            Some(Fault::Status(status)) => Ok(answer(status, ("retry-after", "1"))),
        }
    }
}

fn detach(future: impl Future<Output = ()> + Send + 'static) {
    tokio::spawn(future);
}

impl Proxy {
    /// Starts a proxy for `registry`. Dropping it stops it.
    pub async fn start(registry: &Registry) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let host = listener.local_addr().expect("its address").to_string();
        rustls::crypto::ring::default_provider().install_default().ok();
        let client = reqwest::Client::builder().redirect(reqwest::redirect::Policy::none()).no_proxy();
        let shared = Arc::new(Shared {
            target: registry.host(),
            client: client.build().expect("a client"),
            plan: Mutex::default(),
            late: Notify::new(),
            late_done: Notify::new(),
        });
        let mut server = JoinSet::new();
        server.spawn(Self::serve(listener, Arc::clone(&shared)));
        Self { host, shared, _server: server }
    }

    async fn serve(listener: TcpListener, shared: Arc<Shared>) {
        let mut connections = JoinSet::new();
        loop {
            let (stream, _) = listener.accept().await.expect("a connection");
            let shared = Arc::clone(&shared);
            let service = service_fn(move |request| Arc::clone(&shared).handle(request));
            let connection = hyper::server::conn::http1::Builder::new();
            // A cut connection ends with an error.
            connections.spawn(connection.serve_connection(TokioIo::new(stream), service));
        }
    }

    /// Replaces the plan.
    pub fn plan(&self, plan: Plan) {
        *self.shared.plan() = plan;
    }

    /// Returns the host of the registry.
    pub fn target(&self) -> &str {
        &self.shared.target
    }

    /// Returns the number of faults under the current plan.
    pub fn injected(&self) -> usize {
        self.shared.plan().injected
    }

    /// Returns the number of requests under the current plan.
    pub fn seen(&self) -> usize {
        self.shared.plan().seen
    }

    /// Injects no more faults, and waits until the registry has handled all requests, including late ones.
    pub async fn settle(&self) {
        let met = {
            let mut plan = self.shared.plan();
            let late = plan.fault.take().is_some_and(|(_, fault)| fault == Fault::Late);
            late && plan.injected > 0
        };
        if met {
            self.shared.late.notify_one();
            self.shared.late_done.notified().await;
        }
        while self.shared.plan().in_progress > 0 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}
