//! Deleting a whole namespace, with everything in it at once.

use std::time::Duration;

use oci_embedded::Access;
use serde_json::{Value, json};
use test_support::scene::{
    self, HERE, RELEASE, delete_target, install_platform, install_target, is_ready, object, pass, registry,
    secret, until_namespace_is_gone,
};
use test_support::{OUR_KINDS, REGISTRY, Simulation, on_paused_time, options, test_servers};

const GROUP: &str = "solar.opendefense.cloud";

/// Installs a Registry in `platform` that `fleet` may use.
fn install_shared_registry(sim: &Simulation) {
    let from = |kind: &str| json!({ "group": GROUP, "kind": kind, "namespace": "fleet" });
    let to = json!([{ "group": GROUP, "kind": "Registry" }]);
    let spec = json!({ "from": [from("Target"), from("RenderArtifact")], "to": to });
    sim.server.install(secret("platform", "push", "solar-dev")).unwrap();
    sim.server.install(registry("platform", "charts", "push")).unwrap();
    sim.server.install(object("ReferenceGrant", "platform", "fleet", spec)).unwrap();
}

/// Objects of every kind in the namespace `fleet`. Charts go to the Registry in `namespace`.
async fn with_all_kinds(namespace: &str) -> Simulation {
    let sim = Simulation::new();
    install_platform(&sim);
    install_shared_registry(&sim);
    install_target(&sim, "one", "charts");
    install_target(&sim, "two", "charts");
    let there = json!({ "spec": { "renderRegistryRef": { "name": "charts", "namespace": namespace } } });
    for target in ["one", "two"] {
        sim.patch("targets", "fleet", target, there.clone()).await;
    }
    let images = object("Registry", "fleet", "images", json!({ "hostname": "ghcr.io" }));
    sim.server.install(images).unwrap();
    let spec = json!({ "targetRef": { "name": "one" }, "registryRef": { "name": "images" } });
    sim.server.install(object("RegistryBinding", "fleet", "one", spec)).unwrap();
    let spec = json!({ "releaseRef": { "name": "web" }, "targetSelector": {} });
    sim.server.install(object("Profile", "fleet", "all", spec)).unwrap();
    sim.until("both are ready", |sim| is_ready(sim, "one") && is_ready(sim, "two")).await;
    pass(Duration::from_secs(60)).await;
    assert!(sim.server.count("ReleaseBinding") == 4 && sim.server.count("RenderBinding") == 4);
    sim
}

/// Our objects that are left in `fleet`.
fn left(sim: &Simulation) -> Vec<String> {
    let all = OUR_KINDS.into_iter().flat_map(|kind| {
        sim.server.objects(kind).filter(|it| it["metadata"]["namespace"] == "fleet").collect::<Vec<_>>()
    });
    all.map(|it| format!("{} {}", it["kind"].as_str().unwrap(), it["metadata"]["name"].as_str().unwrap()))
        .collect()
}

fn forbidden_requests(sim: &Simulation) -> usize {
    sim.server.requests().iter().filter(|it| it.code == 403).count()
}

#[test]
fn deleting_a_namespace_deletes_its_tags_if_the_credentials_are_in_another_namespace() {
    on_paused_time(|| async {
        let sim = with_all_kinds("platform").await;
        assert_eq!(sim.tags().len(), 3);
        sim.delete("/api/v1/namespaces/fleet").await;
        until_namespace_is_gone(&sim, "fleet").await;
        assert_eq!((left(&sim), sim.tags().len()), (Vec::new(), 0));
        assert!(forbidden_requests(&sim) < 20, "{} requests were forbidden", forbidden_requests(&sim));
        sim.until("the Registry loses its finalizer", |sim| {
            sim.server.get_object("Registry", "platform", "charts").unwrap()["metadata"]["finalizers"]
                .is_null()
        })
        .await;
        pass(Duration::from_secs(600)).await;
        let requests = sim.server.request_count();
        pass(Duration::from_secs(120)).await;
        assert_eq!(sim.server.request_count(), requests, "no request follows");
        sim.shut_down().await;
    });
}

/// A GitOps tool deletes both in one go.
#[test]
fn deleting_a_namespace_together_with_its_grant_deletes_its_tags() {
    on_paused_time(|| async {
        let sim = with_all_kinds("platform").await;
        delete_all(&sim, "platform", "ReferenceGrant", "referencegrants").await;
        sim.delete("/api/v1/namespaces/fleet").await;
        until_namespace_is_gone(&sim, "fleet").await;
        assert_eq!((left(&sim), sim.tags().len()), (Vec::new(), 0));
        sim.shut_down().await;
    });
}

#[test]
fn a_revoked_grant_stops_the_cleanup_until_the_namespace_or_the_crd_is_deleted() {
    let crd =
        "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/renderartifacts.solar.opendefense.cloud";
    for deleted in ["/api/v1/namespaces/fleet", crd] {
        on_paused_time(move || async move {
            let sim = with_all_kinds("platform").await;
            let tags = sim.tags();
            delete_all(&sim, "platform", "ReferenceGrant", "referencegrants").await;
            pass(Duration::from_secs(60)).await;
            delete_all(&sim, "fleet", "Target", "targets").await;
            let (reason, message) = scene::until_cleanup_fails(&sim).await;
            assert!(reason == "AuthFailed" && message.contains("no ReferenceGrant"), "{reason}: {message}");
            pass(Duration::from_secs(3_600)).await;
            assert_eq!(sim.tags(), tags);
            sim.delete(deleted).await;
            sim.until("the tags are gone", |sim| sim.tags().is_empty()).await;
            sim.shut_down().await;
        });
    }
}

/// Clusters pull images from the same host with a Secret of their own.
#[test]
fn a_registry_without_push_credentials_is_not_used_to_delete_tags() {
    on_paused_time(|| async {
        let sim = scene::ready().await;
        let images = json!({ "hostname": REGISTRY, "plainHTTP": true, "targetPullSecretName": "pull" });
        sim.server.install(object("Registry", "fleet", "images", images)).unwrap();
        sim.delete("/api/v1/namespaces/fleet/secrets/push").await;
        sim.delete(&format!("{HERE}/registries/charts")).await;
        delete_target(&sim, "one").await;
        scene::until_all_gone(&sim).await;
        sim.shut_down().await;
    });
}

#[test]
fn a_shared_namespace_that_was_deleted_by_mistake_can_be_applied_again() {
    on_paused_time(|| async {
        let sim = with_all_kinds("platform").await;
        let tags = sim.tags();
        sim.delete("/api/v1/namespaces/platform").await;
        until_namespace_is_gone(&sim, "platform").await;
        pass(Duration::from_secs(3_600)).await;
        assert!(!is_ready(&sim, "one"));
        assert_eq!(sim.tags(), tags);
        sim.server
            .install(json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "platform" } }))
            .unwrap();
        install_shared_registry(&sim);
        sim.until("both are ready", |sim| is_ready(sim, "one") && is_ready(sim, "two")).await;
        assert_eq!(sim.tags(), tags);
        sim.shut_down().await;
    });
}

/// The Registry is back before the ReleaseBinding, much later than both were deleted.
#[test]
fn restoring_a_shared_namespace_with_the_release_bindings_uninstalls_nothing() {
    on_paused_time(|| async {
        let (server, store) = test_servers();
        let mut options = options();
        options.target.removal_delay = Duration::from_secs(120);
        let sim = Simulation::over(server, store, options);
        install_platform(&sim);
        install_shared_registry(&sim);
        let grant = json!({
            "from": [{ "group": GROUP, "kind": "ReleaseBinding", "namespace": "platform" }],
            "to": [{ "group": GROUP, "kind": "Target" }],
        });
        sim.server.install(object("ReferenceGrant", "fleet", "platform", grant)).unwrap();
        let registry = json!({ "renderRegistryRef": { "name": "charts", "namespace": "platform" } });
        sim.server.install(object("Target", "fleet", "one", registry)).unwrap();
        let bind = || {
            for (kind, name) in [("ComponentVersion", "web-1"), ("Release", "web")] {
                let spec = sim.server.get_object(kind, "fleet", name).unwrap()["spec"].clone();
                sim.server.install(object(kind, "platform", name, spec)).unwrap();
            }
            let target = json!({ "name": "one", "namespace": "fleet" });
            let spec = json!({ "targetRef": target, "releaseRef": { "name": "web" } });
            sim.server.install(object("ReleaseBinding", "platform", "one-web", spec)).unwrap();
        };
        bind();
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        let tags = sim.tags();
        sim.delete("/api/v1/namespaces/platform").await;
        until_namespace_is_gone(&sim, "platform").await;
        pass(Duration::from_secs(600)).await;
        sim.server
            .install(json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "platform" } }))
            .unwrap();
        install_shared_registry(&sim);
        pass(Duration::from_secs(60)).await;
        bind();
        sim.until("the Target is ready again", |sim| is_ready(sim, "one")).await;
        assert_eq!(sim.tags(), tags);
        sim.shut_down().await;
    });
}

/// Registry, Secret and grants are gone before the tags are deleted.
#[test]
fn deleting_all_namespaces_at_once_deletes_all_tags() {
    on_paused_time(|| async {
        let sim = with_all_kinds("platform").await;
        for namespace in ["platform", "fleet"] {
            sim.delete(&format!("/api/v1/namespaces/{namespace}")).await;
        }
        sim.until("both are gone", |sim| {
            ["platform", "fleet"].iter().all(|name| sim.server.get_object("Namespace", "", name).is_none())
        })
        .await;
        assert_eq!((left(&sim), sim.tags().len()), (Vec::new(), 0));
        sim.shut_down().await;
    });
}

/// Clusters still run its last chart, although the registry has no trace of it.
#[test]
fn the_versions_of_a_target_continue_after_it_was_deleted_by_mistake() {
    on_paused_time(|| async {
        let sim = scene::ready().await;
        delete_target(&sim, "one").await;
        scene::until_all_gone(&sim).await;
        install_target(&sim, "one", "charts");
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        let target = sim.server.get_object("Target", "fleet", "one").unwrap();
        assert_eq!(target["status"]["bootstrapVersion"], 2);
        sim.shut_down().await;
    });
}

/// Its Secrets disappear first, but the controller remembers the credentials.
#[test]
fn deleting_a_namespace_deletes_its_tags_if_the_credentials_were_in_it() {
    on_paused_time(|| async {
        let sim = with_all_kinds("fleet").await;
        assert_eq!(sim.tags().len(), 3);
        sim.delete("/api/v1/namespaces/fleet").await;
        until_namespace_is_gone(&sim, "fleet").await;
        assert_eq!((left(&sim), sim.tags().len()), (Vec::new(), 0));
        sim.shut_down().await;
    });
}

/// The remembered Secret may have an entry for each path.
#[test]
fn each_tag_of_a_deleted_namespace_is_deleted_with_the_credentials_of_its_repository() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.store.set_access(Access::Open);
        install_platform(&sim);
        let mut push = secret("fleet", "push", "");
        let entry = |username: &str| json!({ "username": username, "password": "secret" });
        let release = format!("{REGISTRY}/{RELEASE}");
        let config = json!({ "auths": { REGISTRY: entry("others"), release: entry("releases") } });
        push["stringData"][".dockerconfigjson"] = json!(config.to_string());
        sim.delete("/api/v1/namespaces/fleet/secrets/push").await;
        sim.server.install(push).unwrap();
        install_target(&sim, "one", "charts");
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        sim.store.set_access(Access::basic("others", "secret"));
        sim.delete("/api/v1/namespaces/fleet").await;
        sim.until("the bootstrap chart is gone", |sim| sim.server.count("RenderArtifact") == 1).await;
        assert!(scene::tag(&sim).is_some(), "the release chart needs other credentials");
        sim.store.set_access(Access::basic("releases", "secret"));
        until_namespace_is_gone(&sim, "fleet").await;
        assert_eq!((left(&sim), sim.tags().len()), (Vec::new(), 0));
        sim.shut_down().await;
    });
}

/// The controller was started after the Secret was deleted.
#[test]
fn artifacts_whose_secret_was_deleted_first_report_it_and_are_deleted_once_they_have_credentials() {
    on_paused_time(|| async {
        let mut sim = with_all_kinds("fleet").await;
        sim.server.fence("controller");
        sim.delete("/api/v1/namespaces/fleet").await;
        scene::kill_and_start(&mut sim, "controller", "next", options());
        sim.until("only artifacts and their Registry are left", |sim| {
            left(sim).iter().all(|it| it.starts_with("RenderArtifact ") || it == "Registry charts")
        })
        .await;
        let artifacts = |sim: &Simulation| {
            left(sim).into_iter().filter_map(|it| it.strip_prefix("RenderArtifact ").map(ToOwned::to_owned))
        };
        assert_eq!(artifacts(&sim).count(), 3);
        sim.until("each artifact reports the reason", |sim| {
            artifacts(sim).all(|artifact| {
                let said = sim.condition("RenderArtifact", "fleet", &artifact, "OCICleanup");
                said.is_some_and(|(_, reason, message)| {
                    reason == "AuthFailed" && message.contains("Secret fleet/push does not exist")
                })
            })
        })
        .await;
        pass(Duration::from_secs(3_600)).await;
        assert_eq!(artifacts(&sim).count(), 3, "without credentials, no artifact is given up");
        // One event per attempt, every five minutes by then.
        assert!(forbidden_requests(&sim) < 90, "{} requests were forbidden", forbidden_requests(&sim));
        // Nothing can be created in a terminating namespace, so the fix is a Registry in another one.
        for artifact in artifacts(&sim) {
            let change = json!({ "spec": { "registryRef": { "name": "charts", "namespace": "platform" } } });
            sim.patch("renderartifacts", "fleet", &artifact, change).await;
        }
        until_namespace_is_gone(&sim, "fleet").await;
        assert_eq!((left(&sim), scene::tag(&sim)), (Vec::new(), None));
        sim.shut_down().await;
    });
}

/// A merge patch with only the fields of the new reference would keep the old namespace.
#[test]
fn bindings_and_artifacts_follow_their_target_to_a_registry_in_its_own_namespace() {
    on_paused_time(|| async {
        let sim = with_all_kinds("platform").await;
        let pins = |sim: &Simulation, kind: &str| -> Vec<Value> {
            sim.server.objects(kind).map(|it| it["spec"]["registryRef"].clone()).collect()
        };
        let (own, there) =
            (json!({ "name": "charts" }), json!({ "name": "charts", "namespace": "platform" }));
        for kind in ["RenderArtifact", "RenderBinding"] {
            let pins = pins(&sim, kind);
            assert!(pins.iter().all(|pin| *pin == there), "{kind}: {pins:?}");
        }
        let change = json!({ "spec": { "renderRegistryRef": { "name": "charts", "namespace": null } } });
        sim.patch("targets", "fleet", "one", change.clone()).await;
        sim.until("the bindings of one Target follow", |sim| {
            pins(sim, "RenderBinding").iter().filter(|pin| **pin == own).count() == 2
        })
        .await;
        // The shared chart has bindings of both Targets. Now the other one is deleted.
        sim.delete(&format!("{HERE}/profiles/all")).await;
        delete_target(&sim, "two").await;
        sim.until("the artifacts refer to the Registry of the remaining Target", |sim| {
            pins(sim, "RenderArtifact") == [own.clone(), own.clone()]
                && pins(sim, "RenderBinding") == [own.clone(), own.clone()]
        })
        .await;
        sim.delete("/apis/solar.opendefense.cloud/v1alpha1/namespaces/platform/registries/charts").await;
        sim.until("nothing needs the other Registry", |sim| is_gone(sim, "Registry", "platform", "charts"))
            .await;
        delete_target(&sim, "one").await;
        sim.until("all artifacts and tags are gone", |sim| {
            sim.tags().is_empty() && sim.server.count("RenderArtifact") == 0
        })
        .await;
        sim.shut_down().await;
    });
}

fn is_gone(sim: &Simulation, kind: &str, namespace: &str, name: &str) -> bool {
    sim.server.get_object(kind, namespace, name).is_none()
}

/// The kinds in `fleet`. The namespace controller deletes them one after another, in no guaranteed order.
const KINDS: [(&str, &str); 12] = [
    ("Component", "components"),
    ("ComponentVersion", "componentversions"),
    ("Profile", "profiles"),
    ("Registry", "registries"),
    ("RegistryBinding", "registrybindings"),
    ("Release", "releases"),
    ("ReleaseBinding", "releasebindings"),
    ("RenderArtifact", "renderartifacts"),
    ("RenderBinding", "renderbindings"),
    ("RenderTask", "rendertasks"),
    ("Secret", "secrets"),
    ("Target", "targets"),
];

async fn delete_all(sim: &Simulation, namespace: &str, kind: &str, plural: &str) {
    let api = if kind == "Secret" { "/api/v1" } else { "/apis/solar.opendefense.cloud/v1alpha1" };
    let of_namespace = |it: &Value| it["metadata"]["namespace"] == namespace;
    for object in sim.server.objects(kind).filter(of_namespace).collect::<Vec<_>>() {
        let name = object["metadata"]["name"].as_str().unwrap();
        sim.delete(&format!("{api}/namespaces/{namespace}/{plural}/{name}")).await;
    }
}

/// Without the Registry and its Secret, the controller uses the credentials that it remembers. The grant that it remembers
/// only counts when the namespace goes, too.
#[test]
fn deleting_kinds_in_any_order_leaves_nothing() {
    for seed in 0..16_u64 {
        on_paused_time(move || async move {
            let mut rng = fastrand::Rng::with_seed(seed);
            let in_other_namespace = seed % 2 == 0;
            let sim = with_all_kinds(if in_other_namespace { "platform" } else { "fleet" }).await;
            let mut order: Vec<_> = KINDS.iter().map(|(kind, plural)| ("fleet", *kind, *plural)).collect();
            if in_other_namespace {
                order.extend([
                    ("platform", "Secret", "secrets"),
                    ("platform", "Registry", "registries"),
                    ("platform", "ReferenceGrant", "referencegrants"),
                ]);
            }
            rng.shuffle(&mut order);
            let context =
                format!("seed {seed}: {:?}", order.iter().map(|it| (it.0, it.1)).collect::<Vec<_>>());
            for (namespace, kind, plural) in order {
                delete_all(&sim, namespace, kind, plural).await;
                pass(Duration::from_millis(rng.u64(0..4_000))).await;
            }
            if in_other_namespace {
                sim.delete("/api/v1/namespaces/fleet").await;
            }
            sim.until(&format!("{context}: nothing is left"), |sim| {
                left(sim).is_empty() && sim.tags().is_empty()
            })
            .await;
            sim.shut_down().await;
        });
    }
}

/// Some kinds are deleted first, the rest together with their namespace, in which nothing can be created any
/// more.
#[test]
fn deleting_a_namespace_after_some_of_its_kinds_deletes_all_its_tags() {
    for seed in 0..12_u64 {
        on_paused_time(move || async move {
            let mut rng = fastrand::Rng::with_seed(100 + seed);
            let sim = with_all_kinds(if seed % 2 == 0 { "platform" } else { "fleet" }).await;
            let mut order = KINDS.to_vec();
            rng.shuffle(&mut order);
            order.truncate(rng.usize(1..KINDS.len()));
            let context = format!("seed {seed}: {order:?}");
            for (kind, plural) in order {
                delete_all(&sim, "fleet", kind, plural).await;
                pass(Duration::from_millis(rng.u64(0..2_000))).await;
            }
            sim.delete("/api/v1/namespaces/fleet").await;
            sim.until(&format!("{context}: the namespace is gone"), |sim| {
                sim.server.get_object("Namespace", "", "fleet").is_none()
            })
            .await;
            assert_eq!((left(&sim), sim.tags().len()), (Vec::new(), 0), "{context}");
            sim.shut_down().await;
        });
    }
}
