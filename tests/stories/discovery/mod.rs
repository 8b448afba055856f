//! Discovery, from a push to a ComponentVersion.

mod bad_input;
mod charts;
mod components;
mod helm_repositories;
mod sources;

use std::time::Duration;

use oci_registry::{Credentials, Endpoint};
use serde_json::{Value, json};
use solar_controller::actors::shared::app::Options;
use solar_core::discovery::Hint;
use solar_core::naming::object::ObjectName;
use test_support::components::Publisher;
use test_support::scene::{install_platform, pass};
use test_support::{REGISTRY, Simulation, options, test_servers};

fn discovering() -> Options {
    Options { discovery: true, ..options() }
}

/// A controller with discovery, and a user of its registry, which has the chart `charts/web:1.0.0`.
async fn start() -> (Simulation, Publisher) {
    let (server, store) = test_servers();
    let sim = Simulation::over(server, store, discovering());
    install_platform(&sim);
    let login = Credentials::Basic { username: "solar".into(), password: "solar-dev".into() };
    let user = Publisher {
        client: sim.store.client("user"),
        endpoint: Endpoint::anonymous(REGISTRY, true).with_credentials(login),
    };
    user.chart("1.0.0", "").await;
    (sim, user)
}

/// Merges `spec` into the Registry `charts`, which then scans every minute, and waits for the first scan.
async fn scan(sim: &Simulation, mut spec: Value) {
    spec["scanInterval"] = "1m".into();
    sim.patch("registries", "fleet", "charts", json!({ "spec": spec })).await;
    pass(Duration::from_secs(20)).await;
}

async fn next_scan() {
    pass(Duration::from_secs(65)).await;
}

async fn hint(sim: &Simulation, hint: Hint) {
    solar_controller::actors::discovery::deliver(
        &sim.running.app,
        &ObjectName::new("fleet", "charts"),
        [hint],
    );
    pass(Duration::from_millis(500)).await;
}

/// The names of the ComponentVersions, without the platform's own.
fn names(sim: &Simulation) -> Vec<String> {
    let names =
        sim.server.objects("ComponentVersion").map(|it| it["metadata"]["name"].as_str().unwrap().to_owned());
    names.filter(|name| name != "web-1").collect()
}

fn version(sim: &Simulation, name: &str) -> Value {
    sim.server
        .get_object("ComponentVersion", "fleet", name)
        .unwrap_or_else(|| panic!("{name}: {}", sim.describe()))
}

fn result(sim: &Simulation) -> Value {
    sim.server.get_object("Registry", "fleet", "charts").unwrap()["status"]["discovery"].take()
}

fn reason(sim: &Simulation, kind: &str, name: &str, type_: &str) -> String {
    sim.condition(kind, "fleet", name, type_).unwrap_or_default().1
}
