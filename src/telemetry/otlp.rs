//! Sends spans to a collector, in batches and from a thread of its own.

use std::env;
use std::error::Error;
use std::fmt::Display;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http::{Request, Response, header};
use opentelemetry::KeyValue;
use opentelemetry::trace::TracerProvider as _;
use opentelemetry_http::{HttpClient, HttpError};
use opentelemetry_otlp::{SpanExporter, WithHttpConfig as _};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::resource::{EnvResourceDetector, TelemetryResourceDetector};
use opentelemetry_sdk::trace::SdkTracerProvider;
use reqwest::redirect;
use solar_fleet::root_cause;
use tokio::runtime::{Builder, Runtime};
use tokio::time::Instant;
use tracing::{Level, Metadata};
use tracing_subscriber::Layer as _;
use tracing_subscriber::filter::filter_fn;

use super::traces::BoxedLayer;
use crate::adapters::traces::TRACES_ONLY;

/// The service in traces, unless `OTEL_SERVICE_NAME` or `OTEL_RESOURCE_ATTRIBUTES` has another name.
const SERVICE: &str = "solar-controller";
/// Time limit of a request to the collector.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for the last spans.
const LAST_WAIT: Duration = Duration::from_secs(2);
/// Problems with the collector are logged once in this time.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);

static PROVIDER: OnceLock<SdkTracerProvider> = OnceLock::new();

/// Starts the exporter. Returns the layer that feeds it.
pub fn layer() -> Result<BoxedLayer, &'static str> {
    let collector = Collector::new().map_err(|_| "the HTTP client for the collector cannot be created")?;
    let exporter = SpanExporter::builder().with_http().with_http_client(collector).build();
    // The error contains the address, and that may contain a password.
    let exporter = exporter.map_err(|_| "the endpoint is not a URL")?;
    let provider =
        SdkTracerProvider::builder().with_batch_exporter(exporter).with_resource(resource()).build();
    let layer = tracing_opentelemetry::layer()
        .with_tracer(provider.tracer(SERVICE))
        .with_context_activation(false)
        .with_location(false)
        .with_threads(false)
        .with_target(false);
    // A second call in one process, as in tests, has no effect.
    let _ = PROVIDER.set(provider);
    Ok(layer.with_filter(filter_fn(is_exported)).boxed())
}

/// Exports the spans that are left.
pub fn end() {
    if let Some(provider) = PROVIDER.get() {
        // The collector has already logged the cause of a failure.
        let _ = provider.shutdown_with_timeout(LAST_WAIT);
    }
}

/// Returns whether this is a span of this program. Log lines and the spans of HTTP clients are not exported.
fn is_exported(metadata: &Metadata<'_>) -> bool {
    let is_ours = metadata.target() == TRACES_ONLY || metadata.target().starts_with("solar_controller");
    metadata.is_span() && is_ours && *metadata.level() <= Level::INFO
}

fn resource() -> Resource {
    let resource = Resource::builder_empty()
        .with_service_name(SERVICE)
        .with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION")))
        .with_detectors(&[Box::new(TelemetryResourceDetector), Box::new(EnvResourceDetector::new())]);
    match env::var("OTEL_SERVICE_NAME") {
        Ok(name) if !name.is_empty() => resource.with_service_name(name).build(),
        _ => resource.build(),
    }
}

/// The HTTP client of the exporter.
#[derive(Debug)]
struct Collector {
    client: reqwest::Client,
    // The exporter's thread has no runtime, and sends the last spans after the runtime of the process has ended.
    runtime: Runtime,
    warned: Mutex<Option<Instant>>,
}

impl Collector {
    fn new() -> Result<Self, Box<dyn Error>> {
        let client = reqwest::Client::builder()
            .timeout(REQUEST_TIMEOUT)
            .proxy(net_settings::proxy::ProxyRules::from_env().for_reqwest())
            // Another server must not get the headers, which may contain a token.
            .redirect(redirect::Policy::none())
            // Between two batches nothing would notice that a connection was closed.
            .pool_max_idle_per_host(0)
            .build()?;
        let runtime = Builder::new_current_thread().enable_all().build()?;
        Ok(Self { client, runtime, warned: Mutex::default() })
    }

    /// Logs why spans are lost, but not for each batch.
    fn warn(&self, cause: &dyn Display) {
        let mut warned = self.warned.lock().unwrap_or_else(PoisonError::into_inner);
        if warned.is_none_or(|warned| warned.elapsed() >= WARNING_INTERVAL) {
            *warned = Some(Instant::now());
            tracing::warn!(%cause, "traces cannot be exported: check the collector and OTEL_EXPORTER_OTLP_ENDPOINT");
        }
    }
}

#[async_trait]
impl HttpClient for Collector {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        // `execute` itself needs the runtime, not only its future.
        let send = |request| self.runtime.block_on(async { self.client.execute(request).await });
        // The URL may contain a password.
        let sent = reqwest::Request::try_from(request).and_then(send).map_err(reqwest::Error::without_url);
        let answer = sent.inspect_err(|error| self.warn(&root_cause(error)))?;
        let status = answer.status();
        if !status.is_success() {
            self.warn(&status);
        }
        // The exporter needs nothing else.
        let mut response = Response::new(Bytes::new());
        *response.status_mut() = status;
        let retry_after = answer.headers().get(header::RETRY_AFTER).cloned();
        response.headers_mut().extend(retry_after.map(|value| (header::RETRY_AFTER, value)));
        Ok(response)
    }
}
