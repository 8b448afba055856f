//! What people and GitOps tools do to healthy clusters every day. None of it may replace or uninstall running
//! releases.

use std::collections::BTreeSet;
use std::time::Duration;

use kube_embedded::{RequestRecord, Verb};
use serde_json::{Value, json};
use solar_controller::actors::shared::app::Options;
use solar_core::render_artifact::RENDER_ARTIFACT;
use solar_core::render_task::RENDER_TASK;
use solar_core::targets::TARGET;
use test_support::scene::{
    HERE, delete_target, install_platform, is_ready, kill_and_start, object, pass, ready, until_all_gone,
};
use test_support::{OUR_KINDS, Simulation, on_paused_time, options, test_servers};

use crate::stories::contested_status::{edit, scene};

const MINUTE: Duration = Duration::from_secs(60);

/// Status and reason of a binding's `Accepted` condition.
fn accepted(sim: &Simulation, binding: &str) -> String {
    let condition = sim.condition("ReleaseBinding", "fleet", binding, "Accepted");
    condition.map(|(status, reason, _)| format!("{status} {reason}")).unwrap_or_default()
}

fn release(name: &str, unique_name: &str) -> Value {
    let spec = json!({
        "componentVersionRef": { "name": "web-1" },
        "uniqueName": unique_name,
        "targetNamespace": "web",
        "values": { "replicaCount": 7 },
    });
    object("Release", "fleet", name, spec)
}

fn bind(name: &str, release: &str) -> Value {
    let spec = json!({ "targetRef": { "name": "one" }, "releaseRef": { "name": release } });
    object("ReleaseBinding", "fleet", name, spec)
}

#[test]
fn a_second_release_with_the_same_unique_name_does_not_replace_the_running_one_and_is_reported() {
    on_paused_time(|| async {
        let mut sim = ready().await;
        sim.until("the binding is accepted", |sim| accepted(sim, "one-web") == "True Accepted").await;
        let tags = sim.tags();
        // Both names sort before those of the running release.
        sim.server.install(release("a", "web")).unwrap();
        sim.server.install(bind("a", "a")).unwrap();
        sim.until("the new binding is rejected", |sim| accepted(sim, "a") == "False UniqueNameTaken").await;
        pass(MINUTE).await;
        let told: Vec<Value> =
            sim.server.objects("Event").filter(|it| it["reason"] == "ReleaseNotAccepted").collect();
        assert_eq!(told.len(), 1, "{told:?}");
        assert_eq!(told[0]["involvedObject"]["name"], "one");
        assert!(told[0]["message"].as_str().unwrap().contains("ReleaseBinding fleet/a"), "{told:?}");
        assert!(is_ready(&sim, "one") && sim.tags() == tags, "{}", sim.describe());
        // Only the API server knows which of the two was running.
        kill_and_start(&mut sim, "controller", "next", options());
        pass(MINUTE).await;
        assert!(is_ready(&sim, "one") && sim.tags() == tags, "{}", sim.describe());
        assert_eq!(accepted(&sim, "a"), "False UniqueNameTaken");
        sim.delete(&format!("{HERE}/releasebindings/one-web")).await;
        sim.until("the other release takes its place", |sim| {
            accepted(sim, "a") == "True Accepted" && is_ready(sim, "one") && sim.tags().is_disjoint(&tags)
        })
        .await;
        sim.server.install(bind("lost", "nowhere")).unwrap();
        sim.until("the binding reports the missing release", |sim| {
            accepted(sim, "lost") == "Unknown MissingDependencies"
        })
        .await;
        sim.shut_down().await;
    });
}

#[test]
fn targets_work_and_report_rejected_releases_without_the_controller_of_release_bindings() {
    on_paused_time(|| async {
        let (server, store) = test_servers();
        let controllers = Some([TARGET, RENDER_TASK, RENDER_ARTIFACT].into());
        let sim = Simulation::over(server, store, Options { controllers, ..options() });
        install_platform(&sim);
        test_support::scene::install_target(&sim, "one", "charts");
        sim.until("the Target is ready", Simulation::all_ready).await;
        sim.server.install(release("a", "web")).unwrap();
        sim.server.install(bind("a", "a")).unwrap();
        let reported = |sim: &Simulation| {
            sim.server.objects("Event").filter(|it| it["reason"] == "ReleaseNotAccepted").count()
        };
        sim.until("an event reports the second release", |sim| reported(sim) == 1).await;
        pass(MINUTE).await;
        assert_eq!((reported(&sim), accepted(&sim, "a").as_str()), (1, ""));
        assert!(is_ready(&sim, "one"), "{}", sim.describe());
        sim.shut_down().await;
    });
}

#[test]
fn a_typo_in_a_selector_uninstalls_nothing_and_correcting_it_needs_no_new_chart() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        for (name, ring) in [("one", "canary"), ("two", "canary"), ("three", "stable")] {
            let spec = json!({ "renderRegistryRef": { "name": "charts" } });
            let mut target = object("Target", "fleet", name, spec);
            target["metadata"]["labels"] = json!({ "ring": ring });
            sim.server.install(target).unwrap();
        }
        let spec = json!({
            "releaseRef": { "name": "web" },
            "targetSelector": { "matchLabels": { "ring": "canary" } },
        });
        sim.server.install(object("Profile", "fleet", "canary", spec)).unwrap();
        let both_ready = |sim: &Simulation| is_ready(sim, "one") && is_ready(sim, "two");
        sim.until("both are ready", both_ready).await;
        pass(MINUTE).await;
        let tags = sim.tags();
        let select = async |ring: Value| {
            let spec = json!({ "spec": { "targetSelector": { "matchLabels": { "ring": ring } } } });
            sim.patch("profiles", "fleet", "canary", spec).await;
            pass(5 * MINUTE).await;
        };
        let says = || sim.condition("Profile", "fleet", "canary", "Ready").unwrap().1;
        select(json!("canray")).await;
        assert_eq!(says(), "NoTargetSelected");
        assert!(both_ready(&sim) && sim.tags() == tags, "{}", sim.describe());
        select(json!("canary")).await;
        assert_eq!(says(), "Bound");
        assert!(both_ready(&sim) && sim.tags() == tags, "{}", sim.describe());
        // Without the label, every Target matches.
        select(Value::Null).await;
        assert!(sim.all_ready());
        select(json!("canary")).await;
        assert_eq!(sim.server.count("ReleaseBinding"), 2);
        assert!(both_ready(&sim), "{}", sim.describe());
        sim.shut_down().await;
    });
}

/// The controller's writes since the last reset of the request log.
fn writes(sim: &Simulation) -> Vec<RequestRecord> {
    let requests = sim.server.requests().into_iter();
    requests.filter(|it| it.verb.is_write() && &*it.actor == "controller").collect()
}

#[test]
fn new_labels_only_cost_one_status_of_the_target_and_reapplied_manifests_nothing() {
    on_paused_time(|| async {
        let sim = ready().await;
        pass(MINUTE).await;
        let tags = sim.tags();
        sim.server.reset_requests();
        for round in 0..3 {
            for kind in OUR_KINDS {
                for object in sim.server.objects(kind) {
                    let plural = match kind {
                        "Registry" => "registries".to_owned(),
                        _ => format!("{}s", kind.to_lowercase()),
                    };
                    let name = object["metadata"]["name"].as_str().unwrap();
                    let change = json!({
                        "metadata": {
                            "labels": { "argocd.argoproj.io/instance": "fleet" },
                            "annotations": { "example.com/synced": round.to_string() },
                        },
                        "spec": object["spec"],
                    });
                    sim.patch(&plural, "fleet", name, change).await;
                }
            }
            pass(3 * MINUTE).await;
        }
        let written = writes(&sim);
        assert!(
            matches!(&written[..], [it] if &*it.resource == "targets" && &*it.subresource == "status"),
            "{written:?}"
        );
        assert!(is_ready(&sim, "one") && sim.tags() == tags, "{}", sim.describe());
        sim.shut_down().await;
    });
}

/// One commit deletes a Release with its binding and creates both under another name. GitOps tools apply that
/// in any order, over some seconds.
#[test]
fn renaming_a_release_in_any_order_of_steps_never_uninstalls_it() {
    for seed in 0..12 {
        on_paused_time(move || async move {
            let (server, store) = test_servers();
            let mut options = options();
            options.target.removal_delay = Duration::from_secs(10);
            let sim = Simulation::over(server, store, options);
            install_platform(&sim);
            test_support::scene::install_target(&sim, "one", "charts");
            sim.until("the Target is ready", Simulation::all_ready).await;
            let mut steps = ["unbind", "delete", "create", "bind"];
            fastrand::Rng::with_seed(seed).shuffle(&mut steps);
            let mut releases = BTreeSet::new();
            for step in steps {
                match step {
                    "unbind" => sim.delete(&format!("{HERE}/releasebindings/one-web")).await,
                    "delete" => sim.delete(&format!("{HERE}/releases/web")).await,
                    "create" => sim.server.install(release("shop", "web")).unwrap(),
                    _ => sim.server.install(bind("one-shop", "shop")).unwrap(),
                }
                for _ in 0..30 {
                    pass(Duration::from_millis(100)).await;
                    let tasks = sim.server.objects("RenderTask");
                    releases.extend(tasks.filter_map(|task| {
                        task.pointer("/spec/bootstrap/input/releases").map(ToString::to_string)
                    }));
                }
            }
            sim.until("the new release runs", |sim| {
                is_ready(sim, "one") && sim.server.get_object("Release", "fleet", "web").is_none()
            })
            .await;
            assert!(!releases.contains("{}"), "{steps:?}: {releases:?}");
            assert!(sim.tags().iter().any(|tag| tag.contains("release-shop")), "{steps:?}");
            sim.shut_down().await;
        });
    }
}

/// One commit renames a ComponentVersion and a Target. A GitOps tool may delete first, or create first.
#[test]
fn renaming_a_component_version_and_a_target_leaves_only_the_charts_of_the_new_target() {
    for deletes_first in [true, false] {
        on_paused_time(move || async move {
            let (server, store) = test_servers();
            let mut options = options();
            options.target.removal_delay = Duration::from_secs(120);
            let sim = Simulation::over(server, store, options);
            install_platform(&sim);
            test_support::scene::install_target(&sim, "one", "charts");
            sim.until("the Target is ready", Simulation::all_ready).await;
            let old = sim.server.get_object("ComponentVersion", "fleet", "web-1").unwrap();
            let delete = async || {
                for path in ["componentversions/web-1", "targets/one", "releasebindings/one-web"] {
                    sim.delete(&format!("{HERE}/{path}")).await;
                }
                pass(MINUTE).await;
            };
            if deletes_first {
                delete().await;
            }
            sim.server.install(object("ComponentVersion", "fleet", "web", old["spec"].clone())).unwrap();
            let spec = json!({ "spec": { "componentVersionRef": { "name": "web" } } });
            sim.patch("releases", "fleet", "web", spec).await;
            test_support::scene::install_target(&sim, "two", "charts");
            pass(MINUTE).await;
            if !deletes_first {
                delete().await;
            }
            sim.until("only the new objects are left", |sim| {
                let is_gone = |kind, name| sim.server.get_object(kind, "fleet", name).is_none();
                is_ready(sim, "two") && is_gone("ComponentVersion", "web-1") && is_gone("Target", "one")
            })
            .await;
            let is_new = |tag: &String| tag.contains("bootstrap-two:v0.0.1") || tag.contains("release-web:");
            sim.until("only the new charts are left", |sim| {
                let tags = sim.tags();
                tags.len() == 2 && tags.iter().all(is_new)
            })
            .await;
            sim.shut_down().await;
        });
    }
}

/// The CRDs are older than the controller: Registries have no status subresource yet.
#[test]
fn a_blocked_deletion_is_reported_as_an_event_if_the_crd_has_no_status() {
    on_paused_time(|| async {
        let sim = ready().await;
        for crd in solar_api::crds().into_iter().filter(|crd| crd.spec.names.kind == "Registry") {
            let mut crd = serde_json::to_value(crd).unwrap();
            crd["spec"]["versions"][0].as_object_mut().unwrap().remove("subresources");
            sim.server.apply_crd(crd).unwrap();
        }
        sim.delete(&format!("{HERE}/registries/charts")).await;
        sim.until("an event reports it", |sim| {
            sim.server.objects("Event").any(|it| it["reason"] == "DeletionBlocked")
        })
        .await;
        pass(MINUTE).await;
        sim.server.reset_requests();
        pass(30 * MINUTE).await;
        let requests = sim.server.requests().into_iter().filter(|it| it.verb != Verb::Watch).count();
        assert_eq!(requests, 0, "{}", sim.describe());
        sim.shut_down().await;
    });
}

/// Restarts the controller, which reconciles every object, and asserts that it changes nothing.
async fn assert_a_restart_writes_nothing(sim: &mut Simulation) {
    kill_and_start(sim, "controller", "next", options());
    pass(30 * MINUTE).await;
    let written = sim.server.requests().into_iter().filter(|it| it.verb.is_write() && &*it.actor == "next");
    assert_eq!(written.collect::<Vec<_>>(), [], "{}", sim.describe());
}

/// Changes the release, and waits until exactly its new charts are left. Then deletes the Target.
async fn assert_charts_are_replaced_and_deleted(sim: &Simulation) {
    let before = sim.tags();
    sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "replicaCount": 2 } } })).await;
    sim.until("only the new charts are left", |sim| {
        is_ready(sim, "one") && sim.tags().len() == 2 && sim.tags().is_disjoint(&before)
    })
    .await;
    delete_target(sim, "one").await;
    until_all_gone(sim).await;
}

/// Helm and kustomize may upgrade the controller without its definitions. The API server then drops fields of the status
/// that it does not know.
#[test]
fn with_definitions_of_an_earlier_version_everything_works_without_repeated_writes() {
    on_paused_time(|| async {
        let (server, store) = test_servers();
        for crd in solar_api::crds() {
            let mut crd = serde_json::to_value(crd).unwrap();
            // Targets have had the field from the beginning.
            let status = crd.pointer_mut("/spec/versions/0/schema/openAPIV3Schema/properties/status");
            if let Some(status) = status.and_then(Value::as_object_mut) {
                status.remove("default");
                status["properties"].as_object_mut().unwrap().remove("observedGeneration");
            }
            if crd["spec"]["names"]["kind"] != "Target" {
                server.apply_crd(crd).unwrap();
            }
        }
        let mut sim = scene(Simulation::over(server, store, options())).await;
        let written = writes(&sim);
        assert!(written.len() < 40, "{} writes: {written:?}", written.len());
        assert_a_restart_writes_nothing(&mut sim).await;
        assert_charts_are_replaced_and_deleted(&sim).await;
        sim.shut_down().await;
    });
}

/// The controller was rolled back. The later version has written a field and a condition that this one does not know.
#[test]
fn unknown_fields_and_conditions_of_a_later_version_have_no_effect() {
    on_paused_time(|| async {
        let mut sim = scene(Simulation::new()).await;
        for crd in solar_api::crds() {
            let mut crd = serde_json::to_value(crd).unwrap();
            if let Some(status) = crd.pointer_mut("/spec/versions/0/schema/openAPIV3Schema/properties/status")
            {
                status["properties"]["signedBy"] = json!({ "type": "string" });
                sim.server.apply_crd(crd).unwrap();
            }
        }
        sim.server.fence("controller");
        let objects = |sim: &Simulation| {
            let all = OUR_KINDS.iter().flat_map(|kind| sim.server.objects(kind));
            all.filter(|object| object["status"]["conditions"].is_array()).collect::<Vec<_>>()
        };
        for object in objects(&sim) {
            let mut conditions = object["status"]["conditions"].clone();
            let mut signed = conditions[0].clone();
            signed["type"] = json!("Signed");
            signed["status"] = json!("False");
            conditions.as_array_mut().unwrap().push(signed);
            let [kind, name] = [&object["kind"], &object["metadata"]["name"]].map(|it| it.as_str().unwrap());
            edit(&sim, kind, name, json!({ "signedBy": "someone", "conditions": conditions })).await;
        }
        let before = objects(&sim);
        assert!(
            before.len() >= 8 && before.iter().all(|it| it["status"]["signedBy"] == "someone"),
            "{before:?}"
        );
        assert_a_restart_writes_nothing(&mut sim).await;
        assert_charts_are_replaced_and_deleted(&sim).await;
        sim.shut_down().await;
    });
}
