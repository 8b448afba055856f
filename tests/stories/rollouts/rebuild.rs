//! A new management cluster gets the objects in git, and finds the charts of the earlier one.

use std::time::Duration;

use serde_json::{Value, json};
use solar_api::names::ACCEPT_RESTORE_ANNOTATION;
use solar_controller::cli::dev::clusters;
use test_support::fleet::{command, counts, edit, fleet, join, reason, release, replicas, stages};
use test_support::scene::{HERE, pass};
use test_support::{Simulation, on_paused_time};

use crate::stories::restore::{backup, restore};

/// Long enough for the first charts, and for their reports.
const SETTLED: Duration = Duration::from_mins(6);

/// A canary and two Targets that need an approval, also for a first installation. All run `replicaCount: 1`.
async fn staged() -> Simulation {
    let sim = fleet(&["c1", "p1", "p2"]).await;
    let mut spec = stages(json!({}), json!({ "approval": "Manual" }));
    spec["rollout"]["firstInstall"] = "Staged".into();
    edit(&sim, spec).await;
    sim
}

/// Applies the manifests to a new management cluster, the Release half a minute before the Targets.
async fn rebuilt(old: Simulation) -> Simulation {
    let kinds = ["Component", "ComponentVersion", "Registry", "Release", "ReleaseBinding", "Target"];
    let mut git = backup(&old, &kinds, false);
    for object in git.iter_mut().flatten() {
        object["metadata"].as_object_mut().unwrap().remove("annotations");
        if let Some(rollout) = object.pointer_mut("/spec/rollout").and_then(Value::as_object_mut) {
            rollout.retain(|field, _| field != "paused" && field != "approvals");
        }
    }
    let sim = restore(git, old, Duration::from_secs(15)).await;
    let client = sim.server.client_for("clusters", "fleet");
    #[allow(clippy::disallowed_methods, reason = "the runtime of the test ends them")]
    tokio::spawn(clusters::simulate(client, sim.store.clone(), sim.running.app.clock));
    sim
}

/// Returns the Targets that hold the Release, and say how it differs.
fn holders(sim: &Simulation) -> Vec<String> {
    let holds = |it: &Value| {
        let held = &it["status"]["held"][0];
        held["reason"] == "Restored" && held["running"].is_string() && held["running"] != held["wanted"]
    };
    let targets = sim.server.objects("Target").filter(holds);
    targets.map(|it| it["metadata"]["name"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn a_paused_change_is_held_at_once_in_all_stages_and_needs_its_approval_after_it_is_accepted() {
    on_paused_time(|| async {
        let old = staged().await;
        edit(&old, replicas(2)).await;
        command(&old, &["pause"]).await.unwrap();
        let sim = rebuilt(old).await;
        assert_eq!(holders(&sim), ["p1", "p2"], "{}", sim.describe());
        pass(SETTLED).await;
        assert_eq!((counts(&sim), reason(&sim, "Deliverable")), (vec![2, 1, 1], "Held".into()));

        let accepted = json!({ "metadata": { "annotations": { ACCEPT_RESTORE_ANNOTATION: "1" } } });
        sim.patch("releases", "fleet", "web", accepted).await;
        pass(SETTLED).await;
        assert_eq!((counts(&sim), reason(&sim, "RolledOut")), (vec![2, 1, 1], "AwaitingApproval".into()));
        command(&sim, &["approve"]).await.unwrap();
        assert_eq!((counts(&sim), reason(&sim, "RolledOut")), (vec![2, 2, 2], "Complete".into()));
    });
}

#[test]
fn a_revert_of_the_paused_change_repairs_the_canary_and_needs_no_command() {
    on_paused_time(|| async {
        let old = staged().await;
        edit(&old, replicas(2)).await;
        let sim = rebuilt(old).await;
        pass(SETTLED).await;
        edit(&sim, replicas(1)).await;
        pass(SETTLED).await;
        assert_eq!((counts(&sim), holders(&sim)), (vec![1, 1, 1], vec![]), "{}", sim.describe());
        assert_eq!(reason(&sim, "RolledOut"), "Complete", "{}", sim.describe());
    });
}

#[test]
fn what_the_fleet_runs_becomes_stable_so_that_a_new_cluster_gets_it_and_an_undo_returns_to_it() {
    on_paused_time(|| async {
        let sim = rebuilt(staged().await).await;
        join(&sim, "p3");
        pass(SETTLED).await;
        assert_eq!(
            (counts(&sim), reason(&sim, "RolledOut")),
            (vec![1; 4], "Complete".into()),
            "{}",
            release(&sim)
        );

        edit(&sim, replicas(2)).await;
        assert_eq!(counts(&sim), [2, 1, 1, 1]);
        command(&sim, &["undo"]).await.unwrap();
        assert_eq!(counts(&sim), [1; 4]);
    });
}

#[test]
fn a_target_that_is_created_again_on_a_living_management_cluster_holds_nothing() {
    on_paused_time(|| async {
        let sim = fleet(&["c1", "p1"]).await;
        sim.delete(&format!("{HERE}/targets/p1")).await;
        edit(&sim, replicas(2)).await;
        sim.until("the Target is gone", |sim| sim.server.count("Target") == 1).await;
        join(&sim, "p1");
        pass(SETTLED).await;
        assert_eq!((counts(&sim), holders(&sim)), (vec![2, 2], vec![]), "{}", sim.describe());
    });
}
