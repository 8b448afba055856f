//! After a restart or a change of the leader: late requests of the previous controller, and earlier bootstrap versions.
//! Also changes that must take effect at once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use oci_embedded::{Access, Behaviour, Fault, RegistryOperation, RegistryStore};
use oci_registry::{Artifact, Endpoint, Reference, RegistryClient};
use serde_json::{Value, json};
use solar_controller::actors::root::State;
use solar_controller::actors::shared::app::Options;
use solar_controller::adapters::leader_only::{LeaderOnly, Writes};
use solar_controller::adapters::leadership::Leadership;
use test_support::scene::{
    HERE, Traffic, delete_target, install_platform, install_target, is_ready, kill_and_start, object, pass,
    ready, secret, tag,
};
use test_support::{REGISTRY, Simulation, on_paused_time, options};
use tokio::time::Instant;

use crate::quick::artifacts::{user_artifact, user_binding};

/// The longest that "at once" may take.
const AT_ONCE: Duration = Duration::from_secs(5);
const TAKEOVER_WAIT: Duration = Duration::from_secs(30);

fn is_deletion(operation: RegistryOperation) -> bool {
    matches!(operation, RegistryOperation::DeleteTag | RegistryOperation::DeleteDigest)
}

// ---- the previous controller ----

/// Time between becoming the leader and the first deletion, when a cleanup is already due.
async fn first_deletion(clean: bool) -> Duration {
    let mut sim = ready().await;
    sim.store.set_access(Access::Open);
    let traffic = Traffic::with_faults(&sim, |info| {
        if is_deletion(info.operation) { Fault::status(503, "UNAVAILABLE") } else { Fault::None }
    });
    delete_target(&sim, "one").await;
    let deletions = |traffic: &Traffic| {
        traffic.seen().into_iter().filter(|seen| is_deletion(seen.info.operation)).collect::<Vec<_>>()
    };
    sim.until("the cleanup has begun", |_| !deletions(&traffic).is_empty()).await;
    let standby = Options { standby: true, takeover_wait: TAKEOVER_WAIT, ..options() };
    kill_and_start(&mut sim, "controller", "next", standby);
    sim.until("the new controller is on standby", |sim| *sim.running.state.borrow() == State::Standby).await;
    let before = deletions(&traffic).len();
    pass(Duration::from_secs(600)).await;
    assert_eq!(deletions(&traffic).len(), before, "a standby deletes nothing");
    let began = Instant::now();
    sim.running.lead(clean).await;
    sim.until("a tag is deleted", |_| deletions(&traffic).len() > before).await;
    let first = deletions(&traffic)[before].at - began;
    sim.shut_down().await;
    first
}

#[test]
fn after_a_failover_nothing_is_deleted_before_late_requests_have_arrived() {
    let waited = on_paused_time(|| first_deletion(false));
    assert!((TAKEOVER_WAIT..TAKEOVER_WAIT + AT_ONCE).contains(&waited), "{waited:?}");
}

#[test]
fn after_a_clean_shutdown_of_the_previous_leader_deletions_start_at_once() {
    let waited = on_paused_time(|| first_deletion(true));
    assert!(waited < AT_ONCE, "{waited:?}");
}

type Write = for<'a> fn(&'a RegistryClient) -> futures::future::BoxFuture<'a, bool>;

fn writes() -> [(&'static str, RegistryOperation, Write); 2] {
    [
        ("push", RegistryOperation::PutManifest, |client| {
            Box::pin(async move {
                let chart = Artifact::chart(&b"{}"[..], &b"chart"[..], &BTreeMap::new());
                client.push(&Endpoint::anonymous(REGISTRY, true), "team/app", "v1", &chart).await.is_ok()
            })
        }),
        ("delete", RegistryOperation::DeleteTag, |client| {
            Box::pin(async move {
                let tag = Reference::tag("v1");
                client.delete(&Endpoint::anonymous(REGISTRY, true), "team/app", &tag).await.is_ok()
            })
        }),
    ]
}

/// A process whose last write may still arrive must not report a clean shutdown.
#[test]
fn a_write_without_an_answer_counts_as_in_progress_for_thirty_seconds() {
    for row in 0..2 {
        on_paused_time(move || async move {
            let (what, operation, write) = writes()[row];
            let store = RegistryStore::new(Behaviour::default(), Access::Open);
            let writes = Arc::new(Writes::default());
            let leader_only = |lead| {
                let writes = writes.clone();
                store.client("writer").wrap_transport(|inner| Arc::new(LeaderOnly::new(inner, lead, writes)))
            };
            let client = leader_only(Leadership::always());
            assert!(writes.are_answered(), "{what}: nothing was sent");
            assert!(write(&client).await && writes.are_answered(), "{what}: it was answered");
            let strike = |fault: fn() -> Fault| {
                store.set_faults(move |info| if info.operation == operation { fault() } else { Fault::None });
            };

            strike(|| Fault::status(403, "DENIED"));
            assert!(!write(&client).await && writes.are_answered(), "{what}: a rejection is an answer");

            // Dropping the future is what the end of the process does.
            strike(|| Fault::Hang);
            let cut = tokio::time::timeout(Duration::from_secs(5), async {
                let unanswered = async {
                    pass(Duration::from_secs(1)).await;
                    assert!(!writes.are_answered(), "{what}: it is in progress");
                    std::future::pending::<()>().await;
                };
                futures::future::join(write(&client), unanswered).await
            });
            assert!(cut.await.is_err());
            pass(Duration::from_secs(29)).await;
            assert!(!writes.are_answered(), "{what}: it may still arrive");
            pass(Duration::from_secs(2)).await;
            assert!(writes.are_answered(), "{what}");

            strike(|| Fault::CutAfterEffect);
            assert!(!write(&client).await);
            assert!(!writes.are_answered(), "{what}: the connection ended without an answer");
            pass(Duration::from_secs(31)).await;
            assert!(writes.are_answered(), "{what}");

            // A read can have no late effect.
            store.set_faults(|_| Fault::Hang);
            let (endpoint, tag) = (Endpoint::anonymous(REGISTRY, true), Reference::tag("v1"));
            let read = client.head(&endpoint, "team/app", &tag);
            assert!(tokio::time::timeout(Duration::from_secs(5), read).await.is_err());
            assert!(writes.are_answered(), "{what}: a read");

            // Without leadership nothing is sent.
            store.clear_faults();
            let lost = Leadership::leased();
            lost.revoke();
            let requests = store.log().len();
            assert!(!write(&leader_only(lost)).await && writes.are_answered(), "{what}");
            assert_eq!(store.log().len(), requests, "{what}");
        });
    }
}

// ---- earlier bootstrap versions ----

/// A Target may have been recreated, or restored without its status.
#[test]
fn the_first_version_of_a_new_target_follows_existing_artifacts_and_tags() {
    for in_registry in [true, false] {
        on_paused_time(move || async move {
            let sim = Simulation::new();
            sim.store.set_access(Access::Open);
            install_platform(&sim);
            if in_registry {
                // A chart of another program, such as SolAr.
                let old = test_support::published::chart(&[("Chart.yaml", "name: bootstrap-one")]);
                let endpoint = Endpoint::anonymous(REGISTRY, true);
                let person = sim.store.client("a person");
                for tag in ["v0.0.3", "v0.0.4", "latest"] {
                    person.push(&endpoint, "fleet/bootstrap-one", tag, &old).await.unwrap();
                }
            } else {
                sim.server.install(user_artifact("old", REGISTRY, "fleet/bootstrap-one", "v0.0.4")).unwrap();
                sim.server.install(user_binding("held", "old")).unwrap();
            }
            install_target(&sim, "one", "charts");
            sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
            let status = sim.server.get_object("Target", "fleet", "one").unwrap()["status"].clone();
            assert_eq!(status["bootstrapVersion"], 5, "in the registry: {in_registry}");
            assert_eq!(status["chartURL"], format!("oci://{REGISTRY}/fleet/bootstrap-one:v0.0.5"));
            sim.shut_down().await;
        });
    }
}

// ---- changes that take effect at once ----

fn version(sim: &Simulation) -> i64 {
    let target = sim.server.get_object("Target", "fleet", "one").unwrap();
    target["status"]["bootstrapVersion"].as_i64().unwrap()
}

/// How a cluster pulls the charts is part of the bootstrap chart, not of the release charts.
#[test]
fn changing_the_pull_secret_or_transport_of_the_registry_leads_to_a_new_bootstrap_chart_only() {
    on_paused_time(|| async {
        let sim = ready().await;
        let before = tag(&sim);
        for (number, change) in [json!({ "targetPullSecretName": "another" }), json!({ "plainHTTP": false })]
            .into_iter()
            .enumerate()
        {
            let wanted = i64::try_from(number).unwrap() + 2;
            sim.patch("registries", "fleet", "charts", json!({ "spec": change })).await;
            sim.until("the next bootstrap chart is ready", |sim| {
                version(sim) == wanted && is_ready(sim, "one")
            })
            .await;
            assert_eq!(tag(&sim), before, "{change}");
            pass(Duration::from_secs(60)).await;
            assert_eq!((version(&sim), sim.tags().len()), (wanted, 2), "{change}");
        }
        sim.shut_down().await;
    });
}

fn grant(namespace: &str, name: &str, from: (&str, &str), to: &str) -> Value {
    let group = "solar.opendefense.cloud";
    let spec = json!({
        "from": [{ "group": group, "kind": from.0, "namespace": from.1 }],
        "to": [{ "group": group, "kind": to }],
    });
    object("ReferenceGrant", namespace, name, spec)
}

#[test]
fn conditions_of_references_follow_grants_and_new_objects_at_once() {
    on_paused_time(|| async {
        let sim = ready().await;
        let there = |name: &str| json!({ "name": name, "namespace": "fleet" });
        let objects = [
            secret("platform", "push", "solar-dev"),
            object("Registry", "platform", "images", json!({ "hostname": "ghcr.io" })),
            object(
                "Release",
                "platform",
                "far",
                json!({ "componentVersionRef": there("web-2"), "uniqueName": "far" }),
            ),
            object(
                "ReleaseBinding",
                "platform",
                "one-far",
                json!({ "targetRef": there("one"), "releaseRef": { "name": "far" } }),
            ),
            object(
                "RegistryBinding",
                "platform",
                "one-images",
                json!({ "targetRef": there("one"), "registryRef": { "name": "images" } }),
            ),
        ];
        for object in objects {
            sim.server.install(object).unwrap();
        }
        let says = |sim: &Simulation, kind: &str, name: &str, type_: &str| {
            let said = sim.condition(kind, "platform", name, type_);
            said.map(|(status, reason, _)| format!("{status} {reason}")).unwrap_or_default()
        };
        let rows = [
            ("Release", "far", "ComponentVersionResolved", "ComponentVersion"),
            ("ReleaseBinding", "one-far", "TargetResolved", "Target"),
            ("RegistryBinding", "one-images", "TargetResolved", "Target"),
        ];
        for (kind, name, type_, to) in rows {
            pass(AT_ONCE).await;
            assert_eq!(says(&sim, kind, name, type_), "False NotGranted", "{kind}");
            let given = grant("fleet", &kind.to_lowercase(), (kind, "platform"), to);
            sim.server.install(given.clone()).unwrap();
            pass(AT_ONCE).await;
            if kind == "Release" {
                assert_eq!(says(&sim, kind, name, type_), "False NotFound");
                let mut version = sim.server.get_object("ComponentVersion", "fleet", "web-1").unwrap();
                version["metadata"] = json!({ "name": "web-2", "namespace": "fleet" });
                version.as_object_mut().unwrap().remove("status");
                sim.server.install(version).unwrap();
                pass(AT_ONCE).await;
            }
            assert_eq!(says(&sim, kind, name, type_), "True Resolved", "{kind}");
            sim.delete(&format!("{HERE}/referencegrants/{}", kind.to_lowercase())).await;
            pass(AT_ONCE).await;
            assert_eq!(says(&sim, kind, name, type_), "False NotGranted", "{kind}: the grant is revoked");
            sim.server.install(given).unwrap();
        }
        sim.shut_down().await;
    });
}
