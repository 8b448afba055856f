//! How each situation comes about, and what all views must say about it.

use jiff::ToSpan as _;
use serde_json::{Value, json};
use solar_controller::adapters::clock::Clock;
use solar_core::delivery::reasons::{DeliverableReason, RolloutReason};

use super::place::{CANARY, Kind, PROD, Place, stages};
use super::views::{Answer, Check, Mood};
use crate::cli::scene::namespace;

pub struct Situation {
    /// The name of its namespace.
    pub name: &'static str,
    pub kind: Kind,
    /// Brings it about in a healthy fleet.
    pub cause: fn(&Place<'_>),
    pub answer: Answer,
}

/// A change that has passed the canary, and goes on by itself.
const UNDER_WAY: Answer = Answer {
    condition: None,
    reason: "",
    workloads: "1 current, 2 behind",
    columns: "Behind 1/3",
    is_stalled: false,
    metric: "Progressing",
    alerts: &[],
    mood: Mood::Waits,
    status: 0,
    rollout_status: Some(3),
    check: Check::Waits,
    wait: 3,
};

const NEEDS_PERSON: Answer =
    Answer { metric: "WaitsForPerson", alerts: &["SolarReleaseWaitsForPerson"], ..UNDER_WAY };

const STALLED: Answer = Answer {
    is_stalled: true,
    metric: "Stalled",
    alerts: &["SolarReleaseStalled", "SolarRolloutStalled"],
    mood: Mood::Broken,
    status: 1,
    rollout_status: Some(1),
    check: Check::Stops,
    wait: 1,
    ..UNDER_WAY
};

const WITHDRAWN: Answer = Answer {
    reason: "Withdrawn",
    metric: "Withdrawn",
    alerts: &["SolarReleaseWithdrawn", "SolarRolloutStalled"],
    ..STALLED
};

/// A Release without stages has no `rollout status`, and the controller keeps trying.
const HELD: Answer = Answer {
    is_stalled: false,
    metric: "Held",
    alerts: &["SolarReleaseHeld"],
    rollout_status: None,
    ..STALLED
};

fn staged(name: &'static str, cause: fn(&Place<'_>), answer: Answer) -> Situation {
    Situation { name, kind: Kind::Staged, cause, answer }
}

fn in_prod(fields: Value) -> Value {
    stages(json!({}), fields)
}

fn break_web(place: &Place<'_>, rollout: Value) {
    place.edit("web", json!({ "values": { "simulatedFailure": "out of memory" }, "rollout": rollout }));
}

/// Returns the situation in which `RolledOut` has `reason`.
pub fn of_rollout(reason: RolloutReason) -> Situation {
    let none_has_it = |answer| Answer { workloads: "3 behind", columns: "Behind 0/3", ..answer };
    let mut situation = match reason {
        RolloutReason::Complete => staged(
            "complete",
            |it| {
                it.change(json!({}));
                it.until("observedGeneration", "2");
            },
            Answer {
                workloads: "3 current",
                columns: "Current 3/3",
                metric: "Ready",
                mood: Mood::Fine,
                rollout_status: Some(0),
                check: Check::NotNeeded,
                wait: 0,
                ..UNDER_WAY
            },
        ),
        RolloutReason::Progressing => staged(
            "progressing",
            |it| {
                // The canary only counts as silent after a quarter of an hour.
                it.simulate(CANARY, "silent");
                it.change(json!({}));
            },
            Answer {
                reason: "Progressing",
                workloads: "2 behind, 1 updating",
                columns: "Updating 0/3",
                ..UNDER_WAY
            },
        ),
        RolloutReason::Soaking => {
            staged("soaking", two_rollouts_soak, Answer { reason: "Soaking", ..UNDER_WAY })
        }
        RolloutReason::AwaitingApproval => staged(
            "approval",
            |it| it.change(in_prod(json!({ "approval": "Manual" }))),
            Answer { reason: "AwaitingApproval", ..NEEDS_PERSON },
        ),
        RolloutReason::Paused => staged(
            "paused",
            |it| it.change(json!({ "paused": true })),
            none_has_it(Answer { reason: "Paused", ..NEEDS_PERSON }),
        ),
        RolloutReason::BudgetExceeded => staged(
            "canary-fails",
            |it| break_web(it, json!({})),
            Answer {
                reason: "BudgetExceeded",
                workloads: "2 behind, 1 failed",
                columns: "Failed 0/3",
                alerts: &["SolarReleaseFails", "SolarReleaseStalled", "SolarRolloutStalled"],
                ..STALLED
            },
        ),
        RolloutReason::Invalid => staged(
            "invalid",
            |it| it.edit("web", json!({ "rollout": in_prod(json!({ "batchSize": 0 })) })),
            Answer { reason: "InvalidRollout", workloads: "3 current", columns: "Current 3/3", ..STALLED },
        ),
        RolloutReason::RevisionNotStored => staged(
            "not-stored",
            refuse_revision,
            none_has_it(Answer { reason: "RevisionNotStored", is_stalled: false, ..STALLED }),
        ),
        RolloutReason::OutsideWindow => staged(
            "window",
            |it| {
                let day = (Clock::machine().wall() + 72.hours()).strftime("%a").to_string();
                it.change(in_prod(json!({ "window": { "days": [day] } })));
            },
            Answer { reason: "OutsideWindow", ..UNDER_WAY },
        ),
        RolloutReason::TooFewTargets => staged(
            "too-few",
            |it| it.change(stages(json!({ "minTargets": 2 }), json!({}))),
            none_has_it(Answer { reason: "TooFewTargets", ..STALLED }),
        ),
        RolloutReason::Withdrawn => {
            staged("undo-is-done", |it| break_web(it, json!({ "undoAfter": "1s" })), none_has_it(WITHDRAWN))
        }
        RolloutReason::AwaitingCheck => staged(
            "check",
            |it| it.change(in_prod(json!({ "checks": ["smoke"] }))),
            Answer { reason: "AwaitingCheck", check: Check::Due, ..NEEDS_PERSON },
        ),
        RolloutReason::CheckFailed => staged(
            "check-failed",
            |it| {
                it.change(in_prod(json!({ "checks": ["smoke"] })));
                it.fail_check();
            },
            Answer { reason: "CheckFailed", ..STALLED },
        ),
    };
    situation.answer.condition = Some(("RolledOut", reason.as_str()));
    situation
}

/// Returns the situation in which `Deliverable` has `reason`.
pub fn of_hold(reason: DeliverableReason) -> Situation {
    let (name, kind, cause, answer): (_, _, fn(&Place<'_>), _) = match reason {
        DeliverableReason::Held => (
            "held",
            Kind::Team,
            |it| {
                it.limit(json!({ "namespaces": ["other"] }));
                it.change(Value::Null);
            },
            Answer { reason: "Held", workloads: "3 behind", columns: "Behind 0/3", ..HELD },
        ),
        // `status` takes the removal for a mistake. The rollout only follows the Targets that are still bound.
        DeliverableReason::RemovalUnconfirmed => {
            (
                "removal",
                Kind::Staged,
                |it| {
                    it.edit("web", json!({ "maxUninstalls": 0, "targetSelector": { "matchLabels": { "ring": "canary" } } }));
                },
                Answer {
                    reason: "RemovalUnconfirmed",
                    workloads: "1 current",
                    columns: "Current 1/1",
                    mood: Mood::Broken,
                    status: 1,
                    rollout_status: Some(0),
                    check: Check::NotNeeded,
                    ..NEEDS_PERSON
                },
            )
        }
        // The fault and its alert belong to the dependency, which `status` and `trace` lead to.
        DeliverableReason::Waiting => (
            "dependency",
            Kind::Unstaged,
            hold_dependency,
            Answer {
                reason: "Waiting",
                workloads: "3 behind",
                columns: "Behind 0/3",
                mood: Mood::WaitsForBroken,
                status: 1,
                rollout_status: None,
                ..UNDER_WAY
            },
        ),
        DeliverableReason::NotAccepted => (
            "not-accepted",
            Kind::Unstaged,
            take_unique_name,
            Answer { reason: "NotAccepted", workloads: "", columns: "", ..HELD },
        ),
        DeliverableReason::AwaitingCheck => (
            "grant-check",
            Kind::Team,
            demand_check,
            Answer { reason: "AwaitingCheck", check: Check::Due, ..NEEDS_PERSON },
        ),
        DeliverableReason::CheckFailed => (
            "grant-check-failed",
            Kind::Team,
            |it| {
                demand_check(it);
                it.fail_check();
            },
            Answer { reason: "CheckFailed", alerts: &["SolarReleaseStalled"], ..STALLED },
        ),
    };
    Situation {
        name,
        kind,
        cause,
        answer: Answer { condition: Some(("Deliverable", reason.as_str())), ..answer },
    }
}

/// Returns the situations that a reason alone does not describe.
pub fn others() -> Vec<Situation> {
    let stalled =
        Answer { condition: Some(("RolledOut", "BudgetExceeded")), reason: "BudgetExceeded", ..STALLED };
    vec![
        // The exit code of `rollout status` only describes the rollout, which was complete before.
        staged(
            "stable-crashes",
            |it| it.simulate("--all", "crashing"),
            Answer {
                condition: Some(("RolledOut", "Complete")),
                workloads: "3 failed",
                columns: "Failed 0/3",
                is_stalled: false,
                metric: "Failing",
                alerts: &["SolarReleaseFails"],
                rollout_status: Some(0),
                check: Check::NotNeeded,
                ..STALLED
            },
        ),
        staged(
            "undo-has-begun",
            |it| {
                break_web(it, json!({}));
                it.until("summary.reason", "BudgetExceeded");
                it.simulate(CANARY, "silent");
                it.edit("web", json!({ "rollout": { "undoAfter": "1s" } }));
            },
            Answer {
                condition: Some(("RolledOut", "Withdrawn")),
                workloads: "2 behind, 1 failed",
                columns: "Failed 0/3",
                ..WITHDRAWN
            },
        ),
        staged(
            "batch-is-late",
            |it| {
                it.simulate(PROD, "silent");
                it.change(in_prod(json!({ "batchSize": 1, "deadline": "1s" })));
            },
            Answer { workloads: "1 current, 1 behind, 1 updating", columns: "Updating 1/3", ..stalled },
        ),
        // A silent cluster may return, and says nothing against the commit. So `wait` goes on.
        staged(
            "canary-is-silent",
            |it| {
                it.simulate(CANARY, "silent");
                it.kubectl(&format!(
                    r#"patch target {CANARY} --type merge -p '{{"spec":{{"reportInterval":"1s"}}}}'"#
                ));
                it.change(json!({}));
            },
            Answer { workloads: "2 behind, 1 silent", columns: "Silent 0/3", wait: 3, ..stalled },
        ),
    ]
}

fn two_rollouts_soak(place: &Place<'_>) {
    place.scene.apply(&[place.release("db")]);
    place.until_current();
    let rollout = stages(json!({ "soak": "1h" }), json!({}));
    for name in ["db", "web"] {
        place.edit(name, json!({ "values": { "replicas": 2 }, "rollout": rollout }));
    }
}

/// Lets the CRD refuse the revisions of a ComponentVersion that no other situation uses.
fn refuse_revision(place: &Place<'_>) {
    let name = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/componentVersionRef/properties/name";
    let patch = json!([{ "op": "add", "path": format!("{name}/pattern"), "value": "^([^w].*|web-1)$" }]);
    place.kubectl(&format!("patch crd releaserevisions.{} --type json -p '{patch}'", solar_api::GROUP));
    let mut version = namespace(place.name).into_iter().find(|it| it["kind"] == "ComponentVersion").unwrap();
    (version["metadata"]["name"], version["spec"]["tag"]) = ("web-2".into(), "2".into());
    place.scene.apply(&[version]);
    place.edit("web", json!({ "componentVersionRef": { "name": "web-2" } }));
}

fn hold_dependency(place: &Place<'_>) {
    place.scene.apply(&[place.release("db")]);
    place.until_current();
    place.edit("db", json!({ "componentVersionRef": { "name": "wbe-1" } }));
    place.kubectl("wait release/db --for=condition=Deliverable=False --timeout=2m");
    place.edit("web", json!({ "dependsOn": [{ "name": "db" }], "values": { "replicas": 2 } }));
}

/// Creates `web` again, while another Release runs with its unique name.
fn take_unique_name(place: &Place<'_>) {
    let [mut first, mut web] = ["first", "web"].map(|it| place.release(it));
    for release in [&mut first, &mut web] {
        release["spec"]["uniqueName"] = "shared".into();
    }
    place.kubectl("delete release web --timeout=2m");
    place.scene.apply(&[first]);
    place.until_current();
    place.scene.apply(&[web]);
}

fn demand_check(place: &Place<'_>) {
    place.limit(
        json!({ "checks": [{ "name": "smoke", "targetSelector": { "matchLabels": { "ring": "prod" } } }] }),
    );
    place.change(Value::Null);
}
