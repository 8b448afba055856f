//! `status.approvals` and `status.passes`. The spec and `status.rollout` forget both with the next revision.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::{ReleaseStatus, RolloutPhase, RolloutStatus, StagePass};

use super::CachedRelease;
use crate::rollout;
use crate::store::cache::Cache;

const MAX_APPROVALS: usize = 32;
const MAX_PASSES: usize = 64;

/// Adds the approvals and the passed stages of the current revision to `new`.
pub(super) fn record(
    cache: &Cache,
    release: &CachedRelease,
    old: &ReleaseStatus,
    new: &mut ReleaseStatus,
    now: Timestamp,
) {
    let Some(state) = &new.rollout else { return };
    let is_kept = |id: &str| rollout::find(cache, &rollout::name(&release.meta.name, id)).is_some();
    let stages = release.rollout.iter().filter_map(|it| it.stages.as_ref().ok());
    let approvals = stages.flat_map(|it| &it.approvals).filter(|it| it.revision == state.revision);
    append(&mut new.approvals, approvals.cloned().collect(), |it| is_kept(&it.revision), MAX_APPROVALS);
    append(&mut new.passes, passes(old.rollout.as_ref(), state, now), |it| is_kept(&it.revision), MAX_PASSES);
}

/// Returns the stages that the revision of `new` has passed. A complete rollout has no records, so its last stages end `now`.
fn passes(old: Option<&RolloutStatus>, new: &RolloutStatus, now: Timestamp) -> Vec<StagePass> {
    let pass =
        |stage: &str, time| StagePass { revision: new.revision.clone(), stage: stage.to_owned(), time };
    let has_ended = |old: &&RolloutStatus| {
        (old.phase, new.phase) == (RolloutPhase::Staged, RolloutPhase::Complete)
            && old.revision == new.revision
    };
    if let Some(old) = old.filter(has_ended) {
        let has_passed =
            |stage: &str| old.records.iter().any(|it| it.name == stage && it.pass_time.is_some());
        let last = old.stages.iter().filter(|it| it.total > 0 && !has_passed(&it.name));
        return last.map(|it| pass(&it.name, Some(Time(now)))).collect();
    }
    new.records
        .iter()
        .filter(|it| it.pass_time.is_some())
        .map(|it| pass(&it.name, it.pass_time.clone()))
        .collect()
}

/// Moves the `current` entries to the end of `list`, if one of them is new. Old entries only leave then, so they cost no write.
fn append<T: PartialEq>(list: &mut Vec<T>, mut current: Vec<T>, is_kept: impl Fn(&T) -> bool, most: usize) {
    current.truncate(most);
    if current.iter().all(|it| list.contains(it)) {
        return;
    }
    list.retain(|it| is_kept(it) && !current.contains(it));
    list.extend(current);
    list.drain(..list.len().saturating_sub(most));
}

#[cfg(test)]
mod tests {
    use solar_api::{StageRecord, StageStatus};

    use super::*;

    #[test]
    fn a_list_only_changes_with_a_new_entry() {
        for (current, expected) in [
            (vec![], vec![1, 2, 3]),
            (vec![2], vec![1, 2, 3]),
            (vec![4], vec![2, 3, 4]),
            (vec![2, 4, 5], vec![2, 4, 5]),
            (vec![4, 5, 6, 7], vec![4, 5, 6]),
        ] {
            let mut list = vec![1, 2, 3];
            append(&mut list, current.clone(), |it| *it != 1, 3);
            assert_eq!(list, expected, "{current:?}");
        }
    }

    #[test]
    fn the_last_stages_end_with_the_rollout() {
        let at = |second| Some(Time(Timestamp::from_second(second).unwrap()));
        let stage = |name: &str, total| StageStatus { name: name.to_owned(), total, ..Default::default() };
        let open = RolloutStatus {
            revision: "r2".to_owned(),
            stages: vec![stage("canary", 1), stage("empty", 0), stage("prod", 5)],
            records: vec![StageRecord { name: "canary".to_owned(), pass_time: at(5), ..Default::default() }],
            ..Default::default()
        };
        let complete = |id: &str| RolloutStatus {
            phase: RolloutPhase::Complete,
            revision: id.to_owned(),
            ..Default::default()
        };
        for (old, new, expected) in [
            (&open, open.clone(), vec![("canary", at(5))]),
            (&open, complete("r2"), vec![("prod", at(9))]),
            (&open, complete("r1"), vec![]),
            (&complete("r2"), complete("r2"), vec![]),
        ] {
            let found = passes(Some(old), &new, Timestamp::from_second(9).unwrap());
            assert_eq!(
                found.iter().map(|it| (&*it.stage, it.time.clone())).collect::<Vec<_>>(),
                expected,
                "{new:?}"
            );
        }
    }
}
