//! A kind is listed late after a start. Its objects must not count as deleted meanwhile.

use std::time::Duration;

use kube_embedded::{Fault, FaultPlan, FaultRule, Verb};
use serde_json::json;
use test_support::scene::{kill_and_start, pass, ready, tag};
use test_support::{Simulation, on_paused_time, options};

use crate::stories::crd_deletion::delete_crd;

/// Changes the Release while no controller runs, and starts another one.
async fn restart_after_an_edit(sim: &mut Simulation) {
    sim.server.fence("controller");
    sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "replicaCount": 7 } } })).await;
    kill_and_start(sim, "controller", "controller-2", options());
    pass(Duration::from_mins(2)).await;
}

#[test]
fn nothing_is_written_before_every_kind_is_listed() {
    for crd in solar_api::crds() {
        on_paused_time(move || async move {
            let (mut sim, plural) = (ready().await, crd.spec.names.plural);
            let before = tag(&sim);
            sim.server.add_fault(FaultRule::new(Fault::unavailable()).verb(Verb::List).resource(&plural));
            restart_after_an_edit(&mut sim).await;
            let mut writes = sim.server.requests();
            writes.retain(|it| {
                &*it.actor == "controller-2" && ![Verb::Get, Verb::List, Verb::Watch].contains(&it.verb)
            });
            assert!(writes.is_empty(), "without {plural}: {writes:?}");

            sim.server.set_faults(FaultPlan::new());
            sim.until("the edit is delivered", |sim| tag(sim) != before && sim.all_ready()).await;
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_missing_crd_only_stops_the_actors_that_need_it() {
    on_paused_time(|| async {
        let mut sim = ready().await;
        let before = tag(&sim);
        delete_crd(&sim, "profiles").await;
        restart_after_an_edit(&mut sim).await;
        sim.until("the edit is delivered", |sim| tag(sim) != before && sim.all_ready()).await;
        sim.shut_down().await;
    });
}
