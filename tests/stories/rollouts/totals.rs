//! The totals of the page say what its cells say.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use solar_api::names::SIMULATE_LABEL;
use solar_explain::grid::Grid;
use solar_explain::standing::{Standing, Standings};
use solar_fleet::Source;
use test_support::fleet::{MOMENT, broken, command, edit, fleet, label, replicas, stages};
use test_support::scene::{object, pass};
use test_support::{Simulation, on_paused_time};

/// Returns the tiles that count a Target, as a reader of `namespace` sees them. Asserts that the cells give the same standings.
async fn tiles(sim: &Simulation, namespace: Option<&str>) -> String {
    let (source, now) = (Arc::new(Source::new(sim.client.clone(), namespace)), sim.running.app.clock.wall());
    source.list(&solar_page::kinds().collect::<Vec<_>>(), |_, _| ()).await;
    let (_, page) = solar_page::document(&source, "", &"/".parse().unwrap(), now).await;
    let snapshot = source.snapshot();
    let (grid, standings) = (Grid::new(&snapshot, now), Standings::new(&snapshot));
    for (name, state) in snapshot.shown_targets() {
        let cells = grid.row(name);
        assert_eq!(standings.get(name, &state, || &cells), Standing::of(&snapshot, &state, &cells), "{name}");
    }
    let tiles = page.split_once("class=\"tiles\">").unwrap().1.split_once("</div>").unwrap().0;
    let texts: Vec<_> =
        tiles.split('<').filter_map(|it| Some(it.split_once('>')?.1)).filter(|it| !it.is_empty()).collect();
    texts.chunks(2).filter(|it| it[0] != "0").map(|it| it.join(" ")).collect::<Vec<_>>().join(", ")
}

#[test]
fn the_tiles_count_each_target_by_its_worst_workload() {
    on_paused_time(|| async {
        let sim = fleet(&["c1", "p1", "p2"]).await;
        assert_eq!(tiles(&sim, None).await, "3 Current");
        assert_eq!(tiles(&sim, Some("fleet")).await, "3 Ready");

        label(&sim, "p2", SIMULATE_LABEL, "silent").await;
        edit(&sim, replicas(2)).await;
        assert_eq!(tiles(&sim, None).await, "1 Updating, 2 Current");
        label(&sim, "p2", SIMULATE_LABEL, "running").await;

        edit(&sim, stages(json!({}), json!({ "approval": "Manual" }))).await;
        edit(&sim, replicas(3)).await;
        assert_eq!(tiles(&sim, None).await, "2 Behind, 1 Current");
        assert_eq!(tiles(&sim, Some("fleet")).await, "2 Behind, 1 Ready");
        edit(&sim, broken(4)).await;
        assert_eq!(tiles(&sim, None).await, "1 Failed, 2 Behind");

        // The undo has begun, and the canary still crashes.
        edit(&sim, json!({ "values": { "simulatedFailure": null, "simulatedCrash": "boom" } })).await;
        pass(Duration::from_mins(1)).await;
        label(&sim, "c1", SIMULATE_LABEL, "silent").await;
        command(&sim, &["undo"]).await.unwrap();
        assert_eq!(tiles(&sim, None).await, "1 Failed, 2 Current");
        // The crash may be the cause of the silence, so it still counts.
        pass(Duration::from_mins(20)).await;
        assert_eq!(tiles(&sim, None).await, "1 Failed, 2 Current");

        label(&sim, "c1", SIMULATE_LABEL, "running").await;
        let spec = json!({ "renderRegistryRef": { "name": "charts" } });
        for name in ["empty", "agentless"] {
            sim.server.install(object("Target", "fleet", name, spec.clone())).unwrap();
        }
        let spec = json!({ "targetRef": { "name": "agentless" }, "releaseRef": { "name": "web" } });
        sim.server.install(object("ReleaseBinding", "fleet", "agentless-web", spec)).unwrap();
        pass(MOMENT).await;
        assert_eq!(tiles(&sim, None).await, "1 Not confirmed, 3 Current, 1 No Releases");
        sim.shut_down().await;
    });
}
