//! Decides for each bound Release by itself whether the next chart delivers it, waits for it, or holds it.

use super::facts::Facts;
use super::slot::{AcceptedRelease, Binding, Slot};
use crate::naming::object::ObjectName;
use crate::render_task::{InstalledRelease, Presence};
use crate::rollout;
use crate::targets::base::held::Cause;
use crate::targets::base::plan::Missing;
use crate::targets::base::timers::Timers;
use crate::targets::charts::chart::ChartProgress;
use crate::targets::wanted::target_values::Checked;
use crate::targets::wanted::unaccepted::{Treatment, Unaccepted};

/// What the next chart does with a bound Release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum NextEntry {
    /// It gets a new entry, for the chart with this digest.
    Deliver(String),
    /// Its chart is on its way, and the whole Target waits for it.
    Await,
    /// It keeps its last entry, or stays without one. The text has the cause and the remedy.
    Hold(Cause, String),
    /// As `Hold`, because its first installation has not reached the Target. Nothing is wrong.
    NotReached,
}

/// A slot whose Release is bound and does not give way, with what the rules have decided so far.
pub(super) struct Bound<'a> {
    pub(super) release: &'a ObjectName,
    pub(super) name: Option<&'a str>,
    pub(super) last: Option<&'a InstalledRelease>,
    binding: &'a Binding<'a>,
    pub(super) outcome: NextEntry,
}

impl<'a> Bound<'a> {
    pub(super) fn accepted(&self) -> Option<&'a AcceptedRelease<'a>> {
        if let Binding::Accepted(it) = self.binding { Some(it) } else { None }
    }

    /// Returns whether it keeps its last entry, or stays without one.
    pub(super) fn is_held(&self) -> bool {
        matches!(self.outcome, NextEntry::Hold(..) | NextEntry::NotReached)
    }

    /// Returns its binding if nothing is known about the workload that it may be meant to continue.
    pub(super) fn may_mean_any(&self) -> Option<&'a Unaccepted> {
        match self.binding {
            Binding::Unaccepted(it) if self.last.is_none() && !it.names.is_certain => Some(it),
            _ => None,
        }
    }

    /// Returns the identity under which it runs, or is about to.
    pub(super) fn identity(&self) -> Option<&'a str> {
        let assigned = self.accepted().filter(|_| !self.is_held()).and_then(|it| it.identity);
        assigned.or(self.last.map(|last| &*last.identity))
    }

    /// Returns the id of the revision in its last entry.
    pub(super) fn last_revision(&self) -> Option<&'a str> {
        Some(rollout::id_in(&self.last?.revision.as_ref()?.name))
    }

    /// Returns the id of the revision in its next entry.
    pub(super) fn next_revision(&self) -> Option<&'a str> {
        let picked = self.accepted().filter(|_| !self.is_held()).and_then(|it| it.revision);
        picked.or_else(|| self.last_revision())
    }

    /// Returns whether the revision of its last entry is withdrawn.
    pub(super) fn is_undone(&self, facts: &Facts<'_>) -> bool {
        let state = facts.fleet.release(self.release).and_then(|it| it.rollout);
        state.zip(self.last_revision()).is_some_and(|(state, id)| rollout::withdrawal(state, id).is_some())
    }

    /// Returns whether its new entry would give the workload nothing new.
    pub(super) fn is_unchanged(&self) -> bool {
        let (Some(last), Some(accepted), NextEntry::Deliver(digest)) =
            (self.last, self.accepted(), &self.outcome)
        else {
            return false;
        };
        last.presence() == Presence::Running && last.entry().digest == *digest && accepted.has_its_values
    }
}

/// Returns the bound Releases, each with the outcome that it has by itself.
pub(super) fn of_each<'a>(facts: &Facts<'a>, timers: &mut Timers) -> Vec<Bound<'a>> {
    let mut all = Vec::new();
    for Slot { release, name, binding, last } in facts.slots {
        let outcome = match binding {
            Binding::Accepted(it) => of_accepted(facts, it, *last, timers),
            Binding::Unaccepted(it) => of_unaccepted(facts, it, timers),
            Binding::GivesWay(_) | Binding::Absent => continue,
        };
        let mut bound = Bound { release, name: *name, last: *last, binding, outcome };
        if let Some(hold) = unchecked(facts, &bound) {
            bound.outcome = hold;
        }
        all.push(bound);
    }
    all
}

/// The first row that applies decides.
fn of_accepted(
    facts: &Facts<'_>,
    accepted: &AcceptedRelease<'_>,
    last: Option<&InstalledRelease>,
    timers: &mut Timers,
) -> NextEntry {
    use ChartProgress::{Collision, Failed, Refused, Rendered, TagBeingDeleted};

    // The cleanup of a tag usually takes seconds. If it takes longer, the other Releases go on without this one.
    let is_cleaned = matches!(accepted.chart, Some(TagBeingDeleted { .. }));
    let patience = facts.clock.patience(facts.target, accepted.release).filter(|_| is_cleaned);
    if let Some(left) = patience {
        timers.add(Missing::Chart(accepted.release.clone()), left);
    }
    if let Some((cause, message)) = &accepted.obstacle {
        return NextEntry::Hold(*cause, message.clone());
    }
    let hold = |cause, message: &str| NextEntry::Hold(cause, message.to_owned());
    match (accepted.chart, &accepted.checked) {
        (Some(Failed { message, is_final: true }), _) => hold(Cause::Faulty, message),
        (_, Checked::Unusable(message)) if takes_other_values(accepted, last) => hold(Cause::Faulty, message),
        (_, Checked::Unusable(message)) => hold(Cause::NoValue, message),
        (Some(Failed { message, .. } | Refused { message, .. } | Collision { message }), _) => {
            hold(Cause::NotPushed, message)
        }
        (Some(TagBeingDeleted { cause, .. }), _) if patience.is_none() => {
            hold(Cause::Waits, &format!("Its tag is still being deleted: {cause}"))
        }
        (Some(Rendered { digest }), Checked::Usable) => match (last, accepted.probation) {
            (None, Some(left)) => {
                timers.wake_after(left);
                NextEntry::Await
            }
            _ => NextEntry::Deliver(digest.clone()),
        },
        _ => NextEntry::Await,
    }
}

/// Returns whether a running Release now asks the Target for other values. Only then is a missing value its own fault.
fn takes_other_values(accepted: &AcceptedRelease<'_>, last: Option<&InstalledRelease>) -> bool {
    let (Some(wanted), Some(last)) = (&accepted.values, last) else { return false };
    last.entry().target_values.is_none_or(|taken| taken.rules != wanted.rules)
}

fn of_unaccepted(facts: &Facts<'_>, unaccepted: &Unaccepted, timers: &mut Timers) -> NextEntry {
    match &unaccepted.standing {
        Treatment::Held(cause, message) => NextEntry::Hold(*cause, message.clone()),
        // A Release that gives way has no such slot.
        Treatment::NotReached(_) | Treatment::GivesWay(_) => NextEntry::NotReached,
        Treatment::Awaited => {
            let left = facts.clock.patience(facts.target, &unaccepted.release).unwrap_or_default();
            timers.add(Missing::Chart(unaccepted.release.clone()), left);
            NextEntry::Await
        }
    }
}

/// Returns the hold for a new entry that lacks a check of its ReferenceGrant. The Target decides that by itself, because a team may
/// write the status and the annotations of its Release.
fn unchecked(facts: &Facts<'_>, bound: &Bound<'_>) -> Option<NextEntry> {
    let needs_checks =
        bound.accepted()?.has_limits && matches!(bound.outcome, NextEntry::Deliver(_)) && !facts.is_preview;
    let runs_already =
        || bound.last.is_some_and(|last| last.release() == *bound.release) && bound.is_unchanged();
    if !needs_checks || runs_already() {
        return None;
    }
    let open = facts.fleet.open_check(bound.release)?;
    Some(NextEntry::Hold(if open.has_failed { Cause::CheckFailed } else { Cause::Unchecked }, open.message))
}
