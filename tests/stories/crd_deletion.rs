//! CRDs are deleted while the controller runs.

use std::time::Duration;

use kube_embedded::{Fault, FaultPlan, FaultRule, Verb};
use serde_json::json;
use test_support::scene::{HERE, delete_target, pass, ready};
use test_support::{Simulation, on_paused_time};

pub async fn delete_crd(sim: &Simulation, plural: &str) {
    let crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    sim.delete(&format!("{crds}/{plural}.solar.opendefense.cloud")).await;
}

#[test]
fn deleting_all_crds_finishes_and_keeps_all_tags_even_if_watches_miss_the_last_deletions() {
    for misses_deletions in [false, true] {
        on_paused_time(move || async move {
            let sim = Simulation::new();
            sim.install_examples();
            sim.until("all Targets are ready", Simulation::all_ready).await;
            // Charts that were replaced meanwhile are deleted.
            pass(Duration::from_secs(60)).await;
            let tags = sim.tags();
            if misses_deletions {
                // After an error 5xx, the controller would list instead.
                sim.server.add_fault(FaultRule::new(Fault::too_many_requests(1)).verb(Verb::Watch));
                // A watch ends by itself after five minutes.
                pass(Duration::from_mins(6)).await;
            }
            for crd in solar_api::crds() {
                delete_crd(&sim, &crd.spec.names.plural).await;
            }
            sim.server.set_faults(FaultPlan::new());
            let began = tokio::time::Instant::now();
            sim.until("the CRDs are gone", |sim| {
                sim.server
                    .objects("CustomResourceDefinition")
                    .all(|crd| crd["spec"]["group"] != solar_api::GROUP)
            })
            .await;
            assert_eq!(sim.tags(), tags);
            assert!(misses_deletions || began.elapsed() < Duration::from_secs(90), "{:?}", began.elapsed());
            sim.shut_down().await;
        });
    }
}

/// The CRD may be gone before the artifacts are cleaned up, or another finalizer may keep it.
#[test]
fn deleting_the_crd_of_targets_keeps_all_tags() {
    for stays in [false, true] {
        on_paused_time(move || async move {
            let sim = ready().await;
            let tags = sim.tags();
            if stays {
                let target = sim.server.get_object("Target", "fleet", "one").unwrap();
                let mut finalizers = target["metadata"]["finalizers"].as_array().unwrap().clone();
                finalizers.push(json!("example.com/kept"));
                sim.patch("targets", "fleet", "one", json!({ "metadata": { "finalizers": finalizers } }))
                    .await;
            }
            delete_crd(&sim, "targets").await;
            sim.until("the artifacts are gone", |sim| sim.server.count("RenderArtifact") == 0).await;
            assert_eq!(sim.tags(), tags);
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_deleted_target_deletes_its_tags_without_the_optional_crd() {
    on_paused_time(|| async {
        let sim = ready().await;
        delete_crd(&sim, "rolloutchecks").await;
        delete_target(&sim, "one").await;
        sim.until("the tags are gone", |sim| sim.tags().is_empty()).await;
        sim.shut_down().await;
    });
}

#[test]
fn a_single_missing_crd_changes_no_chart() {
    for plural in ["releasebindings", "renderbindings"] {
        on_paused_time(move || async move {
            let sim = ready().await;
            let tags = sim.tags();
            delete_crd(&sim, plural).await;
            pass(Duration::from_hours(2)).await;
            assert_eq!(sim.tags(), tags, "{plural}");
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_404_of_a_kind_that_is_still_served_releases_no_finalizer() {
    on_paused_time(|| async {
        let sim = ready().await;
        let of_proxy =
            || FaultRule::new(Fault::status(404, "NotFound", "no route")).resource("releasebindings");
        sim.server.add_fault(of_proxy().verb(Verb::Watch));
        sim.server.add_fault(of_proxy().verb(Verb::List));
        sim.delete(&format!("{HERE}/releases/web")).await;
        pass(Duration::from_hours(1)).await;
        assert_eq!(sim.server.count("Release"), 1);
        sim.shut_down().await;
    });
}
