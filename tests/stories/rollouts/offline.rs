//! `maxOffline`: a switched-off cluster does not stop a rollout, and a change that cuts a cluster off does.

use std::time::Duration;

use serde_json::{Value, json};
use solar_api::names::SIMULATE_LABEL;
use test_support::fleet::{
    MOMENT, broken, command, counts, edit, fleet, label, lose_status, message, reason, replicas, stages,
};
use test_support::scene::{kill_and_start, pass};
use test_support::{Simulation, on_paused_time, options};

use crate::quick::stages::expect;
use crate::quick::wait::Pipeline;

const THREE: &[&str] = &["c-1", "r-1", "r-2"];
/// Longer than three reports of a cluster.
const UNTIL_SILENT: Duration = Duration::from_mins(16);
/// Longer than the soak of `Safe`, and than `undoAfter`.
const SOAK: Duration = Duration::from_mins(6);

/// The rollout that a new fleet gets, with the soak that `Safe` adds.
fn usual() -> Value {
    let mut spec = stages(json!({ "minTargets": 0, "soak": "5m" }), json!({ "batchSize": "25%" }));
    spec["rollout"]["maxOffline"] = "50%".into();
    spec["rollout"]["undoAfter"] = "5m".into();
    spec
}

async fn usual_fleet(names: &[&str]) -> Simulation {
    let sim = fleet(names).await;
    edit(&sim, usual()).await;
    sim
}

async fn switch_off(sim: &Simulation, target: &str) {
    label(sim, target, SIMULATE_LABEL, "silent").await;
    pass(UNTIL_SILENT).await;
}

async fn commit(sim: &Simulation, spec: Value) {
    edit(sim, spec).await;
    pass(SOAK).await;
}

#[test]
fn a_switched_off_cluster_only_gets_stable_revisions_and_is_named_until_it_returns() {
    on_paused_time(|| async {
        let mut sim = usual_fleet(THREE).await;
        switch_off(&sim, "r-1").await;
        edit(&sim, replicas(2)).await;
        expect(&sim, "Soaking", &[2, 1, 1]);
        sim.server.fence("controller");
        lose_status(&sim).await;
        kill_and_start(&mut sim, "controller", "controller-2", options());
        assert_eq!(command(&sim, &["status", "--timeout=20m"]).await, Ok(0), "{}", message(&sim));
        expect(&sim, "Complete", &[2, 2, 2]);
        let named = "is the stable one. These Targets are offline, and get the revision later: fleet/r-1";
        assert!(message(&sim).ends_with(named), "{}", message(&sim));

        label(&sim, "r-2", SIMULATE_LABEL, "failing").await;
        commit(&sim, replicas(3)).await;
        expect(&sim, "BudgetExceeded", &[3, 2, 3]);
        pass(SOAK).await;
        expect(&sim, "Withdrawn", &[2, 2, 2]);

        label(&sim, "r-2", SIMULATE_LABEL, "running").await;
        commit(&sim, replicas(4)).await;
        label(&sim, "r-1", SIMULATE_LABEL, "running").await;
        pass(MOMENT).await;
        expect(&sim, "Complete", &[4, 4, 4]);
        assert!(message(&sim).ends_with("is the stable one"), "{}", message(&sim));
    });
}

#[test]
fn a_cluster_that_a_change_has_cut_off_also_stops_the_next_commits() {
    on_paused_time(|| async {
        let mut sim = usual_fleet(THREE).await;
        edit(&sim, replicas(2)).await;
        switch_off(&sim, "r-1").await;
        expect(&sim, "BudgetExceeded", &[2, 2, 1]);
        kill_and_start(&mut sim, "controller", "controller-2", options());
        for count in [3, 4] {
            commit(&sim, replicas(count)).await;
            expect(&sim, "BudgetExceeded", &[count, count, 1]);
        }
        command(&sim, &["skip", "r-1"]).await.unwrap();
        pass(SOAK).await;
        expect(&sim, "Complete", &[4, 4, 4]);
        commit(&sim, replicas(5)).await;
        pass(SOAK).await;
        expect(&sim, "Complete", &[5, 5, 5]);
    });
}

#[test]
fn a_cluster_that_a_change_has_cut_off_still_stops_it_after_an_undo_or_a_revert() {
    for is_undo in [true, false] {
        on_paused_time(move || async move {
            let mut sim = usual_fleet(THREE).await;
            edit(&sim, replicas(2)).await;
            switch_off(&sim, "r-1").await;
            expect(&sim, "BudgetExceeded", &[2, 2, 1]);
            if is_undo {
                command(&sim, &["undo"]).await.unwrap();
            }
            commit(&sim, replicas(1)).await;
            assert_eq!(counts(&sim), [1, 1, 1]);
            kill_and_start(&mut sim, "controller", "controller-2", options());
            commit(&sim, replicas(3)).await;
            expect(&sim, "BudgetExceeded", &[3, 3, 1]);
        });
    }
}

#[test]
fn a_cluster_that_was_off_all_along_stays_offline_after_a_revert() {
    on_paused_time(|| async {
        let sim = usual_fleet(&["c-1", "r-1"]).await;
        switch_off(&sim, "r-1").await;
        commit(&sim, broken(2)).await;
        pass(SOAK).await;
        expect(&sim, "Withdrawn", &[1, 1]);
        commit(&sim, replicas(1)).await;
        commit(&sim, replicas(3)).await;
        expect(&sim, "Complete", &[3, 3]);
    });
}

#[test]
fn a_cluster_that_falls_silent_before_its_batch_is_not_offline_after_a_restart() {
    on_paused_time(|| async {
        let mut sim = usual_fleet(THREE).await;
        command(&sim, &["pause"]).await.unwrap();
        edit(&sim, replicas(2)).await;
        switch_off(&sim, "r-1").await;
        kill_and_start(&mut sim, "controller", "controller-2", options());
        command(&sim, &["resume"]).await.unwrap();
        pass(SOAK).await;
        expect(&sim, "BudgetExceeded", &[2, 2, 1]);
    });
}

#[test]
fn a_switched_off_cluster_may_miss_many_revisions_and_catches_up_in_its_window() {
    on_paused_time(|| async {
        let sim = usual_fleet(THREE).await;
        switch_off(&sim, "r-1").await;
        let clock = |hours| (sim.server.now() + Duration::from_hours(hours)).strftime("%H:%M").to_string();
        let window =
            |from, to| stages(json!({}), json!({ "window": { "from": clock(from), "to": clock(to) } }));
        let (now, later) = (window(0, 2), window(1, 2));
        edit(&sim, now).await;
        // The revert to 1 brings back the revision that the cluster has.
        for count in [2, 3, 4, 5, 6, 7, 8, 9, 1, 10] {
            edit(&sim, replicas(count)).await;
            expect(&sim, "Complete", &[count, 1, count]);
        }
        edit(&sim, later).await;
        label(&sim, "r-1", SIMULATE_LABEL, "running").await;
        pass(MOMENT).await;
        assert_eq!(counts(&sim), [10, 1, 10]);
        pass(Duration::from_hours(1)).await;
        expect(&sim, "Complete", &[10, 10, 10]);
    });
}

#[test]
fn wait_is_green_with_a_switched_off_cluster_and_names_it() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(THREE, usual()).await;
        switch_off(&git.sim, "r-2").await;
        let run = git.spec("web", replicas(2)).apply().await;
        pass(SOAK).await;
        assert_eq!(reason(&git.sim, "RolledOut"), "Complete", "{}", message(&git.sim));
        git.expect(&run, 0, "silent on fleet/r-2: The Target is silent").await;
    });
}
