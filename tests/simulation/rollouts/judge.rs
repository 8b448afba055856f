//! The promises of a staged rollout, checked against what users did and what clusters got:
//!
//! - A revision only leaves a stage on evidence, so a revision that is unhealthy everywhere stays in its first stage.
//! - No Target gets a revision before its approval, outside its window, beyond its batch, or in a pause or a stall.
//! - `maxOffline` excuses no cluster that a change has cut off, in that rollout or in a later one.
//! - An expedited revision may skip the waits. It still needs a healthy cluster, and stops on failures.
//! - Only a revision that has failed on a cluster withdraws itself. A lost node or an old report never withdraws one.
//! - No Target keeps a withdrawn revision, or changes in an undo that did not concern it.
//!
//! The [ending](super::ending) checks that a healthy revision reaches all Targets.

use std::collections::{BTreeMap, BTreeSet};

use super::attempt::{Attempt, Facts, PromisesKept, UNHEALTHY_FOR};
use super::cluster::{News, Revision, WorkloadState};
use super::commands::Undo;
use super::plan::UNDO_AFTER;
use super::recent::{Moment, Recent, is_known};

pub struct Judge {
    /// The revision in the Release's spec.
    pub content: Recent<Revision>,
    /// The stable revision in its status.
    pub stable: Recent<Revision>,
    /// The revisions that have been stable.
    proven: BTreeSet<Revision>,
    /// When the first rollout since the stable one began that has reached a Target. It outlasts an undo.
    unfinished: Option<Moment>,
    pub is_paused: Recent<bool>,
    /// Whether failures stall the rollout, and `undoAfter` runs.
    pub is_stalled: Recent<bool>,
    /// The last rollout of each revision.
    attempts: BTreeMap<Revision, Attempt>,
    /// Since when revisions have been withdrawn.
    withdrawn: BTreeMap<Revision, Moment>,
    /// The revisions that Targets may leave for the stable one, each with the revisions that a user has named instead.
    undone: BTreeMap<Revision, BTreeSet<Revision>>,
    /// The revisions whose approvals `rollout undo` has removed.
    disapproved: BTreeSet<Revision>,
    /// The revision that a revert withdraws, if the controller sees it before the next edit.
    reverted: Option<Revision>,
    /// The revisions that a cluster has reported with a fault of their own.
    faulty: BTreeSet<Revision>,
    /// The withdrawn revisions in the status.
    listed: BTreeSet<Revision>,
}

impl Judge {
    pub fn new(first: Revision) -> Self {
        Self {
            content: Recent::new(first, 0),
            stable: Recent::new(first, 0),
            proven: [first].into(),
            unfinished: None,
            is_paused: Recent::new(false, 0),
            is_stalled: Recent::new(false, 0),
            attempts: [(first, Attempt::default())].into(),
            withdrawn: BTreeMap::new(),
            undone: BTreeMap::new(),
            disapproved: BTreeSet::new(),
            reverted: None,
            faulty: BTreeSet::new(),
            listed: BTreeSet::new(),
        }
    }

    pub fn attempt(&mut self, revision: Revision) -> &mut Attempt {
        self.attempts.get_mut(&revision).unwrap()
    }

    pub fn is_withdrawn(&self, revision: Revision) -> bool {
        self.withdrawn.contains_key(&revision)
    }

    /// Returns whether the revision in the spec has to pass stages.
    pub fn is_open(&self) -> bool {
        self.content.get() != self.stable.get() && !self.attempts[&self.content.get()].is_at_once
    }

    fn begin(&mut self, revision: Revision, facts: Facts<'_>) {
        let mut attempt = Attempt::new(revision, self.attempts.remove(&revision), facts);
        if self.disapproved.remove(&revision) {
            attempt.approved.clear();
        }
        self.attempts.insert(revision, attempt);
        self.is_stalled.set(false, facts.now);
    }

    /// A user has set the spec to `revision`.
    pub fn applied(&mut self, revision: Revision, facts: Facts<'_>) {
        let before = self.content.get();
        self.reverted = None;
        if self.stable.may_be(revision, facts.now) {
            // The controller may have missed the edits in between.
            for open in self.content.possible(facts.now) {
                self.undone.entry(open).or_default();
            }
            let is_started = self.is_open() && self.attempts[&before].has_reached_a_target();
            self.reverted = Some(before).filter(|_| is_started && revision == self.stable.get());
        }
        self.content.set(revision, facts.now);
        self.begin(revision, facts);
    }

    /// `rollout undo` has set the spec to `revision`.
    pub fn undid(&mut self, revision: Revision, how: Undo, facts: Facts<'_>) -> PromisesKept {
        let (before, now) = (self.content.get(), facts.now);
        if self.is_open() {
            self.withdrawn.entry(before).or_insert(now);
            self.undone.entry(before).or_default().insert(revision);
            self.disapproved.insert(before);
            for (name, site) in facts.sites.iter().filter(|(_, site)| how == Undo::Plain && site.is_free(now))
            {
                // A Target that has missed a window gets the stable revision with or without the undo.
                let is_late = |has: &Revision| revision == self.stable.get() && self.proven.contains(has);
                let has = site.given.sure(now).flatten().filter(|has| !is_late(has));
                if let Some(has) = has.filter(|has| *has != revision && !self.undone.contains_key(has)) {
                    return Err(format!("the undo of {before} takes {name} from {has} to {revision}"));
                }
            }
        }
        if how == Undo::Now {
            self.undone.entry(before).or_default();
        }
        self.applied(revision, facts);
        self.attempt(revision).is_at_once = how == Undo::Now;
        Ok(())
    }

    /// A user has approved a stage.
    pub fn approved(&mut self, revision: Revision, stage: usize) {
        if self.disapproved.remove(&revision) {
            self.attempt(revision).approved.clear();
        }
        self.attempt(revision).approved.insert(stage);
    }

    /// A user has run `rollout resume`.
    pub fn resumed(&mut self, facts: Facts<'_>) {
        self.is_paused.set(false, facts.now);
        if self.withdrawn.remove(&self.content.get()).is_some() {
            self.begin(self.content.get(), facts);
        }
    }

    /// A report of the Target `name` has reached the API server.
    pub fn heard(&mut self, name: &str, news: News) {
        match news.outcome {
            WorkloadState::Healthy => self.attempt(news.revision).note_healthy(name, news.age),
            WorkloadState::Failed | WorkloadState::Unhealthy(_) => drop(self.faulty.insert(news.revision)),
            WorkloadState::Degraded => {}
        }
    }

    /// The status of the Release names this stable revision, and these withdrawn ones.
    pub fn read(&mut self, stable: Revision, listed: BTreeSet<Revision>, facts: Facts<'_>) -> PromisesKept {
        for revision in listed.difference(&self.listed) {
            if !self.undone.contains_key(revision) && !facts.plan.undoes_by_itself {
                return Err(format!("{revision} is withdrawn, but nobody has undone it"));
            }
            if !self.undone.contains_key(revision) && !self.faulty.contains(revision) {
                return Err(format!("{revision} is withdrawn, but has failed on no cluster"));
            }
            self.undone.entry(*revision).or_default();
            self.withdrawn.entry(*revision).or_insert(facts.now);
        }
        self.listed = listed;
        if stable == self.stable.get() {
            return Ok(());
        }
        self.stable.set(stable, facts.now);
        self.reverted = None;
        // An undo may come too late.
        if self.withdrawn.remove(&stable).is_some_and(|since| is_known(since, facts.now)) {
            return Err(format!("{stable} is withdrawn, and has become stable"));
        }
        self.proven.insert(stable);
        self.unfinished = None;
        let attempt = self.attempt(stable);
        if attempt.is_at_once {
            return Ok(());
        }
        let passed = attempt.may_enter(facts.plan.stages.len(), facts);
        passed.map_err(|why| format!("{stable} has become stable, but {why}"))
    }

    /// The Target `name` has got a chart with another revision.
    pub fn changed(
        &mut self,
        name: &str,
        from: Option<Revision>,
        to: Option<Revision>,
        facts: Facts<'_>,
    ) -> PromisesKept {
        let now = facts.now;
        let to = to.ok_or_else(|| format!("{name} has lost the Release"))?;
        let refusal = |why: &str| format!("{name} has got {to} after {from:?}, but {why}");
        if self.withdrawn.get(&to).is_some_and(|since| is_known(*since, now)) {
            return Err(refusal("that is withdrawn"));
        }
        let (is_stable, is_wanted) = (self.stable.may_be(to, now), self.content.may_be(to, now));
        let undone = from.and_then(|from| self.undone.get(&from));
        let is_undo = undone.is_some_and(|named| is_stable || named.contains(&to));
        let catches_up = from.is_none() || !facts.sites[name].is_free(now);
        if is_undo || is_stable && (is_wanted || catches_up) || is_wanted && self.attempt(to).is_at_once {
            return Ok(());
        }
        if !is_wanted {
            return Err(refusal("that is not rolled out, and no undo concerns it"));
        }
        if self.is_paused.sure(now) == Some(true) {
            return Err(refusal("the rollout is paused"));
        }
        self.attempt(to).hand_out(name, facts).map_err(|why| refusal(&why))
    }

    /// Checks what must have happened by now.
    pub fn watch(&mut self, facts: Facts<'_>) -> PromisesKept {
        let (content, now) = (self.content.get(), facts.now);
        if self.is_open() {
            self.unfinished = self.unfinished.or(self.attempts[&content].risky_since());
        }
        for revision in self.content.possible(now) {
            let is_current = revision == content && !self.withdrawn.contains_key(&content);
            let attempt = self.attempts.get_mut(&revision).unwrap();
            attempt.note_offline(*self.proven.last().unwrap(), self.unfinished, facts);
            attempt.watch(facts, is_current);
        }
        if let Some(reverted) = self.reverted.take_if(|_| self.content.sure(now).is_some()) {
            self.withdrawn.entry(reverted).or_insert(now);
        }
        for (name, site) in facts.sites.iter().filter(|(_, site)| site.is_free(now)) {
            let has = site.given.sure(now).flatten();
            if has.and_then(|has| self.withdrawn.get(&has)).is_some_and(|since| is_known(*since, now)) {
                return Err(format!("{name} keeps the withdrawn revision {has:?}"));
            }
        }
        let runs = self.is_open() && !self.is_paused.get() && !self.is_withdrawn(content);
        let is_stalled = runs && self.attempts[&content].is_within_budget(facts.plan).is_err();
        self.is_stalled.set(is_stalled, now);
        // After a restart, the controller counts the time without health again.
        let due = self.is_stalled.since() + UNHEALTHY_FOR + UNDO_AFTER;
        if is_stalled && facts.plan.undoes_by_itself && is_known(due, now) {
            return Err(format!("failures have stalled {content} for longer than undoAfter"));
        }
        Ok(())
    }
}
