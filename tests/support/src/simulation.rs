//! The whole controller on one thread with paused time, against the in-memory API server and registry.

use std::collections::BTreeSet;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use actix_rt::System;
use kube_embedded::{Server, TokioClock};
use object_actors::{PollHook, Spawner};
use oci_embedded::{Access, Behaviour, Hosts, RegistryStore};
use oci_registry::RegistryClient;
use serde_json::{Value, json};
use solar_controller::actors::root::{self, Running, State};
use solar_controller::actors::shared::app::{Options, Ports};
use solar_controller::adapters::clock::Clock;
use solar_controller::adapters::cpu::Cpu;
use solar_controller::adapters::rng;
use solar_controller::cli::dev::{descriptor_examples, examples, push_descriptor};

use crate::writes;

/// The registry's address. Nothing listens there: the in-memory transport accepts every host.
pub const REGISTRY: &str = "127.0.0.1:5000";
/// How long [`Simulation::until`] waits, on the paused clock.
pub const PATIENCE: Duration = Duration::from_secs(600);
/// Every kind that this controller reads or writes.
pub const OUR_KINDS: [&str; 12] = [
    "Target",
    "ReleaseBinding",
    "Release",
    "ComponentVersion",
    "Component",
    "Registry",
    "RegistryBinding",
    "Profile",
    "RenderTask",
    "RenderArtifact",
    "RenderBinding",
    "ReferenceGrant",
];

/// Runs `test` on a fresh thread with its own actix system and a paused runtime, so that runs are
/// reproducible.
#[allow(clippy::disallowed_methods, reason = "a run must not share its thread with another")]
pub fn on_paused_time<T, F>(test: impl FnOnce() -> F + Send + 'static) -> T
where
    F: Future<Output = T> + 'static,
    T: Send + 'static,
{
    let filter = std::env::var("SOLAR_LOG");
    solar_controller::telemetry::init(filter.as_deref().unwrap_or("off"));
    let run = std::thread::spawn(move || {
        let system = System::with_tokio_rt(|| {
            tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap()
        });
        system.block_on(test())
    });
    match run.join() {
        Ok(result) => result,
        Err(panic) => std::panic::resume_unwind(panic),
    }
}

/// An object of one of this project's kinds.
pub fn object(kind: &str, namespace: &str, name: &str, spec: Value) -> Value {
    json!({
        "apiVersion": "solar.opendefense.cloud/v1alpha1",
        "kind": kind,
        "metadata": { "name": name, "namespace": namespace },
        "spec": spec,
    })
}

/// A running controller with its API server and registry.
pub struct Simulation {
    /// The API server.
    pub server: Server,
    /// The registry.
    pub store: RegistryStore,
    /// A client for the test itself.
    pub client: kube::Client,
    /// The controller.
    pub running: Running,
}

/// An API server with the CRDs installed, and a registry with the password of the examples.
pub fn test_servers() -> (Server, RegistryStore) {
    let server = api_server("2026-01-01T00:00:00Z".parse().unwrap());
    (server, RegistryStore::new(Behaviour::default(), Access::basic("solar", "solar-dev")))
}

/// An API server with the CRDs, whose clock starts at `now`.
pub fn api_server(now: jiff::Timestamp) -> Server {
    let server = Server::builder().clock(Arc::new(TokioClock::starting_at(now))).seed(1).build();
    for crd in solar_api::crds() {
        server.apply_crd(crd).unwrap();
    }
    server
}

/// Options for tests. The controller does not wait for a predecessor, does not check tags and Registries (so
/// that an idle system sends no requests), and deletes replaced charts at once.
pub fn options() -> Options {
    let mut options = Options { takeover_wait: Duration::ZERO, ..Options::default() };
    options.artifact.check_interval = None;
    options.registry_check_interval = None;
    options.target.stale_grace = Duration::ZERO;
    options.target.keep_bootstraps = 0;
    options.target.removal_delay = Duration::ZERO;
    options
}

/// As [`options`], but actors are never passivated, so that a test can read how often they reconciled.
pub fn without_passivation() -> Options {
    Options { passivate_after: Duration::from_secs(7 * 24 * 3_600), ..options() }
}

/// Starts the controller against these servers.
pub fn start(server: &Server, store: &RegistryStore, options: Options, incarnation: &str) -> Running {
    start_hooked(server, store, options, incarnation, Spawner::default())
}

/// As [`start`], with the given spawner.
pub fn start_hooked(
    server: &Server,
    store: &RegistryStore,
    options: Options,
    incarnation: &str,
    spawner: Spawner,
) -> Running {
    start_with(server, store.client(incarnation), options, incarnation, spawner, server.now())
}

/// As [`start`], with the wall clock at `now`.
pub fn start_at(
    server: &Server,
    store: &RegistryStore,
    options: Options,
    incarnation: &str,
    now: jiff::Timestamp,
) -> Running {
    start_with(server, store.client(incarnation), options, incarnation, Spawner::default(), now)
}

pub fn start_with(
    server: &Server,
    registry: RegistryClient,
    options: Options,
    incarnation: &str,
    spawner: Spawner,
    epoch: jiff::Timestamp,
) -> Running {
    let registry = registry.with_retries(rng::seeded(options.seed, "registry"));
    root::start(options, ports(server, registry, incarnation, spawner, epoch), Vec::new(), incarnation)
}

/// Ports for a controller on paused time.
pub fn ports(
    server: &Server,
    registry: RegistryClient,
    incarnation: &str,
    spawner: Spawner,
    epoch: jiff::Timestamp,
) -> Ports {
    Ports {
        api: writes::api(server, incarnation),
        registry: writes::registry(registry),
        clock: Clock::simulated(epoch),
        cpu: Cpu::Inline,
        git: None,
        functions: None,
        spawner,
    }
}

impl Default for Simulation {
    fn default() -> Self {
        Self::new()
    }
}

impl Simulation {
    /// A controller and empty servers.
    pub fn new() -> Self {
        let (server, store) = test_servers();
        Self::over(server, store, options())
    }

    /// A controller and empty servers; `hook` sees every poll and every message.
    pub fn hooked(options: Options, hook: PollHook) -> Self {
        let (server, store) = test_servers();
        let running = start_hooked(&server, &store, options, "controller", Spawner::hooked(hook));
        let client = server.client("default");
        Self { server, store, client, running }
    }

    /// A controller that uses these servers.
    pub fn over(server: Server, store: RegistryStore, options: Options) -> Self {
        let running = start(&server, &store, options, "controller");
        let client = server.client("default");
        Self { server, store, client, running }
    }

    /// A controller that reaches several registries. [`REGISTRY`] is the one in `elsewhere`.
    pub fn with_hosts(hosts: &Hosts) -> Self {
        let (server, _) = test_servers();
        let epoch = "2026-01-01T00:00:00Z".parse().unwrap();
        let registry = hosts.client("controller");
        let running = start_with(&server, registry, options(), "controller", Spawner::default(), epoch);
        let client = server.client("default");
        Self { server, store: hosts.fallback.clone(), client, running }
    }

    /// Installs the example objects.
    pub fn install_examples(&self) {
        for example in examples(REGISTRY).unwrap() {
            self.server.install(serde_json::to_value(&example.object).unwrap()).unwrap();
        }
    }

    /// Installs a ComponentVersion whose descriptor is in the registry.
    pub async fn install_descriptor(&self) {
        push_descriptor(&self.store.client("examples"), REGISTRY).await.unwrap();
        for example in descriptor_examples(REGISTRY).unwrap() {
            self.server.install(serde_json::to_value(&example.object).unwrap()).unwrap();
        }
    }

    /// Waits until `level` holds. Panics with `what` and the state of all objects after [`PATIENCE`].
    pub async fn until(&self, what: &str, level: impl Fn(&Self) -> bool) {
        let deadline = tokio::time::Instant::now() + PATIENCE;
        while !level(self) {
            if let State::Failed(reason) = &*self.running.state.borrow() {
                panic!("the controller failed: {reason}");
            }
            assert!(
                tokio::time::Instant::now() < deadline,
                "timed out waiting until {what}\n{}",
                self.describe()
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Status, reason and message of an object's condition.
    pub fn condition(
        &self,
        kind: &str,
        namespace: &str,
        name: &str,
        type_: &str,
    ) -> Option<(String, String, String)> {
        let object = self.server.get_object(kind, namespace, name)?;
        let conditions = object["status"]["conditions"].as_array()?.clone();
        let condition = conditions.iter().find(|condition| condition["type"] == type_)?.clone();
        let text = |field: &str| condition[field].as_str().unwrap_or_default().to_owned();
        Some((text("status"), text("reason"), text("message")))
    }

    /// Whether every Target is Ready.
    pub fn all_ready(&self) -> bool {
        let mut targets = self.server.objects("Target").peekable();
        targets.peek().is_some()
            && targets.all(|target| {
                let name = target["metadata"]["name"].as_str().unwrap_or_default().to_owned();
                let namespace = target["metadata"]["namespace"].as_str().unwrap_or_default().to_owned();
                self.condition("Target", &namespace, &name, "Ready")
                    .is_some_and(|(status, ..)| status == "True")
            })
    }

    /// All tags in the registry as `repository:tag`.
    pub fn tags(&self) -> BTreeSet<String> {
        self.store.all_tags().keys().map(|(repository, tag)| format!("{repository}:{tag}")).collect()
    }

    /// Merges `patch` into an object of one of this project's kinds.
    pub async fn patch(&self, plural: &str, namespace: &str, name: &str, patch: Value) {
        let uri = format!("/apis/solar.opendefense.cloud/v1alpha1/namespaces/{namespace}/{plural}/{name}");
        let request = http::Request::patch(uri)
            .header("content-type", "application/merge-patch+json")
            .body(serde_json::to_vec(&patch).unwrap())
            .unwrap();
        self.client.request::<Value>(request).await.unwrap();
    }

    /// Deletes an object; it may already be gone.
    pub async fn delete(&self, path: &str) {
        let request = http::Request::delete(path).body(serde_json::to_vec(&json!({})).unwrap()).unwrap();
        match self.client.request::<Value>(request).await {
            Ok(_) => {}
            Err(kube::Error::Api(status)) if status.is_not_found() => {}
            Err(error) => panic!("DELETE {path}: {error}"),
        }
    }

    /// All objects of [`OUR_KINDS`], the last requests and the tags, for failure messages.
    pub fn describe(&self) -> String {
        let mut lines = Vec::new();
        for kind in OUR_KINDS {
            for object in self.server.objects(kind) {
                lines.push(format!(
                    "{kind} {}/{} deletion={} finalizers={} conditions={}",
                    object["metadata"]["namespace"].as_str().unwrap_or_default(),
                    object["metadata"]["name"].as_str().unwrap_or_default(),
                    object["metadata"]["deletionTimestamp"],
                    object["metadata"]["finalizers"],
                    object["status"]["conditions"]
                        .as_array()
                        .map(|conditions| conditions
                            .iter()
                            .map(|c| format!(
                                "{}={}/{}: {}",
                                c["type"], c["status"], c["reason"], c["message"]
                            ))
                            .collect::<Vec<_>>()
                            .join("; "))
                        .unwrap_or_default(),
                ));
            }
        }
        lines.push(format!(
            "state: {:?}, API requests: {}",
            &*self.running.state.borrow(),
            self.server.request_count()
        ));
        lines.extend(self.server.requests().iter().rev().take(5).map(|request| format!("{request:?}")));
        lines.push(format!("tags: {:?}", self.tags()));
        lines.join("\n")
    }

    /// Shuts the controller down gracefully.
    pub async fn shut_down(self) {
        self.running.shut_down().await;
    }
}
