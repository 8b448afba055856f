//! Names, dependencies and deletion policies of workloads: what the bootstrap charts contain, and when.

use std::time::Duration;

use kube_embedded::{Fault, FaultPlan};
use serde_json::{Value, json};
use solar_api::names::{CONFIRM_REMOVAL_ANNOTATION, SUSPEND_ANNOTATION};
use solar_controller::agent;
use solar_core::naming::object::ObjectName;
use test_support::scene::{HERE, kill_and_start, object, pass, ready};
use test_support::{Simulation, on_paused_time, options};

/// Longer than every delay, and shorter than the time after which a cluster counts as silent.
const LONG: Duration = Duration::from_mins(3);

/// Binds a new Release with these further fields to the Target `one`.
fn bind(sim: &Simulation, name: &str, mut spec: Value) {
    spec["componentVersionRef"] = json!({ "name": "web-1" });
    (spec["uniqueName"], spec["targetNamespace"]) = (name.into(), "web".into());
    sim.server.install(object("Release", "fleet", name, spec)).unwrap();
    bind_again(sim, name);
}

fn bind_again(sim: &Simulation, name: &str) {
    let spec = json!({ "targetRef": { "name": "one" }, "releaseRef": { "name": name } });
    sim.server.install(object("ReleaseBinding", "fleet", &format!("one-{name}"), spec)).unwrap();
}

async fn unbind(sim: &Simulation, name: &str) {
    sim.delete(&format!("{HERE}/releasebindings/one-{name}")).await;
}

async fn edit(sim: &Simulation, name: &str, spec: Value) {
    sim.patch("releases", "fleet", name, json!({ "spec": spec })).await;
    pass(LONG).await;
}

fn version(sim: &Simulation) -> i64 {
    sim.server.get_object("Target", "fleet", "one").unwrap()["status"]["bootstrapVersion"].as_i64().unwrap()
}

/// The entries of the newest bootstrap chart.
fn entries(sim: &Simulation) -> Value {
    let tag = format!("v0.0.{}", version(sim));
    let task = sim.server.objects("RenderTask").find(|task| task["spec"]["tag"] == tag).unwrap();
    task["spec"]["bootstrap"]["input"]["releases"].clone()
}

/// The names in the newest bootstrap chart, each with the step of its removal.
fn chart(sim: &Simulation) -> String {
    let entries = entries(sim);
    let described = entries.as_object().unwrap().iter().map(|(name, entry)| {
        entry["removal"]["step"].as_str().map_or_else(|| name.clone(), |step| format!("{name}:{step}"))
    });
    described.collect::<Vec<_>>().join(" ")
}

/// Reason and message of a condition of the Target; empty without one.
fn said(sim: &Simulation, type_: &str) -> String {
    sim.condition("Target", "fleet", "one", type_).map(|it| format!("{}: {}", it.1, it.2)).unwrap_or_default()
}

/// Reports a bootstrap version with these releases. A name that ends in `!` is handed over.
async fn report(sim: &Simulation, version: i64, releases: &[&str]) {
    let entry = |name: &&str| json!({ "name": name.trim_end_matches('!'), "state": "Installing", "isHandedOver": name.ends_with('!') });
    let spec = json!({
        "observedAt": sim.running.app.clock.wall(),
        "bootstrapVersion": version,
        "bootstrap": { "name": "bootstrap", "state": "Installing" },
        "releases": releases.iter().map(entry).collect::<Vec<_>>(),
    });
    let name = ObjectName::new("fleet", "one");
    agent::store(&sim.client, &name, serde_json::from_value(spec).unwrap()).await.unwrap();
    pass(LONG).await;
}

async fn confirm(sim: &Simulation, value: &str) {
    let annotations = json!({ CONFIRM_REMOVAL_ANNOTATION: value });
    sim.patch("targets", "fleet", "one", json!({ "metadata": { "annotations": annotations } })).await;
    pass(LONG).await;
}

fn after(name: &str) -> Value {
    json!({ "dependsOn": [{ "name": name }] })
}

#[test]
fn a_missing_dependency_or_a_cycle_is_named_and_the_last_chart_stays() {
    on_paused_time(|| async {
        let sim = ready().await;
        bind(&sim, "shop", after("db"));
        pass(LONG).await;
        assert!(
            said(&sim, "Ready").starts_with("MissingDependencies: Missing: Release fleet/shop depends on db")
        );
        bind(&sim, "db", after("shop"));
        pass(LONG).await;
        assert!(said(&sim, "Ready").contains("cycle, fleet/db -> fleet/shop -> fleet/db"));
        assert_eq!(chart(&sim), "web");

        edit(&sim, "db", json!({ "dependsOn": null })).await;
        assert_eq!((&*chart(&sim), &entries(&sim)["shop"]["dependsOn"]), ("db shop web", &json!(["db"])));
        unbind(&sim, "db").await;
        pass(LONG).await;
        assert_eq!(chart(&sim), "db shop web", "{}", said(&sim, "Ready"));
        edit(&sim, "shop", json!({ "dependsOn": null })).await;
        assert_eq!(chart(&sim), "shop web");
    });
}

#[test]
fn with_reports_a_dependency_goes_when_its_dependents_are_gone() {
    on_paused_time(|| async {
        let mut sim = ready().await;
        bind(&sim, "db", after("web"));
        bind(&sim, "shop", after("db"));
        report(&sim, 1, &["web"]).await;
        for name in ["web", "db", "shop"] {
            unbind(&sim, name).await;
            sim.delete(&format!("{HERE}/releases/{name}")).await;
        }
        pass(LONG).await;
        assert_eq!(chart(&sim), "db:Dependents web:Dependents", "an old report proves nothing");
        assert!(said(&sim, "Removing").starts_with(
            "AwaitingDependents: The workload db is removed after shop; web is removed after db."
        ));

        kill_and_start(&mut sim, "controller", "second", options());
        report(&sim, version(&sim), &["web", "db", "bootstrap-shop-web"]).await;
        assert_eq!(chart(&sim), "db:Dependents web:Dependents", "the workload is still being uninstalled");
        report(&sim, version(&sim), &["web", "db"]).await;
        assert_eq!(chart(&sim), "web:Dependents");
        let tag = entries(&sim)["web"]["tag"].as_str().unwrap().to_owned();
        assert!(sim.tags().iter().any(|it| it.ends_with(&tag)), "its chart stays in the registry");
        report(&sim, version(&sim), &["web"]).await;
        assert_eq!((chart(&sim), said(&sim, "Removing")), (String::new(), String::new()));
    });
}

#[test]
fn without_reports_a_dependency_goes_one_removal_delay_after_its_dependent() {
    on_paused_time(|| async {
        let (mut sim, mut delayed) = (ready().await, options());
        delayed.target.removal_delay = Duration::from_secs(30);
        kill_and_start(&mut sim, "controller", "second", delayed);
        bind(&sim, "shop", after("web"));
        pass(LONG).await;
        let before = version(&sim);
        unbind(&sim, "web").await;
        unbind(&sim, "shop").await;
        sim.until("the dependent goes", |sim| said(sim, "Removing").contains("web is removed after shop"))
            .await;
        let began = tokio::time::Instant::now();
        sim.until("the dependency goes", |sim| version(sim) == before + 2).await;
        assert!(began.elapsed() >= Duration::from_secs(29));
        pass(LONG).await;
        assert_eq!((&*chart(&sim), version(&sim)), ("", before + 2));
    });
}

#[test]
fn a_kept_workload_is_dropped_when_a_report_shows_the_handover() {
    on_paused_time(|| async {
        let sim = ready().await;
        edit(&sim, "web", json!({ "deletionPolicy": "Keep" })).await;
        report(&sim, version(&sim), &["web"]).await;
        unbind(&sim, "web").await;
        pass(LONG).await;
        assert!(said(&sim, "Removing").starts_with("AwaitingReport"), "{}", said(&sim, "Removing"));
        report(&sim, version(&sim), &["web"]).await;
        assert_eq!(chart(&sim), "web:HandOver");

        let handed_over = version(&sim);
        bind_again(&sim, "web");
        pass(LONG).await;
        assert_eq!((&*chart(&sim), &*said(&sim, "Removing")), ("web", ""));
        unbind(&sim, "web").await;
        report(&sim, handed_over, &["web!"]).await;
        assert_eq!(chart(&sim), "web:HandOver", "that was the first handover");
        report(&sim, version(&sim), &["web!"]).await;
        assert_eq!(chart(&sim), "");
    });
}

#[test]
fn a_policy_that_no_chart_has_yet_counts_even_if_the_release_is_deleted() {
    on_paused_time(|| async {
        let sim = ready().await;
        let stages = json!({ "gate": "Rendered", "stages": [{ "name": "all", "approval": "Manual" }] });
        edit(&sim, "web", json!({ "rollout": stages })).await;
        edit(&sim, "web", json!({ "deletionPolicy": "Keep" })).await;
        assert_eq!(entries(&sim)["web"]["keep"], Value::Null, "the policy waits for its approval");
        sim.delete(&format!("{HERE}/releases/web")).await;
        unbind(&sim, "web").await;
        pass(LONG).await;
        assert_eq!((&*chart(&sim), sim.server.count("Release")), ("web:HandOver", 0));

        let waits = said(&sim, "Removing");
        let (_, value) = waits.split_once(&format!("--overwrite {CONFIRM_REMOVAL_ANNOTATION}=")).unwrap();
        assert!(waits.starts_with("AwaitingConfirmation") && waits.contains("bootstrap-web-web"), "{waits}");
        for wrong in [version(&sim).to_string(), format!("{}-00000000", version(&sim))] {
            confirm(&sim, &wrong).await;
            assert_eq!(chart(&sim), "web:HandOver", "{wrong}");
            let waits = said(&sim, "Removing");
            assert!(waits.contains("has a wrong value") && waits.ends_with(value), "{waits}");
        }
        confirm(&sim, value).await;
        assert_eq!(chart(&sim), "");

        bind(&sim, "web", json!({ "deletionPolicy": "Keep" }));
        pass(LONG).await;
        unbind(&sim, "web").await;
        pass(LONG).await;
        assert_eq!(chart(&sim), "web:HandOver", "the annotation only confirms the earlier removal");
    });
}

#[test]
fn a_deleted_release_keeps_its_policy_for_a_suspended_target_across_a_restart() {
    on_paused_time(|| async {
        let mut sim = ready().await;
        let suspend = |value: Value| json!({ "metadata": { "annotations": { SUSPEND_ANNOTATION: value } } });
        sim.patch("targets", "fleet", "one", suspend("true".into())).await;
        edit(&sim, "web", json!({ "deletionPolicy": "Keep" })).await;
        sim.delete(&format!("{HERE}/releases/web")).await;
        unbind(&sim, "web").await;
        pass(LONG).await;
        let blocked = sim.condition("Release", "fleet", "web", "DeletionBlocked").unwrap().2;
        assert!(blocked.contains("resume that Target"), "{blocked}");

        // The new process lists the RenderTasks last.
        sim.server.set_faults(FaultPlan::new().decide(|request| match &*request.resource {
            "rendertasks" => Fault::Delay(Duration::from_secs(5)),
            _ => Fault::None,
        }));
        let mut delayed = options();
        delayed.target.removal_delay = Duration::from_secs(30);
        kill_and_start(&mut sim, "controller", "second", delayed);
        pass(LONG).await;
        sim.server.set_faults(FaultPlan::new());
        sim.patch("targets", "fleet", "one", suspend(Value::Null)).await;
        sim.until("the delay runs", |sim| said(sim, "BootstrapReady").contains("chart hands over web,"))
            .await;
        pass(LONG).await;
        assert_eq!((&*chart(&sim), sim.server.count("Release")), ("web:HandOver", 0));
    });
}

#[test]
fn a_release_that_is_deleted_before_its_kinds_have_reached_the_cluster_stays_installed() {
    for is_unbound_first in [false, true] {
        on_paused_time(move || async move {
            let sim = ready().await;
            let suspend =
                |value: Value| json!({ "metadata": { "annotations": { SUSPEND_ANNOTATION: value } } });
            sim.patch("targets", "fleet", "one", suspend("true".into())).await;
            if is_unbound_first {
                unbind(&sim, "web").await;
                pass(LONG).await;
            }
            edit(&sim, "web", json!({ "helm": { "keep": ["PersistentVolumeClaim"] } })).await;
            sim.delete(&format!("{HERE}/releases/web")).await;
            if !is_unbound_first {
                unbind(&sim, "web").await;
            }
            pass(LONG).await;
            let blocked = sim.condition("Release", "fleet", "web", "DeletionBlocked").unwrap().2;
            assert!(blocked.contains("Target fleet/one: the Target must see helm.keep"), "{blocked}");

            sim.patch("targets", "fleet", "one", suspend(Value::Null)).await;
            pass(LONG * 2).await;
            assert_eq!((&*chart(&sim), sim.server.count("Release")), ("web", 0));
            assert!(said(&sim, "Removing").starts_with("KeepNotApplied"), "{}", said(&sim, "Removing"));
        });
    }
}

#[test]
fn the_kinds_of_a_renamed_release_count_although_it_has_never_reached_the_cluster() {
    on_paused_time(|| async {
        let sim = ready().await;
        let spec = json!({
            "componentVersionRef": { "name": "web-1" }, "uniqueName": "web", "targetNamespace": "elsewhere",
            "priority": 1, "helm": { "keep": ["PersistentVolumeClaim"] },
        });
        sim.server.install(object("Release", "fleet", "renamed", spec)).unwrap();
        bind_again(&sim, "renamed");
        pass(LONG).await;
        assert!(said(&sim, "Ready").starts_with("HeldBack"), "{}", said(&sim, "Ready"));
        for name in ["web", "renamed"] {
            sim.delete(&format!("{HERE}/releases/{name}")).await;
            unbind(&sim, name).await;
            pass(LONG).await;
        }
        assert_eq!((&*chart(&sim), sim.server.count("Release")), ("web", 0));
        assert!(said(&sim, "Removing").starts_with("KeepNotApplied"), "{}", said(&sim, "Removing"));
    });
}

#[test]
fn the_deletion_of_a_release_whose_kinds_are_in_the_chart_waits_for_no_target() {
    on_paused_time(|| async {
        let sim = ready().await;
        edit(&sim, "web", json!({ "helm": { "keep": ["PersistentVolumeClaim"] } })).await;
        sim.patch(
            "targets",
            "fleet",
            "one",
            json!({ "metadata": { "annotations": { SUSPEND_ANNOTATION: "true" } } }),
        )
        .await;
        sim.delete(&format!("{HERE}/releases/web")).await;
        unbind(&sim, "web").await;
        pass(LONG).await;
        assert_eq!(sim.server.count("Release"), 0);
    });
}

#[test]
fn a_removal_that_begins_records_one_warning() {
    on_paused_time(|| async {
        let mut sim = ready().await;
        let mut delayed = options();
        delayed.target.removal_delay = Duration::from_secs(30);
        kill_and_start(&mut sim, "controller", "second", delayed);
        pass(LONG).await;
        unbind(&sim, "web").await;
        pass(LONG).await;
        let events: Vec<_> =
            sim.server.objects("Event").filter(|it| it["reason"] == "RemovalBegins").collect();
        assert_eq!(
            (events.len(), &events[0]["type"], &events[0]["series"]),
            (1, &json!("Warning"), &Value::Null)
        );
        assert!(events[0].to_string().contains("the Target: fleet/web"), "{events:?}");
    });
}

#[test]
fn the_labels_of_a_namespace_are_combined_and_a_contradiction_is_held_back() {
    on_paused_time(|| async {
        let sim = ready().await;
        let labels = |labels| json!({ "helm": { "namespaceLabels": labels } });
        bind(&sim, "shop", labels(json!({ "a": "1" })));
        edit(&sim, "web", labels(json!({ "b": "2" }))).await;
        for name in ["shop", "web"] {
            assert_eq!(entries(&sim)[name]["namespaceLabels"], json!({ "a": "1", "b": "2" }));
        }
        edit(&sim, "web", labels(json!({ "a": "3" }))).await;
        assert!(said(&sim, "Ready").contains("different values for the label a of namespace web"));
    });
}

#[test]
fn settings_pass_through_the_stages_and_are_undone() {
    use test_support::fleet::{command, edit, fleet, release, stages};
    on_paused_time(|| async {
        let sim = fleet(&["c-1", "r-1"]).await;
        let timeouts = |sim: &Simulation| {
            let tasks = sim.server.objects("RenderTask").filter(|task| task["spec"]["type"] == "release");
            let timeouts = tasks.map(|task| {
                let timeout = &task["spec"]["release"]["settings"]["helm"]["timeout"];
                (task["spec"]["ownerName"].as_str().unwrap().to_owned(), timeout.clone())
            });
            Value::Object(timeouts.collect())
        };
        // The stages come with the edit, so the stable revision is recovered from the charts.
        let mut spec = stages(json!({}), json!({ "approval": "Manual" }));
        spec["helm"] = json!({ "timeout": "20m" });
        edit(&sim, spec).await;
        assert_eq!(timeouts(&sim), json!({ "c-1": "20m", "r-1": null }));
        command(&sim, &["undo"]).await.unwrap();
        assert_eq!(release(&sim)["spec"]["helm"], Value::Null);
        assert_eq!(timeouts(&sim), json!({ "c-1": null, "r-1": null }));
    });
}
