//! Keeps a new workload from running beside a rival that stays for now.

use super::departure::Departure;
use super::facts::Facts;
use super::outcome::{Bound, NextEntry};
use super::slot::AcceptedRelease;
use crate::naming::object::ObjectName;
use crate::targets::base::held::Cause;

/// A workload that stays, although the Target does not accept its Release.
#[derive(Clone, Copy, Debug)]
struct Staying<'a> {
    release: &'a ObjectName,
    /// Why its removal waits; `None` if its Release is held.
    cause: Option<Cause>,
    may_be_from_restore: bool,
}

/// How a Release starts on a Target.
#[derive(Clone, Copy, Debug)]
enum Arrival {
    /// It installs a new workload.
    Installs,
    /// It takes over the workload of another Release, which already runs beside the staying workload.
    TakesOver,
}

/// How a Release that starts relates to the Release of a workload that stays.
#[derive(Clone, Copy, Debug)]
enum Conflict {
    /// Both can run.
    Absent,
    /// Only one can run, and the new one does not rank higher.
    Excludes,
    /// Only one can run, and the new one ranks higher.
    Displaces,
    /// The other Release is gone, and its labels with it.
    Unknown {
        /// Whether the new Release has a selector, which may match these labels.
        may_displace: bool,
        /// Whether its binding was there before, and may have been filtered because of these labels.
        has_waited: bool,
    },
}

/// Returns whether the Release that starts waits until the workload that is `staying` is gone.
fn must_wait(arrival: Arrival, conflict: Conflict, staying: Staying<'_>) -> bool {
    match (arrival, conflict, staying.cause) {
        (Arrival::Installs, Conflict::Excludes | Conflict::Displaces, _) => true,
        (Arrival::Installs, Conflict::Unknown { may_displace, .. }, Some(Cause::UnbindingNotSeen)) => {
            may_displace
        }
        (
            Arrival::Installs,
            Conflict::Unknown { has_waited, .. },
            Some(Cause::Delay | Cause::ConfirmationDelay),
        ) => has_waited,
        (Arrival::TakesOver, Conflict::Displaces, _) => staying.may_be_from_restore,
        _ => false,
    }
}

fn conflict(facts: &Facts<'_>, new: &AcceptedRelease<'_>, other: &ObjectName) -> Conflict {
    if facts.fleet.release(other).is_none() {
        let may_displace = facts.fleet.release(new.release).is_some_and(|it| it.has_anti_affinity);
        Conflict::Unknown { may_displace, has_waited: facts.clock.is_old(new.bound_since) }
    } else if facts.fleet.displaces(new.release, other) {
        Conflict::Displaces
    } else if facts.fleet.exclude_each_other(new.release, other) {
        Conflict::Excludes
    } else {
        Conflict::Absent
    }
}

/// Holds each new workload that must not run beside a workload that stays for now.
pub(super) fn hold_rivals(facts: &Facts<'_>, bound: &mut [Bound<'_>], departures: &[Departure<'_>]) {
    let mut staying = Vec::new();
    for it in departures {
        if let Some((cause, _)) = it.hold {
            staying.push(Staying {
                release: it.release,
                cause: Some(cause),
                may_be_from_restore: it.may_be_from_restore,
            });
        }
    }
    for it in bound.iter().filter(|it| it.accepted().is_none() && it.last.is_some()) {
        staying.push(Staying { release: it.release, cause: None, may_be_from_restore: false });
    }
    if staying.is_empty() {
        return;
    }
    for it in bound.iter_mut().filter(|it| !it.is_held()) {
        let Some(new) = it.accepted() else { continue };
        let arrival = match it.last {
            None => Arrival::Installs,
            Some(last) if last.release() != *it.release => Arrival::TakesOver,
            Some(_) => continue,
        };
        if let Some(rival) =
            staying.iter().find(|other| must_wait(arrival, conflict(facts, new, other.release), **other))
        {
            it.outcome = NextEntry::Hold(Cause::Waits, message(&facts.target.meta.name, it.release, *rival));
        }
    }
}

fn message(target: &ObjectName, release: &ObjectName, rival: Staying<'_>) -> String {
    let waits = format!("Release {release} waits until the workload of Release {} is gone", rival.release);
    if rival.cause.is_some_and(|cause| cause.reason().awaits_confirmation()) {
        format!(
            "{waits}. To remove that, run `solar-controller confirm-removal {} --target {target}`",
            rival.release
        )
    } else {
        waits
    }
}

#[cfg(test)]
mod tests {
    use Arrival::{Installs, TakesOver};
    use Conflict::{Absent, Displaces, Excludes};

    use super::*;

    #[test]
    fn a_release_waits_for_a_known_rival_and_for_one_that_it_may_have() {
        let unknown = |may_displace, has_waited| Conflict::Unknown { may_displace, has_waited };
        let (delay, unseen) = (Some(Cause::Delay), Some(Cause::UnbindingNotSeen));
        let release = &ObjectName::new("fleet", "db");
        for (arrival, conflict, cause, may_be_from_restore, expected) in [
            (Installs, Absent, unseen, true, false),
            (Installs, Excludes, None, false, true),
            (Installs, Displaces, delay, false, true),
            (Installs, unknown(true, false), unseen, true, true),
            (Installs, unknown(false, true), unseen, true, false),
            (Installs, unknown(false, true), delay, false, true),
            (Installs, unknown(true, false), delay, false, false),
            // No confirmation would end this wait.
            (Installs, unknown(true, true), None, false, false),
            (TakesOver, Displaces, unseen, true, true),
            (TakesOver, Displaces, delay, false, false),
            (TakesOver, Excludes, unseen, true, false),
            (TakesOver, unknown(true, true), unseen, true, false),
        ] {
            let staying = Staying { release, cause, may_be_from_restore };
            assert_eq!(
                must_wait(arrival, conflict, staying),
                expected,
                "{arrival:?} {conflict:?} {staying:?}"
            );
        }
    }
}
