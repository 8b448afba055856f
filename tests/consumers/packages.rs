//! A package goes from git to a cluster with the real Flux.

use http::Method;
use serde_json::{Value, json};
use test_bed::git::GitServer;
use test_support::fixtures::HOST;

use crate::consumers::story::Story;

const KPTFILE: &str = "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata:\n  name: web\npipeline:\n  mutators:\n  - image: \
                       set-labels:latest\n    configMap:\n      from: package\n";
const PORCH: &str = "/apis/porch.kpt.dev";
/// Helm must not evaluate it.
const FOREIGN: &str = "{{ fail \"a\" }} <no value> ${HOME}";

fn map(name: &str, text: &str) -> String {
    format!("apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: {name}\ndata:\n  text: '{text}'\n")
}

/// A CRD with one field, and an object that sets it.
fn widget(field: &str) -> String {
    format!(
        "apiVersion: shop.example/v1\nkind: Widget\nmetadata:\n  name: one\nspec:\n  color: red\n---\n\
         apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nmetadata:\n  name: widgets.shop.example\n\
         spec:\n  group: shop.example\n  scope: Namespaced\n  names: {{kind: Widget, plural: widgets}}\n  versions:\n  \
         - name: v1\n    served: true\n    storage: true\n    schema:\n      openAPIV3Schema:\n        type: object\n        \
         properties:\n          spec:\n            type: object\n            properties: {{color: {{type: string}}, {field}: {{type: string}}}}\n"
    )
}

fn install_crds(story: &Story) {
    story.kubectl(&["apply", "--server-side", "-f", concat!(env!("CARGO_MANIFEST_DIR"), "/crds/packages")]);
    story.kubectl(&[
        "wait",
        "--for=condition=Established",
        "-f",
        concat!(env!("CARGO_MANIFEST_DIR"), "/crds/packages"),
    ]);
}

/// Creates a revision, applies `edits`, and publishes it.
fn publish(story: &Story, name: &str, source: &Value, edits: &Value) {
    let revisions = format!("{PORCH}/v1alpha2/namespaces/packaged/packagerevisions");
    let spec = json!({ "repository": "shop", "packageName": name.split_once('-').unwrap().0, "workspaceName": name, "source": source });
    let revision = json!({ "apiVersion": "porch.kpt.dev/v1alpha2", "kind": "PackageRevision", "metadata": { "name": name }, "spec": spec });
    story.send(Method::POST, &revisions, &revision);
    let wait = |kind: &str| {
        story.kubectl(&["wait", &format!("{kind}/{name}"), "--for=condition=Rendered", "--timeout=2m"]);
    };
    wait("packagerevision");
    let files = format!("{PORCH}/v1alpha1/namespaces/packaged/packagerevisionresources/{name}");
    story.send(Method::PATCH, &files, &json!({ "spec": { "resources": edits } }));
    wait("packagerevisionresources");
    let path = format!("{revisions}/{name}");
    story.send(Method::PATCH, &path, &json!({ "spec": { "lifecycle": "Published" } }));
    story.until(&format!("{name} is published"), || {
        story.send(Method::GET, &path, &Value::Null)["status"]["revision"].is_i64()
    });
}

#[test]
fn a_package_from_git_is_cloned_edited_published_released_installed_and_upgraded() {
    let Some((mut story, git)) = Story::new("packaged").zip(GitServer::start()) else { return };
    install_crds(&story);
    story.controller = story.controller.args([
        "--controllers=All".to_owned(),
        format!("--git-allowed-hosts={}", git.host()),
        format!("--git-ca-file={}", git.ca_file().display()),
    ]);
    story.controller.start();
    let clone = |tag: &str| json!({ "cloneFrom": { "type": "git", "git": { "repo": git.url(), "ref": tag, "directory": "web" } } });
    git.commit(&[
        ("web/Kptfile", KPTFILE),
        ("web/kept.yaml", &map("kept", "1")),
        ("web/old.yaml", &map("old", "1")),
        ("web/widget.yaml", &widget("size")),
    ]);
    git.tag("v1");
    git.git(&["rm", "web/old.yaml"]);
    git.commit(&[("web/kept.yaml", &map("kept", "2")), ("web/widget.yaml", &widget("weight"))]);
    git.tag("v2");
    publish(&story, "upstream-1", &clone("v1"), &json!({}));
    publish(&story, "upstream-2", &clone("v2"), &json!({}));
    publish(&story, "web-1", &clone("v1"), &json!({ "own.yaml": map("own", FOREIGN) }));

    story.create(
        "Component",
        "web",
        json!({ "registry": HOST, "package": { "repository": "shop", "packageName": "web" } }),
    );
    story.create(
        "Release",
        "web",
        json!({ "componentVersionRef": { "name": "web-v1" }, "targetNamespace": "packaged-apps" }),
    );
    story.bind("edge", "web");
    story.next_chart("edge");
    story.apply_bootstrap("edge", &json!({}));
    let maps = || story.items("/api/v1/namespaces/packaged-apps/configmaps?labelSelector=from%3Dpackage");
    let texts = || {
        json!(maps().iter().map(|it| json!([it["metadata"]["name"], it["data"]["text"]])).collect::<Vec<_>>())
    };
    story.until("revision 1 runs", || texts() == json!([["kept", "1"], ["old", "1"], ["own", FOREIGN]]));
    story.until("its widget exists", || story.items("/apis/shop.example/v1/widgets").len() == 1);
    let uid = maps()[0]["metadata"]["uid"].take();

    let name = |name: &str| json!({ "name": name });
    let upgrade = json!({ "upgrade": { "oldUpstream": name("upstream-1"), "newUpstream": name("upstream-2"), "currentPackage": name("web-1") } });
    publish(&story, "web-2", &upgrade, &json!({}));
    story.edit("Release", "web", json!({ "componentVersionRef": { "name": "web-v2" } }));
    story.next_chart("edge");
    story.until("revision 2 runs", || {
        // Flux would only look again after its interval.
        story.edit("OCIRepository", "bootstrap", json!({ "interval": "1s" }));
        texts() == json!([["kept", "2"], ["own", FOREIGN]])
    });
    assert_eq!(maps()[0]["metadata"]["uid"], uid, "it is upgraded in place");
    let crd = story.send(
        Method::GET,
        "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.shop.example",
        &Value::Null,
    );
    assert!(crd["spec"].to_string().contains("weight"), "{crd}");
}

#[test]
fn a_draft_from_flux_is_only_published_with_the_files_that_git_has() {
    let Some(mut story) = Story::new("applied") else { return };
    install_crds(&story);
    story.controller = story.controller.args(["--controllers=All".to_owned()]);
    story.controller.start();
    let (story, folder) = (&story, tempfile::tempdir().unwrap());
    let apply = |kind: &str, version: &str, spec: Value| {
        let object = json!({
            "apiVersion": format!("porch.kpt.dev/{version}"), "kind": kind, "metadata": { "name": "web-v1" }, "spec": spec,
        });
        let file = folder.path().join("object.json");
        std::fs::write(&file, object.to_string()).unwrap();
        let (manager, file) = ("--field-manager=kustomize-controller", file.to_str().unwrap());
        story.kubectl(&["apply", "--server-side", "--force-conflicts", manager, "-f", file]);
    };
    let apply_revision = |lifecycle: &str| {
        let spec = json!({
            "repository": "shop", "packageName": "web", "workspaceName": "v1", "lifecycle": lifecycle, "source": { "init": {} },
        });
        apply("PackageRevision", "v1alpha2", spec);
    };
    let apply_files =
        |files: &Value| apply("PackageRevisionResources", "v1alpha1", json!({ "resources": files }));
    let path = format!("{PORCH}/v1alpha1/namespaces/applied/packagerevisionresources/web-v1");
    let content = || story.send(Method::GET, &path, &Value::Null);
    let revision = || {
        story.send(
            Method::GET,
            &format!("{PORCH}/v1alpha2/namespaces/applied/packagerevisions/web-v1"),
            &Value::Null,
        )
    };
    let wait = |kind: &str| {
        story.kubectl(&["wait", &format!("{kind}/web-v1"), "--for=condition=Rendered", "--timeout=2m"]);
    };

    apply_revision("Draft");
    wait("packagerevision");
    let edits = json!({ "Kptfile": KPTFILE, "dropped.yaml": map("dropped", "1"), "forgotten.yaml": map("forgotten", "1") });
    story.send(Method::PATCH, &path, &json!({ "spec": { "resources": edits } }));
    wait("packagerevisionresources");
    let rendered = content()["spec"]["resources"].take();
    let only =
        |paths: [&str; 2]| -> Value { paths.into_iter().map(|it| (it, rendered[it].clone())).collect() };

    apply_files(&only(["Kptfile", "dropped.yaml"]));
    story.until("only the apply owns its files", || {
        content()["metadata"]["managedFields"].to_string().matches("f:dropped.yaml").count() == 1
    });
    apply_files(&only(["Kptfile", "README.md"]));
    assert_eq!(content()["spec"]["resources"]["dropped.yaml"], Value::Null);
    wait("packagerevisionresources");

    apply_revision("Published");
    story.until("it names the other file", || revision()["status"].to_string().contains(": forgotten.yaml."));
    assert_eq!(revision()["status"]["revision"], Value::Null);
    apply_files(&content()["spec"]["resources"]);
    story.until("it is published", || revision()["status"]["revision"] == 1);
}

#[test]
fn a_draft_from_helm_needs_a_confirmation_unless_its_files_are_as_created() {
    let Some(mut story) = Story::modelled_empty("helmed") else { return };
    install_crds(&story);
    story.controller = story.controller.args(["--controllers=All".to_owned()]);
    story.controller.start();
    let (story, chart) = (&story, tempfile::tempdir().unwrap());
    std::fs::create_dir(chart.path().join("templates")).unwrap();
    let write = |path: &str, text: Value| std::fs::write(chart.path().join(path), text.to_string()).unwrap();
    write("Chart.yaml", json!({ "apiVersion": "v2", "name": "packages", "version": "1.0.0" }));
    let upgrade = || {
        story.helm(&["upgrade", "--install", "--take-ownership", "packages", chart.path().to_str().unwrap()]);
    };
    let commit_revision = |name: &str, lifecycle: &str, annotations: Value| {
        let mut spec = json!({ "repository": "shop", "packageName": name, "workspaceName": "v1", "lifecycle": lifecycle });
        if name == "sourced" {
            spec["source"] = json!({ "init": {} });
        }
        let metadata = json!({ "name": name, "annotations": annotations });
        let object = json!({ "apiVersion": "porch.kpt.dev/v1alpha2", "kind": "PackageRevision", "metadata": metadata, "spec": spec });
        write(&format!("templates/{name}.yaml"), object);
    };
    let commit_files = |name: &str, files: Value| {
        let object = json!({
            "apiVersion": "porch.kpt.dev/v1alpha1", "kind": "PackageRevisionResources", "metadata": { "name": name },
            "spec": { "resources": files },
        });
        write(&format!("templates/{name}-files.yaml"), object);
    };
    let get = |version: &str, plural: &str, name: &str| {
        story.send(Method::GET, &format!("{PORCH}/{version}/namespaces/helmed/{plural}/{name}"), &Value::Null)
    };
    let files = |name: &str| get("v1alpha1", "packagerevisionresources", name)["spec"]["resources"].take();
    let status = |name: &str| get("v1alpha2", "packagerevisions", name)["status"].take();
    let until_rendered = || {
        story.kubectl(&[
            "wait",
            "packagerevisions,packagerevisionresources",
            "--all",
            "--for=condition=Rendered",
            "--timeout=2m",
        ]);
    };
    let with_label =
        |label: &str| json!({ "Kptfile": KPTFILE.replace("from:", label), "map.yaml": map("map", "1") });

    let names = ["created", "edited", "sourced"];
    for name in names {
        commit_revision(name, "Draft", json!({}));
    }
    commit_files("created", with_label("first:"));
    commit_files("edited", with_label("first:"));
    upgrade();
    until_rendered();
    commit_files("edited", with_label("second:"));
    commit_files("sourced", with_label("second:"));
    upgrade();
    until_rendered();
    // A new cluster would get neither the label nor the file.
    assert!(files("edited")["map.yaml"].to_string().contains("first:"), "{}", files("edited"));
    assert!(files("sourced")["README.md"].is_string(), "{}", files("sourced"));

    for name in names {
        commit_revision(name, "Published", json!({}));
    }
    upgrade();
    story.until("the files that Helm has created are published", || status("created")["revision"] == 1);
    for name in ["edited", "sourced"] {
        let asked = || {
            let conditions = status(name)["conditions"].take();
            let mut messages = conditions.as_array()?.iter().filter_map(|it| it["message"].as_str());
            messages.find_map(|it| Some(it.split_once("/confirm-files: \"")?.1.split_once('"')?.0.to_owned()))
        };
        story.until("it asks for a confirmation", || asked().is_some());
        assert_eq!(status(name)["revision"], Value::Null);
        commit_files(name, files(name));
        commit_revision(name, "Published", json!({ "solar.opendefense.cloud/confirm-files": asked() }));
    }
    upgrade();
    story.until("all are published", || names.iter().all(|name| status(name)["revision"] == 1));
}
