//! Idle actors are passivated, without any visible effect.

use std::collections::BTreeSet;
use std::time::Duration;

use kube_embedded::{Fault as ApiFault, FaultRule, Verb, WatchFault};
use object_actors::ReconcileReason;
use oci_embedded::Access;
use serde_json::json;
use solar_core::naming::object::ObjectName;
use solar_core::release_binding::RELEASE_BINDING;
use solar_core::store::actor::ActorKey;
use test_support::scene::{install_platform, install_target, is_ready, pass, ready};
use test_support::{Simulation, on_paused_time, options, test_servers};

/// The objects that have a running actor.
fn running_actors(sim: &Simulation) -> BTreeSet<ActorKey> {
    sim.running.app.actors.keys().into_iter().collect()
}

fn passivate_after(sim: &Simulation) -> Duration {
    sim.running.app.options.passivate_after
}

#[test]
fn idle_actors_are_passivated_and_the_next_change_starts_them_again() {
    on_paused_time(|| async {
        let sim = ready().await;
        assert!(!running_actors(&sim).is_empty());
        pass(2 * passivate_after(&sim)).await;
        assert_eq!(running_actors(&sim), BTreeSet::new(), "idle actors are passivated");

        let traffic = |sim: &Simulation| {
            let requests = sim.server.requests();
            (requests.iter().filter(|it| it.verb != Verb::Watch).count(), sim.store.log().len())
        };
        let before = traffic(&sim);
        pass(20 * passivate_after(&sim)).await;
        assert_eq!(traffic(&sim), before, "passivated actors send no requests");

        let first = sim.tags();
        sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "replicaCount": 9 } } })).await;
        sim.until("the Target is ready with the new chart", |sim| {
            is_ready(sim, "one") && sim.tags().is_disjoint(&first)
        })
        .await;
        pass(2 * passivate_after(&sim)).await;
        assert_eq!(running_actors(&sim), BTreeSet::new(), "the actors are passivated again");
        sim.shut_down().await;
    });
}

#[test]
fn pending_writes_of_a_passivated_actor_are_remembered() {
    on_paused_time(|| async {
        let (server, store) = test_servers();
        let late = WatchFault { delay: Some(Duration::from_secs(200)), ..WatchFault::default() };
        let rule = FaultRule::new(ApiFault::Watch(late)).actor("controller").verb(Verb::Watch);
        server.add_fault(rule.resource("releasebindings"));
        store.set_access(Access::Open);
        let sim = Simulation::over(server, store, options());
        install_platform(&sim);
        install_target(&sim, "one", "charts");
        sim.until("the binding has conditions", |sim| {
            let mut bindings = sim.server.objects("ReleaseBinding");
            bindings.any(|binding| binding["status"]["conditions"].is_array())
        })
        .await;
        pass(Duration::from_secs(150)).await;
        let binding = ActorKey::new(RELEASE_BINDING, ObjectName::new("fleet", "one-web"));
        assert!(!running_actors(&sim).contains(&binding));

        let writes = |sim: &Simulation| {
            let all = sim.server.requests();
            all.iter().filter(|it| it.verb == Verb::Patch && &*it.resource == "releasebindings").count()
        };
        let before = writes(&sim);
        sim.running.app.actors.wake(&binding, ReconcileReason::Change);
        pass(Duration::from_secs(20)).await;
        assert_eq!(writes(&sim) - before, 0, "the next actor knows about the earlier write");
        sim.shut_down().await;
    });
}
