//! Memory of an idle object, and time from a wake to the end of its reconcile: object actors compared with
//! plain tokio tasks and channels that do the same. Each runs in its own process. Prints figures.
//!
//! Also asserts that the debug pages are fast with all these actors and many Targets that are not ready, and prints how
//! much memory the pages take, and how long a wake takes meanwhile.
#![allow(
    clippy::disallowed_methods,
    clippy::cast_precision_loss,
    clippy::print_stdout,
    reason = "a measurement on the machine's clock"
)]

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use dashmap::DashMap;
use kube_embedded::Server;
use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, SharedString, Unit};
use object_actors::{ReconcileReason, Spawner};
use oci_embedded::RegistryStore;
use serde_json::json;
use solar_api::{Component, Target};
use solar_controller::actors::root::{self, Running, State};
use solar_controller::actors::shared::app::{App, Options, Ports};
use solar_controller::adapters::clock::Clock;
use solar_controller::adapters::cpu::Cpu;
use solar_controller::adapters::kubernetes::{Api, SharedCache, bounded};
use solar_controller::debug::{Debug, serve_debug};
use solar_controller::runtime::threads;
use solar_core::component::CachedComponent;
use solar_core::naming::object::ObjectName;
use solar_core::relations::protection::COMPONENT_PROTECTION;
use solar_core::store::actor::ActorKey;
use solar_core::targets::CachedTarget;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};

const OBJECTS: usize = 100_000;
const SINGLE_WAKES: usize = 2_000;
/// Targets that are not ready.
const UNREADY: usize = 10_000;
/// The longest time until the first byte of a debug page, and until the last one.
const FIRST_BYTE: Duration = Duration::from_millis(100);
const WHOLE_PAGE: Duration = Duration::from_secs(1);
/// Each page is read this often, and the fastest time counts, because other programs may be busy.
const READINGS: usize = 5;

/// The number of finished reconciles, and when the last one ended, in nanoseconds since the clock was first
/// read.
static RECONCILES: AtomicU64 = AtomicU64::new(0);
static LAST: AtomicU64 = AtomicU64::new(0);

fn main() {
    match std::env::args().nth(1).as_deref() {
        Some("actors") => print(&actors()),
        Some("plain") => print(&plain()),
        _ => {
            println!("{OBJECTS} idle objects: object actors, and plain tokio tasks with channels");
            let (actors, plain) = (child("actors"), child("plain"));
            for ((what, actors), (_, plain)) in actors.iter().zip(&plain) {
                println!("{what:<50}{actors:>10.2}{plain:>10.2}{:>8.2}x", actors / plain);
            }
            for (what, actors) in &actors[plain.len()..] {
                println!("{what:<50}{actors:>10.2}");
            }
        }
    }
}

type Figures = Vec<(String, f64)>;

fn child(which: &str) -> Figures {
    let output = Command::new(std::env::current_exe().expect("this program has a path")).arg(which).output();
    let output = output.expect("it can be started once more");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).expect("it prints text");
    let figures = text.lines().filter_map(|line| {
        let (what, figure) = line.rsplit_once(": ")?;
        Some((what.to_owned(), figure.parse().ok()?))
    });
    figures.collect()
}

fn print(figures: &Figures) {
    for (what, figure) in figures {
        println!("{what}: {figure}");
    }
}

fn nanos() -> u64 {
    static START: std::sync::OnceLock<Instant> = std::sync::OnceLock::new();
    u64::try_from(START.get_or_init(Instant::now).elapsed().as_nanos()).unwrap_or(u64::MAX)
}

/// A metrics recorder that counts finished reconciles.
struct ReconcileCounter;

impl metrics::Recorder for ReconcileCounter {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        if key.name() == "solar_reconciles_total" {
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
        reconcile_ended();
    }

    fn absolute(&self, _: u64) {}
}

fn reconcile_ended() {
    LAST.store(nanos(), Ordering::Release);
    RECONCILES.fetch_add(1, Ordering::AcqRel);
}

/// Resident memory in bytes.
fn resident() -> f64 {
    let text = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let pages: f64 = text.split(' ').nth(1).and_then(|pages| pages.parse().ok()).unwrap_or_default();
    pages * 4096.0
}

fn name(number: usize) -> ObjectName {
    ObjectName::new("fleet", format!("component-{number}"))
}

fn fill(cache: &SharedCache) {
    for number in 0..OBJECTS {
        let mut component = Component::new(&name(number).name, solar_api::ComponentSpec::default());
        component.metadata.namespace = Some("fleet".to_owned());
        component.metadata.uid = Some(format!("uid-{number}"));
        cache.apply(CachedComponent::from(&component), false);
    }
}

async fn until_reconciles(wanted: u64) {
    while RECONCILES.load(Ordering::Acquire) < wanted {
        tokio::time::sleep(Duration::from_micros(200)).await;
    }
}

/// Calls `wake`, and returns the nanoseconds until the next reconcile has ended.
async fn time_of_wake(wake: impl FnOnce()) -> u64 {
    let before = RECONCILES.load(Ordering::Acquire);
    let began = nanos();
    wake();
    while RECONCILES.load(Ordering::Acquire) == before {
        tokio::task::yield_now().await;
    }
    LAST.load(Ordering::Acquire).saturating_sub(began)
}

/// Wakes all objects, then all again, then one after another. `wake` takes the number of an object.
async fn measure(wake: impl Fn(usize), before: f64) -> Figures {
    for number in 0..OBJECTS {
        wake(number);
    }
    let objects = OBJECTS as u64;
    until_reconciles(objects).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let bytes = (resident() - before) / OBJECTS as f64;

    let began = Instant::now();
    for number in 0..OBJECTS {
        wake(number);
    }
    until_reconciles(2 * objects).await;
    let all = began.elapsed();

    let mut times: Vec<u64> = Vec::with_capacity(SINGLE_WAKES);
    for number in 0..SINGLE_WAKES {
        times.push(time_of_wake(|| wake(number * 37 % OBJECTS)).await);
    }
    times.sort_unstable();
    vec![
        ("bytes per idle object".to_owned(), bytes),
        ("all woken at once, us per object".to_owned(), all.as_secs_f64() * 1e6 / OBJECTS as f64),
        (
            "one woken, us until its reconcile has ended, median".to_owned(),
            times[SINGLE_WAKES / 2] as f64 / 1e3,
        ),
        (
            "one woken, us until its reconcile has ended, 99th percentile".to_owned(),
            times[SINGLE_WAKES * 99 / 100] as f64 / 1e3,
        ),
    ]
}

/// The object actors that protect Components: their reconciles only read the cache.
fn actors() -> Figures {
    let run = threads::run(0, |arbiters| async move {
        let server = Server::builder().build();
        for crd in solar_api::crds() {
            server.apply_crd(crd).expect("the definitions are accepted");
        }
        metrics::set_global_recorder(ReconcileCounter).expect("nothing else records metrics in this process");
        let options =
            Options { controllers: Some(BTreeSet::from([COMPONENT_PROTECTION])), ..Options::default() };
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
        let ready = state.wait_for(|state| *state == State::Running).await;
        ready.expect("the controller starts");
        fill(&running.app.cache);
        let before = resident();
        let app: Arc<App> = running.app.clone();
        let keys: Vec<ActorKey> =
            (0..OBJECTS).map(|number| ActorKey::new(COMPONENT_PROTECTION, name(number))).collect();
        let before = before.max(resident());
        let wake = |number: usize| app.actors.wake(&keys[number], ReconcileReason::Change);
        let mut figures = measure(wake, before).await;
        figures.extend(debug_pages(&running, || wake(0)).await);
        running.shut_down().await;
        figures
    });
    run.expect("the runtime starts")
}

/// Reads the debug pages over HTTP, and wakes an object again and again meanwhile.
async fn debug_pages(running: &Running, wake: impl Fn()) -> Figures {
    add_unready_targets(&running.app.cache);
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let address = listener.local_addr().expect("it has an address");
    let debug = Debug { running: running.clone(), metrics: None, flags: "".into() };
    let serving = tokio::spawn(serve_debug(listener, Default::default(), debug));
    let mut figures = Figures::new();
    for path in ["/debug", "/debug/actors"] {
        let before = resident();
        let (mut first, mut whole, mut slowest) = (Duration::MAX, Duration::MAX, 0);
        for _ in 0..READINGS {
            let reading = tokio::spawn(read(address, path));
            while !reading.is_finished() {
                slowest = slowest.max(time_of_wake(&wake).await);
            }
            let times = reading.await.expect("the page is read");
            (first, whole) = (first.min(times.0), whole.min(times.1));
        }
        assert!(first < FIRST_BYTE, "the first byte of {path} took {first:?}");
        assert!(whole < WHOLE_PAGE, "{path} took {whole:?}");
        figures.extend([
            (format!("page {path}, ms until the first byte"), first.as_secs_f64() * 1e3),
            (format!("page {path}, ms until the last byte"), whole.as_secs_f64() * 1e3),
            (format!("page {path}, MiB of memory"), (resident() - before) / 1_048_576.0),
            (format!("page {path}, us of the slowest wake meanwhile"), slowest as f64 / 1e3),
        ]);
    }
    serving.abort();
    figures
}

/// Returns the time until the first and the last byte of a page.
async fn read(address: SocketAddr, path: &'static str) -> (Duration, Duration) {
    let began = Instant::now();
    let mut stream = TcpStream::connect(address).await.expect("the port is open");
    let request = format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.expect("the request is sent");
    let mut page = vec![stream.read_u8().await.expect("there is a response")];
    let first = began.elapsed();
    stream.read_to_end(&mut page).await.expect("the response is complete");
    assert!(page.starts_with(b"HTTP/1.1 200"), "{path}: {}", String::from_utf8_lossy(&page));
    (first, began.elapsed())
}

fn add_unready_targets(cache: &SharedCache) {
    for number in 0..UNREADY {
        let target = json!({
            "metadata": { "namespace": "fleet", "name": format!("target-{number}"), "uid": format!("target-{number}") },
            "spec": { "renderRegistryRef": { "name": "charts" } },
            "status": { "conditions": [{
                "type": "Ready",
                "status": "False",
                "reason": "MissingDependencies",
                "message": format!("Missing: Release fleet/release-{number}"),
                "lastTransitionTime": "2026-01-01T00:00:00Z",
            }] },
        });
        let target: Target = serde_json::from_value(target).expect("it is a Target");
        cache.apply(CachedTarget::from(&target), false);
    }
}

/// A task and a channel per object, and a concurrency limit. Each reconcile is a task of its own, as with the
/// actors.
fn plain() -> Figures {
    let run = threads::run(0, |_| async move {
        let cache = Arc::new(SharedCache::default());
        fill(&cache);
        let limit = Arc::new(Semaphore::new(50));
        let keys: Vec<ActorKey> =
            (0..OBJECTS).map(|number| ActorKey::new(COMPONENT_PROTECTION, name(number))).collect();
        let before = resident();
        let addresses: Arc<DashMap<ActorKey, mpsc::Sender<ReconcileReason>>> = Arc::default();
        let wake = move |number: usize| {
            let key = &keys[number];
            let address = addresses.entry(key.clone()).or_insert_with(|| start(key.clone(), &cache, &limit));
            // If the channel is full, the task will run anyway.
            let _ = address.try_send(ReconcileReason::Change);
        };
        measure(wake, before).await
    });
    run.expect("the runtime starts")
}

fn start(key: ActorKey, cache: &Arc<SharedCache>, limit: &Arc<Semaphore>) -> mpsc::Sender<ReconcileReason> {
    let (sender, mut mail) = mpsc::channel(1);
    let (cache, limit) = (cache.clone(), limit.clone());
    tokio::spawn(async move {
        while mail.recv().await.is_some() {
            let Ok(permit) = limit.clone().acquire_owned().await else { return };
            let (cache, key) = (cache.clone(), key.clone());
            let reconcile = tokio::spawn(async move { cache.read().components.get(&key.object).is_some() });
            if reconcile.await.is_err() {
                return;
            }
            reconcile_ended();
            drop(permit);
        }
    });
    sender
}
