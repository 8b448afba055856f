//! The real Flux installs what discovery has found.

use oci_registry::Blob;
use serde_json::json;

use crate::components::{chart, local, package, resource, values};
use crate::fixtures::HOST;
use crate::story::{Story, WORKLOAD};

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
