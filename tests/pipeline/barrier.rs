//! What replaces a list for each Target: it costs the same for any fleet, and never takes the word of a stale cache.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use kube_embedded::{Fault, FaultPlan, FaultRule, Verb, WatchFault};
use serde_json::{Map, Value, json};
use test_support::scene::{
    HERE, RELEASE, delete_target, install_platform, install_target, object, pass, ready, tag, until_all_gone,
};
use test_support::{REGISTRY, Simulation, on_paused_time, options, start};
use tokio::time::Instant;

use crate::quick::artifacts::user_artifact;

/// Counts the lists for which the API server would read a whole namespace.
fn count_scans(sim: &Simulation) -> Arc<AtomicUsize> {
    let scans = Arc::<AtomicUsize>::default();
    let counted = scans.clone();
    sim.server.set_faults(FaultPlan::new().decide(move |info| {
        let is_scan = info.verb == Verb::List && info.field_selector.starts_with("spec.");
        counted.fetch_add(is_scan.into(), Ordering::Relaxed);
        Fault::None
    }));
    scans
}

#[test]
fn a_change_a_removal_and_a_deletion_need_no_list_for_each_target() {
    const TARGETS: usize = 60;
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        let names: Vec<_> = (0..TARGETS).map(|number| format!("edge-{number}")).collect();
        for name in &names {
            install_target(&sim, name, "charts");
        }
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let before = sim.tags();
        let scans = count_scans(&sim);

        sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "changed": true } } })).await;
        sim.until("the old charts are deleted", |sim| sim.tags().is_disjoint(&before)).await;
        let for_change = scans.swap(0, Ordering::Relaxed);

        let (unbound, deleted) = names.split_at(TARGETS / 2);
        for name in deleted {
            delete_target(&sim, name).await;
        }
        sim.until("they are gone", |sim| sim.server.objects("Target").count() == unbound.len()).await;
        pass(Duration::from_secs(60)).await;
        let for_deletion = scans.swap(0, Ordering::Relaxed);

        for name in unbound {
            sim.delete(&format!("{HERE}/releasebindings/{name}-web")).await;
        }
        sim.until("the release chart is deleted", |sim| tag(sim).is_none()).await;
        let counts = [for_change, for_deletion, scans.swap(0, Ordering::Relaxed)];
        assert!(counts.iter().all(|it| *it <= 5), "{counts:?}");
        for name in unbound {
            delete_target(&sim, name).await;
        }
        until_all_gone(&sim).await;
        sim.shut_down().await;
    });
}

#[test]
fn a_binding_that_the_watch_has_not_shown_yet_keeps_its_tag() {
    const LATE: Duration = Duration::from_secs(40);
    // The watch of the cache is always late. The second watch of the barrier is late, too, or shows what the first has missed.
    for late_watches in [1, u64::MAX] {
        on_paused_time(move || async move {
            let mut sim = ready().await;
            sim.running.shut_down().await;
            let artifact =
                sim.server.objects("RenderArtifact").find(|it| it["spec"]["repository"] == RELEASE);
            let artifact = artifact.unwrap()["metadata"]["name"].clone();
            let late = Fault::Watch(WatchFault { delay: Some(LATE), ..WatchFault::default() });
            sim.server.add_fault(
                FaultRule::new(late).verb(Verb::Watch).resource("renderbindings").times(late_watches),
            );
            sim.running = start(&sim.server, &sim.store, options(), "next");
            pass(Duration::from_secs(1)).await;

            let spec = json!({
                "renderArtifactRef": { "name": artifact }, "ownerKind": "Backup", "ownerName": "a", "ownerNamespace": "fleet",
            });
            delete_target(&sim, "one").await;
            pass(LATE / 2).await;
            assert!(tag(&sim).is_some(), "the cache does not show the deletion yet");
            sim.server.install(object("RenderBinding", "fleet", "kept", spec)).unwrap();
            pass(4 * LATE).await;
            assert!(sim.server.get_object("Target", "fleet", "one").is_none());
            assert!(tag(&sim).is_some(), "{}", sim.describe());
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_release_binding_that_the_watch_has_not_shown_yet_keeps_its_workload() {
    const LATE: Duration = Duration::from_secs(40);
    on_paused_time(|| async {
        let mut sim = ready().await;
        sim.running.shut_down().await;
        let late = Fault::Watch(WatchFault { delay: Some(LATE), ..WatchFault::default() });
        sim.server.add_fault(FaultRule::new(late).verb(Verb::Watch).resource("releasebindings").times(1));
        sim.running = start(&sim.server, &sim.store, options(), "next");
        pass(Duration::from_secs(1)).await;

        sim.delete(&format!("{HERE}/releasebindings/one-web")).await;
        pass(LATE / 2).await;
        let spec = json!({ "targetRef": { "name": "one" }, "releaseRef": { "name": "web" } });
        sim.server.install(object("ReleaseBinding", "fleet", "renamed", spec)).unwrap();
        let until = Instant::now() + 4 * LATE;
        while Instant::now() < until {
            let mut charts = sim.server.objects("RenderTask").map(|it| it["spec"]["bootstrap"].clone());
            let is_empty = |chart: &Value| chart["input"]["releases"].as_object().is_none_or(Map::is_empty);
            assert!(!charts.any(|it| it.is_object() && is_empty(&it)), "{}", sim.describe());
            pass(Duration::from_millis(100)).await;
        }
        assert!(sim.all_ready());
        sim.shut_down().await;
    });
}

#[test]
fn an_empty_list_without_a_version_delays_no_deletion() {
    on_paused_time(|| async {
        let mut sim = Simulation::new();
        install_platform(&sim);
        sim.running.shut_down().await;
        // The first list asks for the version, and the second finds no binding that could show one.
        let failure = FaultRule::new(Fault::internal()).verb(Verb::List).resource("renderbindings");
        sim.server.add_fault(failure.times(1));
        sim.running = start(&sim.server, &sim.store, options(), "next");
        sim.server.install(user_artifact("by-hand", REGISTRY, "Team/App", "v1")).unwrap();
        pass(Duration::from_mins(1)).await;

        let began = Instant::now();
        sim.delete(&format!("{HERE}/renderartifacts/by-hand")).await;
        sim.until("the artifact is gone", |sim| sim.server.count("RenderArtifact") == 0).await;
        assert!(began.elapsed() < Duration::from_secs(5), "{:?}", began.elapsed());
        sim.shut_down().await;
    });
}
