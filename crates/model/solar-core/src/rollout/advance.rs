//! Decides how a rollout goes on. No news, an empty stage or an old report is never a reason to go on.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::conditions::rolled_out::{PAUSED, PROGRESSING, WITHDRAWN};
use solar_api::{CheckReference, RolloutPhase, RolloutStatus, StagePhase, StageRecord, Stall};

use super::begin::{complete, fallbacks, withdrawal};
use super::members::{Members, Position};
use super::pick::position;
use super::records::{self, Failures};
use super::remnants::held_for;
use super::roster::Roster;
use super::stages::Stages;
use super::tally::listed;
use super::undone;
use crate::delivery::State;
use crate::delivery::reasons::{Need, RolloutReason};
use crate::naming::object::ObjectName;
use crate::reporting::condition::Wanted;
use crate::rollout_check::Open;

/// How long a restored rollout waits for the rest of the backup. A stage could pass with only some of its Targets.
const AFTER_RESTORE: SignedDuration = SignedDuration::from_mins(5);
/// How long the Targets of a first installation must stay the same before it starts. Bindings arrive one by one, and a stage
/// without Targets would be skipped.
const FOR_BINDINGS: SignedDuration = SignedDuration::from_secs(10);
/// How often to look for the end of a removal. A Target without a binding does not tell the Release.
const DURING_REMOVAL: SignedDuration = SignedDuration::from_secs(10);
/// How to end the wait for a Target.
const SKIP: &str = "to continue without a Target, run `rollout skip`";

/// The next status of a rollout.
#[derive(Clone, Debug, PartialEq)]
pub struct Decision {
    /// `status.rollout`.
    pub state: Option<RolloutStatus>,
    /// `RolledOut`.
    pub condition: Wanted,
    /// When to decide again, even if nothing changes.
    pub wake_after: Option<Duration>,
    /// Who may take the revision, once the status is stored.
    pub handout: Handout,
    /// The stages that this step skips, because they never had a Target. Stages with `minTargets: 0` are left out.
    pub empty_stages: Vec<String>,
    /// The checks that the revision has yet to pass.
    pub open_checks: Vec<CheckReference>,
}

/// A change of the Targets that may take the revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Handout {
    /// These may, too.
    Add(Vec<ObjectName>),
    /// Only these may. Targets that have the revision keep it.
    Only(Vec<ObjectName>),
}

/// Goes on as far as the gates allow.
pub fn advance(
    stages: &Stages,
    state: RolloutStatus,
    roster: &Roster,
    failures: &mut Failures,
    now: Timestamp,
) -> Decision {
    failures.load(&state);
    let (members, skipped) = (&roster.stages[..], stages.skipped(&state));
    let before = (state.phase, state.stage.clone());
    let mut run = Run {
        records: records::current(&state, stages, members, &skipped),
        stages,
        members,
        checks: &roster.open_checks,
        roster,
        failures,
        skipped,
        now,
        state,
        batch: BTreeSet::new(),
        retried: BTreeSet::new(),
        late: BTreeSet::new(),
        empty_stages: Vec::new(),
        due: None,
    };
    let mut condition = run.decide();
    if members.iter().any(|it| it.unbound > 0) {
        run.until(now, DURING_REMOVAL);
    }
    condition.message.push_str(&roster.suspended.remark());
    condition.message.push_str(&super::offline::remark(&roster.offline));
    let handout = run.handout(&condition, before.0);
    let open_checks =
        run.open_checks().filter(|_| run.unless_withdrawn().is_ok()).map(|it| it.check.clone()).collect();
    let Run { mut state, mut empty_stages, due, .. } = run;
    if let Some(summary) = roster.summary() {
        (state.revisions, state.without_health) = summary;
    }
    if (state.phase, &state.stage) == (before.0, &before.1) {
        empty_stages.clear();
    }
    let due = due.filter(|_| state.phase != RolloutPhase::Complete);
    let wake_after = due.map(|due| due.duration_since(now).unsigned_abs());
    Decision { state: Some(state), condition, wake_after, handout, empty_stages, open_checks }
}

/// `Err` is the condition that says what the rollout waits for, and how a person can end the wait.
pub(super) type Flow<T = ()> = Result<T, Wanted>;

/// One decision.
pub(super) struct Run<'a> {
    pub stages: &'a Stages,
    /// By stage.
    pub members: &'a [Members],
    /// By stage, the checks that have not passed.
    pub checks: &'a [Vec<Open>],
    pub roster: &'a Roster,
    /// By stage.
    pub records: Vec<StageRecord>,
    pub failures: &'a mut Failures,
    pub skipped: BTreeSet<ObjectName>,
    pub state: RolloutStatus,
    /// The Targets of the batches that this decision starts.
    pub batch: BTreeSet<&'a ObjectName>,
    /// The Targets that read their edits without waiting for the others of their stage.
    pub retried: BTreeSet<&'a ObjectName>,
    /// The Targets whose clusters have not even tried the revision within their deadline.
    pub late: BTreeSet<&'a ObjectName>,
    pub now: Timestamp,
    empty_stages: Vec<String>,
    due: Option<Timestamp>,
}

impl Run<'_> {
    /// Returns when `duration` after `start` is over, unless it is already.
    pub(super) fn until(&mut self, start: Timestamp, duration: SignedDuration) -> Option<Timestamp> {
        let end =
            Some(start.saturating_add(duration).unwrap_or(Timestamp::MAX)).filter(|end| *end > self.now)?;
        self.due = Some(self.due.map_or(end, |due| due.min(end)));
        Some(end)
    }

    pub(super) fn batch_time(&mut self) -> Timestamp {
        self.state.batch_time.get_or_insert(Time(self.now)).0
    }

    pub(super) fn waits<T>(&self, reason: RolloutReason, what: &str) -> Flow<T> {
        Err(reason.condition(format!("Revision {} {what}", self.state.revision)))
    }

    fn decide(&mut self) -> Wanted {
        let awaited = self.state.awaits_approval.take().map(|name| self.stages.named(&name));
        self.state.stall = None;
        let phases: Vec<_> = self.records.iter().map(|record| record.phase).collect();
        let flow = self.unless_withdrawn().and_then(|()| match self.state.phase {
            RolloutPhase::Staged => self.staged(awaited),
            RolloutPhase::AtOnce => self.at_once(),
            RolloutPhase::Complete => Ok(()),
        });
        if let Err(withdrawn) = self.unless_withdrawn() {
            (*self.failures, self.state.stall) = (Failures::default(), None);
            return withdrawn;
        }
        let Err(mut condition) = flow else {
            if self.state.revision != self.state.stable {
                let stages = self.stages.names().zip(self.members);
                let unchanged = stages.filter(|(_, it)| !it.all.is_empty() && !it.has_changes());
                self.state.fallbacks = fallbacks(&self.state, unchanged.map(|it| it.0));
            }
            complete(&mut self.state, self.members.iter().all(|it| it.all.is_empty()), self.now);
            return RolloutReason::Complete.condition(format!(
                "Revision {} is the stable one{}",
                self.state.revision,
                self.latecomers()
            ));
        };
        self.count();
        let is_known = |name: &ObjectName| {
            let had_it = |record: &StageRecord| record.targets.contains(&name.to_string());
            self.find(name).is_some()
                || self.failures.stages.contains_key(name)
                || self.records.iter().any(had_it)
        };
        let unknown = listed(self.skipped.iter().filter(|name| !is_known(name)));
        if !unknown.is_empty() {
            let _ = write!(
                condition.message,
                ". spec.rollout.skips has no effect for {unknown}: not in this rollout"
            );
        }
        if self.state.phase == RolloutPhase::Staged {
            let mut records = std::mem::take(&mut self.records);
            self.failures.store(&mut records, self.stages, |name| {
                self.skipped.contains(name)
                    || matches!(self.find(name), Some(Position::Open(State::Failed(_), _)))
            });
            let stamped =
                records.into_iter().zip(phases).map(|(it, before)| records::stamped(it, before, self.now));
            self.state.records = stamped.filter(records::is_used).collect();
        }
        condition
    }

    /// Returns a sentence about the Targets that have missed their window.
    fn latecomers(&self) -> String {
        let with_window =
            self.stages.list.iter().zip(self.members).filter(|(it, _)| it.window_of_clusters().is_some());
        let lacks_it = |it: &Position| matches!(it, Position::Absent(_));
        let late = with_window.flat_map(|(_, members)| members.unfinished()).filter(|(_, it)| lacks_it(it));
        match listed(late.map(|(name, _)| name)) {
            names if names.is_empty() => names,
            names => format!(". A later window brings it to {names}"),
        }
    }

    /// A pause or a failure also stops the rest of a batch. Failed Targets keep trying, so that they can recover.
    fn handout(&self, condition: &Wanted, before: RolloutPhase) -> Handout {
        match (before, self.state.phase) {
            (_, RolloutPhase::Staged) => {}
            (RolloutPhase::Staged, RolloutPhase::Complete) => return Handout::Only(self.edited_latecomers()),
            (RolloutPhase::Complete, _) => return Handout::Add(Vec::new()),
            _ => return Handout::Only(Vec::new()),
        }
        let times = [&self.state.batch_time, &self.state.stall_time].into_iter().flatten();
        let began = times.map(|time| time.0.as_second()).min();
        let failed = self.failures.stages.iter().filter(|(name, stage)| {
            let at = self.stages.named(stage);
            match self.members[at].all.get(*name) {
                _ if self.members[at].edited.contains(*name) => false,
                // It has lost the revision in a restart or with its binding, unless it is a new Target of that name.
                Some(Position::Waiting(created)) => Some(*created) <= began && self.may_read(at),
                found => matches!(found, Some(Position::Open(..))),
            }
        });
        let batch = self.batch.iter().chain(&self.retried).copied();
        let names = failed.map(|(name, _)| name).chain(batch).cloned().collect();
        if [PAUSED, WITHDRAWN].contains(&condition.reason) || self.state.stall_time.is_some() {
            Handout::Only(names)
        } else {
            Handout::Add(names)
        }
    }

    fn unless_withdrawn(&self) -> Flow {
        let Some(withdrawal) = withdrawal(&self.state, &self.state.revision) else { return Ok(()) };
        let retry = undone::retry(self.stages);
        if let Some(origin) = &withdrawal.origin {
            return self.waits(
                RolloutReason::Withdrawn,
                &format!("{}: change the chart, or {retry}", held_for(origin)),
            );
        }
        if withdrawal.cause.is_none() {
            let what = format!("was withdrawn earlier, and is applied again: {retry}");
            return self.waits(RolloutReason::Paused, &what);
        }
        // The whole message needs the commits from the cache, so `undone::message` replaces this one.
        self.waits(RolloutReason::Withdrawn, "was taken back")
    }

    fn unless_paused(&self) -> Flow {
        if self.stages.is_paused {
            return self.waits(
                RolloutReason::Paused,
                "is paused: if git sets spec.rollout.paused, remove it there. Otherwise run `rollout resume`",
            );
        }
        Ok(())
    }

    pub(super) fn reopen(&mut self, at: usize) {
        self.records[at].phase = StagePhase::Started;
        (self.state.soak_time, self.state.soak_pause_time, self.state.report_request_time) =
            (None, None, None);
    }

    /// Silent Targets do not matter here, because no later stage depends on them.
    fn at_once(&mut self) -> Flow {
        self.check_failures()?;
        let pending = (0..self.stages.list.len()).flat_map(|at| self.tally(at).pending);
        let pending: Vec<_> = pending.filter(|name| self.find(name) != Some(&Position::Unbound)).collect();
        if pending.is_empty() {
            return Ok(());
        }
        self.waits(
            RolloutReason::Progressing,
            &format!("goes to all Targets at once, and waits for {}", self.awaited(&pending)),
        )
    }

    /// Names the `pending` Targets, with the cause of one. A revision whose Pods have trouble must not be skipped past.
    pub(super) fn awaited(&self, pending: &[&ObjectName]) -> String {
        let names = listed(pending.iter().copied());
        let causes = pending.iter().filter_map(|name| match self.find(name)? {
            Position::Open(State::Unhealthy(why), _) => Some((true, name, why)),
            Position::Open(State::Waiting(why) | State::Degraded(why), _) => Some((false, name, why)),
            _ => None,
        });
        match causes.min_by_key(|(is_own, ..)| !is_own) {
            Some((true, name, why)) => format!("{names}. {name}: {why}"),
            Some((false, name, why)) => format!("{names}; {SKIP}. {name}: {why}"),
            None if pending.iter().any(|it| self.find(it) == Some(&Position::Unbound)) => {
                format!("{names}; {SKIP}")
            }
            None => names,
        }
    }

    /// `awaited` is the stage that has waited for its approval so far.
    fn staged(&mut self, awaited: Option<usize>) -> Flow {
        let restored = self.state.restore_time.clone();
        if let Some(end) = restored.and_then(|time| self.until(time.0, AFTER_RESTORE)) {
            return self.waits(
                RolloutReason::Progressing,
                &format!(
                    "was restored, and waits until {end} for its Targets; `rollout undo` works meanwhile"
                ),
            );
        }
        self.state.restore_time = None;
        if self.stages.are_removed {
            return self.without_gates();
        }
        self.await_decisions()?;
        if self.runs_already() {
            return Ok(());
        }
        self.review_trials();
        self.retry_edited();
        self.check_failures()?;
        self.watch_soak();
        self.unless_paused()?;
        self.await_targets()?;
        // The last stage that has passed is watched until the next one starts.
        let current = position(self.stages, &self.state);
        let (over, open): (Vec<_>, Vec<_>) = (0..self.stages.list.len()).partition(|at| {
            let is_watched = Some(*at) == current && !self.members[*at].all.is_empty();
            // A Target that joins a stage may bring an untried change.
            let needs_trial = || self.next_trial(*at).is_ok_and(|first| !first.is_empty());
            self.records[*at].phase == StagePhase::Passed
                && !is_watched
                && !needs_trial()
                && !self.has_edits(*at)
        });
        let mut flow = open.into_iter().try_for_each(|at| self.pass(at));
        let reason = flow.as_ref().err().map(|condition| condition.reason);
        if reason == Some(PROGRESSING) {
            // A restart or a flap in the watched stage does not interrupt the wait for a person.
            let has_passed = current.is_some_and(|at| self.records[at].phase == StagePhase::Passed);
            return awaited.filter(|_| has_passed).map_or(Ok(()), |at| self.check_approval(at)).and(flow);
        }
        if reason.and_then(Need::of).is_some_and(Need::is_stuck) {
            return flow;
        }
        // Targets that have joined a stage after it had passed get their batches while no other stage has any.
        for at in over {
            flow = flow.and(self.batches(at));
        }
        flow.and_then(|()| self.check_offline_changes())
    }

    /// Gives all Targets the revision of a Release that has lost `spec.rollout`. It does not become stable, because it has
    /// passed no gate.
    fn without_gates(&mut self) -> Flow {
        self.state.stall_time = None;
        for members in self.members {
            self.batch.extend(members.waiting.difference(&members.open));
        }
        self.waits(RolloutReason::Progressing, "goes to all Targets at once, and has not reached any yet")
    }

    /// Keeps a first installation from passing its stages before they have their Targets.
    fn await_targets(&mut self) -> Flow {
        if !self.state.stable.is_empty() || self.state.stage.is_some() {
            return Ok(());
        }
        let total: usize = self.members.iter().map(|members| members.all.len()).sum();
        if total == 0 {
            return self.waits(
                RolloutReason::Progressing,
                "is the first one, and waits for a Target that accepts the Release",
            );
        }
        let counted = self.state.stages.iter().map(|stage| usize::try_from(stage.total).unwrap_or_default());
        if total > counted.sum() {
            self.state.batch_time = Some(Time(self.now));
        }
        let since = self.batch_time();
        match self.until(since, FOR_BINDINGS) {
            Some(_) => self.waits(
                RolloutReason::Progressing,
                "is the first one, and waits a moment for further Targets",
            ),
            None => Ok(()),
        }
    }

    /// Returns whether a Target has to pass the gate of the stage at `at`, or of a later one.
    fn has_work_from(&self, at: usize) -> bool {
        self.members[at..].iter().any(|it| it.counted() > 0)
    }

    /// Takes the stage at `at` as far as possible.
    fn pass(&mut self, at: usize) -> Flow {
        if self.records[at].phase != StagePhase::Passed {
            self.check_size(at)?;
        }
        if self.members[at].all.is_empty() {
            let record = &mut self.records[at];
            if record.phase == StagePhase::Started {
                (record.phase, record.unproven) = (StagePhase::Passed, true);
            } else if !records::is_used(record)
                && !self.stages.list[at].may_be_empty
                && position(self.stages, &self.state) < Some(at)
            {
                self.empty_stages.push(record.name.clone());
            }
            return Ok(());
        }
        if !self.has_work_from(at) {
            return Ok(());
        }
        if position(self.stages, &self.state) != Some(at) {
            self.start(at)?;
        }
        self.batches(at)?;
        let tally = self.tally(at);
        let skipped = self.skipped.iter().filter_map(|name| self.members[at].all.get(name));
        if tally.total > skipped.filter(|it| **it != Position::Unchanged).count() {
            if self.lacks_evidence(at, &tally) {
                let why =
                    "no Target has shown that it works: reconnect one, or run `rollout skip` for all of them";
                let unknown = tally.silent.iter().map(|it| it.0).chain(tally.offline.iter().copied());
                self.note_stall(at, Stall::SILENT, unknown);
                return self.stall(at, why);
            }
            self.soak(at, &tally)?;
        }
        if self.records[at].phase != StagePhase::Passed {
            self.records[at].unproven = !self.has_proof(at, &tally);
            let count = self.members[at].without_health.len();
            self.records[at].without_health = i32::try_from(count).ok().filter(|count| *count > 0);
        }
        self.records[at].phase = StagePhase::Passed;
        Ok(())
    }

    /// Returns whether a person has approved the revision for the stage at `at`.
    pub(super) fn has_approval(&self, at: usize) -> bool {
        self.stages
            .approvals
            .iter()
            .any(|it| it.revision == self.state.revision && it.stage == self.stages.name(at))
    }

    pub(super) fn check_approval(&mut self, at: usize) -> Flow {
        let (stage, loss) = (&self.stages.list[at], self.loss(at));
        let is_due =
            stage.is_manual && self.records[at].phase == StagePhase::Waiting && !self.state.expedited;
        if (is_due || loss.is_some()) && !self.has_approval(at) {
            self.state.awaits_approval = Some(stage.name.clone());
            let what = format!(
                "waits for the approval of stage {}{} run `rollout approve {} --revision {}`, or add it to spec.rollout.approvals",
                stage.name,
                loss.as_deref().unwrap_or(":"),
                self.state.release.as_deref().unwrap_or("RELEASE"),
                self.state.revision
            );
            return self.waits(RolloutReason::AwaitingApproval, &what);
        }
        Ok(())
    }

    fn start(&mut self, at: usize) -> Flow {
        self.await_checks(at)?;
        // The other half of a rename may be on its way, which makes the approval unnecessary.
        if self.loss(at).is_some() {
            self.await_rest()?;
        }
        self.check_approval(at)?;
        let is_new = self.records[at].phase == StagePhase::Waiting;
        self.state.stage = Some(self.stages.name(at).to_owned());
        (self.state.cursor, self.state.previous_cursor, self.state.soak_repeats) = (None, None, None);
        self.reopen(at);
        if is_new { self.resume_trial(at) } else { Ok(()) }
    }
}
