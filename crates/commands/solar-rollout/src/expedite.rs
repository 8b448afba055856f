//! `rollout expedite`: lets an urgent revision skip its waits.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::json;
use solar_api::{Expedite, RolloutPhase, RolloutStatus};
use solar_core::naming::object::ObjectName;
use solar_core::rollout;

use super::{Edit, Subject};

/// The most characters that the API server accepts in a reason.
const MAX_REASON: usize = 256;

/// Returns why the open revision cannot be expedited with this `reason`.
fn obstacle(state: &RolloutStatus, reason: &str) -> Option<String> {
    let revision = &state.revision;
    if reason.is_empty() || reason.chars().count() > MAX_REASON {
        Some(format!("the reason needs 1 to {MAX_REASON} characters"))
    } else if rollout::withdrawal(state, revision).is_some() {
        Some(format!("revision {revision} is withdrawn: `rollout resume` tries it again"))
    } else {
        (state.phase != RolloutPhase::Staged).then(|| format!("revision {revision} waits for no stage"))
    }
}

/// Returns what to do if no Target of the first stage can show that the revision works.
fn lack_of_evidence(release: &ObjectName, state: &RolloutStatus) -> Option<String> {
    let first = state.stages.iter().find(|it| it.changed() > 0).filter(|it| it.silent == it.changed())?;
    Some(format!(
        " One Target of stage {} must still be done, and all of them are silent. To give the next stage that role, run \
         `solar-controller rollout skip {release} --revision {} TARGET` for each.",
        first.name, state.revision
    ))
}

impl Subject<'_> {
    pub(super) async fn expedite(&self, reason: &str, now: Timestamp) -> Result<Edit, String> {
        let (state, name, reason) = (self.state()?, &self.name, reason.trim());
        if let Some(why) = obstacle(state, reason) {
            return Err(format!("Release {name} stays as it is: {why}"));
        }
        let is_paused = self.release.spec.rollout.as_ref().is_some_and(|it| it.paused);
        let commits = self.commits([&state.stable, &state.revision]).await;
        let effect = format!(
            "Revision {} is expedited. It skips soaks, windows, intervals, approvals and silent Targets, and still stops on \
             failures and for checks.{}{}{}",
            state.revision,
            commits.taken_along().unwrap_or_default(),
            if is_paused { " Its rollout is paused until `rollout resume`." } else { "" },
            lack_of_evidence(name, state).unwrap_or_default()
        );
        let entry = Expedite {
            revision: state.revision.clone(),
            reason: reason.to_owned(),
            time: Some(Time(now)),
            by: super::order::user(self.client).await,
        };
        // The first entry stays on record.
        Ok(Edit::new((!state.expedited).then(|| ("/spec/rollout/expedite", json!(entry))), effect)
            .with_commits(commits))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn state(more: &Value) -> RolloutStatus {
        let mut state = json!({ "phase": "Staged", "revision": "new", "stable": "old" });
        json_patch::merge(&mut state, more);
        serde_json::from_value(state).unwrap()
    }

    #[test]
    fn only_an_open_revision_is_expedited_and_only_with_a_reason() {
        for (more, reason, expected) in [
            (json!({}), "ü".repeat(256), None),
            (json!({}), "ü".repeat(257), Some("1 to 256")),
            (json!({}), String::new(), Some("1 to 256")),
            (json!({ "withdrawn": [{ "revision": "new" }] }), "why".into(), Some("is withdrawn")),
            (json!({ "phase": "Complete" }), "why".into(), Some("waits for no stage")),
        ] {
            let found = obstacle(&state(&more), &reason);
            assert_eq!(found.is_some(), expected.is_some(), "{more}");
            assert!(found.iter().zip(expected).all(|(said, part)| said.contains(part)), "{found:?}");
        }
    }

    #[test]
    fn skip_is_named_if_the_whole_first_stage_is_silent() {
        for (stages, expected) in [
            ([(2, 2), (3, 0)], true),
            ([(2, 1), (3, 3)], false),
            ([(0, 0), (3, 3)], true),
            ([(0, 0), (3, 0)], false),
        ] {
            let stages =
                stages.map(|(total, silent)| solar_api::StageStatus { total, silent, ..Default::default() });
            let said =
                lack_of_evidence(&ObjectName::new("fleet", "web"), &state(&json!({ "stages": stages })));
            assert_eq!(
                said.is_some_and(|it| it.contains("rollout skip fleet/web --revision new")),
                expected,
                "{stages:?}"
            );
        }
    }
}
