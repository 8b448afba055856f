//! Applications and ApplicationSets.

use serde_json::{Value, json};

use super::{CONFIG_MAP, Outcome, URL, object, on, with};

pub fn application(name: &str, source: Value, more: Value) -> Value {
    let spec = json!({ "destination": { "name": "in-cluster", "namespace": "shop" }, "source": with(json!({ "repoURL": URL, "path": "shop" }), source) });
    object("Application", name, with(spec, more))
}

pub const CHART: (&str, &str) = ("shop/Chart.yaml", "name: shop");
const WITH_DEPENDENCY: (&str, &str) = (CHART.0, "dependencies: [{repository: 'https://charts.example.com'}]");

#[test]
fn the_applications_of_a_set_become_one_release_whose_values_still_win_over_its_files() {
    let shop = |cluster: &str| {
        let helm = json!({
            "releaseName": "shop", "ignoreMissingValueFiles": true, "valueFiles": ["$values/all.yaml", format!("$values/{cluster}.yaml")],
            "values": "a: 1\nb: 1", "parameters": [{ "name": "b", "value": "2" }],
        });
        let sources = json!([{ "repoURL": "registry.example.com/charts", "chart": "shop", "targetRevision": "1.0.0", "helm": helm }, { "repoURL": URL, "ref": "values" }]);
        let spec = json!({ "destination": { "name": cluster, "namespace": "shop" }, "sources": sources, "syncPolicy": { "automated": { "selfHeal": true } } });
        let mut object = object("Application", &format!("shop-{cluster}"), spec);
        object["metadata"]["ownerReferences"] = json!([{ "kind": "ApplicationSet", "name": "shop" }]);
        object
    };
    let objects = vec![shop("prod"), shop("test"), object("ApplicationSet", "shop", json!({}))];
    let outcome = Outcome::staged(&[("hub", objects)], &[("all.yaml", ""), ("prod.yaml", "")]);
    let spec = outcome.spec("shop");
    assert_eq!(spec["chart"], json!({ "url": "oci://registry.example.com/charts/shop", "version": "1.0.0" }));
    assert_eq!((&spec["valuesFiles"], &spec["values"]), (&json!(["../../all.yaml"]), &Value::Null));
    let values = json!({ "a": 1, "b": 2 });
    let overrides = json!([{ "targetSelector": on("prod"), "valuesFiles": ["../../prod.yaml"], "values": values }, { "targetSelector": on("test"), "values": values }]);
    assert_eq!(spec["overrides"], overrides);
    let helm = json!({
        "releaseName": "shop", "storageNamespace": "shop", "takeOwnership": true, "crds": "CreateReplace", "keep": ["*"],
        "driftDetection": { "mode": "enabled" },
    });
    assert_eq!(spec["helm"], helm);
    outcome.assert_says(&["and are deleted with them:\n      ApplicationSet flux-system/shop\n"]);
    outcome.assert_calls(
        "stop_all",
        &[
            "on hub stop_set flux-system shop ",
            r#""finalizers":null"#,
            "flux-system applications.argoproj.io shop-prod shop-test\n",
        ],
    );
    outcome.assert_calls("delete_all", &["on hub delete ", "applications.argoproj.io shop-prod shop-test\n"]);
}

#[test]
fn what_only_argo_cd_can_do_sets_an_application_aside() {
    let hook =
        "apiVersion: v1\nkind: Pod\nmetadata: {name: a, annotations: {argocd.argoproj.io/hook: PreSync}}";
    let manifest = ("shop/a.yaml", CONFIG_MAP);
    for (source, more, files, why) in [
        (json!({}), json!({}), vec![("shop/a.yaml", hook)], "It has hooks of Argo CD"),
        (
            json!({ "helm": { "parameters": [{ "name": "tag", "value": "20310412" }] } }),
            json!({}),
            vec![CHART, ("shop/templates/a.yaml", CONFIG_MAP)],
            "The parameter tag is a long number",
        ),
        (json!({ "plugin": {} }), json!({}), vec![manifest], "spec.source.plugin: "),
        (json!({}), json!({}), vec![("shop/a.jsonnet", "")], "Jsonnet"),
        (json!({}), json!({}), vec![CHART], "has no objects"),
        (
            json!({}),
            json!({}),
            vec![("shop/a.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {generateName: a}")],
            "generateName",
        ),
        (
            json!({}),
            json!({ "ignoreDifferences": [{ "jqPathExpressions": [".a"] }] }),
            vec![manifest],
            "jqPathExpressions: ",
        ),
        (
            json!({}),
            json!({ "syncPolicy": { "syncOptions": ["New=true"] } }),
            vec![manifest],
            "New=true is unknown",
        ),
        (json!({ "helm": { "valueFiles": ["gone.yaml"] } }), json!({}), vec![CHART], "gone.yaml is missing"),
        (
            json!({ "helm": { "valueFiles": ["../../a.yaml"] } }),
            json!({}),
            vec![CHART],
            "leaves its repository",
        ),
        (
            json!({ "helm": { "parameters": [{ "name": "a", "value": "$ARGOCD_APP_NAME" }] } }),
            json!({}),
            vec![CHART],
            "The parameter a ",
        ),
    ] {
        Outcome::of(&[("prod", vec![application("shop", source, more)])], &files).assert_aside("shop", why);
    }
}

#[test]
fn a_hook_that_has_run_sets_an_application_aside_that_was_not_compared() {
    let mut shop = application("shop", json!({}), json!({}));
    shop["status"]["operationState"]["syncResult"]["resources"] = json!([{ "hookType": "PreSync" }]);
    Outcome::of(&[("prod", vec![shop])], &[WITH_DEPENDENCY, ("shop/templates/a.yaml", CONFIG_MAP)])
        .assert_aside("shop", "It has run hooks. Check");
}

#[test]
fn two_applications_cannot_share_a_helm_release() {
    let source = json!({ "helm": { "releaseName": "shop" } });
    let objects = ["a", "b"].map(|it| application(it, source.clone(), json!({})));
    Outcome::of(&[("prod", objects.into())], &[CHART, ("shop/templates/a.yaml", CONFIG_MAP)])
        .assert_aside("a", "also needs the Helm release shop/shop");
}

#[test]
fn subfolders_stay_out_unless_argo_cd_has_read_them() {
    let files = [("shop/a.yaml", CONFIG_MAP), ("shop/old/b.yaml", CONFIG_MAP)];
    let convert =
        |source: Value| Outcome::of(&[("prod", vec![application("shop", source, json!({}))])], &files);
    assert_eq!(
        convert(json!({ "directory": { "recurse": true } })).spec("shop")["chart"]["url"],
        "file://../../shop"
    );
    assert_eq!(
        convert(json!({})).documents("releases/shop/kustomization.yaml")[0]["resources"],
        json!(["../../../shop/a.yaml"])
    );
}

#[test]
fn changes_on_the_cluster_that_argo_cd_has_left_alone_are_named() {
    for (state, what) in [("OutOfSync", "It is out of sync"), ("Unknown", "Argo CD cannot compare it")] {
        for (policy, count) in [(json!({ "automated": {} }), "1 converted"), (json!({}), "1 set aside")] {
            let mut shop = application("shop", json!({}), json!({ "syncPolicy": policy }));
            shop["status"] = json!({ "sync": { "status": state } });
            Outcome::of(&[("prod", vec![shop])], &[("shop/a.yaml", CONFIG_MAP)]).assert_says(&[what, count]);
        }
    }
}

#[test]
fn the_settings_for_kustomize_go_into_an_overlay() {
    let settings = json!({ "images": ["web=registry.example.com:5000/web:2", "db:3"], "replicas": [{ "name": "web", "count": "2" }] });
    let objects = vec![application("shop", json!({ "kustomize": settings }), json!({}))];
    let outcome = Outcome::of(
        &[("prod", objects)],
        &[("shop/kustomization.yaml", "resources: [a.yaml]"), ("shop/a.yaml", CONFIG_MAP)],
    );
    let overlay = &outcome.documents("releases/shop/kustomization.yaml")[0];
    let images = json!([{ "name": "web", "newName": "registry.example.com:5000/web", "newTag": "2" }, { "name": "db", "newTag": "3" }]);
    assert_eq!(
        (&overlay["images"], &overlay["replicas"]),
        (&images, &json!([{ "name": "web", "count": 2 }]))
    );
}

#[test]
fn a_parent_with_namespaces_stays_and_is_kept_from_pruning_them() {
    let mut parent = application(
        "root",
        json!({ "path": "root" }),
        json!({ "syncPolicy": { "automated": { "prune": true } } }),
    );
    let child =
        json!({ "group": "argoproj.io", "kind": "Application", "name": "shop", "namespace": "flux-system" });
    parent["status"] = json!({ "resources": [child, { "kind": "Namespace", "name": "shop" }] });
    let objects = vec![parent, application("shop", json!({}), json!({}))];
    let outcome = Outcome::of(
        &[("prod", objects)],
        &[
            CHART,
            ("shop/templates/a.yaml", ""),
            ("root/Chart.yaml", "name: root"),
            ("root/templates/a.yaml", "argocd.argoproj.io/sync-options: Replace=true"),
        ],
    );
    outcome.assert_aside("root", "would deliver them a second time");
    outcome.assert_calls(
        "stop_all",
        &[
            "applications.argoproj.io root\n",
            "Prune=false,Delete=false",
            "namespaces shop\n",
            "Prune=false,Delete=false' -n flux-system applications.argoproj.io shop\n",
            " merge ",
            "applications.argoproj.io shop\n",
        ],
    );
    outcome.assert_says(&["Add Prune=false", "in Application flux-system/root"]);
    let dropped = "list_resources flux-system applications.argoproj.io root -- flux-system_shop_argoproj.io_Application";
    outcome.assert_calls("check_edit", &[dropped]);
    outcome.assert_calls("resume_all", &[r#"{"automated":{"prune":true}}"#]);
    outcome.assert_calls("delete_all", &["applications.argoproj.io shop\n"]);
}

#[test]
fn a_kustomization_that_renders_charts_is_set_aside() {
    let files = [
        ("shop/kustomization.yaml", "{resources: [a.yaml], helmCharts: [{name: db}]}"),
        ("shop/a.yaml", CONFIG_MAP),
    ];
    Outcome::of(&[("prod", vec![application("shop", json!({}), json!({}))])], &files)
        .assert_aside("shop", "has helmCharts");
}
