//! A fleet of Targets that share three releases, on the in-memory API server and registry.

use std::time::Duration;

use kube_embedded::Server;
use object_actors::Spawner;
use oci_embedded::{Access, Behaviour, RegistryStore};
use serde_json::{Value, json};
use solar_controller::actors::shared::app::{Options, Ports};
use solar_controller::adapters::clock::Clock;
use solar_controller::adapters::cpu::Cpu;
use solar_controller::adapters::kubernetes::{Api, bounded};
use solar_controller::cli::dev::examples;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::condition;
use solar_core::store::cache::Cache;

const RELEASES: [(&str, &str); 3] =
    [("one", "podinfo-6.7.0"), ("two", "podinfo-6.7.1"), ("three", "podinfo-6.8.0")];

/// An API server with `targets` new Targets.
pub fn server(targets: usize) -> Server {
    let server = Server::builder().request_log_capacity(0).watch_window(1 << 17).build();
    for crd in solar_api::crds() {
        server.apply_crd(crd).expect("the definitions are accepted");
    }
    for example in examples("127.0.0.1:5000").expect("the examples are readable") {
        let kind = example.resource.kind.as_str();
        if !matches!(kind, "Target" | "ReleaseBinding" | "Release") {
            let object = serde_json::to_value(&example.object).expect("objects are JSON");
            server.install(object).expect("the API server takes it");
        }
    }
    install(&server, targets);
    server
}

/// Ports for a controller that works on `server` and has its own registry.
pub fn ports(server: &Server) -> Ports {
    let store = RegistryStore::with_limit(Behaviour::default(), Access::basic("solar", "solar-dev"), 1 << 30);
    Ports {
        api: Api::new(bounded(server.service(), "default")),
        registry: store.client("bench"),
        clock: Clock::machine(),
        cpu: Cpu::Threads,
        git: None,
        functions: None,
        spawner: Spawner::default(),
    }
}

/// Options for a controller without a predecessor.
pub fn options() -> Options {
    Options { takeover_wait: Duration::ZERO, ..Options::default() }
}

fn object(kind: &str, name: &str, spec: Value) -> Value {
    json!({
        "apiVersion": "solar.opendefense.cloud/v1alpha1",
        "kind": kind,
        "metadata": { "name": name, "namespace": "fleet" },
        "spec": spec,
    })
}

fn install(server: &Server, targets: usize) {
    for (name, version) in RELEASES {
        let spec =
            json!({ "componentVersionRef": { "name": version }, "uniqueName": name, "values": { "a": 1 } });
        server.install(object("Release", name, spec)).expect("the API server takes it");
    }
    for number in 0..targets {
        let target = target_name(number);
        for (release, _) in RELEASES {
            let spec = json!({ "targetRef": { "name": target }, "releaseRef": { "name": release } });
            let binding = object("ReleaseBinding", &format!("{target}-{release}"), spec);
            server.install(binding).expect("the API server takes it");
        }
        let spec = json!({ "renderRegistryRef": { "name": "charts", "namespace": "platform" } });
        server.install(object("Target", &target, spec)).expect("the API server takes it");
    }
}

fn target_name(number: usize) -> String {
    format!("target-{number}")
}

/// Whether the cache shows the Target with this number as ready.
pub fn is_known_as_ready(cache: &Cache, number: usize) -> bool {
    let target = cache.targets.get(&ObjectName::new("fleet", target_name(number)));
    target.is_some_and(|target| condition::is_true(&target.status.get().conditions, "Ready"))
}
