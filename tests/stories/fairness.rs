//! No change holds up another: not a large rollout, not a slow namespace, not a quota, and not a bot.

use std::time::Duration;

use kube_embedded::{Fault as ApiFault, FaultPlan, FaultRule, Verb};
use oci_embedded::Fault;
use serde_json::{Value, json};
use solar_controller::actors::shared::app::Options;
use test_support::scene::{install_platform, install_target, is_ready, object, pass};
use test_support::{Simulation, on_paused_time, options, test_servers};
use tokio::time::Instant;

/// Returns the version in `status.chartURL`.
fn version(sim: &Simulation, target: &str) -> u32 {
    let target = sim.server.get_object("Target", "fleet", target).unwrap();
    let url = target["status"]["chartURL"].as_str().unwrap_or(".0");
    url.rsplit('.').next().unwrap().parse().unwrap()
}

/// Binds a new Release to `target`.
fn bind_new(sim: &Simulation, target: &str, release: &str) {
    let spec = json!({ "componentVersionRef": { "name": "web-1" }, "uniqueName": release });
    sim.server.install(object("Release", "fleet", release, spec)).unwrap();
    let spec = json!({ "targetRef": { "name": target }, "releaseRef": { "name": release } });
    sim.server.install(object("ReleaseBinding", "fleet", &format!("{target}-{release}"), spec)).unwrap();
}

async fn set_values(sim: &Simulation, release: &str, values: Value) {
    sim.patch("releases", "fleet", release, json!({ "spec": { "values": values } })).await;
}

async fn fleet(targets: usize) -> Simulation {
    let (server, store) = test_servers();
    let sim = Simulation::over(server, store, Options { max_concurrent_renders: 6, ..options() });
    install_platform(&sim);
    for number in 0..targets {
        install_target(&sim, &format!("edge-{number:02}"), "charts");
    }
    sim.until("all are ready", Simulation::all_ready).await;
    pass(Duration::from_secs(20)).await;
    sim
}

/// Changes `release`, and returns the virtual time until `target` has the next version.
async fn time_to_change(sim: &Simulation, release: &str, target: &str) -> Duration {
    let (began, before) = (Instant::now(), version(sim, target));
    set_values(sim, release, json!({ "after": before })).await;
    sim.until("the change arrives", |sim| version(sim, target) > before).await;
    began.elapsed()
}

fn slow_writes() -> FaultRule {
    FaultRule::new(ApiFault::Delay(Duration::from_millis(30))).actor("controller")
}

#[test]
fn a_change_for_one_target_does_not_wait_for_a_large_rollout() {
    // With the slow registry, the rollout waits for render slots.
    for latency in [10, 1_000].map(Duration::from_millis) {
        on_paused_time(move || async move {
            let sim = fleet(40).await;
            let spec = json!({ "renderRegistryRef": { "name": "charts" } });
            sim.server.install(object("Target", "fleet", "solo", spec)).unwrap();
            bind_new(&sim, "solo", "urgent");
            sim.until("all are ready", Simulation::all_ready).await;
            sim.server.add_fault(slow_writes());
            sim.store.set_faults(move |_| Fault::Latency(latency));
            let alone = time_to_change(&sim, "urgent", "solo").await;
            set_values(&sim, "web", json!({ "round": 2 })).await;
            sim.until("the rollout has begun", |sim| version(sim, "edge-00") == 2).await;
            let beside = time_to_change(&sim, "urgent", "solo").await;
            assert!(beside < alone * 2, "{beside:?} beside the rollout, {alone:?} alone");
            assert_eq!(version(&sim, "edge-39"), 1, "the rollout was still running");
            sim.until("the rollout ends", |sim| version(sim, "edge-39") == 2).await;
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_namespace_whose_writes_hang_does_not_hold_up_another() {
    on_paused_time(|| async {
        let sim = fleet(5).await;
        let hangs =
            |verb| FaultRule::new(ApiFault::Hang).actor("controller").namespace("platform").verb(verb);
        let plan = FaultPlan::new().rule(hangs(Verb::Patch)).rule(hangs(Verb::Create));
        sim.server.set_faults(plan.rule(slow_writes()));
        let alone = time_to_change(&sim, "web", "edge-04").await;
        for name in (0..30).map(|number| format!("stuck-{number}")) {
            let bound = json!({ "targetRef": { "name": name }, "releaseRef": { "name": name } });
            for (kind, spec) in [
                ("Target", json!({ "renderRegistryRef": { "name": "charts" } })),
                ("Release", json!({ "componentVersionRef": { "name": "web-1" } })),
                ("ReleaseBinding", bound),
            ] {
                sim.server.install(object(kind, "platform", &name, spec)).unwrap();
            }
        }
        for _ in 0..3 {
            pass(Duration::from_secs(20)).await;
            let beside = time_to_change(&sim, "web", "edge-04").await;
            assert!(beside < alone * 3, "{beside:?} beside the slow namespace, {alone:?} alone");
        }
    });
}

#[test]
fn targets_finish_one_after_the_other_under_a_quota() {
    // Four Targets have eight tasks.
    for quota in [9, 12] {
        on_paused_time(move || async move {
            let sim = fleet(4).await;
            let server = sim.server.clone();
            sim.server.set_faults(FaultPlan::new().decide(move |request| {
                let is_new_task = request.verb == Verb::Create && &*request.kind == "RenderTask";
                if is_new_task && server.objects("RenderTask").count() >= quota {
                    return ApiFault::status(403, "Forbidden", "exceeded quota: charts, requested: 1");
                }
                ApiFault::None
            }));
            let began = Instant::now();
            set_values(&sim, "web", json!({ "round": 2 })).await;
            let is_done =
                |sim: &Simulation| (0..4).all(|number| version(sim, &format!("edge-0{number}")) == 2);
            sim.until("all have the change", |sim| is_done(sim) && sim.all_ready()).await;
            assert!(began.elapsed() < Duration::from_secs(100), "{quota}: {:?}", began.elapsed());
            sim.server.set_faults(FaultPlan::new());
            sim.shut_down().await;
        });
    }
}

#[test]
fn input_that_changes_every_second_does_not_keep_other_changes_from_the_target() {
    for (plural, name, field) in [("releases", "web", "values"), ("targets", "edge-00", "userdata")] {
        on_paused_time(move || async move {
            let sim = fleet(1).await;
            bind_new(&sim, "edge-00", "other");
            sim.until("both are installed", |sim| version(sim, "edge-00") == 2 && sim.all_ready()).await;
            sim.store.set_faults(|_| Fault::Latency(Duration::from_millis(300)));
            let has_fix = |sim: &Simulation| {
                let url = sim.server.get_object("Target", "fleet", "edge-00").unwrap()["status"]["chartURL"]
                    .clone();
                let task = sim.server.objects("RenderTask").find(|task| task["status"]["chartURL"] == url);
                let tag = task
                    .map(|task| task["spec"]["bootstrap"]["input"]["releases"]["other"]["tag"].to_string());
                tag.is_some_and(|tag| tag.contains("v0.0.2-"))
            };
            for second in 0..60 {
                sim.patch(plural, "fleet", name, json!({ "spec": { field: { "bot": second } } })).await;
                if second == 3 {
                    set_values(&sim, "other", json!({ "fix": true })).await;
                }
                pass(Duration::from_secs(1)).await;
                assert!(!is_ready(&sim, "edge-00"), "{field}: it is ready with outdated input");
                assert!(second < 20 || has_fix(&sim), "{field}: the fix has not arrived after {second} s");
                let tasks = sim.server.objects("RenderTask").count();
                assert!(tasks <= 9, "{field}: {tasks} tasks after {second} s");
            }
            sim.until("the Target is ready", Simulation::all_ready).await;
            let has_newest = |task: Value| task["spec"].to_string().contains(r#""bot":59"#);
            assert!(sim.server.objects("RenderTask").any(has_newest));
            sim.until("old charts are deleted", |sim| sim.tags().len() == 3).await;
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_rollout_advances_more_than_one_target_per_round_trip() {
    on_paused_time(|| async {
        let (targets, round_trip) = (100, Duration::from_millis(20));
        let (server, store) = test_servers();
        let sim = Simulation::over(server, store, options());
        sim.server.add_fault(FaultRule::new(ApiFault::Delay(round_trip)).actor("controller"));
        install_platform(&sim);
        for number in 0..targets {
            install_target(&sim, &format!("edge-{number:03}"), "charts");
        }
        // All Targets share the actor of one release chart.
        let bound = |count| move |sim: &Simulation| sim.server.count("RenderArtifact") > count;
        sim.until("half of the Targets have begun their bootstrap chart", bound(targets / 2)).await;
        let began = Instant::now();
        sim.until("all have", bound(targets)).await;
        assert!(began.elapsed() < round_trip * 50, "{:?} for 50 Targets", began.elapsed());
        sim.shut_down().await;
    });
}
