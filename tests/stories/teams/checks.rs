//! RolloutChecks gate stages, and with a grant also Targets.

use std::time::Duration;

use serde_json::{Value, json};
use solar_api::names::ROLLOUT_ANNOTATION;
use test_support::scene::{kill_and_start, object, pass};
use test_support::{Simulation, on_paused_time, options};

use super::{A_WHILE, command, edit, has, install, platform, release};

fn for_production() -> Value {
    json!({ "checks": [{ "name": "manager", "targetSelector": { "matchLabels": { "ring": "prod" } } }] })
}

/// Returns `spec.rollout` with the stage `canary`, and the stage `rest` with `checks`.
fn stages(checks: &[&str]) -> Value {
    let canary = json!({ "name": "canary", "targetSelector": { "matchLabels": { "ring": "canary" } } });
    json!({ "rollout": { "gate": "Rendered", "stages": [canary, { "name": "rest", "checks": checks }] } })
}

fn status(sim: &Simulation) -> Value {
    sim.server.get_object("Release", "bakery", "cake").unwrap()["status"].take()
}

fn reason(sim: &Simulation, type_: &str) -> String {
    sim.condition("Release", "bakery", "cake", type_).unwrap_or_default().1
}

fn open_revision(sim: &Simulation) -> String {
    status(sim)["openChecks"][0]["revision"]
        .as_str()
        .unwrap_or_else(|| panic!("{}", sim.describe()))
        .to_owned()
}

async fn record(sim: &Simulation, name: &str, revision: &str, result: &str) {
    command(sim, &format!("check bakery/cake {name} --revision {revision} --{result} -m Slow"))
        .await
        .unwrap();
}

async fn change(sim: &Simulation, n: u64) {
    edit(sim, "bakery", "cake", json!({ "values": { "n": n } })).await;
}

fn events(sim: &Simulation, reason: &str) -> usize {
    sim.server.objects("Event").filter(|it| it["reason"] == reason).count()
}

#[test]
fn a_stage_waits_for_all_its_checks_and_the_latest_result_counts() {
    on_paused_time(|| async {
        let sim = platform(Value::Null);
        install(&sim, [release("bakery", "cake", stages(&["smoke", "review"]))]).await;
        change(&sim, 2).await;
        assert_eq!((has(&sim, "cake"), &*reason(&sim, "RolledOut")), ([2, 1], "AwaitingCheck"));
        let revision = open_revision(&sim);
        let typo = command(&sim, &format!("check bakery/cake smok --revision {revision} --pass")).await;
        assert!(typo.unwrap_err().contains("it only asks for: review"));

        record(&sim, "smoke", &revision, "pass").await;
        record(&sim, "smoke", &revision, "fail").await;
        record(&sim, "review", &revision, "pass").await;
        assert_eq!((has(&sim, "cake"), &*reason(&sim, "RolledOut")), ([2, 1], "CheckFailed"));
        assert_eq!(reason(&sim, "Stalled"), "CheckFailed");
        record(&sim, "smoke", &revision, "pass").await;
        assert_eq!((has(&sim, "cake"), &*reason(&sim, "RolledOut")), ([2, 2], "Complete"));

        let history = command(&sim, "history bakery/cake").await.unwrap();
        assert!(
            history.matches("(claimed)").count() == 4
                && history.contains("policy solar-rollout-checks is missing"),
            "{history}"
        );
        assert!(events(&sim, "CheckPassed") >= 2 && events(&sim, "CheckFailed") == 1);
    });
}

#[test]
fn a_failed_check_withdraws_its_revision_after_undo_after() {
    on_paused_time(|| async {
        let sim = platform(Value::Null);
        let mut spec = stages(&["smoke"]);
        spec["rollout"]["undoAfter"] = "5m".into();
        install(&sim, [release("bakery", "cake", spec)]).await;
        change(&sim, 2).await;
        record(&sim, "smoke", &open_revision(&sim), "fail").await;
        pass(Duration::from_mins(4)).await;
        assert_eq!(has(&sim, "cake"), [2, 1]);
        pass(Duration::from_mins(2)).await;
        let (_, found, message) = sim.condition("Release", "bakery", "cake", "RolledOut").unwrap();
        assert!(
            found == "Withdrawn"
                && message.contains("the check smoke for stage rest, and was taken back: Slow"),
            "{message}"
        );
        assert_eq!(has(&sim, "cake"), [1, 1]);

        command(&sim, "resume bakery/cake").await.unwrap();
        assert_eq!((has(&sim, "cake"), &*reason(&sim, "RolledOut")), ([2, 1], "AwaitingCheck"));
        record(&sim, "smoke", &open_revision(&sim), "pass").await;
        assert_eq!(has(&sim, "cake"), [2, 2]);
        let history = command(&sim, "history bakery/cake").await.unwrap();
        assert!(
            history.contains("Failed (earlier attempt)") && !history.contains("Passed (earlier"),
            "{history}"
        );
    });
}

#[test]
fn a_grant_needs_a_new_pass_after_a_withdrawal_and_its_failure_outlasts_an_edited_attempt() {
    on_paused_time(|| async {
        let sim = platform(for_production());
        let mut spec = stages(&[]);
        spec["rollout"]["stages"][1]["approval"] = "Manual".into();
        install(&sim, [release("bakery", "cake", spec)]).await;
        record(&sim, "manager", &open_revision(&sim), "pass").await;
        change(&sim, 2).await;
        let revision = open_revision(&sim);
        record(&sim, "manager", &revision, "pass").await;
        command(&sim, "undo bakery/cake").await.unwrap();
        change(&sim, 2).await;
        command(&sim, "resume bakery/cake").await.unwrap();
        command(&sim, "approve bakery/cake --stage rest").await.unwrap();
        assert_eq!((has(&sim, "cake"), &*reason(&sim, "RolledOut")), ([2, 1], "AwaitingCheck"));

        record(&sim, "manager", &revision, "fail").await;
        let mut edited = sim.server.get_object("Release", "bakery", "cake").unwrap();
        edited["status"]["rollout"].as_object_mut().unwrap().remove("attempts").unwrap();
        edited["metadata"].as_object_mut().unwrap().remove("resourceVersion");
        install(&sim, [edited]).await;
        assert_eq!((has(&sim, "cake"), &*reason(&sim, "RolledOut")), ([2, 1], "CheckFailed"));
    });
}

#[test]
fn the_author_of_a_release_cannot_get_past_the_check_of_a_grant() {
    on_paused_time(|| async {
        let sim = platform(for_production());
        install(&sim, [release("bakery", "cake", stages(&[]))]).await;
        assert_eq!((has(&sim, "cake"), &*reason(&sim, "Deliverable")), ([1, 0], "AwaitingCheck"));
        record(&sim, "manager", &open_revision(&sim), "pass").await;
        change(&sim, 2).await;
        assert_eq!((has(&sim, "cake"), &*reason(&sim, "RolledOut")), ([2, 1], "AwaitingCheck"));

        let revision = open_revision(&sim);
        let own = format!(
            "check bakery/cake manager --revision {revision} --pass --stage rest --check-namespace bakery"
        );
        assert!(command(&sim, &own).await.unwrap_err().contains("nothing was recorded"));
        let mut own = status(&sim)["openChecks"][0].take();
        own.as_object_mut().unwrap().remove("namespace");
        (own["releaseRef"], own["result"], own["author"]) =
            (json!({ "name": "cake" }), "Passed".into(), "ann".into());
        install(&sim, [object("RolloutCheck", "bakery", "own", own)]).await;
        command(&sim, "skip bakery/cake fleet/prod").await.ok();
        assert_eq!(has(&sim, "cake"), [2, 1], "a check in the team's namespace, and a skip");

        let state = json!({ "phase": "Complete", "revision": revision, "stable": revision });
        let mut forged = sim.server.get_object("Release", "bakery", "cake").unwrap();
        forged["metadata"]["annotations"][ROLLOUT_ANNOTATION] = state.to_string().into();
        forged["status"]["rollout"] = state;
        forged["metadata"].as_object_mut().unwrap().remove("resourceVersion");
        install(&sim, [forged]).await;
        assert_eq!(has(&sim, "cake"), [2, 1], "a state that says the revision is stable");

        edit(&sim, "bakery", "cake", json!({ "rollout": null })).await;
        assert_eq!((has(&sim, "cake"), &*reason(&sim, "Ready")), ([2, 1], "AwaitingCheck"));
        let open = status(&sim)["openChecks"][0].take();
        assert_eq!(
            ["revision", "stage", "namespace"].map(|it| open[it].as_str().unwrap()),
            [&revision, "all", "fleet"]
        );
        command(&sim, &format!("check bakery/cake manager --revision {revision} --pass --stage all"))
            .await
            .unwrap();
        assert_eq!((has(&sim, "cake"), &*reason(&sim, "Ready")), ([2, 2], "Ready"));
    });
}

#[test]
fn a_pass_does_not_count_for_a_stage_that_was_widened_afterwards() {
    on_paused_time(|| async {
        let sim = platform(json!({ "checks": [{ "name": "manager" }] }));
        install(&sim, [release("bakery", "cake", stages(&[]))]).await;
        let revision = open_revision(&sim);
        let for_canary = format!("check bakery/cake manager --revision {revision} --pass --stage canary");
        command(&sim, &for_canary).await.unwrap();
        assert_eq!(has(&sim, "cake"), [1, 0]);
        edit(&sim, "bakery", "cake", json!({ "rollout": { "stages": [{ "name": "canary" }] } })).await;
        assert_eq!((has(&sim, "cake"), &*reason(&sim, "Deliverable")), ([1, 0], "AwaitingCheck"));
        command(&sim, &for_canary).await.unwrap();
        assert_eq!(has(&sim, "cake"), [1, 1]);
    });
}

#[test]
fn without_stages_a_pass_is_kept_so_that_a_rollback_does_not_wait() {
    on_paused_time(|| async {
        let sim = platform(for_production());
        install(&sim, [release("bakery", "cake", Value::Null)]).await;
        for n in 2..5 {
            change(&sim, n).await;
            record(&sim, "manager", &open_revision(&sim), "pass").await;
            pass(Duration::from_mins(5)).await;
        }
        assert_eq!(has(&sim, "cake"), [4, 4]);
        change(&sim, 2).await;
        assert_eq!(has(&sim, "cake"), [2, 2]);
    });
}

#[test]
fn a_new_check_leaves_running_workloads_alone_and_gates_a_target_that_joins() {
    for spec in [Value::Null, stages(&[])] {
        on_paused_time(|| async {
            let sim = platform(json!({}));
            install(&sim, [release("bakery", "cake", spec)]).await;
            sim.patch(
                "referencegrants",
                "fleet",
                "bakery",
                json!({ "spec": { "limits": for_production() } }),
            )
            .await;
            pass(A_WHILE).await;
            assert_eq!((has(&sim, "cake"), &*reason(&sim, "Ready")), ([1, 1], "Ready"));

            let mut target =
                object("Target", "fleet", "new", json!({ "renderRegistryRef": { "name": "charts" } }));
            target["metadata"]["labels"] = json!({ "ring": "prod" });
            install(&sim, [target]).await;
            let has_joined = || super::workloads(&sim, "new").contains_key("cake");
            let revision = open_revision(&sim);
            record(&sim, "manager", &revision, "fail").await;
            assert_eq!(
                (has_joined(), has(&sim, "cake"), &*reason(&sim, "Stalled")),
                (false, [1, 1], "CheckFailed")
            );
            record(&sim, "manager", &revision, "pass").await;
            assert!(has_joined(), "{}", sim.describe());
        });
    }
}

#[test]
fn checks_are_deleted_with_their_revision_or_their_release() {
    on_paused_time(|| async {
        let sim = platform(for_production());
        install(&sim, [release("bakery", "cake", stages(&[]))]).await;
        for n in 2..10 {
            record(&sim, "manager", &open_revision(&sim), "pass").await;
            change(&sim, n).await;
        }
        let revisions = sim.server.objects("ReleaseRevision").count();
        assert_eq!((revisions, sim.server.objects("RolloutCheck").count()), (5, 4));
        sim.delete("/apis/solar.opendefense.cloud/v1alpha1/namespaces/bakery/releases/cake").await;
        pass(Duration::from_mins(5)).await;
        assert_eq!(sim.server.objects("RolloutCheck").count(), 0);
    });
}

#[test]
fn without_the_crd_only_a_stage_with_checks_waits_and_says_why() {
    on_paused_time(|| async {
        let mut sim = platform(Value::Null);
        sim.delete(
            "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/rolloutchecks.solar.opendefense.cloud",
        )
        .await;
        kill_and_start(&mut sim, "controller", "second", options());
        install(
            &sim,
            [release("bakery", "cake", stages(&["smoke"])), release("garage", "tyre", stages(&[]))],
        )
        .await;
        edit(&sim, "garage", "tyre", json!({ "values": { "n": 2 } })).await;
        change(&sim, 2).await;
        assert_eq!([has(&sim, "cake"), has(&sim, "tyre")], [[2, 1], [2, 2]]);
        let (.., message) = sim.condition("Release", "bakery", "cake", "RolledOut").unwrap();
        assert!(message.contains("cannot list RolloutChecks: apply the CRDs"), "{message}");
        let refused =
            command(&sim, &format!("check bakery/cake smoke --revision {} --pass", open_revision(&sim)))
                .await;
        assert!(refused.unwrap_err().contains("apply the CRDs"));
    });
}

#[test]
fn each_approval_skip_pause_and_undo_has_one_event_even_after_a_restart() {
    on_paused_time(|| async {
        let mut sim = platform(Value::Null);
        let mut spec = stages(&["smoke"]);
        spec["rollout"]["stages"][0]["approval"] = "Manual".into();
        install(&sim, [release("bakery", "cake", spec)]).await;
        change(&sim, 2).await;
        command(&sim, "approve bakery/cake").await.unwrap();
        command(&sim, "skip bakery/cake fleet/prod").await.unwrap();
        command(&sim, "pause bakery/cake").await.unwrap();
        kill_and_start(&mut sim, "controller", "second", options());
        pass(A_WHILE).await;
        command(&sim, "undo bakery/cake").await.unwrap();
        command(&sim, "resume bakery/cake").await.unwrap();
        let reasons = ["StageApproved", "TargetSkipped", "RolloutPaused", "RolloutUndone", "RolloutResumed"];
        assert_eq!(reasons.map(|it| events(&sim, it)), [1; 5]);
    });
}

#[test]
fn the_printed_command_does_not_pass_a_stage_that_was_widened_meanwhile() {
    on_paused_time(|| async {
        let sim = platform(json!({ "checks": [{ "name": "manager" }] }));
        install(&sim, [release("bakery", "cake", stages(&[]))]).await;
        let printed = || {
            let status = status(&sim).to_string();
            let mut commands = status.split("run `rollout ").skip(1).filter_map(|it| it.split('`').next());
            commands.find(|it| it.contains("bakery/cake")).expect(&status).to_owned()
        };
        let for_canary = printed();
        edit(&sim, "bakery", "cake", json!({ "rollout": { "stages": [{ "name": "canary" }] } })).await;
        let refusal = command(&sim, &for_canary).await.unwrap_err();
        assert!(refusal.contains("the stages were edited"), "{refusal}");
        assert_eq!(has(&sim, "cake"), [0, 0]);
        command(&sim, &printed()).await.unwrap();
        assert_eq!(has(&sim, "cake"), [1, 1]);
    });
}
