//! Discovery with CNCF Distribution and kube-apiserver: a first scan, a second one, and webhooks. An argument sets the
//! number of versions. Asserts nothing.
#![allow(clippy::disallowed_methods, clippy::print_stdout, reason = "a measurement")]

use std::time::{Duration, Instant};

use futures::StreamExt as _;
use oci_registry::{Blob, Endpoint, HttpOptions, RegistryClient};
use serde_json::json;
use test_bed::{Generation, Registry};
use test_support::components::{Publisher, artifact, resource, values};
use test_support::program;
use test_support::test_cluster::{ServerKind, TestCluster};

fn main() {
    let versions: usize = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(1_000);
    let Some(cluster) = TestCluster::new(ServerKind::Real, "discovery") else { return };
    cluster.install_namespaces();
    let program =
        cluster.run("run", &["--leader-elect=false", "--discovery", "--webhook-bind-address=127.0.0.1:0"]);
    let (fleet, webhooks) =
        (cluster.namespace("fleet"), program.log.started_line().unwrap()["webhooks"].take());
    let Some(registry) = Registry::builder(Generation::Three).start() else { return };
    let _ = rustls::crypto::ring::default_provider().install_default();
    let client = RegistryClient::over_http(&HttpOptions::default()).unwrap();
    let user = Publisher { client, endpoint: Endpoint::anonymous(registry.host(), true) };
    let template = Blob::new("chart: {{ .OCIResources.chart }}\n", "text/plain");
    let resources = [
        resource("chart", "helmChart", artifact(&format!("{}/charts/web:1.0.0", registry.host()))),
        values(&template),
    ];
    let push = async |number: usize| {
        let (name, version) = (format!("a.io/c{}", number % 50), format!("1.0.{number}"));
        user.component(&name, &version, &resources, std::slice::from_ref(&template)).await;
    };
    cluster.runtime.block_on(user.chart("1.0.0", ""));
    cluster.runtime.block_on(futures::stream::iter(0..versions).for_each_concurrent(4, push));

    let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "token" }, "stringData": { "token": "a" } });
    cluster.ensure(&format!("/api/v1/namespaces/{fleet}/secrets"), &secret);
    let spec = json!({
        "hostname": registry.host(), "plainHTTP": true, "scanInterval": "1h",
        "flavor": "distribution", "webhookPath": "in", "webhookSecretRef": { "name": "token" },
    });
    let began = Instant::now();
    let object = json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": "Registry", "metadata": { "name": "real" }, "spec": spec });
    cluster.ensure(&cluster.fleet("registries"), &object);
    let wait = |pause: u64, is_done: &dyn Fn() -> bool| {
        while !is_done() {
            std::thread::sleep(Duration::from_millis(pause));
        }
    };
    wait(100, &|| cluster.condition("registries/real", "Discovered").is_some());
    println!(
        "first scan: {:.1?}. {}",
        began.elapsed(),
        cluster.condition("registries/real", "Discovered").unwrap()[2]
    );

    let metric = |name: &str, part: &str| -> f64 {
        let text = program::get(&program.metrics, "/metrics").1;
        let series = text.lines().filter(|line| line.starts_with(name) && line.contains(part));
        series.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum()
    };
    let all = f64::from(u32::try_from(versions).unwrap());
    // The availability checks write too, at ten per second.
    wait(500, &|| metric("solar_availability_checks_total", "") >= all);
    std::thread::sleep(Duration::from_secs(2));
    let requests = |operation| metric("solar_oci_requests_total", operation);
    let (writes, blobs, heads, began) =
        (cluster.writes("run"), requests("get_blob"), requests("\"head\""), Instant::now());
    let request =
        json!({ "metadata": { "annotations": { solar_api::names::RECONCILE_ANNOTATION: "again" } } });
    cluster.patch(&cluster.fleet("registries/real"), &request);
    wait(100, &|| requests("\"head\"") >= heads + all);
    let took = began.elapsed();
    std::thread::sleep(Duration::from_secs(2));
    println!(
        "second scan: {took:.1?}, {} writes, {} blobs",
        cluster.writes("run") - writes,
        requests("get_blob") - blobs
    );

    let url = format!("http://{}/webhook/{fleet}/in", webhooks.as_str().unwrap());
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let mut times = Vec::new();
    for number in versions..versions + 9 {
        cluster.runtime.block_on(push(number));
        let target = json!({ "repository": format!("component-descriptors/a.io/c{}", number % 50), "tag": format!("1.0.{number}") });
        let (event, began) = (json!({ "events": [{ "action": "push", "target": target }] }), Instant::now());
        cluster
            .runtime
            .block_on(async { http.post(&url).bearer_auth("a").body(event.to_string()).send().await })
            .unwrap();
        wait(5, &|| {
            cluster
                .get(&cluster.fleet(&format!("componentversions/a-io-c{}-1-0-{number}", number % 50)))
                .is_some()
        });
        times.push(began.elapsed());
    }
    times.sort();
    println!("from a webhook to the ComponentVersion: median {:.0?}, longest {:.0?}", times[4], times[8]);
}
