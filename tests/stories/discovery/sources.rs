//! Registries and components as people have them.

use std::time::Duration;

use oci_embedded::{Fault, RegistryOperation};
use oci_registry::{Blob, Reference};
use serde_json::json;
use solar_controller::cli::dev::component::entry;
use solar_core::discovery::Hint;
use solar_core::naming::object::ObjectName;
use test_support::components::{artifact, chart, local, package, resource, values};
use test_support::scene::{object, pass};
use test_support::{REGISTRY, on_paused_time};

use super::{hint, names, next_scan, reason, result, scan, start, version};

#[test]
fn a_chart_in_an_index_is_pinned_by_its_own_digest() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        let kind = "application/vnd.oci.image.index.v1+json";
        let listed = |version| {
            entry(&Blob::new(chart(version, "").manifest().clone(), oci_registry::MANIFEST_MEDIA_TYPE))
        };
        user.chart("2.0.0", "").await;
        user.chart("3.0.0", "").await;
        for (tag, manifests) in
            [("2.0.0", vec![listed("2.0.0")]), ("3.0.0", vec![listed("2.0.0"), listed("3.0.0")])]
        {
            let index = Blob::new(
                json!({ "schemaVersion": 2, "mediaType": kind, "manifests": manifests }).to_string(),
                kind,
            );
            user.client
                .push_manifest(&user.endpoint, "charts/web", &Reference::tag(tag), &index, &[])
                .await
                .unwrap();
        }
        let spec = json!({ "registry": REGISTRY, "repository": "charts/web", "semver": ">=2" });
        sim.server.install(object("Component", "fleet", "shop", spec)).unwrap();
        pass(Duration::from_mins(11)).await;
        let pinned = format!("@{}", chart("2.0.0", "").digest());
        assert_eq!(version(&sim, "shop-2-0-0")["spec"]["resources"]["chart"]["tag"], pinned);
        let conditions =
            ["Available", "TagMoved"].map(|type_| reason(&sim, "ComponentVersion", "shop-2-0-0", type_));
        assert_eq!(conditions, ["DescriptorAvailable", ""]);
        let message = sim.condition("Component", "fleet", "shop", "Discovered").unwrap().2;
        assert!(message.contains("3.0.0: the tag is an index with 2 charts"), "{message}");
    });
}

#[test]
fn a_template_gets_pull_secrets_and_images_that_can_be_pulled_and_must_yield_values() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        let digest = format!("sha256:{}", "a".repeat(64));
        let access = json!({
            "type": "LocalBlob/v1", "mediaType": oci_registry::MANIFEST_MEDIA_TYPE, "localReference": digest, "referenceName": "team/web:2.5",
        });
        for (tag, text) in [
            ("1.0.0", "{{ with .OCIResources.image }}{ {{ .Tag }}: {{ pullSecretFor .Host }} }{{ end }}"),
            ("2.0.0", "a: {"),
        ] {
            let template = Blob::new(text, "text/plain");
            let mut marked = values(&template);
            marked["labels"][0]["name"] = "ext.ocm.software/helm.values-for".into();
            let chart = resource("chart", "helmChart", artifact("r.example/web:1.0.0"));
            user.component(
                "a.io/web",
                tag,
                &[chart, resource("image", "ociImage", access.clone()), marked],
                &[template],
            )
            .await;
        }
        scan(&sim, json!({ "targetPullSecretName": "pull" })).await;
        let resources = version(&sim, "a-io-web-1-0-0")["spec"]["resources"].take();
        assert_eq!(resources["image"]["tag"], format!("2.5@{digest}"));
        assert_eq!(resources["chart"]["helm"]["valuesTemplate"], format!("{{ 2.5@{digest}: pull }}"));
        assert_eq!(result(&sim)["skippedVersions"][0]["reason"], "InvalidValuesTemplate");
    });
}

#[test]
fn a_lost_copy_is_pushed_again_and_its_version_says_so_meanwhile() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        let blob = package(&chart("1.0.0", "local"));
        user.component(
            "a.io/web",
            "1.0.0",
            &[resource("chart", "helmChart", local(&blob))],
            std::slice::from_ref(&blob),
        )
        .await;
        scan(&sim, json!({})).await;
        let (name, repository) = ("a-io-web-1-0-0", "solar.components/fleet/chart-a-io-web");
        let tag = version(&sim, name)["spec"]["resources"]["chart"]["tag"].take();
        let copy = Reference::Digest(tag.as_str().unwrap()[1..].parse().unwrap());
        let conditions =
            || ["ChartAvailable", "Available"].map(|type_| reason(&sim, "ComponentVersion", name, type_));
        user.client.delete(&user.endpoint, repository, &copy).await.unwrap();
        let refused = |it: &oci_embedded::RequestInfo| it.operation == RegistryOperation::PutManifest;
        sim.store.set_faults(move |it| if refused(it) { Fault::status(403, "DENIED") } else { Fault::None });
        next_scan().await;
        assert_eq!(conditions(), ["CopyLost", "DescriptorAvailable"]);
        sim.store.clear_faults();
        next_scan().await;
        assert_eq!(conditions(), ["", "DescriptorAvailable"]);
        assert!(sim.store.manifest(repository, &copy).is_some());

        user.client.delete(&user.endpoint, repository, &copy).await.unwrap();
        scan(&sim, json!({ "discovery": { "semver": ">=2" } })).await;
        assert!(sim.store.manifest(repository, &copy).is_some(), "a version outside the range may be in use");

        let said = || sim.condition("Registry", "fleet", "charts", "Discovered").unwrap().2;
        sim.store.set_faults(move |it| {
            if it.repository == repository { Fault::status(403, "DENIED") } else { Fault::None }
        });
        next_scan().await;
        assert!(said().contains("The copy of version 1.0.0 is not confirmed"), "{}", said());
        sim.store.clear_faults();
        next_scan().await;
        assert!(!said().contains("not confirmed"), "{}", said());
    });
}

#[test]
fn a_hand_written_artifact_deletes_neither_a_descriptor_nor_a_copy() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        let places = [
            ("team/component-descriptors/a.io/web", "1.0.0"),
            ("component-descriptors/a.io/fleet/bootstrap-kit", "v0.0.1"),
            ("solar.components/other/chart-web", "v1-abc"),
            ("solar.components/fleet/chart-web", "content-abc"),
            ("solar.components/fleet/chart-web", "v1-abc"),
        ];
        for (number, (repository, tag)) in places.into_iter().enumerate() {
            user.client.push(&user.endpoint, repository, tag, &chart("1.0.0", tag)).await.unwrap();
            let spec = json!({ "baseURL": REGISTRY, "repository": repository, "tag": tag, "renderTaskRef": "a", "registryRef": { "name": "charts" } });
            sim.server.install(object("RenderArtifact", "fleet", &format!("mine-{number}"), spec)).unwrap();
        }
        pass(Duration::from_hours(2)).await;
        assert_eq!(sim.server.count("RenderArtifact"), 0);
        let left =
            places.map(|(repository, tag)| sim.store.manifest(repository, &Reference::tag(tag)).is_some());
        assert_eq!(left, [true, true, true, true, false]);
    });
}

#[test]
fn a_flood_of_events_for_missing_tags_hides_no_push() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        let repository = "component-descriptors/a.io/web";
        user.simple("a.io/web", "1.0.0").await;
        let webhook = json!({ "scanInterval": "1h", "flavor": "zot", "webhookPath": "a", "webhookSecretRef": { "name": "a" } });
        sim.patch("registries", "fleet", "charts", json!({ "spec": webhook })).await;
        pass(Duration::from_secs(5)).await;
        sim.store.set_faults(|_| Fault::Latency(Duration::from_millis(20)));
        let missing = (0..1_000).flat_map(|number| {
            [
                Hint::Pushed(repository.into(), format!("9.0.{number}")),
                Hint::Pushed(format!("{repository}-{number}"), "1.0.0".into()),
            ]
        });
        solar_controller::actors::discovery::deliver(
            &sim.running.app,
            &ObjectName::new("fleet", "charts"),
            missing,
        );
        pass(Duration::from_secs(1)).await;
        user.simple("a.io/web", "1.1.0").await;
        hint(&sim, Hint::Pushed(repository.into(), "1.1.0".into())).await;
        pass(Duration::from_secs(3)).await;
        assert_eq!(names(&sim), ["a-io-web-1-0-0", "a-io-web-1-1-0"]);

        let missing = (0..900).map(|number| Hint::Pushed(format!("{repository}-{number}"), "1.0.0".into()));
        solar_controller::actors::discovery::deliver(
            &sim.running.app,
            &ObjectName::new("fleet", "charts"),
            missing,
        );
        pass(Duration::from_secs(1)).await;
        user.simple("a.io/new", "1.0.0").await;
        hint(&sim, Hint::Pushed("component-descriptors/a.io/new".into(), "1.0.0".into())).await;
        pass(Duration::from_secs(1)).await;
        assert_eq!(names(&sim)[0], "a-io-new-1-0-0");
    });
}

#[test]
fn a_component_gets_more_memory_until_it_fits_or_is_skipped() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        for (tag, count) in [("1.0.0", 10_000), ("2.0.0", 100_000)] {
            let template = Blob::new(
                format!(r#"a: {{{{ len (fromJson (cat "[" (repeat {count} "0,") "0]")) }}}}"#),
                "text/plain",
            );
            let chart = resource("chart", "helmChart", artifact("r.example/web:1.0.0"));
            user.component("a.io/web", tag, &[chart, values(&template)], &[template]).await;
        }
        scan(&sim, json!({})).await;
        assert_eq!(
            version(&sim, "a-io-web-1-0-0")["spec"]["resources"]["chart"]["helm"]["valuesTemplate"],
            "a: 10001"
        );
        assert_eq!(result(&sim)["skippedVersions"][0]["reason"], "InvalidValuesTemplate");
        let registry = sim.server.get_object("Registry", "fleet", "charts").unwrap();
        assert!(!registry["metadata"].to_string().contains("interrupted."), "no note stays: {registry}");
    });
}
