//! The audit log and `rollout history` say what ran where, and who has decided that.

use serde_json::{Value, json};
use solar_api::names::SOURCE_COMMIT_ANNOTATION;
use test_bed::tool;

use super::place::{Kind, Place, stages};
use crate::cli::scene::{Scene, until};

const KEYS: [&str; 13] = [
    "audit", "time", "cluster", "release", "workload", "revision", "commit", "version", "digest", "stage",
    "check", "state", "by",
];
const COMMIT: &str = "8edd166a1b2c3d4e5f60718293a4b5c6d7e8f901";
const SECRET: &str = "do-not-log-me";

fn lines(log: &str) -> Vec<Value> {
    let all = log.lines().filter_map(|it| serde_json::from_str::<Value>(it).ok());
    all.filter(|it| it["release"] == "past/web").collect()
}

/// Waits for a line with these `fields`, and returns it.
fn logged(scene: &Scene, fields: &Value) -> Value {
    let has_fields =
        |line: &Value| fields.as_object().unwrap().iter().all(|(key, value)| line[key] == *value);
    let log =
        until(&format!("the log has {fields}"), || scene.log(), |log| lines(log).iter().any(has_fields));
    lines(&log).into_iter().find(has_fields).unwrap()
}

/// Runs the handbook's command for a cluster and a time.
fn ask(scene: &Scene, cluster: &str, time: &str) -> Vec<Value> {
    let (_, command) = include_str!("../../../docs/handbook/operate.md").split_once("$ jq ").unwrap();
    let command = command.split_once("```").unwrap().0.replace("fleet/edge-1", cluster);
    let printed = scene.succeeds("jq", &command.replace("2027-01-05T12:00:00Z", time));
    serde_json::Deserializer::from_str(&printed).into_iter().map(Result::unwrap).collect()
}

#[test]
fn the_log_answers_what_ran_on_a_cluster_and_who_approved_it() {
    let Some(_) = tool("kubectl").and(tool("jq")) else { return };
    let scene = Scene::with_audit_log(tempfile::tempdir().unwrap());
    let place = Place { scene: &scene, name: "past", kind: Kind::Staged };
    let run = |line: &str| {
        let (code, printed) = scene.run(line);
        assert_eq!(code, Some(0), "{line}: {printed}");
        printed
    };
    scene.apply(&place.objects());
    place.until_current();
    let first = logged(&scene, &json!({ "audit": "Report", "cluster": "past/prod-1", "state": "Installed" }));
    assert_eq!((&first["workload"], &first["version"]), (&json!("web"), &json!("1.0.0")));

    let spec = json!({ "values": { "password": SECRET }, "rollout": stages(json!({}), json!({ "approval": "Manual" })) });
    let patch = json!({ "metadata": { "annotations": { SOURCE_COMMIT_ANNOTATION: COMMIT } }, "spec": spec });
    place.kubectl(&format!("patch release web --type merge -p '{patch}'"));
    place.until("summary.reason", "AwaitingApproval");
    let revision = logged(&scene, &json!({ "audit": "Revision", "commit": COMMIT }))["revision"].clone();
    assert!(place.kubectl("get releases").contains(&format!(" {} ", &COMMIT[..7])));
    until("trace names the commit", || run("trace past/web"), |it| it.contains("current, runs 1 (8edd166)"));

    run("rollout pause past/web");
    let user = logged(&scene, &json!({ "audit": "Pause" }))["by"].as_str().unwrap().to_owned();
    assert_ne!(user, "");
    run("rollout skip past/web prod-2");
    logged(&scene, &json!({ "audit": "Skip", "cluster": "past/prod-2", "revision": revision, "by": user }));
    run("rollout resume past/web");
    logged(&scene, &json!({ "audit": "Resume", "by": user }));
    let approval =
        json!({ "revision": revision, "stage": "prod", "by": "eve\n{\"audit\":\"Undo\"}\u{1b}[2J" });
    let approvals = json!({ "rollout": { "approvals": [approval] } });
    place.edit("web", approvals);
    let eve =
        logged(&scene, &json!({ "audit": "Approval", "stage": "prod", "revision": revision }))["by"].clone();
    assert!(eve.as_str().is_some_and(|it| it.starts_with("eve") && !it.contains(char::is_control)), "{eve}");
    logged(&scene, &json!({ "audit": "Pass", "stage": "prod", "commit": COMMIT }));
    logged(
        &scene,
        &json!({ "cluster": "past/prod-1", "state": "Installed", "revision": revision, "commit": COMMIT }),
    );

    let [ran] = &ask(&scene, "past/prod-1", "2999-01-01T00:00:00Z")[..] else { panic!("{}", scene.log()) };
    assert_eq!(
        (&ran["ran"]["commit"], &ran["approvals"]),
        (&json!(COMMIT), &json!([{ "stage": "prod", "by": eve }]))
    );
    assert_eq!(ask(&scene, "past/prod-1", "2001-01-01T00:00:00Z"), [] as [Value; 0]);

    run("rollout undo past/web --now");
    logged(&scene, &json!({ "audit": "Undo", "revision": revision, "by": user }));
    let history = run("rollout history past/web");
    let row = |stage: &str| {
        let is_meant = |it: &&str| it.split_whitespace().take(2).eq([revision.as_str().unwrap(), stage]);
        history.lines().find(is_meant).unwrap_or_else(|| panic!("{stage}: {history}")).trim_end()
    };
    assert!(
        row("canary").ends_with('Z') && row("prod").ends_with('Z') && row("prod").contains(" eve"),
        "{history}"
    );
    assert!(history.contains(" 8edd166") && !history.contains(&COMMIT[..8]), "{history}");

    place.until_current();
    place.edit("web", json!({ "maxUninstalls": 0 }));
    place.until("summary.progress", "3/3");
    place.kubectl("delete release web");
    let is_kept = |it: &str| {
        it.lines()
            .any(|it| it.starts_with("past/web ") && it.contains(" deleted ") && it.contains("3 behind"))
    };
    until("the deleted Release is listed", || scene.run("status -n past").1, is_kept);
    until(
        "the page agrees",
        || scene.page("/?namespace=past"),
        |it| it.contains("3 of 3 matching Targets are behind"),
    );
    assert!(run("status past/web").contains("past/prod-1"));
    run("confirm-removal past/web");
    logged(&scene, &json!({ "audit": "Removal", "cluster": "past/prod-1", "by": user }));
    logged(&scene, &json!({ "cluster": "past/prod-1", "state": "Removed" }));
    assert_eq!(ask(&scene, "past/prod-1", "2999-01-01T00:00:00Z"), [] as [Value; 0]);

    let log = scene.log();
    assert!(!log.contains(SECRET));
    assert!(lines(&log).iter().all(|line| KEYS.iter().all(|key| line[key].is_string())), "{log}");
    assert_eq!(lines(&log).iter().filter(|it| it["audit"] == "Approval").count(), 1, "{log}");
}
