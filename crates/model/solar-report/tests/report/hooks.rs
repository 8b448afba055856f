//! First installations that helm-controller has left, or has finished as an upgrade.

use serde_json::{Value, json};
use solar_api::ChartState::Installing;
use solar_api::{Health, HealthState};
use solar_report::{
    FirstInstallations, Flux, InstallHooks, POST_INSTALL_ANNOTATION, Workloads, report_with_health,
};

use super::health::at;
use super::{INNER, INNER_SOURCE, after, condition, objects_after, of_kind, render, repair_after};

fn running(action: &str) -> Value {
    condition("Ready", "Unknown", "Progressing", &format!("Running '{action}' action with timeout of 5m0s"))
}

#[test]
fn an_interrupted_installation_is_repeated_and_its_revision_is_not_blamed() {
    let held =
        || condition("Ready", "False", "DependencyNotReady", "dependency 'flux/bootstrap-web' is not ready");
    let mut earlier = condition("Released", "False", "InstallFailed", "timeout");
    earlier["observedGeneration"] = json!(0);
    let unrendered = condition("Released", "False", "InstallFailed", "no matches for kind");
    let again = || Some(render(0, Some("generation-1")));
    for (conditions, hooks, repeats, repair, words) in [
        (vec![held()], Some("true"), None, again(), "helm-controller stopped before"),
        (vec![held(), earlier], Some("true"), Some("first"), again(), "helm-controller stopped before"),
        (
            vec![held()],
            Some("and-pre-install"),
            None,
            None,
            "flux reconcile helmrelease bootstrap-web --force",
        ),
        (vec![held()], Some("true"), Some("generation-1"), None, "Waits for"),
        (vec![held()], None, None, None, "Waits for"),
        (vec![held(), unrendered], Some("true"), None, None, "Waits for"),
        (vec![running("install")], Some("true"), None, None, "Running 'install'"),
    ] {
        let annotations =
            json!({ POST_INSTALL_ANNOTATION: hooks, "solar.opendefense.cloud/repeats-install": repeats });
        let status = json!({ "conditions": conditions, "history": null });
        let changes = [(INNER, json!({ "metadata": { "annotations": annotations }, "status": status }))];
        let reported = after(&changes).releases.remove(0);
        assert_eq!((repair_after(&changes), reported.state), (repair, Installing), "{changes:?}");
        assert!(reported.message.as_ref().unwrap().contains(words), "{reported:?}");
    }
    let status = json!({ "conditions": [held()], "history": null, "lastAttemptedReleaseAction": "upgrade" });
    let upgrade =
        json!({ "metadata": { "annotations": { POST_INSTALL_ANNOTATION: "true" } }, "status": status });
    assert_eq!(repair_after(&[(INNER, upgrade)]), None);
}

/// Shows a reporter these states of the workload, where null is a gap in its watch. Returns the health in its last report.
fn health_after(states: &[Value], hooks: Option<InstallHooks>) -> Option<Health> {
    let (mut installations, mut workloads) = (FirstInstallations::default(), Workloads::default());
    let mut health = None;
    for status in states {
        if status.is_null() {
            installations.lose_sight();
            continue;
        }
        if status == "restart" {
            let stored = installations.skipped_hooks().map(Into::into).collect();
            (installations, workloads) = (FirstInstallations::default(), Workloads::default());
            installations.recall(stored);
            continue;
        }
        let served = json!({ "status": { "artifact": { "url": "http://source/app.tgz" } } });
        let mut objects = objects_after(&[(INNER_SOURCE, served)]);
        match status.as_i64() {
            Some(revision) => objects[INNER]["status"]["history"][0]["version"] = json!(revision),
            None if status == "confirmed" => {
                objects[INNER]["status"]["history"][0]["version"] = json!(2);
                objects[INNER]["metadata"]["annotations"]["solar.opendefense.cloud/needs-no-install-hooks"] =
                    json!("true");
            }
            None => objects[INNER]["status"] = status.clone(),
        }
        let flux = Flux {
            releases: &of_kind(&objects, "HelmRelease"),
            sources: &of_kind(&objects, "OCIRepository"),
        };
        installations.observe(flux.releases);
        while let Some((name, _)) = installations.unread(flux.releases, |name| flux.sources.get(name)) {
            installations.has_read(&name, hooks);
        }
        if status == 9 {
            for (name, _) in installations.unreadable(flux.releases, |name| flux.sources.get(name)) {
                installations.has_read(&name, Some(InstallHooks::default()));
            }
        }
        workloads.set_skipped_hooks(&installations);
        health = report_with_health(flux, &mut workloads, at(0)).0.releases.remove(0).health;
    }
    health
}

#[test]
fn a_workload_whose_hooks_an_upgrade_has_skipped_is_not_healthy() {
    let [installs, adopts] = ["install", "upgrade"].map(|it| json!({ "conditions": [running(it)] }));
    let failed = json!({ "history": [{ "version": 1, "status": "failed" }] });
    let (some, none) = (Some(InstallHooks::ALL), Some(InstallHooks::default()));
    // A number is the deployed revision. From revision 9 on, every chart can be read, and has no hooks.
    for (states, hooks, is_named) in [
        (json!([failed, 2]), some, true),
        (json!([failed, 2]), none, false),
        (json!([installs, adopts, 2]), some, true),
        (json!([failed, 7, null, 8]), some, true),
        (json!([failed, 2, installs, 1]), some, false),
        (json!([failed, installs, 1, 2]), some, false),
        (json!([installs, null, 2]), some, false),
        (json!([adopts, 2]), some, false),
        (json!([installs, null, adopts, 2]), some, true),
        (json!([failed, 2]), None, true),
        (json!([failed, 2, 9]), None, false),
        (json!([failed, 2, "restart", 3]), some, true),
        (json!([failed, 2, "restart", 1]), some, false),
        (json!([failed, 2, "confirmed"]), some, false),
    ] {
        let health = health_after(states.as_array().unwrap(), hooks).unwrap();
        let is_stopped = health.reason.as_deref() == Some(Health::NOT_UPDATED)
            && health.message.is_some_and(|it| it.contains("post-install hooks"));
        assert_eq!((is_stopped, health.state == HealthState::Healthy), (is_named, !is_named), "{states}");
    }
}
