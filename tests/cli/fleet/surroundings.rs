//! What `status`, `trace` and `doctor` say about logins, grants, agents and Prometheus.

use serde_json::{Value, json};
use solar_controller::adapters::clock::Clock;

use super::{Fleet, condition, forbidden};
use crate::cli::text;

fn json_of(fleet: &Fleet, command: &str) -> Value {
    let ran = fleet.run(&[command, "-o", "json"]);
    serde_json::from_slice(&ran.stdout).unwrap_or_else(|_| panic!("{ran:?}"))
}

/// Returns the entry of `check` in a `list` of `doctor`.
fn entry(report: &Value, list: &str, check: &str) -> Option<Value> {
    report[list].as_array().unwrap().iter().find(|it| it["check"] == check).cloned()
}

fn install(fleet: &Fleet, version: &str, kind: &str, metadata: Value, spec: Value) {
    let object = json!({ "apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec });
    fleet.server.install(object).unwrap();
}

/// Adds a ready Target whose condition `Installed` has this reason, with a report that has the fields of `report`.
fn cluster(fleet: &Fleet, name: &str, installed: &str, mut report: Value) {
    let conditions = [condition("Ready", "Ready"), condition("Installed", installed)];
    let status = json!({ "observedGeneration": 1, "conditions": conditions });
    fleet.install("Target", name, json!({ "renderRegistryRef": { "name": "charts" } }), status);
    report["observedAt"] = json!(Clock::machine().wall());
    fleet.install("TargetReport", name, report, json!({}));
}

fn refused(name: &str, address: &str) -> Value {
    json!({ "name": name, "state": "FetchFailed", "message": format!("GET https://{address}: DENIED: expired") })
}

#[test]
fn clusters_with_the_same_refused_password_share_one_finding() {
    let fleet = Fleet::new(&[]);
    for name in ["edge-1", "edge-2"] {
        let address = format!("charts.example:5000/v2/fleet/bootstrap-{name}/tags/list");
        cluster(&fleet, name, "Failed", json!({ "bootstrap": refused("bootstrap", &address) }));
    }
    let status = json_of(&fleet, "status");
    let finding = &status["findings"][0];
    assert_eq!(finding["targets"], json!(["fleet/edge-1", "fleet/edge-2"]), "{status:#}");
    assert_eq!(
        finding["advice"]["command"],
        "solar-controller connect fleet/edge-1 --cluster-context edge-1 --pull-secret charts-pull"
    );
}

#[test]
fn the_remedy_for_a_refused_release_names_the_pull_secret_of_its_address() {
    let fleet = Fleet::new(&[]);
    for (name, hostname) in [("vendor", "vendor.example"), ("shop", "vendor.example/a/shop")] {
        let registry = json!({ "hostname": hostname, "targetPullSecretName": format!("{name}-pull") });
        fleet.install("Registry", name, registry, json!({}));
        let binding = json!({ "targetRef": { "name": "edge-1" }, "registryRef": { "name": name } });
        fleet.install("RegistryBinding", name, binding, json!({}));
    }
    for (address, expected) in [
        ("charts.example:5000/v2/fleet/fleet/release-web/manifests/1", "charts-pull"),
        ("vendor.example/v2/web/manifests/1", "vendor-pull"),
        ("vendor.example/token?scope=repository%3Aa%2Fshop%2Fweb%3Apull", "shop-pull"),
        ("other.example/v2/web/manifests/1", r#""$SECRET""#),
    ] {
        let bootstrap = json!({ "name": "bootstrap", "state": "Installed" });
        cluster(
            &fleet,
            "edge-1",
            "Failed",
            json!({ "bootstrap": bootstrap, "releases": [refused("web", address)] }),
        );
        for command in [&["status"][..], &["trace", "target/fleet/edge-1"]] {
            let printed = fleet.prints(command);
            assert!(printed.contains(&format!(" --pull-secret {expected}")), "{address}: {printed}");
        }
    }
}

/// Installs a grant in `namespace` for the namespace `fleet`.
fn grant(fleet: &Fleet, namespace: &str, from: &str, to: &str) {
    let own = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": namespace } });
    fleet.server.install(own).unwrap();
    let group = solar_api::GROUP;
    let spec = json!({ "from": [{ "group": group, "kind": from, "namespace": "fleet" }], "to": [{ "group": group, "kind": to }] });
    let metadata = json!({ "name": "team", "namespace": namespace });
    install(fleet, &format!("{group}/v1alpha1"), "ReferenceGrant", metadata, spec);
}

#[test]
fn a_grant_from_release_to_target_is_blamed_instead_of_the_selector() {
    let fleet = Fleet::new(&[]);
    let ready = json!({ "conditions": [condition("Ready", "Ready")] });
    fleet.install(
        "Release",
        "cake",
        json!({ "componentVersionRef": { "name": "cake" }, "targetSelector": {} }),
        ready,
    );
    let bound = json!({ "matchedTargets": 0, "conditions": [condition("Ready", "Bound")] });
    fleet.install(
        "Profile",
        "cake",
        json!({ "releaseRef": { "name": "cake" }, "targetSelector": {} }),
        bound,
    );
    let blame =
        "It cannot select the Targets in namespace platform. ReferenceGrant platform/team has no effect";
    for (from, is_blamed) in [("Release", true), ("Profile", false)] {
        grant(&fleet, "platform", from, "Target");
        for command in [&["status"][..], &["trace", "release/fleet/cake"], &["trace", "profile/fleet/cake"]] {
            let printed = fleet.prints(&[command, &["-o", "json"]].concat());
            assert_eq!(printed.contains(blame), is_blamed, "{from} {command:?}: {printed}");
        }
        let printed = fleet.prints(&["status"]);
        assert_eq!(
            printed.contains("Warning: ReferenceGrant platform/team has no effect"),
            is_blamed,
            "{printed}"
        );
    }
}

#[test]
fn the_remedy_for_a_refused_reference_names_the_mistake_in_its_grant() {
    let fleet = Fleet::new(&[]);
    let conditions = [condition("RegistryResolved", "NotGranted"), condition("Ready", "NotGranted")];
    let spec = json!({ "renderRegistryRef": { "name": "charts", "namespace": "platform" } });
    fleet.install("Target", "edge-2", spec, json!({ "observedGeneration": 1, "conditions": conditions }));
    grant(&fleet, "platform", "Target", "Registries");
    let printed = fleet.prints(&["trace", "target/fleet/edge-2"]);
    assert!(
        printed.contains("platform/team has no effect, because spec.to[0].kind is Registries"),
        "{printed}"
    );
}

#[test]
fn doctor_finds_a_provider_beside_a_pull_secret() {
    let fleet = Fleet::new(&[]);
    for (provider, secret, expected) in
        [("aws", "pull", true), ("generic", "pull", false), ("aws", "", false)]
    {
        let spec = json!({ "hostname": "cloud.example", "targetProvider": provider, "targetPullSecretName": secret });
        fleet.install("Registry", "cloud", spec, json!({}));
        let found = entry(&json_of(&fleet, "doctor"), "findings", "providers");
        assert_eq!(
            found.map(|it| it["objects"].clone()),
            expected.then(|| json!(["fleet/cloud"])),
            "{provider} {secret}"
        );
    }
}

#[test]
fn doctor_names_the_versions_of_the_agents_that_run() {
    let fleet = Fleet::new(&[]);
    for (name, installed, report) in [
        ("edge-1", "UpToDate", json!({ "reporter": "a" })),
        ("edge-2", "UpToDate", json!({ "reporter": "b", "agentVersion": "0.2.0" })),
        ("edge-3", "UpToDate", json!({ "reporter": "c", "agentVersion": "0.2.0" })),
        ("silent", "Silent", json!({ "reporter": "d", "agentVersion": "0.1.9" })),
        ("carried", "UpToDate", json!({})),
    ] {
        cluster(&fleet, name, installed, report);
    }
    let expected = json!([
        { "version": "0.2.0", "targets": ["fleet/edge-2", "fleet/edge-3"] },
        { "version": null, "targets": ["fleet/edge-1"] },
    ]);
    assert_eq!(json_of(&fleet, "doctor")["agentVersions"], expected);
    let printed = text(&fleet.run(&["doctor"]).stdout);
    let lines = "Agent 0.2.0 on 2 Targets: fleet/edge-2, fleet/edge-3\nAgent of an unreported version on 1 Target: fleet/edge-1\n";
    assert!(printed.contains(lines), "{printed}");
}

#[test]
fn doctor_names_the_clusters_with_an_agent_whose_chart_lacks_its_key() {
    let fleet = Fleet::new(&[]);
    for (name, recorded, report) in [
        ("recorded", Some("a"), json!({ "reporter": "a", "agentKey": "a" })),
        ("remembered", Some("a"), json!({ "reporter": "a" })),
        ("carried", None, json!({})),
        ("older-agent", None, json!({ "reporter": "a" })),
        ("other-key", Some("a"), json!({ "reporter": "a", "agentKey": "b" })),
        ("suspended", None, json!({ "reporter": "a", "agentKey": "a" })),
    ] {
        cluster(&fleet, name, "UpToDate", report);
        let mut target = fleet.server.get_object("Target", "fleet", name).unwrap();
        target["metadata"]["resourceVersion"].take();
        target["status"]["agentKey"] = json!(recorded);
        fleet.server.install(target).unwrap();
    }
    let finding = entry(&json_of(&fleet, "doctor"), "findings", "keys").unwrap();
    assert_eq!(finding["objects"], json!(["fleet/older-agent", "fleet/other-key", "fleet/suspended"]));
}

#[test]
fn status_names_an_ignored_login_and_what_a_deleted_target_has_left() {
    let fleet = Fleet::new(&[]);
    cluster(&fleet, "edge-1", "UpToDate", json!({ "reporter": "a", "ignoredLogin": "it is damaged" }));
    cluster(&fleet, "edge-2", "UpToDate", json!({ "reporter": "a" }));
    let now = Clock::machine().wall();
    fleet.install("TargetReport", "retired", json!({ "observedAt": now, "reporter": "a" }), json!({}));
    fleet.install("TargetReport", "site", json!({ "observedAt": now }), json!({}));
    let found = || {
        let findings = json_of(&fleet, "status")["findings"].take();
        let parts = |it: &Value| json!([it["message"], it["targets"], it["advice"]["command"]]);
        findings.as_array().unwrap().iter().map(parts).collect::<Value>()
    };
    let expected = json!([
        [
            "The agent ignores it, and keeps its present login: it is damaged",
            ["fleet/edge-1"],
            "solar-controller recover"
        ],
        [
            "Target fleet/retired is gone, but its report remains, and so may the account fleet/solar-agent-retired with its tokens",
            [],
            "solar-controller agent-account fleet/retired --revoke",
        ],
        [
            "Target fleet/site is gone, but its report remains",
            [],
            "solar-controller agent-account fleet/site --revoke"
        ],
    ]);
    assert_eq!(found(), expected);
    cluster(&fleet, "edge-1", "UpToDate", json!({ "reporter": "a" }));
    fleet.install_target("edge-1", "Ready");
    fleet.install_target("edge-2", "Ready");
    let checked = fleet.run(&["status", "--check"]);
    assert!(
        checked.status.success() && text(&checked.stdout).contains("Note: TargetReport fleet/retired"),
        "{checked:?}"
    );
    fleet.forbid(forbidden().resource("targets"));
    assert!(!text(&fleet.run(&["status"]).stdout).contains("is gone"));
}

#[test]
fn doctor_only_passes_alerts_if_a_prometheus_selects_the_rules_and_the_monitor() {
    let (fleet, group) = (Fleet::new(&[]), "monitoring.coreos.com");
    for (kind, plural) in [
        ("Prometheus", "prometheuses"),
        ("PrometheusRule", "prometheusrules"),
        ("ServiceMonitor", "servicemonitors"),
    ] {
        let schema =
            json!({ "openAPIV3Schema": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } });
        let spec = json!({
            "group": group, "scope": "Namespaced", "names": { "kind": kind, "plural": plural },
            "versions": [{ "name": "v1", "served": true, "storage": true, "schema": schema }],
        });
        let metadata = json!({ "name": format!("{plural}.{group}") });
        install(&fleet, "apiextensions.k8s.io/v1", "CustomResourceDefinition", metadata, spec);
    }
    let put = |kind: &str, release: &str, spec: Value| {
        let metadata = json!({ "name": "solar", "namespace": "fleet", "labels": { "release": release } });
        install(&fleet, &format!("{group}/v1"), kind, metadata, spec);
    };
    let rules = json!({ "groups": [{ "name": "a", "rules": [{ "alert": "SolarControllerDown" }] }] });
    let monitor = json!({ "selector": { "matchLabels": { "app.kubernetes.io/name": "solar-controller" } } });
    let why = || entry(&json_of(&fleet, "doctor"), "notChecked", "alerts").unwrap()["why"].to_string();
    put("PrometheusRule", "stack", rules.clone());
    assert!(why().contains("no Prometheus object"));
    let own = json!({ "matchLabels": { "release": "stack" } });
    put("Prometheus", "stack", json!({ "ruleSelector": own, "serviceMonitorSelector": own }));
    assert!(why().contains("no ServiceMonitor"));
    for (of_rules, of_monitor, unloaded) in [
        ("solar", "solar", &["PrometheusRule", "ServiceMonitor"][..]),
        ("stack", "solar", &["ServiceMonitor"]),
        ("stack", "stack", &[]),
    ] {
        put("PrometheusRule", of_rules, rules.clone());
        put("ServiceMonitor", of_monitor, monitor.clone());
        let report = json_of(&fleet, "doctor");
        assert_eq!(
            report["passed"].as_array().unwrap().contains(&json!("alerts")),
            unloaded.is_empty(),
            "{report:#}"
        );
        let found = entry(&report, "findings", "alerts")
            .map(|it| (it["objects"].clone(), it["advice"]["command"].clone()));
        let expected = unloaded.first().map(|kind| {
            let objects: Vec<_> = unloaded.iter().map(|it| format!("{it} fleet/solar")).collect();
            let command =
                format!("kubectl label {} solar -n fleet --overwrite release=stack", kind.to_lowercase());
            (json!(objects), json!(command))
        });
        assert_eq!(found, expected);
    }
    fleet.forbid(forbidden().resource("prometheuses"));
    assert!(why().contains("cannot list the kind Prometheus"));
}

#[test]
fn doctor_names_a_suspension_that_no_manifest_has() {
    let fleet = Fleet::new(&[]);
    let annotations = json!({ solar_api::names::SUSPEND_ANNOTATION: "true" });
    for (name, annotations) in [("running", json!({})), ("stopped", annotations)] {
        let metadata = json!({ "namespace": "fleet", "name": name, "annotations": annotations });
        let spec = json!({ "renderRegistryRef": { "name": "charts" } });
        install(&fleet, "solar.opendefense.cloud/v1alpha1", "Target", metadata, spec);
    }
    let found = entry(&json_of(&fleet, "doctor"), "findings", "suspensions");
    assert_eq!(found.unwrap()["objects"], json!(["fleet/stopped"]));
}
