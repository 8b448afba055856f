//! A rollout judges the clusters that it changes.

use std::time::Duration;

use clap::Parser as _;
use serde_json::{Value, json};
use solar_api::names::{ALLOW_EMPTY_ANNOTATION, SIMULATE_LABEL};
use solar_controller::cli::steer::rollout;
use solar_controller::cli::steer::suspend::{self, Order};
use solar_controller::cli::{Cli, Command};
use solar_controller::telemetry::metrics;
use solar_explain::triage::Severity;
use test_support::fleet::{
    MOMENT, broken, command, edit, fleet, join, label, message, reason, release, replicas, stages,
};
use test_support::scene::{kill_and_start, object, pass};
use test_support::{Simulation, on_paused_time, options};

use super::plan;
use crate::quick::stages::{expect, staged};

/// Turns a spec with `values` into one with an override for `ring`.
fn only_for(ring: &str, spec: &Value) -> Value {
    json!({ "overrides": [{ "targetSelector": { "matchLabels": { "ring": ring } }, "values": spec["values"] }] })
}

/// Runs a command, and returns its output.
async fn run(sim: &Simulation, line: &str) -> Result<String, String> {
    let (mut said, client) = (String::new(), &sim.client);
    let print = |text: &str| said.push_str(text);
    match Cli::parse_from(["solar-controller"].into_iter().chain(line.split(' '))).command {
        Command::Suspend(it) => {
            suspend::execute(&it.targets, Order::Suspend(it.reason.as_deref()), client, print).await
        }
        Command::Resume(it) => suspend::execute(&it, Order::Resume, client, print).await,
        Command::Rollout(it) => {
            rollout::execute_with(&it, client, &sim.running.app.clock, print).await.map(drop)
        }
        _ => unreachable!(),
    }?;
    pass(MOMENT).await;
    Ok(said)
}

fn says(sim: &Simulation, type_: &str) -> String {
    sim.condition("Release", "fleet", "web", type_).unwrap().2
}

#[test]
fn a_change_for_the_canary_needs_no_gate_of_production_and_leaves_its_chart_alone() {
    on_paused_time(|| async {
        let window = json!({ "days": ["Sun"], "from": "10:00", "to": "10:01" });
        let sim =
            staged(json!({}), json!({ "approval": "Manual", "checks": ["smoke"], "window": window })).await;
        let digest = || {
            sim.server.get_object("TargetReport", "fleet", "r-1").unwrap()["spec"]["releases"][0]["digest"]
                .take()
        };
        let before = digest();
        edit(&sim, only_for("c", &replicas(2))).await;
        expect(&sim, "Complete", &[2, 1, 1]);
        assert_eq!((digest(), &*reason(&sim, "Installed")), (before, "UpToDate"));

        let revision = release(&sim)["status"]["rollout"]["revision"].as_str().unwrap().to_owned();
        assert_eq!(command(&sim, &["approve"]).await, Ok(0));
        for (name, result, succeeds) in
            [("smoke", "--pass", true), ("smok", "--pass", false), ("smoke", "--fail", false)]
        {
            assert_eq!(
                command(&sim, &["check", name, result, "--revision", &revision]).await.is_ok(),
                succeeds
            );
        }
    });
}

#[test]
fn a_mistake_for_production_stops_at_one_target_and_its_fix_ignores_a_crash_of_the_canary() {
    on_paused_time(|| async {
        let mut sim = staged(json!({ "soak": "5m" }), json!({ "maxFailed": "100%" })).await;
        let mistake = only_for("r", &broken(2));
        let notes = plan::run(&sim, plan::web(&sim, &mistake).to_string(), &[]).await.unwrap().notes;
        assert!(notes.iter().any(|it| it.ends_with("goes to fleet/r-1 first")), "{notes:?}");
        edit(&sim, mistake).await;
        expect(&sim, "BudgetExceeded", &[1, 2, 1]);

        label(&sim, "c-1", SIMULATE_LABEL, "crashing").await;
        edit(&sim, only_for("r", &replicas(3))).await;
        kill_and_start(&mut sim, "controller", "second", options());
        pass(Duration::from_mins(3)).await;
        expect(&sim, "Soaking", &[1, 3, 1]);
        assert!(message(&sim).contains("goes to fleet/r-1 first"), "{}", message(&sim));
        pass(Duration::from_mins(3)).await;
        expect(&sim, "Complete", &[1, 3, 3]);
        assert!(says(&sim, "Ready").contains("fails on clusters"));
    });
}

#[test]
fn plan_and_the_rollout_name_the_undone_revision_whose_chart_returns() {
    on_paused_time(|| async {
        let sim = staged(json!({}), json!({ "approval": "Manual" })).await;
        let first = sim.server.get_object("ComponentVersion", "fleet", "web-1").unwrap();
        let spec = serde_json::from_str(&first["spec"].to_string().replace("1.0.0", "2.0.0")).unwrap();
        sim.server.install(object("ComponentVersion", "fleet", "web-2", spec)).unwrap();
        let mistake = json!({ "componentVersionRef": { "name": "web-2" } });
        edit(&sim, mistake.clone()).await;
        let undone = release(&sim)["status"]["rollout"]["revision"].take();
        let said = format!("has withdrawn with revision {}", undone.as_str().unwrap());
        command(&sim, &["undo"]).await.unwrap();

        let mut again = mistake;
        again["values"]["replicaCount"] = 3.into();
        let warnings = plan::run(&sim, plan::web(&sim, &again).to_string(), &[]).await.unwrap().warnings;
        assert!(warnings.iter().any(|it| it.contains(&said)), "{warnings:?}");
        edit(&sim, again).await;
        expect(&sim, "Withdrawn", &[1, 1, 1]);
        assert!(message(&sim).contains(&said), "{}", message(&sim));
        command(&sim, &["resume"]).await.unwrap();
        expect(&sim, "AwaitingApproval", &[3, 1, 1]);
    });
}

#[test]
fn a_suspended_target_that_has_only_missed_stable_revisions_holds_up_no_edit() {
    // Without the first edit, the last one returns to the very revision that the suspended Target has.
    for (first, ring, budget, edited) in
        [(2, "r", json!(1), [2, 3, 1]), (2, "c", json!("50%"), [3, 2, 1]), (1, "c", json!(0), [3, 1, 1])]
    {
        on_paused_time(move || {
            let rest = json!({ "maxSilent": budget });
            async move {
                let sim = staged(json!({}), rest).await;
                run(&sim, "suspend fleet/r-2").await.unwrap();
                edit(&sim, replicas(first)).await;
                edit(&sim, only_for(ring, &replicas(3))).await;
                expect(&sim, "Complete", &edited);
                edit(&sim, json!({ "overrides": null })).await;
                expect(&sim, "Complete", &[first, first, 1]);
            }
        });
    }
}

#[test]
fn an_undo_names_the_suspended_target_that_it_misses_and_its_failure_stays() {
    on_paused_time(|| async {
        let sim = staged(json!({}), json!({})).await;
        edit(&sim, broken(2)).await;
        assert!(run(&sim, "suspend fleet/c-1 fleet/typo").await.unwrap_err().contains("nothing was changed"));
        assert!(run(&sim, "suspend -n fleet -l ring=typo").await.unwrap_err().contains("no Target"));
        run(&sim, "suspend -n fleet -l ring --reason holidays").await.unwrap();
        assert!(sim.condition("Target", "fleet", "r-2", "Ready").unwrap().2.ends_with("holidays"));

        let said = run(&sim, "rollout undo fleet/web").await.unwrap();
        for text in [said, message(&sim), says(&sim, "Installed")] {
            assert!(text.contains("`solar-controller resume fleet/c-1`"), "{text}");
        }
        assert_eq!(reason(&sim, "Installed"), "Failed");
        assert_eq!(sim.condition("Target", "fleet", "c-1", "Installed").unwrap().1, "Failed");

        assert_eq!(run(&sim, "resume fleet/c-1").await.unwrap(), "Target fleet/c-1 is resumed.");
        expect(&sim, "Complete", &[1, 1, 1]);
        assert!(message(&sim).ends_with("is the stable one"), "{}", message(&sim));
    });
}

#[test]
fn the_metrics_name_a_suspended_target_while_it_lacks_a_change_without_stages() {
    on_paused_time(|| async {
        let sim = fleet(&["c-1"]).await;
        let is_named = || {
            let releases = Severity::of_releases(&sim.running.app.cache.read(), sim.server.now());
            metrics::of_releases(releases).contains(r#"release="web",target="fleet/c-1"} 1"#)
        };
        run(&sim, "suspend fleet/c-1").await.unwrap();
        assert!(!is_named());
        edit(&sim, replicas(2)).await;
        assert!(is_named());
        run(&sim, "resume fleet/c-1").await.unwrap();
        assert!(!is_named());
    });
}

#[test]
fn vanished_workloads_stay_a_failure_in_a_stable_revision_unless_the_release_returns_to_it() {
    for undo in [&["undo"][..], &["undo", "--now"]] {
        on_paused_time(move || async move {
            let sim = staged(json!({ "gate": "Rendered" }), json!({ "gate": "Rendered" })).await;
            for (state, values) in [("silent", json!({ "simulatedEmpty": true })), ("running", json!({}))] {
                for name in ["c-1", "r-1", "r-2"] {
                    label(&sim, name, SIMULATE_LABEL, state).await;
                }
                edit(&sim, json!({ "values": values })).await;
            }
            assert_eq!([reason(&sim, "RolledOut"), reason(&sim, "Installed")], ["Complete", "Failed"]);
            edit(&sim, json!({ "values": { "simulatedEmpty": null, "replicaCount": 2 } })).await;
            command(&sim, undo).await.unwrap();
            expect(&sim, "Complete", &[1, 1, 1]);
            assert_eq!(reason(&sim, "Installed"), "UpToDate");
        });
    }
}

#[test]
fn a_canary_that_never_had_workloads_does_not_pass_an_empty_chart_on_to_all() {
    on_paused_time(|| async {
        let sim = fleet(&["r-1", "r-2"]).await;
        join(&sim, "c-1");
        label(&sim, "c-1", SIMULATE_LABEL, "silent").await;
        edit(&sim, stages(json!({}), json!({}))).await;
        edit(&sim, json!({ "values": { "replicaCount": 2, "simulatedEmpty": true } })).await;
        label(&sim, "c-1", SIMULATE_LABEL, "running").await;
        pass(MOMENT).await;
        expect(&sim, "BudgetExceeded", &[2, 2, 1]);
    });
}

#[test]
fn a_change_that_removes_all_workloads_fails_across_a_restart_until_it_is_allowed() {
    for has_stages in [true, false] {
        on_paused_time(move || async move {
            let mut sim = if has_stages { staged(json!({}), json!({})).await } else { fleet(&["c-1"]).await };
            edit(&sim, json!({ "values": { "replicaCount": 2, "simulatedEmpty": true } })).await;
            kill_and_start(&mut sim, "controller", "second", options());
            pass(MOMENT).await;
            assert_eq!(reason(&sim, "Installed"), "Failed");
            if has_stages {
                expect(&sim, "BudgetExceeded", &[2, 1, 1]);
            }
            let said = says(&sim, "Installed");
            let revision = said.rsplit_once('=').unwrap().1.trim_end_matches('`');
            let patch = json!({ "metadata": { "annotations": { ALLOW_EMPTY_ANNOTATION: revision } } });
            sim.patch("releases", "fleet", "web", patch).await;
            pass(MOMENT).await;
            assert_eq!(reason(&sim, "Installed"), "UpToDate");
            let patch = json!({ "metadata": { "annotations": { ALLOW_EMPTY_ANNOTATION: null } } });
            sim.patch("releases", "fleet", "web", patch).await;
            pass(MOMENT).await;
            assert_eq!(reason(&sim, "Installed"), "UpToDate");
            edit(&sim, replicas(3)).await;
            assert_eq!(reason(&sim, "Installed"), "UpToDate");
        });
    }
}

#[test]
fn a_plan_that_changes_the_releases_of_two_environments_is_a_bypass() {
    on_paused_time(|| async {
        let sim = fleet(&["c-1", "r-1"]).await;
        let shop = |ring: &str, count: u64| {
            let spec = json!({
                "componentVersionRef": release(&sim)["spec"]["componentVersionRef"], "uniqueName": "shop",
                "targetSelector": { "matchLabels": { "ring": ring } }, "values": { "replicaCount": count },
            });
            object("Release", "fleet", &format!("shop-{ring}"), spec)
        };
        for ring in ["c", "r"] {
            sim.server.install(shop(ring, 1)).unwrap();
        }
        pass(MOMENT).await;
        for (count, findings) in [(1, 0), (2, 1)] {
            let files = format!("{}\n---\n{}", shop("c", 2), shop("r", count));
            let plan = plan::run(&sim, files, &["--fail-on", "bypass"]).await.unwrap();
            assert_eq!(plan.failed_on.len(), findings, "{plan:?}");
        }
    });
}
