//! The steps lose no workload when files are shared, an edit is late, or `convert` runs again.

use serde_json::{Value, json};

use super::argo::{CHART, application};
use super::flux::{WEB, cluster, helm_release, kustomization};
use super::{CONFIG_MAP, Outcome, object, options};

const ROOT: (&str, &str) = ("root/a.yaml", CONFIG_MAP);
const DB: &str = "db_helm.toolkit.fluxcd.io_HelmRelease";

#[test]
fn a_child_that_stays_on_one_cluster_stays_on_all_and_cannot_be_pruned() {
    let with_web = |more| {
        let root = kustomization("root", json!({}), &[WEB, DB]);
        cluster(&[root, helm_release("web", more), helm_release("db", json!({}))])
    };
    let alone = cluster(&[helm_release("web", json!({}))]);
    let clusters =
        [("prod", with_web(json!({ "suspend": true }))), ("test", with_web(json!({}))), ("lab", alone)];
    let outcome = Outcome::of(&clusters, &[ROOT]);
    // No parent creates it on `lab`, so no file leaves git.
    assert_eq!(outcome.spec("web")["targetSelector"], super::on("lab"));
    outcome.assert_says(&[
        "It stays on prod",
        "annotate helmreleases.helm.toolkit.fluxcd.io web -n flux-system --context prod ",
        "annotate helmreleases.helm.toolkit.fluxcd.io web -n flux-system --context test ",
        "prune=disabled",
        "in root, remove HelmRelease flux-system/db (prod, test)",
    ]);
    assert!(!outcome.report.contains("remove HelmRelease flux-system/web"));
}

#[test]
fn a_child_stays_if_its_file_also_serves_a_cluster_that_was_not_read() {
    let root = |path: &str| kustomization("root", json!({ "path": path }), &[WEB]);
    let web = helm_release("web", json!({}));
    let [test, prod, manifest] = [&root("test"), &root("prod"), &web].map(Value::to_string);
    let files = |of_prod: &'static str| {
        [
            ("clusters/test.yaml", &*test),
            ("clusters/prod.yaml", &*prod),
            ("base/web.yaml", &*manifest),
            ("prod/web.yaml", &*manifest),
            ("test/kustomization.yaml", "resources: [../base/web.yaml]"),
            ("prod/kustomization.yaml", of_prod),
        ]
    };
    let shared = files("resources: [../base/web.yaml]");
    let clusters = ["test", "prod"].map(|it| (it, cluster(&[root(it), web.clone()])));
    Outcome::of(&clusters[..1], &shared).assert_aside("web", "in clusters/prod.yaml also reads its file");
    Outcome::of(&clusters, &shared).assert_says(&["1 converted"]);
    Outcome::of(&clusters[..1], &files("resources: [web.yaml]")).assert_says(&["1 converted"]);
    let mut options = options();
    options.accepted.insert("web".to_owned());
    Outcome::with(&options, &clusters[..1], &shared).assert_says(&["1 converted"]);
}

#[test]
fn below_two_parents_a_child_is_protected_first_and_is_only_deleted_once_nothing_creates_it() {
    let mut apps = helm_release("apps", json!({}));
    apps["status"] = json!({ "inventory": { "entries": [{ "id": format!("flux-system_{WEB}") }, { "id": "_shop__Namespace" }] } });
    let root = kustomization("root", json!({}), &["apps_helm.toolkit.fluxcd.io_HelmRelease"]);
    let outcome = Outcome::of(&[("prod", cluster(&[root, apps, helm_release("web", json!({}))]))], &[ROOT]);
    outcome.assert_says(&[
        "annotate helmreleases.helm.toolkit.fluxcd.io web ",
        "helm.sh/resource-policy=keep",
        "Resume the parents",
        "patch kustomizations.kustomize.toolkit.fluxcd.io root ",
        "patch helmreleases.helm.toolkit.fluxcd.io apps ",
        "Delete the old objects",
        "kubectl get helmreleases.helm.toolkit.fluxcd.io apps ",
        "grep -Fx -e flux-system_web_helm.toolkit.fluxcd.io_HelmRelease ",
        "exit 1) && kubectl patch helmreleases.helm.toolkit.fluxcd.io web ",
        " && kubectl delete helmreleases.helm.toolkit.fluxcd.io web ",
    ]);
}

#[test]
fn a_set_that_its_parent_creates_again_is_protected_and_is_deleted_without_its_applications() {
    let root = kustomization("root", json!({}), &["all_argoproj.io_ApplicationSet"]);
    let mut shop = application("shop", json!({}), json!({}));
    shop["metadata"]["ownerReferences"] = json!([{ "kind": "ApplicationSet", "name": "all" }]);
    let objects = cluster(&[root, object("ApplicationSet", "all", json!({})), shop]);
    Outcome::of(&[("prod", objects)], &[ROOT, ("shop/a.yaml", CONFIG_MAP)]).assert_says(&[
        "Delete the old objects",
        "-e flux-system_all_argoproj.io_ApplicationSet || exit 0; kubectl annotate applicationsets.argoproj.io all ",
        "prune=disabled",
        "exit 1) && if kubectl get applicationsets.argoproj.io all ",
        "--cascade=orphan; fi && kubectl patch applications.argoproj.io shop ",
    ]);
}

/// Applies a JSON merge patch.
fn merge(target: &mut Value, patch: &Value) {
    match patch.as_object() {
        Some(fields) => fields.iter().for_each(|(key, value)| merge(&mut target[key], value)),
        None => target.clone_from(patch),
    }
}

/// Does to `objects` what the patches and deletions in `command` do.
fn run(command: &str, objects: &mut Vec<Value>) {
    for part in command.split(" && ") {
        let words: Vec<_> = part.split(' ').collect();
        let ["kubectl", verb @ ("patch" | "delete"), resource, rest @ ..] = &words[..] else { continue };
        let is_named = |it: &Value| {
            resource.starts_with(&format!("{}s.", it["kind"].as_str().unwrap().to_lowercase()))
                && rest.iter().take_while(|it| **it != "-n").any(|name| it["metadata"]["name"] == *name)
        };
        assert!(objects.iter().any(is_named), "{part}");
        if *verb == "delete" {
            objects.retain(|it| !is_named(it));
        } else {
            let patch = serde_json::from_str(rest.last().unwrap().trim_matches('\'')).unwrap();
            for object in objects.iter_mut().filter(|it| is_named(it)) {
                merge(object, &patch);
            }
        }
    }
}

#[test]
fn a_second_run_gives_the_same_result_until_something_is_stopped_and_then_refuses() {
    let automated = || json!({ "syncPolicy": { "automated": { "prune": true, "selfHeal": true } } });
    let shop = application("shop", json!({}), automated());
    let mut parent = application("root", json!({ "path": "root" }), automated());
    parent["status"] =
        json!({ "resources": [{ "group": "argoproj.io", "kind": "Application", "name": "shop" }] });
    let mut owned = shop.clone();
    owned["metadata"]["ownerReferences"] = json!([{ "kind": "ApplicationSet", "name": "all" }]);
    let files = [ROOT, CHART, ("shop/templates/a.yaml", CONFIG_MAP)];
    for mut objects in [
        vec![parent, shop],
        vec![object("ApplicationSet", "all", json!({})), owned],
        cluster(&[kustomization("root", json!({}), &[WEB]), helm_release("web", json!({}))]),
    ] {
        let convert = |objects: &[Value]| Outcome::attempt(&options(), &[("prod", objects.to_vec())], &files);
        let first = convert(&objects).unwrap();
        let commands = first.commands();
        assert!(commands.iter().all(|it| first.files[".steps.txt"].contains(it)));
        let (last, earlier) = commands.split_last().unwrap();
        let mut has_stopped = false;
        for command in earlier {
            run(command, &mut objects);
            has_stopped |= command.contains("kubectl patch");
            match convert(&objects) {
                Ok(second) => assert!(!has_stopped && second.files == first.files, "{command}"),
                Err(why) => assert!(has_stopped && why.contains("finish the steps in .steps.txt"), "{why}"),
            }
        }
        run(last, &mut objects);
        convert(&objects).unwrap().assert_says(&["0 converted"]);
    }
}

#[test]
fn a_run_after_a_move_needs_another_output() {
    let first = Outcome::of(&[("prod", cluster(&[helm_release("web", json!({}))]))], &[]);
    let mut moved = helm_release("bootstrap-web", json!({}));
    moved["metadata"]["annotations"] = json!({ "solar.opendefense.cloud/release": "web" });
    let files = [("fleet/releases/web.yaml", &*first.files["releases/web.yaml"])];
    let why = Outcome::attempt(&options(), &[("prod", cluster(&[moved]))], &files).err().unwrap();
    assert!(why.contains("fleet/releases/web.yaml has moved in already"), "{why}");
}
