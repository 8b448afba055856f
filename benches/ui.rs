//! The time, the size and the memory of `ui` for a large fleet. The controller renders one Target with three Releases, whose
//! objects are then copied; every tenth copy fails. An argument sets the number of Targets. Asserts nothing.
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

const MODEL: &str = "model-target";
const COPIED: [&str; 5] = ["Target", "TargetReport", "ReleaseBinding", "RenderTask", "RenderArtifact"];

fn main() {
    let targets: usize = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(10_000);
    let cluster = TestCluster::new(ServerKind::Embedded, "ui").unwrap();
    let server = cluster.embedded_server().unwrap();
    let objects = model(&cluster);
    for number in 1..targets {
        for (at, object) in objects.iter().enumerate() {
            let mut copy: Value =
                serde_json::from_str(&object.replace(MODEL, &format!("target-{number}"))).unwrap();
            let Value::Object(metadata) = &mut copy["metadata"] else { continue };
            metadata.retain(|key, _| !["uid", "resourceVersion", "ownerReferences"].contains(&&**key));
            if copy["kind"].as_str().unwrap().starts_with("Render") {
                copy["metadata"]["name"] = format!("render-{at}-{number:016}").into();
            } else if copy["kind"] == "TargetReport" {
                copy["spec"]["observedAt"] = json!(Time(server.now()));
            } else if copy["kind"] == "Target" && number % 10 == 0 {
                let installed = copy["status"]["conditions"]
                    .as_array_mut()
                    .unwrap()
                    .iter_mut()
                    .find(|it| it["type"] == "Installed");
                json_patch::merge(
                    installed.unwrap(),
                    &json!({ "status": "False", "reason": "Failed", "message": format!("cause {}", number % 7) }),
                );
            }
            server.install(copy).unwrap();
        }
    }
    let address = format!("127.0.0.1:{}", test_bed::free_port());
    let mut command = program::program();
    command.args(["ui", "--address", &address, "--kubeconfig"]).arg(cluster.path("kubeconfig"));
    let (ui, began) = (Program::start(command, cluster.folder.path()), Instant::now());
    while !matches!(program::get(&address, "/catalog"), (200, page) if !page.contains("Still loading")) {
        cluster.pause(Duration::from_millis(200));
    }
    println!(
        "{targets} Targets with {} objects each are listed after {:.1?}",
        objects.len(),
        began.elapsed()
    );
    let fleet = cluster.namespace("fleet");
    for path in [
        "/",
        "/?group=release",
        "/releases",
        &format!("/releases/{fleet}/one"),
        &format!("/targets/{fleet}/{MODEL}"),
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

/// Returns the objects of a Target that runs its Releases, as JSON. The controller ends afterwards.
fn model(cluster: &TestCluster) -> Vec<String> {
    let server = cluster.embedded_server().unwrap();
    cluster.install_examples_of(|kind| !matches!(kind, "Target" | "Release" | "ReleaseBinding" | "Profile"));
    let install = |kind: &str, name: &str, spec: Value| {
        let metadata =
            json!({ "name": name, "namespace": cluster.namespace("fleet"), "labels": { "region": "eu" } });
        server.install(json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec })).unwrap();
    };
    for name in ["one", "two", "three"] {
        install(
            "Release",
            name,
            json!({ "componentVersionRef": { "name": "podinfo-6.7.0" }, "uniqueName": name }),
        );
        install(
            "ReleaseBinding",
            &format!("{MODEL}-{name}"),
            json!({ "targetRef": { "name": MODEL }, "releaseRef": { "name": name } }),
        );
    }
    install(
        "Target",
        MODEL,
        json!({ "renderRegistryRef": { "name": "charts", "namespace": cluster.namespace("platform") } }),
    );
    let controller = cluster.run("run", &["--leader-elect=false"]);
    let status = || server.objects("Target").next().unwrap()["status"].clone();
    cluster.until("it has a chart", Some(&controller.log), || status()["chartURL"].is_string());
    let mut edge = SimulatedCluster::default();
    edge.install(status()["chartURL"].as_str().unwrap(), &StoredCharts(vec![&cluster.store]));
    install(
        "TargetReport",
        MODEL,
        json!(TargetReportSpec { observed_at: Some(Time(server.now())), ..edge.report(false) }),
    );
    cluster.until("it is installed", Some(&controller.log), || status().to_string().contains("UpToDate"));
    let objects = COPIED.into_iter().flat_map(|kind| server.objects(kind));
    objects.map(|it| it.to_string()).filter(|it| it.contains(MODEL)).collect()
}
