//! Two teams on the Targets of a platform. The bakery has limits, and the garage has none.

mod checks;
mod table;

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Parser as _;
use serde_json::{Value, json};
use solar_controller::cli::dev::cluster::{SimulatedCluster, StoredCharts};
use solar_controller::cli::steer::rollout;
use solar_controller::cli::{Cli, Command};
use test_support::Simulation;
use test_support::scene::{install_platform, object, pass};

/// Longer than any removal delay.
const A_WHILE: Duration = Duration::from_secs(90);
const TARGETS: [&str; 2] = ["canary", "prod"];

fn grant(name: &str, team: &str, kinds: &[&str], to: &str, limits: Value) -> Value {
    let from: Vec<_> = kinds
        .iter()
        .map(|kind| json!({ "group": solar_api::GROUP, "kind": kind, "namespace": team }))
        .collect();
    let mut spec = json!({ "from": from, "to": [{ "group": solar_api::GROUP, "kind": to }] });
    if !limits.is_null() {
        spec["limits"] = limits;
    }
    object("ReferenceGrant", "fleet", name, spec)
}

fn limits() -> Value {
    json!({ "namespaces": ["bakery", "shared"], "serviceAccountName": "bakery", "valuesFromPrefix": "bakery-" })
}

fn version(team: &str, name: &str, repository: &str) -> Value {
    let chart =
        json!({ "repository": repository, "tag": "1.0.0", "helm": { "name": "web", "version": "1.0.0" } });
    let spec = json!({
        "componentRef": { "name": "app" }, "tag": "1.0.0", "resources": { "chart": chart },
        "entrypoint": { "resourceName": "chart", "type": "helm" },
    });
    object("ComponentVersion", team, name, spec)
}

/// Returns a Release for all Targets, with `fields` in its spec.
fn release(team: &str, name: &str, fields: Value) -> Value {
    let mut spec = json!({
        "componentVersionRef": { "name": "app" }, "uniqueName": name, "targetNamespace": team, "targetSelector": {},
        "maxUninstalls": "100%",
        "values": { "n": 1 },
    });
    spec.as_object_mut().unwrap().extend(fields.as_object().cloned().unwrap_or_default());
    let mut release = object("Release", team, name, spec);
    release["metadata"]["labels"] = json!({ "team": team });
    release
}

/// Returns a controller with both teams, which have no Release yet.
fn platform(limits: Value) -> Simulation {
    let sim = Simulation::new();
    install_platform(&sim);
    for name in TARGETS {
        let mut target =
            object("Target", "fleet", name, json!({ "renderRegistryRef": { "name": "charts" } }));
        target["metadata"]["labels"] = json!({ "ring": name });
        sim.server.install(target).unwrap();
    }
    for (team, limits) in [("bakery", limits), ("garage", Value::Null)] {
        for object in [
            json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": team } }),
            grant(team, team, &["Profile", "ReleaseBinding", "RegistryBinding"], "Target", limits),
            version(team, "app", &format!("{team}.example/web")),
        ] {
            sim.server.install(object).unwrap();
        }
    }
    sim
}

async fn install(sim: &Simulation, objects: impl IntoIterator<Item = Value>) {
    for object in objects {
        sim.server.install(object).unwrap();
    }
    pass(A_WHILE).await;
}

async fn edit(sim: &Simulation, team: &str, name: &str, spec: Value) {
    sim.patch("releases", team, name, json!({ "spec": spec })).await;
    pass(A_WHILE).await;
}

/// Returns the workloads in the newest chart of `target` by their unique names.
fn workloads(sim: &Simulation, target: &str) -> BTreeMap<String, flux_model::Workload> {
    let target = sim.server.get_object("Target", "fleet", target).unwrap_or_default();
    let mut cluster = SimulatedCluster::default();
    cluster
        .install(target["status"]["chartURL"].as_str().unwrap_or_default(), &StoredCharts(vec![&sim.store]));
    let workloads = cluster.model().releases().filter_map(|release| release.workload);
    workloads.map(|it| (it.unique_name.clone(), it.clone())).collect()
}

/// Returns the value `n` of the workload `name` on each of the [`TARGETS`]; 0 if it is not there.
fn has(sim: &Simulation, name: &str) -> [u64; 2] {
    TARGETS.map(|target| {
        workloads(sim, target).get(name).and_then(|it| it.values["n"].as_u64()).unwrap_or_default()
    })
}

/// Runs `rollout`. Returns what it has printed, or its error.
async fn command(sim: &Simulation, line: &str) -> Result<String, String> {
    let words = ["solar-controller", "rollout"].into_iter().chain(line.split(' '));
    let Command::Rollout(command) = Cli::parse_from(words).command else { unreachable!() };
    let mut answer = String::new();
    rollout::execute_with(&command, &sim.client, &sim.running.app.clock, |it| answer.push_str(it)).await?;
    pass(Duration::from_secs(5)).await;
    Ok(answer)
}
