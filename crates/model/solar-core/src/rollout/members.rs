//! The Targets of one stage, indexed so that a decision only visits the unfinished ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;

use super::change::Change;
use super::untried::{Candidate, Fitness};
use crate::delivery::{Checks, Seen, State};
use crate::naming::object::ObjectName;
use crate::target_report::Restarts;

/// Where a Target is on its way through the gate of its stage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Position {
    /// The revision does not change it. It takes the new id once the rollout is complete.
    Unchanged,
    /// It has sent no delivery yet.
    Unheard,
    /// It has lost its binding, and still has the Release.
    Unbound,
    /// It waits for its batch. It was created at this time, in seconds since 1970.
    Waiting(i64),
    /// It lacks the revision, and cannot take it now. With the predicate that says why.
    Absent(&'static str),
    /// It was silent before the revision opened, and gets no batch.
    Offline,
    /// It was given the revision, and has not passed the gate. With the time since which it has been behind.
    Open(State, Option<Timestamp>),
    /// It has passed the gate. With the time that its report covers, if that shows the revision as healthy.
    Done(Option<Timestamp>),
    /// It has passed the gate `Rendered`, although its report shows a problem that is no failure.
    DoneAnyway,
}

/// The Targets of one stage.
#[derive(Debug, Default)]
pub(crate) struct Members {
    pub(super) all: BTreeMap<ObjectName, Position>,
    /// The Targets that need a batch.
    pub(super) waiting: BTreeSet<ObjectName>,
    /// The Targets that are neither done, offline nor simply waiting.
    pub(super) open: BTreeSet<ObjectName>,
    /// The Targets that are offline.
    pub(super) offline: BTreeSet<ObjectName>,
    /// The Targets that are done, the oldest report first.
    pub(super) done: BTreeSet<(Option<Timestamp>, ObjectName)>,
    /// The open Targets whose clusters have not begun to install the revision.
    pub(super) untried: BTreeSet<ObjectName>,
    /// The Targets that are done, and do not report health.
    pub(super) without_health: BTreeSet<ObjectName>,
    /// The Targets whose edits wait for a batch.
    pub(super) edited: BTreeSet<ObjectName>,
    /// The Targets that would match fewer overrides than their records list.
    pub(super) losing: BTreeSet<ObjectName>,
    /// The ends of outages that no report has shown.
    pub(super) recoveries: BTreeMap<ObjectName, Timestamp>,
    /// The Targets on which the revision has crashed.
    pub(super) restarts: BTreeMap<ObjectName, Restarts>,
    /// The checks that ReferenceGrants add to the stage, each with the Targets that need it.
    pub(super) checks: BTreeMap<ObjectName, BTreeSet<ObjectName>>,
    /// The number of unchanged Targets.
    pub(super) unchanged: usize,
    /// The number of unbound Targets.
    pub(super) unbound: usize,
    /// The Targets to which the revision gives something else than the stable one, with the id of their change.
    changed: BTreeMap<ObjectName, (u64, Fitness)>,
    /// By the id of their change.
    groups: BTreeMap<u64, Group>,
}

/// The numbers of the Targets with one change.
#[derive(Debug)]
struct Group {
    change: Arc<Change>,
    all: usize,
    done: usize,
}

impl Members {
    /// Moves a Target to `position`, or with `None` out of the stage.
    pub(crate) fn set(&mut self, name: &ObjectName, position: Option<Position>) {
        self.leave_group(name);
        match self.all.remove(name) {
            Some(Position::Unchanged) => self.unchanged -= 1,
            Some(Position::Unbound) => self.unbound -= usize::from(self.open.remove(name)),
            Some(Position::Offline) => drop(self.offline.remove(name)),
            Some(Position::Done(time)) => drop(self.done.remove(&(time, name.clone()))),
            Some(Position::DoneAnyway) => drop(self.done.remove(&(None, name.clone()))),
            Some(_) => drop((self.waiting.remove(name), self.open.remove(name))),
            None => {}
        }
        for names in [&mut self.untried, &mut self.without_health, &mut self.edited, &mut self.losing] {
            names.remove(name);
        }
        self.restarts.remove(name);
        self.recoveries.remove(name);
        self.checks.retain(|_, targets| {
            targets.remove(name);
            !targets.is_empty()
        });
        let Some(position) = position else { return };
        self.unchanged += usize::from(position == Position::Unchanged);
        self.unbound += usize::from(position == Position::Unbound);
        match position {
            Position::Unchanged => false,
            Position::Offline => self.offline.insert(name.clone()),
            Position::Done(time) => self.done.insert((time, name.clone())),
            Position::DoneAnyway => self.done.insert((None, name.clone())),
            Position::Waiting(_) => self.waiting.insert(name.clone()),
            Position::Absent(_) => self.waiting.insert(name.clone()) && self.open.insert(name.clone()),
            Position::Unheard | Position::Unbound | Position::Open(..) => self.open.insert(name.clone()),
        };
        self.all.insert(name.clone(), position);
    }

    fn leave_group(&mut self, name: &ObjectName) {
        let Some((id, _)) = self.changed.remove(name) else { return };
        let Some(Group { change, all, done }) = self.groups.remove(&id).filter(|it| it.all > 1) else {
            return;
        };
        self.groups.insert(id, Group { change, all: all - 1, done: done - usize::from(self.is_done(name)) });
    }

    /// Notes what the revision changes for a Target that was just set, until it is set again.
    pub(super) fn note_change(&mut self, name: &ObjectName, change: Arc<Change>, fitness: Fitness) {
        let is_done = self.is_done(name);
        self.changed.insert(name.clone(), (change.id, fitness));
        let group = self.groups.entry(change.id).or_insert(Group { change, all: 0, done: 0 });
        group.all += 1;
        group.done += usize::from(is_done);
    }

    /// Returns the number of Targets that have to pass the gate.
    pub(super) fn counted(&self) -> usize {
        self.all.len() - self.unchanged
    }

    /// Returns whether the revision gives one of its Targets something else than the stable one.
    pub(super) fn has_changes(&self) -> bool {
        !self.groups.is_empty()
    }

    /// Returns its changes, each with its number of Targets.
    pub(super) fn changes(&self) -> impl Iterator<Item = (&Change, usize)> {
        self.groups.values().map(|it| (&*it.change, it.all))
    }

    /// Returns the changes of its done Targets, apart from the `ignored` Targets.
    pub(super) fn tried<'n>(&self, ignored: impl Iterator<Item = &'n ObjectName>) -> Vec<&Change> {
        let ignored: Vec<_> =
            ignored.filter(|it| self.is_done(it)).filter_map(|it| self.changed.get(it)).collect();
        let is_tried =
            |group: &&Group| group.done > ignored.iter().filter(|it| it.0 == group.change.id).count();
        self.groups.values().filter(is_tried).map(|it| &*it.change).collect()
    }

    /// Returns a Target with its change, if it has one.
    pub(super) fn candidate(&self, name: &ObjectName) -> Option<Candidate<'_>> {
        let (name, (id, fitness)) = self.changed.get_key_value(name)?;
        Some((name, &self.groups.get(id)?.change, *fitness))
    }

    /// Adds what the report of a Target shows about the revision, until the Target is set again.
    pub(crate) fn note(&mut self, name: &ObjectName, seen: &Seen) {
        match self.all.get(name) {
            Some(Position::Open(..)) if !seen.is_tried => drop(self.untried.insert(name.clone())),
            Some(Position::Done(_) | Position::DoneAnyway)
                if !seen.is_tried || seen.checks == Checks::Unreported =>
            {
                self.without_health.insert(name.clone());
            }
            _ => {}
        }
        self.recoveries.extend(seen.recovered_at.map(|at| (name.clone(), at)));
        self.restarts.extend(seen.restarts.clone().map(|it| (name.clone(), *it)));
    }

    /// Notes the checks that a Target needs, until it is set again.
    pub(crate) fn require(&mut self, name: &ObjectName, checks: impl Iterator<Item = ObjectName>) {
        for check in checks.filter(|_| self.all.contains_key(name)) {
            self.checks.entry(check).or_default().insert(name.clone());
        }
    }

    /// Returns whether it has this Target.
    pub(crate) fn contains(&self, name: &ObjectName) -> bool {
        self.all.contains_key(name)
    }

    /// Returns whether it has this Target, and that has passed the gate.
    pub(crate) fn is_done(&self, name: &ObjectName) -> bool {
        matches!(self.all.get(name), Some(Position::Done(_) | Position::DoneAnyway))
    }

    /// Returns the Targets that are neither done, offline nor simply waiting.
    pub(super) fn unfinished(&self) -> impl Iterator<Item = (&ObjectName, &Position)> {
        self.open.iter().filter_map(|name| self.all.get_key_value(name))
    }
}
