//! The summary of fleets without a cluster.

use jiff::Timestamp;
use solar_core::naming::object::ObjectName;
use solar_explain::fleet::{Fleet, NOT_RECONCILED, State, Summary, summary};
use solar_explain::phase::Phase;
use solar_explain::triage::FleetFinding;
use solar_explain::{Notice, advice};
use solar_terminal::Terminal;

use super::{needs_attention, print};

/// A Target without its spec.
type Bare = kube::core::Object<kube::core::NotUsed, solar_api::TargetStatus>;

fn state_of(target: &Bare) -> State {
    State::of(&target.metadata, target.status.as_ref())
}

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn target(reason: &str, since: i64) -> Bare {
    let status = if reason == "Ready" { "True" } else { "False" };
    let condition = serde_json::json!({
        "type": "Ready",
        "status": status,
        "reason": reason,
        "message": format!("why {reason}"),
        "lastTransitionTime": at(since),
    });
    let target = serde_json::json!({
        "metadata": { "generation": 2 },
        "spec": { "userdata": { "any": [1, 2] } },
        "status": { "observedGeneration": 2, "conditions": [condition] },
    });
    serde_json::from_value(target).unwrap()
}

fn fleet(targets: &[(&str, &str, &str, i64)]) -> Fleet {
    let state = |reason, since| state_of(&target(reason, since));
    let named = |&(namespace, name, reason, since)| (ObjectName::new(namespace, name), state(reason, since));
    targets.iter().map(named).collect()
}

#[test]
fn the_command_traces_the_oldest_failure() {
    let fleet = fleet(&[
        ("calm", "a", "Ready", 1),
        ("idle", "a", "Suspended", 1),
        ("new", "a", "ReleaseFailed", 900),
        ("new", "b", "Pending", 990),
        ("old", "a", "ReleaseFailed", 800),
        ("old", "b", "ReleaseFailed", 700),
        ("old", "c", "Ready", 1),
    ]);
    let text = print::text(&summary(&fleet), &[], Terminal::default(), at(1_000), false);
    let expected = "\
Checked: 7 Targets
Suspended: 1 Target, such as idle/a

Find the cause:
  solar-controller trace target/old/b
";
    assert_eq!(text, expected);
}

#[test]
fn a_target_with_an_unprocessed_change_is_not_ready() {
    let mut target = target("Ready", 5);
    assert_eq!(state_of(&target).phase, Phase::Ready);
    target.metadata.generation = Some(3);
    let state = state_of(&target);
    assert_eq!((state.phase, &*state.reason), (Phase::Updating, NOT_RECONCILED));
}

#[test]
fn an_expired_lease_is_a_warning() {
    let warning = Some("no controller is working".to_owned());
    let ready = Summary { warning, ..summary(&fleet(&[("fleet", "a", "Ready", 1)])) };
    let expected = "
Warning: no controller is working

Check whether the controller is running:
  kubectl get pods -A -l app.kubernetes.io/name=solar-controller
";
    let text = print::text(&ready, &[], Terminal::default(), at(1_000), false);
    assert!(text.ends_with(expected), "{text}");
}

#[test]
fn an_unprocessed_change_is_as_old_as_the_last_edit() {
    let mut edited = target("Ready", 5);
    edited.metadata = serde_json::from_value(serde_json::json!({
        "generation": 3,
        "creationTimestamp": at(0),
        "managedFields": [
            { "time": at(0) },
            { "time": at(900) },
            { "time": at(950), "subresource": "status" },
        ],
    }))
    .unwrap();
    let new = Bare { status: None, ..edited.clone() };
    let mut unknown = edited.clone();
    unknown.metadata.managed_fields = None;
    let check = "Check whether the controller is running";
    let trace = "Find the cause";
    for (target, now, since, advice) in [
        (&edited, 902, Some(at(900)), trace),
        (&edited, 961, Some(at(900)), check),
        (&new, 902, Some(at(0)), check),
        (&unknown, 902, None, trace),
    ] {
        let state = state_of(target);
        assert_eq!(state.since, since);
        let fleet = Fleet::from([(ObjectName::new("fleet", "edge-1"), state)]);
        let text = print::text(&summary(&fleet), &[], Terminal::default(), at(now), false);
        assert!(text.contains(advice), "{text}");
    }
}

#[test]
fn only_failures_silences_causes_and_warnings_need_attention() {
    let notice = |advice| {
        vec![FleetFinding::from(&Notice { subject: "it".to_owned(), message: "why".to_owned(), advice })]
    };
    let mut waiting = notice(advice::clock());
    waiting[0].needs_attention = false;
    let none = || Summary { targets: 1, ..Summary::default() };
    for (summary, expected) in [
        (none(), false),
        (Summary::default(), true),
        (Summary { targets: 3, ready: 1, updating: 1, ..none() }, false),
        (Summary { findings: waiting, ..none() }, false),
        (Summary { unchecked: [("Profile", "forbidden".to_owned())].into(), ..none() }, false),
        (Summary { targets: 1, failed: 1, ..none() }, true),
        (Summary { targets: 1, silent: 1, ..none() }, true),
        (Summary { findings: notice(advice::crds()), ..none() }, true),
        (Summary { findings: notice(advice::clock()), ..none() }, true),
        (Summary { warning: Some("no controller is working".to_owned()), ..none() }, true),
    ] {
        assert_eq!(needs_attention(&summary), expected, "{summary:?}");
    }
}
