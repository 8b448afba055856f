//! Events during a rollout that must not open a gate, and the ways back.

use std::time::Duration;

use kube_embedded::{Fault, FaultRule, Verb};
use serde_json::{Value, json};
use solar_api::names::{SIMULATE_LABEL, SUSPEND_ANNOTATION};
use test_support::fleet::{
    MOMENT, broken, command, edit, join, label, lose_status, message, release, replicas, stages,
};
use test_support::scene::{HERE, kill_and_start, object, pass};
use test_support::{Simulation, on_paused_time, options};

use super::plan;
use crate::quick::stages::{expect, manual, staged};

async fn suspend(sim: &Simulation, target: &str, value: &str) {
    let patch = json!({ "metadata": { "annotations": { SUSPEND_ANNOTATION: value } } });
    sim.patch("targets", "fleet", target, patch).await;
    pass(MOMENT).await;
}

fn bind(sim: &Simulation, target: &str, release: &str) {
    let spec = json!({ "targetRef": { "name": target }, "releaseRef": { "name": release } });
    sim.server.install(object("ReleaseBinding", "fleet", &format!("{release}-on-{target}"), spec)).unwrap();
}

fn has_event(sim: &Simulation, reason: &str) -> bool {
    sim.server.objects("Event").any(|it| it["reason"] == reason && it["type"] == "Warning")
}

#[test]
fn a_crash_after_the_installation_stops_the_rollout_and_is_undone() {
    on_paused_time(|| async {
        let sim = staged(json!({ "soak": "10s" }), json!({})).await;
        let values = json!({ "replicaCount": 2, "simulatedCrash": "out of memory" });
        edit(&sim, json!({ "values": values, "rollout": { "undoAfter": "1m" } })).await;
        assert_eq!(command(&sim, &["status"]).await, Ok(1));
        expect(&sim, "BudgetExceeded", &[2, 1, 1]);
        let generation = release(&sim)["metadata"]["generation"].take();
        pass(Duration::from_mins(1)).await;
        expect(&sim, "Withdrawn", &[1, 1, 1]);
        assert!(message(&sim).contains("simulated: out of memory. 3 of 3 Targets run"), "{}", message(&sim));
        assert!(has_event(&sim, "RevisionWithdrawn"));
        assert_eq!(release(&sim)["metadata"]["generation"], generation);

        command(&sim, &["resume"]).await.unwrap();
        expect(&sim, "Progressing", &[2, 1, 1]);
    });
}

#[test]
fn a_cluster_that_is_silent_during_its_window_gets_the_stable_revision_in_the_next_one() {
    on_paused_time(|| async {
        let sim = staged(json!({}), json!({})).await;
        let late =
            sim.server.objects("Target").last().unwrap()["metadata"]["name"].as_str().unwrap().to_owned();
        sim.patch("targets", "fleet", &late, json!({ "spec": { "reportInterval": "5s" } })).await;
        label(&sim, &late, SIMULATE_LABEL, "silent").await;
        pass(MOMENT).await;
        let clock = |minutes| (sim.server.now() + Duration::from_mins(minutes)).strftime("%H:%M").to_string();
        let rest = json!({ "maxSilent": 1, "window": { "from": clock(0), "to": clock(10) } });
        edit(&sim, stages(json!({}), rest)).await;
        edit(&sim, replicas(2)).await;
        expect(&sim, "Complete", &[2, 2, 1]);
        assert!(
            message(&sim).ends_with(&format!("A later window brings it to fleet/{late}")),
            "{}",
            message(&sim)
        );

        pass(Duration::from_mins(10)).await;
        sim.patch("targets", "fleet", &late, json!({ "spec": { "reportInterval": "1h" } })).await;
        label(&sim, &late, SIMULATE_LABEL, "running").await;
        pass(MOMENT).await;
        expect(&sim, "Complete", &[2, 2, 1]);
        // An undo of another revision does not wait for it, either.
        edit(&sim, broken(3)).await;
        edit(&sim, replicas(2)).await;
        expect(&sim, "Complete", &[2, 2, 1]);
        let sooner = json!({ "maxSilent": 1, "window": { "from": clock(60), "to": clock(70) } });
        edit(&sim, stages(json!({}), sooner)).await;
        pass(Duration::from_mins(55)).await;
        expect(&sim, "Complete", &[2, 2, 1]);
        pass(Duration::from_mins(10)).await;
        expect(&sim, "Complete", &[2, 2, 2]);
        assert!(message(&sim).ends_with("is the stable one"), "{}", message(&sim));
    });
}

#[test]
fn a_soak_asks_for_a_report_and_does_not_end_without_it() {
    on_paused_time(|| async {
        let sim = staged(json!({ "soak": "30s" }), json!({})).await;
        edit(&sim, replicas(2)).await;
        pass(MOMENT).await;
        expect(&sim, "Complete", &[2, 2, 2]);
        edit(&sim, replicas(3)).await;
        label(&sim, "c-1", SIMULATE_LABEL, "silent").await;
        pass(Duration::from_mins(5)).await;
        expect(&sim, "Soaking", &[3, 2, 2]);
        assert!(message(&sim).contains("waits for a report from fleet/c-1"), "{}", message(&sim));
        label(&sim, "c-1", SIMULATE_LABEL, "running").await;
        pass(MOMENT).await;
        expect(&sim, "Complete", &[3, 3, 3]);
    });
}

#[test]
fn the_failure_of_a_deleted_canary_survives_a_lost_status_until_it_is_skipped() {
    on_paused_time(|| async {
        let mut sim = staged(json!({ "minTargets": 1 }), json!({})).await;
        label(&sim, "c-1", SIMULATE_LABEL, "failing").await;
        edit(&sim, replicas(2)).await;
        sim.delete(&format!("{HERE}/targets/c-1")).await;
        pass(MOMENT).await;
        sim.server.fence("controller");
        lose_status(&sim).await;
        kill_and_start(&mut sim, "controller", "controller-2", options());
        join(&sim, "c-2");
        pass(MOMENT).await;
        expect(&sim, "BudgetExceeded", &[1, 1, 1]);
        let refusal = command(&sim, &["skip", "c-1", "c-9"]).await.unwrap_err();
        assert!(refusal.starts_with("Target fleet/c-9 is not in the rollout"), "{refusal}");
        let revision = release(&sim)["status"]["rollout"]["revision"].take();
        edit(&sim, json!({ "rollout": { "skips": [{ "revision": revision, "target": "c-9" }] } })).await;
        expect(&sim, "BudgetExceeded", &[1, 1, 1]);
        assert!(message(&sim).contains("skips has no effect for fleet/c-9"), "{}", message(&sim));
        command(&sim, &["skip", "c-1"]).await.unwrap();
        expect(&sim, "Complete", &[2, 2, 2]);
        sim.delete(&format!("{HERE}/releases/web")).await;
        assert!(command(&sim, &["undo"]).await.unwrap_err().contains("is being deleted"));
    });
}

#[test]
fn a_target_without_a_binding_stays_in_its_stage_during_the_delay_even_after_a_restart() {
    on_paused_time(|| async {
        let mut sim = staged(json!({}), json!({ "batchSize": 1, "approval": "Manual" })).await;
        edit(&sim, replicas(2)).await;
        sim.server.fence("controller");
        sim.delete(&format!("{HERE}/releasebindings/r-1-web")).await;
        let mut options = options();
        options.target.removal_delay = Duration::from_mins(10);
        kill_and_start(&mut sim, "controller", "controller-2", options);
        command(&sim, &["approve"]).await.unwrap();
        expect(&sim, "Progressing", &[2, 1, 1]);
        assert!(message(&sim).contains("no longer applies to fleet/r-1"), "{}", message(&sim));
        bind(&sim, "r-1", "web");
        pass(MOMENT).await;
        expect(&sim, "Complete", &[2, 2, 2]);
    });
}

#[test]
fn a_canary_without_a_binding_holds_its_stage_whichever_kind_is_listed_last() {
    for kind in ["rendertasks", "targets", "releaserevisions"] {
        on_paused_time(move || async move {
            let mut sim = staged(json!({}), json!({})).await;
            sim.server.fence("controller");
            sim.delete(&format!("{HERE}/releasebindings/c-1-web")).await;
            edit(&sim, replicas(2)).await;
            let late = FaultRule::new(Fault::unavailable()).verb(Verb::List).resource(kind).times(3);
            sim.server.add_fault(late);
            let mut options = options();
            options.target.removal_delay = Duration::from_mins(10);
            kill_and_start(&mut sim, "controller", "controller-2", options);
            pass(Duration::from_mins(2)).await;
            let message = message(&sim);
            assert!(message.contains("no longer applies to fleet/c-1"), "{kind}: {message}");
            expect(&sim, "Progressing", &[1, 1, 1]);
        });
    }
}

#[test]
fn targets_leave_a_withdrawn_revision_and_it_returns_without_its_approval() {
    on_paused_time(|| async {
        let sim = staged(json!({}), json!({ "approval": "Manual", "soak": "1h" })).await;
        edit(&sim, replicas(2)).await;
        command(&sim, &["approve"]).await.unwrap();
        suspend(&sim, "r-1", "true").await;
        command(&sim, &["undo"]).await.unwrap();
        edit(&sim, replicas(3)).await;
        expect(&sim, "AwaitingApproval", &[3, 2, 1]);
        suspend(&sim, "r-1", "false").await;
        expect(&sim, "AwaitingApproval", &[3, 1, 1]);
        for (count, warning) in
            [(2, "is withdrawn, and waits"), (4, "this plan assumes that all Targets have it")]
        {
            let mut manifest = object("Release", "fleet", "web", release(&sim)["spec"].take());
            manifest["spec"]["values"]["replicaCount"] = count.into();
            let said = plan::run(&sim, manifest.to_string(), &[]).await.unwrap().warnings.concat();
            assert!(said.contains(warning), "{said}");
        }
        edit(&sim, replicas(2)).await;
        expect(&sim, "Paused", &[3, 1, 1]);
        command(&sim, &["resume"]).await.unwrap();
        expect(&sim, "AwaitingApproval", &[2, 1, 1]);
    });
}

#[test]
fn an_undo_leaves_untouched_targets_alone_and_only_passes_the_stages_on_request() {
    on_paused_time(|| async {
        let sim = staged(json!({}), json!({ "soak": "1h" })).await;
        edit(&sim, replicas(2)).await;
        let second = release(&sim)["status"]["rollout"]["revision"].take();
        edit(&sim, broken(3)).await;
        let refusal = command(&sim, &["undo"]).await.unwrap_err();
        assert!(refusal.contains(&format!("{} on 2 Targets", second.as_str().unwrap())), "{refusal}");
        command(&sim, &["undo", "--to-revision", second.as_str().unwrap()]).await.unwrap();
        expect(&sim, "Soaking", &[2, 2, 2]);
        edit(&sim, stages(json!({ "approval": "Manual" }), json!({}))).await;
        expect(&sim, "Complete", &[2, 2, 2]);
        command(&sim, &["undo", "--now"]).await.unwrap();
        expect(&sim, "Complete", &[1, 1, 1]);
    });
}

#[test]
fn a_copy_of_a_release_is_a_first_installation_and_a_skipped_stage_is_a_warning() {
    on_paused_time(|| async {
        let sim = manual().await;
        let mut original = release(&sim);
        let mut copy = object("Release", "fleet", "shop", original["spec"].take());
        copy["metadata"]["annotations"] = original["metadata"]["annotations"].take();
        (copy["spec"]["uniqueName"], copy["spec"]["values"]) = ("shop".into(), json!({ "n": 7 }));
        sim.server.install(copy).unwrap();
        bind(&sim, "r-1", "shop");
        pass(MOMENT).await;
        let reason = || sim.condition("Release", "fleet", "shop", "RolledOut").unwrap().1;
        assert_eq!((&*reason(), has_event(&sim, "StageSkipped")), ("Complete", false));
        let spec: Value = json!({ "values": { "n": 8 }, "rollout": stages(json!({}), json!({}))["rollout"] });
        sim.patch("releases", "fleet", "shop", json!({ "spec": spec })).await;
        pass(MOMENT).await;
        assert_eq!((&*reason(), has_event(&sim, "StageSkipped")), ("Complete", true));
    });
}
