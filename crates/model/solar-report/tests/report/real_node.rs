//! The Pods of a real kubelet, as `make real-node` has recorded them, and the played kubelet beside them.

use std::path::Path;

use flux_model::kubelet::{Pod, Program};
use jiff::Timestamp;
use serde_json::{Value, json};
use solar_api::Health;

use super::health::at;
use super::pods::{Agent, pod, summary};

fn events(scenario: &str) -> Vec<Value> {
    let file =
        Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/fixtures/real-node/{scenario}.jsonl"));
    std::fs::read_to_string(file).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Returns the health after each event, and five minutes after the last one. The agent only sees the events from `first` on.
fn replay(scenario: &str, first: usize) -> Vec<Health> {
    let (mut agent, mut now) = (Agent::new(json!({})), Timestamp::MIN);
    let mut healths = Vec::new();
    let events = events(scenario);
    let deployment = events[..first].iter().rfind(|it| it["object"]["kind"] == "Deployment");
    for event in deployment.into_iter().chain(&events[first..]) {
        now = event["time"].as_str().unwrap().parse().unwrap();
        agent.see(&event["object"], event["type"] != "DELETED", now);
        healths.push(agent.health(now));
    }
    healths.push(agent.health(at(now.as_second() + 300)));
    healths
}

#[test]
fn each_bad_version_fails_with_its_cause() {
    for (scenario, cause) in [
        ("missing-image", "cannot pull its image (ImagePullBackOff)"),
        ("crash-after-40s", "crashes again and again (Error, exit code 1)"),
        ("too-little-memory", "crashes again and again (OOMKilled, exit code 137)"),
        ("failing-probe", "is not ready after 5m"),
        ("missing-secret", "lacks Secret database-login (CreateContainerConfigError)"),
    ] {
        let healths = replay(scenario, 0);
        let found = summary(healths.last().unwrap());
        assert!(found.starts_with("Failing: container") && found.ends_with(cause), "{scenario}: {found}");
        let mut reasons = healths.iter().filter_map(|it| Some(&it.restarts.as_ref()?.reason));
        assert!(reasons.all(|reason| cause.contains(reason)), "{scenario}");
    }
}

#[test]
fn the_outage_after_an_eviction_does_not_excuse_that_eviction() {
    let healths = replay("evicted-with-0", 0);
    let mut counts: Vec<_> =
        healths.iter().map(|it| it.restarts.as_ref().map_or(0, |it| it.times.len())).collect();
    counts.dedup();
    assert_eq!(counts, [0, 1, 2, 3]);
    assert!(healths.iter().map(summary).any(|it| it.starts_with("Failing") && it.contains("Evicted")));
}

#[test]
fn a_good_version_never_fails_even_if_its_node_reboots_and_takes_the_agent_along() {
    for scenario in ["good", "reboot"] {
        for first in 0..events(scenario).len() {
            let healths = replay(scenario, first);
            let is_blamed =
                |it: &&Health| it.reason.as_deref() == Some(Health::FAILING) || it.restarts.is_some();
            assert_eq!(healths.iter().find(is_blamed), None, "{scenario} from {first}");
        }
        assert_eq!(summary(replay(scenario, 0).last().unwrap()), "", "{scenario}");
    }
    assert!(replay("reboot", 0).iter().any(|it| summary(it).starts_with("Degraded: the node of Pod")));
}

/// Returns what a status says about a Pod and its container, without times.
fn shape(status: &Value) -> String {
    let container = &status["containerStatuses"][0];
    let (state, last) = (&container["state"], &container["lastState"]["terminated"]);
    let ready = status["conditions"].as_array().into_iter().flatten().find(|it| it["type"] == "Ready");
    let ready = ready.map(|it| &it["status"]);
    json!([
        ready,
        container["ready"],
        container["restartCount"],
        state["waiting"]["reason"],
        last["reason"],
        last["exitCode"]
    ])
    .to_string()
}

#[test]
fn the_played_kubelet_goes_through_statuses_of_the_real_one_at_about_the_same_times() {
    let real =
        |scenario| events(scenario).into_iter().map(|it| shape(&it["object"]["status"])).collect::<Vec<_>>();
    for (scenario, program) in [
        ("crash-after-40s", Program::CrashesAfter(40)),
        ("too-little-memory", Program::RunsOutOfMemoryAfter(25)),
    ] {
        let (mut played, mut agent) = (Pod::new(program, at(0)), Agent::new(json!({})));
        agent.see(&json!({ "kind": "StatefulSet", "metadata": { "namespace": "web", "name": "app" }, "status": { "updateRevision": "new" } }), true, at(0));
        let mut now = at(0);
        for step in 0..6 {
            let status = played.status(&[("main", "image")]);
            // The real kubelet does not always report the first restart in full.
            assert!(
                matches!(step, 1 | 2) || real(scenario).contains(&shape(&status)),
                "{scenario}: {status}"
            );
            agent.see(&pod("StatefulSet", 0, "new", &status), true, now);
            now = played.step(at(500)).unwrap();
        }
        let gaps = |health: Health| {
            health.restarts.unwrap().times.windows(2).map(|it| it[1] - it[0]).collect::<Vec<_>>()
        };
        let real = replay(scenario, 0)
            .into_iter()
            .find(|it| it.restarts.as_ref().is_some_and(|it| it.times.len() == 3));
        let (real, played) = (gaps(real.unwrap()), gaps(agent.health(at(500))));
        // The emulated node needs some seconds to start a container.
        let is_close = real.len() == played.len()
            && real.iter().zip(&played).all(|(real, played)| (0..=15).contains(&(real - played)));
        assert!(is_close, "{scenario}: {real:?} {played:?}");
    }

    assert!(
        real("failing-probe")
            .contains(&shape(&Pod::new(Program::FailsProbe, at(0)).status(&[("main", "image")])))
    );
    let mut played = Pod::new(Program::Serves, at(0));
    for change in [Pod::lose_node, Pod::reboot] {
        change(&mut played, at(100));
        let status = played.status(&[("main", "image")]);
        assert!(real("reboot").contains(&shape(&status)), "{status}");
    }
}
