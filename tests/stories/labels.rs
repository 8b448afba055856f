//! `--inherit-labels`.

use serde_json::json;
use test_support::scene::{install_platform, is_ready, object};
use test_support::{Simulation, on_paused_time, options, test_servers};

#[test]
fn created_objects_have_the_named_labels_of_their_target_or_profile() {
    on_paused_time(|| async {
        let (server, store) = test_servers();
        let mut options = options();
        options.inherit_labels = vec!["team".into(), "absent".into()];
        let sim = Simulation::over(server, store, options);
        install_platform(&sim);
        for (kind, team, spec) in [
            ("Target", "edge", json!({ "renderRegistryRef": { "name": "charts" } })),
            ("Profile", "web", json!({ "releaseRef": { "name": "web" }, "targetSelector": {} })),
        ] {
            let mut owner = object(kind, "fleet", "one", spec);
            owner["metadata"]["labels"] = json!({ "team": team, "other": "stays" });
            sim.server.install(owner).unwrap();
        }
        sim.until("the Target is ready", |sim| is_ready(sim, "one")).await;
        for (kind, count, team) in [
            ("ReleaseBinding", 1, "web"),
            ("RenderTask", 2, "edge"),
            ("RenderBinding", 2, "edge"),
            ("RenderArtifact", 2, "edge"),
        ] {
            let labels: Vec<_> =
                sim.server.objects(kind).map(|it| it["metadata"]["labels"].clone()).collect();
            assert_eq!(labels, vec![json!({ "team": team }); count], "{kind}");
        }
        sim.shut_down().await;
    });
}
