//! Restoring a backup as Velero does: without status, owner references and (optionally) finalizers; with new
//! uids; one kind after another, in any order.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clap::Parser as _;
use kube_embedded::{Server, TokioClock};
use oci_embedded::RegistryOperation;
use serde_json::{Value, json};
use solar_controller::actors::shared::app::Options;
use solar_controller::cli::steer::accept_restore;
use solar_controller::cli::{Cli, Command};
use test_support::scene::{
    HERE, RELEASE, install_platform, install_target, is_ready, object, pass, until_all_gone,
};
use test_support::{Simulation, api_server, on_paused_time, options, start, test_servers};

/// In alphabetical order, as Velero restores them.
pub const KINDS: [&str; 10] = [
    "Component",
    "ComponentVersion",
    "Profile",
    "Registry",
    "Release",
    "ReleaseBinding",
    "RenderArtifact",
    "RenderBinding",
    "RenderTask",
    "Target",
];

fn options_keeping_charts() -> Options {
    let mut options = options();
    options.target.stale_grace = Duration::from_secs(3_600);
    options.target.keep_bootstraps = 3;
    options
}

/// Two Targets that share a release, one of them bound by a Profile, with an earlier version of each chart.
async fn two_ready_targets() -> Simulation {
    let (server, store) = test_servers();
    let sim = Simulation::over(server, store, options_keeping_charts());
    install_platform(&sim);
    install_target(&sim, "one", "charts");
    let mut two = object("Target", "fleet", "two", json!({ "renderRegistryRef": { "name": "charts" } }));
    two["metadata"]["labels"] = json!({ "ring": "canary" });
    sim.server.install(two).unwrap();
    let selector = json!({ "matchLabels": { "ring": "canary" } });
    let spec = json!({ "releaseRef": { "name": "web" }, "targetSelector": selector });
    sim.server.install(object("Profile", "fleet", "canary", spec)).unwrap();
    sim.until("both are ready", Simulation::all_ready).await;
    let values = json!({ "spec": { "values": { "replicaCount": 2 } } });
    sim.patch("releases", "fleet", "web", values).await;
    sim.until("both have a new version", |sim| sim.all_ready() && sim.tags().len() == 6).await;
    pass(Duration::from_secs(60)).await;
    sim
}

fn open(path: &Path, now: jiff::Timestamp) -> Server {
    let clock = Arc::new(TokioClock::starting_at(now));
    Server::builder().clock(clock).seed(1).open(path).unwrap().server
}

/// A ready Target whose API server stores its state in the file `path`.
async fn ready_on_disk(path: &Path, options: Options) -> Simulation {
    let server = open(path, "2026-01-01T00:00:00Z".parse().unwrap());
    for crd in solar_api::crds() {
        server.apply_crd(crd).unwrap();
    }
    let (_, store) = test_servers();
    let sim = Simulation::over(server, store, options);
    install_platform(&sim);
    install_target(&sim, "one", "charts");
    sim.until("the Target is ready", Simulation::all_ready).await;
    sim
}

/// Restarts the API server with the state in the file `snapshot`, and the controller.
fn restored_from(snapshot: &Path, old: Simulation, options: Options) -> Simulation {
    old.server.fence("controller");
    old.store.fence("controller");
    let server = open(snapshot, old.server.now());
    let running = start(&server, &old.store, options, "restored");
    let client = server.client("default");
    Simulation { server, store: old.store, client, running }
}

/// Changes the values of the release, and waits for the next bootstrap chart.
async fn change(sim: &Simulation, replicas: i64) {
    let before = sim.server.get_object("Target", "fleet", "one").unwrap();
    let values = json!({ "spec": { "values": { "replicaCount": replicas } } });
    sim.patch("releases", "fleet", "web", values).await;
    sim.until("the next version is ready", |sim| {
        let now = sim.server.get_object("Target", "fleet", "one").unwrap();
        is_ready(sim, "one") && now["status"]["chartURL"] != before["status"]["chartURL"]
    })
    .await;
}

/// The API server is restored from yesterday's snapshot, including all status. The registry has bootstrap
/// charts that were pushed since then, under the tags that come next.
#[test]
fn after_restoring_an_old_snapshot_the_next_bootstrap_chart_gets_an_unused_version() {
    for accepts in [true, false] {
        on_paused_time(move || async move {
            let folder = tempfile::tempdir().unwrap();
            let [live, snapshot] = ["live", "snapshot"].map(|name| folder.path().join(name));
            let sim = ready_on_disk(&live, options_keeping_charts()).await;
            change(&sim, 2).await;
            pass(Duration::from_secs(60)).await;
            std::fs::copy(&live, &snapshot).unwrap();
            change(&sim, 3).await;
            change(&sim, 4).await;
            let mut options = options_keeping_charts();
            options.artifact.check_interval = Some(Duration::from_secs(6 * 3_600));
            let sim = restored_from(&snapshot, sim, options);
            let warning = |sim: &Simulation| {
                let mut events = sim.server.objects("Event");
                events.find(|event| event["reason"] == "LaterBootstrap")?["message"]
                    .as_str()
                    .map(str::to_owned)
            };
            sim.until("users are told about the later charts", |sim| warning(sim).is_some()).await;
            assert!(warning(&sim).unwrap().contains("fleet/bootstrap-one:v0.0.4"), "{:?}", warning(&sim));
            let status =
                |sim: &Simulation| sim.server.get_object("Target", "fleet", "one").unwrap()["status"].take();
            sim.until("the Target goes on from the later chart", |sim| {
                status(sim)["bootstrapVersion"] == 5 && status(sim)["held"][0]["reason"] == "Restored"
            })
            .await;
            pass(Duration::from_secs(60)).await;
            let before = sim.server.resource_version();
            pass(Duration::from_secs(600)).await;
            assert_eq!(sim.server.resource_version(), before, "a held Release causes no writes");

            if accepts {
                let line = ["solar-controller", "accept-restore", "--all"];
                let Command::AcceptRestore(args) = Cli::try_parse_from(line).unwrap().command else {
                    unreachable!()
                };
                let mut said = Vec::new();
                accept_restore::execute(&args, &sim.client, |line| said.push(line.to_owned())).await.unwrap();
                assert_eq!(said[0], "fleet/web: held on 1 Target");
            } else {
                change(&sim, 5).await;
            }
            sim.until("the hold is over", |sim| {
                is_ready(sim, "one") && status(sim)["bootstrapVersion"] == 6 && status(sim)["held"].is_null()
            })
            .await;
            sim.delete(&format!("{HERE}/targets/one")).await;
            // No object refers to the charts that were pushed after the snapshot and skipped.
            sim.until("its charts are gone", |sim| {
                let unknown =
                    |tag: &String| [3, 4].iter().any(|version| tag.contains(&format!(":v0.0.{version}")));
                sim.server.count("RenderArtifact") == 0 && sim.tags().iter().all(unknown)
            })
            .await;
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_restore_in_mid_rollout_changes_nothing_until_git_is_applied_and_then_needs_no_command() {
    use test_support::fleet::{command, counts, edit, reason, release, replicas, stages};
    on_paused_time(|| async {
        let folder = tempfile::tempdir().unwrap();
        let [live, snapshot] = ["live", "snapshot"].map(|name| folder.path().join(name));
        let mut options = options_keeping_charts();
        options.artifact.check_interval = Some(Duration::from_hours(6));
        let sim = ready_on_disk(&live, options.clone()).await;
        install_target(&sim, "two", "charts");
        sim.patch("targets", "fleet", "one", json!({ "metadata": { "labels": { "ring": "c" } } })).await;
        let mut spec = stages(json!({}), json!({ "approval": "Manual" }));
        spec["rollout"]["gate"] = "Rendered".into();
        edit(&sim, spec).await;
        std::fs::copy(&live, &snapshot).unwrap();
        edit(&sim, replicas(2)).await;
        command(&sim, &["approve"]).await.unwrap();
        edit(&sim, replicas(3)).await;

        let sim = restored_from(&snapshot, sim, options);
        pass(Duration::from_mins(5)).await;
        assert_eq!(
            (counts(&sim), reason(&sim, "Deliverable")),
            (vec![3, 2], "Held".into()),
            "{}",
            sim.describe()
        );
        edit(&sim, replicas(3)).await;
        assert_eq!((counts(&sim), reason(&sim, "RolledOut")), (vec![3, 2], "AwaitingApproval".into()));
        assert!(release(&sim)["status"]["rollout"]["stable"].as_str().is_none_or(str::is_empty));
        assert!(!sim.describe().contains("does not exist"), "{}", sim.describe());
        command(&sim, &["approve"]).await.unwrap();
        assert_eq!((counts(&sim), reason(&sim, "RolledOut")), (vec![3, 3], "Complete".into()));
        sim.shut_down().await;
    });
}

/// The snapshot says that the canary has passed. Only the registry knows that the change was undone afterwards.
#[test]
fn a_rollout_from_a_snapshot_does_not_go_on_with_a_revision_that_its_canary_has_left() {
    use test_support::fleet::{command, counts, edit, replicas, stages};
    on_paused_time(|| async {
        let folder = tempfile::tempdir().unwrap();
        let [live, snapshot] = ["live", "snapshot"].map(|name| folder.path().join(name));
        let sim = ready_on_disk(&live, options_keeping_charts()).await;
        install_target(&sim, "two", "charts");
        sim.patch("targets", "fleet", "one", json!({ "metadata": { "labels": { "ring": "c" } } })).await;
        let mut spec = stages(json!({ "soak": "10m" }), json!({}));
        spec["rollout"]["gate"] = "Rendered".into();
        edit(&sim, spec).await;
        edit(&sim, replicas(2)).await;
        assert_eq!(counts(&sim), [2, 1]);
        std::fs::copy(&live, &snapshot).unwrap();
        command(&sim, &["undo"]).await.unwrap();
        pass(Duration::from_mins(15)).await;

        let sim = restored_from(&snapshot, sim, options_keeping_charts());
        pass(Duration::from_mins(15)).await;
        assert_eq!(counts(&sim), [1, 1], "{}", sim.describe());
        sim.shut_down().await;
    });
}

/// The status in the snapshot says that the charts exist.
#[test]
fn charts_that_were_deleted_after_a_snapshot_are_pushed_again_within_minutes_of_its_restoration() {
    on_paused_time(|| async {
        let folder = tempfile::tempdir().unwrap();
        let [live, snapshot] = ["live", "snapshot"].map(|name| folder.path().join(name));
        let mut options = options();
        options.artifact.check_interval = Some(Duration::from_secs(6 * 3_600));
        let sim = ready_on_disk(&live, options.clone()).await;
        let charts = sim.tags();
        pass(Duration::from_secs(60)).await;
        std::fs::copy(&live, &snapshot).unwrap();
        change(&sim, 2).await;
        sim.until("the first charts are deleted", |sim| sim.tags().is_disjoint(&charts)).await;
        let sim = restored_from(&snapshot, sim, options);
        let is_held = |sim: &Simulation| {
            sim.server.get_object("Target", "fleet", "one").unwrap()["status"]["held"][0]["reason"]
                == "Restored"
        };
        sim.until("the Target has found its later chart", is_held).await;
        let accepted =
            json!({ "metadata": { "annotations": { solar_api::names::ACCEPT_RESTORE_ANNOTATION: "1" } } });
        sim.patch("releases", "fleet", "web", accepted).await;
        // The Target has gone on from the later bootstrap chart.
        let release = charts.iter().find(|tag| tag.contains("release-web")).unwrap();
        sim.until("its release chart is back", |sim| is_ready(sim, "one") && sim.tags().contains(release))
            .await;
        sim.shut_down().await;
    });
}

/// The parts of `object` that a backup contains.
pub fn backed_up(object: &Value, with_finalizers: bool) -> Value {
    let mut kept = json!({ "apiVersion": object["apiVersion"], "kind": object["kind"] });
    for field in ["spec", "type", "data"] {
        if !object[field].is_null() {
            kept[field] = object[field].clone();
        }
    }
    for field in ["name", "namespace", "labels", "annotations", "finalizers"] {
        if (field != "finalizers" || with_finalizers) && !object["metadata"][field].is_null() {
            kept["metadata"][field] = object["metadata"][field].clone();
        }
    }
    kept
}

/// Returns the objects of each of `kinds`, as a backup has them.
pub fn backup(sim: &Simulation, kinds: &[&str], with_finalizers: bool) -> Vec<Vec<Value>> {
    let of_kind = |kind: &&str| sim.server.objects(kind).map(|it| backed_up(&it, with_finalizers)).collect();
    ["Namespace", "Secret"].iter().chain(kinds).map(of_kind).collect()
}

/// Takes a backup of `kinds`, and restores it at once.
async fn restored(old: Simulation, kinds: &[&str], with_finalizers: bool, pause: Duration) -> Simulation {
    restore(backup(&old, kinds, with_finalizers), old, pause).await
}

/// Restores one kind after another into an empty API server, with the same registry.
pub async fn restore(backup: Vec<Vec<Value>>, old: Simulation, pause: Duration) -> Simulation {
    let server = api_server(old.server.now());
    old.server.fence("controller");
    old.store.fence("controller");
    let running = start(&server, &old.store, options_keeping_charts(), "restored");
    let client = server.client("default");
    let sim = Simulation { server, store: old.store, client, running };
    for objects in backup {
        for object in objects {
            sim.server.install(object).unwrap();
        }
        pass(pause).await;
    }
    sim
}

/// The reasons of all conditions.
fn reasons(sim: &Simulation) -> BTreeSet<String> {
    let objects = KINDS.iter().flat_map(|kind| sim.server.objects(kind));
    let conditions =
        objects.flat_map(|it| it["status"]["conditions"].as_array().cloned().unwrap_or_default());
    conditions.map(|condition| condition["reason"].as_str().unwrap_or_default().to_owned()).collect()
}

#[test]
fn restoring_a_backup_in_any_order_makes_every_target_ready_and_loses_no_chart() {
    for seed in 0..8 {
        on_paused_time(move || async move {
            let old = two_ready_targets().await;
            let tags = old.store.all_tags();
            let mut kinds = KINDS;
            let mut rng = fastrand::Rng::with_seed(seed);
            if seed > 1 {
                rng.shuffle(&mut kinds);
            }
            let pause = [Duration::from_millis(300), Duration::from_secs(20), Duration::from_mins(6)]
                [rng.usize(0..3)];
            let context = format!("{kinds:?} {pause:?}");
            let sim = restored(old, &kinds, seed % 2 == 1, pause).await;
            sim.until(&context, Simulation::all_ready).await;
            sim.store.clear_log();
            pass(Duration::from_secs(1_200)).await;
            assert!(sim.all_ready(), "{context}: {}", sim.describe());
            assert!(!reasons(&sim).contains("NameCollision"), "{context}: {}", sim.describe());
            let now = sim.store.all_tags();
            let lost: Vec<_> = tags.keys().filter(|tag| !now.contains_key(*tag)).collect();
            assert!(lost.is_empty(), "{context}: charts kept for a rollback are lost, too: {lost:?}");
            let pushed = |it: &&oci_embedded::LogEntry| {
                it.operation == RegistryOperation::PutManifest && it.repository == RELEASE
            };
            assert_eq!(sim.store.log().iter().filter(pushed).count(), 0, "{context}");
            // The Profile created one binding and owns it.
            let bindings: Vec<Value> = sim.server.objects("ReleaseBinding").collect();
            assert_eq!(bindings.len(), 2, "{context}: {bindings:?}");
            let owned = |it: &&Value| it["metadata"]["ownerReferences"][0]["kind"] == "Profile";
            assert_eq!(bindings.iter().filter(owned).count(), 1, "{context}: {bindings:?}");
            assert!(is_ready(&sim, "two"));
            for target in ["one", "two"] {
                sim.delete(&format!("{HERE}/targets/{target}")).await;
            }
            until_all_gone(&sim).await;
            sim.shut_down().await;
        });
    }
}

/// Their Target was deleted after the backup of the other kinds was taken.
#[test]
fn what_is_restored_without_its_target_is_deleted_after_an_hour() {
    on_paused_time(|| async {
        let old = two_ready_targets().await;
        let made = ["RenderTask", "RenderBinding", "RenderArtifact"];
        let counts = |sim: &Simulation| made.map(|kind| sim.server.count(kind));
        let before = counts(&old);
        let kinds: Vec<&str> = KINDS.into_iter().filter(|kind| *kind != "Target").collect();
        let sim = restored(old, &kinds, false, Duration::from_millis(300)).await;
        pass(Duration::from_secs(3_590)).await;
        assert_eq!(counts(&sim), before, "their Target may still follow: {}", sim.describe());
        until_all_gone(&sim).await;
        sim.shut_down().await;
    });
}
