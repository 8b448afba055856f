//! RenderArtifacts and their bindings in the whole system: what a cleanup needs, when it is retried, what it
//! must never delete, and what happens when a user interferes at the wrong moment.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kube_embedded::{Fault as ApiFault, FaultPlan, Verb};
use oci_embedded::{Access, Fault, LogEntry, RegistryOperation};
use serde_json::{Value, json};
use test_support::scene::{
    HERE, RELEASE, Traffic, cleanup_failure, delete_target, install_platform, install_target, is_ready,
    kill_and_start, object, pass, ready, registry, secret, tag, until_all_gone, until_cleanup_fails,
};
use test_support::{REGISTRY, Simulation, on_paused_time, options, start};
use tokio::time::Instant;

/// The longest that "at once" may take.
const AT_ONCE: Duration = Duration::from_secs(5);
/// The longest wait between two attempts, including jitter and the attempt itself.
const NEXT_RETRY: Duration = Duration::from_secs(400);
const GROUP: &str = "solar.opendefense.cloud";

fn is_about_artifacts(event: &Value) -> bool {
    ["regarding", "involvedObject"].iter().any(|field| event[field]["kind"] == "RenderArtifact")
}

/// The messages of Warning events about RenderArtifacts.
pub fn warnings(sim: &Simulation) -> Vec<String> {
    let note = |event: Value| {
        event["note"].as_str().or_else(|| event["message"].as_str()).unwrap_or_default().to_owned()
    };
    let about = |event: &Value| is_about_artifacts(event) && event["type"] == "Warning";
    sim.server.objects("Event").filter(about).map(note).collect()
}

fn events(sim: &Simulation, reason: &str) -> usize {
    let about = |event: &Value| is_about_artifacts(event) && event["reason"] == reason;
    sim.server.objects("Event").filter(about).count()
}

/// A RenderArtifact that a user created.
pub fn user_artifact(name: &str, base_url: &str, repository: &str, tag: &str) -> Value {
    let spec = json!({
        "baseURL": base_url,
        "repository": repository,
        "tag": tag,
        "renderTaskRef": "by-hand",
        "registryRef": { "name": "charts" },
    });
    object("RenderArtifact", "fleet", name, spec)
}

/// A RenderBinding whose owner is not a Target.
pub fn user_binding(name: &str, artifact: &str) -> Value {
    let spec = json!({
        "renderArtifactRef": { "name": artifact },
        "ownerKind": "Person",
        "ownerName": "operator",
        "ownerNamespace": "fleet",
    });
    object("RenderBinding", "fleet", name, spec)
}

fn release_artifact(sim: &Simulation) -> Option<Value> {
    sim.server.objects("RenderArtifact").find(|artifact| artifact["spec"]["repository"] == RELEASE)
}

// ---- what a cleanup needs ----

fn grant(kind: &str, name: &str) -> Value {
    let spec = json!({
        "from": [{ "group": GROUP, "kind": kind, "namespace": "fleet" }],
        "to": [{ "group": GROUP, "kind": "Registry" }],
    });
    object("ReferenceGrant", "platform", name, spec)
}

/// A ready Target whose Registry is in another namespace, with a grant for the Target only.
async fn ready_with_registry_in_another_namespace() -> Simulation {
    let sim = Simulation::new();
    install_platform(&sim);
    sim.server.install(secret("platform", "push", "solar-dev")).unwrap();
    sim.server.install(registry("platform", "shared", "push")).unwrap();
    sim.server.install(grant("Target", "targets")).unwrap();
    let spec = json!({ "renderRegistryRef": { "name": "shared", "namespace": "platform" } });
    sim.server.install(object("Target", "fleet", "one", spec)).unwrap();
    let spec = json!({ "targetRef": { "name": "one" }, "releaseRef": { "name": "web" } });
    sim.server.install(object("ReleaseBinding", "fleet", "one-web", spec)).unwrap();
    sim.until("the Target is ready", Simulation::all_ready).await;
    sim
}

/// Deletes the Target, waits until the cleanup reports `reason`, and lets an hour pass, so that the next
/// retry is minutes away.
async fn until_cleanup_is_deep_in_backoff(sim: &Simulation, reason: &str, parts: &[&str]) {
    delete_target(sim, "one").await;
    let (found, message) = until_cleanup_fails(sim).await;
    assert_eq!(found, reason, "{message}");
    for part in parts {
        assert!(message.contains(part), "{message}");
    }
    assert!(warnings(sim).iter().any(|note| note.contains(parts[0])), "{:?}", warnings(sim));
    pass(Duration::from_secs(3_600)).await;
    assert!(cleanup_failure(sim).is_some(), "it does not give up: {}", sim.describe());
}

async fn suspend(sim: &Simulation) {
    let suspended = json!({ "metadata": { "annotations": { "solar.opendefense.cloud/suspend": "true" } } });
    sim.patch("targets", "fleet", "one", suspended).await;
}

async fn assert_cleanup_ends_at_once(sim: &Simulation) {
    let fixed = Instant::now();
    until_all_gone(sim).await;
    assert!(fixed.elapsed() < AT_ONCE, "it took {:?}", fixed.elapsed());
    assert_eq!(events(sim, "OCICleanupSucceeded"), 2, "one event per tag");
}

/// Whether `wait` fits the backoff after this many failures: doubled each time, minus up to a quarter of
/// jitter.
fn is_backoff(wait: Duration, failures: usize) -> bool {
    let whole = [1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0].get(failures).copied().unwrap_or(300.0);
    // Each attempt begins with up to two rounds of the barrier, of a second each. Each may follow a round of the other artifact.
    (whole * 0.75..=whole + 4.1).contains(&wait.as_secs_f64())
}

/// Why the first push to a mistyped host fails, and what happens until the hostname is corrected.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Typo {
    /// The Secret has no entry for that host.
    NoEntry,
    /// No registry answers at that host.
    NoAnswer,
    /// The same, and the controller restarts.
    NoAnswerAndRestart,
    /// A push has started, and its outcome is unknown.
    LostPush,
    /// The registry rejected a push.
    RefusedPush,
}

/// No status field records that a push has started. Only the process that created the artifact knows that
/// none has.
#[test]
fn the_artifact_of_a_mistyped_hostname_is_deleted_without_a_request_if_no_push_has_started() {
    for (typo, goes) in [
        (Typo::NoEntry, true),
        (Typo::NoAnswer, true),
        (Typo::NoAnswerAndRestart, false),
        (Typo::LostPush, false),
        (Typo::RefusedPush, false),
    ] {
        on_paused_time(move || async move {
            let mut sim = Simulation::new();
            install_platform(&sim);
            if typo != Typo::NoEntry {
                let entry = json!({ "username": "solar", "password": "solar-dev" });
                let config = json!({ "auths": { REGISTRY: entry, "mistyped.example": entry } });
                let mut both = secret("fleet", "push", "solar-dev");
                both["stringData"][".dockerconfigjson"] = json!(config.to_string());
                sim.server.install(both).unwrap();
            }
            let hostname = |host: &str| json!({ "spec": { "hostname": host } });
            sim.patch("registries", "fleet", "charts", hostname("mistyped.example")).await;
            Traffic::with_faults(&sim, move |info| match (typo, info.operation) {
                (Typo::NoAnswer | Typo::NoAnswerAndRestart, _)
                | (Typo::LostPush, RegistryOperation::PutManifest) => Fault::Cut,
                (Typo::RefusedPush, RegistryOperation::PutManifest) => Fault::status(403, "DENIED"),
                _ => Fault::None,
            });
            install_target(&sim, "one", "charts");
            sim.until(&format!("{typo:?}: the push fails"), |sim| {
                sim.condition("Target", "fleet", "one", "ReleasesRendered")
                    .is_some_and(|(_, reason, _)| reason == "ReleaseFailed")
            })
            .await;
            if typo == Typo::NoAnswerAndRestart {
                kill_and_start(&mut sim, "controller", "next", options());
                pass(Duration::from_secs(60)).await;
            }
            let elsewhere = |sim: &Simulation| {
                let mut artifacts = sim.server.objects("RenderArtifact");
                artifacts.find(|it| it["spec"]["baseURL"] == "mistyped.example")
            };
            let name = elsewhere(&sim).unwrap()["metadata"]["name"].as_str().unwrap().to_owned();
            sim.store.set_faults(|info| if info.host == REGISTRY { Fault::None } else { Fault::Cut });
            sim.patch("registries", "fleet", "charts", hostname(REGISTRY)).await;
            sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
            sim.store.clear_log();
            pass(Duration::from_secs(600)).await;
            let operations: BTreeSet<_> =
                sim.store.log().iter().filter(|it| it.host != REGISTRY).map(|it| it.operation).collect();
            assert!(
                operations.iter().all(|operation| *operation == RegistryOperation::Ping),
                "{typo:?}: {operations:?}"
            );
            assert_eq!(elsewhere(&sim).is_none(), goes, "{typo:?}: {}", sim.describe());
            let said =
                sim.condition("RenderArtifact", "fleet", &name, "OCICleanup").map(|(_, reason, _)| reason);
            assert_eq!(said, (!goes).then(|| "AuthFailed".to_owned()), "{typo:?}");
            assert_eq!(warnings(&sim).is_empty(), goes, "{typo:?}: {:?}", warnings(&sim));
            assert_eq!(events(&sim, "OCICleanupSkipped"), usize::from(goes), "{typo:?}");
            assert_eq!(sim.tags().len(), 2, "{typo:?}: {:?}", sim.tags());
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_failed_cleanup_is_retried_with_backoff_from_one_second_to_five_minutes() {
    on_paused_time(|| async {
        let sim = ready().await;
        sim.store.set_access(Access::Open);
        let traffic = Traffic::with_faults(&sim, |info| match info.operation {
            RegistryOperation::DeleteTag => Fault::status(503, ""),
            _ => Fault::None,
        });
        delete_target(&sim, "one").await;
        pass(Duration::from_secs(2 * 3_600)).await;
        let seen = traffic.seen();
        let deletes = seen
            .iter()
            .filter(|it| it.info.operation == RegistryOperation::DeleteTag && it.info.repository == RELEASE);
        let tried: Vec<Instant> = deletes.map(|it| it.at).collect();
        let waits: Vec<Duration> = tried.windows(2).map(|pair| pair[1] - pair[0]).collect();
        for (failures, wait) in waits.iter().enumerate() {
            assert!(is_backoff(*wait, failures), "wait {failures} is {wait:?} of {waits:?}");
        }
        assert!(waits.len() > 25, "it never gives up: {waits:?}");
        assert!(waits[9..].windows(2).any(|pair| pair[0] != pair[1]), "with jitter: {waits:?}");
        sim.store.clear_faults();
        let back = Instant::now();
        until_all_gone(&sim).await;
        assert!(back.elapsed() <= Duration::from_secs(301), "{:?}", back.elapsed());
        sim.shut_down().await;
    });
}

/// This is what the `AuthFailed` message advises after the hostname of a Registry was changed.
#[test]
fn creating_a_registry_with_the_former_hostname_retries_the_cleanup_at_once() {
    on_paused_time(|| async {
        let sim = ready().await;
        suspend(&sim).await;
        let moved = json!({ "spec": { "hostname": "moved.example" } });
        sim.patch("registries", "fleet", "charts", moved).await;
        until_cleanup_is_deep_in_backoff(&sim, "AuthFailed", &["create another Registry with the hostname"])
            .await;
        sim.server.install(registry("fleet", "old", "push")).unwrap();
        assert_cleanup_ends_at_once(&sim).await;
        sim.shut_down().await;
    });
}

#[test]
fn a_cleanup_without_a_secret_is_anonymous_and_adding_a_secret_retries_it_at_once() {
    on_paused_time(|| async {
        let sim = ready().await;
        suspend(&sim).await;
        sim.patch("registries", "fleet", "charts", json!({ "spec": { "solarSecretRef": null } })).await;
        let advice = "name a Secret with credentials in spec.solarSecretRef of Registry fleet/charts";
        until_cleanup_is_deep_in_backoff(&sim, "DeleteFailed", &[advice, "401", REGISTRY]).await;
        let given = json!({ "spec": { "solarSecretRef": { "name": "push" } } });
        sim.patch("registries", "fleet", "charts", given).await;
        assert_cleanup_ends_at_once(&sim).await;
        sim.shut_down().await;
    });
}

#[test]
fn a_cleanup_never_uses_the_account_of_a_registry_that_nothing_has_named() {
    for (secret, reason) in [(Value::Null, "DeleteFailed"), (json!({ "name": "gone" }), "AuthFailed")] {
        on_paused_time(move || async move {
            let sim = ready().await;
            let tags = sim.tags();
            sim.server.install(registry("fleet", "admin", "push")).unwrap();
            sim.patch("registries", "fleet", "charts", json!({ "spec": { "solarSecretRef": secret } })).await;
            until_cleanup_is_deep_in_backoff(&sim, reason, &["Secret"]).await;
            assert_eq!(sim.tags(), tags);
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_changed_hostname_gets_no_cleanup_request_and_changing_it_back_retries_at_once() {
    on_paused_time(|| async {
        let sim = ready().await;
        suspend(&sim).await;
        let hostname = |host: &str| json!({ "spec": { "hostname": host } });
        sim.patch("registries", "fleet", "charts", hostname("moved.example")).await;
        let requests = sim.store.log().len();
        until_cleanup_is_deep_in_backoff(
            &sim,
            "AuthFailed",
            &["has the hostname moved.example", "set the hostname back"],
        )
        .await;
        assert_eq!(sim.store.log().len(), requests, "no request is sent");
        sim.patch("registries", "fleet", "charts", hostname(REGISTRY)).await;
        assert_cleanup_ends_at_once(&sim).await;
        sim.shut_down().await;
    });
}

#[test]
fn a_force_deleted_registry_is_reported_and_recreating_it_retries_the_cleanup_at_once() {
    on_paused_time(|| async {
        let sim = ready().await;
        suspend(&sim).await;
        sim.delete(&format!("{HERE}/registries/charts")).await;
        let still = sim.server.get_object("Registry", "fleet", "charts");
        assert!(still.is_some(), "the artifacts protect it");
        sim.patch("registries", "fleet", "charts", json!({ "metadata": { "finalizers": null } })).await;
        sim.until("the Registry is gone", |sim| {
            sim.server.get_object("Registry", "fleet", "charts").is_none()
        })
        .await;
        until_cleanup_is_deep_in_backoff(
            &sim,
            "AuthFailed",
            &["Registry fleet/charts does not exist: create it"],
        )
        .await;
        sim.server.install(registry("fleet", "charts", "push")).unwrap();
        assert_cleanup_ends_at_once(&sim).await;
        sim.shut_down().await;
    });
}

#[test]
fn a_registry_is_not_deleted_before_its_last_artifact() {
    on_paused_time(|| async {
        let sim = ready().await;
        sim.store.set_faults(|info| match info.operation {
            RegistryOperation::DeleteTag => Fault::status(503, ""),
            _ => Fault::None,
        });
        delete_target(&sim, "one").await;
        until_cleanup_fails(&sim).await;
        sim.delete(&format!("{HERE}/registries/charts")).await;
        pass(Duration::from_secs(3_600)).await;
        let held = sim.server.get_object("Registry", "fleet", "charts").unwrap();
        assert_eq!(held["metadata"]["finalizers"], json!([solar_api::names::REGISTRY_REF_FINALIZER]));
        sim.store.clear_faults();
        until_all_gone(&sim).await;
        sim.until("the Registry is gone", |sim| {
            sim.server.get_object("Registry", "fleet", "charts").is_none()
        })
        .await;
        sim.shut_down().await;
    });
}

#[test]
fn artifacts_need_a_grant_of_their_own_and_creating_it_retries_the_cleanup_at_once() {
    on_paused_time(|| async {
        let sim = ready_with_registry_in_another_namespace().await;
        let requests = sim.store.log().len();
        let parts = [
            "no ReferenceGrant in namespace platform lets RenderArtifact objects of namespace fleet",
            "create",
        ];
        until_cleanup_is_deep_in_backoff(&sim, "AuthFailed", &parts).await;
        assert_eq!(sim.store.log().len(), requests, "no request is sent");
        sim.server.install(grant("RenderArtifact", "artifacts")).unwrap();
        assert_cleanup_ends_at_once(&sim).await;
        sim.shut_down().await;
    });
}

/// Broken versions of the Secret `push`, each with the expected reason and parts of the message.
fn bad_secrets() -> Vec<(Option<Value>, &'static str, Vec<&'static str>)> {
    let with = |type_: &str, data: Value| {
        let mut secret = secret("fleet", "push", "");
        secret["type"] = json!(type_);
        secret["stringData"] = data;
        Some(secret)
    };
    let docker =
        |config: &str| with("kubernetes.io/dockerconfigjson", json!({ ".dockerconfigjson": config }));
    vec![
        (None, "AuthFailed", vec!["Secret fleet/push does not exist: create it"]),
        (
            docker(r#"{"auths": {"127.0.0.1:5000": {"auth": "hunter2"}}}"#),
            "AuthFailed",
            vec!["Secret fleet/push", ".dockerconfigjson", "\"auth\" of the host's entry does not decode to"],
        ),
        (
            docker(r#"{"auths": {"hunter2.example": {"auth": "dTpw"}}}"#),
            "AuthFailed",
            vec!["Secret fleet/push", "no entry for 127.0.0.1:5000"],
        ),
        (
            with("kubernetes.io/basic-auth", json!({ "username": "solar", "password": "hunter2" })),
            "DeleteFailed",
            vec!["check Secret fleet/push, which Registry fleet/charts names", "401"],
        ),
    ]
}

#[test]
fn each_fault_of_a_secret_is_reported_without_its_content_and_fixing_it_lets_the_next_retry_succeed() {
    for row in 0..bad_secrets().len() {
        on_paused_time(move || async move {
            let (bad, reason, parts) = bad_secrets().swap_remove(row);
            let sim = ready().await;
            sim.delete("/api/v1/namespaces/fleet/secrets/push").await;
            if let Some(bad) = bad {
                sim.server.install(bad).unwrap();
            }
            // Reads of the Secret are shared for a second.
            pass(Duration::from_secs(1)).await;
            let requests = sim.store.log().len();
            until_cleanup_is_deep_in_backoff(&sim, reason, &parts).await;
            assert_eq!(
                sim.store.log().len() == requests,
                reason == "AuthFailed",
                "no request without credentials"
            );
            let told = format!("{} {:?}", sim.describe(), warnings(&sim));
            assert!(!told.contains("hunter2"), "the content is not disclosed: {told}");
            sim.delete("/api/v1/namespaces/fleet/secrets/push").await;
            sim.server.install(secret("fleet", "push", "solar-dev")).unwrap();
            let fixed = Instant::now();
            until_all_gone(&sim).await;
            assert!(fixed.elapsed() < NEXT_RETRY, "{parts:?}: {:?}", fixed.elapsed());
            sim.shut_down().await;
        });
    }
}

#[test]
fn an_invalid_secret_name_is_rejected_before_any_request() {
    for name in ["../../kube-system/secrets/admin", "push?watch=true"] {
        on_paused_time(move || async move {
            let sim = ready().await;
            suspend(&sim).await;
            let named = json!({ "spec": { "solarSecretRef": { "name": name } } });
            sim.patch("registries", "fleet", "charts", named).await;
            sim.server.reset_requests();
            let (reads, requests) = (sim.server.count_requests(Verb::Get, "secrets"), sim.store.log().len());
            until_cleanup_is_deep_in_backoff(
                &sim,
                "AuthFailed",
                &["no Secret can be called", "correct the reference"],
            )
            .await;
            assert_eq!(sim.server.count_requests(Verb::Get, "secrets"), reads, "{name}");
            let paths = sim.server.requests();
            assert!(paths.iter().all(|request| !format!("{request:?}").contains("/secrets/")), "{name}");
            assert_eq!(sim.store.log().len(), requests, "{name}");
            sim.patch(
                "registries",
                "fleet",
                "charts",
                json!({ "spec": { "solarSecretRef": { "name": "push" } } }),
            )
            .await;
            assert_cleanup_ends_at_once(&sim).await;
            sim.shut_down().await;
        });
    }
}

/// Another spelling of the Registry's hostname counts as the same host. No other host gets a request.
#[test]
fn credentials_are_only_sent_to_the_host_of_the_registry_object() {
    let rows = [
        ("http://127.0.0.1:5000/", true),
        ("OCI://127.0.0.1:5000", true),
        ("127.0.0.1", false),
        ("127.0.0.1:5001", false),
        ("localhost:5000", false),
        ("127.0.0.1:5000.attacker.example", false),
        ("attacker.example:5000", false),
        ("[::ffff:127.0.0.1]:5000", false),
    ];
    for (host, same) in rows {
        on_paused_time(move || async move {
            let sim = ready().await;
            let requests = sim.store.log().len();
            sim.server.install(user_artifact("by-hand", host, "team/app", "v1")).unwrap();
            sim.until("the controller has adopted it", |sim| {
                let found = sim.server.get_object("RenderArtifact", "fleet", "by-hand");
                found.is_some_and(|found| found["metadata"]["finalizers"].is_array())
            })
            .await;
            sim.delete(&format!("{HERE}/renderartifacts/by-hand")).await;
            let gone =
                |sim: &Simulation| sim.server.get_object("RenderArtifact", "fleet", "by-hand").is_none();
            if same {
                sim.until("it is gone", gone).await;
                assert!(sim.store.log().len() > requests, "{host}");
            } else {
                pass(Duration::from_secs(3_600)).await;
                assert_eq!(sim.store.log().len(), requests, "{host}: no request is sent");
                if gone(&sim) {
                    // Not a valid registry address.
                    assert!(host.contains("attacker.example") && !warnings(&sim).is_empty(), "{host}");
                } else {
                    let said = sim.condition("RenderArtifact", "fleet", "by-hand", "OCICleanup").unwrap();
                    assert_eq!((&*said.0, &*said.1), ("False", "AuthFailed"), "{host}");
                    assert!(
                        said.2.contains("Registry fleet/charts has the hostname 127.0.0.1:5000"),
                        "{said:?}"
                    );
                }
            }
            assert!(is_ready(&sim, "one"));
            sim.shut_down().await;
        });
    }
}

#[test]
fn an_artifact_with_an_invalid_address_is_deleted_with_a_warning_and_without_a_request() {
    let rows = [
        ("127.0.0.1:5000", "team/../app", "v1", "repository \"team/../app\""),
        ("127.0.0.1:5000", "team/äpp", "v1", "repository \"team/äpp\""),
        ("charts.example:port", "team/app", "v1", "no valid port"),
        ("solar:hunter2@charts.example", "team/app", "v1", "contains a user or password"),
    ];
    for (host, repository, tag, said) in rows {
        on_paused_time(move || async move {
            let sim = ready().await;
            let requests = sim.store.log().len();
            sim.server.install(user_artifact("by-hand", host, repository, tag)).unwrap();
            pass(Duration::from_secs(10)).await;
            sim.delete(&format!("{HERE}/renderartifacts/by-hand")).await;
            sim.until("its finalizer is removed", |sim| sim.server.count("RenderArtifact") == 2).await;
            pass(Duration::from_secs(10)).await;
            assert!(warnings(&sim).iter().any(|note| note.contains(said)), "{host}: {:?}", warnings(&sim));
            assert!(warnings(&sim).iter().all(|note| !note.contains("hunter2")));
            assert_eq!(sim.store.log().len(), requests, "no request is sent");
            sim.shut_down().await;
        });
    }
}

// ---- artifacts in use ----

#[test]
fn removed_finalizers_and_changed_fields_of_an_artifact_in_use_are_restored() {
    on_paused_time(|| async {
        let sim = ready().await;
        let before = release_artifact(&sim).unwrap();
        let name = before["metadata"]["name"].as_str().unwrap().to_owned();
        sim.patch("renderartifacts", "fleet", &name, json!({ "metadata": { "finalizers": null } })).await;
        sim.patch(
            "renderartifacts",
            "fleet",
            &name,
            json!({ "spec": { "registryRef": { "name": "other" } } }),
        )
        .await;
        sim.patch(
            "renderartifacts",
            "fleet",
            &format!("{name}/status"),
            json!({ "status": { "chartURL": "x" } }),
        )
        .await;
        pass(AT_ONCE).await;
        let now = release_artifact(&sim).unwrap();
        assert_eq!(now["metadata"]["finalizers"], before["metadata"]["finalizers"]);
        assert_eq!(now["spec"], before["spec"]);
        for field in ["chartURL", "digest"] {
            assert_eq!(now["status"][field], before["status"][field], "{field}");
        }
        assert_eq!(now["status"]["observedGeneration"], now["metadata"]["generation"]);
        assert!(is_ready(&sim, "one"));
        sim.shut_down().await;
    });
}

#[test]
fn an_artifact_that_was_never_seen_bound_is_deleted_after_a_grace_period_that_restarts_with_the_controller() {
    on_paused_time(|| async {
        let mut sim = Simulation::new();
        sim.store.set_access(Access::Open);
        install_platform(&sim);
        // It has no digest, as if it were restored from a backup.
        let grace = options().artifact.restore_grace();
        let since = Instant::now();
        sim.server.install(user_artifact("by-hand", REGISTRY, "team/app", "v1")).unwrap();
        pass(grace * 4 / 5).await;
        assert_eq!(sim.server.count("RenderArtifact"), 1);
        kill_and_start(&mut sim, "controller", "next", options());
        let restarted = Instant::now();
        pass(grace * 9 / 10).await;
        sim.until("the artifact is deleted", |sim| sim.server.count("RenderArtifact") == 0).await;
        assert!(restarted.elapsed() >= grace, "{:?} after the restart", restarted.elapsed());
        assert!(since.elapsed() < grace * 2 + AT_ONCE, "{:?}", since.elapsed());

        // If it was seen bound, it is deleted without the grace period.
        sim.server.install(user_artifact("by-hand", REGISTRY, "team/app", "v1")).unwrap();
        sim.server.install(user_binding("held", "by-hand")).unwrap();
        pass(Duration::from_secs(3_600)).await;
        assert_eq!(sim.server.count("RenderArtifact"), 1, "the binding protects it");
        sim.delete(&format!("{HERE}/renderbindings/held")).await;
        let left = Instant::now();
        sim.until("the artifact is deleted", |sim| sim.server.count("RenderArtifact") == 0).await;
        assert!(left.elapsed() < AT_ONCE, "{:?}", left.elapsed());
        sim.shut_down().await;
    });
}

/// A namespace may have thousands of bindings, so the controller lists those of one artifact with a field
/// selector. It only needs that list if the barrier fails.
#[test]
fn without_the_barrier_the_bindings_of_an_artifact_are_listed_with_a_field_selector() {
    on_paused_time(|| async {
        let sim = ready().await;
        install_target(&sim, "two", "charts");
        sim.until("both are ready", Simulation::all_ready).await;
        let mut wanted: Vec<String> = (sim.server.objects("RenderArtifact"))
            .map(|it| format!("spec.renderArtifactRef.name={}", it["metadata"]["name"].as_str().unwrap()))
            .collect();
        wanted.sort();
        let selectors: Arc<Mutex<BTreeSet<String>>> = Arc::default();
        let recorded = selectors.clone();
        sim.server.set_faults(FaultPlan::new().decide(move |request| {
            if *request.field_selector == *BARRIER {
                return ApiFault::unavailable();
            }
            if request.verb == Verb::List && &*request.resource == "renderbindings" {
                recorded.lock().unwrap().insert(request.field_selector.to_string());
            }
            ApiFault::None
        }));
        for target in ["one", "two"] {
            delete_target(&sim, target).await;
        }
        until_all_gone(&sim).await;
        let mut selectors = selectors.lock().unwrap().clone();
        // Before a Target is removed, the controller reads whether it still has bindings.
        assert!(
            selectors.remove("spec.ownerName=one") && selectors.remove("spec.ownerName=two"),
            "{selectors:?}"
        );
        assert_eq!(selectors.into_iter().collect::<Vec<_>>(), wanted);
        sim.shut_down().await;
    });
}

/// A binding counts until it is gone, even while it is being deleted.
#[test]
fn a_binding_with_another_controllers_finalizer_keeps_its_tag_and_target_until_it_is_gone() {
    on_paused_time(|| async {
        let sim = ready().await;
        let artifact = release_artifact(&sim).unwrap()["metadata"]["name"].clone();
        let bindings = sim.server.objects("RenderBinding");
        let mut bindings = bindings.filter(|it| it["spec"]["renderArtifactRef"]["name"] == artifact);
        let name = bindings.next().unwrap()["metadata"]["name"].as_str().unwrap().to_owned();
        let held = json!({ "metadata": { "finalizers": ["example.com/theirs"] } });
        sim.patch("renderbindings", "fleet", &name, held).await;
        delete_target(&sim, "one").await;
        sim.until("the other tag is gone", |sim| sim.tags().len() == 1).await;
        pass(Duration::from_secs(3_600)).await;
        assert!(tag(&sim).is_some(), "{}", sim.describe());
        let found = sim.server.get_object("RenderArtifact", "fleet", artifact.as_str().unwrap()).unwrap();
        assert!(
            found["metadata"]["deletionTimestamp"].is_null(),
            "the artifact is not being deleted yet: {found}"
        );
        assert!(sim.server.get_object("Target", "fleet", "one").is_some(), "it still needs the tag");
        let free = json!({ "metadata": { "finalizers": null } });
        sim.patch("renderbindings", "fleet", &name, free).await;
        let released = Instant::now();
        until_all_gone(&sim).await;
        assert!(released.elapsed() < AT_ONCE, "{:?}", released.elapsed());
        sim.shut_down().await;
    });
}

// ---- restoring a backup ----

/// What a backup keeps of an object: no fields that the API server sets, and no owner references.
fn backed_up(mut object: Value, with_status: bool) -> Value {
    let meta = object["metadata"].as_object_mut().unwrap();
    for field in ["uid", "resourceVersion", "creationTimestamp", "generation", "managedFields"] {
        meta.remove(field);
    }
    if !with_status {
        object.as_object_mut().unwrap().remove("status");
    }
    object
}

// ---- a user interferes while a tag is being deleted ----

/// What a user does during one request of a cleanup.
#[derive(Clone, Copy, Debug)]
enum UserAction {
    /// Creates a binding of another consumer.
    Binds,
    /// Creates it and deletes it before the next request.
    BindsAndUnbinds,
    /// Deletes a binding that existed before.
    Unbinds,
    /// Binds another Target to the release.
    BindsATarget,
}

/// The requests that matter for these tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequestKind {
    /// Lists the bindings of the release chart's artifact.
    Bindings,
    /// Deletes the artifact's tag.
    Deletion,
    /// Anything else.
    Other,
}

/// A request of the controller: when it arrived and when it was served.
#[derive(Clone, Copy, Debug)]
struct RecordedRequest {
    kind: RequestKind,
    came: Instant,
    served: Instant,
}

/// How long every request takes. Without this, a whole cleanup takes no virtual time, and nothing could
/// happen during it.
const USUAL: Duration = Duration::from_millis(4);
/// The field selector with which a round of the barrier begins.
const BARRIER: &str = "metadata.name=none";

/// Records the controller's requests to both servers, in order. One of them is served half a second late, so
/// that the user's action takes effect before it.
#[derive(Clone, Default)]
struct RequestLog {
    recorded: Arc<Mutex<Vec<RecordedRequest>>>,
    reached: Arc<AtomicBool>,
}

impl RequestLog {
    /// Records a request; returns how long to delay it.
    fn note(&self, kind: RequestKind, number: usize) -> Duration {
        let mut recorded = self.recorded.lock().unwrap();
        let is_delayed = recorded.len() == number;
        let delay = if is_delayed { Duration::from_millis(500) } else { USUAL };
        let came = Instant::now();
        recorded.push(RecordedRequest { kind, came, served: came + delay });
        self.reached.fetch_or(is_delayed, Ordering::SeqCst);
        delay
    }

    fn is_reached(&self) -> bool {
        self.reached.load(Ordering::SeqCst)
    }

    fn recorded(&self) -> Vec<RecordedRequest> {
        self.recorded.lock().unwrap().clone()
    }
}

fn delay_request(sim: &Simulation, number: usize, artifact: &str) -> RequestLog {
    let log = RequestLog::default();
    let (of_api, bindings) = (log.clone(), format!("spec.renderArtifactRef.name={artifact}"));
    sim.server.set_faults(FaultPlan::new().decide(move |request| {
        let counts = &*request.actor == "controller"
            && request.verb != Verb::Watch
            && (&*request.group == GROUP || &*request.resource == "secrets");
        let reads_bindings = &*request.resource == "renderbindings"
            && [&*bindings, BARRIER].contains(&&*request.field_selector);
        let kind = if reads_bindings { RequestKind::Bindings } else { RequestKind::Other };
        if counts { ApiFault::Delay(of_api.note(kind, number)) } else { ApiFault::None }
    }));
    let of_registry = log.clone();
    sim.store.set_faults(move |request| {
        let deletes = request.operation == RegistryOperation::DeleteTag && request.repository == RELEASE;
        let kind = if deletes { RequestKind::Deletion } else { RequestKind::Other };
        Fault::Latency(of_registry.note(kind, number))
    });
    log
}

async fn perform(sim: &Simulation, action: UserAction, artifact: &str) {
    let path = format!("{HERE}/renderbindings/outside");
    match action {
        UserAction::Binds => sim.server.install(user_binding("outside", artifact)).unwrap(),
        UserAction::BindsAndUnbinds => {
            sim.server.install(user_binding("outside", artifact)).unwrap();
            sim.delete(&path).await;
        }
        UserAction::Unbinds => sim.delete(&path).await,
        UserAction::BindsATarget => install_target(sim, "two", "charts"),
    }
}

/// Runs one cleanup, with `action` during request `number`. Returns `false` when the cleanup has fewer
/// requests.
async fn clean_up_with(action: UserAction, number: usize) -> bool {
    let context = format!("{action:?} at request {number}");
    let sim = ready().await;
    let artifact = release_artifact(&sim).unwrap()["metadata"]["name"].as_str().unwrap().to_owned();
    let chart = tag(&sim).unwrap();
    if matches!(action, UserAction::Unbinds) {
        sim.server.install(user_binding("outside", &artifact)).unwrap();
        pass(Duration::from_secs(5)).await;
    }
    sim.store.clear_log();
    let log = delay_request(&sim, number, &artifact);
    delete_target(&sim, "one").await;
    let deadline = Instant::now() + Duration::from_secs(60);
    while !log.is_reached() && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let reached = log.is_reached();
    if reached {
        let began = Instant::now();
        perform(&sim, action, &artifact).await;
        let done = Instant::now();
        // Lets requests end that were sent before the action.
        pass(Duration::from_secs(60)).await;
        sim.server.set_faults(FaultPlan::new());
        sim.store.clear_faults();
        pass(Duration::from_secs(600)).await;
        check_outcome(&sim, action, &artifact, &chart, &context);
        if matches!(action, UserAction::Binds) {
            check_order(&sim, &log.recorded(), (began, done), &context);
        }
    }
    sim.server.set_faults(FaultPlan::new());
    sim.store.clear_faults();
    // In any case a Target that needs the chart gets it, and nothing is left at the end.
    if !matches!(action, UserAction::BindsATarget) || !reached {
        install_target(&sim, "two", "charts");
    }
    sim.until(&format!("{context}: the second Target is ready"), |sim| is_ready(sim, "two")).await;
    assert!(tag(&sim).is_some(), "{context}");
    delete_target(&sim, "two").await;
    sim.delete(&format!("{HERE}/renderbindings/outside")).await;
    until_all_gone(&sim).await;
    sim.shut_down().await;
    reached
}

/// Either the artifact and its tag both exist, or both are gone.
fn check_outcome(sim: &Simulation, action: UserAction, artifact: &str, chart: &str, context: &str) {
    let found = sim.server.get_object("RenderArtifact", "fleet", artifact);
    let has_tag = tag(sim).as_deref() == Some(chart);
    match action {
        UserAction::Binds => {
            assert_eq!(found.is_some(), has_tag, "{context}: {}", sim.describe());
            assert!(sim.server.get_object("RenderBinding", "fleet", "outside").is_some(), "{context}");
        }
        UserAction::BindsAndUnbinds | UserAction::Unbinds => {
            assert!(found.is_none() && !has_tag, "{context}: {}", sim.describe());
        }
        UserAction::BindsATarget => {
            assert!(is_ready(sim, "two") && has_tag, "{context}: {}", sim.describe());
        }
    }
}

/// Asserts that nothing is deleted after a list that showed the binding, and that a Warning event reports a
/// binding that only the last list of a cleanup showed. The binding was created between `began` and `done`.
fn check_order(
    sim: &Simulation,
    recorded: &[RecordedRequest],
    (began, done): (Instant, Instant),
    context: &str,
) {
    let lists = || recorded.iter().filter(|it| it.kind == RequestKind::Bindings);
    // Timers are only accurate to a millisecond.
    let tick = Duration::from_millis(2);
    let shown = lists().filter(|it| it.served > done + tick).map(|it| it.served).min();
    let unclear = lists().any(|it| it.served + tick >= began && it.served <= done + tick);
    let late = recorded
        .iter()
        .find(|it| it.kind == RequestKind::Deletion && shown.is_some_and(|shown| it.came >= shown));
    assert!(late.is_none(), "{context}: deleted after a list had shown the binding: {recorded:?}");
    let deleted = tag(sim).is_none();
    let warned = warnings(sim).iter().any(|note| note.contains("appeared while the tag was deleted"));
    assert!(deleted || !warned, "{context}: {recorded:?} {}", sim.describe());
    // The watch may also show the binding after the last list.
    if !unclear && deleted && shown.is_some() {
        assert!(warned, "{context}: {recorded:?} {}", sim.describe());
    }
}

fn sweep(action: UserAction) {
    // Far more requests than any cleanup needs.
    for number in 0..200 {
        if !on_paused_time(move || clean_up_with(action, number)) {
            assert!(number > 10, "only {number} requests: the sweep tests nothing");
            return;
        }
    }
    panic!("the cleanup never ended");
}

#[cfg(feature = "all-tests")]
mod simulated {

    use super::*;

    /// Objects may be restored in any order, with minutes in between.
    #[test]
    fn restoring_a_backup_in_any_order_loses_no_tag_and_pushes_no_existing_chart() {
        let orders = [
            ["RenderArtifact", "RenderBinding", "Target"],
            ["RenderArtifact", "Target", "RenderBinding"],
            ["RenderBinding", "RenderArtifact", "Target"],
            ["RenderBinding", "Target", "RenderArtifact"],
            ["Target", "RenderArtifact", "RenderBinding"],
            ["Target", "RenderBinding", "RenderArtifact"],
        ];
        for order in orders {
            for with_status in [true, false] {
                on_paused_time(move || async move {
                    let context = format!("{order:?} with_status={with_status}");
                    let old = ready().await;
                    let tags = old.store.all_tags();
                    let backup: Vec<Value> = ["RenderArtifact", "RenderBinding", "Target"]
                        .iter()
                        .flat_map(|kind| old.server.objects(kind).collect::<Vec<_>>())
                        .map(|object| backed_up(object, with_status))
                        .collect();
                    old.server.fence("controller");
                    old.store.fence("controller");
                    let (server, _) = test_support::test_servers();
                    let store = old.store.clone();
                    let running = start(&server, &store, options(), "next");
                    let client = server.client("default");
                    let sim = Simulation { server, store, client, running };
                    sim.store.clear_log();
                    install_platform(&sim);
                    let bound = json!({ "targetRef": { "name": "one" }, "releaseRef": { "name": "web" } });
                    sim.server.install(object("ReleaseBinding", "fleet", "one-web", bound)).unwrap();
                    for kind in order {
                        for object in backup.iter().filter(|object| object["kind"] == kind) {
                            // Backup tools skip objects that the controller has recreated in the meantime.
                            let name = object["metadata"]["name"].as_str().unwrap();
                            if sim.server.get_object(kind, "fleet", name).is_none() {
                                sim.server.install(object.clone()).unwrap();
                            }
                        }
                        pass(Duration::from_secs(60)).await;
                    }
                    sim.until("the Target is ready", Simulation::all_ready).await;
                    pass(Duration::from_secs(4_000)).await;
                    // The backup has no task for the bootstrap chart. Without it, a version is never reused for
                    // other input, so the chart gets the next version.
                    let bootstraps: Vec<_> =
                        sim.tags().into_iter().filter(|tag| !tag.starts_with(RELEASE)).collect();
                    let target = sim.server.get_object("Target", "fleet", "one").unwrap();
                    assert_eq!(bootstraps, ["fleet/bootstrap-one:v0.0.2"], "{context}");
                    assert_eq!(
                        target["status"]["chartURL"],
                        format!("oci://{REGISTRY}/{}", bootstraps[0]),
                        "{context}"
                    );
                    assert_eq!(target["status"]["bootstrapVersion"], 2, "{context}");
                    let chart = tag(&sim).unwrap_or_else(|| panic!("{context}: {}", sim.describe()));
                    let key = (RELEASE.to_owned(), chart);
                    assert_eq!(sim.store.all_tags().get(&key), tags.get(&key), "{context}");
                    let harmless = [
                        RegistryOperation::HeadManifest,
                        RegistryOperation::GetManifest,
                        RegistryOperation::Tags,
                    ];
                    let harmful = |entry: &LogEntry| {
                        entry.repository == RELEASE && !harmless.contains(&entry.operation)
                    };
                    let log = sim.store.log();
                    assert_eq!(log.iter().find(|entry| harmful(entry)), None, "{context}");
                    // The new version was pushed before the old tag was deleted, once each.
                    let written = |entry: &&LogEntry| {
                        let writes = [RegistryOperation::PutManifest, RegistryOperation::DeleteTag];
                        // The first request without credentials is rejected.
                        let is_done = entry.status.is_some_and(|status| status < 300);
                        entry.repository == "fleet/bootstrap-one"
                            && writes.contains(&entry.operation)
                            && is_done
                    };
                    let written: Vec<_> =
                        log.iter().filter(written).map(|it| (it.operation, it.reference.as_str())).collect();
                    let wanted = [
                        (RegistryOperation::PutManifest, "v0.0.2"),
                        (RegistryOperation::DeleteTag, "v0.0.1"),
                    ];
                    assert_eq!(written, wanted, "{context}");
                    delete_target(&sim, "one").await;
                    until_all_gone(&sim).await;
                    sim.shut_down().await;
                });
            }
        }
    }

    #[test]
    fn a_binding_created_during_any_request_of_a_cleanup_keeps_the_tag_or_causes_a_warning() {
        sweep(UserAction::Binds);
    }

    #[test]
    fn a_binding_created_and_deleted_during_any_request_of_a_cleanup_leaves_no_orphan() {
        sweep(UserAction::BindsAndUnbinds);
    }

    #[test]
    fn deleting_a_users_binding_during_any_request_of_a_cleanup_deletes_the_tag() {
        sweep(UserAction::Unbinds);
    }

    #[test]
    fn a_target_bound_during_any_request_of_a_cleanup_gets_its_chart() {
        sweep(UserAction::BindsATarget);
    }
}
