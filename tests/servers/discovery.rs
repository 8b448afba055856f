//! Discovery with a real registry and its webhooks.

use std::io::{Read as _, Write as _};

use oci_registry::{Endpoint, HttpOptions, Reference, RegistryClient};
use serde_json::{Value, json};
use test_bed::{Generation, Registry};
use test_support::components::Publisher;
use test_support::program::{self, Program};
use test_support::test_cluster::{ServerKind, TestCluster};

use crate::servers::election::until_readyz;
use crate::servers::permissions::assert_discovery;

fn address(program: &Program) -> String {
    program.log.started_line().unwrap()["webhooks"].as_str().unwrap().to_owned()
}

/// Returns the status code.
fn post(address: &str, path: &str, token: &str, body: &str) -> String {
    let mut stream = std::net::TcpStream::connect(address).unwrap();
    let head =
        format!("Host: a\r\nAuthorization: {token}\r\nContent-Length: {}\r\nConnection: close", body.len());
    stream.write_all(format!("POST {path} HTTP/1.1\r\n{head}\r\n\r\n{body}").as_bytes()).unwrap();
    let mut status = [0; 12];
    stream.read_exact(&mut status).unwrap();
    String::from_utf8_lossy(&status[9..]).into_owned()
}

pub fn the_webhooks_of_distribution_reach_the_leader_through_a_standby(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "discovery") else { return };
    cluster.install_namespaces();
    let flags = ["--discovery", "--webhook-bind-address=127.0.0.1:0"];
    let leader = cluster.run("leader", &flags);
    until_readyz(&cluster, &leader, "ok");
    let standby = cluster.run("standby", &flags);
    until_readyz(&cluster, &standby, "standby");
    let (fleet, log) = (cluster.namespace("fleet"), Some(&leader.log));
    let path = format!("/webhook/{fleet}/in");
    let generation = if matches!(kind, ServerKind::Real) { Generation::Three } else { Generation::Two };
    let notifying =
        Registry::builder(generation).notify(&format!("http://{}{path}", address(&standby)), "Bearer sesame");
    let Some(registry) = notifying.start() else { return };
    let create = |kind: &str, plural: &str, name: &str, spec: Value| {
        let object = json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": kind, "metadata": { "name": name }, "spec": spec });
        cluster.ensure(&cluster.fleet(plural), &object);
    };
    let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "token" }, "stringData": { "token": "sesame\n" } });
    cluster.ensure(&format!("/api/v1/namespaces/{fleet}/secrets"), &secret);
    let spec = json!({ "hostname": registry.host(), "plainHTTP": true, "flavor": "distribution", "webhookPath": "/in" });
    create("Registry", "registries", "real", spec);
    let says = |path: &str, type_: &str, reason: &str| {
        cluster.until(reason, log, || cluster.condition(path, type_).is_some_and(|it| it[1] == reason));
    };
    says("registries/real", "Discovered", "InvalidSpec");
    let event = r#"{"events":[]}"#;
    assert_eq!(post(&address(&leader), &path, "sesame", event), "404");
    cluster.patch(
        &cluster.fleet("registries/real"),
        &json!({ "spec": { "webhookSecretRef": { "name": "token" } } }),
    );
    for program in [&leader, &standby] {
        cluster.until("the webhook is on", log, || post(&address(program), &path, "sesame", event) == "202");
    }
    let large = " ".repeat((1 << 20) + 1);
    for (token, body, code) in
        [("Bearer wrong", event, "401"), ("sesame", "[", "400"), ("sesame", &large, "413")]
    {
        assert_eq!(post(&address(&leader), &path, token, body), code);
    }
    assert_eq!(program::get(&address(&leader), &path).0, 405);

    let _ = rustls::crypto::ring::default_provider().install_default();
    let client = RegistryClient::over_http(&HttpOptions::default()).unwrap();
    let user = Publisher { client, endpoint: Endpoint::anonymous(registry.host(), true) };
    create(
        "Component",
        "components",
        "web",
        json!({ "registry": registry.host(), "repository": "charts/web", "semver": "*" }),
    );
    says("components/web", "Discovered", "NoVersions");
    cluster.runtime.block_on(user.chart("1.0.0", ""));
    says("componentversions/web-1-0-0", "Available", "DescriptorAvailable");
    let digest = cluster.runtime.block_on(user.simple("a.io/web", "1.0.0"));
    says("componentversions/a-io-web-1-0-0", "Available", "DescriptorAvailable");
    let digest = Reference::Digest(digest.parse().unwrap());
    cluster
        .runtime
        .block_on(user.client.delete(&user.endpoint, "component-descriptors/a.io/web", &digest))
        .unwrap();
    says("componentversions/a-io-web-1-0-0", "Available", "DescriptorMissingPending");

    cluster.patch(&cluster.fleet("registries/real"), &json!({ "spec": { "webhookSecretRef": null } }));
    says("registries/real", "Discovered", "InvalidSpec");
    cluster.runtime.block_on(user.simple("a.io/web", "2.0.0"));
    cluster.patch(&cluster.fleet("registries/real"), &json!({ "spec": { "scanInterval": "1h" } }));
    says("componentversions/a-io-web-2-0-0", "Available", "DescriptorAvailable");
    assert_discovery(&cluster, "leader");
    assert!(!(leader.log.text() + &standby.log.text()).contains("sesame"));
}
