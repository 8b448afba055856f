//! The cost of a fleet of Targets that share three releases, until every Target is ready, with the in-memory
//! API server and registry and without sockets. Each size runs in its own process. Prints figures and asserts
//! nothing.
//!
//! The argument `N` runs one size, and `signing N` compares that many signed Targets with unsigned ones.
#![allow(
    clippy::disallowed_methods,
    clippy::cast_precision_loss,
    clippy::print_stdout,
    reason = "a measurement on the machine's clock"
)]

mod scene;

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use kube_embedded::Server;
use mimalloc::MiMalloc;
use serde_json::{Value, json};
use solar_controller::actors::root;
use solar_controller::runtime::threads;

// The allocator that the program uses.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

const SIZES: [usize; 4] = [100, 300, 1_000, 3_000];

fn main() {
    let arguments: Vec<_> = std::env::args().skip(1).filter(|it| it != "--bench").collect();
    let size = |text: &str| text.parse().expect("a number of Targets");
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["signing", targets] => compare_signing(size(targets)),
        ["signed", targets] => run(size(targets), true),
        [targets] if targets.parse::<usize>().is_ok() => run(size(targets), false),
        _ => {
            print_header("Targets with three shared releases, from nothing until all are ready");
            for targets in SIZES {
                measure(&[&targets.to_string()]);
            }
            compare_signing(1_000);
        }
    }
}

/// Runs this program with `arguments`, prints its row, and returns the seconds in it.
fn measure(arguments: &[&str]) -> f64 {
    let mut child = Command::new(std::env::current_exe().expect("this program has a path"));
    let output =
        child.args(arguments).stderr(Stdio::inherit()).output().expect("it can be started once more");
    assert!(output.status.success());
    let row = String::from_utf8_lossy(&output.stdout);
    print!("{row}");
    row.split_whitespace().nth(1).and_then(|seconds| seconds.parse().ok()).expect("a row with seconds")
}

/// Compares the fastest of three runs each.
fn compare_signing(targets: usize) {
    print_header("Unsigned and signed Targets, in turns");
    let (targets, mut unsigned, mut signed) = (targets.to_string(), f64::MAX, f64::MAX);
    for _ in 0..3 {
        unsigned = unsigned.min(measure(&[&targets]));
        signed = signed.min(measure(&["signed", &targets]));
    }
    println!("Signed Targets take {:.2} times as long. The goal is at most 1.3.", signed / unsigned);
}

/// Makes the Registry of the examples sign with one key.
fn turn_on_signing(server: &Server) {
    let (metadata, data) =
        (json!({ "name": "signing", "namespace": "platform" }), json!({ "first": "0".repeat(64) }));
    let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data });
    let mut registry = server.get_object("Registry", "platform", "charts").expect("the examples have it");
    registry["metadata"]["resourceVersion"].take();
    registry["spec"]["signingSecretRef"] = json!({ "name": "signing" });
    for object in [secret, registry] {
        server.install(object).expect("the API server takes it");
    }
}

fn print_header(title: &str) {
    println!("{title}");
    println!(
        "{:>8}{:>10}{:>14}{:>14}{:>16}{:>18}",
        "targets", "s", "ms per target", "CPU ms each", "MiB total", "requests each"
    );
}

fn is_ready(target: &Value) -> bool {
    let conditions = target["status"]["conditions"].as_array();
    conditions
        .is_some_and(|conditions| conditions.iter().any(|c| c["type"] == "Ready" && c["status"] == "True"))
}

/// CPU time of this process so far.
fn cpu() -> Duration {
    let text = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let fields: Vec<&str> = text.rsplit(") ").next().unwrap_or_default().split(' ').collect();
    let ticks =
        |field: usize| fields.get(field).and_then(|ticks| ticks.parse::<u64>().ok()).unwrap_or_default();
    // utime and stime, in hundredths of a second.
    Duration::from_millis((ticks(11) + ticks(12)) * 10)
}

fn resident() -> f64 {
    let text = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let pages: f64 = text.split(' ').nth(1).and_then(|pages| pages.parse().ok()).unwrap_or_default();
    pages * 4096.0
}

fn run(targets: usize, is_signed: bool) {
    let done = threads::run(0, |arbiters| async move {
        let server = scene::server(targets);
        if is_signed {
            turn_on_signing(&server);
        }
        let ports = scene::ports(&server);
        let (began, cpu_before) = (Instant::now(), cpu());
        let running = root::start(scene::options(), ports, arbiters, "bench");
        let shared = running.app.clone();
        // Checks one Target at a time, so that polling costs almost nothing.
        for number in 0..targets {
            while !scene::is_known_as_ready(&shared.cache.read(), number) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
        let (took, spent) = (began.elapsed(), cpu().saturating_sub(cpu_before));
        assert!(server.objects("Target").all(|target| is_ready(&target)));
        assert!(server.objects("Target").all(|it| it["status"]["certificates"].is_object() == is_signed));
        let each = targets as f64;
        println!(
            "{targets:>8}{:>10.2}{:>14.2}{:>14.2}{:>16.1}{:>18.1}",
            took.as_secs_f64(),
            took.as_secs_f64() * 1e3 / each,
            spent.as_secs_f64() * 1e3 / each,
            resident() / f64::from(1 << 20),
            server.request_count() as f64 / each,
        );
        running.shut_down().await;
    });
    done.expect("the runtime starts");
}
