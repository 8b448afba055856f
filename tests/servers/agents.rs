//! The accounts of agents, and reports on a server that tracks the time of writes. Both need kube-apiserver.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;
use test_bed::Process;

use crate::program::program;
use crate::test_cluster::{ServerKind, TestCluster};

/// Runs `agent-account`, and returns what it prints.
fn account(cluster: &TestCluster, target: &str, flags: &[&str]) -> String {
    let mut command = program();
    command.args(["agent-account", &format!("{}/{target}", cluster.namespace("fleet"))]).args(flags);
    let output = command.arg("--kubeconfig").arg(cluster.path("kubeconfig")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn write_kubeconfig(cluster: &TestCluster, target: &str) -> PathBuf {
    let path = cluster.path(&format!("agent-{target}"));
    std::fs::write(&path, account(cluster, target, &[])).unwrap();
    path
}

/// Returns the error of a kubectl command.
fn refusal(kubeconfig: &Path, arguments: &str) -> Option<String> {
    let mut kubectl = Command::new(test_bed::tool("kubectl").unwrap());
    kubectl.env("KUBECONFIG", kubeconfig).env("HOME", kubeconfig.parent().unwrap());
    let output = kubectl.args(arguments.split(' ')).output().unwrap();
    (!output.status.success()).then(|| String::from_utf8(output.stderr).unwrap())
}

#[test]
fn an_agent_can_only_write_its_own_report_and_read_its_own_target() {
    let Some(cluster) = TestCluster::new(ServerKind::Real, "agent-roles") else { return };
    cluster.install_examples();
    let [own, _] = ["edge-1", "edge-2"].map(|target| write_kubeconfig(&cluster, target));
    let patch = r#"--type=merge -p {"spec":{"bootstrapVersion":1}}"#;
    cluster.until("the role takes effect", None, || refusal(&own, "get target edge-1").is_none());
    for allowed in
        [&format!("patch targetreport edge-1 {patch}"), "get targets --field-selector=metadata.name=edge-1"]
    {
        assert_eq!(refusal(&own, allowed), None, "{allowed}");
    }
    for forbidden in [
        &format!("patch targetreport edge-2 {patch}"),
        &format!("patch targetreport edge-1 --subresource=status {patch}"),
        &format!("patch target edge-1 {patch}"),
        "delete targetreport edge-1",
        "get targetreport edge-2",
        "get target edge-2",
        "get targets",
        "get releases",
        "get secrets",
        "create token solar-agent-edge-1",
    ] {
        let refusal = refusal(&own, forbidden).unwrap_or_default();
        assert!(refusal.contains("orbidden"), "{forbidden}: {refusal}");
    }
    assert!(refusal(&own, "auth can-i create targetreports").is_some());
}

#[test]
fn an_agent_outlives_a_revoked_token_and_continues_with_a_renewed_one() {
    let Some(cluster) = TestCluster::new(ServerKind::Real, "agent-token") else { return };
    cluster.install_examples();
    cluster.patch(&cluster.fleet("targets/lab"), &json!({ "spec": { "reportInterval": "1s" } }));
    let kubeconfig = write_kubeconfig(&cluster, "lab");
    let token = std::fs::read_to_string(&kubeconfig).unwrap();
    let token =
        serde_saphyr::from_str::<serde_json::Value>(&token).unwrap()["users"][0]["user"]["token"].take();
    let agent = Process::new(Path::new(env!("CARGO_BIN_EXE_solar-controller")), &cluster.path("agent.log"))
        .args([
            "agent".to_owned(),
            format!("{}/lab", cluster.namespace("fleet")),
            format!("--management-kubeconfig={}", kubeconfig.display()),
            format!("--kubeconfig={}", cluster.path("kubeconfig").display()),
        ]);
    agent.start();
    let report = || cluster.get(&cluster.fleet("targetreports/lab")).unwrap()["spec"].take();
    cluster.until("the agent reports", None, || report()["bootstrap"]["state"] == "Failed");

    assert!(account(&cluster, "lab", &["--revoke"]).contains("is deleted"));
    cluster.until("the agent is refused", None, || agent.log().contains("cannot write the report"));
    let last = report();
    write_kubeconfig(&cluster, "lab");
    cluster.until("the agent reports again", None, || report() != last);
    assert!(!agent.log().contains(token.as_str().unwrap()), "the log has the token");
}

#[test]
fn a_report_from_the_future_counts_from_its_arrival_even_after_a_restart() {
    let Some(cluster) = TestCluster::new(ServerKind::Real, "agent-clock") else { return };
    cluster.install_examples();
    cluster.patch(&cluster.fleet("targets/lab"), &json!({ "spec": { "reportInterval": "1s" } }));
    account(&cluster, "lab", &[]);
    cluster.patch(
        &cluster.fleet("targetreports/lab"),
        &json!({ "spec": { "observedAt": "2999-01-01T00:00:00Z" } }),
    );
    let report = cluster.get(&cluster.fleet("targetreports/lab")).unwrap();
    let mut writes = report["metadata"]["managedFields"].as_array().unwrap().iter();
    let arrival = writes.find(|it| it["fieldsV1"]["f:spec"]["f:observedAt"].is_object()).unwrap()["time"]
        .as_str()
        .unwrap();
    let program = cluster.run("run", &[]);
    let condition = |path: &str, type_| cluster.condition(path, type_).unwrap_or_default();
    cluster.until("the cluster is silent", Some(&program.log), || {
        condition("targets/lab", "Installed")[1] == "Silent"
    });
    assert!(condition("targets/lab", "Installed")[2].contains(&format!("since {arrival}")));
    cluster.until("the report has a problem", None, || {
        condition("targetreports/lab", "Problem")[1] == "ClockAhead"
    });
}
