//! Charts that cannot be rendered or pushed. Errors in the input are final; errors of the environment are
//! retried, without a storm of requests.

use std::time::Duration;

use kube_embedded::{Fault as ApiFault, FaultPlan, FaultRule, Verb};
use oci_embedded::{Access, Fault, RegistryOperation};
use serde_json::{Value, json};
use solar_controller::actors::shared::app::Options;
use solar_core::time::interruption;
use test_support::scene::{
    Traffic, failure, install_platform, install_target, is_ready, kill_and_start, object, pass, ready,
    registry, secret, succeeded, task, until_failed,
};
use test_support::{Simulation, on_paused_time, options};

const HOUR: Duration = Duration::from_secs(3_600);
/// First and longest backoff, before up to a quarter of jitter is subtracted.
const BACKOFF: (f64, f64) = (5.0, 300.0);

/// The task `by-hand`, without a Target.
async fn simulation_with_task(change: impl FnOnce(&mut Value)) -> Simulation {
    let sim = Simulation::new();
    install_platform(&sim);
    // The actors of Registry and Component finish before requests are counted.
    pass(Duration::from_secs(10)).await;
    sim.server.install(task("by-hand", change)).unwrap();
    sim
}

async fn request_render(sim: &Simulation, value: &str) {
    let annotations = json!({ "solar.opendefense.cloud/render-request": value });
    sim.patch("rendertasks", "fleet", "by-hand", json!({ "metadata": { "annotations": annotations } })).await;
}

fn observed_request(sim: &Simulation) -> Value {
    let task = sim.server.get_object("RenderTask", "fleet", "by-hand").unwrap();
    task["status"]["observedRenderRequest"].clone()
}

/// Requests of the controller to the API server so far, except watches, which reconnect every few minutes.
fn calls(sim: &Simulation) -> usize {
    let requests = sim.server.requests();
    requests.iter().filter(|request| &*request.actor == "controller" && request.verb != Verb::Watch).count()
}

/// Whether any task has ever been reported as failed.
fn was_failed(sim: &Simulation) -> bool {
    sim.server.objects("Event").any(|event| event["reason"] == "JobFailed")
}

/// Status writes to tasks so far.
fn status_writes(sim: &Simulation) -> usize {
    let requests = sim.server.requests();
    let writes = requests.iter().filter(|request| {
        request.verb == Verb::Patch
            && &*request.resource == "rendertasks"
            && &*request.subresource == "status"
    });
    writes.count()
}

// ---- errors in the input ----

#[test]
fn an_error_in_the_input_is_final_until_a_new_render_request() {
    on_paused_time(|| async {
        let sim = simulation_with_task(|spec| {
            spec["release"]["input"]["entrypoint"]["resourceName"] = json!("nowhere");
        })
        .await;
        let message = until_failed(&sim, "by-hand").await;
        assert!(message.contains("nowhere"), "{message}");
        pass(Duration::from_secs(60)).await;
        let silent = |sim: &Simulation| (calls(sim), sim.store.log().len());
        let before = silent(&sim);
        pass(HOUR).await;
        assert_eq!(silent(&sim), before, "there are no retries");

        let writes = status_writes(&sim);
        request_render(&sim, "1").await;
        sim.until("the request is noted", |sim| observed_request(sim) == "1").await;
        until_failed(&sim, "by-hand").await;
        pass(Duration::from_secs(60)).await;
        assert_eq!(status_writes(&sim), writes + 2, "one attempt: Retrying, JobFailed");

        let before = silent(&sim);
        request_render(&sim, "1").await;
        pass(HOUR).await;
        assert_eq!(silent(&sim), before, "the same value is not a new request");
        assert_eq!(sim.store.log().len(), 0, "no request to the registry at all");
        sim.shut_down().await;
    });
}

// ---- errors of the environment: backoff ----

/// Whether `pause` fits the backoff after this many failures, plus the time of the attempt itself.
fn is_backoff(pause: Duration, failures: usize) -> bool {
    let exponent = i32::try_from(failures).unwrap().min(20);
    let whole = (BACKOFF.0 * 2_f64.powi(exponent)).min(BACKOFF.1);
    (whole * 0.75..whole + 1.0).contains(&pause.as_secs_f64())
}

#[test]
fn a_push_is_retried_with_backoff_while_the_registry_is_down_and_succeeds_afterwards() {
    on_paused_time(|| async {
        let sim = simulation_with_task(|_| {}).await;
        let traffic = Traffic::with_faults(&sim, |_| Fault::Cut);
        let message = until_failed(&sim, "by-hand").await;
        assert!(message.contains(test_support::REGISTRY), "{message}");
        let api_before = calls(&sim);
        pass(HOUR).await;
        let pauses = traffic.pauses();
        for (failures, pause) in pauses.iter().enumerate() {
            assert!(is_backoff(*pause, failures), "pause {failures} is {pause:?} of {pauses:?}");
        }
        // 5 s to 5 min, doubled each time: six pauses, then one every four to five minutes.
        assert!((14..=20).contains(&pauses.len()), "{pauses:?}");
        assert!(pauses.windows(2).skip(7).any(|pair| pair[0] != pair[1]), "with jitter: {pauses:?}");
        assert!(traffic.attempts().iter().all(|attempt| attempt.len() <= 3), "three tries in an attempt");
        let api = calls(&sim) - api_before;
        // Per attempt: Retrying, JobScheduled, JobFailed and its event; reads of task, Secret and artifact.
        assert!(api <= 8 * (pauses.len() + 1), "{api} API requests in an hour");
        sim.store.clear_faults();
        let back = tokio::time::Instant::now();
        sim.until("the chart is pushed", |sim| succeeded(sim, "by-hand")).await;
        assert!(back.elapsed() <= Duration::from_secs(301), "{:?}", back.elapsed());
        sim.shut_down().await;
    });
}

/// A task that fails because of a wrong password and whose next retry is minutes away, with the requests so
/// far.
async fn task_deep_in_backoff() -> (Simulation, Traffic) {
    let sim = simulation_with_task(|_| {}).await;
    sim.server.install(secret("fleet", "push", "wrong")).unwrap();
    let traffic = Traffic::with_faults(&sim, |_| Fault::None);
    until_failed(&sim, "by-hand").await;
    pass(HOUR).await;
    // Right after an attempt, so that the next one is minutes away.
    let attempts = traffic.attempts().len();
    sim.until("another attempt is over", |_| traffic.attempts().len() > attempts).await;
    pass(Duration::from_secs(5)).await;
    (sim, traffic)
}

#[test]
fn changing_the_registry_retries_the_task_at_once() {
    on_paused_time(|| async {
        let (sim, traffic) = task_deep_in_backoff().await;
        let attempts = traffic.attempts().len();
        let change = json!({ "spec": { "plainHTTP": false } });
        sim.patch("registries", "fleet", "charts", change).await;
        pass(Duration::from_secs(2)).await;
        assert_eq!(traffic.attempts().len(), attempts + 1);
        sim.shut_down().await;
    });
}

#[test]
fn creating_a_missing_grant_retries_the_task_at_once() {
    on_paused_time(|| async {
        let sim = simulation_with_task(|spec| {
            spec["registryRef"] = json!({ "name": "far", "namespace": "platform" });
        })
        .await;
        sim.server.install(secret("platform", "push", "solar-dev")).unwrap();
        sim.server.install(registry("platform", "far", "push")).unwrap();
        let message = until_failed(&sim, "by-hand").await;
        for part in
            ["ReferenceGrant", "namespace platform", "RenderTask objects of namespace fleet", "create one"]
        {
            assert!(message.contains(part), "{message}");
        }
        pass(HOUR).await;
        assert_eq!(sim.store.log().len(), 0, "no request with credentials that are not granted");
        let spec = json!({
            "from": [{ "group": "solar.opendefense.cloud", "kind": "RenderTask", "namespace": "fleet" }],
            "to": [{ "group": "solar.opendefense.cloud", "kind": "Registry" }],
        });
        sim.server.install(object("ReferenceGrant", "platform", "tasks", spec)).unwrap();
        pass(Duration::from_secs(2)).await;
        assert!(succeeded(&sim, "by-hand"), "{}", sim.describe());
        sim.shut_down().await;
    });
}

#[test]
fn a_missing_registry_is_reported_and_creating_it_retries_the_task_at_once() {
    on_paused_time(|| async {
        let sim = simulation_with_task(|spec| spec["registryRef"] = json!({ "name": "later" })).await;
        let message = until_failed(&sim, "by-hand").await;
        assert!(message.contains("Registry fleet/later does not exist: create it"), "{message}");
        pass(HOUR).await;
        sim.server.install(registry("fleet", "later", "push")).unwrap();
        pass(Duration::from_secs(2)).await;
        assert!(succeeded(&sim, "by-hand"), "{}", sim.describe());
        sim.shut_down().await;
    });
}

// ---- errors of the environment: messages ----

/// Answers of a registry, with parts of the expected `JobFailed` message.
const ANSWERS: [(u16, &str, &[&str]); 6] = [
    (401, "UNAUTHORIZED", &["401", "check Secret fleet/push, which Registry fleet/charts names"]),
    (403, "DENIED", &["403 (DENIED)", "check Secret fleet/push, which Registry fleet/charts names"]),
    (429, "TOOMANYREQUESTS", &["429", "too many requests"]),
    (500, "UNKNOWN", &["answered 500"]),
    (502, "", &["answered 502"]),
    (503, "", &["answered 503"]),
];

#[test]
fn each_error_of_the_registry_is_reported_with_its_host_and_retried() {
    for (status, code, parts) in ANSWERS {
        on_paused_time(move || async move {
            let sim = simulation_with_task(|_| {}).await;
            sim.store.set_faults(move |_| Fault::status(status, code));
            let message = until_failed(&sim, "by-hand").await;
            for part in parts.iter().chain(&[test_support::REGISTRY]) {
                assert!(message.contains(part), "{status}: {message}");
            }
            sim.store.clear_faults();
            sim.until("the chart is pushed", |sim| succeeded(sim, "by-hand")).await;
            sim.shut_down().await;
        });
    }
}

/// Broken Secrets, with parts of the expected `JobFailed` message.
fn bad_secrets() -> Vec<(Option<Value>, Vec<&'static str>)> {
    let with = |type_: &str, data: Value| {
        let mut secret = secret("fleet", "push", "");
        secret["type"] = json!(type_);
        secret["stringData"] = data;
        Some(secret)
    };
    let docker = "kubernetes.io/dockerconfigjson";
    vec![
        (None, vec!["Secret fleet/push does not exist: create it"]),
        (
            with(
                docker,
                json!({ ".dockerconfigjson": "{\"auths\": {\"127.0.0.1:5000\": {\"auth\": \"hunter2!\"}}}" }),
            ),
            vec!["Secret fleet/push", ".dockerconfigjson", "malformed"],
        ),
        (
            with(docker, json!({ ".dockerconfigjson": "{\"auths\": {\"elsewhere.example\": {}}}" })),
            vec!["Secret fleet/push", "no entry for 127.0.0.1:5000"],
        ),
        (
            with("example.com/login", json!({ "password": "hunter2" })),
            vec!["Secret fleet/push", "example.com/login", "use kubernetes.io/"],
        ),
        (with("Opaque", json!({ "password": "hunter2" })), vec!["Secret fleet/push", "\"username\""]),
        (
            with("kubernetes.io/basic-auth", json!({ "username": "solar" })),
            vec!["Secret fleet/push", "\"password\""],
        ),
    ]
}

#[test]
fn each_fault_of_a_secret_is_reported_without_its_content_and_retried() {
    for (row, _) in bad_secrets().iter().enumerate() {
        on_paused_time(move || async move {
            let (bad, parts) = bad_secrets().swap_remove(row);
            let sim = simulation_with_task(|_| {}).await;
            replace_secret(&sim, bad).await;
            let message = until_failed(&sim, "by-hand").await;
            for part in parts {
                assert!(message.contains(part), "{message}");
            }
            assert!(!sim.describe().contains("hunter2"), "the content is not disclosed");
            assert_eq!(sim.store.log().len(), 0, "no request without the credentials");
            replace_secret(&sim, Some(secret("fleet", "push", "solar-dev"))).await;
            sim.until("the chart is pushed", |sim| succeeded(sim, "by-hand")).await;
            sim.shut_down().await;
        });
    }
}

/// Deletes the Secret and creates `secret` instead: the type of a Secret is immutable.
async fn replace_secret(sim: &Simulation, secret: Option<Value>) {
    sim.delete("/api/v1/namespaces/fleet/secrets/push").await;
    if let Some(secret) = secret {
        sim.server.install(secret).unwrap();
    }
}

#[test]
fn each_attempt_reads_the_secret_again_instead_of_watching_it() {
    on_paused_time(|| async {
        let sim = simulation_with_task(|_| {}).await;
        sim.store.set_access(Access::basic("solar", "another"));
        let traffic = Traffic::with_faults(&sim, |_| Fault::None);
        let message = until_failed(&sim, "by-hand").await;
        assert!(message.contains("401"), "{message}");
        assert!(!sim.describe().contains("solar-dev"), "the password is not disclosed");
        pass(HOUR).await;
        let secrets = |verb| usize::try_from(sim.server.count_requests(verb, "secrets")).unwrap();
        assert_eq!(secrets(Verb::Get), traffic.attempts().len(), "read once for each attempt");
        assert_eq!((secrets(Verb::Watch), secrets(Verb::List)), (0, 0));
        sim.server.install(secret("fleet", "push", "another")).unwrap();
        let corrected = tokio::time::Instant::now();
        sim.until("the chart is pushed", |sim| succeeded(sim, "by-hand")).await;
        assert!(corrected.elapsed() <= Duration::from_secs(301), "{:?}", corrected.elapsed());
        sim.shut_down().await;
    });
}

#[test]
fn new_charts_wait_only_until_a_deleted_secret_is_recreated() {
    on_paused_time(|| async {
        let sim = ready().await;
        let tags = sim.tags();
        replace_secret(&sim, None).await;
        // Reads of the Secret are shared for a second.
        pass(Duration::from_secs(1)).await;
        sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "replicaCount": 2 } } })).await;
        sim.until("the Target names the Secret", |sim| {
            sim.condition("Target", "fleet", "one", "ReleasesRendered")
                .is_some_and(|(.., message)| message.contains("Secret fleet/push does not exist: create it"))
        })
        .await;
        pass(HOUR).await;
        assert_eq!(sim.tags(), tags, "existing charts stay");
        replace_secret(&sim, Some(secret("fleet", "push", "solar-dev"))).await;
        sim.until("the Target is ready", |sim| sim.all_ready() && sim.tags().is_disjoint(&tags)).await;
        sim.shut_down().await;
    });
}

// ---- retries within one attempt ----

#[test]
fn short_errors_of_the_registry_are_retried_within_one_attempt() {
    let faults = [
        Fault::Cut,
        Fault::status(500, ""),
        Fault::status(503, ""),
        Fault::Status { status: 429, code: "", retry_after: Some(2) },
    ];
    for fault in faults {
        on_paused_time(move || async move {
            let sim = simulation_with_task(|_| {}).await;
            let mut left = 2;
            let shown = format!("{fault:?}");
            let traffic = Traffic::with_faults(&sim, move |info| {
                let strikes = info.operation == RegistryOperation::HeadManifest && left > 0;
                left -= usize::from(strikes);
                if strikes { fault.clone() } else { Fault::None }
            });
            let began = tokio::time::Instant::now();
            sim.until("the chart is pushed", |sim| succeeded(sim, "by-hand")).await;
            assert!(began.elapsed() < Duration::from_secs(8), "{shown}: {:?}", began.elapsed());
            assert!(!was_failed(&sim), "{shown}: {}", sim.describe());
            let heads = traffic.seen();
            let heads: Vec<_> =
                heads.iter().filter(|seen| seen.info.operation == RegistryOperation::HeadManifest).collect();
            assert_eq!(heads.len(), 4, "{shown}: three tries, and one more with credentials");
            if shown.contains("429") {
                let pauses = heads.windows(2).take(2).map(|pair| pair[1].at - pair[0].at);
                assert!(pauses.min() >= Some(Duration::from_secs(2)), "Retry-After is honoured");
            }
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_long_retry_after_of_the_registry_ends_the_attempt_and_is_honoured() {
    on_paused_time(|| async {
        let sim = simulation_with_task(|_| {}).await;
        let traffic = Traffic::with_faults(&sim, |info| match info.sequence {
            1 => Fault::Status { status: 429, code: "", retry_after: Some(90) },
            _ => Fault::None,
        });
        sim.until("the chart is pushed", |sim| succeeded(sim, "by-hand")).await;
        assert!(!was_failed(&sim), "{}", sim.describe());
        let seen = traffic.seen();
        let pause = seen[1].at - seen[0].at;
        assert!((Duration::from_secs(90)..Duration::from_secs(92)).contains(&pause), "{pause:?}");
        sim.shut_down().await;
    });
}

/// What a job reads from the API server.
const READS: [&str; 2] = ["rendertasks", "secrets"];

#[test]
fn short_errors_of_the_api_server_are_retried_within_one_attempt() {
    for resource in READS {
        for fault in
            [ApiFault::Refuse, ApiFault::internal(), ApiFault::unavailable(), ApiFault::too_many_requests(2)]
        {
            on_paused_time(move || async move {
                let sim = simulation_with_task(|_| {}).await;
                let shown = format!("{resource}: {fault:?}");
                let throttled = fault == ApiFault::too_many_requests(2);
                let rule = FaultRule::new(fault).actor("controller").verb(Verb::Get).resource(resource);
                sim.server.add_fault(rule.times(2));
                let began = tokio::time::Instant::now();
                sim.until("the chart is pushed", |sim| succeeded(sim, "by-hand")).await;
                assert!(!was_failed(&sim), "{shown}: {}", sim.describe());
                let bounds = if throttled { 4..8 } else { 1..5 };
                assert!(bounds.contains(&began.elapsed().as_secs()), "{shown}: {:?}", began.elapsed());
                sim.shut_down().await;
            });
        }
    }
}

#[test]
fn a_long_retry_after_of_the_api_server_ends_the_attempt_and_is_honoured() {
    on_paused_time(|| async {
        let sim = simulation_with_task(|_| {}).await;
        let rule = FaultRule::new(ApiFault::too_many_requests(90)).actor("controller").verb(Verb::Get);
        sim.server.add_fault(rule.resource("secrets").times(1));
        let message = until_failed(&sim, "by-hand").await;
        assert!(message.contains("get Secret fleet/push"), "{message}");
        let failed = tokio::time::Instant::now();
        sim.until("the chart is pushed", |sim| succeeded(sim, "by-hand")).await;
        let pause = failed.elapsed().as_secs();
        assert!((89..95).contains(&pause), "{:?}", failed.elapsed());
        sim.shut_down().await;
    });
}

// ---- attempts ----

/// The note about attempts of the task `by-hand` that have ended without a result.
fn note(sim: &Simulation) -> Value {
    let task = sim.server.get_object("RenderTask", "fleet", "by-hand").unwrap();
    task["metadata"]["annotations"][interruption::key("")].clone()
}

#[test]
fn no_number_of_restarts_during_a_push_fails_a_task() {
    on_paused_time(|| async {
        let mut sim = simulation_with_task(|_| {}).await;
        let traffic = Traffic::with_faults(&sim, |_| Fault::Hang);
        let mut incarnation = "controller".to_owned();
        for restart in 1..=10 {
            sim.until("the push is under way", |_| {
                traffic.seen().iter().any(|seen| seen.info.actor == *incarnation)
            })
            .await;
            assert_eq!((note(&sim), failure(&sim, "by-hand")), (Value::Null, None));
            let next = format!("controller-{restart}");
            kill_and_start(&mut sim, &incarnation, &next, options());
            incarnation = next;
        }
        sim.store.clear_faults();
        sim.until("the chart is pushed", |sim| succeeded(sim, "by-hand")).await;
        sim.shut_down().await;
    });
}

#[test]
fn a_render_during_which_the_process_has_died_is_repeated_after_a_pause_and_at_last_only_on_request() {
    on_paused_time(|| async {
        for count in ["3", "8"] {
            let sim = Simulation::new();
            install_platform(&sim);
            let mut noted = task("by-hand", |_| {});
            noted["metadata"]["annotations"] = json!({ interruption::key(""): count });
            sim.server.install(noted).unwrap();
            let message = until_failed(&sim, "by-hand").await;
            assert!(message.starts_with(&format!("{count} attempts ended without a result")), "{message}");
            pass(Duration::from_mins(4)).await;
            assert!(!succeeded(&sim, "by-hand"));
            pass(3 * HOUR).await;
            assert_eq!((succeeded(&sim, "by-hand"), note(&sim).is_null()), (count == "3", count == "3"));
            request_render(&sim, "again").await;
            sim.until("the chart is pushed", |sim| succeeded(sim, "by-hand")).await;
            sim.shut_down().await;
        }
    });
}

#[test]
fn a_render_after_a_restart_is_noted_while_it_runs() {
    on_paused_time(|| async {
        let mut sim = simulation_with_task(|_| {}).await;
        sim.store.set_faults(|_| Fault::Hang);
        pass(Duration::from_secs(1)).await;
        // The first read is that of the note, and the second that of the render.
        let reads = std::sync::atomic::AtomicUsize::new(0);
        sim.server.set_faults(FaultPlan::new().decide(move |request| {
            let is_read = request.verb == Verb::Get && &*request.resource == "rendertasks";
            let hangs = is_read && reads.fetch_add(1, std::sync::atomic::Ordering::Relaxed) % 2 == 1;
            if hangs { ApiFault::Hang } else { ApiFault::None }
        }));
        for (old, new, count) in [("controller", "second", "1"), ("second", "third", "2")] {
            kill_and_start(&mut sim, old, new, options());
            pass(Duration::from_secs(3)).await;
            assert_eq!(note(&sim).as_str().unwrap().split(' ').next(), Some(count));
        }
    });
}

#[test]
fn values_that_need_more_memory_than_the_budget_has_are_refused_and_the_chart_stays() {
    on_paused_time(|| async {
        let mut sim = ready().await;
        kill_and_start(&mut sim, "controller", "second", Options { input_memory: 8 << 20, ..options() });
        for (maps, is_refused) in [(1_000, false), (2_000, true)] {
            let before = sim.tags();
            let values = json!({ "list": vec![json!({ "a": 0 }); maps] });
            sim.patch("releases", "fleet", "web", json!({ "spec": { "values": values } })).await;
            pass(Duration::from_secs(10)).await;
            let message = sim.condition("Target", "fleet", "one", "Ready").unwrap().2;
            assert_eq!(
                (
                    message.contains("raise --input-memory"),
                    sim.tags().is_superset(&before) && sim.tags().len() == before.len()
                ),
                (is_refused, is_refused),
                "{message}"
            );
        }
    });
}

#[test]
fn a_failing_chart_of_one_target_does_not_delay_other_targets() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        sim.server.install(registry("fleet", "broken", "nowhere")).unwrap();
        install_target(&sim, "one", "charts");
        install_target(&sim, "two", "broken");
        sim.until("the first Target is ready", |sim| is_ready(sim, "one")).await;
        sim.until("the second Target reports why it is not ready", |sim| {
            sim.condition("Target", "fleet", "two", "Ready")
                .is_some_and(|(.., message)| message.contains("Secret fleet/nowhere does not exist"))
        })
        .await;
        sim.shut_down().await;
    });
}

#[test]
fn a_render_request_on_a_target_is_copied_to_its_current_and_future_tasks() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        let fault = |url: &str| json!({ "spec": { "resources": { "chart": { "repository": url } } } });
        // An invalid pull address: the chart can never be rendered.
        sim.patch("componentversions", "fleet", "web-1", fault("ghcr.io/UPPER/web")).await;
        install_target(&sim, "one", "charts");
        let failed = |sim: &Simulation| {
            sim.condition("Target", "fleet", "one", "Ready").is_some_and(|(_, it, _)| it == "ReleaseFailed")
        };
        sim.until("the release fails", failed).await;
        pass(HOUR).await;
        let attempts = |sim: &Simulation| {
            sim.server.objects("Event").filter(|event| event["reason"] == "JobFailed").count()
        };
        assert_eq!(attempts(&sim), 1, "an error in the input is final");
        let request = |value: &str| json!({ "metadata": { "annotations": { "solar.opendefense.cloud/render-request": value } } });
        sim.patch("targets", "fleet", "one", request("again")).await;
        let observed = |sim: &Simulation| {
            let tasks: Vec<_> = sim.server.objects("RenderTask").collect();
            !tasks.is_empty() && tasks.iter().all(|it| it["status"]["observedRenderRequest"] == "again")
        };
        sim.until("the task was tried again", |sim| observed(sim) && failed(sim)).await;
        assert!(sim.server.objects("Event").any(|event| event["reason"] == "Updated"));
        sim.patch("componentversions", "fleet", "web-1", fault("ghcr.io/charts/web")).await;
        sim.until("the Target is ready, and new tasks have the annotation too", |sim| {
            let tasks: Vec<_> = sim.server.objects("RenderTask").collect();
            let asked = |task: &Value| {
                task["metadata"]["annotations"]["solar.opendefense.cloud/render-request"] == "again"
            };
            is_ready(sim, "one") && tasks.iter().all(asked)
        })
        .await;
        pass(HOUR).await;
        assert_eq!(sim.server.objects("RenderTask").count(), 2);
        sim.shut_down().await;
    });
}

// ---- outages ----

#[test]
fn all_targets_are_ready_half_a_minute_after_a_long_outage_of_writes() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        pass(Duration::from_secs(10)).await;
        for verb in [Verb::Create, Verb::Patch] {
            sim.server.add_fault(FaultRule::new(ApiFault::unavailable()).verb(verb));
        }
        for number in 0..5 {
            install_target(&sim, &format!("edge-{number}"), "charts");
        }
        let before = calls(&sim);
        pass(HOUR / 4).await;
        // Each Target and each binding tries once every half minute.
        let tried = calls(&sim) - before;
        assert!((5 * 30..5 * 200).contains(&tried), "{tried} requests");
        sim.server.set_faults(FaultPlan::new());
        pass(Duration::from_secs(35)).await;
        for number in 0..5 {
            assert!(is_ready(&sim, &format!("edge-{number}")), "{number}");
        }
        sim.shut_down().await;
    });
}

#[test]
fn the_conditions_of_a_target_do_not_flap_during_an_outage_of_the_registry() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.store.set_faults(|_| Fault::status(503, "UNAVAILABLE"));
        install_platform(&sim);
        install_target(&sim, "one", "charts");
        let ready = |sim: &Simulation| sim.condition("Target", "fleet", "one", "Ready");
        sim.until("the Target reports the outage", |sim| {
            ready(sim).is_some_and(|(_, reason, _)| reason == "ReleaseFailed")
        })
        .await;
        let said = ready(&sim);
        let writes = |sim: &Simulation| {
            let requests = sim.server.requests().into_iter();
            requests.filter(|it| &*it.resource == "targets" && &*it.subresource == "status").count()
        };
        let before = writes(&sim);
        pass(Duration::from_secs(1_800)).await;
        assert_eq!((ready(&sim), writes(&sim)), (said, before), "retries do not change the condition");
        sim.store.set_faults(|_| Fault::None);
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        sim.shut_down().await;
    });
}
