//! Unusual ways to lose track of objects and tags. Nothing may be left behind, and lost tags are restored.

use std::collections::BTreeSet;
use std::time::Duration;

use kube_embedded::{Fault as ApiFault, FaultPlan, FaultRule, Verb, WatchFault};
use oci_embedded::{Access, Fault, RegistryOperation};
use oci_registry::Reference;
use serde_json::{Value, json};
use solar_controller::actors::shared::app::Options;
use test_support::scene::{
    HERE, RELEASE, Traffic, delete_target, install_platform, install_target, is_ready, kill_and_start,
    object, pass, ready, ready_checking_tags_every, tag, until_all_gone,
};
use test_support::{Simulation, on_paused_time, options};
use tokio::time::Instant;

use crate::quick::artifacts::user_binding;

// ---- bindings with other names ----

/// Copies the binding of the release chart under another name.
fn copy_binding(sim: &Simulation) {
    let artifact = sim
        .server
        .objects("RenderArtifact")
        .find(|artifact| artifact["spec"]["repository"] == RELEASE)
        .unwrap();
    let binding = sim
        .server
        .objects("RenderBinding")
        .find(|it| it["spec"]["renderArtifactRef"]["name"] == artifact["metadata"]["name"]);
    let mut copy = binding.unwrap();
    let meta = copy["metadata"].as_object_mut().unwrap();
    for field in ["uid", "resourceVersion", "creationTimestamp", "generation", "managedFields"] {
        meta.remove(field);
    }
    meta.insert("name".to_owned(), Value::from("copied-by-a-person"));
    sim.server.install(copy).unwrap();
}

#[test]
fn a_replaced_chart_is_deleted_even_if_a_binding_of_its_target_has_another_name() {
    on_paused_time(|| async {
        let sim = ready().await;
        copy_binding(&sim);
        let old = tag(&sim).unwrap();
        let patch = json!({ "spec": { "values": { "replicaCount": 2 } } });
        sim.patch("releases", "fleet", "web", patch).await;
        sim.until("the old chart is gone", |sim| {
            sim.store.resolve(RELEASE, &Reference::tag(old.clone())).is_none()
        })
        .await;
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        pass(Duration::from_secs(60)).await;
        sim.server.reset_requests();
        pass(Duration::from_secs(600)).await;
        let requests = sim.server.requests();
        let asked: Vec<_> = requests.iter().filter(|request| request.verb != Verb::Watch).collect();
        assert!(asked.is_empty(), "no request follows: {asked:?}");
        sim.shut_down().await;
    });
}

// ---- restarts and lagging watches ----

/// After a restart, a Target may be reconciled before its artifacts. Then `Unbind` is the first message that
/// such an artifact's actor gets.
#[test]
fn tags_of_targets_deleted_during_a_restart_are_deleted_without_the_grace_period() {
    on_paused_time(|| async {
        let mut sim = Simulation::new();
        sim.store.set_access(Access::Open);
        install_platform(&sim);
        let names: Vec<String> = (0..30).map(|number| format!("target-{number}")).collect();
        for name in &names {
            install_target(&sim, name, "charts");
        }
        sim.until("all Targets are ready", Simulation::all_ready).await;
        sim.server.fence("controller");
        sim.store.fence("controller");
        for name in &names {
            delete_target(&sim, name).await;
        }
        let few = Options { max_concurrent_reconciles: 1, ..options() };
        kill_and_start(&mut sim, "controller", "next", few);
        let began = Instant::now();
        until_all_gone(&sim).await;
        assert!(began.elapsed() < Duration::from_secs(60), "{:?}", began.elapsed());
        sim.shut_down().await;
    });
}

/// Watches of these resources deliver every event 20 s late.
fn with_late_watches(resources: &[&str]) -> Simulation {
    let (server, store) = test_support::test_servers();
    let late = WatchFault { delay: Some(Duration::from_secs(20)), ..WatchFault::default() };
    for resource in resources {
        let rule = FaultRule::new(ApiFault::Watch(late)).actor("controller").verb(Verb::Watch);
        server.add_fault(rule.resource(resource));
    }
    let sim = Simulation::over(server, store, options());
    sim.store.set_access(Access::Open);
    install_platform(&sim);
    sim
}

/// The Target was told that the binding exists, and no watch ever shows that it did.
#[test]
fn a_binding_that_a_person_deletes_before_any_watch_shows_it_is_made_again() {
    on_paused_time(|| async {
        let sim = with_late_watches(&["renderbindings"]);
        install_target(&sim, "one", "charts");
        sim.until("the task is there", |sim| sim.server.count("RenderTask") == 1).await;
        let binding = sim.server.objects("RenderBinding").next().unwrap();
        sim.delete(&format!("{HERE}/renderbindings/{}", binding["metadata"]["name"].as_str().unwrap())).await;
        assert!(sim.server.expire_watches(|request| &*request.resource == "renderbindings") > 0);
        sim.until("the Target is ready", Simulation::all_ready).await;
        sim.shut_down().await;
    });
}

/// Asserts that the controller deleted every task and binding that it created before it removed the Target's
/// finalizer. Otherwise the garbage collector would delete them, and nothing would delete the tags.
fn assert_deleted_before_the_target(sim: &Simulation, context: &str) {
    let requests = sim.server.requests();
    let ours: Vec<_> = requests.iter().filter(|it| &*it.actor == "controller" && it.code < 300).collect();
    let names = |verb: Verb, resource: &str| -> BTreeSet<&str> {
        let found = ours.iter().filter(|it| it.verb == verb && &*it.resource == resource);
        found.map(|it| &*it.name).collect()
    };
    let last = |verb: Verb, resource: &str| {
        let found = ours
            .iter()
            .filter(|it| it.verb == verb && &*it.resource == resource && it.subresource.is_empty());
        found.map(|it| it.number).max()
    };
    for resource in ["rendertasks", "renderbindings"] {
        let made = names(Verb::Create, resource);
        assert!(!made.is_empty(), "{context}: {resource}");
        assert_eq!(names(Verb::Delete, resource), made, "{context}: {resource}");
        let (deleted, finalizer_removed) = (last(Verb::Delete, resource), last(Verb::Patch, "targets"));
        assert!(
            deleted < finalizer_removed,
            "{context}: {resource}: {deleted:?}, the Target {finalizer_removed:?}"
        );
    }
}

/// The API server decides whether a Target still has anything, not a lagging watch.
#[test]
fn a_target_is_not_removed_before_its_bindings_and_tasks_even_if_the_watches_lag() {
    let both: &[&str] = &["renderbindings", "rendertasks"];
    for late in [&both[..1], &both[1..], both, &["renderbindings", "rendertasks", "renderartifacts"]] {
        on_paused_time(move || async move {
            let context = format!("{late:?}");
            let sim = with_late_watches(late);
            install_target(&sim, "one", "charts");
            sim.until("it has bindings and tasks", |sim| {
                sim.server.count("RenderBinding") > 0 && sim.server.count("RenderTask") > 0
            })
            .await;
            delete_target(&sim, "one").await;
            until_all_gone(&sim).await;
            assert_deleted_before_the_target(&sim, &context);
            pass(Duration::from_secs(120)).await;
            assert!(sim.tags().is_empty(), "{context}: nothing is created later: {:?}", sim.tags());
            sim.shut_down().await;
        });
    }
}

/// The same when all charts are pushed and the watches lag behind. The Target must not wait for objects that
/// are gone, and charts that another Target shares must stay.
#[test]
fn deleting_a_target_while_the_watches_lag_keeps_charts_that_another_target_uses() {
    on_paused_time(|| async {
        let sim = with_late_watches(&["renderbindings", "rendertasks", "renderartifacts"]);
        install_target(&sim, "one", "charts");
        install_target(&sim, "two", "charts");
        sim.until("both are ready", Simulation::all_ready).await;
        let shared = tag(&sim).unwrap();
        sim.store.clear_log();
        delete_target(&sim, "one").await;
        sim.until("it is gone", |sim| sim.server.get_object("Target", "fleet", "one").is_none()).await;
        pass(Duration::from_secs(600)).await;
        assert_eq!(tag(&sim), Some(shared));
        // Nor may it have been deleted for a moment.
        let log = sim.store.log();
        let asked = log.iter().filter(|entry| entry.repository == RELEASE).count();
        assert_eq!(asked, 0, "nothing shared is deleted or pushed again: {log:?}");
        assert!(is_ready(&sim, "two"), "{}", sim.describe());
        let owners: BTreeSet<String> = ["RenderBinding", "RenderTask"]
            .iter()
            .flat_map(|kind| sim.server.objects(kind))
            .map(|it| it["spec"]["ownerName"].as_str().unwrap().to_owned())
            .collect();
        assert_eq!(owners, ["two".to_owned()].into());
        delete_target(&sim, "two").await;
        until_all_gone(&sim).await;
        sim.shut_down().await;
    });
}

/// If the create request is still in progress when the Target is removed, the binding or artifact appears
/// afterwards. If the binding already exists, the Target waits for it.
#[test]
fn a_binding_created_after_its_target_was_deleted_is_cleaned_up() {
    for resource in ["renderbindings", "renderartifacts"] {
        on_paused_time(move || async move {
            let sim = Simulation::new();
            sim.store.set_access(Access::Open);
            install_platform(&sim);
            let slow = FaultRule::new(ApiFault::Delay(Duration::from_secs(10))).verb(Verb::Create);
            sim.server.add_fault(slow.actor("controller").resource(resource).times(1));
            install_target(&sim, "one", "charts");
            sim.until("the create request is in progress", |sim| {
                let requests = sim.server.requests();
                requests.iter().any(|it| it.verb == Verb::Create && &*it.resource == resource)
            })
            .await;
            delete_target(&sim, "one").await;
            if resource == "renderbindings" {
                sim.until("it is gone", |sim| sim.server.get_object("Target", "fleet", "one").is_none())
                    .await;
                assert_eq!(sim.server.count("RenderBinding"), 0, "the binding does not exist yet");
            }
            sim.until("the artifact is created", |sim| {
                let requests = sim.server.requests();
                requests.iter().any(|it| &*it.resource == "renderartifacts" && it.code == 201)
            })
            .await;
            // If only the artifact is created, it may come from a backup, and is deleted after an hour.
            tokio::time::sleep(Duration::from_secs(3_600)).await;
            until_all_gone(&sim).await;
            assert!(sim.tags().is_empty(), "{resource}: {:?}", sim.tags());
            sim.shut_down().await;
        });
    }
}

/// A cleanup may wait for a long time behind another one. Before it starts, the controller lists the bindings
/// again.
#[test]
fn an_artifact_that_is_bound_while_its_cleanup_is_queued_keeps_its_tag() {
    on_paused_time(|| async {
        let (server, store) = test_support::test_servers();
        let sim = Simulation::over(server, store, Options { max_background_tasks: 1, ..options() });
        sim.store.set_access(Access::Open);
        install_platform(&sim);
        install_target(&sim, "one", "charts");
        sim.until("the Target is ready", Simulation::all_ready).await;
        let artifacts: Vec<(String, String)> = sim
            .server
            .objects("RenderArtifact")
            .map(|it| {
                let text = |path: &str| it.pointer(path).and_then(Value::as_str).unwrap().to_owned();
                (text("/spec/repository"), text("/metadata/name"))
            })
            .collect();
        let mut left = 1;
        let traffic = Traffic::with_faults(&sim, move |_| {
            let strikes = left > 0;
            left -= usize::from(strikes);
            if strikes { Fault::Hang } else { Fault::None }
        });
        delete_target(&sim, "one").await;
        sim.until("one cleanup hangs", |_| !traffic.seen().is_empty()).await;
        let hanging = traffic.seen()[0].info.repository.clone();
        sim.until("the other artifact is being deleted", |sim| {
            artifacts.iter().all(|(_, name)| {
                let artifact = sim.server.get_object("RenderArtifact", "fleet", name).unwrap();
                !artifact["metadata"]["deletionTimestamp"].is_null()
            })
        })
        .await;
        pass(Duration::from_secs(2)).await;
        assert!(traffic.seen().iter().all(|seen| seen.info.repository == hanging), "one at a time");
        let (repository, artifact) = artifacts.iter().find(|(repository, _)| *repository != hanging).unwrap();
        sim.server.install(user_binding("restored", artifact)).unwrap();
        pass(Duration::from_secs(600)).await;
        assert!(
            sim.tags().iter().any(|tag| tag.starts_with(&format!("{repository}:"))),
            "{}",
            sim.describe()
        );
        let deletes = traffic.seen();
        let deletes = deletes.iter().filter(|seen| {
            seen.info.repository == *repository && seen.info.operation == RegistryOperation::DeleteTag
        });
        assert_eq!(deletes.count(), 0);
        sim.delete(&format!("{HERE}/renderbindings/restored")).await;
        until_all_gone(&sim).await;
        sim.shut_down().await;
    });
}

/// The watch shows none of its bindings, and the existing one names the Release that the Profile referred to
/// before.
#[test]
fn a_profile_deleted_right_after_switching_its_release_still_deletes_its_old_bindings() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        let spec = json!({ "renderRegistryRef": { "name": "charts" } });
        let mut target = object("Target", "fleet", "one", spec);
        target["metadata"]["labels"] = json!({ "ring": "canary" });
        sim.server.install(target).unwrap();
        pass(Duration::from_secs(10)).await;
        let late = WatchFault { delay: Some(Duration::from_secs(20)), ..WatchFault::default() };
        sim.server
            .add_fault(FaultRule::new(ApiFault::Watch(late)).actor("controller").resource("releasebindings"));
        sim.server.cut_watches(|request| &*request.resource == "releasebindings");
        pass(Duration::from_secs(60)).await;
        let selector = json!({ "matchLabels": { "ring": "canary" } });
        let spec = json!({ "releaseRef": { "name": "web" }, "targetSelector": selector });
        sim.server.install(object("Profile", "fleet", "canary", spec)).unwrap();
        sim.until("its binding is created", |sim| sim.server.count("ReleaseBinding") == 1).await;
        sim.patch("profiles", "fleet", "canary", json!({ "spec": { "releaseRef": { "name": "other" } } }))
            .await;
        sim.delete(&format!("{HERE}/profiles/canary")).await;
        sim.until("the Profile is gone", |sim| {
            let is_gone = sim.server.count("Profile") == 0;
            assert!(!is_gone || sim.server.count("ReleaseBinding") == 0, "{}", sim.describe());
            is_gone
        })
        .await;
        sim.shut_down().await;
    });
}

// ---- lost tags ----

/// Tags are checked every six hours. A failed status write must not delay the repair until the next check.
#[test]
fn a_lost_tag_is_pushed_again_even_if_the_first_status_write_fails() {
    for fault in [ApiFault::conflict(), ApiFault::unavailable()] {
        on_paused_time(move || async move {
            let sim = ready_checking_tags_every(Duration::from_secs(6 * 3_600)).await;
            pass(Duration::from_secs(60)).await;
            let name = tag(&sim).unwrap();
            let is_there =
                |sim: &Simulation| sim.store.resolve(RELEASE, &Reference::tag(name.clone())).is_some();
            let rule = FaultRule::new(fault.clone()).actor("controller").verb(Verb::Patch).times(1);
            sim.server.add_fault(rule.resource("renderartifacts").subresource("status"));
            sim.store.remove_tag(RELEASE, &name);
            sim.server.reset_requests();
            let status_written = |sim: &Simulation| {
                sim.server.requests().iter().any(|request| {
                    &*request.resource == "renderartifacts" && &*request.subresource == "status"
                })
            };
            for _ in 0..7 * 360 {
                if status_written(&sim) {
                    break;
                }
                pass(Duration::from_secs(10)).await;
            }
            assert!(status_written(&sim), "the tag was checked within the interval");
            pass(Duration::from_secs(30)).await;
            assert!(is_there(&sim), "{fault:?}: {}", sim.describe());
            sim.until("the Target is ready", Simulation::all_ready).await;
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_lost_tag_is_checked_with_backoff_while_status_writes_are_forbidden() {
    on_paused_time(|| async {
        let sim = ready_checking_tags_every(Duration::from_secs(600)).await;
        let denied = ApiFault::status(403, "Forbidden", "status writes are forbidden");
        let rule = FaultRule::new(denied).actor("controller").verb(Verb::Patch).resource("renderartifacts");
        sim.server.add_fault(rule.subresource("status"));
        let name = tag(&sim).unwrap();
        sim.store.remove_tag(RELEASE, &name);
        let checked = |sim: &Simulation| sim.store.count(RegistryOperation::GetManifest);
        let before = checked(&sim);
        pass(Duration::from_secs(3_600)).await;
        let checks = checked(&sim) - before;
        assert!((6..40).contains(&checks), "{checks} checks in an hour");
        sim.server.set_faults(FaultPlan::new());
        pass(Duration::from_secs(601)).await;
        let back = |sim: &Simulation| sim.store.resolve(RELEASE, &Reference::tag(name.clone())).is_some();
        assert!(back(&sim), "{}", sim.describe());

        // Earlier failures must not delay the repair when the tag is lost once more.
        pass(Duration::from_secs(60)).await;
        let rule = FaultRule::new(ApiFault::conflict()).actor("controller").verb(Verb::Patch).times(1);
        sim.server.add_fault(rule.resource("renderartifacts").subresource("status"));
        sim.store.remove_tag(RELEASE, &name);
        sim.server.reset_requests();
        for _ in 0..70 {
            if sim.server.requests().iter().any(|request| request.code == 409) {
                break;
            }
            pass(Duration::from_secs(10)).await;
        }
        pass(Duration::from_secs(10)).await;
        assert!(back(&sim), "{}", sim.describe());
        sim.shut_down().await;
    });
}
