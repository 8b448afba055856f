//! The edit leaves no old HelmRelease and no dead source in git, and removes nothing that is still needed.

use serde_json::{Value, json};

use super::flux::{WEB, cluster, helm_release, kustomization};
use super::{CONFIG_MAP, Outcome, object, options};

const CHARTS: &str = "charts_source.toolkit.fluxcd.io_HelmRepository";
const APPS: &str = "apps_kustomize.toolkit.fluxcd.io_Kustomization";
const FILES: [(&str, &str); 3] =
    [("root/a.yaml", CONFIG_MAP), ("apps/a.yaml", CONFIG_MAP), ("sources/a.yaml", CONFIG_MAP)];

fn web() -> Value {
    helm_release("web", json!({}))
}

/// Returns the line of the edit that names `object`.
fn task<'a>(outcome: &'a Outcome, object: &str) -> &'a str {
    outcome.files[".steps.txt"].lines().find(|it| it.contains(object)).unwrap_or_default()
}

#[test]
fn a_helm_release_and_its_source_leave_git_whatever_becomes_of_their_parent() {
    let manifests = format!("{}\n---\n{}", web(), cluster(&[])[1]);
    let files = [
        FILES[0],
        ("apps/kustomization.yaml", "resources: [../base/web.yaml]"),
        ("base/web.yaml", &manifests),
    ];
    for (spec, more, counts) in [
        (json!({}), CHARTS, "1 converted, 0 set aside, 2 left out"),
        (json!({}), "a__ConfigMap", "2 converted, 0 set aside, 1 left out"),
        (json!({ "unknown": true }), "a__ConfigMap", "1 converted, 1 set aside, 1 left out"),
    ] {
        let objects = [
            kustomization("root", json!({}), &[APPS]),
            kustomization("apps", spec, &[WEB, CHARTS, more]),
            web(),
        ];
        Outcome::of(&[("prod", cluster(&objects))], &files).assert_says(&[
            counts,
            "From Kustomization flux-system/apps in apps, remove HelmRelease flux-system/web, \
             HelmRepository flux-system/charts (prod). Look in base/web.yaml\n",
        ]);
    }
}

#[test]
fn a_source_stays_while_an_object_on_any_cluster_needs_it() {
    let reference = json!({ "kind": "HelmRepository", "name": "charts" });
    let chart = object("HelmChart", "own", json!({ "chart": "web", "sourceRef": reference }));
    let through_chart = json!({ "suspend": true, "chartRef": { "kind": "HelmChart", "name": "own" } });
    let checks = json!({ "unknown": true, "healthChecks": [reference] });
    for (others, is_removed) in [
        (vec![], true),
        (vec![helm_release("db", json!({}))], true),
        (vec![chart.clone()], true),
        (vec![helm_release("db", json!({ "suspend": true }))], false),
        (vec![chart, object("HelmRelease", "db", through_chart)], false),
        (vec![kustomization("sources", checks, &[])], false),
        (vec![object("ArtifactGenerator", "a", json!({ "sources": [reference] }))], false),
    ] {
        let prod = cluster(&[kustomization("root", json!({}), &[WEB, CHARTS]), web()]);
        let outcome = Outcome::of(&[("prod", prod), ("test", cluster(&others))], &FILES);
        assert_eq!(task(&outcome, "HelmRepository").contains("remove"), is_removed, "{others:?}");
        assert!(!task(&outcome, "GitRepository").contains("remove"), "{}", outcome.report);
    }
}

#[test]
fn a_source_that_is_still_needed_gets_another_parent_if_its_own_goes() {
    let objects = [
        kustomization("root", json!({}), &[APPS]),
        kustomization("apps", json!({}), &[WEB, CHARTS]),
        web(),
        helm_release("db", json!({ "suspend": true })),
    ];
    let outcome = Outcome::of(&[("prod", cluster(&objects))], &FILES);
    assert!(task(&outcome, "HelmRepository").contains("move to a parent that stays"), "{}", outcome.report);
}

#[test]
fn the_parent_of_a_source_is_stopped_and_protected_like_that_of_an_application() {
    let parent = kustomization("sources", json!({ "unknown": true }), &[CHARTS, "shop__Namespace"]);
    let outcome = Outcome::of(&[("prod", cluster(&[parent, web()]))], &FILES);
    outcome.assert_says(&["in sources, remove HelmRepository flux-system/charts (prod)"]);
    outcome.assert_calls("stop_all", &["kustomize.toolkit.fluxcd.io sources\n", "namespaces shop\n"]);
    outcome.assert_calls("resume_all", &["kustomize.toolkit.fluxcd.io sources\n"]);
}

#[test]
fn a_source_stays_if_its_file_also_serves_a_cluster_that_was_not_read() {
    let objects = cluster(&[kustomization("root", json!({}), &[WEB, CHARTS]), web()]);
    let other = kustomization("other", json!({ "path": "sources" }), &[]);
    let [charts, other] = [&objects[1], &other].map(Value::to_string);
    let files = [
        ("root/kustomization.yaml", "resources: [../sources/charts.yaml]"),
        ("sources/charts.yaml", &charts),
        ("clusters/other.yaml", &other),
    ];
    for (files, is_removed) in [(&files[..], false), (&files[..2], true)] {
        let outcome = Outcome::of(&[("prod", objects.clone())], files);
        assert_eq!(task(&outcome, "HelmRepository").contains("remove"), is_removed, "{}", outcome.report);
    }
}

#[test]
fn any_edit_of_a_parent_needs_the_confirmation_that_no_cluster_is_missing() {
    let mut options = options();
    options.all_clusters = false;
    for inventory in [&[WEB, "a__ConfigMap"][..], &[CHARTS]] {
        let objects = cluster(&[kustomization("apps", json!({}), inventory), web()]);
        Outcome::with(&options, &[("prod", objects)], &FILES)
            .assert_says(&["no steps yet", "--all-clusters"]);
    }
}

#[test]
fn an_application_stays_if_its_file_also_declares_one_that_stays() {
    let team = |name: &str, more: Value| {
        let mut parent = kustomization(name, json!({ "path": "base", "targetNamespace": name }), &[]);
        parent["status"]["inventory"]["entries"] = json!([{ "id": format!("{name}_{WEB}") }]);
        let mut web = helm_release("web", more);
        web["metadata"]["namespace"] = json!(name);
        web["spec"]["chart"]["spec"]["sourceRef"]["namespace"] = json!("flux-system");
        [parent, web]
    };
    let objects = cluster(&[team("a", json!({})), team("b", json!({ "suspend": true }))].concat());
    Outcome::of(&[("prod", objects)], &[("base/web.yaml", &web().to_string())])
        .assert_aside("web", "Its file also declares HelmRelease b/web, which stays");
}

#[test]
fn a_source_stays_if_its_file_also_declares_one_that_is_needed() {
    let charts = cluster(&[]).remove(1);
    let team = |name: &str, path: &str, more: Value| {
        let spec = json!({ "path": path, "targetNamespace": name, "unknown": true });
        let mut parent = kustomization(name, spec, &[]);
        let entries = [CHARTS, "a__ConfigMap"].map(|it| json!({ "id": format!("{name}_{it}") }));
        parent["status"]["inventory"]["entries"] = json!(entries);
        let mut objects = vec![charts.clone(), helm_release(&format!("{name}-web"), more)];
        for object in &mut objects {
            object["metadata"]["namespace"] = json!(name);
        }
        objects.push(parent);
        objects
    };
    let text = charts.to_string();
    for (path_of_db, is_removed) in [("base", false), ("own", true)] {
        let teams = [team("media", "base", json!({})), team("db", path_of_db, json!({ "suspend": true }))];
        let files = [("base/charts.yaml", &*text), ("own/charts.yaml", &*text)];
        let outcome = Outcome::of(&[("prod", cluster(&teams.concat()))], &files);
        let task = task(&outcome, "HelmRepository media/charts");
        assert_eq!(task.contains("remove"), is_removed, "{}", outcome.report);
    }
}

#[test]
fn a_source_with_a_version_that_stays_for_others_is_named_in_the_report() {
    let spec = json!({ "url": "oci://charts.example.com/template", "ref": { "tag": "1.0.0" } });
    let reference = json!({ "kind": "OCIRepository", "name": "template" });
    for stays in [true, false] {
        let objects = [
            object("OCIRepository", "template", spec.clone()),
            object("HelmRelease", "web", json!({ "chartRef": reference })),
            object("HelmRelease", "db", json!({ "chartRef": reference, "suspend": stays })),
        ];
        let printed = Outcome::of(&[("prod", cluster(&objects))], &[]).printed;
        let named = "of the Releases, too:\n      OCIRepository flux-system/template\n";
        assert_eq!(printed.contains(named), stays, "{printed}");
    }
}

#[test]
fn the_folder_of_a_parent_that_goes_is_named_in_the_report() {
    for (more, goes) in [(CHARTS, true), ("a__ConfigMap", false)] {
        let objects = [
            kustomization("root", json!({}), &[APPS]),
            kustomization("apps", json!({}), &[WEB, more]),
            web(),
        ];
        let printed = Outcome::of(&[("prod", cluster(&objects))], &FILES).printed;
        assert_eq!(printed.contains("all in apps/"), goes, "{printed}");
    }
}
