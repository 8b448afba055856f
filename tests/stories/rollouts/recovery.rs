//! `defaults: Safe`, and the ways out of a stop.

use std::time::Duration;

use clap::Parser as _;
use serde_json::{Value, json};
use solar_api::names::{RECONCILE_ANNOTATION, SIMULATE_LABEL};
use solar_controller::cli::steer::{accept_content, rollout};
use solar_controller::cli::{Cli, Command};
use test_support::fleet::{
    MOMENT, broken, counts, edit, fleet, join, label, message, reason, release, replicas, stages,
};
use test_support::scene::pass;
use test_support::{Simulation, on_paused_time};

use super::applications::{SCAN, TARGETS, chart, user};
use super::plan;
use super::versions::{following, publish, publish_bad, reported, revision};
use crate::quick::stages::{expect, undone};
use crate::stories::mistakes::{add, confirm, having, restart, said, unbind};

/// Runs a command line of `rollout` or `accept-content`, and returns what it prints.
async fn run(sim: &Simulation, line: &str) -> Result<String, String> {
    let mut said = String::new();
    let print = |text: &str| said.push_str(text);
    match Cli::try_parse_from(["solar-controller"].into_iter().chain(line.split(' ')))
        .map_err(|it| it.to_string())?
        .command
    {
        Command::Rollout(it) => {
            rollout::execute_with(&it, &sim.client, &sim.running.app.clock, print).await?;
        }
        Command::AcceptContent(it) => accept_content::execute(&it, &sim.client, print).await?,
        other => panic!("{other:?}"),
    }
    pass(MOMENT).await;
    Ok(said)
}

/// Returns the last command in `message`, without the name of the program.
fn command_in(message: &str) -> &str {
    let (_, rest) =
        message.rsplit_once("`solar-controller ").unwrap_or_else(|| panic!("no command: {message}"));
    rest.split('`').next().unwrap()
}

fn range(sim: &Simulation) -> Value {
    release(sim)["spec"]["chart"]["version"].take()
}

/// Pushes `version` with other content, and asks for a lookup. Returns its digest.
async fn push_again(sim: &Simulation, version: &str, content: &str) -> String {
    let digest = user(sim).chart(version, content).await;
    sim.patch(
        "releases",
        "fleet",
        "web",
        json!({ "metadata": { "annotations": { RECONCILE_ANNOTATION: digest } } }),
    )
    .await;
    pass(MOMENT).await;
    digest
}

#[test]
fn a_safe_release_survives_a_typo_in_the_label_of_its_canary() {
    on_paused_time(|| async {
        let sim = fleet(&TARGETS).await;
        let safe = plan::web(&sim, &json!({ "defaults": "Safe" }));
        let warnings = plan::run(&sim, safe.to_string(), &[]).await.unwrap().warnings;
        assert!(warnings.iter().any(|it| it.contains("runs the hooks")), "{warnings:?}");
        edit(&sim, json!({ "defaults": "Safe" })).await;
        edit(&sim, stages(json!({}), json!({}))).await;

        label(&sim, "c-1", "ring", "typo").await;
        edit(&sim, replicas(2)).await;
        assert_eq!((reason(&sim, "RolledOut"), counts(&sim)), ("TooFewTargets".into(), vec![1, 1]));
        label(&sim, "c-1", "ring", "c").await;
        pass(Duration::from_mins(4)).await;
        assert_eq!((reason(&sim, "RolledOut"), counts(&sim)), ("Soaking".into(), vec![2, 1]));
        pass(Duration::from_mins(2)).await;
        assert_eq!(counts(&sim), [2, 2]);

        run(&sim, "rollout undo fleet/web").await.unwrap();
        let spec = release(&sim)["spec"].take();
        let filled = [&spec["maxUninstalls"], &spec["helm"]["keep"], &spec["rollout"]["firstInstall"]];
        assert_eq!(
            (&spec["defaults"], filled),
            (&json!("Safe"), [&Value::Null; 3]),
            "no command writes the defaults"
        );
    });
}

#[test]
fn an_undo_to_a_revision_from_before_the_safe_defaults_keeps_their_guards() {
    on_paused_time(|| async {
        let sim = fleet(&TARGETS).await;
        edit(&sim, stages(json!({}), json!({}))).await;
        let first = revision(&sim);
        edit(&sim, json!({ "defaults": "Safe" })).await;
        assert_eq!(reason(&sim, "RolledOut"), "Soaking");
        run(&sim, "rollout undo fleet/web").await.unwrap();
        assert_eq!((revision(&sim), reason(&sim, "RolledOut")), (first, "Complete".into()));
        assert_eq!(release(&sim)["spec"]["defaults"], "Safe");
    });
}

#[test]
fn safe_releases_only_leave_with_a_confirmation_and_one_command_empties_a_cluster() {
    on_paused_time(|| async {
        let all = crate::stories::mistakes::TARGETS;
        let mut sim = fleet(&all).await;
        restart(&mut sim, "controller", "second");
        for name in ["db", "cache"] {
            add(&sim, name, json!({ "defaults": "Safe", "targetNamespace": name }), &all);
        }
        pass(MOMENT).await;
        let mut unbound = sim.server.get_object("ReleaseBinding", "fleet", "r-1-db").unwrap();
        unbound["spec"]["releaseRef"]["name"] = "cache".into();
        let unbound =
            test_support::scene::object("ReleaseBinding", "fleet", "r-1-db", unbound["spec"].take());
        let shown = plan::run(&sim, unbound.to_string(), &[]).await.unwrap().text;
        assert!(shown.contains("UNINSTALL db") && shown.contains("confirm-removal"), "{shown}");
        let everything = ["--target", "fleet/r-1", "--all"];
        assert!(confirm(&sim, &everything).await.unwrap_err().contains("waits for no confirmation"));
        for name in ["db", "cache"] {
            unbind(&sim, name, &all).await;
        }
        pass(Duration::from_mins(5)).await;
        assert_eq!([having(&sim, "db"), having(&sim, "cache")], [all, all]);
        confirm(&sim, &everything).await.unwrap();
        assert_eq!([having(&sim, "db"), having(&sim, "cache")], [["c-1", "r-2", "r-3"]; 2]);
    });
}

#[test]
fn an_undo_keeps_the_range_names_what_it_takes_back_and_lets_the_next_version_arrive() {
    for (flags, is_complete) in [("", false), ("", true), (" --now", true)] {
        on_paused_time(move || async move {
            let sim =
                following(json!({ "approval": if is_complete { json!(null) } else { json!("Manual") } }))
                    .await;
            let first = revision(&sim);
            publish(&sim, "1.1.0").await;
            edit(&sim, replicas(2)).await;
            let said =
                run(&sim, &format!("rollout undo fleet/web --to-revision {first}{flags}")).await.unwrap();
            for part in ["Version 1.1.0 is withdrawn", "- values.replicaCount: 2", "+ values.replicaCount: 1"]
            {
                assert!(said.contains(part), "{said}");
            }
            pass(SCAN).await;
            assert_eq!(
                (range(&sim), reported(&sim), counts(&sim)),
                ("1.x".into(), ["1.0.0"; 2].map(Value::from), vec![1, 1])
            );
            assert_eq!((revision(&sim), reason(&sim, "RolledOut")), (first, "Complete".into()));
            publish(&sim, "1.1.1").await;
            assert_eq!(reported(&sim)[0], "1.1.1", "{flags} {is_complete}");
        });
    }
}

#[test]
fn a_second_undo_finishes_the_first_one_or_is_refused() {
    on_paused_time(|| async {
        let sim = following(json!({})).await;
        publish(&sim, "1.1.0").await;
        // The controller has not seen this edit when the command runs.
        sim.patch("releases", "fleet", "web", json!({ "spec": stages(json!({ "soak": "1h" }), json!({})) }))
            .await;
        run(&sim, "rollout undo fleet/web").await.unwrap();
        assert_eq!(reported(&sim), ["1.0.0", "1.1.0"]);
        assert!(run(&sim, "rollout undo fleet/web").await.unwrap_err().contains("is under way"));
        run(&sim, "rollout undo fleet/web --now").await.unwrap();
        pass(SCAN).await;
        assert_eq!((range(&sim), reported(&sim)), ("1.x".into(), ["1.0.0"; 2].map(Value::from)));
    });
}

#[test]
fn an_undo_of_an_edited_range_returns_to_the_earlier_range() {
    on_paused_time(|| async {
        let sim = following(json!({})).await;
        publish(&sim, "1.1.0").await;
        publish(&sim, "2.0.0").await;
        edit(&sim, chart("2.x")).await;
        let said = run(&sim, "rollout undo fleet/web").await.unwrap();
        assert!(said.contains("changes from 2.x to 1.x"), "{said}");
        assert_eq!((range(&sim), reported(&sim)), ("1.x".into(), ["1.1.0"; 2].map(Value::from)));
    });
}

#[test]
fn a_change_of_values_goes_out_without_the_version_that_has_stalled() {
    on_paused_time(|| async {
        let sim = following(json!({})).await;
        edit(&sim, json!({ "rollout": { "undoAfter": null } })).await;
        label(&sim, "c-1", SIMULATE_LABEL, "failing").await;
        user(&sim).chart("1.1.0", "").await;
        publish(&sim, "1.2.0").await;
        edit(&sim, json!({ "rollout": stages(json!({}), json!({ "approval": "Manual" }))["rollout"] })).await;
        edit(&sim, replicas(2)).await;
        let command = command_in(&message(&sim)).to_owned();
        assert!(command.contains("--version-only"), "{command}");
        run(&sim, &command).await.unwrap();
        label(&sim, "c-1", SIMULATE_LABEL, "running").await;
        pass(SCAN).await;
        assert_eq!(
            (range(&sim), reported(&sim), counts(&sim)),
            ("1.x".into(), ["1.0.0"; 2].map(Value::from), vec![2, 1])
        );
        let refusal = run(&sim, "rollout undo fleet/web --version-only").await.unwrap_err();
        assert!(refusal.contains("a higher version than the stable one"), "{refusal}");
    });
}

#[test]
fn a_release_adopts_the_versions_and_revisions_that_a_restore_has_left_without_an_owner() {
    on_paused_time(|| async {
        let mut sim = following(json!({})).await;
        let own = |sim: &Simulation, kind: &str| -> Vec<Value> {
            sim.server.objects(kind).filter(|it| it["metadata"]["name"] != "web-1").collect()
        };
        let kinds = ["componentversions", "releaserevisions"];
        for kind in kinds {
            for object in own(&sim, kind) {
                let name = object["metadata"]["name"].as_str().unwrap();
                sim.patch(kind, "fleet", name, json!({ "metadata": { "ownerReferences": null } })).await;
            }
        }
        restart(&mut sim, "controller", "second");
        pass(MOMENT).await;
        for kind in kinds {
            let owners: Vec<_> = own(&sim, kind)
                .iter()
                .map(|it| it["metadata"]["ownerReferences"][0]["uid"].clone())
                .collect();
            assert_eq!(owners, [release(&sim)["metadata"]["uid"].take()], "{kind}");
        }
    });
}

#[test]
fn a_cluster_that_joins_waits_while_the_others_hold_an_edit() {
    on_paused_time(|| async {
        let sim = fleet(&TARGETS).await;
        edit(&sim, json!({ "targetNamespace": "moved" })).await;
        join(&sim, "r-2");
        pass(MOMENT).await;
        assert_eq!(counts(&sim), [1, 1, 0]);
        assert!(said(&sim, "Target", "r-2", "ReleasesRendered").contains("hold this edit back"));
        let before = sim.server.resource_versions("Target");
        pass(Duration::from_mins(3)).await;
        assert_eq!(sim.server.resource_versions("Target"), before);
        edit(&sim, json!({ "targetNamespace": "web" })).await;
        assert_eq!((counts(&sim), reason(&sim, "Installed")), (vec![1, 1, 1], "UpToDate".into()));
    });
}

#[test]
fn a_moved_tag_is_named_until_its_content_has_been_accepted_and_that_goes_through_the_stages() {
    on_paused_time(|| async {
        let sim = following(json!({ "approval": "Manual" })).await;
        let refusal = run(&sim, "accept-content fleet/web 1.0.0").await.unwrap_err();
        assert!(refusal.contains("no other content"), "{refusal}");
        let (first, digest) = (revision(&sim), push_again(&sim, "1.0.0", "# again").await);
        assert_eq!((revision(&sim), reason(&sim, "Following")), (first.clone(), "TagMoved".into()));
        let outdated = command_in(&said(&sim, "Release", "web", "Following")).to_owned();
        assert!(outdated.ends_with(&digest), "{outdated}");

        let digest = push_again(&sim, "1.0.0", "# and again").await;
        assert!(run(&sim, &outdated).await.unwrap_err().contains(&digest));
        run(&sim, command_in(&said(&sim, "Release", "web", "Following"))).await.unwrap();
        assert_eq!(release(&sim)["status"]["chart"]["digest"], digest);
        assert_eq!(
            [reason(&sim, "Following"), reason(&sim, "RolledOut")],
            ["HighestMatch", "AwaitingApproval"]
        );

        run(&sim, "rollout approve fleet/web").await.unwrap();
        assert!(run(&sim, "rollout undo fleet/web").await.unwrap_err().contains("add --now"));
        run(&sim, "rollout undo fleet/web --now").await.unwrap();
        assert_eq!(release(&sim)["status"]["rollout"]["stable"], first);
    });
}

#[test]
fn a_withdrawn_version_that_was_corrected_under_its_number_is_tried_again() {
    on_paused_time(|| async {
        let sim = following(json!({})).await;
        publish_bad(&sim, "1.1.0").await;
        edit(&sim, replicas(2)).await;
        push_again(&sim, "1.1.0", "# corrected").await;
        assert_eq!(reported(&sim), ["1.0.0"; 2]);
        run(&sim, command_in(&said(&sim, "Release", "web", "Following"))).await.unwrap();
        assert_eq!((reported(&sim), counts(&sim)), (["1.1.0"; 2].map(Value::from), vec![2, 2]));
    });
}

#[test]
fn an_expedited_revision_skips_the_waits_once_but_no_failure_and_no_check() {
    on_paused_time(|| async {
        let sim = fleet(&TARGETS).await;
        edit(&sim, stages(json!({ "soak": "1h" }), json!({ "approval": "Manual" }))).await;
        let expedite = async |id: &str| {
            Box::pin(run(&sim, &format!("rollout expedite fleet/web --revision {id} --reason CVE-1"))).await
        };
        let stable = revision(&sim);
        assert!(expedite(&stable).await.unwrap_err().contains("waits for no stage"));
        edit(&sim, replicas(2)).await;
        let before = release(&sim)["metadata"]["generation"].take();
        assert!(expedite(&stable).await.unwrap_err().contains(&format!("not {stable}")));
        assert!(
            run(&sim, "rollout expedite fleet/web --reason CVE-1").await.unwrap_err().contains("--revision")
        );
        assert_eq!((release(&sim)["metadata"]["generation"].take(), counts(&sim)), (before, vec![2, 1]));

        expedite(&revision(&sim)).await.unwrap();
        assert_eq!((reason(&sim, "RolledOut"), counts(&sim)), ("Complete".into(), vec![2, 2]));
        assert!(run(&sim, "rollout history fleet/web").await.unwrap().contains(": CVE-1"));
        assert_eq!(sim.server.objects("Event").filter(|it| it["reason"] == "RolloutExpedited").count(), 1);

        edit(&sim, broken(3)).await;
        expedite(&revision(&sim)).await.unwrap();
        assert_eq!((reason(&sim, "RolledOut"), counts(&sim)), ("BudgetExceeded".into(), vec![3, 2]));

        edit(&sim, stages(json!({ "soak": "1h" }), json!({ "checks": ["smoke"] }))).await;
        edit(&sim, replicas(4)).await;
        assert_eq!(reason(&sim, "RolledOut"), "Soaking");
        expedite(&revision(&sim)).await.unwrap();
        assert_eq!((reason(&sim, "RolledOut"), counts(&sim)), ("AwaitingCheck".into(), vec![4, 2]));
    });
}

#[test]
fn an_undone_spec_reaches_no_target_when_it_is_applied_again_without_stages() {
    on_paused_time(|| async {
        let (sim, again) = undone().await;
        let manifest = plan::web(&sim, &again).to_string();
        let text = plan::run(&sim, manifest, &[]).await.unwrap().text;
        assert!(text.contains("Upgrade") && !text.contains("bypasses"), "{text}");
        edit(&sim, again).await;
        pass(Duration::from_mins(2)).await;
        expect(&sim, "Paused", &[1, 1, 1]);

        edit(&sim, replicas(1)).await;
        pass(MOMENT).await;
        assert_eq!((&*reason(&sim, "Ready"), &*counts(&sim)), ("Ready", &[1, 1, 1][..]));
        assert_eq!(release(&sim)["status"]["rollout"], json!(null));
    });
}
