//! Reports from Flux's objects: real ones, and each step of an upgrade.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use solar_api::ChartState::{self, Edited, Failed, FetchFailed, Installed, Installing, Suspended};
use solar_api::{ReportedChart, TargetReportSpec};
use solar_report::{Flux, HelmRelease, OciRepository, POST_INSTALL_ANNOTATION, Repair, report};

mod blame;
mod health;
mod hooks;
mod pods;
mod real_node;

fn of_kind<'a, T: From<&'a Value>>(objects: &'a [Value], kind: &str) -> BTreeMap<String, T> {
    let found = objects.iter().filter(|object| object["kind"] == kind);
    found.map(|object| (object["metadata"]["name"].as_str().unwrap().to_owned(), object.into())).collect()
}

fn report_of(objects: &[Value]) -> TargetReportSpec {
    report(Flux { releases: &of_kind(objects, "HelmRelease"), sources: &of_kind(objects, "OCIRepository") })
}

fn digest(digit: char) -> String {
    format!("sha256:{}", String::from(digit).repeat(64))
}

fn condition(type_: &str, status: &str, reason: &str, message: &str) -> Value {
    json!({ "type": type_, "status": status, "reason": reason, "message": message, "observedGeneration": 1 })
}

/// A HelmRelease and its OCIRepository that have installed a chart.
fn level(name: &str, annotations: Value, version: &str, digit: char) -> [Value; 2] {
    let of_flux = json!({ "manager": "helm-controller", "fieldsV1": { "f:spec": { "f:interval": {} } } });
    let metadata =
        json!({ "name": name, "generation": 1, "annotations": annotations, "managedFields": [of_flux] });
    let conditions = [condition("Ready", "True", "Succeeded", "")];
    let history = json!({ "status": "deployed", "ociDigest": digest(digit), "chartVersion": version, "configDigest": "c", "digest": "d" });
    let status = json!({
        "conditions": conditions, "history": [history], "lastAttemptedConfigDigest": "c",
        "observedGeneration": 1, "lastAttemptedGeneration": 1,
        "lastAttemptedRevision": version, "lastAttemptedRevisionDigest": digest(digit),
    });
    let spec = json!({ "chartRef": { "name": name }, "values": { "password": "hunter2" } });
    let fetched =
        json!({ "conditions": conditions, "artifact": { "revision": format!("tag@{}", digest(digit)) } });
    [
        json!({ "kind": "HelmRelease", "metadata": metadata, "spec": spec, "status": status }),
        json!({ "kind": "OCIRepository", "metadata": metadata, "status": fetched }),
    ]
}

const MIDDLE: usize = 2;
const MIDDLE_SOURCE: usize = 3;
const INNER: usize = 4;
const INNER_SOURCE: usize = 5;

/// The report of a cluster that runs `web`, after merge patches of its objects.
fn after(changes: &[(usize, Value)]) -> TargetReportSpec {
    report_of(&objects_after(changes))
}

fn objects_after(changes: &[(usize, Value)]) -> Vec<Value> {
    let middle =
        json!({ "meta.helm.sh/release-name": "bootstrap", "solar.opendefense.cloud/release": "web" });
    let inner = json!({
        "meta.helm.sh/release-name": "bootstrap-web",
        "solar.opendefense.cloud/component": "app",
        "solar.opendefense.cloud/release-chart": "0.0.2-x+2222",
    });
    let mut objects = [
        level("bootstrap", json!({}), "0.0.7+1111", '1'),
        level("bootstrap-web", middle, "0.0.2-x+2222", '2'),
        level("bootstrap-web-app", inner, "6.7.1+3333", '3'),
        level("foreign", json!({ "meta.helm.sh/release-name": "other" }), "1.0.0", '4'),
    ]
    .concat();
    for (at, patch) in changes {
        json_patch::merge(&mut objects[*at], patch);
    }
    objects
}

#[test]
fn a_release_is_only_installed_if_both_levels_have_the_current_chart_and_values() {
    let says = |conditions: &[Value]| json!({ "status": { "conditions": conditions } });
    let ready = |status, reason| says(&[condition("Ready", status, reason, "why")]);
    let retries = |message| {
        says(&[
            condition("Ready", "Unknown", "Progressing", ""),
            condition("Released", "False", "UpgradeFailed", message),
        ])
    };
    let old_stamp = || json!({ "metadata": { "annotations": { "solar.opendefense.cloud/release-chart": "0.0.1-y+9999" } } });
    let fetched = || json!({ "status": { "artifact": { "revision": digest('9') } } });
    let written = |field: &str| {
        let write =
            |manager, field: &str| json!({ "manager": manager, "fieldsV1": { "f:spec": { field: {} } } });
        json!({ "metadata": { "managedFields": [write("helm-controller", "f:interval"), write("kubectl-edit", field)] } })
    };
    let patches =
        |state: &str| json!({ "metadata": { "annotations": { "solar.opendefense.cloud/patches": state } } });
    let cases: Vec<(Vec<(usize, Value)>, ChartState)> = vec![
        (vec![], Installed),
        (vec![(MIDDLE_SOURCE, json!({ "metadata": { "generation": 2 } }))], Installing),
        (vec![(MIDDLE_SOURCE, fetched())], Installing),
        // The conditions are for the next tag already, and the artifact is not.
        (vec![(INNER_SOURCE, json!({ "status": { "observedGeneration": 0 } }))], Installing),
        (vec![(INNER, patches("new d old"))], Failed),
        (vec![(INNER, patches("new earlier old"))], Installed),
        (vec![(INNER, patches("old d old"))], Installed),
        (vec![(MIDDLE, json!({ "metadata": { "generation": 2 } }))], Installing),
        (vec![(INNER, json!({ "metadata": { "generation": 2 } }))], Installing),
        (vec![(INNER, json!({ "status": { "lastAttemptedConfigDigest": "new" } }))], Installing),
        (vec![(INNER, old_stamp())], Installing),
        (vec![(INNER_SOURCE, old_stamp())], Installing),
        (vec![(INNER_SOURCE, fetched())], Installing),
        (vec![(INNER_SOURCE, json!({ "kind": "gone" }))], Installing),
        (vec![(INNER, json!({ "kind": "gone" }))], Installing),
        (vec![(MIDDLE, json!({ "metadata": { "deletionTimestamp": "2026-01-01T00:00:00Z" } }))], Installing),
        (vec![(INNER, ready("False", "SourceNotReady"))], Installing),
        (
            vec![(MIDDLE, ready("False", "ArtifactFailed")), (MIDDLE_SOURCE, json!({ "kind": "gone" }))],
            Installing,
        ),
        (vec![(INNER, ready("False", "UpgradeFailed"))], Failed),
        (vec![(MIDDLE, ready("False", "InstallFailed"))], Failed),
        (vec![(INNER_SOURCE, ready("False", "OCIArtifactPullFailed"))], FetchFailed),
        (vec![(INNER, retries("chart app@6.7.1+3333: why"))], Failed),
        (vec![(INNER, ready("False", "ChartMutateError")), (INNER_SOURCE, fetched())], Failed),
        (
            vec![(
                INNER,
                says(&[condition("Ready", "False", "ArtifactFailed", "Could not load chart: why")]),
            )],
            Failed,
        ),
        // The results of earlier versions.
        (vec![(INNER, json!({ "status": { "observedGeneration": 0 } }))], Installing),
        (
            vec![
                (INNER, ready("False", "UpgradeFailed")),
                (INNER, json!({ "status": { "lastAttemptedGeneration": 0 } })),
            ],
            Installing,
        ),
        (vec![(INNER, retries("chart app@6.7.0+9999: why"))], Installing),
        (vec![(INNER, ready("False", "UpgradeFailed")), (INNER, old_stamp())], Installing),
        (vec![(INNER, ready("False", "UpgradeFailed")), (INNER_SOURCE, fetched())], Installing),
        (vec![(INNER, ready("False", "UpgradeFailed")), (MIDDLE_SOURCE, fetched())], Installing),
        (
            vec![
                (INNER, ready("False", "UpgradeFailed")),
                (MIDDLE_SOURCE, json!({ "spec": { "ref": { "digest": "sha256:next" } } })),
            ],
            Installing,
        ),
        (vec![(INNER, json!({ "spec": { "suspend": true } }))], Suspended),
        (vec![(MIDDLE_SOURCE, json!({ "spec": { "suspend": true } }))], Suspended),
        (vec![(INNER, written("f:values"))], Edited),
        (vec![(INNER, written("f:interval"))], Installed),
        (vec![(INNER, written("f:suspend"))], Installed),
    ];
    for (changes, expected) in cases {
        let report = after(&changes);
        let states: Vec<_> = report.releases.iter().map(|release| (&*release.name, release.state)).collect();
        assert_eq!(states, [("web", expected)], "{changes:?}");
    }
}

#[test]
fn a_failed_poll_is_no_failure_of_a_chart_that_was_fetched_for_the_current_spec() {
    for (source, fetched_for, pinned, expected) in [
        (INNER_SOURCE, 1, None, [Installed, Installed]),
        (MIDDLE_SOURCE, 1, Some(digest('2')), [Installed, Installed]),
        (MIDDLE_SOURCE, 1, Some(digest('9')), [Installed, FetchFailed]),
        (INNER_SOURCE, 0, None, [Installed, FetchFailed]),
        (1, 1, None, [FetchFailed, Installed]),
    ] {
        let stored =
            json!({ "type": "ArtifactInStorage", "status": "True", "observedGeneration": fetched_for });
        let conditions = [condition("Ready", "False", "OCIArtifactPullFailed", "why"), stored];
        let patch =
            json!({ "spec": { "ref": { "digest": pinned } }, "status": { "conditions": conditions } });
        let report = after(&[(source, patch)]);
        assert_eq!(
            [report.bootstrap.unwrap().state, report.releases[0].state],
            expected,
            "{source} {fetched_for}"
        );
    }
}

#[test]
fn a_report_names_digests_and_versions_but_no_values() {
    let report = after(&[(
        MIDDLE_SOURCE,
        json!({ "metadata": { "generation": 2 }, "spec": { "ref": { "digest": digest('9') } } }),
    )]);
    let expected = json!({
        "bootstrapVersion": 7,
        "verifies": false,
        "templateVersion": solar_core::charts::content::TEMPLATE_VERSION,
        "bootstrap": { "name": "bootstrap", "state": "Installed", "digest": digest('1') },
        "releases": [{
            "name": "web", "state": "Installing", "digest": digest('2'), "attemptedDigest": digest('9'),
            "chartVersion": "6.7.1", "message": "Waits for OCIRepository bootstrap-web",
        }],
    });
    assert_eq!(json!(report), expected);
}

#[test]
fn a_workload_is_reported_until_it_is_uninstalled() {
    let deleting = json!({ "metadata": { "deletionTimestamp": "2026-01-01T00:00:00Z" } });
    let report = after(&[(MIDDLE, json!({ "kind": "gone" })), (INNER, deleting)]);
    assert_eq!((&*report.releases[0].name, report.releases[0].state), ("bootstrap-web-app", Installing));
    assert_eq!(after(&[(MIDDLE, json!({ "kind": "gone" }))]).releases[0].state, Failed, "it was left behind");
}

#[test]
fn a_helm_release_that_is_being_deleted_has_only_failed_if_its_uninstall_has() {
    for (reason, is_suspended, expected) in [
        ("UninstallSucceeded", false, Installing),
        ("UpgradeFailed", false, Installing),
        ("ArtifactFailed", false, Installing),
        ("UpgradeFailed", true, Installing),
        ("UninstallFailed", false, Failed),
    ] {
        let deleting = json!({
            "metadata": { "deletionTimestamp": "2026-01-01T00:00:00Z" },
            "spec": { "suspend": is_suspended },
            "status": { "conditions": [condition("Ready", "False", reason, "why")] },
        });
        for changes in [
            vec![(MIDDLE, deleting.clone())],
            vec![(INNER, deleting.clone())],
            vec![(MIDDLE, json!({ "kind": "gone" })), (INNER, deleting.clone())],
        ] {
            assert_eq!(after(&changes).releases[0].state, expected, "{changes:?}");
        }
    }
}

#[test]
fn a_deleted_source_of_the_bootstrap_chart_is_a_failure() {
    let failed =
        json!({ "status": { "conditions": [condition("Ready", "False", "ArtifactFailed", "not found")] } });
    assert_eq!(after(&[(0, failed), (1, json!({ "kind": "gone" }))]).bootstrap.unwrap().state, Failed);
}

#[test]
fn a_message_is_escaped_and_fits_the_schema() {
    let message = format!("\x1b[2J\n{}", "ü".repeat(500_000));
    let report = after(&[(
        INNER,
        json!({ "status": { "conditions": [condition("Ready", "False", "X", &message)] } }),
    )]);
    let message = report.releases[0].message.as_ref().unwrap();
    assert!(message.starts_with("\\u001b[2J üü") && message.len() <= 1_024, "{message}");
}

/// The entry of `web` if its workload has these conditions, after a further merge patch of its HelmRelease.
fn entry_with(conditions: &[Value], patch: Value) -> ReportedChart {
    after(&[(INNER, json!({ "status": { "conditions": conditions } })), (INNER, patch)]).releases.remove(0)
}

#[test]
fn a_failure_names_the_field_that_helps() {
    let foreign = "Helm install failed: Unable to continue with install: IngressClass \"proxy\" in namespace \"\" exists \
                   and cannot be imported into the current release: invalid ownership metadata";
    let new_name = "The change touches an immutable field: undo that part, or give the object a new name";
    let with_data = "The change touches an immutable field of an object that may hold data";
    for (reason, message, said) in [
        (
            "InstallFailed",
            foreign,
            "IngressClass \"proxy\" has another owner: rename it in the values, or set spec.helm.takeOwnership",
        ),
        ("TestFailed", "pod failed", "A test of the chart failed, and the workload stays: spec.helm.test"),
        ("UpgradeFailed", "why", "why"),
        ("UpgradeFailed", "\"web\" has no deployed releases", "Helm's record is stuck"),
        ("UninstallFailed", "Helm uninstall failed: stalled resources: [Job/web/bye]", "If a hook"),
        ("UpgradeFailed", "spec.selector: field is immutable", with_data),
        (
            "UpgradeFailed",
            r#"failed: Job.batch "a" is invalid: {"PersistentVolumeClaim":null}: field is immutable"#,
            new_name,
        ),
        (
            "UpgradeFailed",
            r#"RoleBinding.rbac.authorization.k8s.io "a" is invalid: cannot change roleRef"#,
            new_name,
        ),
        (
            "UpgradeFailed",
            r#"Job.batch "a" is invalid: is immutable && StatefulSet.apps "b" is invalid"#,
            with_data,
        ),
        ("UpgradeFailed", r#"PersistentVolumeClaim "a" is invalid: spec is immutable"#, with_data),
        (
            "UpgradeFailed",
            "spec.strategy.rollingUpdate: Forbidden",
            "The new strategy allows no rollingUpdate",
        ),
        ("UpgradeFailed", "status.storedVersions[1]: Invalid value", "A CRD lacks a version"),
        (
            "UpgradeFailed",
            "failed to apply CustomResourceDefinitions: status.storedVersions[1]",
            "A CRD in the folder crds",
        ),
        ("InstallFailed", "env: duplicate entries for key [name=\"A\"]", "A list has the same name twice"),
        ("StateError", "namespaces \"web\" not found", "Its namespace was deleted"),
        ("StateError", "namespaces \"other\" not found", "namespaces"),
    ] {
        let entry = entry_with(
            &[condition("Ready", "False", reason, message)],
            json!({ "spec": { "targetNamespace": "web" } }),
        );
        assert!(entry.message.as_ref().unwrap().starts_with(said) && entry.state == Failed, "{entry:?}");
    }
}

fn repair_after(changes: &[(usize, Value)]) -> Option<Repair> {
    let objects = objects_after(changes);
    let source = OciRepository::from(&objects[INNER_SOURCE]);
    Repair::of(&HelmRelease::from(&objects[INNER]), |_| Some(&source))
}

fn render(seconds: u64, attempt: Option<&str>) -> Repair {
    let (owner, attempt) = ("bootstrap-web".to_owned(), attempt.map(str::to_owned));
    Repair::Render { owner, after: Duration::from_secs(seconds), attempt }
}

#[test]
fn a_namespace_that_was_deleted_with_the_record_of_helm_is_created_again() {
    let failed =
        condition("Ready", "False", "InstallFailed", "failed to create: namespaces \"web\" not found");
    let lost =
        json!({ "spec": { "targetNamespace": "web" }, "status": { "conditions": [failed], "history": [] } });
    assert_eq!(repair_after(&[(INNER, lost)]), Some(render(0, None)));
}

#[test]
fn a_failed_installation_is_repeated_if_its_chart_has_post_install_hooks() {
    let noted = |name: &str, value: &str| (INNER, json!({ "metadata": { "annotations": { name: value } } }));
    let failed = |message: &str| {
        let conditions =
            ["Ready", "Released"].map(|type_| condition(type_, "False", "InstallFailed", message));
        (
            INNER,
            json!({ "status": { "conditions": conditions, "history": [{ "status": "failed", "digest": "first" }] } }),
        )
    };
    let (slow, hook) = (|| failed("timeout"), || failed("failed post-install: job failed"));
    let running = || {
        (
            INNER,
            json!({ "status": { "conditions": [condition("Ready", "Unknown", "Progressing", "")], "history": [] } }),
        )
    };
    let (current, marked) =
        (|| noted("solar.opendefense.cloud/patches", "p"), || noted(POST_INSTALL_ANNOTATION, "true"));
    let edited = || (INNER, json!({ "status": { "lastAttemptedGeneration": 0 } }));
    let other_chart = || (INNER_SOURCE, json!({ "status": { "artifact": { "revision": digest('9') } } }));
    let upgraded = || (INNER, json!({ "status": { "lastAttemptedReleaseAction": "upgrade" } }));
    let repeated = || noted("solar.opendefense.cloud/repeats-install", "first");
    let read = |has_failed| Some(Repair::ReadChart { url: "http://source/app.tgz".to_owned(), has_failed });
    for (mut changes, repair, state) in [
        (vec![current()], None, Installed),
        (vec![running()], None, Installing),
        (vec![running(), current()], read(false), Installing),
        (vec![running(), current(), upgraded()], None, Installing),
        (vec![running(), current(), marked()], None, Installing),
        (vec![slow(), current()], read(true), Failed),
        (vec![slow(), current(), marked()], Some(render(300, Some("first"))), Failed),
        (vec![slow(), current(), marked(), repeated()], None, Failed),
        (vec![slow(), current(), marked(), edited()], Some(render(0, Some("first"))), Installing),
        (vec![slow(), current(), marked(), other_chart()], Some(render(0, Some("first"))), Installing),
        (vec![slow(), current(), noted(POST_INSTALL_ANNOTATION, "and-pre-install")], None, Failed),
        (vec![hook(), current(), marked()], None, Failed),
        (vec![hook(), current(), edited()], Some(render(0, Some("first"))), Installing),
    ] {
        changes.push((INNER_SOURCE, json!({ "status": { "artifact": { "url": "http://source/app.tgz" } } })));
        assert_eq!(
            (repair_after(&changes), after(&changes).releases[0].state),
            (repair, state),
            "{changes:?}"
        );
    }
}

#[test]
fn an_installation_that_has_met_its_own_namespace_waits_for_its_repetition() {
    let message = "Helm install failed: 1 error occurred:\n\t* namespaces \"web\" already exists";
    let conditions = ["Ready", "Released"].map(|type_| condition(type_, "False", "InstallFailed", message));
    let failed = json!({ "status": { "conditions": conditions, "history": [{ "status": "failed", "digest": "first" }] } });
    let repeated =
        json!({ "metadata": { "annotations": { "solar.opendefense.cloud/repeats-install": "first" } } });
    assert_eq!(repair_after(&[(INNER, failed.clone())]), Some(render(0, None)));
    assert_eq!(repair_after(&[(INNER, failed.clone()), (INNER, repeated)]), None);
    let entry = after(&[(INNER, failed)]).releases.remove(0);
    assert_eq!(entry.state, Installing);
    assert!(entry.message.unwrap().contains("`flux reconcile helmrelease bootstrap-web --force`"));
}

#[test]
fn a_failure_that_an_older_flux_keeps_after_an_undo_does_not_count() {
    for (chart, failed_generation, values, expected) in [
        ("6.7.1", 0, "installed", Installed),
        ("7.0.0", 1, "installed", Installed),
        ("6.7.1", 1, "installed", Failed),
        ("6.7.1", 0, "other", Failed),
    ] {
        let message = format!("Helm upgrade failed with chart app@{chart}");
        let [ready, mut released] =
            ["Ready", "Released"].map(|it| condition(it, "False", "UpgradeFailed", &message));
        released["observedGeneration"] = failed_generation.into();
        let mut status = objects_after(&[])[INNER]["status"].take();
        status["lastAttemptedRevision"] = "6.7.1".into();
        status["history"][0]["configDigest"] = "installed".into();
        (status["lastAttemptedConfigDigest"], status["conditions"]) =
            (values.into(), json!([ready, released]));
        let entry = after(&[(INNER, json!({ "status": status }))]).releases.remove(0);
        assert_eq!(entry.state, expected, "{chart} {failed_generation} {values}");
        // An older release chart does not note which patches Helm has applied.
        let patched = after(&[(INNER, json!({ "status": status, "spec": { "postRenderers": [{}] } }))]);
        assert_eq!(patched.releases[0].state, if failed_generation == 0 { Failed } else { expected });
    }
}

#[test]
fn a_long_error_keeps_its_start_and_its_end() {
    let long = format!("Job schema is invalid: {}: the cause", "ü".repeat(3_000));
    let message =
        entry_with(&[condition("Ready", "False", "UpgradeFailed", &long)], json!({})).message.unwrap();
    assert!(
        message.starts_with("Job schema") && message.ends_with("ü: the cause") && message.len() <= 1_024,
        "{message}"
    );
}

#[test]
fn with_values_from_a_secret_no_message_quotes_a_value() {
    let reference = "could not resolve Secret chart values reference 'flux-system/login' with key 'password'";
    for (reason, message, said) in [
        (
            "ValuesError",
            format!("{reference}: secrets \"login\" not found"),
            "login' with key 'password': the object does not",
        ),
        ("ValuesError", format!("{reference}: key not found"), "'password': the key does not exist"),
        (
            "ValuesError",
            format!("{reference}: key \"hunter2': x\" has no value"),
            "'password': its content cannot be used",
        ),
        (
            "UpgradeFailed",
            "Invalid value: \"hunter2\"".to_owned(),
            "UpgradeFailed. Flux's message may quote a Secret",
        ),
        (
            "UpgradeFailed",
            "execution error at (a.yaml:1): NoSuchVariant: The chart has no variant \"hunter2\"".to_owned(),
            "NoSuchVariant: The chart has no variant for this cluster",
        ),
        ("UpgradeFailed", "hunter2: timeout waiting for".to_owned(), "UpgradeFailed after the timeout"),
    ] {
        let secret = json!({ "spec": { "valuesFrom": [{ "kind": "ConfigMap" }, { "kind": "Secret" }] } });
        let message = entry_with(&[condition("Ready", "False", reason, &message)], secret).message.unwrap();
        assert!(message.contains(said) && !message.contains("hunter2"), "{message}");
    }
}

#[test]
fn a_failed_install_hook_is_a_failure_until_the_release_chart_repeats_it() {
    let conditions = [
        condition(
            "Ready",
            "False",
            "DependencyNotReady",
            "dependency 'flux-system/bootstrap-web' is not ready",
        ),
        condition("Released", "False", "InstallFailed", "failed pre-install: job setup failed"),
    ];
    for (repeats, expected) in [(None, Failed), (Some("earlier"), Failed), (Some("this"), Installing)] {
        let patch = json!({
            "metadata": { "annotations": { "solar.opendefense.cloud/repeats-install": repeats } },
            "status": { "history": [{ "status": "failed", "digest": "this" }] },
        });
        let entry = entry_with(&conditions, patch);
        assert_eq!((entry.state, &entry.waits_for), (expected, &None));
        assert_eq!(entry.message.unwrap().contains("helmrelease bootstrap-web --force"), expected == Failed);
    }
}

#[test]
fn a_dependent_is_installing_and_says_what_it_waits_for() {
    for (awaited, named) in [("bootstrap-web-app", "web"), ("bootstrap-db-db", "bootstrap-db-db")] {
        let message = format!("unable to get 'flux-system/{awaited}' dependency");
        let entry = entry_with(&[condition("Ready", "False", "DependencyNotReady", &message)], json!({}));
        assert_eq!((entry.state, entry.waits_for.as_deref()), (Installing, Some(named)));
    }
}

#[test]
fn a_workload_is_handed_over_once_its_helm_release_is_suspended() {
    let hands_over = || (MIDDLE, json!({ "spec": { "values": { "handOver": true } } }));
    let suspended = || (INNER, json!({ "spec": { "suspend": true } }));
    for (changes, expected) in [
        (vec![hands_over()], false),
        (vec![suspended()], false),
        (vec![hands_over(), (INNER, json!({ "kind": "gone" }))], false),
        (vec![hands_over(), suspended()], true),
    ] {
        assert_eq!(after(&changes).releases[0].is_handed_over, expected, "{changes:?}");
    }
    let kept = json!({ "metadata": { "annotations": { "helm.sh/resource-policy": "keep" } } });
    assert_eq!(after(&[(MIDDLE, json!({ "kind": "gone" })), (INNER, kept)]).releases, []);
}

#[test]
fn a_cancelled_or_superseded_attempt_is_no_failure_of_the_current_values() {
    let running = || condition("Ready", "Unknown", "Progressing", "");
    let released = |cause: &str| {
        condition("Released", "False", "UpgradeFailed", &format!("chart app@6.7.1+3333: {cause}"))
    };
    for (conditions, failed_values, expected) in [
        (vec![running(), released("timeout")], "c", Failed),
        (vec![running(), released("timeout")], "earlier", Installing),
        (vec![running(), released("context canceled")], "c", Installing),
        (
            vec![condition("Ready", "False", "HealthCheckCanceled", "New reconciliation triggered")],
            "c",
            Installing,
        ),
    ] {
        let history =
            json!({ "status": { "history": [{ "status": "failed", "configDigest": failed_values }] } });
        assert_eq!(entry_with(&conditions, history).state, expected, "{conditions:?} {failed_values}");
    }
}

#[test]
fn a_rollback_without_a_digest_is_installed_if_its_version_is_the_wanted_one() {
    for (version, expected) in [("6.7.1+3333", Installed), ("6.7.1+9999", Installing)] {
        let entry = json!({ "status": "deployed", "chartVersion": version, "configDigest": "c" });
        assert_eq!(
            after(&[(INNER, json!({ "status": { "history": [entry] } }))]).releases[0].state,
            expected
        );
    }
}

#[cfg(feature = "all-tests")]
mod system {
    use std::path::Path;

    use super::*;

    #[test]
    fn real_helm_releases_are_reported_with_the_cause_of_their_workload() {
        let path =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../../shared/vectors/flux/helmreleases.yaml");
        let Ok(text) = std::fs::read_to_string(&path) else {
            return eprintln!("skipped: {} does not exist", path.display());
        };
        let report = report_of(serde_saphyr::from_str::<Value>(&text).unwrap()["items"].as_array().unwrap());
        assert_eq!((report.bootstrap_version, report.bootstrap.unwrap().state), (10, Installed));
        let expected = [
            ("app", Failed, "Helm upgrade failed for release web/bootstrap-app-app"),
            ("bad", Failed, "broken on purpose"),
            ("bad2", Failed, "broken on purpose"),
            ("missing", Failed, "failed to determine artifact digest"),
            ("second", Installed, ""),
        ];
        assert_eq!(report.releases.len(), expected.len());
        for (release, (name, state, cause)) in report.releases.iter().zip(expected) {
            assert_eq!((&*release.name, release.state), (name, state));
            assert!(release.message.as_deref().unwrap_or_default().contains(cause), "{release:?}");
        }
        let second = &report.releases[4];
        assert_eq!(
            (second.chart_version.as_deref(), second.app_version.as_deref()),
            (Some("1.0.0"), Some("app-1.0.0"))
        );
        assert!(second.digest.as_ref().unwrap().starts_with("sha256:15608cef37ea"));
    }
}

#[test]
fn a_release_may_set_the_pull_secret_of_the_bootstrap_chart() {
    let write = |manager, field: &str| json!({ "manager": manager, "fieldsV1": { "f:spec": { field: {} } } });
    let mut objects = objects_after(&[]);
    let is_source = |it: &&mut Value| it["kind"] == "OCIRepository" && it["metadata"]["name"] == "bootstrap";
    objects.iter_mut().find(is_source).unwrap()["metadata"]["managedFields"] =
        json!([write("helm-controller", "f:secretRef"), write("kubectl", "f:url")]);
    assert_eq!(report_of(&objects).bootstrap.unwrap().state, Installed);
}
