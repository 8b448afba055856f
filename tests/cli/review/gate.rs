//! Routine commits and the gate of the generated workflow.

use serde_json::{Value, json};
use test_support::repository::{Repository, config_map};

use super::{Ran, fleet, name, plan, plan_command, stages, target};

const GATE: &str = "--render --fail-on uninstall,hold,bypass,danger,doubt";
const RUNNING: &str = r#""rollout":{"#;
const PAUSED: &str = r#""rollout":{"paused":true,"#;

/// Writes an application with a hostname for each cluster. `more` is merged into its spec.
fn application(repository: &Repository, folder: &str, more: Value) {
    repository.write(&format!("{folder}/host.yaml"), config_map("host", "host: '${HOST}'"));
    repository.write(&format!("{folder}/map.yaml"), config_map("map", "text: a, size: '${SIZE}'"));
    let mut spec = json!({
        "chart": { "url": format!("file://../{folder}") },
        "values": { "variables": { "SIZE": "small" } },
        "valuesFromTarget": [{ "from": "userdata.site", "to": "variables.HOST" }],
    });
    json_patch::merge(&mut spec, &more);
    name(repository, folder, spec);
}

fn add_cluster(repository: &Repository, name: &str) {
    let manifest = target(name, json!({ "ring": "prod" }), json!({ "site": name }));
    repository.write(&format!("fleet/targets/{name}.yaml"), manifest);
}

fn running() -> Option<Repository> {
    let repository = fleet()?;
    application(&repository, "web", json!({}));
    repository.defaults(".", &json!({ "defaults": "Safe", "rollout": stages() }));
    repository.commit("Begin");
    Some(repository)
}

/// Asserts that the edits pass the gate with these `parts` in the plan, and commits them.
#[track_caller]
fn merge(repository: &Repository, parts: &[&str]) -> Ran {
    let ran = plan(repository, GATE);
    ran.is(0, parts);
    repository.commit("Merge");
    ran
}

#[test]
fn routine_commits_pass() {
    let Some(repository) = running() else { return };
    for number in 0..6 {
        add_cluster(&repository, &format!("south-{number}"));
    }
    merge(&repository, &["6 to install", "host: south-5", "ConfigMap map is created, as above"])
        .lacks("bypass");
    application(&repository, "shop", json!({}));
    merge(&repository, &["9 to install"]).lacks("NOT RENDERED");
    repository.replace("fleet/targets/a.yaml", r#""site":"a""#, r#""site":"moved""#);
    merge(&repository, &["1 Target: 2 to upgrade", "+  host: moved"]);
    repository.git(&["revert", "--no-commit", "HEAD"]);
    merge(&repository, &["1 Target: 2 to upgrade", "-  host: moved"]);
    repository.replace("fleet/web.yaml", "small", "large");
    merge(&repository, &["9 to upgrade", "+  size: large"]);

    application(&repository, "later", json!({ "targetSelector": { "matchLabels": { "ring": "next" } } }));
    repository.commit("Prepare an application without a cluster");
    for (old, new) in [(RUNNING, PAUSED), (PAUSED, RUNNING)] {
        repository.replace("defaults.yaml", old, new);
        merge(&repository, &["No workload would change"]);
    }
}

#[test]
fn a_thaw_lists_what_has_waited_since_its_own_freeze() {
    let Some(repository) = running() else { return };
    let commit = |file: &str, old: &str, new: &str| {
        repository.replace(file, old, new);
        repository.commit("Edit")
    };
    commit("defaults.yaml", RUNNING, PAUSED);
    commit("fleet/web.yaml", "small", "large");
    let before = commit("defaults.yaml", PAUSED, RUNNING);
    commit("defaults.yaml", RUNNING, PAUSED);
    commit("fleet/targets/a.yaml", r#""site":"a""#, r#""site":"moved""#);
    let thaw = |parts: &[&str]| {
        repository.replace("defaults.yaml", PAUSED, RUNNING);
        let ran = plan(&repository, GATE);
        ran.is(0, parts).lacks("values.variables.SIZE: \"large").lacks("-  size: small");
        repository.git(&["checkout", "--quiet", "."]);
        ran
    };
    thaw(&["on 1 Target, in stage 2", "+  host: moved", &format!("waited since commit {}", &before[..7])]);

    add_cluster(&repository, "c");
    commit("web/map.yaml", "text: a", "text: b");
    thaw(&["4 Targets: 4 to upgrade", "+  text: b", "+  host: moved"]);
}

#[test]
fn a_thaw_starts_from_the_first_revision_of_a_release_that_the_freeze_has_added() {
    let Some(repository) = running() else { return };
    repository.replace("defaults.yaml", RUNNING, PAUSED);
    repository.commit("Freeze");
    repository.replace("web/map.yaml", "text: a", "text: b");
    repository.commit("Edit");
    repository.git(&["revert", "--no-commit", "HEAD"]);
    application(&repository, "shop", json!({ "rollout": { "firstInstall": "AtOnce" } }));
    application(&repository, "staged", json!({ "defaults": "Safe" }));
    repository.commit("Add two applications");
    repository.replace("shop/map.yaml", "text: a", "text: c");
    repository.commit("Edit");
    repository.replace("defaults.yaml", PAUSED, RUNNING);
    plan(&repository, GATE)
        .is(0, &["3 to install, 3 to upgrade", "Install staged", "Upgrade shop", "+  text: c"])
        .lacks("bypass");
}

#[test]
fn a_thaw_fails_for_a_danger_that_has_waited_and_is_a_doubt_without_the_history() {
    let Some(repository) = running() else { return };
    repository.write("web/fixed.yaml", format!("{}\nimmutable: true\n", config_map("fixed", "text: a")));
    repository.commit("Add an immutable object");
    repository.replace("defaults.yaml", RUNNING, PAUSED);
    repository.replace("web/fixed.yaml", "text: a", "text: b");
    repository.commit("Freeze, with a change that waits");
    repository.output("cp", &["-R", ".", "../old"]);
    repository.replace("defaults.yaml", PAUSED, RUNNING);
    plan(&repository, GATE).is(1, &["data is immutable", "because of --fail-on danger."]);
    Ran::of(&mut plan_command(&repository, "--from ../old/fleet -R -f fleet --fail-on doubt"))
        .is(1, &["cannot see which changes have waited"]);
}
