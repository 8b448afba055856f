//! Charts that a newer bootstrap chart has replaced: how long they are kept, and what happens after the last
//! release is unbound.

use std::collections::BTreeSet;
use std::time::Duration;

use kube::Api;
use kube::api::ListParams;
use kube_embedded::{Fault, FaultRule, Verb};
use oci_embedded::{Fault as OciFault, RegistryOperation};
use oci_registry::Reference;
use serde_json::{Value, json};
use solar_api::RenderArtifact;
use solar_api::names::SUSPEND_ANNOTATION;
use solar_controller::actors::shared::app::Options;
use test_support::scene::{
    HERE, RELEASE, delete_target, install_platform, install_target, is_ready, kill_and_start, object, pass,
    ready, until_all_gone,
};
use test_support::{Simulation, on_paused_time, options, test_servers};

const MINUTE: Duration = Duration::from_secs(60);

fn options_keeping(grace: Duration, bootstraps: usize) -> Options {
    let mut options = options();
    options.target.stale_grace = grace;
    options.target.keep_bootstraps = bootstraps;
    options
}

/// A ready Target `one` with these options.
async fn ready_keeping(options: Options) -> Simulation {
    let (server, store) = test_servers();
    let sim = Simulation::over(server, store, options);
    install_platform(&sim);
    install_target(&sim, "one", "charts");
    sim.until("the Target is ready", Simulation::all_ready).await;
    sim
}

fn version(sim: &Simulation) -> i64 {
    sim.server.get_object("Target", "fleet", "one").unwrap()["status"]["bootstrapVersion"].as_i64().unwrap()
}

/// Changes the values of the release and waits for the next bootstrap chart. Returns the new tags.
async fn change(sim: &Simulation, replicas: i64) -> BTreeSet<String> {
    let (before, next) = (sim.tags(), version(sim) + 1);
    let values = json!({ "spec": { "values": { "replicaCount": replicas } } });
    sim.patch("releases", "fleet", "web", values).await;
    sim.until("the next version is ready", |sim| is_ready(sim, "one") && version(sim) == next).await;
    sim.tags().difference(&before).cloned().collect()
}

#[test]
fn each_replaced_chart_is_kept_for_an_hour_across_restarts() {
    on_paused_time(|| async {
        let kept = || options_keeping(60 * MINUTE, 0);
        let mut sim = ready_keeping(kept()).await;
        let first = sim.tags();
        let second = change(&sim, 2).await;
        assert_eq!(sim.server.count("RenderTask"), 2, "old tasks are deleted at once: {}", sim.describe());
        pass(35 * MINUTE).await;
        kill_and_start(&mut sim, "controller", "next", kept());
        pass(MINUTE).await;
        change(&sim, 3).await;
        pass(20 * MINUTE).await;
        assert!(sim.tags().is_superset(&first), "{:?}", sim.tags());
        pass(6 * MINUTE).await;
        assert!(sim.tags().is_disjoint(&first) && sim.tags().is_superset(&second), "{:?}", sim.tags());
        pass(35 * MINUTE).await;
        assert!(sim.tags().is_disjoint(&second) && sim.tags().len() == 2, "{:?}", sim.tags());
        sim.server.reset_requests();
        pass(120 * MINUTE).await;
        let asked: Vec<_> = sim.server.requests().into_iter().filter(|it| it.verb != Verb::Watch).collect();
        assert!(asked.is_empty(), "no request follows: {asked:?}");
        delete_target(&sim, "one").await;
        until_all_gone(&sim).await;
        sim.shut_down().await;
    });
}

#[test]
fn the_charts_of_the_last_versions_are_kept_for_rollbacks() {
    on_paused_time(|| async {
        let sim = ready_keeping(options_keeping(Duration::ZERO, 2)).await;
        let mut versions = vec![sim.tags()];
        for replicas in 2..6 {
            versions.push(change(&sim, replicas).await);
            pass(10 * MINUTE).await;
        }
        let kept: BTreeSet<String> = versions[2..].iter().flatten().cloned().collect();
        assert_eq!(sim.tags(), kept, "the current charts, and those of two earlier versions");
        sim.store.clear_log();
        let came = change(&sim, 3).await;
        assert_eq!(came, ["fleet/bootstrap-one:v0.0.6".to_owned()].into(), "the release chart still existed");
        let pushes = sim.store.log();
        let of_release = |it: &&oci_embedded::LogEntry| {
            it.operation == RegistryOperation::PutManifest && it.repository == RELEASE
        };
        assert_eq!(pushes.iter().filter(of_release).count(), 0);
        pass(60 * MINUTE).await;
        assert!(sim.tags().is_superset(&came) && is_ready(&sim, "one"));
        delete_target(&sim, "one").await;
        until_all_gone(&sim).await;
        sim.shut_down().await;
    });
}

/// A chart that is only kept for rollbacks is not pushed again.
#[test]
fn a_kept_chart_that_is_missing_for_a_while_is_shown_again() {
    on_paused_time(|| async {
        let mut options = options_keeping(Duration::ZERO, 1);
        options.artifact.check_interval = Some(10 * MINUTE);
        let sim = ready_keeping(options).await;
        change(&sim, 2).await;
        let is_shown = |sim: &Simulation| {
            let artifacts: Vec<Value> = sim.server.objects("RenderArtifact").collect();
            let of = |it: &&Value| {
                it["spec"]["repository"] == "fleet/bootstrap-one" && it["spec"]["tag"] == "v0.0.1"
            };
            let name = artifacts.iter().find(of).unwrap()["metadata"]["name"].as_str().unwrap();
            sim.condition("RenderArtifact", "fleet", name, "Ready").unwrap().0 == "True"
        };
        sim.store.set_faults(|info| match info.reference.as_str() {
            "v0.0.1" => OciFault::status(404, "MANIFEST_UNKNOWN"),
            _ => OciFault::None,
        });
        pass(11 * MINUTE).await;
        assert!(!is_shown(&sim));
        sim.store.clear_faults();
        pass(11 * MINUTE).await;
        assert!(is_shown(&sim));
        sim.shut_down().await;
    });
}

/// Returns the tag of the current bootstrap chart, and repository, tag and digest of each release chart in it.
fn content(sim: &Simulation) -> (String, Vec<[String; 3]>) {
    let tag = format!("v0.0.{}", version(sim));
    let task = sim.server.objects("RenderTask").find(|task| task["spec"]["tag"] == *tag).unwrap();
    let releases = task["spec"]["bootstrap"]["input"]["releases"].as_object().unwrap().clone();
    let part = |release: &Value, field: &str| release[field].as_str().unwrap().to_owned();
    let chart = |release: &Value| {
        let repository = part(release, "repository");
        let (_, repository) = repository.split_once('/').unwrap();
        [repository.to_owned(), part(release, "tag"), part(release, "digest")]
    };
    (tag, releases.values().map(chart).collect())
}

/// The steps of a rollback in `docs/handbook/undo.md`.
#[test]
fn a_cluster_can_be_rolled_back_to_an_earlier_version_and_then_follows_again() {
    on_paused_time(|| async {
        let sim = ready_keeping(options_keeping(60 * MINUTE, 3)).await;
        change(&sim, 2).await;
        let (tag, releases) = content(&sim);
        for replicas in 3..5 {
            pass(2 * 60 * MINUTE).await;
            change(&sim, replicas).await;
        }
        let suspend = |value: Value| json!({ "metadata": { "annotations": { SUSPEND_ANNOTATION: value } } });
        sim.patch("targets", "fleet", "one", suspend(json!("true"))).await;
        let api: Api<RenderArtifact> = Api::namespaced(sim.client.clone(), "fleet");
        let versions = api.list(&ListParams::default().fields("spec.repository=fleet/bootstrap-one")).await;
        let versions: BTreeSet<String> = versions.unwrap().into_iter().map(|it| it.spec.tag).collect();
        assert!(versions.contains(&tag), "{versions:?}");

        // Users correct the Release while the cluster runs the earlier version.
        for replicas in [5, 2] {
            let values = json!({ "spec": { "values": { "replicaCount": replicas } } });
            sim.patch("releases", "fleet", "web", values).await;
            pass(25 * 60 * MINUTE).await;
        }
        assert!(sim.tags().contains(&format!("fleet/bootstrap-one:{tag}")), "{:?}", sim.tags());
        for [repository, tag, digest] in &releases {
            let held = sim.store.resolve(repository, &Reference::tag(tag.as_str()));
            assert_eq!(held.map(|held| held.as_str().to_owned()).as_ref(), Some(digest));
        }
        sim.patch("targets", "fleet", "one", suspend(Value::Null)).await;
        sim.until("the next version is ready", |sim| is_ready(sim, "one") && version(sim) == 5).await;
        assert_eq!(content(&sim).1, releases, "the cluster keeps what it runs when it follows again");
        sim.shut_down().await;
    });
}

/// The watch shows no ReleaseBinding any more, and a new one is created just then.
#[test]
fn an_empty_bootstrap_chart_is_only_created_after_a_read_confirms_that_no_binding_is_left() {
    on_paused_time(|| async {
        let sim = ready().await;
        let slow = FaultRule::new(Fault::Delay(Duration::from_secs(5))).actor("controller").verb(Verb::List);
        sim.server.add_fault(slow.resource("releasebindings"));
        sim.server.reset_requests();
        sim.delete(&format!("{HERE}/releasebindings/one-web")).await;
        sim.until("the controller lists the bindings", |sim| {
            let requests = sim.server.requests();
            requests.iter().any(|it| it.verb == Verb::List && &*it.resource == "releasebindings")
        })
        .await;
        let spec = json!({ "targetRef": { "name": "one" }, "releaseRef": { "name": "web" } });
        sim.server.install(object("ReleaseBinding", "fleet", "renamed", spec)).unwrap();
        let mut made = BTreeSet::new();
        for _ in 0..600 {
            for task in sim.server.objects("RenderTask") {
                let releases = task.pointer("/spec/bootstrap/input/releases").map(ToString::to_string);
                made.extend(releases);
            }
            pass(Duration::from_millis(100)).await;
        }
        assert!(!made.contains("{}"), "{made:?}");
        assert!(is_ready(&sim, "one"), "{}", sim.describe());
        sim.shut_down().await;
    });
}

/// A restart with a narrower `--watch-namespace` must not uninstall releases that other namespaces have
/// bound.
#[test]
fn a_release_bound_in_an_unwatched_namespace_prevents_an_empty_bootstrap_chart() {
    on_paused_time(|| async {
        let mut sim = ready().await;
        let spec =
            json!({ "targetRef": { "name": "one", "namespace": "fleet" }, "releaseRef": { "name": "web" } });
        sim.server.install(object("ReleaseBinding", "platform", "far", spec)).unwrap();
        let mut narrow = options();
        narrow.target.watched = Some(vec!["fleet".into()]);
        kill_and_start(&mut sim, "controller", "next", narrow);
        let before = sim.tags();
        sim.delete(&format!("{HERE}/releasebindings/one-web")).await;
        sim.until("the Target reports the binding", |sim| {
            let said = sim.condition("Target", "fleet", "one", "BootstrapReady");
            said.is_some_and(|(_, reason, message)| {
                reason == "Failed"
                    && message.contains("platform/far")
                    && message.contains("--watch-namespace")
            })
        })
        .await;
        pass(10 * MINUTE).await;
        assert_eq!(sim.tags(), before);
        sim.delete(&format!("{}/releasebindings/far", HERE.replace("/fleet", "/platform"))).await;
        sim.until("an empty chart follows", |sim| {
            sim.tags() == ["fleet/bootstrap-one:v0.0.2".to_owned()].into()
        })
        .await;
        sim.shut_down().await;
    });
}

/// The charts would pull anonymously without the Secret of that RegistryBinding.
#[test]
fn a_registry_binding_in_an_unwatched_namespace_keeps_the_pull_secret_of_the_last_charts() {
    on_paused_time(|| async {
        let mut sim = ready().await;
        let images = json!({ "hostname": "ghcr.io", "targetPullSecretName": "pull-images" });
        let binding = json!({
            "targetRef": { "name": "one", "namespace": "fleet" },
            "registryRef": { "name": "images" },
        });
        let group = "solar.opendefense.cloud";
        let grant = json!({
            "from": [{ "group": group, "kind": "RegistryBinding", "namespace": "platform" }],
            "to": [{ "group": group, "kind": "Target" }],
        });
        sim.server.install(object("Registry", "platform", "images", images)).unwrap();
        sim.server.install(object("ReferenceGrant", "fleet", "platform", grant)).unwrap();
        sim.server.install(object("RegistryBinding", "platform", "far", binding)).unwrap();
        let has_secret = |sim: &Simulation| {
            let mut tasks = sim.server.objects("RenderTask");
            tasks.any(|task| task.to_string().contains("pull-images"))
        };
        sim.until("the charts use the Secret", |sim| is_ready(sim, "one") && has_secret(sim)).await;
        sim.until("the first charts are deleted", |sim| sim.tags().len() == 2).await;
        let mut narrow = options();
        narrow.target.watched = Some(vec!["fleet".into()]);
        kill_and_start(&mut sim, "controller", "next", narrow);
        let before = sim.tags();
        sim.until("the Target reports the binding", |sim| {
            let said = sim.condition("Target", "fleet", "one", "ReleasesRendered");
            said.is_some_and(|(_, reason, message)| {
                reason == "ReleaseFailed"
                    && message.contains("platform/far")
                    && message.contains("--watch-namespace")
            })
        })
        .await;
        pass(10 * MINUTE).await;
        assert_eq!(sim.tags(), before);
        sim.delete(&format!("{}/registrybindings/far", HERE.replace("/fleet", "/platform"))).await;
        sim.until("the next charts need no Secret", |sim| is_ready(sim, "one") && !has_secret(sim)).await;
        sim.shut_down().await;
    });
}

/// The binding was moved to another Target on purpose, and left behind when that Target was deleted.
#[test]
fn a_release_binding_of_a_deleted_target_does_not_keep_its_release_on_the_target_that_it_named_before() {
    on_paused_time(|| async {
        let sim = ready().await;
        let spec = |target: &str| json!({ "targetRef": { "name": target }, "releaseRef": { "name": "web" } });
        sim.server.install(object("ReleaseBinding", "fleet", "moved", spec("one"))).unwrap();
        install_target(&sim, "two", "charts");
        sim.until("both are ready", Simulation::all_ready).await;
        sim.patch("releasebindings", "fleet", "moved", json!({ "spec": spec("two") })).await;
        pass(MINUTE).await;
        delete_target(&sim, "two").await;
        pass(MINUTE).await;
        sim.delete(&format!("{HERE}/releasebindings/one-web")).await;
        sim.until("only an empty chart is left", |sim| {
            sim.tags() == ["fleet/bootstrap-one:v0.0.2".to_owned()].into()
        })
        .await;
        sim.shut_down().await;
    });
}
