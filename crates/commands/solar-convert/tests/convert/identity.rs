//! Which objects are one application, which name it gets, and which Releases have a canary.

use serde_json::{Value, json};
use solar_convert::Options;

use super::argo::{CHART, application};
use super::flux::{cluster, helm_release, kustomization};
use super::{CONFIG_MAP, Outcome, STAGES, object, on, options};

pub const TEMPLATE: (&str, &str) = ("shop/templates/a.yaml", CONFIG_MAP);

/// Returns an Application for the namespace `shop` of `cluster`.
pub fn deployed(name: &str, cluster: &str, source: Value) -> Value {
    application(name, source, json!({ "destination": { "name": cluster, "namespace": "shop" } }))
}

pub fn generated(set: &str, mut application: Value) -> Value {
    application["metadata"]["ownerReferences"] = json!([{ "kind": "ApplicationSet", "name": set }]);
    application
}

pub fn set(name: &str, generators: Value) -> Value {
    let policy = json!({ "preserveResourcesOnDeletion": true });
    object("ApplicationSet", name, json!({ "generators": generators, "syncPolicy": policy }))
}

pub fn release(name: &str) -> Value {
    json!({ "helm": { "releaseName": name } })
}

pub fn with_canary() -> Options {
    Options { canary: Some("lab".to_owned()), ..options() }
}

/// Returns `UNIQUE NAME/RELEASE: TARGETS` for each Release.
pub fn releases(outcome: &Outcome) -> Vec<String> {
    let paths = outcome.files.keys().filter(|it| it.starts_with("releases/"));
    let documents = paths.flat_map(|it| outcome.documents(it)).filter(|it| it["kind"] == "Release");
    let summary = |it: Value| {
        let selector = &it["spec"]["targetSelector"];
        let one = vec![selector["matchLabels"]["cluster"].clone()];
        let targets = selector["matchExpressions"][0]["values"].as_array().unwrap_or(&one);
        let targets: Vec<_> = targets.iter().map(|it| it.as_str().unwrap()).collect();
        let [unique, name] =
            [&it["spec"]["uniqueName"], &it["metadata"]["name"]].map(|it| it.as_str().unwrap());
        format!("{unique}/{name}: {}", targets.join(" "))
    };
    let mut found: Vec<_> = documents.map(summary).collect();
    found.sort();
    found
}

const FILES: [(&str, &str); 13] = [
    ("a/overlays/1/a.yaml", CONFIG_MAP),
    ("a/overlays/2/a.yaml", CONFIG_MAP),
    CHART,
    TEMPLATE,
    ("lib/kustomization.yaml", "resources: [a.yaml]"),
    ("lib/a.yaml", CONFIG_MAP),
    ("logs/base/kustomization.yaml", "resources: [../../lib]"),
    ("logs/overlays/common/kustomization.yaml", "resources: [../../base]"),
    ("logs/overlays/one/kustomization.yaml", "resources: [../../../lib, ../common]"),
    ("logs/overlays/two/kustomization.yaml", "bases: [../../base]"),
    ("mail/base/kustomization.yaml", "resources: [../../lib]"),
    ("mail/two/kustomization.yaml", "resources: [../base]"),
    ("plain/a.yaml", CONFIG_MAP),
];

#[test]
fn an_application_is_known_by_its_set_or_by_its_namespace_with_its_release_or_base() {
    let path = |it: &str| json!({ "path": it });
    let of =
        |set: &str, name: &str, cluster: &str, source: Value| generated(set, deployed(name, cluster, source));
    let elsewhere = |mut it: Value| {
        it["spec"]["destination"]["namespace"] = json!("other");
        it
    };
    for (objects, expected) in [
        // Its set, whatever the names, the folders or the namespaces are.
        (
            vec![of("s", "a-lab-b", "lab", release("r")), of("s", "c", "prod", release("r"))],
            vec!["s/s: lab prod"],
        ),
        (
            vec![of("s", "a", "lab", path("plain")), elsewhere(of("s", "b", "prod", path("mail/two")))],
            vec!["s/s-prod: prod", "s/s: lab"],
        ),
        (
            vec![of("s", "a", "lab", release("r")), of("t", "b", "prod", release("r"))],
            vec!["s/s: lab", "t/t: prod"],
        ),
        // A set with several applications for one cluster.
        (
            vec![
                of("s", "x-lab-logs", "lab", path("logs/overlays/one")),
                of("s", "x-prod-logs", "prod", path("logs/overlays/two")),
                of("s", "x-lab-db", "lab", release("db")),
                of("s", "x-prod-db", "prod", release("db")),
                of("s", "x-lab-web", "lab", release("web")),
            ],
            vec!["db/db: lab prod", "web/web: lab", "x-logs/x-logs: lab prod"],
        ),
        // Its Helm release. Neither a name nor a chart makes up for another release or namespace.
        (
            vec![deployed("a", "lab", release("r")), deployed("b", "prod", release("r"))],
            vec!["r/r: lab prod"],
        ),
        (
            vec![deployed("a-lab", "lab", release("r")), deployed("a-prod", "prod", release("s"))],
            vec!["a-lab/a-lab: lab", "a-prod/a-prod: prod"],
        ),
        (
            vec![deployed("a", "lab", release("r")), elsewhere(deployed("b", "prod", release("r")))],
            vec!["a/a: lab", "b/b: prod"],
        ),
        // Its chart, if the Helm release only has the name of the Application.
        (
            vec![deployed("a-lab", "lab", json!({})), deployed("a-prod", "prod", json!({}))],
            vec!["a/a-prod: prod", "a/a: lab"],
        ),
        // Its base folder, which is no library for all.
        (
            vec![deployed("a-1", "lab", path("a/overlays/1")), deployed("a-2", "prod", path("a/overlays/2"))],
            vec!["a/a: lab prod"],
        ),
        (
            vec![
                deployed("logs-1", "lab", path("logs/overlays/one")),
                deployed("logs", "prod", path("logs/overlays/two")),
            ],
            vec!["logs/logs: lab prod"],
        ),
        (
            vec![
                deployed("a-lab", "lab", path("logs/overlays/one")),
                deployed("a-prod", "prod", path("mail/two")),
            ],
            vec!["a-lab/a-lab: lab", "a-prod/a-prod: prod"],
        ),
    ] {
        let sets = ["s", "t"].map(|it| set(it, json!([])));
        let outcome = Outcome::staged(&[("hub", [&objects[..], &sets].concat())], &FILES);
        assert_eq!(releases(&outcome), expected, "{}", outcome.report);
    }
}

#[test]
fn each_release_without_the_canary_is_named_with_the_cause() {
    let published = |version: &str| json!({ "repoURL": "https://charts.example.com", "chart": "db", "targetRevision": version, "helm": { "releaseName": "db" } });
    let objects = vec![
        deployed("web-lab", "lab", release("web")),
        deployed("web-prod", "prod", release("web")),
        deployed("alone", "prod", release("alone")),
        deployed("db-lab", "lab", published("2.0.0")),
        deployed("db-prod", "prod", published("1.0.0")),
        generated("s", deployed("a", "lab", json!({}))),
        generated("s", deployed("b", "prod", json!({}))),
        set("s", json!([])),
    ];
    let clusters = [("hub", objects)];
    let outcome = Outcome::with(&with_canary(), &clusters, &FILES);
    outcome.assert_says(&[
        "Releases without a canary:\n",
        "for lab in chart.version.",
        ":\n      db-prod\n",
        "for lab in helm.releaseName.",
        ":\n      s-prod\n",
        "They do not run on lab. Give them `rollout.stages`:\n      alone\n",
    ]);
    assert_eq!(outcome.spec("web")["rollout"]["stages"][0]["targetSelector"], on("lab"));
    assert!(!Outcome::of(&clusters, &FILES).report.contains("without a canary"));
}

#[test]
fn the_files_of_defaults_keep_their_stages() {
    let stages = "defaults: Safe, deletionPolicy: Delete, rollout: {stages: [{name: a, targetSelector: {matchLabels: {ring: one}}}]}";
    let [staged, unstaged] =
        [stages, "rollout: {undoAfter: 5m}"].map(|it| format!("kind: ReleaseDefaults\nspec: {{{it}}}"));
    let clusters = [("lab", cluster(&[helm_release("web", json!({}))]))];
    for (files, applies, has_own_stage) in [
        (vec![("fleet/defaults.yaml", &*staged)], "fleet/defaults.yaml", false),
        (vec![("defaults.yaml", &staged), ("fleet/defaults.yaml", "replicas: 1")], "defaults.yaml", false),
        (
            vec![("defaults.yaml", &staged), ("fleet/defaults.yaml", &unstaged)],
            "defaults.yaml with fleet/defaults.yaml",
            false,
        ),
        (vec![("fleet/defaults.yaml", &unstaged)], "fleet/defaults.yaml", true),
        (vec![("defaults.yaml", &staged), ("fleet/.git", "")], "", true),
        (vec![("other/defaults.yaml", &staged)], "", true),
    ] {
        let outcome = Outcome::with(&with_canary(), &clusters, &files);
        let spec = outcome.spec("web");
        assert_eq!(
            [&spec["rollout"], &spec["defaults"]].map(|it| !it.is_null()),
            [has_own_stage; 2],
            "{files:?}"
        );
        let named = outcome.report.lines().find_map(|it| it.strip_suffix(" also applies:"));
        assert_eq!(named.unwrap_or_default(), applies);
        if !has_own_stage {
            outcome.assert_says(&[
                "--canary adds none",
                "\n      ring=one\n",
                "themselves",
                "\n      deletionPolicy\n",
            ]);
        }
    }
}

/// Returns the two HelmReleases that a cluster has once the Helm release `release` in the namespace `shop` has moved in as `name`.
fn moved(name: &str, release: &str) -> Vec<Value> {
    let mut outer = helm_release(&format!("bootstrap-{name}"), json!({}));
    outer["metadata"]["annotations"] = json!({ "solar.opendefense.cloud/release": name });
    let mut inner = helm_release(
        &format!("workload-{name}"),
        json!({ "releaseName": release, "targetNamespace": "shop" }),
    );
    inner["metadata"]["labels"] = json!({
        "solar.opendefense.cloud/component": name,
        "helm.toolkit.fluxcd.io/name": outer["metadata"]["name"], "helm.toolkit.fluxcd.io/namespace": "flux-system",
    });
    vec![outer, inner]
}

#[test]
fn a_later_run_takes_the_name_that_the_application_has_on_a_given_cluster() {
    let chart =
        |release: &str| helm_release("web", json!({ "releaseName": release, "targetNamespace": "shop" }));
    let plain = kustomization("plain", json!({ "targetNamespace": "shop" }), &[]);
    for (lab, prod, expected) in [
        (moved("store", "r"), vec![chart("r")], "store/store-prod: prod"),
        (moved("plain", "plain-manifests"), vec![plain.clone()], "plain/plain-prod: prod"),
        // It is another application.
        (moved("web", "other"), vec![chart("r")], "shop-web/shop-web: prod"),
        // The name would displace another workload.
        (moved("store", "r"), [moved("store", "other"), vec![chart("r")]].concat(), "web/web: prod"),
        // The old object has returned.
        (Vec::new(), [moved("store", "r"), vec![chart("r")]].concat(), "store/store-prod: prod"),
    ] {
        let outcome = Outcome::of(&[("lab", cluster(&lab)), ("prod", cluster(&prod))], &FILES);
        assert_eq!(releases(&outcome), [expected], "{}", outcome.report);
    }
    let clusters = [("lab", cluster(&moved("plain", "plain-manifests"))), ("prod", cluster(&[plain]))];
    assert_eq!(Outcome::of(&clusters, &FILES).spec("plain-prod")["helm"]["releaseName"], "plain-manifests");
}

#[test]
fn a_later_run_takes_the_names_of_an_earlier_output_unless_that_has_not_moved_in() {
    let on_cluster = |name: &str, overlay: &str| {
        vec![
            deployed(&format!("logs-{name}"), name, json!({ "path": format!("logs/overlays/{overlay}") })),
            deployed(&format!("web-{name}"), name, release("web")),
        ]
    };
    let (lab, prod) = (on_cluster("lab", "one"), on_cluster("prod", "two"));
    let run = |output: &str, objects: &[Value], earlier: (&str, &Outcome)| {
        let record = format!("{}/.names.yaml", earlier.0);
        let files = [&FILES[..], &[STAGES, (&*record, &*earlier.1.files[".names.yaml"])]].concat();
        let options = Options { output: format!("/repo/{output}").into(), ..options() };
        Outcome::with(&options, &[("hub", objects.to_vec())], &files)
    };
    let first = Outcome::of(&[("hub", lab.clone())], &FILES);
    assert_eq!(releases(&first), ["logs-lab/logs-lab: lab", "web-lab/web-lab: lab"]);
    let stranger = deployed("web-lab", "prod", json!({ "path": "plain" }));
    let second = run("waves/2", &[&prod[..], &[stranger]].concat(), ("fleet", &first));
    assert_eq!(
        releases(&second),
        [
            "logs-lab/logs-lab-prod: prod",
            "web-lab-manifests/web-lab-manifests: prod",
            "web-lab/web-lab-prod: prod"
        ]
    );
    assert_eq!(releases(&run("fleet", &lab, ("next", &second))), releases(&first));
    let again = run("next", &[lab, prod].concat(), ("fleet", &first));
    assert_eq!(releases(&again), ["logs/logs: lab prod", "web/web: lab prod"]);
}

#[test]
fn two_applications_that_variables_may_make_of_one_file_stay_together() {
    let site = |name: &str, more: Value| {
        let entry = format!("web-{name}_helm.toolkit.fluxcd.io_HelmRelease");
        cluster(&[kustomization("plain", json!({}), &[&entry]), helm_release(&format!("web-{name}"), more)])
    };
    let clusters = [("lab", site("lab", json!({}))), ("prod", site("prod", json!({ "suspend": true })))];
    Outcome::of(&clusters, &FILES).assert_aside("web-lab", "It stays on prod");
}
