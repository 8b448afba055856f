//! What the reports of clusters mean for Targets, Releases and charts.

use std::time::Duration;

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube_embedded::{Fault, FaultPlan, FaultRule, Server, TokioClock, Verb};
use oci_registry::{Artifact, Credentials, Endpoint};
use serde_json::{Value, json};
use solar_api::{ChartState, Health, HealthState, ReportedChart, TargetReportSpec};
use solar_controller::actors::shared::app::Options;
use solar_controller::agent;
use solar_controller::cli::dev::cluster::{SimulatedCluster, StoredCharts};
use solar_controller::cli::dev::clusters;
use solar_core::naming::object::ObjectName;
use solar_core::store::actor::ActorKey;
use solar_core::targets::TARGET;
use test_support::scene::{
    HERE, delete_target, install_platform, install_target, kill_and_start, object, pass, ready, registry,
};
use test_support::{REGISTRY, Simulation, on_paused_time, options, test_servers, without_passivation};

const MOMENT: Duration = Duration::from_secs(3);

/// Lets a cluster install the current chart of `target`, and returns its report.
fn install(sim: &Simulation, target: &str) -> TargetReportSpec {
    let target = sim.server.get_object("Target", "fleet", target).unwrap();
    let mut cluster = SimulatedCluster::default();
    cluster.install(target["status"]["chartURL"].as_str().unwrap(), &StoredCharts(vec![&sim.store]));
    cluster.report(false)
}

fn failing(mut report: TargetReportSpec, message: &str) -> TargetReportSpec {
    (report.releases[0].state, report.releases[0].message) = (ChartState::Failed, Some(message.to_owned()));
    report
}

/// Sends a report whose clock is `ahead` by so many seconds.
async fn try_send(
    sim: &Simulation,
    target: &str,
    report: &TargetReportSpec,
    ahead: i64,
) -> Result<(), String> {
    let observed_at = Some(Time(sim.running.app.clock.wall() + SignedDuration::from_secs(ahead)));
    let spec = TargetReportSpec { observed_at, ..report.clone() };
    agent::store(&sim.client, &ObjectName::new("fleet", target), spec).await?;
    pass(MOMENT).await;
    Ok(())
}

async fn send(sim: &Simulation, target: &str, report: &TargetReportSpec) {
    try_send(sim, target, report, 0).await.unwrap();
}

/// Status and reason of the condition `Installed`; empty without one.
fn installed(sim: &Simulation, kind: &str, name: &str) -> String {
    sim.condition(kind, "fleet", name, "Installed").map(|it| format!("{} {}", it.0, it.1)).unwrap_or_default()
}

fn state(sim: &Simulation) -> String {
    installed(sim, "Target", "one")
}

fn message(sim: &Simulation) -> String {
    sim.condition("Target", "fleet", "one", "Installed").unwrap().2
}

fn problem(sim: &Simulation, report: &str) -> String {
    sim.condition("TargetReport", "fleet", report, "Problem").map(|it| it.1).unwrap_or_default()
}

/// The reasons of the warnings about clusters.
fn warnings(sim: &Simulation) -> Vec<Value> {
    let of_target = sim.server.objects("Event").filter(|it| it["involvedObject"]["kind"] == "Target");
    let reasons = of_target.filter(|it| it["type"] == "Warning").map(|it| it["reason"].clone());
    reasons.filter(|reason| reason == "InstallFailed" || reason == "Silent").collect()
}

/// Installed, installing, failed, unknown.
fn counts(sim: &Simulation) -> Value {
    let release = sim.server.get_object("Release", "fleet", "web").unwrap();
    ["installed", "installing", "failed", "unknown"].map(|it| release["status"]["targets"][it].clone()).into()
}

async fn change(sim: &Simulation, replicas: u32) {
    sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "replicaCount": replicas } } }))
        .await;
    pass(MOMENT).await;
}

fn writes(sim: &Simulation) -> usize {
    sim.server.requests().iter().filter(|it| it.actor.starts_with("controller") && it.verb.is_write()).count()
}

/// A controller whose Target `one` is installed, and the report.
async fn up_to_date() -> (Simulation, TargetReportSpec) {
    let sim = ready().await;
    let report = install(&sim, "one");
    send(&sim, "one", &report).await;
    assert_eq!(state(&sim), "True UpToDate");
    (sim, report)
}

#[test]
fn the_health_of_an_old_version_never_counts_for_the_new_one() {
    on_paused_time(|| async {
        let (sim, first) = up_to_date().await;
        sim.store.set_faults(|_| oci_embedded::Fault::Hang);
        change(&sim, 2).await;
        assert_eq!(state(&sim), "False Installing", "while the chart is rendered");
        sim.store.clear_faults();
        sim.until("the Target is ready", Simulation::all_ready).await;
        send(&sim, "one", &first).await;
        let behind = "The cluster has bootstrap version 1, but version 2 is the current one; behind since 2026-01-01T00:00:0";
        assert!(message(&sim).starts_with(behind), "{}", message(&sim));

        let second = failing(install(&sim, "one"), "out of memory");
        send(&sim, "one", &second).await;
        assert_eq!(message(&sim), "Release fleet/web fails on the cluster: out of memory");
        assert!(sim.all_ready(), "Ready keeps its meaning");
        assert_eq!(warnings(&sim), ["InstallFailed"]);
        change(&sim, 3).await;
        assert_eq!(state(&sim), "False Installing", "the failure is that of the old version");
        send(&sim, "one", &install(&sim, "one")).await;
        assert_eq!(state(&sim), "True UpToDate");

        sim.patch("targets", "fleet", "one", json!({ "spec": { "userdata": { "a": 1 } } })).await;
        pass(MOMENT).await;
        assert_eq!(state(&sim), "False Installing", "only the bootstrap chart has changed");
        sim.delete("/apis/solar.opendefense.cloud/v1alpha1/namespaces/fleet/targetreports/one").await;
        pass(Duration::from_mins(2)).await;
        assert_eq!([state(&sim), installed(&sim, "Release", "web")], ["Unknown Silent"; 2]);
        let revoked =
            json!({ solar_api::names::REVOKED_ANNOTATION: sim.running.app.clock.wall().to_string() });
        sim.patch("targets", "fleet", "one", json!({ "metadata": { "annotations": revoked } })).await;
        pass(Duration::from_mins(2)).await;
        assert_eq!([state(&sim), installed(&sim, "Release", "web")], ["", ""]);
    });
}

#[test]
fn an_unhealthy_release_of_an_older_agent_fails_after_30_seconds_whatever_its_clock_says() {
    for ahead in [0, 3_600, -20] {
        on_paused_time(move || async move {
            let (sim, carried) = up_to_date().await;
            let healthy = TargetReportSpec { reporter: Some("of 9cc2fc20".to_owned()), ..carried };
            pass(Duration::from_mins(1)).await;
            let unhealthy_for = |seconds: i64| {
                let since =
                    Some(Time(sim.running.app.clock.wall() + SignedDuration::from_secs(ahead - seconds)));
                let mut report = healthy.clone();
                let message = Some("Deployment web/app has 0 of 3 Pods available".to_owned());
                report.releases[0].health =
                    Some(Health { state: HealthState::Unhealthy, since, message, ..Health::default() });
                report
            };
            try_send(&sim, "one", &unhealthy_for(10), ahead).await.unwrap();
            pass(Duration::from_secs(14)).await;
            assert_eq!((&*state(&sim), counts(&sim)), ("False Installing", json!([0, 1, 0, 0])), "{ahead}");
            pass(Duration::from_secs(8)).await;
            assert_eq!((&*state(&sim), counts(&sim)), ("False Unhealthy", json!([0, 0, 1, 0])), "{ahead}");
            assert_eq!(
                message(&sim),
                "Release fleet/web is unhealthy on the cluster: Deployment web/app has 0 of 3 Pods available"
            );
            assert_eq!(warnings(&sim), ["InstallFailed"]);
            try_send(&sim, "one", &unhealthy_for(0), ahead).await.unwrap();
            assert_eq!(state(&sim), "False Unhealthy", "a restarted agent resets nothing");
            try_send(&sim, "one", &healthy, ahead).await.unwrap();
            assert_eq!(state(&sim), "True UpToDate");

            for (seconds, expected) in [(10, "False Installing"), (30, "False Unhealthy")] {
                try_send(&sim, "one", &TargetReportSpec { reporter: None, ..unhealthy_for(seconds) }, ahead)
                    .await
                    .unwrap();
                pass(Duration::from_mins(5)).await;
                assert_eq!(
                    state(&sim),
                    expected,
                    "a carried report only counts for the time that it has seen"
                );
            }
        });
    }
}

#[test]
fn a_pulling_cluster_needs_the_chart_and_a_registry_binding_that_selects_it() {
    on_paused_time(|| async {
        let sim = ready().await;
        let simulate = clusters::simulate(sim.client.clone(), sim.store.clone(), sim.running.app.clock);
        let _clusters = object_actors::Spawner::default().spawn("clusters", simulate);
        let change = async |plural: &str, namespace: &str, name: &str, patch: Value| {
            sim.patch(plural, namespace, name, patch).await;
            pass(Duration::from_secs(120)).await;
        };
        let label = async |key: &str, value: &str| {
            change("targets", "fleet", "one", json!({ "metadata": { "labels": { key: value } } })).await;
        };
        let binding = || sim.condition("RegistryBinding", "platform", "eu", "TargetResolved").unwrap();
        let target = || sim.condition("Target", "fleet", "one", "Ready").unwrap();
        let cause = || sim.server.get_object("Target", "fleet", "one").unwrap()["status"]["cause"].clone();

        let chart = json!({ "repository": format!("{REGISTRY}/charts/web") });
        change("componentversions", "fleet", "web-1", json!({ "spec": { "resources": { "chart": chart } } }))
            .await;
        label(solar_api::names::SIMULATE_LABEL, "pulling").await;
        assert!(message(&sim).contains("401 Unauthorized"), "{}", message(&sim));
        assert_eq!(cause()["type"], "NoRegistryBinding");

        let group = "solar.opendefense.cloud";
        let grant = json!({
            "from": [{ "group": group, "kind": "RegistryBinding", "namespace": "platform" }],
            "to": [{ "group": group, "kind": "Target" }],
        });
        let grant = object("ReferenceGrant", "fleet", "pulls", grant);
        let spec = json!({ "targetSelector": { "matchLabels": { "region": "eu" } }, "registryRef": { "name": "r" } });
        for object in [
            registry("platform", "r", "none"),
            object("RegistryBinding", "platform", "eu", spec),
            grant.clone(),
        ] {
            sim.server.install(object).unwrap();
        }
        pass(MOMENT).await;
        assert_eq!(binding().2, "0 Targets match spec.targetSelector");
        label("region", "eu").await;
        assert_eq!(binding().2, "1 Target matches spec.targetSelector");
        assert!(message(&sim).contains("no such chart"), "{}", message(&sim));
        let login = Credentials::Basic { username: "solar".into(), password: "solar-dev".into() };
        let endpoint = Endpoint::anonymous(REGISTRY, true).with_credentials(login);
        let artifact = Artifact::chart(&b"{}"[..], &b"web"[..], &Default::default());
        sim.store.client("user").push(&endpoint, "charts/web", "1.0.0", &artifact).await.unwrap();
        pass(Duration::from_secs(600)).await;
        assert_eq!(state(&sim), "True UpToDate");

        // Mistakes take no Secret from the chart.
        let tags = sim.tags();
        let expressions = |it: Value| json!({ "spec": { "targetSelector": { "matchExpressions": it } } });
        change("registrybindings", "platform", "eu", expressions(json!([{ "key": "a", "operator": "Is" }])))
            .await;
        assert_eq!([binding().1, target().1], ["InvalidSelector", "MissingRegistryBinding"]);
        assert_eq!((&cause()["kind"], &cause()["name"]), (&json!("RegistryBinding"), &json!("eu")));
        change("registrybindings", "platform", "eu", expressions(Value::Null)).await;
        assert_eq!([binding().1, target().1], ["Resolved", "Ready"]);
        sim.delete(&format!("{HERE}/referencegrants/pulls")).await;
        pass(Duration::from_secs(3_600)).await;
        assert_eq!([binding().1, target().1], ["NotGranted", "MissingRegistryBinding"]);
        sim.server.install(grant).unwrap();
        pass(MOMENT).await;
        assert_eq!([binding().1, target().1], ["Resolved", "Ready"]);
        assert_eq!(sim.tags(), tags);

        label("region", "us").await;
        assert_eq!(binding().2, "0 Targets match spec.targetSelector");
        assert!(message(&sim).contains("401 Unauthorized"), "{}", message(&sim));
    });
}

#[test]
fn a_suspended_target_is_not_installed_once_its_release_has_changed() {
    on_paused_time(|| async {
        let (sim, _) = up_to_date().await;
        let suspend = json!({ "metadata": { "annotations": { "solar.opendefense.cloud/suspend": "true" } } });
        sim.patch("targets", "fleet", "one", suspend).await;
        pass(MOMENT).await;
        assert_eq!(state(&sim), "True UpToDate");
        change(&sim, 2).await;
        assert_eq!((&*state(&sim), counts(&sim)), ("False Installing", json!([0, 1, 0, 0])));
    });
}

#[test]
fn heartbeats_cost_no_write_and_no_reconcile_and_their_absence_is_silence() {
    on_paused_time(|| async {
        let (server, store) = test_servers();
        let sim = Simulation::over(server, store, without_passivation());
        install_platform(&sim);
        install_target(&sim, "one", "charts");
        sim.until("the Target is ready", Simulation::all_ready).await;
        let report = install(&sim, "one");
        send(&sim, "one", &report).await;
        pass(Duration::from_mins(1)).await;
        let key = ActorKey::new(TARGET, ObjectName::new("fleet", "one"));
        let cost = || (writes(&sim), sim.running.app.actors.snapshot(&key).unwrap().reconciles);
        let before = cost();
        for _ in 0..12 {
            pass(Duration::from_mins(5)).await;
            send(&sim, "one", &report).await;
        }
        pass(Duration::from_secs(890)).await;
        assert_eq!((cost(), &*state(&sim)), (before, "True UpToDate"));
        pass(Duration::from_secs(10)).await;
        assert_eq!((&*state(&sim), counts(&sim)), ("Unknown Silent", json!([0, 0, 0, 1])));
        assert_eq!(warnings(&sim), ["Silent"]);
        send(&sim, "one", &report).await;
        assert_eq!((&*state(&sim), counts(&sim)), ("True UpToDate", json!([1, 0, 0, 0])));

        sim.patch("targets", "fleet", "one", json!({ "spec": { "reportInterval": "1d" } })).await;
        pass(Duration::from_hours(71)).await;
        assert_eq!(state(&sim), "True UpToDate");
        pass(Duration::from_hours(2)).await;
        assert_eq!(state(&sim), "Unknown Silent");
    });
}

#[test]
fn an_older_report_does_not_replace_a_newer_one_even_across_a_restart() {
    on_paused_time(|| async {
        let (mut sim, report) = up_to_date().await;
        pass(Duration::from_mins(2)).await;
        send(&sim, "one", &failing(report.clone(), "why")).await;
        try_send(&sim, "one", &report, -60).await.unwrap();
        assert_eq!([state(&sim), problem(&sim, "one")], ["False Failed", "Outdated"]);
        kill_and_start(&mut sim, "controller", "controller-2", options());
        pass(MOMENT).await;
        assert_eq!([state(&sim), problem(&sim, "one")], ["Unknown Silent", "Outdated"]);
        let before = sim.tags();
        change(&sim, 2).await;
        assert!(sim.tags().is_superset(&before), "the lost report may have named them");
        send(&sim, "one", &install(&sim, "one")).await;
        assert_eq!([state(&sim), problem(&sim, "one")], ["True UpToDate", ""]);
    });
}

#[test]
fn after_a_revert_an_earlier_report_with_the_same_chart_does_not_count() {
    on_paused_time(|| async {
        let (sim, first) = up_to_date().await;
        change(&sim, 2).await;
        change(&sim, 1).await;
        let reverted = install(&sim, "one");
        assert_eq!(reverted.releases, first.releases);
        assert_eq!([state(&sim), installed(&sim, "Release", "web")], ["False Installing"; 2]);
        send(&sim, "one", &reverted).await;
        assert_eq!([state(&sim), installed(&sim, "Release", "web")], ["True UpToDate"; 2]);

        // The change of something else leaves the Release installed.
        sim.patch("targets", "fleet", "one", json!({ "spec": { "userdata": { "a": 1 } } })).await;
        pass(MOMENT).await;
        assert_eq!([state(&sim), installed(&sim, "Release", "web")], ["False Installing", "True UpToDate"]);
    });
}

#[test]
fn a_stray_404_loses_no_report() {
    on_paused_time(|| async {
        let (sim, _) = up_to_date().await;
        sim.server
            .add_fault(FaultRule::new(Fault::status(404, "NotFound", "a proxy")).resource("targetreports"));
        sim.server.cut_watches(|_| true);
        pass(Duration::from_mins(1)).await;
        assert_eq!(state(&sim), "True UpToDate");
    });
}

#[test]
fn the_delay_of_an_installation_leaves_out_the_time_of_a_failure_and_of_a_suspension() {
    on_paused_time(|| async {
        let (sim, report) = up_to_date().await;
        let minutes = || {
            sim.running.app.cache.read().installations().longest_delay(sim.running.app.clock.wall()).as_secs()
                / 60
        };
        send(&sim, "one", &failing(report, "why")).await;
        pass(Duration::from_mins(6)).await;
        change(&sim, 2).await;
        pass(Duration::from_mins(7)).await;
        assert_eq!(minutes(), 2);
        let suspend = json!({ "metadata": { "annotations": { "solar.opendefense.cloud/suspend": "true" } } });
        sim.patch("targets", "fleet", "one", suspend).await;
        pass(MOMENT).await;
        assert_eq!(minutes(), 0);
    });
}

#[test]
fn a_report_from_the_future_neither_keeps_a_cluster_alive_nor_locks_out_later_reports() {
    on_paused_time(|| async {
        let (sim, report) = up_to_date().await;
        try_send(&sim, "one", &report, 365 * 86_400).await.unwrap();
        assert_eq!([state(&sim), problem(&sim, "one")], ["True UpToDate", "ClockAhead"]);
        pass(Duration::from_mins(10)).await;
        sim.patch("targetreports", "fleet", "one", json!({ "metadata": { "labels": { "a": "b" } } })).await;
        pass(Duration::from_mins(5)).await;
        assert_eq!(state(&sim), "Unknown Silent");
        send(&sim, "one", &failing(report, "why")).await;
        assert_eq!([state(&sim), problem(&sim, "one")], ["False Failed", ""]);
    });
}

#[test]
fn the_report_of_a_missing_or_an_earlier_target_does_not_count() {
    for knows_uid in [false, true] {
        on_paused_time(move || async move {
            let (sim, mut report) = up_to_date().await;
            let uid = sim.server.get_object("Target", "fleet", "one").unwrap()["metadata"]["uid"].take();
            report.target_uid = uid.as_str().filter(|_| knows_uid).map(Into::into);
            send(&sim, "one", &report).await;
            delete_target(&sim, "one").await;
            sim.until("a report keeps no chart of a deleted Target", |sim| sim.tags().is_empty()).await;
            pass(MOMENT).await;
            assert_eq!(problem(&sim, "one"), "TargetNotFound");
            install_target(&sim, "one", "charts");
            sim.until("the Target is ready", Simulation::all_ready).await;
            pass(MOMENT).await;
            assert_eq!([state(&sim), problem(&sim, "one")], ["Unknown Silent", "EarlierTarget"]);
            send(&sim, "one", &install(&sim, "one")).await;
            assert_eq!([state(&sim), problem(&sim, "one")], ["True UpToDate", ""]);
        });
    }
}

#[test]
fn an_invalid_entry_is_named_is_no_success_and_keeps_the_charts() {
    on_paused_time(|| async {
        let (sim, first) = up_to_date().await;
        let tags = sim.tags();
        change(&sim, 2).await;
        let good = install(&sim, "one");
        for mut report in [first, good.clone()] {
            report.releases[0].app_version = Some("x".repeat(1 << 19));
            send(&sim, "one", &report).await;
            pass(Duration::from_mins(5)).await;
            assert_eq!([state(&sim), problem(&sim, "one")], ["False Failed", "InvalidEntry"]);
            let fault = "spec.releases[0].appVersion must have at most 253 characters";
            assert_eq!(
                message(&sim),
                format!("Release fleet/web is not reported correctly by the agent on the cluster: {fault}")
            );
            assert!(sim.condition("TargetReport", "fleet", "one", "Problem").unwrap().2.contains(fault));
            assert_eq!(counts(&sim)[0], 0);
            assert!(tags.iter().all(|tag| sim.tags().contains(tag)), "{:?}", sim.tags());
        }
        send(&sim, "one", &good).await;
        assert_eq!([state(&sim), problem(&sim, "one")], ["True UpToDate", ""]);
    });
}

#[test]
fn an_entry_without_a_name_shows_no_removal() {
    on_paused_time(|| async {
        let (sim, _) = up_to_date().await;
        sim.delete("/apis/solar.opendefense.cloud/v1alpha1/namespaces/fleet/releasebindings/one-web").await;
        let status =
            |sim: &Simulation| sim.server.get_object("Target", "fleet", "one").unwrap()["status"].clone();
        sim.until("the chart lacks the workload", |sim| status(sim)["bootstrapVersion"] == 2).await;
        pass(MOMENT).await;
        let gone = install(&sim, "one");
        let nameless = ReportedChart { digest: Some("wrong".to_owned()), ..ReportedChart::default() };
        send(&sim, "one", &TargetReportSpec { releases: vec![nameless], ..gone.clone() }).await;
        assert_eq!(status(&sim)["leaving"], json!(["fleet/web"]));
        send(&sim, "one", &gone).await;
        assert_eq!(status(&sim)["leaving"], Value::Null);
    });
}

#[test]
fn oversized_reports_are_refused_and_foreign_text_is_escaped() {
    on_paused_time(|| async {
        let (sim, report) = up_to_date().await;
        let many = TargetReportSpec { releases: vec![ReportedChart::default(); 2_001], ..report.clone() };
        assert!(try_send(&sim, "one", &many, 0).await.unwrap_err().contains("spec.releases"));
        assert_eq!(state(&sim), "True UpToDate");
        let mut large = failing(report.clone(), &"x".repeat(1_000));
        large.releases = vec![large.releases[0].clone(); 1_000];
        send(&sim, "one", &large).await;
        assert_eq!(problem(&sim, "one"), "Oversized");
        assert!(message(&sim).starts_with("1000 charts have a problem. "));
        send(&sim, "one", &failing(report, "<b>\x1b[2J\nCause: \u{202e}")).await;
        assert_eq!(message(&sim), r"Release fleet/web fails on the cluster: <b>\u001b[2J Cause: \u202e");
    });
}

#[test]
fn a_report_keeps_the_charts_that_it_names_but_only_those_of_its_own_target() {
    on_paused_time(|| async {
        let (sim, first) = up_to_date().await;
        install_target(&sim, "two", "charts");
        pass(MOMENT).await;
        let (before, of_two) = (sim.tags(), install(&sim, "two"));
        let mut greedy = first;
        greedy.releases.extend(of_two.bootstrap);
        send(&sim, "one", &greedy).await;
        change(&sim, 2).await;
        pass(Duration::from_hours(2)).await;
        let deleted: Vec<_> = before.difference(&sim.tags()).cloned().collect();
        assert_eq!(deleted, ["fleet/bootstrap-two:v0.0.1"]);
        send(&sim, "one", &install(&sim, "one")).await;
        sim.until("the old charts are deleted", |sim| sim.tags().is_disjoint(&before)).await;
    });
}

#[test]
fn a_release_counts_its_targets_and_keeps_the_numbers_across_a_restart() {
    on_paused_time(|| async {
        let mut sim = ready().await;
        for name in ["two", "three", "four"] {
            install_target(&sim, name, "charts");
        }
        pass(MOMENT).await;
        assert_eq!(counts(&sim), json!([null, null, null, null]), "no Target reports");
        send(&sim, "three", &install(&sim, "three")).await;
        change(&sim, 2).await;
        send(&sim, "one", &install(&sim, "one")).await;
        send(&sim, "two", &failing(install(&sim, "two"), "why")).await;
        assert_eq!(
            (counts(&sim), &*installed(&sim, "Release", "web")),
            (json!([1, 1, 1, 1]), "False Failed")
        );

        sim.server.reset_requests();
        kill_and_start(&mut sim, "controller", "controller-2", options());
        pass(Duration::from_mins(3)).await;
        assert_eq!(writes(&sim), 0);
        for name in ["two", "three", "four"] {
            delete_target(&sim, name).await;
        }
        pass(MOMENT).await;
        assert_eq!(
            (counts(&sim), &*installed(&sim, "Release", "web")),
            (json!([1, 0, 0, 0]), "True UpToDate")
        );
    });
}

#[test]
fn a_release_is_not_installed_while_its_targets_have_not_seen_its_change() {
    on_paused_time(|| async {
        let (sim, _) = up_to_date().await;
        // The Target's actor is stuck in a write.
        sim.server.add_fault(
            FaultRule::new(Fault::Hang).actor("controller").resource("targets").subresource("status"),
        );
        sim.patch("targets", "fleet", "one", json!({ "spec": { "reportInterval": "6m" } })).await;
        pass(MOMENT).await;
        change(&sim, 2).await;
        assert_eq!([state(&sim), installed(&sim, "Release", "web")], ["True UpToDate", "False Installing"]);
    });
}

#[test]
fn a_change_costs_at_most_two_more_writes_of_the_target() {
    let writes_for_a_change = |reports: bool| {
        on_paused_time(move || async move {
            let (server, store) = test_servers();
            let sim =
                Simulation::over(server, store, Options { target: Options::default().target, ..options() });
            install_platform(&sim);
            install_target(&sim, "one", "charts");
            pass(Duration::from_mins(5)).await;
            if reports {
                send(&sim, "one", &install(&sim, "one")).await;
            }
            sim.server.reset_requests();
            change(&sim, 2).await;
            if reports {
                let done = install(&sim, "one");
                let mut progress = done.clone();
                progress.releases[0].state = ChartState::Installing;
                for report in [&TargetReportSpec { releases: Vec::new(), ..done.clone() }, &progress, &done] {
                    send(&sim, "one", report).await;
                }
            }
            // The status of a Release is written once for all its Targets.
            let requests = sim.server.requests().into_iter();
            requests
                .filter(|it| &*it.actor == "controller" && it.verb.is_write() && &*it.resource != "releases")
                .count()
        })
    };
    assert_eq!(writes_for_a_change(true), writes_for_a_change(false) + 2);
}

#[test]
fn without_the_crd_of_reports_everything_else_works() {
    on_paused_time(|| async {
        let epoch = "2026-01-01T00:00:00Z".parse().unwrap();
        let server = Server::builder().clock(std::sync::Arc::new(TokioClock::starting_at(epoch))).build();
        let (reports, others): (Vec<_>, Vec<_>) =
            solar_api::crds().into_iter().partition(|it| it.spec.names.kind == "TargetReport");
        for crd in others {
            server.apply_crd(crd).unwrap();
        }
        let sim = Simulation::over(server, test_servers().1, options());
        install_platform(&sim);
        install_target(&sim, "one", "charts");
        sim.until("the Target is ready", Simulation::all_ready).await;
        pass(Duration::from_mins(5)).await;
        assert_eq!(*sim.running.state.borrow(), solar_controller::actors::root::State::Running);
        assert!(
            sim.running
                .app
                .observed
                .watches()
                .values()
                .all(|it| it.interruption(tokio::time::Instant::now()).is_none())
        );
        sim.server.apply_crd(&reports[0]).unwrap();
        send(&sim, "one", &install(&sim, "one")).await;
        sim.until("the report counts", |sim| state(sim) == "True UpToDate").await;
    });
}

#[test]
fn without_the_permission_for_reports_changes_go_on_and_no_chart_of_a_cluster_is_deleted() {
    on_paused_time(|| async {
        let (mut sim, _) = up_to_date().await;
        let before = sim.tags();
        let forbidden = Fault::status(403, "Forbidden", "no role allows it");
        sim.server.add_fault(FaultRule::new(forbidden).verb(Verb::List).resource("targetreports"));
        kill_and_start(&mut sim, "controller", "controller-2", options());
        change(&sim, 2).await;
        pass(Duration::from_mins(2)).await;
        assert!(
            sim.all_ready() && sim.tags().is_superset(&before) && sim.tags().len() == 4,
            "{:?}",
            sim.tags()
        );
        assert_eq!(message(&sim), "The controller may not list TargetReports: correct its role");
        assert_eq!(counts(&sim), json!([0, 0, 0, 1]));
        sim.server.set_faults(FaultPlan::default());
        sim.until("the report counts again", |sim| state(sim) == "False Installing").await;
    });
}

#[test]
fn a_report_from_the_cluster_of_another_target_does_not_count() {
    on_paused_time(|| async {
        let (sim, report) = up_to_date().await;
        for (url, expected) in [
            ("oci://host/fleet/bootstrap-two", ("Unknown Silent", "OtherTarget")),
            ("oci://host/other/bootstrap-one", ("Unknown Silent", "OtherTarget")),
            ("oci://mirror/solar/host_5000/fleet/bootstrap-one", ("True UpToDate", "")),
        ] {
            send(&sim, "one", &TargetReportSpec { bootstrap_url: Some(url.into()), ..report.clone() }).await;
            assert_eq!((&*state(&sim), &*problem(&sim, "one")), expected, "{url}");
            assert_eq!(installed(&sim, "Release", "web"), expected.0);
        }
    });
}

#[test]
fn two_clusters_that_report_in_turn_are_named_but_a_restarted_agent_is_not() {
    on_paused_time(|| async {
        let (sim, good) = up_to_date().await;
        let bad = failing(good.clone(), "out of memory");
        for (reporter, report, expected) in [
            ("first", &good, "True UpToDate"),
            ("second", &bad, "False Failed"),
            ("third", &good, "True UpToDate"),
            ("clone", &bad, "False Failed"),
            ("third", &good, "Unknown Silent"),
            ("third", &good, "Unknown Silent"),
            ("clone", &bad, "Unknown Silent"),
            ("third", &good, "Unknown Silent"),
        ] {
            send(&sim, "one", &TargetReportSpec { reporter: Some(reporter.into()), ..report.clone() }).await;
            assert_eq!(state(&sim), expected, "{reporter}");
        }
        assert!(
            message(&sim).starts_with("Two clusters report") && problem(&sim, "one") == "SeveralClusters"
        );
        for _ in 0..3 {
            pass(Duration::from_mins(5)).await;
            send(&sim, "one", &TargetReportSpec { reporter: Some("third".into()), ..good.clone() }).await;
        }
        assert_eq!((&*state(&sim), &*problem(&sim, "one")), ("True UpToDate", ""));
    });
}

#[test]
fn a_failure_stays_visible_after_a_newer_edit() {
    on_paused_time(|| async {
        let (sim, report) = up_to_date().await;
        change(&sim, 2).await;
        send(&sim, "one", &failing(report, "out of memory")).await;
        assert_eq!(state(&sim), "False Installing");
        let said = message(&sim);
        assert!(
            said.ends_with("An earlier chart of Release fleet/web fails on the cluster: out of memory"),
            "{said}"
        );
    });
}

#[test]
fn a_chart_that_a_cluster_cannot_fetch_is_checked_and_pushed_again_at_once() {
    on_paused_time(|| async {
        for lost in ["bootstrap-one", "release-web"] {
            let sim = test_support::scene::ready_checking_tags_every(Duration::from_hours(6)).await;
            let (mut report, tags) = (install(&sim, "one"), sim.tags());
            send(&sim, "one", &report).await;
            let (repository, tag) =
                tags.iter().find(|it| it.contains(lost)).unwrap().split_once(':').unwrap();
            let login =
                oci_registry::Credentials::Basic { username: "solar".into(), password: "solar-dev".into() };
            let endpoint =
                oci_registry::Endpoint::anonymous(test_support::REGISTRY, true).with_credentials(login);
            sim.store
                .client("user")
                .delete(&endpoint, repository, &oci_registry::Reference::tag(tag))
                .await
                .unwrap();
            pass(MOMENT).await;
            assert_ne!(sim.tags(), tags);
            let chart = if lost == "release-web" {
                &mut report.releases[0]
            } else {
                report.bootstrap.as_mut().unwrap()
            };
            chart.state = ChartState::FetchFailed;
            send(&sim, "one", &report).await;
            assert_eq!(sim.tags(), tags, "{lost}");
        }
    });
}
