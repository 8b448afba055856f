//! What stalls a rollout: too many failed or silent Targets, a failed check, or too few Targets.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::{RolloutPhase, Stall};

use super::advance::{Flow, Run};
use super::begin::withdraw;
use super::excess::Excess;
use super::members::Position;
use super::pick::position;
use super::records;
use super::stages::{OTHERS, target_name};
use super::tally::{MAX_NAMED, Tally, listed};
use crate::delivery::State;
use crate::delivery::reasons::RolloutReason;
use crate::naming::object::ObjectName;
use crate::reporting::wording::counted;

impl<'a> Run<'a> {
    /// Records why the stage at `at` stalls, and the Targets that a person may skip.
    pub(super) fn note_stall<'n>(
        &mut self,
        at: usize,
        reason: &str,
        targets: impl IntoIterator<Item = &'n ObjectName>,
    ) {
        self.state.stall = Some(Stall {
            stage: self.stages.name(at).to_owned(),
            reason: reason.to_owned(),
            targets: targets.into_iter().take(MAX_NAMED).map(ToString::to_string).collect(),
        });
    }

    /// Returns what a person has edited to bring the revision.
    fn source(&self) -> &'static str {
        if self.state.target_edits.is_some() { "the Targets" } else { "the Release" }
    }

    /// Stops the rollout beyond a budget. The soak starts again afterwards.
    pub(super) fn stall<T>(&mut self, at: usize, why: &str) -> Flow<T> {
        if let Some(current) = position(self.stages, &self.state) {
            self.reopen(current);
        }
        self.waits(
            RolloutReason::BudgetExceeded,
            &format!("has stopped in stage {}, because {why}", self.stages.name(at)),
        )
    }

    /// Stalls if the failures of any stage exceed its budget. Withdraws the revision once its own failures have done so for
    /// `undoAfter` in all.
    pub(super) fn check_failures(&mut self) -> Flow {
        self.update_failures();
        let since = self.state.stall_time.take().map_or(self.now, |time| time.0);
        let before = SignedDuration::from_secs(self.state.stalled_seconds.unwrap_or_default());
        let tallies: Vec<_> = (0..self.stages.list.len()).map(|at| self.tally(at)).collect();
        for (at, tally) in tallies.iter().enumerate() {
            let failed: Vec<_> = tally.failed.iter().collect();
            let is_all = tally.stopped.is_empty();
            let Some(excess) = self.beyond_budget(at, tally, &failed, is_all) else { continue };
            self.state.stall_time = Some(Time(since));
            // Only another Target can show that the cluster is the cause.
            let is_everywhere = self.lacks_evidence(at, tally) || self.has_first(at, &failed);
            let fails_now = |name: &&ObjectName| {
                let position = self.find(name);
                matches!(
                    position,
                    Some(Position::Open(State::Failed(_) | State::Unhealthy(_), _) | Position::Done(_))
                )
            };
            let may_skip = !(is_everywhere && failed.iter().any(fails_now));
            // An undo would return to this very revision.
            let commands = match (self.state.revision == self.state.stable, may_skip) {
                (true, _) => "`rollout skip`",
                (false, true) => "`rollout undo` or `rollout skip`",
                (false, false) => "`rollout undo`",
            };
            self.note_stall(at, Stall::FAILED, tally.failed.iter().filter(|_| may_skip));
            // After a restart, the Targets may have recovered.
            let is_known = failed.iter().any(|name| self.find(name) != Some(&Position::Unheard));
            let end = self.undo_in_time(since, is_known.then(|| excess.past()));
            let source = self.source();
            return self
                .stall(at, &format!("{}. Correct {source}, or run {commands}{end}", excess.present()));
        }
        if let Some(check) = self.open_checks().find(|it| it.has_failed()) {
            self.state.stall_time = Some(Time(since));
            let end = self.undo_in_time(since, Some(format!("It {check}")));
            let remedy = format!("Correct {}, record another result, or run `rollout undo`", self.source());
            return self.waits(RolloutReason::CheckFailed, &format!("{check}. {remedy}{end}"));
        }
        let stalled = self.now.duration_since(since).as_secs();
        let total = before.as_secs().saturating_add(stalled);
        // A longer stall would have withdrawn the revision, so the controller was away for a part of it.
        let was_watched = self.stages.undo_after.is_some_and(|delay| total <= delay.as_secs());
        if stalled > 0 && was_watched && self.state.phase == RolloutPhase::Staged {
            self.state.stalled_seconds = Some(total);
        }
        // These stall without the clock of `undoAfter`: a broken cluster must not withdraw a good revision.
        for (at, tally) in tallies.iter().enumerate().filter(|(_, tally)| !tally.stopped.is_empty()) {
            let all: Vec<_> = tally.stopped.iter().copied().chain(&tally.failed).collect();
            if let Some(excess) = self.beyond_budget(at, tally, &all, true) {
                self.note_stall(at, Stall::STOPPED, all);
                return self
                    .stall(at, &format!("{}. Remove the cause, or run `rollout skip`", excess.present()));
            }
        }
        Ok(())
    }

    /// Withdraws the revision for `cause`, if there is one and the stall `since` then has used up `undoAfter`. Until then,
    /// returns a sentence that announces it.
    fn undo_in_time(&mut self, since: Timestamp, cause: Option<String>) -> String {
        let before = SignedDuration::from_secs(self.state.stalled_seconds.unwrap_or_default());
        let Some(delay) = self.stages.undo_after.filter(|_| self.state.phase == RolloutPhase::Staged) else {
            return String::new();
        };
        if let Some(end) = self.until(since, delay.saturating_sub(before)) {
            return format!(". Unless it recovers, it will be withdrawn automatically at {end}");
        }
        // The correction of a failed Target gets its chance.
        let is_edited = |name| self.members.iter().any(|it| it.edited.contains(name));
        let is_corrected =
            self.roster.edits.rest_until.is_some() && self.failures.stages.keys().any(is_edited);
        if let Some(cause) = cause.filter(|_| !is_corrected) {
            let revision = self.state.revision.clone();
            withdraw(&mut self.state, &revision, None, &cause, self.now);
        }
        String::new()
    }

    /// Returns what to say if the stage at `at` cannot go on because of the Targets in `failed`. `is_all`:
    /// no other Target has a problem.
    fn beyond_budget(
        &self,
        at: usize,
        tally: &Tally<'_>,
        failed: &[&ObjectName],
        is_all: bool,
    ) -> Option<Excess> {
        let (first, most) = (failed.first()?, self.stages.list[at].max_failed.of(tally.total));
        let is_last_hope = is_all && tally.pending.is_empty() && self.queue(at).next().is_none();
        let limit = if failed.len() > most {
            format!("maxFailed: {most}")
        } else if self.has_first(at, failed) {
            "no budget excuses a Target that goes first".to_owned()
        } else if is_last_hope && self.lacks_evidence(at, tally) {
            "and works on no Target".to_owned()
        } else {
            return None;
        };
        let targets = listed(failed.iter().copied());
        let example = (failed.len() > 1).then(|| first.to_string());
        Some(Excess { targets, limit, example, why: self.why_failed(first) })
    }

    fn has_first(&self, at: usize, names: &[&ObjectName]) -> bool {
        names.iter().any(|name| self.as_first(at, name).is_some())
    }

    /// Returns whether a changed Target has passed a stage before the one at `at`. Until then, no budget replaces a Target that is done.
    pub(super) fn is_proven_before(&self, at: usize) -> bool {
        self.state.phase != RolloutPhase::Staged || self.records[..at].iter().any(records::is_proof)
    }

    /// Stalls if the stage has lost all its Targets, or has too few. Skipped Targets count as present.
    pub(super) fn check_size(&mut self, at: usize) -> Flow {
        let (stage, members) = (&self.stages.list[at], &self.members[at].all);
        let had = self.records[at].targets.iter().map(|name| target_name(name, ""));
        let (excused, lost): (Vec<_>, Vec<_>) =
            had.filter(|name| !members.contains_key(name)).partition(|name| self.skipped.contains(name));
        let size = members.len() + excused.len();
        // `(others)` has no approval and no soak, and a new Target passes through it until it gets its labels.
        let may_be_lost = stage.name == OTHERS && self.members.iter().any(|it| !it.all.is_empty());
        // Nothing has tested the revision in a stage that has lost its Targets, so it is not skipped as empty.
        let is_lost = members.is_empty() && !lost.is_empty() && !may_be_lost;
        let why = if is_lost {
            format!(
                "has lost all its Targets: add one, correct its selector, or run `rollout skip` for {}",
                listed(&lost)
            )
        } else if size < stage.min_targets {
            format!(
                "has {} (minTargets: {}): add some, or correct its selector",
                counted(size, "Target"),
                stage.min_targets
            )
        } else {
            return Ok(());
        };
        self.note_stall(at, Stall::MISSING, lost.iter().filter(|_| is_lost));
        self.waits(RolloutReason::TooFewTargets, &format!("has stopped in stage {}, which {why}", stage.name))
    }

    /// Returns the tally of a stage whose silent Targets are within its budget.
    pub(super) fn check_silence(&mut self, at: usize) -> Flow<Tally<'a>> {
        let tally = self.tally(at);
        self.check_first_silence(at, &tally)?;
        let most = self.stages.list[at].max_silent.of(tally.total);
        let Some((first, why)) =
            tally.silent.first().filter(|_| tally.silent.len() > most && !self.state.expedited)
        else {
            return Ok(tally);
        };
        let names = listed(tally.silent.iter().map(|it| it.0));
        let why = format!(
            "nothing is known about {names} (maxSilent: {most}): bring them back, or run `rollout skip`. {first} {why}"
        );
        self.note_stall(at, Stall::SILENT, tally.silent.iter().map(|it| it.0));
        self.stall(at, &why)
    }
}
