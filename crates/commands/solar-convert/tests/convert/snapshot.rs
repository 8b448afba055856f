//! What stops counting after a move, and which values stay separate.

use serde_json::{Value, json};
use solar_convert::Repository;

use super::argo::{CHART, application};
use super::flux::{WEB, cluster, helm_release, kustomization};
use super::identity::{TEMPLATE, deployed, generated, release, set};
use super::{CONFIG_MAP, Outcome, URL, on, options};

/// Returns an Application with the chart `parent` and `helm`, and its child `shop` with `values`.
fn parent_and_child(helm: Value, values: &Value) -> Vec<Value> {
    let mut parent = application("parent", json!({ "path": "parent", "helm": helm }), json!({}));
    let entry =
        json!({ "group": "argoproj.io", "kind": "Application", "namespace": "flux-system", "name": "shop" });
    parent["status"] = json!({ "resources": [entry] });
    vec![parent, application("shop", json!({ "helm": { "valuesObject": values } }), json!({}))]
}

const FILES: [(&str, &str); 5] = [
    CHART,
    TEMPLATE,
    ("parent/Chart.yaml", "name: parent"),
    ("parent/lab.yaml", ""),
    ("parent/prod.yaml", ""),
];

#[test]
fn generators_files_of_parents_optional_files_and_branches_are_named_with_what_to_edit() {
    let git = json!({ "git": { "files": [{ "path": "sites/*.json" }], "directories": [{ "path": "old", "exclude": true }] } });
    let optional =
        json!({ "ignoreMissingValueFiles": true, "valueFiles": ["/later.yaml"], "releaseName": "web" });
    let other = "https://token@git.example.com/charts";
    let foreign = |name: &str, revision: &str| {
        deployed(
            name,
            name,
            json!({ "repoURL": other, "targetRevision": revision, "helm": { "releaseName": name } }),
        )
    };
    let mut objects = parent_and_child(json!({ "valueFiles": ["prod.yaml"] }), &json!({}));
    objects.extend([
        set("web", json!([{ "matrix": { "generators": [{ "clusters": {} }, git] }, "selector": {} }])),
        generated("web", deployed("a", "lab", json!({ "helm": optional }))),
        set("stays", json!([{ "list": {} }])),
        generated("stays", deployed("b", "lab", json!({ "plugin": {} }))),
        foreign("follows", "main"),
        foreign("pinned", "v1.2.3"),
        deployed("c", "lab", json!({ "targetRevision": "staging" })),
    ]);
    let mut options = options();
    for (address, folder) in [("#main", "/repo/charts"), ("#v1.2.3", "/repo/charts")] {
        options.repositories.push(Repository { address: format!("{other}{address}"), folder: folder.into() });
    }
    options.repositories.push(Repository { address: format!("{URL}#staging"), folder: "/repo".into() });
    let files =
        [&FILES[..], &[("charts/shop/Chart.yaml", CHART.1), ("charts/shop/templates/a.yaml", CONFIG_MAP)]]
            .concat();
    let outcome = Outcome::with(&options, &[("hub", objects)], &files);
    outcome.assert_says(&[
        "The Releases are a snapshot",
        "or add a Release:\n      sites/*.json\n",
        "of the Releases instead:\n      all in parent/, parent/prod.yaml\n",
        "Edit `targetSelector`",
        ":\n      ApplicationSet flux-system/web (clusters, git, template)\n",
        "fetch submodules:\n      https://git.example.com/charts#main in charts\n",
        &format!("your pipeline applies instead:\n      {URL}#staging\n"),
        "in `valuesFiles`",
        ":\n      later.yaml (web)\n\n",
    ]);
    assert!(outcome.files.values().all(|it| !it.contains("token")));
    let alone = Outcome::of(&[("hub", vec![deployed("a", "lab", release("a"))])], &FILES);
    assert!(!alone.report.contains("snapshot"), "{}", alone.report);
}

#[test]
fn the_variables_and_the_optional_files_of_flux_are_named() {
    let variables = json!({ "postBuild": { "substituteFrom": [{ "kind": "ConfigMap", "name": "site" }] } });
    let chart = json!({
        "chart": "shop", "sourceRef": { "kind": "GitRepository", "name": "git" },
        "valuesFiles": ["shop/values.yaml", "later.yaml"], "ignoreMissingValuesFiles": true,
    });
    let objects = [
        kustomization("root", variables, &[WEB]),
        helm_release("web", json!({ "chart": { "spec": chart } })),
        kustomization("plain", json!({ "components": ["../extra"], "ignoreMissingComponents": true }), &[]),
    ];
    let files = [
        CHART,
        TEMPLATE,
        ("shop/values.yaml", ""),
        ("root/a.yaml", CONFIG_MAP),
        ("plain/a.yaml", CONFIG_MAP),
    ];
    Outcome::of(&[("prod", cluster(&objects))], &files).assert_says(&[
        ":\n      extra (plain), later.yaml (web)\n",
        ":\n      ConfigMap flux-system/site\n",
    ]);
}

/// Returns the shared values and the overrides of a Release.
fn split(outcome: &Outcome, name: &str) -> Value {
    let spec = outcome.spec(name);
    json!([spec["values"], spec["overrides"]])
}

fn for_each_cluster(values: &Value) -> Value {
    ["lab", "prod"].map(|it| json!({ "targetSelector": on(it), "values": values })).into()
}

#[test]
fn equal_values_from_separate_files_of_a_parent_stay_separate() {
    let values = json!({ "tag": "v1" });
    for (files, expected) in [
        (["lab.yaml", "prod.yaml"], json!([null, for_each_cluster(&values)])),
        (["prod.yaml", "prod.yaml"], json!([values, null])),
    ] {
        let [lab, prod] = files.map(|it| parent_and_child(json!({ "valueFiles": [it] }), &values));
        assert_eq!(split(&Outcome::staged(&[("lab", lab), ("prod", prod)], &FILES), "shop"), expected);
    }
}

#[test]
fn only_the_values_of_a_base_that_no_overlay_sets_again_are_shared() {
    let manifest = |values: &str| {
        format!(
            "apiVersion: helm.toolkit.fluxcd.io/v2\nkind: HelmRelease\nmetadata: {{name: web}}\nspec: {{values: {values}}}"
        )
    };
    let values = json!({ "image": { "name": "web", "tag": "v1" }, "size": 1 });
    let site = |name: &str| {
        let parent = kustomization("apps", json!({ "path": name }), &[WEB]);
        cluster(&[parent, helm_release("web", json!({ "values": values }))])
    };
    let separate = |shared: Value, own: Value| json!([shared, for_each_cluster(&own)]);
    for (base, patch, expected) in [
        ("{image: {name: web, tag: v1}, size: 1}", "{}", json!([values, null])),
        (
            "{image: {name: web, tag: v1}, size: 1}",
            "{image: {tag: v1}}",
            separate(json!({ "image": { "name": "web" }, "size": 1 }), json!({ "image": { "tag": "v1" } })),
        ),
        (
            "{image: {name: web, tag: v1}, size: '${SIZE}'}",
            "{}",
            separate(json!({ "image": values["image"] }), json!({ "size": 1 })),
        ),
    ] {
        let (base, patch, overlay) =
            (manifest(base), manifest(patch), "resources: [../base]\npatches: [{path: web.yaml}]");
        let files = [
            ("base/kustomization.yaml", "resources: [web.yaml]"),
            ("base/web.yaml", &base),
            ("lab/kustomization.yaml", overlay),
            ("lab/web.yaml", &patch),
            ("prod/kustomization.yaml", overlay),
            ("prod/web.yaml", &patch),
        ];
        assert_eq!(
            split(&Outcome::staged(&[("lab", site("lab")), ("prod", site("prod"))], &files), "web"),
            expected
        );
    }
}

#[test]
fn what_a_generator_reads_from_a_file_for_each_cluster_stays_separate() {
    let helm =
        |tag: &str| json!({ "helm": { "releaseName": "shop", "values": format!("size: 1\ntag: '{tag}'") } });
    let mut generator = set("shop", json!([{ "git": { "files": [{ "path": "*.json" }] } }]));
    generator["spec"]["template"]["spec"]["source"] = helm("{{tag}}");
    let mut objects = ["lab", "prod"].map(|it| generated("shop", deployed(it, it, helm("v1")))).to_vec();
    objects.push(generator);
    let expected = json!([{ "size": 1 }, for_each_cluster(&json!({ "tag": "v1" }))]);
    assert_eq!(split(&Outcome::staged(&[("hub", objects)], &FILES), "shop"), expected);
}
