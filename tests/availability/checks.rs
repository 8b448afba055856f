//! Availability checks in virtual time: how many, when, in which order, and what happens after failures.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use kube_embedded::{Server, Verb};
use object_actors::{HookAction, Spawner};
use oci_embedded::{Access, Behaviour, Fault, RegistryOperation, RegistryStore};
use serde_json::json;
use solar_controller::actors::root;
use solar_controller::actors::shared::app::{Options, Ports};
use solar_controller::actors::shared::observed::Checks;
use solar_controller::adapters::clock::Clock;
use solar_controller::adapters::cpu::Cpu;
use solar_controller::adapters::kubernetes::{Api, bounded};
use solar_controller::adapters::leadership::Leadership;
use solar_core::component_version::COMPONENT_VERSION;
use solar_core::naming::object::ObjectName;
use solar_core::store::actor::ActorKey;
use test_support::availability::{self, HOST, NAMESPACE, REPOSITORY, reason};
use test_support::{Simulation, on_paused_time};
use tokio::time::Instant;

/// Time and repository of each check that arrived at the registry.
type Log = Arc<Mutex<Vec<(Duration, String)>>>;

/// Records every check; `fault` returns the fault to inject for a repository.
fn watch(store: &RegistryStore, fault: impl Fn(&str) -> Fault + Send + 'static) -> Log {
    let log = Log::default();
    let (kept, began) = (log.clone(), Instant::now());
    store.set_faults(move |request| {
        if request.operation == RegistryOperation::HeadManifest {
            kept.lock().unwrap().push((began.elapsed(), request.repository.clone()));
            return fault(&request.repository);
        }
        Fault::None
    });
    log
}

fn servers() -> (Server, RegistryStore) {
    let (server, _) = test_support::test_servers();
    availability::install_component(&server);
    (server, RegistryStore::new(Behaviour::default(), Access::Open))
}

/// Options with a day between two regular checks, so that only the first ones happen.
fn once() -> Options {
    let mut options = test_support::without_passivation();
    options.availability.interval = Duration::from_secs(24 * 3_600);
    options
}

/// A controller whose registry actor panics or stops (`how`) when it handles the end of the given check. Also
/// returns the number of handled ends.
fn with_failing_registry_actor(
    server: Server,
    store: RegistryStore,
    options: Options,
    (check, how): (u32, HookAction),
) -> (Simulation, Arc<Mutex<u32>>) {
    let ends = Arc::new(Mutex::new(0));
    let hook = {
        let ends = ends.clone();
        move |label: &str| {
            if label != "the registry actor handles the end of a check" {
                return HookAction::Go;
            }
            let mut ends = ends.lock().unwrap();
            *ends += 1;
            if *ends == check { how } else { HookAction::Go }
        }
    };
    let spawner = Spawner::hooked(Arc::new(hook));
    let running = test_support::start_hooked(&server, &store, options, "controller", spawner);
    let client = server.client("default");
    (Simulation { server, store, client, running }, ends)
}

/// What the registry actor is doing.
fn current(sim: &Simulation) -> Checks {
    sim.running.app.observed.checks().clone()
}

fn free_tokens(sim: &Simulation) -> u32 {
    current(sim).tokens_at(sim.running.app.clock.elapsed())
}

/// Installs `count` versions on `host`. Their names start with `name`, and each has its own repository.
fn install_versions(server: &Server, name: &str, host: &str, count: usize, digest: &str) {
    for number in 0..count {
        let mut version = availability::version(&format!("{name}-{number:05}"), host, digest);
        version["spec"]["namespace"] = json!(name);
        version["spec"]["componentName"] = json!(format!("c{number}"));
        availability::install(server, version);
    }
}

fn all_have(server: &Server, reason: &str) -> bool {
    server.objects("ComponentVersion").all(|version| version["status"]["conditions"][0]["reason"] == reason)
}

/// The highest number of checks within any `window`.
fn most_within(arrivals: &[(Duration, String)], window: Duration) -> usize {
    let within = |(start, _): &(Duration, String)| {
        arrivals.iter().filter(|(at, _)| *at >= *start && *at < *start + window).count()
    };
    arrivals.iter().map(within).max().unwrap_or_default()
}

#[test]
fn after_a_burst_of_twenty_there_are_ten_checks_per_second() {
    on_paused_time(|| async {
        let (server, store) = servers();
        let log = watch(&store, |_| Fault::None);
        availability::install(&server, availability::registry("r", HOST));
        install_versions(&server, "many", HOST, 320, &availability::descriptor("none").digest().to_string());
        let sim = Simulation::over(server, store, once());
        sim.until("all versions have been checked", |sim| all_have(&sim.server, "DescriptorMissingPending"))
            .await;
        let arrivals = log.lock().unwrap().clone();
        assert_eq!(arrivals.len(), 320, "each version was checked once");
        let first = arrivals[0].0;
        let at_once =
            arrivals.iter().filter(|(at, _)| at.saturating_sub(first) < Duration::from_millis(50)).count();
        assert_eq!(at_once, 20);
        let last = arrivals[319].0.saturating_sub(first);
        assert!((29.9..=30.1).contains(&last.as_secs_f64()), "the other 300 take half a minute: {last:?}");
        assert!(most_within(&arrivals[20..], Duration::from_secs(10)) <= 101);
        sim.shut_down().await;
    });
}

#[test]
fn a_slow_registry_gets_four_checks_at_a_time_until_all_are_done() {
    on_paused_time(|| async {
        let (server, store) = servers();
        let log = watch(&store, |_| Fault::Latency(Duration::from_secs(2)));
        availability::install(&server, availability::registry("r", HOST));
        install_versions(&server, "many", HOST, 60, &availability::descriptor("none").digest().to_string());
        let sim = Simulation::over(server, store, once());
        sim.until("four checks run", |sim| sim.store.log().len() == 4 || !log.lock().unwrap().is_empty())
            .await;
        let checks = current(&sim);
        assert_eq!((checks.running.len(), checks.queued), (4, 56));
        sim.until("all versions have been checked", |sim| all_have(&sim.server, "DescriptorMissingPending"))
            .await;
        let arrivals = log.lock().unwrap().clone();
        assert_eq!(arrivals.len(), 60);
        let last = arrivals[59].0.saturating_sub(arrivals[0].0).as_secs_f64();
        assert!((28.0..=28.2).contains(&last), "two per second: {last}");
        assert_eq!(most_within(&arrivals, Duration::from_millis(1_990)), 4);
        sim.shut_down().await;
    });
}

#[test]
fn a_hanging_host_does_not_delay_checks_on_other_hosts() {
    on_paused_time(|| async {
        let (server, store) = servers();
        let log = watch(
            &store,
            |repository| {
                if repository.starts_with("hangs") { Fault::Hang } else { Fault::None }
            },
        );
        availability::install(&server, availability::registry("r", HOST));
        availability::install(&server, availability::registry("hangs", "hangs.example"));
        let digest = availability::descriptor("none").digest().to_string();
        install_versions(&server, "hangs", "hangs.example", 40, &digest);
        install_versions(&server, "fine", HOST, 40, &digest);
        let sim = Simulation::over(server, store, once());
        sim.until("the versions on the healthy host have been checked", |sim| {
            (0..40)
                .all(|number| reason(&sim.server, &format!("fine-{number:05}")) == "DescriptorMissingPending")
        })
        .await;
        let arrivals = log.lock().unwrap().clone();
        let took = arrivals.iter().filter(|(_, r)| r.starts_with("fine")).map(|(at, _)| *at).max().unwrap();
        assert!(took < Duration::from_secs(16), "they wait at most once for the hanging checks: {took:?}");
        sim.until("the versions on the other host report it", |sim| {
            (0..40).all(|number| reason(&sim.server, &format!("hangs-{number:05}")) == "RegistryUnreachable")
        })
        .await;
        sim.shut_down().await;
    });
}

#[test]
fn retry_after_is_honoured_without_delaying_checks_on_other_hosts() {
    on_paused_time(|| async {
        let (server, store) = servers();
        let log = watch(&store, |repository| {
            if repository.starts_with("tired") {
                Fault::Status { status: 429, code: "TOOMANYREQUESTS", retry_after: Some(120) }
            } else {
                Fault::None
            }
        });
        availability::install(&server, availability::registry("r", HOST));
        availability::install(&server, availability::registry("tired", "tired.example"));
        let digest = availability::descriptor("none").digest().to_string();
        install_versions(&server, "tired", "tired.example", 300, &digest);
        install_versions(&server, "fine", HOST, 100, &digest);
        let sim = Simulation::over(server, store, once());
        sim.until("the versions on the healthy host have been checked", |sim| {
            (0..100)
                .all(|number| reason(&sim.server, &format!("fine-{number:05}")) == "DescriptorMissingPending")
        })
        .await;
        let of = |log: &Log, name: &str| {
            let log = log.lock().unwrap();
            log.iter()
                .filter(|(_, repository)| repository.starts_with(name))
                .map(|(at, _)| *at)
                .collect::<Vec<_>>()
        };
        let took = of(&log, "fine").last().copied().unwrap();
        assert!(took < Duration::from_secs(12), "{took:?}");
        tokio::time::sleep(Duration::from_secs(600)).await;
        let asked = of(&log, "tired");
        let at_once = asked.iter().filter(|at| **at < Duration::from_secs(10)).count();
        // Up to four checks may be in progress when the first answer arrives. After that there is one each
        // time.
        assert!(at_once <= 4 && (4..=5).contains(&(asked.len() - at_once)), "{asked:?}");
        let later = &asked[at_once - 1..];
        let is_prompt = |gap: Duration| (120_000..=121_000).contains(&gap.as_millis());
        assert!(later.windows(2).all(|pair| is_prompt(pair[1].saturating_sub(pair[0]))), "{later:?}");
        let (_, said, message) = availability::available(&sim.server, "tired-00000").unwrap();
        assert_eq!(said, "RegistryUnreachable");
        assert!(message.contains("429") && message.contains("120 s"), "{message}");
        sim.store.clear_faults();
        let log = watch(&sim.store, |_| Fault::None);
        sim.until("the other versions have been checked", |sim| {
            let answered = |number| !reason(&sim.server, &format!("tired-{number:05}")).is_empty();
            (0..300).all(answered)
        })
        .await;
        let asked = of(&log, "tired");
        assert!(asked.len() <= 296, "versions with a result are not checked again: {}", asked.len());
        let took = asked.last().unwrap().saturating_sub(asked[0]);
        assert!(took < Duration::from_secs(30), "{took:?}");
        sim.shut_down().await;
    });
}

#[test]
fn retry_after_is_honoured_after_a_restart_of_the_registry_actor() {
    on_paused_time(|| async {
        let (server, store) = servers();
        let log = watch(&store, |_| Fault::Status { status: 429, code: "", retry_after: Some(120) });
        availability::install(&server, availability::registry("r", HOST));
        let digest = availability::descriptor("none").digest().to_string();
        install_versions(&server, "many", HOST, 100, &digest);
        // Without a limit, all four checks of the host begin before the first one is refused.
        let options = Options { max_concurrent_reconciles: 0, ..once() };
        let (sim, ends) = with_failing_registry_actor(server, store, options, (3, HookAction::Panic));
        sim.until("the registry actor has failed", |_| *ends.lock().unwrap() >= 3).await;
        tokio::time::sleep(Duration::from_secs(115)).await;
        assert_eq!(current(&sim).restarts, 1);
        assert_eq!(log.lock().unwrap().len(), 1, "the other three find the host paused");
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_eq!(log.lock().unwrap().len(), 2, "then there is one check");
        sim.shut_down().await;
    });
}

#[test]
fn versions_deleted_while_they_wait_use_no_tokens() {
    on_paused_time(|| async {
        let (server, store) = servers();
        let log = watch(&store, |_| Fault::None);
        availability::install(&server, availability::registry("r", HOST));
        let digest = availability::descriptor("none").digest().to_string();
        install_versions(&server, "a", HOST, 40, &digest);
        install_versions(&server, "b", HOST, 400, &digest);
        install_versions(&server, "c", HOST, 40, &digest);
        let sim = Simulation::over(server, store, once());
        sim.until("the first versions have been checked", |_| log.lock().unwrap().len() >= 30).await;
        for number in 0..400 {
            let path = format!(
                "/apis/solar.opendefense.cloud/v1alpha1/namespaces/{NAMESPACE}/componentversions/b-{number:05}"
            );
            sim.delete(&path).await;
        }
        sim.until("the other versions have been checked", |sim| {
            sim.server.count("ComponentVersion") == 80 && all_have(&sim.server, "DescriptorMissingPending")
        })
        .await;
        let arrivals = log.lock().unwrap().clone();
        assert!(arrivals.len() < 120, "{} checks for eighty remaining versions", arrivals.len());
        let last = arrivals.last().unwrap().0.saturating_sub(arrivals[0].0).as_secs_f64();
        assert!(last < 10.0, "{last}");
        assert_eq!(current(&sim).queued, 0);
        sim.shut_down().await;
    });
}

#[test]
fn a_descriptor_counts_as_missing_after_the_grace_period_and_errors_never_count_as_missing() {
    on_paused_time(|| async {
        let (server, store) = servers();
        availability::install(&server, availability::registry("r", HOST));
        let digest = availability::descriptor("content").digest().to_string();
        availability::install(&server, availability::version("v", HOST, &digest));
        let sim = Simulation::over(server, store, test_support::options());
        sim.until("the descriptor is missing", |sim| reason(&sim.server, "v") == "DescriptorMissingPending")
            .await;
        let began = Instant::now();
        tokio::time::sleep(Duration::from_secs(890)).await;
        assert_eq!(reason(&sim.server, "v"), "DescriptorMissingPending");
        tokio::time::sleep(Duration::from_secs(13)).await;
        assert_eq!(reason(&sim.server, "v"), "DescriptorMissing", "{:?}", began.elapsed());
        let deletes = sim.server.requests().into_iter().filter(|request| request.verb == Verb::Delete);
        assert_eq!(deletes.count(), 0, "a missing descriptor never causes a deletion");
        sim.store.set_faults(|_| Fault::status(503, ""));
        tokio::time::sleep(Duration::from_secs(301)).await;
        assert_eq!(reason(&sim.server, "v"), "RegistryUnreachable");
        sim.store.clear_faults();
        tokio::time::sleep(Duration::from_secs(301)).await;
        assert_eq!(reason(&sim.server, "v"), "DescriptorMissingPending", "the grace period starts again");
        availability::push(&sim.store, REPOSITORY, "content").await;
        tokio::time::sleep(Duration::from_secs(301)).await;
        assert_eq!(reason(&sim.server, "v"), "DescriptorAvailable");
        sim.shut_down().await;
    });
}

#[test]
fn the_grace_period_continues_after_a_restart() {
    on_paused_time(|| async {
        let (server, store) = servers();
        availability::install(&server, availability::registry("r", HOST));
        let digest = availability::descriptor("content").digest().to_string();
        availability::install(&server, availability::version("v", HOST, &digest));
        let first = Simulation::over(server.clone(), store.clone(), test_support::options());
        first
            .until("the descriptor is missing", |sim| reason(&sim.server, "v") == "DescriptorMissingPending")
            .await;
        tokio::time::sleep(Duration::from_secs(600)).await;
        first.shut_down().await;
        // A new process with its own clock, which shows the same time.
        let epoch = "2026-01-01T00:10:00Z".parse().unwrap();
        let options = test_support::options();
        let running = test_support::start_at(&server, &store, options, "second", epoch);
        tokio::time::sleep(Duration::from_secs(290)).await;
        assert_eq!(reason(&server, "v"), "DescriptorMissingPending");
        tokio::time::sleep(Duration::from_secs(15)).await;
        assert_eq!(reason(&server, "v"), "DescriptorMissing");
        running.shut_down().await;
    });
}

#[test]
fn there_is_one_check_per_interval_and_unchanged_results_cause_no_writes() {
    on_paused_time(|| async {
        let (server, store) = servers();
        availability::install(&server, availability::registry("r", HOST));
        let digest = availability::push(&store, REPOSITORY, "content").await;
        for number in 0..30 {
            availability::install(
                &server,
                availability::version(&format!("v-{number}"), HOST, digest.as_str()),
            );
        }
        let sim = Simulation::over(server, store, test_support::options());
        sim.until("all descriptors are found", |sim| all_have(&sim.server, "DescriptorAvailable")).await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        sim.server.reset_requests();
        let log = watch(&sim.store, |_| Fault::None);
        tokio::time::sleep(Duration::from_secs(3_600)).await;
        assert_eq!(log.lock().unwrap().len(), 30 * 12);
        // Watches reconnect all the time.
        let requests = sim.server.requests();
        let asked: Vec<_> = requests.iter().filter(|request| request.verb != Verb::Watch).collect();
        assert!(asked.is_empty(), "{asked:?}");
        sim.shut_down().await;
    });
}

#[test]
fn a_restart_of_the_registry_actor_loses_no_version_and_exceeds_no_rate_limit() {
    for how in [HookAction::Panic, HookAction::Stop] {
        on_paused_time(move || async move {
            let (server, store) = servers();
            let log = watch(&store, |_| Fault::Latency(Duration::from_millis(300)));
            availability::install(&server, availability::registry("r", HOST));
            let digest = availability::descriptor("none").digest().to_string();
            install_versions(&server, "many", HOST, 120, &digest);
            // The actor fails in the middle of the checks.
            let (sim, ends) = with_failing_registry_actor(server, store, once(), (50, how));
            sim.until("the registry actor has failed", |_| *ends.lock().unwrap() >= 50).await;
            let checks = current(&sim);
            assert!(free_tokens(&sim) < 10, "the token bucket is kept: {checks:?}");
            sim.until("all versions have been checked", |sim| {
                all_have(&sim.server, "DescriptorMissingPending")
            })
            .await;
            let checks = current(&sim);
            assert_eq!((checks.restarts, checks.queued, checks.running.len()), (1, 0, 0));
            let arrivals = log.lock().unwrap().clone();
            // Running checks are repeated, some of them before their version learned that they had started.
            assert!((120..=124).contains(&arrivals.len()), "{}", arrivals.len());
            assert!(most_within(&arrivals, Duration::from_secs(10)) <= 121);
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_process_without_the_lease_starts_no_checks() {
    on_paused_time(|| async {
        let (server, store) = servers();
        let log = watch(&store, |_| Fault::Latency(Duration::from_secs(1)));
        availability::install(&server, availability::registry("r", HOST));
        let digest = availability::descriptor("none").digest().to_string();
        install_versions(&server, "many", HOST, 100, &digest);
        let ports = Ports {
            api: Api::new(bounded(server.service_for("controller"), "default")),
            registry: store.client("controller"),
            clock: Clock::simulated("2026-01-01T00:00:00Z".parse().unwrap()),
            cpu: Cpu::Inline,
            git: None,
            functions: None,
            spawner: Spawner::default(),
        };
        let lead = Leadership::leased();
        lead.extend(lead.mark(), Duration::from_secs(6));
        let running = root::start(once(), ports.leader_only(&lead, Arc::default()), Vec::new(), "controller");
        let client = server.client("default");
        let sim = Simulation { server, store, client, running };
        sim.until("some versions have been checked", |_| log.lock().unwrap().len() >= 8).await;
        lead.over().await;
        let before = log.lock().unwrap().len();
        assert!(before < 40);
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(log.lock().unwrap().len(), before);
        let checks = current(&sim);
        assert_eq!(checks.running.len(), 0, "no check waits for an answer");
        assert!(free_tokens(&sim) == 20 && checks.queued > 0, "no check starts: {checks:?}");
        sim.shut_down().await;
    });
}

#[test]
fn checks_lost_in_a_restart_of_the_registry_actor_are_repeated_within_an_interval() {
    on_paused_time(|| async {
        let (server, store) = servers();
        let log = watch(&store, |_| Fault::Hang);
        availability::install(&server, availability::registry("r", HOST));
        let digest = availability::descriptor("none").digest().to_string();
        install_versions(&server, "many", HOST, 400, &digest);
        // By then the versions know that their checks will take 15 minutes.
        let (sim, ends) =
            with_failing_registry_actor(server, store, test_support::options(), (60, HookAction::Panic));
        while *ends.lock().unwrap() < 60 {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        sim.store.clear_faults();
        let log_after = watch(&sim.store, |_| Fault::None);
        tokio::time::sleep(Duration::from_secs(302 + 45)).await;
        assert!(all_have(&sim.server, "DescriptorMissingPending"), "{}", log_after.lock().unwrap().len());
        assert!(log.lock().unwrap().len() >= 60);
        sim.shut_down().await;
    });
}

#[test]
fn an_annotated_version_is_checked_before_waiting_ones() {
    on_paused_time(|| async {
        let (server, store) = servers();
        let log = watch(&store, |_| Fault::None);
        availability::install(&server, availability::registry("r", HOST));
        let digest = availability::descriptor("none").digest().to_string();
        install_versions(&server, "many", HOST, 600, &digest);
        let sim = Simulation::over(server, store, once());
        sim.until("some versions have been checked", |_| log.lock().unwrap().len() >= 30).await;
        let annotation = "solar.opendefense.cloud/availability-recheck";
        let patch = json!({ "metadata": { "annotations": { annotation: "now" } } });
        sim.patch("componentversions", NAMESPACE, "many-00599", patch).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(reason(&sim.server, "many-00599"), "DescriptorMissingPending");
        assert!(log.lock().unwrap().len() < 100);
        sim.shut_down().await;
    });
}

#[test]
fn a_panicking_check_counts_as_an_error_and_is_repeated() {
    on_paused_time(|| async {
        let (server, store) = servers();
        availability::install(&server, availability::registry("r", HOST));
        let digest = availability::push(&store, REPOSITORY, "content").await;
        availability::install(&server, availability::version("v", HOST, digest.as_str()));
        let hit = Arc::new(Mutex::new(false));
        let hook = {
            let hit = hit.clone();
            move |label: &str| {
                let first =
                    label.starts_with("check of ") && !std::mem::replace(&mut *hit.lock().unwrap(), true);
                if first { HookAction::Panic } else { HookAction::Go }
            }
        };
        let spawner = object_actors::Spawner::hooked(Arc::new(hook));
        let running =
            test_support::start_hooked(&server, &store, test_support::options(), "controller", spawner);
        let client = server.client("default");
        let sim = Simulation { server, store, client, running };
        sim.until("the failed check is reported", |sim| reason(&sim.server, "v") == "RegistryUnreachable")
            .await;
        sim.until("the next check succeeds", |sim| reason(&sim.server, "v") == "DescriptorAvailable").await;
        sim.shut_down().await;
    });
}

#[test]
fn invalid_versions_are_reported_and_checked_at_most_once_per_interval() {
    on_paused_time(|| async {
        let (server, store) = servers();
        let log =
            watch(&store, |repository| if repository.starts_with("cut") { Fault::Cut } else { Fault::None });
        availability::install(&server, availability::registry("r", HOST));
        let digest = availability::push(&store, REPOSITORY, "content").await.to_string();
        let rows = [
            ("no-digest", json!({ "digest": "latest" }), "NoDigest", "\"latest\" is not a digest"),
            (
                "scheme",
                json!({ "registry": "ftp://descriptors.example" }),
                "RegistryUnreachable",
                "contains a scheme",
            ),
            ("upper", json!({ "componentName": "acme.org/Web" }), "RegistryUnreachable", "acme.org/Web"),
            ("elsewhere", json!({ "registry": "other.example" }), "RegistryNotConfigured", "other.example"),
            ("cut", json!({ "namespace": "cut" }), "RegistryUnreachable", "the connection broke"),
        ];
        for (name, change, ..) in &rows {
            let mut version = availability::version(name, HOST, &digest);
            for (field, value) in change.as_object().unwrap() {
                version["spec"][field] = value.clone();
            }
            availability::install(&server, version);
        }
        let sim = Simulation::over(server, store, test_support::without_passivation());
        sim.until("all versions have a condition", |sim| {
            rows.iter().all(|(name, ..)| !reason(&sim.server, name).is_empty())
        })
        .await;
        for (name, _, wanted, says) in &rows {
            let (_, reason, message) = availability::available(&sim.server, name).unwrap();
            assert_eq!(reason, *wanted, "{name}: {message}");
            assert!(message.contains(says), "{name}: {message}");
        }
        let reconciles = |name: &'static str| {
            let key = ActorKey::new(COMPONENT_VERSION, ObjectName::new(NAMESPACE, name));
            let actor = sim.running.app.actors.snapshot(&key).unwrap();
            actor.reconciles
        };
        // Reconciles for earlier changes have finished.
        tokio::time::sleep(Duration::from_secs(5)).await;
        let mut before = Vec::new();
        for (name, ..) in &rows {
            before.push(reconciles(name));
        }
        let asked = log.lock().unwrap().len();
        sim.server.reset_requests();
        tokio::time::sleep(Duration::from_secs(3_600)).await;
        for ((name, ..), before) in rows.iter().zip(before) {
            let is_checked = ["upper", "cut"].contains(name);
            let most = if is_checked { 12 * 3 } else { 1 };
            let reconciles = reconciles(name) - before;
            assert!(reconciles <= most, "{name}: {reconciles}");
        }
        assert_eq!(
            log.lock().unwrap().len() - asked,
            12,
            "one attempt per interval, and only for a valid name"
        );
        let requests = sim.server.requests();
        let others: Vec<_> = requests.iter().filter(|request| request.verb != Verb::Watch).collect();
        assert!(others.is_empty(), "{others:?}");
        sim.shut_down().await;
    });
}

#[test]
fn versions_that_need_no_check_use_no_tokens() {
    on_paused_time(|| async {
        let (server, store) = servers();
        let log = watch(&store, |_| Fault::Hang);
        let digest = availability::descriptor("none").digest().to_string();
        install_versions(&server, "nowhere", "nowhere.example", 50, &digest);
        install_versions(&server, "none", HOST, 50, "");
        let sim = Simulation::over(server, store, once());
        sim.until("all versions report it", |sim| {
            let said =
                |name: &str, number, wanted| reason(&sim.server, &format!("{name}-{number:05}")) == wanted;
            (0..50).all(|n| said("nowhere", n, "RegistryNotConfigured") && said("none", n, "NoDigest"))
        })
        .await;
        let checks = current(&sim);
        assert_eq!((free_tokens(&sim), checks.queued, checks.running.len()), (20, 0, 0));
        availability::install(&sim.server, availability::registry("nowhere", "nowhere.example"));
        sim.until("four checks run", |_| log.lock().unwrap().len() == 4).await;
        let checks = current(&sim);
        assert!(free_tokens(&sim) < 20, "{checks:?}");
        assert_eq!((checks.queued, checks.running.len()), (46, 4));
        sim.shut_down().await;
    });
}

#[test]
fn a_check_times_out_after_ten_seconds_in_total() {
    on_paused_time(|| async {
        let (server, store) = servers();
        let log = watch(&store, |_| Fault::Latency(Duration::from_secs(15)));
        availability::install(&server, availability::registry("r", HOST));
        let digest = availability::push(&store, REPOSITORY, "content").await;
        availability::install(&server, availability::version("v", HOST, digest.as_str()));
        let began = Instant::now();
        let sim = Simulation::over(server, store, once());
        sim.until("the check has arrived", |_| !log.lock().unwrap().is_empty()).await;
        let asked = log.lock().unwrap()[0].0;
        sim.until("the version has a condition", |sim| !reason(&sim.server, "v").is_empty()).await;
        let (_, said, message) = availability::available(&sim.server, "v").unwrap();
        assert_eq!(said, "RegistryUnreachable");
        assert!(message.contains("no answer within 10 s"), "{message}");
        let took = began.elapsed().saturating_sub(asked);
        assert!((10.0..11.0).contains(&took.as_secs_f64()), "{took:?}");
        sim.shut_down().await;
    });
}
