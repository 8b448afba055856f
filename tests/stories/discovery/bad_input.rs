//! Broken versions, and registries that fail.

use std::time::Duration;

use oci_embedded::{Fault, RegistryOperation};
use oci_registry::Blob;
use serde_json::json;
use test_support::components::{artifact, descriptor, local, resource, values};
use test_support::scene::{Traffic, install_target, pass};
use test_support::{REGISTRY, Simulation, on_paused_time};

use super::{names, next_scan, reason, result, scan, start};

#[test]
fn a_broken_version_is_skipped_with_its_reason_and_the_scan_goes_on() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        let at =
            |tag: &str| resource("chart", "helmChart", artifact(&format!("{REGISTRY}/charts/web:{tag}")));
        let (template, junk) =
            (Blob::new("{{ fail \"\\x1b[2J\\n\" }}", "text/plain"), Blob::new("junk", "application/gzip"));
        let of = |version, resources: &[_]| descriptor("a.io/web", version, resources);
        let table = [
            ("1.0.1", vec![b' '; 5 << 20], "InvalidDescriptor", "larger than 4096 KiB"),
            ("1.0.2", "[".repeat(9_000).into(), "InvalidDescriptor", "neither JSON nor YAML"),
            ("1.0.3", of("9.9.9", &[at("1.0.0")]), "InvalidDescriptor", "belongs to a.io/web 9.9.9"),
            ("1.0.4", of("1.0.4", &[]), "InvalidChart", "0 resources"),
            (
                "1.0.5",
                of("1.0.5", &[resource("chart", "helmChart", local(&junk))]),
                "InvalidChart",
                "not a tar archive",
            ),
            (
                "1.0.6",
                of("1.0.6", &[resource("chart", "helmChart", json!({ "type": "helm" }))]),
                "InvalidChart",
                "the access type \"helm\": store it as an OCI artifact",
            ),
            ("1.0.7", of("1.0.7", &[at("1.0.0"), values(&template)]), "InvalidValuesTemplate", "\\u001b[2J"),
            (
                "1.0.75",
                format!("[{}0]", "0,".repeat(50_000)).into(),
                "InvalidDescriptor",
                "more than 50000 values",
            ),
            ("1.0.8", of("1.0.8", &[at("8.0.0")]), "Unavailable", "does not have 8.0.0"),
        ];
        for (tag, layer, ..) in &table {
            user.layer(
                "component-descriptors/a.io/web",
                tag,
                layer.clone(),
                &[template.clone(), junk.clone()],
            )
            .await;
        }
        user.simple("a.io/web", "1.0.0").await;
        scan(&sim, json!({})).await;
        assert_eq!(names(&sim), ["a-io-web-1-0-0"]);
        for (at, (tag, _, reason, cause)) in table.iter().enumerate() {
            let skipped = &result(&sim)["skippedVersions"][at];
            assert!(
                skipped["tag"] == *tag
                    && skipped["reason"] == *reason
                    && skipped["message"].as_str().unwrap().contains(cause),
                "{skipped}"
            );
        }
        user.chart("8.0.0", "").await;
        user.simple("a.io/web", "1.0.4").await;
        next_scan().await;
        assert_eq!((names(&sim).len(), &result(&sim)["skipped"]), (3, &json!(7)));
    });
}

#[test]
fn a_rate_limit_pauses_the_scan_and_a_lasting_outage_ends_it_until_the_retry() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        for patch in 0..100 {
            user.simple("a.io/web", &format!("1.0.{patch}")).await;
        }
        let limit = Fault::Status { status: 429, code: "TOOMANYREQUESTS", retry_after: Some(100) };
        let traffic = Traffic::with_faults(&sim, move |it| {
            if it.operation == RegistryOperation::GetManifest { limit.clone() } else { Fault::None }
        });
        scan(&sim, json!({})).await;
        let asked =
            || traffic.seen().iter().filter(|it| it.info.operation == RegistryOperation::GetManifest).count();
        assert!(asked() <= 4, "{}", asked());
        pass(Duration::from_secs(270)).await;
        assert_ne!(reason(&sim, "Registry", "charts", "Discovered"), "ScanFailed");
        assert!(asked() <= 12, "{}", asked());
        sim.until("the scan has stopped", |sim| {
            reason(sim, "Registry", "charts", "Discovered") == "ScanFailed"
        })
        .await;
        assert!(asked() <= 24, "{}", asked());
        sim.store.clear_faults();
        sim.until("all are found", |sim| result(sim)["versions"] == 100).await;
    });
}

#[test]
fn repositories_that_always_fail_block_no_later_one() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        for name in ["bad1", "bad2", "bad3", "bad4", "good"] {
            user.simple(&format!("a.io/{name}"), "1.0.0").await;
        }
        let broken = Fault::Status { status: 500, code: "UNKNOWN", retry_after: None };
        sim.store.set_faults(
            move |it| if format!("{it:?}").contains("/bad") { broken.clone() } else { Fault::None },
        );
        scan(&sim, json!({})).await;
        sim.until("the last is found", |sim| names(sim) == ["a-io-good-1-0-0"]).await;
    });
}

#[test]
fn a_tag_that_is_announced_too_early_is_found() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        sim.patch(
            "registries",
            "fleet",
            "charts",
            json!({ "spec": { "flavor": "zot", "webhookPath": "a", "webhookSecretRef": { "name": "a" } } }),
        )
        .await;
        pass(Duration::from_secs(1)).await;
        super::hint(
            &sim,
            solar_core::discovery::Hint::Pushed("component-descriptors/a.io/web".into(), "1.0.0".into()),
        )
        .await;
        user.simple("a.io/web", "1.0.0").await;
        sim.until("it is found", |sim| names(sim) == ["a-io-web-1-0-0"]).await;
    });
}

#[test]
fn a_hanging_scan_delays_no_push() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        for name in 0..30 {
            user.simple(&format!("a.io/{name}"), "1.0.0").await;
        }
        sim.store.set_faults(|it| {
            if it.operation == RegistryOperation::GetBlob { Fault::Hang } else { Fault::None }
        });
        scan(&sim, json!({})).await;
        install_target(&sim, "one", "charts");
        pass(Duration::from_secs(2)).await;
        assert!(Simulation::all_ready(&sim), "{}", sim.describe());
    });
}
