//! The status of our objects when another client changes it: the controller restores it at once, but does not
//! fight another controller forever.

use std::time::Duration;

use kube_embedded::{RequestRecord, Verb};
use serde_json::{Value, json};
use test_support::scene::{
    HERE, RELEASE, delete_target, install_platform, install_target, is_ready, kill_and_start, object, pass,
    ready, until_all_gone,
};
use test_support::status_edits::{edits, without_volatile_fields};
use test_support::{Simulation, on_paused_time, options};

/// Asserts that no requests follow except watches, which reconnect now and then.
async fn assert_no_more_requests(sim: &Simulation, context: &str) {
    sim.server.reset_requests();
    let registry = sim.store.log().len();
    pass(Duration::from_secs(600)).await;
    let mut work = sim.server.requests().into_iter();
    assert_eq!(work.find(|request| request.verb != Verb::Watch), None, "{context}: no request follows");
    assert_eq!(sim.store.log().len(), registry, "{context}: no request follows");
}

/// One object of each kind that has a status.
pub async fn scene(sim: Simulation) -> Simulation {
    install_platform(&sim);
    install_target(&sim, "one", "charts");
    sim.until("the Target is ready", Simulation::all_ready).await;
    let spec = json!({ "releaseRef": { "name": "web" }, "targetSelector": { "matchLabels": { "a": "b" } } });
    sim.server.install(object("Profile", "fleet", "all", spec)).unwrap();
    let spec = json!({ "targetRef": { "name": "one" }, "registryRef": { "name": "charts" } });
    sim.server.install(object("RegistryBinding", "fleet", "pulls", spec)).unwrap();
    pass(Duration::from_secs(60)).await;
    sim
}

/// How often the controller wrote the object since the last reset of the request log.
fn own_writes(sim: &Simulation, name: &str) -> usize {
    let is_own = |request: &&RequestRecord| {
        &*request.actor == "controller" && request.verb == Verb::Patch && *request.name == *name
    };
    sim.server.requests().iter().filter(is_own).count()
}

/// The object whose status is changed. For tasks and artifacts, that of the release chart.
fn name_of(sim: &Simulation, kind: &str) -> String {
    let name = match kind {
        "Target" => "one",
        "Release" => "web",
        "ReleaseBinding" => "one-web",
        "RegistryBinding" => "pulls",
        "Profile" => "all",
        _ => {
            let of_release = |it: &Value| it["spec"]["repository"] == RELEASE;
            let object = sim.server.objects(kind).find(of_release).unwrap();
            return object["metadata"]["name"].as_str().unwrap().to_owned();
        }
    };
    name.to_owned()
}

pub async fn edit(sim: &Simulation, kind: &str, name: &str, status: Value) {
    let plural =
        if kind == "Registry" { "registries".to_owned() } else { format!("{}s", kind.to_lowercase()) };
    sim.patch(&plural, "fleet", &format!("{name}/status"), json!({ "status": status })).await;
}

/// The controller accepts a version that it could have assigned and corrects any other. The next chart gets
/// the next version, even if its content changed before the Target was reconciled, and after a restart.
#[test]
fn an_impossible_bootstrap_version_is_corrected_and_the_next_chart_gets_the_next_version() {
    for (written, restarted) in [(i64::MAX, false), (i64::MIN, true)] {
        on_paused_time(move || async move {
            let context = format!("{written} {restarted}");
            let mut sim = ready().await;
            let version = |sim: &Simulation| {
                let target = sim.server.get_object("Target", "fleet", "one").unwrap();
                target["status"]["bootstrapVersion"].as_i64().unwrap()
            };
            let mut process = "controller";
            // In the first round the content changes too, in the second nothing else does.
            for next in ["second", "third"] {
                if restarted {
                    sim.server.fence(process);
                    sim.store.fence(process);
                }
                edit(&sim, "Target", "one", json!({ "bootstrapVersion": written })).await;
                if next == "second" {
                    let values = json!({ "spec": { "values": { "replicaCount": 40 } } });
                    sim.patch("releases", "fleet", "web", values).await;
                }
                if restarted {
                    kill_and_start(&mut sim, process, next, options());
                    process = next;
                }
                sim.until(&format!("{context}: it is corrected"), |sim| {
                    version(sim) == 2 && is_ready(sim, "one")
                })
                .await;
            }
            sim.patch("releases", "fleet", "web", json!({ "spec": { "values": { "replicaCount": 50 } } }))
                .await;
            sim.until(&format!("{context}: the next version"), |sim| {
                version(sim) == 3 && is_ready(sim, "one")
            })
            .await;
            sim.until(&format!("{context}: only the last version is left"), |sim| {
                let of_bootstrap = |tag: &String| tag.starts_with("fleet/bootstrap-one:");
                sim.tags().into_iter().filter(of_bootstrap).eq(["fleet/bootstrap-one:v0.0.3".to_owned()])
            })
            .await;
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_status_changed_by_another_client_is_restored_at_once() {
    for row in 0..edits().len() {
        on_paused_time(move || async move {
            let (kind, written_status) = edits().swap_remove(row);
            let context = format!("{kind} {written_status}");
            let mut sim = scene(Simulation::new()).await;
            let name = name_of(&sim, kind);
            let before = sim.server.get_object(kind, "fleet", &name).unwrap();
            sim.server.reset_requests();
            edit(&sim, kind, &name, written_status.clone()).await;
            // Sooner than any timer.
            pass(Duration::from_secs(3)).await;
            let after = sim.server.get_object(kind, "fleet", &name).unwrap();
            assert_eq!(without_volatile_fields(&after), without_volatile_fields(&before), "{context}");
            let writes = own_writes(&sim, &name);
            // A higher version leads to a new chart with that version, and to status writes that report it.
            let most = if written_status["bootstrapVersion"].is_i64() { 4 } else { 2 };
            assert!(writes <= most, "{context}: {writes} writes");
            assert_no_more_requests(&sim, &context).await;
            assert!(is_ready(&sim, "one"), "{context}: {}", sim.describe());
            // A restarted controller has nothing to add.
            kill_and_start(&mut sim, "controller", "next", options());
            pass(Duration::from_secs(600)).await;
            assert_no_more_requests(&sim, &context).await;
            let later = sim.server.get_object(kind, "fleet", &name).unwrap();
            assert_eq!(without_volatile_fields(&later), without_volatile_fields(&before), "{context}");
            let url = sim.server.get_object("Target", "fleet", "one").unwrap()["status"]["chartURL"].clone();
            let address = url.as_str().unwrap().trim_start_matches("oci://127.0.0.1:5000/").to_owned();
            assert!(sim.tags().contains(&address), "{context}: {url} can be pulled");
            delete_target(&sim, "one").await;
            sim.delete(&format!("{HERE}/registrybindings/pulls")).await;
            until_all_gone(&sim).await;
            sim.shut_down().await;
        });
    }
}

/// For each kind, what another controller keeps writing into the status.
fn contested() -> Vec<(&'static str, Value)> {
    let odd = |type_: &str| {
        json!([{
            "type": type_,
            "status": "Unknown",
            "reason": "Theirs",
            "message": "",
            "lastTransitionTime": "2026-01-01T00:00:00Z",
        }])
    };
    vec![
        ("Target", json!({ "conditions": odd("Ready") })),
        ("Release", json!({ "conditions": odd("ComponentVersionResolved") })),
        ("ReleaseBinding", json!({ "conditions": odd("TargetResolved") })),
        ("RegistryBinding", json!({ "conditions": odd("TargetResolved") })),
        ("Profile", json!({ "conditions": odd("Ready") })),
        ("RenderTask", json!({ "conditions": odd("JobSucceeded") })),
        ("RenderArtifact", json!({ "conditions": odd("OCICleanup") })),
    ]
}

#[test]
fn a_status_that_another_controller_keeps_changing_is_restored_with_backoff() {
    for row in 0..contested().len() {
        on_paused_time(move || async move {
            let (kind, theirs) = contested().swap_remove(row);
            let sim = scene(Simulation::new()).await;
            let name = name_of(&sim, kind);
            let ours = sim.server.get_object(kind, "fleet", &name).unwrap();
            sim.server.reset_requests();
            // The other controller restores its own status within a tenth of a second.
            let mut seen = 0;
            for _ in 0..36_000 {
                if sim.server.resource_version() != seen {
                    seen = sim.server.resource_version();
                    let status = &sim.server.get_object(kind, "fleet", &name).unwrap()["status"];
                    if status["conditions"] != theirs["conditions"] {
                        edit(&sim, kind, &name, theirs.clone()).await;
                    }
                }
                pass(Duration::from_millis(100)).await;
            }
            // Backoff: 1, 2, 4 ... 256 s, then every 5 min, minus up to a quarter of jitter.
            let writes = own_writes(&sim, &name);
            // The RenderArtifact actor checks 30 s after its write whether the watch has caught up, and then
            // sees the other status.
            // A ReleaseBinding first restores its own conditions, then writes what its Target reports.
            let most = match kind {
                "RenderArtifact" => 130,
                "ReleaseBinding" => 52,
                _ => 26,
            };
            assert!((15..=most).contains(&writes), "{kind}: {writes} writes in an hour");
            let others = |request: &&RequestRecord| {
                request.verb != Verb::Watch && &*request.actor == "controller" && *request.name != *name
            };
            let others: Vec<_> = sim.server.requests().into_iter().filter(|it| others(&it)).collect();
            // A Target reports each change of its task's state, back and forth, each time with an event.
            assert!(
                others.len() <= 5 * writes,
                "{kind}: {} other requests in an hour: {others:#?}",
                others.len()
            );
            // The other controller stops; ours has the last word.
            pass(Duration::from_secs(300)).await;
            let after = sim.server.get_object(kind, "fleet", &name).unwrap();
            assert_eq!(without_volatile_fields(&after), without_volatile_fields(&ours), "{kind}");
            assert_no_more_requests(&sim, kind).await;
            sim.shut_down().await;
        });
    }
}

#[test]
fn a_late_write_that_withdraws_the_verdict_of_a_target_is_corrected() {
    on_paused_time(|| async {
        let sim = ready().await;
        pass(Duration::from_secs(600)).await;
        // The binding's actor writes this while the Target is missing. The Target may be back before it arrives.
        let binding = sim.server.get_object("ReleaseBinding", "fleet", "one-web").unwrap();
        let mut conditions = binding["status"]["conditions"].clone();
        let accepted =
            conditions.as_array_mut().unwrap().iter_mut().find(|it| it["type"] == "Accepted").unwrap();
        (accepted["status"], accepted["reason"]) = (json!("Unknown"), json!("TargetNotResolved"));
        sim.patch(
            "releasebindings",
            "fleet",
            "one-web/status",
            json!({ "status": { "conditions": conditions } }),
        )
        .await;
        pass(Duration::from_secs(5)).await;
        let binding = sim.server.get_object("ReleaseBinding", "fleet", "one-web").unwrap();
        let accepted =
            binding["status"]["conditions"].as_array().unwrap().iter().find(|it| it["type"] == "Accepted");
        assert_eq!(accepted.unwrap()["status"], "True");
        sim.shut_down().await;
    });
}
