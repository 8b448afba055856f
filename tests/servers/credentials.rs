//! Credentials of the controller that expire or are rejected. The tests wait for a minute, so they run first.

use std::path::{Path, PathBuf};

use http::Request;
use kube::Config;
use kube::config::{KubeConfigOptions, Kubeconfig};
use serde_json::{Value, json};
use solar_controller::adapters::clock::Clock;
use test_support::program::{Log, Program};
use test_support::test_cluster::{ServerKind, TestCluster};

use crate::servers::pipeline::{touch, until_settled};
use crate::servers::stress::{ALONE, until_logged};

/// Creates a service account in `platform` with all permissions; returns its path.
fn account(cluster: &TestCluster) -> String {
    let accounts = format!("/api/v1/namespaces/{}/serviceaccounts", cluster.namespace("platform"));
    cluster.ensure(&accounts, &json!({ "metadata": { "name": "controller" } }));
    let subject =
        json!({ "kind": "ServiceAccount", "name": "controller", "namespace": cluster.namespace("platform") });
    let binding = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRoleBinding",
        "metadata": { "name": subject["namespace"] },
        "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin" },
        "subjects": [subject],
    });
    cluster.ensure("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", &binding);
    format!("{accounts}/controller")
}

/// Writes a kubeconfig with these credentials.
fn login(cluster: &TestCluster, user: &Value) -> PathBuf {
    let text = std::fs::read_to_string(cluster.path("kubeconfig")).unwrap();
    let mut config: Value = serde_json::from_str(&text).unwrap();
    config["users"][0]["user"] = user.clone();
    let path = cluster.path("kubeconfig-login");
    std::fs::write(&path, config.to_string()).unwrap();
    path
}

/// Waits until the API server rejects `token`. It caches successful logins for a while.
fn until_refused(cluster: &TestCluster, log: &Log, token: &str) {
    let path = login(cluster, &json!({ "token": token }));
    let client = cluster.runtime.block_on(async {
        let config = Kubeconfig::read_from(path).unwrap();
        let config = Config::from_custom_kubeconfig(config, &KubeConfigOptions::default()).await.unwrap();
        kube::Client::try_from(config).unwrap()
    });
    cluster.until("the token is rejected", Some(log), || {
        let answer = cluster.runtime.block_on(client.apiserver_version());
        matches!(answer, Err(kube::Error::Api(status)) if status.code == 401)
    });
}

/// Asserts that the process reports the rejected token, and recovers after `renew` has replaced it in the
/// file.
fn assert_recovers_with_new_token(
    cluster: &TestCluster,
    program: &Program,
    file: &Path,
    renew: impl FnOnce(),
) {
    let old = std::fs::read_to_string(file).unwrap();
    until_refused(cluster, &program.log, &old);
    touch(cluster, "web-next", 5);
    until_logged(cluster, &program.log, "nauthorized");
    assert!(!cluster.is_ready_with_version("staging", 2));
    renew();
    let new = std::fs::read_to_string(file).unwrap();
    assert_ne!(old, new);
    cluster.until("the change has arrived", Some(&program.log), || {
        cluster.is_ready_with_version("staging", 2) && cluster.is_ready_with_version("lab", 2)
    });
    until_settled(cluster, &program.log);
    let log = program.log.text();
    assert!(!log.contains(&old) && !log.contains(&new));
}

/// A token file as a kubelet mounts it into a pod, with a shorter lifetime.
#[test]
fn an_expired_token_file_is_reported_and_its_replacement_is_used() {
    let Some(cluster) = TestCluster::new(ServerKind::Real, "expires") else { return };
    cluster.install_namespaces();
    let account = cluster.get(&account(&cluster)).unwrap();
    let file = cluster.path("token");
    let write = |seconds| {
        let metadata = |field: &str| account["metadata"][field].as_str().unwrap();
        let (namespace, name, uid) = (metadata("namespace"), metadata("name"), metadata("uid"));
        let now = Clock::machine().wall().as_second();
        let token = cluster.api_server().processes.short_token(namespace, name, uid, now, seconds);
        std::fs::write(&file, token).unwrap();
    };
    write(30);
    let kubeconfig = login(&cluster, &json!({ "tokenFile": file }));
    let program = cluster.run_with(&kubeconfig, &ALONE);
    cluster.install_examples();
    until_settled(&cluster, &program.log);
    assert_recovers_with_new_token(&cluster, &program, &file, || write(3_600));
}

/// Requests a token for the account at `path`, and writes it to the file.
fn write_token(cluster: &TestCluster, path: &str, file: &Path) {
    let request = Request::post(format!("{path}/token")).header("content-type", "application/json");
    let body = json!({ "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": { "audiences": [] } });
    let answer = cluster.send(request, &body).unwrap();
    std::fs::write(file, answer["status"]["token"].as_str().unwrap()).unwrap();
}

/// A credential plugin. The credentials are used for five seconds, because clients renew them a minute before
/// they expire.
const LOGIN: &str = r#"
printf '{"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": '
printf '{"token": "%s", "expirationTimestamp": "%s"}}' "$(cat "$1")" "$(date -u -d '+65 seconds' +%Y-%m-%dT%H:%M:%SZ)"
"#;

#[test]
fn a_rejected_token_is_reported_and_the_credential_plugin_runs_again() {
    let Some(cluster) = TestCluster::new(ServerKind::Real, "token") else { return };
    cluster.install_namespaces();
    let (file, script) = (cluster.path("token"), cluster.path("login.sh"));
    let path = account(&cluster);
    write_token(&cluster, &path, &file);
    std::fs::write(&script, LOGIN).unwrap();
    let kubeconfig = login(
        &cluster,
        &json!({ "exec": {
            "apiVersion": "client.authentication.k8s.io/v1",
            "command": "sh",
            "args": [script, file],
            "interactiveMode": "Never",
        } }),
    );
    let program = cluster.run_with(&kubeconfig, &ALONE);
    cluster.install_examples();
    until_settled(&cluster, &program.log);
    // A token becomes invalid when its account is deleted.
    cluster.delete(&path, "Background");
    assert_recovers_with_new_token(&cluster, &program, &file, || {
        account(&cluster);
        write_token(&cluster, &path, &file);
    });
}
