//! Plain Helm charts.

use std::time::Duration;

use oci_registry::{Blob, Reference};
use serde_json::json;
use solar_core::discovery::Hint;
use test_support::components::{Publisher, artifact, chart, resource};
use test_support::scene::{object, pass};
use test_support::{REGISTRY, on_paused_time};

use super::{hint, names, reason, result, scan, start, version};

#[test]
fn each_tag_in_the_range_gets_a_version_whose_chart_is_checked() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        let digest = user.chart("1.1.0+b", "").await;
        user.chart("1.2.0-rc.1", "").await;
        user.chart("2.0.0", "").await;
        user.chart("latest", "").await;
        let spec = json!({ "registry": "other.example", "repository": "charts/web", "semver": "1.x" });
        sim.server.install(object("Component", "fleet", "shop", spec)).unwrap();
        pass(Duration::from_secs(1)).await;
        assert_eq!(reason(&sim, "Component", "shop", "Discovered"), "RegistryNotConfigured");
        sim.patch(
            "components",
            "fleet",
            "shop",
            json!({ "spec": { "registry": REGISTRY, "semver": "9.x" } }),
        )
        .await;
        pass(Duration::from_secs(1)).await;
        assert_eq!(reason(&sim, "Component", "shop", "Discovered"), "NoVersions");
        sim.patch("components", "fleet", "shop", json!({ "spec": { "semver": "1.x" } })).await;
        pass(Duration::from_secs(1)).await;
        assert_eq!(names(&sim), ["shop-1-0-0", "shop-1-1-0-b"]);
        let spec = version(&sim, "shop-1-1-0-b")["spec"].take();
        assert_eq!(
            (&spec["tag"], &spec["resources"]["chart"]["tag"]),
            (&json!("1.1.0+b"), &json!(format!("@{digest}")))
        );
        assert_eq!(reason(&sim, "ComponentVersion", "shop-1-1-0-b", "Available"), "DescriptorAvailable");
        assert_eq!(
            sim.condition("Component", "fleet", "shop", "Discovered").unwrap().2,
            "Versions: 2 found, 0 skipped. Outside the range: 2.0.0, 1.2.0-rc.1. Not versions: latest"
        );

        user.chart("1.3.0", "").await;
        hint(&sim, Hint::Pushed("charts/web".into(), "1.3.0".into())).await;
        assert_eq!(names(&sim).len(), 3);
        user.client
            .delete(&user.endpoint, "charts/web", &Reference::Digest(digest.parse().unwrap()))
            .await
            .unwrap();
        hint(&sim, Hint::Deleted("charts/web".into())).await;
        assert_eq!(reason(&sim, "ComponentVersion", "shop-1-1-0-b", "Available"), "DescriptorMissingPending");
        user.chart("1.4.0", "").await;
        user.chart("1.0.0", "moved").await;
        pass(Duration::from_mins(11)).await;
        assert_eq!(
            (names(&sim).len(), reason(&sim, "ComponentVersion", "shop-1-0-0", "TagMoved")),
            (4, "DigestKept".into())
        );
    });
}

/// Pushes a chart with layers of these types.
async fn push_with_layers(user: &Publisher, version: &str, types: &[&str]) {
    let chart = chart(version, "");
    user.chart(version, "").await;
    let mut manifest: serde_json::Value = serde_json::from_slice(chart.manifest()).unwrap();
    let layer = manifest["layers"][0].take();
    let typed = |kind| json!({ "mediaType": kind, "digest": layer["digest"], "size": layer["size"] });
    manifest["layers"] = types.iter().map(typed).collect();
    let (manifest, tag) =
        (Blob::new(manifest.to_string(), oci_registry::MANIFEST_MEDIA_TYPE), Reference::tag(version));
    user.client.push_manifest(&user.endpoint, "charts/web", &tag, &manifest, &[]).await.unwrap();
}

#[test]
fn a_chart_with_the_old_layer_type_is_skipped_with_the_reason_and_an_existing_version_stays() {
    on_paused_time(|| async {
        let (sim, user) = start().await;
        let (old, said) = (["application/tar+gzip"], "push it again with Helm 3.7");
        let signed = ["provenance.v1.prov", "content.v1.tar+gzip"]
            .map(|it| format!("application/vnd.cncf.helm.chart.{it}"));
        push_with_layers(&user, "1.1.0", &[&signed[0], &signed[1]]).await;
        push_with_layers(&user, "1.2.0", &old).await;
        let spec = json!({ "registry": REGISTRY, "repository": "charts/web", "semver": "1.x" });
        sim.server.install(object("Component", "fleet", "shop", spec)).unwrap();
        pass(Duration::from_secs(5)).await;
        let status = sim.server.get_object("Component", "fleet", "shop").unwrap()["status"].to_string();
        assert!(status.contains(said), "{status}");

        push_with_layers(&user, "1.0.0", &old).await;
        pass(Duration::from_mins(11)).await;
        let address = artifact(&format!("{REGISTRY}/charts/web:1.2.0"));
        user.component("acme.org/old", "1.0.0", &[resource("chart", "helmChart", address)], &[]).await;
        scan(&sim, json!({})).await;
        assert!(result(&sim).to_string().contains(said), "{}", result(&sim));
        assert_eq!(names(&sim), ["shop-1-0-0", "shop-1-1-0"]);
    });
}
