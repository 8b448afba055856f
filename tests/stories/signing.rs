//! Signed bootstrap charts. `tests/consumers/signing.rs` has Flux verify them.

use std::collections::BTreeSet;
use std::time::Duration;

use oci_embedded::{Behaviour, Fault, RegistryOperation};
use oci_registry::{Blob, Digest, Endpoint, MANIFEST_MEDIA_TYPE, Reference};
use serde_json::{Value, json};
use test_support::scene::{
    delete_target, install_platform, install_target, is_ready, object, pass, ready,
    ready_checking_tags_every, until_all_gone,
};
use test_support::signing::{certificates, index_tag, signers, signing_secret, signs};
use test_support::{REGISTRY, Simulation, on_paused_time, options, test_servers};

const BOOTSTRAPS: &str = "fleet/bootstrap-one";
const MINUTE: Duration = Duration::from_secs(60);

async fn set_keys(sim: &Simulation, entries: &[&str]) {
    sim.server.install(signing_secret("fleet", entries)).unwrap();
    sim.patch("registries", "fleet", "charts", signs()).await;
    pass(MINUTE).await;
}

async fn change_values(sim: &Simulation, replicas: u32) {
    sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "replicaCount": replicas } } }))
        .await;
    pass(MINUTE).await;
}

/// Removes the record of signatures from the RenderArtifact, as a restore without status does.
async fn forget_signatures(sim: &Simulation) {
    let artifact = sim.server.objects("RenderArtifact").find(|it| it["spec"]["repository"] == BOOTSTRAPS);
    let status = format!("{}/status", artifact.unwrap()["metadata"]["name"].as_str().unwrap());
    sim.patch("renderartifacts", "fleet", &status, json!({ "status": { "signatures": null } })).await;
}

fn target(sim: &Simulation, name: &str) -> Value {
    sim.server.get_object("Target", "fleet", name).unwrap()
}

fn chart(sim: &Simulation, version: u32) -> Option<Digest> {
    sim.store.resolve(BOOTSTRAPS, &Reference::tag(format!("v0.0.{version}")))
}

/// Asserts that the Target is ready with `version`, which has exactly the signatures of its `count` certificates.
fn assert_signed(sim: &Simulation, version: u32, count: usize) -> BTreeSet<String> {
    let (target, chart) = (target(sim, "one"), chart(sim, version).expect("the chart"));
    assert!(is_ready(sim, "one") && target["status"]["bootstrapVersion"] == version, "{}", sim.describe());
    let certificates = certificates(&target);
    assert_eq!(certificates.len(), count);
    assert_eq!(signers(&sim.store, BOOTSTRAPS, &chart), certificates);
    assert_eq!(sim.store.referrers().iter().filter(|(.., subject)| *subject == chart).count(), count);
    certificates
}

fn notes(sim: &Simulation, reason: &str) -> Vec<String> {
    let events = sim.server.objects("Event").filter(|event| event["reason"] == reason);
    events.map(|event| event["message"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn keys_rotate_without_a_new_version_and_signatures_are_deleted_with_their_chart() {
    for behaviour in [Behaviour::default(), Behaviour::distribution_2()] {
        on_paused_time(|| async {
            let sim = ready().await;
            sim.store.set_behaviour(behaviour);
            set_keys(&sim, &["first"]).await;
            let first = assert_signed(&sim, 1, 1);
            set_keys(&sim, &["first", "second"]).await;
            let both = assert_signed(&sim, 1, 2);
            set_keys(&sim, &["second"]).await;
            assert_eq!(assert_signed(&sim, 1, 1), &both - &first);

            change_values(&sim, 2).await;
            assert_signed(&sim, 2, 1);
            assert_eq!(sim.store.referrers().len(), 1, "the signature of the first version is gone");
            delete_target(&sim, "one").await;
            until_all_gone(&sim).await;
            assert_eq!(sim.store.referrers(), []);
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_target_has_its_own_certificate_even_before_it_has_a_chart() {
    on_paused_time(|| async {
        let sim = ready().await;
        let spec = json!({ "renderRegistryRef": { "name": "charts" } });
        sim.server.install(object("Target", "fleet", "two", spec)).unwrap();
        set_keys(&sim, &["old"]).await;
        set_keys(&sim, &["first"]).await;
        let early = certificates(&target(&sim, "two"));
        assert!(early.len() == 1 && early != assert_signed(&sim, 1, 1));

        let spec = json!({ "targetRef": { "name": "two" }, "releaseRef": { "name": "web" } });
        sim.server.install(object("ReleaseBinding", "fleet", "two-web", spec)).unwrap();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let chart = sim.store.resolve("fleet/bootstrap-two", &Reference::tag("v0.0.1")).unwrap();
        assert_eq!(signers(&sim.store, "fleet/bootstrap-two", &chart), early);
        sim.shut_down().await;
    });
}

#[test]
fn nothing_is_pushed_while_the_secret_is_missing_or_invalid() {
    on_paused_time(|| async {
        let sim = ready().await;
        let assert_fails = |why: &str| {
            let (status, reason, message) =
                sim.condition("Target", "fleet", "one", "BootstrapReady").unwrap();
            assert!(status == "False" && reason == "Failed" && message.contains(why), "{reason}: {message}");
            assert!(
                sim.server.objects("RenderTask").any(|task| task["status"]["cause"]["name"] == "signing")
            );
            let (_, reason, message) = sim.condition("Registry", "fleet", "charts", "Ready").unwrap();
            assert!(reason == "PushFailed" && message.contains(why), "{reason}: {message}");
        };
        set_keys(&sim, &["first"]).await;
        let trusted = assert_signed(&sim, 1, 1);
        sim.delete("/api/v1/namespaces/fleet/secrets/signing").await;
        pass(MINUTE).await;
        assert_fails("does not exist");
        change_values(&sim, 2).await;
        set_keys(&sim, &["a", "b", "c"]).await;
        assert_fails("3 entries");
        assert_eq!(chart(&sim, 2), None);
        assert_eq!(signers(&sim.store, BOOTSTRAPS, &chart(&sim, 1).unwrap()), trusted);
        assert_eq!(certificates(&target(&sim, "one")), trusted);

        set_keys(&sim, &["replacement"]).await;
        assert_ne!(assert_signed(&sim, 2, 1), trusted);
        assert_eq!(sim.condition("Registry", "fleet", "charts", "Ready").unwrap().0, "True");
        sim.shut_down().await;
    });
}

#[test]
fn without_the_reference_the_current_chart_keeps_its_signature_and_the_next_has_none() {
    on_paused_time(|| async {
        let sim = ready().await;
        set_keys(&sim, &["first"]).await;
        let trusted = assert_signed(&sim, 1, 1);
        sim.patch("registries", "fleet", "charts", json!({ "spec": { "signingSecretRef": null } })).await;
        pass(MINUTE).await;
        assert_eq!(certificates(&target(&sim, "one")), [].into());
        assert_eq!(signers(&sim.store, BOOTSTRAPS, &chart(&sim, 1).unwrap()), trusted);
        change_values(&sim, 2).await;
        assert_signed(&sim, 2, 0);
        assert_eq!(sim.store.referrers(), []);
        sim.shut_down().await;
    });
}

#[test]
fn lost_signatures_are_pushed_again() {
    on_paused_time(|| async {
        let sim = ready_checking_tags_every(MINUTE).await;
        set_keys(&sim, &["first"]).await;
        sim.store.remove_tag(BOOTSTRAPS, &index_tag(&chart(&sim, 1).unwrap()));
        pass(3 * MINUTE).await;
        assert_signed(&sim, 1, 1);

        let (_, signature, _) = sim.store.referrers().remove(0);
        let (other, registry) = (sim.store.client("other"), Endpoint::anonymous(REGISTRY, true));
        other.delete(&registry, BOOTSTRAPS, &Reference::Digest(signature)).await.unwrap();
        pass(3 * MINUTE).await;
        assert_signed(&sim, 1, 1);

        sim.store.clear_log();
        pass(3 * MINUTE).await;
        assert_eq!(
            sim.store.count(RegistryOperation::PutManifest),
            0,
            "complete signatures stay as they are"
        );
        sim.shut_down().await;
    });
}

#[test]
fn a_foreign_manifest_is_never_signed_even_if_it_has_the_rendered_files() {
    on_paused_time(|| async {
        let sim = ready_checking_tags_every(MINUTE).await;
        let tag = Reference::tag("v0.0.1");
        let mut manifest: Value =
            serde_json::from_slice(&sim.store.manifest(BOOTSTRAPS, &tag).unwrap()).unwrap();
        manifest["annotations"]["foreign"] = "yes".into();
        let foreign = Blob::new(manifest.to_string(), MANIFEST_MEDIA_TYPE);
        let (other, registry) = (sim.store.client("other"), Endpoint::anonymous(REGISTRY, true));
        other.push_manifest(&registry, BOOTSTRAPS, &tag, &foreign, &[]).await.unwrap();
        set_keys(&sim, &["first"]).await;
        assert_signed(&sim, 2, 1);
        assert_eq!(sim.store.referrers().len(), 1);
        sim.shut_down().await;
    });
}

#[test]
fn the_signatures_of_an_overwritten_chart_are_deleted_and_the_foreign_tag_stays() {
    on_paused_time(|| async {
        let sim = ready_checking_tags_every(MINUTE).await;
        set_keys(&sim, &["first"]).await;
        let foreign = oci_registry::Artifact::chart("{}", "foreign", &Default::default());
        let (other, registry) = (sim.store.client("other"), Endpoint::anonymous(REGISTRY, true));
        other.push(&registry, BOOTSTRAPS, "v0.0.1", &foreign).await.unwrap();
        pass(5 * MINUTE).await;
        assert_signed(&sim, 2, 1);
        assert_eq!(chart(&sim, 1).as_ref(), Some(foreign.digest()));
        assert_eq!(sim.store.referrers().len(), 1);
        sim.shut_down().await;
    });
}

#[test]
fn a_later_chart_without_a_signature_does_not_raise_the_version() {
    on_paused_time(|| async {
        let sim = ready_checking_tags_every(MINUTE).await;
        set_keys(&sim, &["first"]).await;
        let foreign = oci_registry::Artifact::chart("{}", "foreign", &Default::default());
        let (other, registry) = (sim.store.client("other"), Endpoint::anonymous(REGISTRY, true));
        other.push(&registry, BOOTSTRAPS, "v0.0.900", &foreign).await.unwrap();
        pass(5 * MINUTE).await;
        assert_eq!(sim.server.get_object("Target", "fleet", "one").unwrap()["status"]["bootstrapVersion"], 1);
        let event = sim.server.objects("Event").find(|it| it["reason"] == "LaterBootstrap").unwrap();
        assert!(event["message"].as_str().unwrap().contains("lacks its signature"), "{event}");
        sim.shut_down().await;
    });
}

#[test]
fn a_rotation_deletes_signatures_that_a_restored_artifact_does_not_know() {
    on_paused_time(|| async {
        let sim = ready().await;
        set_keys(&sim, &["first"]).await;
        forget_signatures(&sim).await;
        set_keys(&sim, &["second"]).await;
        assert_signed(&sim, 1, 1);
        sim.shut_down().await;
    });
}

#[test]
fn a_rotation_names_the_old_signatures_that_the_registry_refuses_to_delete() {
    for (status, code) in [(403, "DENIED"), (405, "UNSUPPORTED")] {
        on_paused_time(move || async move {
            let sim = ready().await;
            set_keys(&sim, &["first"]).await;
            let (_, old, _) = sim.store.referrers().remove(0);
            sim.store.set_faults(move |it| {
                if it.operation == RegistryOperation::DeleteDigest {
                    Fault::status(status, code)
                } else {
                    Fault::None
                }
            });
            set_keys(&sim, &["second"]).await;
            assert!(is_ready(&sim, "one"), "{}", sim.describe());
            let notes = notes(&sim, "OCICleanupFailed");
            assert!(notes.len() == 1 && notes[0].contains(old.as_str()), "{notes:?}");
            sim.shut_down().await;
        });
    }
}

#[test]
fn an_event_names_the_releases_whose_charts_have_no_digest() {
    for (tag, warnings) in [("1.0.0".to_owned(), 1), (format!("@{}", Digest::of(b"chart")), 0)] {
        on_paused_time(move || async move {
            let sim = Simulation::new();
            install_platform(&sim);
            let mut version = sim.server.get_object("ComponentVersion", "fleet", "web-1").unwrap();
            version["spec"]["resources"]["chart"]["tag"] = tag.into();
            sim.server.install(object("ComponentVersion", "fleet", "web-2", version["spec"].take())).unwrap();
            let patch = json!({ "spec": { "componentVersionRef": { "name": "web-2" } } });
            sim.patch("releases", "fleet", "web", patch).await;
            install_target(&sim, "one", "charts");
            pass(MINUTE).await;
            assert_eq!(notes(&sim, "UnpinnedChart").len(), 0, "nothing is signed yet");
            set_keys(&sim, &["first"]).await;
            assert_signed(&sim, 1, 1);
            let notes = notes(&sim, "UnpinnedChart");
            assert!(notes.len() == warnings && notes.iter().all(|it| it.ends_with("fleet/web")), "{notes:?}");
            sim.shut_down().await;
        });
    }
}

#[test]
fn an_artifact_that_does_not_know_its_signatures_still_deletes_them() {
    on_paused_time(|| async {
        let sim = ready().await;
        set_keys(&sim, &["first"]).await;
        forget_signatures(&sim).await;
        sim.store.set_faults(|it| {
            let is_lookup =
                it.operation == RegistryOperation::GetManifest && it.reference.starts_with("sha256-");
            if is_lookup { Fault::status(503, "") } else { Fault::None }
        });
        delete_target(&sim, "one").await;
        pass(MINUTE).await;
        assert!(chart(&sim, 1).is_some(), "the tag stays until its signatures are known");
        sim.store.clear_faults();
        pass(10 * MINUTE).await;
        until_all_gone(&sim).await;
        assert_eq!(sim.store.referrers(), []);
        sim.shut_down().await;
    });
}

#[test]
fn a_target_without_tasks_only_continues_from_a_chart_with_its_signature() {
    for (first_key, is_trusted) in [("current", true), ("other", false)] {
        on_paused_time(move || async move {
            let earlier = ready().await;
            set_keys(&earlier, &[first_key]).await;
            let store = earlier.store.clone();
            earlier.shut_down().await;

            let sim = Simulation::over(test_servers().0, store, options());
            install_platform(&sim);
            set_keys(&sim, &["current"]).await;
            install_target(&sim, "one", "charts");
            pass(MINUTE).await;
            if !is_trusted {
                let (.., message) = sim.condition("Target", "fleet", "one", "BootstrapReady").unwrap();
                assert!(message.contains("v0.0.1 is not signed with a key of Target fleet/one"), "{message}");
                assert_eq!(chart(&sim, 2), None);
                sim.patch("registries", "fleet", "charts", json!({ "spec": { "signingSecretRef": null } }))
                    .await;
                sim.until("the Target is ready", Simulation::all_ready).await;
                set_keys(&sim, &["current"]).await;
            }
            assert_signed(&sim, 2, 1);
            sim.shut_down().await;
        });
    }
}
