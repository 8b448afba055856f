//! Deleting a whole namespace, with everything in it at once.

use std::time::Duration;

use kube_embedded::{Fault, FaultPlan, FaultRule, Verb};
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
fn a_deleted_namespace_keeps_its_tags_although_the_credentials_are_in_another_namespace() {
    on_paused_time(|| async {
        let sim = with_all_kinds("platform").await;
        assert_eq!(sim.tags().len(), 3);
        sim.delete("/api/v1/namespaces/fleet").await;
        until_namespace_is_gone(&sim, "fleet").await;
        assert_eq!((left(&sim), sim.tags().len()), (Vec::new(), 3));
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
fn a_namespace_can_be_deleted_together_with_its_grant() {
    on_paused_time(|| async {
        let sim = with_all_kinds("platform").await;
        delete_all(&sim, "platform", "ReferenceGrant", "referencegrants").await;
        sim.delete("/api/v1/namespaces/fleet").await;
        until_namespace_is_gone(&sim, "fleet").await;
        assert_eq!((left(&sim), sim.tags().len()), (Vec::new(), 3));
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
            sim.until("the artifacts are gone", |sim| sim.server.objects("RenderArtifact").next().is_none())
                .await;
            assert_eq!(sim.tags(), tags);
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

#[test]
fn deleting_all_namespaces_at_once_keeps_all_tags() {
    on_paused_time(|| async {
        let sim = with_all_kinds("platform").await;
        for namespace in ["platform", "fleet"] {
            sim.delete(&format!("/api/v1/namespaces/{namespace}")).await;
        }
        sim.until("both are gone", |sim| {
            ["platform", "fleet"].iter().all(|name| sim.server.get_object("Namespace", "", name).is_none())
        })
        .await;
        assert_eq!((left(&sim), sim.tags().len()), (Vec::new(), 3));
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

#[test]
fn a_namespace_is_deleted_soon_without_its_secret_and_its_registry_even_after_a_restart() {
    for restarts in [false, true] {
        on_paused_time(move || async move {
            let mut sim = with_all_kinds("fleet").await;
            let tags = sim.tags();
            sim.store.set_faults(|_| oci_embedded::Fault::status(503, ""));
            if restarts {
                sim.server.fence("controller");
            }
            sim.delete("/api/v1/namespaces/fleet").await;
            if restarts {
                scene::kill_and_start(&mut sim, "controller", "next", options());
            }
            let began = tokio::time::Instant::now();
            until_namespace_is_gone(&sim, "fleet").await;
            assert!(began.elapsed() < Duration::from_secs(90), "{:?}", began.elapsed());
            assert_eq!((left(&sim), sim.tags()), (Vec::new(), tags));
            sim.shut_down().await;
        });
    }
}

/// The embedded server empties a namespace at once. Here it only refuses new objects, and the test deletes the kinds.
#[test]
fn a_terminating_namespace_keeps_all_tags_in_any_order_of_its_kinds() {
    for seed in 0..16_u64 {
        on_paused_time(move || async move {
            let mut rng = fastrand::Rng::with_seed(200 + seed);
            let mut sim = with_all_kinds(if seed % 2 == 0 { "platform" } else { "fleet" }).await;
            let tags = sim.tags();
            // The controller treats this refusal like that for a namespace, whose cause a fault cannot carry.
            let closed = "create not allowed while custom resource definition is terminating";
            sim.server.add_fault(FaultRule::new(Fault::status(403, "Forbidden", closed)).verb(Verb::Create));
            let mut order = KINDS.to_vec();
            rng.shuffle(&mut order);
            let restart = rng.usize(0..2 * KINDS.len());
            let context = format!("seed {seed}, restart at {restart}: {order:?}");
            for (step, (kind, plural)) in order.into_iter().enumerate() {
                if step == restart {
                    scene::kill_and_start(&mut sim, "controller", "next", options());
                }
                delete_all(&sim, "fleet", kind, plural).await;
                pass(Duration::from_millis(rng.u64(0..4_000))).await;
            }
            sim.delete("/api/v1/namespaces/fleet").await;
            until_namespace_is_gone(&sim, "fleet").await;
            assert_eq!(sim.tags(), tags, "{context}");
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_deleted_target_deletes_its_tags_once_the_api_server_says_that_the_namespace_stays() {
    for (refusal, waits) in [("a webhook is down", true), ("exceeded quota: artifacts", false)] {
        on_paused_time(move || async move {
            let sim = scene::ready().await;
            let tags = sim.tags();
            let rule = FaultRule::new(Fault::status(403, "Forbidden", refusal));
            sim.server.add_fault(rule.verb(Verb::Create).resource("renderartifacts"));
            delete_target(&sim, "one").await;
            if waits {
                pass(Duration::from_secs(600)).await;
                assert_eq!(sim.tags(), tags);
                sim.server.set_faults(FaultPlan::new());
            }
            sim.until("the tags are gone", |sim| sim.tags().is_empty()).await;
            sim.shut_down().await;
        });
    }
}

/// The remembered Secret may have an entry for each path.
#[test]
fn each_tag_of_a_deleted_registry_is_deleted_with_the_credentials_of_its_repository() {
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
        sim.delete(&format!("{HERE}/registries/charts")).await;
        sim.delete("/api/v1/namespaces/fleet/secrets/push").await;
        delete_target(&sim, "one").await;
        sim.until("the bootstrap chart is gone", |sim| sim.server.count("RenderArtifact") == 1).await;
        assert!(scene::tag(&sim).is_some(), "the release chart needs other credentials");
        sim.store.set_access(Access::basic("releases", "secret"));
        sim.until("the tags are gone", |sim| sim.tags().is_empty()).await;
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

/// The namespace stays, so the tags go. Without the Secret, the controller uses the credentials that it remembers.
#[test]
fn deleting_kinds_in_any_order_leaves_nothing() {
    for seed in 0..16_u64 {
        on_paused_time(move || async move {
            let mut rng = fastrand::Rng::with_seed(seed);
            let in_other_namespace = seed % 2 == 0;
            let sim = with_all_kinds(if in_other_namespace { "platform" } else { "fleet" }).await;
            let mut order: Vec<_> = KINDS.iter().map(|(kind, plural)| ("fleet", *kind, *plural)).collect();
            if in_other_namespace {
                order.extend([("platform", "Secret", "secrets"), ("platform", "Registry", "registries")]);
            }
            rng.shuffle(&mut order);
            let context =
                format!("seed {seed}: {:?}", order.iter().map(|it| (it.0, it.1)).collect::<Vec<_>>());
            for (namespace, kind, plural) in order {
                delete_all(&sim, namespace, kind, plural).await;
                pass(Duration::from_millis(rng.u64(0..4_000))).await;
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
fn deleting_a_namespace_after_some_of_its_kinds_leaves_no_objects() {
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
            assert_eq!(left(&sim), Vec::<String>::new(), "{context}");
            sim.shut_down().await;
        });
    }
}
