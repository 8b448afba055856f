//! What replaces a list for each Target: it costs the same for any fleet, and never takes the word of a stale cache.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use kube_embedded::{Fault, FaultPlan, FaultRule, Verb, WatchFault};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use serde_json::{Map, Value, json};
use tempfile::NamedTempFile;
use test_support::scene::{
    HERE, RELEASE, delete_target, install_platform, install_target, object, pass, ready, tag, until_all_gone,
};
use test_support::{REGISTRY, Simulation, on_paused_time, options, start};
use tokio::time::Instant;

use crate::quick::artifacts::user_artifact;
use crate::servers::metrics::Scraped;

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

/// A fleet with the log and the metrics of its controller.
struct Monitored {
    sim: Simulation,
    log: NamedTempFile,
    metrics: PrometheusHandle,
}

impl Monitored {
    /// Runs `story` with the ready Targets `edge-0` to `edge-11`.
    fn run(story: impl AsyncFnOnce(&Self) + Send + 'static) {
        on_paused_time(|| async {
            let log = NamedTempFile::new().unwrap();
            let subscriber = tracing_subscriber::fmt().with_max_level(tracing::Level::WARN);
            let subscriber = subscriber.with_writer(Arc::new(log.reopen().unwrap())).finish();
            // With only one subscriber, tracing lets another thread disable a log line for all threads.
            let _second = tracing::Dispatch::new(tracing_subscriber::registry());
            let _logging = tracing::subscriber::set_default(subscriber);
            let recorder = PrometheusBuilder::new().build_recorder();
            let _recording = metrics::set_default_local_recorder(&recorder);
            let sim = Simulation::new();
            install_platform(&sim);
            for number in 0..12 {
                install_target(&sim, &format!("edge-{number}"), "charts");
            }
            sim.until("all Targets are ready", Simulation::all_ready).await;
            let fleet = Self { sim, log, metrics: recorder.handle() };
            story(&fleet).await;
            fleet.sim.shut_down().await;
        });
    }

    /// Deletes these Targets one after another, and runs `meanwhile` during each cleanup.
    async fn delete(&self, numbers: std::ops::Range<usize>, meanwhile: impl AsyncFn()) {
        for name in numbers.map(|number| format!("edge-{number}")) {
            delete_target(&self.sim, &name).await;
            meanwhile().await;
            let is_gone = |sim: &Simulation| sim.server.get_object("Target", "fleet", &name).is_none();
            self.sim.until("the Target is gone", is_gone).await;
            pass(Duration::from_mins(1)).await;
        }
    }

    fn withhold_bookmarks(&self) {
        let fault = Fault::Watch(WatchFault { withhold_bookmarks: true, ..WatchFault::default() });
        self.sim.server.add_fault(FaultRule::new(fault).verb(Verb::Watch));
    }

    fn fallbacks(&self, labels: &[(&str, &str)]) -> f64 {
        Scraped::read(&self.metrics.render()).sum("solar_barrier_fallbacks_total", labels)
    }

    fn warnings(&self) -> usize {
        let log = std::fs::read_to_string(self.log.path()).unwrap();
        log.lines().filter(|it| it.contains("3.4.31") && it.contains("3.5.13")).count()
    }
}

#[test]
fn missing_bookmarks_cause_one_warning_and_are_counted_each_time() {
    Monitored::run(async |fleet| {
        fleet.delete(0..4, async || {}).await;
        assert!(fleet.fallbacks(&[]) < 0.5, "a healthy cleanup: {}", fleet.fallbacks(&[]));
        assert_eq!(fleet.warnings(), 0);

        fleet.withhold_bookmarks();
        for numbers in [4..8, 8..12] {
            let before = fleet.fallbacks(&[]);
            fleet.delete(numbers, async || {}).await;
            let counted = fleet.fallbacks(&[("reason", "no_bookmark")]) - before;
            assert!(counted >= 4.0, "each of four Targets needs a list: {counted}");
            assert_eq!(fleet.warnings(), 1);
        }
    });
}

#[test]
fn restarts_of_the_api_server_neither_cause_nor_use_up_the_warning_about_bookmarks() {
    Monitored::run(async |fleet| {
        let server = &fleet.sim.server;
        let restart = async || {
            // The second watch of a round now waits for its bookmark.
            pass(Duration::from_millis(500)).await;
            server.set_faults(FaultPlan::new().rule(FaultRule::new(Fault::Refuse)));
            server.cut_watches(|_| true);
            pass(Duration::from_secs(40)).await;
            server.set_faults(FaultPlan::new());
        };
        fleet.delete(0..4, restart).await;
        assert!(fleet.fallbacks(&[]) >= 4.0, "each restart fails a round: {}", fleet.fallbacks(&[]));
        assert!(fleet.fallbacks(&[("reason", "no_bookmark")]) < 0.5);
        assert_eq!(fleet.warnings(), 0);

        fleet.withhold_bookmarks();
        fleet.delete(4..8, async || {}).await;
        assert_eq!(fleet.warnings(), 1);
    });
}
