//! The controller for packages in a cluster where Porch's API server has their files.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, Response};
use http_body_util::{BodyExt as _, Full};
use kube::client::Body;
use kube_embedded::{Fault, FaultRule, Server, Verb};
use serde_json::{Value, json};
use solar_controller::adapters::kubernetes::{Api, bounded};
use test_support::on_paused_time;
use tower::{BoxError, ServiceExt as _};

use crate::stories::packages::{CONTENTS, REVISIONS, SERVICE, Scene, kptfile};

/// Plays Porch's API server for the controller: the files cannot be watched, and each change of them makes a render
/// request.
fn porch(server: &Server) -> Api {
    let server = server.clone();
    let service = tower::service_fn(move |request: Request<Body>| {
        let server = server.clone();
        async move {
            let (method, path) = (request.method().clone(), request.uri().path().to_owned());
            let response = server.service_for("controller").oneshot(request).await?;
            let is_discovery = path == "/apis/porch.kpt.dev/v1alpha1";
            let is_change = method == Method::PATCH && path.starts_with(CONTENTS);
            let (parts, body) = response.into_parts();
            if !parts.status.is_success() || !(is_discovery || is_change) {
                return Ok(Response::from_parts(parts, body.map_err(BoxError::from).boxed_unsync()));
            }
            let bytes = body.collect().await?.to_bytes();
            let mut answer: Value = serde_json::from_slice(&bytes)?;
            if is_change {
                request_rendering(&server, &answer).await;
            } else {
                for resource in answer["resources"].as_array_mut().unwrap() {
                    resource["verbs"] = json!(["get", "list", "patch", "update"]);
                }
            }
            let body = Full::new(Bytes::from(serde_json::to_vec(&answer)?)).map_err(BoxError::from);
            Ok::<_, BoxError>(Response::from_parts(parts, body.boxed_unsync()))
        }
    });
    Api::new(bounded(service, "default"))
}

/// Writes the annotation as Porch's API server does after each change of files.
async fn request_rendering(server: &Server, content: &Value) {
    let version = &content["metadata"]["resourceVersion"];
    let patch = json!({ "metadata": { "annotations": { "porch.kpt.dev/render-request": version } } });
    let name = content["metadata"]["name"].as_str().unwrap();
    let request = Request::patch(format!("{REVISIONS}/{name}"))
        .header("content-type", "application/merge-patch+json")
        .body(serde_json::to_vec(&patch).unwrap())
        .unwrap();
    server.client("default").request::<Value>(request).await.unwrap();
}

/// A user saves files through Porch's API server.
async fn edit(scene: &Scene, files: Value) {
    scene.patch(CONTENTS, "web-v1", json!({ "spec": { "resources": files } })).await;
    request_rendering(&scene.sim.server, &scene.object("PackageRevisionResources", "web-v1")).await;
}

fn is_answered(scene: &Scene) -> bool {
    let revision = scene.object("PackageRevision", "web-v1");
    let request = &revision["metadata"]["annotations"]["porch.kpt.dev/render-request"];
    revision["status"]["observedPrrResourceVersion"] == *request
        && scene.condition("web-v1", "Rendered").starts_with("True")
}

#[test]
fn beside_porch_the_controller_renders_each_edit_once_and_leaves_the_rest_to_porch() {
    on_paused_time(|| async {
        let mut scene = Scene::with(|server| Some(porch(server)));
        let meta = json!({ "name": "web-v1", "namespace": "fleet" });
        let spec = json!({
            "packageName": "web", "repository": "shop", "workspaceName": "v1", "lifecycle": "Draft",
            "source": { "init": {} },
        });
        let server = &scene.sim.server;
        let object = |version: &str, kind: &str, spec: Value| {
            let version = format!("porch.kpt.dev/{version}");
            json!({ "apiVersion": version, "kind": kind, "metadata": meta, "spec": spec })
        };
        server.install(object("v1alpha2", "PackageRevision", spec)).unwrap();
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(server.count("PackageRevisionResources"), 0, "Porch creates the files");

        let files = json!({ "Kptfile": kptfile("web", "example.com/count:v1"), "service.yaml": SERVICE });
        let files = json!({ "resources": files });
        server.install(object("v1alpha1", "PackageRevisionResources", files)).unwrap();
        edit(&scene, json!({ "service.yaml": SERVICE.replace("web", "first") })).await;
        scene.until("the files are rendered", is_answered).await;
        tokio::time::sleep(Duration::from_secs(600)).await;
        assert!(is_answered(&scene));
        let runs = || scene.functions.runs.load(Ordering::Relaxed);
        assert_eq!(runs(), 1, "the result is no edit");
        assert_eq!(scene.condition("web-v1", "Ready"), "", "Porch writes it");

        // The functions have run when the user saves other files.
        let slow = FaultRule::new(Fault::Delay(Duration::from_secs(5)));
        scene.sim.server.add_fault(slow.verb(Verb::Patch).resource("packagerevisionresources").times(1));
        edit(&scene, json!({ "service.yaml": SERVICE.replace("web", "second") })).await;
        let functions = scene.functions.clone();
        scene.until("the functions have run", |_| functions.runs.load(Ordering::Relaxed) == 2).await;
        edit(&scene, json!({ "service.yaml": SERVICE.replace("web", "third") })).await;
        scene.until("the newest files are rendered", is_answered).await;
        assert!(scene.file("web-v1", "service.yaml").contains("third"));

        scene.functions.is_away.store(true, Ordering::Relaxed);
        edit(&scene, json!({ "service.yaml": SERVICE.replace("web", "fourth") })).await;
        scene
            .until("the function runner is named", |scene| {
                let rendered = scene.condition("web-v1", "Rendered");
                rendered.starts_with("Unknown TransientRetry") && rendered.contains("no connection")
            })
            .await;
        scene.functions.is_away.store(false, Ordering::Relaxed);
        scene.until("the newest files are rendered", is_answered).await;

        scene.set_lifecycle("web-v1", "Published").await;
        tokio::time::sleep(Duration::from_secs(600)).await;
        assert_eq!(scene.object("PackageRevision", "web-v1")["status"]["revision"], Value::Null);
        let requests = scene.sim.server.requests().into_iter();
        let to_files =
            requests.filter(|it| *it.actor == *"controller" && *it.resource == *"packagerevisionresources");
        let verbs: BTreeSet<String> = to_files.map(|request| request.verb.to_string()).collect();
        assert_eq!(verbs, ["get", "patch"].map(str::to_owned).into());
        scene.sim.shut_down().await;
    });
}

#[test]
fn a_request_for_files_that_porch_does_not_have_yet_is_repeated_with_delays() {
    on_paused_time(|| async {
        let mut scene = Scene::with(|server| Some(porch(server)));
        // So that time passes even if there is no delay.
        let slow = FaultRule::new(Fault::Delay(Duration::from_millis(10))).actor("controller");
        scene.sim.server.add_fault(slow.verb(Verb::Get));
        let meta = json!({ "name": "web-v1", "namespace": "fleet" });
        let revision = json!({
            "apiVersion": "porch.kpt.dev/v1alpha2",
            "kind": "PackageRevision",
            "metadata": { "annotations": { "porch.kpt.dev/render-request": "9" }, "name": "web-v1", "namespace": "fleet" },
            "spec": { "packageName": "web", "repository": "shop", "workspaceName": "v1" },
        });
        scene.sim.server.install(revision).unwrap();
        tokio::time::sleep(Duration::from_secs(60)).await;
        let reads = scene.sim.server.count_requests(Verb::Get, "packagerevisionresources");
        assert!((2..10).contains(&reads), "{reads} in a minute");
        let rendered = scene.condition("web-v1", "Rendered");
        assert_eq!(rendered, "Unknown TransientRetry Porch's API server does not have the files yet");

        let files = json!({ "Kptfile": kptfile("web", "set-labels:latest"), "service.yaml": SERVICE });
        let content = json!({
            "apiVersion": "porch.kpt.dev/v1alpha1",
            "kind": "PackageRevisionResources",
            "metadata": meta,
            "spec": { "resources": files },
        });
        scene.sim.server.install(content).unwrap();
        scene.until("the files are rendered", is_answered).await;
        scene.sim.shut_down().await;
    });
}
