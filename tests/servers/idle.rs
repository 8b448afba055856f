//! Finds out from the debug pages and metrics of a process whether it has work left.

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use test_support::program::{self, Program};
use test_support::test_cluster::TestCluster;

use crate::servers::metrics::Scraped;

/// A timer that is due within this time counts as work. Actors delay some status writes by up to two seconds.
const SOON: SignedDuration = SignedDuration::from_secs(3);

/// Returns whether the process runs exactly `jobs` render jobs, and has no other work.
pub fn is_idle(cluster: &TestCluster, program: &Program, jobs: usize) -> bool {
    let Some(wakes) = wakes_if_idle(program, jobs) else { return false };
    // The pages are not one snapshot, and a watch event may be on its way. So they are read again after a round trip
    // to the API server.
    cluster.list("targets");
    wakes_if_idle(program, jobs).is_some_and(|later| later <= wakes)
}

/// Returns how often actors were woken, or `None` if the process has other work or does not answer.
fn wakes_if_idle(program: &Program, jobs: usize) -> Option<f64> {
    let started = program.log.started_line().unwrap();
    let address = started["debug"].as_str().unwrap();
    let page = |path: &str| serde_json::from_str::<Value>(&program::get(address, path).1).ok();
    let time = |value: &Value| value.as_str().map(|text| text.parse::<Timestamp>().unwrap());

    let actors = page("/debug/actors?format=json&top=1000")?;
    let soon = time(&actors["time"])? + SOON;
    let has_work = |actor: &Value| {
        !matches!(actor["state"].as_str(), Some("idle" | "passivated"))
            || time(&actor["nextWake"]).is_some_and(|wake| wake <= soon)
    };
    if actors["actors"].as_array()?.iter().any(has_work) {
        return None;
    }
    let parts = page("/debug?format=json")?;
    if parts["renders"]["used"] != jobs || parts["apiRequests"]["used"] != 0 || parts["events"]["used"] != 0 {
        return None;
    }
    let (code, text) = program::get(&program.metrics, "/metrics");
    let scraped = Scraped::read(&text);
    (code == 200 && scraped.sum("solar_gate_postponed", &[]) < 0.5)
        .then(|| scraped.sum("solar_wakes_total", &[]))
}
