//! OCM components.

use std::time::Duration;

use oci_embedded::{Fault, RegistryOperation};
use oci_registry::{Blob, Reference};
use serde_json::{Value, json};
use solar_api::names::{
    AVAILABILITY_RECHECK_ANNOTATION, COMPONENT_LABEL, DIGEST_LABEL, RECONCILE_ANNOTATION,
};
use solar_core::discovery::Hint;
use test_support::components::{artifact, chart, local, package, resource, values};
use test_support::scene::{Traffic, install_target, kill_and_start, object, pass};
use test_support::{REGISTRY, Simulation, on_paused_time, options};

use super::{discovering, hint, names, next_scan, reason, result, scan, start, version};

const WEB: &str = "component-descriptors/acme.example/web";

#[test]
fn a_pushed_component_is_pinned_available_and_released() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        let template = Blob::new("image: {{ .OCIResources.image }}\n", "text/plain");
        let resources = [
            resource(
                "chart",
                "helmChart",
                json!({ "type": "relativeOciReference", "reference": "charts/web:1.0.0" }),
            ),
            resource("image", "ociImage", artifact("images.example/web:7")),
            values(&template),
        ];
        let digest = user
            .component("team/component-descriptors/acme.example/web", "v1.0.0+b", &resources, &[template])
            .await;
        let traffic = Traffic::with_faults(&sim, |_| Fault::None);
        scan(&sim, json!({})).await;
        let name = "acme-example-web-v1-0-0-b";
        let helm = json!({ "name": "web", "version": "1.0.0", "appVersion": "7", "valuesTemplate": "image: images.example/web:7\n" });
        let pinned = format!("@{}", chart("1.0.0", "").digest());
        assert_eq!(
            version(&sim, name)["spec"],
            json!({
                "componentRef": { "name": "acme-example-web" },
                "tag": "v1.0.0+b",
                "resources": {
                    "chart": { "repository": format!("{REGISTRY}/charts/web"), "insecure": true, "tag": pinned, "helm": helm },
                    "image": { "repository": "images.example/web", "insecure": false, "tag": "7" },
                },
                "entrypoint": { "resourceName": "chart", "type": "helm" },
                "registry": REGISTRY, "namespace": "team", "componentName": "acme.example/web", "digest": digest,
            })
        );
        assert_eq!(
            sim.server.get_object("Component", "fleet", "acme-example-web").unwrap()["spec"],
            json!({ "scheme": "http", "registry": REGISTRY, "repository": "team/acme.example/web" })
        );
        assert_eq!(reason(&sim, "ComponentVersion", name, "Available"), "DescriptorAvailable");
        assert!(traffic.seen().iter().all(|seen| seen.info.host == REGISTRY));
        sim.patch("releases", "fleet", "web", json!({ "spec": { "componentVersionRef": { "name": name } } }))
            .await;
        install_target(&sim, "one", "charts");
        sim.until("the Target is ready", Simulation::all_ready).await;
    });
}

#[test]
fn a_second_scan_writes_nothing_and_downloads_no_blob_even_after_a_restart() {
    on_paused_time(|| async {
        let (mut sim, user) = start().await;
        for patch in 0..40 {
            user.simple("acme.example/web", &format!("1.0.{patch}")).await;
        }
        user.layer(WEB, "2.0.0", b"broken".to_vec(), &[]).await;
        scan(&sim, json!({})).await;
        assert_eq!((&result(&sim)["versions"], &result(&sim)["skipped"]), (&json!(40), &json!(1)));
        let counts =
            |sim: &Simulation| (sim.server.resource_version(), sim.store.count(RegistryOperation::GetBlob));
        let (before, lists) = (counts(&sim), sim.store.count(RegistryOperation::Catalog));
        next_scan().await;
        assert!(sim.store.count(RegistryOperation::Catalog) > lists);
        assert_eq!(counts(&sim), before);
        kill_and_start(&mut sim, "controller", "second", discovering());
        next_scan().await;
        // Only the config and the layer of the broken version are read again.
        assert!(
            counts(&sim).0 == before.0 && counts(&sim).1 <= before.1 + 4,
            "{before:?} {:?}",
            counts(&sim)
        );
        let first = result(&sim)["lastScanTime"].take();
        pass(Duration::from_mins(62)).await;
        assert_ne!(result(&sim)["lastScanTime"], first);
    });
}

#[test]
fn nothing_is_scanned_without_the_flag() {
    on_paused_time(|| async {
        let (mut sim, user) = start().await;
        kill_and_start(&mut sim, "controller", "second", options());
        user.simple("acme.example/web", "1.0.0").await;
        scan(&sim, json!({})).await;
        assert_eq!(
            (names(&sim).len(), sim.store.count(RegistryOperation::Catalog), result(&sim)),
            (0, 0, Value::Null)
        );
    });
}

#[test]
fn filters_and_lists_select_the_versions() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        for (name, tag) in [
            ("a.io/web", "1.0.0"),
            ("a.io/web", "2.0.0"),
            ("a.io/web", "latest"),
            ("a.io/test", "1.0.0"),
            ("b.io/db", "1.1.0"),
        ] {
            user.simple(name, tag).await;
        }
        scan(&sim, json!({ "discovery": { "semver": "one" } })).await;
        assert_eq!(reason(&sim, "Registry", "charts", "Discovered"), "InvalidSpec");
        scan(&sim, json!({ "discovery": { "include": ["a.io/*"], "exclude": ["*/test"], "semver": "1.x" } }))
            .await;
        assert_eq!(names(&sim), ["a-io-web-1-0-0"]);
        sim.store.set_faults(|it| {
            if it.operation == RegistryOperation::Catalog {
                Fault::status(404, "NOT_FOUND")
            } else {
                Fault::None
            }
        });
        next_scan().await;
        let (_, failed, message) = sim.condition("Registry", "fleet", "charts", "Discovered").unwrap();
        assert!(failed == "ScanFailed" && message.contains("spec.discovery.components"), "{message}");
        scan(&sim, json!({ "discovery": { "include": null, "components": ["b.io/db"] } })).await;
        assert_eq!(names(&sim), ["a-io-web-1-0-0", "b-io-db-1-1-0"]);
        assert_eq!(reason(&sim, "Registry", "charts", "Discovered"), "Scanned");
        sim.patch(
            "registries",
            "fleet",
            "charts",
            json!({ "spec": { "discovery": null, "scanInterval": null } }),
        )
        .await;
        next_scan().await;
        assert_eq!(
            (result(&sim), reason(&sim, "Registry", "charts", "Discovered"), names(&sim).len()),
            (Value::Null, String::new(), 2)
        );
    });
}

#[test]
fn charts_that_are_local_blobs_get_an_address_that_flux_can_pull() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        let blob = package(&chart("1.0.0", "local"));
        user.component(
            "a.io/layer",
            "1.0.0",
            &[resource("chart", "helmChart", local(&blob))],
            std::slice::from_ref(&blob),
        )
        .await;
        user.index("a.io/index", "1.0.0", &chart("1.0.0", "local")).await;
        scan(&sim, json!({})).await;
        for (name, repository) in [
            ("a-io-layer-1-0-0", "solar.components/fleet/chart-a-io-layer"),
            ("a-io-index-1-0-0", "component-descriptors/a.io/index"),
        ] {
            let chart = &version(&sim, name)["spec"]["resources"]["chart"];
            assert_eq!(
                (&chart["repository"], &chart["helm"]["name"]),
                (&json!(format!("{REGISTRY}/{repository}")), &json!("web"))
            );
            let digest = Reference::Digest(chart["tag"].as_str().unwrap()[1..].parse().unwrap());
            let manifest = sim.store.manifest(repository, &digest).unwrap();
            assert_eq!(oci_registry::chart_layer(&manifest).unwrap().0, blob.digest);
            assert_eq!(reason(&sim, "ComponentVersion", name, "Available"), "DescriptorAvailable");
        }
    });
}

#[test]
fn a_chart_on_another_host_is_pinned_by_the_descriptor_and_never_fetched() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        let mut foreign = resource("chart", "helmChart", artifact("other.example/charts/db:2.0.0"));
        foreign["digest"] =
            json!({ "normalisationAlgorithm": "ociArtifactDigest/v1", "value": "a".repeat(64) });
        user.component("a.io/db", "1.0.0", &[foreign], &[]).await;
        sim.server
            .install(object("Registry", "platform", "other", json!({ "hostname": "other.example" })))
            .unwrap();
        let traffic = Traffic::with_faults(&sim, |_| Fault::None);
        scan(&sim, json!({})).await;
        let chart = &version(&sim, "a-io-db-1-0-0")["spec"]["resources"]["chart"];
        assert_eq!(
            (&chart["tag"], &chart["helm"]),
            (&json!(format!("@sha256:{}", "a".repeat(64))), &json!({ "name": "db", "version": "2.0.0" }))
        );
        assert!(traffic.seen().iter().all(|seen| seen.info.host == REGISTRY));
    });
}

#[test]
fn a_moved_or_deleted_tag_never_changes_or_deletes_its_version() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        let (name, digest) = ("acme-example-web-1-0-0", user.simple("acme.example/web", "1.0.0").await);
        scan(&sim, json!({})).await;
        let spec = version(&sim, name)["spec"].take();
        user.layer(WEB, "1.0.0", b"other".to_vec(), &[]).await;
        next_scan().await;
        assert_eq!(
            (reason(&sim, "ComponentVersion", name, "TagMoved"), &result(&sim)["moved"]),
            ("DigestKept".into(), &json!(1))
        );
        user.simple("acme.example/web", "1.0.0").await;
        next_scan().await;
        assert_eq!(reason(&sim, "ComponentVersion", name, "TagMoved"), "");

        let recheck =
            || version(&sim, name)["metadata"]["annotations"][AVAILABILITY_RECHECK_ANNOTATION].take();
        hint(&sim, Hint::Deleted(WEB.into())).await;
        assert_eq!(recheck(), Value::Null, "the event was forged");
        user.client.delete(&user.endpoint, WEB, &Reference::Digest(digest.parse().unwrap())).await.unwrap();
        sim.store.set_faults(|_| oci_embedded::Fault::Status {
            status: 403,
            code: "DENIED",
            retry_after: None,
        });
        hint(&sim, Hint::Deleted(WEB.into())).await;
        sim.store.clear_faults();
        next_scan().await;
        assert_eq!(reason(&sim, "ComponentVersion", name, "Available"), "DescriptorMissingPending");
        let first = recheck();
        hint(&sim, Hint::Deleted(WEB.into())).await;
        next_scan().await;
        assert!(first.is_string() && recheck() == first && version(&sim, name)["spec"] == spec);
    });
}

#[test]
fn solars_objects_are_completed_and_those_of_users_stay_as_they_are() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        let component = json!({ "scheme": "http", "registry": REGISTRY, "repository": "team/a.io/web" });
        sim.server.install(object("Component", "fleet", "a-io-web", component)).unwrap();
        let mut digests = Vec::new();
        for (name, tag, label) in [
            ("a-io-web-1-0-0", "1.0.0", Some("")),
            ("a-io-web-2-0-0", "2.0.0", Some("0123")),
            ("mine", "3.0.0", None),
        ] {
            digests.push(user.simple("team/component-descriptors/a.io/web", tag).await);
            let mut spec = version(&sim, "web-1")["spec"].take();
            (spec["componentRef"]["name"], spec["tag"]) = (json!("a-io-web"), json!(tag));
            let mut existing = object("ComponentVersion", "fleet", name, spec);
            existing["metadata"]["labels"] =
                label.map_or(json!({}), |it| json!({ COMPONENT_LABEL: "a-io-web", DIGEST_LABEL: it }));
            sim.server.install(existing).unwrap();
        }
        scan(&sim, json!({})).await;
        assert_eq!(names(&sim), ["a-io-web-1-0-0", "a-io-web-2-0-0", "mine"]);
        let completed = version(&sim, "a-io-web-1-0-0")["spec"].take();
        assert_eq!(
            (&completed["digest"], &completed["resources"]),
            (&json!(digests[0]), &version(&sim, "web-1")["spec"]["resources"])
        );
        assert_eq!(reason(&sim, "ComponentVersion", "a-io-web-1-0-0", "Available"), "DescriptorAvailable");
        assert_eq!(reason(&sim, "ComponentVersion", "a-io-web-2-0-0", "TagMoved"), "DigestKept");
        assert!(
            ["a-io-web-2-0-0", "mine"].iter().all(|name| version(&sim, name)["metadata"]["generation"] == 1)
        );
    });
}

#[test]
fn a_version_without_a_component_is_checked_and_released_and_not_discovered_again() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        let digest = user.simple("team/component-descriptors/a.io/web", "1.0.0").await;
        let mut spec = version(&sim, "web-1")["spec"].take();
        let own = json!({
            "componentRef": null, "componentName": "a.io/web", "scheme": "http", "registry": REGISTRY,
            "repository": "team/a.io/web", "digest": digest,
        });
        json_patch::merge(&mut spec, &own);
        sim.server.install(object("ComponentVersion", "fleet", "a-io-web-1-0-0", spec)).unwrap();
        let change = json!({ "spec": { "componentVersionRef": { "name": "a-io-web-1-0-0" } } });
        sim.patch("releases", "fleet", "web", change).await;
        test_support::scene::install_target(&sim, "one", "charts");
        sim.until("the version is available and delivered", |sim| {
            let available = sim.condition("ComponentVersion", "fleet", "a-io-web-1-0-0", "Available");
            sim.all_ready() && available.is_some_and(|(status, ..)| status == "True")
        })
        .await;
        let task = sim.server.objects("RenderTask").find(|it| it["spec"]["type"] == "release").unwrap();
        assert_eq!(task["spec"]["release"]["input"]["component"]["name"], "a-io-web");
        scan(&sim, json!({})).await;
        assert_eq!(names(&sim), ["a-io-web-1-0-0"]);
        assert_eq!(version(&sim, "a-io-web-1-0-0")["metadata"]["generation"], 1);
    });
}

#[test]
fn versions_whose_names_collide_each_get_an_object_of_their_own() {
    on_paused_time(|| async {
        let (mut sim, user) = start().await;
        let long = format!("a.io/{}", "x".repeat(80));
        for (name, tag) in [
            ("a/component-descriptors/web", "1.0.0"),
            ("b/component-descriptors/web", "1.0.0"),
            (&long, "1.0.0"),
            (&long, "1.0.1"),
        ] {
            user.simple(name, tag).await;
        }
        scan(&sim, json!({})).await;
        let first = names(&sim);
        kill_and_start(&mut sim, "controller", "second", discovering());
        next_scan().await;
        assert_eq!((first.len(), names(&sim), sim.server.count("Component")), (4, first.clone(), 4));
        assert!(
            first
                .iter()
                .all(|name| reason(&sim, "ComponentVersion", name, "Available") == "DescriptorAvailable")
        );
        assert_eq!(
            sim.server.get_object("Component", "fleet", "web").unwrap()["spec"]["registry"],
            "ghcr.io"
        );
    });
}

#[test]
fn webhooks_are_coalesced_and_overtake_a_slow_scan() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        let webhook =
            json!({ "flavor": "zot", "webhookPath": "in", "webhookSecretRef": { "name": "token" } });
        sim.patch("registries", "fleet", "charts", json!({ "spec": webhook })).await;
        for patch in 0..100 {
            user.simple("a.io/slow", &format!("1.0.{patch}")).await;
        }
        user.simple("acme.example/web", "1.0.0").await;
        next_scan().await;
        assert_eq!(
            (names(&sim).len(), reason(&sim, "Registry", "charts", "Discovered")),
            (0, "AwaitingWebhook".into())
        );
        let slow = |it: &oci_embedded::RequestInfo| {
            if it.repository.ends_with("slow") {
                Fault::Latency(Duration::from_millis(100))
            } else {
                Fault::None
            }
        };
        let traffic = Traffic::with_faults(&sim, slow);
        sim.patch(
            "registries",
            "fleet",
            "charts",
            json!({ "metadata": { "annotations": { RECONCILE_ANNOTATION: "now" } } }),
        )
        .await;
        pass(Duration::from_millis(500)).await;
        for _ in 0..3 {
            hint(&sim, Hint::Pushed(WEB.into(), "1.0.0".into())).await;
            hint(&sim, Hint::Pushed("fleet/bootstrap-one".into(), "1.0.0".into())).await;
        }
        assert!(
            names(&sim).contains(&"acme-example-web-1-0-0".to_owned()) && names(&sim).len() < 60,
            "{:?}",
            names(&sim)
        );
        let lists = traffic.seen().into_iter().filter(|it| {
            it.info.operation == RegistryOperation::Tags && !it.info.repository.ends_with("slow")
        });
        assert!(lists.count() < 3);
        next_scan().await;
        assert_eq!(names(&sim).len(), 101);
    });
}
