//! How many requests to the API server and the registry a Target needs until it is ready.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use kube_embedded::{Fault, FaultPlan, FaultRule, Verb};
use object_actors::Spawner;
use oci_embedded::RegistryOperation;
use serde_json::json;
use solar_controller::actors::root;
use solar_controller::actors::shared::app::{Options, Ports};
use solar_controller::adapters::kubernetes::{Api, bounded};
use solar_core::naming::object::ObjectName;
use solar_core::store::actor::ActorKey;
use solar_core::targets::TARGET;
use test_support::signing::{signing_secret, signs};
use test_support::{Simulation, on_paused_time, options, ports, start, test_servers};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tower::ServiceExt as _;

fn target(name: &str) -> serde_json::Value {
    json!({
        "apiVersion": "solar.opendefense.cloud/v1alpha1",
        "kind": "Target",
        "metadata": { "name": name, "namespace": "fleet" },
        "spec": { "renderRegistryRef": { "name": "charts", "namespace": "platform" } },
    })
}

fn release(name: &str, version: &str) -> serde_json::Value {
    json!({
        "apiVersion": "solar.opendefense.cloud/v1alpha1",
        "kind": "Release",
        "metadata": { "name": name, "namespace": "fleet" },
        "spec": { "componentVersionRef": { "name": version }, "uniqueName": name, "values": { "a": 1 } },
    })
}

fn binding(target: &str, release: &str) -> serde_json::Value {
    json!({
        "apiVersion": "solar.opendefense.cloud/v1alpha1",
        "kind": "ReleaseBinding",
        "metadata": { "name": format!("{target}-{release}"), "namespace": "fleet" },
        "spec": { "targetRef": { "name": target }, "releaseRef": { "name": release } },
    })
}

const RELEASES: [(&str, &str); 3] =
    [("one", "podinfo-6.7.0"), ("two", "podinfo-6.7.1"), ("three", "podinfo-6.8.0")];

fn add_target(sim: &Simulation, name: &str) {
    for (release, _) in RELEASES {
        sim.server.install(binding(name, release)).unwrap();
    }
    sim.server.install(target(name)).unwrap();
}

fn add_targets(sim: &Simulation, count: usize) {
    for number in 0..count {
        add_target(sim, &format!("target-{number}"));
    }
}

/// The highest number of requests for a Target with three releases whose charts other Targets already use.
///
/// | requests | why |
/// | --- | --- |
/// | 1 finalizer | charts are deleted with the Target |
/// | 1 status of the Target | `kubectl wait` must not accept the old chart |
/// | 4 RenderBindings | they protect charts from deletion |
/// | 4 RenderTasks, and their results | input and digest survive a crash |
/// | 1 RenderArtifact, and its digest | the tag can be deleted safely |
/// | 3 statuses of ReleaseBindings | they show whether the Release is accepted |
/// | 1 event | users see each version |
/// | 2 reads | the RenderTask may have been deleted, and credentials may change |
///
/// Payloads are cached since the first Target, or known from the answers to the controller's own writes. A Target that
/// takes longer than a second also writes intermediate states.
const BUDGET: usize = 22;

/// Returns the controller's requests by verb and resource. Watches are left out, because they do not depend on the
/// number of Targets.
pub(super) fn requests(sim: &Simulation) -> BTreeMap<String, usize> {
    let mut counted = BTreeMap::new();
    for request in sim.server.requests() {
        if &*request.actor == "controller" && request.verb != Verb::Watch {
            let what = format!("{} {} {}", request.verb, request.resource, request.subresource);
            *counted.entry(what).or_default() += 1;
        }
    }
    counted
}

fn install_platform(sim: &Simulation) {
    sim.install_examples();
    for (name, version) in RELEASES {
        sim.server.install(release(name, version)).unwrap();
    }
}

#[test]
fn a_new_target_with_three_shared_releases_stays_within_the_budget() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        add_target(&sim, "first");
        sim.until("all Targets are ready", Simulation::all_ready).await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        sim.server.reset_requests();
        sim.store.clear_log();
        add_target(&sim, "second");
        sim.until("the second Target is ready", Simulation::all_ready).await;
        tokio::time::sleep(Duration::from_secs(60)).await;

        let counted = requests(&sim);
        let together: usize = counted.values().sum();
        assert!(together <= BUDGET, "{together} requests: {counted:#?}");
        assert_eq!(sim.store.count(RegistryOperation::PutManifest), 1, "only the bootstrap chart is pushed");
        assert!(
            sim.store.log().iter().all(|request| !request.repository.contains("release-")),
            "the shared charts need no request: {:#?}",
            sim.store.log()
        );
        sim.shut_down().await;
    });
}

#[test]
fn a_signature_costs_seven_requests_to_the_registry_and_one_write() {
    let cost = |is_signed: bool| {
        on_paused_time(move || async move {
            let sim = Simulation::new();
            install_platform(&sim);
            if is_signed {
                sim.server.install(signing_secret("platform", &["first"])).unwrap();
                sim.patch("registries", "platform", "charts", signs()).await;
            }
            add_target(&sim, "first");
            tokio::time::sleep(Duration::from_secs(70)).await;
            sim.server.reset_requests();
            sim.store.clear_log();
            add_target(&sim, "second");
            tokio::time::sleep(Duration::from_secs(5)).await;
            assert!(sim.all_ready());
            let mut counted = requests(&sim);
            // Concurrent jobs share the reads of Secrets, and the charts of the examples cause the event `UnpinnedChart`.
            counted.retain(|what, _| !what.contains("secrets") && !what.contains("events"));
            let cost = (sim.store.log().len(), counted.values().sum::<usize>());
            sim.shut_down().await;
            cost
        })
    };
    let (registry, api) = cost(false);
    assert_eq!(cost(true), (registry + 7, api + 1));
}

/// The numbers of Targets in two fleets that are compared.
const FLEETS: [usize; 2] = [10, 30];

/// Returns the requests per Target, given those for both [`FLEETS`]. The difference leaves out the requests at start
/// and those for the shared objects.
fn per_target(totals: &[BTreeMap<String, usize>]) -> usize {
    let together = |at: usize| totals[at].values().sum::<usize>();
    (together(1) - together(0)).div_ceil(FLEETS[1] - FLEETS[0])
}

#[test]
fn targets_that_exist_at_the_start_stay_within_the_budget() {
    on_paused_time(|| async {
        let mut totals = Vec::new();
        for targets in FLEETS {
            let mut sim = Simulation::new();
            sim.running.shut_down().await;
            install_platform(&sim);
            add_targets(&sim, targets);
            sim.server.reset_requests();
            sim.running = start(&sim.server, &sim.store, options(), "controller");
            sim.until("all Targets are ready", Simulation::all_ready).await;
            tokio::time::sleep(Duration::from_secs(60)).await;
            totals.push(requests(&sim));
            sim.shut_down().await;
        }
        let each = per_target(&totals);
        assert!(each <= BUDGET, "{each} requests for each Target: {totals:#?}");
    });
}

/// The highest number of requests for each Target after a change of a shared Release, until it is ready again.
///
/// | request | number |
/// | --- | --- |
/// | write that the Target has new input, and that it is ready | 2 |
/// | create two RenderBindings, and mark the two old ones as replaced | 4 |
/// | create two RenderTasks, write their results, read one before the push, and delete the two old ones | 7 |
/// | create the RenderArtifact of the bootstrap chart, and write its digest | 2 |
/// | record the event `BootstrapReady` | 1 |
const CHANGE_BUDGET: usize = 16;

#[test]
fn a_changed_release_stays_within_the_budget_and_needs_no_lists() {
    on_paused_time(|| async {
        let mut totals = Vec::new();
        for targets in FLEETS {
            let mut options = options();
            options.target.stale_grace = Duration::from_hours(1);
            let (server, store) = test_servers();
            let sim = Simulation::over(server, store, options);
            install_platform(&sim);
            add_targets(&sim, targets);
            sim.until("all Targets are ready", Simulation::all_ready).await;
            tokio::time::sleep(Duration::from_secs(60)).await;
            sim.server.reset_requests();
            sim.store.clear_log();
            let tags = sim.tags().len() + targets + 1;
            sim.patch("releases", "fleet", "one", json!({ "spec": { "values": { "a": 2 } } })).await;
            sim.until("all Targets have new charts", |sim| sim.tags().len() == tags && sim.all_ready()).await;
            tokio::time::sleep(Duration::from_secs(60)).await;
            let mut counted = requests(&sim);
            // The first Targets read the Release at the same time. The others find it in the cache.
            let reads = counted.remove("get releases ").unwrap_or_default();
            assert!(reads < FLEETS[1], "{reads} reads of the Release");
            assert!(!counted.keys().any(|request| request.starts_with("list")), "{counted:#?}");
            // Each push first asks who is in charge.
            assert_eq!(
                sim.store.count(RegistryOperation::Tags),
                sim.store.count(RegistryOperation::PutManifest)
            );
            totals.push(counted);
            sim.shut_down().await;
        }
        let each = per_target(&totals);
        assert!(each <= CHANGE_BUDGET, "{each} requests for each Target: {totals:#?}");
    });
}

/// Returns the number of the controller's writes.
fn writes(counted: &BTreeMap<String, usize>) -> usize {
    let is_write = |what: &str| !["get", "list"].iter().any(|verb| what.starts_with(verb));
    counted.iter().filter(|(what, _)| is_write(what)).map(|(_, count)| count).sum()
}

fn all_have_version(sim: &Simulation, version: u64) -> bool {
    let mut targets = sim.server.objects("Target").filter(|it| is_of_the_fleet(&it["metadata"]["name"]));
    sim.all_ready() && targets.all(|it| it["status"]["bootstrapVersion"] == version)
}

fn is_of_the_fleet(name: &serde_json::Value) -> bool {
    name.as_str().is_some_and(|name| name.starts_with("target-"))
}

/// Returns what the Targets of the fleet show once their bookkeeping is done: the numbers of accepted ReleaseBindings, of
/// RenderTasks, of marked RenderBindings and of the events `BootstrapReady`.
fn books(sim: &Simulation) -> [usize; 4] {
    let count = |kind, is_it: &dyn Fn(&serde_json::Value) -> bool| {
        sim.server.objects(kind).filter(|it| is_it(it)).count()
    };
    [
        count("ReleaseBinding", &|it| {
            is_of_the_fleet(&it["metadata"]["name"]) && it["status"].to_string().contains("\"Accepted\"")
        }),
        count("RenderTask", &|it| is_of_the_fleet(&it["spec"]["ownerName"])),
        count("RenderBinding", &|it| it["metadata"]["annotations"].to_string().contains("replaced")),
        count("Event", &|it| {
            it["reason"] == "BootstrapReady" && is_of_the_fleet(&it["involvedObject"]["name"])
        }),
    ]
}

const LATENCY: Duration = Duration::from_millis(20);

/// Returns a controller that keeps replaced charts, behind an API server with this `latency`, with `targets` new Targets.
async fn slow_fleet(targets: usize, latency: Duration) -> Simulation {
    let (server, store) = test_servers();
    let mut sim = Simulation::over(server, store, keeping_charts());
    sim.running.shut_down().await;
    install_platform(&sim);
    add_targets(&sim, targets);
    sim.server.reset_requests();
    sim.store.clear_log();
    sim.server.add_fault(FaultRule::new(Fault::Delay(latency)).actor("controller"));
    sim.running = start(&sim.server, &sim.store, keeping_charts(), "controller");
    sim
}

fn keeping_charts() -> Options {
    let mut options = options();
    options.target.stale_grace = Duration::from_hours(1);
    options
}

async fn change(sim: &Simulation, value: u64) {
    sim.patch("releases", "fleet", "one", json!({ "spec": { "values": { "a": value } } })).await;
}

#[test]
fn a_rollout_first_writes_what_clusters_need() {
    let cost = |targets: usize| {
        on_paused_time(move || async move {
            let sim = slow_fleet(targets, LATENCY).await;
            let mut cost = Vec::new();
            for (version, expected) in [(1, [3, 4, 0, 1]), (2, [3, 4, 2, 2])] {
                sim.until("all Targets are ready", |sim| all_have_version(sim, version)).await;
                cost.push(writes(&requests(&sim)));
                tokio::time::sleep(Duration::from_secs(60)).await;
                assert_eq!(books(&sim), expected.map(|each| each * targets));
                cost.push(writes(&requests(&sim)));
                cost.push(
                    sim.store.log().iter().filter(|it| it.repository.contains("bootstrap-target")).count(),
                );
                sim.server.reset_requests();
                sim.store.clear_log();
                change(&sim, version + 1).await;
            }
            sim.shut_down().await;
            cost
        })
    };
    let (small, large) = (cost(100), cost(200));
    let each: Vec<_> = small.iter().zip(&large).map(|(small, large)| (large - small + 50) / 100).collect();
    // Writes until all are ready, all writes, and requests to the registry: for new Targets, then for a changed Release.
    assert_eq!(each, [16, 20, 6, 10, 15, 6], "{small:?} {large:?}");
}

#[test]
fn bookkeeping_survives_a_restart() {
    on_paused_time(|| async {
        let mut sim = slow_fleet(60, LATENCY).await;
        for (version, expected) in [(1, [3, 4, 0, 1]), (2, [3, 4, 2, 2])] {
            let expected = expected.map(|each| each * 60);
            sim.until("all Targets are ready", |sim| all_have_version(sim, version)).await;
            assert!(books(&sim)[3] + 40 < expected[3], "most events are postponed: {:?}", books(&sim));
            sim.running.app.actors.stop();
            sim.running.shut_down().await;
            sim.running = start(&sim.server, &sim.store, keeping_charts(), "controller");
            tokio::time::sleep(Duration::from_secs(60)).await;
            assert_eq!(books(&sim), expected);
            change(&sim, version + 1).await;
        }
        sim.shut_down().await;
    });
}

#[test]
fn bookkeeping_is_done_within_five_minutes_while_changes_never_stop() {
    on_paused_time(|| async {
        let sim = slow_fleet(40, LATENCY * 20).await;
        let began = Instant::now();
        for value in 2.. {
            change(&sim, value).await;
            tokio::time::sleep(Duration::from_secs(2)).await;
            if books(&sim)[0] == 3 * 40 {
                break;
            }
            assert!(began.elapsed() < Duration::from_mins(6), "{:?}", books(&sim));
        }
        assert!(began.elapsed() > Duration::from_mins(5), "the Targets have had room: {:?}", began.elapsed());
        sim.shut_down().await;
    });
}

#[test]
fn a_revert_does_not_use_a_task_whose_deletion_was_postponed() {
    on_paused_time(|| async {
        let sim = slow_fleet(60, LATENCY).await;
        sim.until("all Targets are ready", |sim| all_have_version(sim, 1)).await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        let tasks_of_one = |sim: &Simulation| -> BTreeSet<String> {
            let tasks = sim.server.objects("RenderTask");
            let tasks =
                tasks.filter(|it| it["spec"]["repository"].as_str().unwrap().ends_with("release-one"));
            tasks.map(|it| it["metadata"]["uid"].to_string()).collect()
        };
        let first = tasks_of_one(&sim);
        change(&sim, 2).await;
        sim.until("all Targets have the change", |sim| all_have_version(sim, 2)).await;
        assert!(tasks_of_one(&sim).intersection(&first).count() > 40);
        change(&sim, 1).await;
        sim.until("all Targets have the revert", |sim| all_have_version(sim, 3)).await;
        assert!(
            tasks_of_one(&sim).is_disjoint(&first),
            "the time of their push would make old reports count"
        );
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(books(&sim)[3], 3 * 60, "each version has its event");
        sim.shut_down().await;
    });
}

#[test]
fn a_quota_on_tasks_does_not_wait_for_postponed_deletions() {
    on_paused_time(|| async {
        let sim = slow_fleet(100, LATENCY).await;
        sim.until("all Targets are ready", |sim| all_have_version(sim, 1)).await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        let (server, quota) = (sim.server.clone(), sim.server.count("RenderTask") + 40);
        sim.server.set_faults(FaultPlan::new().decide(move |request| {
            let is_new_task = request.verb == Verb::Create && &*request.kind == "RenderTask";
            if is_new_task && server.count("RenderTask") >= quota {
                return Fault::status(403, "Forbidden", "exceeded quota: charts, requested: 1");
            }
            Fault::Delay(LATENCY)
        }));
        let began = Instant::now();
        change(&sim, 2).await;
        sim.until("all Targets have the change", |sim| all_have_version(sim, 2)).await;
        assert!(began.elapsed() < Duration::from_secs(15), "{:?}", began.elapsed());
        sim.server.set_faults(FaultPlan::new());
        sim.shut_down().await;
    });
}

#[test]
fn a_small_change_does_its_bookkeeping_during_a_rollout() {
    on_paused_time(|| async {
        let sim = slow_fleet(200, LATENCY).await;
        sim.until("the rollout has begun", |sim| sim.server.count("RenderTask") > 50).await;
        sim.server.install(release("urgent", "podinfo-6.7.0")).unwrap();
        sim.server.install(binding("solo", "urgent")).unwrap();
        sim.server.install(target("solo")).unwrap();
        let is_accepted =
            |sim: &Simulation| sim.condition("ReleaseBinding", "fleet", "solo-urgent", "Accepted").is_some();
        sim.until("its binding is accepted", is_accepted).await;
        assert!(sim.server.count("RenderTask") < 400, "{}", sim.server.count("RenderTask"));
        sim.shut_down().await;
    });
}

/// Otherwise the tasks of all Targets would wait until everything is bound, and report that they wait.
#[test]
fn charts_that_were_begun_are_finished_before_others_are_begun() {
    on_paused_time(|| async {
        let mut sim = Simulation::new();
        sim.running.shut_down().await;
        install_platform(&sim);
        add_targets(&sim, 100);
        sim.server.reset_requests();
        sim.server.add_fault(FaultRule::new(Fault::Delay(Duration::from_millis(60))).actor("controller"));
        sim.running = start(&sim.server, &sim.store, options(), "controller");
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let tasks = sim.server.count("RenderTask");
        assert_eq!(requests(&sim)["patch rendertasks status"], tasks, "each task only reports its result");
        sim.shut_down().await;
    });
}

/// Restarts the controller with [`start_behind`], and adds `targets` Targets meanwhile.
async fn restart_behind(sim: &mut Simulation, targets: usize, at_once: usize, latency: Duration) {
    sim.running.shut_down().await;
    install_platform(sim);
    add_targets(sim, targets);
    sim.server.reset_requests();
    start_behind(sim, at_once, latency);
}

/// Starts a controller behind an API server that works on `at_once` requests at a time, and needs `latency` for each.
pub(super) fn start_behind(sim: &mut Simulation, at_once: usize, latency: Duration) {
    let (server, workers) = (sim.server.service_for("controller"), Arc::new(Semaphore::new(at_once)));
    let slow = tower::service_fn(move |request| {
        let (server, workers) = (server.clone(), workers.clone());
        async move {
            let _worker = workers.acquire().await;
            tokio::time::sleep(latency).await;
            server.oneshot(request).await
        }
    });
    let registry = sim.store.client("controller");
    let ports = ports(&sim.server, registry, "controller", Spawner::default(), sim.server.now());
    let ports = Ports { api: Api::new(bounded(slow, "default")), ..ports };
    sim.running = root::start(options(), ports, Vec::new(), "controller");
}

/// Otherwise each Target would take seconds, and write its progress twice.
#[test]
fn a_busy_api_server_gets_few_targets_at_a_time_and_stays_busy() {
    on_paused_time(|| async {
        let (mut sim, latency) = (Simulation::new(), Duration::from_millis(8));
        restart_behind(&mut sim, 100, 2, latency).await;
        let began = Instant::now();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let counted = requests(&sim);
        assert!(counted["patch targets status"] <= sim.server.count("Target") + 10, "{counted:#?}");
        let needed = latency * u32::try_from(counted.values().sum::<usize>()).unwrap() / 2;
        assert!(began.elapsed() < needed * 11 / 10, "{:?} instead of {needed:?}", began.elapsed());
        sim.shut_down().await;
    });
}

#[test]
fn a_rollout_gives_way_to_a_small_change_but_not_to_each() {
    on_paused_time(|| async {
        let mut sim = Simulation::new();
        restart_behind(&mut sim, 150, 2, Duration::from_millis(10)).await;
        sim.server.install(release("urgent", "podinfo-6.7.0")).unwrap();
        sim.server.install(binding("solo", "urgent")).unwrap();
        sim.server.install(target("solo")).unwrap();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        change(&sim, 2).await;
        let mut times = Vec::new();
        for version in [2, 3] {
            tokio::time::sleep(Duration::from_millis(1_500)).await;
            let began = Instant::now();
            sim.patch("releases", "fleet", "urgent", json!({ "spec": { "values": { "a": version } } })).await;
            let has_arrived = |sim: &Simulation| {
                let solo = sim.server.get_object("Target", "fleet", "solo").unwrap();
                solo["status"]["chartURL"].as_str().unwrap().ends_with(&format!("v0.0.{version}"))
            };
            sim.until("the small change has arrived", has_arrived).await;
            times.push(began.elapsed());
        }
        assert!(times[0] * 4 < times[1] * 3, "{times:?}");
        sim.shut_down().await;
    });
}

#[test]
fn an_api_server_that_is_far_away_still_gets_many_requests_at_a_time() {
    on_paused_time(|| async {
        let mut sim = Simulation::new();
        restart_behind(&mut sim, 200, 1_000, Duration::from_millis(100)).await;
        let began = Instant::now();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        // A shared RenderArtifact creates its 200 bindings one by one, which takes 20 s.
        assert!(began.elapsed() < Duration::from_secs(30), "{:?}", began.elapsed());
        sim.shut_down().await;
    });
}

#[test]
fn a_few_targets_with_slow_writes_do_not_hold_up_a_rollout() {
    for delay in [Duration::from_millis(900), Duration::from_secs(10)] {
        on_paused_time(move || async move {
            let mut sim = Simulation::new();
            restart_behind(&mut sim, 40, 1_000, Duration::from_millis(30)).await;
            // These are the first in the queue.
            for number in 0..8 {
                let name = format!("a-slow-{number}");
                add_target(&sim, &name);
                sim.server.add_fault(FaultRule::new(Fault::Delay(delay)).resource("targets").name(&name));
            }
            let began = Instant::now();
            sim.until("the other Targets have their charts", |sim| {
                sim.tags().iter().filter(|tag| tag.contains("bootstrap-target-")).count() == 40
            })
            .await;
            assert!(began.elapsed() < Duration::from_secs(4), "{:?} with {delay:?}", began.elapsed());
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_release_binding_writes_its_status_once_even_if_its_target_is_queued_for_long() {
    on_paused_time(|| async {
        let (server, store) = test_servers();
        let sim = Simulation::over(server, store, Options { max_concurrent_reconciles: 10, ..options() });
        install_platform(&sim);
        sim.until("the examples are ready", Simulation::all_ready).await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        sim.server.reset_requests();
        let slow = FaultRule::new(Fault::Delay(Duration::from_secs(3)));
        sim.server.add_fault(slow.verb(Verb::Patch).resource("targets"));
        add_targets(&sim, 30);
        sim.until("all Targets are ready", Simulation::all_ready).await;
        assert_eq!(requests(&sim)["patch releasebindings status"], 30 * RELEASES.len());
        sim.shut_down().await;
    });
}

#[test]
fn a_chart_that_many_targets_share_is_pushed_once() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        let began = Instant::now();
        add_targets(&sim, 60);
        sim.until("all Targets are ready", Simulation::all_ready).await;
        assert!(
            began.elapsed() < Duration::from_secs(1),
            "no Target waits for a timer: {:?}",
            began.elapsed()
        );
        let charts = sim.tags().len() as u64;
        assert_eq!(sim.store.count(RegistryOperation::PutManifest), charts, "one push for each chart");
        sim.shut_down().await;
    });
}

/// Otherwise the number of reconciles would grow with the square of the number of Targets.
#[test]
fn targets_that_wait_for_a_shared_chart_do_not_reconcile_every_ten_seconds() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        sim.until("the examples are ready", Simulation::all_ready).await;
        let slow = FaultRule::new(Fault::Delay(Duration::from_secs(14)));
        sim.server.add_fault(slow.verb(Verb::Create).resource("renderbindings"));
        for number in 0..200 {
            let name = format!("target-{number:03}");
            sim.server.install(binding(&name, "one")).unwrap();
            sim.server.install(target(&name)).unwrap();
        }
        let last = ActorKey::new(TARGET, ObjectName::new("fleet", "target-199"));
        sim.until("the last Target has begun", |sim| !sim.running.app.actors.history(&last).is_empty()).await;
        tokio::time::sleep(Duration::from_secs(70)).await;
        let mut reconciles = sim.running.app.actors.history(&last);
        reconciles.retain(|past| past.started.elapsed() < Duration::from_secs(60));
        assert_eq!(reconciles.len(), 1, "{reconciles:#?}");
        sim.shut_down().await;
    });
}
