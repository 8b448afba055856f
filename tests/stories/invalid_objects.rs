//! Invalid objects of every kind lead to a clear message, and other objects are not affected.

use std::time::Duration;

use kube_embedded::{Fault, FaultRule, Verb};
use serde_json::{Value, json};
use test_support::scene::{
    HERE, RELEASE, delete_target, install_platform, install_target, is_ready, kill_and_start, object, pass,
    ready, registry, until_all_gone,
};
use test_support::{Simulation, on_paused_time, options, test_servers};

/// Long enough for every retry, so that a loop would show.
const WHILE: Duration = Duration::from_secs(3_600);
/// The most requests that one invalid object may cause in that time: retries with backoff, and no loop.
const FEW: u64 = 400;

/// A condition of the Target: status, reason and message.
fn condition(sim: &Simulation, target: &str, type_: &str) -> String {
    let said = sim.condition("Target", "fleet", target, type_);
    said.map(|(status, reason, message)| format!("{status} {reason}: {message}")).unwrap_or_default()
}

/// Asserts that the Target `one` stays ready and still follows its Release, and that the invalid object
/// causes few requests.
async fn assert_other_target_is_not_affected(sim: &Simulation, context: &str) {
    let requests = sim.server.request_count();
    pass(WHILE).await;
    let cost = sim.server.request_count() - requests;
    assert!(cost < FEW, "{context}: {cost} requests in an hour");
    assert!(is_ready(sim, "one"), "{context}: {}", sim.describe());
    let before =
        sim.server.get_object("Target", "fleet", "one").unwrap()["status"]["bootstrapVersion"].as_i64();
    sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "replicaCount": 7 } } })).await;
    sim.until(&format!("{context}: the other Target follows its Release"), |sim| {
        let target = sim.server.get_object("Target", "fleet", "one").unwrap();
        is_ready(sim, "one") && target["status"]["bootstrapVersion"].as_i64() > before
    })
    .await;
}

fn bind(sim: &Simulation, name: &str, target: &str, release: &str) {
    let spec = json!({ "targetRef": { "name": target }, "releaseRef": { "name": release } });
    sim.server.install(object("ReleaseBinding", "fleet", name, spec)).unwrap();
}

/// Adds a Target `bad` that is bound to a Release `bad` of a ComponentVersion `bad`. `change` edits each of
/// them.
async fn with_bad_target(change: impl Fn(&mut Value)) -> Simulation {
    let sim = ready().await;
    let chart = json!({
        "repository": "ghcr.io/charts/bad",
        "tag": "1.0.0",
        "helm": { "name": "bad", "version": "1.0.0" },
    });
    let mut objects = [
        object(
            "ComponentVersion",
            "fleet",
            "bad",
            json!({
                "componentRef": { "name": "web" },
                "tag": "1.0.0",
                "resources": { "chart": chart },
                "entrypoint": { "resourceName": "chart", "type": "helm" },
            }),
        ),
        object(
            "Release",
            "fleet",
            "bad",
            json!({ "componentVersionRef": { "name": "bad" }, "uniqueName": "bad", "targetNamespace": "web" }),
        ),
        object("Target", "fleet", "bad", json!({ "renderRegistryRef": { "name": "charts" } })),
    ];
    for object in &mut objects {
        change(object);
        sim.server.install(object.clone()).unwrap();
    }
    bind(&sim, "bad-bad", "bad", "bad");
    sim
}

fn is(object: &Value, kind: &str) -> bool {
    object["kind"] == kind
}

// ---- sizes ----

#[test]
fn names_of_maximum_length_and_unicode_text_are_rendered() {
    on_paused_time(|| async {
        let sim = ready().await;
        let text = "Grüße 🚀 你好 \u{202e}קצה ".to_owned() + &"ß".repeat(490);
        // Object names may have 253 characters, labels 63.
        let long = format!("{0}.{0}.{0}.{1}", "a".repeat(63), "b".repeat(61));
        assert_eq!(long.len(), 253);
        let mut version = sim.server.get_object("ComponentVersion", "fleet", "web-1").unwrap();
        version["metadata"] = json!({ "name": long, "namespace": "fleet" });
        version["spec"]["resources"]["chart"]["helm"]["description"] = json!(text);
        version["status"] = Value::Null;
        version.as_object_mut().unwrap().remove("status");
        sim.server.install(version).unwrap();
        let release = json!({
            "componentVersionRef": { "name": long },
            "uniqueName": "u".repeat(63),
            "targetNamespace": "n".repeat(63),
            "values": { text.clone(): text, "ключ": ["значение"] },
        });
        sim.server.install(object("Release", "fleet", &long, release)).unwrap();
        let target = json!({ "renderRegistryRef": { "name": "charts" }, "userdata": { "naïve": text } });
        sim.server.install(object("Target", "fleet", &long, target)).unwrap();
        bind(&sim, &long, &long, &long);
        sim.until("the Target is ready", |sim| is_ready(sim, &long)).await;
        for tag in sim.tags() {
            assert!(tag.split(':').next().is_some_and(|repository| repository.len() <= 255), "{tag}");
        }
        assert_other_target_is_not_affected(&sim, "long names").await;
        sim.delete(&format!("{HERE}/releasebindings/{long}")).await;
        sim.delete(&format!("{HERE}/targets/{long}")).await;
        delete_target(&sim, "one").await;
        until_all_gone(&sim).await;
        sim.shut_down().await;
    });
}

#[test]
fn a_version_with_five_thousand_resources_is_rendered() {
    on_paused_time(|| async {
        let sim = with_bad_target(|object| {
            if is(object, "ComponentVersion") {
                let resources = object["spec"]["resources"].as_object_mut().unwrap();
                for number in 1..5_000 {
                    let resource =
                        json!({ "repository": format!("ghcr.io/charts/r{number}"), "tag": "1.0.0" });
                    resources.insert(format!("resource-{number}"), resource);
                }
                assert_eq!(resources.len(), 5_000);
            }
        })
        .await;
        sim.until("the Target is ready or has failed", |sim| {
            is_ready(sim, "bad") || condition(sim, "bad", "ReleasesRendered").contains("ReleaseFailed")
        })
        .await;
        assert!(is_ready(&sim, "bad"), "{}", condition(&sim, "bad", "ReleasesRendered"));
        assert_other_target_is_not_affected(&sim, "5,000 resources").await;
        sim.shut_down().await;
    });
}

/// Helm stores a release in a Secret. A chart that may not fit causes an event.
#[test]
fn large_values_are_rendered_or_rejected_with_the_limit() {
    on_paused_time(|| async {
        let mut state = 1_u64;
        let noise: String = (0..1_040_000)
            .map(|_| {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                char::from(b'!' + u8::try_from((state >> 33) % 90).unwrap())
            })
            .collect();
        for (context, text) in [("plain", "x".repeat(1_040_000)), ("noise", noise)] {
            let sim = with_bad_target(|object| {
                if is(object, "Release") {
                    object["spec"]["values"] = json!({ "text": text });
                }
            })
            .await;
            let failed = |sim: &Simulation| {
                let said = condition(sim, "bad", "ReleasesRendered");
                said.starts_with("False ReleaseFailed").then_some(said)
            };
            sim.until(context, |sim| is_ready(sim, "bad") || failed(sim).is_some()).await;
            if let Some(said) = failed(&sim) {
                assert!(
                    said.contains("KiB") || said.contains("MiB") || said.contains("bytes"),
                    "{context}: {said}"
                );
                assert!(said.len() < 2_000, "{context}: {} bytes", said.len());
            }
            let warns = sim.server.objects("Event").any(|event| event["reason"] == "LargeChart");
            assert_eq!(warns, context == "noise" && failed(&sim).is_none(), "{context}");
            assert_other_target_is_not_affected(&sim, context).await;
            sim.shut_down().await;
        }
    });
}

// ---- objects that the schema rejects today ----

/// A controller whose CRDs for `kinds` have no schema, as in older versions.
pub fn without_schema(kinds: &[&str]) -> Simulation {
    let (server, store) = test_servers();
    let anything = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    for crd in solar_api::crds() {
        let mut crd = serde_json::to_value(crd).unwrap();
        if kinds.iter().any(|kind| crd["spec"]["names"]["kind"] == *kind) {
            let version = crd["spec"]["versions"][0].as_object_mut().unwrap();
            // Selectable fields must be in the schema.
            let mut schema = anything.clone();
            let fields =
                version.get("selectableFields").and_then(Value::as_array).cloned().unwrap_or_default();
            for field in fields {
                let mut at = &mut schema;
                for part in field["jsonPath"].as_str().unwrap().trim_start_matches('.').split('.') {
                    at = &mut at["properties"][part];
                    if at.is_null() {
                        *at = anything.clone();
                    }
                }
                *at = json!({ "type": "string" });
            }
            version.insert("schema".to_owned(), json!({ "openAPIV3Schema": schema }));
            server.apply_crd(crd).unwrap();
        }
    }
    Simulation::over(server, store, options())
}

/// The message of the Warning event about an unreadable object.
fn unreadable(sim: &Simulation, name: &str) -> Option<String> {
    let event = sim.server.objects("Event").find(|event| {
        let about = ["regarding", "involvedObject"].iter().any(|field| event[field]["name"] == name);
        about && event["reason"] == "Unreadable" && event["type"] == "Warning"
    })?;
    event["note"].as_str().or_else(|| event["message"].as_str()).map(ToOwned::to_owned)
}

/// For each kind, a spec that its schema rejects today, and a part of the expected message.
fn invalid_specs() -> Vec<(&'static str, Value, &'static str)> {
    let chart = json!({ "chart": { "repository": "ghcr.io/charts/web", "tag": "1.0.0" } });
    vec![
        ("ComponentVersion", json!({}), "tag"),
        (
            "ComponentVersion",
            json!({
                "componentRef": { "name": "web" },
                "tag": "1",
                "resources": chart,
                "entrypoint": { "resourceName": "chart", "type": "terraform" },
            }),
            "terraform",
        ),
        ("Component", json!({ "scheme": "oci" }), "registry"),
        ("Release", json!({ "chart": { "version": "1.x" } }), "url"),
        ("Release", json!({ "componentVersionRef": { "name": "web-1" }, "priority": "high" }), "high"),
        ("Registry", json!({ "plainHTTP": true }), "hostname"),
        ("Registry", json!({ "hostname": 7 }), "7"),
        ("ReleaseBinding", json!({ "targetRef": {} }), "name"),
        ("RegistryBinding", json!({ "targetRef": { "name": "one" } }), "registryRef"),
        ("Profile", json!({ "releaseRef": { "name": "web" }, "targetSelector": "everything" }), "everything"),
        ("ReferenceGrant", json!({ "from": {}, "to": [] }), "expected a sequence"),
        ("RenderTask", json!({ "type": "terraform" }), "terraform"),
        ("RenderTask", json!({}), "type"),
        ("RenderArtifact", json!({ "baseURL": "h", "repository": "r" }), "tag"),
        ("RenderBinding", json!({ "ownerKind": "Target" }), "renderArtifactRef"),
        ("Target", json!({}), "renderRegistryRef"),
        ("Target", Value::Null, "missing field `spec`"),
    ]
}

#[test]
fn an_object_with_an_unknown_value_or_missing_field_gets_a_warning_and_affects_no_other() {
    for row in 0..invalid_specs().len() {
        on_paused_time(move || async move {
            let (kind, spec, said) = invalid_specs().swap_remove(row);
            let context = format!("{kind} {spec}");
            let sim = without_schema(&[kind]);
            install_platform(&sim);
            sim.server.install(object(kind, "fleet", "strange", spec)).unwrap();
            install_target(&sim, "one", "charts");
            sim.until(&format!("{context}: the other Target is ready"), |sim| is_ready(sim, "one")).await;
            sim.until(&format!("{context}: a Warning"), |sim| unreadable(sim, "strange").is_some()).await;
            let note = unreadable(&sim, "strange").unwrap();
            assert!(note.contains(said) && note.contains("correct or delete it"), "{context}: {note}");
            // Cleanup must work, too, in spite of the unreadable object.
            assert_other_target_is_not_affected(&sim, &context).await;
            delete_target(&sim, "one").await;
            sim.until(&format!("{context}: tags and objects of the other Target are gone"), |sim| {
                let ours = ["Target", "RenderTask", "RenderArtifact", "RenderBinding"];
                let of_one = |it: &Value| it["metadata"]["name"] != "strange";
                ours.iter().all(|kind| sim.server.objects(kind).filter(of_one).count() == 0)
                    && sim.tags().is_empty()
            })
            .await;
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_task_whose_entry_was_renamed_has_no_effect_even_after_a_restart() {
    on_paused_time(|| async {
        let mut sim = without_schema(&["RenderTask"]);
        install_platform(&sim);
        install_target(&sim, "one", "charts");
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        let task = sim.server.objects("RenderTask").find(|it| it["spec"]["type"] == "bootstrap").unwrap();
        let name = task["metadata"]["name"].as_str().unwrap();
        let (key, entry) =
            task["spec"]["bootstrap"]["input"]["releases"].as_object().unwrap().iter().next().unwrap();
        let input = json!({ "releases": { key: null, "other": entry } });
        let tags = sim.tags();
        sim.patch("rendertasks", "fleet", name, json!({ "spec": { "bootstrap": { "input": input } } })).await;
        pass(WHILE).await;
        let (_, reason, message) = sim.condition("RenderTask", "fleet", name, "Ready").unwrap();
        assert!(
            reason == "Unreadable" && message.contains("its releases were edited"),
            "{reason}: {message}"
        );
        assert_eq!(sim.tags(), tags);

        kill_and_start(&mut sim, "controller", "next", options());
        assert_other_target_is_not_affected(&sim, "after a restart").await;
        let tasks = sim.server.objects("RenderTask").filter(|it| it["metadata"]["name"] != name);
        let inputs: Vec<_> = tasks.filter_map(|it| it.pointer("/spec/bootstrap/input").cloned()).collect();
        let is_unharmed = |it: &Value| it["releases"][key].is_object() && it["removed"].is_null();
        assert!(!inputs.is_empty() && inputs.iter().all(is_unharmed), "{inputs:?}");
    });
}

#[test]
fn a_task_that_is_edited_just_before_its_push_is_not_pushed() {
    on_paused_time(|| async {
        let sim = without_schema(&["RenderTask"]);
        sim.server.add_fault(
            FaultRule::new(Fault::Delay(Duration::from_secs(5))).verb(Verb::Get).resource("rendertasks"),
        );
        install_platform(&sim);
        install_target(&sim, "one", "charts");
        let task =
            |sim: &Simulation| sim.server.objects("RenderTask").find(|it| it["spec"]["type"] == "bootstrap");
        sim.until("the bootstrap task exists", |sim| task(sim).is_some()).await;
        pass(Duration::from_secs(2)).await;
        let (task, tags) = (task(&sim).unwrap(), sim.tags());
        let key = task["spec"]["bootstrap"]["input"]["releases"].as_object().unwrap().keys().next().unwrap();
        let edit =
            json!({ "spec": { "bootstrap": { "input": { "releases": { key: { "tag": "v9.9.9" } } } } } });
        sim.patch("rendertasks", "fleet", task["metadata"]["name"].as_str().unwrap(), edit).await;
        pass(WHILE).await;
        assert!(!tags.iter().any(|it| it.contains("bootstrap")), "{tags:?}");
        assert_eq!(sim.tags(), tags);
    });
}

#[test]
fn an_unreadable_render_binding_protects_its_artifact_and_blocks_nothing_else() {
    on_paused_time(|| async {
        let mut sim = without_schema(&["RenderBinding"]);
        install_platform(&sim);
        install_target(&sim, "one", "charts");
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        let artifact = sim.server.objects("RenderArtifact").find(|it| it["spec"]["repository"] == RELEASE);
        let artifact = artifact.unwrap()["metadata"]["name"].as_str().unwrap().to_owned();
        let spec = json!({ "renderArtifactRef": { "name": artifact }, "ownerKind": "Target" });
        sim.server.install(object("RenderBinding", "fleet", "strange", spec)).unwrap();
        sim.until("there is a Warning event", |sim| unreadable(sim, "strange").is_some()).await;

        // A restarted controller only trusts what it has read itself.
        kill_and_start(&mut sim, "controller", "next", options());
        install_target(&sim, "two", "charts");
        sim.until("another Target shares the chart", |sim| is_ready(sim, "two")).await;
        for target in ["one", "two"] {
            delete_target(&sim, target).await;
        }
        sim.until("the Targets are gone", |sim| sim.server.count("Target") == 0).await;
        let requests = sim.server.request_count();
        pass(WHILE).await;
        let cost = sim.server.request_count() - requests;
        assert!(cost < FEW, "{cost} requests in an hour");
        assert!(
            sim.tags().iter().any(|tag| tag.starts_with(RELEASE)),
            "the unreadable binding keeps the tag: {:?}",
            sim.tags()
        );

        sim.delete(&format!("{HERE}/renderbindings/strange")).await;
        until_all_gone(&sim).await;
        sim.shut_down().await;
    });
}

#[test]
fn an_unreadable_release_binding_does_not_block_the_deletion_of_a_profile() {
    on_paused_time(|| async {
        let sim = without_schema(&["ReleaseBinding"]);
        install_platform(&sim);
        install_target(&sim, "one", "charts");
        sim.server.install(object("ReleaseBinding", "fleet", "strange", json!({ "targetRef": {} }))).unwrap();
        let spec = json!({ "releaseRef": { "name": "web" }, "targetSelector": {} });
        sim.server.install(object("Profile", "fleet", "all", spec)).unwrap();
        sim.until("the Profile has created its bindings", |sim| sim.server.count("ReleaseBinding") == 3)
            .await;
        sim.delete(&format!("{HERE}/profiles/all")).await;
        sim.until("the Profile and its binding are gone", |sim| {
            sim.server.count("Profile") == 0 && sim.server.count("ReleaseBinding") == 2
        })
        .await;
        sim.shut_down().await;
    });
}

#[test]
fn an_unreadable_release_protects_its_component_version() {
    on_paused_time(|| async {
        let sim = without_schema(&["Release"]);
        install_platform(&sim);
        install_target(&sim, "one", "charts");
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        let spec = json!({ "componentVersionRef": { "name": "web-1" }, "priority": "high" });
        sim.server.install(object("Release", "fleet", "strange", spec)).unwrap();
        delete_target(&sim, "one").await;
        until_all_gone(&sim).await;
        sim.delete(&format!("{HERE}/releases/web")).await;
        sim.delete(&format!("{HERE}/componentversions/web-1")).await;
        let exists = |sim: &Simulation| sim.server.get_object("ComponentVersion", "fleet", "web-1").is_some();
        pass(WHILE).await;
        assert!(exists(&sim), "the unreadable Release may need it");
        sim.delete(&format!("{HERE}/releases/strange")).await;
        sim.until("the version is gone", |sim| !exists(sim)).await;
        sim.shut_down().await;
    });
}

#[test]
fn values_that_are_nested_too_deeply_are_reported_and_affect_no_other_target() {
    on_paused_time(|| async {
        let sim = with_bad_target(|object| {
            if is(object, "Release") {
                object["spec"]["values"] = (0..121).fold(json!(1), |inner, _| json!({ "a": inner }));
            }
        })
        .await;
        sim.until("the Target reports it", |sim| {
            condition(sim, "bad", "ReleasesRendered").starts_with("False ReleaseFailed")
        })
        .await;
        let said = condition(&sim, "bad", "ReleasesRendered");
        assert!(said.contains("nests deeper than 118 levels") && said.contains("spec.values"), "{said}");
        assert_other_target_is_not_affected(&sim, "deep").await;
        sim.patch("releases", "fleet", "bad", json!({ "spec": { "values": { "a": 1 } } })).await;
        sim.until("the chart is rendered after the values were fixed", |sim| is_ready(sim, "bad")).await;
        sim.shut_down().await;
    });
}

#[test]
fn empty_names_and_references_are_reported_and_affect_no_other_target() {
    // Kind, field to empty, and the beginning of the Target's Ready condition.
    let rows = [
        (
            "Registry",
            "/spec/hostname",
            "False InvalidHostname: The hostname of Registry fleet/bad is not valid: the hostname is empty",
        ),
        (
            "Registry",
            "/spec/solarSecretRef/name",
            "False ReleaseFailed: Release fleet/bad: no Secret can be called \"\": correct the reference to it",
        ),
        (
            "Release",
            "/spec/componentVersionRef/name",
            "False MissingDependencies: Missing: ComponentVersion fleet/ of Release fleet/bad does not exist",
        ),
        // This field is informational.
        ("ComponentVersion", "/spec/tag", "True Ready"),
        (
            "ComponentVersion",
            "/spec/componentRef/name",
            "False ReleaseFailed: Release fleet/bad: create RenderTask fleet/render-rel-bad-",
        ),
        (
            "ComponentVersion",
            "/spec/entrypoint/resourceName",
            "False ReleaseFailed: Release fleet/bad: the entrypoint \"\" is not in spec.resources",
        ),
        (
            "ComponentVersion",
            "/spec/resources/chart/repository",
            "False ReleaseFailed: Release fleet/bad: the entrypoint \"chart\" has no repository: set spec.resources",
        ),
        (
            "ComponentVersion",
            "/spec/resources/chart/tag",
            "False ReleaseFailed: Release fleet/bad: the entrypoint \"chart\" has no tag: set spec.resources",
        ),
        // The name of the repository is used instead.
        ("ComponentVersion", "/spec/resources/chart/helm/name", "True Ready"),
        (
            "Target",
            "/spec/renderRegistryRef/name",
            "False NotFound: Registry fleet/ does not exist: create it, or correct spec.renderRegistryRef",
        ),
    ];
    for (kind, pointer, wanted) in rows {
        on_paused_time(move || async move {
            let context = format!("{kind} {pointer}");
            let sim = without_schema(&[kind]);
            install_platform(&sim);
            install_target(&sim, "one", "charts");
            sim.until("the other Target is ready", |sim| is_ready(sim, "one")).await;
            // Copies the objects that `one` uses, and changes one field.
            let mut copies = Vec::new();
            for (of, name) in
                [("Registry", "charts"), ("ComponentVersion", "web-1"), ("Release", "web"), ("Target", "one")]
            {
                let mut copy = sim.server.get_object(of, "fleet", name).unwrap();
                copy["metadata"] = json!({ "name": "bad", "namespace": "fleet" });
                copy.as_object_mut().unwrap().remove("status");
                match of {
                    "Release" => copy["spec"]["componentVersionRef"]["name"] = json!("bad"),
                    "Target" => copy["spec"]["renderRegistryRef"]["name"] = json!("bad"),
                    _ => {}
                }
                if of == kind {
                    *copy.pointer_mut(pointer).unwrap() = json!("");
                }
                copies.push(copy);
            }
            for copy in copies {
                sim.server.install(copy).unwrap();
            }
            bind(&sim, "bad-bad", "bad", "bad");
            pass(WHILE).await;
            let said = condition(&sim, "bad", "Ready");
            assert!(said.starts_with(wanted), "{context}: {said}");
            assert_other_target_is_not_affected(&sim, &context).await;
            sim.shut_down().await;
        });
    }
}

// ---- references ----

#[test]
fn circular_references_cause_no_loop() {
    on_paused_time(|| async {
        let sim = ready().await;
        let binding = |name: &str, artifact: &str, owner: &str| {
            let spec = json!({
                "renderArtifactRef": { "name": artifact },
                "ownerKind": "RenderBinding",
                "ownerName": owner,
                "ownerNamespace": "fleet",
            });
            object("RenderBinding", "fleet", name, spec)
        };
        for object in [
            binding("self", "self", "self"),
            binding("left", "right", "right"),
            binding("right", "left", "left"),
        ] {
            sim.server.install(object).unwrap();
        }
        let mut task = sim.server.objects("RenderTask").find(|it| it["spec"]["type"] == "release").unwrap();
        task["metadata"] = json!({ "name": "circular", "namespace": "fleet" });
        task.as_object_mut().unwrap().remove("status");
        for (field, value) in
            [("ownerKind", "RenderTask"), ("ownerName", "circular"), ("ownerNamespace", "fleet")]
        {
            task["spec"][field] = json!(value);
        }
        sim.server.install(task).unwrap();
        // A Target that is owned by its own binding, and a grant from a namespace to itself.
        let uid =
            sim.server.get_object("ReleaseBinding", "fleet", "one-web").unwrap()["metadata"]["uid"].clone();
        let owner = json!([{
            "apiVersion": "solar.opendefense.cloud/v1alpha1",
            "kind": "ReleaseBinding",
            "name": "one-web",
            "uid": uid,
        }]);
        sim.patch("targets", "fleet", "one", json!({ "metadata": { "ownerReferences": owner } })).await;
        let group = "solar.opendefense.cloud";
        let grant = json!({
            "from": [{ "group": group, "kind": "Target", "namespace": "fleet" }],
            "to": [{ "group": group, "kind": "Target" }],
        });
        sim.server.install(object("ReferenceGrant", "fleet", "self", grant)).unwrap();
        assert_other_target_is_not_affected(&sim, "circles").await;
        sim.shut_down().await;
    });
}

#[test]
fn two_bindings_of_one_release_share_a_chart_that_is_deleted_with_the_last_of_them() {
    on_paused_time(|| async {
        let sim = ready().await;
        let tags = sim.tags();
        bind(&sim, "again", "one", "web");
        assert_other_target_is_not_affected(&sim, "two bindings").await;
        let charts = |sim: &Simulation| sim.tags().iter().filter(|tag| tag.starts_with(RELEASE)).count();
        sim.until("the old chart is gone", |sim| charts(sim) == 1).await;
        assert!(tags.len() == 2 && is_ready(&sim, "one"));
        sim.delete(&format!("{HERE}/releasebindings/one-web")).await;
        pass(WHILE).await;
        assert!(is_ready(&sim, "one") && charts(&sim) == 1, "{}", sim.describe());
        sim.delete(&format!("{HERE}/releasebindings/again")).await;
        sim.until("the chart is gone", |sim| charts(sim) == 0).await;
        sim.shut_down().await;
    });
}

// ---- hostnames ----

/// Text that is not a host with an optional port and path, and the expected message.
#[test]
fn an_invalid_hostname_is_reported_and_gets_no_request() {
    let rows = [
        ("charts.example//team", "the path"),
        ("charts.example:https", "no valid port"),
        ("///", "is empty"),
        ("solar:hunter2@charts.example", "contains a user or password"),
    ];
    for (host, said) in rows {
        on_paused_time(move || async move {
            let sim = without_schema(&["Registry"]);
            install_platform(&sim);
            install_target(&sim, "one", "charts");
            sim.until("the other Target is ready", |sim| is_ready(sim, "one")).await;
            let mut wrong = registry("fleet", "wrong", "push");
            wrong["spec"]["hostname"] = json!(host);
            sim.server.install(wrong).unwrap();
            let requests = sim.store.log().len();
            install_target(&sim, "bad", "wrong");
            sim.until(host, |sim| condition(sim, "bad", "Ready").contains(said)).await;
            pass(WHILE).await;
            assert_eq!(sim.store.log().len(), requests, "{host}: no request is sent");
            let told = condition(&sim, "bad", "Ready");
            assert!(told.contains("Registry fleet/wrong"), "{host}: {told}");
            // Deleting the Target deletes everything that was created for it.
            delete_target(&sim, "bad").await;
            sim.until(&format!("{host}: nothing of it is left"), |sim| {
                sim.server.get_object("Target", "fleet", "bad").is_none()
                    && sim.server.count("RenderArtifact") == 2
            })
            .await;
            assert_other_target_is_not_affected(&sim, host).await;
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_hostname_may_have_a_scheme_a_trailing_slash_or_a_default_port() {
    for host in
        ["http://127.0.0.1:5000/", "oci://127.0.0.1:5000", " 127.0.0.1:5000 ", "HTTPS://Charts.Example:443/"]
    {
        on_paused_time(move || async move {
            let sim = ready().await;
            let mut other = registry("fleet", "other", "push");
            other["spec"]["hostname"] = json!(host);
            other["spec"]["solarSecretRef"]["name"] = json!("both");
            sim.server.install(other).unwrap();
            let entry = json!({ "username": "solar", "password": "solar-dev" });
            let config = json!({ "auths": { "127.0.0.1:5000": entry, "charts.example": entry } });
            let mut secret = test_support::scene::secret("fleet", "both", "");
            secret["stringData"][".dockerconfigjson"] = json!(config.to_string());
            sim.server.install(secret).unwrap();
            install_target(&sim, "two", "other");
            sim.until(host, |sim| is_ready(sim, "two")).await;
            sim.shut_down().await;
        });
    }
}
