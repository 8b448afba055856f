//! What a rollout remembers about its stages: that they had Targets, and which of these have failed.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::{RolloutPhase, RolloutStatus, StagePhase, StageRecord};

use super::members::Members;
use super::pick::position;
use super::stages::{Stages, target_name};
use crate::naming::object::ObjectName;

/// The room for the names of a stage's Targets in the status, in bytes. The name that fills it may be longer.
const ROOM_FOR_TARGETS: usize = 200;
/// The room for the names of all failed Targets.
const ROOM_FOR_FAILURES: usize = 8_192;
/// The quotes and the comma around a name.
const PUNCTUATION: usize = 3;

/// The Targets on which one revision has failed. The status only has room for some, so the Release's actor keeps all.
#[derive(Debug, Default)]
pub struct Failures {
    /// The uid of the Release, and the revision.
    of: (Option<String>, String),
    /// The name of the stage in which each has failed.
    pub(super) stages: BTreeMap<ObjectName, String>,
    /// The Targets that have waited for something else, with the end of that wait. Their deadlines run from then.
    pub(super) waits: BTreeMap<ObjectName, Option<Timestamp>>,
    /// The Targets that were unfinished in the last decision; `None` before the first one.
    pub(super) unfinished: Option<BTreeSet<ObjectName>>,
}

impl Failures {
    /// Adds the stored failures, and forgets those of another revision. Without stages, nothing depends on earlier ones.
    pub(super) fn load(&mut self, state: &RolloutStatus) {
        let of = (state.release_uid.clone(), state.revision.clone());
        if self.of != of {
            *self = Self { of, ..Self::default() };
        } else if state.phase != RolloutPhase::Staged {
            self.stages.clear();
        }
        for record in &state.records {
            for name in &record.failed {
                self.stages.entry(target_name(name, "")).or_insert_with(|| record.name.clone());
            }
        }
    }

    /// Writes as many failures as fit to `records`. Failures that a delivery shows come last, because they are found
    /// again after a restart.
    pub(super) fn store(
        &self,
        records: &mut [StageRecord],
        stages: &Stages,
        is_shown: impl Fn(&ObjectName) -> bool,
    ) {
        let (shown, hidden): (Vec<_>, Vec<_>) = self.stages.iter().partition(|(name, _)| is_shown(name));
        let mut used = 0;
        for (name, stage) in hidden.into_iter().chain(shown) {
            if used >= ROOM_FOR_FAILURES {
                break;
            }
            let name = name.to_string();
            used += name.len() + PUNCTUATION;
            records[stages.named(stage)].failed.push(name);
        }
        for record in records {
            record.failed.sort();
        }
    }
}

/// Returns a record for each stage, with its present Targets and without failures.
pub(super) fn current(
    state: &RolloutStatus,
    stages: &Stages,
    members: &[Members],
    skipped: &BTreeSet<ObjectName>,
) -> Vec<StageRecord> {
    // Earlier versions stored only the stage that ran.
    let ran = position(stages, state).filter(|_| state.records.is_empty());
    // The first stage inherits the lost Targets of a stage that was renamed or removed.
    let removed = state.records.iter().filter(|it| stages.name(stages.named(&it.name)) != it.name);
    let is_lost = |name: &&String| members.iter().all(|it| !it.contains(&target_name(name, "")));
    let orphan = removed.flat_map(|it| &it.targets).find(is_lost);
    let record = |(at, members): (usize, &Members)| {
        let name = stages.name(at).to_owned();
        let stored = state.records.iter().find(|it| it.name == name).cloned().unwrap_or_default();
        let mut record = StageRecord { name, failed: Vec::new(), ..stored };
        if Some(at) == ran {
            (record.phase, record.targets) = (StagePhase::Started, Vec::from_iter(state.cursor.clone()));
        } else if Some(at) < ran && !members.all.is_empty() {
            record.phase = StagePhase::Passed;
        }
        if at == 0 && record.targets.is_empty() && members.all.is_empty() {
            record.targets.extend(orphan.cloned());
        }
        let counted = record.targets.iter().filter(|name| !skipped.contains(&target_name(name, "")));
        let mut used: usize = counted.map(|name| name.len() + PUNCTUATION).sum();
        for name in members.all.keys().filter(|name| !skipped.contains(name)).map(ToString::to_string) {
            if used >= ROOM_FOR_TARGETS {
                break;
            }
            if !record.targets.contains(&name) {
                used += name.len() + PUNCTUATION;
                record.targets.push(name);
            }
        }
        record
    };
    members.iter().enumerate().map(record).collect()
}

/// Returns `record` with the times that follow from its step out of the phase `before`. A time that is unknown stays so.
pub(super) fn stamped(record: StageRecord, before: StagePhase, now: Timestamp) -> StageRecord {
    let time = |stored: &Option<Time>, has_reached: fn(StagePhase) -> bool| {
        let time = if has_reached(before) { stored.clone() } else { Some(Time(now)) };
        time.filter(|_| has_reached(record.phase))
    };
    StageRecord {
        start_time: time(&record.start_time, |phase| phase != StagePhase::Waiting),
        pass_time: time(&record.pass_time, |phase| phase == StagePhase::Passed),
        ..record
    }
}

/// Returns whether the stage has passed with a changed Target that was done.
pub(super) fn is_proof(record: &StageRecord) -> bool {
    record.phase == StagePhase::Passed && !record.unproven
}

/// Returns whether `record` says anything.
pub(super) fn is_used(record: &StageRecord) -> bool {
    record.phase != StagePhase::Waiting || !record.targets.is_empty() || !record.failed.is_empty()
}

#[cfg(test)]
mod tests {
    use StagePhase::{Passed, Started, Waiting};

    use super::*;

    #[test]
    fn a_stage_gets_a_time_when_it_starts_and_when_it_passes() {
        let at = |second| Timestamp::from_second(second).unwrap();
        for (before, phase, stored, expected) in [
            (Waiting, Waiting, [Some(1), Some(2)], [None, None]),
            (Waiting, Started, [Some(1), None], [Some(9), None]),
            (Waiting, Passed, [None, None], [Some(9), Some(9)]),
            (Started, Started, [None, None], [None, None]),
            (Started, Passed, [Some(1), None], [Some(1), Some(9)]),
            (Passed, Passed, [Some(1), Some(2)], [Some(1), Some(2)]),
            (Passed, Started, [Some(1), Some(2)], [Some(1), None]),
        ] {
            let [start_time, pass_time] = stored.map(|time| time.map(|it| Time(at(it))));
            let record = StageRecord { phase, start_time, pass_time, ..StageRecord::default() };
            let StageRecord { start_time, pass_time, .. } = stamped(record, before, at(9));
            let found = [start_time, pass_time].map(|time| time.map(|it| it.0.as_second()));
            assert_eq!(found, expected, "{before:?} to {phase:?}");
        }
    }
}
