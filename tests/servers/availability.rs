//! Availability checks for the descriptors of ComponentVersions, over HTTP.

use std::time::Duration;

use oci_embedded::{Fault, RegistryOperation};
use serde_json::{Value, json};
use test_support::program::{self, Log, Program};
use test_support::test_cluster::{ServerKind, TestCluster};

use crate::servers::election::{LONG, SHORT, holder, until_readyz};
use crate::servers::gate::Gate;
use crate::servers::metrics::Scraped;

/// The maximum number of checks that a process runs at once.
const RUNNERS: usize = 4;

fn available(cluster: &TestCluster, version: &str) -> Option<[String; 3]> {
    cluster.condition(&format!("componentversions/{version}"), "Available")
}

/// Waits until a version is available.
pub fn until_available(cluster: &TestCluster, log: &Log, version: &str) {
    cluster.until("the version is available", Some(log), || {
        available(cluster, version).is_some_and(|[status, ..]| status == "True")
    });
}

pub fn a_missing_descriptor_and_its_return_are_reported(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "descriptor") else { return };
    cluster.install_namespaces();
    cluster.install_descriptor();
    let often =
        ["--componentversion-availability-interval", "1s", "--componentversion-availability-grace", "10s"];
    let program = cluster.run("run", &often);
    until_available(&cluster, &program.log, "described-1.0.0");
    let reasons = |wanted: &str| {
        cluster.until(wanted, Some(&program.log), || {
            available(&cluster, "described-1.0.0").is_some_and(|[_, reason, _]| reason == wanted)
        });
    };
    cluster.store.set_faults(|info| match info.operation {
        RegistryOperation::HeadManifest => Fault::status(404, "MANIFEST_UNKNOWN"),
        _ => Fault::None,
    });
    reasons("DescriptorMissingPending");
    reasons("DescriptorMissing");
    cluster.store.clear_faults();
    reasons("DescriptorAvailable");
    let version = cluster.get(&cluster.fleet("componentversions/described-1.0.0")).unwrap();
    assert_eq!(version["status"]["descriptorMissingSince"], Value::Null);
    // A check with the same result causes no write.
    let heads = || cluster.store.count(RegistryOperation::HeadManifest);
    let until_more_checks = || {
        let seen = heads();
        cluster.until("there are more checks", Some(&program.log), || heads() >= seen + 3);
    };
    // The audit log can show the last write later than the object does.
    until_more_checks();
    let written = cluster.writes("run");
    until_more_checks();
    assert_eq!(cluster.writes("run"), written);
}

pub fn only_the_leader_checks_descriptors(kind: ServerKind) {
    const MANY: usize = 60;
    let often = ["--componentversion-availability-interval", "1s"];
    let Some(mut cluster) = TestCluster::new(kind, "looks") else { return };
    let gate = Gate::install(&mut cluster);
    let heads = || cluster.store.count(RegistryOperation::HeadManifest);
    cluster.install_namespaces();
    cluster.install_descriptor();
    let mut version = cluster.get(&cluster.fleet("componentversions/described-1.0.0")).unwrap();
    for number in 1..MANY {
        version["metadata"] = json!({ "name": format!("described-1.0.{number}") });
        version["status"].take();
        cluster.ensure(&cluster.fleet("componentversions"), &version);
    }
    let mut first = cluster.run("first", &[&SHORT[..], &often[..]].concat());
    until_readyz(&cluster, &first, "ok");
    let second = cluster.run("second", &[&LONG[..], &often[..]].concat());
    until_readyz(&cluster, &second, "standby");
    cluster.until("all versions have been checked", Some(&first.log), || {
        let versions = cluster.list("componentversions");
        let described = versions
            .iter()
            .filter(|it| it["status"]["conditions"].to_string().contains("DescriptorAvailable"));
        described.count() == MANY
    });
    let scraped = program::get(&first.metrics, "/metrics").1;
    let throttled = scraped.lines().find_map(|line| line.strip_prefix("solar_availability_throttled_total "));
    assert!(throttled.is_some_and(|count| count.parse::<f64>().unwrap() > 0.0), "{scraped}");

    // While all its checks wait at the gate, no request of a process is on its way to the registry.
    let suspend = |program: &Program| {
        gate.hold_checks();
        gate.until_held(&cluster, &program.log, RUNNERS);
        program.signal(test_bed::Signal::STOP);
        gate.open(&cluster);
    };
    let leader = holder(&cluster);
    assert_eq!(second.probe("/readyz").1, "standby\n");
    suspend(&first);
    let before = heads();
    cluster.until("the second process takes the lease", Some(&second.log), || {
        // Counted first, so that a check after the failover is not blamed on the standby.
        let counted = heads();
        let is_taken = holder(&cluster) != leader;
        assert!(is_taken || counted == before, "the standby has checked a descriptor");
        is_taken
    });
    until_readyz(&cluster, &second, "ok");
    cluster.until("the second process checks", Some(&second.log), || heads() > before);
    suspend(&second);
    let before = heads();
    first.signal(test_bed::Signal::CONT);
    assert_eq!(cluster.exit_code(&mut first), Some(1), "{}", first.log.text());
    assert_eq!(heads(), before, "dozens of checks are due when the process continues");
}

pub fn metrics_count_finished_running_and_waiting_checks(kind: ServerKind) {
    let Some(mut cluster) = TestCluster::new(kind, "checks") else { return };
    let gate = Gate::install(&mut cluster);
    cluster.install_namespaces();
    cluster.install_descriptor();
    let mut version = cluster.get(&cluster.fleet("componentversions/described-1.0.0")).unwrap();
    version["status"].take();
    for number in 1..7 {
        version["metadata"] = json!({ "name": format!("described-1.0.{number}") });
        cluster.ensure(&cluster.fleet("componentversions"), &version);
    }
    // The first four checks are unreachable, whether they get this error or time out at the gate.
    let mut faults = std::iter::repeat_n(Fault::status(500, "UNKNOWN"), RUNNERS)
        .chain([Fault::status(404, "MANIFEST_UNKNOWN")]);
    cluster.store.set_faults(move |info| match info.operation {
        RegistryOperation::HeadManifest => faults.next().unwrap_or(Fault::None),
        _ => Fault::None,
    });
    gate.hold_checks();
    let program = cluster.run("run", &["--componentversion-availability-interval", "24h"]);
    let scrape = || Scraped::read(&program::get(&program.metrics, "/metrics").1);
    let is = |scraped: &Scraped, name: &str, labels: &[(&str, &str)], wanted: u32| {
        (scraped.sum(name, labels) - f64::from(wanted)).abs() < 0.5
    };
    let (total, lag) = ("solar_availability_checks_total", "solar_availability_check_lag_seconds");
    let (running, queue) = ("solar_availability_checks_in_flight", "solar_availability_queue");
    let until = |what: &str, level: &dyn Fn(&Scraped) -> bool| {
        let mut scraped = Scraped::read("");
        cluster.until(what, Some(&program.log), || {
            scraped = scrape();
            level(&scraped)
        });
        scraped
    };
    let scraped = until("four checks run, and three wait", &|scraped| {
        is(scraped, running, &[], 4) && is(scraped, queue, &[], 3)
    });
    assert!(is(&scraped, total, &[], 0));
    assert!(is(&scraped, &format!("{lag}_count"), &[], 4));
    assert!(scraped.sum("solar_availability_throttled_total", &[]) >= 3.0);
    // This is the lag that the metric must show. A longer pause does no harm.
    cluster.pause(Duration::from_millis(500));
    gate.open(&cluster);
    let scraped = until("all checks have ended", &|scraped| {
        is(scraped, total, &[], 7) && is(scraped, running, &[], 0) && is(scraped, queue, &[], 0)
    });
    for (result, wanted) in [("unreachable", 4), ("available", 2), ("missing", 1)] {
        assert!(is(&scraped, total, &[("result", result)], wanted), "{result}");
    }
    assert!(is(&scraped, &format!("{lag}_count"), &[], 7));
    assert!(scraped.sum(&format!("{lag}_sum"), &[]) >= 1.5, "three checks waited for half a second each");
}
