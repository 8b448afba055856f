//! Workloads move in and out, and wait for each other. These stories always run against the model. With
//! helm-controller, each step also compares it with the real Flux: objects, Helm revisions, Pods and reports.

use serde_json::{Value, json};
use test_bed::Behaviour;
use test_support::fixtures::HOST;

use crate::consumers::story::Story;

const NOTHING: [&str; 0] = [];

/// Binds a Release with Pods, whose Helm release has its name and is stored beside them. `more` is merged into its spec.
fn deliver(story: &Story, name: &str, more: &Value) {
    let helm = json!({ "releaseName": name, "storageNamespace": story.apps() });
    let mut spec = json!({ "uniqueName": name, "helm": helm, "values": { "image": name } });
    json_patch::merge(&mut spec, more);
    story.create_release(name, spec);
    story.bind("edge", name);
}

/// Starts the controller, and installs its first chart.
fn start(story: &mut Story) -> Vec<String> {
    story.controller.start();
    let chart = story.next_chart("edge");
    story.connect("edge", &chart)
}

/// A Target without Releases is not ready, so stories that unbind theirs keep this one.
fn add_bystander(story: &Story) {
    story.create_release("other", json!({ "uniqueName": "other" }));
    story.bind("edge", "other");
}

#[test]
fn releases_of_plain_helm_and_of_another_helm_release_move_in_without_a_restart() {
    let Some(mut story) = Story::modelled("moving-in") else { return };
    story.install_with_helm("plain", &json!({ "image": "plain" }));
    story.install_with_helm_release("managed", &json!({ "image": "managed" }));
    deliver(&story, "plain", &json!({ "values": { "message": "new" } }));
    deliver(&story, "managed", &json!({}));
    assert_eq!(start(&mut story), ["upgraded bootstrap-managed-app", "upgraded bootstrap-plain-app"]);
    assert_eq!(story.report("edge"), ["managed is Installed", "plain is Installed"]);
}

#[test]
fn another_name_for_the_helm_release_is_held_back_until_the_release_is_unbound() {
    let Some(mut story) = Story::modelled("rename") else { return };
    add_bystander(&story);
    deliver(&story, "web", &json!({}));
    assert_eq!(start(&mut story), ["installed bootstrap-other-app", "installed bootstrap-web-app"]);

    for (field, running) in [("releaseName", "web".to_owned()), ("storageNamespace", story.apps())] {
        story.edit("Release", "web", json!({ "helm": { field: "renamed" }, "values": { "message": field } }));
        let message = story.until_condition("Target", "edge", "ReleasesRendered", "HeldBack");
        assert!(message.contains(&format!("spec.helm.{field}")), "{message}");
        story.edit("Release", "web", json!({ "helm": { field: running } }));
        assert_eq!(story.follow("edge"), ["upgraded bootstrap-web-app"]);
    }

    // The cluster misses the chart without the Release, so Flux itself replaces the Helm release.
    let before = story.get("Target", "edge")["status"]["chartURL"].take();
    story.delete("ReleaseBinding", "edge-web");
    let without = story.next_chart("edge");
    story.skip(&without);
    story.edit("Release", "web", json!({ "helm": { "releaseName": "renamed" } }));
    story.bind("edge", "web");
    let replaced = ["uninstalled bootstrap-web-app: identity changed", "installed bootstrap-web-app"];
    assert_eq!(story.follow("edge"), replaced);
    let refused = "refused web=web/release-web/app/rename-apps/app/renamed/rename-apps";
    assert_eq!(story.install(before.as_str().unwrap()), [refused]);
}

#[test]
fn a_kept_workload_stays_when_it_is_unbound_and_a_new_binding_takes_it_back() {
    let Some(mut story) = Story::modelled("keep") else { return };
    add_bystander(&story);
    deliver(&story, "web", &json!({ "deletionPolicy": "Keep" }));
    assert_eq!(start(&mut story), ["installed bootstrap-other-app", "installed bootstrap-web-app"]);
    story.report("edge");

    story.delete("ReleaseBinding", "edge-web");
    assert_eq!(story.follow("edge"), NOTHING);
    story.until_condition("Target", "edge", "Removing", "AwaitingReport");
    assert_eq!(story.report("edge"), ["other is Installed", "web is handed over"]);
    assert_eq!(story.follow("edge"), NOTHING);
    assert_eq!(story.report("edge"), ["other is Installed"]);

    story.bind("edge", "web");
    assert_eq!(story.follow("edge"), ["upgraded bootstrap-web-app"]);
    story.edit("Release", "web", json!({ "deletionPolicy": "Uninstall" }));
    assert_eq!(story.follow("edge"), NOTHING);
    story.delete("ReleaseBinding", "edge-web");
    assert_eq!(story.follow("edge"), ["uninstalled bootstrap-web-app: removed"]);
}

#[test]
fn a_cluster_that_misses_the_hand_over_keeps_the_workload_too() {
    let Some(mut story) = Story::modelled("missed") else { return };
    add_bystander(&story);
    deliver(&story, "web", &json!({ "deletionPolicy": "Keep" }));
    start(&mut story);

    story.delete("ReleaseBinding", "edge-web");
    let hand_over = story.next_chart("edge");
    story.skip(&hand_over);
    let message = story.until_condition("Target", "edge", "Removing", "AwaitingConfirmation");
    story.kubectl(&message.split_once("kubectl ").unwrap().1.split(' ').collect::<Vec<_>>());
    assert_eq!(story.follow("edge"), NOTHING);
    assert_eq!(story.report("edge"), ["other is Installed"]);
    story.bind("edge", "web");
    assert_eq!(story.follow("edge"), NOTHING);
    assert_eq!(story.report("edge"), ["other is Installed", "web is Installed"]);
}

#[test]
fn a_dependent_is_installed_and_upgraded_after_its_dependency_and_removed_before_it() {
    let Some(mut story) = Story::modelled("order") else { return };
    let waiting = ["app waits for db", "db is Installing", "other is Installed"];
    add_bystander(&story);
    deliver(&story, "app", &json!({ "dependsOn": [{ "name": "db" }] }));
    deliver(&story, "db", &json!({}));
    story.play("db:1.0.0", Behaviour::Slow);
    assert_eq!(start(&mut story), ["installed bootstrap-db-app", "installed bootstrap-other-app"]);
    assert_eq!(story.report("edge"), waiting);
    let message = story.until_installed_is("Target", "edge", "Installing");
    assert!(message.contains("Release order/app waits for its dependency db"), "{message}");
    story.play("db:1.0.0", Behaviour::Ready);
    assert_eq!(story.resume("edge"), ["installed bootstrap-app-app"]);

    // Only the source of the dependency changes, so its HelmRelease stays Ready until Flux has pulled the chart.
    story.controller.stop();
    story.create_version("app-1.1.0", "app", "1.1.0");
    story.edit("Release", "db", json!({ "componentVersionRef": { "name": "app-1.1.0" } }));
    story.edit("Release", "app", json!({ "values": { "message": "two" } }));
    story.play("db:1.1.0", Behaviour::Slow);
    story.controller.start();
    assert_eq!(story.follow("edge"), ["upgraded bootstrap-db-app"]);
    assert_eq!(story.report("edge"), waiting);
    story.play("db:1.1.0", Behaviour::Ready);
    assert_eq!(story.resume("edge"), ["upgraded bootstrap-app-app"]);

    story.delete("ReleaseBinding", "edge-db");
    story.until_condition("Target", "edge", "ReleasesRendered", "MissingDependencies");
    story.delete("ReleaseBinding", "edge-app");
    assert_eq!(story.follow("edge"), ["uninstalled bootstrap-app-app: removed"]);
    story.until_condition("Target", "edge", "Removing", "AwaitingDependents");
    assert_eq!(story.report("edge"), ["db is Installed", "other is Installed"]);
    assert_eq!(story.follow("edge"), ["uninstalled bootstrap-db-app: removed"]);
}

/// Approves as soon as the upgraded controller asks for that again, and returns the output.
fn approve(story: &Story) -> String {
    let mut ran = (None, String::new());
    story.until("the rollout waits for its approval", || {
        ran = story.rollout("approve");
        ran.0 == Some(0)
    });
    ran.1
}

#[test]
fn an_upgrade_of_the_controller_during_a_rollout_restarts_no_pod_and_the_approval_continues_it() {
    let Some(mut story) = Story::modelled_empty("open-rollout") else { return };
    story.push_fixtures("open-rollout");
    story.create_fixtures();
    let old = format!("oci://{HOST}/open-rollout/bootstrap-late:v0.0.1");
    assert_eq!(story.connect("late", &old), ["installed bootstrap-app-app"]);

    story.controller.start();
    assert_eq!(story.follow("late"), NOTHING);
    assert_eq!(story.report("late"), ["app is Installed"]);
    assert_eq!(approve(&story), "Revision r2c0bba45d may enter stage late.\n");
    assert_eq!(story.follow("late"), ["upgraded bootstrap-app-app"]);
}

#[test]
fn an_upgrade_of_the_controller_during_a_rollout_and_a_removal_changes_no_workload() {
    let Some(mut story) = Story::modelled_empty("open-removal") else { return };
    story.push_fixtures("open-removal");
    story.create_fixtures();
    let chart = |version| format!("oci://{HOST}/open-removal/bootstrap-late:v0.0.{version}");
    let installed = ["app", "cache", "db"].map(|name| format!("installed bootstrap-{name}-app"));
    assert_eq!(story.connect("late", &chart(1)), installed);
    assert_eq!(story.install(&chart(2)), NOTHING);

    story.controller.start();
    assert_eq!(story.follow("late"), NOTHING);
    assert_eq!(story.report("late"), ["app is Installed", "cache is Installed", "db is handed over"]);
    assert_eq!(story.follow("late"), NOTHING);
    assert_eq!(story.report("late"), ["app is Installed", "cache is Installed"]);
    assert_eq!(approve(&story), "Revision r1417b4adb may enter stage late.\n");
    assert_eq!(story.follow("late"), ["upgraded bootstrap-app-app"]);
    story.delete("ReleaseBinding", "late-cache");
    assert_eq!(story.follow("late"), ["uninstalled bootstrap-cache-app: removed"]);
}
