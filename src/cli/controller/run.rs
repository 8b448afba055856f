//! The `run` command: the controller against a cluster.

use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::path::PathBuf;
use std::sync::Arc;

use actix_rt::ArbiterHandle;
use clap::Args;
use solar_core::naming::object::ObjectName;
use solar_core::targets::TARGET;

use crate::actors::root::{self, Running};
use crate::actors::shared::app::Ports;
use crate::adapters::kubernetes::{Api, Cluster, Elector, forget_renewal};
use crate::adapters::leader_only::Writes;
use crate::adapters::leadership::Leadership;
use crate::adapters::rng;
use crate::cli::controller::election::ElectionArgs;
use crate::cli::controller::flags::ControllerArgs;
use crate::http::endpoints::{Endpoints, Serving};
use crate::runtime::election::Election;
use crate::runtime::signals::Signals;
use crate::runtime::{Failure, threads};
use object_actors::Spawner;

/// The log levels if `SOLAR_LOG` is not set.
// kube logs the whole response if it cannot parse it.
const LOGGED: &str = "warn,kube_client=error,solar_controller=info";

/// Flags of `run`.
#[derive(Clone, Debug, Args)]
pub struct RunArgs {
    /// Kubeconfig of the cluster. By default the controller uses the variable KUBECONFIG, else the service account of its
    /// pod, else ~/.kube/config
    #[arg(long, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// Context of the kubeconfig; the current context by default
    #[arg(long, value_name = "NAME")]
    pub context: Option<String>,
    /// Leader election.
    #[command(flatten)]
    pub election: ElectionArgs,
    /// The flags that `run` and `dev` share.
    #[command(flatten)]
    pub controller: ControllerArgs,
}

/// Runs the controller until it stops. A signal is not a failure.
pub fn run(args: RunArgs) -> Result<(), Failure> {
    let ControllerArgs { log_format, actor_threads, .. } = args.controller;
    threads::run_controller(LOGGED, log_format, actor_threads, |arbiters| controller(args, arbiters))
}

async fn controller(args: RunArgs, arbiters: Vec<ArbiterHandle>) -> Result<(), Failure> {
    let mut signals = Signals::listen()?;
    let spawner = Spawner::default();
    let endpoints = Endpoints::open(args.controller.endpoints(), &args).await?;
    // A kubeconfig may name a login program, which can take any time.
    let cluster = tokio::select! {
        biased;
        signal = signals.next() => {
            tracing::info!(?signal, "received a signal during startup: exiting");
            return Ok(());
        }
        found = Cluster::find(args.kubeconfig.as_deref(), args.context.as_deref()) => found?,
    };
    let mut options = args.controller.options();
    options.seed = seed();
    options.standby = args.election.leader_elect;
    announce(&args, &cluster, &endpoints);
    let namespace = args.election.leader_election_namespace.clone().unwrap_or_else(|| cluster.namespace());
    let name = ObjectName::new(namespace, &*args.election.leader_election_name);
    let client = cluster.client()?;
    let lead = if options.standby { Leadership::leased() } else { Leadership::always() };
    let writes = Arc::<Writes>::default();
    let ca_file = args.controller.registry_ca_file.clone();
    let api = Api::new(client.clone()).checking_schemas();
    let mut ports = Ports::of_process(api, &options, ca_file, spawner.clone())
        .map_err(|error| format!("--registry-ca-file: {error}"))?;
    ports.functions = args.controller.function_runner.port()?;
    ports.git = args.controller.git()?;
    let clock = ports.clock;
    let _forgetting = replaces_leader(&args)
        .then(|| spawner.spawn("old lease", forget_renewal(client.clone(), name.clone())));
    let elected = options.standby.then(|| {
        let identity = format!("{}_{:016x}", instance(), rng::seeded(options.seed, "identity").u64(..));
        Elector::new(client, name, identity, args.election.times(), clock, lead.clone())
    });
    let running = root::start(options, ports.leader_only(&lead, writes.clone()), arbiters, &instance());
    let mut serving = endpoints.serve(&spawner, &running, crate::debug::serve_port);
    let mut election = Election::begin(elected, &running, &spawner);
    let ended = attend(&running, &mut serving, &mut election, &mut signals).await;
    let _impatience = spawner.spawn("second signal", signals.exit_at_next());
    running.shut_down().await;
    // After a clean shutdown no request of this process, or of an earlier one, can still arrive. The Lease says so, and the
    // next leader does not have to wait.
    let shared = &running.app;
    let is_clean = || {
        let is_quiet = shared.leads() && shared.clock.now() >= shared.quiet_until();
        ended.is_ok() && is_quiet && writes.are_answered()
    };
    election.end(is_clean).await;
    if ended.is_ok() {
        tracing::info!("shutdown is complete");
    }
    ended
}

/// Returns whether this process delivers to all Targets without an election. A process with a part of the work must leave the
/// Lease alone, because that may show that the main controller has stopped.
fn replaces_leader(args: &RunArgs) -> bool {
    let ControllerArgs { controllers, watch_namespace, .. } = &args.controller;
    let has_targets = controllers.is_empty() || controllers.iter().any(|it| it.actors().contains(&TARGET));
    !args.election.leader_elect && has_targets && watch_namespace.is_empty()
}

/// Waits for a signal, or for a part of the process to fail.
async fn attend(
    running: &Running,
    serving: &mut Serving,
    election: &mut Election,
    signals: &mut Signals,
) -> Result<(), Failure> {
    let reason = tokio::select! {
        biased;
        lost = election.lost() => lost,
        reason = running.failed() => reason,
        reason = serving.failed() => reason,
        signal = signals.next() => {
            tracing::info!(?signal, "shutting down: running work may finish");
            return Ok(());
        }
    };
    Err(format!("the controller stopped: {reason}").into())
}

/// Logs the configuration. Warns if there is no leader election.
fn announce(args: &RunArgs, cluster: &Cluster, endpoints: &Endpoints) {
    let RunArgs { controller: args, election, .. } = args;
    let list = |names: Vec<String>| if names.is_empty() { "all".to_owned() } else { names.join(",") };
    let [health, metrics, webhooks, debug_pages] = endpoints.addresses();
    tracing::info!(
        version = env!("CARGO_PKG_VERSION"),
        cluster = %cluster.url(),
        from = cluster.from,
        namespaces = list(args.watch_namespace.clone()),
        controllers = list(args.controllers.iter().map(|controller| controller.0.to_owned()).collect()),
        health,
        metrics,
        debug = debug_pages,
        webhooks,
        "solar-controller starts"
    );
    if !election.leader_elect {
        tracing::warn!(
            "without --leader-elect this must be the only controller of these kinds in these namespaces"
        );
    }
}

/// Returns a random seed. Two processes must not share it: their jitter and their names in the Lease depend on it. Process
/// id, start time and host name can be the same in two containers.
fn seed() -> u64 {
    RandomState::new().build_hasher().finish()
}

/// Returns the name of the pod, for `reportingInstance` of Kubernetes events.
fn instance() -> String {
    std::env::var("HOSTNAME").ok().filter(|name| !name.is_empty()).unwrap_or_else(|| "run".to_owned())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: RunArgs,
    }

    #[test]
    fn only_a_process_for_all_targets_replaces_the_leader() {
        for (line, expected) in [
            ("run", false),
            ("run --leader-elect=false", true),
            ("run --leader-elect=false --controllers=release,target", true),
            ("run --leader-elect=false --controllers=all", true),
            ("run --leader-elect=false --controllers=PackageRevision", false),
            ("run --leader-elect=false --watch-namespace=shop", false),
        ] {
            assert_eq!(replaces_leader(&Line::parse_from(line.split(' ')).args), expected, "{line}");
        }
    }

    #[test]
    fn two_calls_return_different_seeds() {
        assert_ne!(seed(), seed());
    }
}
