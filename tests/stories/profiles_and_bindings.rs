//! Bindings, Profiles and Releases: which Targets a Profile binds, what the conditions say, and which
//! finalizers protect what from deletion.

use std::collections::BTreeSet;
use std::time::Duration;

use kube_embedded::{Fault, FaultPlan, FaultRule, Verb, WatchFault};
use serde_json::{Value, json};
use solar_api::names as finalizers;
use test_support::scene::{self, HERE, object};
use test_support::{Simulation, on_paused_time, options, test_servers};

fn has_finalizer(sim: &Simulation, kind: &str, name: &str, finalizer: &str) -> bool {
    let object = sim.server.get_object(kind, "fleet", name).unwrap_or_default();
    object["metadata"]["finalizers"].as_array().is_some_and(|held| held.iter().any(|it| it == finalizer))
}

fn condition_of(sim: &Simulation, kind: &str, name: &str, type_: &str) -> String {
    let condition = sim.condition(kind, "fleet", name, type_);
    condition.map(|(status, reason, _)| format!("{status} {reason}")).unwrap_or_default()
}

async fn until_condition(sim: &Simulation, kind: &str, name: &str, type_: &str, wanted: &str) {
    sim.until(&format!("{kind} {name} has {type_} {wanted}"), |sim| {
        condition_of(sim, kind, name, type_) == wanted
    })
    .await;
}

fn is_gone(sim: &Simulation, kind: &str, name: &str) -> bool {
    sim.server.get_object(kind, "fleet", name).is_none()
}

fn profile(name: &str, release: &str, labels: Value) -> Value {
    let spec = json!({ "releaseRef": { "name": release }, "targetSelector": { "matchLabels": labels } });
    object("Profile", "fleet", name, spec)
}

fn install_target_in_ring(sim: &Simulation, name: &str, ring: &str) {
    let mut target = object("Target", "fleet", name, json!({ "renderRegistryRef": { "name": "charts" } }));
    target["metadata"]["labels"] = json!({ "ring": ring });
    sim.server.install(target).unwrap();
}

/// `target release` for each binding that a Profile owns.
fn bound_by_profiles(sim: &Simulation) -> BTreeSet<String> {
    sim.server
        .objects("ReleaseBinding")
        .filter(|binding| binding["metadata"]["ownerReferences"][0]["kind"] == "Profile")
        .map(|binding| {
            let name = |reference: &str| binding["spec"][reference]["name"].as_str().unwrap().to_owned();
            format!("{} {}", name("targetRef"), name("releaseRef"))
        })
        .collect()
}

fn set(names: &[&str]) -> BTreeSet<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

#[test]
fn a_profile_binds_the_targets_that_its_selector_matches_and_follows_label_changes() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        scene::install_platform(&sim);
        install_target_in_ring(&sim, "one", "canary");
        install_target_in_ring(&sim, "two", "stable");
        sim.server.install(profile("canary", "web", json!({ "ring": "canary" }))).unwrap();
        sim.until("one is ready", |sim| scene::is_ready(sim, "one")).await;
        assert_eq!(bound_by_profiles(&sim), set(&["one web"]));
        until_condition(&sim, "Profile", "canary", "Ready", "True Bound").await;
        let matched = |sim: &Simulation| {
            sim.server.get_object("Profile", "fleet", "canary").unwrap()["status"]["matchedTargets"].clone()
        };
        sim.until("the status counts it", |sim| matched(sim) == 1).await;

        let canary = json!({ "metadata": { "labels": { "ring": "canary" } } });
        sim.patch("targets", "fleet", "two", canary).await;
        sim.until("two is ready", |sim| scene::is_ready(sim, "two")).await;
        sim.until("both are counted", |sim| matched(sim) == 2).await;
        let stable = json!({ "metadata": { "labels": { "ring": "stable" } } });
        sim.patch("targets", "fleet", "one", stable).await;
        sim.until("only two is bound", |sim| {
            bound_by_profiles(sim) == set(&["two web"]) && matched(sim) == 1
        })
        .await;
        sim.until("one's bootstrap chart is empty", |sim| {
            condition_of(sim, "Target", "one", "Ready") == "False NoReleaseBindings"
                && condition_of(sim, "Target", "one", "BootstrapReady") == "True Ready"
                && sim.server.get_object("Target", "fleet", "one").unwrap()["status"]["bootstrapVersion"] == 2
        })
        .await;

        // A binding that a user changed or deleted is restored.
        let name = sim.server.objects("ReleaseBinding").next().unwrap()["metadata"]["name"].clone();
        let name = name.as_str().unwrap();
        sim.patch("releasebindings", "fleet", name, json!({ "spec": { "targetRef": { "name": "one" } } }))
            .await;
        sim.until("the binding names its Target again", |sim| bound_by_profiles(sim) == set(&["two web"]))
            .await;
        sim.delete(&format!("{HERE}/releasebindings/{name}")).await;
        sim.until("the binding is created again", |sim| {
            bound_by_profiles(sim) == set(&["two web"]) && scene::is_ready(sim, "two")
        })
        .await;
        sim.shut_down().await;
    });
}

/// The new Release has the unique name of the old one.
#[test]
fn a_profile_that_switches_its_release_does_not_wait_for_the_removal_delay() {
    on_paused_time(|| async {
        let (server, store) = test_servers();
        let mut options = options();
        options.target.removal_delay = Duration::from_secs(120);
        let sim = Simulation::over(server, store, options);
        scene::install_platform(&sim);
        install_target_in_ring(&sim, "one", "canary");
        sim.server.install(profile("canary", "web", json!({ "ring": "canary" }))).unwrap();
        sim.until("one is ready", |sim| scene::is_ready(sim, "one")).await;
        scene::pass(Duration::from_secs(600)).await;
        let spec = json!({ "componentVersionRef": { "name": "web-1" }, "uniqueName": "web", "targetNamespace": "web" });
        sim.server.install(object("Release", "fleet", "next", spec)).unwrap();
        let change = json!({ "spec": { "releaseRef": { "name": "next" } } });
        sim.patch("profiles", "fleet", "canary", change).await;
        let began = tokio::time::Instant::now();
        sim.until("the next version is ready", |sim| {
            let target = sim.server.get_object("Target", "fleet", "one").unwrap();
            let url = target["status"]["chartURL"].as_str().unwrap_or_default();
            url.ends_with(":v0.0.2") && scene::is_ready(sim, "one")
        })
        .await;
        assert!(began.elapsed() < Duration::from_secs(30), "{:?}", began.elapsed());
        assert!(sim.tags().iter().any(|tag| tag.contains("release-next:")), "{:?}", sim.tags());
        sim.shut_down().await;
    });
}

#[test]
fn a_profile_needs_a_grant_to_bind_across_namespaces_but_revoking_it_unbinds_nothing() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        scene::install_platform(&sim);
        let mut target = object(
            "Target",
            "platform",
            "far",
            json!({ "renderRegistryRef": { "name": "charts", "namespace": "fleet" } }),
        );
        target["metadata"]["labels"] = json!({ "ring": "canary" });
        sim.server.install(target).unwrap();
        sim.server.install(profile("canary", "web", json!({ "ring": "canary" }))).unwrap();
        until_condition(&sim, "Profile", "canary", "Ready", "True Bound").await;
        scene::pass(std::time::Duration::from_secs(10)).await;
        assert_eq!(bound_by_profiles(&sim), set(&[]));
        let group = "solar.opendefense.cloud";
        let grant = object(
            "ReferenceGrant",
            "platform",
            "profiles",
            json!({
                "from": [
                    { "group": group, "kind": "Profile", "namespace": "fleet" },
                    { "group": group, "kind": "ReleaseBinding", "namespace": "fleet" },
                ],
                "to": [{ "group": group, "kind": "Target" }],
            }),
        );
        sim.server.install(grant).unwrap();
        sim.until("the Target is bound", |sim| bound_by_profiles(sim) == set(&["far web"])).await;
        let binding = sim.server.objects("ReleaseBinding").next().unwrap();
        assert_eq!(
            binding["metadata"]["namespace"], "fleet",
            "the binding is in the namespace of its Profile"
        );
        assert_eq!(binding["spec"]["targetRef"]["namespace"], "platform");
        let name = binding["metadata"]["name"].as_str().unwrap().to_owned();
        until_condition(&sim, "ReleaseBinding", &name, "TargetResolved", "True Resolved").await;
        sim.delete("/apis/solar.opendefense.cloud/v1alpha1/namespaces/platform/referencegrants/profiles")
            .await;
        until_condition(&sim, "ReleaseBinding", &name, "TargetResolved", "False NotGranted").await;
        scene::pass(std::time::Duration::from_secs(60)).await;
        assert_eq!(
            bound_by_profiles(&sim),
            set(&["far web"]),
            "the grant may have been withdrawn by mistake"
        );
        sim.delete("/apis/solar.opendefense.cloud/v1alpha1/namespaces/platform/targets/far").await;
        sim.until("the binding is gone", |sim| bound_by_profiles(sim).is_empty()).await;
        sim.shut_down().await;
    });
}

#[test]
fn changing_the_label_of_one_target_among_a_thousand_causes_requests_for_that_target_only() {
    const TARGETS: usize = 1_000;
    on_paused_time(|| async {
        let sim = Simulation::new();
        scene::install_platform(&sim);
        for number in 0..TARGETS {
            let mut target = object(
                "Target",
                "fleet",
                &format!("t{number}"),
                json!({ "renderRegistryRef": { "name": "charts" } }),
            );
            let ring = if number == 0 { "stable" } else { "canary" };
            target["metadata"]["labels"] = json!({ "ring": ring });
            // Suspended, so that no chart is rendered: this test is about Profiles only.
            target["metadata"]["annotations"] = json!({ "solar.opendefense.cloud/suspend": "true" });
            sim.server.install(target).unwrap();
        }
        sim.server.install(profile("canary", "web", json!({ "ring": "canary" }))).unwrap();
        sim.until("all are bound", |sim| bound_by_profiles(sim).len() == TARGETS - 1).await;
        scene::pass(std::time::Duration::from_secs(60)).await;
        sim.server.reset_requests();
        let canary = json!({ "metadata": { "labels": { "ring": "canary" } } });
        sim.patch("targets", "fleet", "t0", canary).await;
        sim.until("t0 is bound too", |sim| bound_by_profiles(sim).len() == TARGETS).await;
        scene::pass(std::time::Duration::from_secs(60)).await;
        let mut requests = sim.server.requests();
        requests.retain(|request| &*request.actor == "controller" && request.verb != Verb::Watch);
        let requested: Vec<_> =
            requests.iter().map(|it| format!("{} {} {}", it.verb, it.resource, it.subresource)).collect();
        let wanted = ["create releasebindings ", "patch profiles status", "patch releasebindings status"];
        assert_eq!(requested.iter().map(String::as_str).collect::<BTreeSet<_>>(), BTreeSet::from(wanted));
        assert_eq!(requested.len(), 3, "{requested:?}");
        sim.shut_down().await;
    });
}

#[test]
fn bindings_report_missing_references_and_protect_what_they_refer_to() {
    on_paused_time(|| async {
        let sim = Simulation::new();
        scene::install_platform(&sim);
        scene::install_target(&sim, "one", "charts");
        sim.until("one is ready", |sim| scene::is_ready(sim, "one")).await;
        until_condition(&sim, "ReleaseBinding", "one-web", "TargetResolved", "True Resolved").await;
        until_condition(&sim, "ReleaseBinding", "one-web", "ReleaseResolved", "True Resolved").await;
        assert!(has_finalizer(&sim, "Release", "web", finalizers::RELEASE_REF_FINALIZER));

        let spec = json!({ "targetRef": { "name": "two" }, "registryRef": { "name": "images" } });
        sim.server.install(object("RegistryBinding", "fleet", "two-images", spec)).unwrap();
        until_condition(&sim, "RegistryBinding", "two-images", "TargetResolved", "False NotFound").await;
        until_condition(&sim, "RegistryBinding", "two-images", "RegistryResolved", "False NotFound").await;
        let images = object("Registry", "fleet", "images", json!({ "hostname": "ghcr.io" }));
        sim.server.install(images).unwrap();
        until_condition(&sim, "RegistryBinding", "two-images", "RegistryResolved", "True Resolved").await;
        scene::install_target(&sim, "two", "charts");
        until_condition(&sim, "RegistryBinding", "two-images", "TargetResolved", "True Resolved").await;
        sim.until("the Registry has its finalizer", |sim| {
            has_finalizer(sim, "Registry", "images", finalizers::REGISTRY_REF_FINALIZER)
        })
        .await;

        sim.delete(&format!("{HERE}/registries/images")).await;
        scene::pass(std::time::Duration::from_secs(60)).await;
        assert!(!is_gone(&sim, "Registry", "images"), "the binding protects it");
        until_condition(&sim, "RegistryBinding", "two-images", "RegistryResolved", "True Resolved").await;
        sim.delete(&format!("{HERE}/registrybindings/two-images")).await;
        sim.until("both are gone", |sim| {
            is_gone(sim, "Registry", "images") && is_gone(sim, "RegistryBinding", "two-images")
        })
        .await;
        sim.shut_down().await;
    });
}

#[test]
fn finalizers_of_other_controllers_are_never_removed() {
    on_paused_time(|| async {
        const OTHER: &str = "example.com/theirs";
        let sim = Simulation::new();
        scene::install_platform(&sim);
        scene::install_target(&sim, "one", "charts");
        sim.server.install(profile("canary", "web", json!({ "ring": "canary" }))).unwrap();
        sim.until("one is ready", |sim| scene::is_ready(sim, "one")).await;
        let kinds = [
            ("Profile", "profiles", "canary"),
            ("ReleaseBinding", "releasebindings", "one-web"),
            ("Target", "targets", "one"),
            ("Release", "releases", "web"),
            ("Registry", "registries", "charts"),
        ];
        for (kind, plural, name) in kinds {
            let mut held =
                sim.server.get_object(kind, "fleet", name).unwrap()["metadata"]["finalizers"].clone();
            held.as_array_mut().unwrap_or(&mut Vec::new()).push(json!(OTHER));
            let held = if held.is_null() { json!([OTHER]) } else { held };
            sim.patch(plural, "fleet", name, json!({ "metadata": { "finalizers": held } })).await;
        }
        for (_, plural, name) in kinds {
            sim.delete(&format!("{HERE}/{plural}/{name}")).await;
        }
        sim.until("only the other finalizer is left", |sim| {
            kinds.iter().all(|(kind, _, name)| {
                sim.server.get_object(kind, "fleet", name).unwrap()["metadata"]["finalizers"] == json!([OTHER])
                    // These wait until the objects that refer to them are deleted.
                    || ["Release", "Registry"].contains(kind)
            })
        })
        .await;
        for (_, plural, name) in &kinds[..3] {
            sim.patch(plural, "fleet", name, json!({ "metadata": { "finalizers": null } })).await;
        }
        sim.until("only the other finalizer is left on the rest", |sim| {
            kinds[3..].iter().all(|(kind, _, name)| {
                sim.server.get_object(kind, "fleet", name).unwrap()["metadata"]["finalizers"]
                    == json!([OTHER])
            })
        })
        .await;
        sim.shut_down().await;
    });
}

/// A Profile with twenty Targets whose bindings are being created: each create takes three seconds, and the
/// watch shows it two seconds later. `change` runs in the middle of that.
async fn with_bindings_being_created(change: impl AsyncFnOnce(&Simulation)) -> Simulation {
    let (server, store) = test_support::test_servers();
    let late = WatchFault { delay: Some(Duration::from_secs(2)), ..WatchFault::default() };
    let late = FaultRule::new(Fault::Watch(late)).verb(Verb::Watch).resource("releasebindings");
    let slow = FaultRule::new(Fault::Delay(Duration::from_secs(3))).verb(Verb::Create);
    server.set_faults(FaultPlan::new().rule(late).rule(slow.resource("releasebindings")));
    let sim = Simulation::over(server, store, test_support::options());
    scene::install_platform(&sim);
    for number in 0..20 {
        install_target_in_ring(&sim, &format!("t{number}"), "canary");
    }
    sim.server.install(profile("canary", "web", json!({ "ring": "canary" }))).unwrap();
    scene::pass(Duration::from_secs(1)).await;
    assert_eq!(bound_by_profiles(&sim), set(&[]), "every create is still in progress");
    change(&sim).await;
    sim
}

#[test]
fn deleting_a_profile_while_its_bindings_are_being_created_leaves_no_binding() {
    on_paused_time(|| async {
        let sim = with_bindings_being_created(async |sim| {
            sim.delete(&format!("{HERE}/profiles/canary")).await;
        })
        .await;
        sim.until("the Profile is gone", |sim| is_gone(sim, "Profile", "canary")).await;
        scene::pass(Duration::from_secs(600)).await;
        assert_eq!(bound_by_profiles(&sim), set(&[]));
        sim.shut_down().await;
    });
}

#[test]
fn a_label_change_while_bindings_are_being_created_is_taken_into_account() {
    on_paused_time(|| async {
        let sim = with_bindings_being_created(async |sim| {
            for number in 1..20 {
                let stable = json!({ "metadata": { "labels": { "ring": "stable" } } });
                sim.patch("targets", "fleet", &format!("t{number}"), stable).await;
            }
        })
        .await;
        scene::pass(Duration::from_secs(600)).await;
        assert_eq!(bound_by_profiles(&sim), set(&["t0 web"]));
        sim.shut_down().await;
    });
}

#[test]
fn a_profile_reports_rejected_bindings_and_what_to_do_until_they_are_accepted() {
    let rows = [
        (
            403,
            "Forbidden",
            "exceeded quota: bindings, requested: 1, used: 9, limited: 9",
            "a quota or a policy",
        ),
        (422, "Invalid", "spec.targetRef.name: Invalid value: not on a Friday", "not on a Friday"),
        (400, "BadRequest", "admission webhook \"names\" denied the request: no", "denied the request"),
    ];
    for (code, reason, message, requested) in rows {
        on_paused_time(move || async move {
            let mut sim = scene::ready().await;
            install_target_in_ring(&sim, "good", "canary");
            install_target_in_ring(&sim, "bad", "canary");
            let refusal = FaultRule::new(Fault::status(code, reason, message)).verb(Verb::Create);
            sim.server.add_fault(refusal.resource("releasebindings"));
            sim.server.install(profile("canary", "web", json!({ "ring": "canary" }))).unwrap();
            until_condition(&sim, "Profile", "canary", "Ready", "False BindingRefused").await;
            let message = |sim: &Simulation| sim.condition("Profile", "fleet", "canary", "Ready").unwrap().2;
            sim.until("both are counted", |sim| message(sim).ends_with("one more Target is affected")).await;
            let of_binding = "create ReleaseBinding fleet/canary-bad-";
            assert!(
                message(&sim).contains(requested) && message(&sim).contains(of_binding),
                "{}",
                message(&sim)
            );
            // The condition does not flap, and a restarted controller does not touch it either.
            let since = |sim: &Simulation| {
                let profile = sim.server.get_object("Profile", "fleet", "canary").unwrap();
                profile["status"]["conditions"][0]["lastTransitionTime"].clone()
            };
            let said_since = since(&sim);
            scene::pass(Duration::from_secs(1_800)).await;
            assert_eq!(since(&sim), said_since);
            scene::kill_and_start(&mut sim, "controller", "next", test_support::options());
            scene::pass(Duration::from_secs(600)).await;
            assert_eq!(since(&sim), said_since);
            assert!(message(&sim).ends_with("one more Target is affected"), "{}", message(&sim));
            sim.server.set_faults(FaultPlan::new());
            until_condition(&sim, "Profile", "canary", "Ready", "True Bound").await;
            assert_eq!(bound_by_profiles(&sim), set(&["bad web", "good web"]));
            sim.shut_down().await;
        });
    }
}

#[test]
fn restarting_the_controller_does_not_rewrite_the_status_of_a_profile_with_many_rejected_bindings() {
    on_paused_time(|| async {
        let mut sim = scene::ready().await;
        sim.server.install(profile("canary", "web", json!({ "ring": "canary" }))).unwrap();
        until_condition(&sim, "Profile", "canary", "Ready", "True Bound").await;
        let refuse = Fault::status(403, "Forbidden", "releasebindings is forbidden: exceeded quota");
        let rule = FaultRule::new(refuse).verb(Verb::Create).resource("releasebindings");
        for process in ["controller", "next", "one more"] {
            sim.server.add_fault(rule.clone().actor(process));
        }
        for number in 0..12 {
            install_target_in_ring(&sim, &format!("t{number}"), "canary");
        }
        let message = |sim: &Simulation| sim.condition("Profile", "fleet", "canary", "Ready").unwrap().2;
        sim.until("all are counted", |sim| message(sim).ends_with("11 more Targets are affected")).await;
        scene::pass(Duration::from_secs(120)).await;
        let version = |sim: &Simulation| {
            let profile = sim.server.get_object("Profile", "fleet", "canary").unwrap();
            profile["metadata"]["resourceVersion"].clone()
        };
        let before = version(&sim);
        for process in ["next", "one more"] {
            scene::kill_and_start(&mut sim, "controller", process, test_support::options());
            scene::pass(Duration::from_secs(120)).await;
            assert_eq!(version(&sim), before, "{process}");
        }
        sim.shut_down().await;
    });
}
