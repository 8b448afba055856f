//! Existing objects with the names or of the kinds that this controller uses, created by users or other
//! controllers. They are adopted, ignored or reported, but never overwritten.

use std::time::Duration;

use kube_embedded::{Fault, FaultRule, Verb, WatchFault};
use oci_embedded::RegistryOperation;
use serde_json::{Value, json};
use test_support::scene::{
    HERE, RELEASE, delete_target, install_platform, install_target, is_ready, kill_and_start, pass, ready,
    tag, until_all_gone,
};
use test_support::{REGISTRY, Simulation, on_paused_time, options};

use crate::quick::artifacts::{user_artifact, user_binding};

fn name_of(object: &Value) -> String {
    object["metadata"]["name"].as_str().unwrap().to_owned()
}

fn release_artifact(sim: &Simulation) -> Value {
    sim.server.objects("RenderArtifact").find(|artifact| artifact["spec"]["repository"] == RELEASE).unwrap()
}

/// The name of the release chart's artifact. It is the same in every run.
async fn our_artifact_name() -> String {
    let sim = ready().await;
    let artifact = name_of(&release_artifact(&sim));
    sim.shut_down().await;
    artifact
}

/// Sooner than any timer.
async fn until_ready_at_once(sim: &Simulation) {
    let began = tokio::time::Instant::now();
    sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
    assert!(began.elapsed() < Duration::from_secs(3), "a change wakes the Target: {:?}", began.elapsed());
}

// ---- a conflicting object has the name that we would use ----

#[test]
fn a_conflicting_artifact_is_not_touched_and_the_chart_gets_another_tag() {
    on_paused_time(|| async {
        let artifact = our_artifact_name().await;
        let sim = Simulation::new();
        install_platform(&sim);
        sim.server.install(user_artifact(&artifact, REGISTRY, "team/app", "v1")).unwrap();
        sim.server.install(user_binding("held", &artifact)).unwrap();
        let conflicting = || sim.server.get_object("RenderArtifact", "fleet", &artifact).unwrap();
        let uid = conflicting()["metadata"]["uid"].clone();
        install_target(&sim, "one", "charts");
        until_ready_at_once(&sim).await;
        assert_eq!(conflicting()["metadata"]["uid"], uid);
        assert_eq!(conflicting()["spec"]["repository"], "team/app");
        let tag = tag(&sim).unwrap();
        assert!(tag.starts_with("v0.0.2-"), "the tag of the next generation: {tag}");
        sim.shut_down().await;
    });
}

/// Two Target names whose bindings to `artifact` would have the same name.
fn colliding_targets(artifact: &str) -> [String; 2] {
    let mut seen = std::collections::HashMap::new();
    for number in 0.. {
        let target = format!("edge-{number}");
        if let Some(other) =
            seen.insert(solar_core::naming::names::binding(artifact, &target), target.clone())
        {
            return [other, target];
        }
    }
    unreachable!("hashes of 32 bits collide");
}

/// With 10,000 Targets per chart, one chart in a hundred has such a pair.
#[test]
fn deleting_a_target_keeps_the_chart_of_another_one_with_a_colliding_binding_name() {
    for first in [0, 1] {
        on_paused_time(move || async move {
            let artifact = our_artifact_name().await;
            let pair = colliding_targets(&artifact);
            let sim = Simulation::new();
            install_platform(&sim);
            for target in &pair {
                install_target(&sim, target, "charts");
            }
            sim.until("both are ready", Simulation::all_ready).await;
            let held = |sim: &Simulation| {
                let all = sim.server.objects("RenderBinding");
                all.filter(|it| it["spec"]["renderArtifactRef"]["name"] == *artifact).count()
            };
            assert_eq!(held(&sim), 2, "each Target has its own binding: {}", sim.describe());
            let (chart, remaining) = (tag(&sim), &pair[1 - first]);
            delete_target(&sim, &pair[first]).await;
            pass(Duration::from_secs(600)).await;
            assert_eq!((held(&sim), tag(&sim)), (1, chart));
            assert!(is_ready(&sim, remaining), "{}", sim.describe());
            delete_target(&sim, remaining).await;
            until_all_gone(&sim).await;
            sim.shut_down().await;
        });
    }
}

// ---- objects of the earlier Go controller, or of an older version ----

/// Makes an object differ as an earlier controller may have left it.
type Differs = fn(&mut Value);

fn differences() -> Vec<(&'static str, Differs)> {
    fn artifacts(object: &mut Value) -> bool {
        object["kind"] == "RenderArtifact"
    }
    fn bindings(object: &mut Value) -> bool {
        object["kind"] == "RenderBinding"
    }
    vec![
        ("no digest", |object| {
            if artifacts(object) {
                object["status"].as_object_mut().unwrap().remove("digest");
            }
        }),
        ("no status", |object| {
            if artifacts(object) {
                object.as_object_mut().unwrap().remove("status");
            }
        }),
        ("no finalizer", |object| {
            if artifacts(object) {
                object["metadata"].as_object_mut().unwrap().remove("finalizers");
            }
        }),
        ("no registry in the artifact", |object| {
            if artifacts(object) {
                object["spec"].as_object_mut().unwrap().remove("registryRef");
            }
        }),
        ("no registry in the binding", |object| {
            if bindings(object) {
                object["spec"].as_object_mut().unwrap().remove("registryRef");
            }
        }),
        ("no registry at all", |object| {
            if artifacts(object) || bindings(object) {
                object["spec"].as_object_mut().unwrap().remove("registryRef");
            }
        }),
        ("a registry with its namespace", |object| {
            if artifacts(object) || bindings(object) {
                object["spec"]["registryRef"] = json!({ "name": "charts", "namespace": "fleet" });
            }
        }),
        ("an owner that is no controller", |object| {
            if bindings(object) {
                let owner = &mut object["metadata"]["ownerReferences"][0];
                owner["controller"] = json!(false);
                owner.as_object_mut().unwrap().remove("blockOwnerDeletion");
            }
        }),
        ("no owner", |object| {
            if bindings(object) {
                object["metadata"].as_object_mut().unwrap().remove("ownerReferences");
            }
        }),
        ("another task", |object| {
            if artifacts(object) {
                object["spec"]["renderTaskRef"] = json!("render-of-an-older-version");
            }
        }),
        ("labels and annotations", |object| {
            if artifacts(object) || bindings(object) {
                object["metadata"]["labels"] = json!({ "app.kubernetes.io/managed-by": "solar" });
                object["metadata"]["annotations"] = json!({ "kept": "yes" });
            }
        }),
    ]
}

#[test]
fn objects_of_an_earlier_controller_are_adopted_without_a_push_or_deletion() {
    for row in 0..differences().len() {
        on_paused_time(move || async move {
            let (context, differs) = differences()[row];
            let mut sim = ready().await;
            let (tags, before) = (sim.store.all_tags(), release_artifact(&sim));
            sim.server.fence("controller");
            sim.store.fence("controller");
            for kind in ["RenderArtifact", "RenderBinding"] {
                for mut object in sim.server.objects(kind).collect::<Vec<_>>() {
                    differs(&mut object);
                    object["metadata"].as_object_mut().unwrap().remove("resourceVersion");
                    sim.server.install(object).unwrap();
                }
            }
            let remaining = release_artifact(&sim);
            sim.store.clear_log();
            kill_and_start(&mut sim, "controller", "next", options());
            pass(Duration::from_secs(1_200)).await;
            assert!(is_ready(&sim, "one"), "{context}: {}", sim.describe());
            assert_eq!(sim.store.all_tags(), tags, "{context}");
            assert_eq!(sim.store.count(RegistryOperation::PutManifest), 0, "{context}");
            assert_eq!(sim.store.count(RegistryOperation::DeleteTag), 0, "{context}");
            let now = release_artifact(&sim);
            assert_eq!(
                now["metadata"]["uid"], remaining["metadata"]["uid"],
                "{context}: it is the same object"
            );
            assert_eq!(now["status"]["digest"], before["status"]["digest"], "{context}");
            assert_eq!(now["status"]["chartURL"], before["status"]["chartURL"], "{context}");
            assert_eq!(now["metadata"]["finalizers"], before["metadata"]["finalizers"], "{context}");
            assert_eq!(now["spec"]["registryRef"]["name"], "charts", "{context}");
            assert_eq!(
                now["metadata"]["labels"], remaining["metadata"]["labels"],
                "{context}: labels of others stay"
            );
            delete_target(&sim, "one").await;
            until_all_gone(&sim).await;
            sim.shut_down().await;
        });
    }
}

/// Two artifacts refer to one tag, and either may be the last one. While the watch lags, each sees the other
/// as still in use. The controller must ask the API server, or neither would delete the tag.
#[test]
fn deleting_two_artifacts_of_one_tag_at_the_same_time_leaves_no_orphan() {
    on_paused_time(|| async {
        let sim = ready().await;
        sim.server.install(user_artifact("twin", REGISTRY, RELEASE, &tag(&sim).unwrap())).unwrap();
        sim.server.install(user_binding("held", "twin")).unwrap();
        pass(Duration::from_secs(10)).await;
        // The deletion of the binding is visible at once, the deletion of the artifacts is not.
        let late = WatchFault { delay: Some(Duration::from_secs(60)), ..WatchFault::default() };
        let late = FaultRule::new(Fault::Watch(late)).actor("controller").verb(Verb::Watch);
        sim.server.add_fault(late.resource("renderartifacts"));
        sim.server.cut_watches(|request| &*request.resource == "renderartifacts");
        pass(Duration::from_secs(120)).await;
        sim.delete(&format!("{HERE}/renderbindings/held")).await;
        delete_target(&sim, "one").await;
        until_all_gone(&sim).await;
        sim.shut_down().await;
    });
}

#[test]
fn an_artifact_with_another_spelling_of_the_hostname_is_replaced_without_deleting_the_tag() {
    for base_url in [format!("oci://{REGISTRY}"), format!("http://{REGISTRY}/"), format!("{REGISTRY}/")] {
        on_paused_time(move || async move {
            let mut sim = ready().await;
            let tags = sim.store.all_tags();
            sim.server.fence("controller");
            sim.store.fence("controller");
            // Replaces our artifact and binding with the ones that an earlier controller would have created with
            // that spelling.
            let mut artifact = release_artifact(&sim);
            let ours = name_of(&artifact);
            let (repository, tag) = (artifact["spec"]["repository"].clone(), artifact["spec"]["tag"].clone());
            let theirs = solar_core::naming::names::artifact(
                "fleet",
                &base_url,
                repository.as_str().unwrap(),
                tag.as_str().unwrap(),
            );
            assert_ne!(ours, theirs);
            let named_binding = |it: &Value| it["spec"]["renderArtifactRef"]["name"] == *ours;
            let mut binding = sim.server.objects("RenderBinding").find(named_binding).unwrap();
            for path in [format!("renderbindings/{}", name_of(&binding)), format!("renderartifacts/{ours}")] {
                let none = json!({ "metadata": { "finalizers": null } });
                let (plural, name) = path.split_once('/').unwrap();
                sim.patch(plural, "fleet", name, none).await;
                sim.delete(&format!("{HERE}/{path}")).await;
            }
            for object in [&mut artifact, &mut binding] {
                for field in ["resourceVersion", "uid", "creationTimestamp", "generation", "managedFields"] {
                    object["metadata"].as_object_mut().unwrap().remove(field);
                }
            }
            artifact["metadata"]["name"] = json!(theirs);
            artifact["spec"]["baseURL"] = json!(base_url);
            binding["metadata"]["name"] = json!(solar_core::naming::names::binding(&theirs, "one"));
            binding["spec"]["renderArtifactRef"]["name"] = json!(theirs);
            sim.server.install(artifact).unwrap();
            sim.server.install(binding).unwrap();
            sim.store.clear_log();
            kill_and_start(&mut sim, "controller", "next", options());
            sim.until("the earlier controller's artifact is gone", |sim| {
                sim.server.get_object("RenderArtifact", "fleet", &theirs).is_none()
            })
            .await;
            pass(Duration::from_secs(1_200)).await;
            assert!(is_ready(&sim, "one"), "{base_url}: {}", sim.describe());
            assert_eq!(sim.store.all_tags(), tags, "{base_url}");
            assert_eq!(sim.store.count(RegistryOperation::PutManifest), 0, "{base_url}");
            assert_eq!(sim.store.count(RegistryOperation::DeleteTag), 0, "{base_url}");
            assert!(sim.server.get_object("RenderArtifact", "fleet", &ours).is_some(), "{base_url}");
            delete_target(&sim, "one").await;
            until_all_gone(&sim).await;
            sim.shut_down().await;
        });
    }
}

// ---- created by a user ----

#[test]
fn a_users_artifact_with_a_users_binding_only_gets_a_finalizer_and_an_address() {
    on_paused_time(|| async {
        let sim = ready().await;
        let requests = sim.store.log().len();
        sim.server.install(user_artifact("by-hand", REGISTRY, "team/app", "v1")).unwrap();
        sim.server.install(user_binding("held", "by-hand")).unwrap();
        let made = sim.server.get_object("RenderArtifact", "fleet", "by-hand").unwrap();
        pass(Duration::from_secs(3_600)).await;
        let now = sim.server.get_object("RenderArtifact", "fleet", "by-hand").unwrap();
        assert_eq!(now["spec"], made["spec"]);
        assert_eq!(now["metadata"]["finalizers"], json!([solar_api::names::RENDER_ARTIFACT_FINALIZER]));
        assert_eq!(now["status"]["chartURL"], format!("oci://{REGISTRY}/team/app:v1"));
        assert_eq!(sim.store.log().len(), requests, "no request to the registry");
        let held = sim.server.get_object("RenderBinding", "fleet", "held").unwrap();
        assert_eq!(held["metadata"]["finalizers"], Value::Null);
        sim.shut_down().await;
    });
}

/// Whether the Target exists is read from the API server.
#[test]
fn a_users_binding_for_a_missing_target_is_deleted_with_its_artifact() {
    on_paused_time(|| async {
        let sim = ready().await;
        let dangling = |name: &str, owner: &str, namespace: &str| {
            let mut binding = user_binding(name, "by-hand");
            binding["spec"]["ownerKind"] = json!("Target");
            binding["spec"]["ownerName"] = json!(owner);
            binding["spec"]["ownerNamespace"] = json!(namespace);
            binding
        };
        sim.server.install(user_artifact("by-hand", REGISTRY, "team/app", "v1")).unwrap();
        // The last owners are names that no object can have. No request is sent for them.
        let owners =
            [("nobody", "fleet"), ("../../secrets/push", "fleet"), ("one?x=", "fleet"), ("one", "../fleet")];
        for (index, (owner, namespace)) in owners.iter().enumerate() {
            sim.server.install(dangling(&format!("dangling-{index}"), owner, namespace)).unwrap();
        }
        pass(Duration::from_secs(4_000)).await;
        let remaining = |sim: &Simulation| {
            sim.server.objects("RenderBinding").filter(|it| name_of(it).starts_with("dangling")).count()
        };
        assert_eq!(remaining(&sim), 0, "{}", sim.describe());
        assert!(sim.server.get_object("RenderArtifact", "fleet", "by-hand").is_none(), "{}", sim.describe());
        assert!(is_ready(&sim, "one"));
        sim.shut_down().await;
    });
}
