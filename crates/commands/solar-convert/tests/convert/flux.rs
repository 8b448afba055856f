//! HelmReleases and Kustomizations.

use serde_json::{Value, json};

use super::{CONFIG_MAP, Outcome, URL, object, on, options, with};

pub fn sources() -> Vec<Value> {
    let mut git = object("GitRepository", "git", json!({ "url": URL, "ref": { "branch": "main" } }));
    git["status"] = json!({ "artifact": { "revision": "main@sha1:c0ffee" } });
    vec![git, object("HelmRepository", "charts", json!({ "url": "https://charts.example.com/" }))]
}

pub fn helm_release(name: &str, more: Value) -> Value {
    let chart = json!({ "chart": "web", "version": "1.x", "sourceRef": { "kind": "HelmRepository", "name": "charts" } });
    object("HelmRelease", name, with(json!({ "chart": { "spec": chart } }), more))
}

/// Each of `inventory` is `NAME_GROUP_KIND`.
pub fn kustomization(name: &str, more: Value, inventory: &[&str]) -> Value {
    let spec =
        json!({ "path": name, "prune": true, "sourceRef": { "kind": "GitRepository", "name": "git" } });
    let entries: Vec<_> = inventory.iter().map(|it| json!({ "id": format!("flux-system_{it}") })).collect();
    with(
        object("Kustomization", name, with(spec, more)),
        json!({ "status": { "inventory": { "entries": entries } } }),
    )
}

pub fn cluster(objects: &[Value]) -> Vec<Value> {
    [&sources(), objects].concat()
}

pub const WEB: &str = "web_helm.toolkit.fluxcd.io_HelmRelease";

#[test]
fn one_helm_release_on_two_clusters_becomes_one_release_with_the_old_behaviour() {
    let web = |replicas: u32| {
        cluster(&[helm_release(
            "web",
            json!({ "targetNamespace": "shop", "values": { "a": null, "replicas": replicas } }),
        )])
    };
    let mut options = options();
    options.canary = Some("test".to_owned());
    let outcome = Outcome::with(&options, &[("test", web(1)), ("prod", web(3))], &[]);
    let expected = json!({
        "uniqueName": "web", "defaults": "Safe", "deletionPolicy": "Keep", "targetNamespace": "shop",
        "chart": { "url": "https://charts.example.com", "name": "web", "version": "1.x" },
        "helm": { "releaseName": "shop-web", "storageNamespace": "flux-system", "crds": "Create", "driftDetection": { "mode": "disabled" } },
        "targetSelector": { "matchExpressions": [{ "key": "cluster", "operator": "In", "values": ["prod", "test"] }] },
        "rollout": { "stages": [{ "name": "canary", "targetSelector": on("test") }] },
        "values": { "a": null },
        "overrides": [{ "targetSelector": on("prod"), "values": { "replicas": 3 } }, { "targetSelector": on("test"), "values": { "replicas": 1 } }],
    });
    assert_eq!(outcome.spec("web"), expected);
    assert_eq!(outcome.documents("registries.yaml")[0]["spec"], json!({ "hostname": "charts.example.com" }));
    let reversed = Outcome::with(&options, &[("prod", web(3)), ("test", web(1))], &[]);
    assert_eq!((reversed.files, reversed.report), (outcome.files, outcome.report));
}

#[test]
fn another_setting_or_too_many_overrides_give_several_releases_with_one_unique_name() {
    let names: Vec<_> = (0..70).map(|it| format!("edge-{it:02}")).collect();
    let web = |at: usize| {
        helm_release("web", json!({ "values": { "at": at }, "timeout": if at == 69 { "9m" } else { "5m" } }))
    };
    let clusters: Vec<_> =
        names.iter().enumerate().map(|(at, name)| (&**name, cluster(&[web(at)]))).collect();
    let releases = Outcome::staged(&clusters, &[]).documents("releases/web.yaml");
    let summary = |it: &Value| {
        json!([
            it["metadata"]["name"],
            it["spec"]["uniqueName"],
            it["spec"]["overrides"].as_array().map(Vec::len)
        ])
    };
    let expected = json!([["web", "web", 64], ["web-edge-64", "web", 5], ["web-edge-69", "web", null]]);
    assert_eq!(releases.iter().map(summary).collect::<Value>(), expected);
}

#[test]
fn a_field_without_an_equal_sets_its_application_aside_until_it_is_accepted() {
    for (more, why) in [
        (json!({ "valuesFrom": [{ "kind": "Secret", "name": "a" }] }), "spec.valuesFrom: "),
        (json!({ "suspend": true }), "spec.suspend: "),
        (json!({ "install": { "newField": false } }), "spec.install.newField is unknown"),
        (
            json!({ "postRenderers": [{ "kustomize": { "images": [{}] } }] }),
            "spec.postRenderers.kustomize.images: ",
        ),
    ] {
        let clusters = [("prod", cluster(&[helm_release("web", more)]))];
        let outcome = Outcome::of(&clusters, &[]);
        outcome.assert_aside("web", why);
        assert!(outcome.calls("stop_all").is_empty());
        let mut options = options();
        options.accepted.insert("web".to_owned());
        Outcome::with(&options, &clusters, &[]).assert_says(&[
            "Moved with --accept",
            "Accepted: ",
            why,
            "1 converted",
        ]);
    }
}

#[test]
fn overlays_become_variants_and_settings_of_flux_get_a_kustomization() {
    let shop = |path: &str, more: Value| {
        cluster(&[kustomization("shop", with(json!({ "path": path, "prune": false }), more), &[])])
    };
    let variables = json!({ "postBuild": { "substitute": { "A": "1" } } });
    let patched = with(variables.clone(), json!({ "namePrefix": "a-" }));
    let files =
        [("shop/test/a.yaml", CONFIG_MAP), ("shop/prod/kustomization.yaml", "resources: [../test/a.yaml]")];
    let outcome = Outcome::staged(
        &[("test", shop("./shop/test", variables)), ("prod", shop("shop/prod", patched))],
        &files,
    );
    let spec = outcome.spec("shop");
    let variants = json!({ "prod": "fleet/releases/shop/prod", "test": "shop/test" });
    assert_eq!(
        spec["chart"],
        json!({ "url": "file://../..", "variableSyntax": "Flux", "variants": variants })
    );
    assert_eq!(spec["values"], json!({ "variables": { "A": "1" } }));
    assert_eq!(
        spec["overrides"][1],
        json!({ "targetSelector": on("test"), "values": { "variant": "test" } })
    );
    assert_eq!((&spec["helm"]["keep"], &spec["helm"]["takeOwnership"]), (&json!(["*"]), &json!(true)));
    let overlay = &outcome.documents("releases/shop/prod/kustomization.yaml")[0];
    assert_eq!(
        (&overlay["namePrefix"], &overlay["resources"]),
        (&json!("a-"), &json!(["../../../../shop/prod"]))
    );
}

fn family(web: Value) -> Outcome {
    let objects = [
        kustomization(
            "root",
            json!({}),
            &[
                "web_kustomize.toolkit.fluxcd.io_Kustomization",
                "root_kustomize.toolkit.fluxcd.io_Kustomization",
                "shop__Namespace",
            ],
        ),
        kustomization("web", json!({ "dependsOn": [{ "name": "base" }] }), &[WEB, "a__ConfigMap"]),
        kustomization("base", json!({}), &["a__Secret"]),
        helm_release("web", web),
    ];
    let files = ["root/a.yaml", "web/a.yaml", "base/a.yaml"].map(|it| (it, CONFIG_MAP));
    let old =
        ("web/old.yaml", "apiVersion: helm.toolkit.fluxcd.io/v2\nkind: HelmRelease\nmetadata: {name: web}");
    Outcome::of(&[("prod", cluster(&objects))], &[&files[..], &[old]].concat())
}

#[test]
fn parents_stop_first_and_resume_last_and_no_helm_release_is_delivered_twice() {
    let outcome = family(json!({}));
    let overlay = &outcome.documents("releases/web-manifests/kustomization.yaml")[0];
    assert_eq!(overlay["patches"][0]["target"]["kind"], "HelmRelease");
    assert_eq!(overlay["resources"], json!(["../../../web/a.yaml"]));
    assert_eq!(outcome.spec("web-manifests")["helm"]["releaseName"], "web-manifests");
    assert_eq!(outcome.spec("base")["helm"]["releaseName"], "base-manifests");
    assert_eq!(outcome.spec("web")["dependsOn"], json!([{ "name": "base" }]));
    outcome.assert_calls(
        "stop_all",
        &[
            "kustomizations.kustomize.toolkit.fluxcd.io root\n",
            "kustomizations.kustomize.toolkit.fluxcd.io web\n",
            "namespaces shop\n",
            r#"{"suspend":true}}' flux-system helmreleases.helm.toolkit.fluxcd.io web"#,
        ],
    );
    outcome.assert_says(&[
        "From Kustomization flux-system/root in root, remove Kustomization flux-system/web (prod)",
    ]);
    outcome.assert_calls(
        "check_edit",
        &[
            "has_new_commit . c0ffee",
            "on prod until_fetched . .status.artifact.revision flux-system gitrepositories",
        ],
    );
    outcome.assert_calls("resume_all", &[r#""spec":{"suspend":null}"#]);
    outcome.assert_calls("delete_all", &[r#""spec":{"suspend":true}}' flux-system helmreleases"#]);
}

#[test]
fn a_parent_stays_with_a_child_that_stays_and_must_not_wait_for_what_is_deleted() {
    let outcome = family(json!({ "suspend": true }));
    outcome.assert_aside("web-manifests", "It creates HelmRelease flux-system/web, which stays");
    outcome.assert_says(&[
        "From dependsOn of Kustomization flux-system/web, remove Kustomization flux-system/base",
    ]);
    assert!(
        !outcome.calls("stop_all").iter().any(|it| it.contains(" merge ") && it.contains("helmreleases"))
    );
}

#[test]
fn a_password_that_a_parent_has_put_into_a_spec_is_never_written() {
    let manifest = "apiVersion: helm.toolkit.fluxcd.io/v2\nkind: HelmRelease\nmetadata: {name: web}\n";
    let from_secret = json!({ "postBuild": { "substituteFrom": [{ "kind": "Secret", "name": "a" }] } });
    let decrypts = json!({ "decryption": { "provider": "sops" } });
    for (parent, rest, is_written) in [
        (&from_secret, "spec: {values: {a: '${A}'}}", false),
        (&decrypts, "sops: {mac: a}", false),
        (&from_secret, "", true),
        (&decrypts, "", true),
    ] {
        let objects = [
            kustomization("root", parent.clone(), &[WEB]),
            helm_release("web", json!({ "values": { "a": "hunter2" } })),
        ];
        let outcome =
            Outcome::of(&[("prod", cluster(&objects))], &[("root/web.yaml", &format!("{manifest}{rest}"))]);
        assert_eq!(outcome.files.values().any(|it| it.contains("hunter2")), is_written, "{parent} {rest}");
    }
}

#[test]
fn one_folder_stands_for_one_branch_and_another_commit_is_named() {
    let shop = |branch: &str, commit: &str| {
        let mut objects = cluster(&[kustomization("shop", json!({}), &[])]);
        objects[0]["spec"]["ref"]["branch"] = json!(branch);
        objects[0]["status"]["artifact"]["revision"] = json!(format!("{branch}/{commit}"));
        objects
    };
    let clusters = [("a", shop("main", "c0ffee")), ("b", shop("main", "01d")), ("c", shop("next", "c0ffee"))];
    let outcome = Outcome::staged(&clusters, &[("shop/a.yaml", CONFIG_MAP)]);
    assert_eq!(outcome.spec("shop")["targetSelector"]["matchExpressions"][0]["values"], json!(["a", "b"]));
    outcome.assert_says(&[
        "git submodule add -- https://git.example.com/platform sources/platform-next",
        "--repository 'https://git.example.com/platform#next=sources/platform-next'",
        "The cluster has the commit 01d, but the folder . has c0ffee",
    ]);
}

#[test]
fn an_application_stays_if_its_checkout_differs_from_the_commit_on_its_cluster() {
    for (commit, changed, stays) in [
        ("ed17", "shop/a.yaml", true),
        ("ed17", "vendor/lib", true),
        ("ed17", ".gitmodules", false),
        ("ed17", "fleet/releases/shop.yaml", false),
        ("add", "shop/new/b.yaml", true),
        ("add", "shopping.yaml", false),
    ] {
        let mut objects = cluster(&[kustomization("shop", json!({}), &[])]);
        objects[0]["status"]["artifact"]["revision"] = json!(format!("main@sha1:{commit}"));
        let outcome =
            Outcome::of(&[("prod", objects)], &[("shop/a.yaml", CONFIG_MAP), (".changed", changed)]);
        if stays {
            outcome.assert_aside(
                "shop",
                &format!("Your checkout differs from what prod runs, as in {changed}."),
            );
        } else {
            assert_eq!(
                outcome.calls("check_files"),
                [format!("same_files . {commit} fleet shop")],
                "{changed}"
            );
        }
    }
}

#[test]
fn a_freeze_leaves_no_steps_and_defaults_beside_the_output_are_named() {
    let frozen = "kind: ReleaseDefaults\nspec: {rollout: {paused: true}}\n";
    let clusters = [("prod", cluster(&[helm_release("web", json!({}))]))];
    let outcome = Outcome::of(&clusters, &[("fleet/defaults.yaml", frozen)]);
    outcome.assert_says(&["There are no steps yet", "fleet/defaults.yaml pauses all rollouts"]);
    assert!(outcome.calls("stop_all").is_empty());
    Outcome::of(&clusters, &[("first/defaults.yaml", frozen)]).assert_says(&[
        "Without defaults",
        "first/defaults.yaml",
        "$ bash",
    ]);
}

#[test]
fn a_pin_to_the_own_checkout_is_named_because_it_ends() {
    let mut objects = cluster(&[kustomization("shop", json!({}), &[])]);
    objects[0]["spec"]["ref"] = json!({ "tag": "v1.2.3" });
    Outcome::of(&[("prod", objects)], &[("shop/a.yaml", CONFIG_MAP)])
        .assert_says(&["Pins to these tags or commits", "https://git.example.com/platform#v1.2.3"]);
}

#[test]
fn an_application_that_is_not_ready_stays_because_its_cluster_may_run_something_older() {
    let (release, folder) = (helm_release("web", json!({})), kustomization("web", json!({}), &[]));
    for (object, status, stays) in [
        (&release, "True", false),
        (&release, "Unknown", true),
        (&release, "False", true),
        (&folder, "Unknown", false),
        (&folder, "False", true),
    ] {
        let mut object = object.clone();
        object["status"]["conditions"] = json!([{ "type": "Ready", "status": status }]);
        let outcome = Outcome::of(&[("prod", cluster(&[object]))], &[("web/a.yaml", CONFIG_MAP)]);
        if stays {
            outcome.assert_aside("web", "It is not ready");
        } else {
            outcome.assert_says(&["1 converted"]);
        }
    }
}

#[test]
fn a_password_that_a_chart_has_passed_down_is_never_written() {
    let child = |name: &str, parent: &str| {
        let mut child = helm_release(name, json!({ "values": { "a": "hunter2" } }));
        child["metadata"]["labels"] = json!({ "helm.toolkit.fluxcd.io/name": parent });
        child
    };
    let root = helm_release("root", json!({ "valuesFrom": [{ "kind": "Secret", "name": "a" }] }));
    let objects = [root, child("apps", "root"), child("web", "apps")];
    let outcome = Outcome::of(&[("prod", cluster(&objects))], &[]);
    assert!(!outcome.files.values().any(|it| it.contains("hunter2")));
}

#[test]
fn an_object_that_two_applications_apply_is_named() {
    let objects = ["a", "b"].map(|it| kustomization(it, json!({}), &["settings__ConfigMap"]));
    let outcome =
        Outcome::of(&[("prod", cluster(&objects))], &[("a/a.yaml", CONFIG_MAP), ("b/a.yaml", CONFIG_MAP)]);
    outcome.assert_aside("a", "Kustomization flux-system/b also applies its ConfigMap settings");
}

#[test]
fn a_later_run_leaves_its_name_to_a_release_that_has_moved_in() {
    let mut moved = helm_release("bootstrap-web", json!({}));
    moved["metadata"]["annotations"] = json!({ "solar.opendefense.cloud/release": "web" });
    let objects = [moved, kustomization("web", json!({}), &[])];
    let outcome = Outcome::of(&[("prod", cluster(&objects))], &[("web/a.yaml", CONFIG_MAP)]);
    assert_eq!(outcome.spec("web-manifests")["uniqueName"], "web-manifests");
}

#[test]
fn one_name_in_two_namespaces_is_two_applications() {
    let web = |namespace: &str| {
        let source = json!({ "kind": "HelmRepository", "name": "charts", "namespace": "flux-system" });
        let mut web =
            helm_release("web", json!({ "chart": { "spec": { "chart": "web", "sourceRef": source } } }));
        web["metadata"]["namespace"] = json!(namespace);
        web
    };
    let outcome =
        Outcome::of(&[("prod", cluster(&[web("a"), web("b")])), ("test", cluster(&[web("b")]))], &[]);
    assert_eq!(outcome.spec("web")["targetSelector"], on("prod"));
    assert_eq!(outcome.spec("b-web")["targetNamespace"], "b");
}

#[test]
fn a_variable_without_a_value_stays_empty_and_is_named() {
    let settings =
        json!({ "postBuild": { "substitute": { "SET": "1" } }, "patches": [{ "patch": "a: ${PATCH}" }] });
    let opted_out = "kind: Pod\nmetadata: {name: b, labels: {kustomize.toolkit.fluxcd.io/substitute: disabled}}\na: ${OFF}";
    let files = [
        (
            "shop/kustomization.yaml",
            "resources: [a.yaml, b.yaml]\nconfigMapGenerator: [{files: [key=c.txt]}]",
        ),
        ("shop/a.yaml", "kind: Pod\nmetadata: {name: a}\na: ${SET} ${UNSET} ${OPTIONAL:=a} $${ESCAPED}"),
        ("shop/b.yaml", opted_out),
        ("shop/c.txt", "${FILE}"),
    ];
    let convert = |more| Outcome::of(&[("prod", cluster(&[kustomization("shop", more, &[])]))], &files);
    let outcome = convert(settings);
    let expected = json!({ "SET": "1", "UNSET": "", "PATCH": "", "FILE": "" });
    assert_eq!(outcome.spec("shop")["values"]["variables"], expected);
    outcome.assert_says(&["The variable UNSET has no value"]);
    assert_eq!(convert(json!({})).spec("shop")["values"], Value::Null);
}

#[test]
fn a_variable_in_a_crd_and_a_file_that_nothing_decrypts_set_a_folder_aside() {
    let definition = "kind: CustomResourceDefinition\nmetadata: {name: a.example.com}\na: ${A}";
    let encrypted = "A=ENC[AES256_GCM,data:a]";
    for (own, content, why) in [
        ("resources: [a]", definition, Some("The CRD a.example.com has a variable")),
        ("secretGenerator: [{envs: [a]}]", encrypted, Some("cannot decrypt shop/a,")),
        ("configMapGenerator: [{files: [a]}]", encrypted, Some("cannot decrypt shop/a,")),
        ("resources: [b.yaml]\npatches: [{path: a}]", encrypted, Some("cannot decrypt shop/a,")),
        ("secretGenerator: [{files: [a]}]", encrypted, None),
        ("secretGenerator: [{envs: [a]}]", "A=a", None),
    ] {
        let shop = kustomization("shop", json!({ "postBuild": { "substitute": { "A": "1" } } }), &[]);
        let files = [("shop/kustomization.yaml", own), ("shop/a", content), ("shop/b.yaml", CONFIG_MAP)];
        let outcome = Outcome::of(&[("prod", cluster(&[shop]))], &files);
        match why {
            Some(why) => outcome.assert_aside("shop", why),
            None => outcome.assert_says(&["1 converted"]),
        }
    }
}

#[test]
fn what_is_found_in_a_parent_that_is_left_out_is_in_the_whole_report() {
    let mut root = kustomization("root", json!({}), &[WEB, "gone_helm.toolkit.fluxcd.io_HelmRelease"]);
    root["metadata"]["labels"] = json!({ "kustomize.toolkit.fluxcd.io/name": "top" });
    let objects = [root, helm_release("web", json!({}))];
    let outcome = Outcome::of(&[("prod", cluster(&objects))], &[("root/a.yaml", CONFIG_MAP)]);
    outcome.assert_says(&[
        "Found in the parents that are left out",
        "It creates the HelmRelease gone, which is not among the objects",
        "The Kustomization top has created it",
        "Kustomization flux-system/root\n",
    ]);
    assert!(!outcome.report.contains("Its overlay") && !outcome.printed.contains("Found in the parents"));
}

#[test]
fn the_report_names_what_is_no_longer_awaited_and_what_is_awaited_now() {
    let checks = json!({
        "healthChecks": [{ "kind": "Pool", "name": "a" }],
        "healthCheckExprs": [{ "apiVersion": "example.com/v1", "kind": "Pool", "current": "status.ok" }],
    });
    let objects = [
        kustomization("root", json!({}), &["apps_kustomize.toolkit.fluxcd.io_Kustomization"]),
        kustomization("apps", checks, &[WEB]),
        helm_release("web", json!({})),
        kustomization("plain", json!({}), &["a__ConfigMap"]),
    ];
    let files = ["root/a.yaml", "apps/a.yaml", "plain/a.yaml"].map(|it| (it, CONFIG_MAP));
    Outcome::of(&[("prod", cluster(&objects))], &files).assert_says(&[
        "set `helm.disableWait`:\n      plain\n",
        "Kustomization flux-system/apps no longer judges its Pool",
        ":\n      web\n",
    ]);
}
