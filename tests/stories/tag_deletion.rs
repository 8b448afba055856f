//! Deleting tags, on every kind of registry and despite errors at every step. If a tag cannot be deleted, its
//! artifact reports why.

use std::collections::BTreeMap;
use std::time::Duration;

use kube_embedded::{Fault as ApiFault, FaultRule, Verb};
use oci_embedded::{Access, Behaviour, Fault, RegistryOperation};
use oci_registry::{Artifact, Digest, Endpoint, Reference};
use serde_json::json;
use solar_api::names::{REPLACED_AT_ANNOTATION, SUSPEND_ANNOTATION};
use test_support::scene::{
    HERE, RELEASE, Traffic, add_sibling, assert_sibling_lives, cleanup_failure, delete_target,
    install_platform, install_target, is_ready, kill_and_start, pass, ready, registry, secret, tag,
    until_all_gone, until_cleanup_fails,
};
use test_support::{Simulation, on_paused_time, options};

/// The longest time until the next attempt after a registry has refused a deletion.
const RETRY_AFTER_REFUSAL: Duration = Duration::from_secs(3_600);

/// Registries on which a tag can be deleted in some way.
fn registries_that_can_delete() -> [Behaviour; 5] {
    [
        Behaviour::default(),
        Behaviour::distribution_2(),
        Behaviour::harbor(),
        Behaviour::refuses_tags_with_405(),
        Behaviour::returns_404_for_existing_tags(),
    ]
}

#[test]
fn deleting_a_target_deletes_its_tags_on_every_kind_of_registry_and_keeps_other_tags_of_the_manifest() {
    for behaviour in registries_that_can_delete() {
        for access in [Access::basic("solar", "solar-dev"), Access::token("solar", "solar-dev")] {
            let behaviour = behaviour.clone();
            on_paused_time(|| async move {
                let sim = Simulation::new();
                let context = format!("{behaviour:?} {access:?}");
                sim.store.set_behaviour(behaviour);
                sim.store.set_access(access);
                install_platform(&sim);
                install_target(&sim, "one", "charts");
                sim.until("the Target is ready", Simulation::all_ready).await;
                add_sibling(&sim);
                delete_target(&sim, "one").await;
                until_all_gone(&sim).await;
                assert_sibling_lives(&sim, &context);
                sim.shut_down().await;
            });
        }
    }
}

/// A push with any answer is over. Only a push without an answer delays the cleanup.
#[test]
fn a_rejected_push_does_not_delay_the_cleanup_of_a_deleted_target() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.store.set_access(Access::basic("solar", "another"));
        install_platform(&sim);
        install_target(&sim, "one", "charts");
        sim.until("the push was rejected", |sim| {
            let said = sim.condition("Target", "fleet", "one", "ReleasesRendered");
            said.is_some_and(|(_, reason, ..)| reason == "ReleaseFailed")
        })
        .await;
        sim.store.set_access(Access::basic("solar", "solar-dev"));
        let deleted = tokio::time::Instant::now();
        delete_target(&sim, "one").await;
        until_all_gone(&sim).await;
        assert!(deleted.elapsed() < Duration::from_secs(5), "it took {:?}", deleted.elapsed());
        sim.shut_down().await;
    });
}

#[test]
fn a_registry_without_deletion_is_reported_and_cleaned_up_once_deletion_is_enabled() {
    let rejections = [
        Behaviour::deletion_off(),
        Behaviour::deletion_refused(400, "UNSUPPORTED"),
        Behaviour::deletion_refused(403, "DENIED"),
    ];
    for behaviour in rejections {
        on_paused_time(|| async move {
            let sim = ready().await;
            let is_forbidden = behaviour == Behaviour::deletion_refused(403, "DENIED");
            sim.store.set_behaviour(behaviour);
            delete_target(&sim, "one").await;
            let (reason, message) = until_cleanup_fails(&sim).await;
            assert_eq!(reason, "DeleteFailed");
            let said = if is_forbidden {
                "registry refuses the deletion"
            } else {
                "registry does not support deletion"
            };
            assert!(message.contains(said), "{message}");
            let before = sim.store.log().len();
            pass(Duration::from_secs(3_600)).await;
            let requests = sim.store.log().len() - before;
            assert!(requests < 2 * 20 * 8, "{requests} requests in an hour for two tags");
            assert_eq!(sim.store.count(RegistryOperation::PutManifest), 2, "no marker is pushed to the tags");
            sim.store.set_behaviour(Behaviour::distribution_2());
            pass(RETRY_AFTER_REFUSAL).await;
            until_all_gone(&sim).await;
            sim.shut_down().await;
        });
    }
}

#[test]
fn the_next_attempt_waits_as_long_as_the_registry_asks() {
    on_paused_time(|| async {
        let sim = ready().await;
        let mut is_first = true;
        let traffic = Traffic::with_faults(&sim, move |info| {
            if info.repository == RELEASE && std::mem::take(&mut is_first) {
                return Fault::Status { status: 429, code: "", retry_after: Some(90) };
            }
            Fault::None
        });
        delete_target(&sim, "one").await;
        until_all_gone(&sim).await;
        let seen: Vec<_> =
            traffic.seen().into_iter().filter(|seen| seen.info.repository == RELEASE).collect();
        let pause = seen[1].at - seen[0].at;
        assert!((Duration::from_secs(90)..Duration::from_secs(94)).contains(&pause), "{pause:?}");
        sim.shut_down().await;
    });
}

/// Faults that hit a step of a cleanup three times, with a part of the expected `OCICleanup` message.
fn faults() -> Vec<(Fault, &'static str)> {
    vec![
        (Fault::status(401, "UNAUTHORIZED"), "check Secret fleet/push"),
        (Fault::status(403, "DENIED"), ""),
        (Fault::status(503, ""), "503"),
        (Fault::Cut, "connection"),
        (Fault::CutAfterEffect, "connection"),
        (Fault::Hang, ""),
        (Fault::HangAfterEffect, ""),
    ]
}

#[test]
fn a_fault_at_any_step_of_a_cleanup_is_reported_and_retried_and_harms_no_other_tag() {
    let steps = [
        RegistryOperation::HeadManifest,
        RegistryOperation::DeleteTag,
        RegistryOperation::PutManifest,
        RegistryOperation::DeleteDigest,
    ];
    for step in steps {
        for (fault, said) in faults() {
            on_paused_time(move || async move {
                let context = format!("{step} {fault:?}");
                let sim = ready().await;
                sim.store.set_behaviour(Behaviour::distribution_2());
                add_sibling(&sim);
                let mut left = 3;
                let traffic = Traffic::with_faults(&sim, move |info| {
                    let fails = info.operation == step && info.repository == RELEASE && left > 0;
                    left -= usize::from(fails);
                    if fails { fault.clone() } else { Fault::None }
                });
                delete_target(&sim, "one").await;
                let (reason, message) = until_cleanup_fails(&sim).await;
                assert_eq!(reason, "DeleteFailed", "{context}");
                assert!(message.contains(said), "{context}: {message}");
                until_all_gone(&sim).await;
                // All late requests have arrived.
                pass(Duration::from_secs(60)).await;
                assert_sibling_lives(&sim, &context);
                assert!(sim.tags().len() == 1 && !traffic.seen().is_empty(), "{context}: {:?}", sim.tags());
                sim.shut_down().await;
            });
        }
    }
}

/// Each request has a timeout, and the whole attempt has 30 s.
#[test]
fn a_cleanup_attempt_on_a_slow_registry_times_out_after_thirty_seconds_and_is_retried() {
    on_paused_time(|| async {
        let sim = ready().await;
        sim.store.set_access(Access::Open);
        sim.store.set_behaviour(Behaviour::distribution_2());
        add_sibling(&sim);
        let slow = Duration::from_secs(9);
        let traffic = Traffic::with_faults(&sim, move |_| Fault::Latency(slow));
        delete_target(&sim, "one").await;
        sim.until("the attempt has begun", |_| !traffic.seen().is_empty()).await;
        let began = tokio::time::Instant::now();
        let (reason, message) = until_cleanup_fails(&sim).await;
        let took = began.elapsed().as_secs();
        assert!((29..32).contains(&took), "{took} s: {message}");
        assert_eq!(reason, "DeleteFailed");
        assert!(message.contains("did not end within 30 s"), "{message}");
        sim.store.clear_faults();
        until_all_gone(&sim).await;
        assert_sibling_lives(&sim, "slow");
        sim.shut_down().await;
    });
}

#[test]
fn a_deletion_that_takes_almost_thirty_seconds_succeeds_at_the_first_attempt() {
    on_paused_time(|| async {
        let sim = ready().await;
        sim.store.set_access(Access::Open);
        sim.store.set_faults(|info| match info.operation {
            RegistryOperation::DeleteTag => Fault::Latency(Duration::from_secs(29)),
            _ => Fault::None,
        });
        delete_target(&sim, "one").await;
        until_all_gone(&sim).await;
        assert_eq!(notes(&sim, "OCICleanupFailed"), Vec::<String>::new());
        sim.shut_down().await;
    });
}

#[test]
fn a_tag_is_not_pushed_for_thirty_seconds_after_the_controller_has_given_up_on_its_deletion() {
    on_paused_time(|| async {
        let sim = ready().await;
        sim.store.set_access(Access::Open);
        let mut is_first = true;
        let traffic = Traffic::with_faults(&sim, move |info| {
            let is_deletion = info.operation == RegistryOperation::DeleteTag && info.repository == RELEASE;
            if is_deletion && std::mem::take(&mut is_first) { Fault::Hang } else { Fault::None }
        });
        delete_target(&sim, "one").await;
        until_cleanup_fails(&sim).await;
        install_second(&sim, "charts");
        sim.until("the second Target is ready", |sim| is_ready(sim, "two")).await;
        let first = |operation| {
            let mut seen = traffic.seen().into_iter();
            seen.find(|it| it.info.operation == operation && it.info.repository == RELEASE).unwrap().at
        };
        let pause = first(RegistryOperation::PutManifest) - first(RegistryOperation::DeleteTag);
        assert!(pause >= Duration::from_secs(59), "{pause:?}");
        sim.shut_down().await;
    });
}

#[test]
fn a_cleanup_that_was_killed_after_pushing_the_marker_is_finished_by_the_next_controller() {
    on_paused_time(|| async {
        let mut sim = ready().await;
        sim.store.set_behaviour(Behaviour::distribution_2());
        add_sibling(&sim);
        let old_tag = tag(&sim).unwrap();
        let marker = Artifact::marker(RELEASE, &old_tag);
        let digest = marker.digest().as_str().to_owned();
        // The deletion of the marker never succeeds.
        sim.store.set_faults(move |info| if info.reference == digest { Fault::Hang } else { Fault::None });
        delete_target(&sim, "one").await;
        let held = |sim: &Simulation| sim.store.resolve(RELEASE, &Reference::tag(&*old_tag));
        sim.until("the marker is pushed", |sim| held(sim).as_ref() == Some(marker.digest())).await;
        pass(Duration::from_millis(500)).await;
        kill_and_start(&mut sim, "controller", "next", options());
        sim.store.clear_faults();
        until_all_gone(&sim).await;
        assert_sibling_lives(&sim, "killed");
        sim.shut_down().await;
    });
}

#[test]
fn a_push_treats_a_tag_with_a_marker_as_missing() {
    on_paused_time(|| async {
        let sim = ready().await;
        let tag = tag(&sim).unwrap();
        delete_target(&sim, "one").await;
        until_all_gone(&sim).await;
        sim.store.set_access(Access::Open);
        let marker = Artifact::marker(RELEASE, &tag);
        push_as_user(&sim, &tag, &marker).await;
        install_target(&sim, "one", "charts");
        sim.until("the Target is ready", Simulation::all_ready).await;
        let held = sim.store.resolve(RELEASE, &Reference::tag(&*tag));
        assert!(held.is_some_and(|held| held != *marker.digest()));
        sim.shut_down().await;
    });
}

// ---- cleanups do not block new Targets ----

/// A second Target for the same release, with its own bootstrap chart.
fn install_second(sim: &Simulation, registry: &str) {
    install_target(sim, "two", registry);
}

#[test]
fn a_new_target_reuses_a_tag_that_the_registry_cannot_delete() {
    for behaviour in [Behaviour::deletion_off(), Behaviour::deletion_refused(403, "DENIED")] {
        on_paused_time(|| async move {
            let sim = ready().await;
            let tag_before = tag(&sim);
            sim.store.set_behaviour(behaviour);
            delete_target(&sim, "one").await;
            until_cleanup_fails(&sim).await;
            // Now the next retry of the cleanup is minutes away.
            pass(Duration::from_secs(3_600)).await;
            let pushes = sim.store.count(RegistryOperation::PutManifest);
            let asked = tokio::time::Instant::now();
            install_second(&sim, "charts");
            sim.until("the second Target is ready", |sim| is_ready(sim, "two")).await;
            assert!(asked.elapsed() < Duration::from_secs(10), "{:?}", asked.elapsed());
            assert_eq!(tag(&sim), tag_before);
            assert_eq!(
                sim.store.count(RegistryOperation::PutManifest),
                pushes + 1,
                "only the bootstrap chart"
            );
            assert_eq!(cleanup_failure(&sim), None, "a tag in use has no failed cleanup");
            pass(Duration::from_secs(3_600)).await;
            assert_eq!(tag(&sim), tag_before, "the tag stays while it is bound");
            assert_eq!(cleanup_failure(&sim), None, "a tag in use has no failed cleanup");
            sim.store.set_behaviour(Behaviour::default());
            delete_target(&sim, "two").await;
            pass(RETRY_AFTER_REFUSAL).await;
            until_all_gone(&sim).await;
            sim.shut_down().await;
        });
    }
}

#[test]
fn an_undeletable_tag_is_not_reused_unless_its_content_was_verified() {
    on_paused_time(|| async {
        let sim = ready().await;
        let tag = tag(&sim).unwrap();
        sim.store.set_behaviour(Behaviour::deletion_off());
        delete_target(&sim, "one").await;
        until_cleanup_fails(&sim).await;
        sim.store.remove_tag(RELEASE, &tag);
        // The tag cannot be checked before the second Target binds it.
        sim.store.set_faults(|info| match info.operation {
            RegistryOperation::HeadManifest if info.repository == RELEASE => Fault::status(503, ""),
            _ => Fault::None,
        });
        let before = sim.store.count(RegistryOperation::HeadManifest);
        install_second(&sim, "charts");
        pass(Duration::from_secs(120)).await;
        let checks = sim.store.count(RegistryOperation::HeadManifest) - before;
        assert!(checks < 50, "{checks} requests in two minutes");
        assert_eq!(
            sim.server.objects("RenderBinding").filter(|b| b["spec"]["ownerName"] == "two").count(),
            0
        );
        sim.store.clear_faults();
        sim.until("the second Target is ready", |sim| is_ready(sim, "two")).await;
        assert!(sim.store.resolve(RELEASE, &Reference::tag(&*tag)).is_some(), "it was pushed again");
        sim.shut_down().await;
    });
}

#[test]
fn a_cleanup_on_an_earlier_hostname_does_not_block_a_target_that_needs_the_tag() {
    on_paused_time(|| async {
        let sim = ready().await;
        // The Target is suspended, so it does not push to the new host, and nothing has to be cleaned up
        // there.
        let suspended =
            json!({ "metadata": { "annotations": { "solar.opendefense.cloud/suspend": "true" } } });
        sim.patch("targets", "fleet", "one", suspended).await;
        let moved = json!({ "spec": { "hostname": "moved.example" } });
        sim.patch("registries", "fleet", "charts", moved).await;
        delete_target(&sim, "one").await;
        let (reason, message) = until_cleanup_fails(&sim).await;
        assert_eq!(reason, "AuthFailed");
        assert!(message.contains("Registry fleet/charts has the hostname moved.example"), "{message}");
        assert!(message.contains("create another Registry with the hostname"), "{message}");
        pass(Duration::from_secs(3_600)).await;
        let requests = sim.store.log().len();
        pass(Duration::from_secs(600)).await;
        assert_eq!(sim.store.log().len(), requests, "no request with the credentials of another host");
        sim.server.install(secret("fleet", "other", "solar-dev")).unwrap();
        sim.server.install(registry("fleet", "other", "other")).unwrap();
        let asked = tokio::time::Instant::now();
        install_second(&sim, "other");
        sim.until("the second Target is ready", |sim| is_ready(sim, "two")).await;
        assert!(asked.elapsed() < Duration::from_secs(20), "{:?}", asked.elapsed());
        sim.shut_down().await;
    });
}

#[test]
fn a_target_takes_over_a_tag_that_cannot_be_deleted_for_lack_of_a_secret() {
    for is_lost in [false, true] {
        on_paused_time(move || async move {
            let sim = ready().await;
            let kept = tag(&sim).unwrap();
            sim.delete("/api/v1/namespaces/fleet/secrets/push").await;
            pass(Duration::from_secs(60)).await;
            delete_target(&sim, "one").await;
            assert_eq!(until_cleanup_fails(&sim).await.0, "AuthFailed");
            if is_lost {
                sim.store.remove_tag(RELEASE, &kept);
            }
            sim.server.install(secret("fleet", "other", "solar-dev")).unwrap();
            sim.server.install(registry("fleet", "other", "other")).unwrap();
            install_second(&sim, "other");
            sim.until("the second Target is ready", |sim| is_ready(sim, "two")).await;
            assert_eq!((tag(&sim), sim.store.count(RegistryOperation::DeleteTag)), (Some(kept), 0));
            // Its binding has named the other Registry.
            delete_target(&sim, "two").await;
            sim.until("the release chart is gone", |sim| tag(sim).is_none()).await;
            sim.shut_down().await;
        });
    }
}

#[test]
fn replaced_charts_are_deleted_with_the_account_of_a_renamed_registry() {
    // A suspended Target only follows the new name when it is deleted.
    for is_suspended in [false, true] {
        on_paused_time(move || async move {
            let mut keeping = options();
            keeping.target.keep_bootstraps = 3;
            let (server, store) = test_support::test_servers();
            let mut sim = Simulation::over(server, store, keeping.clone());
            install_platform(&sim);
            install_target(&sim, "one", "charts");
            sim.until("the Target is ready", Simulation::all_ready).await;
            sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "replicaCount": 2 } } }))
                .await;
            sim.until("two charts are replaced", |sim| {
                let bindings = sim.server.objects("RenderBinding");
                bindings
                    .filter(|it| it["metadata"]["annotations"][REPLACED_AT_ANNOTATION].is_string())
                    .count()
                    == 2
            })
            .await;

            sim.server.install(secret("fleet", "renamed", "solar-dev")).unwrap();
            sim.server.install(registry("fleet", "renamed", "renamed")).unwrap();
            let change = json!({
                "metadata": { "annotations": { SUSPEND_ANNOTATION: is_suspended.then_some("true") } },
                "spec": { "renderRegistryRef": { "name": "renamed" } },
            });
            sim.patch("targets", "fleet", "one", change).await;
            sim.delete(&format!("{HERE}/registries/charts")).await;
            sim.delete("/api/v1/namespaces/fleet/secrets/push").await;
            kill_and_start(&mut sim, "controller", "next", keeping);
            let is_gone = |sim: &Simulation| sim.server.get_object("Registry", "fleet", "charts").is_none();
            if !is_suspended {
                sim.until("the old Registry is gone", is_gone).await;
            }
            assert_eq!(sim.tags().len(), 4);
            delete_target(&sim, "one").await;
            until_all_gone(&sim).await;
            sim.until("the old Registry is gone", is_gone).await;
            sim.shut_down().await;
        });
    }
}

#[test]
fn an_imported_artifact_without_a_registry_is_deleted_with_that_of_its_target() {
    on_paused_time(|| async {
        let mut sim = ready().await;
        sim.server.fence("controller");
        let imported = json!({ "metadata": { "ownerReferences": null }, "spec": { "registryRef": null } });
        for (kind, plural) in [("RenderArtifact", "renderartifacts"), ("RenderBinding", "renderbindings")] {
            for object in sim.server.objects(kind).collect::<Vec<_>>() {
                sim.patch(plural, "fleet", object["metadata"]["name"].as_str().unwrap(), imported.clone())
                    .await;
            }
        }
        sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "replicaCount": 2 } } })).await;
        let old = sim.tags();
        kill_and_start(&mut sim, "controller", "next", options());
        sim.until("the old charts are gone", |sim| sim.tags().is_disjoint(&old)).await;
        sim.shut_down().await;
    });
}

// ---- rejected writes ----

#[test]
fn a_rejected_binding_is_reported_on_its_target_and_delays_no_other_target() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        let refuse = ApiFault::status(403, "Forbidden", "renderbindings is forbidden: exceeded quota");
        let rule = FaultRule::new(refuse).actor("controller").verb(Verb::Create).resource("renderbindings");
        sim.server.add_fault(rule.times(1));
        install_target(&sim, "one", "charts");
        sim.until("the first Target reports it", |sim| {
            sim.condition("Target", "fleet", "one", "ReleasesRendered").is_some_and(|(_, reason, message)| {
                reason == "ReleaseFailed" && message.contains("exceeded quota")
            })
        })
        .await;
        let asked = tokio::time::Instant::now();
        install_second(&sim, "charts");
        sim.until("the second Target is ready", |sim| is_ready(sim, "two")).await;
        assert!(asked.elapsed() < Duration::from_secs(5), "{:?}", asked.elapsed());
        sim.until("the first Target is ready", |sim| is_ready(sim, "one")).await;
        sim.shut_down().await;
    });
}

#[test]
fn the_result_of_a_cleanup_is_reported_even_if_the_first_status_write_fails() {
    on_paused_time(|| async {
        let sim = ready().await;
        sim.store.set_behaviour(Behaviour::deletion_off());
        let rule = FaultRule::new(ApiFault::internal()).actor("controller").verb(Verb::Patch);
        sim.server.add_fault(rule.resource("renderartifacts").subresource("status").times(3));
        let failed = || sim.server.requests().iter().filter(|request| request.code == 500).count();
        delete_target(&sim, "one").await;
        sim.until("status writes fail", |_| failed() >= 3).await;
        let attempts = sim.store.count(RegistryOperation::DeleteTag);
        until_cleanup_fails(&sim).await;
        assert!(
            sim.store.count(RegistryOperation::DeleteTag) <= attempts + 2,
            "the condition is not written by further attempts alone"
        );
        sim.shut_down().await;
    });
}

// ---- tags that stay ----

/// The messages of events with this reason.
fn notes(sim: &Simulation, reason: &str) -> Vec<String> {
    let events = sim.server.objects("Event").filter(|event| event["reason"] == reason);
    let note = |event: serde_json::Value| {
        event["note"].as_str().or_else(|| event["message"].as_str()).unwrap_or_default().to_owned()
    };
    events.map(note).collect()
}

#[test]
fn a_tag_with_content_of_another_client_is_kept_and_reported_with_both_digests() {
    on_paused_time(|| async {
        let sim = ready().await;
        let tag = tag(&sim).unwrap();
        let ours = sim.store.resolve(RELEASE, &Reference::tag(&*tag)).unwrap();
        sim.store.set_access(Access::Open);
        let other_digest =
            push_as_user(&sim, &tag, &Artifact::chart(&b"{}"[..], &b"theirs"[..], &BTreeMap::new())).await;
        delete_target(&sim, "one").await;
        sim.until("the artifacts are gone", |sim| sim.server.count("RenderArtifact") == 0).await;
        assert_eq!(sim.store.resolve(RELEASE, &Reference::tag(&*tag)), Some(other_digest.clone()));
        let warned = notes(&sim, "OCICleanupFailed");
        assert!(
            warned.iter().any(|note| note.contains(other_digest.as_str()) && note.contains(ours.as_str())),
            "{warned:?}"
        );
        sim.shut_down().await;
    });
}

async fn push_as_user(sim: &Simulation, tag: &str, artifact: &Artifact) -> Digest {
    let handle = sim.store.client("a person");
    let endpoint = Endpoint::anonymous(test_support::REGISTRY, true);
    handle.push(&endpoint, RELEASE, tag, artifact).await.unwrap()
}

#[test]
fn deleting_a_bound_artifact_keeps_its_tag_and_causes_one_event() {
    on_paused_time(|| async {
        let sim = ready().await;
        let tags = sim.tags();
        let artifacts: Vec<_> = sim.server.objects("RenderArtifact").collect();
        for artifact in &artifacts {
            let name = artifact["metadata"]["name"].as_str().unwrap();
            sim.delete(&format!("{HERE}/renderartifacts/{name}")).await;
        }
        pass(Duration::from_secs(3_600)).await;
        assert_eq!(sim.tags(), tags, "the tags are kept");
        assert!(is_ready(&sim, "one"));
        assert_eq!(notes(&sim, "OCICleanupSkipped").len(), artifacts.len());
        // A second Target can bind the chart, because no cleanup can start.
        install_second(&sim, "charts");
        sim.until("the second Target is ready", |sim| is_ready(sim, "two")).await;
        delete_target(&sim, "one").await;
        delete_target(&sim, "two").await;
        until_all_gone(&sim).await;
        sim.shut_down().await;
    });
}

// ---- repeated requests ----

#[test]
fn repeated_requests_of_one_target_do_not_pile_up_during_an_outage() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        let rule = FaultRule::new(ApiFault::unavailable()).actor("controller").verb(Verb::Create);
        sim.server.add_fault(rule.resource("renderbindings"));
        install_target(&sim, "one", "charts");
        pass(Duration::from_secs(3_600)).await;
        let actors = &sim.running.app.actors;
        let snapshots = actors.known().into_iter().filter_map(|key| actors.snapshot(&key));
        let waiting: usize = snapshots.map(|snapshot| snapshot.messages).sum();
        assert_eq!(waiting, 1, "one pending Bind request of the Target");
        sim.server.set_faults(kube_embedded::FaultPlan::new());
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        sim.shut_down().await;
    });
}
