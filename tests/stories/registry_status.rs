//! The condition `Ready` of a Registry: whether login, push and deletion work.

use std::time::Duration;

use kube_embedded::Verb;
use oci_embedded::{Access, Behaviour, DigestDelete, Fault, RegistryOperation as Op};
use serde_json::json;
use test_support::scene::{HERE, install_platform, install_target, object, pass, secret};
use test_support::{REGISTRY, Simulation, on_paused_time, options, test_servers};

/// The Registry `charts`, without a Target. It is checked every hour.
fn checking() -> Simulation {
    let (server, store) = test_servers();
    let mut options = options();
    options.registry_check_interval = Some(Duration::from_hours(1));
    let sim = Simulation::over(server, store, options);
    install_platform(&sim);
    sim
}

fn ready(sim: &Simulation) -> String {
    let ready = sim.condition("Registry", "fleet", "charts", "Ready");
    ready.map(|(status, reason, _)| format!("{status} {reason}")).unwrap_or_default()
}

fn message(sim: &Simulation) -> String {
    sim.condition("Registry", "fleet", "charts", "Ready").unwrap_or_default().2
}

async fn until_ready_is(sim: &Simulation, wanted: &str) {
    sim.until(wanted, |sim| ready(sim) == wanted).await;
}

fn events(sim: &Simulation, reason: &str) -> usize {
    sim.server.objects("Event").filter(|event| event["reason"] == reason).count()
}

#[test]
fn only_the_login_is_checked_until_a_target_renders_to_the_registry_and_nothing_is_left_behind() {
    on_paused_time(|| async {
        let sim = checking();
        // With authentication, some requests are sent twice.
        sim.store.set_access(Access::Open);
        until_ready_is(&sim, "True Ready").await;
        let writes = [Op::StartUpload, Op::DeleteDigest];
        assert_eq!(writes.map(|operation| sim.store.count(operation)), [0, 0]);
        assert!(message(&sim).starts_with("Login works"), "{}", message(&sim));

        // The Target has no ReleaseBinding, so it pushes nothing itself.
        let spec = json!({ "renderRegistryRef": { "name": "charts" } });
        sim.server.install(object("Target", "fleet", "one", spec)).unwrap();
        sim.until("deletion is checked, too", |sim| message(sim).contains("push and deletion work")).await;
        let writes = [Op::StartUpload, Op::CancelUpload, Op::DeleteDigest, Op::PutManifest, Op::FinishUpload];
        assert_eq!(writes.map(|operation| sim.store.count(operation)), [1, 1, 1, 0, 0]);
        assert!(sim.tags().is_empty(), "{:?}", sim.tags());

        // An hour later it is checked again, and the status stays. The Target writes its status within seconds.
        pass(Duration::from_mins(1)).await;
        sim.server.reset_requests();
        pass(Duration::from_mins(65)).await;
        assert_eq!([Op::StartUpload, Op::DeleteDigest].map(|operation| sim.store.count(operation)), [1, 2]);
        let is_write = |verb| [Verb::Patch, Verb::Create].contains(&verb);
        let writes: Vec<_> = sim.server.requests().into_iter().filter(|it| is_write(it.verb)).collect();
        assert!(writes.is_empty(), "{writes:#?}");
        sim.shut_down().await;
    });
}

#[test]
fn a_wrong_password_is_reported_without_it_and_a_corrected_secret_is_noticed() {
    on_paused_time(|| async {
        let sim = checking();
        until_ready_is(&sim, "True Ready").await;
        sim.store.set_access(Access::basic("solar", "another"));
        let patch = json!({ "spec": { "targetPullSecretName": "other" } });
        sim.patch("registries", "fleet", "charts", patch).await;
        until_ready_is(&sim, "False LoginFailed").await;
        let message = message(&sim);
        assert!(message.contains("check Secret fleet/push"), "{message}");
        assert!(!sim.describe().contains("solar-dev"), "{}", sim.describe());
        assert_eq!(events(&sim, "RegistryNotReady"), 1);

        sim.server.install(secret("fleet", "push", "another")).unwrap();
        until_ready_is(&sim, "True Ready").await;
        assert_eq!(events(&sim, "RegistryNotReady"), 1, "retries cause no events");

        // A changed Secret is checked long before the hour is over.
        sim.server.install(secret("fleet", "push", "wrong")).unwrap();
        pass(Duration::from_secs(301)).await;
        assert_eq!(ready(&sim), "False LoginFailed");
        sim.shut_down().await;
    });
}

#[test]
fn a_push_shows_at_once_whether_the_credentials_work() {
    on_paused_time(|| async {
        let sim = checking();
        install_target(&sim, "one", "charts");
        until_ready_is(&sim, "True Ready").await;
        for (password, value, wanted) in [("another", 1, "False LoginFailed"), ("solar-dev", 2, "True Ready")]
        {
            pass(Duration::from_secs(20)).await;
            sim.store.set_access(Access::basic("solar", password));
            let change = json!({ "spec": { "values": { "replicaCount": value } } });
            sim.patch("releases", "fleet", "web", change).await;
            let request = json!({ "metadata": { "annotations": { "solar.opendefense.cloud/render-request": password } } });
            sim.patch("targets", "fleet", "one", request).await;
            let changed = tokio::time::Instant::now();
            until_ready_is(&sim, wanted).await;
            assert!(changed.elapsed() < Duration::from_secs(15), "{wanted}: {:?}", changed.elapsed());
        }
        sim.shut_down().await;
    });
}

#[test]
fn refused_pushes_and_deletions_are_reported_with_the_text_of_the_registry() {
    let table = [
        (Op::StartUpload, "DENIED", "False PushFailed"),
        (Op::StartUpload, "QUOTA_EXCEEDED", "False PushFailed"),
        (Op::DeleteDigest, "UNAUTHORIZED", "False DeletionFailed"),
        (Op::DeleteDigest, "DENIED", "True DeletionUnsupported"),
    ];
    for (operation, code, wanted) in table {
        on_paused_time(move || async move {
            let sim = checking();
            sim.store.set_faults(move |info| {
                if info.operation == operation { Fault::status(403, code) } else { Fault::None }
            });
            install_target(&sim, "one", "charts");
            until_ready_is(&sim, wanted).await;
            assert!(message(&sim).contains(code), "{}", message(&sim));
            sim.store.clear_faults();
            pass(Duration::from_mins(61)).await;
            assert_eq!(ready(&sim), "True Ready", "{wanted}");
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_registry_without_deletion_is_ready_but_has_a_warning() {
    on_paused_time(|| async {
        let sim = checking();
        let digest_delete = DigestDelete::Refused(405, "UNSUPPORTED");
        sim.store.set_behaviour(Behaviour { digest_delete, ..Behaviour::default() });
        install_target(&sim, "one", "charts");
        until_ready_is(&sim, "True DeletionUnsupported").await;
        assert!(message(&sim).contains("405 UNSUPPORTED"), "{}", message(&sim));
        assert_eq!(events(&sim, "RegistryNotReady"), 1);
        sim.shut_down().await;
    });
}

#[test]
fn an_outage_is_reported_and_its_end_is_noticed_soon() {
    on_paused_time(|| async {
        let sim = checking();
        sim.store.set_faults(|_| Fault::Cut);
        until_ready_is(&sim, "False Unreachable").await;
        assert!(message(&sim).starts_with(REGISTRY), "{}", message(&sim));
        pass(Duration::from_hours(2)).await;
        sim.store.clear_faults();
        pass(Duration::from_secs(301)).await;
        assert_eq!(ready(&sim), "True Ready");
        sim.delete(&format!("{HERE}/registries/charts")).await;
        sim.until("it is deleted", |sim| sim.server.count("Registry") == 0).await;
        sim.shut_down().await;
    });
}

#[test]
fn the_reads_before_a_push_use_the_token_of_the_push() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.store.set_access(Access::token("solar", "solar-dev"));
        install_platform(&sim);
        install_target(&sim, "one", "charts");
        sim.until("the Target is ready", Simulation::all_ready).await;
        assert_eq!(
            sim.store.count(Op::Token),
            2,
            "one for the release chart, and one for the bootstrap chart"
        );
        sim.shut_down().await;
    });
}

#[test]
fn a_registry_that_refuses_only_the_last_requests_of_a_push_is_not_ready_until_it_accepts_them() {
    for (refused, status, expected) in [
        (Op::PutManifest, 415, "False PushFailed"),
        (Op::PutManifest, 403, "False PushFailed"),
        (Op::FinishUpload, 400, "False PushFailed"),
        (Op::PutManifest, 500, "False Unreachable"),
    ] {
        on_paused_time(move || async move {
            let sim = checking();
            sim.store.set_faults(move |info| {
                if info.operation == refused { Fault::status(status, "NO") } else { Fault::None }
            });
            install_target(&sim, "one", "charts");
            pass(Duration::from_secs(20)).await;
            for _ in 0..200 {
                assert_eq!(ready(&sim), expected, "{refused}: {status}");
                pass(Duration::from_secs(3)).await;
            }
            sim.store.clear_faults();
            pass(Duration::from_mins(11)).await;
            assert_eq!(ready(&sim), "True Ready");
            assert_eq!(sim.tags().len(), 2, "the check leaves no tag");
            sim.shut_down().await;
        });
    }
}
