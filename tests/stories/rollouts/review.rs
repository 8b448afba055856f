//! `plan` predicts what `apply` does, and `wait` follows it.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use solar_controller::cli::deliver::plan::{FailOn, Plan};
use solar_pipeline::wait::Format;
use test_support::fleet::{command, counts, edit, replicas, stages};
use test_support::on_paused_time;
use test_support::scene::{pass, registry};

use crate::quick::wait::Pipeline;

const TWO: &[&str] = &["c-1", "r-1"];

async fn plan(git: &Pipeline, flags: &[&str]) -> Result<Plan, String> {
    let list = json!({ "apiVersion": "v1", "kind": "List", "items": git.files.values().collect::<Vec<_>>() });
    super::plan::run(&git.sim, list.to_string(), flags).await
}

async fn text(git: &Pipeline) -> String {
    let plan = plan(git, &[]).await.unwrap();
    format!("{}\n{}", plan.text, plan.warnings.join("\n"))
}

#[track_caller]
fn has(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|it| text.contains(it)), "without one of {parts:?}:\n{text}");
}

/// Asserts that the files pass the gate of `init`.
async fn passes(git: &Pipeline) {
    let plan = plan(git, &["--fail-on", "uninstall,hold,bypass,doubt"]).await.unwrap();
    assert!(plan.failed_on.is_empty() && !plan.text.contains("DANGER"), "{plan:?}");
}

fn selecting(key: &str, value: &str) -> Value {
    json!({ "targetSelector": { "matchLabels": { key: value } } })
}

fn seven_for(key: &str) -> Value {
    json!({ "overrides": [{ "targetSelector": { "matchLabels": { key: "live" } }, "values": { "replicaCount": 7 } }] })
}

fn labels(labels: &Value) -> Value {
    json!({ "metadata": { "labels": labels } })
}

/// Returns a fleet in which the label `env` gives `r-1` seven replicas, and the stage of `r-1` needs an approval.
async fn with_override() -> Pipeline {
    let mut web = stages(json!({}), json!({}));
    json_patch::merge(&mut web, &seven_for("env"));
    let mut git = Pipeline::new(TWO, web).await;
    git.edit("r-1", &labels(&json!({ "env": "live" }))).apply().await;
    pass(Duration::from_mins(10)).await;
    git.spec("web", stages(json!({}), json!({ "approval": "Manual" }))).apply().await;
    pass(Duration::from_mins(1)).await;
    assert_eq!(counts(&git.sim), [1, 7]);
    git
}

#[test]
fn a_label_is_renamed_in_one_commit() {
    on_paused_time(|| async {
        let mut git = with_override().await;
        git.spec("web", seven_for("tier")).edit("r-1", &labels(&json!({ "env": null, "tier": "live" })));
        passes(&git).await;
        has(&text(&git).await, &["No workload would change."]);
        git.apply().await;
        pass(Duration::from_mins(10)).await;
        assert_eq!(counts(&git.sim), [1, 7]);
    });
}

#[test]
fn an_edit_of_a_target_is_planned_for_its_stage() {
    on_paused_time(|| async {
        let mut git = with_override().await;
        passes(git.edit("r-1", &labels(&json!({ "env": null })))).await;
        has(&text(&git).await, &["on 1 Target, in stage 2, rest", "- values.replicaCount: 7"]);
        git.apply().await;
        pass(Duration::from_mins(10)).await;
        assert_eq!(counts(&git.sim), [1, 7]);
    });
}

#[test]
fn an_undo_returns_to_the_values_of_a_label_that_is_gone() {
    on_paused_time(|| async {
        let mut git = with_override().await;
        git.spec("web", stages(json!({}), json!({}))).spec("web", seven_for("tier")).spec("web", replicas(2));
        git.edit("r-1", &labels(&json!({ "env": null, "tier": "live" }))).apply().await;
        pass(Duration::from_mins(10)).await;
        assert_eq!(counts(&git.sim), [2, 7]);
        command(&git.sim, &["undo", "--now"]).await.unwrap();
        pass(Duration::from_mins(10)).await;
        assert_eq!(counts(&git.sim), [1, 7]);
    });
}

#[test]
fn a_new_target_that_comes_with_its_override_is_only_a_warning() {
    on_paused_time(|| async {
        let mut git = with_override().await;
        git.target("r-2", "running").spec("web", seven_for("tier"));
        assert!(!text(&git).await.contains("stable revision first"));
        for name in ["r-1", "r-2"] {
            git.edit(name, &labels(&json!({ "tier": "live" })));
        }
        passes(&git).await;
        has(
            &text(&git).await,
            &["gets the stable revision first, so Release fleet/web starts on fleet/r-2 without"],
        );
        git.apply().await;
    });
}

#[test]
fn plan_keeps_a_hotfix_as_long_as_apply_does() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, json!({})).await;
        edit(&git.sim, json!({ "values": { "replicaCount": 5 } })).await;
        has(
            &text(&git).await,
            &["No workload would change.", "spec.values.replicaCount: `apply` keeps that"],
        );
        git.merge(1, "content that git lacks").await;
        assert_eq!(counts(&git.sim), [5, 5]);

        git.spec("web", json!({ "values": { "other": 1 } }));
        has(&text(&git).await, &["- values.replicaCount: 5", "+ values.replicaCount: 1"]);
        git.merge(0, "2 current").await;
        assert_eq!(counts(&git.sim), [1, 1]);

        git.spec("web", stages(json!({}), json!({}))).merge(0, "").await;
        command(&git.sim, &["pause"]).await.unwrap();
        git.spec("web", json!({ "rollout": null }));
        has(&plan(&git, &[]).await.unwrap_err(), &["`apply` would refuse it, because its rollout is paused"]);
    });
}

#[test]
fn a_renamed_target_loses_what_its_forgotten_label_had_selected() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(&["r-1", "r-2"], selecting("ring", "r")).await;
        git.files.remove("r-1");
        git.target("r-9", "running").spec("r-9", json!({ "formerNames": ["r-1"] }));
        let kept = plan(&git, &["--fail-on", "uninstall"]).await.unwrap();
        assert!(kept.failed_on.is_empty() && !kept.text.contains("Install"), "{kept:?}");
        git.edit("r-9", &labels(&json!({ "ring": null })));
        let lost = plan(&git, &["--fail-on", "uninstall"]).await.unwrap();
        assert_eq!(lost.failed_on, [FailOn::Uninstall], "{lost:?}");
        git.spec("r-9", json!({ "formerNames": ["gone"] }));
        assert_eq!(plan(&git, &["--fail-on", "doubt"]).await.unwrap().failed_on, [FailOn::Doubt]);
    });
}

#[test]
fn a_misspelt_reference_is_a_warning_and_no_success() {
    for (kind, mut spec) in
        [("Profile", selecting("ring", "r")), ("ReleaseBinding", json!({ "targetRef": { "name": "r-1" } }))]
    {
        spec["releaseRef"] = json!({ "name": "wep" });
        on_paused_time(move || async move {
            let mut git = Pipeline::new(&["c-1"], selecting("ring", "c")).await;
            git.target("r-1", "running").add(kind, "more", spec);
            has(
                &text(&git).await,
                &["Release fleet/wep does not exist: create it, or correct spec.releaseRef"],
            );
            git.merge(1, "Release fleet/wep: failed").await;
            let run = git
                .spec("more", json!({ "releaseRef": { "name": "web" } }))
                .merge(0, "web: succeeded (2 current)")
                .await;
            let said = git.follow(&run, Duration::from_mins(1)).await.unwrap().render(Format::Text);
            assert!(!said.contains("wep"), "{said}");
        });
    }
}

#[test]
fn other_pull_settings_are_a_danger_for_a_registry_in_use() {
    on_paused_time(|| async {
        let mut git = Pipeline::new(TWO, json!({})).await;
        git.files.insert("spare".into(), registry("fleet", "spare", "push"));
        git.spec("spare", json!({ "hostname": "spare.example" })).apply().await;
        for (name, change, expected) in [
            (
                "charts",
                json!({ "targetPullSecretName": "next" }),
                Some("targetPullSecretName from pull to next"),
            ),
            ("charts", json!({ "targetPullSecretName": null }), Some("from pull to none")),
            ("charts", json!({ "targetCertSecretName": "ca" }), Some("its pull settings")),
            ("charts", json!({}), None),
            ("spare", json!({ "targetPullSecretName": "next" }), None),
        ] {
            git.files.insert("charts".into(), registry("fleet", "charts", "push"));
            let said = text(git.spec(name, change)).await;
            assert_eq!(said.contains("DANGER"), expected.is_some(), "{said}");
            has(&said, expected.as_slice());
        }

        git.files.insert("next".into(), registry("fleet", "next", "push"));
        for name in TWO {
            git.spec(name, json!({ "renderRegistryRef": { "name": "next" } }));
        }
        git.files.retain(|_, it| it["kind"] != "RegistryBinding" && it["metadata"]["name"] != "charts");
        git.spec("next", json!({ "targetPullSecretName": "other" }));
        has(
            &text(&git).await,
            &["DANGER", "Registry fleet/next changes targetPullSecretName from pull to other"],
        );
    });
}

#[test]
fn wait_follows_every_workload_that_plan_finds() {
    let commits: [fn(&mut Pipeline) -> &mut Pipeline; 14] = [
        |git| git.spec("web", replicas(2)),
        |git| git.spec("web", json!({ "valuesFromTarget": [{ "from": "userdata.site", "to": "site" }] })),
        |git| git.spec("r-1", json!({ "userdata": { "site": "moved" } })),
        |git| git.edit("r-1", &labels(&json!({ "env": "live" }))).spec("web", seven_for("env")),
        |git| {
            git.edit("r-1", &labels(&json!({ "env": null }))).edit("c-1", &labels(&json!({ "env": "live" })))
        },
        |git| git.target("r-2", "running"),
        |git| git.release("api").spec("api", json!({ "targetSelector": null })).spec("web", replicas(3)),
        |git| {
            git.add("Profile", "some", selecting("ring", "r"))
                .spec("some", json!({ "releaseRef": { "name": "api" } }))
        },
        |git| git.spec("some", selecting("ring", "c")),
        |git| {
            git.add(
                "ReleaseBinding",
                "one",
                json!({ "releaseRef": { "name": "api" }, "targetRef": { "name": "r-1" } }),
            )
        },
        |git| git.spec("one", json!({ "targetRef": { "name": "r-2" } })),
        |git| git.spec("web", selecting("ring", "r")),
        |git| git.edit("r-2", &labels(&json!({ "ring": "c" }))),
        |git| git.spec("r-1", json!({ "userdata": { "site": null } })),
    ];
    for web in [json!({}), stages(json!({}), json!({}))] {
        on_paused_time(move || async move {
            let mut git = Pipeline::new(TWO, web).await;
            for (number, commit) in commits.iter().enumerate() {
                let planned = plan(commit(&mut git), &["-o", "json"]).await.unwrap().text;
                let mut expected = BTreeMap::<_, u64>::new();
                for change in serde_json::from_str::<Value>(&planned).unwrap()["changes"].as_array().unwrap()
                {
                    let tally = match change["action"].as_str().unwrap() {
                        "uninstall" => "removed",
                        "blocked" => "failed",
                        _ => "installed",
                    };
                    *expected
                        .entry((format!("Release {}", change["release"].as_str().unwrap()), tally))
                        .or_default() += change["targets"].as_array().unwrap().len() as u64;
                }
                assert!(!expected.is_empty(), "commit {number} changes nothing");
                let run = git.apply().await;
                let followed = git.follow(&run, Duration::from_mins(10)).await.unwrap().render(Format::Json);
                let objects = serde_json::from_str::<Value>(&followed).unwrap()["objects"].take();
                for ((release, tally), count) in expected {
                    let mut items = objects
                        .as_array()
                        .unwrap()
                        .iter()
                        .filter(|it| it["object"] == release || it["object"] == "Targets");
                    // An unbound workload is in no count once it is gone.
                    let is_followed = items.any(|it| {
                        it["counts"][tally].as_u64() >= Some(count)
                            || tally == "removed" && it["result"] == "succeeded"
                    });
                    assert!(is_followed, "commit {number}:\n{planned}\n{followed}");
                }
            }
        });
    }
}
