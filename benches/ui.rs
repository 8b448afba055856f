//! The time, the size and the memory of `ui` for a large fleet. The controller renders all Targets first, so that `ui` reads
//! their finished RenderTasks, RenderArtifacts and RenderBindings. Each Target has three Releases and a report, and every
//! tenth one fails. An argument sets the number of Targets. Asserts nothing.
#![allow(clippy::disallowed_methods, clippy::print_stdout, reason = "a measurement")]

#[path = "../tests/support/program.rs"]
mod program;
#[path = "../tests/servers/test_cluster.rs"]
#[allow(dead_code, reason = "tests use all of it")]
mod test_cluster;

use std::time::{Duration, Instant};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, json};
use solar_api::TargetReportSpec;
use solar_controller::cli::dev::cluster::{SimulatedCluster, StoredCharts};

use crate::program::Program;
use crate::test_cluster::{ServerKind, TestCluster};

const RELEASES: [&str; 3] = ["one", "two", "three"];

fn main() {
    let targets: usize = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(10_000);
    let cluster = TestCluster::new(ServerKind::Embedded, "ui").unwrap();
    deliver(&cluster, targets);
    for kind in solar_fleet::DELIVERIES {
        println!("{kind}: {}", cluster.embedded_server().unwrap().objects(kind).count());
    }
    let address = format!("127.0.0.1:{}", test_bed::free_port());
    let mut command = program::program();
    command.args(["ui", "--address", &address, "--kubeconfig"]).arg(cluster.path("kubeconfig"));
    let (ui, began) = (Program::start(command, cluster.folder.path()), Instant::now());
    while !matches!(program::get(&address, "/catalog"), (200, page) if !page.contains("Still loading")) {
        cluster.pause(Duration::from_millis(200));
    }
    println!("{targets} Targets are listed after {:.1?}", began.elapsed());
    let fleet = cluster.namespace("fleet");
    for path in [
        "/",
        "/?group=release",
        "/releases",
        &format!("/releases/{fleet}/one"),
        &format!("/targets/{fleet}/target-0"),
    ] {
        let began = Instant::now();
        let (status, page) = program::get(&address, path);
        let title = page.split_once("<h1>").and_then(|(_, rest)| rest.split('<').next()).unwrap_or_default();
        println!("{path}: {status}, {} KB in {:.0?}: {title}", page.len() / 1_000, began.elapsed());
    }
    let status = std::fs::read_to_string(format!("/proc/{}/status", ui.id())).unwrap_or_default();
    println!(
        "{}",
        status
            .lines()
            .filter(|it| it.starts_with("VmHWM") || it.starts_with("VmRSS"))
            .collect::<Vec<_>>()
            .join("\n")
    );
}

/// Lets the controller deliver the Releases to this number of Targets, and judge their reports. It ends afterwards.
fn deliver(cluster: &TestCluster, targets: usize) {
    let server = cluster.embedded_server().unwrap();
    cluster.install_examples_of(|kind| !matches!(kind, "Target" | "Release" | "ReleaseBinding" | "Profile"));
    let install = |kind: &str, name: &str, spec: Value| {
        let metadata =
            json!({ "name": name, "namespace": cluster.namespace("fleet"), "labels": { "region": "eu" } });
        server.install(json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec })).unwrap();
    };
    for name in RELEASES {
        install(
            "Release",
            name,
            json!({ "componentVersionRef": { "name": "podinfo-6.7.0" }, "uniqueName": name }),
        );
    }
    let registry = json!({ "name": "charts", "namespace": cluster.namespace("platform") });
    for target in (0..targets).map(|number| format!("target-{number}")) {
        for release in RELEASES {
            let spec = json!({ "targetRef": { "name": target }, "releaseRef": { "name": release } });
            install("ReleaseBinding", &format!("{target}-{release}"), spec);
        }
        // No cluster falls silent during the measurement.
        install("Target", &target, json!({ "renderRegistryRef": registry, "reportInterval": "1h" }));
    }
    let _controller = cluster.run("run", &["--leader-elect=false"]);
    until_all(cluster, "have a chart", |status| status["chartURL"].is_string());
    for (number, target) in server.objects("Target").collect::<Vec<_>>().iter().enumerate() {
        let mut edge = SimulatedCluster::default();
        edge.install(target["status"]["chartURL"].as_str().unwrap(), &StoredCharts(vec![&cluster.store]));
        let report =
            TargetReportSpec { observed_at: Some(Time(server.now())), ..edge.report(number % 10 == 9) };
        install("TargetReport", target["metadata"]["name"].as_str().unwrap(), json!(report));
    }
    until_all(cluster, "have a judged report", |status| status["reportTime"].is_string());
}

/// Waits until the status of each Target `is_done`. That takes longer than a test may wait.
fn until_all(cluster: &TestCluster, what: &str, is_done: impl Fn(&Value) -> bool) {
    loop {
        let targets = cluster.embedded_server().unwrap().objects("Target");
        let open = targets.filter(|target| !is_done(&target["status"])).count();
        if open == 0 {
            return;
        }
        println!("waiting until {open} more Targets {what}");
        cluster.pause(Duration::from_secs(5));
    }
}
