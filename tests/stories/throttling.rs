//! A registry that answers 429. Everything on its host waits, and only fails after five minutes without progress.

use std::time::Duration;

use oci_embedded::{Access, Fault, RegistryOperation};
use serde_json::json;
use test_support::scene::{
    Traffic, cleanup_failure, delete_target, install_platform, install_target, is_ready, object, pass, ready,
    until_cleanup_fails,
};
use test_support::signing::{signing_secret, signs};
use test_support::{REGISTRY, Simulation, on_paused_time, options, test_servers};
use tokio::time::Instant;

const MINUTE: Duration = Duration::from_secs(60);
const ADVICE: &str = "this has lasted 5 min or more, so raise the account's rate limit";

fn refusal(seconds: u64) -> Fault {
    Fault::Status { status: 429, code: "TOOMANYREQUESTS", retry_after: Some(seconds) }
}

fn is_write(operation: RegistryOperation) -> bool {
    use RegistryOperation::{DeleteDigest, DeleteTag, FinishUpload, PutManifest, StartUpload};
    matches!(operation, StartUpload | FinishUpload | PutManifest | DeleteTag | DeleteDigest)
}

/// Returns the events and the conditions that report a failure.
fn failures(sim: &Simulation) -> Vec<String> {
    let is_failure = |reason: &str| reason.contains("Fail") || reason.contains("Unreachable");
    let objects = ["Target", "Release", "RenderTask", "RenderArtifact", "Registry"];
    let objects = objects.into_iter().flat_map(|kind| sim.server.objects(kind));
    let conditions =
        objects.flat_map(|it| it["status"]["conditions"].as_array().cloned().unwrap_or_default());
    let events = sim.server.objects("Event").map(|it| json!({ "reason": it["reason"], "note": it["note"] }));
    let all = conditions.chain(events);
    all.filter(|it| it["reason"].as_str().is_some_and(is_failure)).map(|it| it.to_string()).collect()
}

/// Waits for `level`, and asserts that nothing fails until then.
async fn without_failure(sim: &Simulation, what: &str, level: impl Fn(&Simulation) -> bool) {
    sim.until(what, |sim| {
        assert_eq!(failures(sim), [""; 0], "before {what}");
        level(sim)
    })
    .await;
}

async fn change_values(sim: &Simulation) {
    sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "replicaCount": 2 } } })).await;
}

#[test]
fn one_429_pauses_lookups_pushes_and_deletions_on_its_host_and_delays_no_other_host() {
    on_paused_time(|| async {
        let sim = ready().await;
        install_target(&sim, "leaving", "charts");
        sim.until("it is ready", |sim| is_ready(sim, "leaving")).await;
        sim.store.set_access(Access::Open);
        pass(MINUTE).await;
        let mut is_first = true;
        let traffic = Traffic::with_faults(&sim, move |_| {
            if std::mem::take(&mut is_first) { refusal(120) } else { Fault::None }
        });
        install_target(&sim, "new", "charts");
        sim.until("a request is refused", |_| !traffic.seen().is_empty()).await;
        pass(Duration::from_secs(1)).await;
        let on_host = || traffic.seen().iter().filter(|it| it.info.host == REGISTRY).count();
        let (began, before) = (Instant::now(), on_host());

        change_values(&sim).await;
        delete_target(&sim, "leaving").await;
        let spec = json!({ "hostname": "other.example/elsewhere", "plainHTTP": true, "solarSecretRef": { "name": "other" } });
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "other", "namespace": "fleet" },
            "type": "Opaque", "stringData": { "username": "solar", "password": "other" },
        });
        sim.server.install(secret).unwrap();
        sim.server.install(object("Registry", "fleet", "other", spec)).unwrap();
        install_target(&sim, "far", "other");
        without_failure(&sim, "the Target on the other host is ready", |sim| is_ready(sim, "far")).await;
        assert!(began.elapsed() < Duration::from_secs(10), "{:?}", began.elapsed());

        pass(MINUTE).await;
        let waits = format!("waits for {REGISTRY}, which has asked for a pause (429)");
        assert!(
            sim.server.objects("RenderTask").any(|it| it.to_string().contains(&waits)),
            "{}",
            sim.describe()
        );
        assert_eq!(sim.running.app.registry.paused_hosts().into_keys().collect::<Vec<_>>(), [REGISTRY]);
        assert_eq!(on_host(), before, "no request during the pause");
        without_failure(&sim, "all has caught up", |sim| {
            sim.all_ready() && !sim.tags().iter().any(|tag| tag.contains("leaving"))
        })
        .await;
        assert!(began.elapsed() < MINUTE * 3, "{:?}", began.elapsed());
        sim.shut_down().await;
    });
}

#[test]
fn signed_charts_that_need_longer_than_five_minutes_do_not_fail_while_some_writes_pass() {
    on_paused_time(|| async {
        let (server, store) = test_servers();
        let mut options = options();
        options.registry_check_interval = Some(MINUTE);
        let sim = Simulation::over(server, store, options);
        install_platform(&sim);
        sim.server.install(signing_secret("fleet", &["first"])).unwrap();
        sim.patch("registries", "fleet", "charts", signs()).await;
        sim.store.set_access(Access::Open);
        // 60 writes in each minute.
        let (began, mut minute, mut writes) = (Instant::now(), 0, 0);
        sim.store.set_faults(move |info| {
            let second = began.elapsed().as_secs();
            if std::mem::replace(&mut minute, second / 60) != second / 60 {
                writes = 0;
            }
            writes += u32::from(is_write(info.operation));
            if writes > 60 && is_write(info.operation) { refusal(60 - second % 60) } else { Fault::None }
        });
        let names: Vec<_> = (0..30).map(|number| format!("edge-{number}")).collect();
        for name in &names {
            install_target(&sim, name, "charts");
        }
        let ready = || names.iter().filter(|name| is_ready(&sim, name)).count();
        while ready() < names.len() {
            assert!(began.elapsed() < MINUTE * 20, "only {} are ready", ready());
            pass(Duration::from_secs(10)).await;
            assert_eq!(failures(&sim), [""; 0], "after {:?}", began.elapsed());
        }
        assert!(began.elapsed() > MINUTE * 5, "{:?}", began.elapsed());
        sim.shut_down().await;
    });
}

#[test]
fn writes_that_are_refused_for_five_minutes_fail_with_the_cause_and_recover() {
    on_paused_time(|| async {
        let sim = ready().await;
        sim.store.set_faults(|info| if is_write(info.operation) { refusal(40) } else { Fault::None });
        let (began, tags) = (Instant::now(), sim.tags());
        change_values(&sim).await;
        sim.until("something has failed", |sim| !failures(sim).is_empty()).await;
        assert!((300..310).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());
        sim.until("the Target names the cause", |sim| {
            sim.condition("Target", "fleet", "one", "ReleasesRendered")
                .is_some_and(|(.., message)| message.contains("429") && message.contains(ADVICE))
        })
        .await;
        sim.store.clear_faults();
        sim.until("the change has arrived", |sim| sim.all_ready() && sim.tags().is_disjoint(&tags)).await;
        sim.shut_down().await;
    });
}

#[test]
fn a_refused_lookup_and_a_refused_deletion_are_only_reported_after_five_minutes() {
    on_paused_time(|| async {
        let sim = ready().await;
        sim.store.set_faults(|_| refusal(40));
        delete_target(&sim, "one").await;
        install_target(&sim, "new", "charts");
        pass(Duration::from_secs(290)).await;
        assert_eq!((failures(&sim), cleanup_failure(&sim)), (Vec::new(), None));
        sim.until("the new Target names the cause", |sim| {
            sim.server.get_object("Target", "fleet", "new").unwrap()["status"].to_string().contains(ADVICE)
        })
        .await;
        sim.store.clear_faults();
        sim.until("it is ready", |sim| is_ready(sim, "new")).await;

        sim.store.set_faults(|info| if is_write(info.operation) { refusal(40) } else { Fault::None });
        let began = Instant::now();
        delete_target(&sim, "new").await;
        let (reason, message) = until_cleanup_fails(&sim).await;
        assert!(reason == "DeleteFailed" && message.contains(ADVICE), "{reason}: {message}");
        assert!(began.elapsed() >= MINUTE * 5, "{:?}", began.elapsed());
        sim.shut_down().await;
    });
}
