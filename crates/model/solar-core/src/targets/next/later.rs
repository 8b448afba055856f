//! Workloads that are ahead of their Releases, because a restore has taken these back. Such a Release must not take its workload
//! back, too. Only a change that was made after the restore says what a person wants.

use super::facts::{Changes, Facts};
use super::outcome::{Bound, NextEntry};
use super::slot::Likeness;
use crate::naming::object::ObjectName;
use crate::targets::base::held::Cause;
use crate::targets::base::timers::{ASK_OTHERS_AFTER, Timers};

/// What has happened to a Release since the restore.
#[derive(Clone, Copy)]
struct Since {
    is_edited: bool,
    has_other_version: bool,
    /// Whether a person has accepted the difference, or has created the Release anew.
    is_accepted: bool,
}

impl Since {
    fn of(facts: &Facts<'_>, release: &ObjectName, restored: i64) -> Self {
        let Changes { content, version, acceptance } = facts.fleet.changes(release);
        let is_later = |time: Option<i64>| time.is_some_and(|time| time >= restored);
        Self {
            is_edited: is_later(content),
            has_other_version: is_later(version),
            is_accepted: is_later(acceptance),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    /// The restore no longer matters for the workload.
    IsOver,
    /// The workload stays as it is for now, but a rollout from the backup may yet bring it something else.
    Lingers,
    Holds,
}

fn verdict(likeness: Likeness, since: Since) -> Verdict {
    // An edit of one value must not take the version back with it.
    let is_meant = since.is_edited && (likeness.keeps_version || since.has_other_version);
    if since.is_accepted
        || likeness.is_of_spec && (likeness.is_running || likeness.continues_rollout || is_meant)
    {
        Verdict::IsOver
    } else if likeness.is_running {
        Verdict::Lingers
    } else {
        Verdict::Holds
    }
}

fn judge(facts: &Facts<'_>, bound: &Bound<'_>) -> Option<(Verdict, i64)> {
    let (likeness, restored) = bound.accepted()?.likeness.zip(bound.last?.ahead_since())?;
    Some((verdict(likeness, Since::of(facts, bound.release, restored)), restored))
}

/// Returns `aheadSince` for the new entry of `bound`.
pub(super) fn ahead_since(facts: &Facts<'_>, bound: &Bound<'_>) -> Option<i64> {
    judge(facts, bound).filter(|(verdict, _)| *verdict == Verdict::Lingers).map(|(_, restored)| restored)
}

/// Returns whether `bound` would only install a workload again because the backup is older than its removal.
fn would_return(facts: &Facts<'_>, bound: &Bound<'_>) -> bool {
    if bound.last.is_some_and(|last| !last.presence().is_dropped()) {
        return false;
    }
    let record = facts.past.removed().iter().rfind(|it| Some(it.name()) == bound.name);
    let Some(restored) = record.and_then(|it| it.ahead_since) else { return false };
    let since = Since::of(facts, bound.release, restored);
    !(since.is_edited || since.is_accepted || bound.accepted().is_some_and(|it| it.bound_since > restored))
}

/// Holds each Release that would undo what its cluster has got since the backup.
pub(super) fn hold_outdated(facts: &Facts<'_>, all: &mut [Bound<'_>], timers: &mut Timers) {
    for bound in all {
        let difference = if would_return(facts, bound) {
            // A hold would copy the entry of the backup.
            bound.last = None;
            "its workload was removed from this Target"
        } else if judge(facts, bound).is_some_and(|(verdict, _)| verdict == Verdict::Holds) {
            "this Target has got other content for it"
        } else {
            await_others(facts, bound, timers);
            continue;
        };
        if !bound.is_held() {
            let release = bound.release;
            let message = format!(
                "Release {release} comes from a backup, and {difference} since: apply your current manifests again. If they are \
                 applied, or to go back to the backup, run `solar-controller accept-restore {release}`"
            );
            bound.outcome = NextEntry::Hold(Cause::Restored, message);
        }
    }
}

/// Keeps a Target that joins from installing the content of the backup, which the other Targets refuse.
fn await_others(facts: &Facts<'_>, bound: &mut Bound<'_>, timers: &mut Timers) {
    let release = bound.release;
    if bound.last.is_none() && !bound.is_held() && facts.fleet.is_held_elsewhere_after_restore(release) {
        let message = format!(
            "Release {release} comes from a backup, and waits until its other Targets no longer hold it"
        );
        bound.outcome = NextEntry::Hold(Cause::Waits, message);
        timers.wake_after(ASK_OTHERS_AFTER);
    }
}
