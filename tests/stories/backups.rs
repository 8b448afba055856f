//! A restore that brings back a rival uninstalls no workload, until a person decides.

use std::time::Duration;

use serde_json::{Value, json};
use test_support::fleet::{MOMENT, edit, fleet, replicas};
use test_support::scene::pass;
use test_support::{Simulation, on_paused_time};

use crate::stories::mistakes::{DELAY, TARGETS, add, bind, confirm, having, said, unbind, workload};
use crate::stories::restore::{KINDS, accept, backup, recover, restore};

/// A fleet on which `db` has given way to `rival`.
async fn with_rival() -> Simulation {
    let sim = fleet(&TARGETS).await;
    add(&sim, "db", json!({}), &TARGETS);
    sim.patch("releases", "fleet", "db", json!({ "metadata": { "labels": { "role": "db" } } })).await;
    let rival = json!({ "priority": 9, "antiAffinity": { "matchLabels": { "role": "db" } } });
    add(&sim, "rival", rival, &TARGETS);
    pass(MOMENT).await;
    assert_eq!((having(&sim, "db"), having(&sim, "rival")), (vec![], TARGETS.to_vec()));
    sim
}

/// Checks that `db` runs on all Targets, and that `rival` waits for a person.
fn assert_rival_waits(sim: &Simulation, context: &str) {
    assert_eq!((having(sim, "db"), having(sim, "rival")), (TARGETS.to_vec(), vec![]), "{context}");
    let ready = said(sim, "Release", "rival", "Ready");
    assert!(ready.contains("accept-restore fleet/rival"), "{context}: {ready}");
}

#[test]
fn a_rival_from_a_backup_only_displaces_a_workload_after_an_acceptance_and_a_confirmation() {
    const IN_GIT: [&str; 6] =
        ["Component", "ComponentVersion", "Registry", "Release", "ReleaseBinding", "Target"];
    for kinds in [&KINDS[..], &IN_GIT[..]] {
        on_paused_time(move || async move {
            let old = with_rival().await;
            let saved = backup(&old, kinds, false);
            unbind(&old, "rival", &TARGETS).await;
            pass(MOMENT).await;
            assert_eq!(having(&old, "db"), TARGETS);

            let sim = restore(saved, old, Duration::ZERO).await;
            recover(&sim).await;
            // The hold outlasts the first chart of the new Target objects.
            edit(&sim, replicas(2)).await;
            assert_eq!(workload(&sim, "r-1", "web").unwrap()["replicaCount"], 2);
            assert_rival_waits(&sim, "restored");

            accept(&sim, "rival").await;
            assert_eq!((having(&sim, "db"), having(&sim, "rival")), (TARGETS.to_vec(), vec![]), "{kinds:?}");
            let removing = said(&sim, "Target", "r-1", "Removing");
            assert!(
                removing.starts_with("True/UnbindingNotSeen")
                    && removing.contains("remove Release fleet/rival"),
                "{removing}"
            );
            confirm(&sim, &["fleet/db", "--target", "fleet/r-1"]).await.unwrap();
            assert_eq!((having(&sim, "db"), having(&sim, "rival")), (vec!["c-1", "r-2", "r-3"], vec!["r-1"]));

            unbind(&sim, "rival", &["c-1", "r-2", "r-3"]).await;
            pass(MOMENT).await;
            assert!(said(&sim, "Release", "db", "Ready").starts_with("True/"));
        });
    }
}

#[test]
fn a_rival_that_is_restored_after_its_target_is_ready_waits_for_an_acceptance() {
    for is_last in [(|it| it["kind"] == "ReleaseBinding") as fn(&Value) -> bool, |it| {
        it["kind"] == "ReleaseBinding" || it["kind"] == "Release"
    }] {
        on_paused_time(move || async move {
            let old = with_rival().await;
            let mut saved = backup(&old, &KINDS, false);
            unbind(&old, "rival", &TARGETS).await;
            pass(MOMENT).await;
            let is_late =
                |it: &mut Value| is_last(it) && it["metadata"]["name"].to_string().contains("rival");
            let late: Vec<_> = saved.iter_mut().flat_map(|kind| kind.extract_if(.., is_late)).collect();

            let sim = restore(saved, old, Duration::ZERO).await;
            recover(&sim).await;
            edit(&sim, replicas(2)).await;
            assert_eq!(workload(&sim, "r-1", "web").unwrap()["replicaCount"], 2);
            for object in late {
                sim.server.install(object).unwrap();
            }
            pass(Duration::from_mins(10)).await;
            assert_rival_waits(&sim, "late");

            accept(&sim, "rival").await;
            assert_eq!((having(&sim, "db"), having(&sim, "rival")), (vec![], TARGETS.to_vec()));
        });
    }
}

#[test]
fn a_rival_that_a_person_binds_again_displaces_a_workload_without_a_confirmation() {
    on_paused_time(|| async {
        let sim = with_rival().await;
        unbind(&sim, "rival", &TARGETS).await;
        pass(MOMENT).await;
        assert_eq!(having(&sim, "db"), TARGETS);
        bind(&sim, "r-1", "rival");
        pass(2 * DELAY).await;
        assert_eq!((having(&sim, "db"), having(&sim, "rival")), (vec!["c-1", "r-2", "r-3"], vec!["r-1"]));
    });
}

#[test]
fn a_rival_from_a_backup_is_not_installed_beside_a_workload_whose_release_is_missing() {
    on_paused_time(|| async {
        let old = with_rival().await;
        let mut saved = backup(&old, &KINDS, false);
        let is_of_db =
            |it: &Value| it["metadata"]["name"] == "db" || it["spec"]["releaseRef"]["name"] == "db";
        for objects in &mut saved {
            objects.retain(|it| !is_of_db(it));
        }
        unbind(&old, "rival", &TARGETS).await;
        pass(MOMENT).await;

        let sim = restore(saved, old, Duration::ZERO).await;
        recover(&sim).await;
        accept(&sim, "rival").await;
        assert_eq!((having(&sim, "db"), having(&sim, "rival")), (TARGETS.to_vec(), vec![]));
        let ready = said(&sim, "Release", "rival", "Ready");
        assert!(ready.starts_with("False/Waiting") && ready.contains("confirm-removal fleet/db"), "{ready}");

        confirm(&sim, &["fleet/db"]).await.unwrap();
        assert_eq!((having(&sim, "db"), having(&sim, "rival")), (vec![], TARGETS.to_vec()));
    });
}

#[test]
fn the_dependents_of_a_rival_from_a_backup_wait_with_it() {
    on_paused_time(|| async {
        let old = with_rival().await;
        add(&old, "client", json!({ "dependsOn": [{ "name": "rival" }] }), &TARGETS);
        pass(MOMENT).await;
        let saved = backup(&old, &KINDS, false);
        unbind(&old, "client", &TARGETS).await;
        unbind(&old, "rival", &TARGETS).await;
        pass(2 * MOMENT).await;
        assert_eq!((having(&old, "db"), having(&old, "client")), (TARGETS.to_vec(), vec![]));

        let sim = restore(saved, old, Duration::ZERO).await;
        recover(&sim).await;
        assert_rival_waits(&sim, "with a dependent");
        assert_eq!(having(&sim, "client"), [""; 0]);

        for release in ["rival", "client"] {
            accept(&sim, release).await;
        }
        assert_eq!(having(&sim, "client"), [""; 0]);
        confirm(&sim, &["fleet/db"]).await.unwrap();
        assert_eq!((having(&sim, "rival"), having(&sim, "client")), (TARGETS.to_vec(), TARGETS.to_vec()));
    });
}
