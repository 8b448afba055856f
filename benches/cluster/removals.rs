//! What the API server reads for lists when charts, a Release and all Targets are deleted.

use std::time::Instant;

use serde_json::Value;
use test_support::program::Program;
use test_support::test_cluster::{self, TestCluster};

use crate::{API, POLL, counted, say, spent, total, until_idle, until_ready};

/// Returns how many objects kube-apiserver has read for lists of the project's kinds, from its cache or from etcd.
fn scanned(cluster: &TestCluster) -> f64 {
    let request = http::Request::get("/metrics").body(Vec::new()).expect("a request");
    let text = cluster.runtime.block_on(cluster.client.request_text(request)).unwrap_or_default();
    let counters = text
        .lines()
        .filter(|it| it.contains("_list_fetched_objects_total{") && it.contains(solar_api::GROUP));
    counters.filter_map(|it| it.rsplit_once(' ')?.1.parse::<f64>().ok()).sum()
}

/// Runs `work`, which lists nothing itself, and prints its cost for each Target.
fn measure(cluster: &TestCluster, program: &Program, (what, targets): (&str, usize), work: impl FnOnce()) {
    let lists = || counted(program, API, &["verb"]).get("list").copied().unwrap_or_default();
    let figures = || [scanned(cluster), lists(), spent(program).0 * 1e3];
    let (before, began) = (figures(), Instant::now());
    work();
    say(&format!("{what}, s"), format!("{:.1}", (until_idle(cluster, program) - began).as_secs_f64()));
    let each = figures()
        .into_iter()
        .zip(before)
        .map(|(after, before)| format!("{:.1}", (after - before) / targets as f64));
    say("  per Target: objects read for lists, lists, CPU in ms", each.collect::<Vec<_>>().join(" "));
}

/// Waits until the controller has deleted so many more tags, and has ended their artifacts.
fn until_deleted(cluster: &TestCluster, program: &Program, before: f64, count: usize) {
    while deleted(program) < before + count as f64 {
        cluster.pause(POLL);
    }
}

fn deleted(program: &Program) -> f64 {
    total(program, "solar_oci_requests_total{operation=\"delete")
}

/// Measures a change with its cleanup, the removal of a Release, and the deletion of all Targets. `program` keeps no replaced chart,
/// and its Targets are at this bootstrap `version`.
pub fn run(cluster: &TestCluster, program: &Program, targets: usize, version: usize) {
    let is_of_one = |binding: &&Value| binding["spec"]["releaseRef"]["name"] == "one";
    let paths = |plural: &str, objects: Vec<&Value>| -> Vec<_> {
        objects.into_iter().map(|it| cluster.fleet(&format!("{plural}/{}", test_cluster::name(it)))).collect()
    };
    let bindings =
        paths("releasebindings", cluster.list("releasebindings").iter().filter(is_of_one).collect());
    let all_targets = paths("targets", cluster.list("targets").iter().collect());
    let delete = |paths: &[String]| paths.iter().for_each(|it| cluster.delete(it, "Background"));

    let before = deleted(program);
    measure(cluster, program, ("a changed Release with its cleanup", targets), || {
        cluster
            .patch(&cluster.fleet("releases/one"), &serde_json::json!({ "spec": { "values": { "a": 4 } } }));
        until_ready(cluster, program, targets, version + 1);
        until_deleted(cluster, program, before, targets + 1);
    });
    let before = deleted(program);
    measure(cluster, program, ("a removed Release with its cleanup", targets), || {
        delete(&bindings);
        until_deleted(cluster, program, before, targets + 1);
    });
    let before = deleted(program);
    measure(cluster, program, ("the deletion of all Targets", targets), || {
        delete(&all_targets);
        until_deleted(cluster, program, before, targets);
    });
}
