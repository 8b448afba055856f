//! Defaults and settings whose meaning in Flux or Argo CD differs from that of the field with the same name in a Release.

use serde_json::{Value, json};

use super::argo::{CHART, application};
use super::flux::{cluster, helm_release, kustomization};
use super::{CONFIG_MAP, Outcome, object, with};

const MANIFEST: (&str, &str) = ("shop/a.yaml", CONFIG_MAP);

fn of_kustomization(spec: Value) -> Outcome {
    Outcome::of(&[("prod", cluster(&[kustomization("shop", spec, &[])]))], &[MANIFEST])
}

fn of_helm_release(web: Value) -> Outcome {
    Outcome::of(&[("prod", cluster(&[web]))], &[])
}

#[test]
fn a_kustomization_that_waits_keeps_the_timeout_of_flux() {
    for (spec, expected) in [
        (json!({ "wait": true, "interval": "1h0m0s" }), json!("59m30s")),
        (json!({ "wait": true, "interval": "1.5h" }), json!("1h29m30s")),
        (json!({ "healthChecks": [{ "kind": "Deployment" }], "interval": "10m" }), json!("9m30s")),
        (json!({ "wait": true, "interval": "10s" }), json!("30s")),
        (json!({ "wait": true, "interval": "1h", "timeout": "3m0s" }), json!("3m")),
        (json!({ "wait": true, "interval": "1h", "timeout": "0s" }), json!("30s")),
        (json!({ "wait": true, "interval": "168h" }), json!("24h")),
        (json!({ "interval": "1h" }), Value::Null),
    ] {
        let outcome = of_kustomization(spec.clone());
        assert_eq!(outcome.spec("shop")["helm"]["timeout"], expected, "{spec}");
        assert_eq!(outcome.report.contains("more than 24h"), expected == "24h", "{spec}");
    }
}

#[test]
fn no_action_of_a_helm_release_gets_less_time_than_it_had() {
    for (spec, expected) in [
        (json!({ "interval": "1h" }), Value::Null),
        (json!({ "timeout": "2m" }), json!("2m")),
        (json!({ "install": { "timeout": "1m" } }), Value::Null),
        (json!({ "timeout": "2m", "install": { "timeout": "20m" } }), json!("20m")),
        (json!({ "timeout": "9m", "upgrade": { "timeout": "1m" } }), json!("9m")),
        (json!({ "test": { "enable": true, "timeout": "15m" } }), json!("15m")),
        (json!({ "test": { "timeout": "15m" } }), Value::Null),
        (json!({ "timeout": "48h" }), json!("24h")),
    ] {
        let outcome = of_helm_release(helm_release("web", spec.clone()));
        assert_eq!(outcome.spec("web")["helm"]["timeout"], expected, "{spec}");
    }
}

#[test]
fn the_legacy_wait_is_named_and_sets_custom_resources_aside() {
    let convert = |name: &str, more: Value, kinds: &[&str]| {
        let web = helm_release("web", with(json!({ "waitStrategy": { "name": name } }), more));
        let entries: Vec<_> = kinds.iter().map(|it| json!({ "id": format!("shop_a_{it}") })).collect();
        of_helm_release(with(web, json!({ "status": { "inventory": { "entries": entries } } })))
    };
    let built_in = ["_Service", "apps_Deployment", "networking.k8s.io_Ingress"];
    let custom = ["_Service", "gateway.networking.k8s.io_Gateway", "example.com_Pool"];
    convert("legacy", json!({}), &built_in).assert_says(&["spec.waitStrategy: ", "1 converted"]);
    convert("legacy", json!({}), &custom).assert_aside("web", "(Gateway, Pool)");
    convert("newer", json!({}), &[]).assert_aside("web", "spec.waitStrategy newer is unknown");
    for (name, more) in [("poller", json!({})), ("legacy", json!({ "upgrade": { "disableWait": true } }))] {
        let report = convert(name, more, &custom).report;
        assert!(report.contains("1 converted") && !report.contains("waitStrategy"), "{report}");
    }
}

#[test]
fn a_skipped_schema_stays_skipped() {
    let skips = |outcome: Outcome| {
        assert!(!outcome.report.contains("Helm validates"), "{}", outcome.report);
        outcome.spec("web")["helm"]["disableSchemaValidation"] == true
    };
    for (action, expected) in [("install", true), ("upgrade", true), ("upgrade", false)] {
        let spec = json!({ action: { "disableSchemaValidation": expected } });
        assert_eq!(skips(of_helm_release(helm_release("web", spec))), expected, "{action}");
    }
    let of_argo =
        crate::argo::application("web", json!({ "helm": { "skipSchemaValidation": true } }), json!({}));
    assert!(skips(Outcome::of(
        &[("hub", vec![of_argo])],
        &[crate::argo::CHART, ("shop/templates/a.yaml", crate::CONFIG_MAP)]
    )));
}

#[test]
fn health_rules_that_flux_has_not_evaluated_are_left_out() {
    let rules = json!([{ "apiVersion": "example.com/v1", "kind": "Pool", "current": "status.ok" }]);
    for (skips, expected) in [(false, &rules), (true, &Value::Null)] {
        let spec = json!({ "healthCheckExprs": rules, "install": { "disableWait": skips } });
        assert_eq!(
            &of_helm_release(helm_release("web", spec)).spec("web")["helm"]["healthCheckExprs"],
            expected
        );
    }
}

/// Returns a HelmRelease, and a HelmRepository of the same name with `spec`.
fn from_repository(name: &str, spec: Value) -> Vec<Value> {
    let chart = json!({ "chart": name, "sourceRef": { "kind": "HelmRepository", "name": name } });
    vec![object("HelmRepository", name, spec), helm_release(name, json!({ "chart": { "spec": chart } }))]
}

#[test]
fn only_the_login_of_an_oci_helm_repository_may_have_the_wrong_type() {
    let (oci, login) = ("oci://registry.example.com/web", json!({ "name": "login" }));
    let artifact = vec![
        object("OCIRepository", "web", json!({ "url": oci, "ref": { "tag": "1.0.0" }, "secretRef": login })),
        object("HelmRelease", "web", json!({ "chartRef": { "kind": "OCIRepository", "name": "web" } })),
    ];
    for (objects, is_named) in [
        (from_repository("web", json!({ "url": oci, "secretRef": login })), true),
        (from_repository("web", json!({ "url": oci })), false),
        (from_repository("web", json!({ "url": "https://charts.example.com", "secretRef": login })), false),
        (artifact, false),
    ] {
        let report = Outcome::of(&[("prod", objects)], &[]).report;
        let demand = "flux-system/login must have the type kubernetes.io/dockerconfigjson";
        assert_eq!(report.contains(demand), is_named, "{report}");
    }
}

#[test]
fn a_registry_only_gets_the_settings_that_flux_has_used() {
    let oci = "oci://example.com/charts";
    for (spec, expected) in [
        (json!({ "url": oci, "provider": "aws" }), json!({ "targetProvider": "aws" })),
        (
            json!({ "url": oci, "provider": "aws", "secretRef": { "name": "a" } }),
            json!({ "targetPullSecretName": "a" }),
        ),
        (json!({ "url": oci, "insecure": true }), json!({ "plainHTTP": true })),
        (json!({ "url": "https://example.com", "insecure": true }), json!({})),
    ] {
        let registries =
            Outcome::of(&[("prod", from_repository("web", spec))], &[]).documents("registries.yaml");
        assert_eq!(registries[0]["spec"], with(expected, json!({ "hostname": "example.com" })));
    }
}

#[test]
fn an_application_that_loses_its_login_to_another_on_the_same_host_is_named() {
    let private = |name: &str| {
        from_repository(
            name,
            json!({ "url": format!("oci://example.com/{name}"), "secretRef": { "name": name } }),
        )
    };
    let outcome = Outcome::of(&[("prod", [private("shop"), private("web")].concat())], &[]);
    assert_eq!(outcome.documents("registries.yaml")[0]["spec"]["targetPullSecretName"], "web");
    outcome.assert_says(&["whose targetPullSecretName is web, and not shop"]);
    assert!(!outcome.report.contains("and not web"));
}

#[test]
fn common_metadata_neither_clashes_with_the_folder_nor_takes_part_in_variables() {
    let common = |text: &str| json!({ "commonMetadata": { "annotations": { "image": text } } });
    let files = [
        ("shop/kustomization.yaml", "resources: [a.yaml]\nimages: [{name: a}]\nreplacements: [{}]"),
        MANIFEST,
    ];
    let shop = kustomization("shop", common("${A}"), &[]);
    Outcome::of(&[("prod", cluster(&[shop]))], &files).assert_says(&["1 converted"]);
    let substitutes = json!({ "postBuild": { "substitute": { "A": "1" } } });
    of_kustomization(with(common("${A}"), substitutes.clone())).assert_aside("shop", "spec.commonMetadata: ");
    of_kustomization(with(common("5 $"), substitutes)).assert_says(&["1 converted"]);
}

#[test]
fn a_secret_whose_hash_came_from_a_decrypted_file_is_named() {
    let (encrypted, hashed) = ("ENC[AES256_GCM,data:a]", "secretGenerator: [{name: login, files: [key=a]}]");
    let unhashed = format!("{hashed}\ngeneratorOptions: {{disableNameSuffixHash: true}}");
    for (own, content, inventory, is_named) in [
        (hashed, encrypted, &[][..], true),
        (hashed, encrypted, &["prod-login-g2kb7f9c4t__Secret"], true),
        (hashed, encrypted, &["login__Secret"], false),
        (hashed, "plain", &[], false),
        (&unhashed, encrypted, &[], false),
    ] {
        let shop = kustomization("shop", json!({ "decryption": { "provider": "sops" } }), inventory);
        let files = [("shop/kustomization.yaml", own), ("shop/a", content)];
        let report = Outcome::of(&[("prod", cluster(&[shop]))], &files).report;
        assert_eq!(report.contains("The generated Secret login gets another hash"), is_named, "{report}");
    }
}

#[test]
fn a_folder_is_read_as_the_type_that_argo_cd_has_chosen() {
    let (own, template) =
        (("shop/kustomization.yaml", "resources: [a.yaml]"), ("shop/templates/a.yaml", CONFIG_MAP));
    let both = &[CHART, template, own, MANIFEST][..];
    let (is_both, is_other) = (Err("also has a Chart.yaml"), Err("another type of folder"));
    for (source, recorded, files, expected) in [
        (json!({}), "Kustomize", both, is_both),
        (json!({}), "", both, is_both),
        (json!({ "helm": { "valueFiles": [] } }), "", both, is_both),
        (json!({}), "Helm", both, Ok("chart")),
        (json!({ "helm": { "releaseName": "shop" } }), "", both, Ok("chart")),
        (json!({ "kustomize": {}, "directory": { "recurse": false } }), "", &[CHART, template], Ok("chart")),
        (json!({ "directory": { "jsonnet": {} } }), "", &[own, MANIFEST], Ok("manifests")),
        (json!({ "directory": { "recurse": true } }), "", &[own, MANIFEST], is_other),
        (json!({}), "Kustomize", &[MANIFEST], is_other),
        (json!({}), "Helm", &[MANIFEST], is_other),
        (json!({}), "Plugin", &[MANIFEST], Err("A plugin renders it")),
    ] {
        let single =
            with(application("shop", source, json!({})), json!({ "status": { "sourceType": recorded } }));
        let mut several = with(single.clone(), json!({ "status": { "sourceTypes": ["", recorded] } }));
        let source = several["spec"]["source"].take();
        several["spec"]["sources"] = json!([{ "repoURL": source["repoURL"], "ref": "values" }, source]);
        for shop in [single, several] {
            let outcome = Outcome::of(&[("prod", vec![shop.clone()])], files);
            match expected {
                Ok(kind) => {
                    let is_chart = outcome.spec("shop")["chart"]["variableSyntax"].is_null();
                    assert_eq!(is_chart, kind == "chart", "{shop}");
                }
                Err(why) => outcome.assert_aside("shop", why),
            }
        }
    }
}

#[test]
fn a_variable_in_a_common_label_sets_an_application_aside() {
    let convert = |text: &str| {
        let shop = application("shop", json!({ "kustomize": { "commonLabels": { "a": text } } }), json!({}));
        Outcome::of(&[("prod", vec![shop])], &[("shop/kustomization.yaml", "resources: [a.yaml]"), MANIFEST])
    };
    convert("$ARGOCD_APP_NAME").assert_aside("shop", "commonLabels has a variable");
    convert("shop").assert_says(&["1 converted"]);
}

#[test]
fn an_application_for_which_helm_would_wait_in_vain_is_named() {
    for (health, is_named) in [("Degraded", true), ("Progressing", true), ("Healthy", false)] {
        let status = json!({ "status": { "health": { "status": health } } });
        let shop = with(application("shop", json!({}), json!({})), status);
        let report = Outcome::of(&[("prod", vec![shop])], &[MANIFEST]).report;
        assert_eq!(report.contains(&format!("It is {health}, ")), is_named, "{report}");
    }
}
