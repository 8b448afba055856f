//! Names that kustomize generates.

use serde_json::json;

use super::flux::{WEB, cluster, helm_release, kustomization};
use super::{CONFIG_MAP, Outcome};

const HASHED: &str = "settings-g2kb7f9c4t";

#[test]
fn an_application_stays_if_its_spec_has_a_name_that_its_parent_generates() {
    let (generator, listed) = ("configMapGenerator: [{name: settings}]", format!("{HASHED}__Secret"));
    let patch = json!([{ "kustomize": { "patches": [{ "patch": format!("name: {HASHED}\n") }] } }]);
    for (own, entry, spec, stays) in [
        (generator, WEB, json!({ "values": { "a": [{ "name": HASHED }] } }), true),
        (generator, WEB, json!({ "values": { "a": "prod-settings-v2-g2kb7f9c4t" } }), true),
        (generator, WEB, json!({ "postRenderers": patch }), true),
        ("resources: ['https://git.example.com/base']", &listed, json!({ "values": { "a": HASHED } }), true),
        (generator, "settings__ConfigMap", json!({ "values": { "a": "settings" } }), false),
        (generator, WEB, json!({ "values": { "a": "settings-production" } }), false),
        (generator, &listed, json!({ "values": { "tag": "main-2456789bcd" } }), false),
        ("resources: []", WEB, json!({ "values": { "a": HASHED } }), false),
    ] {
        let objects = [kustomization("root", json!({}), &[WEB, entry]), helm_release("web", spec.clone())];
        let outcome = Outcome::of(&[("prod", cluster(&objects))], &[("root/kustomization.yaml", own)]);
        assert_eq!(outcome.files.contains_key("releases/web.yaml"), !stays, "{own} {spec}");
        assert_eq!(outcome.printed.contains("g2kb7f9c4t, which kustomize changes"), stays, "{own} {spec}");
    }
}

#[test]
fn a_generated_name_also_counts_after_a_variable_has_passed_it_down() {
    let objects = [
        kustomization("root", json!({}), &["apps_kustomize.toolkit.fluxcd.io_Kustomization"]),
        kustomization("apps", json!({ "postBuild": { "substitute": { "NAME": HASHED } } }), &[WEB]),
        helm_release("web", json!({ "values": { "a": HASHED } })),
    ];
    let files =
        [("root/kustomization.yaml", "secretGenerator: [{name: settings}]"), ("apps/a.yaml", CONFIG_MAP)];
    Outcome::of(&[("prod", cluster(&objects))], &files).assert_aside("web", HASHED);
}
