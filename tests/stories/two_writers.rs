//! Two management clusters with one registry: the new one announces itself, and the old one stops.

use std::collections::BTreeSet;
use std::time::Duration;

use oci_embedded::{Fault, LogEntry, RegistryOperation};
use oci_registry::Reference;
use serde_json::{Value, json};
use solar_api::names::{REPLACED_ANNOTATION, SUSPEND_ANNOTATION, WRITER_ANNOTATION};
use test_support::scene::{
    HERE, delete_target, install_platform, install_target, is_ready, object, pass, ready, until_all_gone,
};
use test_support::{Simulation, on_paused_time, options, start};

const BOOTSTRAP: &str = "fleet/bootstrap-one";
/// Longer than any pause between two attempts.
const LONG: Duration = Duration::from_mins(20);

fn target(sim: &Simulation, name: &str) -> Value {
    sim.server.get_object("Target", "fleet", name).unwrap()
}

fn reason(sim: &Simulation, name: &str) -> String {
    sim.condition("Target", "fleet", name, "Ready").unwrap_or_default().1
}

/// Returns another management cluster with the platform, and without Targets.
fn successor(old: &Simulation) -> Simulation {
    let clock = std::sync::Arc::new(kube_embedded::TokioClock::starting_at(old.server.now()));
    let server = kube_embedded::Server::builder().clock(clock).seed(99).build();
    for crd in solar_api::crds() {
        server.apply_crd(crd).unwrap();
    }
    let running = start(&server, &old.store, options(), "successor");
    let new = Simulation { client: server.client("default"), server, store: old.store.clone(), running };
    install_platform(&new);
    new
}

/// Returns a management cluster that has taken over the Target `one`.
async fn taken_over(old: &Simulation) -> Simulation {
    let new = successor(old);
    install_target(&new, "one", "charts");
    new.until("the successor is ready", Simulation::all_ready).await;
    new
}

async fn edit(sim: &Simulation, replicas: i64) {
    sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "replicaCount": replicas } } }))
        .await;
}

/// Edits the Release, and waits until its charts have replaced the earlier ones.
async fn deliver(sim: &Simulation, replicas: i64) {
    let before = target(sim, "one")["status"]["chartURL"].take();
    pass(Duration::from_secs(2)).await;
    edit(sim, replicas).await;
    sim.until("the next chart is the only one", |sim| {
        sim.all_ready()
            && target(sim, "one")["status"]["chartURL"] != before
            && sim.server.count("RenderArtifact") == 1 + sim.server.count("Target")
    })
    .await;
}

async fn annotate(sim: &Simulation, key: &str, value: Value) {
    sim.patch("targets", "fleet", "one", json!({ "metadata": { "annotations": { key: value } } })).await;
}

/// Lets the registry fail these `operations` for the first controller, or all of them.
fn cut_off(old: &Simulation, operation: Option<RegistryOperation>) {
    old.store.set_faults(move |it| {
        let fails = it.actor == "controller" && operation.is_none_or(|only| it.operation == only);
        if fails { Fault::status(503, "") } else { Fault::None }
    });
}

/// Returns the entries of the highest bootstrap chart, each with the digest of its release chart.
fn delivered(sim: &Simulation) -> Vec<(String, String)> {
    let tags = sim.store.all_tags().into_keys().filter(|(repository, _)| repository == BOOTSTRAP);
    let highest = tags.map(|it| it.1).max_by_key(|tag| tag["v0.0.".len()..].parse::<i64>().unwrap());
    let manifest = sim.store.manifest(BOOTSTRAP, &Reference::tag(highest.unwrap())).unwrap();
    let chart = sim.store.blob(BOOTSTRAP, &oci_registry::chart_layer(&manifest).unwrap().0).unwrap();
    let releases = solar_render::read_bootstrap(&chart).unwrap().releases;
    releases.into_iter().map(|(name, entry)| (name, entry.digest)).collect()
}

fn marked(sim: &Simulation) -> BTreeSet<String> {
    let all = sim.server.objects("RenderArtifact");
    let marked = all.filter(|it| it["metadata"]["annotations"][REPLACED_ANNOTATION].is_string());
    marked.map(|it| it["metadata"]["name"].as_str().unwrap().to_owned()).collect()
}

async fn until_torn_down(old: &Simulation) {
    old.until("the old objects are gone", |it| {
        it.server.count("Target") + it.server.count("RenderArtifact") == 0
    })
    .await;
}

#[test]
fn a_replaced_target_pushes_nothing_however_far_its_successor_has_come() {
    for changes in [0, 1, 5] {
        on_paused_time(move || async move {
            let old = ready().await;
            cut_off(&old, None);
            edit(&old, 100).await;
            let new = taken_over(&old).await;
            for replicas in 0..changes {
                deliver(&new, 2 + replicas).await;
            }
            let tags = new.store.all_tags();
            old.store.clear_faults();
            pass(LONG).await;
            let (_, reason, message) = old.condition("Target", "fleet", "one", "Ready").unwrap();
            assert_eq!(reason, "Replaced");
            assert!(message.starts_with("Another management cluster is in charge"), "{message}");
            assert_eq!(marked(&old).len(), old.server.count("RenderArtifact"));

            edit(&old, 101).await;
            pass(LONG).await;
            let before = (old.server.resource_version(), old.store.log().len());
            pass(LONG).await;
            assert_eq!((old.server.resource_version(), old.store.log().len()), before, "it comes to rest");
            assert_eq!(new.store.all_tags(), tags);
            assert!(new.all_ready() && marked(&new).is_empty());
        });
    }
}

#[test]
fn tearing_down_an_old_management_cluster_that_knows_of_nothing_deletes_no_chart() {
    for (whole_namespace, is_cut_off) in [(false, false), (true, false), (false, true)] {
        on_paused_time(move || async move {
            let old = ready().await;
            let new = taken_over(&old).await;
            let tags = new.store.all_tags();
            if is_cut_off {
                cut_off(&old, Some(RegistryOperation::Tags));
            }
            if whole_namespace {
                old.delete("/api/v1/namespaces/fleet").await;
            } else {
                delete_target(&old, "one").await;
            }
            pass(LONG).await;
            assert_eq!(old.server.count("Target"), 0);
            assert_eq!(old.server.count("RenderArtifact"), if is_cut_off { 2 } else { 0 });
            old.store.clear_faults();
            pass(LONG).await;
            until_torn_down(&old).await;
            assert_eq!(new.store.all_tags(), tags);
        });
    }
}

/// Only one of ten Targets has moved, and it is the last by name.
#[test]
fn one_replaced_target_keeps_the_chart_that_it_shares_with_the_others() {
    on_paused_time(|| async {
        let old = ready().await;
        let others: Vec<_> = (0..9).map(|it| format!("edge-{it}")).collect();
        for name in &others {
            install_target(&old, name, "charts");
        }
        old.until("all are ready", |it| it.server.count("RenderArtifact") == 11 && it.all_ready()).await;
        let new = taken_over(&old).await;
        for name in others.iter().map(String::as_str).chain(["one"]) {
            delete_target(&old, name).await;
        }
        until_torn_down(&old).await;
        assert!(test_support::scene::tag(&new).is_some(), "{:?}", new.tags());
    });
}

#[test]
fn a_target_that_has_not_moved_goes_on_but_deletes_no_tag() {
    on_paused_time(|| async {
        let old = ready().await;
        install_target(&old, "two", "charts");
        old.until("both are ready", |it| is_ready(it, "two")).await;
        let _new = taken_over(&old).await;
        delete_target(&old, "one").await;
        pass(LONG).await;
        for replicas in 2..5 {
            let tags = old.tags();
            edit(&old, replicas).await;
            pass(LONG).await;
            assert!(is_ready(&old, "two"));
            assert!(old.tags().is_superset(&tags) && old.tags().len() == tags.len() + 2, "{:?}", old.tags());
        }
    });
}

/// The old Target has planned two charts, and the successor has used the first of their versions.
#[test]
fn a_renewed_writer_takes_its_cluster_back_and_holds_what_differs() {
    for has_noticed in [true, false] {
        on_paused_time(move || async move {
            let old = ready().await;
            cut_off(&old, None);
            for site in ["a", "b", "c"] {
                old.patch("targets", "fleet", "one", json!({ "spec": { "userdata": { "site": site } } }))
                    .await;
                pass(Duration::from_mins(2)).await;
            }
            let new = taken_over(&old).await;
            deliver(&new, 2).await;
            let running = delivered(&new);
            if has_noticed {
                old.store.clear_faults();
                pass(LONG).await;
                assert_eq!(reason(&old, "one"), "Replaced");
            }
            annotate(&old, WRITER_ANNOTATION, "back".into()).await;
            old.store.clear_faults();
            pass(LONG).await;
            let status = target(&old, "one")["status"].take();
            assert!(status["writer"].as_str().unwrap().contains('.'), "{status}");
            assert_eq!(status["held"][0]["reason"], "Restored", "{status}");
            assert_eq!(delivered(&old), running);

            edit(&new, 3).await;
            new.until("the other one stops", |it| reason(it, "one") == "Replaced").await;
            for name in marked(&old) {
                let unmarked = json!({ "metadata": { "annotations": { REPLACED_ANNOTATION: null } } });
                old.patch("renderartifacts", "fleet", &name, unmarked).await;
            }
            crate::stories::restore::accept(&old, "web").await;
            deliver(&old, 4).await;
            let own = target(&old, "one")["status"]["chartURL"].as_str().unwrap().to_owned();
            deliver(&old, 5).await;
            assert!(marked(&old).is_empty());
            assert!(!old.tags().iter().any(|tag| own.ends_with(tag)), "it cleans up again: {:?}", old.tags());
        });
    }
}

#[test]
fn a_suspended_target_announces_itself_with_the_entries_that_it_has_found() {
    on_paused_time(|| async {
        let old = ready().await;
        let running = delivered(&old);
        let new = successor(&old);
        edit(&new, 2).await;
        let mut suspended =
            object("Target", "fleet", "one", json!({ "renderRegistryRef": { "name": "charts" } }));
        suspended["metadata"]["annotations"] = json!({ SUSPEND_ANNOTATION: "true" });
        new.server.install(suspended).unwrap();
        let spec = json!({ "targetRef": { "name": "one" }, "releaseRef": { "name": "web" } });
        new.server.install(object("ReleaseBinding", "fleet", "one-web", spec)).unwrap();
        pass(LONG).await;
        let announced = target(&new, "one");
        assert_eq!(announced["status"]["writer"], announced["metadata"]["uid"]);
        assert_eq!(announced["status"]["bootstrapVersion"], 2);
        assert_eq!(
            (reason(&new, "one"), delivered(&new), new.tags().len()),
            ("Suspended".into(), running.clone(), 3)
        );

        edit(&old, 3).await;
        old.until("the old one stops", |it| reason(it, "one") == "Replaced").await;
        annotate(&new, SUSPEND_ANNOTATION, Value::Null).await;
        pass(LONG).await;
        assert_eq!(target(&new, "one")["status"]["held"][0]["reason"], "Restored");
        assert_eq!(delivered(&new), running);
    });
}

fn install_unbound(sim: &Simulation) {
    sim.server
        .install(object("Target", "fleet", "one", json!({ "renderRegistryRef": { "name": "charts" } })))
        .unwrap();
}

#[test]
fn a_target_without_bindings_announces_itself_and_uninstalls_nothing() {
    for is_emptied in [false, true] {
        on_paused_time(move || async move {
            let old = ready().await;
            if is_emptied {
                old.delete(&format!("{HERE}/releasebindings/one-web")).await;
                pass(LONG).await;
            }
            let running = delivered(&old);
            assert_eq!(running.is_empty(), is_emptied);
            let new = successor(&old);
            install_unbound(&new);
            pass(LONG).await;
            let announced = target(&new, "one");
            assert_eq!(announced["status"]["writer"], announced["metadata"]["uid"], "{announced}");
            let tags = new.tags();
            pass(Duration::from_hours(30)).await;
            assert_eq!((delivered(&new), new.tags()), (running, tags));

            old.patch("targets", "fleet", "one", json!({ "spec": { "userdata": { "site": "a" } } })).await;
            old.until("the old one stops", |it| reason(it, "one") == "Replaced").await;
        });
    }
}

#[test]
fn an_old_target_that_never_had_a_chart_does_not_replace_its_successor() {
    on_paused_time(|| async {
        let old = Simulation::new();
        install_platform(&old);
        install_unbound(&old);
        pass(Duration::from_hours(25)).await;
        old.server.fence("controller");
        let new = taken_over(&old).await;
        let tags = new.tags();
        let _restarted = start(&old.server, &old.store, options(), "restarted");
        pass(LONG).await;
        assert_eq!(new.tags(), tags);
    });
}

#[test]
fn a_new_target_without_bindings_looks_once_and_does_not_fail_if_it_cannot() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        cut_off(&sim, Some(RegistryOperation::Tags));
        install_unbound(&sim);
        pass(LONG).await;
        let (_, waits, why) = sim.condition("Target", "fleet", "one", "BootstrapReady").unwrap();
        assert_eq!([reason(&sim, "one"), waits], ["NoReleaseBindings", "Waiting"]);
        assert!(why.contains("could not look"), "{why}");
        sim.store.clear_faults();
        pass(LONG).await;
        sim.store.clear_log();
        annotate(&sim, "example.com/note", "wake".into()).await;
        sim.patch("targets", "fleet", "one", json!({ "spec": { "userdata": { "site": "a" } } })).await;
        pass(LONG).await;
        assert_eq!((sim.store.log().len(), sim.tags().len()), (0, 0));
    });
}

#[test]
fn a_target_that_is_created_again_or_renamed_goes_on_and_cleans_up() {
    for (name, pause) in [("one", 0), ("one", 600), ("uno", 0)] {
        on_paused_time(move || async move {
            let sim = ready().await;
            deliver(&sim, 2).await;
            sim.delete(&format!("{HERE}/targets/one")).await;
            sim.until("it is gone", |it| it.server.count("Target") == 0).await;
            pass(Duration::from_secs(pause)).await;
            let former: &[&str] = if name == "one" { &[] } else { &["one"] };
            let spec = json!({ "renderRegistryRef": { "name": "charts" }, "formerNames": former });
            sim.server.install(object("Target", "fleet", name, spec)).unwrap();
            sim.patch(
                "releasebindings",
                "fleet",
                "one-web",
                json!({ "spec": { "targetRef": { "name": name } } }),
            )
            .await;
            sim.until("it is ready", Simulation::all_ready).await;
            edit(&sim, 3).await;
            pass(LONG).await;
            assert!(sim.all_ready() && marked(&sim).is_empty());
            assert_eq!(sim.tags().len(), 2, "{:?}", sim.tags());
            sim.delete(&format!("{HERE}/targets/{name}")).await;
            until_all_gone(&sim).await;
        });
    }
}

#[test]
fn knowing_who_is_in_charge_costs_a_change_one_list_for_each_push_and_each_deletion() {
    on_paused_time(|| async {
        let sim = ready().await;
        deliver(&sim, 2).await;
        sim.store.clear_log();
        deliver(&sim, 3).await;
        let count = |operation| sim.store.log().iter().filter(|it| it.operation == operation).count();
        assert_eq!([RegistryOperation::PutManifest, RegistryOperation::Tags].map(count), [2, 4]);
        let is_for_new_tag = |it: &&LogEntry| it.repository == BOOTSTRAP && it.reference == "v0.0.3";
        assert_eq!(
            sim.store.log().iter().filter(is_for_new_tag).count(),
            1,
            "the list saves the check of the new tag"
        );
    });
}
