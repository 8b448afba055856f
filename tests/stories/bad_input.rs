//! Errors are reported where users look, with what to do. When the cause was outside the object, the pipeline
//! continues by itself once the cause is gone.

use kube_embedded::{Fault as ApiFault, FaultPlan, FaultRule, Verb};
use serde_json::json;
use test_support::{Simulation, on_paused_time};

/// The example objects, edited by `change`.
fn with_examples(change: impl Fn(&mut serde_json::Value) + Send + 'static) -> Simulation {
    let sim = Simulation::new();
    for example in solar_controller::cli::dev::examples(test_support::REGISTRY).unwrap() {
        let mut object = serde_json::to_value(&example.object).unwrap();
        change(&mut object);
        sim.server.install(object).unwrap();
    }
    sim
}

fn is(object: &serde_json::Value, kind: &str, name: &str) -> bool {
    object["kind"] == kind && object["metadata"]["name"] == name
}

/// Waits until the Target `lab` reports a failed release, and returns the message.
async fn failure(sim: &Simulation) -> String {
    let failed = |sim: &Simulation| sim.condition("Target", "fleet", "lab", "ReleasesRendered");
    sim.until("lab's release failed", |sim| {
        failed(sim).is_some_and(|(status, reason, _)| status == "False" && reason == "ReleaseFailed")
    })
    .await;
    let task = sim.server.objects("RenderTask").find(|task| {
        let conditions = task["status"]["conditions"].as_array();
        task["spec"]["ownerName"] == "lab"
            && conditions.is_some_and(|conditions| {
                conditions.iter().any(|c| c["type"] == "JobFailed" && c["status"] == "True")
            })
    });
    assert!(task.is_some(), "the RenderTask reports the failure too: {}", sim.describe());
    failed(sim).unwrap().2
}

#[test]
fn an_entrypoint_that_names_no_resource_is_not_retried_until_the_version_is_corrected() {
    on_paused_time(|| async {
        let sim = with_examples(|object| {
            if is(object, "ComponentVersion", "podinfo-6.8.0") {
                object["spec"]["entrypoint"]["resourceName"] = json!("nowhere");
            }
        });
        let message = failure(&sim).await;
        assert!(message.contains("nowhere"), "{message}");
        sim.until("the other Targets are ready", |sim| {
            ["edge-1", "edge-2"].iter().all(|target| {
                sim.condition("Target", "fleet", target, "Ready").is_some_and(|(status, ..)| status == "True")
            })
        })
        .await;
        tokio::time::sleep(std::time::Duration::from_secs(60)).await;
        let requests = sim.server.request_count();
        tokio::time::sleep(std::time::Duration::from_secs(120)).await;
        assert_eq!(sim.server.request_count(), requests, "there are no retries");
        let fix = json!({ "spec": { "entrypoint": { "resourceName": "chart" } } });
        sim.patch("componentversions", "fleet", "podinfo-6.8.0", fix).await;
        sim.until("all Targets are ready", Simulation::all_ready).await;
        sim.shut_down().await;
    });
}

/// A Target whose release chart already exists. So the search for earlier bootstrap versions is the first
/// request with the credentials of its own Registry.
fn second_registry(secret: &str) -> [serde_json::Value; 4] {
    let object = |kind: &str, namespace: &str, name: &str, spec: serde_json::Value| {
        json!({
            "apiVersion": "solar.opendefense.cloud/v1alpha1",
            "kind": kind,
            "metadata": { "name": name, "namespace": namespace },
            "spec": spec,
        })
    };
    [
        json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": { "name": "other-push", "namespace": "platform" },
            "type": "kubernetes.io/basic-auth",
            "stringData": { "username": "solar", "password": secret },
        }),
        object(
            "Registry",
            "platform",
            "other",
            json!({
                "hostname": test_support::REGISTRY,
                "plainHTTP": true,
                "solarSecretRef": { "name": "other-push" },
                "targetPullSecretName": "charts-pull",
            }),
        ),
        object(
            "Target",
            "fleet",
            "late",
            json!({
                "renderRegistryRef": { "name": "other", "namespace": "platform" },
            }),
        ),
        object(
            "ReleaseBinding",
            "fleet",
            "late-probe",
            json!({
                "targetRef": { "name": "late" },
                "releaseRef": { "name": "probe" },
            }),
        ),
    ]
}

#[test]
fn a_failed_search_for_earlier_versions_is_reported_and_retried_with_backoff() {
    on_paused_time(|| async {
        let sim = with_examples(|_| {});
        sim.until("all Targets are ready", Simulation::all_ready).await;
        for object in second_registry("wrong") {
            sim.server.install(object).unwrap();
        }
        sim.until("late reports the failure", |sim| {
            sim.condition("Target", "fleet", "late", "BootstrapReady").is_some_and(|(_, reason, message)| {
                reason == "Failed" && message.contains("401") && message.contains("127.0.0.1:5000")
            })
        })
        .await;
        let before = sim.store.log().len();
        tokio::time::sleep(std::time::Duration::from_secs(600)).await;
        let requests = sim.store.log().len() - before;
        assert!(requests < 60, "{requests} registry requests in ten minutes");
        let [secret, ..] = second_registry("solar-dev");
        sim.server.install(secret).unwrap();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        sim.shut_down().await;
    });
}

/// Copies a task whose chart exists, with a Secret of its own (which is installed) and one changed field.
fn task_with_own_secret(sim: &Simulation, field: &str, value: &str) -> serde_json::Value {
    let secret = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": { "name": "own", "namespace": "fleet" },
        "type": "kubernetes.io/basic-auth",
        "stringData": { "username": "solar", "password": "solar-dev" },
    });
    sim.server.install(secret).unwrap();
    let mut task = sim.server.objects("RenderTask").find(|task| task["spec"]["type"] == "release").unwrap();
    task["metadata"] = json!({ "name": "by-hand", "namespace": "fleet" });
    task["status"] = json!({});
    // A task that names a Target as its owner is managed by that Target.
    for field in ["ownerKind", "ownerName", "ownerNamespace"] {
        task["spec"][field] = json!("");
    }
    let spec = task["spec"].as_object_mut().unwrap();
    spec.remove("registryRef");
    spec.insert("pushSecretRef".to_owned(), json!({ "name": "own" }));
    spec.insert(field.to_owned(), json!(value));
    task
}

#[test]
fn a_tasks_own_basic_auth_secret_is_only_sent_to_the_host_of_a_registry_that_uses_it() {
    on_paused_time(|| async {
        let sim = with_examples(|_| {});
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let task = task_with_own_secret(&sim, "baseURL", "attacker.example:5000");
        let requests = sim.store.log().len();
        sim.server.install(task).unwrap();
        sim.until("the task reports the failure", |sim| {
            sim.condition("RenderTask", "fleet", "by-hand", "JobFailed")
                .is_some_and(|(status, _, message)| status == "True" && message.contains("Secret fleet/own"))
        })
        .await;
        assert_eq!(sim.store.log().len(), requests, "no request is sent");
        sim.shut_down().await;
    });
}

#[test]
fn a_tasks_own_opaque_secret_is_not_used_without_a_registry_that_names_it() {
    on_paused_time(|| async {
        let sim = with_examples(|_| {});
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let mut task = task_with_own_secret(&sim, "repository", "fleet/by-hand");
        task["spec"]["pushSecretRef"] = json!({ "name": "opaque" });
        let [mut secret, ..] = second_registry("solar-dev");
        secret["metadata"] = json!({ "name": "opaque", "namespace": "fleet" });
        secret["type"] = json!("Opaque");
        sim.server.install(secret).unwrap();
        let requests = sim.store.log().len();
        sim.server.install(task).unwrap();
        sim.until("the task reports the failure", |sim| {
            sim.condition("RenderTask", "fleet", "by-hand", "JobFailed")
                .is_some_and(|(_, _, message)| message.contains("create such a Registry"))
        })
        .await;
        assert_eq!(sim.store.log().len(), requests, "no request is sent");
        sim.shut_down().await;
    });
}

#[test]
fn a_task_with_its_own_secret_is_retried_at_once_when_a_registry_uses_that_secret() {
    on_paused_time(|| async {
        let sim = with_examples(|_| {});
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let task = task_with_own_secret(&sim, "repository", "fleet/by-hand");
        sim.server.install(task).unwrap();
        // Long enough for the backoff to have grown to minutes.
        tokio::time::sleep(std::time::Duration::from_secs(1_800)).await;
        let (status, _, message) = sim.condition("RenderTask", "fleet", "by-hand", "JobFailed").unwrap();
        assert_eq!(status, "True");
        assert!(
            message.contains("Secret fleet/own") && message.contains("create such a Registry"),
            "{message}"
        );
        let [_, mut registry, ..] = second_registry("solar-dev");
        registry["metadata"]["namespace"] = json!("fleet");
        registry["spec"]["solarSecretRef"] = json!({ "name": "own" });
        sim.server.install(registry).unwrap();
        tokio::time::sleep(std::time::Duration::from_secs(3)).await;
        let succeeded = sim.condition("RenderTask", "fleet", "by-hand", "JobSucceeded");
        assert!(succeeded.is_some_and(|(status, ..)| status == "True"), "{}", sim.describe());
        sim.shut_down().await;
    });
}

#[test]
fn a_failed_search_for_earlier_versions_that_is_no_longer_needed_causes_no_busy_loop() {
    on_paused_time(|| async {
        let sim = with_examples(|_| {});
        sim.until("all Targets are ready", Simulation::all_ready).await;
        for object in second_registry("wrong") {
            sim.server.install(object).unwrap();
        }
        sim.until("late reports the failure", |sim| {
            sim.condition("Target", "fleet", "late", "BootstrapReady")
                .is_some_and(|(_, reason, _)| reason == "Failed")
        })
        .await;
        sim.delete("/apis/solar.opendefense.cloud/v1alpha1/namespaces/fleet/releasebindings/late-probe")
            .await;
        // An actor that wakes itself without a delay would keep the paused clock from moving.
        tokio::time::sleep(std::time::Duration::from_secs(600)).await;
        sim.until("late has nothing to do", |sim| {
            sim.condition("Target", "fleet", "late", "Ready")
                .is_some_and(|(_, reason, _)| reason == "NoReleaseBindings")
        })
        .await;
        sim.shut_down().await;
    });
}

/// Servers whose CRD for Targets has no schema, as an older version might.
fn simulation_without_target_schema() -> Simulation {
    let (server, store) = test_support::test_servers();
    let anything = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    for crd in solar_api::crds() {
        let mut crd = serde_json::to_value(crd).unwrap();
        if crd["spec"]["names"]["kind"] == "Target" {
            let version = crd["spec"]["versions"][0].as_object_mut().unwrap();
            version.remove("selectableFields");
            version.insert("schema".to_owned(), json!({ "openAPIV3Schema": anything }));
            server.apply_crd(crd).unwrap();
        }
    }
    Simulation::over(server, store, test_support::options())
}

#[test]
fn an_unreadable_object_does_not_stop_other_objects_of_its_kind() {
    on_paused_time(|| async {
        let unreadable = json!({
            "apiVersion": "solar.opendefense.cloud/v1alpha1",
            "kind": "Target",
            "metadata": { "name": "unreadable", "namespace": "fleet" },
            "spec": { "renderRegistryRef": "not a reference" },
        });
        let sim = simulation_without_target_schema();
        sim.install_examples();
        // Read once in the list, and once more when all watches list again.
        sim.server.install(unreadable).unwrap();
        sim.server.expire_watches(|_| true);
        sim.until("the other Targets are ready", |sim| {
            ["edge-1", "edge-2", "staging", "lab"].iter().all(|target| {
                sim.condition("Target", "fleet", target, "Ready").is_some_and(|(status, ..)| status == "True")
            })
        })
        .await;
        let fix = json!({ "spec": { "renderRegistryRef": { "name": "charts", "namespace": "platform" } } });
        sim.patch("targets", "fleet", "unreadable", fix).await;
        sim.until("the corrected Target is reconciled", |sim| {
            sim.condition("Target", "fleet", "unreadable", "Ready").is_some()
        })
        .await;
        sim.shut_down().await;
    });
}

#[test]
fn a_watch_whose_resource_version_is_too_new_lists_again() {
    on_paused_time(|| async {
        let sim = test_support::scene::ready().await;
        let lists = || sim.server.count_requests(Verb::List, "releases");
        let before = lists();
        let behind = ApiFault::status(504, "Timeout", "Timeout: Too large resource version: 9, current: 1");
        sim.server.add_fault(FaultRule::new(behind).verb(Verb::Watch).resource("releases"));
        // A watch ends by itself after five minutes.
        tokio::time::sleep(std::time::Duration::from_secs(600)).await;
        assert!(lists() > before, "the watch has to list again to see changes");
        sim.server.set_faults(FaultPlan::new());
        sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "replicaCount": 7 } } })).await;
        sim.until("a change is seen again", |sim| {
            let target = sim.server.get_object("Target", "fleet", "one").unwrap();
            target["status"]["bootstrapVersion"] == 2 && test_support::scene::is_ready(sim, "one")
        })
        .await;
        sim.shut_down().await;
    });
}

#[test]
fn failing_lists_are_retried_with_backoff() {
    on_paused_time(|| async {
        let (server, store) = test_support::test_servers();
        server.add_fault(FaultRule::new(ApiFault::unavailable()).verb(Verb::List).resource("releases"));
        let sim = Simulation::over(server, store, test_support::options());
        sim.install_examples();
        tokio::time::sleep(std::time::Duration::from_secs(600)).await;
        let lists = sim.server.count_requests(Verb::List, "releases");
        // Backoff from 0.8 s to 30 s with jitter: about six lists until the longest wait, then one every half
        // minute.
        assert!((15..60).contains(&lists), "{lists} lists in ten minutes");
        sim.server.set_faults(FaultPlan::new());
        sim.until("all Targets are ready", Simulation::all_ready).await;
        sim.shut_down().await;
    });
}
