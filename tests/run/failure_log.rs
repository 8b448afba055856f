//! The log lines about objects that fail.

use std::path::Path;

use kube::api::{Api, DeleteParams, Patch, PatchParams};
use kube_embedded::Server;
use oci_embedded::{Fault, RegistryOperation};
use serde_json::{Value, json};
use solar_api::Target;
use test_bed::wait_until;
use test_support::program::{Program, program};
use test_support::test_servers;
use tokio::net::TcpListener;

fn object(kind: &str, name: &str, spec: Value) -> Value {
    let metadata = json!({ "name": name, "namespace": "fleet" });
    json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec })
}

/// Starts the controller as a process that uses `server`.
#[allow(clippy::disallowed_methods, reason = "the server runs beside the process")]
async fn start(server: &Server, folder: &Path) -> Program {
    let api = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let kubeconfig = folder.join("kubeconfig");
    std::fs::write(&kubeconfig, server.kubeconfig(&format!("http://{}", api.local_addr().unwrap()))).unwrap();
    let serving = server.clone();
    tokio::spawn(async move { serving.serve(api, std::future::pending()).await });
    let mut command = program();
    command.args(["run", "--leader-elect=false", "--takeover-wait=0s", "--log-format=json"]);
    command.args(["--health-bind-address=off", "--metrics-bind-address=off", "--debug-bind-address=off"]);
    command.arg("--registry-check-interval=0s").arg("--kubeconfig").arg(kubeconfig);
    Program::start(command, folder)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_target_is_logged_once_when_it_starts_to_fail_and_once_when_it_recovers() {
    let (server, _) = test_servers();
    let namespace = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "fleet" } });
    server.install(namespace).unwrap();
    server.install(object("Target", "edge-1", json!({ "renderRegistryRef": { "name": "charts" } }))).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let process = start(&server, folder.path()).await;

    let is_logged = |message, field, value| {
        let logged = wait_until(message, || process.log.says(message, field, &json!(value)));
        logged.unwrap_or_else(|late| panic!("{late}: {}", process.log.text()));
    };
    tokio::task::block_in_place(|| is_logged("an object is failing", "reason", "NotFound"));
    let registry = json!({
        "hostname": "charts.example",
        "solarSecretRef": { "name": "push" },
        "targetPullSecretName": "pull",
    });
    server.install(object("Registry", "charts", registry)).unwrap();
    tokio::task::block_in_place(|| is_logged("an object has recovered", "name", "fleet/edge-1"));
    let log = process.log.text();
    let failures =
        log.lines().filter(|line| line.contains("an object is failing") && line.contains("edge-1"));
    assert_eq!(failures.count(), 1, "{log}");
}

#[tokio::test(flavor = "multi_thread")]
#[allow(clippy::disallowed_methods, reason = "the registry runs beside the process")]
async fn tasks_and_cleanups_are_logged_once_when_they_start_to_fail_and_once_when_they_recover() {
    let (server, store) = test_servers();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let host = listener.local_addr().unwrap().to_string();
    tokio::spawn(oci_embedded::serve(store.clone(), listener, std::future::pending()));
    for example in solar_controller::cli::dev::examples(&host).unwrap() {
        let object = serde_json::to_value(&example.object).unwrap();
        if object["kind"] != "Target" || object["metadata"]["name"] == "staging" {
            server.install(object).unwrap();
        }
    }
    // The first push fails, and the first two attempts to delete the bootstrap chart.
    let mut deletions = 0;
    store.set_faults(move |info| match info.operation {
        RegistryOperation::PutManifest if info.nth == 1 => Fault::status(403, "DENIED"),
        RegistryOperation::DeleteTag if info.repository == "fleet/bootstrap-staging" && deletions < 2 => {
            deletions += 1;
            Fault::status(503, "")
        }
        _ => Fault::None,
    });
    let folder = tempfile::tempdir().unwrap();
    let process = start(&server, folder.path()).await;
    let until = |what, condition: &dyn Fn() -> bool| {
        let waited = tokio::task::block_in_place(|| wait_until(what, condition));
        waited.unwrap_or_else(|late| panic!("{late}: {}", process.log.text()));
    };
    let changes = ["an object is failing", "an object has recovered"];
    let logged = |kind: &str| -> Vec<Value> {
        let log = process.log.text();
        let lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let messages = lines.filter(|line| line["kind"] == kind).map(|line| line["message"].clone());
        messages.filter(|message| changes.iter().any(|change| message == change)).collect()
    };
    let targets = Api::<Target>::namespaced(server.client("default"), "fleet");

    until("the task fails", &|| !logged("RenderTask").is_empty());
    let retry = json!({ "metadata": { "annotations": { "solar.opendefense.cloud/render-request": "1" } } });
    targets.patch("staging", &PatchParams::default(), &Patch::Merge(retry)).await.unwrap();
    until("the bootstrap chart is pushed", &|| {
        server.get_object("Target", "fleet", "staging").unwrap()["status"]["chartURL"].is_string()
    });
    targets.delete("staging", &DeleteParams::default()).await.unwrap();
    until("the artifacts are gone", &|| server.count("RenderArtifact") == 0);
    for kind in ["RenderTask", "RenderArtifact"] {
        until("the recovery is logged", &|| logged(kind).len() >= 2);
        assert_eq!(logged(kind), changes, "{}", process.log.text());
    }
}
