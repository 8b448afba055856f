//! `overrides` and `valuesFromTarget`.

use serde_json::json;
use solar_api::names::SIMULATE_LABEL;
use test_support::fleet::{MOMENT, counts, edit, fleet, label, reason, values};
use test_support::scene::{RELEASE, pass};
use test_support::{Simulation, on_paused_time};

fn versions(sim: &Simulation) -> Vec<u64> {
    sim.server.objects("Target").map(|it| it["status"]["bootstrapVersion"].as_u64().unwrap()).collect()
}

#[test]
fn targets_share_release_charts_and_an_edit_of_one_only_renders_what_it_affects() {
    on_paused_time(|| async {
        let sim = fleet(&["c-1", "c-2", "r-1"]).await;
        let overrides = json!([{ "targetSelector": { "matchLabels": { "ring": "c" } }, "values": { "replicaCount": 6 } }]);
        let rules = json!([
            { "from": "userdata.domain", "to": "ingress.host" },
            { "from": "labels.zone", "to": "replicaCount", "optional": true },
            { "from": "name", "to": "name" },
        ]);
        edit(&sim, json!({ "overrides": overrides, "valuesFromTarget": rules })).await;
        assert_eq!(
            values(&sim, "c-2"),
            json!({ "replicaCount": 6, "ingress": { "host": "c-2.example" }, "name": "c-2" })
        );
        assert_eq!((counts(&sim), reason(&sim, "Installed")), (vec![6, 6, 1], "UpToDate".into()));
        let charts = || sim.tags().into_iter().filter(|tag| tag.starts_with(RELEASE)).collect::<Vec<_>>();
        let (shared, before) = (charts(), versions(&sim));
        assert_eq!(shared.len(), 2, "{shared:?}");

        label(&sim, "c-1", "unused", "a").await;
        label(&sim, "c-2", "zone", "007").await;
        pass(MOMENT).await;
        assert_eq!(values(&sim, "c-2")["replicaCount"], "007");
        assert_eq!((charts(), versions(&sim)), (shared, vec![before[0], before[1] + 1, before[2]]));
        label(&sim, "c-1", "ring", "r").await;
        pass(MOMENT).await;
        assert_eq!(values(&sim, "c-1")["replicaCount"], 1);
    });
}

#[test]
fn a_missing_key_stops_only_its_target_and_a_wrong_path_changes_nothing() {
    on_paused_time(|| async {
        let sim = fleet(&["c-1", "r-1"]).await;
        label(&sim, "c-1", "zone", "a").await;
        let rules = |to| json!({ "values": { "replicaCount": 2 }, "valuesFromTarget": [{ "from": "labels.zone", "to": to }] });
        edit(&sim, rules("hosts[0]")).await;
        assert_eq!((counts(&sim), reason(&sim, "Stalled")), (vec![1, 1], "InvalidValues".into()));
        edit(&sim, rules("zone")).await;
        assert_eq!((counts(&sim), reason(&sim, "Ready")), (vec![2, 1], "Held".into()));
        let said = sim.condition("Target", "fleet", "r-1", "Ready").unwrap().2;
        assert!(said.contains("labels.zone, which Release fleet/web needs for zone, is missing"), "{said}");
        label(&sim, "r-1", "zone", "b").await;
        pass(MOMENT).await;
        assert_eq!(values(&sim, "r-1"), json!({ "replicaCount": 2, "zone": "b" }));
    });
}

#[test]
fn a_value_from_a_target_is_written_into_the_list_that_this_target_gets() {
    on_paused_time(|| async {
        let sim = fleet(&["c-1", "r-1", "x-1"]).await;
        let ingress = |hosts| json!({ "ingress": { "hosts": hosts } });
        let layer = |ring, hosts| json!({ "targetSelector": { "matchLabels": { "ring": ring } }, "values": ingress(hosts) });
        let spec = json!({
            "values": ingress(json!([{ "host": "none", "paths": ["/"] }, { "host": "second" }])),
            "overrides": [layer("c", json!([{ "paths": ["/canary"] }])), layer("x", json!([]))],
            "valuesFromTarget": [
                { "from": "userdata.domain", "to": "ingress.hosts[0].host" },
                { "from": "name", "to": "ingress.hosts[0].site.name" },
                { "from": "labels.none", "to": "ingress.hosts[1].host", "optional": true },
            ],
        });
        edit(&sim, spec).await;
        let hosts = |target| values(&sim, target)["ingress"]["hosts"].take();
        let own = |name, path| json!({ "host": format!("{name}.example"), "paths": [path], "site": { "name": name } });
        assert_eq!(hosts("c-1"), json!([own("c-1", "/canary")]));
        assert_eq!(hosts("r-1"), json!([own("r-1", "/"), { "host": "second" }]));
        assert_eq!(values(&sim, "x-1"), json!({ "replicaCount": 1 }));
        let said = sim.condition("Target", "fleet", "x-1", "Ready").unwrap().2;
        assert!(
            said.contains(r#"spec.valuesFromTarget[0].to "ingress.hosts[0].host" of Release fleet/web"#),
            "{said}"
        );

        edit(&sim, json!({ "values": ingress(json!([{ "paths": ["/new"] }, 2])), "overrides": null })).await;
        assert_eq!(hosts("x-1"), json!([own("x-1", "/new"), 2]));
        assert_eq!(reason(&sim, "Installed"), "UpToDate");
    });
}

#[test]
fn a_release_is_not_installed_while_a_cluster_has_other_values_from_its_target() {
    on_paused_time(|| async {
        let sim = fleet(&["c-1"]).await;
        for rules in [json!([{ "from": "name", "to": "name" }]), json!(null)] {
            label(&sim, "c-1", SIMULATE_LABEL, "silent").await;
            edit(&sim, json!({ "valuesFromTarget": rules })).await;
            assert_eq!(reason(&sim, "Installed"), "Installing", "{rules}");
            label(&sim, "c-1", SIMULATE_LABEL, "running").await;
            pass(MOMENT).await;
            assert_eq!(reason(&sim, "Installed"), "UpToDate");
        }
    });
}
