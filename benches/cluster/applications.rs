//! A first delivery as a team makes it: the Targets exist, and then all Releases appear at once, each with `chart` and
//! `targetSelector`. Then one Release changes.
//!
//! With the argument `reports`, simulated clusters install the charts and report, so that the Releases count their Targets. The rendered
//! charts then go to the embedded registry, from which these clusters read. With `keep`, the fleet runs on, for `benches/commands.sh`.

use std::process::Command;
use std::time::{Duration, Instant};

use http::Method;
use oci_registry::{Endpoint, HttpOptions, RegistryClient};
use serde_json::{Value, json};
use solar_api::names::SIMULATE_LABEL;
use solar_controller::adapters::clock::Clock;
use solar_controller::cli::dev::clusters;
use test_bed::{Generation, Registry};
use test_support::components::chart;
use test_support::program::Program;
use test_support::test_cluster::{self, ServerKind, TestCluster};

use crate::simple_client::{SimpleClient, Write};
use crate::{API, POLL, PUSHES, Processes};
use crate::{
    counted, has_argument, install_crds, object, peak_memory, releases, say, since, spent, total, until_idle,
    writes,
};

/// The verb and the kind of a status write. These Releases have no stages, so the controller patches nothing else of them.
const RELEASE_STATUSES: &str = "patch Release";

/// A controller with its Targets.
struct Fleet<'a> {
    cluster: &'a TestCluster,
    program: Program,
    processes: Processes,
    targets: usize,
}

/// Measures one fleet.
pub fn run(targets: usize, build: impl Fn() -> Command) -> Option<()> {
    let cluster = &TestCluster::without_crds(ServerKind::Real, "bench")?;
    install_crds(cluster, build());
    let registry = Registry::builder(Generation::Three).start()?;
    let names: Vec<_> = releases().into_iter().map(|(name, _)| name).collect();
    println!("{targets} Targets, and {} Releases that select them", names.len());
    cluster.install_namespaces();
    let simple = SimpleClient::new(cluster);
    let create = |plural: &str, objects: Vec<Value>| {
        let writes = objects.into_iter().map(|object| Write(Method::POST, cluster.fleet(plural), object));
        cluster.runtime.block_on(simple.send_all(writes.collect()));
    };
    let application = |name: &str, ring: &str| {
        let chart = json!({ "url": publish(cluster, &registry, name), "version": "1.0.0" });
        let selector = json!({ "matchLabels": { "ring": ring } });
        let spec = json!({ "chart": chart, "uniqueName": name, "targetSelector": selector, "targetNamespace": name, "values": { "a": 1 } });
        object("Release", json!({ "name": name }), spec)
    };
    let has_reports = has_argument("reports");
    let target = |name: &str, ring: &str| {
        let spec =
            json!({ "renderRegistryRef": { "name": if has_reports { "embedded" } else { "charts" } } });
        object("Target", json!({ "name": name, "labels": { "ring": ring, SIMULATE_LABEL: "running" } }), spec)
    };
    let data = json!({ "username": "solar", "password": "solar-dev" });
    let secret = json!({ "metadata": { "name": "login" }, "stringData": data });
    cluster.ensure(&format!("/api/v1/namespaces/{}/secrets", cluster.namespace("fleet")), &secret);
    let registry_at = |name: &str, host: &str| {
        let spec = json!({ "hostname": host, "plainHTTP": true, "solarSecretRef": { "name": "login" } });
        object("Registry", json!({ "name": name }), spec)
    };
    create("registries", vec![registry_at("charts", &registry.host())]);
    if has_reports {
        create("registries", vec![registry_at("embedded", &cluster.registry)]);
        cluster.runtime.spawn(clusters::simulate(
            cluster.client.clone(),
            cluster.store.clone(),
            Clock::machine(),
        ));
    }
    let all = (0..targets).map(|number| target(&format!("target-{number}"), "all"));
    create("targets", all.chain([target("solo", "solo")]).collect());
    create("releases", vec![application("urgent", "solo")]);
    let applications: Vec<_> = names.iter().map(|name| application(name, "all")).collect();

    let flags = ["--leader-elect=false", "--discovery", "--stale-grace=1h", "--keep-bootstraps=3"];
    let program = cluster.run_command(build(), &cluster.kubeconfig("run"), &flags);
    let fleet = Fleet { cluster, program, processes: Processes::of(cluster, Some(&registry)), targets };
    fleet.until_solo_has(1);
    until_idle(cluster, &fleet.program);

    fleet.measure("new applications", ("workload", targets * names.len()), || {
        let began = Instant::now();
        create("releases", applications);
        for quarter in 1..=3 {
            fleet.until(|| fleet.ready() >= (targets * quarter / 4) as f64);
            let figures =
                [began.elapsed(), fleet.fix(quarter + 1)].map(|it| format!("{:.2}", it.as_secs_f64()));
            say(
                &format!("{quarter}/4 are ready after, and a fix for another Target takes, s"),
                figures.join(" "),
            );
        }
    });
    for value in [2, 3] {
        fleet.measure("one changed Release", ("Target", targets), || {
            let pushes = total(&fleet.program, PUSHES) + targets as f64;
            cluster.patch(&cluster.fleet("releases/one"), &json!({ "spec": { "values": { "a": value } } }));
            fleet.until(|| total(&fleet.program, PUSHES) > pushes);
        });
    }
    if has_argument("keep") {
        let (kubeconfig, namespace) = (cluster.path("kubeconfig"), cluster.namespace("fleet"));
        println!("Until you press Enter, the fleet runs: {} {namespace}", kubeconfig.display());
        let line = cluster.runtime.spawn_blocking(|| std::io::stdin().read_line(&mut String::new()));
        cluster.runtime.block_on(line).ok()?.ok()?;
    }
    Some(())
}

/// Pushes a chart, and returns its address.
fn publish(cluster: &TestCluster, registry: &Registry, name: &str) -> String {
    let (endpoint, repository) = (Endpoint::anonymous(registry.host(), true), format!("charts/{name}"));
    cluster.runtime.block_on(async {
        let client = RegistryClient::over_http(&HttpOptions::default()).expect("a client");
        client.push(&endpoint, &repository, "1.0.0", &chart("1.0.0", "")).await.expect("a push");
    });
    format!("oci://{}/{repository}", registry.host())
}

impl Fleet<'_> {
    fn until(&self, is_done: impl Fn() -> bool) {
        while !is_done() {
            self.cluster.pause(POLL);
        }
    }

    /// Returns the number of ready Targets, without `solo`.
    fn ready(&self) -> f64 {
        total(&self.program, "solar_targets{ready=\"True\"") - 1.0
    }

    fn until_solo_has(&self, version: usize) {
        let has_arrived = |target: Value| {
            test_cluster::is_ready(&target) && target["status"]["bootstrapVersion"] == version
        };
        while !self.cluster.get(&self.cluster.fleet("targets/solo")).is_some_and(has_arrived) {
            self.cluster.pause(POLL / 5);
        }
    }

    /// Returns how long it takes to give the Target `solo` this `version`.
    fn fix(&self, version: usize) -> Duration {
        let (began, change) = (Instant::now(), json!({ "spec": { "values": { "a": version } } }));
        self.cluster.patch(&self.cluster.fleet("releases/urgent"), &change);
        self.until_solo_has(version);
        began.elapsed()
    }

    /// Runs `begin`, waits until all is done, and prints the cost for each of `count` units.
    fn measure(&self, what: &str, (unit, count): (&str, usize), begin: impl FnOnce()) {
        let (program, requests) = (&self.program, counted(&self.program, API, &["verb", "kind"]));
        let reconciles = || counted(program, "solar_reconciles_total{", &["kind"]);
        let (cpu, written, reconciled) = (spent(program).0, writes(program), reconciles());
        let statuses =
            || counted(program, API, &["verb", "kind"]).get(RELEASE_STATUSES).copied().unwrap_or_default();
        let earlier_statuses = statuses();
        let took = self.processes.measure(&format!("{what}, until the bookkeeping has ended"), || {
            let began = Instant::now();
            begin();
            self.until(|| self.ready() >= self.targets as f64);
            say("all are ready after, s", format!("{:.2}", began.elapsed().as_secs_f64()));
            until_idle(self.cluster, program)
        });
        let totals = [took.as_secs_f64() * 1e3, (spent(program).0 - cpu) * 1e3, writes(program) - written];
        let each = totals.map(|total| format!("{:.2}", total / count as f64));
        say(&format!("  per {unit}: ms, the controller's CPU in ms, writes"), each.join(" "));
        let rate = (statuses() - earlier_statuses) / took.as_secs_f64();
        say("  status writes of Releases per second", format!("{rate:.1}"));
        say("  API requests", since(&counted(program, API, &["verb", "kind"]), &requests));
        say("  reconciles", since(&reconciles(), &reconciled));
        say("  peak memory of the process, MiB", format!("{:.0}", peak_memory(program)));
    }
}
