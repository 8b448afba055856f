//! The file of defaults in `build` and `plan`.

use serde_json::{Value, json};
use test_support::repository::{Repository, config_map, release};

use super::{Ran, fleet, name, plan, stages, target};

fn build(repository: &Repository, flags: &str) -> Ran {
    Ran::of(repository.command("solar-controller").arg("build").args(flags.split(' ')))
}

fn spec(built: &Ran) -> Value {
    solar_input::objects(&built.is(0, &[]).printed).unwrap().remove(0)["spec"].take()
}

/// Writes a Release of a published chart, which `build` need not push.
fn published(repository: &Repository, path: &str, mut more: Value) {
    more["chart"] = json!({ "url": "oci://registry.example/web", "version": "1.0.0" });
    repository.write(path, release("web", more));
}

/// Returns a fleet whose committed Release `web` takes its stages and `Safe` from the top of the checkout.
fn with_defaults() -> Option<Repository> {
    let repository = fleet()?;
    repository.write("app/map.yaml", config_map("web", "text: a"));
    name(&repository, "web", json!({}));
    repository.defaults(".", &json!({ "defaults": "Safe", "rollout": stages() }));
    repository.commit("Begin");
    Some(repository)
}

#[test]
fn all_files_above_a_release_in_the_checkout_count_whatever_is_named() {
    let Some(repository) = Repository::new() else { return };
    published(&repository, "fleet/team/web.yaml", json!({}));
    repository.defaults("..", &json!({ "priority": 1 }));
    let alone = || spec(&build(&repository, "-f fleet/team/web.yaml"));
    assert_eq!(alone()["priority"], Value::Null);

    repository.defaults(".", &json!({ "priority": 2, "maxUninstalls": 2 }));
    repository.write("fleet/team/defaults.yaml", "replicas: 2");
    assert_eq!(alone()["priority"], 2);
    repository.defaults("fleet", &json!({ "priority": 3 }));
    assert_eq!([&alone()["priority"], &alone()["maxUninstalls"]], [&json!(3), &json!(2)]);
    assert_eq!(spec(build(&repository, "-R -f .").lacks("ReleaseDefaults")), alone());

    repository.write("fleet/kustomization.yaml", "resources: [team/web.yaml]");
    assert_eq!(spec(build(&repository, "-R -f fleet").lacks("fleet/defaults.yaml is left out")), alone());
}

#[test]
fn an_opt_out_survives_a_second_build() {
    let Some(repository) = Repository::new() else { return };
    repository.defaults(".", &json!({ "rollout": stages(), "priority": 1 }));
    published(&repository, "fleet/web.yaml", json!({ "rollout": null }));
    let first = build(&repository, "-f fleet");
    assert_eq!([&spec(&first)["priority"], &spec(&first)["rollout"]], [&json!(1), &Value::Null]);
    repository.write("built.yaml", &first.printed);
    assert_eq!(build(&repository, "-f built.yaml").printed, first.printed);
}

#[test]
fn defaults_that_would_be_ignored_or_differ_between_checkouts_are_errors() {
    let Some(repository) = Repository::new() else { return };
    published(&repository, "fleet/web.yaml", json!({}));
    repository.defaults(".", &json!({ "priority": 1 }));
    build(&repository, "-f defaults.yaml").is(1, &["no effect without its Releases"]);
    for other in ["defaults.yml", "shared.yaml", "fleet/Defaults.yaml"] {
        repository.output("mv", &["defaults.yaml", other]);
        build(&repository, "-f fleet/web.yaml").is(1, &[&format!("{other}: a ReleaseDefaults only counts")]);
        repository.output("mv", &[other, "defaults.yaml"]);
    }
    repository.write(".gitignore", "defaults.yaml");
    build(&repository, "-f fleet").is(1, &["git ignores defaults.yaml"]);
    repository.defaults("fleet", &json!({ "values": {} }));
    build(&repository, "-f fleet").is(1, &["fleet/defaults.yaml: spec.values cannot have a default"]);
}

#[test]
fn a_release_that_loses_its_defaults_is_a_bypass() {
    let Some(repository) = with_defaults() else { return };
    repository.output("mv", &["defaults.yaml", "fleet"]);
    plan(&repository, "--fail-on change,bypass,doubt").is(0, &["No workload would change"]).lacks("warning");
    repository.output("mv", &["fleet/defaults.yaml", "fleet/targets"]);
    plan(&repository, "--fail-on bypass").is(1, &["Release fleet/web loses its stages and `Safe`"]);
    repository.defaults("fleet", &json!({ "defaults": "Safe" }));
    plan(&repository, "--fail-on bypass").is(1, &["loses its stages. Its defaults came from defaults.yaml"]);
}

#[test]
fn a_nested_file_and_an_own_list_of_kinds_lose_nothing_unless_they_opt_out() {
    let Some(repository) = selecting(&json!({})) else { return };
    repository.defaults("fleet", &json!({ "helm": { "timeout": "9m" } }));
    name(&repository, "web", json!({ "helm": { "keep": ["Secret"] } }));
    plan(&repository, "--fail-on bypass").is(0, &[]).lacks("warning");
    published(
        &repository,
        "fleet/built.yaml",
        json!({ "targetNamespace": "web", "helm": { "keep": ["Secret"] } }),
    );
    let built = spec(&build(&repository, "-f fleet/built.yaml"));
    repository.output("rm", &["fleet/built.yaml"]);
    assert_eq!(built["helm"], json!({ "timeout": "9m", "keep": ["Secret", "Namespace"] }));
    assert_eq!([&built["defaults"], &built["rollout"]["stages"][0]["name"]], ["Safe", "first"]);

    repository.defaults("fleet", &json!({ "defaults": null, "helm": { "keep": null } }));
    plan(&repository, "--fail-on bypass").is(1, &["loses `Safe`", "no longer keeps Namespace"]);
}

#[test]
fn a_single_stage_in_place_of_the_canary_is_a_bypass() {
    let Some(repository) = with_defaults() else { return };
    name(&repository, "web", json!({ "rollout": { "stages": [{ "name": "all" }] } }));
    plan(&repository, "--fail-on bypass").is(1, &["Release fleet/web loses its canary"]);
}

#[test]
fn during_a_freeze_a_new_cluster_bypasses_nothing_and_a_revert_need_not_wait() {
    let Some(repository) = with_defaults() else { return };
    repository.replace("defaults.yaml", r#""rollout":{"#, r#""rollout":{"paused":true,"#);
    repository.replace("app/map.yaml", "text: a", "text: b");
    plan(&repository, "").is(1, &["Release fleet/web is paused, so its change waits"]).lacks("new Targets");
    repository.commit("Freeze, with a change that waits");

    repository.write("fleet/targets/c.yaml", target("c", json!({ "ring": "prod" }), json!({})));
    plan(&repository, "").is(1, &["1 to install", "its new Targets get its stable revision"]).lacks("bypass");
    repository.commit("Add a cluster");

    repository.replace("app/map.yaml", "text: b", "text: a");
    plan(&repository, "")
        .is(1, &["A revert to its stable revision passes at once"])
        .lacks("so its change waits");
}

#[test]
fn a_plan_names_each_release_that_a_freeze_does_not_stop() {
    let Some(repository) = with_defaults() else { return };
    name(&repository, "fix", json!({ "rollout": { "paused": false } }));
    name(&repository, "plain", json!({}));
    repository.replace("fleet/plain.yaml", r#""spec":{"#, r#""spec":{"rollout":null,"#);
    let nested = json!({ "chart": { "url": "file://../../app" }, "targetNamespace": "team" });
    repository.write("fleet/team/own.yaml", release("own", nested.clone()));
    repository.defaults("fleet/team", &json!({ "rollout": { "paused": false } }));
    repository.write("fleet/slow/slow.yaml", release("slow", nested));
    repository.defaults("fleet/slow", &json!({ "rollout": stages() }));
    repository.replace("defaults.yaml", r#""rollout":{"#, r#""rollout":{"paused":true,"#);
    repository.commit("Freeze");
    repository.replace("app/map.yaml", "text: a", "text: b");
    let parts = [
        "Release fix, because it sets rollout.paused itself",
        "Release plain, because it has no stages",
        "Release own, because fleet/team/defaults.yaml opts out",
        "Release fleet/web was already paused",
    ];
    plan(&repository, "")
        .is(1, &parts)
        .lacks("does not stop Release web")
        .lacks("does not stop Release slow");
    repository.replace("defaults.yaml", r#""paused":true,"#, "");
    plan(&repository, "").is(1, &["the pause of fleet/slow, fleet/web ends"]).lacks("freeze");
}

#[test]
fn a_freeze_changes_no_chart_of_the_folder_that_has_the_file() {
    let Some(repository) = fleet() else { return };
    repository.write("fleet/plain/map.yaml", config_map("plain", "text: a"));
    repository.chart("fleet/chart", "chart", "");
    for name in ["plain", "chart"] {
        let spec = json!({ "chart": { "url": "file://." }, "targetSelector": {}, "targetNamespace": name });
        repository.write(&format!("fleet/{name}/release.yaml"), release(name, spec));
        repository.defaults(&format!("fleet/{name}"), &json!({ "rollout": stages() }));
    }
    repository.commit("Begin");
    for file in ["fleet/plain/defaults.yaml", "fleet/chart/defaults.yaml"] {
        repository.replace(file, r#""rollout":{"#, r#""rollout":{"paused":true,"#);
    }
    plan(&repository, "").is(0, &["No workload would change"]);
}

#[test]
fn the_defaults_of_the_example_fit_a_release_without_a_canary_or_with_one_target() {
    let Some(repository) = Repository::example() else { return };
    repository.output("git", &["rm", "--cached", "fleet/shop.yaml", "fleet/policies.yaml"]);
    repository.git(&["commit", "--message", "Leave out two Releases"]);
    for (file, ring) in [("fleet/shop.yaml", "edge"), ("fleet/policies.yaml", "canary")] {
        let selector = format!("  targetSelector: {{matchLabels: {{ring: {ring}}}}}");
        repository.replace(file, "  targetSelector: {}", &selector);
    }
    plan(&repository, "").is(1, &["3 to install"]).lacks("warning").lacks("note");
}

/// Returns a fleet with the stages of a new one, whose committed Release `web` has `Safe` and this `selector`.
fn selecting(selector: &Value) -> Option<Repository> {
    let (repository, mut rollout) = (fleet()?, stages());
    rollout["stages"][0]["minTargets"] = 0.into();
    let spec = json!({ "defaults": "Safe", "helm": { "keep": ["Namespace"] }, "rollout": rollout });
    repository.defaults(".", &spec);
    repository.write("app/map.yaml", config_map("web", "text: a"));
    name(&repository, "web", json!({ "targetSelector": selector }));
    repository.commit("Begin");
    Some(repository)
}

#[test]
fn only_the_commit_that_loses_the_last_canary_of_the_fleet_is_a_bypass() {
    let Some(repository) = selecting(&json!({})) else { return };
    let lost = "stage first no longer selects any Target of the fleet";
    repository.replace("defaults.yaml", r#""ring":"canary""#, r#""ring":"canry""#);
    plan(&repository, "--fail-on bypass").is(1, &[lost]);
    repository.git(&["checkout", "--quiet", "."]);

    repository.write("fleet/targets/canary.yaml", target("canary", json!({ "ring": "test" }), json!({})));
    plan(&repository, "--fail-on bypass").is(1, &[lost]);
    repository.write("fleet/targets/a.yaml", target("a", json!({ "ring": "canary" }), json!({})));
    plan(&repository, "--fail-on bypass").is(0, &[]).lacks(lost);

    repository.git(&["checkout", "--quiet", "fleet/targets/a.yaml"]);
    repository.commit("Lose the canary");
    repository.replace("app/map.yaml", "text: a", "text: b");
    plan(&repository, "--fail-on bypass").is(0, &[]).lacks(lost);
}

#[test]
fn an_empty_stage_of_the_defaults_is_no_finding() {
    for ring in ["prod", "canary"] {
        let Some(repository) = selecting(&json!({ "matchLabels": { "ring": ring } })) else { return };
        repository.replace("app/map.yaml", "text: a", "text: b");
        plan(&repository, "--render --fail-on canary,doubt").is(0, &["text: b"]).lacks("warning");
    }
}

#[test]
fn a_narrowed_selector_of_a_safe_release_is_an_uninstall() {
    let Some(repository) = selecting(&json!({})) else { return };
    name(&repository, "web", json!({ "targetSelector": { "matchLabels": { "ring": "canary" } } }));
    plan(&repository, "--fail-on uninstall").is(1, &["2 to UNINSTALL"]);
}
