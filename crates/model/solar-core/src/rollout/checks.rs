//! How RolloutChecks gate the stages.

use std::collections::BTreeSet;

use solar_api::RolloutPhase;

use super::advance::{Flow, Run};
use super::members::Members;
use super::stages::Stages;
use crate::delivery::reasons::RolloutReason;
use crate::release::CachedRelease;
use crate::rollout_check::{Open, reference, scope};
use crate::store::cache::Cache;

/// Returns for each stage the checks that `revision` has not passed: its own, and the grants' checks for its `members`.
pub(crate) fn open_checks(
    cache: &Cache,
    release: &CachedRelease,
    revision: &str,
    stages: &Stages,
    members: &[Members],
) -> Vec<Vec<Open>> {
    let (release, state) = (&release.meta.name, release.rollout_state());
    let stored = super::find(cache, &super::name(release, revision));
    let of_stage = |(at, members): (usize, &Members)| {
        let own = stages.list[at].checks.iter().map(|name| (release.sibling(&**name), String::new()));
        let scope =
            || stored.map(|it| scope(it.content.hash(&it.version), Some(stages), at)).unwrap_or_default();
        let needed: BTreeSet<_> =
            own.chain(members.checks.keys().map(|name| (name.clone(), scope()))).collect();
        let needed = needed
            .into_iter()
            .map(|(name, scope)| reference(&name, revision, stages.name_in_checks(at), scope));
        needed.filter_map(|check| Open::of(cache, release, state, check)).collect()
    };
    members.iter().enumerate().map(of_stage).collect()
}

impl<'a> Run<'a> {
    /// Returns the open checks of all stages. A revision that goes to all Targets at once passes no stages.
    pub(super) fn open_checks(&self) -> impl Iterator<Item = &'a Open> + use<'a> {
        let is_staged = self.state.phase == RolloutPhase::Staged;
        self.checks.iter().flatten().filter(move |_| is_staged)
    }

    /// Waits until all checks of the stage at `at` have passed.
    pub(super) fn await_checks(&self, at: usize) -> Flow {
        let open = self.checks.get(at).and_then(|open| open.first());
        open.map_or(Ok(()), |open| self.waits(RolloutReason::AwaitingCheck, &open.to_string()))
    }
}
