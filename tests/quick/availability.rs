//! What triggers a new check of a version, and which finalizers protect it and its Component.

use std::time::Duration;

use kube_embedded::{Fault as ApiFault, FaultPlan, FaultRule, Verb};
use oci_embedded::{Access, Behaviour, Fault, RegistryOperation, RegistryStore};
use serde_json::json;
use solar_core::component_version::COMPONENT_VERSION;
use solar_core::naming::object::ObjectName;
use solar_core::store::actor::ActorKey;
use test_support::availability::{self, HOST, NAMESPACE, REPOSITORY, reason};
use test_support::{Simulation, on_paused_time};

const PATH: &str = "/apis/solar.opendefense.cloud/v1alpha1/namespaces/team";
const RECHECK: &str = "solar.opendefense.cloud/availability-recheck";

/// A controller with one version whose descriptor exists and has been checked.
async fn checked() -> Simulation {
    let (server, _) = test_support::test_servers();
    let store = RegistryStore::new(Behaviour::default(), Access::Open);
    availability::install_component(&server);
    availability::install(&server, availability::registry("r", HOST));
    let digest = availability::push(&store, REPOSITORY, "content").await;
    availability::install(&server, availability::version("v", HOST, digest.as_str()));
    let sim = Simulation::over(server, store, test_support::without_passivation());
    sim.until("the descriptor is found", |sim| reason(&sim.server, "v") == "DescriptorAvailable").await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    sim
}

fn checks(sim: &Simulation) -> u64 {
    sim.store.count(RegistryOperation::HeadManifest)
}

fn reconciles(sim: &Simulation) -> u64 {
    let key = ActorKey::new(COMPONENT_VERSION, ObjectName::new(NAMESPACE, "v"));
    let actor = sim.running.app.actors.snapshot(&key).unwrap();
    actor.reconciles
}

fn finalizers(sim: &Simulation, kind: &str, name: &str) -> Vec<String> {
    let object = sim.server.get_object(kind, NAMESPACE, name).unwrap();
    let finalizers = object["metadata"]["finalizers"].as_array().cloned().unwrap_or_default();
    finalizers.iter().map(|finalizer| finalizer.as_str().unwrap().to_owned()).collect()
}

#[test]
fn each_new_value_of_the_annotation_causes_one_check() {
    on_paused_time(|| async {
        let sim = checked().await;
        for value in ["1", "2"] {
            let before = checks(&sim);
            let patch = json!({ "metadata": { "annotations": { RECHECK: value } } });
            sim.patch("componentversions", NAMESPACE, "v", patch).await;
            sim.until("the annotation is answered", |sim| {
                let version = sim.server.get_object("ComponentVersion", NAMESPACE, "v").unwrap();
                version["status"]["observedRecheck"] == value
            })
            .await;
            tokio::time::sleep(Duration::from_secs(2)).await;
            assert_eq!(checks(&sim), before + 1);
        }
        sim.shut_down().await;
    });
}

#[test]
fn an_annotation_that_was_set_while_the_controller_was_down_is_answered() {
    on_paused_time(|| async {
        let sim = checked().await;
        let (server, store) = (sim.server.clone(), sim.store.clone());
        sim.running.shut_down().await;
        let patch = json!({ "metadata": { "annotations": { RECHECK: "now" } } });
        sim.patch("componentversions", NAMESPACE, "v", patch).await;
        let sim = Simulation::over(server, store, test_support::without_passivation());
        sim.until("the annotation is answered", |sim| {
            let version = sim.server.get_object("ComponentVersion", NAMESPACE, "v").unwrap();
            version["status"]["observedRecheck"] == "now"
        })
        .await;
        sim.shut_down().await;
    });
}

#[test]
fn status_updates_cause_no_checks_and_no_reconciles() {
    on_paused_time(|| async {
        let sim = checked().await;
        let (before, looked) = (checks(&sim), reconciles(&sim));
        let uri = format!("{PATH}/componentversions/v/status");
        for number in 0..5 {
            let patch = json!({ "status": { "observedRecheck": format!("by another client, {number}") } });
            let request = http::Request::patch(&uri)
                .header("content-type", "application/merge-patch+json")
                .body(serde_json::to_vec(&patch).unwrap())
                .unwrap();
            sim.client.request::<serde_json::Value>(request).await.unwrap();
        }
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert_eq!((checks(&sim), reconciles(&sim)), (before, looked));
        sim.shut_down().await;
    });
}

#[test]
fn deleting_creating_or_changing_the_registry_takes_effect_at_once() {
    on_paused_time(|| async {
        let sim = checked().await;
        sim.delete(&format!("{PATH}/registries/r")).await;
        sim.until("the registry is not configured any more", |sim| {
            reason(&sim.server, "v") == "RegistryNotConfigured"
        })
        .await;
        let before = checks(&sim);
        tokio::time::sleep(Duration::from_secs(700)).await;
        assert_eq!(checks(&sim), before, "without a Registry there are no checks");
        availability::install(&sim.server, availability::registry("again", HOST));
        sim.until("the descriptor is found again", |sim| reason(&sim.server, "v") == "DescriptorAvailable")
            .await;
        sim.store.set_faults(|_| Fault::status(403, "DENIED"));
        let change = json!({ "spec": { "targetPullSecretName": "other" } });
        sim.patch("registries", NAMESPACE, "again", change).await;
        sim.until("there was a new check", |sim| reason(&sim.server, "v") == "RegistryUnreachable").await;
        sim.store.clear_faults();
        let change = json!({ "spec": { "hostname": "elsewhere.example" } });
        sim.patch("registries", NAMESPACE, "again", change).await;
        sim.until("the hostname has changed", |sim| reason(&sim.server, "v") == "RegistryNotConfigured")
            .await;
        sim.shut_down().await;
    });
}

#[test]
fn a_version_without_a_registry_uses_that_of_its_component() {
    on_paused_time(|| async {
        let sim = checked().await;
        let change = json!({ "spec": { "registry": null, "componentName": null } });
        sim.patch("componentversions", NAMESPACE, "v", change).await;
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert_eq!(reason(&sim.server, "v"), "DescriptorAvailable");
        sim.patch("components", NAMESPACE, "web", json!({ "spec": { "registry": "moved.example" } })).await;
        sim.until("the version uses the new registry", |sim| {
            reason(&sim.server, "v") == "RegistryNotConfigured"
        })
        .await;
        availability::install(&sim.server, availability::registry("moved", "moved.example"));
        sim.until("the descriptor is found there", |sim| reason(&sim.server, "v") == "DescriptorAvailable")
            .await;
        sim.shut_down().await;
    });
}

#[test]
fn a_version_protects_its_component_and_can_be_deleted_during_a_registry_outage() {
    on_paused_time(|| async {
        let sim = checked().await;
        assert_eq!(
            finalizers(&sim, "ComponentVersion", "v"),
            ["solar.opendefense.cloud/componentversion-finalizer"]
        );
        assert_eq!(finalizers(&sim, "Component", "web"), ["solar.opendefense.cloud/component-ref"]);
        sim.delete(&format!("{PATH}/components/web")).await;
        tokio::time::sleep(Duration::from_secs(30)).await;
        assert_eq!(finalizers(&sim, "Component", "web"), ["solar.opendefense.cloud/component-ref"]);
        // The registry does not answer any more, but the version can be deleted.
        sim.store.set_faults(|_| Fault::Hang);
        let patch = json!({ "metadata": { "annotations": { RECHECK: "hangs" } } });
        sim.patch("componentversions", NAMESPACE, "v", patch).await;
        sim.delete(&format!("{PATH}/componentversions/v")).await;
        sim.until("both are gone", |sim| {
            sim.server.count("ComponentVersion") == 0 && sim.server.count("Component") == 0
        })
        .await;
        sim.shut_down().await;
    });
}

#[test]
fn a_deleted_version_in_use_waits_for_its_release_and_is_not_checked_any_more() {
    on_paused_time(|| async {
        let sim = checked().await;
        let spec = json!({ "componentVersionRef": { "name": "v" }, "uniqueName": "web" });
        availability::install(&sim.server, availability::object("Release", "r", spec));
        sim.until("the Release protects it", |sim| finalizers(sim, "ComponentVersion", "v").len() == 2).await;
        sim.delete(&format!("{PATH}/componentversions/v")).await;
        sim.until("its own finalizer is removed", |sim| {
            finalizers(sim, "ComponentVersion", "v") == ["solar.opendefense.cloud/componentversion-ref"]
        })
        .await;
        let before = checks(&sim);
        tokio::time::sleep(Duration::from_secs(700)).await;
        assert_eq!(checks(&sim), before);
        assert_eq!(finalizers(&sim, "Component", "web"), ["solar.opendefense.cloud/component-ref"]);
        sim.delete(&format!("{PATH}/releases/r")).await;
        sim.until("the version is gone", |sim| sim.server.count("ComponentVersion") == 0).await;
        sim.until("the Component has no finalizer", |sim| finalizers(sim, "Component", "web").is_empty())
            .await;
        sim.shut_down().await;
    });
}

#[test]
fn checks_run_even_if_the_finalizer_of_the_component_cannot_be_added() {
    on_paused_time(|| async {
        let (server, _) = test_support::test_servers();
        let store = RegistryStore::new(Behaviour::default(), Access::Open);
        availability::install_component(&server);
        availability::install(&server, availability::registry("r", HOST));
        let digest = availability::push(&store, REPOSITORY, "content").await;
        availability::install(&server, availability::version("v", HOST, digest.as_str()));
        server.add_fault(FaultRule::new(ApiFault::unavailable()).verb(Verb::Patch).resource("components"));
        let sim = Simulation::over(server, store, test_support::without_passivation());
        sim.until("the descriptor is found", |sim| reason(&sim.server, "v") == "DescriptorAvailable").await;
        assert!(finalizers(&sim, "Component", "web").is_empty());
        sim.server.set_faults(FaultPlan::default());
        sim.until("the Component has its finalizer", |sim| !finalizers(sim, "Component", "web").is_empty())
            .await;
        sim.shut_down().await;
    });
}

#[test]
fn a_component_that_is_created_later_gets_its_finalizer() {
    on_paused_time(|| async {
        let (server, _) = test_support::test_servers();
        let store = RegistryStore::new(Behaviour::default(), Access::Open);
        let namespace = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": NAMESPACE } });
        availability::install(&server, namespace);
        availability::install(&server, availability::registry("r", HOST));
        let digest = availability::push(&store, REPOSITORY, "content").await;
        availability::install(&server, availability::version("v", HOST, digest.as_str()));
        let sim = Simulation::over(server, store, test_support::without_passivation());
        sim.until("the check needs no Component", |sim| reason(&sim.server, "v") == "DescriptorAvailable")
            .await;
        let spec = json!({ "scheme": "oci", "registry": HOST, "repository": REPOSITORY });
        availability::install(&sim.server, availability::object("Component", "web", spec));
        sim.until("the Component has its finalizer", |sim| {
            finalizers(sim, "Component", "web") == ["solar.opendefense.cloud/component-ref"]
        })
        .await;
        // Removed finalizers are restored.
        for (plural, name) in [("components", "web"), ("componentversions", "v")] {
            sim.patch(plural, NAMESPACE, name, json!({ "metadata": { "finalizers": null } })).await;
        }
        sim.until("both have their finalizers again", |sim| {
            finalizers(sim, "Component", "web").len() == 1
                && finalizers(sim, "ComponentVersion", "v").len() == 1
        })
        .await;
        sim.shut_down().await;
    });
}
