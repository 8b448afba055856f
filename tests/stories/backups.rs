//! A restore never uninstalls a workload without a confirmation, whether it unbinds the Release or brings back a rival.

use std::time::Duration;

use serde_json::{Value, json};
use solar_api::names::{SIMULATE_LABEL, SUSPEND_ANNOTATION};
use test_support::fleet::{MOMENT, edit, fleet, join, label, replicas};
use test_support::scene::{HERE, object, pass};
use test_support::{Simulation, on_paused_time};

use crate::stories::mistakes::{DELAY, TARGETS, add, bind, confirm, having, restart, said, unbind, workload};
use crate::stories::restore::{KINDS, backed_up, backup, restore};

pub const LABEL: &str = "velero.io/restore-name";
pub const DAY: Duration = Duration::from_hours(24);
pub const OVER_A_DAY: Duration = Duration::from_hours(25);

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

#[test]
fn a_rival_from_a_backup_only_displaces_a_workload_after_a_confirmation() {
    const IN_GIT: [&str; 6] =
        ["Component", "ComponentVersion", "Registry", "Release", "ReleaseBinding", "Target"];
    let version = |name| json!({ "spec": { "componentVersionRef": { "name": name } } });
    for (kinds, is_late) in
        [(&KINDS[..], true), (&KINDS[..], false), (&IN_GIT[..], false), (&IN_GIT[..], true)]
    {
        on_paused_time(move || async move {
            let old = with_rival().await;
            if is_late {
                old.patch("releases", "fleet", "rival", version("web-9")).await;
            }
            let saved = backup(&old, kinds, false);
            unbind(&old, "rival", &TARGETS).await;
            pass(MOMENT).await;
            assert_eq!(having(&old, "db"), TARGETS);

            let sim = restore(saved, old, Duration::ZERO).await;
            pass(Duration::from_mins(10)).await;
            // The hold outlasts the first chart of the new Target objects, even if the rival only gets its version later.
            edit(&sim, replicas(2)).await;
            sim.patch("releases", "fleet", "rival", version("web-1")).await;
            pass(Duration::from_mins(10)).await;
            // After a rebuild, the rival is held until it is edited or accepted. Neither confirms the removal.
            if kinds == IN_GIT && !is_late {
                assert!(said(&sim, "Release", "rival", "Ready").contains("accept-restore fleet/rival"));
                let accepted = json!({ solar_api::names::ACCEPT_RESTORE_ANNOTATION: "1" });
                sim.patch("releases", "fleet", "rival", json!({ "metadata": { "annotations": accepted } }))
                    .await;
                pass(Duration::from_mins(10)).await;
            }
            let found = (having(&sim, "db"), having(&sim, "rival"));
            assert_eq!(found, (TARGETS.to_vec(), vec![]), "{kinds:?} {is_late}");
            assert_eq!(workload(&sim, "r-1", "web").unwrap()["replicaCount"], 2);
            let removing = said(&sim, "Target", "r-1", "Removing");
            assert!(
                removing.starts_with("True/UnbindingNotSeen")
                    && removing.contains("unbind Release fleet/rival"),
                "{removing}"
            );
            let ready = said(&sim, "Release", "rival", "Ready");
            assert!(
                ready.starts_with("False/Waiting") && ready.contains("confirm-removal fleet/db"),
                "{ready}"
            );

            confirm(&sim, &["fleet/db", "--target", "fleet/r-1"]).await.unwrap();
            assert_eq!((having(&sim, "db"), having(&sim, "rival")), (vec!["c-1", "r-2", "r-3"], vec!["r-1"]));

            unbind(&sim, "rival", &["c-1", "r-2", "r-3"]).await;
            pass(MOMENT).await;
            assert!(said(&sim, "Release", "db", "Ready").starts_with("True/"));
        });
    }
}

/// Checks that `db` runs on all Targets, and that `rival` waits for a confirmation.
fn assert_rival_waits(sim: &Simulation, context: &str) {
    assert_eq!((having(sim, "db"), having(sim, "rival")), (TARGETS.to_vec(), vec![]), "{context}");
    let removing = said(sim, "Target", "r-1", "Removing");
    assert!(
        removing.starts_with("True/UnbindingNotSeen") && removing.contains("may come from a backup"),
        "{context}: {removing}"
    );
}

#[test]
fn a_rival_that_is_restored_after_its_target_is_ready_waits_for_a_confirmation() {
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
            pass(OVER_A_DAY).await;
            edit(&sim, replicas(2)).await;
            assert_eq!(workload(&sim, "r-1", "web").unwrap()["replicaCount"], 2);
            for object in late {
                sim.server.install(object).unwrap();
            }
            pass(Duration::from_mins(10)).await;
            assert_rival_waits(&sim, "late");

            confirm(&sim, &["fleet/db"]).await.unwrap();
            assert_eq!((having(&sim, "db"), having(&sim, "rival")), (vec![], TARGETS.to_vec()));
        });
    }
}

#[test]
fn a_rival_that_velero_restores_to_running_targets_waits_for_a_confirmation() {
    for kind in ["ReleaseBinding", "Profile", "Release"] {
        on_paused_time(move || async move {
            let mut sim = with_rival().await;
            let mut saved = match kind {
                "ReleaseBinding" => backup(&sim, &[kind], false).pop().unwrap(),
                "Profile" => {
                    let spec = json!({ "releaseRef": { "name": "rival" }, "targetSelector": {} });
                    vec![object(kind, "fleet", "rival", spec)]
                }
                _ => {
                    let mut release =
                        backed_up(&sim.server.get_object(kind, "fleet", "rival").unwrap(), false);
                    release["spec"]["targetSelector"] = json!({});
                    vec![release]
                }
            };
            saved.retain(|it| it["metadata"]["name"].to_string().contains("rival"));
            unbind(&sim, "rival", &TARGETS).await;
            if kind == "Release" {
                sim.delete(&format!("{HERE}/releases/rival")).await;
            }
            pass(MOMENT).await;
            assert_eq!(having(&sim, "db"), TARGETS);

            for mut object in saved {
                object["metadata"]["labels"][LABEL] = "last-night".into();
                sim.server.install(object).unwrap();
            }
            pass(Duration::from_mins(10)).await;
            assert_rival_waits(&sim, kind);
            restart(&mut sim, "controller", "second");
            edit(&sim, replicas(2)).await;
            pass(Duration::from_mins(10)).await;
            assert_rival_waits(&sim, kind);

            confirm(&sim, &["fleet/db"]).await.unwrap();
            assert_eq!((having(&sim, "db"), having(&sim, "rival")), (vec![], TARGETS.to_vec()), "{kind}");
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
fn a_confirmed_removal_is_only_taken_for_a_restore_if_the_target_is_younger() {
    for is_restored in [false, true] {
        on_paused_time(move || async move {
            let mut sim = with_rival().await;
            sim.patch("releases", "fleet", "rival", json!({ "spec": { "maxUninstalls": 1 } })).await;
            pass(MOMENT).await;
            unbind(&sim, "rival", &TARGETS).await;
            pass(MOMENT).await;
            confirm(&sim, &["fleet/rival"]).await.unwrap();
            pass(MOMENT).await;
            assert_eq!((having(&sim, "db"), having(&sim, "rival")), (TARGETS.to_vec(), vec![]));
            if is_restored {
                sim = restore(backup(&sim, &KINDS, false), sim, Duration::ZERO).await;
                pass(Duration::from_mins(10)).await;
            }
            bind(&sim, "r-1", "rival");
            pass(2 * DELAY).await;
            assert_eq!(having(&sim, "db").contains(&"r-1"), is_restored);
        });
    }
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
        pass(Duration::from_mins(10)).await;
        edit(&sim, replicas(2)).await;
        assert_eq!((having(&sim, "db"), having(&sim, "rival")), (TARGETS.to_vec(), vec![]));
        let ready = said(&sim, "Release", "rival", "Ready");
        assert!(ready.starts_with("False/Waiting") && ready.contains("confirm-removal fleet/db"), "{ready}");

        confirm(&sim, &["fleet/db"]).await.unwrap();
        assert_eq!((having(&sim, "db"), having(&sim, "rival")), (vec![], TARGETS.to_vec()));
    });
}

#[test]
fn a_rival_from_a_backup_does_not_take_over_a_workload_beside_the_one_that_it_displaces() {
    on_paused_time(|| async {
        let sim = with_rival().await;
        let mut saved = backup(&sim, &["ReleaseBinding"], false).pop().unwrap();
        saved.retain(|it| it["spec"]["releaseRef"]["name"] == "rival");
        let next =
            json!({ "uniqueName": "rival", "targetNamespace": "rival", "values": { "replicaCount": 7 } });
        add(&sim, "successor", next, &TARGETS);
        unbind(&sim, "rival", &TARGETS).await;
        pass(2 * MOMENT).await;
        assert_eq!(having(&sim, "db"), TARGETS);

        for mut object in saved {
            object["metadata"]["labels"][LABEL] = "last-night".into();
            sim.server.install(object).unwrap();
        }
        pass(Duration::from_mins(10)).await;
        assert_eq!(having(&sim, "db"), TARGETS);
        assert_eq!(workload(&sim, "r-1", "rival").unwrap()["replicaCount"], 7);

        confirm(&sim, &["fleet/db"]).await.unwrap();
        assert_eq!(having(&sim, "db"), [""; 0]);
        assert_ne!(workload(&sim, "r-1", "rival").unwrap()["replicaCount"], 7);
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
        pass(Duration::from_mins(10)).await;
        edit(&sim, replicas(2)).await;
        assert_rival_waits(&sim, "with a dependent");
        assert_eq!(having(&sim, "client"), [""; 0]);

        confirm(&sim, &["fleet/db"]).await.unwrap();
        assert_eq!((having(&sim, "rival"), having(&sim, "client")), (TARGETS.to_vec(), TARGETS.to_vec()));
    });
}

/// Changes an existing object as a restore with `--existing-resource-policy=update` does.
pub async fn overwrite(sim: &Simulation, (plural, name): (&str, &str), mut patch: Value, restore: &str) {
    patch["metadata"]["labels"][LABEL] = restore.into();
    sim.patch(plural, "fleet", name, patch).await;
}

pub fn ring(name: &str) -> Value {
    json!({ "matchLabels": { "ring": name } })
}

/// A fleet on which a Profile binds `db` to the ring `r`, and a ReleaseBinding binds it to `c-1`.
pub async fn with_database() -> Simulation {
    let sim = fleet(&TARGETS).await;
    add(&sim, "db", json!({}), &["c-1"]);
    sim.patch("releases", "fleet", "db", json!({ "metadata": { "labels": { "role": "db" } } })).await;
    let spec = json!({ "releaseRef": { "name": "db" }, "targetSelector": ring("r") });
    sim.server.install(object("Profile", "fleet", "db", spec)).unwrap();
    pass(2 * DELAY).await;
    assert_eq!(having(&sim, "db"), TARGETS);
    sim
}

#[test]
fn a_workload_that_an_overwritten_object_unbinds_waits_for_a_confirmation() {
    for (changed, patch, staying) in [
        (("profiles", "db"), json!({ "spec": { "targetSelector": ring("c") } }), &["c-1"][..]),
        (
            ("profiles", "db"),
            json!({ "spec": { "targetSelector": ring("c"), "releaseRef": { "name": "web" } } }),
            &["c-1"],
        ),
        (("targets", "r-1"), json!({ "metadata": { "labels": { "ring": "x" } } }), &["c-1", "r-2", "r-3"]),
        (("releasebindings", "c-1-db"), json!({ "spec": { "targetRef": { "name": "r-1" } } }), &TARGETS[1..]),
    ] {
        on_paused_time(move || async move {
            let sim = with_database().await;
            overwrite(&sim, changed, patch.clone(), "last-night").await;
            pass(OVER_A_DAY).await;
            assert_eq!(having(&sim, "db"), TARGETS, "{patch}");
            confirm(&sim, &["fleet/db"]).await.unwrap();
            assert_eq!(having(&sim, "db"), staying, "{patch}");
        });
    }
}

#[test]
fn a_workload_that_an_overwritten_object_displaces_waits_for_a_confirmation() {
    let excluded = |role| json!({ "matchLabels": { "role": role } });
    let spec = |spec| json!({ "spec": spec });
    // What `rival` excludes and selects before the restore. It runs beside `db` if it selects the ring `r`.
    for (role, selected, changed, patch) in [
        ("db", "x", ("releases", "rival"), spec(json!({ "targetSelector": ring("r") }))),
        ("db", "x", ("targets", "r-1"), json!({ "metadata": { "labels": { "ring": "x" } } })),
        ("cache", "r", ("releases", "rival"), spec(json!({ "antiAffinity": excluded("db") }))),
        ("cache", "r", ("releases", "db"), json!({ "metadata": { "labels": { "role": "cache" } } })),
    ] {
        let rival =
            json!({ "priority": 9, "antiAffinity": excluded(role), "targetSelector": ring(selected) });
        on_paused_time(move || async move {
            let sim = with_database().await;
            bind(&sim, "r-1", "db");
            add(&sim, "rival", rival, &[]);
            pass(MOMENT).await;
            overwrite(&sim, changed, patch.clone(), "last-night").await;
            pass(OVER_A_DAY).await;
            assert_eq!(having(&sim, "db"), TARGETS, "{patch}");
            assert!(said(&sim, "Target", "r-1", "Removing").starts_with("True/UnbindingNotSeen"), "{patch}");

            confirm(&sim, &["fleet/db", "--target", "fleet/r-1"]).await.unwrap();
            assert_eq!(having(&sim, "db"), ["c-1", "r-2", "r-3"], "{patch}");
            assert!(having(&sim, "rival").contains(&"r-1"), "{patch}");
        });
    }
}

#[test]
fn removals_need_no_confirmation_a_day_after_a_restore_until_the_next_one() {
    on_paused_time(|| async {
        let mut sim = with_database().await;
        // Only the label changes, on an object that does not lead to the ring `r`.
        overwrite(&sim, ("releasebindings", "c-1-db"), json!({}), "monday").await;
        pass(DAY.saturating_sub(DELAY)).await;
        label(&sim, "r-1", "ring", "x").await;
        pass(Duration::from_mins(15)).await;
        restart(&mut sim, "controller", "second");
        label(&sim, "r-2", "ring", "x").await;
        pass(2 * DELAY).await;
        assert_eq!(having(&sim, "db"), ["c-1", "r-1", "r-3"]);

        // A Target that joins later has nothing to do with the restore.
        join(&sim, "r-4");
        pass(MOMENT).await;
        assert!(workload(&sim, "r-4", "db").is_some());
        label(&sim, "r-4", "ring", "x").await;
        pass(2 * DELAY).await;
        assert_eq!(workload(&sim, "r-4", "db"), None);

        overwrite(&sim, ("releases", "db"), json!({}), "friday").await;
        unbind(&sim, "db", &["c-1"]).await;
        pass(2 * DELAY).await;
        assert_eq!(having(&sim, "db"), ["c-1", "r-1", "r-3"]);
    });
}

/// Why a restore only unbinds a Release days after it has begun.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Pause {
    StoppedController,
    SuspendedTarget,
    /// The restored selector matches no Target, so the Profile keeps its bindings.
    EmptySelection,
}

#[test]
fn a_restore_is_not_over_while_its_effects_are_stuck() {
    let suspend = |value| json!({ "metadata": { "annotations": { SUSPEND_ANNOTATION: value } } });
    for pause in [Pause::StoppedController, Pause::SuspendedTarget, Pause::EmptySelection] {
        on_paused_time(move || async move {
            let mut sim = with_database().await;
            overwrite(&sim, ("releases", "db"), json!({}), "friday").await;
            pass(MOMENT).await;
            match pause {
                Pause::StoppedController => sim.server.fence("controller"),
                Pause::SuspendedTarget => sim.patch("targets", "fleet", "r-1", suspend("true")).await,
                Pause::EmptySelection => {}
            }
            let selector = ring(if pause == Pause::EmptySelection { "x" } else { "c" });
            overwrite(&sim, ("profiles", "db"), json!({ "spec": { "targetSelector": selector } }), "friday")
                .await;
            pass(OVER_A_DAY).await;
            restart(&mut sim, "controller", "second");
            sim.patch("targets", "fleet", "r-1", suspend("false")).await;
            label(&sim, "c-1", "ring", "x").await;
            pass(Duration::from_mins(10)).await;
            assert_eq!(having(&sim, "db"), TARGETS, "{pause:?}");
            assert!(
                said(&sim, "Target", "r-1", "Removing").starts_with("True/UnbindingNotSeen"),
                "{pause:?}"
            );
        });
    }
}

#[test]
fn a_restore_ends_on_a_quiet_target_after_a_corrected_selector_and_after_a_late_object() {
    let is_over = |sim: &Simulation| {
        sim.server.get_object("Target", "fleet", "r-1").unwrap()["status"]["restores"][0]["over"] == true
    };
    on_paused_time(move || async move {
        let sim = with_database().await;
        let selects = |name| json!({ "spec": { "targetSelector": ring(name) } });
        // Reports would wake the Target.
        label(&sim, "r-1", SIMULATE_LABEL, "silent").await;
        overwrite(&sim, ("profiles", "db"), selects("x"), "monday").await;
        pass(OVER_A_DAY).await;
        assert!(!is_over(&sim));
        sim.patch("profiles", "fleet", "db", selects("r")).await;
        pass(Duration::from_hours(1)).await;
        assert!(is_over(&sim));

        let mut late = backed_up(&sim.server.get_object("Release", "fleet", "db").unwrap(), false);
        late["metadata"] = json!({ "namespace": "fleet", "name": "late", "labels": { LABEL: "monday" } });
        sim.server.install(late).unwrap();
        pass(MOMENT).await;
        assert!(!is_over(&sim));
        pass(OVER_A_DAY).await;
        assert!(is_over(&sim));
    });
}

#[test]
fn a_confirmation_that_a_restore_brings_back_confirms_nothing() {
    let suspend = |value| json!({ "metadata": { "annotations": { SUSPEND_ANNOTATION: value } } });
    on_paused_time(move || async move {
        let mut sim = with_database().await;
        overwrite(&sim, ("targets", "r-1"), json!({ "metadata": { "labels": { "ring": "x" } } }), "monday")
            .await;
        pass(MOMENT).await;
        sim.patch("targets", "fleet", "r-1", suspend("true")).await;
        confirm(&sim, &["fleet/db"]).await.unwrap();
        let saved =
            sim.server.get_object("Target", "fleet", "r-1").unwrap()["metadata"]["annotations"].take();
        label(&sim, "r-1", "ring", "r").await;
        pass(MOMENT).await;
        sim.patch("targets", "fleet", "r-1", suspend("false")).await;
        pass(OVER_A_DAY).await;

        let patch = json!({ "metadata": { "labels": { "ring": "x" }, "annotations": saved } });
        sim.server.fence("controller");
        overwrite(&sim, ("targets", "r-1"), patch, "monday").await;
        let early =
            confirm(&sim, &["--target", "fleet/r-1", "--identity", "db/release-db"]).await.unwrap_err();
        assert!(early.contains("Target fleet/r-1 is being restored"), "{early}");
        restart(&mut sim, "controller", "second");
        pass(MOMENT).await;
        sim.patch("targets", "fleet", "r-1", suspend("false")).await;
        pass(2 * DELAY).await;
        assert_eq!(having(&sim, "db"), TARGETS);
        confirm(&sim, &["fleet/db"]).await.unwrap();
        assert_eq!(having(&sim, "db"), ["c-1", "r-2", "r-3"]);
    });
}

/// How a Release comes back whose removal has begun.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Return {
    /// With the label of a restore, to the same Target object.
    Labelled,
    /// Without it, a while after the Target was restored.
    Late,
    /// As `Late`, when the restored Target has finished the removal.
    AfterRemoval,
    /// As `Late`, and the binding comes before the Release.
    BindingFirst,
    /// A person binds it again.
    OnPurpose,
}

#[test]
fn a_rival_that_is_restored_during_its_own_removal_displaces_nothing() {
    for way in [Return::Labelled, Return::Late, Return::AfterRemoval, Return::BindingFirst, Return::OnPurpose]
    {
        on_paused_time(move || async move {
            let mut sim = with_rival().await;
            sim.patch("releases", "fleet", "rival", json!({ "spec": { "deletionPolicy": "Keep" } })).await;
            pass(MOMENT).await;
            let mut binding =
                backed_up(&sim.server.get_object("ReleaseBinding", "fleet", "r-1-rival").unwrap(), false);
            // Without reports, the handover does not end.
            label(&sim, "r-1", SIMULATE_LABEL, "silent").await;
            pass(MOMENT).await;
            unbind(&sim, "rival", &["r-1"]).await;
            pass(MOMENT).await;
            assert_eq!(having(&sim, "db"), ["r-1"]);
            assert!(said(&sim, "Target", "r-1", "Removing").starts_with("True/Awaiting"), "{way:?}");

            let mut last = Vec::new();
            if !matches!(way, Return::Labelled | Return::OnPurpose) {
                let mut saved = backup(&sim, &KINDS, false);
                let is_last = |it: &mut Value| {
                    way == Return::BindingFirst
                        && it["spec"]["uniqueName"] == "rival"
                        && it["kind"] == "Release"
                };
                last.extend(saved.iter_mut().flat_map(|kind| kind.extract_if(.., is_last)));
                sim = restore(saved, sim, Duration::ZERO).await;
                pass(Duration::from_mins(10)).await;
                edit(&sim, replicas(2)).await;
            }
            if way == Return::AfterRemoval {
                let removing = said(&sim, "Target", "r-1", "Removing");
                let (key, value) = removing.rsplit(' ').next().unwrap().split_once('=').unwrap();
                sim.patch(
                    "targets",
                    "fleet",
                    "r-1",
                    json!({ "metadata": { "annotations": { key: value } } }),
                )
                .await;
                pass(MOMENT).await;
                assert_eq!(said(&sim, "Target", "r-1", "Removing"), "/: ");
            }
            if way == Return::Labelled {
                binding["metadata"]["labels"][LABEL] = "last-night".into();
            }
            for object in [binding].into_iter().chain(last) {
                sim.server.install(object).unwrap();
                pass(Duration::from_mins(10)).await;
            }
            if way != Return::OnPurpose {
                assert_eq!(having(&sim, "db"), ["r-1"], "{way:?}");
                confirm(&sim, &["fleet/db"]).await.unwrap();
            }
            assert_eq!((having(&sim, "db"), having(&sim, "rival")), (vec![], TARGETS.to_vec()), "{way:?}");
        });
    }
}
