//! The health of the release `web`, as its workloads change.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::{Value, json};
use solar_report::WorkloadKind::Deployment;
use solar_report::{Flux, Workloads, report_with_health};

use super::{INNER, objects_after, of_kind};

pub fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

pub fn with(mut object: Value, patch: Value) -> Value {
    json_patch::merge(&mut object, &patch);
    object
}

fn stateful(available: u32, wanted: u32) -> Value {
    json!({
        "metadata": { "generation": 1, "labels": { "helm.toolkit.fluxcd.io/name": "bootstrap-web-app" } },
        "spec": { "replicas": wanted },
        "status": { "observedGeneration": 1, "availableReplicas": available },
    })
}

fn deployment(available: u32, wanted: u32, status: &str) -> Value {
    let condition = json!({ "type": "Available", "status": status, "lastTransitionTime": at(40) });
    with(stateful(available, wanted), json!({ "status": { "conditions": [condition] } }))
}

fn daemons(available: u32, wanted: u32) -> Value {
    let status =
        json!({ "availableReplicas": null, "numberAvailable": available, "desiredNumberScheduled": wanted });
    with(stateful(0, 0), json!({ "spec": null, "status": status }))
}

fn stale(object: Value) -> Value {
    with(object, json!({ "metadata": { "generation": 2 } }))
}

/// A cluster with the one workload `web/app`.
#[derive(Default)]
struct Cluster {
    workloads: Workloads,
    /// A patch of the workload's HelmRelease.
    release: Option<Value>,
}

impl Cluster {
    /// Sets the workload, or deletes it if it is null. Returns the health as `SINCE MESSAGE`; empty if it is healthy.
    fn set(&mut self, second: i64, object: &Value) -> String {
        self.workloads.set(Deployment, "web/app", (!object.is_null()).then(|| object.into()), at(second));
        self.health(second).0
    }

    fn health(&mut self, second: i64) -> (String, Option<Timestamp>) {
        let objects = objects_after(&[(INNER, self.release.clone().unwrap_or(json!({})))]);
        let flux = Flux {
            releases: &of_kind(&objects, "HelmRelease"),
            sources: &of_kind(&objects, "OCIRepository"),
        };
        let (mut report, until) = report_with_health(flux, &mut self.workloads, at(second));
        let Some(health) = report.releases.remove(0).health else { return ("none".to_owned(), until) };
        let since = health.since.map_or("?".to_owned(), |since| since.0.as_second().to_string());
        let message =
            health.message.map(|it| it.replace("Deployment web/app ", "").replace(" Pods available", ""));
        (message.map(|message| format!("{since} {message}")).unwrap_or_default(), until)
    }
}

#[test]
fn each_kind_is_judged_by_its_own_rule_and_keeps_its_time_across_a_restart() {
    let written = json!({ "metadata": { "managedFields": [{ "subresource": "status", "time": at(70) }] } });
    let unseen = || json!({ "status": { "observedGeneration": null } });
    for (object, expected) in [
        (deployment(3, 4, "True"), ""),
        (deployment(1, 4, "True"), ""),
        (deployment(2, 3, "False"), "40 has 2 of 3"),
        (deployment(0, 1, "True"), "100 has 0 of 1"),
        (deployment(0, 0, "False"), ""),
        (stateful(0, 0), ""),
        (stateful(2, 4), ""),
        (stateful(2, 5), "100 has 2 of 5"),
        (with(stateful(0, 1), written), "70 has 0 of 1"),
        (daemons(9, 10), ""),
        (daemons(0, 0), ""),
        (daemons(4, 10), "100 has 4 of 10"),
        (with(daemons(0, 0), unseen()), "100 has 0 of 1"),
        (with(stateful(0, 2), unseen()), "100 has 0 of 2"),
        (
            with(
                stateful(0, 1),
                json!({ "metadata": { "labels": { "helm.toolkit.fluxcd.io/name": "foreign" } } }),
            ),
            "",
        ),
    ] {
        assert_eq!(Cluster::default().set(100, &object), expected, "{object}");
    }
}

#[test]
fn a_scale_up_gets_time_and_a_relapse_must_prove_its_end() {
    let (up, down) = (|| stateful(2, 2), || stateful(0, 2));
    let stories = [
        vec![
            (0, up(), ""),
            (1, stale(stateful(2, 9)), ""),
            (2, stateful(2, 9), ""),
            (302, stateful(3, 9), "302 has 3 of 9"),
        ],
        vec![(0, up(), ""), (1, stateful(2, 9), ""), (9, stateful(0, 9), "9 has 0 of 9")],
        vec![
            (0, up(), ""),
            (1, stateful(2, 9), ""),
            (200, stateful(2, 20), ""),
            (301, stateful(2, 20), "301 has 2 of 20"),
        ],
        vec![
            (0, up(), ""),
            (1, stateful(2, 9), ""),
            (5, stateful(9, 9), ""),
            (9, stateful(2, 9), "9 has 2 of 9"),
        ],
        vec![(0, stateful(0, 0), ""), (1, stateful(0, 3), "")],
        vec![(0, down(), "0 has 0 of 2"), (1, stateful(0, 0), ""), (2, down(), "2 has 0 of 2")],
        vec![(0, deployment(2, 2, "True"), ""), (1, deployment(2, 4, "False"), "")],
        vec![
            (50, deployment(2, 3, "False"), "40 has 2 of 3"),
            (51, deployment(2, 4, "False"), "40 has 2 of 4"),
        ],
        vec![(0, down(), "0 has 0 of 2"), (1, stale(stateful(0, 0)), "")],
        vec![(0, down(), "0 has 0 of 2"), (5, up(), ""), (65, down(), "65 has 0 of 2"), (66, up(), "")],
        vec![
            (0, down(), "0 has 0 of 2"),
            (5, up(), ""),
            (6, down(), "6 has 0 of 2"),
            (7, up(), "6 has 0 of 2"),
            (16, down(), "6 has 0 of 2"),
            (17, up(), "6 has 0 of 2"),
            (27, up(), ""),
        ],
    ];
    for (number, story) in stories.into_iter().enumerate() {
        let mut cluster = Cluster::default();
        for (second, object, expected) in story {
            assert_eq!(cluster.set(second, &object), expected, "story {number} at {second}");
        }
    }
}

#[test]
fn the_time_of_a_scale_up_is_the_timeout_of_helm() {
    let mut cluster =
        Cluster { release: Some(json!({ "spec": { "timeout": "20m0s" } })), ..Cluster::default() };
    cluster.set(0, &stateful(1, 1));
    cluster.set(10, &stateful(1, 5));
    assert_eq!(cluster.health(1_209), (String::new(), Some(at(1_210))));
    assert_eq!(cluster.health(1_210), ("1210 has 1 of 5".to_owned(), None));
}

#[test]
fn health_only_describes_the_installed_revision() {
    let ready = |status| json!({ "type": "Ready", "status": status, "lastTransitionTime": at(90) });
    for (status, expected) in [("True", "90 has 0 of 1"), ("Unknown", "none")] {
        let release = Some(json!({ "status": { "conditions": [ready(status)] } }));
        assert_eq!(Cluster { release, ..Cluster::default() }.set(100, &deployment(0, 1, "False")), expected);
    }
}

#[test]
fn a_deleted_workload_is_unhealthy_unless_helm_or_an_operator_has_deleted_it() {
    let inventory = |id| json!({ "status": { "inventory": { "entries": [{ "id": id }] } } });
    let history = &objects_after(&[])[INNER]["status"]["history"][0];
    let upgraded = || json!({ "status": { "history": [with(history.clone(), json!({ "version": 2 }))] } });
    let owned =
        with(stateful(1, 1), json!({ "metadata": { "ownerReferences": [{ "kind": "Prometheus" }] } }));
    for (object, second, release, expected) in [
        (stateful(1, 1), 60, json!({}), "60 was deleted"),
        (stateful(1, 1), 5, json!({}), ""),
        (stateful(1, 1), 60, upgraded(), ""),
        (owned, 60, json!({}), ""),
        (stateful(1, 1), 60, inventory("web_app_apps_Deployment"), "60 was deleted"),
        (stateful(1, 1), 60, inventory("web_app__ConfigMap"), ""),
        (Value::Null, 60, inventory("web_app_apps_Deployment"), "? was deleted"),
    ] {
        let mut cluster = Cluster::default();
        cluster.set(0, &object);
        cluster.workloads.list(Deployment, BTreeMap::new(), at(second));
        cluster.release = Some(release.clone());
        assert_eq!(cluster.health(100).0, expected, "{object} {second} {release}");
        assert_eq!(cluster.set(101, &stateful(1, 1)), "");
    }
}

#[test]
fn a_workload_that_has_left_the_inventory_only_counts_if_an_operator_owns_it() {
    let owned =
        with(stateful(0, 1), json!({ "metadata": { "ownerReferences": [{ "kind": "Prometheus" }] } }));
    for (object, id, expected) in [
        (stateful(0, 1), "web_app_apps_Deployment", "100 has 0 of 1"),
        (stateful(0, 1), "web_app__ConfigMap", ""),
        (owned, "web_app__ConfigMap", "100 has 0 of 1"),
    ] {
        let release = Some(json!({ "status": { "inventory": { "entries": [{ "id": id }] } } }));
        assert_eq!(Cluster { release, ..Cluster::default() }.set(100, &object), expected, "{object} {id}");
    }
}
