//! Releases with `chart` and `targetSelector`, without `--discovery`.

use std::time::Duration;

use oci_registry::{Credentials, Endpoint};
use serde_json::{Value, json};
use solar_api::names::SIMULATE_LABEL;
use test_support::components::Publisher;
use test_support::fleet::{
    MOMENT, command, counts, edit, fleet, label, lose_status, reason, release, replicas, stages,
};
use test_support::scene::{HERE, object, pass};
use test_support::{REGISTRY, Simulation, on_paused_time};

pub(super) const SCAN: Duration = Duration::from_mins(11);
pub(super) const TARGETS: [&str; 2] = ["c-1", "r-1"];

pub(super) fn user(sim: &Simulation) -> Publisher {
    let login = Credentials::Basic { username: "solar".into(), password: "solar-dev".into() };
    Publisher {
        client: sim.store.client("user"),
        endpoint: Endpoint::anonymous(REGISTRY, true).with_credentials(login),
    }
}

pub(super) fn chart(version: &str) -> Value {
    json!({ "chart": { "url": format!("oci://{REGISTRY}/charts/web"), "version": version }, "componentVersionRef": null })
}

/// The entry of a workload in the newest bootstrap chart of a Target, and the input of its release chart.
fn delivered(sim: &Simulation, target: &str, name: &str) -> (Value, Value) {
    let url = sim.server.get_object("Target", "fleet", target).unwrap()["status"]["chartURL"].take();
    let task = |address: &str| {
        let mut specs = sim.server.objects("RenderTask").map(|it| it["spec"].clone());
        let text = |it: &Value| it.as_str().unwrap().to_owned();
        specs
            .find(|it| address.ends_with(&format!("{}:{}", text(&it["repository"]), text(&it["tag"]))))
            .unwrap_or_default()
    };
    let entry = task(url.as_str().unwrap())["bootstrap"]["input"]["releases"][name].clone();
    let address = ["repository", "tag"].map(|key| entry[key].as_str().unwrap_or_default()).join(":");
    (entry, task(&address)["release"].clone())
}

pub(super) fn versions(sim: &Simulation) -> [Value; 2] {
    TARGETS.map(|it| delivered(sim, it, "web").1["input"]["resources"]["chart"]["helm"]["version"].clone())
}

fn resolved(sim: &Simulation) -> (String, String) {
    let (_, reason, message) = sim.condition("Release", "fleet", "web", "ComponentVersionResolved").unwrap();
    (reason, message)
}

#[test]
fn a_range_follows_good_versions_and_leaves_a_bad_one_at_the_canary() {
    on_paused_time(|| async {
        let sim = fleet(&TARGETS).await;
        let (user, identity) = (user(&sim), delivered(&sim, "c-1", "web").0["identity"].take());
        for version in ["0.9.0", "1.0.0", "1.1.0", "2.0.0"] {
            user.chart(version, "").await;
        }
        edit(&sim, chart("1.x")).await;
        edit(&sim, stages(json!({ "soak": "10s" }), json!({}))).await;
        assert_eq!(versions(&sim), ["1.1.0", "1.1.0"]);
        assert_eq!(
            delivered(&sim, "c-1", "web").0["identity"],
            identity,
            "a running workload keeps its names"
        );
        assert_eq!(sim.server.objects("ComponentVersion").count(), 2, "the platform's own, and the highest");

        user.chart("1.2.0", "").await;
        pass(SCAN).await;
        assert_eq!(
            (versions(&sim), reason(&sim, "Ready")),
            (["1.2.0", "1.2.0"].map(Value::from), "Ready".into())
        );
        sim.store.remove_tag("charts/web", "1.2.0");
        lose_status(&sim).await;
        pass(SCAN).await;
        assert_eq!(release(&sim)["status"]["chart"]["version"], "1.2.0");

        label(&sim, "c-1", SIMULATE_LABEL, "failing").await;
        user.chart("1.3.0", "").await;
        pass(SCAN).await;
        assert_eq!(versions(&sim), ["1.3.0", "1.2.0"]);
        assert_eq!(reason(&sim, "RolledOut"), "BudgetExceeded");
        label(&sim, "c-1", SIMULATE_LABEL, "silent").await;
        command(&sim, &["undo"]).await.unwrap();
        label(&sim, "c-1", SIMULATE_LABEL, "running").await;
        pass(SCAN).await;
        assert_eq!(
            (versions(&sim), reason(&sim, "RolledOut")),
            (["1.2.0", "1.2.0"].map(Value::from), "Withdrawn".into())
        );

        for count in 2..9 {
            edit(&sim, replicas(count)).await;
            pass(MOMENT).await;
        }
        assert_eq!((versions(&sim), counts(&sim)), (["1.2.0", "1.2.0"].map(Value::from), vec![8, 8]));
        assert_eq!(reason(&sim, "Following"), "VersionGone");
        assert_eq!(release(&sim)["status"]["chart"]["withdrawnVersions"][0]["version"], "1.3.0");
        user.chart("1.4.0", "").await;
        pass(SCAN).await;
        assert_eq!(versions(&sim), ["1.4.0", "1.4.0"]);

        command(&sim, &["undo"]).await.unwrap();
        pass(MOMENT).await;
        assert_eq!(versions(&sim), ["1.2.0", "1.2.0"]);
        assert_eq!(release(&sim)["spec"]["chart"]["version"], "1.x");
    });
}

#[test]
fn a_chart_without_a_version_names_the_cause_and_changes_nothing() {
    on_paused_time(|| async {
        let sim = fleet(&TARGETS).await;
        user(&sim).chart("1.0.0", "").await;
        edit(&sim, chart("1.0.0")).await;
        let tags = sim.tags();
        for (field, value, expected, said) in [
            (
                "version",
                "9.x",
                "LookupFailed",
                "has no version 9.x: check spec.chart. Outside the range: 1.0.0",
            ),
            ("version", "newest", "InvalidChart", "spec.chart.version"),
            ("url", "oci://other.example/web", "LookupFailed", "create one with the hostname other.example"),
        ] {
            let mut spec = chart("1.0.0");
            (spec["chart"][field], spec["values"]) = (value.into(), json!({ "replicaCount": 2 }));
            edit(&sim, spec).await;
            let (reason, message) = resolved(&sim);
            assert!(reason == expected && message.contains(said), "{reason}: {message}");
            assert_eq!(sim.tags(), tags);
        }
        edit(&sim, chart("1.0.0")).await;
        assert_eq!(counts(&sim), [2, 2]);
        assert_eq!(sim.server.objects("Component").count(), 2, "that of the wrong address is gone");
    });
}

#[test]
fn one_release_binds_by_labels_with_plain_names_and_leaves_nothing_behind() {
    on_paused_time(|| async {
        let sim = fleet(&TARGETS).await;
        user(&sim).chart("1.0.0", "").await;
        let spec = json!({
            "chart": chart("1.x")["chart"], "uniqueName": "shop", "targetNamespace": "sales", "maxUninstalls": 2,
            "targetSelector": { "matchLabels": { "ring": "c" } },
        });
        sim.server.install(object("Release", "fleet", "shop", spec)).unwrap();
        pass(MOMENT).await;
        let (entry, input) = delivered(&sim, "c-1", "shop");
        let expected = json!({ "releaseName": "shop", "storageNamespace": "sales", "test": false });
        assert_eq!(
            (&input["settings"]["helm"], &input["settings"]["neverAdopts"]),
            (&expected, &json!(true)),
            "{input}"
        );
        assert_eq!(delivered(&sim, "r-1", "shop").0, Value::Null);

        let patch = async |spec: Value| {
            sim.patch("releases", "fleet", "shop", json!({ "spec": spec })).await;
            pass(Duration::from_mins(5)).await;
            sim.condition("Release", "fleet", "shop", "Ready").unwrap().1
        };
        assert_eq!(
            patch(json!({ "targetSelector": { "matchLabels": { "ring": "typo" } } })).await,
            "NoTargetSelected"
        );
        assert_eq!(delivered(&sim, "c-1", "shop").0["identity"], entry["identity"]);
        assert_eq!(patch(json!({ "targetSelector": { "matchLabels": null } })).await, "Ready");
        assert_ne!(delivered(&sim, "r-1", "shop").0, Value::Null);
        assert_eq!(
            patch(json!({ "chart": null, "componentVersionRef": { "name": "web-1" } })).await,
            "Ready"
        );
        assert_eq!(delivered(&sim, "c-1", "shop").0["identity"], entry["identity"]);
        assert_eq!(delivered(&sim, "c-1", "shop").1["input"]["resources"]["chart"]["tag"], "1.0.0");
        patch(json!({ "chart": chart("1.x")["chart"], "componentVersionRef": null })).await;

        sim.delete(&format!("{HERE}/releases/shop")).await;
        pass(Duration::from_mins(5)).await;
        assert_eq!(delivered(&sim, "c-1", "shop").0, Value::Null);
        let left =
            ["Release", "Profile", "Component", "ComponentVersion"].map(|it| sim.server.objects(it).count());
        assert_eq!(left, [1, 0, 1, 1]);
    });
}

#[test]
fn a_new_release_whose_selector_matches_nothing_says_so_until_a_target_matches() {
    on_paused_time(|| async {
        let sim = fleet(&TARGETS).await;
        let spec = json!({
            "componentVersionRef": { "name": "web-1" }, "uniqueName": "shop", "targetNamespace": "sales",
            "targetSelector": { "matchLabels": { "shop": "yes" } },
        });
        sim.server.install(object("Release", "fleet", "shop", spec)).unwrap();
        pass(MOMENT).await;
        let said = || sim.condition("Release", "fleet", "shop", "TargetsBound").unwrap().2;
        assert!(said().starts_with("No Target is bound"), "{}", said());
        label(&sim, "c-1", "shop", "yes").await;
        pass(MOMENT).await;
        assert_eq!(said(), "The selected Targets are bound");
    });
}
