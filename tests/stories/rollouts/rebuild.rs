//! A new management cluster gets the objects in git, and finds the charts of the earlier one.

use std::time::Duration;

use serde_json::{Value, json};
use solar_api::names::ACCEPT_RESTORE_ANNOTATION;
use solar_controller::cli::dev::clusters;
use test_support::fleet::{command, counts, edit, fleet, join, reason, release, replicas, stages};
use test_support::scene::{HERE, object, pass};
use test_support::{Simulation, on_paused_time};

use super::plan;
use crate::stories::restore::{accept, backup, restore};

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
    rebuilt_without(old, |_| false).await.0
}

/// The same, but returns the manifests that are `late` instead of applying them.
async fn rebuilt_without(old: Simulation, late: fn(&Value) -> bool) -> (Simulation, Vec<Value>) {
    let kinds = ["Component", "ComponentVersion", "Registry", "Release", "ReleaseBinding", "Target"];
    let mut git = backup(&old, &kinds, false);
    for object in git.iter_mut().flatten() {
        object["metadata"].as_object_mut().unwrap().remove("annotations");
        if let Some(rollout) = object.pointer_mut("/spec/rollout").and_then(Value::as_object_mut) {
            rollout.retain(|field, _| field != "paused" && field != "approvals");
        }
    }
    let rest = git.iter_mut().flat_map(|objects| objects.extract_if(.., |it| late(it))).collect();
    let sim = restore(git, old, Duration::from_secs(15)).await;
    let client = sim.server.client_for("clusters", "fleet");
    #[allow(clippy::disallowed_methods, reason = "the runtime of the test ends them")]
    tokio::spawn(clusters::simulate(client, sim.store.clone(), sim.running.app.clock));
    (sim, rest)
}

/// Applies `objects` long after the rebuild.
async fn apply_late(sim: &Simulation, objects: Vec<Value>) {
    pass(3 * SETTLED).await;
    for object in objects {
        sim.server.install(object).unwrap();
    }
    pass(SETTLED).await;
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
        let manifest = object("Release", "fleet", "web", release(&sim)["spec"].take());
        let said = plan::run(&sim, manifest.to_string(), &[]).await.unwrap().warnings.concat();
        assert!(said.contains("is held after a restore or a rebuild"), "{said}");

        let accepted = json!({ "metadata": { "annotations": { ACCEPT_RESTORE_ANNOTATION: "1" } } });
        sim.patch("releases", "fleet", "web", accepted).await;
        pass(SETTLED).await;
        assert_eq!((counts(&sim), reason(&sim, "RolledOut")), (vec![2, 1, 1], "AwaitingApproval".into()));
        command(&sim, &["approve"]).await.unwrap();
        assert_eq!((counts(&sim), reason(&sim, "RolledOut")), (vec![2, 2, 2], "Complete".into()));
    });
}

#[test]
fn an_edit_of_a_target_that_was_waiting_is_held_and_needs_its_approval_after_it_is_accepted() {
    on_paused_time(|| async {
        let old = staged().await;
        let rules = json!([{ "from": "userdata.size", "to": "replicaCount", "optional": true }]);
        edit(&old, json!({ "valuesFromTarget": rules })).await;
        command(&old, &["approve"]).await.unwrap();
        for target in ["c1", "p1"] {
            old.patch("targets", "fleet", target, json!({ "spec": { "userdata": { "size": 2 } } })).await;
        }
        pass(SETTLED).await;
        let sim = rebuilt(old).await;
        pass(SETTLED).await;
        assert_eq!((counts(&sim), holders(&sim)), (vec![2, 1, 1], vec!["p1".into()]), "{}", sim.describe());

        let accepted = json!({ "metadata": { "annotations": { ACCEPT_RESTORE_ANNOTATION: "1" } } });
        sim.patch("releases", "fleet", "web", accepted).await;
        pass(SETTLED).await;
        assert_eq!((counts(&sim), reason(&sim, "RolledOut")), (vec![2, 1, 1], "AwaitingApproval".into()));
        command(&sim, &["approve"]).await.unwrap();
        assert_eq!((counts(&sim), reason(&sim, "RolledOut")), (vec![2, 2, 1], "Complete".into()));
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
fn a_target_that_is_created_again_holds_what_has_changed_meanwhile() {
    on_paused_time(|| async {
        let sim = fleet(&["c1", "p1"]).await;
        sim.delete(&format!("{HERE}/targets/p1")).await;
        edit(&sim, replicas(2)).await;
        sim.until("the Target is gone", |sim| sim.server.count("Target") == 1).await;
        join(&sim, "p1");
        pass(SETTLED).await;
        assert_eq!((counts(&sim), holders(&sim)), (vec![2, 1], vec!["p1".into()]), "{}", sim.describe());
        accept(&sim, "web").await;
        assert_eq!((counts(&sim), holders(&sim)), (vec![2, 2], vec![]), "{}", sim.describe());
    });
}

#[test]
fn a_late_target_holds_the_paused_change_and_neither_a_new_cluster_nor_an_undo_spreads_it() {
    on_paused_time(|| async {
        let old = staged().await;
        edit(&old, replicas(2)).await;
        let is_of_production = |it: &Value| {
            ["p1", "p2"].iter().any(|name| it["metadata"]["name"].as_str().unwrap().starts_with(name))
        };
        let (sim, production) = rebuilt_without(old, is_of_production).await;
        pass(SETTLED).await;
        assert_eq!(reason(&sim, "RolledOut"), "Complete", "the canary alone runs it");
        apply_late(&sim, production).await;
        assert_eq!(holders(&sim), ["p1", "p2"], "{}", sim.describe());
        assert_eq!(counts(&sim), [2, 1, 1]);

        join(&sim, "p3");
        edit(&sim, replicas(3)).await;
        assert_eq!(counts(&sim), [2, 1, 1, 0], "{}", sim.describe());
        accept(&sim, "web").await;
        pass(SETTLED).await;
        assert_eq!((counts(&sim), reason(&sim, "RolledOut")), (vec![3, 1, 1, 0], "AwaitingApproval".into()));
        assert!(!sim.describe().contains("does not exist"), "{}", sim.describe());
        command(&sim, &["undo"]).await.unwrap();
        pass(SETTLED).await;
        assert_eq!(counts(&sim)[1..], [1, 1, 0], "{}", sim.describe());
    });
}

#[test]
fn a_team_that_applies_long_after_the_rebuild_brings_back_no_removed_workload() {
    on_paused_time(|| async {
        let old = fleet(&["c1"]).await;
        let mut spec = stages(json!({}), json!({ "approval": "Manual" }));
        spec["rollout"]["firstInstall"] = "Staged".into();
        edit(&old, spec).await;
        join(&old, "p1");
        pass(SETTLED).await;
        old.delete(&format!("{HERE}/releasebindings/p1-web")).await;
        pass(SETTLED).await;
        assert_eq!(counts(&old), [1, 0]);

        let is_of_team = |it: &Value| it["kind"].as_str().unwrap().starts_with("Release");
        let (sim, mut team) = rebuilt_without(old, is_of_team).await;
        let spec = json!({ "targetRef": { "name": "p1" }, "releaseRef": { "name": "web" } });
        team.push(object("ReleaseBinding", "fleet", "p1-web", spec));
        apply_late(&sim, team).await;
        assert_eq!((counts(&sim), holders(&sim)), (vec![1, 0], vec!["p1".into()]), "{}", sim.describe());

        join(&sim, "p2");
        pass(SETTLED).await;
        assert_eq!(counts(&sim), [1, 0, 0], "{}", sim.describe());
    });
}

#[test]
fn a_cluster_that_joins_after_a_rebuild_in_a_freeze_gets_what_the_fleet_runs() {
    on_paused_time(|| async {
        let sim = rebuilt(staged().await).await;
        edit(&sim, json!({ "rollout": { "paused": true } })).await;
        join(&sim, "p3");
        pass(SETTLED).await;
        assert_eq!(counts(&sim), [1; 4], "{}", release(&sim));
    });
}
