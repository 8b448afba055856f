//! Delays a Release that only gets a unique name because the Release that had it is unbound. That binding may just be renamed or
//! misspelt, and a succession would give the workload other content.

use super::doubts;
use super::facts::Facts;
use super::outcome::{Bound, NextEntry};
use super::slot::AcceptedRelease;
use crate::render_task::{InstalledRelease, Presence};
use crate::targets::base::held::Cause;
use crate::targets::base::plan::Missing;
use crate::targets::base::timers::Timers;

pub(super) fn delay(facts: &Facts<'_>, bound: &mut [Bound<'_>], timers: &mut Timers) {
    for position in 0..bound.len() {
        let (Some(successor), Some(last)) = (bound[position].accepted(), bound[position].last) else {
            continue;
        };
        if !(succeeds_unbound(facts, successor, last) && has_waited(facts, successor, last)) {
            continue;
        }
        // The delay also runs while the successor is held for another cause.
        let hold = hold(facts, bound, last, timers);
        if let Some((cause, message)) = hold.filter(|_| !bound[position].is_held()) {
            bound[position].outcome = NextEntry::Hold(cause, message);
        }
    }
}

/// Returns whether `last` is the running workload of another Release, which has no binding.
fn succeeds_unbound(facts: &Facts<'_>, successor: &AcceptedRelease<'_>, last: &InstalledRelease) -> bool {
    *last.repository != facts.path(successor.release)
        && last.presence() == Presence::Running
        && facts.unaccepted_of(last).is_none()
}

/// Returns whether `successor` has been waiting for the name of `last`. If a person has bound it in order to replace that workload,
/// its binding is new, or was edited and has been accepted all along.
fn has_waited(facts: &Facts<'_>, successor: &AcceptedRelease<'_>, last: &InstalledRelease) -> bool {
    // While the delay runs, the condition `Accepted` is as young as the delay, whatever the clock says.
    let is_delayed = facts.clock.since.contains_key(&Missing::Predecessor(last.name.clone()));
    let was_accepted =
        || facts.fleet.accepted_since(successor.release).is_some_and(|it| facts.clock.is_old(it));
    let was_redirected = successor.is_binding_edited && !is_delayed && was_accepted();
    facts.clock.is_old(successor.bound_since) && !was_redirected
}

/// Returns why the succession of `last` waits: for a doubt, or else for the removal delay.
fn hold(
    facts: &Facts<'_>,
    bound: &[Bound<'_>],
    last: &InstalledRelease,
    timers: &mut Timers,
) -> Option<(Cause, String)> {
    let predecessor = last.release();
    // No binding can be meant for a Release that is gone, as after a rename.
    let exists = facts.fleet.release(&predecessor).is_some_and(|it| !it.is_terminating);
    let doubt = doubts::about(facts, bound, last).filter(|(cause, _)| exists || *cause != Cause::MaybeBound);
    if let Some((_, message)) = doubt {
        return Some((Cause::Waits, message));
    }
    let is_delayed = timers.delays(facts.clock, Missing::Predecessor(last.name.clone()));
    is_delayed
        .then(|| (Cause::Succeeds, format!("It replaces Release {predecessor} after the removal delay")))
}
