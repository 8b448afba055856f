//! Whether `spec.rollout.expedite` applies. It may stay in git, so it only serves one rollout.

use solar_api::{Expedite, ExpediteRecord, RolloutPhase, RolloutStatus};

use super::begin::withdrawal;

/// The most entries that are remembered.
const MAX_RECORDS: usize = 8;

/// Sets `expedited`, and records an `entry` that is used up from now on. Each new start of a rollout clears the flag.
pub(super) fn apply(state: &mut RolloutStatus, entry: Option<&Expedite>) {
    let Some(entry) =
        entry.filter(|it| it.revision == state.revision && withdrawal(state, &it.revision).is_none())
    else {
        state.expedited = false;
        return;
    };
    if state.expedites.iter().any(|it| it.entry == *entry) {
        state.expedited &= state.expedites[0].entry == *entry;
        return;
    }
    state.expedited = state.phase == RolloutPhase::Staged;
    state.expedites.insert(0, ExpediteRecord { entry: entry.clone(), late: !state.expedited });
    state.expedites.truncate(MAX_RECORDS);
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use serde_json::json;

    use super::super::begin::{complete, withdraw};
    use super::super::{Action, Request, Stages, begin};
    use super::*;

    /// Follows the `steps`, and returns after each whether the rollout is expedited. A step is a revision in the spec, `+REVISION` or
    /// `-` for the entry, `again` for another reason in it, `stages` for an edit of these, `done`, `undo` or `resume`.
    fn story(steps: &str) -> String {
        let now = Timestamp::UNIX_EPOCH;
        let mut state: RolloutStatus =
            serde_json::from_value(json!({ "phase": "Complete", "revision": "old", "stable": "old" }))
                .unwrap();
        let (mut wanted, mut rollout, mut seen) =
            ("old", json!({ "stages": [{ "name": "a" }] }), String::new());
        for step in steps.split(' ') {
            let revision = wanted.to_owned();
            match step {
                "-" => rollout["expedite"] = json!(null),
                "again" => rollout["expedite"]["reason"] = "again".into(),
                "stages" => rollout["stages"][0]["name"] = "b".into(),
                "done" => complete(&mut state, false, now),
                "undo" => withdraw(&mut state, wanted, None, "why", now),
                "resume" => Request {
                    id: "1".into(),
                    revision,
                    action: Action::Resume,
                    to: None,
                    versions: Vec::new(),
                }
                .apply(&mut state, now),
                _ if let Some(id) = step.strip_prefix('+') => {
                    rollout["expedite"] = json!({ "revision": id, "reason": "why" });
                }
                _ => wanted = step,
            }
            let stages = Stages::parse(&serde_json::from_value(rollout.clone()).unwrap()).unwrap();
            state = begin(state, wanted, &stages, now);
            seen.push(if state.expedited { 'x' } else { '.' });
        }
        seen
    }

    #[test]
    fn an_entry_serves_one_rollout_of_its_revision() {
        for (steps, expected) in [
            ("a +a a stages done", ".xxx."),
            ("+a a", ".x"),
            ("a +b b", "..x"),
            ("a +a b a", ".x.."),
            ("a +a - +a", ".x.."),
            ("a +a undo resume again", ".x..x"),
            ("a undo +a resume", "...x"),
            ("a +a done b done a", ".x...."),
            ("a done +a b done a", "......"),
        ] {
            assert_eq!(story(steps), expected, "{steps}");
        }
    }
}
