//! Everyday events for a Target with several releases, with the default delays and retention.

use std::time::Duration;

use kube_embedded::{Fault, FaultPlan, FaultRule, Verb};
use oci_embedded::{Access, RegistryOperation};
use serde_json::{Value, json};
use solar_controller::actors::shared::app::Options;
use solar_controller::cli::dev::cluster::StoredCharts;
use test_support::scene::{
    HERE, delete_target, install_platform, install_target, is_ready, object, pass, secret,
    until_namespace_is_gone,
};
use test_support::{OUR_KINDS, Simulation, on_paused_time, options, start, start_at, test_servers};

use crate::stories::registry_problems::known_tags;
use crate::stories::restore::{KINDS, backed_up};
use crate::stories::{tags_of, version};

const RELEASES: [&str; 4] = ["api", "db", "queue", "web"];
const BOOTSTRAP: &str = "fleet/bootstrap-one";
const MINUTE: Duration = Duration::from_mins(1);

fn defaults() -> Options {
    Options { target: Options::default().target, ..options() }
}

/// The Target `one` with [`RELEASES`] in its first bootstrap chart.
async fn ready() -> Simulation {
    let (server, store) = test_servers();
    let sim = Simulation::over(server, store, defaults());
    install_platform(&sim);
    for name in &RELEASES[..3] {
        let spec = json!({ "componentVersionRef": { "name": "web-1" }, "uniqueName": name });
        sim.server.install(object("Release", "fleet", name, spec)).unwrap();
        let spec = json!({ "targetRef": { "name": "one" }, "releaseRef": { "name": name } });
        sim.server.install(object("ReleaseBinding", "fleet", &format!("one-{name}"), spec)).unwrap();
    }
    install_target(&sim, "one", "charts");
    until_version(&sim, 1).await;
    sim
}

async fn until_version(sim: &Simulation, wanted: i64) {
    let what = format!("version {wanted} is ready");
    sim.until(&what, |sim| version(sim, "one") == wanted && is_ready(sim, "one")).await;
}

async fn change(sim: &Simulation, release: &str, value: i64) {
    sim.patch("releases", "fleet", release, json!({ "spec": { "values": { "value": value } } })).await;
}

fn ready_message(sim: &Simulation) -> String {
    sim.condition("Target", "fleet", "one", "Ready").unwrap().2
}

/// Asserts that the Target is ready with exactly these releases, and that no tag is lost or orphaned.
fn assert_installs(sim: &Simulation, expected: &[&str]) {
    assert_current_chart(sim, expected);
    assert_eq!(sim.tags(), known_tags(sim));
}

fn assert_current_chart(sim: &Simulation, expected: &[&str]) {
    assert!(is_ready(sim, "one"), "{}", sim.describe());
    let tag = format!("v0.0.{}", version(sim, "one"));
    let is_current = |task: &Value| task["spec"]["repository"] == BOOTSTRAP && task["spec"]["tag"] == *tag;
    let task = sim.server.objects("RenderTask").find(is_current).unwrap();
    let releases = task["spec"]["bootstrap"]["input"]["releases"].as_object().unwrap();
    assert_eq!(releases.keys().collect::<Vec<_>>(), expected);
}

fn manifests(sim: &Simulation, kinds: &[&str]) -> Vec<Value> {
    kinds.iter().flat_map(|kind| sim.server.objects(kind)).map(|it| backed_up(&it, false)).collect()
}

/// Creates the objects that do not exist, with a pause after each one.
async fn create(sim: &Simulation, objects: Vec<Value>, pause: Duration) {
    for object in objects {
        let [kind, namespace, name] = ["/kind", "/metadata/namespace", "/metadata/name"]
            .map(|path| object.pointer(path).and_then(Value::as_str).unwrap_or_default());
        if sim.server.get_object(kind, namespace, name).is_none() {
            sim.server.install(object).unwrap();
        }
        pass(pause).await;
    }
}

#[test]
fn changes_during_a_weekend_without_a_controller_lead_to_one_new_version_and_one_for_the_removal() {
    on_paused_time(|| async {
        let mut sim = ready().await;
        let friday = sim.tags();
        install_target(&sim, "two", "charts");
        sim.until("both are ready", Simulation::all_ready).await;
        sim.running.shut_down().await;
        change(&sim, "api", 1).await;
        change(&sim, "api", 2).await;
        sim.delete(&format!("{HERE}/releasebindings/one-db")).await;
        sim.delete(&format!("{HERE}/releases/db")).await;
        delete_target(&sim, "two").await;
        install_target(&sim, "three", "charts");
        let monday = sim.server.now() + Duration::from_hours(60);
        sim.running = start_at(&sim.server, &sim.store, defaults(), "monday", monday);
        pass(MINUTE * 10).await;
        assert_installs(&sim, &["api", "queue", "web"]);
        assert_eq!(version(&sim, "one"), 3);
        assert!(is_ready(&sim, "three") && sim.tags().is_superset(&friday), "{}", sim.describe());
        assert!(tags_of(&sim, "fleet/bootstrap-two").is_empty());
        assert_eq!(sim.server.count("Release"), 3);
        sim.shut_down().await;
    });
}

#[test]
fn applying_a_deleted_namespace_again_in_any_order_uninstalls_nothing() {
    for seed in 0..4 {
        on_paused_time(move || async move {
            let sim = ready().await;
            let namespaces = manifests(&sim, &["Namespace"]);
            let kinds = [
                "Secret",
                "Registry",
                "Component",
                "ComponentVersion",
                "Release",
                "Target",
                "ReleaseBinding",
            ];
            let mut git = manifests(&sim, &kinds);
            if seed > 0 {
                fastrand::Rng::with_seed(seed).shuffle(&mut git);
            }
            sim.delete("/api/v1/namespaces/fleet").await;
            until_namespace_is_gone(&sim, "fleet").await;
            pass(MINUTE).await;
            create(&sim, namespaces, Duration::ZERO).await;
            create(&sim, git, Duration::from_secs(5)).await;
            pass(MINUTE * 6).await;
            assert_current_chart(&sim, &RELEASES);
            let (old, new) = ("fleet/bootstrap-one:v0.0.1", "fleet/bootstrap-one:v0.0.2");
            assert_eq!(tags_of(&sim, BOOTSTRAP), [old, new], "seed {seed}");
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_slow_restore_in_any_order_uninstalls_nothing() {
    for seed in 0..6 {
        on_paused_time(move || async move {
            let old = ready().await;
            old.running.shut_down().await;
            let mut kinds = KINDS;
            match seed {
                0 => kinds.sort_by_key(|kind| *kind == "ReleaseBinding"),
                1 => kinds.sort_by_key(|kind| (kind.starts_with("Render"), *kind == "ReleaseBinding")),
                _ => fastrand::Rng::with_seed(seed).shuffle(&mut kinds),
            }
            let (server, _) = test_servers();
            let running = start(&server, &old.store, defaults(), "restored");
            let sim =
                Simulation { client: server.client("default"), server, store: old.store.clone(), running };
            create(&sim, manifests(&old, &["Namespace", "Secret"]), Duration::ZERO).await;
            create(&sim, manifests(&old, &kinds), MINUTE).await;
            pass(MINUTE * 6).await;
            assert_installs(&sim, &RELEASES);
            let charts = StoredCharts(vec![&sim.store]);
            for ((repository, tag), digest) in
                sim.store.all_tags().iter().filter(|((it, _), _)| it == BOOTSTRAP)
            {
                let chart = solar_render::read_bootstrap(&charts.chart(repository, digest).unwrap()).unwrap();
                assert_eq!(chart.releases.keys().collect::<Vec<_>>(), RELEASES, "{kinds:?}: {tag}");
            }
            sim.shut_down().await;
        });
    }
}

/// The Target binds its charts again before their cleanup begins.
#[test]
fn repeated_pruning_of_generated_objects_deletes_no_tag() {
    on_paused_time(|| async {
        let sim = ready().await;
        let tags = sim.store.all_tags();
        for seed in 0..6 {
            let mut pruned = manifests(&sim, &["RenderTask", "RenderBinding", "RenderArtifact"]);
            fastrand::Rng::with_seed(seed).shuffle(&mut pruned);
            for object in pruned {
                let kind = object["kind"].as_str().unwrap().to_lowercase();
                sim.delete(&format!("{HERE}/{kind}s/{}", object["metadata"]["name"].as_str().unwrap())).await;
                pass(Duration::from_millis(seed % 2 * 50)).await;
            }
            pass(MINUTE * 3).await;
            assert_installs(&sim, &RELEASES);
            assert_eq!(sim.store.all_tags(), tags);
            assert_eq!(sim.store.count(RegistryOperation::DeleteTag), 0, "seed {seed}");
        }
        sim.shut_down().await;
    });
}

/// The Target cannot bind its charts again.
#[test]
fn tags_are_deleted_soon_if_the_target_is_deleted_after_its_bindings() {
    for kinds in [&["RenderBinding"][..], &["RenderBinding", "RenderArtifact"]] {
        on_paused_time(move || async move {
            let sim = ready().await;
            // Otherwise the first check of the tags would wake the artifacts.
            pass(MINUTE * 3).await;
            let refuse = Fault::status(403, "Forbidden", "exceeded quota: objects");
            sim.server.add_fault(FaultRule::new(refuse).verb(Verb::Create));
            for object in manifests(&sim, kinds) {
                let kind = object["kind"].as_str().unwrap().to_lowercase();
                sim.delete(&format!("{HERE}/{kind}s/{}", object["metadata"]["name"].as_str().unwrap())).await;
            }
            pass(Duration::from_secs(1)).await;
            assert_eq!(sim.tags().len(), RELEASES.len() + 1);
            delete_target(&sim, "one").await;
            pass(Duration::from_secs(20)).await;
            assert_eq!((sim.tags().len(), sim.server.count("RenderArtifact")), (0, 0), "{kinds:?}");
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_role_without_list_or_watch_for_one_kind_does_no_lasting_harm() {
    for verb in [Verb::List, Verb::Watch] {
        on_paused_time(move || async move {
            let mut sim = ready().await;
            for (next, kind) in (2..).zip(OUR_KINDS) {
                let refuse = Fault::status(403, "Forbidden", "the role does not allow it");
                sim.server.add_fault(FaultRule::new(refuse).verb(verb).resource(kind));
                sim.running.shut_down().await;
                sim.running = start(&sim.server, &sim.store, defaults(), kind);
                pass(Duration::from_secs(1)).await;
                change(&sim, "web", next).await;
                // Longer than the removal delay.
                pass(MINUTE * 3).await;
                sim.server.set_faults(FaultPlan::new());
                pass(MINUTE).await;
                until_version(&sim, next).await;
                assert_installs(&sim, &RELEASES);
                assert_eq!(sim.store.count(RegistryOperation::DeleteTag), 0, "{verb} {kind}");
            }
            sim.shut_down().await;
        });
    }
}

/// The writes take effect long after the controller has given up on them, or never.
#[test]
fn a_webhook_that_hangs_only_delays_changes() {
    for kind in ["RenderTask", "RenderBinding", "RenderArtifact"] {
        on_paused_time(move || async move {
            let sim = ready().await;
            for (next, fault) in [(2, Fault::Hang), (3, Fault::Hold)] {
                let tags = sim.tags();
                for verb in [Verb::Create, Verb::Patch, Verb::Delete] {
                    sim.server.add_fault(FaultRule::new(fault.clone()).verb(verb).resource(kind));
                }
                change(&sim, "web", next).await;
                pass(MINUTE * 10).await;
                assert!(ready_message(&sim).contains("Waits for release charts"), "{}", sim.describe());
                sim.server.set_faults(FaultPlan::new());
                sim.server.release_held();
                until_version(&sim, next).await;
                pass(MINUTE).await;
                assert_installs(&sim, &RELEASES);
                assert!(sim.tags().is_superset(&tags), "{kind}");
            }
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_secret_that_comes_a_minute_before_its_password_only_delays_changes() {
    on_paused_time(|| async {
        let sim = ready().await;
        sim.server.install(secret("fleet", "push", "next")).unwrap();
        pass(MINUTE / 2).await;
        assert_installs(&sim, &RELEASES);
        change(&sim, "web", 1).await;
        pass(MINUTE / 2).await;
        assert!(ready_message(&sim).contains("check Secret fleet/push"), "{}", sim.describe());
        sim.store.set_access(Access::basic("solar", "next"));
        until_version(&sim, 2).await;
        assert_installs(&sim, &RELEASES);
        sim.shut_down().await;
    });
}

#[test]
fn the_number_of_tags_levels_off_when_all_releases_change_every_day() {
    on_paused_time(|| async {
        let sim = ready().await;
        sim.store.set_faults(|_| oci_embedded::Fault::Latency(Duration::from_millis(20)));
        let mut counts = Vec::new();
        for day in 1..=5 {
            for release in RELEASES {
                change(&sim, release, day).await;
            }
            // Nothing happens between the end of the grace period and the next morning.
            pass(MINUTE * 65).await;
            assert_installs(&sim, &RELEASES);
            counts.push(sim.tags().len());
        }
        assert_eq!(counts, [10, 15, 20, 20, 20], "the current version and three earlier ones");
        sim.shut_down().await;
    });
}
