//! Compares the first revision of a Release with what the Target has found after a rebuild of the management cluster.

use solar_api::RolloutPhase;

use super::baseline;
use crate::delivery::Finding;
use crate::release::CachedRelease;
use crate::release::changes::{self, Changes};
use crate::release_binding::CachedReleaseBinding;
use crate::render_task::InstalledRelease;
use crate::rollout;
use crate::targets::base::view::View;
use crate::targets::past::{Past, takeover};

/// What the charts of a Target say about the workload.
#[derive(Clone, Copy, Debug)]
enum Workload {
    /// The charts have not been read.
    Unknown,
    /// It is missing, although its binding has come with the rebuild.
    Withheld,
    /// It is missing for any other reason.
    Missing,
    /// It has an entry.
    Present { has_revision: bool, is_taken_over: bool },
}

/// Returns the finding for the Release of `binding`, and the second at which that binding has existed for the removal delay.
pub(super) fn of(
    view: &View<'_>,
    past: &Past,
    release: &CachedRelease,
    binding: &CachedReleaseBinding,
) -> (Finding, i64) {
    let state = release.rollout_state().filter(|it| it.stable.is_empty() || it.unproven);
    let Some(state) = state.filter(|it| rollout::withdrawal(it, &it.revision).is_none()) else {
        return Default::default();
    };
    let entry = baseline::entry(view, past, release);
    let workload = match entry {
        Some(entry) => Workload::Present {
            has_revision: entry
                .revision
                .as_ref()
                .is_some_and(|it| rollout::id_in(&it.name) == state.revision),
            is_taken_over: entry.is_taken_over(),
        },
        None if is_of_rebuild(view, past, binding) => Workload::Withheld,
        None if past.installation().is_none() && past.provenance.in_registry().is_none() => Workload::Unknown,
        None => Workload::Missing,
    };
    let found_at = match workload {
        Workload::Present { is_taken_over: true, .. } => entry.and_then(InstalledRelease::ahead_since),
        Workload::Withheld => Some(view.target.created),
        _ => None,
    };
    // A suspended Target makes no new entry, so it would stay undecided even with the same content.
    let is_undecided = found_at.is_some_and(|since| {
        !view.target.suspended
            && !Changes::from(changes::of(view.cache, release, view.now)).is_decided_since(since)
    });
    match decide(workload, is_undecided, state.stable.is_empty() && state.phase == RolloutPhase::Staged) {
        Finding::Differs => Default::default(),
        finding => {
            // `apply` creates the Targets one by one, and the next one may run something else. So the rollout waits that long.
            let joined = binding.created.max(view.target.created);
            (finding, joined.saturating_add_unsigned(view.options.removal_delay.as_secs()))
        }
    }
}

fn is_of_rebuild(view: &View<'_>, past: &Past, binding: &CachedReleaseBinding) -> bool {
    past.is_of_rebuild(binding.created)
        || takeover::is_late_arrival(view, past, &binding.release, binding.created)
}

/// Returns whether the Target shows that the fleet has not run the stable revision, which has skipped its stages for that reason.
/// The Target has come later than the others, and the revision may be a change that was paused on them.
pub(super) fn refutes_stable(
    view: &View<'_>,
    past: &Past,
    release: &CachedRelease,
    binding: &CachedReleaseBinding,
) -> bool {
    release.rollout_state().is_some_and(rollout::is_inherited)
        && match baseline::entry(view, past, release) {
            Some(entry) => {
                let id = entry.revision.as_ref().map(|it| rollout::id_in(&it.name));
                let known =
                    id.and_then(|id| rollout::find(view.cache, &rollout::name(&release.meta.name, id)));
                entry.is_taken_over() && known.is_none()
            }
            None => is_of_rebuild(view, past, binding),
        }
}

fn decide(workload: Workload, is_undecided: bool, lacks_stable: bool) -> Finding {
    match workload {
        _ if is_undecided => Finding::Undecided,
        _ if !lacks_stable => Finding::Differs,
        Workload::Present { has_revision: true, is_taken_over: true } => Finding::Runs,
        Workload::Present { has_revision: true, is_taken_over: false } => Finding::Given,
        Workload::Missing => Finding::Joins,
        Workload::Present { .. } | Workload::Withheld | Workload::Unknown => Finding::Differs,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_workload_from_before_the_rebuild_shows_that_the_fleet_runs_a_revision() {
        let present = |has_revision, is_taken_over| Workload::Present { has_revision, is_taken_over };
        for (event, workload, is_undecided, lacks_stable, expected) in [
            ("found", present(true, true), true, true, Finding::Undecided),
            (
                "found, and the revision went to all at once",
                present(false, true),
                true,
                false,
                Finding::Undecided,
            ),
            ("matched", present(true, true), false, true, Finding::Runs),
            ("matched, and stable", present(true, true), false, false, Finding::Differs),
            ("accepted or edited", present(false, true), false, true, Finding::Differs),
            ("the canary of a first installation", present(true, false), false, true, Finding::Given),
            ("a renamed Release", present(false, false), false, true, Finding::Differs),
            ("an accepted first installation", Workload::Withheld, false, true, Finding::Differs),
            ("a slow registry", Workload::Unknown, false, true, Finding::Differs),
            ("a new cluster", Workload::Missing, false, true, Finding::Joins),
        ] {
            assert_eq!(decide(workload, is_undecided, lacks_stable), expected, "{event}");
        }
    }
}
