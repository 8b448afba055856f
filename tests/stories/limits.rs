//! Input that exceeds a limit.

use std::time::Duration;

use kube_embedded::Verb;
use serde_json::json;
use test_support::on_paused_time;
use test_support::scene::{is_ready, pass, ready};

#[test]
fn oversized_values_and_userdata_stall_the_target_without_a_task_and_keep_its_charts() {
    for (plural, name, field, expected) in
        [("releases", "web", "values", "ReleaseFailed"), ("targets", "one", "userdata", "Failed")]
    {
        on_paused_time(move || async move {
            let sim = ready().await;
            let created = || {
                ["rendertasks", "renderartifacts"]
                    .map(|plural| sim.server.count_requests(Verb::Create, plural))
            };
            let before = (created(), sim.tags());
            // 60 kB as JSON, and 6 MB with indentation.
            let payload = (0..100).fold(json!(vec![0; 30_000]), |inner, _| json!({ "a": inner }));
            sim.patch(plural, "fleet", name, json!({ "spec": { field: payload } })).await;
            sim.until("the Target is stalled", |sim| {
                sim.condition("Target", "fleet", "one", "Stalled").is_some()
            })
            .await;
            let (_, reason, message) = sim.condition("Target", "fleet", "one", "Stalled").unwrap();
            assert_eq!(reason, expected);
            assert!(message.contains(&format!("spec.{field} needs more than 5242880 bytes")), "{message}");
            pass(Duration::from_hours(2)).await;
            assert_eq!((created(), sim.tags()), before);
            sim.patch(plural, "fleet", name, json!({ "spec": { field: { "a": 1 } } })).await;
            sim.until("the Target is ready again", |sim| is_ready(sim, "one")).await;
            sim.shut_down().await;
        });
    }
}
