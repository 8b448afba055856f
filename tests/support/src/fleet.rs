//! A Release `web` on simulated clusters, and the commands of its users.

use std::time::Duration;

use clap::Parser as _;
use serde_json::{Value, json};
use solar_api::names::SIMULATE_LABEL;
use solar_controller::cli::dev::cluster::{SimulatedCluster, StoredCharts};
use solar_controller::cli::dev::clusters;
use solar_controller::cli::steer::rollout;
use solar_controller::cli::{Cli, Command};

use crate::Simulation;
use crate::scene::{install_platform, object, pass};

pub const MOMENT: Duration = Duration::from_secs(20);

/// Installs a Target with a simulated cluster, and binds `web` to it. The first letter of its name is its label `ring`.
pub fn join(sim: &Simulation, name: &str) {
    let spec = json!({ "renderRegistryRef": { "name": "charts" }, "userdata": { "domain": format!("{name}.example") } });
    let mut target = object("Target", "fleet", name, spec);
    target["metadata"]["labels"] = json!({ "ring": &name[..1], SIMULATE_LABEL: "running" });
    sim.server.install(target).unwrap();
    let spec = json!({ "targetRef": { "name": name }, "releaseRef": { "name": "web" } });
    sim.server.install(object("ReleaseBinding", "fleet", &format!("{name}-web"), spec)).unwrap();
}

/// A controller whose Targets run `web` with `replicaCount: 1`.
pub async fn fleet(names: &[&str]) -> Simulation {
    let sim = Simulation::new();
    install_platform(&sim);
    for name in names {
        join(&sim, name);
    }
    let client = sim.server.client_for("clusters", "fleet");
    // The clusters outlive each controller.
    #[allow(clippy::disallowed_methods, reason = "the runtime of the test ends them")]
    tokio::spawn(clusters::simulate(client, sim.store.clone(), sim.running.app.clock));
    sim.until("web is installed", |sim| reason(sim, "Installed") == "UpToDate").await;
    sim
}

/// The stages `canary` for the ring `c`, and `rest`, with these further fields.
pub fn stages(mut canary: Value, mut rest: Value) -> Value {
    canary["name"] = "canary".into();
    canary["targetSelector"] = json!({ "matchLabels": { "ring": "c" } });
    rest["name"] = "rest".into();
    json!({ "rollout": { "stages": [canary, rest] } })
}

pub async fn edit(sim: &Simulation, spec: Value) {
    sim.patch("releases", "fleet", "web", json!({ "spec": spec })).await;
    pass(MOMENT).await;
}

pub fn replicas(count: u64) -> Value {
    json!({ "values": { "replicaCount": count, "simulatedFailure": null } })
}

pub fn broken(count: u64) -> Value {
    json!({ "values": { "replicaCount": count, "simulatedFailure": "out of memory" } })
}

pub async fn label(sim: &Simulation, target: &str, key: &str, value: &str) {
    sim.patch("targets", "fleet", target, json!({ "metadata": { "labels": { key: value } } })).await;
}

/// The values of the workload in the newest chart of a Target; null if there is none.
pub fn values(sim: &Simulation, target: &str) -> Value {
    workload(sim, target).map(|workload| Value::clone(&workload.values)).unwrap_or_default()
}

/// The workload in the newest chart of a Target.
pub fn workload(sim: &Simulation, target: &str) -> Option<flux_model::Workload> {
    let target = sim.server.get_object("Target", "fleet", target).unwrap_or_default();
    let mut cluster = SimulatedCluster::default();
    cluster
        .install(target["status"]["chartURL"].as_str().unwrap_or_default(), &StoredCharts(vec![&sim.store]));
    cluster.model().releases().find_map(|release| release.workload).cloned()
}

/// The `replicaCount` of each Target, by name.
pub fn counts(sim: &Simulation) -> Vec<u64> {
    let names = sim.server.objects("Target").map(|it| it["metadata"]["name"].as_str().unwrap().to_owned());
    names.map(|name| values(sim, &name)["replicaCount"].as_u64().unwrap_or_default()).collect()
}

pub fn release(sim: &Simulation) -> Value {
    sim.server.get_object("Release", "fleet", "web").unwrap()
}

pub fn reason(sim: &Simulation, type_: &str) -> String {
    sim.condition("Release", "fleet", "web", type_).unwrap_or_default().1
}

pub fn message(sim: &Simulation) -> String {
    sim.condition("Release", "fleet", "web", "RolledOut").unwrap_or_default().2
}

/// Runs `rollout ACTION fleet/web ARGUMENTS`, and returns its exit code.
pub async fn command(sim: &Simulation, arguments: &[&str]) -> Result<u8, String> {
    let (action, rest) = arguments.split_at(1);
    let arguments = [&["solar-controller", "rollout"], action, &["fleet/web"], rest].concat();
    let Command::Rollout(command) = Cli::parse_from(arguments).command else { unreachable!() };
    let done = rollout::execute(&command, &sim.client, &sim.running.app.clock).await;
    pass(MOMENT).await;
    done
}

/// Restores the Release as from a backup without status.
pub async fn lose_status(sim: &Simulation) {
    let request = http::Request::patch(format!("{}/releases/web/status", crate::scene::HERE))
        .header("content-type", "application/merge-patch+json")
        .body(json!({ "status": null }).to_string().into_bytes());
    sim.client.request::<Value>(request.unwrap()).await.unwrap();
}
