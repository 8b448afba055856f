//! The agent: watches Flux and its workloads on one cluster, and keeps the TargetReport of that cluster up to date.
//!
//! Watches keep the newest state of their objects, and nothing is queued. The report is computed from that state
//! when it is due, so an outage piles up nothing.

mod delivery;
mod fetch;
pub mod flux;
mod follow;
pub(crate) mod handover;
mod hooks;
pub(crate) mod login;
mod repair;
mod resources;
mod schedule;
pub mod token;
mod workloads;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use jiff::Timestamp;
use kube::Client;
use kube::api::ApiResource;
use kube::runtime::watcher;
use serde_json::Value;
use solar_core::naming::object::ObjectName;
use solar_core::target_report;
use solar_report::WorkloadKind;
use tokio::sync::watch;

pub use self::delivery::store;
use self::follow::{Listing, Source, follow};
pub(crate) use self::schedule::patience;
use crate::adapters::clock::Clock;
use crate::adapters::kubernetes::Problem;
use crate::adapters::rng;

/// Creates a client. It is called again after each failure, so that a renewed kubeconfig takes effect.
pub type Connect = Arc<dyn Fn() -> BoxFuture<'static, Result<Client, String>> + Send + Sync>;

/// The agent of one cluster.
pub struct Agent {
    /// The Target of the cluster.
    pub target: ObjectName,
    /// Connects to the cluster.
    pub cluster: Connect,
    /// The namespace of Flux's objects.
    pub flux_namespace: String,
    /// Connects to the management cluster.
    pub management: Connect,
    /// Whether to ask Flux to fetch each new bootstrap chart at once, and to repair installations.
    pub requests_fetches: bool,
    /// The clock of this machine.
    pub clock: Clock,
    /// Seed of the delays.
    pub seed: u64,
}

/// What the program and its agent tell each other.
#[derive(Debug)]
pub(crate) struct Program {
    /// The version for the reports.
    pub version: &'static str,
    /// Whether the management cluster has accepted a report of this process.
    pub has_reported: AtomicBool,
    login: watch::Sender<login::Reported>,
}

impl Program {
    /// Without a `version` that names the commit, it has that of the crate.
    pub fn new(version: Option<&'static str>) -> Self {
        Self {
            version: version.unwrap_or(env!("CARGO_PKG_VERSION")),
            has_reported: AtomicBool::new(false),
            login: watch::Sender::default(),
        }
    }
}

/// What the agent needs of its Target.
#[derive(Clone, Debug, PartialEq)]
struct Target {
    uid: Option<String>,
    interval: Duration,
    /// The tag of the current bootstrap chart.
    tag: Option<String>,
    /// When a rollout last asked for a report.
    requested_at: Option<Timestamp>,
}

impl From<&Value> for Target {
    fn from(target: &Value) -> Self {
        let url = target["status"]["chartURL"].as_str();
        Self {
            uid: target["metadata"]["uid"].as_str().map(Into::into),
            interval: target_report::interval(target["spec"]["reportInterval"].as_str()),
            tag: url.and_then(|url| url.rsplit_once(':')).map(|(_, tag)| tag.to_owned()),
            requested_at: target["status"]["reportRequestTime"].as_str().and_then(|time| time.parse().ok()),
        }
    }
}

impl Agent {
    /// Runs forever.
    pub async fn run(&self) {
        Box::pin(self.run_in(&Program::new(None))).await;
    }

    /// Runs forever, as a part of `program`.
    async fn run_in(&self, program: &Program) {
        let (releases, sources, target) = (channel(), channel(), channel());
        let of_flux = |resource| Source {
            connect: &self.cluster,
            namespace: Some(&self.flux_namespace),
            resource,
            config: watcher::Config::default(),
        };
        let own_target = Source {
            connect: &self.management,
            namespace: Some(&self.target.namespace),
            resource: ApiResource::erase::<solar_api::Target>(&()),
            // RBAC allows a list by name only with this selector.
            config: watcher::Config::default().fields(&format!("metadata.name={}", self.target.name)),
        };
        let watched = &watch::Sender::default();
        let of_kind = |&kind: &WorkloadKind| async move {
            let source = Source {
                connect: &self.cluster,
                namespace: None,
                resource: workloads::resource(kind),
                config: watcher::Config::default().labels(&workloads::selector(&self.flux_namespace)),
            };
            let store = workloads::OfKind { kind, to: watched, clock: self.clock };
            follow(source, &store, self.rng(kind.as_str())).await;
        };
        let of_cluster = |resource| Source {
            connect: &self.cluster,
            namespace: None,
            resource,
            config: watcher::Config::default(),
        };
        let of_pods = workloads::OfPods { to: watched, clock: self.clock };
        let of_nodes = workloads::OfNodes { to: watched, clock: self.clock };
        tokio::join!(
            follow(of_cluster(workloads::pods()), &of_pods, self.rng("pods")),
            Box::pin(follow(of_cluster(workloads::nodes()), &of_nodes, self.rng("nodes"))),
            Box::pin(resources::poll(self, releases.subscribe(), watched)),
            Box::pin(repair::repair(self, releases.subscribe(), sources.subscribe())),
            Box::pin(hooks::find_skipped(releases.subscribe(), sources.subscribe(), watched)),
            join_all(WorkloadKind::ALL.iter().map(of_kind)),
            follow(of_flux(flux::helm_releases()), &releases, self.rng("releases")),
            follow(of_flux(flux::oci_repositories()), &sources, self.rng("sources")),
            follow(own_target, &target, self.rng("target")),
            Box::pin(delivery::deliver(
                self,
                program,
                releases.subscribe(),
                sources.subscribe(),
                watched,
                target.subscribe()
            )),
            Box::pin(fetch::request_fetches(self, sources.subscribe(), target.subscribe())),
        );
    }

    fn rng(&self, purpose: &str) -> fastrand::Rng {
        rng::seeded(self.seed, &format!("{} {purpose}", self.target))
    }
}

/// Returns the problem behind `error`. For an API group without any CRD, the API server answers 404 without a reason.
pub(crate) fn problem(error: kube::Error) -> Problem {
    match Problem::from(error) {
        Problem::Server { code: 404, .. } => Problem::NotFound,
        problem => problem,
    }
}

fn channel<T>() -> watch::Sender<Listing<T>> {
    watch::Sender::new(Listing::Pending)
}

/// Logs a problem once, and its end.
#[derive(Default)]
struct ProblemLog(Option<String>);

impl ProblemLog {
    /// Notes the `result` of an attempt to do `what`, and returns whether it has succeeded.
    fn note(&mut self, what: &str, result: Result<(), String>) -> bool {
        result.map(|()| self.succeeded(what)).map_err(|problem| self.failed(what, problem)).is_ok()
    }

    fn failed(&mut self, what: &str, problem: String) {
        if self.0.as_ref() != Some(&problem) {
            tracing::warn!(problem, "cannot {what}; trying again");
            self.0 = Some(problem);
        }
    }

    fn does_without(&mut self, what: &str, consequence: &str) {
        if self.0.as_deref() != Some(consequence) {
            tracing::info!("may not {what}, so {consequence}");
            self.0 = Some(consequence.to_owned());
        }
    }

    fn succeeded(&mut self, what: &str) {
        if self.0.take().is_some() {
            tracing::info!("can {what} again");
        }
    }
}
