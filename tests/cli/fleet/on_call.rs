//! The findings of `status`, the page and the metrics, and the commands `doctor` and `activity`.

use std::sync::Arc;

use serde_json::{Value, json};
use solar_controller::adapters::clock::Clock;
use solar_explain::triage::Severity;
use solar_fleet::Source;

use super::{Fleet, condition, forbidden};
use crate::cli::text;

fn release(fleet: &Fleet, name: &str, mut spec: Value, conditions: &[Value]) {
    spec["componentVersionRef"] = json!({ "name": "web-1" });
    let conditions = [&[condition("Ready", "Ready")], conditions].concat();
    fleet.install("Release", name, spec, json!({ "conditions": conditions, "effectiveUniqueName": name }));
}

fn bind(fleet: &Fleet, release: &str) {
    let binding = json!({ "targetRef": { "name": "edge-1" }, "releaseRef": { "name": release } });
    let status = json!({ "conditions": [condition("Accepted", "Accepted")] });
    fleet.install("ReleaseBinding", &format!("edge-1-{release}"), binding, status);
}

/// A fleet whose only Target has a finding of each of `severities`, each for a Release with the name of that severity.
fn fleet_with(severities: &[Severity]) -> Fleet {
    let fleet = Fleet::new(&[]);
    let version = json!({
        "componentRef": { "name": "web" }, "tag": "1", "entrypoint": { "type": "helm", "resourceName": "chart" },
        "resources": { "chart": { "repository": "r.example/web", "tag": "1.0.0" } },
    });
    fleet.install("ComponentVersion", "web-1", version, json!({}));
    release(&fleet, "web", json!({}), &[]);
    let mut resolved = condition("RegistryResolved", "Resolved");
    resolved["status"] = "True".into();
    let (mut conditions, mut held) = (vec![condition("Ready", "Ready"), resolved], Vec::new());
    for severity in severities {
        let name = severity.as_str();
        let fails = (*severity == Severity::Outage).then(|| condition("Installed", "Failed"));
        release(&fleet, name, json!({}), fails.as_slice());
        let mut hold = |reason| {
            held.push(json!({ "release": format!("fleet/{name}"), "reason": reason, "message": reason }));
        };
        match severity {
            Severity::Outage => {
                bind(&fleet, name);
                conditions.extend(fails);
                let chart = json!({ "name": name, "state": "Failed", "message": "out of memory" });
                let report = json!({ "observedAt": Clock::machine().wall(), "releases": [chart] });
                fleet.install("TargetReport", "edge-1", report, json!({}));
            }
            Severity::Loss => hold("RemovalDelay"),
            Severity::Stuck => {
                bind(&fleet, name);
                conditions[0] = condition("Ready", "HeldBack");
                hold("Faulty");
            }
            Severity::Waiting => hold("TooManyUninstalls"),
            // Nothing binds its Release.
            Severity::Warning => {}
        }
    }
    let status = json!({ "observedGeneration": 1, "conditions": conditions, "held": held });
    fleet.install("Target", "edge-1", json!({ "renderRegistryRef": { "name": "charts" } }), status);
    fleet
}

/// Returns the page at `path`, and the labels of `solar_release_findings`.
fn page_and_metrics(fleet: &Fleet, path: &str) -> (String, Vec<(String, Severity)>) {
    fleet.runtime.block_on(async {
        let source = Arc::new(Source::new(fleet.server.client("fleet"), None));
        source.list(&solar_page::kinds().collect::<Vec<_>>(), |_, _| ()).await;
        let (_, page) =
            solar_page::document(&source, "", &path.parse().unwrap(), Clock::machine().wall()).await;
        let cache = &source.snapshot().cache;
        let releases = Severity::of_releases(cache, Clock::machine().wall());
        let labels = releases
            .iter()
            .flat_map(|(release, all)| all.iter().map(|it| (release.meta.name.name.to_string(), *it)));
        (page, labels.collect())
    })
}

fn assert_in_order(text: &str, parts: &[String]) {
    let places: Option<Vec<_>> = parts.iter().map(|it| text.find(it)).collect();
    assert!(places.is_some_and(|it| it.is_sorted()), "{parts:?}: {text}");
}

#[test]
fn of_each_pair_of_severities_both_are_shown_and_the_worse_one_first() {
    for (at, worse) in Severity::ALL.into_iter().enumerate() {
        for other in Severity::ALL.into_iter().skip(at + 1) {
            let (pair, fleet) = ([worse, other], fleet_with(&[other, worse]));
            let checked = fleet.run(&["status", "--check"]);
            assert_eq!(checked.status.code(), Some(1), "{pair:?}");
            let parts =
                pair.map(|it| [it.heading().to_uppercase(), format!(" Release fleet/{}", it.as_str())]);
            assert_in_order(&text(&checked.stdout), parts.as_flattened());

            let (page, metrics) = page_and_metrics(&fleet, "/");
            let parts = pair
                .map(|it| [format!("<h2>{}</h2>", it.heading()), format!("/releases/fleet/{}", it.as_str())]);
            assert_in_order(&page, parts.as_flattened());
            let mut expected = pair.map(|it| (it.as_str().to_owned(), it));
            expected.sort();
            assert_eq!(metrics, expected);
        }
    }
}

#[test]
fn a_held_release_is_a_stuck_change_and_json_counts_its_target_as_failed() {
    let fleet = fleet_with(&[Severity::Stuck]);
    let printed = fleet.prints(&["status"]);
    assert!(printed.contains("\n\nChecked: 1 Target\nFound: 1 stuck change\n"), "{printed}");
    let printed: Value = serde_json::from_str(&fleet.prints(&["status", "-o", "json"])).unwrap();
    assert_eq!(
        (&printed["failed"], &printed["findings"][0]["targets"]),
        (&json!(1), &json!(["fleet/edge-1"]))
    );
    assert!(fleet.prints(&["trace", "target/fleet/edge-1"]).contains("Cause: Release fleet/stuck"));
    assert!(fleet_with(&[]).run(&["status", "--check"]).status.success());
}

#[test]
fn neither_a_stuck_change_nor_a_suspension_hides_a_crash_or_a_silence() {
    for (ready, installed, health, expected) in [
        ("HeldBack", "Installing", "Failing", true),
        ("NotFound", "Installing", "Failing", true),
        ("HeldBack", "Installing", "Starting", false),
        ("Suspended", "Unhealthy", "Failing", true),
        ("Suspended", "Silent", "Starting", true),
        ("Suspended", "Installing", "Starting", false),
    ] {
        let (fleet, now) = (fleet_with(&[]), Clock::machine().wall());
        let status = json!({ "observedGeneration": 1, "conditions": [condition("Ready", ready), condition("Installed", installed)] });
        fleet.install("Target", "edge-1", json!({ "renderRegistryRef": { "name": "charts" } }), status);
        let since = now - jiff::SignedDuration::from_mins(5);
        let chart = json!({ "name": "web", "state": "Installed", "health": { "state": "Unhealthy", "reason": health, "since": since } });
        fleet.install(
            "TargetReport",
            "edge-1",
            json!({ "observedAt": now, "reporter": "agent", "releases": [chart] }),
            json!({}),
        );
        let printed = fleet.prints(&["status"]);
        assert_eq!(printed.contains("\nOUTAGES\n"), expected, "{ready} {installed} {health}: {printed}");
        let alerts = page_and_metrics(&fleet, "/").1;
        assert_eq!(
            alerts.contains(&("web".to_owned(), Severity::Outage)),
            health == "Failing",
            "{ready} {installed}"
        );
    }
}

#[test]
fn a_removal_shows_the_time_that_is_left() {
    let fleet = fleet_with(&[Severity::Loss]);
    let mut status = fleet.server.get_object("Target", "fleet", "edge-1").unwrap()["status"].take();
    status["held"][0]["until"] = json!(Clock::machine().wall() + jiff::SignedDuration::from_secs(9_000));
    fleet.install("Target", "edge-1", json!({ "renderRegistryRef": { "name": "charts" } }), status);
    let printed = fleet.prints(&["status"]);
    let left =
        printed.split_once("The delay ends in ").and_then(|(_, it)| it.split(' ').next()?.parse().ok());
    assert!(left.is_some_and(|it: u32| (8_000..=9_000).contains(&it)), "{printed}");
    let (page, _) = page_and_metrics(&fleet, "/");
    assert!(page.contains("<h1>1 of 1 Target needs attention"), "{page}");
}

#[test]
fn a_release_without_a_binding_shows_where_it_still_runs_or_that_it_runs_nowhere() {
    let fleet = fleet_with(&[Severity::Waiting, Severity::Warning]);
    let (page, _) = page_and_metrics(&fleet, "/releases/fleet/waiting");
    assert!(
        page.contains("Runs until its removal is confirmed") && page.contains("/targets/fleet/edge-1"),
        "{page}"
    );
    assert!(fleet.prints(&["status"]).contains("\n  solar-controller confirm-removal fleet/waiting\n"));
    assert!(fleet.prints(&["trace", "release/fleet/warning"]).contains("NotBound"));
    assert!(!fleet.prints(&["trace", "release/fleet/web"]).contains("NotBound"));
}

#[test]
fn the_page_of_a_release_has_its_settings_and_only_links_to_the_web() {
    let fleet = fleet_with(&[]);
    let links = json!({
        "link.solar.opendefense.cloud/logs": "https://logs.example/?q=\"><b>",
        "link.solar.opendefense.cloud/trap": "javascript:alert(1)",
    });
    let chart = json!({ "url": "oci://r.example/shop", "version": "1.x" });
    let release = json!({
        "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": "Release",
        "metadata": { "name": "shop", "namespace": "fleet", "annotations": links },
        "spec": { "chart": chart, "targetNamespace": "store", "targetSelector": { "matchLabels": { "ring": "a" } } },
    });
    fleet.server.install(release).unwrap();
    let (page, _) = page_and_metrics(&fleet, "/releases/fleet/shop");
    let link = "href=\"https://logs.example/?q=&quot;&gt;&lt;b&gt;\"";
    for part in
        ["oci://r.example/shop", "<dd>1.x", "<dd>store", "ring=a", link, "trap is no http or https address"]
    {
        assert!(page.contains(part), "{part}: {page}");
    }
    assert!(!page.contains("javascript:"), "{page}");
}

/// Returns the exit code of `doctor`, and its JSON.
fn doctor(fleet: &Fleet, flags: &[&str]) -> (Option<i32>, Value) {
    let ran = fleet.run(&[&["doctor", "-o", "json"], flags].concat());
    (ran.status.code(), serde_json::from_slice(&ran.stdout).unwrap_or_else(|_| panic!("{ran:?}")))
}

fn checks(list: &Value) -> Vec<&str> {
    list.as_array().unwrap().iter().map(|it| it["check"].as_str().unwrap()).collect()
}

/// Returns a stage for the Targets of a ring.
fn ring(name: &str) -> Value {
    json!({ "name": name, "targetSelector": { "matchLabels": { "ring": name } } })
}

#[test]
fn doctor_does_not_accept_a_stage_that_has_all_targets() {
    let mut optional = ring("canary");
    optional["minTargets"] = 0.into();
    for (stages, rings, is_found) in [
        (json!([{ "name": "all" }]), &["canary", "stores"][..], true),
        (json!([{ "name": "all", "batchSize": 1 }]), &["canary", "stores"], true),
        (json!([ring("canary")]), &["canary", "canary"], true),
        (json!([ring("canry")]), &["canary", "stores"], true),
        (json!([ring("canary")]), &["canary", "stores"], false),
        (json!([ring("test"), ring("canary")]), &["canary", "stores"], false),
        (json!([{ "name": "all" }]), &["stores"], false),
        // One switched-off store would stop it.
        (json!([ring("canary")]), &["canary", "stores", "stores"], true),
        (json!([optional, { "name": "rest", "maxSilent": 1 }]), &["stores", "stores"], true),
        (json!([optional, { "name": "rest", "maxSilent": 1 }]), &["canary", "stores"], false),
        (json!([optional]), &["stores"], false),
    ] {
        let fleet = Fleet::new(&[]);
        release(&fleet, "shop", json!({ "rollout": { "stages": stages } }), &[]);
        for (at, ring) in rings.iter().enumerate() {
            let name = format!("site-{at}");
            let target = json!({
                "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": "Target",
                "metadata": { "name": name, "namespace": "fleet", "labels": { "ring": ring } },
                "spec": { "renderRegistryRef": { "name": "charts" } },
            });
            fleet.server.install(target).unwrap();
            let binding = json!({ "targetRef": { "name": name }, "releaseRef": { "name": "shop" } });
            fleet.install("ReleaseBinding", &name, binding, json!({}));
        }
        let (_, report) = doctor(&fleet, &[]);
        assert_eq!(checks(&report["findings"]).contains(&"stages"), is_found, "{stages} {rings:?}");
        let is_named =
            text(&fleet.run(&["status"]).stdout).contains("stage canary selects no Target of the fleet");
        assert_eq!(is_named, is_found && stages[0] == optional, "{stages} {rings:?}");
    }
}

#[test]
fn doctor_lists_what_is_missing_until_it_is_corrected_or_skipped() {
    let fleet = fleet_with(&[]);
    let binding = json!({ "targetRef": { "name": "edge-2" }, "releaseRef": { "name": "web" } });
    fleet.install("ReleaseBinding", "edge-2-web", binding, json!({}));
    let kind = |kind| json!({ "group": solar_api::GROUP, "kind": kind, "namespace": "bakery" });
    let to = json!([{ "group": solar_api::GROUP, "kind": "Target" }]);
    let mut grant = json!({
        "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": "ReferenceGrant",
        "metadata": { "name": "bakery", "namespace": "fleet" }, "spec": { "from": [kind("ReleaseBinding")], "to": to },
    });
    fleet.server.install(grant.clone()).unwrap();
    let (code, report) = doctor(&fleet, &[]);
    let expected = ["controller", "reports", "defaults", "stages", "limits", "signing", "alerts"];
    assert_eq!((code, checks(&report["findings"])), (Some(1), expected.into()), "{report:#}");
    let printed = text(&fleet.run(&["doctor"]).stdout);
    let command = "kubectl patch release web -n fleet --type merge -p '";
    let patch = printed.split_once(command).and_then(|(_, rest)| rest.split_once('\'')).expect(&printed).0;
    let mut spec = serde_json::from_str::<Value>(patch).unwrap()["spec"].take();
    spec["rollout"] = json!({ "stages": [ring("canary")] });
    release(&fleet, "web", spec, &[]);
    grant["spec"]["limits"] = json!({});
    fleet.server.install(grant).unwrap();
    let no_flux = json!({ "name": "bootstrap", "state": "Failed", "message": "Flux is not installed, or is older than 2.6" });
    let skipped = ["--skip", "controller,signing", "--skip", "alerts,keys"];
    for (mut report, expected) in [
        (json!({}), &["agents"][..]),
        (
            json!({ "templateVersion": solar_core::charts::content::TEMPLATE_VERSION, "bootstrap": no_flux }),
            &["flux"],
        ),
        (json!({ "templateVersion": solar_core::charts::content::TEMPLATE_VERSION }), &[]),
    ] {
        report["observedAt"] = "2999-01-01T00:00:00Z".into();
        report["targetUID"] =
            fleet.server.get_object("Target", "fleet", "edge-1").unwrap()["metadata"]["uid"].clone();
        fleet.install("TargetReport", "edge-1", report, json!({}));
        let (code, report) = doctor(&fleet, &skipped);
        assert_eq!(
            (code, checks(&report["findings"])),
            (Some(i32::from(!expected.is_empty())), expected.into())
        );
    }
    assert!(text(&fleet.run(&["doctor", "-n", "fleat"]).stderr).contains("correct --namespace"));
    assert_eq!(fleet.run(&["doctor", "--skip", "signatures"]).status.code(), Some(2));
}

#[test]
fn doctor_names_an_absent_crd_and_what_it_may_not_read() {
    assert!(checks(&doctor(&Fleet::new(&["Profile"]), &[]).1["findings"]).contains(&"crds"));
    let fleet = fleet_with(&[]);
    fleet.forbid(forbidden().resource("targetreports"));
    let (_, report) = doctor(&fleet, &[]);
    assert_eq!(
        checks(&report["notChecked"]),
        ["memory", "flux", "agents", "reports", "pulls", "keys"],
        "{report:#}"
    );
    fleet.forbid(forbidden());
    let ran = fleet.run(&["doctor"]);
    assert!(!ran.status.success() && text(&ran.stderr).contains("--namespace"), "{ran:?}");
}

#[test]
fn doctor_takes_neither_a_silent_cluster_nor_a_fleet_without_targets_for_one_that_reports() {
    assert!(checks(&doctor(&Fleet::new(&[]), &[]).1["findings"]).contains(&"reports"));
    for (installed, uid, expected) in
        [("UpToDate", None, false), ("Silent", None, true), ("UpToDate", Some("other"), true)]
    {
        let fleet = fleet_with(&[]);
        let status = json!({ "observedGeneration": 1, "conditions": [condition("Ready", "Ready"), condition("Installed", installed)] });
        fleet.install("Target", "edge-1", json!({ "renderRegistryRef": { "name": "charts" } }), status);
        let own = fleet.server.get_object("Target", "fleet", "edge-1").unwrap()["metadata"]["uid"].take();
        let report =
            json!({ "observedAt": Clock::machine().wall(), "targetUID": uid.map_or(own, Value::from) });
        fleet.install("TargetReport", "edge-1", report, json!({}));
        assert_eq!(
            checks(&doctor(&fleet, &[]).1["findings"]).contains(&"reports"),
            expected,
            "{installed} {uid:?}"
        );
    }
}

/// Lets `edge-1` send a report with these fields.
fn report(fleet: &Fleet, mut spec: Value) {
    spec["observedAt"] = json!(Clock::machine().wall());
    spec["targetUID"] =
        fleet.server.get_object("Target", "fleet", "edge-1").unwrap()["metadata"]["uid"].take();
    fleet.install("TargetReport", "edge-1", spec, json!({}));
}

#[test]
fn doctor_only_passes_signing_if_the_clusters_verify() {
    let fleet = fleet_with(&[]);
    let registry = json!({ "hostname": "charts.example", "signingSecretRef": { "name": "key" } });
    fleet.install("Registry", "charts", registry, json!({}));
    for (verifies, expected) in
        [(Some(false), [true, false]), (None, [false, true]), (Some(true), [false, false])]
    {
        report(&fleet, verifies.map_or(json!({}), |it| json!({ "verifies": it })));
        let (_, result) = doctor(&fleet, &[]);
        let found = ["findings", "notChecked"].map(|list| checks(&result[list]).contains(&"signing"));
        assert_eq!(found, expected, "{verifies:?}: {result:#}");
    }
}

#[test]
fn doctor_prints_the_command_that_connects_a_cluster_without_a_report_or_with_an_old_agent() {
    let fleet = fleet_with(&[]);
    for (check, flags) in [("reports", ""), ("agents", r#" --agent-image "$IMAGE""#)] {
        let (_, result) = doctor(&fleet, &[]);
        let finding = result["findings"].as_array().unwrap().iter().find(|it| it["check"] == check).unwrap();
        let expected = format!("solar-controller connect fleet/edge-1 --cluster-context edge-1{flags}");
        assert_eq!(finding["advice"]["command"], expected);
        report(&fleet, json!({}));
    }
}

#[test]
fn activity_lists_recent_events_as_text_and_says_what_it_cannot_read() {
    let fleet = fleet_with(&[]);
    let now = Clock::machine().wall();
    for (name, minutes, group, kind, type_, reason) in [
        ("web", 200, solar_api::GROUP, "Release", "Normal", "Earlier"),
        ("web", 30, solar_api::GROUP, "Release", "Normal", "StageApproved"),
        ("web", 20, "other.example", "Release", "Normal", "Foreign"),
        ("edge-1", 10, solar_api::GROUP, "Target", "Warning", "RemovalBegins"),
        ("edge-2", 10, solar_api::GROUP, "Target", "Warning", "RemovalBegins"),
        ("edge-1", 5, solar_api::GROUP, "Target", "Normal", "BootstrapReady"),
    ] {
        let event = json!({
            "apiVersion": "events.k8s.io/v1", "kind": "Event",
            "metadata": { "name": format!("{name}.{minutes}"), "namespace": "fleet" },
            "eventTime": format!("{:.6}", now - jiff::SignedDuration::from_mins(minutes)),
            "regarding": { "apiVersion": format!("{group}/v1alpha1"), "kind": kind, "namespace": "fleet", "name": name },
            "type": type_, "reason": reason, "note": "a\u{1b}[2Jb",
            "action": "Reconcile", "reportingController": "example.com/test", "reportingInstance": "test",
        });
        let request = http::Request::post("/apis/events.k8s.io/v1/namespaces/fleet/events");
        let request =
            request.header("content-type", "application/json").body(event.to_string().into_bytes()).unwrap();
        fleet.runtime.block_on(async { fleet.server.client("fleet").request_text(request).await }).unwrap();
    }
    let printed = fleet.prints(&["activity"]);
    let parts = ["2 Targets", "RemovalBegins", "Release fleet/web", "StageApproved", "Events reach back 3h"];
    assert_in_order(&printed, &parts.map(str::to_owned));
    assert!(
        !["Earlier", "Foreign", "BootstrapReady", "\u{1b}"].iter().any(|it| printed.contains(it)),
        "{printed}"
    );
    assert!(fleet.prints(&["activity", "--since", "4h"]).contains("Earlier"));

    fleet.forbid(forbidden().resource("events"));
    assert!(fleet.prints(&["activity"]).contains("Not checked: events of Releases (forbidden"));
}
