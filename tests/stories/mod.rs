//! The pipeline as its users see it: from bindings to charts that can be pulled, and back to nothing.

mod agent;
mod artifact_protocol;
mod backups;
mod bad_input;
mod barrier;
mod chart_records;
mod conflicting_objects;
mod contested_status;
mod crd_deletion;
mod discovery;
mod empty_selector;
mod failover;
mod failures;
mod fairness;
mod gitops;
mod hostnames;
mod invalid_objects;
mod labels;
mod large_deliveries;
mod large_targets;
mod limits;
mod mistakes;
mod namespace_deletion;
mod ordinary_days;
mod orphans;
mod package_charts;
mod packages;
mod passivation;
mod porch;
mod profiles_and_bindings;
mod protection;
mod recover;
mod registry_problems;
mod registry_status;
mod rejected_writes;
mod remedies;
mod replaced_charts;
mod reports;
mod request_counts;
mod restore;
mod rollouts;
mod settings;
mod signing;
mod slow_start;
mod tag_deletion;
mod teams;
mod throttling;
mod triggers;
mod two_writers;
mod unreadable;
mod upgrade;
mod wait;
mod wording;
mod workloads;

use kube_embedded::{Fault, FaultRule, Verb};
use serde_json::json;
use test_support::{OUR_KINDS, Simulation, on_paused_time};

const API: &str = "/apis/solar.opendefense.cloud/v1alpha1/namespaces";

#[test]
fn the_examples_become_ready_and_then_cause_no_requests() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let tags = sim.tags();
        assert_eq!(tags.iter().filter(|tag| tag.starts_with("fleet/bootstrap-")).count(), 4);
        // web-stable for edge-1 and edge-2, web-next for staging and lab, probe for edge-1 and edge-2.
        assert_eq!(tags.iter().filter(|tag| tag.starts_with("fleet/fleet/release-")).count(), 3, "{tags:?}");
        settle().await;
        let (requests, pushes) = (sim.server.request_count(), sim.store.log().len());
        tokio::time::sleep(std::time::Duration::from_secs(120)).await;
        assert_eq!(sim.store.log().len(), pushes, "no registry request follows");
        assert_eq!(
            sim.server.request_count(),
            requests,
            "no API request follows: {:?}",
            sim.server.requests().last()
        );
        sim.shut_down().await;
    });
}

/// Waits until all work in progress is done.
async fn settle() {
    tokio::time::sleep(std::time::Duration::from_secs(60)).await;
}

#[test]
fn changed_values_produce_a_new_tag_and_version_and_the_old_tag_is_deleted() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let before = tags_of(&sim, "fleet/fleet/release-web-next");
        assert_eq!(version(&sim, "staging"), 1);

        sim.patch("releases", "fleet", "web-next", json!({ "spec": { "values": { "replicaCount": 5 } } }))
            .await;
        sim.until("staging and lab have version 2", |sim| {
            sim.all_ready() && version(sim, "staging") == 2 && version(sim, "lab") == 2
        })
        .await;
        sim.until("one tag is left", |sim| tags_of(sim, "fleet/fleet/release-web-next").len() == 1).await;
        assert_ne!(tags_of(&sim, "fleet/fleet/release-web-next"), before);
        sim.until("the old bootstrap charts are gone", |sim| {
            tags_of(sim, "fleet/bootstrap-staging") == ["fleet/bootstrap-staging:v0.0.2"]
        })
        .await;
        assert_eq!(version(&sim, "edge-1"), 1, "a Target without this release keeps its version");
        sim.shut_down().await;
    });
}

#[test]
fn a_shared_tag_is_deleted_with_the_last_target_that_uses_it() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let shared = tags_of(&sim, "fleet/fleet/release-web-stable");
        assert_eq!(shared.len(), 1);

        sim.delete(&format!("{API}/fleet/targets/edge-1")).await;
        sim.until("edge-1 is gone", |sim| sim.server.get_object("Target", "fleet", "edge-1").is_none()).await;
        sim.until("its bootstrap is gone", |sim| tags_of(sim, "fleet/bootstrap-edge-1").is_empty()).await;
        settle().await;
        assert_eq!(tags_of(&sim, "fleet/fleet/release-web-stable"), shared);

        sim.delete(&format!("{API}/fleet/targets/edge-2")).await;
        sim.until("the shared tag is gone", |sim| tags_of(sim, "fleet/fleet/release-web-stable").is_empty())
            .await;
        sim.until("edge-2 is gone", |sim| sim.server.get_object("Target", "fleet", "edge-2").is_none()).await;
        sim.shut_down().await;
    });
}

#[test]
fn deleting_all_objects_in_any_order_leaves_no_objects_and_no_tags() {
    for seed in 0..6 {
        on_paused_time(move || async move {
            let sim = Simulation::new();
            sim.install_examples();
            sim.until("all Targets are ready", Simulation::all_ready).await;
            let mut paths = Vec::new();
            for (kind, plural) in [
                ("Target", "targets"),
                ("Profile", "profiles"),
                ("ReleaseBinding", "releasebindings"),
                ("Release", "releases"),
                ("ComponentVersion", "componentversions"),
                ("Component", "components"),
                ("Registry", "registries"),
            ] {
                for object in sim.server.objects(kind) {
                    let namespace = object["metadata"]["namespace"].as_str().unwrap();
                    let name = object["metadata"]["name"].as_str().unwrap();
                    paths.push(format!("{API}/{namespace}/{plural}/{name}"));
                }
            }
            fastrand::Rng::with_seed(seed).shuffle(&mut paths);
            for path in &paths {
                sim.delete(path).await;
            }
            sim.until("nothing of ours is left", |sim| {
                OUR_KINDS
                    .iter()
                    .filter(|kind| **kind != "ReferenceGrant")
                    .all(|kind| sim.server.count(kind) == 0)
                    && sim.tags().is_empty()
            })
            .await;
            sim.shut_down().await;
        });
    }
}

fn tags_of(sim: &Simulation, repository: &str) -> Vec<String> {
    let prefix = format!("{repository}:");
    sim.tags().into_iter().filter(|tag| tag.starts_with(&prefix)).collect()
}

fn version(sim: &Simulation, target: &str) -> i64 {
    sim.server
        .get_object("Target", "fleet", target)
        .and_then(|target| target["status"]["bootstrapVersion"].as_i64())
        .unwrap_or_default()
}

#[test]
fn a_free_render_slot_is_given_to_a_waiting_task_at_once() {
    on_paused_time(|| async {
        let (server, store) = test_support::test_servers();
        // One slot; a rejected task would ask again by itself only after half an hour.
        let options = solar_controller::actors::shared::app::Options {
            max_concurrent_renders: 1,
            render_requeue_delay: std::time::Duration::from_secs(1_800),
            ..test_support::options()
        };
        let sim = Simulation::over(server, store, options);
        let began = tokio::time::Instant::now();
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        assert!(began.elapsed() < std::time::Duration::from_secs(5), "after {:?}", began.elapsed());
        sim.shut_down().await;
    });
}

#[test]
fn a_list_request_without_an_answer_is_repeated() {
    on_paused_time(|| async {
        let (server, store) = test_support::test_servers();
        for verb in [Verb::List, Verb::Watch] {
            server.add_fault(FaultRule::new(Fault::Hang).verb(verb).resource("releases").times(1));
        }
        let sim = Simulation::over(server, store, test_support::options());
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        sim.shut_down().await;
    });
}

#[test]
fn a_target_that_is_deleted_and_recreated_quickly_is_always_reconciled() {
    for seed in 0..8 {
        on_paused_time(move || async move {
            let sim = Simulation::new();
            sim.install_examples();
            sim.until("all Targets are ready", Simulation::all_ready).await;
            let mut rng = fastrand::Rng::with_seed(seed);
            let target = json!({
                "apiVersion": "solar.opendefense.cloud/v1alpha1",
                "kind": "Target",
                "metadata": { "name": "again", "namespace": "fleet" },
                "spec": { "renderRegistryRef": { "name": "charts", "namespace": "platform" } },
            });
            for _ in 0..40 {
                sim.delete(&format!("{API}/fleet/targets/again")).await;
                tokio::time::sleep(std::time::Duration::from_micros(rng.u64(0..30_000))).await;
                if sim.server.get_object("Target", "fleet", "again").is_none() {
                    sim.server.install(target.clone()).unwrap();
                }
                tokio::time::sleep(std::time::Duration::from_micros(rng.u64(0..30_000))).await;
            }
            settle().await;
            if sim.server.get_object("Target", "fleet", "again").is_none() {
                sim.server.install(target.clone()).unwrap();
            }
            sim.until("the Target has its conditions", |sim| {
                sim.condition("Target", "fleet", "again", "Ready")
                    .is_some_and(|(_, reason, _)| reason == "NoReleaseBindings")
            })
            .await;
            sim.shut_down().await;
        });
    }
}
