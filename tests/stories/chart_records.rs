//! What a bootstrap chart records about its cluster, and what a new management cluster makes of that.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use oci_embedded::{Access, Fault, RegistryOperation, RegistryStore};
use oci_registry::{Artifact, Endpoint, Reference};
use serde_json::{Value, json};
use solar_api::names::{LOGIN_ANNOTATION, REVOKED_ANNOTATION, SUSPEND_ANNOTATION};
use solar_api::{ChartRecord, TargetReportSpec};
use solar_controller::agent;
use solar_controller::cli::dev::cluster::{SimulatedCluster, StoredCharts};
use solar_core::naming::object::ObjectName;
use test_support::scene::{
    HERE, delete_target, install_platform, install_target, is_ready, object, pass, ready,
};
use test_support::signing::{signing_secret, signs};
use test_support::{REGISTRY, Simulation, on_paused_time, options, published, test_servers};

const BOOTSTRAPS: &str = "fleet/bootstrap-one";
const MINUTE: Duration = Duration::from_mins(1);

fn status(sim: &Simulation) -> Value {
    sim.server.get_object("Target", "fleet", "one").unwrap()["status"].take()
}

/// Returns the highest bootstrap version in the registry, with the record in its manifest.
fn newest(sim: &Simulation) -> (u32, ChartRecord) {
    let read = |version| {
        Some((version, sim.store.manifest(BOOTSTRAPS, &Reference::tag(format!("v0.0.{version}")))?))
    };
    let (version, manifest) = (1..20).rev().find_map(read).unwrap();
    (version, solar_render::record_of_manifest(&manifest).unwrap())
}

/// Returns the highest version, and whether its chart says that the cluster had reported, with the key and the login.
fn recorded(sim: &Simulation) -> String {
    let (version, ChartRecord { had_reported, agent_key, login, .. }) = newest(sim);
    let words = [Some(version.to_string()), had_reported.then(|| "reported".into()), agent_key, login];
    words.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

/// Lets the cluster install the current chart, and report it. Without a `key`, the report is a carried one.
async fn report(sim: &Simulation, key: Option<&str>) {
    let mut cluster = SimulatedCluster::default();
    cluster.install(status(sim)["chartURL"].as_str().unwrap(), &StoredCharts(vec![&sim.store]));
    let spec = TargetReportSpec {
        observed_at: Some(Time(sim.running.app.clock.wall())),
        reporter: key.map(|_| "agent".into()),
        agent_key: key.map(Into::into),
        ..cluster.report(false)
    };
    agent::store(&sim.client, &ObjectName::new("fleet", "one"), spec).await.unwrap();
    pass(MINUTE).await;
}

async fn annotate(sim: &Simulation, key: &str, value: &str) {
    sim.patch("targets", "fleet", "one", json!({ "metadata": { "annotations": { key: value } } })).await;
    pass(MINUTE).await;
}

async fn edit(sim: &Simulation, spec: Value) {
    sim.patch("releases", "fleet", "web", json!({ "spec": spec })).await;
    pass(MINUTE).await;
}

async fn sign_with(sim: &Simulation, key: &str) {
    sim.server.install(signing_secret("fleet", &[key])).unwrap();
    sim.patch("registries", "fleet", "charts", signs()).await;
    pass(MINUTE).await;
}

/// Ends a management cluster, and returns its registry.
async fn lose(sim: Simulation) -> RegistryStore {
    let store = sim.store.clone();
    store.set_access(Access::Open);
    sim.shut_down().await;
    store
}

/// Builds a management cluster from the same manifests, with this signing key.
async fn rebuild(store: RegistryStore, key: Option<&str>) -> Simulation {
    let sim = Simulation::over(test_servers().0, store, options());
    install_platform(&sim);
    if let Some(key) = key {
        sign_with(&sim, key).await;
    }
    install_target(&sim, "one", "charts");
    pass(3 * MINUTE).await;
    sim
}

fn installed(sim: &Simulation) -> [String; 2] {
    [("Target", "one"), ("Release", "web")].map(|(kind, name)| {
        sim.condition(kind, "fleet", name, "Installed").map(|it| it.1).unwrap_or_default()
    })
}

fn failure(sim: &Simulation) -> String {
    let (_, reason, message) = sim.condition("Target", "fleet", "one", "Ready").unwrap();
    format!("{reason}: {message}")
}

#[test]
fn a_key_is_recorded_at_once_but_a_report_only_with_the_next_chart() {
    on_paused_time(|| async {
        let sim = ready().await;
        report(&sim, None).await;
        assert_eq!(recorded(&sim), "1");
        edit(&sim, json!({ "values": { "replicaCount": 2 } })).await;
        assert_eq!(recorded(&sim), "2 reported");

        report(&sim, Some("first")).await;
        assert_eq!(recorded(&sim), "3 reported first");
        report(&sim, Some("first")).await;
        report(&sim, Some("second")).await;
        assert_eq!(recorded(&sim), "4 reported second", "only the key tells the last two reports apart");
        report(&sim, None).await;
        report(&sim, Some("no key\n")).await;
        assert_eq!(recorded(&sim), "4 reported second");
        assert_eq!((&status(&sim)["agentKey"], installed(&sim)[0].as_str()), (&json!("second"), "UpToDate"));
        sim.shut_down().await;
    });
}

#[test]
fn after_a_rebuild_a_cluster_that_used_to_report_is_silent_until_it_reports() {
    on_paused_time(|| async {
        let old = ready().await;
        report(&old, Some("key")).await;
        let sim = rebuild(lose(old).await, None).await;
        assert_eq!(installed(&sim), ["Silent"; 2], "{}", sim.describe());
        assert_eq!(status(&sim)["agentKey"], "key");
        assert_eq!(status(&sim)["writer"].as_str(), newest(&sim).1.writer.as_deref());

        // `recover` creates the report before the agent can write to it.
        sim.server.install(object("TargetReport", "fleet", "one", json!({}))).unwrap();
        pass(MINUTE).await;
        let release = sim.server.get_object("Release", "fleet", "web").unwrap();
        assert_eq!(release["status"]["summary"]["state"], "Silent");

        let sim = rebuild(lose(sim).await, None).await;
        assert_eq!(
            installed(&sim),
            ["Silent"; 2],
            "the record outlives a management cluster that had no report"
        );
        report(&sim, Some("key")).await;
        assert_eq!(installed(&sim), ["UpToDate"; 2]);
        sim.shut_down().await;
    });
}

#[test]
fn a_login_is_delivered_while_a_release_is_held_and_a_revocation_clears_the_record() {
    on_paused_time(|| async {
        let sim = ready().await;
        report(&sim, Some("key")).await;
        edit(&sim, json!({ "componentVersionRef": { "name": "missing" } })).await;
        annotate(&sim, LOGIN_ANNOTATION, "sealed").await;
        assert_eq!(status(&sim)["held"][0]["release"], "fleet/web");
        assert_eq!(recorded(&sim), "3 reported key sealed");
        annotate(&sim, LOGIN_ANNOTATION, &"x".repeat(ChartRecord::MAX_LOGIN + 1)).await;
        assert_eq!(recorded(&sim), "4 reported key", "a login that no chart can carry stops nothing");

        annotate(&sim, REVOKED_ANNOTATION, &sim.running.app.clock.wall().to_string()).await;
        assert_eq!((recorded(&sim), &status(&sim)["agentKey"]), ("5".into(), &Value::Null));
        let sim = rebuild(lose(sim).await, None).await;
        assert_eq!((installed(&sim), &status(&sim)["agentKey"]), (Default::default(), &Value::Null));
        sim.shut_down().await;
    });
}

#[test]
fn a_suspended_target_records_a_revocation_and_delivers_nothing_else() {
    on_paused_time(|| async {
        let sim = ready().await;
        report(&sim, Some("key")).await;
        let workloads = |sim: &Simulation| {
            let mut cluster = SimulatedCluster::default();
            cluster.install(status(sim)["chartURL"].as_str().unwrap(), &StoredCharts(vec![&sim.store]));
            cluster
                .model()
                .releases()
                .filter_map(|it| it.workload)
                .map(|it| it.values.clone())
                .collect::<Vec<_>>()
        };
        let before = workloads(&sim);
        annotate(&sim, SUSPEND_ANNOTATION, "true").await;
        edit(&sim, json!({ "values": { "replicaCount": 2 } })).await;
        sim.patch("targets", "fleet", "one", json!({ "spec": { "userdata": { "site": "new" } } })).await;
        annotate(&sim, REVOKED_ANNOTATION, &sim.running.app.clock.wall().to_string()).await;
        pass(20 * MINUTE).await;
        assert_eq!((recorded(&sim), &status(&sim)["bootstrapVersion"]), ("3".into(), &json!(3)));
        assert_eq!((before.len(), workloads(&sim)), (1, before));
        let sim = rebuild(lose(sim).await, None).await;
        assert_eq!(status(&sim)["agentKey"], Value::Null);
        sim.shut_down().await;
    });
}

#[test]
fn a_target_that_is_created_again_only_has_a_key_once_its_agent_reports_it() {
    on_paused_time(|| async {
        let sim = ready().await;
        report(&sim, Some("leaked")).await;
        delete_target(&sim, "one").await;
        sim.delete(&format!("{HERE}/targetreports/one")).await;
        pass(MINUTE).await;
        install_target(&sim, "one", "charts");
        pass(3 * MINUTE).await;
        assert_eq!((recorded(&sim), &status(&sim)["agentKey"]), ("3".into(), &Value::Null));
        report(&sim, Some("new")).await;
        assert_eq!(recorded(&sim), "4 reported new");
        sim.shut_down().await;
    });
}

#[test]
fn a_key_is_only_taken_from_a_chart_with_a_valid_signature() {
    for (signed_with, expected) in
        [(Some("ours"), json!("key")), (Some("theirs"), Value::Null), (None, Value::Null)]
    {
        on_paused_time(move || async move {
            let old = ready().await;
            if let Some(key) = signed_with {
                sign_with(&old, key).await;
            }
            report(&old, Some("key")).await;
            let sim = rebuild(lose(old).await, Some("ours")).await;
            assert_eq!(status(&sim)["agentKey"], expected, "{signed_with:?}");
            assert_eq!(
                failure(&sim).contains("v0.0.2 is not signed"),
                expected.is_null(),
                "{}",
                failure(&sim)
            );
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_chart_that_cannot_be_read_stops_its_target_until_its_tag_is_deleted() {
    let (name, values) = (("Chart.yaml", "name: bootstrap-one"), "releases: {}\nuserdataJSON: '{}'");
    let with_record = "name: bootstrap-one\nannotations: {solar.opendefense.cloud/record: '{\"writer\": 1}'}";
    let no_release = "releases: {web: 1}\nuserdataJSON: '{}'";
    for artifact in [
        Artifact::chart("{}", "no archive", &BTreeMap::new()),
        published::chart(&[name, ("values.yaml", no_release)]),
        published::chart(&[("Chart.yaml", with_record), ("values.yaml", values)]),
    ] {
        on_paused_time(move || async move {
            let store = lose(ready().await).await;
            store
                .client("other")
                .push(&Endpoint::anonymous(REGISTRY, true), BOOTSTRAPS, "v0.0.2", &artifact)
                .await
                .unwrap();
            let sim = rebuild(store, None).await;
            let failure = failure(&sim);
            assert!(failure.starts_with("Failed") && failure.contains("v0.0.2 is damaged"), "{failure}");
            assert_eq!(newest(&sim).0, 2);

            sim.store.remove_tag(BOOTSTRAPS, "v0.0.2");
            sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_chart_that_is_lost_or_refused_is_no_empty_past() {
    for (is_lost, expected) in [(true, "v0.0.1 has lost its content"), (false, "v0.0.1 may not be pulled")] {
        on_paused_time(move || async move {
            let store = lose(ready().await).await;
            if is_lost {
                store.lose_blobs();
            } else {
                let refuse = |is_blob| if is_blob { Fault::status(403, "DENIED") } else { Fault::None };
                store.set_faults(move |it| refuse(it.operation == RegistryOperation::GetBlob));
            }
            let sim = rebuild(store, None).await;
            assert!(failure(&sim).contains(expected), "{}", failure(&sim));
            assert_eq!(newest(&sim).0, 1);
            sim.shut_down().await;
        });
    }
}
