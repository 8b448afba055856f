//! Releases that differ from what the Target has [found](crate::targets::past::found). A backup may be older than the workloads, and git
//! lacks pauses, undos and suspensions. No later edit shows whether it means the difference, so only an acceptance does.

use super::facts::Facts;
use super::outcome::{Bound, NextEntry};
use super::slot::Likeness;
use crate::targets::base::held::Cause;
use crate::targets::base::timers::{ASK_OTHERS_AFTER, Timers};
use crate::targets::past::found;

/// Returns the mark of the entry or the record of `bound`, unless a person has accepted the Release since.
fn open_mark(facts: &Facts<'_>, bound: &Bound<'_>) -> Option<String> {
    let mark = found::mark_of(facts.past, facts.target, (bound.release, bound.name), bound.last)?;
    (!facts.fleet.is_accepted(bound.release, &mark)).then_some(mark)
}

fn likeness(bound: &Bound<'_>) -> Option<Likeness> {
    bound.accepted()?.likeness
}

/// Returns `takenOver` for the new entry of `bound`, whose chart has this `digest`.
pub(super) fn stays_taken_over(bound: &Bound<'_>, digest: &str) -> bool {
    bound.last.filter(|last| last.is_taken_over()).is_some_and(|last| {
        likeness(bound).is_some_and(|it| it != Likeness::Differs)
            || last.entry().digest == digest && bound.last_revision() == bound.next_revision()
    })
}

/// Returns `found` for the new entry of `bound`.
pub(super) fn next_mark(facts: &Facts<'_>, bound: &Bound<'_>) -> Option<String> {
    likeness(bound).filter(|it| *it == Likeness::EqualForNow).and_then(|_| open_mark(facts, bound))
}

/// Holds each Release that would change a workload that the Target has found, or would bring back one that it has found removed.
pub(super) fn hold_differing(facts: &Facts<'_>, all: &mut [Bound<'_>], timers: &mut Timers) {
    for bound in all {
        if open_mark(facts, bound).is_none() {
            await_others(facts, bound, timers);
            continue;
        }
        // A hold would copy the entry of a backup, and so install the workload again.
        bound.last.take_if(|last| last.presence().is_dropped());
        let difference = match (bound.last, likeness(bound)) {
            (None, _) => {
                "was removed from this cluster before its Target was restored or created. To leave it so, apply git, or take it off the Target"
            }
            (Some(_), Some(Likeness::Differs)) => {
                "differs from the workload that this Target has found, as after a restore or a rebuild. To keep what runs, apply \
                 git, and revert a commit that was paused or undone"
            }
            (Some(_), _) => continue,
        };
        if !bound.is_held() {
            let release = bound.release;
            let message = format!(
                "Release {release} {difference}. To deliver the Release, run `solar-controller accept-restore {release}`"
            );
            bound.outcome = NextEntry::Hold(Cause::Restored, message);
        }
    }
}

/// Keeps a Target that joins from installing the content that the other Targets refuse.
fn await_others(facts: &Facts<'_>, bound: &mut Bound<'_>, timers: &mut Timers) {
    let release = bound.release;
    if bound.last.is_none() && !bound.is_held() && facts.fleet.is_held_elsewhere_after_restore(release) {
        let message = format!(
            "Release {release} waits until its other Targets are recovered, and no longer hold it. It follows within a minute of that"
        );
        bound.outcome = NextEntry::Hold(Cause::Waits, message);
        timers.wake_after(ASK_OTHERS_AFTER);
    }
}
