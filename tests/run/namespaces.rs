//! Watching several namespaces: a list of one namespace does not affect the others.

use kube_embedded::{Fault, FaultRule, Verb};
use serde_json::json;
use solar_controller::actors::root::State;
use solar_controller::actors::shared::app::Options;
use test_support::{Simulation, on_paused_time, options, test_servers};

fn watching_two_namespaces() -> Options {
    let mut options = options();
    options.target.watched = Some(vec!["fleet".into(), "platform".into()]);
    options
}

#[test]
fn a_new_list_of_one_namespace_keeps_the_cached_objects_of_others() {
    on_paused_time(|| async {
        let (server, store) = test_servers();
        let sim = Simulation::over(server, store, watching_two_namespaces());
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let known = |sim: &Simulation| {
            let cache = sim.running.app.cache.read();
            (cache.registries.iter().count(), cache.components.iter().count())
        };
        // No ComponentVersion refers to this Component.
        let spec = json!({ "scheme": "oci", "registry": "r.example", "repository": "lonely" });
        let component = json!({
            "apiVersion": "solar.opendefense.cloud/v1alpha1",
            "kind": "Component",
            "metadata": { "name": "lonely", "namespace": "fleet" },
            "spec": spec,
        });
        sim.server.install(component).unwrap();
        sim.until("the cache has the Component", |sim| known(sim) == (1, 2)).await;

        // The Component is deleted while the watch is disconnected, so only a new list shows it.
        let lists = sim.server.count_requests(Verb::List, "components");
        sim.server.add_fault(
            FaultRule::new(Fault::unavailable()).verb(Verb::Watch).resource("components").times(1),
        );
        sim.server.cut_watches(|request| *request.namespace == *"fleet");
        sim.delete("/apis/solar.opendefense.cloud/v1alpha1/namespaces/fleet/components/lonely").await;
        sim.server.compact();
        sim.until("the namespace is listed again", |sim| {
            sim.server.count_requests(Verb::List, "components") > lists && known(sim).1 == 1
        })
        .await;
        assert_eq!(known(&sim), (1, 1));
        sim.shut_down().await;
    });
}

#[test]
fn a_kind_is_synced_once_every_namespace_is_listed() {
    on_paused_time(|| async {
        let (server, store) = test_servers();
        let refused = FaultRule::new(Fault::unavailable()).verb(Verb::List).resource("components");
        server.add_fault(refused.namespace("platform").times(3));
        let sim = Simulation::over(server, store, watching_two_namespaces());
        let waits = State::Syncing(["Component"].into());
        sim.until("only that namespace is missing", |sim| *sim.running.state.borrow() == waits).await;
        sim.until("its list has failed", |sim| sim.server.count_requests(Verb::List, "components") >= 3)
            .await;
        assert_eq!(*sim.running.state.borrow(), waits);
        sim.until("everything is listed", |sim| *sim.running.state.borrow() == State::Running).await;
        sim.shut_down().await;
    });
}

#[test]
fn objects_in_unwatched_namespaces_are_not_cached() {
    on_paused_time(|| async {
        let (server, store) = test_servers();
        let mut options = options();
        options.target.watched = Some(vec!["platform".into()]);
        let sim = Simulation::over(server, store, options);
        sim.install_examples();
        sim.until("the controller runs", |sim| *sim.running.state.borrow() == State::Running).await;
        sim.patch("registries", "platform", "charts", json!({"metadata": {"labels": {"a": "b"}}})).await;
        sim.until("the cache has the Registry", |sim| {
            sim.running.app.cache.read().registries.iter().count() == 1
        })
        .await;
        assert_eq!(sim.running.app.cache.read().targets.iter().count(), 0);
        sim.shut_down().await;
    });
}
