//! What the status of a Release says about each of its workloads. It needs neither the Targets nor their charts.

use std::collections::BTreeMap;

use solar_api::ReleaseSummary;
use solar_api::conditions::installed;
use solar_core::delivery::WorkloadState;
use solar_core::delivery::origin::label;
use solar_core::naming::object::ObjectName;
use solar_core::release::CachedRelease;
use solar_core::release_binding::CachedReleaseBinding;
use solar_core::reporting::condition;
use solar_core::store::cache::Cache;
use solar_core::store::table::{CachedObject as _, IndexKey};
use solar_core::targets::refusal;

use crate::grid::{ACCEPTED, Cell};
use crate::phase::Phase;
use crate::standing::Standing;

impl Cell {
    /// Returns the cells of a Release by Target, from its status and its bindings alone. A team may read no more.
    pub fn published<'c>(cache: &'c Cache, release: &ObjectName) -> BTreeMap<&'c ObjectName, Self> {
        let bindings = cache.release_bindings.by(&IndexKey::Release(release.clone()));
        let refusals: BTreeMap<_, _> = bindings.map(|it| (&it.target, refusal(it))).collect();
        let release = cache.releases.get(release);
        let summary = release.and_then(|it| counted(it)).unwrap_or_default();
        let named =
            |target: &ObjectName| summary.not_current.iter().find(|it| it.target == target.to_string());
        let unnamed =
            refusals.iter().filter(|(target, why)| why.is_none() && named(target).is_none()).count();
        let of_others = state_of_others(&summary, unnamed);
        let wanted = release.and_then(|it| wanted(cache, it, &summary));
        let cell = |(target, message): (&'c ObjectName, Option<String>)| {
            let (state, version) = match named(target) {
                Some(it) => (WorkloadState::named(&it.state), it.runs.clone()),
                None if message.is_some() => (None, None),
                None => (of_others, wanted.clone().filter(|_| of_others == Some(WorkloadState::Current))),
            };
            let cause = match (state, &message) {
                (Some(_), _) => "",
                (None, Some(_)) => "Not accepted",
                (None, None) => ACCEPTED,
            };
            let phase = state.map_or(Phase::Idle, |it| Standing::Worst(it).phase());
            (target, Self { state, phase, cause, version: version.map(Into::into), message })
        };
        refusals.into_iter().map(cell).collect()
    }
}

/// Returns the summary of `release`, if it has counted the workloads of its current spec.
pub(crate) fn counted(release: &CachedRelease) -> Option<ReleaseSummary> {
    let status = release.status.get();
    let is_current = condition::find(&status.conditions, installed::TYPE)?.observed_generation
        == Some(release.meta.generation);
    status.summary.filter(|_| is_current && !release.is_undecided)
}

/// Returns the state of the `unnamed` workloads, if the counts in `summary` leave only one for exactly these.
fn state_of_others(summary: &ReleaseSummary, unnamed: usize) -> Option<WorkloadState> {
    let mut counts = summary.workloads?;
    for state in summary.not_current.iter().filter_map(|it| WorkloadState::named(&it.state)) {
        *state.in_counts(&mut counts) -= 1;
    }
    match WorkloadState::present(counts).collect::<Vec<_>>()[..] {
        [(state, count)] if count == unnamed => Some(state),
        _ => None,
    }
}

/// Returns the version and the commit that the current workloads of `release` run.
fn wanted(cache: &Cache, release: &CachedRelease, summary: &ReleaseSummary) -> Option<String> {
    Some(label(&cache.component_versions.get(release.version()?)?.chart_version, summary.commit.as_deref()))
}

/// Returns a line such as `current, runs 1.0.0 (8edd166)` for the workload of `binding`, without reading the other bindings.
pub(crate) fn line(cache: &Cache, binding: &CachedReleaseBinding) -> Option<String> {
    let release = cache.releases.get(&binding.release)?;
    let (summary, target) = (counted(release)?, binding.target.to_string());
    let (state, runs) = if let Some(named) = summary.not_current.iter().find(|it| it.target == target) {
        (WorkloadState::named(&named.state)?, named.runs.clone())
    } else {
        // The Release may not have counted a new Target yet.
        let is_installed =
            condition::is_true(&cache.targets.get(&binding.target)?.conditions(), installed::TYPE);
        let state = state_of_others(&summary, usize::try_from(summary.workloads?.current).ok()?);
        (state.filter(|_| is_installed && !binding.is_refused())?, wanted(cache, release, &summary))
    };
    Some(format!("{}{}", state.in_words(), runs.map(|it| format!(", runs {it}")).unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unnamed_workloads_only_get_a_state_that_the_counts_prove() {
        use WorkloadState::{Behind, Current};
        for (current, behind, named, unnamed, expected) in [
            (3, 0, 0, 3, Some(Current)),
            (3, 2, 2, 3, Some(Current)),
            (0, 25, 20, 5, Some(Behind)),
            (3, 25, 20, 8, None),
            // The Release has not counted a new Target yet.
            (3, 0, 0, 4, None),
        ] {
            let entry = solar_api::WorkloadStatus { state: "Behind".to_owned(), ..Default::default() };
            let workloads = Some(solar_api::WorkloadCounts { current, behind, ..Default::default() });
            let summary = ReleaseSummary { workloads, not_current: vec![entry; named], ..Default::default() };
            assert_eq!(state_of_others(&summary, unnamed), expected, "{current} {behind} {named} {unnamed}");
        }
    }
}
