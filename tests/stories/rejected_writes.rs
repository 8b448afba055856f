//! Writes that the API server rejects or fails. They are reported once, and everything else continues.

use std::time::Duration;

use kube_embedded::{Fault as ApiFault, FaultPlan, FaultRule, Verb};
use oci_embedded::{Access, Fault, RegistryOperation};
use serde_json::{Value, json};
use solar_core::naming::names;
use test_support::scene::{
    HERE, RELEASE, Traffic, delete_target, install_platform, install_target, is_ready, object, pass, ready,
    tag, until_all_gone,
};
use test_support::{REGISTRY, Simulation, on_paused_time};

use crate::quick::artifacts::{user_artifact, user_binding};

/// Long enough for any repetition to show.
const WHILE: Duration = Duration::from_secs(600);

/// A condition of the Target: status, reason and message.
fn condition(sim: &Simulation, target: &str, type_: &str) -> String {
    let said = sim.condition("Target", "fleet", target, type_);
    said.map(|(status, reason, message)| format!("{status} {reason}: {message}")).unwrap_or_default()
}

/// Events with this reason about this kind, each as `<count>x <message>`.
fn events(sim: &Simulation, kind: &str, reason: &str) -> Vec<String> {
    let events = sim.server.objects("Event");
    let events = events.filter(|it| it["involvedObject"]["kind"] == kind && it["reason"] == reason);
    let one = |event: Value| {
        let times = event["series"]["count"].as_i64().unwrap_or(1);
        format!("{times}x {}", event["message"].as_str().unwrap_or_default())
    };
    events.map(one).collect()
}

/// The controller's status writes to Targets since the last reset of the request log.
fn status_writes(sim: &Simulation) -> usize {
    let requests = sim.server.requests();
    let writes = requests.iter().filter(|request| {
        &*request.actor == "controller"
            && request.verb == Verb::Patch
            && &*request.resource == "targets"
            && &*request.subresource == "status"
    });
    writes.count()
}

/// Adds a Release `api` with its own ComponentVersion, bound to the Target `one`.
fn install_second_release(sim: &Simulation, values: &Value, resources: &Value, entrypoint: &str) {
    let version = json!({
        "componentRef": { "name": "web" },
        "tag": "2.0.0",
        "resources": resources,
        "entrypoint": { "resourceName": entrypoint, "type": "helm" },
    });
    let release = json!({
        "componentVersionRef": { "name": "api-1" },
        "uniqueName": "api",
        "targetNamespace": "web",
        "values": values,
    });
    let binding = json!({ "targetRef": { "name": "one" }, "releaseRef": { "name": "api" } });
    for object in [
        object("ComponentVersion", "fleet", "api-1", version),
        object("Release", "fleet", "api", release),
        object("ReleaseBinding", "fleet", "one-api", binding),
    ] {
        sim.server.install(object).unwrap();
    }
}

fn chart() -> Value {
    json!({ "chart": {
        "repository": "ghcr.io/charts/api",
        "tag": "2.0.0",
        "helm": { "name": "api", "version": "2.0.0" },
    } })
}

/// Whether a chart of the Release `name` is in the registry.
fn is_pushed(sim: &Simulation, name: &str) -> bool {
    sim.tags().iter().any(|tag| tag.starts_with(&format!("fleet/fleet/release-{name}:")))
}

// ---- tasks that cannot be created ----

/// Fails the creation of RenderTasks whose name starts with `prefix`.
fn fail_task_creation(sim: &Simulation, prefix: &'static str, fault: ApiFault) {
    sim.server.set_faults(FaultPlan::new().decide(move |request| {
        let fails = &*request.actor == "controller"
            && request.verb == Verb::Create
            && &*request.resource == "rendertasks"
            && request.name.starts_with(prefix);
        if fails { fault.clone() } else { ApiFault::None }
    }));
}

#[test]
fn a_rejected_task_is_reported_as_a_failure_of_its_release_and_other_releases_are_rendered() {
    let quota = (403, "rendertasks is forbidden: exceeded quota: charts");
    // The webhook of another team.
    let webhook = (500, "failed calling webhook \"policy.example\": context deadline exceeded");
    for (status, cause) in [quota, webhook] {
        a_rejected_task_is_reported(status, cause);
    }
}

fn a_rejected_task_is_reported(status: u16, cause: &'static str) {
    on_paused_time(move || async move {
        let sim = Simulation::new();
        install_platform(&sim);
        install_second_release(&sim, &json!({}), &chart(), "chart");
        fail_task_creation(&sim, "render-rel-api-", ApiFault::status(status, "", cause));
        install_target(&sim, "one", "charts");
        sim.until("the Target reports it", |sim| {
            let said = condition(sim, "one", "ReleasesRendered");
            said.starts_with("False ReleaseFailed: Release fleet/api:") && said.contains(cause)
        })
        .await;
        sim.until("the other release is rendered", |sim| is_pushed(sim, "web")).await;
        pass(Duration::from_secs(10)).await;
        sim.server.reset_requests();
        pass(WHILE).await;
        assert_eq!(status_writes(&sim), 0, "no status write without a change: {}", sim.describe());
        let tries = sim.server.requests();
        let tries =
            tries.iter().filter(|it| it.verb == Verb::Create && &*it.resource == "rendertasks").count();
        assert!((15..=25).contains(&tries), "{tries} tries in ten minutes");
        let failed = events(&sim, "Target", "RenderFailed");
        assert!(failed.len() == 1 && failed[0].starts_with("1x "), "{failed:?}");
        sim.server.set_faults(FaultPlan::new());
        let fixed = tokio::time::Instant::now();
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        assert!(fixed.elapsed() < Duration::from_secs(35), "{:?}", fixed.elapsed());
        sim.shut_down().await;
    });
}

/// A Release may fit into the API server's limit while the task, which also contains the version's resources,
/// does not.
#[test]
fn a_task_that_is_too_large_for_the_api_server_is_reported_as_a_failure_of_its_release() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        let resources = (0..100).map(|number| {
            let access = json!({ "repository": format!("ghcr.io/images/{number}"), "tag": "t".repeat(100) });
            (format!("image-{number}"), access)
        });
        let mut resources: Value = resources.collect::<serde_json::Map<_, _>>().into();
        resources["chart"] = chart()["chart"].clone();
        install_second_release(&sim, &json!({ "text": "x".repeat(1_560_000) }), &resources, "chart");
        install_target(&sim, "one", "charts");
        sim.until("the Target reports it", |sim| {
            let said = condition(sim, "one", "ReleasesRendered");
            said.starts_with("False ReleaseFailed: Release fleet/api:") && said.contains("too large")
        })
        .await;
        sim.until("the other release is rendered", |sim| is_pushed(sim, "web")).await;
        sim.patch("releases", "fleet", "api", json!({ "spec": { "values": { "text": "short" } } })).await;
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        sim.shut_down().await;
    });
}

#[test]
fn a_rejected_bootstrap_task_is_reported_and_later_created_with_the_same_version() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        fail_task_creation(
            &sim,
            "render-tgt-",
            ApiFault::status(403, "Forbidden", "the auditors are on holiday"),
        );
        install_target(&sim, "one", "charts");
        sim.until("the Target reports it", |sim| {
            let said = condition(sim, "one", "BootstrapReady");
            said.starts_with("False Failed: ") && said.contains("on holiday")
        })
        .await;
        pass(WHILE).await;
        assert!(condition(&sim, "one", "BootstrapReady").contains("on holiday"), "{}", sim.describe());
        let failed = events(&sim, "Target", "RenderFailed");
        assert!(failed.len() == 1 && failed[0].starts_with("1x "), "{failed:?}");
        sim.server.set_faults(FaultPlan::new());
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        assert_eq!(sim.server.get_object("Target", "fleet", "one").unwrap()["status"]["bootstrapVersion"], 1);
        sim.shut_down().await;
    });
}

/// The status and its event are written even if creating another task fails in every reconcile.
#[test]
fn a_failure_is_reported_even_if_another_step_of_the_same_reconcile_fails() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        install_second_release(&sim, &json!({}), &chart(), "nowhere");
        fail_task_creation(&sim, "render-rel-web-", ApiFault::internal());
        install_target(&sim, "one", "charts");
        sim.until("the Target reports it", |sim| {
            condition(sim, "one", "ReleasesRendered").starts_with("False ReleaseFailed: Release fleet/api:")
        })
        .await;
        pass(WHILE).await;
        let failed = events(&sim, "Target", "RenderFailed");
        assert!(
            failed.len() == 1 && failed[0].starts_with("1x ") && failed[0].contains("nowhere"),
            "{failed:?}"
        );
        sim.shut_down().await;
    });
}

// ---- unchanged failures are reported once ----

#[test]
fn a_target_that_waits_for_a_cleanup_writes_its_status_once() {
    on_paused_time(|| async {
        let sim = ready().await;
        sim.store.set_access(Access::Open);
        let hangs = |info: &oci_embedded::RequestInfo| {
            if info.operation == RegistryOperation::DeleteTag { Fault::Hang } else { Fault::None }
        };
        Traffic::with_faults(&sim, hangs);
        delete_target(&sim, "one").await;
        sim.until("its bindings are gone", |sim| sim.server.count("RenderBinding") == 0).await;
        install_target(&sim, "two", "charts");
        let waits = |sim: &Simulation| {
            let said = condition(sim, "two", "ReleasesRendered");
            said.starts_with("False Pending: Waits for an earlier chart") && said.contains("no answer within")
        };
        sim.until("the Target reports what it waits for", waits).await;
        pass(Duration::from_secs(10)).await;
        sim.server.reset_requests();
        pass(WHILE).await;
        assert!(waits(&sim), "{}", sim.describe());
        assert_eq!(status_writes(&sim), 0, "no status write without a change");
        sim.store.clear_faults();
        sim.until("the Target is ready", |sim| is_ready(sim, "two")).await;
        assert!(tag(&sim).is_some());
        sim.shut_down().await;
    });
}

#[test]
fn a_permanently_rejected_binding_is_reported_once() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        let refuse = ApiFault::status(403, "Forbidden", "renderbindings is forbidden: exceeded quota");
        let rule = FaultRule::new(refuse).actor("controller").verb(Verb::Create).resource("renderbindings");
        sim.server.add_fault(rule);
        install_target(&sim, "one", "charts");
        let failed =
            |sim: &Simulation| condition(sim, "one", "ReleasesRendered").starts_with("False ReleaseFailed");
        sim.until("the Target reports it", failed).await;
        pass(Duration::from_secs(10)).await;
        sim.server.reset_requests();
        pass(WHILE).await;
        assert_eq!(status_writes(&sim), 0, "no status write without a change: {}", sim.describe());
        let tries = sim.server.count_requests(Verb::Create, "renderbindings");
        assert!((15..=25).contains(&tries), "{tries} tries in ten minutes");
        let failed = events(&sim, "Target", "RenderFailed");
        assert!(failed.len() == 1 && failed[0].starts_with("1x "), "{failed:?}");
        sim.server.set_faults(FaultPlan::new());
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        sim.shut_down().await;
    });
}

#[test]
fn each_skipped_bootstrap_version_causes_one_event() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        for version in ["v0.0.1", "v0.0.2"] {
            let name = names::artifact("fleet", REGISTRY, "fleet/bootstrap-one", version);
            sim.server.install(user_artifact(&name, REGISTRY, "team/app", version)).unwrap();
            sim.server.install(user_binding(&format!("held-{version}"), &name)).unwrap();
        }
        // Binding the third version fails a few times, so the controller asks for it repeatedly.
        let third =
            names::binding(&names::artifact("fleet", REGISTRY, "fleet/bootstrap-one", "v0.0.3"), "one");
        let refuse = ApiFault::status(403, "Forbidden", "renderbindings is forbidden: exceeded quota");
        let rule = FaultRule::new(refuse).actor("controller").verb(Verb::Create).resource("renderbindings");
        sim.server.add_fault(rule.name(&third).times(4));
        install_target(&sim, "one", "charts");
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        pass(Duration::from_secs(10)).await;
        assert_eq!(sim.server.get_object("Target", "fleet", "one").unwrap()["status"]["bootstrapVersion"], 3);
        let mut collisions = events(&sim, "Target", "NameCollision");
        collisions.sort();
        assert_eq!(collisions.len(), 2, "{collisions:?}");
        assert!(collisions.iter().all(|it| it.starts_with("1x ")), "{collisions:?}");
        sim.shut_down().await;
    });
}

// ---- finalizers that cannot be added ----

#[test]
fn conditions_are_written_even_if_finalizers_are_rejected() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        let refuse = ApiFault::status(403, "Forbidden", "a policy allows no such patch");
        let rule = FaultRule::new(refuse).actor("controller").verb(Verb::Patch).subresource("");
        sim.server.add_fault(rule);
        install_platform(&sim);
        install_target(&sim, "one", "charts");
        let binding = json!({ "targetRef": { "name": "one" }, "registryRef": { "name": "charts" } });
        sim.server.install(object("RegistryBinding", "fleet", "one-charts", binding)).unwrap();
        let profile =
            json!({ "releaseRef": { "name": "web" }, "targetSelector": { "matchLabels": { "a": "b" } } });
        sim.server.install(object("Profile", "fleet", "all", profile)).unwrap();
        let objects = [
            ("Release", "web"),
            ("ReleaseBinding", "one-web"),
            ("RegistryBinding", "one-charts"),
            ("Profile", "all"),
        ];
        for (kind, name) in objects {
            sim.until(&format!("{kind} {name} has conditions"), |sim| {
                let object = sim.server.get_object(kind, "fleet", name).unwrap();
                object["status"]["conditions"].as_array().is_some_and(|conditions| !conditions.is_empty())
            })
            .await;
            let held = sim.server.get_object(kind, "fleet", name).unwrap()["metadata"]["finalizers"].clone();
            assert_eq!(held, Value::Null, "{kind}");
        }
        sim.server.set_faults(FaultPlan::new());
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        for (kind, name) in [("Release", "web"), ("Profile", "all")] {
            sim.until(&format!("{kind} {name} has its finalizer"), |sim| {
                sim.server.get_object(kind, "fleet", name).unwrap()["metadata"]["finalizers"].is_array()
            })
            .await;
        }
        assert!(sim.tags().iter().any(|tag| tag.starts_with(&format!("{RELEASE}:"))));
        sim.delete(&format!("{HERE}/profiles/all")).await;
        sim.shut_down().await;
    });
}

/// The finalizer comes too late: the Registry is already being deleted, and would disappear while it holds
/// charts.
#[test]
fn nothing_is_bound_to_a_registry_that_is_deleted_before_it_has_a_finalizer() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        let late =
            FaultRule::new(ApiFault::Delay(Duration::from_secs(10))).actor("controller").verb(Verb::Patch);
        sim.server.add_fault(late.resource("registries").subresource("").times(1));
        install_target(&sim, "one", "charts");
        let patches = |sim: &Simulation| {
            let requests = sim.server.requests();
            requests.iter().filter(|it| it.verb == Verb::Patch && &*it.resource == "registries").count()
        };
        sim.until("the finalizer is being added to the Registry", |sim| patches(sim) > 0).await;
        let held = json!({ "metadata": { "finalizers": ["example.com/other"] } });
        sim.patch("registries", "fleet", "charts", held).await;
        sim.delete(&format!("{HERE}/registries/charts")).await;
        pass(Duration::from_secs(60)).await;
        let said = condition(&sim, "one", "RegistryResolved");
        assert!(said.starts_with("False NotFound"), "{said}");
        assert_eq!(sim.server.count_requests(Verb::Create, "renderbindings"), 0, "{}", sim.describe());
        let registry = sim.server.get_object("Registry", "fleet", "charts").unwrap();
        assert_eq!(registry["metadata"]["finalizers"], json!(["example.com/other"]));
        sim.shut_down().await;
    });
}

// ---- a role without one of its permissions ----

/// The permissions in deploy/base/cluster-role.yaml: verb, resource and subresource.
fn permissions() -> Vec<(String, String, String)> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/base/cluster-role.yaml");
    let role: Value = serde_saphyr::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
    let texts = |list: &Value| -> Vec<String> {
        list.as_array().unwrap().iter().map(|text| text.as_str().unwrap().to_owned()).collect()
    };
    let mut permissions = Vec::new();
    for rule in role["rules"].as_array().unwrap() {
        for resource in texts(&rule["resources"]) {
            let (resource, subresource) = resource.split_once('/').unwrap_or((&resource, ""));
            let verbs = texts(&rule["verbs"]).into_iter();
            permissions.extend(verbs.map(|verb| (verb, resource.to_owned(), subresource.to_owned())));
        }
    }
    permissions
}

/// One Target is created and deleted without the permission, and another one afterwards.
#[test]
fn a_missing_permission_does_no_lasting_harm() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        install_platform(&sim);
        let mut reported = Vec::new();
        for (verb, resource, subresource) in permissions() {
            let verbs = [Verb::Get, Verb::Create, Verb::Patch, Verb::Delete];
            // A running controller seldom lists anything.
            let Some(verb) = verbs.into_iter().find(|known| known.to_string() == verb) else { continue };
            let context = format!("{verb} {resource} {subresource}");
            let refuse = ApiFault::status(403, "Forbidden", "the role does not allow it");
            let rule = FaultRule::new(refuse).actor("controller").verb(verb).resource(&resource);
            sim.server.set_faults(FaultPlan::new().rule(rule.subresource(&subresource)));
            install_target(&sim, "one", "charts");
            pass(Duration::from_secs(60)).await;
            if condition(&sim, "one", "Ready").contains("the role does not allow it") {
                reported.push(context.trim_end().to_owned());
            }
            delete_target(&sim, "one").await;
            pass(Duration::from_secs(60)).await;
            sim.server.set_faults(FaultPlan::new());
            install_target(&sim, "two", "charts");
            sim.until(&format!("{context}: the next Target is ready"), |sim| is_ready(sim, "two")).await;
            delete_target(&sim, "two").await;
            until_all_gone(&sim).await;
            // Reads of the Secret are shared for a second.
            pass(Duration::from_secs(1)).await;
        }
        // The others do not keep a Target from being ready, or are only reported in the log.
        let expected = [
            "get rendertasks",
            "create rendertasks",
            "create renderartifacts",
            "create renderbindings",
            "get secrets",
        ];
        assert_eq!(reported, expected);
        sim.shut_down().await;
    });
}
