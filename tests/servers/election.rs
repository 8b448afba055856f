//! Leader election between several processes of `run`: one works, the others are on standby.

use std::time::Duration;

use http::Request;
use jiff::{SignedDuration, Timestamp};
use oci_embedded::{Fault, RegistryOperation};
use serde_json::{Value, json};
use test_bed::Cluster;
use test_support::program::{self, Program};
use test_support::test_cluster::{AuditedApiServer, ServerKind, TestCluster};

use crate::servers::pipeline::{touch, until_settled};
use crate::servers::proxy::Proxy;

/// Short, so that takeovers are quick, but long enough to renew the Lease in time on a busy machine.
pub const SHORT: [&str; 6] =
    ["--lease-duration", "8s", "--lease-renew-deadline", "5s", "--lease-retry-period", "500ms"];
/// How long no other process takes over the Lease.
const DURATION: SignedDuration = SignedDuration::from_secs(8);

fn lease(cluster: &TestCluster) -> String {
    let namespace = cluster.namespace("platform");
    format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/solar-controller")
}

/// A field of the Lease.
fn leased(cluster: &TestCluster, field: &str) -> String {
    let lease = cluster.get(&lease(cluster)).unwrap_or_default();
    lease["spec"][field].as_str().unwrap_or_default().to_owned()
}

fn holder(cluster: &TestCluster) -> String {
    leased(cluster, "holderIdentity")
}

/// A time in the Lease.
fn time(cluster: &TestCluster, field: &str) -> Timestamp {
    leased(cluster, field).parse().unwrap()
}

/// Asserts that the current leader took the Lease after the last write of the process `who`.
fn assert_takeover_after_last_write_of(cluster: &TestCluster, who: &str) {
    let (last, taken) = (cluster.last_write(who).unwrap(), time(cluster, "acquireTime"));
    assert!(last < taken, "{who} wrote at {last}, and another process leads since {taken}");
}

/// Delays the answers to manifest pushes.
fn slow_pushes(cluster: &TestCluster, seconds: u64) {
    cluster.store.set_faults(move |info| match info.operation {
        RegistryOperation::PutManifest => Fault::Latency(Duration::from_secs(seconds)),
        _ => Fault::None,
    });
}

/// Waits until a manifest push has arrived.
fn until_push(cluster: &TestCluster, program: &Program) {
    cluster.until("a manifest is pushed", Some(&program.log), || {
        cluster.store.count(RegistryOperation::PutManifest) > 0
    });
}

pub fn until_readyz(cluster: &TestCluster, program: &Program, says: &str) {
    let says = (200, format!("{says}\n"));
    cluster
        .until("/readyz has the expected answer", Some(&program.log), || program.health("/readyz") == says);
}

/// Starts a leader and a standby process.
fn two(cluster: &TestCluster) -> [Program; 2] {
    cluster.install_namespaces();
    let first = cluster.run("first", &SHORT);
    until_readyz(cluster, &first, "ok");
    let second = cluster.run("second", &SHORT);
    until_readyz(cluster, &second, "standby");
    [first, second]
}

pub fn the_standby_takes_over_at_once_when_the_leader_shuts_down(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "handover") else { return };
    let [mut first, mut second] = two(&cluster);
    cluster.install_examples();
    until_settled(&cluster, &first.log);
    assert!(cluster.writes("first") > 0);
    assert_eq!(cluster.writes("second"), 0);
    let scraped = |program: &Program| program::get(&program.metrics, "/metrics").1;
    assert!(scraped(&first).contains("\nsolar_leader 1\n"), "{}", scraped(&first));
    assert!(scraped(&second).contains("\nsolar_leader 0\n"));

    first.signal(test_bed::Signal::TERM);
    assert_eq!(cluster.exit_code(&mut first), Some(0), "{}", first.log.text());
    until_readyz(&cluster, &second, "ok");
    assert!(second.log.says("this process leads", "clean", &json!(true)), "{}", second.log.text());
    assert_takeover_after_last_write_of(&cluster, "first");
    touch(&cluster, "web-next", 7);
    cluster
        .until("the change has arrived", Some(&second.log), || cluster.is_ready_with_version("staging", 2));
    assert!(cluster.writes("second") > 0);
    second.signal(test_bed::Signal::TERM);
    assert_eq!(cluster.exit_code(&mut second), Some(0));
    assert_eq!(holder(&cluster), "", "the lease was released");
}

pub fn the_standby_takes_over_when_the_lease_of_a_killed_leader_expires(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "killed") else { return };
    let [mut first, second] = two(&cluster);
    cluster.install_examples();
    cluster.until("something is pushed", Some(&first.log), || cluster.registry_writes() > 0);
    first.signal(test_bed::Signal::KILL);
    cluster.until("the process is dead", None, || first.ended().is_some());
    let renewed = time(&cluster, "renewTime");
    until_readyz(&cluster, &second, "ok");
    assert!(time(&cluster, "acquireTime") >= renewed + DURATION);
    assert!(second.log.says("this process leads", "clean", &json!(false)), "{}", second.log.text());
    until_settled(&cluster, &second.log);
}

pub fn a_leader_that_shuts_down_during_a_push_hands_over_the_remaining_work(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "busy") else { return };
    let [mut first, second] = two(&cluster);
    slow_pushes(&cluster, 1);
    cluster.install_examples();
    until_push(&cluster, &first);
    first.signal(test_bed::Signal::TERM);
    assert_eq!(cluster.exit_code(&mut first), Some(0), "{}", first.log.text());
    until_readyz(&cluster, &second, "ok");
    // The new leader does not wait until the Lease expires.
    assert_takeover_after_last_write_of(&cluster, "first");
    assert!(time(&cluster, "acquireTime") < cluster.last_write("first").unwrap() + DURATION);
    cluster.store.clear_faults();
    until_settled(&cluster, &second.log);
}

pub fn a_leader_that_was_suspended_beyond_its_lease_writes_nothing_when_it_continues(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "halted") else { return };
    let [mut first, second] = two(&cluster);
    // The process is stopped during its pushes, so their answers wait for it. There must be no other request
    // in progress: data in a socket buffer would still be sent.
    slow_pushes(&cluster, 10);
    cluster.install_examples();
    until_push(&cluster, &first);
    let mut before = 0;
    cluster.until("only pushes are in progress", Some(&first.log), || {
        let last = std::mem::replace(&mut before, cluster.requests("first").len());
        cluster.pause(Duration::from_secs(2));
        last == before
    });
    first.signal(test_bed::Signal::STOP);
    until_readyz(&cluster, &second, "ok");
    cluster.store.clear_faults();
    until_settled(&cluster, &second.log);
    // Stop the second process, so that any further write would come from the first.
    second.signal(test_bed::Signal::STOP);
    let writes = cluster.registry_writes();
    first.signal(test_bed::Signal::CONT);
    assert_eq!(cluster.exit_code(&mut first), Some(1));
    assert_eq!(cluster.registry_writes(), writes, "{}", first.log.text());
    assert_takeover_after_last_write_of(&cluster, "first");
    assert!(first.log.text().contains("error: the controller stopped: the lease"), "{}", first.log.text());
    assert!(!holder(&cluster).is_empty(), "a process does not release a lease that it does not hold");
}

pub fn a_leader_that_cannot_renew_its_lease_exits_before_the_standby_starts(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "silence") else { return };
    cluster.install_namespaces();
    let proxy = Proxy::start(&cluster, "first");
    let mut first = cluster.run_with(&proxy.kubeconfig, &SHORT);
    until_readyz(&cluster, &first, "ok");
    slow_pushes(&cluster, 1);
    cluster.install_examples();
    until_push(&cluster, &first);
    // The API server becomes unreachable for this process only; the registry does not.
    proxy.stop_forwarding();
    // The second process does not render, so any write to the registry would come from the first.
    let idle = [&SHORT[..], &["--controllers", "Release,ReleaseBinding"]].concat();
    let second = cluster.run("second", &idle);
    until_readyz(&cluster, &second, "ok");
    let writes = cluster.registry_writes();
    assert_takeover_after_last_write_of(&cluster, "first");
    assert_eq!(cluster.exit_code(&mut first), Some(1));
    let log = first.log.text();
    assert!(log.contains("could not be renewed for 5s"), "{log}");
    assert_eq!(cluster.registry_writes(), writes, "{log}");
    drop(second);
    cluster.store.clear_faults();
    let third = cluster.run("third", &SHORT);
    until_settled(&cluster, &third.log);
}

pub fn a_leader_exits_when_a_user_changes_the_holder_of_its_lease(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "taken") else { return };
    cluster.install_namespaces();
    let mut first = cluster.run("first", &SHORT);
    until_readyz(&cluster, &first, "ok");
    // Jobs are in the middle of their pushes, and would continue when the registry answers.
    slow_pushes(&cluster, 1);
    cluster.install_examples();
    until_push(&cluster, &first);
    cluster.patch(&lease(&cluster), &json!({ "spec": { "holderIdentity": "another" } }));
    assert_eq!(cluster.exit_code(&mut first), Some(1));
    assert_eq!(cluster.writes_after_losing_the_lease("first"), Some(0));
    assert!(first.log.text().contains("was taken by another process"), "{}", first.log.text());
    assert_eq!(holder(&cluster), "another");
}

pub fn users_may_change_other_fields_of_the_lease(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "labelled") else { return };
    cluster.install_namespaces();
    let first = cluster.run("first", &SHORT);
    until_readyz(&cluster, &first, "ok");
    for number in 0..5 {
        let label = json!({ "metadata": { "labels": { "touched": number.to_string() } } });
        cluster.patch(&lease(&cluster), &label);
        let before = leased(&cluster, "renewTime");
        cluster.until("the lease is renewed", Some(&first.log), || leased(&cluster, "renewTime") != before);
    }
    assert_eq!(first.health("/readyz"), (200, "ok\n".to_owned()));
}

#[test]
fn after_a_long_outage_of_the_api_server_the_leader_has_exited_and_the_standby_takes_over() {
    let Some(bed) = AuditedApiServer::start(Cluster::builder()) else { return };
    let cluster = TestCluster::over(bed, "away");
    cluster.install_crds();
    let [mut first, second] = two(&cluster);
    cluster.install_examples();
    cluster.until("something is pushed", Some(&first.log), || cluster.registry_writes() > 0);
    let servers = &cluster.api_server().processes;
    servers.api.kill();
    assert_eq!(cluster.exit_code(&mut first), Some(1));
    let log = first.log.text();
    assert!(log.contains("could not be renewed for 5s"), "{log}");
    let before = cluster.registry_writes();
    cluster.until("the second process has tried to take the lease", Some(&second.log), || {
        let (code, text) = second.health("/readyz");
        code == 503 && text.contains("cannot be taken")
    });
    assert_eq!(cluster.registry_writes(), before, "there is no leader");
    servers.start_api();
    until_readyz(&cluster, &second, "ok");
    assert_takeover_after_last_write_of(&cluster, "first");
    until_settled(&cluster, &second.log);
    assert!(cluster.writes("second") > 0);
}

#[test]
fn a_process_without_permission_for_the_lease_is_not_ready_and_reports_it() {
    let Some(cluster) = TestCluster::new(ServerKind::Real, "shut-out") else { return };
    cluster.install_namespaces();
    let rule = |groups: [&str; 3]| json!({ "apiGroups": groups, "resources": ["*"], "verbs": ["*"] });
    let user =
        json!({ "apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": cluster.user("run") });
    let rbac = "/apis/rbac.authorization.k8s.io/v1";
    let role = json!({
        "metadata": { "name": "all-but-leases" },
        "rules": [rule(["solar.opendefense.cloud", "events.k8s.io", ""])],
    });
    let binding = json!({
        "metadata": { "name": "all-but-leases" },
        "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "all-but-leases" },
        "subjects": [user],
    });
    cluster.ensure(&format!("{rbac}/clusterroles"), &role);
    cluster.ensure(&format!("{rbac}/clusterrolebindings"), &binding);
    let kubeconfig = cluster.kubeconfig("run");
    let mut config: Value = serde_json::from_str(&std::fs::read_to_string(&kubeconfig).unwrap()).unwrap();
    config["users"][0]["user"]["as-groups"].take();
    std::fs::write(&kubeconfig, config.to_string()).unwrap();
    let program = cluster.run_with(&kubeconfig, &SHORT);
    let lease = format!("the lease {}/solar-controller cannot be taken: ", cluster.namespace("platform"));
    cluster.until("/readyz reports the missing permission", Some(&program.log), || {
        let (code, text) = program.health("/readyz");
        code == 503 && text.starts_with(&lease) && text.contains("forbidden")
    });
    assert_eq!(program.health("/healthz").0, 200);
    let fix = json!([{ "op": "add", "path": "/rules/0/apiGroups/-", "value": "coordination.k8s.io" }]);
    let request = Request::patch(format!("{rbac}/clusterroles/all-but-leases"));
    cluster.send(request.header("content-type", "application/json-patch+json"), &fix).unwrap();
    until_readyz(&cluster, &program, "ok");
}
