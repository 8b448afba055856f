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
use solar_api::names::{ACCEPT_RESTORE_ANNOTATION, WRITER_ANNOTATION};
use solar_controller::actors::shared::app::Options;
use solar_controller::cli::steer::accept_restore;
use solar_controller::cli::{Cli, Command};
use test_support::fleet::{command, counts, edit, reason, release, replicas, stages};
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

/// Runs `recover` without waiting for reports, and lets the Targets settle.
pub async fn recover(sim: &Simulation) {
    pass(Duration::from_mins(5)).await;
    let options = solar_recover::Options { timeout: Duration::ZERO, ..test_support::recover::defaults() };
    test_support::recover::run(sim, "here", &options).await;
    pass(Duration::from_mins(10)).await;
}

/// Runs `accept-restore` for a Release in `fleet`, and lets the Targets settle. Returns the first line of its output.
pub async fn accept(sim: &Simulation, release: &str) -> String {
    let line = ["solar-controller", "accept-restore", release, "-n", "fleet"];
    let Command::AcceptRestore(args) = Cli::try_parse_from(line).unwrap().command else { unreachable!() };
    let mut said = Vec::new();
    let done = accept_restore::execute(&args, &sim.client, |line| said.push(line.to_owned())).await;
    done.unwrap_or_else(|why| panic!("{why}\n{}", sim.describe()));
    pass(Duration::from_mins(5)).await;
    said.remove(0)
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
    on_paused_time(|| async {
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
            events.find(|event| event["reason"] == "LaterBootstrap")?["message"].as_str().map(str::to_owned)
        };
        sim.until("users are told about the later charts", |sim| warning(sim).is_some()).await;
        assert!(warning(&sim).unwrap().contains("fleet/bootstrap-one:v0.0.4"), "{:?}", warning(&sim));
        let status =
            |sim: &Simulation| sim.server.get_object("Target", "fleet", "one").unwrap()["status"].take();
        let tags = sim.tags();
        sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "replicaCount": 9 } } })).await;
        pass(Duration::from_mins(10)).await;
        let (_, reason, message) = sim.condition("Target", "fleet", "one", "Ready").unwrap();
        assert_eq!((&*reason, sim.tags()), ("Outdated", tags), "{message}");

        recover(&sim).await;
        sim.until("the Target goes on from the later chart", |sim| {
            status(sim)["bootstrapVersion"] == 5 && status(sim)["held"][0]["reason"] == "Restored"
        })
        .await;
        pass(Duration::from_secs(60)).await;
        let before = sim.server.resource_version();
        pass(Duration::from_secs(600)).await;
        assert_eq!(sim.server.resource_version(), before, "a held Release causes no writes");

        sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "replicaCount": 5 } } })).await;
        pass(Duration::from_mins(10)).await;
        assert_eq!(status(&sim)["held"][0]["reason"], "Restored", "an edit does not end the hold");
        assert_eq!(accept(&sim, "--all").await, "fleet/web: held on 1 Target");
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

/// A canary `one` and a Target `two` whose stage has the settings `rest`. Both run one replica.
async fn staged_on_disk(path: &Path, canary: Value, rest: Value) -> Simulation {
    let sim = ready_on_disk(path, options_keeping_charts()).await;
    install_target(&sim, "two", "charts");
    sim.patch("targets", "fleet", "one", json!({ "metadata": { "labels": { "ring": "c" } } })).await;
    let mut spec = stages(canary, rest);
    spec["rollout"]["gate"] = "Rendered".into();
    edit(&sim, spec).await;
    sim
}

fn holders(sim: &Simulation) -> Vec<Value> {
    let targets = sim.server.objects("Target").filter(|it| it["status"]["held"][0]["reason"] == "Restored");
    targets.map(|it| it["metadata"]["name"].clone()).collect()
}

#[test]
fn a_change_that_was_under_way_after_the_backup_is_held_and_then_needs_its_approval() {
    on_paused_time(|| async {
        let folder = tempfile::tempdir().unwrap();
        let [live, snapshot] = ["live", "snapshot"].map(|name| folder.path().join(name));
        let sim = staged_on_disk(&live, json!({}), json!({ "approval": "Manual" })).await;
        std::fs::copy(&live, &snapshot).unwrap();
        edit(&sim, replicas(2)).await;
        command(&sim, &["approve"]).await.unwrap();
        edit(&sim, replicas(3)).await;

        let sim = restored_from(&snapshot, sim, options_keeping_charts());
        edit(&sim, replicas(3)).await;
        recover(&sim).await;
        assert_eq!((counts(&sim), holders(&sim)), (vec![3, 2], vec!["two".into()]), "{}", sim.describe());
        // An undo must not lead to the stable revision of the backup.
        assert!(release(&sim)["status"]["rollout"]["stable"].as_str().is_none_or(str::is_empty));
        accept(&sim, "web").await;
        assert_eq!((counts(&sim), reason(&sim, "RolledOut")), (vec![3, 2], "AwaitingApproval".into()));
        assert!(!sim.describe().contains("does not exist"), "{}", sim.describe());
        command(&sim, &["approve"]).await.unwrap();
        assert_eq!((counts(&sim), reason(&sim, "RolledOut")), (vec![3, 3], "Complete".into()));
    });
}

#[test]
fn an_accepted_release_takes_its_stages_although_it_was_stable_in_the_backup() {
    on_paused_time(|| async {
        let folder = tempfile::tempdir().unwrap();
        let [live, snapshot] = ["live", "snapshot"].map(|name| folder.path().join(name));
        let sim = staged_on_disk(&live, json!({}), json!({ "approval": "Manual" })).await;
        // This one is from an earlier restore, and does not count again.
        let earlier = json!({ "metadata": { "annotations": { ACCEPT_RESTORE_ANNOTATION: "earlier" } } });
        sim.patch("releases", "fleet", "web", earlier).await;
        pass(Duration::from_mins(1)).await;
        std::fs::copy(&live, &snapshot).unwrap();
        edit(&sim, replicas(2)).await;
        command(&sim, &["approve"]).await.unwrap();

        let sim = restored_from(&snapshot, sim, options_keeping_charts());
        recover(&sim).await;
        assert_eq!((counts(&sim), holders(&sim).len()), (vec![2, 2], 2), "{}", sim.describe());
        accept(&sim, "web").await;
        assert_eq!((counts(&sim), reason(&sim, "RolledOut")), (vec![1, 2], "AwaitingApproval".into()));
        command(&sim, &["approve"]).await.unwrap();
        assert_eq!((counts(&sim), reason(&sim, "RolledOut")), (vec![1, 1], "Complete".into()));
    });
}

/// Only the canary has got charts since, so only the registry knows that something has happened.
#[test]
fn a_change_that_was_undone_or_paused_after_the_backup_reaches_no_further_cluster() {
    for (verb, is_in_backup, running, held) in [
        ("undo", true, [1, 1], vec!["one", "two"]),
        ("undo", false, [1, 1], vec!["one", "two"]),
        ("pause", false, [2, 1], vec!["two"]),
    ] {
        on_paused_time(move || async move {
            let folder = tempfile::tempdir().unwrap();
            let [live, snapshot] = ["live", "snapshot"].map(|name| folder.path().join(name));
            let sim = staged_on_disk(&live, json!({ "soak": "10m" }), json!({})).await;
            std::fs::copy(&live, &snapshot).unwrap();
            edit(&sim, replicas(2)).await;
            if is_in_backup {
                std::fs::copy(&live, &snapshot).unwrap();
            }
            command(&sim, &[verb]).await.unwrap();
            pass(Duration::from_mins(15)).await;

            let sim = restored_from(&snapshot, sim, options_keeping_charts());
            edit(&sim, replicas(2)).await;
            pass(Duration::from_mins(15)).await;
            assert_eq!(reason(&sim, "RolledOut"), "Progressing", "{}", sim.describe());
            recover(&sim).await;
            pass(Duration::from_mins(15)).await;
            assert_eq!(counts(&sim), running, "{verb}: {}", sim.describe());
            assert_eq!(holders(&sim), held, "{verb}");

            // The acceptance begins with the canary, even if the backup says that it has passed.
            accept(&sim, "web").await;
            assert_eq!(counts(&sim), [2, 1], "{verb}: {}", sim.describe());
            pass(Duration::from_mins(10)).await;
            assert_eq!(counts(&sim), [2, 2], "{verb}: {}", sim.describe());
        });
    }
}

#[test]
fn a_new_writer_without_a_restore_holds_nothing_that_waits_for_its_stage() {
    on_paused_time(|| async {
        let folder = tempfile::tempdir().unwrap();
        let sim =
            staged_on_disk(&folder.path().join("live"), json!({}), json!({ "approval": "Manual" })).await;
        edit(&sim, replicas(2)).await;
        for target in ["one", "two"] {
            let renewed = json!({ "metadata": { "annotations": { WRITER_ANNOTATION: "3-token" } } });
            sim.patch("targets", "fleet", target, renewed).await;
        }
        pass(Duration::from_mins(5)).await;
        assert_eq!((counts(&sim), reason(&sim, "RolledOut")), (vec![2, 1], "AwaitingApproval".into()));
        command(&sim, &["approve"]).await.unwrap();
        assert_eq!((counts(&sim), holders(&sim)), (vec![2, 2], vec![]), "{}", sim.describe());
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
        recover(&sim).await;
        accept(&sim, "web").await;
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
