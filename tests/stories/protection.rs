//! Finalizers that protect objects in use. They are restored when another client removes them, removed when
//! the last reference is gone, and never removed while a new reference appears.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kube_embedded::{Fault, FaultPlan, FaultRule, Verb};
use serde_json::json;
use solar_api::names;
use solar_controller::adapters::kubernetes::Regarding;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::event::NewEvent;
use test_support::scene::{self, HERE, install_platform, install_target, is_ready, object, pass, ready};
use test_support::{Simulation, on_paused_time};

fn finalizers(sim: &Simulation, kind: &str, namespace: &str, name: &str) -> Vec<String> {
    let object = sim.server.get_object(kind, namespace, name).unwrap_or_default();
    let held = object["metadata"]["finalizers"].as_array().cloned().unwrap_or_default();
    held.iter().map(|it| it.as_str().unwrap().to_owned()).collect()
}

fn has_finalizer(sim: &Simulation, kind: &str, namespace: &str, name: &str, finalizer: &str) -> bool {
    finalizers(sim, kind, namespace, name).iter().any(|it| it == finalizer)
}

#[test]
fn a_removed_finalizer_of_an_object_in_use_is_restored() {
    on_paused_time(|| async {
        let sim = ready().await;
        let spec = json!({ "targetRef": { "name": "one" }, "registryRef": { "name": "charts" } });
        sim.server.install(object("RegistryBinding", "fleet", "one-charts", spec)).unwrap();
        let spec = json!({ "releaseRef": { "name": "web" }, "targetSelector": {} });
        sim.server.install(object("Profile", "fleet", "all", spec)).unwrap();
        pass(Duration::from_secs(60)).await;
        let artifact = sim.server.objects("RenderArtifact").next().unwrap()["metadata"]["name"].clone();
        let artifact = artifact.as_str().unwrap();
        let rows = [
            ("Target", "targets", "one", names::TARGET_FINALIZER),
            ("RenderArtifact", "renderartifacts", artifact, names::RENDER_ARTIFACT_FINALIZER),
            ("Release", "releases", "web", names::RELEASE_REF_FINALIZER),
            ("Profile", "profiles", "all", names::PROFILE_FINALIZER),
            ("Registry", "registries", "charts", names::REGISTRY_REF_FINALIZER),
            ("ComponentVersion", "componentversions", "web-1", names::COMPONENT_VERSION_FINALIZER),
            ("ComponentVersion", "componentversions", "web-1", names::COMPONENT_VERSION_REF_FINALIZER),
            ("Component", "components", "web", names::COMPONENT_REF_FINALIZER),
        ];
        for (kind, plural, name, finalizer) in rows {
            let mut held = finalizers(&sim, kind, "fleet", name);
            assert!(
                held.iter().any(|it| it == finalizer),
                "{kind} {name} has the finalizer {finalizer}: {held:?}"
            );
            held.retain(|it| it != finalizer);
            sim.patch(plural, "fleet", name, json!({ "metadata": { "finalizers": held } })).await;
            sim.until(&format!("{finalizer} is on {kind} {name} again"), |sim| {
                has_finalizer(sim, kind, "fleet", name, finalizer)
            })
            .await;
        }
        sim.shut_down().await;
    });
}

#[test]
fn objects_that_lost_their_last_reference_while_the_controller_was_down_lose_their_finalizers() {
    on_paused_time(|| async {
        let mut sim = ready().await;
        pass(Duration::from_secs(60)).await;
        let spec = sim.server.get_object("ComponentVersion", "fleet", "web-1").unwrap()["spec"].clone();
        sim.server.install(object("ComponentVersion", "fleet", "web-2", spec)).unwrap();
        let spec = json!({ "componentVersionRef": { "name": "web-2" }, "uniqueName": "web", "targetNamespace": "web" });
        sim.server.install(object("Release", "fleet", "next", spec)).unwrap();
        sim.server.install(scene::registry("fleet", "charts-2", "push")).unwrap();
        sim.running.shut_down().await;
        let reference = |name: &str| json!({ "name": name });
        let moves = [
            ("targets", "one", json!({ "renderRegistryRef": reference("charts-2") })),
            ("releasebindings", "one-web", json!({ "releaseRef": reference("next") })),
        ];
        for (plural, name, spec) in moves {
            sim.patch(plural, "fleet", name, json!({ "spec": spec })).await;
        }
        sim.delete(&format!("{HERE}/releases/web")).await;
        scene::kill_and_start(&mut sim, "controller", "next", test_support::options());
        sim.until("objects without references lose their finalizers", |sim| {
            sim.server.get_object("Release", "fleet", "web").is_none()
                && !has_finalizer(
                    sim,
                    "ComponentVersion",
                    "fleet",
                    "web-1",
                    names::COMPONENT_VERSION_REF_FINALIZER,
                )
                && !has_finalizer(sim, "Registry", "fleet", "charts", names::REGISTRY_REF_FINALIZER)
        })
        .await;
        let needed = [
            ("Release", "next", names::RELEASE_REF_FINALIZER),
            ("ComponentVersion", "web-2", names::COMPONENT_VERSION_REF_FINALIZER),
            ("Registry", "charts-2", names::REGISTRY_REF_FINALIZER),
        ];
        sim.until("objects with references have their finalizers", |sim| {
            needed.iter().all(|(kind, name, finalizer)| has_finalizer(sim, kind, "fleet", name, finalizer))
        })
        .await;
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        sim.shut_down().await;
    });
}

/// While the finalizer of a Release is being removed, a new binding appears: after each of the requests that
/// removal takes.
#[test]
fn a_new_reference_during_the_removal_of_a_finalizer_keeps_the_object_protected() {
    for delayed in [Verb::List, Verb::Patch] {
        for number in 0..4 {
            on_paused_time(move || async move {
                let sim = ready().await;
                pass(Duration::from_secs(60)).await;
                let resource = if delayed == Verb::List { "releasebindings" } else { "releases" };
                let slow =
                    FaultRule::new(Fault::Delay(Duration::from_secs(2))).verb(delayed).resource(resource);
                sim.server.add_fault(slow.actor("controller").after(number).times(1));
                sim.delete(&format!("{HERE}/releasebindings/one-web")).await;
                pass(Duration::from_secs(1)).await;
                let spec = json!({ "targetRef": { "name": "one" }, "releaseRef": { "name": "web" } });
                if sim.server.get_object("ReleaseBinding", "fleet", "one-web").is_none() {
                    sim.server.install(object("ReleaseBinding", "fleet", "again", spec)).unwrap();
                }
                pass(Duration::from_secs(600)).await;
                let bound = sim.server.count("ReleaseBinding") > 0;
                let held = has_finalizer(&sim, "Release", "fleet", "web", names::RELEASE_REF_FINALIZER);
                assert_eq!(held, bound, "{delayed} {number}: {}", sim.describe());
                sim.shut_down().await;
            });
        }
    }
}

/// Kubernetes deletes events after an hour.
#[test]
fn a_repeated_event_is_created_again_after_it_has_expired() {
    on_paused_time(|| async {
        let sim = ready().await;
        let app = &sim.running.app;
        let target = app.cache.read().targets.get(&ObjectName::new("fleet", "one")).unwrap().clone();
        let counts = async || {
            let event = NewEvent { warning: true, reason: "Test", note: "again".into() };
            app.events.emit(Regarding::new("Target", &target.meta), event);
            app.events.flush().await;
            let events = sim.server.objects("Event").filter(|event| event["reason"] == "Test");
            events.map(|event| event["series"]["count"].as_i64().unwrap_or(1)).collect::<Vec<_>>()
        };
        assert_eq!([counts().await, counts().await], [[1], [2]]);
        let event = sim.server.objects("Event").find(|event| event["reason"] == "Test").unwrap();
        let name = event["metadata"]["name"].as_str().unwrap();
        sim.delete(&format!("/api/v1/namespaces/fleet/events/{name}")).await;
        assert_eq!([counts().await, counts().await], [[1], [2]]);
        sim.shut_down().await;
    });
}

#[test]
fn each_change_causes_one_event_even_across_a_restart() {
    on_paused_time(|| async {
        let mut sim = ready().await;
        pass(Duration::from_secs(60)).await;
        let events = |sim: &Simulation| {
            let mut told: Vec<String> = sim
                .server
                .objects("Event")
                .filter(|event| event["involvedObject"]["kind"] == "Target")
                .map(|event| {
                    let times = event["series"]["count"].as_i64().unwrap_or(1);
                    format!("{} x{times}: {}", event["reason"].as_str().unwrap(), event["message"])
                })
                .collect();
            told.sort();
            told
        };
        let before = events(&sim);
        let count = |reason: &str| before.iter().filter(|it| it.starts_with(reason)).count();
        assert_eq!((count("BootstrapReady x1"), before.len()), (1, 1), "{before:?}");
        scene::kill_and_start(&mut sim, "controller", "next", test_support::options());
        pass(Duration::from_secs(600)).await;
        assert_eq!(events(&sim), before, "no event is repeated");
        install_target(&sim, "two", "charts");
        sim.until("both are ready", Simulation::all_ready).await;
        pass(Duration::from_secs(60)).await;
        assert_eq!(events(&sim).len(), 2);
        sim.shut_down().await;
    });
}

#[test]
fn finalizers_of_earlier_versions_are_removed_from_deleted_objects() {
    on_paused_time(|| async {
        let sim = ready().await;
        let spec = json!({ "targetRef": { "name": "one" }, "registryRef": { "name": "charts" } });
        sim.server.install(object("RegistryBinding", "fleet", "one-charts", spec)).unwrap();
        let rows = [
            ("ReleaseBinding", "releasebindings", "one-web", names::RELEASE_BINDING_FINALIZER),
            ("RegistryBinding", "registrybindings", "one-charts", names::REGISTRY_BINDING_FINALIZER),
            ("Release", "releases", "web", names::RELEASE_FINALIZER),
        ];
        for (kind, plural, name, finalizer) in rows {
            let mut held = finalizers(&sim, kind, "fleet", name);
            held.push(finalizer.to_owned());
            sim.patch(plural, "fleet", name, json!({ "metadata": { "finalizers": held } })).await;
            sim.delete(&format!("{HERE}/{plural}/{name}")).await;
            sim.until(&format!("{kind} {name} is gone"), |sim| {
                sim.server.get_object(kind, "fleet", name).is_none()
            })
            .await;
        }
        sim.shut_down().await;
    });
}

// ---- other clients change the list of finalizers ----

const KEPT: &str = "example.com/stays";
const REMOVED: &str = "example.com/goes";
const ADDED: &str = "example.com/comes";

/// Kind and name of the objects whose first patch by the controller is in progress.
type InProgress = Arc<Mutex<BTreeSet<(String, String)>>>;

/// Delays the first patch of each object, so that another client can write in the meantime.
fn slow_first_patches(sim: &Simulation) -> InProgress {
    let in_progress = InProgress::default();
    let noted = in_progress.clone();
    sim.server.set_faults(FaultPlan::new().decide(move |request| {
        let is_patch = request.verb == Verb::Patch && request.subresource.is_empty();
        let is_ours = &*request.actor == "controller" && &*request.group == "solar.opendefense.cloud";
        let key = (request.kind.to_string(), request.name.to_string());
        let is_first = is_patch && is_ours && noted.lock().unwrap().insert(key);
        if is_first { Fault::Delay(Duration::from_secs(10)) } else { Fault::None }
    }));
    in_progress
}

/// Kind, plural, name, and our finalizers.
type Row<'a> = (&'a str, &'a str, &'a str, Vec<&'a str>);

/// Waits until each object's first patch is in progress. Then another client removes one finalizer and adds
/// another.
async fn change_finalizers_during_patches(sim: &Simulation, in_progress: &InProgress, rows: &[Row<'_>]) {
    sim.until("the first patches are in progress", |_| {
        let noted = in_progress.lock().unwrap();
        rows.iter().all(|(kind, _, name, _)| noted.contains(&((*kind).to_owned(), (*name).to_owned())))
    })
    .await;
    for (kind, plural, name, _) in rows {
        let mut held = finalizers(sim, kind, "fleet", name);
        held.retain(|it| it != REMOVED);
        held.push(ADDED.to_owned());
        sim.patch(plural, "fleet", name, json!({ "metadata": { "finalizers": held } })).await;
    }
}

/// Waits until each object has exactly our finalizers from its row and the two that other clients added.
async fn until_finalizers_are(sim: &Simulation, rows: &[Row<'_>]) {
    for (kind, _, name, ours) in rows {
        let mut wanted = [&[KEPT, ADDED][..], ours].concat();
        wanted.sort_unstable();
        sim.until(&format!("{kind} {name} has the finalizers {wanted:?}"), |sim| {
            let mut held = finalizers(sim, kind, "fleet", name);
            held.sort();
            held == wanted
        })
        .await;
    }
}

/// Each kind with the finalizers that protect it while it is in use.
fn protected_kinds<'a>() -> Vec<Row<'a>> {
    vec![
        ("Target", "targets", "one", vec![names::TARGET_FINALIZER]),
        ("Release", "releases", "web", vec![names::RELEASE_REF_FINALIZER]),
        ("Profile", "profiles", "all", vec![names::PROFILE_FINALIZER]),
        ("Registry", "registries", "charts", vec![names::REGISTRY_REF_FINALIZER]),
        (
            "ComponentVersion",
            "componentversions",
            "web-1",
            vec![names::COMPONENT_VERSION_FINALIZER, names::COMPONENT_VERSION_REF_FINALIZER],
        ),
        ("Component", "components", "web", vec![names::COMPONENT_REF_FINALIZER]),
    ]
}

/// One object of each protected kind, each with two finalizers of other clients.
async fn with_finalizers_of_others() -> (Simulation, InProgress) {
    let sim = Simulation::new();
    sim.running.shut_down().await;
    install_platform(&sim);
    install_target(&sim, "one", "charts");
    let spec = json!({ "targetRef": { "name": "one" }, "registryRef": { "name": "charts" } });
    sim.server.install(object("RegistryBinding", "fleet", "one-charts", spec)).unwrap();
    let no_target = json!({ "matchLabels": { "ring": "none" } });
    let spec = json!({ "releaseRef": { "name": "web" }, "targetSelector": no_target });
    sim.server.install(object("Profile", "fleet", "all", spec)).unwrap();
    for (_, plural, name, _) in protected_kinds() {
        sim.patch(plural, "fleet", name, json!({ "metadata": { "finalizers": [KEPT, REMOVED] } })).await;
    }
    let in_progress = slow_first_patches(&sim);
    (sim, in_progress)
}

#[test]
fn adding_a_finalizer_keeps_concurrent_changes_by_other_clients() {
    on_paused_time(|| async {
        let (mut sim, in_progress) = with_finalizers_of_others().await;
        sim.running = test_support::start(&sim.server, &sim.store, test_support::options(), "controller");
        let rows = protected_kinds();
        change_finalizers_during_patches(&sim, &in_progress, &rows).await;
        until_finalizers_are(&sim, &rows).await;
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;

        // An artifact is created with its finalizer, so it is removed first.
        let artifact = sim.server.objects("RenderArtifact").next().unwrap();
        let name = artifact["metadata"]["name"].as_str().unwrap();
        let rows = [("RenderArtifact", "renderartifacts", name, vec![names::RENDER_ARTIFACT_FINALIZER])];
        let in_progress = slow_first_patches(&sim);
        let without = json!({ "metadata": { "finalizers": [KEPT, REMOVED] } });
        sim.patch("renderartifacts", "fleet", name, without).await;
        change_finalizers_during_patches(&sim, &in_progress, &rows).await;
        until_finalizers_are(&sim, &rows).await;
        sim.shut_down().await;
    });
}

#[test]
fn removing_a_finalizer_keeps_concurrent_changes_by_other_clients() {
    on_paused_time(|| async {
        let sim = ready().await;
        pass(Duration::from_secs(60)).await;
        let hold = async |sim: &Simulation, rows: &[Row<'_>]| {
            for (kind, plural, name, _) in rows {
                let mut held = finalizers(sim, kind, "fleet", name);
                held.extend([KEPT.to_owned(), REMOVED.to_owned()]);
                sim.patch(plural, "fleet", name, json!({ "metadata": { "finalizers": held } })).await;
            }
        };
        // The objects that the deleted Target referred to stay.
        let released: [Row<'_>; 4] = [
            ("Release", "releases", "web", vec![]),
            ("Registry", "registries", "charts", vec![]),
            ("ComponentVersion", "componentversions", "web-1", vec![names::COMPONENT_VERSION_FINALIZER]),
            ("Component", "components", "web", vec![]),
        ];
        hold(&sim, &released).await;
        let in_progress = slow_first_patches(&sim);
        scene::delete_target(&sim, "one").await;
        change_finalizers_during_patches(&sim, &in_progress, &released[..2]).await;
        until_finalizers_are(&sim, &released[..2]).await;
        let free = json!({ "metadata": { "finalizers": null } });
        sim.patch("releases", "fleet", "web", free.clone()).await;
        sim.delete(&format!("{HERE}/releases/web")).await;
        change_finalizers_during_patches(&sim, &in_progress, &released[2..3]).await;
        until_finalizers_are(&sim, &released[2..3]).await;
        let free = json!({ "metadata": { "finalizers": [names::COMPONENT_VERSION_FINALIZER] } });
        sim.patch("componentversions", "fleet", "web-1", free).await;
        sim.delete(&format!("{HERE}/componentversions/web-1")).await;
        change_finalizers_during_patches(&sim, &in_progress, &released[3..]).await;
        until_finalizers_are(&sim, &released[3..]).await;
        sim.shut_down().await;
    });
}

/// On an object that is being deleted, clients can only remove finalizers.
#[test]
fn a_deleted_object_is_gone_after_its_last_finalizer_even_with_concurrent_changes() {
    on_paused_time(|| async {
        let (mut sim, _) = with_finalizers_of_others().await;
        sim.server.set_faults(FaultPlan::new());
        sim.running = test_support::start(&sim.server, &sim.store, test_support::options(), "controller");
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        pass(Duration::from_secs(60)).await;
        let artifact = sim.server.objects("RenderArtifact").next().unwrap();
        let artifact = artifact["metadata"]["name"].as_str().unwrap();
        let held = json!([KEPT, REMOVED, names::RENDER_ARTIFACT_FINALIZER]);
        sim.patch("renderartifacts", "fleet", artifact, json!({ "metadata": { "finalizers": held } })).await;
        let mut rows = protected_kinds();
        // These lose their only finalizer as soon as nothing refers to them.
        rows.retain(|(kind, ..)| !["Registry", "Release", "Component"].contains(kind));
        rows.push(("RenderArtifact", "renderartifacts", artifact, vec![]));
        let only_ours = json!({ "metadata": { "finalizers": [names::RELEASE_REF_FINALIZER] } });
        sim.patch("releases", "fleet", "web", only_ours).await;
        for object in ["releasebindings/one-web", "registrybindings/one-charts", "releases/web"] {
            sim.delete(&format!("{HERE}/{object}")).await;
        }
        let in_progress = slow_first_patches(&sim);
        for (kind, plural, name, _) in &rows {
            if *kind != "RenderArtifact" {
                sim.delete(&format!("{HERE}/{plural}/{name}")).await;
            }
        }
        for (kind, plural, name, _) in &rows {
            sim.until(&format!("the first patch of {kind} {name} is in progress"), |_| {
                in_progress.lock().unwrap().contains(&((*kind).to_owned(), (*name).to_owned()))
            })
            .await;
            let mut held = finalizers(&sim, kind, "fleet", name);
            held.retain(|it| it != REMOVED);
            assert!(held.len() > 1, "{kind} {name} still has our finalizer");
            sim.patch(plural, "fleet", name, json!({ "metadata": { "finalizers": held } })).await;
        }
        // Some of these objects protect others as long as they exist.
        let mut rounds = 0;
        let mut freed = BTreeSet::new();
        while !rows.is_empty() {
            rows.retain(|(kind, _, name, _)| {
                let is_there = sim.server.get_object(kind, "fleet", name).is_some();
                assert!(
                    is_there || freed.contains(kind),
                    "{kind} {name} is gone although it has finalizers of others"
                );
                is_there
            });
            for (kind, plural, name, _) in &rows {
                let held = finalizers(&sim, kind, "fleet", name);
                assert!(
                    held.iter().any(|it| it == KEPT),
                    "{kind} {name}: the finalizer of another client is gone: {held:?}"
                );
                if held == [KEPT] {
                    freed.insert(*kind);
                    sim.patch(plural, "fleet", name, json!({ "metadata": { "finalizers": [] } })).await;
                }
            }
            pass(Duration::from_secs(1)).await;
            rounds += 1;
            assert!(rounds < 600, "our finalizers are not removed: {}", sim.describe());
        }
        sim.shut_down().await;
    });
}

#[test]
fn deleting_an_object_in_use_reports_its_users() {
    on_paused_time(|| async {
        let sim = ready().await;
        let objects = [
            ("Registry", "registries", "charts", "Target fleet/one, RenderArtifact fleet/"),
            ("Release", "releases", "web", "ReleaseBinding fleet/one-web:"),
            ("ComponentVersion", "componentversions", "web-1", "Release fleet/web (being deleted):"),
            ("Component", "components", "web", "ComponentVersion fleet/web-1 (being deleted):"),
        ];
        for (_, plural, name, _) in objects {
            sim.delete(&format!("{HERE}/{plural}/{name}")).await;
        }
        let said = |kind, name| sim.condition(kind, "fleet", name, "DeletionBlocked");
        pass(Duration::from_secs(4)).await;
        assert!(
            objects.iter().all(|(kind, _, name, _)| said(kind, name).is_none()),
            "not reported yet: the deletion may finish in a moment"
        );
        pass(Duration::from_secs(2)).await;
        sim.server.reset_requests();
        for (kind, _, name, users) in objects {
            let told: Vec<_> = sim
                .server
                .objects("Event")
                .filter(|it| it["reason"] == "DeletionBlocked" && it["involvedObject"]["kind"] == kind)
                .map(|it| it["message"].as_str().unwrap().to_owned())
                .collect();
            assert!(matches!(&told[..], [note] if note.contains(users)), "{kind}: {told:?}");
            // A Component has no status.
            if kind != "Component" {
                let (status, reason, message) = said(kind, name).expect("the condition is set");
                assert_eq!((status.as_str(), reason.as_str(), &message), ("True", "InUse", &told[0]));
            }
        }
        pass(Duration::from_secs(600)).await;
        let written = sim.server.requests().into_iter().filter(|it| it.verb.is_write()).count();
        assert_eq!(written, 0, "it is reported once");
        scene::delete_target(&sim, "one").await;
        sim.until("all of them are gone", |sim| {
            objects.iter().all(|(kind, _, name, _)| sim.server.get_object(kind, "fleet", name).is_none())
        })
        .await;
        sim.shut_down().await;
    });
}
