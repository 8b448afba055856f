//! Special cases in the life of a Target, in the whole system.

use std::collections::BTreeSet;
use std::time::Duration;

use kube_embedded::{Fault as ApiFault, FaultPlan, FaultRule, Verb};
use oci_embedded::{Fault, RegistryOperation};
use serde_json::{Value, json};
use test_support::scene::{
    self, Traffic, install_platform, install_target, is_ready, object, pass, ready, registry,
};
use test_support::{Simulation, on_paused_time};

/// Longer than any delay in a working pipeline, shorter than the timers that back up the watches.
const AT_ONCE: Duration = Duration::from_secs(1);
const A_WHILE: Duration = Duration::from_secs(600);

fn condition(sim: &Simulation, target: &str, type_: &str) -> String {
    let condition = sim.condition("Target", "fleet", target, type_);
    condition.map(|(status, reason, _)| format!("{status} {reason}")).unwrap_or_default()
}

fn message(sim: &Simulation, target: &str, type_: &str) -> String {
    sim.condition("Target", "fleet", target, type_).map(|(.., message)| message).unwrap_or_default()
}

fn version(sim: &Simulation, target: &str) -> i64 {
    sim.server.get_object("Target", "fleet", target).unwrap()["status"]["bootstrapVersion"].as_i64().unwrap()
}

fn tags(sim: &Simulation, repository: &str) -> BTreeSet<String> {
    let start = format!("{repository}:");
    sim.tags().into_iter().filter(|tag| tag.starts_with(&start)).collect()
}

fn grant(namespace: &str, from: (&str, &str), to: &str) -> Value {
    let group = "solar.opendefense.cloud";
    let spec = json!({
        "from": [{ "group": group, "kind": from.0, "namespace": from.1 }],
        "to": [{ "group": group, "kind": to }],
    });
    object("ReferenceGrant", namespace, &format!("{}-{to}", from.0).to_lowercase(), spec)
}

fn path(namespace: &str, plural: &str, name: &str) -> String {
    format!("/apis/solar.opendefense.cloud/v1alpha1/namespaces/{namespace}/{plural}/{name}")
}

/// The name of its component was its unique name until then.
#[test]
fn a_running_release_can_get_a_unique_name() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        scene::install_platform(&sim);
        let spec = json!({ "componentVersionRef": { "name": "web-1" }, "targetNamespace": "web" });
        sim.server.install(object("Release", "fleet", "shop", spec)).unwrap();
        let spec = json!({ "renderRegistryRef": { "name": "charts" } });
        sim.server.install(object("Target", "fleet", "one", spec)).unwrap();
        let spec = json!({ "targetRef": { "name": "one" }, "releaseRef": { "name": "shop" } });
        sim.server.install(object("ReleaseBinding", "fleet", "one-shop", spec)).unwrap();
        sim.until("the Target is ready", Simulation::all_ready).await;
        sim.patch("releases", "fleet", "shop", json!({ "spec": { "uniqueName": "shop" } })).await;
        sim.until("the new chart is ready", |sim| {
            let target = sim.server.get_object("Target", "fleet", "one").unwrap();
            target["status"]["bootstrapVersion"] == 2 && sim.all_ready()
        })
        .await;
        sim.shut_down().await;
    });
}

#[test]
fn deleting_one_of_two_targets_keeps_their_shared_chart() {
    for (first, second, renders) in [("one", "two", false), ("two", "one", false), ("one", "two", true)] {
        on_paused_time(move || async move {
            let sim = Simulation::new();
            install_platform(&sim);
            install_target(&sim, "one", "charts");
            sim.until("the first Target is ready", |sim| is_ready(sim, "one")).await;
            let shared = scene::tag(&sim).unwrap();
            let traffic = Traffic::with_faults(&sim, move |info| {
                let waits = renders && info.repository == "fleet/bootstrap-two";
                if waits { Fault::Hang } else { Fault::None }
            });
            install_target(&sim, "two", "charts");
            if renders {
                sim.until("the second Target pushes its bootstrap chart", |_| {
                    traffic.seen().iter().any(|seen| seen.info.repository == "fleet/bootstrap-two")
                })
                .await;
            } else {
                sim.until("both are ready", Simulation::all_ready).await;
            }
            scene::delete_target(&sim, first).await;
            sim.until("the first Target is gone", |sim| {
                sim.server.get_object("Target", "fleet", first).is_none()
            })
            .await;
            pass(Duration::from_secs(30)).await;
            assert_eq!(scene::tag(&sim), Some(shared), "the other Target uses the chart");
            sim.store.clear_faults();
            sim.until("the other Target is ready", |sim| is_ready(sim, second)).await;
            scene::delete_target(&sim, second).await;
            scene::until_all_gone(&sim).await;
            assert_eq!(sim.tags(), BTreeSet::new());
            sim.shut_down().await;
        });
    }
}

#[test]
fn changing_the_hostname_of_a_registry_pushes_the_charts_there_and_keeps_old_tags_until_there_are_credentials()
 {
    on_paused_time(|| async {
        let sim = ready().await;
        let config =
            json!({ "auths": { "other.example": { "username": "solar", "password": "solar-dev" } } });
        let mut push = scene::secret("fleet", "push", "");
        push["stringData"] = json!({ ".dockerconfigjson": config.to_string() });
        sim.server.install(push).unwrap();
        sim.patch("registries", "fleet", "charts", json!({ "spec": { "hostname": "Other.example/" } })).await;
        sim.until("the chart is at the new host", |sim| {
            let target = sim.server.get_object("Target", "fleet", "one").unwrap();
            let url = target["status"]["chartURL"].as_str().unwrap_or_default();
            is_ready(sim, "one") && url.starts_with("oci://other.example/fleet/bootstrap-one:")
        })
        .await;
        let old = |sim: &Simulation| -> Vec<String> {
            let all = sim.server.objects("RenderArtifact");
            all.filter(|it| it["spec"]["baseURL"] == test_support::REGISTRY)
                .map(|it| it["metadata"]["name"].as_str().unwrap().to_owned())
                .collect()
        };
        sim.until("the old artifacts report why they stay", |sim| {
            old(sim).len() == 2
                && old(sim).iter().all(|artifact| {
                    let said = sim.condition("RenderArtifact", "fleet", artifact, "OCICleanup");
                    said.is_some_and(|(_, reason, message)| {
                        reason == "AuthFailed" && message.contains("has the hostname other.example")
                    })
                })
        })
        .await;
        // The message advises this.
        sim.server.install(scene::secret("fleet", "former", "solar-dev")).unwrap();
        sim.server.install(registry("fleet", "old", "former")).unwrap();
        sim.until("the old artifacts are gone", |sim| old(sim).is_empty()).await;
        // Both hostnames belong to the same registry.
        assert!(scene::tag(&sim).is_some(), "the chart of the release is in use");
        pass(Duration::from_secs(60)).await;
        assert!(is_ready(&sim, "one"));
        sim.shut_down().await;
    });
}

#[test]
fn switching_a_target_to_another_registry_moves_its_charts_and_never_removes_its_chart_url() {
    on_paused_time(|| async {
        let sim = ready().await;
        let mut push = scene::secret("fleet", "push-2", "");
        let config = json!({ "auths": { "two.example": { "username": "solar", "password": "solar-dev" } } });
        push["stringData"] = json!({ ".dockerconfigjson": config.to_string() });
        sim.server.install(push).unwrap();
        let mut second = registry("fleet", "charts-2", "push-2");
        second["spec"]["hostname"] = json!("two.example");
        sim.server.install(second).unwrap();
        let change = json!({ "spec": { "renderRegistryRef": { "name": "charts-2" } } });
        sim.patch("targets", "fleet", "one", change).await;
        sim.until("the charts are in the new Registry", |sim| {
            let target = sim.server.get_object("Target", "fleet", "one").unwrap();
            let url = target["status"]["chartURL"].as_str().unwrap_or_default().to_owned();
            assert!(!url.is_empty(), "the earlier chart is named until the new one exists");
            is_ready(sim, "one") && url.starts_with("oci://two.example/")
        })
        .await;
        sim.until("the artifacts of the old Registry are gone", |sim| {
            sim.server.objects("RenderArtifact").all(|it| it["spec"]["baseURL"] == "two.example")
        })
        .await;
        sim.until("the old Registry loses its finalizer", |sim| {
            let old = sim.server.get_object("Registry", "fleet", "charts").unwrap();
            old["metadata"]["finalizers"].is_null()
        })
        .await;
        sim.shut_down().await;
    });
}

#[test]
fn changing_a_pull_secret_changes_the_chart_and_changing_it_back_restores_the_first_tag() {
    on_paused_time(|| async {
        let sim = ready().await;
        let anonymous = scene::tag(&sim).unwrap();
        let images = object("Registry", "fleet", "images", json!({ "hostname": "ghcr.io" }));
        sim.server.install(images).unwrap();
        let spec = json!({ "targetRef": { "name": "one" }, "registryRef": { "name": "images" } });
        sim.server.install(object("RegistryBinding", "fleet", "images", spec)).unwrap();
        pass(A_WHILE).await;
        assert_eq!(
            scene::tag(&sim),
            Some(anonymous.clone()),
            "an empty secret name also means anonymous access"
        );
        let secret = |name: Value| json!({ "spec": { "targetPullSecretName": name } });
        sim.patch("registries", "fleet", "images", secret(json!("pull-1"))).await;
        sim.until("there is another tag", |sim| {
            is_ready(sim, "one")
                && tags(sim, scene::RELEASE).len() == 1
                && scene::tag(sim) != Some(anonymous.clone())
        })
        .await;
        assert_eq!(version(&sim, "one"), 2);
        sim.patch("registries", "fleet", "images", secret(Value::Null)).await;
        sim.until("the first tag is back", |sim| {
            is_ready(sim, "one")
                && tags(sim, scene::RELEASE).len() == 1
                && scene::tag(sim) == Some(anonymous.clone())
        })
        .await;
        assert_eq!(version(&sim, "one"), 3, "a version is never reused");
        sim.shut_down().await;
    });
}

#[test]
fn a_newer_bootstrap_version_does_not_wait_for_the_push_of_the_previous_one() {
    on_paused_time(|| async {
        let sim = ready().await;
        let hang = |version: &'static str| {
            move |info: &oci_embedded::RequestInfo| {
                let is_push = info.operation == RegistryOperation::PutManifest;
                let hangs = is_push && info.repository == "fleet/bootstrap-one" && info.reference == version;
                if hangs { Fault::Hang } else { Fault::None }
            }
        };
        let traffic = Traffic::with_faults(&sim, hang("v0.0.2"));
        let userdata = |site: &str| json!({ "spec": { "userdata": { "site": site } } });
        sim.patch("targets", "fleet", "one", userdata("bremen")).await;
        sim.until("version 2 is being pushed", |_| {
            traffic.seen().iter().any(|seen| seen.info.reference == "v0.0.2")
        })
        .await;
        let url = |sim: &Simulation| {
            sim.server.get_object("Target", "fleet", "one").unwrap()["status"]["chartURL"].clone()
        };
        assert_eq!(condition(&sim, "one", "BootstrapReady"), "False Rendering");
        assert!(url(&sim).as_str().unwrap().ends_with("bootstrap-one:v0.0.1"), "the earlier chart stays");
        sim.patch("targets", "fleet", "one", userdata("kiel")).await;
        sim.until("version 3 is ready", |sim| is_ready(sim, "one") && version(sim, "one") == 3).await;
        assert!(url(&sim).as_str().unwrap().ends_with("bootstrap-one:v0.0.3"));
        sim.store.clear_faults();
        sim.until("the other versions are gone", |sim| tags(sim, "fleet/bootstrap-one").len() == 1).await;
        pass(A_WHILE).await;
        assert_eq!(tags(&sim, "fleet/bootstrap-one"), ["fleet/bootstrap-one:v0.0.3".to_owned()].into());
        sim.shut_down().await;
    });
}

#[test]
fn a_missing_object_or_grant_is_used_as_soon_as_it_is_created() {
    on_paused_time(|| async {
        // All references cross namespaces, so that each grant can be missing, too.
        let sim = Simulation::new();
        install_platform(&sim);
        let there = |name: &str| json!({ "name": name, "namespace": "platform" });
        let spec = json!({ "renderRegistryRef": there("far") });
        sim.server.install(object("Target", "fleet", "one", spec)).unwrap();
        let spec = json!({ "targetRef": { "name": "one" }, "releaseRef": { "name": "late" } });
        sim.server.install(object("ReleaseBinding", "fleet", "one-late", spec)).unwrap();
        let spec = json!({ "targetRef": { "name": "one" }, "registryRef": { "name": "images" } });
        sim.server.install(object("RegistryBinding", "fleet", "images", spec)).unwrap();
        let mut version = sim.server.get_object("ComponentVersion", "fleet", "web-1").unwrap();
        version["metadata"] = json!({ "name": "web-far", "namespace": "platform" });
        let steps: Vec<(&str, Value, &str, &str)> = vec![
            (
                "RegistryResolved",
                grant("platform", ("Target", "fleet"), "Registry"),
                "False NotGranted",
                "False NotFound",
            ),
            ("RegistryResolved", registry("platform", "far", "push"), "False NotFound", "True Resolved"),
            (
                "ReleasesRendered",
                object("Release", "fleet", "late", json!({ "componentVersionRef": there("web-far") })),
                "Release fleet/late of ReleaseBinding fleet/one-late does not exist",
                "ComponentVersion platform/web-far of Release fleet/late is not granted",
            ),
            (
                "ReleasesRendered",
                grant("platform", ("Release", "fleet"), "ComponentVersion"),
                "is not granted",
                "ComponentVersion platform/web-far of Release fleet/late does not exist",
            ),
            (
                "ReleasesRendered",
                version,
                "ComponentVersion platform/web-far of Release fleet/late does not exist",
                "Registry fleet/images of RegistryBinding fleet/images does not exist",
            ),
            (
                "ReleasesRendered",
                object("Registry", "fleet", "images", json!({ "hostname": "ghcr.io" })),
                "Registry fleet/images of RegistryBinding fleet/images does not exist",
                "",
            ),
        ];
        sim.server.install(scene::secret("platform", "push", "solar-dev")).unwrap();
        sim.server.install(grant("platform", ("RenderArtifact", "fleet"), "Registry")).unwrap();
        let said = |sim: &Simulation, type_: &str| {
            format!("{}: {}", condition(sim, "one", type_), message(sim, "one", type_))
        };
        for (type_, appears, before, after) in steps {
            pass(Duration::from_secs(3_600)).await;
            assert!(said(&sim, type_).contains(before), "{before} in {}", said(&sim, type_));
            sim.server.install(appears).unwrap();
            pass(AT_ONCE).await;
            assert!(said(&sim, type_).contains(after), "{after} in {}", said(&sim, type_));
        }
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        sim.shut_down().await;
    });
}

#[test]
fn revoking_a_grant_is_reported_and_deletes_no_chart() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        let there = |name: &str| json!({ "name": name, "namespace": "platform" });
        let objects = [
            scene::secret("platform", "push", "solar-dev"),
            registry("platform", "far", "push"),
            object(
                "Registry",
                "platform",
                "images",
                json!({ "hostname": "ghcr.io", "targetPullSecretName": "s" }),
            ),
            object("Target", "fleet", "one", json!({ "renderRegistryRef": there("far") })),
            object(
                "Release",
                "platform",
                "web",
                json!({ "componentVersionRef": { "name": "web-1", "namespace": "fleet" } }),
            ),
            object(
                "ReleaseBinding",
                "platform",
                "one-web",
                json!({ "targetRef": { "name": "one", "namespace": "fleet" }, "releaseRef": { "name": "web" } }),
            ),
            object(
                "RegistryBinding",
                "platform",
                "one-images",
                json!({ "targetRef": { "name": "one", "namespace": "fleet" }, "registryRef": { "name": "images" } }),
            ),
        ];
        for object in objects {
            sim.server.install(object).unwrap();
        }
        let grants = [
            (grant("platform", ("Target", "fleet"), "Registry"), "RegistryResolved", "False NotGranted"),
            (
                grant("fleet", ("Release", "platform"), "ComponentVersion"),
                "ReleasesRendered",
                "False MissingDependencies",
            ),
            (
                grant("fleet", ("ReleaseBinding", "platform"), "Target"),
                "ReleasesResolved",
                "False NoReleaseBindings",
            ),
            (grant("platform", ("RenderArtifact", "fleet"), "Registry"), "Ready", "True Ready"),
            (
                grant("fleet", ("RegistryBinding", "platform"), "Target"),
                "ReleasesRendered",
                "False MissingRegistryBinding",
            ),
        ];
        for (grant, ..) in &grants {
            sim.server.install(grant.clone()).unwrap();
        }
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        let charts = sim.tags();
        assert_eq!(charts.len(), 2);
        for (grant, type_, wanted) in &grants {
            let meta = &grant["metadata"];
            let (namespace, name) = (meta["namespace"].as_str().unwrap(), meta["name"].as_str().unwrap());
            sim.delete(&path(namespace, "referencegrants", name)).await;
            pass(AT_ONCE).await;
            assert_eq!(condition(&sim, "one", type_), *wanted, "{name}");
            pass(Duration::from_secs(3_600)).await;
            assert_eq!(sim.tags(), charts, "{name}");
            sim.server.install(grant.clone()).unwrap();
            pass(AT_ONCE).await;
            assert!(is_ready(&sim, "one"), "{name}: {}", sim.describe());
            assert_eq!((version(&sim, "one"), sim.tags()), (1, charts.clone()), "{name}");
        }
        sim.shut_down().await;
    });
}

#[test]
fn a_render_request_restores_deleted_tags() {
    on_paused_time(|| async {
        let sim = ready().await;
        let before = sim.tags();
        for (repository, tag) in sim.store.all_tags().into_keys() {
            sim.store.remove_tag(&repository, &tag);
        }
        let annotations = json!({ "solar.opendefense.cloud/render-request": "where are they" });
        sim.patch("targets", "fleet", "one", json!({ "metadata": { "annotations": annotations } })).await;
        sim.until("all tags exist again", |sim| sim.tags() == before && is_ready(sim, "one")).await;
        sim.shut_down().await;
    });
}

/// A manifest can outlive its layers, for example after a garbage collection during a push.
#[test]
fn a_render_request_restores_lost_layers() {
    on_paused_time(|| async {
        let sim = ready().await;
        let lost = sim.store.lose_blobs();
        sim.store.clear_log();
        let annotations = json!({ "solar.opendefense.cloud/render-request": "pull fails" });
        sim.patch("targets", "fleet", "one", json!({ "metadata": { "annotations": annotations } })).await;
        let charts = sim.tags().len() as u64;
        sim.until("all charts are pushed again", |sim| {
            sim.store.count(RegistryOperation::PutManifest) == charts
        })
        .await;
        pass(A_WHILE).await;
        assert!(is_ready(&sim, "one"), "{}", sim.describe());
        assert_eq!(sim.store.count(RegistryOperation::PutManifest), charts, "each chart is pushed once");
        assert_eq!(sim.store.lose_blobs(), lost);
        sim.shut_down().await;
    });
}

/// The task's status is not enough: the artifact's actor must have seen the tag with this digest.
#[test]
fn a_target_is_not_ready_while_the_digests_of_task_and_artifact_differ() {
    for digest in [Value::Null, json!(format!("sha256:{}", "0".repeat(64)))] {
        for repository in [scene::RELEASE, "fleet/bootstrap-one"] {
            let digest = digest.clone();
            on_paused_time(move || async move {
                let sim = ready().await;
                let context = format!("{repository} {digest}");
                let of = |kind: &str| {
                    let found = sim.server.objects(kind).find(|it| it["spec"]["repository"] == repository);
                    found.unwrap()["metadata"]["name"].as_str().unwrap().to_owned()
                };
                let (artifact, task) = (of("RenderArtifact"), of("RenderTask"));
                let url =
                    sim.server.get_object("Target", "fleet", "one").unwrap()["status"]["chartURL"].clone();
                // The tag cannot be checked, and the task's status cannot change.
                sim.store.set_faults(|_| Fault::status(503, ""));
                let mute = FaultRule::new(ApiFault::unavailable()).verb(Verb::Patch).resource("rendertasks");
                sim.server.add_fault(mute);
                let change = json!({ "status": { "digest": digest } });
                sim.patch("renderartifacts", "fleet", &format!("{artifact}/status"), change).await;
                pass(AT_ONCE).await;
                for _ in 0..60 {
                    assert!(scene::succeeded(&sim, &task), "{context}: the task still reports success");
                    assert!(
                        condition(&sim, "one", "Ready").starts_with("False"),
                        "{context}: {}",
                        sim.describe()
                    );
                    pass(Duration::from_secs(60)).await;
                }
                let target = sim.server.get_object("Target", "fleet", "one").unwrap();
                assert_eq!(target["status"]["chartURL"], url, "the earlier chart is still named");
                sim.store.clear_faults();
                sim.server.set_faults(FaultPlan::new());
                sim.until(&format!("{context}: the Target is ready"), |sim| is_ready(sim, "one")).await;
                let found = sim.server.get_object("RenderArtifact", "fleet", &artifact).unwrap();
                let task = sim.server.get_object("RenderTask", "fleet", &task).unwrap();
                assert_eq!(found["status"]["digest"], task["status"]["digest"], "{context}");
                sim.shut_down().await;
            });
        }
    }
}
