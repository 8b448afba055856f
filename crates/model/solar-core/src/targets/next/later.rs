//! Workloads that differ from their Releases, because a restore has taken these back, or because git lacks the pauses, undos and
//! suspensions of an earlier management cluster. Only a change that was made afterwards says what a person wants.

use super::facts::Facts;
use super::outcome::{Bound, NextEntry};
use super::slot::Likeness;
use crate::naming::object::ObjectName;
use crate::release::changes::Changes;
use crate::render_task::InstalledRelease;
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
        let Changes { creation, content, version, acceptance } = facts.fleet.changes(release);
        let is_later = |time: Option<i64>| time.is_some_and(|time| time >= restored);
        Self {
            is_edited: is_later(content),
            has_other_version: is_later(version),
            is_accepted: is_later(acceptance.max(creation)),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    /// The restore or the rebuild no longer matters for the workload.
    IsOver,
    /// The workload stays as it is for now, but a rollout from the backup may yet bring it something else.
    Lingers,
    Holds,
}

fn after_restore(likeness: Likeness, since: Since) -> Verdict {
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

/// Git is current, so any edit is meant. But every Release is new, and a pause may be why only other Targets have a higher version.
fn after_rebuild(likeness: Likeness, changes: Changes, since: i64) -> Verdict {
    if changes.acceptance >= Some(since)
        || likeness.is_of_spec && (likeness.is_running || changes.is_decided_since(since))
    {
        Verdict::IsOver
    } else if likeness.is_running {
        Verdict::Lingers
    } else {
        Verdict::Holds
    }
}

fn judge(facts: &Facts<'_>, bound: &Bound<'_>) -> Option<(Verdict, i64)> {
    let (likeness, last) = bound.accepted()?.likeness.zip(bound.last)?;
    let since = last.ahead_since()?;
    let verdict = if last.is_taken_over() {
        after_rebuild(likeness, facts.fleet.changes(bound.release), since)
    } else {
        after_restore(likeness, Since::of(facts, bound.release, since))
    };
    Some((verdict, since))
}

fn is_running(bound: &Bound<'_>) -> bool {
    bound.last.and(bound.accepted()).and_then(|it| it.likeness).is_some_and(|it| it.is_running)
}

/// Returns `takenOver` for the new entry of `bound`, whose chart has this `digest`.
pub(super) fn stays_taken_over(bound: &Bound<'_>, digest: &str) -> bool {
    bound.last.filter(|last| last.is_taken_over()).is_some_and(|last| {
        is_running(bound) || last.entry().digest == digest && bound.last_revision() == bound.next_revision()
    })
}

/// Returns whether `bound` has come with a rebuild, and would install a workload that the earlier management cluster did not deliver.
fn would_arrive(facts: &Facts<'_>, bound: &Bound<'_>) -> bool {
    let is_of_rebuild = |created| {
        facts.past.is_of_rebuild(created) || facts.fleet.is_late_arrival(facts.past, bound.release, created)
    };
    bound.last.is_none()
        && bound.accepted().is_some_and(|it| is_of_rebuild(it.bound_since))
        && !facts.fleet.changes(bound.release).is_decided_since(facts.target.created)
}

/// Returns whether `bound` would change its workload with a revision that its rollout has not handed out.
fn would_skip_stages(bound: &Bound<'_>) -> bool {
    bound.accepted().is_some_and(|it| it.is_only_compared) && !is_running(bound)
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

fn from_backup(release: &ObjectName, difference: &str) -> String {
    format!(
        "Release {release} comes from a backup, and {difference} since: pause and suspend again what you had stopped after the \
         backup, and then apply your current manifests again. If they are applied, or to go back to the backup, run `solar-controller accept-restore {release}`"
    )
}

fn from_git(release: &ObjectName) -> String {
    format!(
        "Release {release} differs from what the earlier management cluster has delivered to this Target, perhaps because of a \
         pause, an undo or a suspension. To keep what runs, revert its commit. To deliver it, run `solar-controller \
         accept-restore {release}`"
    )
}

/// Holds each Release that would undo what its cluster has got since the backup, or would change it after a rebuild.
pub(super) fn hold_outdated(facts: &Facts<'_>, all: &mut [Bound<'_>], timers: &mut Timers) {
    for bound in all {
        let differs = judge(facts, bound).is_some_and(|(verdict, _)| verdict == Verdict::Holds);
        let message = if would_return(facts, bound) {
            // A hold would copy the entry of the backup.
            bound.last = None;
            from_backup(bound.release, "its workload was removed from this Target")
        } else if differs && !bound.last.is_some_and(InstalledRelease::is_taken_over) {
            from_backup(bound.release, "this Target has got other content for it")
        } else if differs || would_arrive(facts, bound) || would_skip_stages(bound) {
            from_git(bound.release)
        } else {
            await_others(facts, bound, timers);
            continue;
        };
        if !bound.is_held() {
            bound.outcome = NextEntry::Hold(Cause::Restored, message);
        }
    }
}

/// Keeps a Target that joins from installing the content that the other Targets refuse.
fn await_others(facts: &Facts<'_>, bound: &mut Bound<'_>, timers: &mut Timers) {
    let release = bound.release;
    if bound.last.is_none() && !bound.is_held() && facts.fleet.is_held_elsewhere_after_restore(release) {
        let message = format!(
            "Release {release} waits until its other Targets no longer hold it after a restore or a rebuild"
        );
        bound.outcome = NextEntry::Hold(Cause::Waits, message);
        timers.wake_after(ASK_OTHERS_AFTER);
    }
}
