//! `solar-controller agent`: keeps the TargetReport of a cluster up to date.

pub mod access;
pub mod account;
pub(super) mod manifests;
pub mod options;
pub mod release;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use clap::Args;
use futures::FutureExt as _;
use http::request::Parts;
use http_server::StatusCode;
use tokio::net::TcpListener;

use crate::adapters::clock::Clock;
use crate::adapters::kubernetes::Cluster;
use crate::agent::login::{self, Credentials};
use crate::agent::{Agent, Connect, Program};
use crate::cli::args::connection::{self, ConnectArgs, TargetArgs};
use crate::http::address::{ListenAddress, listen};
use crate::http::pages::{self, Page, Protection};
use crate::runtime::signals::Signals;
use crate::telemetry::{self, LogFormat};

/// Sets the address for the probe. An older agent ignores a variable, but would not start with an unknown flag.
const HEALTH_VARIABLE: &str = "SOLAR_AGENT_HEALTH_BIND_ADDRESS";

/// Flags of `agent`.
#[derive(Debug, Args)]
pub struct AgentArgs {
    /// Which Target.
    #[command(flatten)]
    pub target: TargetArgs,
    /// Kubeconfig of the management cluster, from agent-account. It is read again after each failure
    #[arg(long, value_name = "FILE")]
    pub management_kubeconfig: PathBuf,
    /// Namespace on the target cluster with the objects of Flux
    #[arg(long, default_value = "flux-system", value_parser = connection::namespace_name, value_name = "NAME")]
    pub flux_namespace: String,
    /// Never patch Flux objects. By default the agent does so to fetch a new version at once, recreate a deleted namespace, or repeat
    /// an installation
    #[arg(long)]
    pub read_only: bool,
    /// Format of the log lines on standard error
    #[arg(long, default_value = "text", value_name = "FORMAT")]
    pub log_format: LogFormat,
    /// Address for /readyz, which succeeds after the first accepted report: HOST:PORT, or :PORT for all interfaces; off by default
    #[arg(long, env = HEALTH_VARIABLE, value_name = "ADDRESS")]
    pub health_bind_address: Option<ListenAddress>,
    /// The text of `--version`, for the reports.
    #[arg(skip)]
    pub version: Option<&'static str>,
    /// The target cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

fn connect(args: ConnectArgs) -> Connect {
    Arc::new(move || {
        let ConnectArgs { kubeconfig, context } = args.clone();
        let client = async move { Cluster::find(kubeconfig.as_deref(), context.as_deref()).await?.client() };
        client.map(|client| client.map_err(|error| error.to_string())).boxed()
    })
}

/// Serves `/readyz` forever. A later outage does not change the answer, because no restart or rollback would end it.
async fn serve_readiness(listener: Option<TcpListener>, program: Arc<Program>) {
    let Some(listener) = listener else { return std::future::pending().await };
    let page = move |head: Parts| {
        let page = if program.has_reported.load(Ordering::Relaxed) {
            Page::text(StatusCode::OK, "ok\n")
        } else {
            Page::text(
                StatusCode::SERVICE_UNAVAILABLE,
                "the management cluster has not accepted a report yet\n",
            )
        };
        std::future::ready((head.uri.path() == "/readyz").then_some(page))
    };
    pages::serve(listener, Protection::default(), page).await;
}

/// Runs the agent until a signal ends it.
///
/// # Errors
/// If a kubeconfig or the address for the probe cannot be used at the start.
pub fn run(args: &AgentArgs) -> Result<(), String> {
    telemetry::init_with("solar_controller=info,off", args.log_format);
    let clock = Clock::machine();
    let credentials = Credentials::new(args.management_kubeconfig.clone());
    let agent = Agent {
        target: args.target.full_name()?,
        cluster: connect(args.connect.clone()),
        flux_namespace: args.flux_namespace.clone(),
        management: credentials.connect(),
        requests_fetches: !args.read_only,
        seed: clock.wall_exact().subsec_nanosecond().unsigned_abs().into(),
        clock,
    };
    connection::runtime()?.block_on(async {
        let mut signals = Signals::listen().map_err(|error| format!("cannot start: {error}"))?;
        (agent.cluster)().await?;
        (agent.management)()
            .await
            .map_err(|problem| problem.replace("--kubeconfig", "--management-kubeconfig"))?;
        let listener = match &args.health_bind_address {
            Some(address) => Some(listen("--health-bind-address", address).await?),
            None => None,
        };
        let program = Arc::new(Program::new(args.version));
        tracing::info!(reports_for = %agent.target, "the agent has started");
        tokio::select! {
            biased;
            _ = signals.next() => {}
            () = Box::pin(login::run(&agent, &credentials, &program)) => {}
            () = Box::pin(serve_readiness(listener, program.clone())) => {}
        }
        Ok(())
    })
}
