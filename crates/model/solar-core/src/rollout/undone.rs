//! Tells a revision that was undone, in the past tense. Its failure is over, although the Release still asks for it.

use solar_api::{RolloutStatus, WorkloadCounts};

use super::begin::{was_stable, withdrawal};
use super::source::short_commit;
use super::{CachedRevision, Stages};
use crate::reporting::wording::{counted, grouped};

/// How people know a revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Known {
    /// By this commit.
    Commit(String),
    /// By this version, because no commit is recorded.
    Version(String),
    /// Only by its id, because its ReleaseRevision is missing.
    Id,
}

impl Known {
    pub(crate) fn of(revision: Option<&CachedRevision>) -> Self {
        let Some(revision) = revision else { return Self::Id };
        let commit = revision.commit.as_deref().and_then(short_commit);
        commit.map_or_else(|| Self::Version(revision.plain_version().to_owned()), Self::Commit)
    }

    /// Returns the kind of the name, and the name.
    fn name(&self, id: &str) -> (&'static str, String) {
        match self {
            Self::Commit(commit) => ("Commit", commit.clone()),
            Self::Version(version) => ("Revision", format!("{id} (version {version})")),
            Self::Id => ("Revision", id.to_owned()),
        }
    }
}

/// Returns how a person tries a withdrawn revision again.
pub(super) fn retry(stages: &Stages) -> &'static str {
    if stages.are_removed {
        "add spec.rollout again and run `rollout resume` to try it again"
    } else {
        "run `rollout resume` to try it again"
    }
}

/// Returns the number of Targets, if reports show that all of them run the revision `to`, and are healthy.
fn returned(state: &RolloutStatus, to: &str, workloads: Option<WorkloadCounts>) -> Option<usize> {
    let [only] = &state.revisions[..] else { return None };
    let all_behind = WorkloadCounts { behind: only.targets, ..WorkloadCounts::default() };
    let have_returned = only.revision == to && only.pending.is_none() && workloads == Some(all_behind);
    usize::try_from(only.targets).ok().filter(|_| have_returned)
}

/// Returns the message of `RolledOut`, if the revision in `state` was undone itself.
pub(crate) fn message(
    state: &RolloutStatus,
    stages: &Stages,
    workloads: Option<WorkloadCounts>,
    known: impl Fn(&str) -> Known,
) -> Option<String> {
    let withdrawal = withdrawal(state, &state.revision).filter(|it| it.origin.is_none())?;
    let (cause, own) = (withdrawal.cause.as_deref()?.trim_end_matches('.'), known(&state.revision));
    let (kind, name) = own.name(&state.revision);
    let event = match cause.strip_prefix("It ").map(|it| it.split_once(": ").unwrap_or((it, ""))) {
        Some((what, "")) => format!("{what}, and was taken back"),
        Some((what, why)) => format!("{what}, and was taken back: {why}"),
        None => format!("was taken back. {cause}"),
    };
    let to = withdrawal.to.as_ref().unwrap_or(&state.stable);
    let (earlier_kind, earlier) = known(to).name(to);
    let earlier = format!("{} {earlier}", earlier_kind.to_lowercase());
    let effect = match returned(state, to, workloads) {
        _ if to.is_empty() => {
            "It stays on the Targets that have it, because there is no earlier one".to_owned()
        }
        Some(1) => format!("Its Target runs {earlier}"),
        Some(all) => format!("{} of {} run {earlier}", grouped(all), counted(all, "Target")),
        None if was_stable(state, to) => format!("Its Targets return to {earlier}"),
        None => format!(
            "Its Targets return to {earlier} where that has passed their stage, or else to the stable revision"
        ),
    };
    let remedy = match own {
        Known::Commit(_) => "Revert the undone commit",
        _ if state.target_edits.is_some() => "Correct the labels or the userdata of the Targets",
        _ => "Change the Release",
    };
    Some(format!("{kind} {name} {event}. {effect}. {remedy}, or {}", retry(stages)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_undone_failure_is_past_and_only_reports_show_that_the_targets_have_returned() {
        let stages = Stages::parse(&solar_api::Rollout::default()).unwrap();
        let counts = |behind, silent| Some(WorkloadCounts { behind, silent, ..WorkloadCounts::default() });
        let failed = "It failed on fleet/a: out of memory.";
        let told = "Commit 8edd166 failed on fleet/a, and was taken back: out of memory.";
        for (revision, cause, pending, workloads, expected) in [
            ("r2", failed, None, counts(2, 0), format!("{told} 2 of 2 Targets run commit cadc7bd. Revert the undone commit")),
            ("r2", failed, Some(1), counts(2, 0), format!("{told} Its Targets return to commit cadc7bd. Revert the undone commit")),
            ("r2", failed, None, counts(1, 1), format!("{told} Its Targets return to commit cadc7bd. Revert the undone commit")),
            ("r2", failed, None, None, format!("{told} Its Targets return to commit cadc7bd. Revert the undone commit")),
            (
                "r3",
                "`rollout undo` was run",
                None,
                None,
                "Revision r3 (version 1.1.0) was taken back. `rollout undo` was run. Its Targets return to commit cadc7bd. \
                 Change the Release"
                    .to_owned(),
            ),
        ] {
            let state = json!({
                "phase": "Staged", "revision": revision, "stable": "r1",
                "withdrawn": [{ "revision": revision, "cause": cause }],
                "revisions": [{ "revision": "r1", "targets": 2, "pending": pending }],
            });
            let known = |id: &str| match id {
                "r1" => Known::Commit("cadc7bd".to_owned()),
                "r2" => Known::Commit("8edd166".to_owned()),
                _ => Known::Version("1.1.0".to_owned()),
            };
            let found = message(&serde_json::from_value(state).unwrap(), &stages, workloads, known);
            assert_eq!(found, Some(format!("{expected}, or run `rollout resume` to try it again")));
        }
    }
}
