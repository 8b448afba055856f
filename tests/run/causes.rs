//! Breaks a fleet in the ways that docs/troubleshoot.md lists for objects. `status`, `trace` and `debug` must name the same
//! cause, and name it once.

use std::time::Duration;

use clap::Parser as _;
use http::HeaderMap;
use kube_embedded::{Fault as ApiFault, FaultRule, Verb};
use oci_embedded::{Access, Behaviour, Fault};
use serde_json::{Value, json};
use solar_api::names::SIMULATE_LABEL;
use solar_controller::actors::app::Options;
use solar_controller::cli::dev::clusters;
use solar_controller::cli::{Cli, Command, status, trace};
use solar_controller::http::debug::Debug;

use crate::support::{self, REGISTRY, Simulation, object, on_paused_time, test_servers};

const API: &str = "/apis/solar.opendefense.cloud/v1alpha1/namespaces";
const HOLD: &str = "backup.example.com/hold";

/// Returns the JSON that a command prints.
async fn run(sim: &Simulation, arguments: &[&str]) -> Value {
    let arguments = [&["solar-controller"], arguments, &["-o", "json"]].concat();
    let clock = &sim.running.app.clock;
    let printed = match Cli::parse_from(arguments).command {
        Command::Status(args) => status::show(&args, &sim.client, "", clock).await,
        Command::Trace(args) => trace::show(&args, &sim.client, "", clock).await,
        command => panic!("{command:?}"),
    };
    serde_json::from_str(&printed.unwrap()).unwrap()
}

/// Returns what the problems of `debug` end at.
async fn debugged(sim: &Simulation) -> Vec<String> {
    let debug = Debug { running: sim.running.clone(), metrics: None, flags: "".into() };
    let page = debug.page(&"/debug?format=json".parse().unwrap(), &HeaderMap::new()).await.unwrap();
    let page: Value = serde_json::from_str(&page.text).unwrap();
    let last = |problem: &Value| Some(problem["chain"].as_array()?.last()?["what"].as_str()?.to_owned());
    page["problems"].as_array().unwrap().iter().map(|problem| last(problem).unwrap_or_default()).collect()
}

/// Breaks a ready fleet, and checks the cause of `traced`.
fn all_name(
    subject: &'static str,
    traced: &'static str,
    fault: impl AsyncFnOnce(&Simulation) + Send + 'static,
) {
    on_paused_time(move || async move {
        let (server, store) = test_servers();
        let registry_check_interval = Some(Duration::from_hours(1));
        let sim = Simulation::over(server, store, Options { registry_check_interval, ..support::options() });
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        fault(&sim).await;
        tokio::time::sleep(Duration::from_secs(70)).await;
        let subject = subject.replace("HOST", REGISTRY);
        let traced = run(&sim, &["trace", traced]).await;
        let found = traced["cause"]["subject"].as_str().unwrap_or_default();
        assert_eq!(found, subject, "{traced:#}");
        let problems = debugged(&sim).await;
        assert_eq!(problems.iter().filter(|it| *it == found).count(), 1, "{found} in debug: {problems:?}");
        // `status` is only about Targets.
        if traced["tree"]["kind"] == "Target" {
            let status = run(&sim, &["status"]).await;
            let causes: Vec<_> =
                status["causes"].as_array().into_iter().flatten().map(|it| &it["subject"]).collect();
            assert_eq!(causes, [found], "{status:#}");
        }
        sim.shut_down().await;
    });
}

/// Changes the Release of the Targets `lab` and `staging`.
async fn change(sim: &Simulation, spec: Value) {
    sim.patch("releases", "fleet", "web-next", json!({ "spec": spec })).await;
}

async fn new_values(sim: &Simulation) {
    change(sim, json!({ "values": { "replicaCount": 9 } })).await;
}

fn refuse(message: &str) -> FaultRule {
    FaultRule::new(ApiFault::status(403, "Forbidden", message)).actor("controller")
}

#[test]
fn a_registry_is_unavailable() {
    all_name("registry host HOST", "target/fleet/lab", async |sim| {
        sim.store.set_faults(|_| Fault::status(502, "UNAVAILABLE"));
        new_values(sim).await;
    });
}

#[test]
fn credentials_have_expired() {
    for traced in ["target/fleet/lab", "registry/platform/charts"] {
        all_name("Secret platform/charts-push", traced, async |sim| {
            sim.store.set_access(Access::basic("solar", "another"));
            new_values(sim).await;
        });
    }
}

/// Gives the Targets their simulated clusters, and waits until they are installed.
async fn simulate(sim: &Simulation) -> object_actors::TaskHandle<()> {
    let clusters = clusters::simulate(sim.client.clone(), sim.store.clone(), sim.running.app.clock);
    let clusters = sim.running.app.spawner.spawn("clusters", clusters);
    let is_installed = |sim: &Simulation| {
        sim.condition("Target", "fleet", "lab", "Installed").is_some_and(|it| it.0 == "True")
    };
    sim.until("the cluster is installed", is_installed).await;
    clusters
}

#[test]
fn a_release_fails_on_a_cluster() {
    for traced in ["target/fleet/lab", "release/fleet/web-next"] {
        all_name("TargetReport fleet/lab", traced, async |sim| {
            let _clusters = simulate(sim).await;
            sim.patch(
                "targets",
                "fleet",
                "lab",
                json!({ "metadata": { "labels": { SIMULATE_LABEL: "failing" } } }),
            )
            .await;
            tokio::time::sleep(Duration::from_secs(5)).await;
            let status = run(sim, &["status"]).await;
            assert_eq!([&status["installed"], &status["failed"]], [3, 1], "{status:#}");
            let message = "Release fleet/web-next fails on the cluster: simulated: every workload fails on this cluster";
            assert_eq!(status["causes"][0]["message"], message);
            assert!(status["causes"][0]["reportedAt"].is_string(), "{status:#}");
        });
    }
}

#[test]
fn a_rollout_has_stalled() {
    all_name("Release fleet/web-next", "release/fleet/web-next", async |sim| {
        // Its Targets have no reports.
        change(sim, json!({ "rollout": {}, "values": { "replicaCount": 9 } })).await;
    });
}

#[test]
fn a_cluster_is_silent() {
    all_name("TargetReport fleet/lab", "target/fleet/lab", async |sim| {
        let _clusters = simulate(sim).await;
        let silent = json!({ "metadata": { "labels": { SIMULATE_LABEL: "silent" } }, "spec": { "reportInterval": "5s" } });
        sim.patch("targets", "fleet", "lab", silent).await;
    });
}

#[test]
fn a_component_version_is_missing() {
    all_name("ComponentVersion fleet/none", "target/fleet/lab", async |sim| {
        change(sim, json!({ "componentVersionRef": { "name": "none" } })).await;
    });
}

#[test]
fn a_release_is_missing() {
    all_name("Release fleet/none", "target/fleet/lab", async |sim| {
        let spec = json!({ "targetRef": { "name": "lab" }, "releaseRef": { "name": "none" } });
        sim.server.install(object("ReleaseBinding", "fleet", "new", spec)).unwrap();
    });
}

#[test]
fn a_registry_is_missing_or_has_changed() {
    all_name("Registry platform/none", "target/fleet/lab", async |sim| {
        sim.patch("targets", "fleet", "lab", json!({ "spec": { "renderRegistryRef": { "name": "none" } } }))
            .await;
    });
    all_name("Registry platform/charts", "target/fleet/lab", async |sim| {
        sim.patch("registries", "platform", "charts", json!({ "spec": { "solarSecretRef": null } })).await;
    });
}

#[test]
fn a_grant_was_deleted() {
    all_name("ReferenceGrant in namespace platform", "target/fleet/lab", async |sim| {
        sim.delete(&format!("{API}/platform/referencegrants/fleet-uses-charts")).await;
    });
}

#[test]
fn a_change_is_held_back() {
    all_name("Release fleet/web-next", "target/fleet/lab", async |sim| {
        change(sim, json!({ "targetNamespace": "elsewhere" })).await;
    });
}

/// Stores a text in `field`, as a definition of another version might allow.
async fn make_unreadable(sim: &Simulation, plural: &str, name: &str, field: &str) {
    let crd = solar_api::crds().into_iter().find(|crd| crd.spec.names.plural == plural).unwrap();
    let mut crd = serde_json::to_value(crd).unwrap();
    let spec = &mut crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
    spec["properties"][field] = json!({ "type": "string" });
    sim.server.apply_crd(crd).unwrap();
    sim.patch(plural, "fleet", name, json!({ "spec": { field: "wrong" } })).await;
}

#[test]
fn an_object_cannot_be_parsed() {
    all_name("Release fleet/web-next", "target/fleet/lab", async |sim| {
        make_unreadable(sim, "releases", "web-next", "priority").await;
    });
    on_paused_time(|| async {
        let (server, store) = test_servers();
        let sim = Simulation::over(server, store, support::options());
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        make_unreadable(&sim, "targets", "lab", "formerNames").await;
        let status = run(&sim, &["status"]).await;
        let failed = &status["namespaces"][0]["notReady"][0];
        assert_eq!((&status["ready"], &failed["oldest"]), (&json!(3), &json!("lab")), "{status}");
        assert!(failed["message"].as_str().unwrap().contains("spec.formerNames: invalid type"), "{status}");
        sim.shut_down().await;
    });
}

#[test]
fn a_quota_is_exceeded() {
    all_name("ResourceQuota fleet/tasks", "target/fleet/lab", async |sim| {
        sim.server
            .add_fault(refuse("exceeded quota: tasks, used: 9").verb(Verb::Create).resource("rendertasks"));
        new_values(sim).await;
    });
}

#[test]
fn a_permission_for_the_status_is_missing() {
    all_name("status updates of kind Target", "target/fleet/lab", async |sim| {
        sim.server.add_fault(refuse("no role allows it").resource("targets").subresource("status"));
        new_values(sim).await;
    });
}

#[test]
fn a_finalizer_holds_a_target_or_what_it_owns() {
    for (kind, plural) in
        [("Target", "targets"), ("RenderTask", "rendertasks"), ("RenderBinding", "renderbindings")]
    {
        all_name("finalizer backup.example.com/hold", "target/fleet/lab", async move |sim| {
            let is_of_lab = |it: &Value| it["spec"]["ownerName"] == "lab" || it["metadata"]["name"] == "lab";
            let held = sim.server.objects(kind).find(is_of_lab).unwrap();
            let mut finalizers = held["metadata"]["finalizers"].as_array().cloned().unwrap_or_default();
            finalizers.push(HOLD.into());
            let name = held["metadata"]["name"].as_str().unwrap();
            sim.patch(plural, "fleet", name, json!({ "metadata": { "finalizers": finalizers } })).await;
            sim.delete(&format!("{API}/fleet/targets/lab")).await;
        });
    }
}

#[test]
fn tags_are_not_deleted() {
    all_name("registry host HOST", "registry/platform/charts", async |sim| {
        sim.store.set_behaviour(Behaviour::deletion_off());
        sim.delete(&format!("{API}/fleet/targets/lab")).await;
    });
}

#[test]
fn an_object_is_still_in_use() {
    all_name("Registry platform/charts", "registry/platform/charts", async |sim| {
        sim.delete(&format!("{API}/platform/registries/charts")).await;
    });
}
