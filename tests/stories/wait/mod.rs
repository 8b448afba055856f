//! `wait` only succeeds with evidence, and only fails for the objects that it follows.

mod shared;

use std::time::Duration;

use kube_embedded::{Fault, FaultPlan, FaultRule, Verb};
use serde_json::{Value, json};
use solar_api::names::{SIMULATE_LABEL, SUSPEND_ANNOTATION};
use solar_controller::actors::root::Running;
use solar_core::naming::object::ObjectName;
use solar_pipeline::wait::{Format, Which};
use test_support::fleet::{broken, command, counts, edit, label, release, replicas, stages};
use test_support::scene::{HERE, pass, registry, secret};
use test_support::{object, on_paused_time, options, start_at};

use crate::quick::wait::Pipeline;

const TWO: &[&str] = &["c-1", "r-1"];

fn ring(name: &str) -> Value {
    json!({ "targetSelector": { "matchLabels": { "ring": name } } })
}

fn only_in(name: &str, mut values: Value) -> Value {
    values["targetSelector"] = ring(name)["targetSelector"].take();
    values
}

fn moved_to(ring: &str) -> Value {
    json!({ "metadata": { "labels": { "ring": ring } } })
}

/// Applies while no controller runs, which must neither succeed nor fail, and then starts the next one.
async fn without_controller(git: &Pipeline, running: &mut Vec<Running>, said: &str) {
    let name = |number: usize| format!("controller{}", "+".repeat(number));
    git.sim.server.fence(&name(running.len()));
    git.sim.store.fence(&name(running.len()));
    let run = git.merge(3, "").await;
    running.push(start_at(
        &git.sim.server,
        &git.sim.store,
        options(),
        &name(running.len() + 1),
        git.sim.server.now(),
    ));
    git.expect(&run, 0, said).await;
}

#[test]
fn nothing_succeeds_or_fails_before_the_controller_has_seen_the_change() {
    for web in [json!({}), stages(json!({}), json!({}))] {
        on_paused_time(|| async {
            let (mut git, running) = (Pipeline::new(TWO, web).await, &mut Vec::new());
            git.spec("web", json!({ "overrides": [only_in("x", replicas(7))] }));
            git.spec("web", json!({ "valuesFromTarget": [{ "from": "userdata.site", "to": "site" }] }));
            without_controller(&git, running, "2 current").await;
            without_controller(git.edit("r-1", &moved_to("x")), running, "1 confirmed").await;
            assert_eq!(counts(&git.sim), [1, 7]);
            git.spec("r-1", json!({ "userdata": { "site": null } })).merge(1, "held").await;
            without_controller(
                git.spec("r-1", json!({ "userdata": { "site": "b" } })),
                running,
                "1 confirmed",
            )
            .await;
            git.spec("web", broken(2)).merge(1, "out of memory").await;
            without_controller(git.spec("web", replicas(1)), running, "2 current").await;
            let workloads = |git: &Pipeline| {
                let report = git.sim.server.get_object("TargetReport", "fleet", "r-1").unwrap();
                report["spec"]["releases"].as_array().map_or(0, Vec::len)
            };
            without_controller(git.spec("web", ring("c")), running, "1 current").await;
            assert_eq!(workloads(&git), 0);
            without_controller(git.edit("r-1", &moved_to("c")), running, "1 confirmed").await;
            assert_eq!(workloads(&git), 1);
            without_controller(git.edit("r-1", &moved_to("r")), running, "Targets: succeeded").await;
            assert_eq!(workloads(&git), 0);
        });
    }
}

#[test]
fn an_older_failure_fails_a_commit_that_writes_its_release_or_its_target() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, json!({})).await;
        git.spec("web", json!({ "overrides": [only_in("r", broken(2))] }))
            .merge(1, "failed on fleet/r-1")
            .await;
        pass(Duration::from_secs(5)).await;
        git.spec("web", json!({ "overrides": [only_in("r", broken(2)), only_in("c", replicas(3))] }));
        git.merge(1, "began before this commit").await;
        git.spec("r-1", json!({ "userdata": { "floor": 2 } })).merge(1, "began before this commit").await;
        git.spec("c-1", json!({ "userdata": { "floor": 2 } }))
            .merge(0, "unrelated failure. On Target fleet/r-1")
            .await;
        git.target("c-2", "running").merge(0, "Targets: succeeded").await;
        git.target("r-2", "running").merge(1, "failed on fleet/r-2").await;
        git.expect(&Which::Releases(vec![ObjectName::new("fleet", "web")]), 1, "2 current, 2 failed").await;
        git.expect(&Which::Releases(vec![ObjectName::new("fleet", "wep")]), 2, "does not exist").await;
    });
}

#[test]
fn a_revert_is_judged_on_the_canary_even_if_the_stable_revision_had_left_that_unchanged() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, stages(json!({}), json!({}))).await;
        git.spec("web", json!({ "overrides": [only_in("r", replicas(7))] })).merge(0, "2 current").await;
        git.spec("web", broken(2)).merge(1, "out of memory").await;
        let run = git.spec("web", replicas(1)).merge(0, "2 current").await;
        label(&git.sim, "c-1", SIMULATE_LABEL, "crashing").await;
        pass(Duration::from_mins(2)).await;
        git.expect(&run, 1, "fleet/c-1").await;
    });
}

#[test]
fn stages_must_be_complete_and_their_exceptions_are_named() {
    on_paused_time(|| async {
        let web = stages(json!({}), json!({ "approval": "Manual", "maxFailed": 1 }));
        let mut git = Pipeline::new(&["c-1", "r-1", "r-2"], web).await;
        label(&git.sim, "r-2", SIMULATE_LABEL, "failing").await;
        let run = git.spec("web", replicas(2)).merge(3, "AwaitingApproval").await;
        command(&git.sim, &["approve"]).await.unwrap();
        git.expect(&run, 0, "excused on fleet/r-2: It is within maxFailed").await;
        label(&git.sim, "r-1", SIMULATE_LABEL, "failing").await;
        git.expect(&run, 1, "2 failed").await;
        label(&git.sim, "r-1", SIMULATE_LABEL, "running").await;
        label(&git.sim, "r-2", SIMULATE_LABEL, "silent").await;
        let run = git
            .spec("web", stages(json!({}), json!({})))
            .spec("web", replicas(3))
            .merge(3, "fleet/r-2")
            .await;
        command(&git.sim, &["skip", "r-2"]).await.unwrap();
        git.expect(&run, 0, "excused on fleet/r-2: It is skipped").await;
        git.spec("web", stages(json!({}), json!({ "gate": "Rendered" }))).spec("web", replicas(4));
        git.merge(0, "excused on fleet/r-2: Its stage has gate: Rendered").await;
        let run = git.spec("web", broken(5)).merge(1, "BudgetExceeded").await;
        command(&git.sim, &["undo"]).await.unwrap();
        git.expect(&run, 1, "Withdrawn").await;
        git.target("r-3", "running").merge(0, "Targets: succeeded").await;
        git.spec("web", json!({ "maxUninstalls": 1 }))
            .merge(1, "undone. That began before this commit")
            .await;
    });
}

#[test]
fn an_excused_target_that_is_suspended_is_named_with_the_command_that_resumes_it() {
    on_paused_time(|| async {
        let web = stages(json!({}), json!({ "maxSilent": 1 }));
        let mut git = Pipeline::new(&["c-1", "r-1", "r-2"], web).await;
        let suspend = json!({ "metadata": { "annotations": { SUSPEND_ANNOTATION: "true" } } });
        git.edit("r-2", &suspend).merge(0, "The Target is suspended").await;
        let run = git.spec("web", replicas(2)).merge(0, "excused on fleet/r-2: It is within maxSilent").await;
        git.expect(&run, 0, "`solar-controller resume fleet/r-2`").await;
    });
}

#[test]
fn a_complete_rollout_does_not_excuse_a_suspended_target_that_a_new_selector_adds() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, stages(json!({}), json!({ "minTargets": 0 }))).await;
        git.spec("web", ring("c")).merge(0, "(1 current)").await;
        let suspend = |it: Value| json!({ "metadata": { "annotations": { SUSPEND_ANNOTATION: it } } });
        git.sim.patch("targets", "fleet", "r-1", suspend("true".into())).await;
        let all = json!({ "targetSelector": { "matchLabels": null } });
        let run = git.spec("web", all).merge(3, "waiting on fleet/r-1: The Target is suspended").await;
        git.sim.patch("targets", "fleet", "r-1", suspend(Value::Null)).await;
        git.expect(&run, 0, "(2 current)").await;
    });
}

#[test]
fn a_complete_rollout_does_not_excuse_a_cluster_that_falls_silent_afterwards() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, stages(json!({}), json!({}))).await;
        let run = git.spec("web", replicas(2)).merge(0, "2 current").await;
        label(&git.sim, "r-1", SIMULATE_LABEL, "silent").await;
        pass(Duration::from_mins(20)).await;
        git.expect(&run, 3, "waiting on fleet/r-1: The Target is silent").await;
    });
}

#[test]
fn a_target_without_an_agent_is_followed_until_its_chart_is_pushed_although_others_report() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(&["c-1"], json!({})).await;
        git.target("n-1", "silent")
            .edit("n-1", &json!({ "metadata": { "labels": { SIMULATE_LABEL: null } } }));
        git.merge(0, "not confirmed on fleet/n-1").await;
        let chart = |git: &Pipeline| {
            git.sim.server.get_object("Target", "fleet", "n-1").unwrap()["status"]["chartURL"].take()
        };
        let before = chart(&git);
        git.sim.server.set_faults(FaultPlan::new().decide(|request| {
            if request.verb.is_write() && request.name.starts_with("render-tgt-n-1") {
                Fault::Refuse
            } else {
                Fault::None
            }
        }));
        let run = git.spec("web", replicas(2)).apply().await;
        assert_ne!(git.follow(&run, Duration::from_mins(1)).await.unwrap().exit_code(), 0);
        assert_eq!(chart(&git), before);
        git.sim.server.set_faults(FaultPlan::new());
        pass(Duration::from_mins(10)).await;
        git.expect(&run, 0, "(1 current, 1 not confirmed)").await;
        assert_ne!(chart(&git), before);
    });
}

#[test]
fn silence_only_passes_if_it_is_older_than_the_change() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, json!({})).await;
        git.target("n-1", "silent").merge(0, "not confirmed on fleet/n-1").await;
        label(&git.sim, "r-1", SIMULATE_LABEL, "silent").await;
        let run = git.spec("web", replicas(2)).apply().await;
        pass(Duration::from_mins(14)).await;
        git.expect(&run, 3, "waiting on fleet/r-1: The Target is silent").await;
        git.spec("web", replicas(3)).merge(0, "silent on fleet/r-1: The Target is silent").await;
        git.target("r-1", "silent").spec("c-1", json!({ "userdata": { "floor": 2 } }));
        git.merge(3, "waiting on fleet/r-1").await;
        let suspend = |it: Value| json!({ "metadata": { "annotations": { SUSPEND_ANNOTATION: it } } });
        git.edit("c-1", &suspend("true".into())).merge(0, "The Target is suspended").await;
        git.spec("web", replicas(4)).merge(3, "fleet/c-1: The Target is suspended").await;
        git.edit("c-1", &suspend(Value::Null)).merge(0, "1 confirmed").await;
    });
}

#[test]
fn a_cluster_that_used_to_report_only_passes_while_another_one_confirms() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, json!({})).await;
        for (target, count, code, said) in
            [("r-1", 2, 0, "silent on fleet/r-1: The Target is silent"), ("c-1", 3, 3, "waiting (2 silent)")]
        {
            label(&git.sim, target, SIMULATE_LABEL, "silent").await;
            git.sim.delete(&format!("{HERE}/targetreports/{target}")).await;
            pass(Duration::from_mins(1)).await;
            git.spec("web", replicas(count)).merge(code, said).await;
        }
    });
}

#[test]
fn a_cluster_that_fell_silent_after_the_last_edit_of_a_release_does_not_stop_a_prune() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, json!({})).await;
        git.release("api").merge(0, "2 current").await;
        label(&git.sim, "r-1", SIMULATE_LABEL, "silent").await;
        pass(Duration::from_mins(20)).await;
        git.files.remove("api");
        git.merge(0, "api: succeeded (1 removed, 1 not confirmed)").await;
    });
}

#[test]
fn a_new_selector_is_no_success_before_its_bindings_have_followed() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, stages(json!({}), json!({}))).await;
        for (selector, said) in [
            (ring("c"), "(1 current)"),
            (json!({ "targetSelector": { "matchLabels": null } }), "(2 current)"),
        ] {
            let slow = |verb| {
                FaultRule::new(Fault::Delay(Duration::from_secs(4))).verb(verb).resource("releasebindings")
            };
            git.sim.server.set_faults(FaultPlan::new().rule(slow(Verb::Create)).rule(slow(Verb::Delete)));
            git.spec("web", selector).merge(0, said).await;
        }
    });
}

#[test]
fn a_removal_needs_a_report_or_an_heir() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, json!({})).await;
        git.release("api").release("db").spec("db", json!({ "maxUninstalls": 0 }));
        git.release("kept").spec("kept", json!({ "deletionPolicy": "Keep" })).merge(0, "2 current").await;
        label(&git.sim, "r-1", SIMULATE_LABEL, "silent").await;
        git.files.remove("api");
        let run = git.merge(3, "fleet/r-1: Release fleet/api is leaving").await;
        label(&git.sim, "r-1", SIMULATE_LABEL, "running").await;
        git.expect(&run, 0, "2 removed").await;
        git.files.remove("kept");
        git.merge(0, "2 removed").await;
        git.edit("web", &json!({ "metadata": { "name": "shop" } }))
            .merge(0, "shop: succeeded (2 current)")
            .await;
        git.spec("db", ring("c")).merge(3, "confirm-removal").await;
        git.files.remove("db");
        git.merge(3, "confirm-removal").await;
    });
}

#[test]
fn a_revert_by_hand_a_hotfix_and_a_restore_are_no_success() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, json!({})).await;
        let backup = release(&git.sim);
        let first = git.spec("web", replicas(2)).merge(0, "").await;
        let second = git.spec("web", json!({ "values": { "color": "red" } })).merge(0, "").await;
        git.spec("web", replicas(1)).merge(0, "").await;
        git.expect(&first, 1, "reverted by run 4").await;
        git.expect(&second, 0, "later change").await;
        edit(&git.sim, json!({ "values": { "debug": true } })).await;
        git.expect(&second, 1, "git lacks, in spec.values").await;
        let stamp = json!({ "metadata": { "annotations": backup["metadata"]["annotations"] } });
        git.sim.patch("releases", "fleet", "web", stamp).await;
        git.expect(&second, 1, "after a restore").await;
    });
}

#[test]
fn a_change_is_followed_through_other_kinds() {
    on_paused_time(|| async {
        let (mut git, running) = (Pipeline::new(TWO, json!({})).await, &mut Vec::new());
        git.spec("web", json!({ "componentVersionRef": { "name": "web-2" } }))
            .merge(1, "web-2 does not exist")
            .await;
        let spec = git.sim.server.get_object("ComponentVersion", "fleet", "web-1").unwrap()["spec"].take();
        without_controller(git.add("ComponentVersion", "web-2", spec), running, "2 current").await;
        git.release("api")
            .spec("api", json!({ "targetSelector": null }))
            .merge(0, "no Target is affected")
            .await;
        git.add(
            "ReleaseBinding",
            "bound",
            json!({ "releaseRef": { "name": "api" }, "targetRef": { "name": "c-2" } }),
        );
        git.merge(1, "reaches no Target").await;
        git.spec("bound", json!({ "targetRef": { "name": "c-1" } })).merge(0, "1 current").await;
        git.add("Profile", "rest", ring("r")).spec("rest", json!({ "releaseRef": { "name": "api" } }));
        without_controller(&git, running, "api: succeeded (2 current)").await;
        git.files.insert("charts".into(), registry("fleet", "charts", "push"));
        without_controller(
            git.spec("charts", json!({ "targetPullSecretName": "next" })),
            running,
            "2 current",
        )
        .await;
        git.files.insert("push".into(), secret("fleet", "push", "wrong"));
        // The controller may not have tried the new Secret yet.
        git.spec("web", replicas(2)).merge(3, "held").await;
        git.files.insert("push".into(), secret("fleet", "push", "solar-dev"));
        git.merge(0, "2 current").await;
        git.expect(&Which::Releases(vec![ObjectName::new("fleet", "web")]), 0, "2 current").await;
    });
}

#[test]
fn it_outlasts_outages_and_only_watches_single_namespaces() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, stages(json!({ "soak": "90s" }), json!({}))).await;
        let run = git.spec("web", replicas(2)).apply().await;
        let server = &git.sim.server;
        let cut = |fault| {
            server.set_faults(FaultPlan::new().rule(FaultRule::new(fault).actor("wait")));
            server.cut_watches(|it| &*it.actor == "wait");
        };
        let forbidden = || Fault::status(403, "Forbidden", "no");
        let outages = async {
            for (fault, seconds) in [
                (Fault::Refuse, 20),
                (forbidden(), 30),
                (Fault::None, 20),
                (Fault::Refuse, 20),
                (Fault::None, 0),
            ] {
                cut(fault);
                pass(Duration::from_secs(seconds)).await;
            }
        };
        tokio::join!(biased; outages, git.expect(&run, 0, "2 current"));
        let for_good = async {
            pass(Duration::from_millis(700)).await;
            cut(Fault::Refuse);
        };
        tokio::join!(for_good, git.expect(&run, 3, "Nothing is known"));
        cut(forbidden());
        git.expect(&run, 2, "cannot list and watch ConfigMap fleet/solar-set-fleet").await;
        cut(Fault::None);
        server.reset_requests();
        git.spec("web", replicas(3)).merge(0, "2 current").await;
        let mut own = git.sim.server.requests();
        own.retain(|it| &*it.actor == "wait");
        assert!(
            own.iter().all(|it| &*it.namespace == "fleet" && matches!(it.verb, Verb::List | Verb::Watch))
        );
        assert_eq!(own.len(), 20, "one list and one watch for each kind");
    });
}

#[test]
fn a_team_that_cannot_read_its_targets_gets_the_same_answer_except_for_a_prune() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, json!({})).await;
        let from = ["Profile", "ReleaseBinding"]
            .map(|it| json!({ "group": solar_api::GROUP, "kind": it, "namespace": "platform" }));
        let grant = json!({ "from": from, "to": [{ "group": solar_api::GROUP, "kind": "Target" }] });
        git.sim.server.install(object("ReferenceGrant", "fleet", "team", grant)).unwrap();
        git.files.clear();
        git.set.namespace = "platform".into();
        for (kind, name) in [("Component", "web"), ("ComponentVersion", "web-1")] {
            let spec = git.sim.server.get_object(kind, "fleet", name).unwrap()["spec"].take();
            git.add(kind, name, spec);
        }
        git.sim.server.add_fault(
            FaultRule::new(Fault::status(403, "Forbidden", "no")).actor("wait").namespace("fleet"),
        );
        let running = &mut Vec::new();
        git.release("api").merge(0, "platform/api: succeeded (2 current)").await;
        git.spec("api", broken(2)).merge(1, "out of memory").await;
        without_controller(git.spec("api", replicas(3)), running, "2 current").await;
        without_controller(git.spec("api", ring("c")), running, "(1 current)").await;
        let report = git.sim.server.get_object("TargetReport", "fleet", "r-1").unwrap();
        assert_eq!(report["spec"]["releases"].as_array().unwrap().len(), 1, "only web is left");
        git.files.remove("api");
        let run = git.merge(3, "targets in namespace fleet").await;
        git.sim.server.set_faults(FaultPlan::new());
        git.expect(&run, 0, "1 removed").await;
    });
}

#[test]
fn the_commit_of_a_release_that_was_tried_by_hand_is_followed() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, json!({})).await;
        git.release("api").spec("api", broken(2));
        git.sim.server.install(git.files["api"].clone()).unwrap();
        git.merge(1, "out of memory").await;
    });
}

#[test]
fn a_missing_grant_fails_until_it_is_added() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, json!({})).await;
        git.release("later").spec("later", ring("none")).merge(0, "no Target is affected").await;
        for (kind, name) in [("Component", "web"), ("ComponentVersion", "web-1")] {
            let spec = git.sim.server.get_object(kind, "fleet", name).unwrap()["spec"].take();
            git.sim.server.install(object(kind, "platform", name, spec)).unwrap();
        }
        git.release("api").edit("api", &json!({ "metadata": { "namespace": "platform" } }));
        git.merge(1, "namespace fleet has no ReferenceGrant").await;
        let from = ["Profile", "ReleaseBinding"]
            .map(|it| json!({ "group": solar_api::GROUP, "kind": it, "namespace": "platform" }));
        let grant = json!({ "from": from, "to": [{ "group": solar_api::GROUP, "kind": "Target" }] });
        git.add("ReferenceGrant", "team", grant).merge(0, "platform/api: succeeded (2 current)").await;
    });
}

#[test]
fn a_fleet_without_agents_is_followed_until_its_charts_are_pushed() {
    on_paused_time(|| async {
        let (mut git, running) = (Pipeline::new(&["r-1"], json!({})).await, &mut Vec::new());
        git.files.remove("r-1");
        git.target("c-1", "silent")
            .edit("c-1", &json!({ "metadata": { "labels": { SIMULATE_LABEL: null } } }));
        git.merge(0, "not confirmed on fleet/c-1").await;
        assert!(release(&git.sim)["status"]["delivery"].is_null());
        let version = |git: &Pipeline| {
            git.sim.server.get_object("Target", "fleet", "c-1").unwrap()["status"]["chartURL"].take()
        };
        let before = version(&git);
        without_controller(git.spec("web", replicas(2)), running, "web: succeeded (1 not confirmed)").await;
        assert_ne!(version(&git), before);
        git.spec("web", json!({ "valuesFromTarget": [{ "from": "userdata.none", "to": "a" }] }))
            .merge(1, "held")
            .await;
    });
}

#[test]
fn apply_waits_while_a_new_api_server_fills_its_cache() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, json!({})).await;
        let cold = FaultRule::new(Fault::too_many_requests(1)).verb(Verb::List).resource("targets").times(3);
        git.sim.server.add_fault(cold);
        git.spec("web", replicas(2)).merge(0, "2 current").await;
    });
}

#[test]
fn a_crash_right_after_the_first_healthy_report_fails_without_stages() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, json!({})).await;
        git.spec("web", json!({ "values": { "simulatedCrash": "no database" } }));
        git.merge(1, "no database").await;
    });
}

#[test]
fn a_timeout_of_zero_judges_once_and_doubts_a_fresh_hold() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, stages(json!({ "soak": "30s" }), json!({}))).await;
        let missing = json!({ "componentVersionRef": { "name": "web-2" } });
        for (spec, codes) in [(replicas(2), [3, 0]), (missing, [3, 1])] {
            let run = git.spec("web", spec).apply().await;
            for (seconds, code) in [3, 60].into_iter().zip(codes) {
                pass(Duration::from_secs(seconds)).await;
                let began = tokio::time::Instant::now();
                let report = git.follow(&run, Duration::ZERO).await.unwrap();
                assert_eq!(report.exit_code(), code, "{report:?}");
                assert!(began.elapsed() < Duration::from_secs(2));
            }
        }
    });
}

#[test]
fn json_has_the_documented_fields_and_markdown_keeps_foreign_text_in_its_block() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, json!({})).await;
        let odd = json!({ "values": { "simulatedFailure": "\"a\"\n```\n@all \u{1b}[31m" } });
        git.spec("web", replicas(2)).spec("web", json!({ "overrides": [only_in("r", odd)] }));
        let run = git.merge(1, "@all").await;
        let report = git.follow(&run, Duration::ZERO).await.unwrap();
        let why = r#"It fails on the cluster: simulated: "a" ``` @all \u001b[31m"#;
        let message = format!("On Target fleet/r-1: {why}");
        let web = json!({
            "object": "Release fleet/web", "result": "failed", "message": message,
            "counts": { "installed": 1, "failed": 1 },
            "targets": [{ "state": "failed", "message": why, "names": ["fleet/r-1"] }],
        });
        let parse = |text: &str| serde_json::from_str::<Value>(text).unwrap();
        assert_eq!(
            parse(&report.render(Format::Json)),
            json!({ "result": "failed", "message": message, "commit": null, "objects": [web], "notes": [] })
        );
        let counts = "Release fleet/web: failed (1 current, 1 failed)";
        assert_eq!(
            report.render(Format::Markdown).trim_end(),
            format!("### Failed\n\n```text\nrun 2\n{counts}\n  failed on fleet/r-1: {why}\n```")
        );
        assert_eq!(parse(&Format::Json.error(why).unwrap()), json!({ "result": "error", "message": why }));
    });
}
