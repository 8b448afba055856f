//! The cost of reports: the memory and the writes of `run` for a fleet before and after it
//! reports, the memory of an agent with 200 Releases, 5,000 Deployments and 5,000 Pods, its reports while Pods come, go and
//! crash, and the cost of stages and of `plan`.
//! An argument sets the number of Targets; 0 only measures the agent. `edits` only compares edits of Targets with a change of the
//! Release. Asserts nothing.
#![allow(
    clippy::disallowed_methods,
    clippy::cast_precision_loss,
    clippy::print_stdout,
    reason = "a measurement"
)]

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use flux_model::kubelet::{Pod, Program as InContainer};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, json};
use solar_api::TargetReportSpec;
use solar_controller::cli::dev::cluster::{SimulatedCluster, StoredCharts};
use test_support::flux_objects;
use test_support::program;
use test_support::program::Program;
use test_support::test_cluster::{AuditedApiServer, ServerKind, TestCluster, merge_patch};

const RELEASES: [&str; 3] = ["one", "two", "three"];
/// Long enough for actors to be passivated.
const IDLE_TIME: Duration = Duration::from_secs(20);

fn main() {
    let targets = std::env::args().find_map(|argument| argument.parse().ok());
    if std::env::args().any(|it| it == "edits") {
        return edits(targets.unwrap_or(1_000));
    }
    agent();
    match targets.unwrap_or(10_000) {
        0 => {}
        targets => fleet(targets),
    }
}

/// Returns a line of /proc/PID/status in MiB.
fn memory(process: u32, field: &str) -> f64 {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    let kib =
        status.lines().find_map(|line| line.strip_prefix(field)?.split_whitespace().next()?.parse().ok());
    kib.unwrap_or(f64::NAN) / 1_024.0
}

/// Sums the series that start with `name` and contain `part`.
fn metric(program: &Program, name: &str, part: &str) -> f64 {
    let text = program::get(&program.metrics, "/metrics").1;
    let series = text.lines().filter(|line| line.starts_with(name) && line.contains(part));
    series.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum()
}

fn object(cluster: &TestCluster, kind: &str, name: &str, spec: Value) -> Value {
    let metadata = json!({ "name": name, "namespace": cluster.namespace("fleet") });
    json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec })
}

/// Creates or changes an object in `flux-system`, with its status.
fn put(cluster: &TestCluster, object: &Value) {
    let [version, kind, name] =
        [&object["apiVersion"], &object["kind"], &object["metadata"]["name"]].map(|it| it.as_str().unwrap());
    let plural = format!("{}s", kind.to_lowercase()).replace("ys", "ies");
    let collection =
        format!("/{}/{version}/namespaces/flux-system/{plural}", if kind == "Pod" { "api" } else { "apis" });
    let path = format!("{collection}/{name}/status");
    let write_status = || cluster.send(merge_patch(&path), &json!({ "status": object["status"] }));
    if write_status().is_err() {
        cluster.ensure(&collection, object);
        write_status().unwrap();
    }
}

/// Needs kube-apiserver, because the embedded one has no Deployments.
fn agent() {
    let Some(server) = AuditedApiServer::start(test_bed::Cluster::builder()) else { return };
    // The garbage collector would delete the Pods, whose ReplicaSets do not exist.
    server.processes.controllers.pause();
    let cluster = TestCluster::over(server, "agent");
    cluster.install_crds();
    cluster.install_examples();
    for crd in flux_objects::flux_crds() {
        cluster.ensure("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &crd);
        let [group, version, plural] = ["/spec/group", "/spec/versions/0/name", "/spec/names/plural"]
            .map(|path| crd.pointer(path).unwrap().as_str().unwrap());
        cluster.until("the CRD is served", None, || {
            cluster.get(&format!("/apis/{group}/{version}/{plural}")).is_some()
        });
    }
    cluster.ensure("/api/v1/namespaces", &json!({ "metadata": { "name": "flux-system" } }));
    let install = |version: &str| {
        let mut objects = flux_objects::level("bootstrap", &json!({}), version).to_vec();
        for name in (0..200).map(|number| format!("release-{number}")) {
            let mut release = flux_objects::release(&name, version);
            let entry = |number| json!({ "id": format!("flux-system_{name}-{number}_apps_Deployment") });
            release[2]["status"]["inventory"] = json!({ "entries": (0..25).map(entry).collect::<Vec<_>>() });
            objects.extend(release);
        }
        for object in objects {
            put(&cluster, &object);
        }
    };
    let set_available = |release: u32, number: u32, pods| {
        let [name, release] = [format!("release-{release}-{number}"), format!("release-{release}-app")];
        put(&cluster, &flux_objects::deployment(&name, &release, pods));
    };
    cluster.ensure(
        "/api/v1/namespaces/flux-system/serviceaccounts",
        &json!({ "metadata": { "name": "default" } }),
    );
    let now = || jiff::Timestamp::from_second(jiff::Timestamp::now().as_second()).unwrap();
    let set_pod = |deployment: &str, number: u32, pod: &Pod| {
        put(&cluster, &flux_objects::pod(deployment, number, &pod.status(&[("app", "app")])));
    };
    for (release, number) in (0..5_000).map(|number| (number / 25, number % 25)) {
        set_available(release, number, 3);
        set_pod(&format!("release-{release}-{number}"), 0, &Pod::new(InContainer::Serves, now()));
    }
    install("0.0.1");
    let mut command = program::program();
    command.args(["agent", &format!("{}/lab", cluster.namespace("fleet"))]);
    for flag in ["--kubeconfig", "--management-kubeconfig"] {
        command.arg(flag).arg(cluster.path("kubeconfig"));
    }
    let agent = Program::start(command, cluster.folder.path());
    for version in 1..=5 {
        let chart = format!("0.0.{version}");
        install(&chart);
        cluster.until("the agent has reported", Some(&agent.log), || {
            let report = cluster.get(&cluster.fleet("targetreports/lab")).unwrap_or_default();
            let releases = report["spec"]["releases"].as_array().into_iter().flatten();
            releases.filter(|it| it["health"]["state"] == "Healthy" && it["chartVersion"] == *chart).count()
                == 200
        });
    }
    let [resident, peak, own] = ["VmRSS:", "VmHWM:", "RssAnon:"].map(|field| memory(agent.id(), field));
    println!(
        "an agent with 200 Releases, 5,000 Deployments and 5,000 Pods after five upgrades: {resident:.1} MiB, peak {peak:.1} MiB, without its code {own:.1} MiB"
    );
    let report = || cluster.get(&cluster.fleet("targetreports/lab")).unwrap();
    let writes = || report()["metadata"]["generation"].as_i64().unwrap();
    let before = writes();
    for number in 1..=60 {
        for (program, available) in [(InContainer::FailsProbe, 2), (InContainer::Serves, 3)] {
            set_pod("release-0-0", number, &Pod::new(program, now()));
            set_available(0, 0, available);
            cluster.pause(Duration::from_millis(500));
        }
        cluster.delete(
            &format!("/api/v1/namespaces/flux-system/pods/release-0-0-1-{}", number - 1),
            "Background",
        );
    }
    println!("a Pod that is replaced every second: {} reports in a minute", writes() - before);
    let (before, mut pod) = (writes(), Pod::new(InContainer::CrashesAfter(2), now()));
    for _ in 0..60 {
        while pod.step(now()).is_some() {}
        set_pod("release-0-0", 60, &pod);
        cluster.pause(Duration::from_secs(1));
    }
    println!(
        "a container that crashes 2 s after each start: {} reports in the first minute",
        writes() - before
    );
}

fn fleet(targets: usize) {
    let cluster = TestCluster::new(ServerKind::Embedded, "reports").unwrap();
    let server = cluster.embedded_server().unwrap();
    cluster.install_examples_of(|kind| !matches!(kind, "Target" | "Release" | "ReleaseBinding" | "Profile"));
    let install = |kind, name: &str, spec| server.install(object(&cluster, kind, name, spec)).unwrap();
    for name in RELEASES {
        install(
            "Release",
            name,
            json!({ "componentVersionRef": { "name": "podinfo-6.7.0" }, "uniqueName": name }),
        );
    }
    for number in 0..targets {
        let target = format!("target-{number}");
        for release in RELEASES {
            let spec = json!({ "targetRef": { "name": target }, "releaseRef": { "name": release } });
            install("ReleaseBinding", &format!("{target}-{release}"), spec);
        }
        let registry = json!({ "name": "charts", "namespace": cluster.namespace("platform") });
        let mut object = object(
            &cluster,
            "Target",
            &target,
            json!({ "renderRegistryRef": registry, "reportInterval": "1h" }),
        );
        object["metadata"]["labels"] = json!({ "ring": (number % 5).to_string() });
        server.install(object).unwrap();
    }
    let flags = ["--leader-elect=false", "--stale-grace=1h", "--keep-bootstraps=3"];
    let program = cluster.run("run", &flags);
    let all = targets as f64;
    let until = |name: &str, part: &str, count: f64| {
        while metric(&program, name, part) < count {
            cluster.pause(Duration::from_secs(1));
        }
    };
    let writes = || {
        ["create", "patch", "delete"]
            .map(|verb| metric(&program, "solar_api_requests_total", verb))
            .iter()
            .sum::<f64>()
    };
    // Returns the memory and the writes once the controller is idle.
    let idle = || {
        cluster.pause(IDLE_TIME);
        (memory(program.id(), "VmRSS:"), writes())
    };
    let report = || {
        for target in server.objects("Target") {
            send_report(&cluster, &target, false);
        }
        until("solar_targets_installed", "UpToDate", all);
    };
    let change = |number: u32| {
        cluster.patch(&cluster.fleet("releases/one"), &json!({ "spec": { "values": { "a": number } } }));
        until("solar_oci_requests_total", "push_manifest", all * f64::from(number + 1));
        until("solar_targets{", "ready=\"True\"", all);
    };
    until("solar_targets{", "ready=\"True\"", all);
    let (first, at_start) = idle();
    println!("{targets} Targets with three Releases each, without reports: {first:.0} MiB");
    change(1);
    let (without, after_change) = idle();
    println!(
        "a change without reports: {:.2} writes per Target, then {without:.0} MiB",
        (after_change - at_start) / all
    );
    report();
    let (with, reported) = idle();
    println!("with reports: {with:.0} MiB, which is {:.0} MiB more", with - without);
    report();
    let (_, after_heartbeats) = idle();
    println!("a heartbeat of each: {:.0} writes", after_heartbeats - reported);
    change(2);
    report();
    println!("a change with reports: {:.2} writes per Target", (idle().1 - after_heartbeats) / all);
    plan(&cluster);
    stages(&cluster, &program, all);
    soaks(&cluster, &program, all);
}

/// Measures three Releases in five stages, of which one takes values from its Targets. The gate needs no reports.
fn edits(targets: usize) {
    let cluster = TestCluster::new(ServerKind::Embedded, "edits").unwrap();
    let (server, path) = (cluster.embedded_server().unwrap(), cluster.fleet("releases/one"));
    cluster.install_examples_of(|kind| !matches!(kind, "Target" | "Release" | "ReleaseBinding" | "Profile"));
    let ring = |ring: usize| json!({ "matchLabels": { "ring": ring.to_string() } });
    let stages: Vec<_> =
        (0..5).map(|at| json!({ "name": format!("s{at}"), "targetSelector": ring(at) })).collect();
    for name in RELEASES {
        let key = if name == "one" { "proxy" } else { "host" };
        let spec = json!({
            "componentVersionRef": { "name": "podinfo-6.7.0" }, "uniqueName": name, "targetSelector": {},
            "overrides": [{ "targetSelector": ring(0), "values": { "small": true } }],
            "valuesFromTarget": [{ "from": format!("userdata.{key}"), "to": key }],
            "rollout": { "gate": "Rendered", "stages": stages },
        });
        server.install(object(&cluster, "Release", name, spec)).unwrap();
    }
    let names: Vec<_> = (0..targets).map(|number| format!("target-{number}")).collect();
    for (number, name) in names.iter().enumerate() {
        let registry = json!({ "name": "charts", "namespace": cluster.namespace("platform") });
        let spec = json!({ "renderRegistryRef": registry, "userdata": { "host": name, "proxy": "old" } });
        let mut target = object(&cluster, "Target", name, spec);
        target["metadata"]["labels"] = ring(number % 5)["matchLabels"].take();
        server.install(target).unwrap();
    }
    let program = cluster.run(
        "run",
        &["--leader-elect=false", "--stale-grace=1h", "--keep-bootstraps=3", "--removal-delay=1s"],
    );
    let all = targets as f64;
    while metric(&program, "solar_targets{", "ready=\"True\"") < all {
        cluster.pause(Duration::from_secs(1));
    }
    cluster.pause(IDLE_TIME);
    let stable = || cluster.get(&path).unwrap()["status"]["rollout"]["stable"].take();
    let counts = || {
        let writes =
            ["create", "patch", "delete"].map(|verb| metric(&program, "solar_api_requests_total", verb));
        (
            writes.iter().sum::<f64>(),
            metric(&program, "solar_oci_requests_total", "push_manifest"),
            server.count("ReleaseRevision"),
        )
    };
    let measure = |what: &str, is_revision: bool, change: &dyn Fn()| {
        let (before, old, began) = (counts(), stable(), Instant::now());
        change();
        while is_revision && stable() == old {
            cluster.pause(Duration::from_millis(50));
        }
        let time = began.elapsed();
        cluster.pause(IDLE_TIME);
        let (after, peak) = (counts(), memory(program.id(), "VmHWM:"));
        let [writes, charts] = [after.0 - before.0, after.1 - before.1].map(|it| it / all);
        println!(
            "{what}: {time:.1?}, {writes:.2} writes and {charts:.2} charts per Target, from {} to {} stored revisions, peak {peak:.0} MiB",
            before.2, after.2
        );
    };
    let edit_all = |patch: Value| {
        for name in &names {
            cluster.patch(&cluster.fleet(&format!("targets/{name}")), &patch);
        }
    };
    measure("a label that changes no value", false, &|| {
        edit_all(json!({ "metadata": { "labels": { "unused": "a" } } }));
    });
    for number in 1..=3 {
        let change = json!({ "spec": { "values": { "a": number } } });
        measure("a change of the Release", true, &|| cluster.patch(&path, &change));
        measure("an edit of all userdata", true, &|| {
            edit_all(json!({ "spec": { "userdata": { "proxy": format!("new-{number}") } } }));
        });
    }
}

/// Reports that the cluster of `target` has its newest charts, or fails with them.
fn send_report(cluster: &TestCluster, target: &Value, is_failing: bool) {
    let (server, mut edge) = (cluster.embedded_server().unwrap(), SimulatedCluster::default());
    edge.install(target["status"]["chartURL"].as_str().unwrap(), &StoredCharts(vec![&cluster.store]));
    let (observed_at, target_uid) =
        (Some(Time(server.now())), target["metadata"]["uid"].as_str().map(Into::into));
    let spec = TargetReportSpec { observed_at, target_uid, ..edge.report(is_failing) };
    server
        .install(object(cluster, "TargetReport", target["metadata"]["name"].as_str().unwrap(), json!(spec)))
        .unwrap();
}

fn plan(cluster: &TestCluster) {
    let spec = json!({ "componentVersionRef": { "name": "podinfo-6.7.1" }, "uniqueName": "two" });
    let file = cluster.path("plan.json");
    std::fs::write(&file, object(cluster, "Release", "two", spec).to_string()).unwrap();
    let mut command = program::program();
    command.arg("plan").arg("-f").arg(file).arg("--kubeconfig").arg(cluster.path("kubeconfig"));
    let began = Instant::now();
    let printed = String::from_utf8(command.output().unwrap().stdout).unwrap();
    println!(
        "plan, with listing the objects: {:.1?} ({})",
        began.elapsed(),
        printed.lines().last().unwrap_or_default()
    );
}

/// Compares a change in five stages with one without. The gate needs no reports, so that they do not count.
fn stages(cluster: &TestCluster, program: &Program, targets: f64) {
    let path = cluster.fleet("releases/one");
    let release = || cluster.get(&path).unwrap();
    let edit = |spec: Value| {
        let requests = || metric(program, "solar_api_requests_total", "");
        let before = requests();
        cluster.patch(&path, &json!({ "spec": spec }));
        move || {
            cluster.pause(IDLE_TIME);
            (requests() - before) / targets
        }
    };
    let until = |field: &str, value: &str| {
        while release()["status"]["rollout"][field] != value {
            cluster.pause(Duration::from_millis(20));
        }
    };
    let pushes = || metric(program, "solar_oci_requests_total", "push_manifest");
    let (before, cost) = (pushes(), edit(json!({ "values": { "a": "plain" } })));
    while pushes() < before + targets {
        cluster.pause(Duration::from_secs(1));
    }
    let plain = cost();
    let stage = |ring: u32| json!({ "name": format!("s{ring}"), "targetSelector": { "matchLabels": { "ring": ring.to_string() } } });
    let cost =
        edit(json!({ "rollout": { "gate": "Rendered", "stages": (0..5).map(stage).collect::<Vec<_>>() } }));
    until("phase", "Complete");
    cost();
    let (before, cost) = (pushes(), edit(json!({ "values": { "a": "staged" } })));
    // One release chart, and a bootstrap chart for each Target of the first stage.
    while pushes() < before + 1.0 + (targets / 5.0).ceil() {
        cluster.pause(Duration::from_millis(100));
    }
    let opened = Instant::now();
    until("stage", "s1");
    println!("from the last push of a stage to the start of the next: {:.1?}", opened.elapsed());
    until("phase", "Complete");
    println!("requests per Target for a change: {plain:.2} without stages, {:.2} in five stages", cost());
}

/// Compares five stages with and without soaks, for clusters that report. Then all Targets fail.
fn soaks(cluster: &TestCluster, program: &Program, targets: f64) {
    let (server, path) = (cluster.embedded_server().unwrap(), cluster.fleet("releases/one"));
    let status = || cluster.get(&path).unwrap()["status"].take();
    let requests = || metric(program, "solar_api_requests_total", "");
    let mut answered = BTreeMap::new();
    let mut roll_out = |soaks: [Option<&str>; 5], is_over: &dyn Fn(&Value) -> bool| {
        let stage = |(ring, soak): (usize, Option<&str>)| json!({ "name": format!("s{ring}"), "targetSelector": { "matchLabels": { "ring": ring.to_string() } }, "soak": soak });
        let rollout = json!({ "gate": "Installed", "stages": soaks.into_iter().enumerate().map(stage).collect::<Vec<_>>() });
        let (before, old) = (requests(), status()["rollout"]["revision"].take());
        cluster.patch(&path, &json!({ "spec": { "values": { "a": soaks }, "rollout": rollout } }));
        while Some(&status()["rollout"]).is_none_or(|state| state["revision"] == old || !is_over(state)) {
            for target in server.objects("Target") {
                let news = json!([target["status"]["chartURL"], target["status"]["reportRequestTime"]]);
                if answered.insert(target["metadata"]["name"].to_string(), news.clone()) != Some(news) {
                    send_report(cluster, &target, false);
                }
            }
            cluster.pause(Duration::from_secs(2));
        }
        cluster.pause(IDLE_TIME);
        (requests() - before) / targets
    };
    // The first change also brings the reports up to date.
    let costs = [[None, None, None, None, Some("1s")], [None; 5], [Some("1s"); 5]];
    let [_, plain, soaked] = costs.map(|soaks| roll_out(soaks, &|state| state["phase"] == "Complete"));
    println!(
        "requests per Target in five stages with reports: {plain:.2} without soaks, {soaked:.2} with soaks"
    );

    roll_out([None, None, None, None, Some("1h")], &|state| state["soakTime"].is_string());
    for target in server.objects("Target") {
        send_report(cluster, &target, true);
    }
    while status()["targets"]["failed"].as_f64() < Some(targets) {
        cluster.pause(Duration::from_secs(1));
    }
    println!("the status of the Release when all Targets fail: {} bytes", status().to_string().len());
}
