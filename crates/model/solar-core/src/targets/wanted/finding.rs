//! Compares the open revision of a Release with what the Target has found after a restore or a rebuild.

use solar_api::RolloutPhase;

use crate::delivery::Finding;
use crate::release::CachedRelease;
use crate::release_binding::CachedReleaseBinding;
use crate::render_task::InstalledRelease;
use crate::rollout;
use crate::targets::base::view::View;
use crate::targets::past::{Past, found};

/// What the charts of a Target say about the workload.
#[derive(Clone, Copy, Debug)]
enum Workload {
    /// The charts have not been read.
    Unknown,
    /// It is missing, and the Target continues the charts of another writer, who may have withheld it.
    LeftOut,
    /// It is missing for any other reason.
    Missing,
    /// It has an entry.
    Present { has_revision: bool, is_taken_over: bool },
}

/// Returns the finding for the Release of `binding`, whose workload has this `entry`, and the second at which that binding has
/// existed for the removal delay.
pub(super) fn of(
    view: &View<'_>,
    past: &Past,
    (release, binding): (&CachedRelease, &CachedReleaseBinding),
    entry: Option<&InstalledRelease>,
) -> (Finding, i64) {
    let Some(state) = release.rollout_state() else { return Default::default() };
    let has_other_writer =
        || past.record().is_some_and(|it| !it.replaced.is_empty() || it.writer != Some(view.target.writer()));
    let workload = match entry {
        Some(entry) => Workload::Present {
            has_revision: entry
                .revision
                .as_ref()
                .is_some_and(|it| rollout::id_in(&it.name) == state.revision),
            is_taken_over: entry.is_taken_over(),
        },
        None if past.installation().is_none() && past.provenance.in_registry().is_none() => Workload::Unknown,
        None if has_other_writer() => Workload::LeftOut,
        None => Workload::Missing,
    };
    // A suspended Target makes no new entry, so it would stay undecided even with the same content.
    let mark = found::mark_of(past, view.target, (&release.meta.name, None), entry)
        .filter(|_| !view.target.suspended);
    let is_undecided = past.is_outdated || mark.is_some_and(|it| !found::is_accepted(release, &it));
    let is_open =
        state.phase == RolloutPhase::Staged && rollout::withdrawal(state, &state.revision).is_none();
    match decide(workload, is_undecided, is_open, state.stable.is_empty()) {
        Finding::Differs => Default::default(),
        finding => {
            // `apply` creates the Targets one by one, and the next one may run something else. So the rollout waits that long.
            let joined = binding.created.max(view.target.created);
            (finding, joined.saturating_add_unsigned(view.options.removal_delay.as_secs()))
        }
    }
}

fn decide(workload: Workload, is_undecided: bool, is_open: bool, is_first: bool) -> Finding {
    match workload {
        _ if is_undecided => Finding::Undecided,
        _ if !is_open => Finding::Differs,
        Workload::Present { has_revision: true, is_taken_over: true } => Finding::Runs,
        Workload::Present { has_revision: true, .. } if is_first => Finding::Given,
        Workload::Missing if is_first => Finding::Joins,
        _ => Finding::Differs,
    }
}

#[cfg(test)]
mod tests {
    use super::Finding::{Differs, Given, Joins, Runs, Undecided};
    use super::*;

    #[test]
    fn only_a_workload_that_was_found_shows_that_the_fleet_runs_a_revision() {
        let present = |has_revision, is_taken_over| Workload::Present { has_revision, is_taken_over };
        // The findings for a first revision, for a later one, and without an open one.
        for (event, workload, is_undecided, expected) in [
            ("found", present(true, true), true, [Undecided; 3]),
            ("found removed, or outdated", Workload::LeftOut, true, [Undecided; 3]),
            ("matched", present(true, true), false, [Runs, Runs, Differs]),
            ("accepted", present(false, true), false, [Differs; 3]),
            ("a canary", present(true, false), false, [Given, Differs, Differs]),
            ("a renamed Release", present(false, false), false, [Differs; 3]),
            ("a first installation that was under way", Workload::LeftOut, false, [Differs; 3]),
            ("a slow registry", Workload::Unknown, false, [Differs; 3]),
            ("a new cluster", Workload::Missing, false, [Joins, Differs, Differs]),
        ] {
            let rollouts = [(true, true), (true, false), (false, false)];
            let found = rollouts.map(|(is_open, is_first)| decide(workload, is_undecided, is_open, is_first));
            assert_eq!(found, expected, "{event}");
        }
    }
}
