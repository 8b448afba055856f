//! The controller for packages under load: many packages are saved at once, while the actors of other objects are
//! measured; then one package is saved again and again. Uses the in-memory API server, without sockets. Prints figures
//! and asserts nothing.
#![allow(
    clippy::disallowed_methods,
    clippy::cast_precision_loss,
    clippy::print_stdout,
    reason = "a measurement on the machine's clock"
)]

use std::fmt::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use kube_embedded::Server;
use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, SharedString, Unit};
use mimalloc::MiMalloc;
use object_actors::{ReconcileReason, Spawner};
use oci_embedded::RegistryStore;
use serde_json::{Value, json};
use solar_api::Component;
use solar_controller::actors::root::{self, State, kinds};
use solar_controller::actors::shared::app::{App, Options, Ports};
use solar_controller::adapters::clock::Clock;
use solar_controller::adapters::cpu::Cpu;
use solar_controller::adapters::kubernetes::{Api, bounded};
use solar_controller::runtime::threads;
use solar_core::component::CachedComponent;
use solar_core::naming::object::ObjectName;
use solar_core::package_revision::status::PackageProgress;
use solar_core::package_revision::{PackageStep, View, next};
use solar_core::relations::protection::COMPONENT_PROTECTION;
use solar_core::store::actor::ActorKey;
use tokio::sync::Notify;

// The allocator that the program uses.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

const PACKAGES: usize = 200;
const RESOURCES: usize = 20;
const SAVES: usize = 100;
const IDLE_WAKES: usize = 1_000;

/// When the last reconcile of a Component ended.
static ENDED: Mutex<Option<Instant>> = Mutex::new(None);
/// Notified after each reconcile of a Component.
static HAS_ENDED: Notify = Notify::const_new();

fn main() {
    threads::run(0, |arbiters| async move {
        metrics::set_global_recorder(ReconcileCounter).expect("nothing else records metrics in this process");
        let server = server();
        let options = Options {
            controllers: Some(kinds::all_actors()),
            takeover_wait: Duration::ZERO,
            ..Options::default()
        };
        let ports = Ports {
            api: Api::new(bounded(server.service(), "default")),
            registry: RegistryStore::default().client("bench"),
            clock: Clock::machine(),
            cpu: Cpu::Threads,
            git: None,
            functions: None,
            spawner: Spawner::default(),
        };
        let running = root::start(options, ports, arbiters, "bench");
        let mut state = running.state.clone();
        state.wait_for(|state| *state == State::Running).await.expect("the controller starts");
        measure(&server, &running.app).await;
        running.shut_down().await;
    })
    .expect("the runtime starts");
}

async fn measure(server: &Server, app: &Arc<App>) {
    let mut component = Component::new("idle", solar_api::ComponentSpec::default());
    component.metadata.namespace = Some("fleet".to_owned());
    app.cache.apply(CachedComponent::from(&component), false);
    until_all_rendered(app, &[1; PACKAGES]).await;
    println!("{PACKAGES} packages of {RESOURCES} resources and one function, 20 slots");

    let idle = wakes(app, |count| count < IDLE_WAKES).await;
    let is_busy = Arc::new(AtomicBool::new(true));
    let others = {
        let (app, is_busy) = (app.clone(), is_busy.clone());
        tokio::spawn(async move { wakes(&app, |_| is_busy.load(Ordering::Relaxed)).await })
    };
    let began = Instant::now();
    let saves = (0..PACKAGES).map(|number| save(server, number, "all"));
    let generations = futures::future::join_all(saves).await;
    until_all_rendered(app, &generations).await;
    let took = began.elapsed();
    is_busy.store(false, Ordering::Relaxed);
    let busy = others.await.expect("it does not panic");
    println!("{:<60}{:>10.2}", "all saved at once, s until the last one is rendered", took.as_secs_f64());
    println!("{:<60}{:>10.0}", "renderings per second", PACKAGES as f64 / took.as_secs_f64());
    for (what, times) in [("idle", idle), ("meanwhile", busy)] {
        let [median, late] = percentiles(times);
        println!(
            "{:<60}{median:>10.0}{late:>10.0}",
            format!("wake of another actor, {what}: us, median and p99")
        );
    }

    let mut times = Vec::new();
    for number in 0..SAVES {
        let began = Instant::now();
        let generation = save(server, 0, &number.to_string()).await;
        while !is_rendered(app, 0, generation) {
            tokio::time::sleep(Duration::from_micros(200)).await;
        }
        times.push(began.elapsed());
    }
    let [median, late] = percentiles(times);
    println!(
        "{:<60}{:>10.1}{:>10.1}",
        "one saved, ms until it is rendered: median and p99",
        median / 1e3,
        late / 1e3
    );
}

/// Returns the median and the 99th percentile in microseconds.
fn percentiles(mut times: Vec<Duration>) -> [f64; 2] {
    times.sort_unstable();
    [times.len() / 2, times.len() * 99 / 100].map(|at| times[at].as_secs_f64() * 1e6)
}

/// Wakes an actor that only reads the cache, again and again. Returns how long it took each time until its reconcile had
/// ended. The actor's thread takes that time, because this task may have to wait for a thread.
async fn wakes(app: &App, goes_on: impl Fn(usize) -> bool) -> Vec<Duration> {
    let key = ActorKey::new(COMPONENT_PROTECTION, ObjectName::new("fleet", "idle"));
    let mut times = Vec::new();
    while goes_on(times.len()) {
        let began = Instant::now();
        app.actors.wake(&key, ReconcileReason::Change);
        HAS_ENDED.notified().await;
        let ended = ENDED.lock().expect("no thread panics with the lock").expect("a reconcile has ended");
        times.push(ended - began);
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    times
}

fn name(number: usize) -> ObjectName {
    ObjectName::new("fleet", format!("package-{number}"))
}

/// Returns whether the files of at least this generation are rendered, and the PackageRevision says so.
fn is_rendered(app: &App, number: usize, generation: i64) -> bool {
    let (cache, name) = (app.cache.read(), name(number));
    let revision = cache.package_revisions.get(&name);
    let content = cache.package_contents.get(&name).filter(|content| content.meta.generation >= generation);
    let (Some(revision), Some(content)) = (revision, content) else { return false };
    let (revision, content) = (&revision.object, Some(&content.content));
    let view = View { revision, content, is_rendering: false, conflict: None };
    next(&view) == PackageStep::Report(PackageProgress::Settled)
}

async fn until_all_rendered(app: &App, generations: &[i64]) {
    for (number, generation) in generations.iter().enumerate() {
        while !is_rendered(app, number, *generation) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
}

/// Saves other files, as a user does. Returns their generation.
async fn save(server: &Server, number: usize, text: &str) -> i64 {
    let name = name(number);
    let uri = format!("/apis/porch.kpt.dev/v1alpha1/namespaces/fleet/packagerevisionresources/{}", name.name);
    let patch = json!({ "spec": { "resources": files(text) } });
    let request = http::Request::patch(uri).header("content-type", "application/merge-patch+json");
    let request = request.body(serde_json::to_vec(&patch).expect("it is JSON")).expect("it is a request");
    let saved = server.client("default").request::<Value>(request).await.expect("the API server takes it");
    saved["metadata"]["generation"].as_i64().unwrap_or_default()
}

fn files(text: &str) -> Value {
    let mut files = json!({
        "Kptfile": "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata:\n  name: web\npipeline:\n  mutators:\n  \
                    - image: set-labels:latest\n    configMap:\n      tier: web\n",
    });
    for number in 0..RESOURCES {
        let mut resource = format!(
            "apiVersion: apps/v1\nkind: Deployment\nmetadata:\n  name: web-{number}\nspec:\n  template:\n    spec:\n      \
             containers:\n"
        );
        for container in 0..3 {
            let _ = write!(
                resource,
                "      - name: c{container}\n        image: web:{text}\n        args: [a, b]\n"
            );
        }
        files[format!("deployment-{number}.yaml")] = resource.into();
    }
    files
}

/// Returns an API server with the packages.
fn server() -> Server {
    let server = Server::builder().request_log_capacity(0).watch_window(1 << 14).build();
    for crd in solar_api::crds().into_iter().chain(solar_api::package_crds()) {
        server.apply_crd(crd).expect("the definitions are accepted");
    }
    let install = |object: Value| server.install(object).expect("the API server takes it");
    install(json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "fleet" } }));
    for number in 0..PACKAGES {
        let name = name(number).name.to_string();
        let metadata = json!({ "name": name, "namespace": "fleet" });
        install(json!({
            "apiVersion": "porch.kpt.dev/v1alpha2",
            "kind": "PackageRevision",
            "metadata": metadata,
            "spec": { "packageName": name, "repository": "fleet", "workspaceName": "v1" },
        }));
        install(json!({
            "apiVersion": "porch.kpt.dev/v1alpha1",
            "kind": "PackageRevisionResources",
            "metadata": metadata,
            "spec": { "resources": files("first") },
        }));
    }
    server
}

/// A metrics recorder that only notes when reconciles of Components end.
struct ReconcileCounter;

impl metrics::Recorder for ReconcileCounter {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        let is_component = key.labels().any(|label| label.value() == COMPONENT_PROTECTION.0);
        if key.name() == "solar_reconciles_total" && is_component {
            Counter::from_arc(Arc::new(Self))
        } else {
            Counter::noop()
        }
    }

    fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::noop()
    }

    fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::noop()
    }
}

impl metrics::CounterFn for ReconcileCounter {
    fn increment(&self, _: u64) {
        *ENDED.lock().expect("no thread panics with the lock") = Some(Instant::now());
        HAS_ENDED.notify_one();
    }

    fn absolute(&self, _: u64) {}
}
