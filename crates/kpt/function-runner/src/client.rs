//! Sends functions to a function runner.

use std::fmt;
use std::future::poll_fn;
use std::path::{Path, PathBuf};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

use http::uri::PathAndQuery;
use hyper_rustls::{ConfigBuilderExt as _, HttpsConnector};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use krm::{FunctionError, FunctionOutput, FunctionRequest, FunctionRunner};
use net_settings::pem::{self, InvalidPem};
use prost::Message;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, RootCertStore};
use tokio::runtime::Handle;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::{Code, Request, Status};
use tonic_prost::ProstCodec;

use crate::address::Address;
use crate::messages::{EvaluateRequest, EvaluateResponse, HealthRequest, HealthResponse, SERVING};
use crate::status::error_of;

/// The largest message that Porch's function runner takes and sends, in bytes.
pub const MESSAGE_LIMIT: usize = 6 * 1024 * 1024;
/// How long a function may take unless something else is asked for. The runner may have to start a pod first.
pub const DEFAULT_DEADLINE: Duration = Duration::from_secs(60);

/// How long a connection may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the health service may take.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a connection may be silent before TCP probes it, and the time between probes.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// The number of unanswered probes after which a connection is closed.
const PROBES: u32 = 2;

const EVALUATE: &str = "/evaluator.FunctionEvaluator/EvaluateFunction";
const CHECK_HEALTH: &str = "/grpc.health.v1.Health/Check";

/// How to reach a function runner.
#[derive(Clone, Debug)]
pub struct Options {
    /// Where it listens.
    pub address: Address,
    /// How long a function may take.
    pub deadline: Duration,
    /// A PEM bundle with the certificate authorities that are trusted instead of the system's. Only with TLS.
    pub ca_file: Option<PathBuf>,
}

/// Why no client can be made.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct OptionsError(String);

impl From<rustls::Error> for OptionsError {
    fn from(error: rustls::Error) -> Self {
        Self(format!("cannot use TLS: {error}"))
    }
}

/// A client for a function runner. It connects when the first function runs, and again after a failure.
pub struct FunctionRunnerClient {
    client: Client<HttpsConnector<HttpConnector>, Body>,
    options: Options,
    runtime: Handle,
    /// Whether the runner answered last time, so that its health need not be asked for.
    is_healthy: AtomicBool,
}

impl fmt::Debug for FunctionRunnerClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FunctionRunnerClient").field("options", &self.options).finish_non_exhaustive()
    }
}

impl FunctionRunnerClient {
    /// Returns a client whose connections live on `runtime`.
    pub fn new(options: Options, runtime: Handle) -> Result<Self, OptionsError> {
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let tls = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
        let tls = match (&options.ca_file, options.address.uses_tls()) {
            (Some(_), false) => {
                return Err(OptionsError("a CA file needs an address that begins with https://".into()));
            }
            (Some(path), true) => tls.with_root_certificates(read_ca(path)?),
            (None, true) => tls.with_native_roots().map_err(|error| {
                OptionsError(format!("cannot read the certificate authorities of this machine: {error}"))
            })?,
            // Never used.
            (None, false) => tls.with_root_certificates(RootCertStore::empty()),
        };
        let mut tls = tls.with_no_client_auth();
        tls.alpn_protocols = vec![b"h2".to_vec()];
        let mut connector = HttpConnector::new();
        connector.enforce_http(false);
        connector.set_nodelay(true);
        connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
        connector.set_keepalive(Some(PROBE_INTERVAL));
        connector.set_keepalive_interval(Some(PROBE_INTERVAL));
        connector.set_keepalive_retries(Some(PROBES));
        // TCP sends no probes while data is unacknowledged.
        #[cfg(target_os = "linux")]
        connector.set_tcp_user_timeout(Some(PROBE_INTERVAL * (PROBES + 1)));
        // HTTP/2 keep-alive and the adaptive window stay off, because both send pings. By default, grpc-go closes a
        // connection after three pings that are less than five minutes apart.
        let client = Client::builder(TokioExecutor::new())
            .timer(TokioTimer::new())
            .pool_timer(TokioTimer::new())
            .http2_only(true)
            .build(HttpsConnector::from((connector, tls)));
        Ok(Self { client, options, runtime, is_healthy: AtomicBool::new(false) })
    }

    /// Asks the runner whether it takes requests, for 5 seconds at most. Says why not.
    ///
    /// A runner without the health service counts as healthy.
    pub async fn check_health(&self) -> Result<(), String> {
        let request = HealthRequest { service: String::new() };
        let answer: Result<HealthResponse, Status> = self.call(CHECK_HEALTH, request, HEALTH_TIMEOUT).await;
        let problem = match answer {
            Ok(response) if response.status == SERVING => return Ok(()),
            Ok(_) => "it reports that it is not ready".to_owned(),
            Err(status) if status.code() == Code::Unimplemented => return Ok(()),
            Err(status) => match error_of(&status) {
                FunctionError::Unavailable(cause) => cause,
                FunctionError::Failed { output, .. } => output.log,
                FunctionError::Unknown => "it does not report its health".to_owned(),
            },
        };
        Err(problem)
    }

    /// Runs a function.
    pub async fn evaluate(&self, request: FunctionRequest<'_>) -> Result<FunctionOutput, FunctionError> {
        let outcome = self.try_evaluate(request).await;
        self.is_healthy.store(!matches!(outcome, Err(FunctionError::Unavailable(_))), Ordering::Relaxed);
        outcome.map_err(|error| match error {
            FunctionError::Unavailable(cause) => {
                FunctionError::Unavailable(format!("function runner {}: {cause}", self.options.address))
            }
            error => error,
        })
    }

    async fn try_evaluate(&self, request: FunctionRequest<'_>) -> Result<FunctionOutput, FunctionError> {
        let message = EvaluateRequest {
            resource_list: request.resource_list.into(),
            image: request.image.into(),
            tag: request.tag.into(),
        };
        if message.encoded_len() > MESSAGE_LIMIT {
            return Err(FunctionError::failed(too_large(message.encoded_len())));
        }
        // A wrong address or a runner that hangs is found out before the resources are sent.
        if !self.is_healthy.load(Ordering::Relaxed) {
            self.check_health().await.map_err(FunctionError::Unavailable)?;
        }
        let response: EvaluateResponse =
            self.call(EVALUATE, message, self.options.deadline).await.map_err(|status| {
                if status.code() == Code::OutOfRange && status.message().contains("too large") {
                    FunctionError::failed(format!(
                        "the function returned more than {} MiB",
                        MESSAGE_LIMIT >> 20
                    ))
                } else {
                    error_of(&status)
                }
            })?;
        let resource_list = String::from_utf8(response.resource_list)
            .map_err(|_| FunctionError::failed("the function returned invalid UTF-8".into()))?;
        Ok(FunctionOutput { resource_list, log: String::from_utf8_lossy(&response.log).into_owned() })
    }

    /// Sends one request, and waits for the answer until `limit`.
    async fn call<Q, A>(&self, method: &'static str, message: Q, limit: Duration) -> Result<A, Status>
    where
        Q: Message + Send + Sync + 'static,
        A: Message + Default + Send + Sync + 'static,
    {
        let mut grpc = Grpc::with_origin(self.client.clone(), self.options.address.0.clone())
            .max_decoding_message_size(MESSAGE_LIMIT);
        let mut request = Request::new(message);
        // The runner ends the function too.
        request.set_timeout(limit);
        let answer = async {
            grpc.ready().await.map_err(|error| Status::from_error(error.into()))?;
            grpc.unary(request, PathAndQuery::from_static(method), ProstCodec::<Q, A>::default()).await
        };
        match timeout(limit, answer).await {
            Ok(answer) => answer.map(tonic::Response::into_inner),
            Err(_) => Err(Status::deadline_exceeded(format!("no answer within {} s", limit.as_secs_f32()))),
        }
    }
}

impl FunctionRunner for FunctionRunnerClient {
    /// Blocks the calling thread, so it must not be called from async code.
    fn run(&self, request: FunctionRequest<'_>) -> Result<FunctionOutput, FunctionError> {
        self.runtime.block_on(self.evaluate(request))
    }

    /// Blocks the thread like [`run`](Self::run). Cancelling resets the stream, so the runner stops the function too.
    fn run_until(
        &self,
        request: FunctionRequest<'_>,
        mut cancelled: Pin<Box<dyn Future<Output = ()> + Send>>,
    ) -> Result<FunctionOutput, FunctionError> {
        let mut evaluation = pin!(self.evaluate(request));
        self.runtime.block_on(poll_fn(|context| match cancelled.as_mut().poll(context) {
            Poll::Ready(()) => {
                Poll::Ready(Err(FunctionError::Unavailable("the render was cancelled".into())))
            }
            Poll::Pending => evaluation.as_mut().poll(context),
        }))
    }
}

fn too_large(bytes: usize) -> String {
    // Rounded up, so that it is never the limit itself.
    let tenths = (bytes * 10).div_ceil(1 << 20);
    format!(
        "the input of the function has {}.{} MiB, but a function runner takes at most {} MiB",
        tenths / 10,
        tenths % 10,
        MESSAGE_LIMIT >> 20
    )
}

fn read_ca(path: &Path) -> Result<RootCertStore, OptionsError> {
    let name = path.display();
    let refuse = |why: &dyn std::fmt::Display| OptionsError(format!("cannot read the CA file {name}: {why}"));
    let bytes = std::fs::read(path).map_err(|error| refuse(&error))?;
    let plain = pem::certificates(&bytes).map_err(|why| match why {
        InvalidPem::Missing => OptionsError(format!("the CA file {name} has no certificate in PEM format")),
        why => refuse(&why),
    })?;
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(plain.as_bytes()) {
        roots.add(certificate.map_err(|error| refuse(&error))?)?;
    }
    Ok(roots)
}
