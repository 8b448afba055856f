//! A workload only changes on its turn, also if its Target is edited.

use std::time::Duration;

use serde_json::{Value, json};
use solar_api::names::{SIMULATE_LABEL, SUSPEND_ANNOTATION};
use test_support::fleet::{
    MOMENT, command, counts, edit, fleet, join, label, message, reason, release, replicas, stages, values,
};
use test_support::scene::{HERE, kill_and_start, object, pass};
use test_support::{Simulation, on_paused_time, options};

use crate::quick::stages::expect;
use crate::quick::wait::Pipeline;

const ALL: &[&str] = &["c-1", "r-1", "r-2"];
const PRODUCTION: &[&str] = &["r-1", "r-2"];
const DELAY: Duration = Duration::from_mins(2);
/// Longer than the rest, and than the soaks of a rollout.
const ROLLOUT: Duration = Duration::from_mins(20);

/// The userdata `size` is the number of replicas, and `mistake` makes the workload fail.
fn rules() -> Value {
    json!({ "valuesFromTarget": [
        { "from": "userdata.size", "to": "replicaCount", "optional": true },
        { "from": "userdata.mistake", "to": "simulatedFailure", "optional": true },
    ] })
}

fn seven_for(key: &str) -> Value {
    json!({ "overrides": [{ "targetSelector": { "matchLabels": { key: "live" } }, "values": { "replicaCount": 7 } }] })
}

fn restart(sim: &mut Simulation, old: &str, new: &str) {
    let mut options = options();
    options.target.removal_delay = DELAY;
    kill_and_start(sim, old, new, options);
}

/// A fleet with the rollout of `init`, whose production has the label `env` and these further fields. Its controller is `second`.
async fn usual(content: Value, rest: Value) -> Simulation {
    let mut sim = fleet(ALL).await;
    relabel(&sim, PRODUCTION, json!({ "env": "live" })).await;
    edit(&sim, content).await;
    let mut spec = stages(json!({ "minTargets": 0, "soak": "5m" }), json!({ "batchSize": "25%" }));
    json_patch::merge(&mut spec["rollout"], &json!({ "maxOffline": "50%", "undoAfter": "5m" }));
    json_patch::merge(&mut spec["rollout"]["stages"][1], &rest);
    edit(&sim, spec).await;
    restart(&mut sim, "controller", "second");
    pass(MOMENT).await;
    sim
}

async fn patch(sim: &Simulation, targets: &[&str], patch: Value) {
    for target in targets {
        sim.patch("targets", "fleet", target, patch.clone()).await;
    }
}

async fn set(sim: &Simulation, targets: &[&str], userdata: Value) {
    patch(sim, targets, json!({ "spec": { "userdata": userdata } })).await;
}

async fn relabel(sim: &Simulation, targets: &[&str], labels: Value) {
    patch(sim, targets, json!({ "metadata": { "labels": labels } })).await;
}

fn versions(sim: &Simulation) -> Vec<u64> {
    sim.server.objects("Target").map(|it| it["status"]["bootstrapVersion"].as_u64().unwrap()).collect()
}

fn edited(sim: &Simulation) -> Vec<bool> {
    sim.server.objects("Target").map(|it| it["status"]["edited"] == json!(["fleet/web"])).collect()
}

fn failing(sim: &Simulation) -> Vec<&'static str> {
    ALL.iter().copied().filter(|it| values(sim, it)["simulatedFailure"].is_string()).collect()
}

fn revision(sim: &Simulation) -> Value {
    release(sim)["status"]["rollout"]["revision"].take()
}

/// Lets `time` pass, and asserts all along that the Targets have these replicas.
async fn stays(sim: &Simulation, time: Duration, replicas: &[u64]) {
    for _ in 0..time.as_secs() / 10 {
        pass(Duration::from_secs(10)).await;
        assert_eq!(counts(sim), replicas, "{}", message(sim));
    }
}

#[test]
fn an_edit_of_all_targets_rests_and_then_passes_the_stages_and_each_batch_soaks() {
    on_paused_time(|| async {
        let sim = usual(rules(), json!({})).await;
        let before = versions(&sim);
        set(&sim, ALL, json!({ "size": 2 })).await;
        stays(&sim, DELAY.saturating_sub(MOMENT), &[1, 1, 1]).await;
        assert_eq!(versions(&sim), before, "no chart before the turn");
        assert_eq!((edited(&sim), reason(&sim, "RolledOut")), (vec![true; 3], "Progressing".into()));
        pass(2 * MOMENT).await;
        expect(&sim, "Soaking", &[2, 1, 1]);
        sim.until("production begins", |sim| counts(sim) == [2, 2, 1]).await;
        stays(&sim, Duration::from_secs(110), &[2, 2, 1]).await;
        pass(3 * MOMENT).await;
        expect(&sim, "Complete", &[2, 2, 2]);
        assert_eq!((edited(&sim), reason(&sim, "Installed")), (vec![false; 3], "UpToDate".into()));
        assert_eq!(versions(&sim), before.iter().map(|it| it + 1).collect::<Vec<_>>());

        // The stable content is still that of the spec, so a revert returns at once.
        let stable = revision(&sim);
        edit(&sim, json!({ "values": { "image": "next" } })).await;
        assert_eq!(values(&sim, "c-1")["image"], "next");
        edit(&sim, json!({ "values": { "image": null } })).await;
        expect(&sim, "Complete", &[2, 2, 2]);
        assert_eq!((revision(&sim), &values(&sim, "c-1")["image"]), (stable, &Value::Null));
    });
}

#[test]
fn a_typo_stops_at_the_canary_and_stays_withdrawn_until_it_changes_or_is_resumed() {
    on_paused_time(|| async {
        let mut sim = usual(rules(), json!({})).await;
        set(&sim, ALL, json!({ "mistake": "no such host" })).await;
        pass(DELAY + 3 * MOMENT).await;
        assert_eq!((failing(&sim), reason(&sim, "RolledOut")), (vec!["c-1"], "BudgetExceeded".into()));
        // The rollout takes this along, and its withdrawal covers it.
        set(&sim, &["r-2"], json!({ "size": 2 })).await;
        pass(ROLLOUT).await;
        let withdrawn = revision(&sim);
        restart(&mut sim, "second", "third");
        pass(ROLLOUT).await;
        assert_eq!((failing(&sim), reason(&sim, "RolledOut")), (vec![], "Withdrawn".into()));
        sim.delete(&format!("{HERE}/releasebindings/r-2-web")).await;
        pass(MOMENT).await;
        assert_eq!((failing(&sim), revision(&sim)), (vec![], withdrawn));
        let spec = json!({ "targetRef": { "name": "r-2" }, "releaseRef": { "name": "web" } });
        sim.server.install(object("ReleaseBinding", "fleet", "r-2-web", spec)).unwrap();
        pass(ROLLOUT).await;

        command(&sim, &["resume"]).await.unwrap();
        assert_eq!(failing(&sim), ["c-1"]);
        command(&sim, &["undo"]).await.unwrap();
        assert_eq!((failing(&sim), reason(&sim, "RolledOut")), (vec![], "Withdrawn".into()));
        set(&sim, ALL, json!({ "mistake": null, "size": 3 })).await;
        pass(ROLLOUT).await;
        expect(&sim, "Complete", &[3, 3, 3]);
    });
}

#[test]
fn a_failed_target_gets_its_correction_and_a_revert_returns_at_once() {
    on_paused_time(|| async {
        let sim = usual(rules(), json!({})).await;
        set(&sim, ALL, json!({ "mistake": "no such host" })).await;
        pass(DELAY + 3 * MOMENT).await;
        set(&sim, ALL, json!({ "mistake": null })).await;
        pass(MOMENT).await;
        assert_eq!((failing(&sim), reason(&sim, "RolledOut")), (vec![], "Complete".into()));

        set(&sim, ALL, json!({ "mistake": "another one", "size": 2 })).await;
        pass(DELAY + 3 * MOMENT).await;
        let open = revision(&sim);
        set(&sim, ALL, json!({ "mistake": null })).await;
        pass(ROLLOUT).await;
        expect(&sim, "Complete", &[2, 2, 2]);
        assert_eq!((failing(&sim), revision(&sim)), (vec![], open));
    });
}

#[test]
fn an_edit_during_a_rollout_opens_the_first_stage_again() {
    on_paused_time(|| async {
        let sim = usual(rules(), json!({})).await;
        edit(&sim, replicas(2)).await;
        sim.until("production begins", |sim| counts(sim) == [2, 2, 1]).await;
        let open = revision(&sim);
        set(&sim, ALL, json!({ "mistake": "no such host" })).await;
        pass(DELAY + 4 * MOMENT).await;
        assert_eq!((failing(&sim), counts(&sim), revision(&sim)), (vec!["c-1"], vec![2, 2, 1], open));
        pass(ROLLOUT).await;
        expect(&sim, "Withdrawn", &[1, 1, 1]);
        assert_eq!(failing(&sim), [""; 0]);
    });
}

#[test]
fn the_data_of_one_cluster_needs_the_approval_of_its_stage_and_gives_the_others_no_chart() {
    on_paused_time(|| async {
        let sim = usual(rules(), json!({ "approval": "Manual" })).await;
        let (before, stable) = (versions(&sim), revision(&sim));
        relabel(&sim, ALL, json!({ "unused": "a" })).await;
        pass(ROLLOUT).await;
        assert_eq!((versions(&sim), revision(&sim)), (before.clone(), stable));

        set(&sim, &["r-2"], json!({ "size": 5 })).await;
        pass(DELAY + MOMENT).await;
        expect(&sim, "AwaitingApproval", &[1, 1, 1]);
        command(&sim, &["approve"]).await.unwrap();
        assert_eq!(counts(&sim), [1, 1, 5]);
        pass(ROLLOUT).await;
        expect(&sim, "Complete", &[1, 1, 5]);
        assert_eq!((&versions(&sim)[..2], reason(&sim, "Installed")), (&before[..2], "UpToDate".into()));

        assert!(command(&sim, &["undo"]).await.unwrap_err().contains("only brought edits of Targets"));
        command(&sim, &["undo", "--now"]).await.unwrap();
        stays(&sim, ROLLOUT, &[1, 1, 1]).await;
        assert_eq!(reason(&sim, "RolledOut"), "Withdrawn");
    });
}

#[test]
fn a_label_is_renamed_in_either_order_and_an_undo_does_not_need_the_old_one() {
    for targets_first in [true, false] {
        on_paused_time(move || async move {
            let sim = usual(seven_for("env"), json!({})).await;
            for is_targets in [targets_first, !targets_first] {
                if is_targets {
                    relabel(&sim, PRODUCTION, json!({ "env": null, "tier": "live" })).await;
                } else {
                    edit(&sim, seven_for("tier")).await;
                }
                stays(&sim, ROLLOUT, &[1, 7, 7]).await;
                let expected = if is_targets == targets_first { "AwaitingApproval" } else { "Complete" };
                assert_eq!(reason(&sim, "RolledOut"), expected, "{}", message(&sim));
            }
            command(&sim, &["undo", "--now"]).await.unwrap();
            stays(&sim, ROLLOUT, &[1, 7, 7]).await;
            assert_eq!(reason(&sim, "RolledOut"), "Withdrawn", "{}", message(&sim));
            command(&sim, &["resume"]).await.unwrap();
            assert!(message(&sim).contains("spec.overrides[0] selects no Target"), "{}", message(&sim));
            command(&sim, &["approve"]).await.unwrap();
            pass(ROLLOUT).await;
            expect(&sim, "Complete", &[1, 1, 1]);
        });
    }
}

#[test]
fn a_pause_stops_edits_and_a_new_target_gets_the_stable_revision() {
    on_paused_time(|| async {
        let sim = usual(rules(), json!({})).await;
        command(&sim, &["pause"]).await.unwrap();
        set(&sim, ALL, json!({ "size": 2 })).await;
        // Another stage changes no value.
        label(&sim, "r-1", "ring", "c").await;
        stays(&sim, ROLLOUT, &[1, 1, 1]).await;
        join(&sim, "r-3");
        pass(MOMENT).await;
        expect(&sim, "Paused", &[1, 1, 1, 1]);
        command(&sim, &["resume"]).await.unwrap();
        assert_eq!(counts(&sim), [2, 2, 1, 1]);
    });
}

#[test]
fn an_offline_target_gets_its_edit_with_the_end_of_the_rollout_and_a_suspended_one_stalls_it() {
    on_paused_time(|| async {
        let sim = usual(rules(), json!({})).await;
        label(&sim, "r-1", SIMULATE_LABEL, "silent").await;
        pass(ROLLOUT).await;
        set(&sim, ALL, json!({ "size": 2 })).await;
        pass(DELAY + MOMENT).await;
        let open = revision(&sim);
        assert_eq!(counts(&sim), [2, 1, 1]);
        pass(ROLLOUT).await;
        expect(&sim, "Complete", &[2, 2, 2]);
        assert_eq!(revision(&sim), open);

        let suspend = |value: Value| json!({ "metadata": { "annotations": { SUSPEND_ANNOTATION: value } } });
        patch(&sim, &["r-2"], suspend("true".into())).await;
        set(&sim, &["r-2"], json!({ "size": 3 })).await;
        pass(ROLLOUT).await;
        expect(&sim, "BudgetExceeded", &[2, 2, 2]);
        patch(&sim, &["r-2"], suspend(Value::Null)).await;
        pass(ROLLOUT).await;
        expect(&sim, "Complete", &[2, 2, 3]);
    });
}

#[test]
fn a_missing_key_holds_the_workload_and_makes_no_revision() {
    on_paused_time(|| async {
        let rules = json!({ "valuesFromTarget": [{ "from": "userdata.domain", "to": "host" }] });
        let sim = usual(rules, json!({})).await;
        let stable = revision(&sim);
        set(&sim, &["r-1"], json!({ "domain": null })).await;
        pass(ROLLOUT).await;
        assert_eq!((reason(&sim, "Deliverable"), revision(&sim)), ("Held".into(), stable));
        assert_eq!(values(&sim, "r-1")["host"], "r-1.example");
        set(&sim, &["r-1"], json!({ "domain": "new.example" })).await;
        pass(MOMENT).await;
        assert_eq!(values(&sim, "r-1")["host"], "r-1.example");
        pass(ROLLOUT).await;
        assert_eq!(values(&sim, "r-1")["host"], "new.example");
    });
}

#[test]
fn a_record_that_cannot_be_read_holds_the_workload_until_its_next_batch() {
    on_paused_time(|| async {
        let mut sim = usual(seven_for("env"), json!({})).await;
        // The spec of a RenderTask is immutable.
        let name = "rendertasks.solar.opendefense.cloud";
        let mut crd = sim.server.get_object("CustomResourceDefinition", "", name).unwrap();
        crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["x-kubernetes-validations"] = json!([]);
        crd["metadata"] = json!({ "name": name });
        sim.server.apply_crd(crd).unwrap();
        let name = format!("render-tgt-r-1-{}", versions(&sim)[1]);
        let mut task = sim.server.get_object("RenderTask", "fleet", &name).unwrap();
        task["spec"]["bootstrap"]["input"]["releases"]["web"]["overrides"] = json!([5]);
        task["spec"]["bootstrap"]["input"].as_object_mut().unwrap().remove("releasesHash");
        task["metadata"].as_object_mut().unwrap().remove("resourceVersion");
        sim.server.install(task).unwrap();
        restart(&mut sim, "second", "third");
        relabel(&sim, &["r-1"], json!({ "env": null })).await;
        stays(&sim, ROLLOUT, &[1, 7, 7]).await;
        let said = sim.condition("Release", "fleet", "web", "Deliverable").unwrap().2;
        assert!(said.contains("fleet/r-1") && said.contains("unreadable record"), "{said}");
        relabel(&sim, &["r-1"], json!({ "env": "live" })).await;
        edit(&sim, json!({ "values": { "image": "next" } })).await;
        pass(ROLLOUT).await;
        expect(&sim, "Complete", &[1, 7, 7]);
    });
}

#[test]
fn a_release_without_stages_gets_an_edit_at_once_while_its_neighbour_waits() {
    on_paused_time(|| async {
        let mut web = stages(json!({}), json!({}));
        json_patch::merge(&mut web, &rules());
        let mut git = Pipeline::new(ALL, web).await;
        git.release("api").spec("api", rules()).spec("web", json!({ "rollout": { "paused": true } }));
        git.merge(0, "api: succeeded").await;
        git.spec("r-1", json!({ "userdata": { "mistake": "no such host" } })).apply().await;
        pass(DELAY).await;
        let state = |name| git.sim.condition("Release", "fleet", name, "Installed").unwrap().1;
        assert_eq!(["api", "web"].map(state), ["Failed", "Installing"]);
        assert_eq!(edited(&git.sim), [false, true, false]);
    });
}

#[test]
fn wait_follows_an_edit_through_its_stages_and_is_red_for_a_typo() {
    on_paused_time(|| async {
        let mut web = stages(json!({ "soak": "30s" }), json!({}));
        json_patch::merge(&mut web, &rules());
        let mut git = Pipeline::new(ALL, web).await;
        for (userdata, code, said) in [
            (json!({ "size": 2 }), 0, "3 confirmed"),
            (json!({ "mistake": "no such host" }), 1, "no such host"),
        ] {
            for target in ALL {
                git.spec(target, json!({ "userdata": userdata }));
            }
            git.merge(code, said).await;
            assert_eq!(counts(&git.sim), [2, 2, 2]);
        }
        assert_eq!(failing(&git.sim), ["c-1"]);

        restart(&mut git.sim, "controller", "second");
        pass(ROLLOUT).await;
        for target in ALL {
            git.spec(target, json!({ "userdata": { "mistake": null, "size": 3 } }));
        }
        let report = git.follow(&git.apply().await, ROLLOUT).await.unwrap();
        assert_eq!((report.exit_code(), counts(&git.sim)), (0, vec![3, 3, 3]));
    });
}

#[test]
fn a_selector_uninstalls_nothing_by_itself() {
    for is_deleted in [true, false] {
        on_paused_time(move || async move {
            let git = Pipeline::new(ALL, json!({ "maxUninstalls": null })).await;
            if is_deleted {
                git.sim.delete(&format!("{HERE}/releases/web")).await;
            } else {
                edit(&git.sim, json!({ "targetSelector": null })).await;
            }
            pass(ROLLOUT).await;
            assert_eq!(counts(&git.sim), [1, 1, 1]);
            let mut held =
                git.sim.server.objects("Target").map(|it| it["status"]["held"][0]["reason"].clone());
            assert!(held.all(|it| it == "TooManyUninstalls"), "{}", git.sim.describe());
        });
    }
}
