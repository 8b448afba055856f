//! What an edit or a person's request does to the status: which revisions are new, withdrawn and stable.

use std::collections::BTreeSet;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};
use solar_api::{
    Blame, Fallback, PassedStages, RolloutPhase, RolloutStatus, StagePhase, StageRecord, Withdrawal,
};

use super::stages::Stages;
use crate::reporting::condition;

/// The most withdrawn revisions that are remembered.
const MAX_WITHDRAWN: usize = 32;
/// The most stable revisions that are remembered before the previous one.
const MAX_EARLIER: usize = 4;
/// The most unfinished revisions whose stages are remembered.
const MAX_PASSED: usize = 5;
pub(super) const BY_COMMAND: &str = "`rollout undo` was run";

/// The value of the annotation through which `rollout undo` and `rollout resume` change the status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// Tells requests apart. Each is handled once.
    pub id: String,
    /// The revision that it is about.
    pub revision: String,
    /// What happens to it.
    pub action: Action,
    /// The revision that replaces it in an undo; the stable one by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// The versions of its chart that an undo withdraws, so that the range need not change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub versions: Vec<String>,
}

/// What a [`Request`] does to its revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Withdraws it, unless it is the stable one.
    Undo,
    /// Makes an earlier stable revision the stable one again, and withdraws both it and all stable ones since.
    UndoNow,
    /// Withdraws it, and only blames its version. The rest of the spec is rolled out without that.
    UndoVersion,
    /// Ends its withdrawal.
    Resume,
}

impl Request {
    /// Returns whether it withdraws the open revision, and `state` does not show that yet. Targets may see the edit of the
    /// spec that comes with an undo first.
    pub(super) fn is_about_to_withdraw(&self, state: &RolloutStatus) -> bool {
        self.action != Action::Resume
            && self.revision == state.revision
            && state.last_request.as_ref() != Some(&self.id)
    }

    /// Changes `state` as requested, unless that has happened before.
    pub fn apply(&self, state: &mut RolloutStatus, now: Timestamp) {
        if state.last_request.replace(self.id.clone()).as_ref() == Some(&self.id) {
            return;
        }
        let is_current = self.revision == state.revision;
        if self.action == Action::Resume {
            if is_current && withdrawal(state, &self.revision).is_some() {
                restart(state, now);
            }
            let before = state.withdrawn.clone();
            super::remnants::resume(state, &self.revision);
            return super::attempts::begin(state, &before, now);
        }
        let was_stable = |to: &&String| state.previous.as_ref() == Some(to) || state.earlier.contains(to);
        if let Some(to) = self.to.as_ref().filter(was_stable).filter(|_| self.action == Action::UndoNow) {
            let replaced = std::mem::replace(&mut state.stable, to.clone());
            let mut history = state.previous.take().into_iter().chain(std::mem::take(&mut state.earlier));
            let skipped: Vec<_> = history.by_ref().take_while(|it| it != to).collect();
            (state.previous, state.earlier) = (history.next(), history.collect());
            state.withdrawn.retain(|it| it.revision != *to);
            restart(state, now);
            for revision in skipped.iter().rev().chain([&replaced]) {
                withdraw(state, revision, None, BY_COMMAND, now);
                // The history no longer says so.
                state
                    .withdrawn
                    .iter_mut()
                    .filter(|it| it.revision == *revision)
                    .for_each(|it| it.was_stable = true);
            }
        }
        withdraw(state, &self.revision, self.to.clone(), BY_COMMAND, now);
        let own = state.withdrawn.iter_mut().find(|it| it.revision == self.revision);
        if let Some(own) = own.filter(|_| self.action == Action::UndoVersion) {
            own.blame = Some(Blame { version: true, settings: false });
        }
    }
}

/// Returns the withdrawal of `revision`, if it is withdrawn.
pub fn withdrawal<'a>(state: &'a RolloutStatus, revision: &str) -> Option<&'a Withdrawal> {
    state.withdrawn.iter().find(|it| it.revision == revision)
}

/// Returns whether `revision` is or was the stable one, as far as `state` remembers.
pub fn was_stable(state: &RolloutStatus, revision: &str) -> bool {
    [&state.stable].into_iter().chain(&state.previous).chain(&state.earlier).any(|it| it == revision)
}

/// Returns whether the Targets of `stage` may get `revision` without a batch: it was stable, or has passed that stage.
pub(super) fn may_skip_batches(state: &RolloutStatus, revision: &str, stage: Option<&str>) -> bool {
    let mut passed = state.passed.iter().filter(|it| it.revision == revision).flat_map(|it| &it.stages);
    was_stable(state, revision) || passed.any(|it| Some(&**it) == stage)
}

/// Withdraws `revision`, unless it is the stable one. Its Targets go `to` another one, or to the stable one.
pub(super) fn withdraw(
    state: &mut RolloutStatus,
    revision: &str,
    to: Option<String>,
    cause: &str,
    now: Timestamp,
) {
    if revision == state.stable {
        return;
    }
    let to = to.filter(|to| *to != state.stable && to != revision && withdrawal(state, to).is_none());
    let known = withdrawal(state, revision).cloned().unwrap_or_default();
    state.withdrawn.retain(|it| it.revision != revision);
    state.passed.retain(|it| it.revision != revision);
    for earlier in state.withdrawn.iter_mut().filter(|it| it.to.as_deref() == Some(revision)) {
        earlier.to.clone_from(&to);
    }
    let cause = Some(condition::fit_text(cause, condition::MAX_NOTE));
    let was_stable = known.was_stable || was_stable(state, revision);
    state.withdrawn.insert(0, Withdrawal { revision: revision.to_owned(), to, cause, was_stable, ..known });
    state.withdrawn.truncate(MAX_WITHDRAWN);
    if revision == state.revision {
        restart(state, now);
    }
}

/// Forgets how far the revision has come, and where it has failed. It remembers that its stages had Targets.
fn restart(state: &mut RolloutStatus, now: Timestamp) {
    let old = std::mem::take(state);
    let begin_again = |it: StageRecord| StageRecord {
        phase: StagePhase::Waiting,
        failed: Vec::new(),
        first: Vec::new(),
        ..it
    };
    *state = RolloutStatus {
        phase: if old.revision == old.stable { RolloutPhase::AtOnce } else { RolloutPhase::Staged },
        revision: old.revision,
        stable: old.stable,
        unproven: old.unproven,
        target_edits: old.target_edits,
        previous: old.previous,
        earlier: old.earlier,
        fallbacks: old.fallbacks,
        stages_hash: old.stages_hash,
        open_time: old.open_time,
        first_open_time: old.first_open_time,
        batch_time: Some(Time(now)),
        release: old.release,
        release_uid: old.release_uid,
        restore_time: old.restore_time,
        withdrawn: old.withdrawn,
        withdrawn_versions: old.withdrawn_versions,
        attempts: old.attempts,
        passed: old.passed,
        replaced: old.replaced,
        last_request: old.last_request,
        expedites: old.expedites,
        accepted_content: old.accepted_content,
        revisions: old.revisions,
        records: old.records.into_iter().map(begin_again).collect(),
        ..RolloutStatus::default()
    };
}

/// Returns `state` for the revision `wanted`. Another revision, or other stages, start again at the first stage.
pub fn begin(mut state: RolloutStatus, wanted: &str, stages: &Stages, now: Timestamp) -> RolloutStatus {
    if state.revision != wanted {
        let open = state.revision.clone();
        let has_begun = state.stage.is_some() || state.revisions.iter().any(|it| it.revision == open);
        if wanted == state.stable && has_begun {
            let cause = if state.target_edits.is_some() {
                "The Targets were set back"
            } else {
                "The Release was set back"
            };
            withdraw(&mut state, &open, None, cause, now);
        }
        note_passed_stages(&mut state);
        state.replaced.retain(|it| it != wanted);
        if open != state.stable {
            state.replaced.insert(0, open);
            state.replaced.truncate(super::KEPT);
        }
        (state.open_time, state.target_edits) = (None, None);
        wanted.clone_into(&mut state.revision);
        state.records.clear();
        restart(&mut state, now);
    } else if state.phase == RolloutPhase::Staged && state.stages_hash.as_ref() != Some(&stages.hash) {
        // An edit of the stages forgives no failure and no lost Target.
        let (records, expedited) = (std::mem::take(&mut state.records).into_iter(), state.expedited);
        restart(&mut state, now);
        state.expedited = expedited;
        state.records = records.map(|it| StageRecord { phase: StagePhase::Waiting, ..it }).collect();
    }
    // The names may stand for other Targets now.
    if state.stages_hash.as_ref() != Some(&stages.hash) {
        state.passed.clear();
    }
    for other in state.withdrawn.iter_mut().filter(|it| it.revision != wanted) {
        other.cause = None;
    }
    state.stages_hash = (state.phase != RolloutPhase::Complete).then(|| stages.hash.clone());
    super::offline::note_opening(&mut state, stages, now);
    super::expedite::apply(&mut state, stages.expedite.as_ref());
    state
}

/// Remembers the stages that the open revision has passed, before another one replaces it.
fn note_passed_stages(state: &mut RolloutStatus) {
    let revision = state.revision.clone();
    let now = state.records.iter().filter(|it| super::records::is_proof(it)).map(|it| &it.name);
    let before = state.passed.iter().filter(|it| it.revision == revision).flat_map(|it| &it.stages);
    let stages: BTreeSet<_> = now.chain(before).cloned().collect();
    if !stages.is_empty() {
        state.passed.retain(|it| it.revision != revision);
        state.passed.insert(0, PassedStages { revision, stages: stages.into_iter().collect() });
        state.passed.truncate(MAX_PASSED);
    }
}

/// Sends the revision through all stages, even if it is the stable one, because it would replace a workload that it has not followed.
pub fn stage_again(state: &mut RolloutStatus, stages: &Stages, now: Timestamp) {
    if state.phase != RolloutPhase::Staged {
        (state.stable, state.unproven, state.stages_hash) = (String::new(), false, Some(stages.hash.clone()));
    }
    restart(state, now);
}

/// Returns what the `unchanged` stages ran before their last change, for a revision that is about to become stable. Many edits for
/// another stage must not push that out of the history.
pub(super) fn fallbacks<'a>(
    state: &RolloutStatus,
    unchanged: impl Iterator<Item = &'a str>,
) -> Vec<Fallback> {
    let of_stage = |stage: &str| {
        let known =
            state.fallbacks.iter().find(|it| it.stage == stage && state.earlier.contains(&it.revision));
        let revision = known.map(|it| &it.revision).or(state.previous.as_ref())?;
        Some(Fallback { stage: stage.to_owned(), revision: revision.clone() })
    };
    unchanged.filter_map(of_stage).collect()
}

/// Makes the revision the stable one. Stages that `had_no_targets` have proven nothing.
pub(super) fn complete(state: &mut RolloutStatus, had_no_targets: bool, now: Timestamp) {
    if state.stable != state.revision {
        let replaced = std::mem::replace(&mut state.stable, state.revision.clone());
        // Nothing was stable before a first installation.
        let previous = Some(replaced).filter(|replaced| !replaced.is_empty());
        state.earlier.splice(0..0, std::mem::replace(&mut state.previous, previous));
        let oldest = state.earlier.split_off(MAX_EARLIER.min(state.earlier.len()));
        for id in oldest.into_iter().filter(|id| state.fallbacks.iter().any(|it| it.revision == *id)) {
            if !state.earlier.contains(&id) {
                state.earlier.push(id);
            }
        }
        state.withdrawn.iter_mut().for_each(|it| it.to = None);
        (state.unproven, state.passed) = (had_no_targets, Vec::new());
        state.first_open_time = None;
    }
    let without_health = state.without_health;
    restart(state, now);
    (state.phase, state.without_health) = (RolloutPhase::Complete, without_health);
    (state.stages_hash, state.batch_time, state.records) = (None, None, Vec::new());
    (state.open_time, state.replaced) = (None, Vec::new());
}
