//! What one Target with many releases costs, and how it affects other Targets. These tests count work instead
//! of measuring time.

use std::time::Duration;

use oci_embedded::{Fault, RegistryOperation};
use serde_json::json;
use solar_controller::actors::shared::app::Options;
use solar_core::naming::object::ObjectName;
use solar_core::store::actor::ActorKey;
use solar_core::targets::TARGET;
use test_support::scene::{install_platform, install_target, is_ready, object, pass};
use test_support::{Simulation, on_paused_time, options, test_servers, without_passivation};

/// Binds `count` releases to the Target `many`, then creates the Target.
fn install_many(sim: &Simulation, count: usize) {
    for number in 0..count {
        let name = format!("r{number}");
        let spec = json!({
            "componentVersionRef": { "name": "web-1" }, "uniqueName": name, "values": { "number": number },
        });
        sim.server.install(object("Release", "fleet", &name, spec)).unwrap();
        let spec = json!({ "targetRef": { "name": "many" }, "releaseRef": { "name": name } });
        sim.server.install(object("ReleaseBinding", "fleet", &format!("many-{name}"), spec)).unwrap();
    }
    let spec = json!({ "renderRegistryRef": { "name": "charts" } });
    sim.server.install(object("Target", "fleet", "many", spec)).unwrap();
}

#[test]
fn the_number_of_reconciles_of_a_target_does_not_grow_with_its_releases() {
    on_paused_time(|| async {
        let (server, store) = test_servers();
        let sim = Simulation::over(server, store, without_passivation());
        install_platform(&sim);
        install_many(&sim, 150);
        sim.until("the Target is ready", |sim| is_ready(sim, "many")).await;
        let key = ActorKey::new(TARGET, ObjectName::new("fleet", "many"));
        let actor = sim.running.app.actors.snapshot(&key).expect("it is never passivated");
        let reconciles = actor.reconciles;
        // Each reconcile reads every release, so the number of reconciles must not grow with the number of
        // releases.
        assert!(reconciles <= 20, "{reconciles} reconciles");
        sim.shut_down().await;
    });
}

#[test]
fn the_charts_of_a_small_target_do_not_wait_for_all_charts_of_a_large_one() {
    on_paused_time(|| async {
        let (server, store) = test_servers();
        let options = Options { max_concurrent_renders: 1, ..options() };
        let sim = Simulation::over(server, store, options);
        // Without latency, everything would happen before virtual time moves.
        sim.store.set_faults(|_| Fault::Latency(Duration::from_millis(20)));
        install_platform(&sim);
        install_many(&sim, 30);
        let pushed = |sim: &Simulation| sim.store.count(RegistryOperation::PutManifest);
        sim.until("the large Target has begun", |sim| pushed(sim) >= 3).await;
        install_target(&sim, "neighbour", "charts");
        let before = pushed(&sim);
        sim.until("the neighbour is ready", |sim| is_ready(sim, "neighbour")).await;
        // Two charts are its own: release and bootstrap.
        let others = pushed(&sim) - before - 2;
        assert!(others <= 10, "{others} charts of the large Target came first");
        assert!(!is_ready(&sim, "many"), "the large Target must still have work, or this test shows nothing");
        sim.shut_down().await;
    });
}

/// A GitOps tool applies a commit over some seconds, one Release after the other.
#[test]
fn a_commit_that_changes_all_releases_of_a_target_leads_to_few_bootstrap_versions() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.store.set_faults(|_| Fault::Latency(Duration::from_millis(20)));
        install_platform(&sim);
        install_many(&sim, 60);
        sim.until("the Target is ready", |sim| is_ready(sim, "many")).await;
        let version = || {
            let target = sim.server.get_object("Target", "fleet", "many").unwrap();
            target["status"]["bootstrapVersion"].as_i64().unwrap()
        };
        let before = version();
        for number in 0..60 {
            let values = json!({ "spec": { "values": { "number": number + 1_000 } } });
            sim.patch("releases", "fleet", &format!("r{number}"), values).await;
            pass(Duration::from_millis(50)).await;
        }
        pass(Duration::from_secs(120)).await;
        assert!(is_ready(&sim, "many"), "{}", sim.describe());
        let versions = version() - before;
        assert!((1..=3).contains(&versions), "{versions} versions for one commit");
        sim.shut_down().await;
    });
}
