//! A default port that is taken gives way to a free one.

use std::net::TcpListener;

use test_bed::wait_until;
use test_support::program::{Program, get, program};

#[test]
fn the_controller_starts_although_its_default_ports_are_taken() {
    // If this fails, another process has the port, which serves as well.
    let _taken = [8080, 8081, 8082].map(|port| TcpListener::bind(("127.0.0.1", port)));
    let cluster = TcpListener::bind("127.0.0.1:0").unwrap();
    let folder = tempfile::tempdir().unwrap();
    let kubeconfig = folder.path().join("kubeconfig");
    let url = format!("http://{}", cluster.local_addr().unwrap());
    std::fs::write(&kubeconfig, kube_embedded::Server::builder().build().kubeconfig(&url)).unwrap();
    let mut command = program();
    command.args(["run", "--log-format=json", "--kubeconfig"]).arg(&kubeconfig);
    let mut program = Program::start(command, folder.path());

    let is_decided = || program.log.started_line().is_some() || program.ended().is_some();
    wait_until("the controller starts or exits", is_decided).unwrap();

    let started = program.log.started_line().unwrap_or_else(|| panic!("{}", program.log.text()));
    assert!(started["debug"].as_str().unwrap().starts_with("127.0.0.1:"), "{started}");
    for (server, path) in [("health", "/healthz"), ("metrics", "/metrics"), ("debug", "/debug")] {
        let (_, port) = started[server].as_str().unwrap().rsplit_once(':').unwrap();
        wait_until(path, || get(&format!("127.0.0.1:{port}"), path).0 == 200).unwrap();
    }
}
