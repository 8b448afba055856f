//! The cost of a fleet for `run` as a separate process, with the embedded API server and registry over HTTP,
//! and with kube-apiserver and distribution 3. Measures the time until all Targets are ready, compared with a
//! simple client that makes the necessary writes; then the same for one changed Release; then one changed Registry, a
//! restart, an idle period, and an urgent change during a rollout. Each size has its own servers. Prints details, then
//! the table of docs/reference/performance.md, and asserts nothing. Arguments select the servers and sizes, for example `real 300
//! 1000` or `embedded 10000`. With `far`, each request takes 20 ms longer, as in a cloud. If `BASELINE` names another
//! build of the program, each size runs with that one first.
//!
//! `releases=50` sets the number of Releases on each Target. With `removals`, it measures the first rollout, and then only
//! what [`removals`] does, without the simple client. With `brief`, it ends after the changed Release. With
//! `applications`, it measures [`applications`] instead, always with the real servers. `reports` adds clusters to that.
//! With `recover`, it measures [`recover`] instead, also with the real API server.
#![allow(
    clippy::disallowed_methods,
    clippy::cast_possible_truncation,
    clippy::cast_precision_loss,
    clippy::cast_sign_loss,
    clippy::print_stdout,
    reason = "a measurement on the machine's clock"
)]

mod applications;
mod distance;
mod recover;
mod removals;
mod simple_client;

use std::collections::BTreeMap;
use std::process::Command;
use std::time::{Duration, Instant};

use http::Method;
use kube::config::Kubeconfig;
use serde_json::{Value, json};
use test_bed::{EXAMPLE_USERS, Generation, Registry};
use test_support::program;
use test_support::program::Program;
use test_support::test_cluster;
use test_support::test_cluster::{ServerKind, TestCluster};

use crate::simple_client::{SimpleClient, Write};

const SIZES: [(ServerKind, &[usize]); 2] =
    [(ServerKind::Real, &[100, 300, 1_000, 3_000]), (ServerKind::Embedded, &[10_000])];
const RELEASES: [(&str, &str); 3] =
    [("one", "podinfo-6.7.0"), ("two", "podinfo-6.7.1"), ("three", "podinfo-6.8.0")];
/// How long to observe the idle process; long enough for actors to be passivated.
const IDLE_TIME: Duration = Duration::from_secs(30);
/// How often to read the metrics. Each read takes CPU time from the measured processes.
const POLL: Duration = Duration::from_millis(250);

fn main() {
    let sizes: Vec<usize> = std::env::args().filter_map(|argument| argument.parse().ok()).collect();
    let is_real = has_argument("real");
    let selected = [(if is_real { ServerKind::Real } else { ServerKind::Embedded }, sizes.as_slice())];
    let mut rows = Vec::new();
    for (kind, sizes) in if sizes.is_empty() { &SIZES[..] } else { &selected[..] } {
        for targets in *sizes {
            if let Some(baseline) = std::env::var_os("BASELINE") {
                println!("The baseline:");
                rows.extend(
                    run(*kind, *targets, || Command::new(&baseline))
                        .map(|row| row.replacen(" |", ", baseline |", 1)),
                );
            }
            rows.extend(run(*kind, *targets, program::program));
        }
    }
    if rows.is_empty() {
        return;
    }
    println!(
        "\n| servers | Targets | all ready | simple client | ratio | requests per Target | CPU time | memory | changed Release \
         | simple client | urgent change |\n| --- | --- | --- | --- | --- | --- | --- | --- | --- | --- | --- |\n{}",
        rows.join("\n")
    );
}

/// Installs the CRDs that `program` prints, because a baseline has its own.
fn install_crds(cluster: &TestCluster, mut program: Command) {
    let printed = String::from_utf8(program.arg("crds").output().expect("the program").stdout).expect("text");
    for crd in serde_saphyr::from_multiple::<Value>(&printed).expect("the CRDs") {
        cluster.install_crd(&crd);
    }
}

fn has_argument(wanted: &str) -> bool {
    std::env::args().any(|argument| argument == wanted)
}

/// Returns the names of the Releases on each Target, with their ComponentVersions.
fn releases() -> Vec<(String, &'static str)> {
    let count = std::env::args().find_map(|argument| argument.strip_prefix("releases=")?.parse().ok());
    let nth = |at: usize| {
        let (name, version) = RELEASES[at % RELEASES.len()];
        (if at < RELEASES.len() { name.to_owned() } else { format!("{name}-{at}") }, version)
    };
    (0..count.unwrap_or(RELEASES.len())).map(nth).collect()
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
    total(program, "solar_reconciles_total{") > 0.5
        && (idle - all).abs() < 0.5
        && total(program, "solar_gate_postponed") < 0.5
}

/// Waits until all actors have been idle for a second, and returns when that second began.
fn until_idle(cluster: &TestCluster, program: &Program) -> Instant {
    let mut idle_since = None;
    loop {
        cluster.pause(POLL);
        idle_since = if all_idle(program) { idle_since.or_else(|| Some(Instant::now())) } else { None };
        if let Some(since) = idle_since.filter(|since| since.elapsed() >= Duration::from_secs(1)) {
            return since;
        }
    }
}

fn writes(program: &Program) -> f64 {
    let mut verbs = counted(program, API, &["verb"]);
    verbs.retain(|verb, _| !["get", "list", "watch"].contains(&verb.as_str()));
    // An empty sum would be negative zero.
    verbs.values().sum::<f64>() + 0.0
}

/// What the controller has sent so far.
#[derive(Clone, Copy, Default)]
struct Sent {
    writes: f64,
    to_registry: f64,
    charts: f64,
}

impl Sent {
    fn by(program: &Program) -> Self {
        Self { writes: writes(program), to_registry: total(program, OCI), charts: total(program, PUSHES) }
    }
}

/// The end of a rollout.
struct AllReady {
    at: Instant,
    writes: f64,
}

/// Waits for the bookkeeping of a rollout that `took` this time, and prints what it has sent since `before`.
fn say_writes(
    cluster: &TestCluster,
    program: &Program,
    targets: usize,
    (before, ready, took): (Sent, &AllReady, Duration),
) {
    let ended = until_idle(cluster, program) - ready.at + took;
    let (after, each) = (Sent::by(program), |writes: f64| (writes - before.writes) / targets as f64);
    say("  the bookkeeping has ended after, s", format!("{:.2}", ended.as_secs_f64()));
    say(
        "  writes per Target until all are ready, and in total",
        format!("{:.2} {:.2}", each(ready.writes), each(after.writes)),
    );
    let per_chart = (after.to_registry - before.to_registry) / (after.charts - before.charts);
    say("  requests to the registry per chart", format!("{per_chart:.2}"));
}

/// The most resident memory so far, in MiB.
fn peak_memory(program: &Program) -> f64 {
    let status = proc_file(program.id(), "status");
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap_or_default();
    line.trim().trim_end_matches(" kB").parse::<f64>().unwrap_or_default() / 1024.0
}

/// CPU time in seconds and resident memory in MiB.
fn spent(program: &Program) -> (f64, f64) {
    let statm = proc_file(program.id(), "statm");
    let pages: f64 = statm.split(' ').nth(1).and_then(|pages| pages.parse().ok()).unwrap_or_default();
    (cpu_seconds(program.id()), pages * 4096.0 / f64::from(1 << 20))
}

fn proc_file(process: u32, file: &str) -> String {
    std::fs::read_to_string(format!("/proc/{process}/{file}")).unwrap_or_default()
}

fn cpu_seconds(process: u32) -> f64 {
    let stat = proc_file(process, "stat");
    // utime and stime, in hundredths of a second.
    let ticks = stat.rsplit(") ").next().unwrap_or_default().split(' ').skip(11).take(2);
    ticks.filter_map(|ticks| ticks.parse::<f64>().ok()).sum::<f64>() / 100.0
}

/// The servers and this process, with their names.
struct Processes(Vec<(&'static str, u32)>);

impl Processes {
    fn of(cluster: &TestCluster, registry: Option<&Registry>) -> Self {
        let servers = registry.into_iter().flat_map(|registry| {
            let cluster = &cluster.api_server().processes;
            [
                ("kube-apiserver", &cluster.api),
                ("etcd", &cluster.etcd),
                ("garbage collector", &cluster.controllers),
                ("registry", &registry.process),
            ]
        });
        let servers = servers.filter_map(|(name, process)| Some((name, process.id()?)));
        Self(servers.chain([("benchmark", std::process::id())]).collect())
    }

    /// Runs `work`, which returns when it was done. Prints its duration, and the CPU time of each process.
    fn measure(&self, what: &str, work: impl FnOnce() -> Instant) -> Duration {
        let before: Vec<f64> = self.0.iter().map(|(_, process)| cpu_seconds(*process)).collect();
        let began = Instant::now();
        let took = work() - began;
        say(&format!("{what}, s"), format!("{:.2}", took.as_secs_f64()));
        let cpu = self.0.iter().zip(before);
        let cpu =
            cpu.map(|((name, process), before)| format!("{name} {:.1}", cpu_seconds(*process) - before));
        say("  CPU of the other processes, s", cpu.collect::<Vec<_>>().join(", "));
        took
    }

    /// Returns how long `simple` needs to repeat the results of the last rollout.
    fn measure_copy(&self, simple: &mut SimpleClient<'_>, targets: usize) -> Duration {
        let writes = simple.changes();
        let each = writes.count() as f64 / targets as f64;
        self.measure(&format!("a simple client, with {each:.1} API requests per Target"), || {
            simple.write(writes);
            Instant::now()
        })
    }
}

fn object(kind: &str, metadata: Value, spec: Value) -> Value {
    json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec })
}

fn release(name: &str, version: &str) -> Value {
    let spec =
        json!({ "componentVersionRef": { "name": version }, "uniqueName": name, "values": { "a": 1 } });
    object("Release", json!({ "name": name }), spec)
}

fn install(cluster: &TestCluster, simple: &SimpleClient<'_>, targets: usize) {
    cluster.install_examples_of(|kind| !matches!(kind, "Target" | "Release" | "ReleaseBinding" | "Profile"));
    let releases = releases();
    for (name, version) in &releases {
        cluster.ensure(&cluster.fleet("releases"), &release(name, version));
    }
    let mut objects = Vec::new();
    for number in 0..targets {
        let target = format!("target-{number}");
        for (release, _) in &releases {
            let spec = json!({ "targetRef": { "name": target }, "releaseRef": { "name": release } });
            let metadata = json!({ "name": format!("{target}-{release}") });
            objects.push((cluster.fleet("releasebindings"), object("ReleaseBinding", metadata, spec)));
        }
        let registry = json!({ "name": "charts", "namespace": cluster.namespace("platform") });
        let spec = json!({ "renderRegistryRef": registry });
        objects.push((cluster.fleet("targets"), object("Target", json!({ "name": target }), spec)));
    }
    let writes = objects.into_iter().map(|(path, object)| Write(Method::POST, path, object));
    cluster.runtime.block_on(simple.send_all(writes.collect()));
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
fn until_ready(cluster: &TestCluster, program: &Program, targets: usize, version: usize) -> AllReady {
    // Lists would cost the API server as much as many writes. So the controller's metrics are polled first.
    loop {
        let now = Instant::now();
        let unpushed = ((targets * version) as f64 - total(program, PUSHES)).max(0.0);
        if unpushed < 0.5
            && total(program, "solar_targets{ready=\"True\"") >= targets as f64
            && let writes = writes(program)
            && ready(cluster, version) == targets
        {
            return AllReady { at: now, writes };
        }
        // No Target needs less than 2 ms, so the end is not missed.
        cluster.pause(POLL / 5 + Duration::from_millis(2).mul_f64(unpushed));
    }
}

/// Returns how long the change of a Release for one Target takes while a shared Release is rolled out to all others.
fn urgent_change(cluster: &TestCluster, program: &Program) -> Duration {
    let until_version = |version: u64| {
        let has_arrived = |target: Value| {
            test_cluster::is_ready(&target) && target["status"]["bootstrapVersion"].as_u64() >= Some(version)
        };
        while !cluster.get(&cluster.fleet("targets/solo")).is_some_and(has_arrived) {
            cluster.pause(POLL / 5);
        }
    };
    cluster.ensure(&cluster.fleet("releases"), &release("urgent", RELEASES[0].1));
    let spec = json!({ "targetRef": { "name": "solo" }, "releaseRef": { "name": "urgent" } });
    cluster.ensure(
        &cluster.fleet("releasebindings"),
        &object("ReleaseBinding", json!({ "name": "solo" }), spec),
    );
    let spec =
        json!({ "renderRegistryRef": { "name": "charts", "namespace": cluster.namespace("platform") } });
    cluster.ensure(&cluster.fleet("targets"), &object("Target", json!({ "name": "solo" }), spec));
    until_version(1);
    until_idle(cluster, program);
    let change = json!({ "spec": { "values": { "a": 3 } } });
    cluster.patch(&cluster.fleet("releases/one"), &change);
    cluster.pause(Duration::from_secs(2));
    let began = Instant::now();
    cluster.patch(&cluster.fleet("releases/urgent"), &change);
    until_version(2);
    began.elapsed()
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

/// Delays the requests of the controller and the simple client, to the API server and to the registry.
fn move_far_away(cluster: &mut TestCluster) {
    say("added to each request", format!("{:?}", distance::ROUND_TRIP));
    cluster.registry = distance::far_from(&cluster.runtime, &cluster.registry);
    let path = cluster.path("kubeconfig");
    let text = std::fs::read_to_string(&path).expect("a kubeconfig");
    let config = Kubeconfig::from_yaml(&text).expect("a kubeconfig");
    let url = config.clusters.into_iter().find_map(|named| named.cluster?.server).expect("a server");
    let near = url.split('/').nth(2).expect("a host");
    let far = distance::far_from(&cluster.runtime, near);
    std::fs::write(path, text.replace(near, &far)).expect("a kubeconfig");
}

/// Measures one fleet, and returns its row of the table.
fn run(kind: ServerKind, targets: usize, build: impl Fn() -> Command) -> Option<String> {
    if has_argument("applications") {
        applications::run(targets, build).expect("the servers of `make tools`");
        return None;
    }
    if has_argument("recover") {
        recover::run(targets, build).expect("the servers of `make tools`");
        return None;
    }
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
    println!("{kind:?}: {targets} Targets with {} shared releases", releases().len());
    if has_argument("far") {
        move_far_away(&mut cluster);
    }
    install_crds(&cluster, build());
    let processes = Processes::of(&cluster, registry.as_ref());
    let mut simple = SimpleClient::new(&cluster);
    install(&cluster, &simple, targets);
    let alone: &[&str] = if has_argument("removals") {
        &["--leader-elect=false", test_cluster::ALL_NAMESPACES]
    } else {
        let installed = simple.changes();
        simple.write(installed);
        // The tests delete replaced charts at once; users keep them.
        &["--leader-elect=false", "--stale-grace=1h", "--keep-bootstraps=3"]
    };
    let start = |process| cluster.run_command(build(), &cluster.kubeconfig(process), alone);
    let (mut program, mut all_ready) = (None, None);
    let took = processes.measure("from the start of the process until all are ready", || {
        all_ready.insert(until_ready(&cluster, program.insert(start("run")), targets, 1)).at
    });
    let mut program = program.expect("the controller runs");
    say_writes(&cluster, &program, targets, (Sent::default(), &all_ready.take().expect("the end"), took));
    let (cpu, memory) = spent(&program);
    let each = targets as f64;
    say("CPU of the process, s, and ms per Target", format!("{cpu:.2} {:.2}", cpu * 1e3 / each));
    say("resident, MiB", format!("{memory:.0}"));
    let requests =
        cluster.requests("run").iter().filter(|request| request.verb != "watch").count() as f64 / each;
    say("API requests per Target in the server's log, without watches", format!("{requests:.1}"));
    let by_kind = counted(&program, API, &["verb", "kind"]);
    say("  by verb and kind", since(&by_kind, &BTreeMap::new()));
    say("registry requests", since(&counted(&program, OCI, &["operation", "code"]), &BTreeMap::new()));
    let pushes = total(&program, PUSHES);
    say("manifests pushed, and different charts", format!("{pushes:.0} {}", targets + releases().len()));
    if has_argument("removals") {
        removals::run(&cluster, &program, targets, 1);
        say("peak memory of the process, MiB", format!("{:.0}", peak_memory(&program)));
        return None;
    }
    let idle_since = Instant::now();
    let bare = processes.measure_copy(&mut simple, targets);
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
    let cpu = spent(&program).0;
    let before = Sent::by(&program);
    let changed = processes.measure("one changed Release, until all are ready", || {
        cluster.patch(&cluster.fleet("releases/one"), &json!({ "spec": { "values": { "a": 2 } } }));
        all_ready.insert(until_ready(&cluster, &program, targets, 2)).at
    });
    say_writes(&cluster, &program, targets, (before, &all_ready.expect("the end"), changed));
    say("  CPU, s", format!("{:.2}", spent(&program).0 - cpu));
    say(
        "  renders, and different charts",
        format!("{:.0} {}", total(&program, "solar_renders_total{") - rendered, targets + 1),
    );
    say("  API requests", since(&counted(&program, API, &["verb", "kind"]), &api));
    say("  registry requests", since(&counted(&program, OCI, &["operation", "code"]), &oci));
    let bare_change = processes.measure_copy(&mut simple, targets);
    if has_argument("brief") {
        say("peak memory of the process, MiB", format!("{:.0}", peak_memory(&program)));
        return Some(format!("{row} {memory:.0} MiB | {changed:.1?} | {bare_change:.1?} | |"));
    }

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

    say("peak memory of the process, MiB", format!("{:.0}", peak_memory(&program)));
    program.signal(test_bed::Signal::TERM);
    cluster.exit_code(&mut program);
    let began = Instant::now();
    let program = start("again");
    until_idle(&cluster, &program);
    say("a restart until idle, s", format!("{:.2}", began.elapsed().as_secs_f64()));
    say("  CPU, s, and resident, MiB", format!("{:.2} {:.0}", spent(&program).0, spent(&program).1));
    say("  API requests", since(&counted(&program, API, &["verb"]), &BTreeMap::new()));
    say("  of these, writes", format!("{:.0}", writes(&program)));
    let (api, cpu) = (counted(&program, API, &["verb"]), spent(&program).0);
    cluster.pause(IDLE_TIME);
    say("idle for 30 s: API requests", since(&counted(&program, API, &["verb"]), &api));
    say(
        "  CPU, ms, and resident, MiB",
        format!("{:.0} {:.0}", (spent(&program).0 - cpu) * 1e3, spent(&program).1),
    );
    let urgent = urgent_change(&cluster, &program);
    say("a change for one other Target during a rollout, s", format!("{:.2}", urgent.as_secs_f64()));
    Some(format!("{row} {memory:.0} MiB | {changed:.1?} | {bare_change:.1?} | {urgent:.1?} |"))
}
