//! `convert`: what it finds by rendering both sides with the real Helm and kustomize. Charts only come from a test's own server.

use std::fs;

use serde_json::{Value, json};
use test_support::repository::{Repository, config_map};
use test_support::sops::Key;

use super::folders::charts::serve;

const URL: &str = "https://git.example/apps";

/// Returns a Deployment whose Pods have these `labels`, and read the Secret `login`.
fn deployment(labels: &str, image: &str) -> String {
    format!(
        "apiVersion: apps/v1\nkind: Deployment\nmetadata: {{name: web}}\nspec:\n  selector: {{matchLabels: {{app: web}}}}\n  template:\n    \
         metadata:\n      labels:\n        app: web\n        {labels}\n    spec:\n      containers:\n      - name: web\n        \
         image: {image}\n        envFrom: [secretRef: {{name: login}}]\n"
    )
}

fn chart(repository: &Repository, name: &str, template: &str) {
    repository
        .write(&format!("{name}/Chart.yaml"), format!("apiVersion: v2\nname: {name}\nversion: 1.0.0\n"));
    repository.write(&format!("{name}/templates/all.yaml"), template);
}

fn object(version: &str, kind: &str, name: &str, spec: Value) -> Value {
    json!({ "apiVersion": version, "kind": kind, "metadata": { "name": name, "namespace": "flux-system" }, "spec": spec })
}

/// Returns an Application for the folder `name`, unless `source` names something else.
fn application(name: &str, mut source: Value) -> Value {
    if source["repoURL"].is_null() {
        (source["repoURL"], source["path"]) = (json!(URL), json!(name));
    }
    let spec =
        json!({ "source": source, "destination": { "namespace": name }, "syncPolicy": { "automated": {} } });
    object("argoproj.io/v1alpha1", "Application", name, spec)
}

fn helm_release(name: &str, mut spec: Value) -> Value {
    spec["chart"] =
        json!({ "spec": { "chart": name, "sourceRef": { "kind": "GitRepository", "name": "git" } } });
    object("helm.toolkit.fluxcd.io/v2", "HelmRelease", name, spec)
}

fn kustomization(name: &str, mut spec: Value) -> Value {
    (spec["path"], spec["targetNamespace"]) = (json!(name), json!(name));
    spec["sourceRef"] = json!({ "kind": "GitRepository", "name": "git" });
    object("kustomize.toolkit.fluxcd.io/v1", "Kustomization", name, spec)
}

/// Converts `objects` on each of the `clusters` with `more` flags, and returns the report in one line.
fn convert_on(repository: &Repository, clusters: &[&str], objects: &[Value], more: &[&str]) -> String {
    let git = object("source.toolkit.fluxcd.io/v1", "GitRepository", "git", json!({ "url": URL }));
    let list = repository.outside.path().join("list.json");
    fs::write(&list, json!({ "kind": "List", "items": ([&[git], objects].concat()) }).to_string()).unwrap();
    let files = clusters.iter().map(|it| format!("--filename={it}={}", list.display()));
    let flags: Vec<_> = files.chain([format!("--repository={URL}=."), "--output=fleet".to_owned()]).collect();
    // A test may put a program of its own into `bin`.
    let start =
        ["-c", r#"PATH=$PWD/bin:$PATH exec "$0" convert "$@""#, env!("CARGO_BIN_EXE_solar-controller")];
    let report = repository.output(
        "sh",
        &start
            .into_iter()
            .chain(flags.iter().map(String::as_str))
            .chain(more.iter().copied())
            .collect::<Vec<_>>(),
    );
    report.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn convert(repository: &Repository, objects: &[Value]) -> String {
    convert_on(repository, &["prod"], objects, &[])
}

#[track_caller]
fn assert_says(report: &str, parts: &[&str]) {
    for part in parts {
        assert!(report.contains(part), "no {part}: {report}");
    }
}

#[track_caller]
fn assert_aside(repository: &Repository, name: &str, why: &str) {
    let draft = fs::read_to_string(repository.root.join(format!("fleet/.set-aside/{name}.yaml")));
    assert!(draft.as_ref().is_ok_and(|it| it.contains(why)), "{name}, {why}: {draft:?}");
}

#[test]
fn the_version_of_a_chart_restarts_pods_or_is_refused_only_where_the_objects_have_it() {
    let Some(repository) = Repository::new() else { return };
    let version = r#"{{ .Chart.Version | replace "+" "_" }}"#;
    let in_selector = deployment("", "web").replace("app: web", &format!("app: v{version}"));
    let cases = [
        (
            "quiet",
            deployment("", "web")
                .replace("{name: web}", &format!("{{name: web, labels: {{chart: v{version}}}}}")),
        ),
        ("label", deployment(&format!("chart: v{version}"), "web")),
        ("random", deployment("roll: r{{ randAlpha 20 }}", "web")),
        ("revision", deployment("roll: r{{ .Release.Revision }}", "web")),
        ("plus", deployment("chart: v{{ .Chart.Version }}", "web")),
        ("selector", in_selector),
    ];
    for (name, template) in &cases {
        chart(&repository, name, template);
    }
    let report = convert(&repository, &cases.map(|(name, _)| helm_release(name, json!({}))));
    let restarts = "restart once: label (Deployment web), random (Deployment web), revision (Deployment web)";
    assert_says(&report, &[restarts, "4 converted, 2 set aside"]);
    assert_aside(
        &repository,
        "plus",
        "Its Release would fail: Deployment web: spec.template.metadata.labels.chart",
    );
    assert_aside(&repository, "selector", "spec.selector");
}

#[test]
fn a_chart_of_argo_cd_moves_only_if_flux_applies_the_same_objects() {
    let Some(repository) = Repository::new() else { return };
    let hook = config_map("hook", "")
        .replace("  name:", "  annotations: {argocd.argoproj.io/hook: PreSync}\n  name:");
    let optional = format!("{}{{{{- if .Values.hook }}}}\n---\n{hook}{{{{- end }}}}", config_map("a", ""));
    let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: a}\nstringData: {pin: {{ toJson .Values.a | quote }}}\n";
    let folded =
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n  a: >\n    b\n      c\n    d\n";
    let cases = [
        ("tag", deployment("", "web:{{ .Values.a }}"), "a", "20310412"),
        ("pin", secret.to_owned(), "a", "87654321"),
        ("unhooked", optional.clone(), "hook", "false"),
        ("hooked", optional, "hook", "true"),
        ("folded", folded.to_owned(), "a", "b,c"),
    ];
    let objects = cases.map(|(name, template, parameter, value)| {
        chart(&repository, name, &template);
        application(name, json!({ "helm": { "parameters": [{ "name": parameter, "value": value }] } }))
    });
    let report = convert(&repository, &objects);
    assert_says(&report, &["Restarts: none.", "2 converted, 3 set aside"]);
    assert_aside(&repository, "hooked", "It has hooks of Argo CD");
    assert_aside(&repository, "folded", "ConfigMap a: data.a gains empty lines");
    assert_aside(&repository, "pin", "Secret a: stringData.pin changes");
    assert_aside(&repository, "pin", "The parameter a is a long number");
    assert!(!report.contains("87654321"), "{report}");
}

#[test]
fn a_folder_is_compared_with_the_kustomization_that_the_old_tool_edits() {
    let Some(repository) = Repository::new() else { return };
    repository.write("base/kustomization.yaml", "resources: [web.yaml]\n");
    repository.write("base/web.yaml", deployment("zone: ${ZONE:=north}", "web:1"));
    repository.write("flux/kustomization.yaml", "resources: [../base]\n");
    repository.write("argo/kustomization.yaml", "resources: [web.yaml]\n");
    repository.write("argo/web.yaml", deployment("", "web:1"));
    repository.write("plain/a.yaml", config_map("a", "b: c"));
    // Flux runs its own patch before this one, and an overlay runs it afterwards.
    let patch = |value: &str| json!([{ "op": "add", "path": "/data/b", "value": value }]).to_string();
    let own = json!({ "resources": ["a.yaml"], "patchesJson6902": [{ "target": { "kind": "ConfigMap", "name": "a" }, "patch": patch("own") }] });
    repository.write("order/kustomization.yaml", own.to_string());
    repository.write("order/a.yaml", config_map("a", "b: c"));
    repository.write("broken/kustomization.yaml", "resources: [gone.yaml]\n");
    let settings = json!({
        "images": [{ "name": "web", "newTag": "2" }], "postBuild": { "substitute": { "ZONE": "south" } },
        "commonMetadata": { "labels": { "team": "a" } },
    });
    let objects = [
        kustomization("flux", settings),
        kustomization(
            "order",
            json!({ "patches": [{ "target": { "kind": "ConfigMap" }, "patch": patch("added") }] }),
        ),
        kustomization("broken", json!({})),
        application(
            "argo",
            json!({ "kustomize": { "images": ["web:3"], "namePrefix": "a-", "commonLabels": { "a": "b" } } }),
        ),
        application("plain", json!({})),
    ];
    repository.commit("Begin");
    let report = convert(&repository, &objects);
    assert_says(&report, &["Restarts: none.", "3 converted, 2 set aside"]);
    assert_aside(&repository, "order", "ConfigMap a: data.b changes");
    assert_aside(&repository, "broken", "gone.yaml does not exist");
    assert_eq!(repository.git(&["status", "--short"]).trim(), "?? fleet/");

    repository.defaults("fleet", &json!({ "restartOnConfig": true }));
    repository.write(
        "plain/web.yaml",
        deployment("", "web").replace("secretRef: {name: login}", "configMapRef: {name: a}"),
    );
    assert_says(&convert(&repository, &objects), &["restart once: plain (Deployment web)", "3 converted"]);
}

#[test]
fn the_hash_of_an_encrypted_file_restarts_pods_and_an_encrypted_secret_does_not() {
    let Some((repository, key)) = Repository::new().zip(Key::new()) else { return };
    let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: login}\nstringData: {password: sesame}\n";
    repository.write("whole/login.yaml", key.encrypt(secret));
    repository.write("hashed/login.json", key.encrypt_as("json", &[], r#"{"password": "sesame"}"#));
    let generator = "resources: [web.yaml]\nsecretGenerator: [{name: login, files: [login.json]}]\n";
    repository.write("hashed/kustomization.yaml", generator);
    let objects = ["whole", "hashed"].map(|name| {
        repository.write(&format!("{name}/web.yaml"), deployment("", "web"));
        kustomization(name, json!({ "decryption": { "provider": "sops", "secretRef": { "name": "keys" } } }))
    });
    assert_says(
        &convert(&repository, &objects),
        &["restart once: hashed (Deployment web) Applications: 2 converted"],
    );
    // The Pods then read a copy of the Secret.
    repository.defaults("fleet", &json!({ "restartOnConfig": true }));
    assert_says(&convert(&repository, &objects), &["whole (Deployment web) Applications: 2 converted"]);
}

#[test]
fn both_sides_are_rendered_for_the_given_version_of_kubernetes() {
    let Some(repository) = Repository::new() else { return };
    chart(&repository, "web", &deployment("", "web"));
    repository
        .write("web/Chart.yaml", "apiVersion: v2\nname: web\nversion: 1.0.0\nkubeVersion: '>=1.99.0'\n");
    let objects = [application("web", json!({}))];
    assert_says(&convert(&repository, &objects), &[">=1.99.0"]);
    fs::remove_dir_all(repository.root.join("fleet")).unwrap();
    let report = convert_on(&repository, &["prod"], &objects, &["--kube-version=1.99.1"]);
    assert_says(&report, &["Restarts: none.", "1 converted"]);
}

#[test]
fn a_chart_that_flux_has_not_taken_again_stays() {
    let Some(repository) = Repository::new() else { return };
    chart(&repository, "web", &deployment("", "web:1"));
    repository.commit("Begin");
    chart(&repository, "web", &deployment("", "web:2"));
    repository.commit("Forget the version");
    let mut release = helm_release("web", json!({}));
    convert(&repository, &[release.clone()]);
    assert_aside(&repository, "web", "edited without a new version");
    release["spec"]["chart"]["spec"]["reconcileStrategy"] = json!("Revision");
    fs::remove_dir_all(repository.root.join("fleet")).unwrap();
    assert_says(&convert(&repository, &[release]), &["1 converted"]);
}

#[test]
fn convert_and_its_first_script_both_notice_files_that_the_cluster_does_not_run() {
    let Some(repository) = Repository::new() else { return };
    repository.write("shop/a.yaml", config_map("a", "b"));
    repository.write("lib/base.yaml", config_map("base", "b"));
    let commit = repository.commit("Begin");
    let mut shop = application("shop", json!({}));
    shop["status"] = json!({ "sync": { "status": "Synced", "revision": commit } });
    assert_says(&convert(&repository, &[shop.clone()]), &["1 converted"]);
    let script = fs::read_to_string(repository.root.join("fleet/.before-edit.sh")).unwrap();
    let check = script.replace("\nmain \"$@\"\n", "\ncheck_files\n");
    let complaint = |check: &str| {
        let ran = repository.command("bash").args(["-c", check]).output().unwrap();
        (!ran.status.success()).then(|| String::from_utf8(ran.stderr).unwrap())
    };
    repository.write("notes.txt", "Nothing reads this.");
    repository.commit("Add the Releases");
    assert_eq!(complaint(&check), None);
    assert!(complaint(&check.replace(&commit, &"1".repeat(40))).unwrap().contains("lacks the commit"));
    for (file, is_committed) in [("shop/new.yaml", false), ("shop/new.yaml", true), ("lib/base.yaml", true)] {
        repository.git(&["rm", "--quiet", "--force", "--ignore-unmatch", "shop/new.yaml"]);
        repository.write(file, config_map("new", "b"));
        if is_committed {
            repository.commit("Change it");
        }
        assert!(complaint(&check).unwrap().starts_with(&format!("{file}\nThese files")), "{file}");
    }
    fs::remove_dir_all(repository.root.join("fleet")).unwrap();
    convert(&repository, &[shop]);
    assert_aside(&repository, "shop", "Your checkout differs from what prod runs, as in lib/base.yaml.");
}

#[test]
fn a_published_chart_is_rendered_once_for_equal_clusters_and_a_missing_chart_is_not_compared() {
    let Some(repository) = Repository::new() else { return };
    chart(
        &repository,
        "web",
        &deployment(r#"helm.sh/chart: web-{{ .Chart.Version | replace "+" "_" }}"#, "web"),
    );
    repository.output("helm", &["package", "web", "--destination", "public"]);
    repository.output("helm", &["repo", "index", "public"]);
    let url = format!("http://{}", serve(repository.root.join("public")));
    let published = |name: &str, chart: &str| {
        application(name, json!({ "repoURL": url, "chart": chart, "targetRevision": "1.x" }))
    };
    let mut objects = [published("web", "web"), published("gone", "gone"), published("hooked", "gone")];
    objects[2]["status"]["operationState"]["syncResult"]["resources"] = json!([{ "hookType": "PreSync" }]);

    let (helm, calls) = (test_bed::tool("helm").unwrap(), repository.outside.path().join("calls"));
    repository.write(
        "bin/helm",
        format!("#!/bin/sh\necho >> {}\nexec {} \"$@\"\n", calls.display(), helm.display()),
    );
    repository.output("chmod", &["+x", "bin/helm"]);
    let counts = [&["a"][..], &["a", "b", "c"]].map(|clusters| {
        fs::write(&calls, "").unwrap();
        repository.output("rm", &["-rf", "fleet"]);
        let report = convert_on(&repository, clusters, &objects, &[]);
        assert_says(
            &report,
            &["Not compared", "has no version 1.x", "restart once: web (Deployment web)", "2 converted"],
        );
        assert_aside(&repository, "hooked", "It has run hooks");
        fs::read(&calls).unwrap().len()
    });
    assert!(counts[0] > 0 && counts[0] == counts[1], "{counts:?}");
}
