//! The controller removes the label of a restore after a day, so that it notices the next one under any name.

use std::time::Duration;

use kube_embedded::{Fault, FaultPlan, Verb};
use serde_json::{Value, json};
use solar_api::names::SUSPEND_ANNOTATION;
use test_support::fleet::MOMENT;
use test_support::scene::{kill_and_start, object, pass};
use test_support::{Simulation, on_paused_time, options};

use crate::stories::backups::{DAY, LABEL, OVER_A_DAY, overwrite, ring, with_database};
use crate::stories::mistakes::{DELAY, TARGETS, add, confirm, having, restart, said, unbind};

const HOUR: Duration = Duration::from_hours(1);
const KINDS: [&str; 5] = ["Target", "Release", "ReleaseBinding", "Profile", "ReferenceGrant"];

/// Returns the kinds of the objects that have the label `key`.
fn with_label(sim: &Simulation, key: &str) -> Vec<&'static str> {
    let has_it = |kind: &&str| sim.server.objects(kind).any(|it| it["metadata"]["labels"][key].is_string());
    KINDS.into_iter().filter(has_it).collect()
}

/// Returns the namespaces of the restores that are not over for the Target `r-1`.
fn open(sim: &Simulation) -> Vec<Value> {
    let target = sim.server.get_object("Target", "fleet", "r-1").unwrap();
    let restores = target["status"]["restores"].as_array().into_iter().flatten();
    restores.filter(|it| it["over"] != true).map(|it| it["namespace"].clone()).collect()
}

fn has_warning(sim: &Simulation, text: &str) -> bool {
    let mut events = sim.server.objects("Event");
    events.any(|it| it["reason"] == "RestoreNotOver" && it.to_string().contains(text))
}

fn install_restored(sim: &Simulation, mut object: Value) {
    object["metadata"]["labels"][LABEL] = "nightly".into();
    sim.server.install(object).unwrap();
}

fn add_shop(sim: &Simulation) {
    let namespace = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "shop" } });
    sim.server.install(namespace).unwrap();
}

/// Lets the Profiles of `shop` select the Targets of `fleet`.
fn grant() -> Value {
    let from = ["Profile", "ReleaseBinding"]
        .map(|kind| json!({ "group": solar_api::GROUP, "kind": kind, "namespace": "shop" }));
    let spec = json!({ "from": from, "to": [{ "group": solar_api::GROUP, "kind": "Target" }] });
    object("ReferenceGrant", "fleet", "shop", spec)
}

/// Binds the Release `shop/cart` to the Target `r-1` in `namespace`.
fn binding_to(namespace: &str) -> Value {
    let spec =
        json!({ "targetRef": { "name": "r-1", "namespace": namespace }, "releaseRef": { "name": "cart" } });
    object("ReleaseBinding", "shop", "cart", spec)
}

/// Refuses the controller's requests with this verb for this kind and subresource, if the name begins with `name`.
fn forbid(
    sim: &Simulation,
    verb: Verb,
    (kind, subresource): (&'static str, &'static str),
    name: &'static str,
) {
    sim.server.set_faults(FaultPlan::new().decide(move |it| {
        let is_meant = it.verb == verb && &*it.kind == kind && &*it.subresource == subresource;
        if is_meant && it.name.starts_with(name) && &*it.actor == "controller" {
            let (reason, message) = ("Forbidden".to_owned(), "a policy says no".to_owned());
            Fault::Status { code: 403, reason, message, retry_after: None }
        } else {
            Fault::None
        }
    }));
}

async fn suspend(sim: &Simulation, value: &str) {
    let patch = json!({ "metadata": { "annotations": { SUSPEND_ANNOTATION: value } } });
    sim.patch("targets", "fleet", "r-1", patch).await;
}

#[test]
fn a_restore_that_is_run_again_and_only_removes_a_field_uninstalls_nothing() {
    for is_stopped in [false, true] {
        on_paused_time(move || async move {
            let mut sim = with_database().await;
            overwrite(&sim, ("targets", "r-1"), json!({}), "nightly").await;
            pass(OVER_A_DAY).await;
            assert!(open(&sim).is_empty());

            if is_stopped {
                sim.server.fence("controller");
            }
            let without_ring = json!({ "metadata": { "labels": { "ring": null } } });
            overwrite(&sim, ("targets", "r-1"), without_ring, "nightly").await;
            pass(OVER_A_DAY).await;
            restart(&mut sim, "controller", "second");
            pass(OVER_A_DAY).await;
            assert_eq!(having(&sim, "db"), TARGETS);
            let removing = said(&sim, "Target", "r-1", "Removing");
            assert!(removing.contains("(a restore in fleet is not over)"), "{removing}");

            confirm(&sim, &["fleet/db"]).await.unwrap();
            assert_eq!(having(&sim, "db"), ["c-1", "r-2", "r-3"]);
        });
    }
}

#[test]
fn the_label_goes_after_a_day_without_a_new_chart() {
    on_paused_time(|| async {
        let mut sim = with_database().await;
        let charts = |sim: &Simulation| -> Vec<_> {
            sim.server.objects("Target").map(|it| it["status"]["chartURL"].clone()).collect()
        };
        let before = charts(&sim);
        sim.server.install(grant()).unwrap();
        for changed in [
            ("targets", "r-1"),
            ("releases", "db"),
            ("releasebindings", "c-1-db"),
            ("profiles", "db"),
            ("referencegrants", "shop"),
        ] {
            let of_backup = json!({ "metadata": { "labels": { "velero.io/backup-name": "daily" } } });
            overwrite(&sim, changed, of_backup, "nightly").await;
        }
        pass(DAY / 2).await;
        restart(&mut sim, "controller", "second");
        pass((DAY / 2).saturating_sub(DELAY)).await;
        assert_eq!(with_label(&sim, LABEL), KINDS);
        pass(2 * DELAY).await;
        assert_eq!(with_label(&sim, LABEL), [""; 0]);
        assert_eq!(with_label(&sim, "velero.io/backup-name"), KINDS);
        pass(HOUR).await;
        assert_eq!((open(&sim), charts(&sim)), (vec![], before));
    });
}

#[test]
fn a_restore_stays_open_and_says_why_while_a_write_is_refused() {
    for (refused, name, staying, cause) in [
        (("Profile", ""), "db", &["Profile"][..], "a policy says no"),
        (("Target", "status"), "r-3", &["Release", "Profile"], "until Target fleet/r-3 lists it"),
    ] {
        on_paused_time(move || async move {
            let sim = with_database().await;
            forbid(&sim, Verb::Patch, refused, name);
            for plural in ["releases", "profiles"] {
                overwrite(&sim, (plural, "db"), json!({}), "nightly").await;
            }
            pass(OVER_A_DAY + MOMENT).await;
            assert_eq!((&with_label(&sim, LABEL)[..], open(&sim)), (staying, vec![json!("fleet")]));
            assert!(has_warning(&sim, cause), "{cause}");

            sim.server.set_faults(FaultPlan::new());
            pass(2 * HOUR).await;
            assert_eq!((with_label(&sim, LABEL), open(&sim)), (vec![], vec![]), "{refused:?}");
        });
    }
}

#[test]
fn the_label_stays_for_a_target_that_is_not_watched_and_keeps_no_other_restore_open() {
    on_paused_time(|| async {
        let mut sim = with_database().await;
        let mut options = options();
        options.target.watched = Some(vec!["fleet".into(), "shop".into()]);
        kill_and_start(&mut sim, "controller", "second", options);
        sim.server.install(grant()).unwrap();
        add_shop(&sim);
        install_restored(&sim, binding_to("fleet"));
        let mut far = binding_to("far");
        far["metadata"]["name"] = "far".into();
        install_restored(&sim, far);
        overwrite(&sim, ("releases", "db"), json!({}), "nightly").await;
        pass(OVER_A_DAY + HOUR).await;
        assert_eq!((with_label(&sim, LABEL), open(&sim)), (vec!["ReleaseBinding"], vec![json!("shop")]));
        assert!(has_warning(&sim, "until Target far/r-1 lists it"));
    });
}

#[test]
fn the_restore_of_a_team_without_a_grant_ends() {
    on_paused_time(|| async {
        let sim = with_database().await;
        add_shop(&sim);
        install_restored(&sim, binding_to("fleet"));
        pass(HOUR).await;
        assert_eq!(open(&sim), ["shop"]);
        pass(DAY).await;
        assert_eq!((with_label(&sim, LABEL), open(&sim)), (vec![], vec![]));
    });
}

#[test]
fn a_restored_rival_whose_binding_is_refused_for_days_displaces_nothing() {
    on_paused_time(|| async {
        let sim = with_database().await;
        add(
            &sim,
            "rival",
            json!({ "priority": 9, "antiAffinity": { "matchLabels": { "role": "db" } } }),
            &[],
        );
        forbid(&sim, Verb::Create, ("ReleaseBinding", ""), "");
        let spec = json!({ "releaseRef": { "name": "rival" }, "targetSelector": ring("r") });
        install_restored(&sim, object("Profile", "fleet", "rival", spec));
        pass(OVER_A_DAY).await;
        sim.server.set_faults(FaultPlan::new());
        pass(HOUR).await;
        assert_eq!((having(&sim, "db"), having(&sim, "rival")), (TARGETS.to_vec(), vec![]));
        confirm(&sim, &["fleet/db"]).await.unwrap();
        assert_eq!(having(&sim, "rival"), TARGETS[1..]);
    });
}

#[test]
fn a_workload_that_is_selected_by_the_label_stays_when_the_label_goes() {
    on_paused_time(|| async {
        let sim = with_database().await;
        overwrite(&sim, ("targets", "r-1"), json!({}), "nightly").await;
        add(&sim, "drill", json!({}), &["c-1"]);
        let selector = json!({ "matchLabels": { LABEL: "nightly" } });
        let spec = json!({ "releaseRef": { "name": "drill" }, "targetSelector": selector });
        sim.server.install(object("Profile", "fleet", "drill", spec)).unwrap();
        pass(OVER_A_DAY).await;
        assert_eq!((with_label(&sim, LABEL), having(&sim, "drill")), (vec![], vec!["c-1", "r-1"]));
        assert_eq!(open(&sim), ["fleet"]);

        // The other Targets are not affected.
        unbind(&sim, "drill", &["c-1"]).await;
        pass(2 * DELAY).await;
        assert_eq!(having(&sim, "drill"), ["r-1"]);
    });
}

#[test]
fn a_confirmation_counts_after_the_label_has_gone_if_it_counted_before() {
    for is_from_backup in [false, true] {
        on_paused_time(move || async move {
            let sim = with_database().await;
            let moved = json!({ "metadata": { "labels": { "ring": "x" } } });
            overwrite(&sim, ("targets", "r-1"), moved, "monday").await;
            pass(if is_from_backup { OVER_A_DAY } else { MOMENT }).await;
            suspend(&sim, "true").await;
            confirm(&sim, &["fleet/db"]).await.unwrap();
            if is_from_backup {
                overwrite(&sim, ("targets", "r-1"), json!({}), "friday").await;
            }
            pass(OVER_A_DAY).await;
            assert_eq!(with_label(&sim, LABEL), [""; 0]);
            suspend(&sim, "false").await;
            pass(2 * DELAY).await;
            assert_eq!(having(&sim, "db").contains(&"r-1"), is_from_backup);
        });
    }
}

#[test]
fn a_label_that_a_tool_keeps_applying_is_removed_once_an_hour() {
    on_paused_time(|| async {
        let mut sim = with_database().await;
        restart(&mut sim, "controller", "second");
        overwrite(&sim, ("releases", "db"), json!({}), "nightly").await;
        pass(DAY.saturating_sub(DELAY)).await;
        let mut repairs = 0;
        for _ in 0..150 {
            pass(Duration::from_mins(1)).await;
            if with_label(&sim, LABEL).is_empty() {
                repairs += 1;
                overwrite(&sim, ("releases", "db"), json!({}), "nightly").await;
            }
        }
        assert_eq!((repairs, open(&sim)), (3, vec![json!("fleet")]));
    });
}
