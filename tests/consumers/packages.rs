//! A package goes from git to a cluster with the real Flux.

use http::Method;
use serde_json::{Value, json};

use crate::fixtures::HOST;
use crate::git::GitServer;
use crate::story::Story;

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
