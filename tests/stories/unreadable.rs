//! Objects that the API server has stored, and that cannot be parsed.

use std::time::Duration;

use kube_embedded::Verb;
use serde_json::{Value, json};
use test_support::scene::{HERE, install_platform, install_target, is_ready, kill_and_start, object, pass};
use test_support::{Simulation, on_paused_time, options};

use crate::stories::invalid_objects::without_schema;

/// Returns status, reason and message of a condition.
fn said(sim: &Simulation, kind: &str, name: &str, type_: &str) -> String {
    let condition = sim.condition(kind, "fleet", name, type_);
    condition.map(|(status, reason, message)| format!("{status} {reason}: {message}")).unwrap_or_default()
}

/// Merges `spec` into an object. The response is not parsed, because it may be too deep.
async fn edit(sim: &Simulation, plural: &str, name: &str, spec: &Value) {
    let request = http::Request::patch(format!("{HERE}/{plural}/{name}"))
        .header("content-type", "application/merge-patch+json")
        .body(json!({ "spec": spec }).to_string().into_bytes());
    sim.client.request_text(request.unwrap()).await.unwrap();
}

#[test]
fn every_kind_with_a_status_names_the_field_until_it_is_corrected() {
    // Kind, plural, the field that gets a string, and the kind and name of an object that refers to it.
    let rows = [
        ("Release", "releases", "priority", Some(("Target", "one"))),
        ("Release", "releases", "priority", Some(("ReleaseBinding", "one-web"))),
        ("Release", "releases", "priority", Some(("Profile", "none"))),
        ("ComponentVersion", "componentversions", "entrypoint", Some(("Release", "web"))),
        ("ComponentVersion", "componentversions", "entrypoint", Some(("Target", "one"))),
        ("Registry", "registries", "plainHTTP", Some(("Target", "one"))),
        ("Registry", "registries", "plainHTTP", Some(("RegistryBinding", "pull"))),
        ("Target", "targets", "formerNames", Some(("ReleaseBinding", "one-web"))),
        ("Profile", "profiles", "targetSelector", None),
        ("RenderTask", "rendertasks", "plainHTTP", None),
    ];
    for ((kind, plural, field, referrer), restarts) in
        rows.into_iter().flat_map(|row| [(row, false), (row, true)])
    {
        on_paused_time(move || async move {
            let mut sim = without_schema(&[kind]);
            install_platform(&sim);
            install_target(&sim, "one", "charts");
            let spec =
                json!({ "releaseRef": { "name": "web" }, "targetSelector": { "matchLabels": { "a": "b" } } });
            sim.server.install(object("Profile", "fleet", "none", spec)).unwrap();
            let spec = json!({ "targetRef": { "name": "one" }, "registryRef": { "name": "charts" } });
            sim.server.install(object("RegistryBinding", "fleet", "pull", spec)).unwrap();
            sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
            pass(Duration::from_mins(1)).await;
            let (stored, tags) = (sim.server.objects(kind).next().unwrap(), sim.tags());
            let name = stored["metadata"]["name"].as_str().unwrap();
            let context = format!("{kind}, {referrer:?}, restart: {restarts}");

            edit(&sim, plural, name, &json!({ field: "wrong" })).await;
            if restarts {
                kill_and_start(&mut sim, "controller", "next", options());
            }
            let cause = format!(
                "Unreadable: The object cannot be read, and has no effect: spec.{field}: invalid type"
            );
            sim.until(&format!("{context}: the conditions have the cause"), |sim| {
                said(sim, kind, name, "Ready").starts_with(&format!("False {cause}"))
                    && said(sim, kind, name, "Stalled").starts_with(&format!("True {cause}"))
                    && referrer.is_none_or(|(of, referrer)| {
                        said(sim, of, referrer, "Ready")
                            .contains(&format!("{kind} fleet/{name} cannot be read"))
                    })
            })
            .await;
            let patches = sim.server.count_requests(Verb::Patch, plural);
            pass(Duration::from_hours(1)).await;
            assert!(said(&sim, kind, name, "Ready").contains(&cause), "{context}");
            assert!(sim.server.count_requests(Verb::Patch, plural) <= patches + 2, "{context}");
            assert_eq!(sim.tags(), tags, "{context}");

            edit(&sim, plural, name, &json!({ field: stored["spec"][field] })).await;
            sim.until(&format!("{context}: all are ready again"), |sim| {
                let mut all = referrer.into_iter().chain([(kind, name), ("Target", "one")]);
                all.all(|(kind, name)| {
                    said(sim, kind, name, "Ready").starts_with("True")
                        && said(sim, kind, name, "Stalled").is_empty()
                })
            })
            .await;
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_new_object_that_was_never_readable_says_why() {
    for kind in ["ReleaseBinding", "RegistryBinding", "RenderArtifact"] {
        on_paused_time(move || async move {
            let sim = without_schema(&[kind]);
            install_platform(&sim);
            sim.server.install(object(kind, "fleet", "empty", json!({}))).unwrap();
            sim.until(kind, |sim| said(sim, kind, "empty", "Stalled").contains("spec: missing field")).await;
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_target_that_became_unreadable_can_be_deleted_with_its_tags() {
    on_paused_time(|| async {
        let sim = without_schema(&["Target"]);
        install_platform(&sim);
        install_target(&sim, "one", "charts");
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        edit(&sim, "targets", "one", &json!({ "formerNames": "wrong" })).await;
        sim.until("it says so", |sim| said(sim, "Target", "one", "Ready").contains("Unreadable")).await;
        sim.delete(&format!("{HERE}/targets/one")).await;
        sim.until("it is gone", |sim| sim.server.count("Target") == 0 && sim.tags().is_empty()).await;
        sim.shut_down().await;
    });
}
