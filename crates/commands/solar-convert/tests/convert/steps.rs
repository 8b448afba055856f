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
    outcome.assert_says(&["It stays on prod", "in root, remove HelmRelease flux-system/db (prod, test)"]);
    let protection = "protect kustomize.toolkit.fluxcd.io/prune=disabled -n flux-system helmreleases.helm.toolkit.fluxcd.io web";
    outcome.assert_calls("stop_all", &[&format!("on prod {protection}"), &format!("on test {protection}")]);
    let mut edits = outcome.report.lines().filter(|it| it.contains("remove HelmRelease flux-system/web"));
    assert!(edits.all(|it| it.ends_with("(lab)")));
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
    outcome.assert_calls(
        "stop_all",
        &["resource-policy=keep -n flux-system helmreleases.helm.toolkit.fluxcd.io web\n"],
    );
    outcome.assert_says(&["Wait until your edit has reached the source of HelmRelease flux-system/apps"]);
    outcome
        .assert_calls("resume_all", &["kustomize.toolkit.fluxcd.io root\n", "helm.toolkit.fluxcd.io apps\n"]);
    outcome.assert_calls(
        "check_dropped",
        &["helm.toolkit.fluxcd.io apps -- flux-system_web_helm.toolkit.fluxcd.io_HelmRelease\n"],
    );
    outcome.assert_calls("delete_all", &["helmreleases.helm.toolkit.fluxcd.io web\n"]);
}

#[test]
fn a_set_that_its_parent_could_create_again_must_preserve_the_objects_and_is_deleted_once_more() {
    let with_set = |spec: Value| {
        let root = kustomization("root", json!({}), &["all_argoproj.io_ApplicationSet"]);
        let mut shop = application("shop", json!({}), json!({}));
        shop["metadata"]["ownerReferences"] = json!([{ "kind": "ApplicationSet", "name": "all" }]);
        let objects = cluster(&[root, object("ApplicationSet", "all", spec), shop]);
        Outcome::of(&[("prod", objects)], &[ROOT, ("shop/a.yaml", CONFIG_MAP)])
    };
    with_set(json!({})).assert_says(&["no steps yet", "preserveResourcesOnDeletion"]);
    let outcome = with_set(json!({ "syncPolicy": { "preserveResourcesOnDeletion": true } }));
    outcome.assert_calls("check_dropped", &["root -- flux-system_all_argoproj.io_ApplicationSet\n"]);
    outcome.assert_calls("delete_all", &["delete_set flux-system all\n", "applications.argoproj.io shop\n"]);
}

#[test]
fn a_kustomization_that_stays_must_not_check_the_health_of_what_is_deleted() {
    let checks = [("HelmRelease", "web"), ("Deployment", "db")]
        .map(|(kind, name)| json!({ "kind": kind, "name": name }));
    let root = kustomization("root", json!({ "healthChecks": checks }), &[WEB, DB]);
    let objects = cluster(&[root, helm_release("web", json!({})), helm_release("db", json!({}))]);
    Outcome::of(&[("prod", objects)], &[ROOT]).assert_says(&[
        "From healthChecks of Kustomization flux-system/root, remove HelmRelease flux-system/web (prod)",
    ]);
}

/// Applies a JSON merge patch.
fn merge(target: &mut Value, patch: &Value) {
    match patch.as_object() {
        Some(fields) => fields.iter().for_each(|(key, value)| merge(&mut target[key], value)),
        None => target.clone_from(patch),
    }
}

/// Does to `objects` what a call that patches or deletes does.
fn run(call: &str, objects: &mut Vec<Value>) {
    let words: Vec<_> = call.split(' ').skip(2).collect();
    let is_among = |it: &Value, resource: &str, names: &[&str]| {
        resource.starts_with(&format!("{}s.", it["kind"].as_str().unwrap().to_lowercase()))
            && names.iter().any(|name| it["metadata"]["name"] == *name)
    };
    match &words[..] {
        ["merge" | "restore", patch, _, resource, names @ ..] => {
            let patch = serde_json::from_str(patch.trim_matches('\'')).unwrap();
            objects.iter_mut().filter(|it| is_among(it, resource, names)).for_each(|it| merge(it, &patch));
        }
        ["delete", _, _, resource, names @ ..] => objects.retain(|it| !is_among(it, resource, names)),
        ["stop_set", _, name, _] => objects.retain(|it| !is_among(it, "applicationsets.", &[name])),
        _ => {}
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
        assert_eq!(convert(&objects).unwrap().files, first.files);
        for call in [first.calls("stop_all"), first.calls("resume_all")].concat() {
            run(call, &mut objects);
            let saved = call.contains("stop_set").then_some(("fleet/.saved-1/all.yaml", ""));
            let files = files.into_iter().chain(saved).collect::<Vec<_>>();
            let why = Outcome::attempt(&options(), &[("prod", objects.clone())], &files).err().unwrap();
            assert!(why.contains("finish the steps in .steps.txt"), "{why}");
        }
        for call in first.calls("delete_all") {
            run(call, &mut objects);
        }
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
    let mut options = options();
    options.output = "/repo/fleet-2".into();
    let second = Outcome::with(&options, &[("prod", cluster(&[helm_release("db", json!({}))]))], &files);
    assert!(second.files[".before-edit.sh"].contains("\nset='fleet-2'\n"));
}

#[test]
fn steps_that_edit_a_parent_need_the_confirmation_that_no_cluster_is_missing() {
    let mut options = options();
    options.all_clusters = false;
    let objects = [helm_release("web", json!({})), kustomization("root", json!({}), &[WEB])];
    let outcome = Outcome::with(&options, &[("edge", cluster(&objects))], &[ROOT]);
    outcome.assert_says(&["1 converted", "no steps yet", "only on edge", "--all-clusters"]);
    assert!(
        [".steps.txt", ".before-edit.sh", ".after-edit.sh"]
            .iter()
            .all(|it| outcome.files[*it].contains("no steps yet"))
    );
    assert!(outcome.calls("stop_all").is_empty() && outcome.calls("delete_all").is_empty());
    Outcome::with(&options, &[("edge", cluster(&objects[..1]))], &[]).assert_says(&[
        "pipeline that applies it, remove HelmRelease flux-system/web",
        "$ bash fleet/.after-edit.sh",
    ]);
}

#[test]
fn a_set_that_stays_must_preserve_the_objects_before_there_are_steps() {
    let preserving = json!({ "preserveResourcesOnDeletion": true });
    let template = json!({ "metadata": { "finalizers": ["resources-finalizer.argocd.argoproj.io"] } });
    for (spec, has_steps) in [
        (json!({}), false),
        (json!({ "syncPolicy": preserving, "template": template }), false),
        (json!({ "syncPolicy": preserving }), true),
    ] {
        let mut objects = vec![object("ApplicationSet", "all", spec)];
        for (name, source) in [("shop", json!({})), ("stays", json!({ "plugin": {} }))] {
            let mut child = application(name, source, json!({}));
            child["metadata"]["ownerReferences"] = json!([{ "kind": "ApplicationSet", "name": "all" }]);
            objects.push(child);
        }
        let outcome = Outcome::of(&[("prod", objects)], &[("shop/a.yaml", CONFIG_MAP)]);
        assert_eq!(outcome.calls("stop_all").is_empty(), !has_steps, "{}", outcome.report);
        assert_eq!(outcome.report.contains("preserveResourcesOnDeletion"), !has_steps);
    }
}

#[test]
fn the_applications_must_be_as_they_were_read() {
    let mut web = helm_release("web", json!({}));
    (web["metadata"]["uid"], web["metadata"]["generation"]) = (json!("u"), json!(7));
    web["status"] = json!({ "lastAttemptedRevision": "1.2.3" });
    Outcome::of(&[("prod", cluster(&[web, helm_release("db", json!({}))]))], &[])
        .assert_calls("check_unchanged", &["db '<none> <none> <none> <none>' web '<none> u 7 1.2.3'\n"]);
}

#[test]
fn an_application_stays_if_no_step_can_stop_its_creator() {
    for (field, key, why) in [
        ("labels", "kustomize.toolkit.fluxcd.io/name", "The Kustomization apps has created it"),
        ("annotations", "meta.helm.sh/release-name", "A Helm release creates it"),
    ] {
        let mut web = helm_release("web", json!({}));
        web["metadata"][field][key] = json!("apps");
        Outcome::of(&[("prod", cluster(&[web]))], &[]).assert_aside("web", why);
    }
}

#[test]
fn a_run_for_the_next_cluster_does_not_replace_the_releases_of_the_first() {
    let clusters = ["test", "prod"].map(|it| (it, cluster(&[helm_release("web", json!({}))])));
    let first = Outcome::of(&clusters[..1], &[]);
    let files = [("fleet/.targets.yaml", &*first.files[".targets.yaml"])];
    let why = Outcome::attempt(&options(), &clusters[1..], &files).err().unwrap();
    assert!(why.contains("fleet has Releases for the Target test"), "{why}");
    Outcome::of(&clusters, &files).assert_says(&["Targets: 2"]);
}

#[test]
fn a_command_protects_the_namespaces_and_volumes_of_each_parent_that_stays() {
    let labelled = |key: &str| {
        let mut web = helm_release("web", json!({}));
        web["metadata"]["labels"][key] = json!("root");
        web
    };
    let listing = kustomization(
        "root",
        json!({}),
        &[WEB, "data__PersistentVolumeClaim", "flux_source.toolkit.fluxcd.io_GitRepository"],
    );
    let mut tracked = application("shop", json!({}), json!({}));
    tracked["metadata"]["annotations"]["argocd.argoproj.io/tracking-id"] =
        json!("root:argoproj.io/Application:a/shop");
    for (mut parent, child, expected) in [
        (listing, labelled("a"), "prune=disabled -n flux-system persistentvolumeclaims data\n"),
        (
            helm_release("root", json!({})),
            labelled("helm.toolkit.fluxcd.io/name"),
            "keep 'namespaces,persistentvolumes,persistentvolumeclaims,customresourcedefinitions' -A -l 'helm.toolkit.fluxcd.io/name=root,",
        ),
        (
            application("root", json!({ "path": "root" }), json!({})),
            tracked,
            "Delete=false' prod flux-system root '\"Namespace\"",
        ),
    ] {
        parent["spec"]["unknown"] = json!(true);
        Outcome::of(&[("prod", cluster(&[parent, child]))], &[ROOT, ("shop/a.yaml", CONFIG_MAP)])
            .assert_calls("stop_all", &[" merge ", expected, " merge "]);
    }
}

#[test]
fn no_delete_hook_of_a_moved_application_can_run() {
    for (preserved, expected) in [
        (json!([]), "could run the delete hooks of Application flux-system/shop"),
        (json!(["argocd.argoproj.io/skip-reconcile"]), r#""argocd.argoproj.io/skip-reconcile":"true""#),
    ] {
        let spec = json!({ "syncPolicy": { "preserveResourcesOnDeletion": true }, "preservedFields": { "annotations": preserved } });
        let mut objects = vec![object("ApplicationSet", "all", spec)];
        for (name, source) in [("shop", json!({})), ("stays", json!({ "plugin": {} }))] {
            let mut child = application(name, source, json!({}));
            child["metadata"]["ownerReferences"] = json!([{ "kind": "ApplicationSet", "name": "all" }]);
            child["metadata"]["finalizers"] = json!(["pre-delete-finalizer.argocd.argoproj.io"]);
            objects.push(child);
        }
        let outcome = Outcome::of(&[("prod", objects)], &[("shop/a.yaml", CONFIG_MAP)]);
        assert!(
            (outcome.calls("stop_all").concat() + &outcome.report).contains(expected),
            "{}",
            outcome.report
        );
    }
}

#[test]
fn a_later_run_does_not_replace_the_binding_of_other_targets() {
    let source =
        json!({ "repoURL": "registry.example.com/charts", "chart": "shop", "targetRevision": "1.0.0" });
    let clusters = ["test", "prod"].map(|it| (it, vec![application("shop", source.clone(), json!({}))]));
    let [first, later] = [&clusters[..], &clusters[..1]].map(|it| Outcome::of(it, &[]));
    let binding = |it: &Outcome| it.documents("registries.yaml")[1]["metadata"]["name"].take();
    assert_ne!(binding(&first), binding(&later));
}

#[test]
fn a_host_gets_one_registry_however_its_sources_spell_it() {
    let source = |host: &str| json!({ "repoURL": format!("{host}/charts"), "chart": "shop", "targetRevision": "1.0.0" });
    let clusters = [("a", "docker.io"), ("b", "registry-1.docker.io")]
        .map(|(name, host)| (name, vec![application("shop", source(host), json!({}))]));
    let documents = Outcome::of(&clusters, &[]).documents("registries.yaml");
    let hosts: Vec<_> = documents.iter().filter_map(|it| it["spec"]["hostname"].as_str()).collect();
    assert_eq!(hosts, ["docker.io"]);
}
