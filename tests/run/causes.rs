//! Breaks a fleet in the ways that docs/troubleshoot.md lists for objects. `status`, `trace`, `debug` and `ui` must name
//! the same cause with the same advice, whatever the messages say.

use std::time::Duration;

use clap::Parser as _;
use http::HeaderMap;
use kube_embedded::{Fault as ApiFault, FaultRule, Verb};
use oci_embedded::{Access, Behaviour, Fault, RegistryOperation};
use serde_json::{Value, json};
use solar_api::names::SIMULATE_LABEL;
use solar_controller::actors::shared::app::Options;
use solar_controller::cli::dev::{clusters, examples};
use solar_controller::cli::inspect::{status, trace};
use solar_controller::cli::{Cli, Command};
use solar_controller::debug::Debug;
use solar_explain::OBSTACLES;
use solar_fleet::Source;
use test_support::{OUR_KINDS, REGISTRY, Simulation, object, on_paused_time, test_servers};

use crate::run::docs_pages::constants;

const API: &str = "/apis/solar.opendefense.cloud/v1alpha1/namespaces";
const HOLD: &str = "backup.example.com/hold";

/// Returns the JSON that a command prints.
async fn run(sim: &Simulation, arguments: &[&str]) -> Value {
    let arguments = [&["solar-controller"], arguments, &["-o", "json"]].concat();
    let clock = &sim.running.app.clock;
    let printed = match Cli::parse_from(arguments).command {
        Command::Status(args) => status::show(&args, &sim.client, "", clock).await,
        Command::Trace(args) => trace::show(&args, &sim.client, "", clock).await,
        command => panic!("{command:?}"),
    };
    serde_json::from_str(&printed.unwrap()).unwrap()
}

async fn debug_page(sim: &Simulation, path: &str) -> Value {
    let debug = Debug { running: sim.running.clone(), metrics: None, flags: "".into() };
    let page = debug.page(&format!("{path}?format=json").parse().unwrap(), &HeaderMap::new()).await.unwrap();
    serde_json::from_str(&page.text).unwrap_or_else(|_| panic!("{path}: {}", page.text))
}

/// Replaces the controller by one on standby, which fills its cache and writes nothing.
async fn freeze(sim: Simulation) -> Simulation {
    let (server, store) = (sim.server.clone(), sim.store.clone());
    sim.shut_down().await;
    Simulation::over(server, store, Options { standby: true, ..test_support::options() })
}

/// Gives every condition of every object this message.
async fn reword(sim: &Simulation, message: &str) {
    for crd in solar_api::crds() {
        for mut object in sim.server.objects(&crd.spec.names.kind) {
            let Some(Value::Array(conditions)) = object.pointer_mut("/status/conditions") else { continue };
            for condition in conditions {
                condition["message"] = message.into();
            }
            let [namespace, name] =
                ["namespace", "name"].map(|field| object["metadata"][field].as_str().unwrap());
            let patch = json!({ "status": object["status"] });
            sim.patch(&crd.spec.names.plural, namespace, &format!("{name}/status"), patch).await;
        }
    }
}

/// Returns the subject and the advice that `trace` gives for an object. If that has failed, the others must agree.
async fn verdict(sim: &Simulation, traced: &str) -> Option<(String, String)> {
    let seen = |sim: &Simulation| {
        let cache = sim.running.app.cache.read();
        OUR_KINDS.into_iter().all(|kind| {
            sim.server.objects(kind).all(|object| {
                let [namespace, name, version] = ["namespace", "name", "resourceVersion"]
                    .map(|field| object["metadata"][field].as_str().unwrap());
                let cached = cache
                    .table(kind)
                    .unwrap()
                    .get(&solar_core::naming::object::ObjectName::new(namespace, name));
                cached.is_some_and(|it| *it.meta().resource_version == *version)
            })
        })
    };
    sim.until("the cache is current", seen).await;
    let tree = run(sim, &["trace", traced]).await;
    let (subject, fix) =
        (tree["cause"]["subject"].as_str()?, format!("{}.", tree["cause"]["help"]["purpose"].as_str()?));
    let story = debug_page(sim, &format!("/debug/actors/{traced}")).await;
    if story["waits"]["isBroken"] == true {
        let last = story["waits"]["links"].as_array().unwrap().last().unwrap();
        assert_eq!(
            (&last["what"], &story["waits"]["advice"]["fix"]),
            (&json!(subject), &json!(fix)),
            "debug: {tree:#}"
        );
    }
    let kind = tree["tree"]["kind"].as_str().unwrap();
    if story["waits"]["isBroken"] == true && (kind == "Target" || OBSTACLES.contains(&kind)) {
        let status = run(sim, &["status"]).await;
        assert_eq!(status["advice"][subject]["fix"], fix, "{subject}: {status:#}");
        let source = std::sync::Arc::new(Source::new(sim.client.clone(), None));
        source.list(&solar_page::kinds().collect::<Vec<_>>(), |_, _| ()).await;
        let path = traced.strip_prefix("target/").map_or("/".to_owned(), |name| format!("/targets/{name}"));
        let (_, page) =
            solar_page::document(&source, "", &path.parse().unwrap(), sim.running.app.clock.wall()).await;
        let page = page.replace("<code>", "`").replace("</code>", "`");
        // The first page names an outage by its Release, because many reports may show it.
        let is_outage = path == "/" && subject.starts_with("TargetReport ");
        let named = if is_outage { traced.trim_start_matches("release/") } else { subject };
        assert!(page.contains(named) && page.contains(&fix), "{named}: {fix} {page}");
    }
    Some((subject.to_owned(), fix))
}

/// The modules of `solar_api::conditions`, with an object that has the condition.
const CONDITIONS: [(&str, &str, &str); 23] = [
    ("accepted", "ReleaseBinding", "Accepted"),
    ("available", "ComponentVersion", "Available"),
    ("bootstrap_ready", "Target", "BootstrapReady"),
    ("chart_available", "ComponentVersion", "ChartAvailable"),
    ("component_version_resolved", "Release", "ComponentVersionResolved"),
    ("deliverable", "Release", "Deliverable"),
    ("discovered", "Component", "Discovered"),
    ("following", "Release", "Following"),
    ("installed", "Target", "Installed"),
    ("oci_cleanup", "RenderArtifact", "OCICleanup"),
    ("profile_ready", "Profile", "Ready"),
    ("ready", "Target", "Ready"),
    ("registry_ready", "Registry", "Ready"),
    ("registry_resolved", "Target", "RegistryResolved"),
    ("release_resolved", "ReleaseBinding", "ReleaseResolved"),
    ("releases_rendered", "Target", "ReleasesRendered"),
    ("releases_resolved", "Target", "ReleasesResolved"),
    ("render_task", "RenderTask", "JobFailed"),
    ("rolled_out", "Release", "RolledOut"),
    ("settings_valid", "Release", "SettingsValid"),
    ("targets_bound", "Release", "TargetsBound"),
    ("target_resolved", "ReleaseBinding", "TargetResolved"),
    ("values_valid", "Release", "ValuesValid"),
];

#[test]
fn no_message_changes_the_cause_or_the_advice_of_any_reason() {
    // These are only present while they are True, repeat others, or belong to a kind that is optional.
    let others = [
        "",
        "deletion_blocked",
        "empty_selector",
        "package_revision",
        "removing",
        "report_problem",
        "summary",
        "tag_moved",
        "token_expiring",
    ];
    on_paused_time(move || async move {
        let sim = Simulation::new();
        // One Target is enough, and much faster.
        for example in examples(REGISTRY).unwrap() {
            let object = json!(example.object);
            let target = if object["kind"] == "Target" {
                &object["metadata"]["name"]
            } else {
                &object["spec"]["targetRef"]["name"]
            };
            if target.is_null() || target == "lab" {
                sim.server.install(object).unwrap();
            }
        }
        sim.until("the Target is ready", Simulation::all_ready).await;
        let sim = freeze(sim).await;
        // Comparing the CRDs would take most of the time.
        sim.server.add_fault(
            FaultRule::new(ApiFault::status(403, "Forbidden", "")).resource("customresourcedefinitions"),
        );
        let misleading = format!(
            "{REGISTRY}: exceeded quota: q, check Secret platform/charts-push of Release fleet/web-stable"
        );
        let reasons = constants("crates/model/solar-api/src/conditions.rs");
        for reason in reasons.iter().filter(|it| it.name != "TYPE" && !others.contains(&&*it.module)) {
            let (_, kind, type_) =
                CONDITIONS.iter().find(|(module, ..)| *module == reason.module).expect(&reason.module);
            let mut original = sim.server.objects(kind).next().unwrap();
            original["metadata"]["resourceVersion"].take();
            let [namespace, name] =
                ["namespace", "name"].map(|field| original["metadata"][field].as_str().unwrap());
            let mut verdicts = Vec::new();
            for message in [&*misleading, "x"] {
                let condition = |type_: &str, holds: bool| {
                    json!({
                        "type": type_, "status": if holds { "True" } else { "False" }, "reason": reason.value,
                        "message": message, "lastTransitionTime": "2026-01-01T00:00:00Z",
                    })
                };
                let mut conditions = vec![condition(type_, *type_ == "JobFailed")];
                conditions.extend((*type_ != "Ready").then(|| condition("Ready", *type_ == "Installed")));
                let mut object = original.clone();
                object["status"]["conditions"] = conditions.into();
                sim.server.install(object).unwrap();
                verdicts.push(verdict(&sim, &format!("{}/{namespace}/{name}", kind.to_lowercase())).await);
            }
            assert_eq!(verdicts[0], verdicts[1], "{kind}: {type_}: {}", reason.value);
            assert!(verdicts[0].is_some() || reason.value == "NoDigest", "{kind}: {type_}: {}", reason.value);
            sim.server.install(original).unwrap();
        }
        sim.shut_down().await;
    });
}

/// Returns what the problems of `debug` end at.
async fn debugged(sim: &Simulation) -> Vec<String> {
    let page = debug_page(sim, "/debug").await;
    let last = |problem: &Value| Some(problem["chain"].as_array()?.last()?["what"].as_str()?.to_owned());
    page["problems"].as_array().unwrap().iter().map(|problem| last(problem).unwrap_or_default()).collect()
}

/// Breaks a ready fleet, and checks the cause of `traced`.
fn all_name(
    subject: &'static str,
    traced: &'static str,
    fault: impl AsyncFnOnce(&Simulation) + Send + 'static,
) {
    on_paused_time(move || async move {
        let (server, store) = test_servers();
        let registry_check_interval = Some(Duration::from_hours(1));
        let sim =
            Simulation::over(server, store, Options { registry_check_interval, ..test_support::options() });
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        fault(&sim).await;
        tokio::time::sleep(Duration::from_secs(70)).await;
        let subject = subject.replace("HOST", REGISTRY);
        let tree = run(&sim, &["trace", traced]).await;
        assert_eq!(tree["cause"]["subject"], subject, "{tree:#}");
        let problems = debugged(&sim).await;
        assert_eq!(
            problems.iter().filter(|it| **it == subject).count(),
            1,
            "{subject} in debug: {problems:?}"
        );
        if tree["tree"]["kind"] == "Target" {
            let status = run(&sim, &["status"]).await;
            let causes: Vec<_> =
                status["causes"].as_array().into_iter().flatten().map(|it| &it["subject"]).collect();
            assert_eq!(causes, [&*subject], "{status:#}");
        }
        // The cause of these two is in no condition.
        let is_stored = |reason| tree["cause"]["condition"]["reason"] != reason;
        if !is_stored("StatusNotWritten") || !is_stored("Unreadable") {
            return sim.shut_down().await;
        }
        let sim = freeze(sim).await;
        reword(&sim, "x").await;
        let fix = format!("{}.", tree["cause"]["help"]["purpose"].as_str().unwrap());
        let (found, advice) = verdict(&sim, traced).await.unwrap();
        assert_eq!(found, subject);
        // Only the message of a stalled rollout names the Targets that its remedy is about.
        assert!(advice == fix || tree["cause"]["condition"]["type"] == "RolledOut", "{advice} {fix}");
        sim.shut_down().await;
    });
}

/// Changes the Release of the Targets `lab` and `staging`.
async fn change(sim: &Simulation, spec: Value) {
    sim.patch("releases", "fleet", "web-next", json!({ "spec": spec })).await;
}

async fn new_values(sim: &Simulation) {
    change(sim, json!({ "values": { "replicaCount": 9 } })).await;
}

fn refuse(message: &str) -> FaultRule {
    FaultRule::new(ApiFault::status(403, "Forbidden", message)).actor("controller")
}

#[test]
fn a_registry_is_unavailable() {
    all_name("registry host HOST", "target/fleet/lab", async |sim| {
        sim.store.set_faults(|_| Fault::status(502, "UNAVAILABLE"));
        new_values(sim).await;
    });
}

#[test]
fn a_registry_creates_no_repository_on_a_push() {
    all_name("repository HOST/fleet/bootstrap-lab", "target/fleet/lab", async |sim| {
        sim.store.set_faults(|info| match info.operation {
            RegistryOperation::StartUpload | RegistryOperation::PutManifest
                if info.repository == "fleet/bootstrap-lab" =>
            {
                Fault::status(404, "NAME_UNKNOWN")
            }
            _ => Fault::None,
        });
        new_values(sim).await;
        tokio::time::sleep(Duration::from_secs(10)).await;
        let tree = run(sim, &["trace", "target/fleet/lab"]).await;
        assert!(tree["cause"]["help"]["purpose"].to_string().contains("Create the repository"), "{tree:#}");
    });
}

#[test]
fn a_refused_pull_password_stays_an_outage_after_the_next_change() {
    for chart in ["/spec/bootstrap", "/spec/releases/0"] {
        all_name("TargetReport fleet/lab", "target/fleet/lab", async move |sim| {
            let secret = json!({ "spec": { "targetPullSecretName": "charts-pull" } });
            sim.patch("registries", "platform", "charts", secret).await;
            let clusters = simulate(sim).await;
            tokio::time::sleep(Duration::from_secs(10)).await;
            drop(clusters);
            let mut report = sim.server.get_object("TargetReport", "fleet", "lab").unwrap();
            let entry = report.pointer_mut(chart).unwrap();
            entry["state"] = "FetchFailed".into();
            entry["message"] = format!("GET https://{REGISTRY}/v2/: UNAUTHORIZED: wrong password").into();
            sim.patch("targetreports", "fleet", "lab", json!({ "spec": report["spec"] })).await;
            tokio::time::sleep(Duration::from_secs(5)).await;
            new_values(sim).await;
            tokio::time::sleep(Duration::from_secs(10)).await;
            let status = run(sim, &["status"]).await;
            let (finding, tree) = (&status["findings"][0], run(sim, &["trace", "target/fleet/lab"]).await);
            assert_eq!(
                (&status["failed"], &finding["severity"]),
                (&json!(1), &json!("outage")),
                "{status:#}"
            );
            for command in [&finding["advice"]["command"], &tree["cause"]["help"]["command"]] {
                let expected = "connect fleet/lab --cluster-context lab --pull-secret charts-pull";
                assert!(command.to_string().contains(expected), "{chart}: {command}");
            }
        });
    }
}

#[test]
fn credentials_have_expired() {
    for traced in ["target/fleet/lab", "registry/platform/charts"] {
        all_name("Secret platform/charts-push", traced, async |sim| {
            sim.store.set_access(Access::basic("solar", "another"));
            new_values(sim).await;
        });
    }
}

/// Gives the Targets their simulated clusters, and waits until they are installed.
async fn simulate(sim: &Simulation) -> object_actors::TaskHandle<()> {
    let clusters = clusters::simulate(sim.client.clone(), sim.store.clone(), sim.running.app.clock);
    let clusters = sim.running.app.spawner.spawn("clusters", clusters);
    let is_installed = |sim: &Simulation| {
        sim.condition("Target", "fleet", "lab", "Installed").is_some_and(|it| it.0 == "True")
    };
    sim.until("the cluster is installed", is_installed).await;
    clusters
}

#[test]
fn a_release_fails_on_a_cluster() {
    for traced in ["target/fleet/lab", "release/fleet/web-next"] {
        all_name("TargetReport fleet/lab", traced, async |sim| {
            let _clusters = simulate(sim).await;
            sim.patch(
                "targets",
                "fleet",
                "lab",
                json!({ "metadata": { "labels": { SIMULATE_LABEL: "failing" } } }),
            )
            .await;
            tokio::time::sleep(Duration::from_secs(5)).await;
            let status = run(sim, &["status"]).await;
            assert_eq!([&status["installed"], &status["failed"]], [3, 1], "{status:#}");
            let message = "Release fleet/web-next fails on the cluster: simulated: every workload fails on this cluster";
            assert_eq!(status["causes"][0]["message"], message);
            assert!(status["causes"][0]["reportedAt"].is_string(), "{status:#}");
        });
    }
}

#[test]
fn a_workload_is_unhealthy_or_its_health_is_not_reported() {
    all_name("TargetReport fleet/lab", "target/fleet/lab", async |sim| {
        let clusters = simulate(sim).await;
        sim.patch(
            "targets",
            "fleet",
            "lab",
            json!({ "metadata": { "labels": { SIMULATE_LABEL: "crashing" } } }),
        )
        .await;
        tokio::time::sleep(Duration::from_secs(40)).await;
        drop(clusters);
        let mut report = sim.server.get_object("TargetReport", "fleet", "edge-1").unwrap();
        report["spec"]["releases"][0].as_object_mut().unwrap().remove("health");
        sim.patch("targetreports", "fleet", "edge-1", json!({ "spec": report["spec"] })).await;

        let status = run(sim, &["status"]).await;
        assert_eq!(
            [&status["installed"], &status["withoutHealth"], &status["failed"]],
            [3, 1, 1],
            "{status:#}"
        );
        assert_eq!(status["namespaces"][0]["notReady"][0]["reason"], "Unhealthy");
        let advice = &status["advice"]["TargetReport fleet/lab"];
        assert_eq!(advice["docs"], "solar-controller docs troubleshoot#a-workload-is-unhealthy");
        let source = std::sync::Arc::new(Source::new(sim.client.clone(), None));
        source.list(&solar_page::kinds().collect::<Vec<_>>(), |_, _| ()).await;
        let page = async |path: &str| {
            solar_page::document(&source, "", &path.parse().unwrap(), sim.running.app.clock.wall()).await.1
        };
        let (grid, crash) = (page("/").await, "simulated: every workload crashes");
        assert!(
            grid.contains("</b> <span class=\"\">Failed: Unhealthy<")
                && grid.contains("health is not reported"),
            "{grid}"
        );
        assert!(page("/releases/fleet/web-next").await.contains(crash));
        let tree = run(sim, &["trace", "target/fleet/lab"]).await.to_string();
        assert!(tree.contains(": Unhealthy, chart 6.8.0") && tree.matches(crash).count() > 2, "{tree}");
        let tree = run(sim, &["trace", "target/fleet/edge-1"]).await.to_string();
        assert_eq!(tree.matches("; health is not reported").count(), 1, "{tree}");
    });
}

#[test]
fn a_rollout_has_stalled() {
    all_name("Release fleet/web-next", "release/fleet/web-next", async |sim| {
        // Its Targets have no reports.
        change(sim, json!({ "rollout": {}, "values": { "replicaCount": 9 } })).await;
    });
}

#[test]
fn a_cluster_is_silent() {
    all_name("TargetReport fleet/lab", "target/fleet/lab", async |sim| {
        let _clusters = simulate(sim).await;
        let silent = json!({ "metadata": { "labels": { SIMULATE_LABEL: "silent" } }, "spec": { "reportInterval": "5s" } });
        sim.patch("targets", "fleet", "lab", silent).await;
    });
}

#[test]
fn a_component_version_is_missing() {
    all_name("ComponentVersion fleet/none", "target/fleet/lab", async |sim| {
        change(sim, json!({ "componentVersionRef": { "name": "none" } })).await;
    });
}

#[test]
fn a_release_is_missing() {
    all_name("Release fleet/none", "target/fleet/lab", async |sim| {
        let spec = json!({ "targetRef": { "name": "lab" }, "releaseRef": { "name": "none" } });
        sim.server.install(object("ReleaseBinding", "fleet", "new", spec)).unwrap();
    });
}

#[test]
fn a_registry_is_missing_or_has_changed() {
    all_name("Registry platform/none", "target/fleet/lab", async |sim| {
        sim.patch("targets", "fleet", "lab", json!({ "spec": { "renderRegistryRef": { "name": "none" } } }))
            .await;
    });
    all_name("Registry platform/charts", "target/fleet/lab", async |sim| {
        sim.patch("registries", "platform", "charts", json!({ "spec": { "solarSecretRef": null } })).await;
    });
}

#[test]
fn a_grant_was_deleted() {
    all_name("ReferenceGrant in namespace platform", "target/fleet/lab", async |sim| {
        sim.delete(&format!("{API}/platform/referencegrants/fleet-uses-charts")).await;
    });
}

#[test]
fn a_change_is_held_back() {
    all_name("Release fleet/web-next", "target/fleet/lab", async |sim| {
        change(sim, json!({ "targetNamespace": "elsewhere" })).await;
    });
}

/// Stores a text in `field`, as a definition of another version might allow.
async fn make_unreadable(sim: &Simulation, plural: &str, name: &str, field: &str) {
    let crd = solar_api::crds().into_iter().find(|crd| crd.spec.names.plural == plural).unwrap();
    let mut crd = serde_json::to_value(crd).unwrap();
    let spec = &mut crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
    spec["properties"][field] = json!({ "type": "string" });
    sim.server.apply_crd(crd).unwrap();
    sim.patch(plural, "fleet", name, json!({ "spec": { field: "wrong" } })).await;
}

#[test]
fn an_object_cannot_be_parsed() {
    all_name("Release fleet/web-next", "target/fleet/lab", async |sim| {
        make_unreadable(sim, "releases", "web-next", "priority").await;
    });
    on_paused_time(|| async {
        let (server, store) = test_servers();
        let sim = Simulation::over(server, store, test_support::options());
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        make_unreadable(&sim, "targets", "lab", "formerNames").await;
        let status = run(&sim, &["status"]).await;
        let failed = &status["namespaces"][0]["notReady"][0];
        assert_eq!((&status["ready"], &failed["oldest"]), (&json!(3), &json!("lab")), "{status}");
        assert!(failed["message"].as_str().unwrap().contains("spec.formerNames: invalid type"), "{status}");
        let spec = json!({ "componentVersionRef": { "name": "podinfo-6.7.0" }, "priority": "wrong" });
        make_unreadable(&sim, "releases", "probe", "priority").await;
        sim.server.install(object("Release", "fleet", "never-read", spec)).unwrap();
        let spec = json!({ "targetRef": { "name": "staging" }, "releaseRef": { "name": "never-read" } });
        sim.server.install(object("ReleaseBinding", "fleet", "new", spec)).unwrap();
        sim.until("it fails", |sim| {
            sim.condition("Target", "fleet", "staging", "Ready").unwrap().0 == "False"
        })
        .await;
        let said = [run(&sim, &["status"]).await, debug_page(&sim, "/debug").await].map(|it| it.to_string());
        assert!(
            said.iter().all(|it| it.contains("never-read") && !it.contains("never-read does not exist")),
            "{said:?}"
        );
        let blockers = debug_page(&sim, "/debug").await["blockers"].to_string();
        assert!(!blockers.contains("never-read"), "{blockers}");
        sim.shut_down().await;
    });
}

#[test]
fn a_quota_is_exceeded() {
    all_name("ResourceQuota fleet/tasks", "target/fleet/lab", async |sim| {
        sim.server
            .add_fault(refuse("exceeded quota: tasks, used: 9").verb(Verb::Create).resource("rendertasks"));
        new_values(sim).await;
    });
}

#[test]
fn a_permission_for_the_status_is_missing() {
    all_name("status updates of kind Target", "target/fleet/lab", async |sim| {
        sim.server.add_fault(refuse("no role allows it").resource("targets").subresource("status"));
        new_values(sim).await;
    });
}

#[test]
fn a_finalizer_holds_a_target_or_what_it_owns() {
    for (kind, plural) in
        [("Target", "targets"), ("RenderTask", "rendertasks"), ("RenderBinding", "renderbindings")]
    {
        all_name("finalizer backup.example.com/hold", "target/fleet/lab", async move |sim| {
            let is_of_lab = |it: &Value| it["spec"]["ownerName"] == "lab" || it["metadata"]["name"] == "lab";
            let held = sim.server.objects(kind).find(is_of_lab).unwrap();
            let mut finalizers = held["metadata"]["finalizers"].as_array().cloned().unwrap_or_default();
            finalizers.push(HOLD.into());
            let name = held["metadata"]["name"].as_str().unwrap();
            sim.patch(plural, "fleet", name, json!({ "metadata": { "finalizers": finalizers } })).await;
            sim.delete(&format!("{API}/fleet/targets/lab")).await;
        });
    }
}

#[test]
fn tags_are_not_deleted() {
    all_name("registry host HOST", "registry/platform/charts", async |sim| {
        sim.store.set_behaviour(Behaviour::deletion_off());
        sim.delete(&format!("{API}/fleet/targets/lab")).await;
    });
}

#[test]
fn an_object_is_still_in_use() {
    all_name("Registry platform/charts", "registry/platform/charts", async |sim| {
        sim.delete(&format!("{API}/platform/registries/charts")).await;
    });
}

#[test]
fn a_staged_release_names_a_version_that_does_not_exist() {
    all_name("ComponentVersion fleet/none", "release/fleet/web-next", async |sim| {
        change(sim, json!({ "rollout": { "gate": "Rendered" } })).await;
        let is_rolled_out = |sim: &Simulation| {
            sim.condition("Release", "fleet", "web-next", "RolledOut").is_some_and(|it| it.0 == "True")
        };
        sim.until("it is rolled out", is_rolled_out).await;
        change(sim, json!({ "componentVersionRef": { "name": "none" } })).await;
    });
}

#[test]
fn a_profile_names_a_release_that_does_not_exist() {
    all_name("Release fleet/none", "profile/fleet/new", async |sim| {
        let spec =
            json!({ "releaseRef": { "name": "none" }, "targetSelector": { "matchLabels": { "a": "b" } } });
        sim.server.install(object("Profile", "fleet", "new", spec)).unwrap();
    });
}

/// Lets the workload of `lab` come from the private registry of its charts, for which it has no RegistryBinding.
async fn use_private_chart(sim: &Simulation) {
    sim.patch("registries", "platform", "charts", json!({ "spec": { "targetPullSecretName": "pull" } }))
        .await;
    let mut version =
        sim.server.get_object("ComponentVersion", "fleet", "podinfo-6.8.0").unwrap()["spec"].clone();
    for resource in version["resources"].as_object_mut().unwrap().values_mut() {
        resource["repository"] = format!("{REGISTRY}/charts/podinfo").into();
    }
    sim.server.install(object("ComponentVersion", "fleet", "private", version)).unwrap();
    change(sim, json!({ "componentVersionRef": { "name": "private" } })).await;
}

#[test]
fn a_cluster_cannot_fetch_a_private_chart_without_a_registry_binding() {
    all_name("RegistryBinding for HOST", "target/fleet/lab", async |sim| {
        use_private_chart(sim).await;
        tokio::time::sleep(Duration::from_secs(10)).await;
        let name =
            &sim.server.get_object("Release", "fleet", "web-next").unwrap()["status"]["effectiveUniqueName"];
        let report = json!({ "observedAt": sim.running.app.clock.wall(), "releases": [{ "name": name, "state": "FetchFailed" }] });
        sim.server.install(object("TargetReport", "fleet", "lab", report)).unwrap();
    });
}

#[test]
fn a_missing_registry_binding_is_not_blamed_on_the_host() {
    on_paused_time(|| async {
        let ((server, store), mut options) = (test_servers(), test_support::options());
        options.target.strict = true;
        let sim = Simulation::over(server, store, options);
        sim.install_examples();
        use_private_chart(&sim).await;
        let is_refused = |sim: &Simulation| {
            sim.condition("Target", "fleet", "lab", "Ready").is_some_and(|it| it.2.contains(REGISTRY))
        };
        sim.until("the Target names the host", is_refused).await;
        let tree = run(&sim, &["trace", "target/fleet/lab"]).await;
        assert_eq!(tree["cause"]["subject"], format!("RegistryBinding for {REGISTRY}"));
        assert!(debugged(&sim).await.iter().all(|it| it.starts_with("RegistryBinding for ")));
        sim.shut_down().await;
    });
}

#[test]
fn a_crd_without_the_cause_is_named_and_causes_no_writes() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        for crd in solar_api::crds() {
            let mut crd = json!(crd);
            let status =
                crd.pointer_mut("/spec/versions/0/schema/openAPIV3Schema/properties/status/properties");
            status.and_then(Value::as_object_mut).map(|fields| fields.remove("cause"));
            sim.server.apply_crd(crd).unwrap();
        }
        sim.install_examples();
        sim.until("all Targets are ready", Simulation::all_ready).await;
        change(&sim, json!({ "targetNamespace": "elsewhere" })).await;
        sim.until("it is held back", |sim| {
            sim.condition("Target", "fleet", "lab", "Ready").unwrap().1 == "HeldBack"
        })
        .await;
        tokio::time::sleep(Duration::from_secs(30)).await;
        sim.server.reset_requests();
        sim.patch(
            "targets",
            "fleet",
            "lab",
            json!({ "metadata": { "annotations": { solar_api::names::RECONCILE_ANNOTATION: "now" } } }),
        )
        .await;
        tokio::time::sleep(Duration::from_secs(30)).await;
        assert_eq!(sim.server.count_requests(Verb::Patch, "targets"), 1);
        let causes = run(&sim, &["status"]).await["causes"].to_string();
        for said in ["would move the workload", "CRD targets.solar.opendefense.cloud", "lacks status.cause"] {
            assert!(causes.contains(said), "{said}: {causes}");
        }
        sim.shut_down().await;
    });
}

#[test]
fn the_page_of_a_release_counts_only_the_targets_with_its_new_values() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        sim.install_examples();
        let _clusters = simulate(&sim).await;
        let canary = json!({ "metadata": { "labels": { "ring": "canary" } } });
        sim.patch("targets", "fleet", "lab", canary).await;
        let first = json!({ "name": "canary", "targetSelector": { "matchLabels": { "ring": "canary" } } });
        change(&sim, json!({ "rollout": { "stages": [first, { "name": "rest", "approval": "Manual" }] } }))
            .await;
        let has = |reason| {
            move |sim: &Simulation| {
                sim.condition("Release", "fleet", "web-next", "RolledOut").is_some_and(|it| it.1 == reason)
            }
        };
        sim.until("it is rolled out", has("Complete")).await;
        new_values(&sim).await;
        sim.until("the canary has the values", has("AwaitingApproval")).await;
        // Within one namespace, the Registry of the Targets is not known.
        for namespace in [None, Some("fleet")] {
            let source = std::sync::Arc::new(Source::new(sim.client.clone(), namespace));
            source.list(&solar_page::kinds().collect::<Vec<_>>(), |_, _| ()).await;
            let (_, page) = solar_page::document(
                &source,
                "",
                &"/releases/fleet/web-next".parse().unwrap(),
                sim.running.app.clock.wall(),
            )
            .await;
            assert!(page.contains(">1 current<") && page.contains(">1 behind<"), "{namespace:?}: {page}");
        }
        let page = || async {
            let source = std::sync::Arc::new(Source::new(sim.client.clone(), Some("fleet")));
            source.list(&solar_page::kinds().collect::<Vec<_>>(), |_, _| ()).await;
            let (path, now) = ("/releases/fleet/web-stable".parse().unwrap(), sim.running.app.clock.wall());
            solar_page::document(&source, "", &path, now).await.1
        };
        assert!(page().await.contains(">2 current<"), "{}", page().await);
        // The Targets stay ready, because they cannot write their status.
        sim.server.add_fault(refuse("no role allows it").resource("targets").subresource("status"));
        sim.patch("releases", "fleet", "web-stable", json!({ "spec": { "values": { "replicaCount": 9 } } }))
            .await;
        tokio::time::sleep(Duration::from_secs(30)).await;
        assert!(page().await.contains(">2 updating<"), "{}", page().await);
        sim.shut_down().await;
    });
}
