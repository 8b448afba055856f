//! Keeps a new workload from running beside a rival that stays for now.

use super::departure::{Departures, is_old};
use super::inheritance;
use super::outcome::{Bound, Outcome, Stages};
use crate::object::ObjectName;
use crate::target::base::held::Cause;
use crate::target::base::view::View;
use crate::target::wanted::releases::BoundRelease;
use crate::target::wanted::rivals;

/// A workload that stays, although the Target does not accept its Release.
#[derive(Clone, Copy, Debug)]
struct Staying<'a> {
    release: &'a ObjectName,
    /// Why its removal waits; `None` if its Release is held.
    cause: Option<Cause>,
    is_inherited: bool,
}

/// How a Release starts on a Target.
#[derive(Clone, Copy, Debug)]
enum Start {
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
        /// Whether the new Release has a selector, and may come from a backup.
        may_displace: bool,
        /// Whether its binding was there before, and may have been filtered because of these labels.
        has_waited: bool,
    },
}

/// Returns whether the Release that starts waits until the workload that is `staying` is gone.
fn must_wait(start: Start, conflict: Conflict, staying: Staying<'_>) -> bool {
    match (start, conflict, staying.cause) {
        (Start::Installs, Conflict::Excludes | Conflict::Displaces, _) => true,
        (Start::Installs, Conflict::Unknown { may_displace, .. }, Some(Cause::UnbindingNotSeen)) => {
            may_displace
        }
        (Start::Installs, Conflict::Unknown { has_waited, .. }, Some(Cause::Delay)) => has_waited,
        (Start::TakesOver, Conflict::Displaces, _) => staying.is_inherited,
        _ => false,
    }
}

fn conflict(view: &View<'_>, stages: Stages<'_>, new: &BoundRelease, other: &ObjectName) -> Conflict {
    let name = &new.release.meta.name;
    match view.cache.releases.get(other) {
        None => Conflict::Unknown {
            may_displace: inheritance::may_displace(view, stages, name, other),
            has_waited: is_old(view, new.binding.created),
        },
        Some(_) if rivals::displaces(view, name, other) => Conflict::Displaces,
        Some(other) if rivals::exclude_each_other(view, &new.release, other) => Conflict::Excludes,
        Some(_) => Conflict::Absent,
    }
}

/// Holds each new workload that must not run beside a workload that stays for now.
pub(crate) fn hold_rivals(
    view: &View<'_>,
    stages: Stages<'_>,
    bound: &mut [Bound<'_>],
    departures: &Departures<'_>,
) {
    let unbound = departures.all.iter().filter_map(|it| {
        let (cause, _) = it.hold.as_ref()?;
        Some(Staying { release: &it.release, cause: Some(*cause), is_inherited: it.is_inherited })
    });
    let held = bound.iter().filter(|it| it.accepted.is_none() && it.last.is_some());
    let held = held.map(|it| Staying { release: it.release, cause: None, is_inherited: false });
    let staying: Vec<_> = unbound.chain(held).collect();
    if staying.is_empty() {
        return;
    }
    for it in bound.iter_mut().filter(|it| !it.is_held()) {
        let Some(new) = it.accepted else { continue };
        let start = match it.last {
            None => Start::Installs,
            Some(last) if last.release() != *it.release => Start::TakesOver,
            Some(_) => continue,
        };
        let is_in_the_way =
            |other: &&Staying<'_>| must_wait(start, conflict(view, stages, new, other.release), **other);
        if let Some(rival) = staying.iter().find(is_in_the_way) {
            it.outcome = Outcome::Hold(Cause::Waits, message(view, it.release, *rival));
        }
    }
}

fn message(view: &View<'_>, release: &ObjectName, rival: Staying<'_>) -> String {
    let waits = format!("Release {release} waits until the workload of Release {} is gone", rival.release);
    if rival.cause.is_some_and(|cause| cause.reason().awaits_confirmation()) {
        let confirm = format!("solar-controller confirm-removal {} --target {}", rival.release, view.name());
        format!("{waits}. To remove that, run `{confirm}`")
    } else {
        waits
    }
}

#[cfg(test)]
mod tests {
    use Conflict::{Absent, Displaces, Excludes};
    use Start::{Installs, TakesOver};

    use super::*;

    #[test]
    fn a_release_waits_for_a_known_rival_and_for_one_that_it_may_have() {
        let unknown = |may_displace, has_waited| Conflict::Unknown { may_displace, has_waited };
        let (delay, unseen) = (Some(Cause::Delay), Some(Cause::UnbindingNotSeen));
        let release = &ObjectName::new("fleet", "db");
        for (start, conflict, cause, is_inherited, expected) in [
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
            let staying = Staying { release, cause, is_inherited };
            assert_eq!(must_wait(start, conflict, staying), expected, "{start:?} {conflict:?} {staying:?}");
        }
    }
}
