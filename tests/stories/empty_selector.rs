//! A Profile whose selector has no requirement.

use serde_json::json;
use test_support::scene::{object, ready};
use test_support::{Simulation, on_paused_time};

#[test]
fn a_profile_says_that_its_empty_selector_selects_all_targets() {
    on_paused_time(|| async {
        let sim = ready().await;
        let spec = json!({ "releaseRef": { "name": "web" }, "targetSelector": { "matchLabels": {} } });
        sim.server.install(object("Profile", "fleet", "all", spec)).unwrap();
        let reason = |sim: &Simulation, type_| sim.condition("Profile", "fleet", "all", type_).map(|it| it.1);
        sim.until("it says so", |sim| reason(sim, "EmptySelector").as_deref() == Some("AllTargets")).await;
        assert_eq!(reason(&sim, "Ready").as_deref(), Some("Bound"));
        sim.patch(
            "profiles",
            "fleet",
            "all",
            json!({ "spec": { "targetSelector": { "matchLabels": { "a": "b" } } } }),
        )
        .await;
        sim.until("the condition is gone", |sim| reason(sim, "EmptySelector").is_none()).await;
        sim.shut_down().await;
    });
}
