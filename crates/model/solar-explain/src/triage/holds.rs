//! Releases that Targets hold, or are about to remove. The subject is the Release, because only it can be corrected.

use std::collections::BTreeMap;

use jiff::Timestamp;
use solar_core::delivery::hold_reason::HoldReason;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::wording::counted;
use solar_core::targets::{CachedTarget, message_of};

use super::{FleetFinding, Severity};
use crate::phase::Phase;
use crate::{Snapshot, advice};

/// What a Target's own condition `Ready` says about its holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
    /// It does not fail.
    Works,
    /// It only fails because it holds Releases.
    OnlyHolds,
    /// It fails for a cause of its own, such as its registry.
    Fails,
}

fn severity(reason: HoldReason, standing: Standing) -> Option<Severity> {
    match (reason, standing) {
        // A registry that is down blocks all Releases, and is one finding.
        (HoldReason::Stopped | HoldReason::Waiting, Standing::Fails) => None,
        // What it waits for is missing, or is held itself.
        (HoldReason::Waiting, Standing::OnlyHolds) => Some(Severity::Stuck),
        _ => Severity::of_hold(reason),
    }
}

/// Returns [`HoldReason::as_shown`] for the hold of `release`, whose stored `reason` is known.
pub(super) fn shown_reason(target: &CachedTarget, release: &ObjectName, reason: HoldReason) -> HoldReason {
    let item = || target.status.get().held.into_iter().find(|it| it.release == release.to_string());
    if reason == HoldReason::Leaving { item().map_or(reason, |it| HoldReason::as_shown(&it)) } else { reason }
}

/// Returns how long it takes until the first of these Targets ends the removal delay of one of `releases`, as the end of a message.
fn time_left(targets: &[&CachedTarget], releases: &[&ObjectName], now: Timestamp) -> Option<String> {
    let names: Vec<_> = releases.iter().map(ToString::to_string).collect();
    let running = targets.iter().filter(|it| !it.suspended);
    let items = running.flat_map(|it| it.status.get().held).filter(|it| names.contains(&it.release));
    let until = items.filter_map(|it| it.until).min()?;
    Some(format!(". The delay ends in {} s", until.0.duration_since(now).as_secs().max(0)))
}

/// The Targets that hold a Release, by severity, Release and reason.
type Holds<'a> = BTreeMap<(Severity, &'a ObjectName, HoldReason), Vec<&'a CachedTarget>>;

/// The holds of one finding.
struct Group<'a> {
    severity: Severity,
    reason: HoldReason,
    releases: Vec<&'a ObjectName>,
    targets: Vec<&'a CachedTarget>,
}

/// Joins the removals that have begun on the same Targets. One wrong label begins them all, and one command stops them.
fn joined(holds: Holds<'_>) -> Vec<Group<'_>> {
    let mut groups: Vec<Group<'_>> = Vec::new();
    for ((severity, release, reason), targets) in holds {
        let is_same = |it: &&mut Group<'_>| {
            reason == it.reason
                && matches!(reason, HoldReason::RemovalDelay | HoldReason::ConfirmationDelay)
                && it.targets.iter().map(|it| &it.meta.name).eq(targets.iter().map(|it| &it.meta.name))
        };
        match groups.iter_mut().find(is_same) {
            Some(group) => group.releases.push(release),
            None => groups.push(Group { severity, reason, releases: vec![release], targets }),
        }
    }
    groups
}

pub(super) fn of(snapshot: &Snapshot, now: Timestamp) -> Vec<FleetFinding> {
    let mut groups = Holds::new();
    for target in snapshot.cache.targets.iter().filter(|it| !it.holds.is_empty() && !it.meta.terminating) {
        let name = &target.meta.name;
        let standing = match snapshot.states.get(name) {
            _ if snapshot.only_holds(name) => Standing::OnlyHolds,
            Some(state) if state.phase == Phase::Failed && !state.is_outage() => Standing::Fails,
            _ => Standing::Works,
        };
        for (release, reason) in &target.holds {
            let reason = shown_reason(target, release, *reason);
            if let Some(severity) = severity(reason, standing) {
                groups.entry((severity, release, reason)).or_default().push(target);
            }
        }
    }
    let finding = |Group { severity, reason, releases, targets }| {
        let (release, others) = (releases[0], &releases[1..]);
        let items = targets[0].status.get().held;
        let has_reason = |it| [HoldReason::of(it), HoldReason::as_shown(it)].contains(&reason);
        let item = items.iter().find(|it| it.release == release.to_string() && has_reason(*it));
        let left =
            (reason == HoldReason::RemovalDelay).then(|| time_left(&targets, &releases, now)).flatten();
        let names: Vec<_> = others.iter().map(ToString::to_string).collect();
        let also = (!others.is_empty()).then(|| {
            format!(
                ". The removal also takes {}: {}",
                counted(others.len(), "other Release"),
                names.join(", ")
            )
        });
        let message = item.map(message_of).into_iter().chain(also).chain(left).collect();
        let finding = FleetFinding::of_release(severity, release, message);
        let running: Vec<_> =
            targets.iter().filter(|it| !it.suspended).map(|it| it.meta.name.clone()).collect();
        let targets: Vec<_> = targets.iter().map(|it| it.meta.name.clone()).collect();
        let advice = match reason {
            HoldReason::RemovalDelay if running.is_empty() => advice::removal(&targets, true),
            HoldReason::RemovalDelay => advice::removal(&running, false),
            _ => advice::hold(release, reason, &targets),
        };
        FleetFinding {
            advice: Some(advice),
            // The user did not ask for this wait: the controller suspects that the removal is a mistake.
            needs_attention: finding.needs_attention || reason.needs_confirmation(),
            targets,
            other_releases: others.iter().copied().cloned().collect(),
            ..finding
        }
    };
    joined(groups).into_iter().map(finding).collect()
}

#[cfg(test)]
mod tests {
    use Severity::{Loss, Stuck, Waiting};

    use super::*;

    #[test]
    fn a_failing_target_only_hides_the_holds_that_it_causes() {
        for (reason, expected) in [
            (HoldReason::Faulty, [Some(Stuck); 3]),
            (HoldReason::Stopped, [Some(Stuck), Some(Stuck), None]),
            (HoldReason::Waiting, [Some(Waiting), Some(Stuck), None]),
            (HoldReason::RemovalDelay, [Some(Loss); 3]),
            (HoldReason::ConfirmationDelay, [Some(Waiting); 3]),
            (HoldReason::TooManyUninstalls, [Some(Waiting); 3]),
            (HoldReason::Leaving, [None; 3]),
        ] {
            let standings = [Standing::Works, Standing::OnlyHolds, Standing::Fails];
            assert_eq!(standings.map(|it| severity(reason, it)), expected, "{reason:?}");
        }
    }
}
