//! A mistake in one Release stays small: the others are delivered, and nothing is uninstalled by accident.

use std::time::Duration;

use clap::Parser as _;
use oci_embedded::Fault;
use serde_json::{Value, json};
use solar_controller::cli::dev::cluster::{SimulatedCluster, StoredCharts};
use solar_controller::cli::steer::confirm_removal;
use solar_controller::cli::{Cli, Command};
use test_support::fleet::{MOMENT, broken, counts, edit, fleet, join, reason, replicas, stages};
use test_support::scene::{HERE, kill_and_start, object, pass};
use test_support::{Simulation, on_paused_time, options};

pub const TARGETS: [&str; 4] = ["c-1", "r-1", "r-2", "r-3"];

/// Creates a Release whose unique name is its name, and binds it to `targets`.
pub fn add(sim: &Simulation, name: &str, more: Value, targets: &[&str]) {
    let mut spec =
        json!({ "componentVersionRef": { "name": "web-1" }, "uniqueName": name, "targetNamespace": name });
    json_patch::merge(&mut spec, &more);
    sim.server.install(object("Release", "fleet", name, spec)).unwrap();
    for target in targets {
        bind(sim, target, name);
    }
}

pub fn bind(sim: &Simulation, target: &str, release: &str) {
    let spec = json!({ "targetRef": { "name": target }, "releaseRef": { "name": release } });
    sim.server.install(object("ReleaseBinding", "fleet", &format!("{target}-{release}"), spec)).unwrap();
}

pub async fn unbind(sim: &Simulation, release: &str, targets: &[&str]) {
    for target in targets {
        sim.delete(&format!("{HERE}/releasebindings/{target}-{release}")).await;
    }
}

/// Returns the values of a workload in the newest chart of a Target.
pub fn workload(sim: &Simulation, target: &str, name: &str) -> Option<Value> {
    let target = sim.server.get_object("Target", "fleet", target)?;
    let mut cluster = SimulatedCluster::default();
    cluster.install(target["status"]["chartURL"].as_str()?, &StoredCharts(vec![&sim.store]));
    cluster.model().workloads().find(|it| it.unique_name == name).map(|it| Value::clone(&it.values))
}

pub fn having(sim: &Simulation, name: &str) -> Vec<&'static str> {
    TARGETS.into_iter().filter(|target| workload(sim, target, name).is_some()).collect()
}

pub fn said(sim: &Simulation, kind: &str, name: &str, type_: &str) -> String {
    let (status, reason, message) = sim.condition(kind, "fleet", name, type_).unwrap_or_default();
    format!("{status}/{reason}: {message}")
}

pub async fn confirm(sim: &Simulation, arguments: &[&str]) -> Result<Vec<String>, String> {
    let line = [&["solar-controller", "confirm-removal"], arguments].concat();
    let Command::ConfirmRemoval(args) = Cli::parse_from(line).command else { unreachable!() };
    args.check()?;
    let mut printed = Vec::new();
    confirm_removal::execute(&args, &sim.client, |line| printed.push(line.to_owned())).await?;
    pass(MOMENT).await;
    Ok(printed)
}

/// A fleet with the usual removal delay, on which `db` runs beside `web`.
async fn with_database(more: Value) -> Simulation {
    let mut sim = fleet(&TARGETS).await;
    restart(&mut sim, "controller", "second");
    add(&sim, "db", more, &TARGETS);
    pass(MOMENT).await;
    assert_eq!(having(&sim, "db"), TARGETS);
    sim
}

pub fn restart(sim: &mut Simulation, old: &str, new: &str) {
    let mut options = options();
    options.target.removal_delay = DELAY;
    kill_and_start(sim, old, new, options);
}

pub const DELAY: Duration = Duration::from_mins(2);

#[test]
fn each_mistake_holds_its_release_without_writes_and_lets_the_other_one_through() {
    for (mistake, cause) in [
        (json!({ "componentVersionRef": { "name": "web-9" } }), "web-9"),
        (
            json!({ "chart": { "url": "oci://127.0.0.1:5000/none", "version": "1.0.0" }, "componentVersionRef": null }),
            "none",
        ),
        (json!({ "dependsOn": [{ "name": "databse" }] }), "databse"),
        (json!({ "targetNamespace": "moved" }), "spec.targetNamespace"),
        (json!({ "valuesFromTarget": [{ "from": "userdata.domian", "to": "host" }] }), "domian"),
        (json!({ "helm": { "patches": [{ "patch": "spec: {}" }] } }), "patches"),
        (json!({ "helm": { "releaseName": "other" } }), "releaseName"),
    ] {
        on_paused_time(move || async move {
            let sim = fleet(&["r-1"]).await;
            add(&sim, "db", json!({ "values": { "size": 1 } }), &["r-1"]);
            pass(MOMENT).await;
            let mut change = mistake.clone();
            change["values"] = json!({ "size": 2 });
            sim.patch("releases", "fleet", "db", json!({ "spec": change })).await;
            edit(&sim, replicas(2)).await;

            assert_eq!(workload(&sim, "r-1", "web").unwrap()["replicaCount"], 2, "{mistake}");
            assert_eq!(workload(&sim, "r-1", "db"), Some(json!({ "size": 1 })), "{mistake}");
            let ready = said(&sim, "Release", "db", "Ready");
            assert!(ready.starts_with("False/") && ready.contains(cause), "{mistake}: {ready}");
            assert!(said(&sim, "Target", "r-1", "Ready").starts_with("False/"), "{mistake}");
            let installed = said(&sim, "Target", "r-1", "Installed");
            assert!(installed.starts_with("False/") && installed.contains("db"), "{mistake}: {installed}");
            assert_eq!(reason(&sim, "Installed"), "UpToDate", "{mistake}");

            pass(Duration::from_mins(5)).await;
            let writes = || {
                let requests = sim.server.requests().into_iter();
                // A failed lookup is repeated, and its Component says when.
                requests
                    .filter(|it| {
                        &*it.actor == "controller" && it.verb.is_write() && &*it.resource != "components"
                    })
                    .count()
            };
            let before = writes();
            pass(Duration::from_hours(1)).await;
            assert_eq!(writes(), before, "{mistake}: {}", sim.describe());
        });
    }
}

#[test]
fn the_mistake_of_a_neighbour_does_not_withdraw_a_revision() {
    on_paused_time(|| async {
        let sim = fleet(&TARGETS).await;
        let mut rollout = stages(json!({ "soak": "1m" }), json!({}));
        rollout["rollout"]["undoAfter"] = "10s".into();
        edit(&sim, rollout).await;
        add(&sim, "zoo", json!({ "dependsOn": [{ "name": "nothing" }] }), &TARGETS);
        edit(&sim, replicas(2)).await;
        pass(Duration::from_mins(3)).await;
        assert_eq!((reason(&sim, "RolledOut"), counts(&sim)), ("Complete".to_owned(), vec![2; 4]));
    });
}

#[test]
fn a_second_release_of_a_chart_says_that_it_needs_a_unique_name() {
    on_paused_time(|| async {
        let sim = fleet(&["r-1"]).await;
        add(&sim, "copy", json!({ "uniqueName": "web" }), &["r-1"]);
        pass(MOMENT).await;
        let ready = said(&sim, "Release", "copy", "Ready");
        assert!(ready.starts_with("False/NotAccepted") && ready.contains("spec.uniqueName"), "{ready}");
        assert!(said(&sim, "Release", "web", "Ready").starts_with("True/"));
    });
}

#[test]
fn a_release_that_runs_on_some_targets_is_not_ready_while_another_has_its_name_on_the_rest() {
    for (rival, expected) in [
        (json!({ "uniqueName": "db" }), "False/NotAccepted: On Target fleet/r-2: "),
        // These two leave it out on purpose.
        (json!({ "uniqueName": "db", "priority": 1 }), "True/"),
        (json!({ "antiAffinity": { "matchLabels": { "role": "db" } } }), "True/"),
    ] {
        on_paused_time(move || async move {
            let sim = fleet(&["r-1", "r-2"]).await;
            add(&sim, "rival", rival.clone(), &["r-2"]);
            add(&sim, "db", json!({}), &["r-1"]);
            sim.patch("releases", "fleet", "db", json!({ "metadata": { "labels": { "role": "db" } } })).await;
            pass(MOMENT).await;
            bind(&sim, "r-2", "db");
            pass(MOMENT).await;
            assert!(said(&sim, "ReleaseBinding", "r-2-db", "Accepted").starts_with("False/"), "{rival}");
            let ready = said(&sim, "Release", "db", "Ready");
            assert!(ready.starts_with(expected), "{rival}: {ready}");
            assert!(said(&sim, "Release", "rival", "Ready").starts_with("True/"), "{rival}");

            unbind(&sim, "db", &["r-2"]).await;
            pass(MOMENT).await;
            assert!(said(&sim, "Release", "db", "Ready").starts_with("True/"), "{rival}");
        });
    }
}

#[test]
fn a_removal_beyond_the_limit_survives_the_release_and_a_restart_and_needs_a_confirmation() {
    on_paused_time(|| async {
        let mut sim = with_database(json!({ "maxUninstalls": 2 })).await;
        unbind(&sim, "db", &TARGETS).await;
        sim.delete(&format!("{HERE}/releases/db")).await;
        pass(2 * DELAY).await;
        restart(&mut sim, "second", "third");
        pass(Duration::from_hours(2)).await;
        assert_eq!(having(&sim, "db"), TARGETS);
        let removing = said(&sim, "Target", "r-1", "Removing");
        assert!(
            removing.starts_with("True/TooManyUninstalls") && removing.contains("confirm-removal fleet/db"),
            "{removing}"
        );
        edit(&sim, replicas(2)).await;
        assert_eq!(workload(&sim, "r-1", "web").unwrap()["replicaCount"], 2);

        assert_eq!(confirm(&sim, &["fleet/db", "--dry-run"]).await.unwrap().len(), 5);
        confirm(&sim, &["fleet/db", "--target", "fleet/r-1"]).await.unwrap();
        assert_eq!(having(&sim, "db"), ["c-1", "r-2", "r-3"]);
        assert_eq!(
            confirm(&sim, &["fleet/db"]).await.unwrap().last().unwrap(),
            "The removal from 3 Targets is confirmed."
        );
        assert_eq!(having(&sim, "db"), [""; 0]);
        assert!(sim.server.objects("Target").all(|it| !it["metadata"].to_string().contains("removal.solar")));
    });
}

#[test]
fn removals_count_for_an_hour_and_a_new_binding_ends_the_wait() {
    on_paused_time(|| async {
        let sim = with_database(json!({ "maxUninstalls": "25%" })).await;
        for target in ["r-1", "r-2"] {
            unbind(&sim, "db", &[target]).await;
            pass(2 * DELAY).await;
        }
        assert_eq!(having(&sim, "db"), ["c-1", "r-2", "r-3"]);
        assert!(said(&sim, "Release", "db", "Ready").starts_with("False/RemovalUnconfirmed"));

        bind(&sim, "r-2", "db");
        sim.patch("releases", "fleet", "db", json!({ "spec": { "maxUninstalls": 1 } })).await;
        pass(Duration::from_hours(1)).await;
        assert!(said(&sim, "Release", "db", "Ready").starts_with("True/"));
        unbind(&sim, "db", &["r-2"]).await;
        pass(2 * DELAY).await;
        assert_eq!(having(&sim, "db"), ["c-1", "r-3"]);
    });
}

#[test]
fn a_displacement_that_is_undone_before_its_chart_is_pushed_keeps_the_workload() {
    on_paused_time(|| async {
        let sim = with_database(json!({})).await;
        sim.patch("releases", "fleet", "db", json!({ "metadata": { "labels": { "role": "db" } } })).await;
        sim.store.set_faults(|it| {
            if it.repository.contains("bootstrap") { Fault::status(503, "") } else { Fault::None }
        });
        add(
            &sim,
            "rival",
            json!({ "priority": 9, "antiAffinity": { "matchLabels": { "role": "db" } } }),
            &["r-1"],
        );
        pass(DELAY + MOMENT).await;
        unbind(&sim, "rival", &["r-1"]).await;
        pass(Duration::from_secs(2)).await;
        sim.store.set_faults(|_| Fault::None);
        for _ in 0..60 {
            pass(Duration::from_secs(5)).await;
            assert_eq!(having(&sim, "db"), TARGETS);
        }
        assert_eq!(having(&sim, "rival"), [""; 0]);
    });
}

#[test]
fn a_wrong_limit_or_confirmation_removes_nothing_and_is_named() {
    on_paused_time(|| async {
        let sim = with_database(json!({})).await;
        sim.patch("releases", "fleet", "db", json!({ "spec": { "maxUninstalls": -1 } })).await;
        unbind(&sim, "db", &["r-1"]).await;
        let annotations = json!({ "removal.solar.opendefense.cloud/db": "true" });
        sim.patch("targets", "fleet", "r-1", json!({ "metadata": { "annotations": annotations } })).await;
        pass(3 * DELAY).await;
        let settings = said(&sim, "Release", "db", "SettingsValid");
        assert!(settings.starts_with("False/") && settings.contains("spec.maxUninstalls"), "{settings}");
        let removing = said(&sim, "Target", "r-1", "Removing");
        assert!(
            removing.starts_with("True/InvalidConfirmation") && removing.contains("cloud/db"),
            "{removing}"
        );

        for (arguments, cause) in [
            (&["fleet/bd"][..], "no Target waits"),
            (&["fleet/db", "--target", "fleet/r-2"], "does not wait"),
            (&["fleet/db", "--target", "fleet/r-9"], "does not exist"),
            (&["--target", "fleet/r-1", "--identity", "db"], "is not an identity"),
        ] {
            let refusal = confirm(&sim, arguments).await.unwrap_err();
            assert!(refusal.contains(cause), "{arguments:?}: {refusal}");
        }
        assert_eq!(having(&sim, "db"), TARGETS);
    });
}

#[test]
fn a_misspelt_reference_keeps_the_workload_that_it_may_mean() {
    on_paused_time(|| async {
        let sim = with_database(json!({})).await;
        sim.patch(
            "releasebindings",
            "fleet",
            "r-1-db",
            json!({ "spec": { "releaseRef": { "name": "bd" } } }),
        )
        .await;
        pass(10 * DELAY).await;
        edit(&sim, replicas(2)).await;
        assert_eq!(workload(&sim, "r-1", "web").unwrap()["replicaCount"], 2);
        assert_eq!(having(&sim, "db"), TARGETS);
        assert!(said(&sim, "Target", "r-1", "Removing").starts_with("True/MaybeBound"));
    });
}

#[test]
fn a_staged_first_installation_stops_at_the_canary_and_its_correction_reaches_everyone() {
    on_paused_time(|| async {
        let sim = fleet(&["x-1"]).await;
        unbind(&sim, "web", &["x-1"]).await;
        sim.delete(&format!("{HERE}/releases/web")).await;
        pass(MOMENT).await;
        let mut spec = stages(json!({ "soak": "1m" }), json!({}));
        json_patch::merge(&mut spec, &json!({ "rollout": { "firstInstall": "Staged", "undoAfter": "10s" } }));
        json_patch::merge(&mut spec, &broken(1));
        add(&sim, "web", spec, &[]);
        // The canary is bound last.
        for target in TARGETS.into_iter().rev() {
            join(&sim, target);
            pass(Duration::from_secs(2)).await;
        }
        pass(Duration::from_mins(10)).await;
        assert_eq!((reason(&sim, "RolledOut"), having(&sim, "web")), ("Withdrawn".to_owned(), vec!["c-1"]));

        edit(&sim, replicas(2)).await;
        assert_eq!(having(&sim, "web"), ["c-1"]);
        pass(Duration::from_mins(3)).await;
        assert_eq!((reason(&sim, "RolledOut"), counts(&sim)), ("Complete".to_owned(), vec![2, 2, 2, 2, 0]));
    });
}

#[test]
fn a_typo_in_the_release_or_in_its_dependency_does_not_stop_an_undo() {
    for mistyped in ["web", "db"] {
        on_paused_time(move || async move {
            let sim = with_database(json!({})).await;
            let mut spec = stages(json!({}), json!({}));
            json_patch::merge(
                &mut spec,
                &json!({ "dependsOn": [{ "name": "db" }], "rollout": { "undoAfter": "1m" } }),
            );
            edit(&sim, spec).await;
            edit(&sim, broken(2)).await;
            assert_eq!(workload(&sim, "c-1", "web").unwrap()["replicaCount"], 2);
            sim.patch(
                "releases",
                "fleet",
                mistyped,
                json!({ "spec": { "componentVersionRef": { "name": "web-9" } } }),
            )
            .await;
            pass(Duration::from_mins(3)).await;
            assert_eq!(reason(&sim, "RolledOut"), "Withdrawn", "{mistyped}");
            assert_eq!(workload(&sim, "c-1", "web").unwrap()["replicaCount"], 1, "{mistyped}");
        });
    }
}

#[test]
fn a_release_whose_successor_is_held_is_not_ready() {
    on_paused_time(|| async {
        let sim = with_database(json!({})).await;
        let next = json!({ "uniqueName": "db", "targetNamespace": "db", "priority": 9, "dependsOn": [{ "name": "nothing" }] });
        add(&sim, "next", next, &["r-1"]);
        pass(MOMENT).await;
        let ready = said(&sim, "Release", "db", "Ready");
        assert!(
            ready.starts_with("False/Waiting") && ready.contains("gives way to Release fleet/next"),
            "{ready}"
        );
    });
}

#[test]
fn suspended_targets_count_against_the_limit() {
    on_paused_time(|| async {
        let sim = with_database(json!({ "maxUninstalls": 1 })).await;
        let suspended =
            json!({ "metadata": { "annotations": { "solar.opendefense.cloud/suspend": "true" } } });
        sim.patch("targets", "fleet", "r-2", suspended).await;
        unbind(&sim, "db", &["r-1", "r-2"]).await;
        pass(2 * DELAY).await;
        assert_eq!(having(&sim, "db"), TARGETS);
    });
}

#[test]
fn an_anti_affinity_that_is_too_wide_only_holds_its_own_release() {
    on_paused_time(|| async {
        let sim = with_database(json!({})).await;
        edit(&sim, json!({ "antiAffinity": { "matchExpressions": [{ "key": "tier", "operator": "DoesNotExist" }] } })).await;
        sim.patch("releases", "fleet", "db", json!({ "spec": { "values": { "size": 2 } } })).await;
        pass(2 * DELAY).await;
        assert_eq!(workload(&sim, "r-1", "db"), Some(json!({ "size": 2 })));
        assert_eq!(having(&sim, "web"), TARGETS);
        let ready = said(&sim, "Release", "web", "Ready");
        assert!(ready.starts_with("False/") && ready.contains("spec.antiAffinity"), "{ready}");
    });
}

#[test]
fn a_new_release_cannot_replace_the_namespace_labels_of_a_held_one() {
    on_paused_time(|| async {
        let labelled =
            |level| json!({ "targetNamespace": "db", "helm": { "namespaceLabels": { "enforce": level } } });
        let sim = with_database(labelled("privileged")).await;
        let version = |name| json!({ "spec": { "componentVersionRef": { "name": name } } });
        sim.patch("releases", "fleet", "db", version("web-9")).await;
        pass(MOMENT).await;
        add(&sim, "new", labelled("restricted"), &["r-1"]);
        pass(MOMENT).await;
        sim.patch("releases", "fleet", "db", version("web-1")).await;
        pass(MOMENT).await;
        assert!(said(&sim, "Release", "db", "Ready").starts_with("True/"));
        assert!(said(&sim, "Release", "new", "Ready").contains("different values for the label enforce"));
        assert_eq!(having(&sim, "new"), [""; 0]);
    });
}

#[test]
fn a_removal_with_a_wrong_limit_can_be_confirmed_after_its_release_is_gone() {
    on_paused_time(|| async {
        let sim = with_database(json!({ "maxUninstalls": -1 })).await;
        unbind(&sim, "db", &TARGETS).await;
        sim.delete(&format!("{HERE}/releases/db")).await;
        pass(2 * DELAY).await;
        assert_eq!(having(&sim, "db"), TARGETS);
        confirm(&sim, &["fleet/db"]).await.unwrap();
        assert_eq!(having(&sim, "db"), [""; 0]);
    });
}

#[test]
fn suspending_its_target_does_not_make_a_held_release_ready() {
    on_paused_time(|| async {
        let sim = fleet(&["r-1"]).await;
        edit(&sim, json!({ "targetNamespace": "moved" })).await;
        let suspended =
            json!({ "metadata": { "annotations": { "solar.opendefense.cloud/suspend": "true" } } });
        sim.patch("targets", "fleet", "r-1", suspended).await;
        pass(MOMENT).await;
        assert_eq!(reason(&sim, "Ready"), "Held");
    });
}

#[test]
fn a_staged_copy_of_a_release_is_refused_once() {
    on_paused_time(|| async {
        let sim = fleet(&["c-1", "r-1"]).await;
        let mut copy = stages(json!({}), json!({}));
        json_patch::merge(
            &mut copy,
            &json!({ "uniqueName": "web", "rollout": { "firstInstall": "Staged" } }),
        );
        add(&sim, "copy", copy, &["c-1", "r-1"]);
        pass(Duration::from_mins(2)).await;
        let writes = || {
            sim.server.requests().iter().filter(|it| &*it.actor == "controller" && it.verb.is_write()).count()
        };
        let before = writes();
        pass(Duration::from_mins(2)).await;
        assert_eq!(writes(), before, "{}", sim.describe());
        assert!(said(&sim, "ReleaseBinding", "c-1-copy", "Accepted").starts_with("False/UniqueNameTaken"));
    });
}
