//! Each remedy of `status` that changes something is pasted as it is printed, and its finding ends.

use std::time::Duration;

use clap::Parser as _;
use serde_json::{Value, json};
use solar_api::names::SIMULATE_LABEL;
use solar_controller::cli::inspect::status;
use solar_controller::cli::steer::{confirm_removal, rollout};
use solar_controller::cli::{Cli, Command};
use test_support::fleet::{MOMENT, broken, command, counts, edit, fleet, label, replicas, stages};
use test_support::scene::{kill_and_start, pass};
use test_support::{Simulation, on_paused_time, options};

use crate::stories::mistakes::{DELAY, TARGETS, add, bind, confirm, having, restart, unbind};

async fn findings(sim: &Simulation) -> Vec<Value> {
    let Command::Status(args) = Cli::parse_from(["solar-controller", "status", "-o", "json"]).command else {
        unreachable!()
    };
    let printed = status::show(&args, &sim.client, "", &sim.running.app.clock).await.unwrap();
    serde_json::from_str::<Value>(&printed).unwrap()["findings"].as_array().cloned().unwrap_or_default()
}

/// Runs the command of the first finding with this `severity`, which must contain `expected`. Returns the finding.
async fn paste(sim: &Simulation, severity: &str, expected: &str) -> Value {
    let all = findings(sim).await;
    let finding = all.iter().find(|it| it["severity"] == severity).unwrap_or_else(|| panic!("{all:#?}"));
    let line = finding["advice"]["command"].as_str().unwrap();
    assert!(line.contains(expected), "{all:#?}");
    let words = shlex::split(line).unwrap();
    match &words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["kubectl", "annotate", "target", names @ .., "-n", namespace, change] => {
            let (key, value) = change
                .split_once('=')
                .map_or((change.trim_end_matches('-'), None), |(key, it)| (key, Some(it)));
            for name in names {
                sim.patch(
                    "targets",
                    namespace,
                    name,
                    json!({ "metadata": { "annotations": { key: value } } }),
                )
                .await;
            }
        }
        _ => match Cli::parse_from(&words).command {
            Command::Rollout(it) => {
                rollout::execute(&it, &sim.client, &sim.running.app.clock).await.unwrap();
            }
            Command::ConfirmRemoval(it) => confirm_removal::execute(&it, &sim.client, |_| ()).await.unwrap(),
            other => panic!("{other:?}"),
        },
    }
    pass(MOMENT * 3).await;
    finding.clone()
}

async fn assert_ends(sim: &Simulation, severity: &str, expected: &str) {
    paste(sim, severity, expected).await;
    let left = findings(sim).await;
    assert!(left.iter().all(|it| it["severity"] != severity), "{expected}: {left:#?}");
}

#[test]
fn the_remedies_of_a_rollout_approve_resume_undo_and_skip() {
    on_paused_time(|| async {
        let sim = fleet(&["c-1", "c-2", "r-1"]).await;
        edit(&sim, stages(json!({ "maxSilent": 0 }), json!({ "approval": "Manual" }))).await;
        edit(&sim, replicas(2)).await;
        command(&sim, &["pause"]).await.unwrap();
        paste(&sim, "waiting", "rollout resume fleet/web").await;
        assert_ends(&sim, "waiting", "rollout approve fleet/web --revision r").await;
        assert_eq!(counts(&sim), [2, 2, 2]);

        edit(&sim, broken(3)).await;
        assert_ends(&sim, "stuck", "rollout undo fleet/web --revision r").await;
        assert_eq!((counts(&sim), findings(&sim).await), (vec![2, 2, 2], vec![]));

        label(&sim, "c-2", SIMULATE_LABEL, "silent").await;
        pass(Duration::from_hours(1)).await;
        edit(&sim, replicas(4)).await;
        assert_ends(&sim, "stuck", "rollout skip fleet/web --revision r").await;
    });
}

#[test]
fn the_remedies_of_a_removal_gain_time_and_confirm_it() {
    on_paused_time(|| async {
        let mut sim = fleet(&TARGETS).await;
        restart(&mut sim, "controller", "second");
        add(&sim, "db", json!({}), &TARGETS);
        add(&sim, "cache", json!({ "maxUninstalls": 0 }), &TARGETS);
        pass(MOMENT).await;

        unbind(&sim, "db", &["r-1", "r-2"]).await;
        pass(MOMENT).await;
        let finding = paste(&sim, "loss", "kubectl annotate target r-1 r-2 -n fleet").await;
        assert!(finding["message"].as_str().unwrap().contains("The delay ends in "), "{finding}");
        pass(DELAY).await;
        assert_eq!(having(&sim, "db"), TARGETS);
        for target in ["r-1", "r-2"] {
            bind(&sim, target, "db");
            let resumed =
                json!({ "metadata": { "annotations": { solar_api::names::SUSPEND_ANNOTATION: null } } });
            sim.patch("targets", "fleet", target, resumed).await;
        }
        pass(MOMENT).await;
        let has_left =
            |sim: &Simulation| sim.server.objects("Event").any(|it| it["reason"] == "ReleaseLeaves");
        assert!(findings(&sim).await.is_empty() && !has_left(&sim));

        unbind(&sim, "cache", &["r-1"]).await;
        pass(MOMENT).await;
        let said = findings(&sim).await[0]["message"].to_string();
        assert!(said.contains("waits for a confirmation") && !said.contains("will be removed"), "{said}");
        for (arguments, expected) in [
            (&["fleet/db"][..], "no Target waits"),
            (&["fleet/cache", "--target", "fleet/r-2"], "Target fleet/r-2 does not wait"),
        ] {
            let refusal = confirm(&sim, arguments).await.unwrap_err();
            assert!(refusal.starts_with(expected), "{arguments:?}: {refusal}");
        }
        pass(DELAY).await;
        assert_ends(&sim, "waiting", "confirm-removal fleet/cache").await;
        assert_eq!((having(&sim, "cache"), has_left(&sim)), (vec!["c-1", "r-2", "r-3"], true));
    });
}

/// A fleet with the usual removal delay, on which `db` needs a confirmation to leave, and has just been unbound from `r-1`.
async fn just_unbound() -> Simulation {
    let mut sim = fleet(&TARGETS).await;
    restart(&mut sim, "controller", "second");
    add(&sim, "db", json!({ "maxUninstalls": 0 }), &TARGETS);
    pass(MOMENT).await;
    unbind(&sim, "db", &["r-1"]).await;
    pass(MOMENT).await;
    sim
}

#[test]
fn a_confirmation_right_after_the_merge_waits_for_the_delay() {
    for arguments in
        [&["fleet/db"][..], &["fleet/db", "--target", "fleet/r-1"], &["--all", "--target", "fleet/r-1"]]
    {
        on_paused_time(move || async move {
            let sim = just_unbound().await;
            let listed = confirm(&sim, &[arguments, &["--dry-run"]].concat()).await.unwrap();
            assert_eq!(listed[1..], ["This would confirm the removal from 1 Target. Nothing was changed."]);

            let target = sim.server.get_object("Target", "fleet", "r-1").unwrap();
            let end = target["status"]["held"][0]["until"].as_str().unwrap();
            let said = confirm(&sim, arguments).await.unwrap();
            assert!(
                said[0].starts_with(&format!("Waiting for the removal delay, which ends at {end}.")),
                "{said:?}"
            );
            assert_eq!(said[2..], ["The removal from 1 Target is confirmed."]);
            assert_eq!(having(&sim, "db"), ["c-1", "r-2", "r-3"]);
        });
    }
}

#[test]
fn a_waiting_confirmation_leaves_out_the_removals_of_a_later_commit() {
    on_paused_time(|| async {
        let sim = just_unbound().await;
        let later = async {
            pass(MOMENT).await;
            unbind(&sim, "db", &["r-2"]).await;
        };
        let said = futures::future::join(confirm(&sim, &["fleet/db"]), later).await.0.unwrap().join("\n");
        assert!(said.contains("left out, such as one on Target fleet/r-2"), "{said}");
        pass(2 * DELAY).await;
        assert_eq!(having(&sim, "db"), ["c-1", "r-2", "r-3"]);
    });
}

#[test]
fn a_revert_during_the_delay_leaves_nothing_to_confirm() {
    on_paused_time(|| async {
        let sim = just_unbound().await;
        let revert = async {
            pass(MOMENT).await;
            bind(&sim, "r-1", "db");
        };
        let refusal = futures::future::join(confirm(&sim, &["fleet/db"]), revert).await.0.unwrap_err();
        assert!(refusal.starts_with("nothing is confirmed"), "{refusal}");
        pass(2 * DELAY).await;
        assert_eq!(having(&sim, "db"), TARGETS);
    });
}

#[test]
fn a_confirmation_gives_up_on_a_delay_of_hours() {
    on_paused_time(|| async {
        let (mut sim, mut options) = (just_unbound().await, options());
        options.target.removal_delay = Duration::from_hours(2);
        kill_and_start(&mut sim, "second", "third", options);
        pass(MOMENT).await;
        let refusal = confirm(&sim, &["fleet/db"]).await.unwrap_err();
        assert!(refusal.starts_with("the removal delay on Target fleet/r-1 ends at"), "{refusal}");
        assert_eq!(having(&sim, "db"), TARGETS);
    });
}
