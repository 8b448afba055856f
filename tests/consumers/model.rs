//! Stories with the real Flux. After each chart, [`Story::install`] compares the workloads with those of the model, so
//! the expected events below hold for both.

use serde_json::json;
use test_support::fixtures::HOST;

use crate::consumers::story::{DEFAULT, Story};

const NOTHING: [&str; 0] = [];
const INSTALLED: &str = "installed bootstrap-app-app";
const UPGRADED: &str = "upgraded bootstrap-app-app";
const CHANGED: &str = "uninstalled bootstrap-app-app: identity changed";

fn mistake(target: &str, version: u32) -> String {
    format!("oci://{HOST}/mistakes/bootstrap-{target}:v0.0.{version}")
}

/// A cluster with the first chart of a Target in `tests/fixtures/mistakes`.
fn before_mistake(namespace: &'static str, target: &str) -> Option<Story> {
    let mut story = Story::new(namespace)?;
    story.push_fixtures("mistakes");
    assert_eq!(story.connect("edge", &mistake(target, 1)), [INSTALLED]);
    Some(story)
}

#[test]
fn with_template_2_a_succession_deletes_the_workload() {
    let Some(mut story) = before_mistake("old-takeover", "takeover") else { return };
    assert_eq!(story.install(&mistake("takeover", 2)), [CHANGED, INSTALLED]);
}

#[test]
fn with_template_2_a_chart_with_another_name_deletes_the_workload() {
    let Some(mut story) = before_mistake("old-chart", "chart") else { return };
    assert_eq!(story.install(&mistake("chart", 2)), [CHANGED, INSTALLED]);
}

#[test]
fn with_template_2_another_namespace_leaves_the_old_objects_behind() {
    let Some(mut story) = before_mistake("old-namespace", "namespace") else { return };
    let left = "left behind bootstrap-app-app in mistakes-apps";
    assert_eq!(story.install(&mistake("namespace", 2)), [CHANGED, left, INSTALLED]);
}

#[test]
fn with_template_2_releases_whose_names_collide_uninstall_each_other() {
    let Some(mut story) = before_mistake("old-collision", "collision") else { return };
    let events = story.install(&mistake("collision", 2));
    let left = "left behind bootstrap-app-app in mistakes-apps";
    assert_eq!(
        events,
        ["uninstalled bootstrap-app-app: name collision", left, "installed bootstrap-app-app-app"]
    );

    let events = story.install_until_deleted(&mistake("collision", 3));
    assert_eq!(events, ["uninstalled bootstrap-app-app-app: name collision", INSTALLED]);
}

#[test]
fn with_template_2_the_chart_of_another_target_deletes_the_workload() {
    let Some(mut story) = before_mistake("old-target", "original") else { return };
    assert_eq!(story.install_until_deleted(&mistake("renamed", 1)), [CHANGED, INSTALLED]);
}

/// A cluster that runs the Release `blue` of the Target `edge`, and the URL of its chart.
fn running(namespace: &'static str) -> Option<(Story, String)> {
    let mut story = Story::new(namespace)?;
    story.create_release("blue", json!({ "values": { "name": "web", "message": "blue" } }));
    story.bind("edge", "blue");
    story.controller.start();
    let chart = story.next_chart("edge");
    assert_eq!(story.connect("edge", &chart), [INSTALLED]);
    Some((story, chart))
}

/// Lets the Release `green` take over from `blue`.
fn bind_successor(story: &mut Story) {
    story.create_release("green", json!({ "priority": 5, "values": { "name": "web", "message": "green" } }));
    story.bind("edge", "green");
    assert_eq!(story.follow("edge"), [UPGRADED]);
    assert_eq!(story.values("web")["message"], "green");
}

#[test]
fn a_succession_and_a_rollback_across_it_upgrade_in_place() {
    let Some((mut story, first)) = running("takeover") else { return };
    bind_successor(&mut story);
    assert_eq!(story.install(&first), [UPGRADED]);
    assert_eq!(story.values("web")["message"], "blue");
}

#[test]
fn a_new_unique_name_and_a_colliding_release_keep_the_workload_until_it_is_unbound() {
    let Some((mut story, _)) = running("names") else { return };
    story.edit("Release", "blue", json!({ "uniqueName": "web" }));
    assert_eq!(story.follow("edge"), NOTHING);

    story.create_release("other", json!({ "uniqueName": "app-app" }));
    story.bind("edge", "other");
    assert_eq!(story.follow("edge"), ["installed bootstrap-app-app-2-app"]);

    story.delete("ReleaseBinding", "edge-blue");
    assert_eq!(story.follow("edge"), ["uninstalled bootstrap-app-app: removed"]);
}

#[test]
fn a_target_with_former_names_keeps_the_workloads_of_its_predecessor() {
    let Some((mut story, _)) = running("former-names") else { return };
    bind_successor(&mut story);
    story.bind("site", "green");
    story.create_target("site", &["edge"]);
    assert_eq!(story.follow("site"), NOTHING);

    story.delete("Target", "edge");
    story.edit("Release", "green", json!({ "values": { "message": "two" } }));
    assert_eq!(story.follow("site"), [UPGRADED]);
}

#[test]
fn without_a_record_the_guard_refuses_another_identity_and_its_command_resolves_that() {
    let Some((mut story, _)) = running("guard") else { return };
    bind_successor(&mut story);
    story.delete("Target", "edge");
    story.until_none("RenderArtifact");
    story.until_none("RenderTask");
    story.controller.stop();
    story.create_target("edge", &[]);
    story.controller.start();
    assert_eq!(story.follow("edge"), ["refused app=app/release-blue/app/guard-apps/app"]);

    let message = story.refusal().unwrap();
    assert!(message.contains("kubectl annotate target edge -n guard --overwrite "), "{message}");
    story.obey("kubectl");
    assert_eq!(story.follow("edge"), NOTHING);
    story.edit("Release", "green", json!({ "values": { "message": "two" } }));
    assert_eq!(story.follow("edge"), [UPGRADED]);
}

#[test]
fn the_guard_refuses_a_rollback_to_the_time_before_a_workload_was_moved() {
    let Some((mut story, _)) = running("moved") else { return };
    // A Target without Releases is not ready.
    story.create_release("other", json!({ "uniqueName": "other" }));
    story.bind("edge", "other");
    story.follow("edge");
    let charts = ["moved-first", "moved-second"].map(|namespace| {
        story.delete("ReleaseBinding", "edge-blue");
        assert_eq!(story.follow("edge"), ["uninstalled bootstrap-app-app: removed"]);
        story.edit("Release", "blue", json!({ "targetNamespace": namespace }));
        story.bind("edge", "blue");
        let chart = story.next_chart("edge");
        assert_eq!(story.install(&chart), [INSTALLED]);
        chart
    });
    assert_eq!(story.install(&charts[0]), ["refused app=app/release-blue/app/moved-second/app"]);
    assert_eq!(story.install(&charts[1]), NOTHING);
}

#[test]
fn the_guard_refuses_a_chart_that_lacks_a_workload_until_its_removal_is_confirmed() {
    let Some(mut story) = Story::new("absent") else { return };
    for name in ["db", "web"] {
        story.create_release(name, json!({ "uniqueName": name, "values": { "name": name } }));
        story.bind("edge", name);
    }
    story.controller.start();
    story.connect("edge", &story.next_chart("edge"));

    story.delete("Target", "edge");
    story.until_none("RenderArtifact");
    story.until_none("RenderTask");
    story.delete("ReleaseBinding", "edge-db");
    story.controller.stop();
    story.create_target("edge", &[]);
    story.controller.start();
    assert_eq!(story.follow("edge"), ["refused"]);

    story.obey("solar-controller");
    assert_eq!(story.follow("edge"), ["uninstalled bootstrap-db-app: removed"]);
}

#[test]
fn the_guard_refuses_a_lower_version_unless_the_cluster_is_pinned() {
    let Some((mut story, first)) = running("lower") else { return };
    story.is_pinned = false;
    story.create_release("db", json!({ "uniqueName": "db" }));
    story.bind("edge", "db");
    let second = story.next_chart("edge");
    assert_eq!(story.install(&second), ["installed bootstrap-db-app"]);
    assert_eq!(story.install(&first), ["refused"]);

    story.obey("kubectl");
    story.skip(&second);
    assert_eq!(story.follow("edge"), NOTHING);
    story.is_pinned = true;
    assert_eq!(story.install(&first), ["uninstalled bootstrap-db-app: removed"]);
}

#[test]
fn a_held_release_keeps_its_workload_while_another_is_upgraded() {
    let Some((mut story, _)) = running("held") else { return };
    story.edit("Target", "edge", json!({ "userdata": { "size": "large" } }));
    let from_target = json!([{ "from": "userdata.size", "to": "size" }]);
    story.create_release(
        "db",
        json!({ "uniqueName": "db", "values": { "name": "db" }, "valuesFromTarget": from_target }),
    );
    story.bind("edge", "db");
    story.until("db is in the chart", || {
        story
            .items("/apis/solar.opendefense.cloud/v1alpha1/namespaces/held/rendertasks")
            .iter()
            .any(|task| task["spec"]["bootstrap"]["input"]["releases"]["db"].is_object())
    });
    assert_eq!(story.follow("edge"), ["installed bootstrap-db-app"]);

    story.edit("Target", "edge", json!({ "userdata": { "size": null } }));
    story.until_condition("Release", "db", "Deliverable", "Held");
    story.until_condition("Target", "edge", "BootstrapReady", "Ready");
    assert_eq!(story.resume("edge"), NOTHING);
    let chart = story.get("Target", "edge")["status"]["chartURL"].take();
    story.edit("Release", "blue", json!({ "values": { "message": "two" } }));
    story.until("there is a new chart", || story.get("Target", "edge")["status"]["chartURL"] != chart);
    assert_eq!(story.resume("edge"), [UPGRADED]);
    assert_eq!(story.values("db")["size"], "large");
}

#[test]
fn values_arrive_as_written_on_every_upgrade() {
    let Some((mut story, _)) = running("values") else { return };
    let upgrade = |story: &mut Story, arrived| {
        assert_eq!(story.follow("edge"), [UPGRADED]);
        assert_eq!(story.values("web"), arrived);
    };
    story.set_values("blue", json!({ "name": "web", "map": { "a": 1 }, "text": "<no value>" }));
    upgrade(&mut story, json!({ "name": "web", "map": { "a": 1 }, "text": "<no value>", DEFAULT: true }));

    story.set_values("blue", json!({ "name": "web", "map": {}, DEFAULT: null }));
    upgrade(&mut story, json!({ "name": "web", "map": {} }));

    for text in ["one", "two <no value>"] {
        let helm = json!({ "valuesTemplate": format!("text: {text}\n") });
        story.edit("ComponentVersion", "app", json!({ "resources": { "chart": { "helm": helm } } }));
        upgrade(&mut story, json!({ "name": "web", "map": {}, "text": text }));
    }
}

/// Lets the cluster of a story that also runs without Flux install the Release `web`.
fn with_web(story: &mut Story, spec: serde_json::Value) {
    story.create_release("web", spec);
    story.bind("edge", "web");
    story.controller.start();
    assert_eq!(story.connect("edge", &story.next_chart("edge")), [INSTALLED]);
}

#[test]
fn a_kept_kind_outlives_the_uninstall_that_waits_for_its_upgrade_and_is_adopted_later() {
    let Some(mut story) = Story::modelled("kept-kinds") else { return };
    with_web(&mut story, json!({}));
    // A Target without Releases is not ready.
    story.create_release("other", json!({ "uniqueName": "other" }));
    story.bind("edge", "other");
    story.follow("edge");
    story.edit("Release", "web", json!({ "helm": { "keep": ["ConfigMap"] } }));
    let with_kinds = story.next_chart("edge");
    story.delete("ReleaseBinding", "edge-web");
    story.until_condition("Target", "edge", "Removing", "KeepNotApplied");

    assert_eq!(story.install(&with_kinds), [UPGRADED]);
    story.report("edge");
    story.until("a chart lacks the workload", || {
        let tasks = story.items(&test_support::fixtures::collection("RenderTask", "kept-kinds"));
        tasks.iter().all(|it| it["spec"]["bootstrap"]["input"]["releases"]["app"].is_null())
    });
    assert_eq!(story.follow("edge"), ["uninstalled bootstrap-app-app: removed"]);
    assert_eq!(story.remains().count(), 1);

    story.bind("edge", "web");
    assert_eq!(story.follow("edge"), [INSTALLED]);
    assert_eq!(story.remains().count(), 0);
}

#[test]
fn a_star_keeps_all_kinds() {
    let Some(mut story) = Story::modelled("all-kinds") else { return };
    with_web(&mut story, json!({ "helm": { "keep": ["*"] } }));
    story.create_release("other", json!({ "uniqueName": "other" }));
    story.bind("edge", "other");
    story.follow("edge");
    story.delete("ReleaseBinding", "edge-web");
    assert_eq!(story.follow("edge"), ["uninstalled bootstrap-app-app: removed"]);
    assert_eq!(story.remains().count(), 1);
}

#[test]
fn a_return_to_an_earlier_chart_keeps_the_later_crds_until_another_chart_follows() {
    let Some(mut story) = Story::modelled("returns") else { return };
    for version in ["1.0.0", "1.0.1", "1.1.0"] {
        story.create_version(version, "gizmos", version);
    }
    with_web(&mut story, json!({ "componentVersionRef": { "name": "1.0.0" }, "values": { "message": "a" } }));
    for (version, message, crds) in
        [("1.1.0", "a", "1.1.0"), ("1.0.0", "a", "1.1.0"), ("1.0.0", "b", "1.1.0"), ("1.0.1", "b", "1.0.1")]
    {
        let spec = json!({ "componentVersionRef": { "name": version }, "values": { "message": message } });
        story.edit("Release", "web", spec);
        assert_eq!(story.follow("edge"), [UPGRADED]);
        assert_eq!(story.gizmo_version(), crds, "{version} {message}");
    }
}

/// Upgrades the controller of a folder in `tests/fixtures`, and then makes the first change and the first succession.
fn upgrade_from(folder: &'static str) {
    let Some(mut story) = Story::empty(folder) else { return };
    story.push_fixtures(folder);
    story.create_fixtures();
    let installed = [INSTALLED, "installed bootstrap-bare-app", "installed bootstrap-shop-app"];
    assert_eq!(story.connect("edge-1", &format!("oci://{HOST}/{folder}/bootstrap-edge-1:v0.0.1")), installed);
    let objects = story.objects();

    story.controller.start();
    assert_eq!(story.follow("edge-1"), NOTHING);
    story.edit("Release", "web", json!({ "values": { "message": "two" } }));
    assert_eq!(story.follow("edge-1"), [UPGRADED]);
    let values = json!({ "name": "shop", "message": "green" });
    story.create_release("shop-green", json!({ "uniqueName": "shop", "priority": 5, "values": values }));
    story.bind("edge-1", "shop-green");
    assert_eq!(story.follow("edge-1"), ["upgraded bootstrap-shop-app"]);

    let now = story.objects();
    assert_eq!(objects.difference(&now).collect::<Vec<_>>(), NOTHING, "objects were replaced");
}

#[test]
fn upgrading_from_template_1_keeps_every_object_and_makes_no_helm_revision_of_a_workload() {
    upgrade_from("template-1");
}

#[test]
fn upgrading_from_template_2_keeps_every_object_and_makes_no_helm_revision_of_a_workload() {
    upgrade_from("template-2");
}

#[test]
fn upgrading_from_template_3_keeps_every_object_and_makes_no_helm_revision_of_a_workload() {
    upgrade_from("template-3");
}

#[test]
fn upgrading_from_template_4_keeps_every_object_and_makes_no_helm_revision_of_a_workload() {
    upgrade_from("template-4");
}

#[test]
fn upgrading_from_template_5_keeps_every_object_and_makes_no_helm_revision_of_a_workload() {
    upgrade_from("template-5");
}

#[test]
fn upgrading_from_template_6_keeps_every_object_and_makes_no_helm_revision_of_a_workload() {
    upgrade_from("template-6");
}

#[test]
fn upgrading_from_template_7_keeps_every_object_and_makes_no_helm_revision_of_a_workload() {
    upgrade_from("template-7");
}

#[test]
fn upgrading_from_template_8_keeps_every_object_and_makes_no_helm_revision_of_a_workload() {
    upgrade_from("template-8");
}

/// Each wait has a deadline below Flux's timeout of five minutes. With `--nocapture`, it prints the figures for
/// docs/reference/performance.md.
#[test]
#[allow(clippy::disallowed_methods, reason = "the printed figures are real time")]
fn four_workers_install_fifty_releases_and_failures_delay_nothing() {
    let Some(story) = Story::with_default_workers("fifty") else { return };
    let timed = |what: &str, step: &dyn Fn()| {
        let began = std::time::Instant::now();
        step();
        println!("{what}: {:.1} s", began.elapsed().as_secs_f64());
    };
    let add = |name: &str, values| {
        story.create_release(name, json!({ "uniqueName": name, "values": values }));
        story.bind("edge", name);
    };
    let change = |name: &str, message: &str| {
        story.set_values(name, json!({ "message": message }));
        story.until_running(1, message);
    };
    story.controller.start();
    add("web", json!({ "message": "first" }));
    story.next_chart("edge");
    story.apply_bootstrap("edge", &json!({ "interval": "1s" }));
    story.until_running(1, "first");
    for message in ["second", "third", "fourth"] {
        timed("a change", &|| change("web", message));
    }

    (0..5).for_each(|number| add(&format!("broken-{number}"), json!({ "broken": true })));
    story.until_broken(5);
    timed("a change beside five failures", &|| change("web", "fifth"));
    timed("a correction", &|| change("broken-0", "corrected"));
    timed("50 new Releases", &|| {
        (0..50).for_each(|number| add(&format!("r{number}"), json!({ "message": "new" })));
        // Each Release has two HelmReleases. Waiting in steps lets a slow machine finish, while a stall still fails the test.
        for count in [20, 40, 60, 80, 100] {
            story.until_ready_helm_releases(count);
        }
        story.until_running(50, "new");
    });
}
