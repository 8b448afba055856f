//! The debug pages of a running controller.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, mpsc};
use std::time::Duration;

use http::HeaderMap;
use kube::api::{Patch, PatchParams};
use kube_embedded::{Fault as ApiFault, FaultPlan, FaultRule, Verb, WatchFault};
use metrics_exporter_prometheus::PrometheusBuilder;
use object_actors::{HookAction, ReconcileReason, Spawner};
use oci_embedded::{Behaviour, Fault};
use serde_json::{Value, json};
use solar_api::Release;
use solar_api::names::{COMPONENT_REF_FINALIZER, PROFILE_FINALIZER, RELEASE_REF_FINALIZER};
use solar_controller::actors::root::{self, Running, kinds};
use solar_controller::actors::shared::app::{App, Options, Ports};
use solar_controller::adapters::kubernetes::{Api, Elector, bounded};
use solar_controller::adapters::leadership::Leadership;
use solar_controller::debug::{Debug, serve_debug};
use solar_controller::runtime::election::Election;
use solar_controller::runtime::threads;
use solar_core::naming::object::ObjectName;
use solar_core::store::actor::ActorKey;
use solar_core::targets::{CachedTarget, TARGET};
use solar_core::time::lease::LeaseTimes;
use test_support::debug_pages::{ask, get, text};
use test_support::program::assert_no_secrets;
use test_support::{OUR_KINDS, REGISTRY, Simulation, object, on_paused_time, test_servers};
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// The only actor that matches a query.
async fn one(running: &Running, query: &str) -> Value {
    let answer = ask(running, query).await;
    assert_eq!(answer["matching"], 1, "{query}: {answer:#}");
    answer["actors"][0].clone()
}

#[test]
fn the_port_serves_the_manual() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        assert!(text(&sim.running, "/debug/docs").await.starts_with("Handbook:\n  concepts "));
        let contents = text(&sim.running, "/debug/docs/?format=html").await;
        assert!(contents.contains("<a href=\"/debug/docs/target\">Target</a>"), "{contents}");
        // The alerts link to this address.
        let runbooks = text(&sim.running, "/debug/docs/troubleshoot.md?format=html").await;
        assert!(runbooks.contains("<h2 id=\"targets-fail\">"), "{runbooks}");
        for path in ["/debug/docs/nothing", "/debug/docstarget", "/debug/docs/../Cargo.toml"] {
            assert_eq!(get(&sim.running, path).await.0, 404, "{path}");
        }
    });
}

#[test]
fn the_link_below_the_actors_leads_through_all_of_them() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let (mut next, mut pages) =
            (Some("/debug/actors?kind=Target&sort=name&top=3".to_owned()), Vec::new());
        while let Some(path) = next {
            let page = text(&sim.running, &path).await;
            let names = page.lines().filter_map(|it| it.split_whitespace().nth(1)?.strip_prefix("fleet/"));
            pages.push(names.collect::<Vec<_>>().join(" "));
            next = page.lines().find_map(|it| it.strip_prefix("More: ")).map(str::to_owned);
        }
        assert_eq!(pages, ["edge-1 edge-2 lab", "staging"]);
        sim.shut_down().await;
    });
}

#[test]
fn every_object_is_listed_even_if_its_actor_is_passivated() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let target = "kind=Target&namespace=fleet&name=edge-1";
        let running_actor = one(&sim.running, target).await;
        assert!(running_actor["reconciles"].as_u64().unwrap() > 0, "{running_actor:#}");
        assert_eq!(running_actor["failures"], 0);

        let key = ActorKey::new(TARGET, ObjectName::new("fleet", "edge-1"));
        sim.until("the actor is passivated", |sim| sim.running.app.actors.snapshot(&key).is_none()).await;
        assert_eq!(one(&sim.running, target).await["state"], "passivated");
        let answer = ask(&sim.running, "state=passivated&limit=0").await;
        assert_eq!(answer["actors"], Value::Array(Vec::new()));
        let total: BTreeMap<String, BTreeMap<String, usize>> =
            serde_json::from_value(answer["totals"].clone()).unwrap();
        for kind in ["Target", "Release", "RenderTask", "RenderArtifact", "ComponentVersion"] {
            assert!(OUR_KINDS.contains(&kind));
            assert_eq!(total[kind].values().sum::<usize>(), sim.server.count(kind), "{kind}");
        }
        assert_no_secrets(&text(&sim.running, "/debug/actors?limit=1000").await);
        sim.shut_down().await;
    });
}

#[test]
fn a_failing_actor_shows_its_error_and_its_next_attempt() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        let refused = FaultRule::new(ApiFault::unavailable()).actor("controller").verb(Verb::Create);
        sim.server.add_fault(refused.resource("renderbindings"));
        sim.install_examples();
        let fails = |sim: &Simulation| {
            let actors = &sim.running.app.actors;
            let mut snapshots = actors.known().into_iter().filter_map(|key| actors.snapshot(&key));
            snapshots.any(|snapshot| snapshot.failures > 2 && snapshot.state == "idle")
        };
        sim.until("an actor waits for its next attempt", fails).await;
        let row = ask(&sim.running, "kind=RenderArtifact&limit=1").await["actors"][0].clone();
        assert_eq!(row["waitsFor"], "the next attempt", "{row:#}");
        assert!(row["lastError"].as_str().unwrap().contains("503"), "{row:#}");
        assert!(row["nextWake"].as_str() > row["since"].as_str(), "{row:#}");
        sim.shut_down().await;
    });
}

#[test]
fn watches_of_quiet_kinds_are_a_problem_only_while_the_api_server_is_away() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let stop_api_server = || {
            sim.server.add_fault(FaultRule::new(ApiFault::Refuse).verb(Verb::Watch));
            sim.server.cut_watches(|_| true);
        };
        stop_api_server();
        tokio::time::sleep(Duration::from_secs(20)).await;
        sim.server.set_faults(FaultPlan::default());
        for seconds in (20..200).step_by(5) {
            let overview = text(&sim.running, "/debug").await;
            assert!(overview.starts_with("Nothing is stuck\n"), "after {seconds} s: {overview}");
            tokio::time::sleep(Duration::from_secs(5)).await;
        }

        stop_api_server();
        tokio::time::sleep(Duration::from_secs(120)).await;
        let overview = text(&sim.running, "/debug").await;
        assert!(overview.contains("\n1. The watches of Component, ComponentVersion and "), "{overview}");
        assert_eq!(overview.matches(" more show no changes\n").count(), 1, "{overview}");
        sim.server.set_faults(FaultPlan::default());
        tokio::time::sleep(Duration::from_secs(90)).await;
        let overview = text(&sim.running, "/debug").await;
        assert!(overview.starts_with("Nothing is stuck\n"), "{overview}");
        sim.shut_down().await;
    });
}

#[test]
fn a_watch_that_shows_changes_late_is_a_problem() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let late = WatchFault { delay: Some(Duration::from_secs(15)), ..WatchFault::default() };
        sim.server.add_fault(FaultRule::new(ApiFault::Watch(late)).verb(Verb::Watch).resource("targets"));
        sim.server.cut_watches(|watch| *watch.resource == *"targets");
        sim.patch("releases", "fleet", "web-next", json!({ "spec": { "values": { "replicaCount": 9 } } }))
            .await;
        tokio::time::sleep(Duration::from_secs(40)).await;
        let overview = text(&sim.running, "/debug").await;
        let title = "1 problem\n4 of 4 Targets are ready.";
        assert!(overview.starts_with(title), "{overview}");
        assert!(overview.contains("\n1. The watch of Target shows changes late\n"), "{overview}");
        tokio::time::sleep(Duration::from_secs(90)).await;
        let overview = text(&sim.running, "/debug").await;
        assert!(overview.starts_with("Nothing is stuck\n"), "{overview}");
        sim.shut_down().await;
    });
}

#[test]
fn reconciles_without_effect_are_a_problem() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        // The reason of a suspension wakes a Target, but means nothing while it is not suspended.
        for number in 0..20 {
            let change = json!({ "metadata": { "annotations": { solar_api::names::SUSPEND_REASON_ANNOTATION: number.to_string() } } });
            sim.patch("targets", "fleet", "edge-1", change).await;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let overview = text(&sim.running, "/debug").await;
        let title = ". Target fleet/edge-1 reconciles again and again without effect\n";
        assert!(overview.contains(title), "{overview}");
        tokio::time::sleep(Duration::from_secs(60)).await;
        let overview = text(&sim.running, "/debug").await;
        assert!(overview.starts_with("Nothing is stuck\n"), "{overview}");
        sim.shut_down().await;
    });
}

#[test]
fn reconciles_because_of_other_objects_are_no_problem() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        // Each of them wakes the actor that protects the Release, which has nothing to do.
        for number in 0..20 {
            let target = format!("new-{number}");
            let bound = json!({ "targetRef": { "name": target }, "releaseRef": { "name": "web-next" } });
            sim.server.install(object("ReleaseBinding", "fleet", &target, bound)).unwrap();
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let release = one(&sim.running, "kind=ReleaseProtection&name=web-next").await;
        assert!(release["reconciles"].as_u64() > Some(16), "{release:#}");
        let overview = text(&sim.running, "/debug").await;
        assert!(!overview.contains("without effect"), "{overview}");
        sim.shut_down().await;
    });
}

#[test]
fn a_process_on_standby_has_no_queue() {
    on_paused_time(|| async {
        let recorder = PrometheusBuilder::new().build_recorder();
        let _recording = metrics::set_default_local_recorder(&recorder);
        let (server, store) = test_servers();
        let sim = Simulation::over(server, store, Options { standby: true, ..test_support::options() });
        sim.install_examples();
        let is_queued = |sim: &Simulation| !sim.running.app.actors.limiter_state().queued.is_empty();
        sim.until("actors are queued", is_queued).await;
        let debug =
            Debug { running: sim.running.clone(), metrics: Some(recorder.handle()), flags: "".into() };
        let bundle = debug.page(&"/debug/bundle".parse().unwrap(), &HeaderMap::new()).await.unwrap().text;
        assert!(bundle.contains("\nsolar_gate_queue 0\n"), "{bundle}");
        sim.shut_down().await;
    });
}

#[test]
fn a_registry_that_does_not_delete_tags_is_a_problem() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        sim.store.set_behaviour(Behaviour::deletion_off());
        sim.delete("/apis/solar.opendefense.cloud/v1alpha1/namespaces/fleet/targets/lab").await;
        let fails = |sim: &Simulation| {
            let artifacts = sim.server.objects("RenderArtifact");
            artifacts.filter(|it| it["status"].to_string().contains("OCICleanup")).count() > 0
        };
        sim.until("a tag cannot be deleted", fails).await;
        let overview = text(&sim.running, "/debug").await;
        assert!(overview.contains(&format!(" for registry host {REGISTRY}\n")), "{overview}");
        assert!(overview.contains("does not support deletion"), "{overview}");
        sim.shut_down().await;
    });
}

#[test]
fn the_rates_of_counters_are_measured_for_the_requested_time() {
    on_paused_time(|| async {
        let recorder = PrometheusBuilder::new().build_recorder();
        let _recording = metrics::set_default_local_recorder(&recorder);
        let sim = Simulation::new();
        sim.install_examples();
        let debug =
            Debug { running: sim.running.clone(), metrics: Some(recorder.handle()), flags: "".into() };
        let start = Instant::now();
        let page = debug.page(&"/debug?window=30s".parse().unwrap(), &HeaderMap::new()).await.unwrap();
        assert_eq!(start.elapsed().as_secs(), 30);
        // Ten charts in 30 s.
        let mut lines = page.text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
        let expected = r#"0.33 solar_renders_total kind="RenderTask",result="success""#;
        assert!(lines.any(|line| line == expected), "{}", page.text);
        // Nothing has read /metrics.
        let bundle = debug.page(&"/debug/bundle".parse().unwrap(), &HeaderMap::new()).await.unwrap().text;
        assert!(bundle.contains("\nsolar_targets{ready=\"True\",reason=\"Ready\"} 4\n"), "{bundle}");
        assert!(bundle.contains("\nRATES\n"), "{bundle}");
        sim.shut_down().await;
    });
}

/// Breaks the registry, and changes a Release of two Targets.
async fn let_two_targets_fail(sim: &Simulation) {
    sim.store.set_faults(|_| Fault::status(502, "UNAVAILABLE"));
    let change = json!({ "spec": { "values": { "replicaCount": 9 } } });
    let releases = kube::Api::<Release>::namespaced(sim.client.clone(), "fleet");
    releases.patch("web-next", &PatchParams::default(), &Patch::Merge(change)).await.unwrap();
    let fails = |sim: &Simulation| {
        ["lab", "staging"].into_iter().all(|target| {
            let ready = sim.condition("Target", "fleet", target, "Ready");
            ready.is_some_and(|(_, reason, _)| reason == "ReleaseFailed")
        })
    };
    sim.until("the pushes fail", fails).await;
}

#[test]
fn the_overview_names_what_is_stuck_and_the_story_follows_it_to_the_end() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let healthy = text(&sim.running, "/debug").await;
        assert!(healthy.starts_with("Nothing is stuck\n4 of 4 Targets are ready."), "{healthy}");

        let_two_targets_fail(&sim).await;
        let overview = text(&sim.running, "/debug").await;
        assert!(overview.starts_with("1 problem\n2 of 4 Targets are ready."), "{overview}");
        let title = format!("1. 2 Targets wait for registry host {REGISTRY}\n");
        assert!(overview.contains(&title) && overview.contains("the registry answered 502"), "{overview}");

        // The actor of a Component has another name than its kind.
        let component = text(&sim.running, "/debug/actors/component/fleet/podinfo?compare=api").await;
        assert!(component.contains("up to date"), "{component}");

        let story = text(&sim.running, "/debug/actors/tgt/fleet/lab?explain&compare=api").await;
        for expected in [
            "Target fleet/lab is not ready: ReleaseFailed\n",
            &format!("\nregistry host {REGISTRY} "),
            "\nTarget  ",
            " success ",
            "up to date",
            " Ready=False: ReleaseFailed ",
            "None: the object waits for a change.",
        ] {
            assert!(story.contains(expected), "{expected}: {story}");
        }
        sim.shut_down().await;
    });
}

#[test]
fn every_object_with_a_problem_is_listed_and_its_story_has_the_cause() {
    on_paused_time(|| async {
        let (server, store) = test_servers();
        let registry_check_interval = Some(Duration::from_hours(1));
        let sim =
            Simulation::over(server, store, Options { registry_check_interval, ..test_support::options() });
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let bound = json!({ "targetRef": { "name": "none" }, "releaseRef": { "name": "gone" } });
        let version = json!({ "componentVersionRef": { "name": "none" } });
        let secret = json!({ "hostname": REGISTRY, "solarSecretRef": { "name": "none" } });
        let selected = json!({ "targetSelector": {}, "releaseRef": { "name": "missing" } });
        for (kind, spec) in
            [("ReleaseBinding", bound), ("Release", version), ("Registry", secret), ("Profile", selected)]
        {
            sim.server.install(object(kind, "fleet", "new", spec)).unwrap();
        }
        sim.delete("/apis/solar.opendefense.cloud/v1alpha1/namespaces/platform/registries/charts").await;
        let is_reported = |sim: &Simulation| {
            let ready = sim.condition("Registry", "fleet", "new", "Ready");
            sim.condition("Registry", "platform", "charts", "DeletionBlocked").is_some()
                && ready.is_some_and(|(_, reason, _)| reason == "LoginFailed")
        };
        sim.until("the blocked deletion and the login are reported", is_reported).await;
        let binding = one(&sim.running, "kind=ReleaseBinding&name=new").await;
        assert_eq!(binding["waitsFor"], "Target fleet/none", "{binding:#}");
        let overview = text(&sim.running, "/debug").await;
        for (title, story, says) in [
            (
                "ReleaseBinding fleet/new waits for Target fleet/none",
                "releasebinding/fleet/new",
                "Target fleet/none",
            ),
            ("Release fleet/new waits for ComponentVersion fleet/none", "release/fleet/new", "NotFound"),
            (
                "Registry fleet/new waits for Secret fleet/none",
                "registry/fleet/new",
                "is not ready: LoginFailed",
            ),
            ("Profile fleet/new waits for Release fleet/missing", "profile/fleet/new", "ReleaseNotFound"),
            ("Registry platform/charts cannot be deleted", "registry/platform/charts", "Target fleet/edge-1"),
        ] {
            assert!(overview.contains(&format!(". {title}\n")), "{title}: {overview}");
            let story = text(&sim.running, &format!("/debug/actors/{story}")).await;
            assert!(story.contains(says), "{says}: {story}");
        }
        sim.shut_down().await;
    });
}

/// Objects of the kinds that the examples lack, and an object that nothing refers to.
fn more_objects() -> [Value; 5] {
    let references = json!({ "targetRef": { "name": "edge-1" }, "registryRef": { "name": "new" } });
    let chart = json!({
        "baseURL": REGISTRY, "repository": "web", "tag": "v1", "renderTaskRef": "new",
        "type": "release", "ownerKind": "Other", "ownerName": "new", "ownerNamespace": "fleet",
        "release": {
            "chart": { "name": "new", "version": "v1.0.0" },
            "input": {
                "component": { "name": "new" },
                "resources": {},
                "entrypoint": { "resourceName": "chart", "type": "helm" },
            },
        },
    });
    let package = json!({
        "packageName": "web", "workspaceName": "v1", "repository": "shop", "lifecycle": "Published",
        "source": { "init": {} },
    });
    let source = json!({ "scheme": "oci", "registry": "r.example", "repository": "new" });
    let mut unused = object("Component", "fleet", "new", source);
    unused["metadata"]["finalizers"] = json!([COMPONENT_REF_FINALIZER]);
    let mut revision = object("PackageRevision", "fleet", "new", package);
    revision["apiVersion"] = "porch.kpt.dev/v1alpha2".into();
    [
        object("RegistryBinding", "fleet", "new", references),
        object("RenderArtifact", "fleet", "new", chart.clone()),
        object("RenderTask", "fleet", "new", chart),
        unused,
        revision,
    ]
}

#[test]
fn explain_lists_the_next_steps_of_every_actor() {
    on_paused_time(|| async {
        let (server, store) = test_servers();
        for crd in solar_api::package_crds() {
            server.apply_crd(crd).unwrap();
        }
        // On standby, all steps are still to be taken.
        let controllers = Some(kinds::all_actors());
        let options = Options { controllers, standby: true, ..test_support::options() };
        let sim = Simulation::over(server, store, options);
        sim.install_examples();
        for object in more_objects().into_iter().chain([test_support::object(
            "TargetReport",
            "fleet",
            "none",
            json!({}),
        )]) {
            sim.server.install(object).unwrap();
        }
        for (plural, finalizer) in [("profiles", PROFILE_FINALIZER), ("releases", RELEASE_REF_FINALIZER)] {
            let metadata = json!({ "finalizers": [finalizer] });
            sim.patch(plural, "fleet", "probe", json!({ "metadata": metadata })).await;
        }
        let has_all = |sim: &Simulation| {
            let cache = sim.running.app.cache.read();
            let release = cache.releases.get(&ObjectName::new("fleet", "probe"));
            let package = cache.package_revisions.get(&ObjectName::new("fleet", "new"));
            package.is_some()
                && release.is_some_and(|release| release.meta.has_finalizer(RELEASE_REF_FINALIZER))
        };
        sim.until("the cache has all objects", has_all).await;
        let write = "Write the status: ";
        let cases = [
            ("ReferenceGrant/platform/fleet-uses-charts", "None: objects of this kind have no actor. "),
            ("Target/fleet/edge-1", "Add the finalizer."),
            ("ProfileBindings/fleet/edge-1", "Bind Release fleet/probe for Profile fleet/probe."),
            ("Profile/fleet/probe", write),
            ("Release/fleet/probe", "Protect ComponentVersion fleet/podinfo-6.7.1."),
            ("ReleaseProtection/fleet/probe", "None: the object waits for a change."),
            ("ReleaseBinding/fleet/lab-web-next", write),
            ("RegistryBinding/fleet/new", write),
            ("ComponentVersion/fleet/podinfo-6.7.0", write),
            ("ComponentVersionProtection/fleet/podinfo-6.7.0", "None: the object waits for a change."),
            (
                "ComponentProtection/fleet/new",
                "Remove the finalizer solar.opendefense.cloud/component-ref, if ",
            ),
            ("TargetReport/fleet/none", write),
            ("RenderArtifact/fleet/new", "Add the finalizer."),
            ("RenderTask/fleet/new", "Submit a job to the render pool."),
            ("PackageRevision/fleet/new", "Note that the revision gets the number 1."),
            ("Package/fleet/shop/web", "None: the object waits for a change."),
            ("Registry/platform/charts", write),
            ("RegistryDiscovery/platform/charts", "None: the object waits for a change."),
            ("ComponentDiscovery/fleet/new", "None: the object waits for a change."),
            ("PackageCharts/fleet/new", "None: the object waits for a change."),
            ("RegistryProtection/platform/charts", "None: the object waits for a change."),
        ];
        for (object, expected) in cases {
            let page = text(&sim.running, &format!("/debug/actors/{object}?explain&format=json")).await;
            let page: Value = serde_json::from_str(&page).unwrap();
            let steps = page["nextSteps"][0].as_str().unwrap();
            assert!(steps.starts_with(expected), "{object}: {steps}");
        }
        let explained = cases.map(|(object, _)| object.split('/').next().unwrap());
        for kind in kinds::all_actors() {
            assert!(explained.contains(&kind.0), "{kind:?}");
        }
        sim.shut_down().await;
    });
}

#[test]
fn the_bundle_contains_all_pages_and_no_secrets() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let bundle = text(&sim.running, "/debug/bundle").await;
        for section in ["overview", "actors", "overview as JSON", "flags", "log", "metrics"] {
            assert!(bundle.contains(&format!("\n===== {section} =====\n")), "{section}");
        }
        assert!(bundle.contains("\n===== version of the API server =====\n\nv1."), "{bundle}");
        assert_no_secrets(&bundle);
        for (path, status, says) in [
            ("/debug/actors?state=busy", 400, "there is no state \"busy\": use one of idle"),
            ("/debug/actors/Pod/fleet/a", 400, "there is no kind \"Pod\": use one of "),
            ("/debug/actors/Target/edge-1", 400, "\"Target/edge-1\" is not an object: write it like Target/"),
            ("/debug/actors/Target/fleet/no", 404, "the controller knows no Target fleet/no: check the name"),
            ("/debug/nothing", 404, ""),
        ] {
            let (found, text) = get(&sim.running, path).await;
            assert!(found == status && text.starts_with(says), "{path}: {found} {text}");
        }
        sim.shut_down().await;
    });
}

#[test]
fn the_bundle_waits_only_five_seconds_for_an_api_server_that_hangs() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        let_two_targets_fail(&sim).await;
        sim.server.add_fault(FaultRule::new(ApiFault::Hang).verb(Verb::Get));
        let start = Instant::now();
        let bundle = text(&sim.running, "/debug/bundle").await;
        assert_eq!(start.elapsed().as_secs(), 5);
        assert!(bundle.contains("the API server did not answer within 5 s"), "{bundle}");
        assert!(bundle.contains("\n===== Target fleet/lab =====\n"), "{bundle}");
        sim.server.set_faults(FaultPlan::default());
        sim.shut_down().await;
    });
}

#[test]
fn a_process_on_standby_names_the_leader() {
    on_paused_time(|| async {
        let (server, store) = test_servers();
        server
            .install(json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "system" } }))
            .unwrap();
        server
            .install(json!({
                "apiVersion": "coordination.k8s.io/v1",
                "kind": "Lease",
                "metadata": { "namespace": "system", "name": "controller" },
                "spec": { "holderIdentity": "pod-a_0123", "leaseDurationSeconds": 15 },
            }))
            .unwrap();
        let running = test_support::start(
            &server,
            &store,
            Options { standby: true, ..test_support::options() },
            "controller",
        );
        let lease = ObjectName::new("system", "controller");
        let times = LeaseTimes {
            duration: Duration::from_secs(15),
            renew_deadline: Duration::from_secs(10),
            retry_period: Duration::from_secs(2),
        };
        let clock = running.app.clock;
        let elector = Elector::new(
            server.client("default"),
            lease,
            "pod-b_4567".to_owned(),
            times,
            clock,
            Leadership::leased(),
        );
        let election = Election::begin(Some(elector), &running, &Spawner::default());
        let mut holder = running.app.observed.lease.get().unwrap().clone();
        holder.wait_for(Option::is_some).await.unwrap();
        let overview = text(&running, "/debug").await;
        assert!(overview.starts_with("On standby\n"), "{overview}");
        assert!(overview.contains("The leader is pod-a: ask that pod."), "{overview}");
        election.end(|| true).await;
        running.shut_down().await;
    });
}

/// Reads `/debug` like curl, on a thread that the controller does not use.
fn curl(address: SocketAddr) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(Duration::from_secs(20)))?;
    write!(stream, "GET /debug HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n")?;
    let mut page = String::new();
    stream.read_to_string(&mut page)?;
    Ok(page)
}

/// A hook lets a Target's actor hang while it reads the cache. Then a write waits for it, all other readers for the write,
/// and no thread of the runtime is left to fire its timers. So the test observes from its own thread.
#[test]
#[allow(clippy::disallowed_methods, reason = "the threads of the runtime are blocked")]
fn the_pages_work_while_a_reader_of_the_cache_blocks_all_threads() {
    let app = Arc::new(OnceLock::<Arc<App>>::new());
    let (release, held) = mpsc::channel::<()>();
    let (hangs, begun) = mpsc::channel::<()>();
    let held = Mutex::new(held);
    let hook = {
        let app = app.clone();
        move |what: &str| {
            if what.starts_with("Target fleet/edge handles") {
                let _cache = app.get().unwrap().cache.read();
                hangs.send(()).unwrap_or_default();
                // Returns an error when the test drops the sender.
                let _ = held.lock().unwrap_or_else(PoisonError::into_inner).recv();
            }
            HookAction::Go
        }
    };
    let page = threads::run(2, |arbiters| async move {
        let (server, _) = test_servers();
        let _ = rustls::crypto::ring::default_provider().install_default();
        let options = Options { takeover_wait: Duration::ZERO, ..Options::default() };
        let api = Api::new(bounded(server.service_for("controller"), "default"));
        let ports = Ports::of_process(api, &options, None, Spawner::hooked(Arc::new(hook))).unwrap();
        let running = root::start(options, ports, arbiters, "test");
        app.set(running.app.clone()).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let debug = Debug { running: running.clone(), metrics: None, flags: "".into() };
        let _serving = Spawner::default().spawn("debug", serve_debug(listener, Default::default(), debug));

        let (observed, threads) = (running.app.clone(), tokio::runtime::Handle::current());
        let (tell, told) = oneshot::channel();
        std::thread::spawn(move || {
            // The pages are served from now on.
            curl(address).unwrap();
            let target = ActorKey::new(TARGET, ObjectName::new("fleet", "edge"));
            observed.actors.wake(&target, ReconcileReason::Change);
            begun.recv().unwrap();
            let writer = observed.clone();
            std::thread::spawn(move || writer.cache.remove::<CachedTarget>(&target.object));
            let own = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            while own.block_on(observed.cache.is_readable()) {}
            for _ in 0..2 * threads.metrics().num_workers() {
                let reader = observed.clone();
                threads.spawn(async move { drop(reader.cache.read()) });
            }
            let page = curl(address);
            // The controller needs its threads to stop.
            drop(release);
            tell.send(page)
        });
        let page = told.await.unwrap();
        running.shut_down().await;
        page
    });
    let page = page.unwrap().unwrap();
    assert!(page.contains("\n1. The cache is locked, so nothing is reconciled\n"), "{page}");
    assert!(page.contains(". The actor of Target fleet/edge hangs\n"), "{page}");
}

/// A hook blocks the thread of a Target's actor while it handles a message.
#[test]
fn a_blocked_actor_is_shown_with_the_message_that_it_handles() {
    let (release, held) = mpsc::channel::<()>();
    let held = Arc::new(Mutex::new(held));
    let hook = move |what: &str| {
        if what.starts_with("Target fleet/edge handles") {
            // Returns an error when the test drops the sender.
            let _ = held.lock().unwrap_or_else(PoisonError::into_inner).recv();
        }
        HookAction::Go
    };
    let found = threads::run(2, |arbiters| async move {
        let (server, _) = test_servers();
        let _ = rustls::crypto::ring::default_provider().install_default();
        let options = Options { takeover_wait: Duration::ZERO, ..Options::default() };
        let api = Api::new(bounded(server.service_for("controller"), "default"));
        let ports = Ports::of_process(api, &options, None, Spawner::hooked(Arc::new(hook))).unwrap();
        let running = root::start(options, ports, arbiters, "test");
        server
            .install(serde_json::json!({
                "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "fleet" },
            }))
            .unwrap();
        let spec = serde_json::json!({ "renderRegistryRef": { "name": "charts" } });
        server.install(object("Target", "fleet", "edge", spec)).unwrap();
        let hangs = async {
            loop {
                let answer = ask(&running, "kind=Target&name=edge").await;
                let overview = text(&running, "/debug").await;
                if overview.starts_with("1 problem\n") {
                    return (answer["actors"][0].clone(), overview);
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        let found = tokio::time::timeout(Duration::from_secs(60), hangs).await;
        drop(release);
        running.shut_down().await;
        found
    });
    let (row, overview) = found.unwrap().expect("the blocked actor was never shown");
    assert_eq!(row["handling"]["message"], "a notification", "{row:#}");
    assert!(overview.contains("1. The actor of Target fleet/edge hangs\n"), "{overview}");
}
