//! The HTTP ports for health, metrics, debugging and webhooks.

use std::fmt::Debug;
use std::sync::Arc;

use futures::future::select_all;
use metrics_exporter_prometheus::PrometheusHandle;
use tokio::net::TcpListener;

use super::address::{ListenAddress, listen};
use super::authorization::AccessReviewer;
use super::health::{keep_small, serve_health, serve_metrics};
use super::pages::Protection;
use super::tls::{Certificate, CertificateFiles};
use crate::actors::root::Running;
use crate::runtime::Failure;
use crate::telemetry::metrics;
use object_actors::{Spawner, TaskHandle};

/// Where a server listens.
pub struct Port {
    /// The flag that sets the address, for messages.
    pub flag: &'static str,
    /// The address.
    pub address: ListenAddress,
    /// Where the server listens if that address is taken.
    pub substitute: Option<ListenAddress>,
}

/// The ports to open.
pub struct Settings {
    /// The port for health checks.
    pub health: Port,
    /// The port for metrics.
    pub metrics: Port,
    /// The port for the debug pages.
    pub debug: Port,
    /// The port for the webhooks of registries.
    pub webhook: Port,
    /// The certificate of the metrics, if they are protected.
    pub certificate: Option<CertificateFiles>,
}

/// Ports that are open, but not served yet.
pub struct Endpoints {
    health: Option<TcpListener>,
    metrics: Option<TcpListener>,
    /// The certificate of the metrics. With it, clients need a token, too.
    certificate: Option<Arc<Certificate>>,
    debug: Option<TcpListener>,
    webhook: Option<TcpListener>,
    /// Whether other machines can reach the debug pages.
    is_debug_remote: bool,
    /// The recorded metrics. The debug pages use them, too.
    recorded: Option<PrometheusHandle>,
    /// The flags as text, for bug reports.
    flags: Arc<str>,
}

impl Endpoints {
    /// Opens the ports. Starts recording metrics if they are enabled. `flags` are all flags of the process, for bug reports.
    ///
    /// # Errors
    /// Names the port or file that cannot be used, and the flag that sets it.
    pub async fn open(settings: Settings, flags: &(impl Debug + Sync)) -> Result<Self, Failure> {
        let certificate = settings.certificate.map(Certificate::load).transpose();
        let certificate =
            certificate.map_err(|error| format!("--metrics-cert-file, --metrics-key-file: {error}"))?;
        let is_debug_remote = !settings.debug.address.is_loopback();
        let health = open(settings.health).await?;
        let metrics = open(settings.metrics).await?;
        let webhook = open(settings.webhook).await?;
        let debug = open(settings.debug).await?;
        let is_recorded = metrics.is_some() || debug.is_some();
        let recorded = if is_recorded { Some(metrics::record()?) } else { None };
        let flags = format!("{flags:#?}").into();
        Ok(Self {
            health,
            metrics,
            certificate: certificate.map(Arc::new),
            debug,
            webhook,
            is_debug_remote,
            recorded,
            flags,
        })
    }

    /// Returns the addresses of health, metrics, webhooks and the debug pages, for messages. If port 0 was requested, they show
    /// the actual port.
    pub fn addresses(&self) -> [String; 4] {
        [self.health.as_ref(), self.metrics.as_ref(), self.webhook.as_ref(), self.debug.as_ref()].map(
            |listener| {
                let address = listener.and_then(|listener| listener.local_addr().ok());
                address.map_or_else(|| "off".to_owned(), |address| address.to_string())
            },
        )
    }

    /// Serves the ports until the returned value is dropped. `serve_debug` answers on the port for the debug pages, and also gets the
    /// recorded metrics and the flags.
    pub fn serve<F: Future<Output = ()> + Send + 'static>(
        self,
        spawner: &Spawner,
        running: &Running,
        serve_debug: impl FnOnce(TcpListener, Protection, Running, Option<PrometheusHandle>, Arc<str>) -> F,
    ) -> Serving {
        let mut tasks = Vec::new();
        if let Some(listener) = self.health {
            tasks.push(spawner.spawn("health", serve_health(listener, running.clone())));
        }
        if let Some(listener) = self.webhook {
            tasks.push(spawner.spawn("webhooks", super::webhook::serve(listener, running.app.clone())));
        }
        if let Some(metrics) = self.recorded.clone() {
            tasks.push(spawner.spawn("metrics upkeep", keep_small(metrics)));
        }
        let access = Arc::new(AccessReviewer::new(running.app.api.client()));
        let protection = Protection {
            access: self.certificate.is_some().then_some(access),
            certificate: self.certificate,
        };
        if let Some((listener, metrics)) = self.metrics.zip(self.recorded.clone()) {
            let served = serve_metrics(listener, protection.clone(), metrics, running.clone());
            tasks.push(spawner.spawn("metrics", served));
        }
        if let Some(listener) = self.debug {
            let protection = if self.is_debug_remote { protection } else { Protection::default() };
            let served = serve_debug(listener, protection, running.clone(), self.recorded, self.flags);
            tasks.push(spawner.spawn("debug", served));
        }
        Serving { tasks }
    }
}

/// Listens on `address`, or else on `substitute`.
async fn open(Port { flag, address, substitute }: Port) -> Result<Option<TcpListener>, String> {
    if address.is_off() {
        return Ok(None);
    }
    match (listen(flag, &address).await, substitute) {
        (Err(problem), Some(substitute)) => {
            let listener = listen(flag, &substitute).await?;
            let port = listener.local_addr().ok().map(|address| address.port());
            tracing::warn!(problem, port, "a default port is taken, so a free port is used");
            Ok(Some(listener))
        }
        (listening, _) => listening.map(Some),
    }
}

/// Servers that are running.
#[derive(Debug)]
pub struct Serving {
    tasks: Vec<TaskHandle<()>>,
}

impl Serving {
    /// Completes when one of the servers has ended. Returns the reason.
    pub async fn failed(&mut self) -> String {
        if self.tasks.is_empty() {
            return std::future::pending().await;
        }
        let (ended, ..) = select_all(&mut self.tasks).await;
        match ended {
            Ok(()) => "health, metrics or debug pages are not served any longer".to_owned(),
            Err(died) => format!("health, metrics or debug pages: the server {died}"),
        }
    }
}
