//! The agent and `report` with the real Flux.

use std::time::Instant;

use serde_json::{Value, json};
use test_bed::Behaviour;

use crate::consumers::story::Story;

fn with_release(namespace: &'static str) -> Option<Story> {
    let story = Story::new(namespace)?;
    story.create_release("web", json!({ "values": { "name": "web", "message": "first" } }));
    story.bind("edge", "web");
    story.controller.start();
    story.next_chart("edge");
    Some(story)
}

/// `make bench` runs this with `--nocapture`, which prints the times.
#[test]
#[allow(clippy::disallowed_methods, reason = "the printed figure is real time")]
fn with_an_agent_installed_means_that_the_changed_workload_runs() {
    let Some(story) = with_release("agent") else { return };
    let agent = story.connect_with_agent("edge");
    story.until_installed_is("Target", "edge", "UpToDate");
    let mut times = ["a", "b", "c", "d", "e"].map(|message| {
        let began = Instant::now();
        story.edit("Release", "web", json!({ "values": { "message": message } }));
        story.until_installed_is("Release", "web", "Installing");
        story.until_installed_is("Target", "edge", "UpToDate");
        let took = began.elapsed();
        assert_eq!(story.values("web")["message"], message);
        took
    });
    times.sort();
    println!("from a patch to Installed=True: median {:.1?} of {times:.1?}", times[2]);

    story.edit("Release", "web", json!({ "values": { "broken": true } }));
    let message = story.until_installed_is("Target", "edge", "Failed");
    assert!(
        message.starts_with("Release agent/web fails on the cluster: ")
            && message.contains("broken on purpose"),
        "{message}"
    );
    story.edit("Release", "web", json!({ "values": { "broken": null, "message": "corrected" } }));
    story.kubectl(&["wait", "release/web", "--for=condition=Installed", "--timeout=2m"]);
    assert_eq!(story.values("web")["message"], "corrected");

    story.edit("HelmRelease", "bootstrap-app-app", json!({ "suspend": true }));
    assert!(story.until_installed_is("Target", "edge", "Failed").contains("is suspended on the cluster"));
    story.edit("HelmRelease", "bootstrap-app-app", json!({ "suspend": false }));
    story.until_installed_is("Target", "edge", "UpToDate");
    story.edit("HelmRelease", "bootstrap-app-app", json!({ "values": { "message": "by hand" } }));
    assert!(story.until_installed_is("Target", "edge", "Failed").contains("was edited on the cluster"));

    story.delete("ReleaseBinding", "edge-web");
    story.until_installed_is("Target", "edge", "UpToDate");
    story.until_running(0, "by hand");
    assert!(!agent.log().contains("orbidden"), "a permission is missing: {}", agent.log());
}

/// `make bench` runs this, too.
#[test]
#[allow(clippy::disallowed_methods, reason = "the printed figures are real time")]
fn with_an_agent_a_soak_ends_on_time_and_a_crash_is_reported() {
    let Some(mut story) = Story::new("health") else { return };
    story.create_target("prod", &[]);
    story.kubectl(&["label", "target", "edge", "ring=canary"]);
    let canary =
        json!({ "name": "canary", "targetSelector": { "matchLabels": { "ring": "canary" } }, "soak": "3s" });
    // `prod` has no cluster.
    let rollout = json!({ "stages": [canary, { "name": "rest", "maxSilent": "100%" }] });
    story
        .create_release("web", json!({ "values": { "name": "web", "image": "soaked" }, "rollout": rollout }));
    for target in ["edge", "prod"] {
        story.bind(target, "web");
    }
    story.controller.start();
    story.next_chart("edge");
    story.next_chart("prod");
    let _agent = story.connect_with_agent("edge");
    story.until_condition("Release", "web", "RolledOut", "Complete");

    story.edit("Release", "web", json!({ "values": { "message": "second" } }));
    story.until_condition("Release", "web", "RolledOut", "Soaking");
    let rollout = || story.get("Release", "web")["status"]["rollout"].take();
    let began: jiff::Timestamp = rollout()["soakTime"].as_str().unwrap().parse().unwrap();
    story.until("the soak has ended", || rollout()["stage"] != "canary");
    let late = jiff::Timestamp::now().duration_since(began).as_secs_f64() - 3.0;
    println!("from the end of a soak's time to the next stage: {late:.1} s");

    let health = |story: &Story| story.get("TargetReport", "edge")["spec"]["releases"][0]["health"].take();
    assert_eq!(health(&story), json!({ "state": "Healthy", "contents": "Workloads" }));
    let began = Instant::now();
    story.play("soaked:1.0.0", Behaviour::Crashing);
    story.until("the crash is reported", || health(&story)["state"] == "Unhealthy");
    println!("from the crash of a Pod to the report: {:.1?}", began.elapsed());
    let names_crash =
        |text: &str| text.contains("container main of Pod") && text.contains("(Error, exit code 1)");
    story.until("the report names the container", || names_crash(&health(&story)["message"].to_string()));
    let carried: Value =
        serde_saphyr::from_str(&story.solar(&["report", "edge", "--wait", "--timeout=4s"])).unwrap();
    assert!(names_crash(&carried["spec"]["releases"][0]["health"].to_string()), "{carried}");
    let time = |value: &Value| value.as_str().unwrap().parse::<jiff::Timestamp>().unwrap().as_second();
    let observed =
        time(&carried["spec"]["observedAt"]) - time(&carried["spec"]["releases"][0]["health"]["since"]);
    assert!(observed >= 3, "it has not waited: {carried}");
    assert!(story.until_installed_is("Target", "edge", "Unhealthy").contains("crashes again and again"));
}

#[test]
fn a_carried_report_can_be_applied_with_kubectl() {
    let Some(story) = with_release("carried") else { return };
    let file = test_bed::folder("carried-report").join("report.yaml");
    let carry = || {
        let printed = story.solar(&["report", "edge"]);
        std::fs::write(&file, &printed).unwrap();
        story.kubectl(&["apply", "-f", file.to_str().unwrap()]);
        serde_saphyr::from_str::<Value>(&printed).unwrap()["spec"].take()
    };
    // The last words of an agent must not survive.
    story.solar(&["agent-account", "edge"]);
    let stale =
        json!({ "name": "bootstrap", "state": "Installing", "attemptedDigest": format!("sha256:{:064}", 0) });
    story.edit("TargetReport", "edge", json!({ "targetUID": "earlier", "bootstrap": stale }));
    carry();
    assert!(
        story
            .until_installed_is("Target", "edge", "Failed")
            .contains("the HelmRelease bootstrap does not exist")
    );
    story.apply_bootstrap("edge", &json!({}));
    test_bed::wait_until("the report shows the workload", || carry()["releases"][0]["state"] == "Installed")
        .unwrap();
    story.until_installed_is("Target", "edge", "UpToDate");
    assert_eq!(carry()["releases"][0]["chartVersion"], "1.0.0");
}
