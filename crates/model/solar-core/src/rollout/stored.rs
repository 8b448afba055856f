//! The state of a rollout, as a Release stores it in its status and its annotations.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::conditions::{component_version_resolved, rolled_out};
use solar_api::names::{ROLLOUT_ANNOTATION, ROLLOUT_REQUEST_ANNOTATION};
use solar_api::{self as api, RolloutStatus, StageRecord};

use super::begin::Request;
use crate::naming::object::{Meta, annotation};
use crate::reporting::condition;

/// Returns the part of a status that must survive a backup without status, as the value of the annotation.
pub fn durable(state: &RolloutStatus) -> String {
    let without_times = |it: &StageRecord| StageRecord { start_time: None, pass_time: None, ..it.clone() };
    let durable = RolloutStatus {
        records: state.records.iter().map(without_times).collect(),
        next: None,
        edits_rest: false,
        batch_time: None,
        soak_time: None,
        soak_pause_time: None,
        report_request_time: None,
        stall_time: None,
        stall: None,
        awaits_approval: None,
        progress: None,
        stages: Vec::new(),
        revisions: Vec::new(),
        without_health: None,
        ..state.clone()
    };
    serde_json::to_string(&durable).unwrap_or_default()
}

/// Returns `status.rollout` of `release`, or its copy in the annotation.
pub(super) fn stored_state(release: &api::Release) -> Option<RolloutStatus> {
    let metadata = &release.metadata;
    let stored = release.status.as_ref().and_then(|status| status.rollout.clone());
    let copy = || serde_json::from_str(&annotation(metadata, ROLLOUT_ANNOTATION)?).ok();
    // A copy under another name has none of the revisions, and begins with a first installation.
    let is_own = |state: &RolloutStatus| {
        state.release.as_ref().is_none_or(|name| *name == Meta::of(metadata).name.to_string())
    };
    stored.or_else(copy).filter(is_own)
}

pub(super) fn last_request(release: &api::Release) -> Option<Request> {
    serde_json::from_str(&annotation(&release.metadata, ROLLOUT_REQUEST_ANNOTATION)?).ok()
}

/// Returns whether the status of `release` names the revision of its spec, or says why there is none.
pub(crate) fn is_decided(release: &api::Release) -> bool {
    let Some(status) = &release.status else { return false };
    let is_current = |it: &Condition| it.observed_generation == release.metadata.generation;
    let is_storing = status.rollout.as_ref().is_some_and(|it| it.next.is_some());
    let is_looking_up =
        status.conditions.iter().any(|it| it.reason == component_version_resolved::LOOKING_UP);
    condition::find(&status.conditions, rolled_out::TYPE).is_some_and(is_current)
        && !is_storing
        && !is_looking_up
}

/// Returns whether some Target has got `revision`, according to the counts in `state`.
pub(crate) fn has_arrived(state: &RolloutStatus, revision: &str) -> bool {
    state.revisions.iter().any(|it| it.revision == revision && it.targets > it.pending.unwrap_or_default())
}

/// Returns whether revisions decide what the Targets of `release` get.
///
/// A rollout with a withdrawal outlives `spec.rollout`, or all Targets could get the withdrawn content at once. The Release's
/// actor removes the state once other content has reached a Target.
pub fn has_rollout(release: &api::Release) -> bool {
    let has_withdrawal = |state: RolloutStatus| {
        !state.withdrawn.is_empty() || last_request(release).is_some_and(|it| it.is_about_to_withdraw(&state))
    };
    release.spec.rollout.is_some() || stored_state(release).is_some_and(has_withdrawal)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn only_a_withdrawal_lets_a_rollout_outlive_its_stages() {
        let state = |release: &str, withdrawn: Value| json!({ "phase": "Staged", "revision": "new", "stable": "old", "release": release, "withdrawn": withdrawn });
        let open = state("n/web", json!([]));
        let undone = state("n/web", json!([{ "revision": "bad" }]));
        let copied = state("n/other", json!([{ "revision": "bad" }]));
        let request = |action: &str| {
            let request = json!({ "id": "1", "revision": "new", "action": action });
            json!({ ROLLOUT_REQUEST_ANNOTATION: request.to_string() })
        };
        for (stages, status, annotations, expected) in [
            (json!({ "stages": [] }), &Value::Null, json!({}), true),
            (Value::Null, &Value::Null, json!({}), false),
            (Value::Null, &open, json!({}), false),
            (Value::Null, &undone, json!({}), true),
            (Value::Null, &Value::Null, json!({ ROLLOUT_ANNOTATION: undone.to_string() }), true),
            (Value::Null, &Value::Null, json!({ ROLLOUT_ANNOTATION: copied.to_string() }), false),
            (Value::Null, &open, request("Undo"), true),
            (Value::Null, &open, request("Resume"), false),
        ] {
            let release = json!({
                "metadata": { "namespace": "n", "name": "web", "annotations": annotations },
                "spec": { "componentVersionRef": { "name": "web-1" }, "rollout": stages },
                "status": { "rollout": status },
            });
            assert_eq!(has_rollout(&serde_json::from_value(release.clone()).unwrap()), expected, "{release}");
        }
    }
}
