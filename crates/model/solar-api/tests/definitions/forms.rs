//! The answers to a text with a wrong form.

use serde_json::{Value, json};
use solar_api::malformed_text;

use crate::support::{ServerKind, good_of, object, on_both_servers, with};

const LABEL: &str = "lower-case letters, digits and inner hyphens, such as web-1";
const NAME: &str = "lower-case letters, digits, and inner hyphens and dots, such as web-1.eu";
const DURATION: &str = "a duration above zero in whole s, m, h or d, such as 5m, 1h30m or 2d";
const SHARE: &str = "a number without quotes, or a whole percentage up to 100%, such as 5 or 10%";
const CHART_URL: &str = "an address without a user or a query, such as oci://registry.example/charts/web or https://charts.example";

/// Kind, the field of the spec, an accepted and a refused value, and what the text must be.
pub fn forms() -> Vec<(&'static str, &'static str, Value, Value, &'static str)> {
    let stage = |field: &str, value: Value| {
        let stage = with(json!({ "name": "b" }), &format!("/{field}"), &value);
        json!({ "stages": [{ "name": "a" }, stage] })
    };
    let in_stage = |field: &str, good: Value, bad: Value, wanted: &'static str| {
        ("Release", "/rollout", stage(field, good), stage(field, bad), wanted)
    };
    let chart = |url: &str| json!({ "url": url, "version": "1.x" });
    let repository = |url: &str| json!({ "url": url, "chart": "web" });
    let values = |field: &str, text: &str| json!([{ "kind": "Secret", "name": "a", field: text }]);
    let checks = |name: &str| json!({ "checks": [{ "name": name }] });
    vec![
        in_stage("name", json!("eu-1"), json!("EU"), LABEL),
        in_stage("soak", json!("1h30m"), json!("5min"), DURATION),
        in_stage("checks", json!(["a", "b-c"]), json!(["a", "B"]), LABEL),
        in_stage("checks", json!([]), json!(["a b"]), LABEL),
        in_stage("batchSize", json!(5), json!("5"), SHARE),
        in_stage("batchSize", json!("0%"), json!("05%"), SHARE),
        in_stage("batchSize", json!("99%"), json!("1x%"), SHARE),
        in_stage("maxFailed", json!("100%"), json!("101%"), SHARE),
        in_stage("maxSilent", json!("10%"), json!("2.5%"), SHARE),
        ("Release", "/rollout", json!({ "maxOffline": "50%" }), json!({ "maxOffline": "half" }), SHARE),
        ("Release", "/maxUninstalls", json!(3), json!("3"), SHARE),
        ("Release", "/maxUninstalls", json!("0%"), json!("x%"), SHARE),
        ("Release", "/chart", chart("oci://r.example/web"), chart("r.example/web"), CHART_URL),
        ("Release", "/dependsOn", json!([{ "name": "db" }]), json!([{ "name": "a.b" }]), LABEL),
        (
            "Release",
            "/helm",
            json!({ "timeout": "1.5h" }),
            json!({ "timeout": "1d" }),
            "a duration in ms, s, m or h, such as 5m or 1h30m",
        ),
        (
            "Release",
            "/valuesFrom",
            values("valuesKey", "a_b.yaml"),
            values("valuesKey", "a/b"),
            "letters, digits, hyphens, underscores and dots, such as values.yaml",
        ),
        (
            "Release",
            "/valuesFrom",
            values("targetPath", r"a\.b[0]"),
            values("targetPath", "a b"),
            "a path as for helm --set, such as auth.password or hosts[0].name",
        ),
        ("Target", "/formerNames", json!(["a.b"]), json!(["a", "A"]), NAME),
        ("Target", "/reportInterval", json!("7d"), json!("0s"), DURATION),
        ("ReferenceGrant", "/limits", checks("smoke"), checks("Smoke"), LABEL),
        (
            "Component",
            "/helmRepository",
            repository("https://r.example"),
            repository("oci://r.example"),
            "an http or https address without a user or a query, such as https://charts.example",
        ),
        (
            "Registry",
            "/scanInterval",
            json!("24h"),
            json!("1d"),
            "a duration in s, m or h, such as 30m or 24h",
        ),
        (
            "Registry",
            "/targetProvider",
            json!(""),
            json!("AWS"),
            "generic, or a cloud provider such as aws, azure or gcp",
        ),
        (
            "RolloutCheck",
            "/revision",
            json!("r0123456ab"),
            json!("3"),
            "a revision as rollout history lists it, such as r3f9a01c2e",
        ),
        (
            "RolloutCheck",
            "/link",
            json!("https://ci.example/?a=b"),
            json!("ci.example"),
            "an http or https address in ASCII without spaces, such as https://ci.example/runs/7",
        ),
    ]
}

fn a_text_with_a_wrong_form_is_answered_with_a_sentence_and_an_example(server: ServerKind) {
    server.run(async |api| {
        for (number, (kind, pointer, good, bad, wanted)) in forms().into_iter().enumerate() {
            let (plural, mut spec) = good_of(kind);
            if pointer == "/chart" {
                spec = with(spec, "/componentVersionRef", &Value::Null);
            }
            let (good, bad) = (with(spec.clone(), pointer, &good), with(spec, pointer, &bad));
            let taken = api.create(plural, &object(kind, &format!("form-{number}"), &good)).await;
            assert!(taken.is_ok(), "{good}: {taken:?}");
            assert_eq!(malformed_text(kind, &good), None);

            let wanted = format!(" must be {wanted}");
            let said = api.create(plural, &object(kind, "bad", &bad)).await.unwrap_err();
            assert!(said.contains(&wanted), "{bad}: {said}");
            let said = malformed_text(kind, &bad).unwrap_or_default();
            assert!(said.starts_with("spec.") && said.ends_with(&wanted), "{bad}: {said}");
        }
    });
}

on_both_servers! {
    a_text_with_a_wrong_form_is_answered_with_a_sentence_and_an_example,
}
