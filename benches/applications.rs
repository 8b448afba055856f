//! Releases with `chart`, with CNCF Distribution and kube-apiserver: from a webhook to the canary's bootstrap chart, and
//! the cost of a Helm repository with an index of 50 MB, or with one past a limit. Asserts nothing.
#![allow(clippy::disallowed_methods, clippy::print_stdout, reason = "a measurement")]

use std::fmt::Write as _;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use oci_registry::{Digest, Endpoint, HttpOptions, RegistryClient};
use serde_json::{Value, json};
use test_bed::{Generation, Registry};
use test_support::components::{Publisher, tgz};
use test_support::test_cluster::{ServerKind, TestCluster};

/// The requests that the Helm repository has answered with 304, and the bytes of all bodies.
static UNCHANGED: AtomicUsize = AtomicUsize::new(0);
static SENT: AtomicUsize = AtomicUsize::new(0);

/// Serves a Helm repository with the chart `big` among many others, and returns its host.
fn helm_repository() -> String {
    let archive = tgz(&[("big/Chart.yaml", b"apiVersion: v2\nname: big\nversion: 1.0.0\n")]);
    let digest = Digest::of(&archive).as_str().replace("sha256:", "");
    let (mut index, description) = ("apiVersion: v1\nentries:\n".to_owned(), "word ".repeat(40));
    let names = (0..).map(|number| if number == 0 { "big".to_owned() } else { format!("chart-{number}") });
    for name in names {
        writeln!(index, "  {name}:").unwrap();
        for patch in 0..if name == "big" { 1 } else { 500 } {
            let fields = format!("description: {description}\n    digest: {digest}\n    name: {name}");
            writeln!(index, "  - {fields}\n    urls:\n    - {name}.tgz\n    version: 1.0.{patch}").unwrap();
        }
        if index.len() >= 50_000_000 {
            break;
        }
    }
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let host = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let head: String = BufReader::new(&stream)
                .lines()
                .map_while(Result::ok)
                .take_while(|it| !it.is_empty())
                .collect();
            let (status, body) = match () {
                () if head.to_lowercase().contains("if-none-match") => (304, &[][..]),
                () if head.contains("index.yaml") => (200, index.as_bytes()),
                () => (200, &archive[..]),
            };
            UNCHANGED.fetch_add(usize::from(status == 304), Relaxed);
            let head = format!(
                "HTTP/1.1 {status} -\r\netag: \"1\"\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
                body.len()
            );
            if stream.write_all(head.as_bytes()).and_then(|()| stream.write_all(body)).is_ok() {
                SENT.fetch_add(body.len(), Relaxed);
            }
        }
    });
    host
}

/// Serves an index that begins with `start` and repeats `item` up to `size` bytes, without announcing its length. Returns
/// the host.
fn long_index(start: &'static str, item: &'static str, size: usize) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let host = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        let chunk = item.repeat((1 << 20) / item.len());
        for mut stream in listener.incoming().flatten() {
            BufReader::new(&stream)
                .lines()
                .map_while(Result::ok)
                .take_while(|it| !it.is_empty())
                .for_each(drop);
            let parts = ["HTTP/1.1 200 -\r\nconnection: close\r\n\r\n", start].into_iter();
            // The controller hangs up at its limit.
            let _ = parts
                .chain(std::iter::repeat_n(&*chunk, size >> 20))
                .try_for_each(|it| stream.write_all(it.as_bytes()));
        }
    });
    host
}

fn wait(is_done: impl Fn() -> bool) {
    while !is_done() {
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn main() {
    let Some(cluster) = TestCluster::new(ServerKind::Real, "applications") else { return };
    let Some(registry) = Registry::builder(Generation::Three).start() else { return };
    cluster.install_namespaces();
    let program =
        cluster.run("run", &["--leader-elect=false", "--discovery", "--webhook-bind-address=127.0.0.1:0"]);
    let (fleet, webhooks) =
        (cluster.namespace("fleet"), program.log.started_line().unwrap()["webhooks"].take());
    let _ = rustls::crypto::ring::default_provider().install_default();
    let client = RegistryClient::over_http(&HttpOptions::default()).unwrap();
    let user = Publisher { client, endpoint: Endpoint::anonymous(registry.host(), true) };
    cluster.runtime.block_on(user.chart("1.0.0", ""));

    let data = json!({ "token": "a", "username": "a", "password": "a" });
    let secret =
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "login" }, "stringData": data });
    cluster.ensure(&format!("/api/v1/namespaces/{fleet}/secrets"), &secret);
    let create = |kind: &str, plural: &str, name: &str, spec: Value| {
        let metadata = json!({ "name": name, "labels": { "ring": name } });
        let object = json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec });
        cluster.ensure(&cluster.fleet(plural), &object);
    };
    let spec = json!({
        "hostname": registry.host(), "plainHTTP": true, "solarSecretRef": { "name": "login" },
        "flavor": "distribution", "webhookPath": "in", "webhookSecretRef": { "name": "login" },
    });
    create("Registry", "registries", "charts", spec);
    for name in ["canary", "rest"] {
        create("Target", "targets", name, json!({ "renderRegistryRef": { "name": "charts" } }));
    }
    let canary = json!({ "name": "canary", "targetSelector": { "matchLabels": { "ring": "canary" } } });
    let spec = json!({
        "chart": { "url": format!("oci://{}/charts/web", registry.host()), "version": "1.x" },
        "targetSelector": {}, "rollout": { "gate": "Rendered", "stages": [canary] },
    });
    create("Release", "releases", "web", spec);
    let status = |path: &str| cluster.get(&cluster.fleet(path)).unwrap()["status"].take();
    let is_complete = || cluster.condition("releases/web", "RolledOut").is_some_and(|it| it[1] == "Complete");
    wait(|| is_complete() && status("targets/canary")["chartURL"].is_string());

    let url = format!("http://{}/webhook/{fleet}/in", webhooks.as_str().unwrap());
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let mut times = [1, 2, 3, 4, 5].map(|minor| {
        let (before, tag) = (status("targets/canary")["chartURL"].take(), format!("1.{minor}.0"));
        cluster.runtime.block_on(user.chart(&tag, ""));
        let event =
            json!({ "events": [{ "action": "push", "target": { "repository": "charts/web", "tag": tag } }] });
        let began = Instant::now();
        cluster
            .runtime
            .block_on(async { http.post(&url).bearer_auth("a").body(event.to_string()).send().await })
            .unwrap();
        wait(|| status("targets/canary")["chartURL"] != before);
        let took = began.elapsed();
        wait(is_complete);
        took
    });
    times.sort();
    println!(
        "from a webhook to the canary's bootstrap chart: median {:.2?}, longest {:.2?}",
        times[2], times[4]
    );

    let peak = || {
        let status = std::fs::read_to_string(format!("/proc/{}/status", program.id())).unwrap();
        let line = status.lines().find(|line| line.starts_with("VmHWM:")).unwrap();
        line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() >> 10
    };
    let (host, before, began) = (helm_repository(), peak(), Instant::now());
    create("Registry", "registries", "helm", json!({ "hostname": host, "plainHTTP": true }));
    create(
        "Release",
        "releases",
        "big",
        json!({ "chart": { "url": format!("http://{host}"), "name": "big", "version": "1.x" } }),
    );
    wait(|| status("releases/big")["chart"].is_object());
    println!("an index of 50 MB: {:.1?}, and {} MiB more at the peak", began.elapsed(), peak() - before);
    let (sent, component) = (SENT.load(Relaxed), status("releases/big")["chart"]["component"].take());
    let request =
        json!({ "metadata": { "annotations": { solar_api::names::RECONCILE_ANNOTATION: "again" } } });
    cluster.patch(&cluster.fleet(&format!("components/{}", component.as_str().unwrap())), &request);
    wait(|| UNCHANGED.load(Relaxed) > 0 || SENT.load(Relaxed) > sent);
    println!("the unchanged index: {} bytes", SENT.load(Relaxed) - sent);

    for (name, size) in [("many-versions", 100 << 20), ("endless", usize::MAX)] {
        let (host, began) = (long_index("entries:\n  big:\n", "  - version: 1.0.0\n", size), Instant::now());
        create("Registry", "registries", name, json!({ "hostname": host, "plainHTTP": true }));
        let chart = json!({ "url": format!("http://{host}"), "name": "big", "version": "1.x" });
        create("Release", "releases", name, json!({ "chart": chart }));
        let resolved = || cluster.condition(&format!("releases/{name}"), "ComponentVersionResolved");
        wait(|| resolved().is_some_and(|it| it[1] == "LookupFailed" && it[2].contains("index.yaml")));
        println!(
            "{name}: refused after {:.1?}, with a peak of {} MiB: {}",
            began.elapsed(),
            peak(),
            resolved().unwrap()[2]
        );
    }
}
