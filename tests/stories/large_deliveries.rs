//! Many Targets with many Releases each, behind an API server that cannot keep up. Load must cause no further work.

use std::time::Duration;

use serde_json::{Value, json};
use solar_api::names::SIMULATE_LABEL;
use solar_core::naming::object::ObjectName;
use solar_core::release::RELEASE;
use solar_core::release_binding::RELEASE_BINDING;
use solar_core::render_artifact::RENDER_ARTIFACT;
use solar_core::render_task::RENDER_TASK;
use solar_core::store::actor::ActorKey;
use test_support::scene::{install_platform, is_ready, object, pass};
use test_support::{Simulation, fleet as reporting, on_paused_time};
use tokio::time::Instant;

use super::request_counts::{requests, start_behind};

/// Returns a controller whose API server works on two requests at a time, and needs `latency` for each. Its `targets` have no
/// Release yet, and the Target `solo` has the Release `urgent`.
async fn fleet(targets: usize, latency: Duration) -> Simulation {
    let mut sim = Simulation::new();
    sim.running.shut_down().await;
    install_platform(&sim);
    let names = (0..targets).map(|number| (format!("edge-{number}"), "all"));
    for (name, ring) in names.chain([("solo".to_owned(), "solo")]) {
        let mut target =
            object("Target", "fleet", &name, json!({ "renderRegistryRef": { "name": "charts" } }));
        target["metadata"]["labels"] = json!({ "ring": ring });
        sim.server.install(target).unwrap();
    }
    select(&sim, "urgent", "solo");
    start_behind(&mut sim, 2, latency);
    pass(Duration::from_secs(120)).await;
    assert!(is_ready(&sim, "solo"), "{}", sim.describe());
    sim.server.reset_requests();
    sim
}

fn selecting(release: &str, ring: &str) -> Value {
    let spec = json!({
        "componentVersionRef": { "name": "web-1" }, "uniqueName": release, "targetSelector": { "matchLabels": { "ring": ring } },
    });
    object("Release", "fleet", release, spec)
}

fn select(sim: &Simulation, release: &str, ring: &str) {
    sim.server.install(selecting(release, ring)).unwrap();
}

fn deliver(sim: &Simulation, releases: usize) {
    (0..releases).for_each(|number| select(sim, &format!("app-{number}"), "all"));
}

async fn change(sim: &Simulation, release: &str, value: usize) {
    sim.patch("releases", "fleet", release, json!({ "spec": { "values": { "a": value } } })).await;
}

/// Waits until so many Targets of the fleet are ready with a chart that has `text`, and `releases` workloads.
async fn until_ready(sim: &Simulation, targets: usize, releases: usize, text: &str) {
    let is_done = |target: &Value| {
        let name = target["metadata"]["name"].as_str().unwrap();
        let task = format!("render-tgt-{name}-{}", target["status"]["bootstrapVersion"]);
        is_ready(sim, name)
            && sim.server.get_object("RenderTask", "fleet", &task).is_some_and(|task| {
                let entries = task["spec"]["bootstrap"]["input"]["releases"].as_object().unwrap();
                entries.values().filter(|it| it["tag"].as_str().unwrap().contains(text)).count() == releases
            })
    };
    let began = Instant::now();
    while sim.server.objects("Target").filter(is_done).count() < targets {
        assert!(began.elapsed() < Duration::from_mins(30), "{}", sim.describe());
        pass(Duration::from_secs(1).max(began.elapsed() / 50)).await;
    }
}

/// Returns how long `fix` takes to give the Target `solo` this `version`.
async fn until_fixed(sim: &Simulation, version: usize, fix: impl Future<Output = ()>) -> Duration {
    let began = Instant::now();
    fix.await;
    let has_arrived = |sim: &Simulation| {
        let solo = sim.server.get_object("Target", "fleet", "solo").unwrap();
        solo["status"]["chartURL"].as_str().unwrap().ends_with(&format!("v0.0.{version}"))
    };
    sim.until("the fix has arrived", has_arrived).await;
    began.elapsed()
}

/// With the slower server, the delivery takes longer than bookkeeping can be postponed.
#[test]
fn a_slow_api_server_gets_no_more_requests_than_a_quick_one() {
    const TARGETS: usize = 60;
    const RELEASES: usize = 20;
    let cost = |latency: u64| {
        on_paused_time(move || async move {
            let sim = fleet(TARGETS, Duration::from_millis(latency)).await;
            let began = Instant::now();
            deliver(&sim, RELEASES);
            until_ready(&sim, TARGETS / 4, RELEASES, "v").await;
            let (quarter, begun) = (began.elapsed(), sim.server.count("RenderTask") / (RELEASES + 1));
            until_ready(&sim, TARGETS, RELEASES, "v").await;
            let all = began.elapsed();
            pass(Duration::from_mins(10)).await;
            let counted = requests(&sim);
            assert!(
                quarter < all * 3 / 5 && begun < TARGETS / 2,
                "{begun} have begun after {quarter:?} of {all:?}"
            );
            assert_eq!(counted["create releasebindings "], TARGETS * RELEASES);
            assert_eq!(counted["patch releasebindings status"], TARGETS * RELEASES);
            assert!(counted["patch profiles status"] < TARGETS * RELEASES / 4, "{counted:#?}");
            assert!(
                sim.server
                    .objects("Profile")
                    .all(|it| [1, TARGETS].iter().any(|n| it["status"]["matchedTargets"] == *n))
            );
            assert!(
                counted["patch rendertasks status"] * 100 < counted["create rendertasks "] * 102,
                "{counted:#?}"
            );
            sim.shut_down().await;
            (all, counted.values().sum::<usize>())
        })
    };
    let ((_, quick), (took, slow)) = (cost(10), cost(150));
    assert!(took > object_actors::LONGEST_POSTPONEMENT, "{took:?}");
    assert!(slow * 100 <= quick * 104, "{slow} requests instead of {quick}");
}

#[test]
fn a_fix_takes_two_seconds_beside_a_first_delivery_or_a_commit_that_changes_everything() {
    const TARGETS: usize = 30;
    const RELEASES: usize = 50;
    on_paused_time(|| async {
        let (sim, mut times) = (fleet(TARGETS, Duration::from_millis(12)).await, Vec::new());
        deliver(&sim, RELEASES);
        for tag in ["v0.0.1-", "v0.0.2-"] {
            if !times.is_empty() {
                for number in 0..RELEASES {
                    change(&sim, &format!("app-{number}"), 1).await;
                }
            }
            until_ready(&sim, 10, RELEASES, tag).await;
            let version = times.len() + 2;
            times.push(until_fixed(&sim, version, change(&sim, "urgent", version)).await);
            let userdata = json!({ "spec": { "userdata": { "a": version } } });
            let edit = async {
                sim.patch("targets", "fleet", "solo", userdata).await;
            };
            times.push(until_fixed(&sim, version + 1, edit).await);
            let add = async { select(&sim, &format!("new-{version}"), "solo") };
            // A new Release needs twice as many requests.
            times.push(until_fixed(&sim, version + 2, add).await / 2);
            until_ready(&sim, TARGETS, RELEASES, tag).await;
            pass(Duration::from_secs(60)).await;
        }
        assert!(times.iter().all(|time| *time < Duration::from_secs(2)), "{times:?}");
        sim.shut_down().await;
    });
}

/// Returns how long a change of `web` takes to pass its stages.
async fn roll_out(sim: &Simulation, replicas: u64) -> Duration {
    let began = Instant::now();
    sim.patch("releases", "fleet", "web", json!({ "spec": reporting::replicas(replicas) })).await;
    for is_complete in [false, true] {
        sim.until("the rollout goes on", |sim| {
            (reporting::reason(sim, "RolledOut") == "Complete") == is_complete
        })
        .await;
    }
    began.elapsed()
}

#[test]
fn new_applications_write_ten_counts_a_second_and_delay_no_rollout_no_failure_and_no_end() {
    const TARGETS: usize = 16;
    const RELEASES: usize = 50;
    const SECOND: Duration = Duration::from_secs(1);
    on_paused_time(|| async {
        let sim = reporting::fleet(&["c1", "p1", "p2", "p3"]).await;
        let simulate = async |number: usize, mode: &str| {
            reporting::label(&sim, &format!("edge-{number}"), SIMULATE_LABEL, mode).await;
        };
        for number in 0..TARGETS {
            let spec = json!({ "renderRegistryRef": { "name": "charts" } });
            let mut target = object("Target", "fleet", &format!("edge-{number}"), spec);
            target["metadata"]["labels"] = json!({ "ring": "all", SIMULATE_LABEL: "running" });
            sim.server.install(target).unwrap();
        }
        select(&sim, "base", "all");
        reporting::edit(&sim, reporting::stages(json!({}), json!({ "batchSize": 1 }))).await;
        let alone = roll_out(&sim, 2).await;

        // The clusters stop, and then install the new applications one after the other. Every other application has stages.
        for number in 0..TARGETS {
            simulate(number, "silent").await;
        }
        for number in 0..RELEASES {
            let mut release = selecting(&format!("app-{number}"), "all");
            if number % 2 == 0 {
                release["spec"]["rollout"] = json!({ "stages": [{ "name": "all" }] });
            }
            sim.server.install(release).unwrap();
        }
        until_ready(&sim, TARGETS, RELEASES + 1, "v").await;
        let install = async |numbers: std::ops::Range<usize>| {
            for number in numbers {
                simulate(number, "running").await;
                pass(SECOND).await;
            }
        };
        pass(Duration::from_mins(1)).await;
        install(0..3).await;
        sim.server.reset_requests();
        let ((), beside) = tokio::join!(install(3..TARGETS - 2), roll_out(&sim, 3));
        let writes = sim
            .server
            .requests()
            .into_iter()
            .filter(|it| &*it.subresource == "status" && &*it.resource == "releases");
        let rate = writes.filter(|it| it.name.starts_with("app-")).count() / (TARGETS - 5);
        assert!(
            beside <= alone && (8..=11).contains(&rate),
            "{rate} writes a second; {beside:?} instead of {alone:?}"
        );

        let all_count = |state: &str, count: usize| {
            let has_it = |it: &Value| it["status"]["summary"]["workloads"][state] == count;
            sim.server.objects("Release").filter(has_it).count() >= RELEASES
        };
        assert!(!all_count("current", TARGETS - 2), "some Releases wait for their turn");
        for (number, mode, state, count) in
            [(TARGETS - 2, "failing", "failed", 1), (TARGETS - 1, "running", "current", TARGETS - 1)]
        {
            simulate(number, mode).await;
            pass(SECOND).await;
            assert!(all_count(state, count), "{state}");
        }
        sim.shut_down().await;
    });
}

#[test]
fn a_change_wakes_nothing_that_belongs_to_other_releases() {
    on_paused_time(|| async {
        let sim = fleet(3, Duration::from_millis(1)).await;
        deliver(&sim, 10);
        until_ready(&sim, 3, 10, "v").await;
        pass(Duration::from_secs(120)).await;
        let mut others = Vec::new();
        for kind in [RELEASE, RELEASE_BINDING, RENDER_TASK, RENDER_ARTIFACT] {
            for object in sim.server.objects(kind.0) {
                let name = ObjectName::new("fleet", object["metadata"]["name"].as_str().unwrap());
                let text = format!("{name} {}", object["spec"]);
                others.extend(
                    (text.contains("app-1") && !text.contains("app-0")).then(|| ActorKey::new(kind, name)),
                );
            }
        }
        assert_eq!(others.len(), 1 + 3 + 3 + 1);
        let began = Instant::now();
        change(&sim, "app-0", 1).await;
        until_ready(&sim, 3, 1, "v0.0.2-").await;
        pass(Duration::from_secs(5)).await;
        let has_woken =
            |key: &ActorKey| sim.running.app.actors.history(key).iter().any(|it| it.started >= began);
        assert!(has_woken(&ActorKey::new(RELEASE, ObjectName::new("fleet", "app-0"))));
        others.retain(has_woken);
        assert!(others.is_empty(), "{others:?}");
        sim.shut_down().await;
    });
}

#[test]
fn on_clusters_that_report_an_unchanged_release_only_wakes_for_news_of_its_own() {
    for has_stages in [false, true] {
        on_paused_time(move || async move {
            let sim = reporting::fleet(&["c1", "p1", "p2"]).await;
            if has_stages {
                reporting::edit(&sim, reporting::stages(json!({}), json!({}))).await;
            }
            select(&sim, "other", "p");
            pass(Duration::from_mins(15)).await;
            let began = Instant::now();
            change(&sim, "other", 1).await;
            pass(Duration::from_mins(1)).await;
            let has_woken = |name: &str| {
                let history =
                    sim.running.app.actors.history(&ActorKey::new(RELEASE, ObjectName::new("fleet", name)));
                history.iter().any(|it| it.started >= began)
            };
            assert_eq!(["other", "web"].map(has_woken), [true, false], "stages: {has_stages}");

            // The Targets that an undo leaves alone send nothing, so their last deliveries must have the newest report.
            if has_stages {
                reporting::edit(&sim, reporting::broken(2)).await;
                reporting::edit(&sim, reporting::replicas(1)).await;
                assert_eq!(reporting::reason(&sim, "RolledOut"), "Complete", "{}", reporting::message(&sim));
            }
            change(&sim, "other", 2).await;
            pass(Duration::from_mins(1)).await;
            reporting::label(&sim, "p1", SIMULATE_LABEL, "failing").await;
            sim.until("web has failed", |sim| reporting::reason(sim, "Installed") == "Failed").await;

            let held = json!({ "metadata": { "finalizers": ["example.com/held", solar_api::names::TARGET_FINALIZER] } });
            sim.patch("targets", "fleet", "p1", held).await;
            pass(Duration::from_mins(1)).await;
            sim.delete(&format!("{}/targets/p1", test_support::scene::HERE)).await;
            pass(Duration::from_secs(5)).await;
            assert_eq!(
                reporting::reason(&sim, "Installed"),
                "UpToDate",
                "a Target in deletion does not count"
            );
            sim.shut_down().await;
        });
    }
}
