//! Leader election between several processes of `run`: one works, the others are on standby.

use http::Request;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use solar_controller::adapters::clock::Clock;
use test_bed::Cluster;
use test_support::program::{self, Program};
use test_support::test_cluster::{AuditedApiServer, LEASE_SECONDS, ServerKind, TestCluster};

use crate::servers::gate::Gate;
use crate::servers::idle::is_idle;
use crate::servers::pipeline::{touch, until_settled};
use crate::servers::proxy::Proxy;
use crate::servers::stress::until_logged;

/// The long Lease of the test cluster. It is read and renewed often, so that changes are noticed quickly.
pub const LONG: [&str; 2] = ["--lease-retry-period", "250ms"];
/// A Lease that expires during the test. Only for a process that has to reach its own deadline: a standby waits for the
/// duration in the Lease, whatever its flags say.
pub const SHORT: [&str; 4] =
    ["--lease-duration=12s", "--lease-renew-deadline=10s", "--lease-retry-period=250ms", QUICK_EXIT];
/// For a process that loses its Lease. Its jobs cannot finish, and it waits for them for half of this time.
const QUICK_EXIT: &str = "--shutdown-grace=4s";

fn lease(cluster: &TestCluster) -> String {
    let namespace = cluster.namespace("platform");
    format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/solar-controller")
}

/// A field of the Lease.
fn leased(cluster: &TestCluster, field: &str) -> String {
    let lease = cluster.get(&lease(cluster)).unwrap_or_default();
    lease["spec"][field].as_str().unwrap_or_default().to_owned()
}

pub fn holder(cluster: &TestCluster) -> String {
    leased(cluster, "holderIdentity")
}

/// A time in the Lease.
fn time(cluster: &TestCluster, field: &str) -> Timestamp {
    leased(cluster, field).parse().unwrap()
}

/// Asserts that the current leader took the Lease after the last write of the process `who`.
fn assert_failover_after_last_write_of(cluster: &TestCluster, who: &str) {
    let (last, taken) = (cluster.last_write(who).unwrap(), time(cluster, "acquireTime"));
    assert!(last < taken, "{who} wrote at {last}, and another process leads since {taken}");
}

/// Waits until the process does nothing but wait for the responses to its pushes.
fn until_only_pushes_are_in_progress(cluster: &TestCluster, program: &Program, gate: &Gate) {
    cluster.until("only pushes are in progress", Some(&program.log), || {
        let held = gate.held();
        held > 0 && is_idle(cluster, program, held)
    });
}

pub fn until_readyz(cluster: &TestCluster, program: &Program, says: &str) {
    let says = (200, format!("{says}\n"));
    cluster
        .until("/readyz has the expected answer", Some(&program.log), || program.health("/readyz") == says);
}

/// Starts a leader and a standby process, each with its flags.
fn two(cluster: &TestCluster, leader: &[&str], standby: &[&str]) -> [Program; 2] {
    cluster.install_namespaces();
    let first = cluster.run("first", leader);
    until_readyz(cluster, &first, "ok");
    let second = cluster.run("second", standby);
    until_readyz(cluster, &second, "standby");
    [first, second]
}

pub fn the_standby_takes_over_at_once_when_the_leader_shuts_down(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "handover") else { return };
    let [mut first, mut second] = two(&cluster, &LONG, &LONG);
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
    assert_failover_after_last_write_of(&cluster, "first");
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
    let [mut first, second] = two(&cluster, &LONG, &LONG);
    cluster.install_examples();
    cluster.until("something is pushed", Some(&first.log), || cluster.registry_writes() > 0);
    first.signal(test_bed::Signal::KILL);
    cluster.until("the process is dead", None, || first.ended().is_some());
    // The Lease is shortened only now, so that the leader could not lose it while it was alive.
    assert_eq!(cluster.get(&lease(&cluster)).unwrap()["spec"]["leaseDurationSeconds"], LEASE_SECONDS);
    let shortened = Clock::machine().wall_exact();
    cluster.patch(&lease(&cluster), &json!({ "spec": { "leaseDurationSeconds": 2 } }));
    until_readyz(&cluster, &second, "ok");
    assert!(time(&cluster, "acquireTime") >= shortened + SignedDuration::from_secs(2));
    assert!(second.log.says("this process leads", "clean", &json!(false)), "{}", second.log.text());
    until_settled(&cluster, &second.log);
}

pub fn a_leader_that_shuts_down_during_a_push_hands_over_the_remaining_work(kind: ServerKind) {
    let Some(mut cluster) = TestCluster::new(kind, "busy") else { return };
    let gate = Gate::install(&mut cluster);
    let [mut first, second] = two(&cluster, &LONG, &LONG);
    gate.hold_pushes();
    cluster.install_examples();
    gate.until_held(&cluster, &first.log, 1);
    first.signal(test_bed::Signal::TERM);
    until_logged(&cluster, &first.log, "shutting down");
    gate.open(&cluster);
    assert_eq!(cluster.exit_code(&mut first), Some(0), "{}", first.log.text());
    until_readyz(&cluster, &second, "ok");
    // The new leader does not wait until the Lease expires.
    assert_failover_after_last_write_of(&cluster, "first");
    assert!(second.log.says("this process leads", "clean", &json!(true)), "{}", second.log.text());
    until_settled(&cluster, &second.log);
}

pub fn a_leader_that_was_suspended_beyond_its_lease_writes_nothing_when_it_continues(kind: ServerKind) {
    let Some(mut cluster) = TestCluster::new(kind, "halted") else { return };
    let gate = Gate::install(&mut cluster);
    let [mut first, second] = two(&cluster, &SHORT, &LONG);
    // The process is stopped during its pushes, so their answers wait for it. There must be no other request
    // in progress: data in a socket buffer would still be sent.
    gate.hold_pushes();
    cluster.install_examples();
    until_only_pushes_are_in_progress(&cluster, &first, &gate);
    first.signal(test_bed::Signal::STOP);
    gate.open(&cluster);
    until_readyz(&cluster, &second, "ok");
    until_settled(&cluster, &second.log);
    cluster.until("the second process is idle", Some(&second.log), || is_idle(&cluster, &second, 0));
    // Stop the second process, so that any further write would come from the first.
    second.signal(test_bed::Signal::STOP);
    let writes = cluster.registry_writes();
    first.signal(test_bed::Signal::CONT);
    assert_eq!(cluster.exit_code(&mut first), Some(1));
    assert_eq!(cluster.registry_writes(), writes, "{}", first.log.text());
    assert_failover_after_last_write_of(&cluster, "first");
    assert!(first.log.text().contains("error: the controller stopped: the lease"), "{}", first.log.text());
    assert!(!holder(&cluster).is_empty(), "a process does not release a lease that it does not hold");
}

pub fn a_leader_that_cannot_renew_its_lease_exits_before_the_standby_starts(kind: ServerKind) {
    let Some(mut cluster) = TestCluster::new(kind, "silence") else { return };
    let gate = Gate::install(&mut cluster);
    cluster.install_namespaces();
    let proxy = Proxy::start(&cluster, "first");
    let mut first = cluster.run_with(&proxy.kubeconfig, &SHORT);
    until_readyz(&cluster, &first, "ok");
    gate.hold_pushes();
    cluster.install_examples();
    gate.until_held(&cluster, &first.log, 1);
    // The API server becomes unreachable for this process only; the registry does not.
    proxy.stop_forwarding();
    gate.open(&cluster);
    // The second process does not render, so any write to the registry would come from the first.
    let idle = [&LONG[..], &["--controllers", "Release,ReleaseBinding"]].concat();
    let mut second = cluster.run("second", &idle);
    until_readyz(&cluster, &second, "ok");
    let writes = cluster.registry_writes();
    assert_failover_after_last_write_of(&cluster, "first");
    assert_eq!(cluster.exit_code(&mut first), Some(1));
    let log = first.log.text();
    assert!(log.contains("could not be renewed for 10s"), "{log}");
    assert_eq!(cluster.registry_writes(), writes, "{log}");
    second.signal(test_bed::Signal::TERM);
    assert_eq!(cluster.exit_code(&mut second), Some(0));
    let third = cluster.run("third", &LONG);
    until_settled(&cluster, &third.log);
}

pub fn a_leader_exits_when_a_user_changes_the_holder_of_its_lease(kind: ServerKind) {
    let Some(mut cluster) = TestCluster::new(kind, "taken") else { return };
    let gate = Gate::install(&mut cluster);
    cluster.install_namespaces();
    let mut first = cluster.run("first", &[&LONG[..], &[QUICK_EXIT]].concat());
    until_readyz(&cluster, &first, "ok");
    // Jobs are in the middle of their pushes, and would continue when the registry answers.
    gate.hold_pushes();
    cluster.install_examples();
    until_only_pushes_are_in_progress(&cluster, &first, &gate);
    cluster.patch(&lease(&cluster), &json!({ "spec": { "holderIdentity": "another" } }));
    cluster.until("the process has noticed the change", None, || {
        first.ended().is_some() || first.health("/readyz").1 == "stopping\n"
    });
    gate.open(&cluster);
    assert_eq!(cluster.exit_code(&mut first), Some(1));
    assert_eq!(cluster.writes_after_losing_the_lease("first"), Some(0));
    assert!(first.log.text().contains("was taken by another process"), "{}", first.log.text());
    assert_eq!(holder(&cluster), "another");
}

pub fn users_may_change_other_fields_of_the_lease(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "labelled") else { return };
    cluster.install_namespaces();
    let first = cluster.run("first", &LONG);
    until_readyz(&cluster, &first, "ok");
    for number in 0..5 {
        let label = json!({ "metadata": { "labels": { "touched": number.to_string() } } });
        cluster.patch(&lease(&cluster), &label);
        let before = leased(&cluster, "renewTime");
        cluster.until("the lease is renewed", Some(&first.log), || leased(&cluster, "renewTime") != before);
    }
    assert_eq!(first.probe("/readyz"), (200, "ok\n".to_owned()));
}

#[test]
fn after_a_long_outage_of_the_api_server_the_leader_has_exited_and_the_standby_takes_over() {
    let Some(bed) = AuditedApiServer::start(Cluster::builder()) else { return };
    let cluster = TestCluster::over(bed, "away");
    cluster.install_crds();
    // The standby reports the outage after the duration of its own Lease.
    let [mut first, second] = two(&cluster, &SHORT, &SHORT);
    cluster.install_examples();
    cluster.until("something is pushed", Some(&first.log), || cluster.registry_writes() > 0);
    let servers = &cluster.api_server().processes;
    servers.api.kill();
    assert_eq!(cluster.exit_code(&mut first), Some(1));
    let log = first.log.text();
    assert!(log.contains("could not be renewed for 10s"), "{log}");
    let before = cluster.registry_writes();
    cluster.until("the second process has tried to take the lease", Some(&second.log), || {
        let (code, text) = second.health("/readyz");
        code == 503 && text.contains("cannot be taken")
    });
    assert_eq!(cluster.registry_writes(), before, "there is no leader");
    servers.start_api();
    until_readyz(&cluster, &second, "ok");
    assert_failover_after_last_write_of(&cluster, "first");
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
    let program = cluster.run_with(&kubeconfig, &LONG);
    let lease = format!("the lease {}/solar-controller cannot be taken: ", cluster.namespace("platform"));
    cluster.until("/readyz reports the missing permission", Some(&program.log), || {
        let (code, text) = program.health("/readyz");
        code == 503 && text.starts_with(&lease) && text.contains("forbidden")
    });
    assert_eq!(program.probe("/healthz").0, 200);
    let fix = json!([{ "op": "add", "path": "/rules/0/apiGroups/-", "value": "coordination.k8s.io" }]);
    let request = Request::patch(format!("{rbac}/clusterroles/all-but-leases"));
    cluster.send(request.header("content-type", "application/json-patch+json"), &fix).unwrap();
    until_readyz(&cluster, &program, "ok");
}
