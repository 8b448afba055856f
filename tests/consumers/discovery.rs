//! The real Flux installs what discovery has found.

use oci_registry::Blob;
use serde_json::json;
use test_support::components::{chart, local, package, resource, values};
use test_support::fixtures::HOST;

use crate::consumers::story::{Story, WORKLOAD};

#[test]
fn plain_charts_and_local_blobs_of_both_kinds_are_installed() {
    let Some(story) = Story::new("discovered") else { return };
    story.publish(async |user| {
        let chart = chart("1.0.0", WORKLOAD);
        let (blob, template) = (package(&chart), Blob::new("origin: {{ .Component.Name }}\n", "text/plain"));
        let resources = [resource("chart", "helmChart", local(&blob)), values(&template)];
        user.component("layer", "1.0.0", &resources, &[blob, template]).await;
        user.index("index", "1.0.0", &chart).await;
    });
    story.edit("Registry", "charts", json!({ "scanInterval": "1h" }));
    story.create(
        "Component",
        "plain",
        json!({ "registry": HOST, "repository": "apps/app", "semver": "1.x" }),
    );
    for name in ["layer", "index", "plain"] {
        let version = json!({ "name": format!("{name}-1-0-0") });
        story.create_release(
            name,
            json!({ "uniqueName": name, "values": { "name": name, "message": "found" } }),
        );
        story.edit("Release", name, json!({ "componentVersionRef": version }));
        story.bind("edge", name);
    }
    story.controller.start();
    story.next_chart("edge");
    story.apply_bootstrap("edge", &json!({}));
    story.until_running(3, "found");
    assert_eq!(story.values("layer")["origin"], "layer");
}

#[test]
fn a_release_with_a_chart_gets_plain_names_follows_its_range_and_adopts_nothing() {
    let Some(story) = Story::new("shorthand") else { return };
    story.publish(async |user| user.chart("1.0.0", WORKLOAD).await);
    story.edit("Registry", "charts", json!({ "scanInterval": "1s" }));
    let release = |name: &str| {
        json!({
            "chart": { "url": format!("oci://{HOST}/charts/web"), "version": "1.x" },
            "targetSelector": {},
            "targetNamespace": story.apps(),
            "values": { "name": name, "message": "found" },
        })
    };
    story.create("Release", "shop", release("shop"));
    story.controller.start();
    story.next_chart("edge");
    story.apply_bootstrap("edge", &json!({}));
    story.until_running(1, "found");
    let workload = || story.get("HelmRelease", "bootstrap-web-web");
    let spec = workload()["spec"].take();
    assert_eq!(
        json!([spec["releaseName"], spec["storageNamespace"], spec["test"]["enable"]]),
        json!(["web", story.apps(), false])
    );

    story.publish(async |user| user.chart("1.1.0", WORKLOAD).await);
    story.until("the new version runs", || {
        workload()["status"]["history"][0]["chartVersion"].as_str().is_some_and(|it| it.starts_with("1.1.0"))
    });

    let labels = json!({ "owner": "helm", "name": "taken" });
    let metadata = json!({ "name": "sh.helm.release.v1.taken.v1", "labels": labels });
    let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata });
    story.send(http::Method::POST, &format!("/api/v1/namespaces/{}/secrets", story.apps()), &secret);
    let mut second = release("second");
    second["uniqueName"] = "taken".into();
    story.create("Release", "second", second);
    let releases = || story.items("/apis/helm.toolkit.fluxcd.io/v2/namespaces/shorthand/helmreleases");
    story.until("the installation is refused", || {
        releases().iter().any(|it| it["status"].to_string().contains("Set spec.helm.releaseName"))
    });
    assert!(releases().iter().all(|it| it["metadata"]["name"] != "bootstrap-taken-taken"));
}
