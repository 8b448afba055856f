//! Stages, from the first revision to `undo`.

use std::time::Duration;

use kube_embedded::{Fault, FaultPlan, FaultRule, Verb};
use serde_json::{Value, json};
use solar_api::names::{ROLLOUT_ANNOTATION, SIMULATE_LABEL, SUSPEND_ANNOTATION};
use solar_core::naming::object::ObjectName;
use solar_core::store::actor::ActorKey;
use solar_core::targets::TARGET;
use test_support::fleet::{
    MOMENT, broken, command, counts, edit, fleet, join, label, lose_status, message, reason, release,
    replicas, stages, values,
};
use test_support::scene::{HERE, delete_target, kill_and_start, pass};
use test_support::{Simulation, on_paused_time, options};

pub async fn staged(canary: Value, rest: Value) -> Simulation {
    let sim = fleet(&["c-1", "r-1", "r-2"]).await;
    edit(&sim, stages(canary, rest)).await;
    expect(&sim, "Complete", &[1, 1, 1]);
    sim
}

pub async fn manual() -> Simulation {
    staged(json!({}), json!({ "approval": "Manual" })).await
}

#[track_caller]
pub fn expect(sim: &Simulation, expected: &str, replicas: &[u64]) {
    assert_eq!((&*reason(sim, "RolledOut"), &*counts(sim)), (expected, replicas), "{}", message(sim));
    assert_eq!(reason(sim, "Ready"), if expected == "Complete" { "Ready" } else { expected });
}

#[test]
fn a_good_change_soaks_and_goes_on_and_a_bad_one_stops_at_the_canary_until_it_is_undone() {
    on_paused_time(|| async {
        let sim = staged(json!({ "soak": "10m" }), json!({ "batchSize": 1 })).await;
        let wakes = || {
            let key = ActorKey::new(TARGET, ObjectName::new("fleet", "r-2"));
            sim.running.app.actors.snapshot(&key).map(|it| it.reconciles)
        };
        let before = wakes();
        edit(&sim, replicas(2)).await;
        expect(&sim, "Soaking", &[2, 1, 1]);
        assert_eq!(wakes(), before, "its batch has not started");
        assert_eq!(command(&sim, &["status", "--timeout=1m"]).await, Ok(3));
        assert_eq!(command(&sim, &["status"]).await, Ok(0));
        expect(&sim, "Complete", &[2, 2, 2]);
        assert_eq!(reason(&sim, "Installed"), "UpToDate");

        edit(&sim, broken(3)).await;
        pass(Duration::from_hours(1)).await;
        expect(&sim, "BudgetExceeded", &[3, 2, 2]);
        let cause = "fails on fleet/c-1 (maxFailed: 0): simulated: out of memory. Correct the Release, or run `rollout undo`";
        assert!(message(&sim).ends_with(cause), "{}", message(&sim));
        assert_eq!(
            (reason(&sim, "Stalled"), command(&sim, &["status"]).await),
            ("BudgetExceeded".into(), Ok(1))
        );
        assert!(sim.server.objects("Event").any(|it| it["reason"] == "RolloutStalled"));
        command(&sim, &["undo"]).await.unwrap();
        expect(&sim, "Complete", &[2, 2, 2]);
        command(&sim, &["undo"]).await.unwrap();
        expect(&sim, "Soaking", &[1, 2, 2]);
    });
}

#[test]
fn the_health_of_the_old_revision_does_not_open_a_gate() {
    on_paused_time(|| async {
        let sim = staged(json!({}), json!({})).await;
        label(&sim, "c-1", SIMULATE_LABEL, "silent").await;
        edit(&sim, replicas(2)).await;
        expect(&sim, "Progressing", &[2, 1, 1]);
        assert!(message(&sim).ends_with("waits in stage canary for fleet/c-1"), "{}", message(&sim));
        pass(Duration::from_mins(16)).await;
        expect(&sim, "BudgetExceeded", &[2, 1, 1]);
        edit(&sim, json!({ "rollout": { "gate": "Rendered" } })).await;
        expect(&sim, "Complete", &[2, 2, 2]);
    });
}

#[test]
fn the_wait_for_an_approval_is_timed_for_each_revision() {
    on_paused_time(|| async {
        let sim = manual().await;
        for count in [2, 3] {
            edit(&sim, replicas(count)).await;
            pass(Duration::from_hours(1)).await;
            let release = release(&sim);
            let mut conditions = release["status"]["conditions"].as_array().unwrap().iter();
            let found = conditions.find(|it| it["type"] == "RolledOut" && it["reason"] == "AwaitingApproval");
            let since = found.unwrap()["lastTransitionTime"].as_str().unwrap().parse().unwrap();
            assert_eq!(sim.running.app.clock.wall().duration_since(since).as_mins(), 60);
        }
    });
}

#[test]
fn a_second_edit_starts_again_and_no_target_goes_back() {
    on_paused_time(|| async {
        let sim = manual().await;
        edit(&sim, replicas(2)).await;
        expect(&sim, "AwaitingApproval", &[2, 1, 1]);
        let second = release(&sim)["status"]["rollout"]["revision"].take();
        label(&sim, "r-1", "ring", "c").await;
        label(&sim, "c-1", "ring", "r").await;
        join(&sim, "r-3");
        pass(MOMENT).await;
        expect(&sim, "AwaitingApproval", &[2, 2, 1, 1]);
        let mut third = replicas(3);
        third["rollout"] = json!({ "approvals": [{ "revision": second, "stage": "rest" }] });
        edit(&sim, third).await;
        expect(&sim, "AwaitingApproval", &[2, 3, 1, 1]);
        assert!(command(&sim, &["approve", "--revision", second.as_str().unwrap()]).await.is_err());
        command(&sim, &["pause"]).await.unwrap();
        command(&sim, &["approve", "--stage", "rest"]).await.unwrap();
        expect(&sim, "Paused", &[2, 3, 1, 1]);
        command(&sim, &["resume"]).await.unwrap();
        expect(&sim, "Complete", &[3, 3, 3, 3]);
    });
}

#[test]
fn neither_a_typo_nor_silence_lifts_a_stall() {
    on_paused_time(|| async {
        let sim = staged(json!({ "maxSilent": "100%" }), json!({})).await;
        edit(&sim, broken(2)).await;
        let typo = json!({ "matchExpressions": [{ "key": "a", "operator": "Is" }] });
        for anti_affinity in [typo, json!(null)] {
            edit(&sim, json!({ "antiAffinity": anti_affinity })).await;
            expect(&sim, "BudgetExceeded", &[2, 1, 1]);
        }
        label(&sim, "c-1", SIMULATE_LABEL, "silent").await;
        pass(Duration::from_hours(1)).await;
        expect(&sim, "BudgetExceeded", &[2, 1, 1]);
    });
}

#[test]
fn a_suspended_target_blocks_nothing_within_the_budget_and_catches_up() {
    on_paused_time(|| async {
        let sim = staged(json!({}), json!({ "batchSize": 1, "maxSilent": 1 })).await;
        let suspend = |value| json!({ "metadata": { "annotations": { SUSPEND_ANNOTATION: value } } });
        sim.patch("targets", "fleet", "r-1", suspend("true")).await;
        edit(&sim, replicas(2)).await;
        expect(&sim, "Complete", &[2, 1, 2]);
        sim.patch("targets", "fleet", "r-1", suspend("false")).await;
        pass(MOMENT).await;
        expect(&sim, "Complete", &[2, 2, 2]);
    });
}

#[test]
fn if_stages_are_added_with_an_edit_the_running_content_becomes_the_stable_revision() {
    on_paused_time(|| async {
        let sim = fleet(&["c-1", "r-1"]).await;
        let mut spec = stages(json!({}), json!({}));
        spec["values"] = broken(2)["values"].take();
        spec["valuesFromTarget"] = json!([{ "from": "name", "to": "name" }]);
        edit(&sim, spec).await;
        join(&sim, "r-2");
        pass(MOMENT).await;
        expect(&sim, "BudgetExceeded", &[2, 1, 1]);
        assert_eq!(values(&sim, "r-2"), json!({ "replicaCount": 1 }));
        command(&sim, &["undo"]).await.unwrap();
        expect(&sim, "Complete", &[1, 1, 1]);
    });
}

#[test]
fn a_lost_status_skips_no_stage_and_downgrades_nobody() {
    for has_annotation in [true, false] {
        on_paused_time(move || async move {
            let mut sim = manual().await;
            edit(&sim, replicas(2)).await;
            sim.server.fence("controller");
            lose_status(&sim).await;
            if !has_annotation {
                let patch = json!({ "metadata": { "annotations": { ROLLOUT_ANNOTATION: null } } });
                sim.patch("releases", "fleet", "web", patch).await;
            }
            // The Targets of a backup may arrive late.
            let late = if has_annotation { &["c-1", "r-1", "r-2"][..] } else { &[] };
            for target in late {
                sim.delete(&format!("{HERE}/releasebindings/{target}-web")).await;
            }
            let mut options = options();
            options.target.removal_delay = Duration::from_mins(2);
            kill_and_start(&mut sim, "controller", "controller-2", options);
            pass(Duration::from_mins(1)).await;
            for target in late {
                let spec = json!({ "targetRef": { "name": target }, "releaseRef": { "name": "web" } });
                sim.server
                    .install(test_support::scene::object(
                        "ReleaseBinding",
                        "fleet",
                        &format!("{target}-web"),
                        spec,
                    ))
                    .unwrap();
            }
            pass(Duration::from_mins(10)).await;
            expect(&sim, "AwaitingApproval", &[2, 1, 1]);
        });
    }
}

#[test]
fn an_edit_of_the_component_version_is_staged_and_revisions_protect_theirs() {
    on_paused_time(|| async {
        let sim = manual().await;
        let template = json!({ "resources": { "chart": { "helm": { "valuesTemplate": "color: red" } } } });
        sim.patch("componentversions", "fleet", "web-1", json!({ "spec": template })).await;
        assert_eq!(
            command(&sim, &["status", "--watch=false"]).await,
            Ok(3),
            "the earlier result does not count"
        );
        pass(MOMENT).await;
        join(&sim, "r-3");
        pass(MOMENT).await;
        assert_eq!(
            ["c-1", "r-1", "r-3"].map(|it| values(&sim, it)["color"].take()),
            [json!("red"), json!(null), json!(null)]
        );
        assert!(command(&sim, &["undo"]).await.unwrap_err().contains("was edited since"));

        let spec = sim.server.get_object("ComponentVersion", "fleet", "web-1").unwrap()["spec"].take();
        sim.server.install(test_support::scene::object("ComponentVersion", "fleet", "web-2", spec)).unwrap();
        edit(&sim, json!({ "componentVersionRef": { "name": "web-2" } })).await;
        sim.delete(&format!("{HERE}/componentversions/web-1")).await;
        pass(MOMENT).await;
        let blocked = sim.condition("ComponentVersion", "fleet", "web-1", "DeletionBlocked").unwrap().2;
        assert!(blocked.contains("ReleaseRevision fleet/web-r"), "{blocked}");
        edit(&sim, json!({ "rollout": null })).await;
        assert_eq!((sim.server.count("ReleaseRevision"), sim.server.count("ComponentVersion")), (0, 1));
        assert_eq!(values(&sim, "r-1")["color"], "red");
        assert_eq!(release(&sim)["metadata"]["annotations"][ROLLOUT_ANNOTATION], json!(null));
    });
}

#[test]
fn a_withdrawn_spec_reaches_no_target_when_the_stages_are_removed() {
    on_paused_time(|| async {
        let mut sim = staged(json!({}), json!({})).await;
        edit(&sim, json!({ "rollout": { "undoAfter": "1m" } })).await;
        edit(&sim, broken(2)).await;
        pass(Duration::from_mins(2)).await;
        expect(&sim, "Withdrawn", &[1, 1, 1]);

        edit(&sim, json!({ "rollout": null })).await;
        kill_and_start(&mut sim, "controller", "controller-2", options());
        pass(Duration::from_mins(2)).await;
        expect(&sim, "Withdrawn", &[1, 1, 1]);
        assert!(message(&sim).contains("add spec.rollout again"), "{}", message(&sim));
        assert!(command(&sim, &["resume"]).await.unwrap_err().contains("remembers a withdrawal"));

        edit(&sim, replicas(3)).await;
        pass(MOMENT).await;
        assert_eq!((&*reason(&sim, "Ready"), &*counts(&sim)), ("Ready", &[3, 3, 3][..]));
        assert_eq!(release(&sim)["status"]["rollout"], json!(null));
        assert_eq!(sim.server.count("ReleaseRevision"), 0);
    });
}

/// Undoes a broken spec. Returns the edit that applies it again, without stages.
pub async fn undone() -> (Simulation, Value) {
    let sim = staged(json!({}), json!({})).await;
    edit(&sim, broken(2)).await;
    command(&sim, &["undo"]).await.unwrap();
    pass(MOMENT).await;
    expect(&sim, "Complete", &[1, 1, 1]);
    let mut again = broken(2);
    again["rollout"] = Value::Null;
    (sim, again)
}

#[test]
fn an_undone_spec_stays_withdrawn_if_it_has_a_typo_when_the_stages_are_removed() {
    for (field, typo) in
        [("componentVersionRef", json!({ "name": "typo" })), ("targetNamespace", json!("typo"))]
    {
        on_paused_time(move || async move {
            let (sim, mut again) = undone().await;
            let correct = release(&sim)["spec"][field].clone();
            again[field] = typo;
            edit(&sim, again).await;
            edit(&sim, json!({ field: correct })).await;
            expect(&sim, "Paused", &[1, 1, 1]);
        });
    }
}

#[test]
fn an_undone_spec_stays_withdrawn_if_the_stages_are_removed_during_a_slow_start() {
    on_paused_time(|| async {
        let (mut sim, again) = undone().await;
        sim.server.fence("controller");
        edit(&sim, again).await;
        let late = FaultRule::new(Fault::unavailable()).verb(Verb::List).resource("rendertasks").times(3);
        sim.server.add_fault(late);
        kill_and_start(&mut sim, "controller", "controller-2", options());
        pass(Duration::from_mins(2)).await;
        expect(&sim, "Paused", &[1, 1, 1]);
    });
}

#[test]
fn removing_the_stages_frees_a_stalled_rollout_despite_an_earlier_withdrawal() {
    on_paused_time(|| async {
        let (sim, _) = undone().await;
        label(&sim, "c-1", SIMULATE_LABEL, "failing").await;
        edit(&sim, replicas(3)).await;
        delete_target(&sim, "c-1").await;
        pass(MOMENT).await;
        expect(&sim, "BudgetExceeded", &[1, 1]);

        edit(&sim, json!({ "rollout": null })).await;
        assert_eq!((&*reason(&sim, "Ready"), &*counts(&sim)), ("Ready", &[3, 3][..]));
        assert_eq!(release(&sim)["status"]["rollout"], json!(null));
    });
}

#[test]
fn a_bound_release_that_is_being_deleted_keeps_its_revisions_without_stages() {
    on_paused_time(|| async {
        let (sim, _) = undone().await;
        sim.delete(&format!("{HERE}/releases/web")).await;
        edit(&sim, json!({ "rollout": null })).await;
        assert_eq!(counts(&sim), [1, 1, 1]);
        assert_ne!(sim.server.count("ReleaseRevision"), 0);
        assert_eq!(sim.condition("Target", "fleet", "c-1", "Ready").unwrap().1, "Ready");
    });
}

#[test]
fn frequent_edits_skip_no_gate_and_leave_few_revisions() {
    on_paused_time(|| async {
        let sim = staged(json!({ "soak": "1m" }), json!({})).await;
        for count in 2..=12 {
            edit(&sim, replicas(count)).await;
            expect(&sim, "Soaking", &[count, 1, 1]);
        }
        assert_eq!(sim.server.count("ReleaseRevision"), 6, "the newest five, and the stable one");
    });
}

#[test]
fn wrong_stages_and_a_refused_revision_leave_the_running_one() {
    on_paused_time(|| async {
        let sim = staged(json!({}), json!({})).await;
        let mut spec = stages(json!({ "batchSize": 0 }), json!({}));
        spec["values"] = json!({ "replicaCount": 2 });
        edit(&sim, spec).await;
        join(&sim, "r-3");
        pass(MOMENT).await;
        expect(&sim, "InvalidRollout", &[1, 1, 1, 1]);
        let refusal = FaultRule::new(Fault::status(403, "Forbidden", "no")).resource("releaserevisions");
        sim.server.set_faults(FaultPlan::new().rule(refusal));
        edit(&sim, stages(json!({}), json!({}))).await;
        expect(&sim, "RevisionNotStored", &[1, 1, 1, 1]);
        sim.server.set_faults(FaultPlan::new());
        pass(Duration::from_mins(6)).await;
        expect(&sim, "Complete", &[2, 2, 2, 2]);
    });
}

#[test]
fn a_report_from_before_a_change_and_its_undo_passes_no_gate() {
    on_paused_time(|| async {
        let sim = fleet(&["c-1"]).await;
        edit(&sim, stages(json!({}), json!({}))).await;
        label(&sim, "c-1", SIMULATE_LABEL, "silent").await;
        for count in [2, 1] {
            edit(&sim, replicas(count)).await;
        }
        assert_eq!((&*reason(&sim, "Installed"), &*reason(&sim, "RolledOut")), ("Installing", "Progressing"));
    });
}

#[cfg(feature = "all-tests")]
mod simulated {

    use super::*;

    #[test]
    fn stages_cost_a_target_no_further_request() {
        on_paused_time(|| async {
            let names: Vec<_> =
                (0..60).map(|number| format!("{}-{number}", if number < 5 { 'c' } else { 'r' })).collect();
            let sim = fleet(&names.iter().map(|name| &**name).collect::<Vec<_>>()).await;
            let cost = async |count| {
                sim.server.reset_requests();
                edit(&sim, replicas(count)).await;
                assert_eq!(counts(&sim), [count; 60]);
                // The rounds of the barrier follow the number of batches, and not that of the Targets.
                let requests = sim.server.requests();
                requests
                    .iter()
                    .filter(|it| &*it.actor == "controller" && ![Verb::List, Verb::Watch].contains(&it.verb))
                    .count()
            };
            pass(MOMENT).await;
            let plain = cost(2).await;
            edit(&sim, stages(json!({}), json!({ "batchSize": "25%" }))).await;
            let staged = cost(3).await;
            assert!(staged <= plain + 60, "{staged} requests with stages, {plain} without");
        });
    }
}
