//! The cost of a fleet for `run` as a separate process, with the embedded API server and registry over HTTP,
//! and with kube-apiserver and distribution 3. Measures the time until all Targets are ready, compared with a
//! simple client that makes the same writes; then one changed Release, one changed Registry, a restart, and
//! an idle period. Each size has its own servers. Prints details, then the table of docs/running.md, and asserts
//! nothing. Arguments select the servers and sizes, for example `real 300 1000` or `embedded 10000`.
#![allow(
    clippy::disallowed_methods,
    clippy::cast_possible_truncation,
    clippy::cast_precision_loss,
    clippy::cast_sign_loss,
    clippy::print_stdout,
    reason = "a measurement on the machine's clock"
)]

#[path = "../tests/support/program.rs"]
mod program;
#[path = "../tests/servers/test_cluster.rs"]
#[allow(dead_code, reason = "tests use all of it")]
mod test_cluster;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::stream::{self, StreamExt as _};
use http::Request;
use oci_registry::{Artifact, Credentials, Endpoint, HttpOptions, RegistryClient, Timeouts};
use serde_json::{Value, json};
use solar_controller::adapters::kubernetes::Cluster;
use test_bed::{EXAMPLE_USERS, Generation, Registry};

use crate::program::Program;
use crate::test_cluster::{ServerKind, TestCluster};

const SIZES: [(ServerKind, &[usize]); 2] =
    [(ServerKind::Real, &[100, 300, 1_000, 3_000]), (ServerKind::Embedded, &[10_000])];
const RELEASES: [(&str, &str); 3] =
    [("one", "podinfo-6.7.0"), ("two", "podinfo-6.7.1"), ("three", "podinfo-6.8.0")];
/// The controller's default limit of concurrent requests.
const AT_ONCE: usize = 50;
/// How long to observe the idle process; long enough for actors to be passivated.
const IDLE_TIME: Duration = Duration::from_secs(30);
/// How often to read the metrics. Each read takes CPU time from the measured processes.
const POLL: Duration = Duration::from_millis(250);

fn main() {
    let sizes: Vec<usize> = std::env::args().filter_map(|argument| argument.parse().ok()).collect();
    let is_real = std::env::args().any(|argument| argument == "real");
    let selected = [(if is_real { ServerKind::Real } else { ServerKind::Embedded }, sizes.as_slice())];
    let mut rows = Vec::new();
    for (kind, sizes) in if sizes.is_empty() { &SIZES[..] } else { &selected[..] } {
        rows.extend(sizes.iter().filter_map(|targets| run(*kind, *targets)));
    }
    println!(
        "\n| servers | Targets | all ready | simple client | ratio | requests per Target | CPU time | memory | changed Release |\n\
         | --- | --- | --- | --- | --- | --- | --- | --- | --- |\n{}",
        rows.join("\n")
    );
}

fn say(what: &str, figure: impl std::fmt::Display) {
    println!("  {what:<66}{figure}");
}

/// The program's metrics, summed by name and labels.
fn counted(program: &Program, name: &str, labels: &[&str]) -> BTreeMap<String, f64> {
    let text = program::get(&program.metrics, "/metrics").1;
    let mut sums = BTreeMap::new();
    for line in text.lines().filter(|line| line.starts_with(name)) {
        let Some((series, value)) = line.rsplit_once(' ') else { continue };
        let label = |label: &&str| {
            let rest = series.split_once(&format!("{label}=\"")).map_or("", |(_, rest)| rest);
            rest.split('"').next().unwrap_or_default()
        };
        let key: Vec<&str> = labels.iter().map(label).collect();
        *sums.entry(key.join(" ")).or_default() += value.parse().unwrap_or(0.0);
    }
    sums
}

fn total(program: &Program, name: &str) -> f64 {
    counted(program, name, &[]).values().sum()
}

fn all_idle(program: &Program) -> bool {
    let states = counted(program, "solar_actors{", &["state"]);
    let all: f64 = states.values().sum();
    let idle = states.get("idle").copied().unwrap_or_default();
    total(program, "solar_reconciles_total{") > 0.5 && (idle - all).abs() < 0.5
}

/// Waits until all actors have been idle for a second.
fn until_idle(cluster: &TestCluster, program: &Program) {
    let mut idle_since = None;
    while idle_since.is_none_or(|since: Instant| since.elapsed() < Duration::from_secs(1)) {
        cluster.pause(POLL);
        idle_since = if all_idle(program) { idle_since.or_else(|| Some(Instant::now())) } else { None };
    }
}

/// CPU time in seconds and resident memory in MiB.
fn spent(program: &Program) -> (f64, f64) {
    let read =
        |file: &str| std::fs::read_to_string(format!("/proc/{}/{file}", program.id())).unwrap_or_default();
    let stat = read("stat");
    let fields: Vec<&str> = stat.rsplit(") ").next().unwrap_or_default().split(' ').collect();
    let ticks =
        |field: usize| fields.get(field).and_then(|ticks| ticks.parse::<f64>().ok()).unwrap_or_default();
    let pages: f64 = read("statm").split(' ').nth(1).and_then(|pages| pages.parse().ok()).unwrap_or_default();
    ((ticks(11) + ticks(12)) / 100.0, pages * 4096.0 / f64::from(1 << 20))
}

fn object(kind: &str, metadata: Value, spec: Value) -> Value {
    json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec })
}

fn release(name: &str, version: &str) -> Value {
    let spec =
        json!({ "componentVersionRef": { "name": version }, "uniqueName": name, "values": { "a": 1 } });
    object("Release", json!({ "name": name }), spec)
}

fn install(cluster: &TestCluster, targets: usize) {
    cluster.install_examples_of(|kind| !matches!(kind, "Target" | "Release" | "ReleaseBinding" | "Profile"));
    let releases = cluster.fleet("releases");
    for (name, version) in RELEASES {
        cluster.ensure(&releases, &release(name, version));
    }
    let mut objects = Vec::new();
    for number in 0..targets {
        let target = format!("target-{number}");
        for (release, _) in RELEASES {
            let spec = json!({ "targetRef": { "name": target }, "releaseRef": { "name": release } });
            let metadata = json!({ "name": format!("{target}-{release}") });
            objects.push((cluster.fleet("releasebindings"), object("ReleaseBinding", metadata, spec)));
        }
        let registry = json!({ "name": "charts", "namespace": cluster.namespace("platform") });
        let spec = json!({ "renderRegistryRef": registry });
        objects.push((cluster.fleet("targets"), object("Target", json!({ "name": target }), spec)));
    }
    let writes = objects.into_iter().map(|(path, object)| Write::Create(path, object));
    cluster.runtime.block_on(send_all(&connect(cluster), writes));
}

/// A write of the simple client.
enum Write {
    Create(String, Value),
    Merge(String, Value),
}

/// Returns a client that is subject to RBAC and to API Priority and Fairness, like the controller.
fn connect(cluster: &TestCluster) -> kube::Client {
    let kubeconfig = cluster.kubeconfig("simple");
    let client = async { Cluster::find(Some(&kubeconfig), None).await.and_then(Cluster::client) };
    cluster.runtime.block_on(client).expect("a client")
}

async fn send_all(client: &kube::Client, writes: impl Iterator<Item = Write>) {
    let sent = stream::iter(writes).for_each_concurrent(AT_ONCE, |write| async move {
        let (request, body) = match &write {
            Write::Create(path, object) => {
                (Request::post(path).header("content-type", "application/json"), object)
            }
            Write::Merge(path, patch) => {
                (Request::patch(path).header("content-type", "application/merge-patch+json"), patch)
            }
        };
        let request = request.body(body.to_string().into_bytes()).expect("a request");
        client.request::<Value>(request).await.expect("the API server takes it");
    });
    sent.await;
}

/// How many Targets are ready with at least this version of the bootstrap chart.
fn ready(cluster: &TestCluster, version: usize) -> usize {
    let targets = cluster.list("targets");
    let is_ready = |target: &&Value| {
        test_cluster::is_ready(target)
            && target["status"]["bootstrapVersion"].as_u64() >= Some(version as u64)
    };
    targets.iter().filter(is_ready).count()
}

/// Waits until all Targets are ready with this version, and returns when the controller first reported it.
fn until_ready(cluster: &TestCluster, program: &Program, targets: usize, version: usize) -> Instant {
    // Lists would cost the API server as much as many writes. So the controller's metrics are polled first.
    loop {
        cluster.pause(POLL);
        let now = Instant::now();
        if total(program, "solar_targets{ready=\"True\"") >= targets as f64
            && total(program, PUSHES) >= (targets * version) as f64
            && ready(cluster, version) == targets
        {
            return now;
        }
    }
}

/// The differences since `before`.
fn since(now: &BTreeMap<String, f64>, before: &BTreeMap<String, f64>) -> String {
    let grown = now.iter().map(|(key, count)| (key, count - before.get(key).copied().unwrap_or_default()));
    let grown: Vec<String> =
        grown.filter(|(_, count)| *count > 0.5).map(|(key, count)| format!("{key} {count:.0}")).collect();
    if grown.is_empty() { "nothing".to_owned() } else { grown.join(", ") }
}

const API: &str = "solar_api_requests_total{";
const PUSHES: &str = "solar_oci_requests_total{operation=\"push_manifest\"";
const OCI: &str = "solar_oci_requests_total{";

/// Measures one fleet, and returns its row of the table.
fn run(kind: ServerKind, targets: usize) -> Option<String> {
    let Some(mut cluster) = TestCluster::without_crds(kind, "bench") else {
        println!("{kind:?} {targets}: skipped, a binary is missing: make tools");
        return None;
    };
    let registry = match kind {
        ServerKind::Embedded => None,
        ServerKind::Real => Registry::builder(Generation::Three).htpasswd(EXAMPLE_USERS).start(),
    };
    if let Some(registry) = &registry {
        cluster.registry = registry.host();
    }
    println!("{kind:?}: {targets} Targets with three shared releases");
    cluster.install_crds();
    install(&cluster, targets);
    // The tests use shorter times; users have the defaults.
    let alone = ["--leader-elect=false", "--stale-grace=1h", "--keep-bootstraps=3"];
    let began = Instant::now();
    let mut program = cluster.run("run", &alone);
    let took = until_ready(&cluster, &program, targets, 1) - began;
    until_idle(&cluster, &program);
    let (cpu, memory) = spent(&program);
    let each = targets as f64;
    say("from the start of the process until all are ready, s", format!("{:.2}", took.as_secs_f64()));
    say("CPU of the process, s, and ms per Target", format!("{cpu:.2} {:.2}", cpu * 1e3 / each));
    say("resident, MiB", format!("{memory:.0}"));
    let requests =
        cluster.requests("run").iter().filter(|request| request.verb != "watch").count() as f64 / each;
    say("API requests per Target in the server's log, without watches", format!("{requests:.1}"));
    let by_kind = counted(&program, API, &["verb", "kind"]);
    say("  by verb and kind", since(&by_kind, &BTreeMap::new()));
    say("registry requests", since(&counted(&program, OCI, &["operation", "code"]), &BTreeMap::new()));
    let pushes = total(&program, PUSHES);
    say("manifests pushed, and different charts", format!("{pushes:.0} {}", targets + RELEASES.len()));
    let idle_since = Instant::now();
    let bare = bare_client(&cluster, pushes);
    say("a simple client makes the same writes in, s", format!("{:.2}", bare.as_secs_f64()));
    let ratio = took.div_duration_f64(bare);
    cluster.pause(IDLE_TIME.saturating_sub(idle_since.elapsed()));
    let row = format!(
        "| {kind:?} | {targets} | {took:.1?} | {bare:.1?} | {ratio:.2} | {requests:.1} | {cpu:.1}s |"
    );
    let memory = spent(&program).1;
    say("resident after at least 30 s without work, MiB", format!("{memory:.0}"));

    let (api, oci) =
        (counted(&program, API, &["verb", "kind"]), counted(&program, OCI, &["operation", "code"]));
    let rendered = total(&program, "solar_renders_total{");
    let (began, cpu) = (Instant::now(), spent(&program).0);
    cluster.patch(&cluster.fleet("releases/one"), &json!({ "spec": { "values": { "a": 2 } } }));
    let changed = until_ready(&cluster, &program, targets, 2) - began;
    say("one changed Release, until all are ready, s", format!("{:.2}", changed.as_secs_f64()));
    until_idle(&cluster, &program);
    say("  CPU, s", format!("{:.2}", spent(&program).0 - cpu));
    say(
        "  renders, and different charts",
        format!("{:.0} {}", total(&program, "solar_renders_total{") - rendered, targets + 1),
    );
    say("  API requests", since(&counted(&program, API, &["verb", "kind"]), &api));
    say("  registry requests", since(&counted(&program, OCI, &["operation", "code"]), &oci));

    let (api, oci) =
        (counted(&program, API, &["verb", "kind"]), counted(&program, OCI, &["operation", "code"]));
    let cpu = spent(&program).0;
    let secrets = format!("/api/v1/namespaces/{}/secrets", cluster.namespace("platform"));
    let mut secret = cluster.get(&format!("{secrets}/charts-push")).expect("the Secret of the examples");
    secret["metadata"] = json!({ "name": "other-push" });
    cluster.ensure(&secrets, &secret);
    cluster.patch(
        &cluster.solar("platform", "registries/charts"),
        &json!({ "spec": { "solarSecretRef": { "name": "other-push" } } }),
    );
    cluster.pause(Duration::from_secs(1));
    until_idle(&cluster, &program);
    say("one changed Secret of a Registry, until idle: CPU, s", format!("{:.2}", spent(&program).0 - cpu));
    say("  API requests", since(&counted(&program, API, &["verb", "kind"]), &api));
    say("  registry requests", since(&counted(&program, OCI, &["operation", "code"]), &oci));

    program.signal("-TERM");
    cluster.exit_code(&mut program);
    let began = Instant::now();
    let program = cluster.run("again", &alone);
    until_idle(&cluster, &program);
    say("a restart until idle, s", format!("{:.2}", began.elapsed().as_secs_f64()));
    say("  CPU, s, and resident, MiB", format!("{:.2} {:.0}", spent(&program).0, spent(&program).1));
    say("  API requests", since(&counted(&program, API, &["verb"]), &BTreeMap::new()));
    let writes = |program: &Program| {
        let verbs = counted(program, API, &["verb"]);
        verbs
            .iter()
            .filter(|(verb, _)| !["get", "list", "watch"].contains(&verb.as_str()))
            .map(|(_, n)| n)
            .sum::<f64>()
            + 0.0
    };
    say("  of these, writes", format!("{:.0}", writes(&program)));
    let (api, cpu) = (counted(&program, API, &["verb"]), spent(&program).0);
    cluster.pause(IDLE_TIME);
    say("idle for 30 s: API requests", since(&counted(&program, API, &["verb"]), &api));
    say(
        "  CPU, ms, and resident, MiB",
        format!("{:.0} {:.0}", (spent(&program).0 - cpu) * 1e3, spent(&program).1),
    );
    Some(format!("{row} {memory:.0} MiB | {changed:.1?} |"))
}

/// Repeats the controller's writes as fast as the servers allow: the same objects, the same number of patches
/// and pushes, in a namespace that the controller does not watch.
fn bare_client(cluster: &TestCluster, pushes: f64) -> Duration {
    let namespace = cluster.namespace("bare");
    cluster.ensure("/api/v1/namespaces", &json!({ "metadata": { "name": namespace } }));
    let bare = |rest: &str| format!("/apis/solar.opendefense.cloud/v1alpha1/namespaces/{namespace}/{rest}");
    let copy = |object: &Value| {
        let mut metadata = json!({ "name": object["metadata"]["name"] });
        for field in ["finalizers", "ownerReferences"] {
            metadata[field] = object["metadata"][field].clone();
        }
        json!({
            "apiVersion": "solar.opendefense.cloud/v1alpha1",
            "kind": object["kind"],
            "metadata": metadata,
            "spec": object["spec"],
        })
    };
    let asked = cluster.requests("run");
    let count = |verb: &str, resource: &str, sub: &str| {
        let same = |it: &&test_cluster::ApiRequest| {
            it.verb == verb && it.resource == resource && it.subresource == sub
        };
        asked.iter().filter(same).count()
    };
    let made = ["rendertasks", "renderartifacts", "renderbindings"];
    let users = ["targets", "releases", "releasebindings", "componentversions", "components"];
    let (mut before, mut creates, mut patches) = (Vec::new(), Vec::new(), Vec::new());
    for plural in made.into_iter().chain(users) {
        let objects = cluster.list(plural);
        let to = if made.contains(&plural) { &mut creates } else { &mut before };
        to.extend(objects.iter().map(|object| Write::Create(bare(plural), copy(object))));
        for (sub, field) in [("", "metadata"), ("status", "status")] {
            for number in 0..count("patch", plural, sub) {
                let Some(object) = objects.get(number % objects.len().max(1)) else { continue };
                let name = test_cluster::name(object);
                let patch = if field == "metadata" {
                    json!({ "metadata": { "annotations": { "touched": number.to_string() } } })
                } else {
                    let mut status = object["status"].clone();
                    // Each status must differ, or the API server writes nothing.
                    if let Some(condition) =
                        status["conditions"].as_array_mut().and_then(|all| all.last_mut())
                    {
                        condition["message"] = number.to_string().into();
                    }
                    json!({ "status": status })
                };
                let slash = if sub.is_empty() { "" } else { "/" };
                patches.push(Write::Merge(bare(&format!("{plural}/{name}{slash}{sub}")), patch));
            }
        }
    }
    let events = (0..count("create", "events", "")).map(|number| {
        let event = json!({
            "metadata": { "name": format!("event-{number}") },
            "eventTime": "2024-01-01T00:00:00.000000Z", "action": "Reconcile", "reason": "Touched",
            "reportingController": "bare", "reportingInstance": "bare", "type": "Normal", "note": "one of many",
            "regarding": { "kind": "Target", "name": "target-0", "namespace": namespace,
                "apiVersion": "solar.opendefense.cloud/v1alpha1" },
        });
        Write::Create(format!("/apis/events.k8s.io/v1/namespaces/{namespace}/events"), event)
    });
    creates.extend(events);
    let client = connect(cluster);
    cluster.runtime.block_on(send_all(&client, before.into_iter()));
    set_owners(&mut creates, &cluster.get(&bare("targets")).expect("the copied Targets"));
    rustls::crypto::ring::default_provider().install_default().ok();
    let timeouts = Timeouts { read: Duration::from_secs(60), write: Duration::from_secs(60) };
    let login = Credentials::Basic { username: "solar".to_owned(), password: "solar-dev".to_owned() };
    cluster.runtime.block_on(async {
        let registry = RegistryClient::over_http(&HttpOptions { ca_file: None, timeouts }).expect("a client");
        let endpoint = Endpoint::anonymous(&cluster.registry, true).with_credentials(login);
        let pushed = stream::iter(0..pushes as usize).for_each_concurrent(20, |number| {
            let (registry, endpoint) = (registry.clone(), endpoint.clone());
            async move {
                // The size of a bootstrap chart, with different content each time.
                let layer: Vec<u8> = (0..4_000_usize)
                    .map(|at| (at * 31 + number * 17) as u8)
                    .chain(number.to_le_bytes())
                    .collect();
                let config = json!({ "name": format!("chart-{number}") }).to_string();
                let artifact = Artifact::chart(config, layer, &BTreeMap::new());
                registry
                    .push(&endpoint, &format!("bare/chart-{number}"), "v0.0.1", &artifact)
                    .await
                    .expect("a push");
            }
        });
        let began = Instant::now();
        let writes = async {
            send_all(&client, creates.into_iter()).await;
            send_all(&client, patches.into_iter()).await;
        };
        futures::join!(writes, pushed);
        began.elapsed()
    })
}

/// Lets the owner references of new objects refer to the Targets in `list`. Otherwise Kubernetes would delete the objects.
fn set_owners(creates: &mut [Write], list: &Value) {
    let targets = list["items"].as_array().into_iter().flatten();
    let uids: BTreeMap<_, _> =
        targets.map(|it| (it["metadata"]["name"].to_string(), &it["metadata"]["uid"])).collect();
    for write in creates {
        if let Write::Create(_, object) = write
            && let Some(owner) = object.pointer_mut("/metadata/ownerReferences/0")
        {
            owner["uid"] = uids[&owner["name"].to_string()].clone();
        }
    }
}
