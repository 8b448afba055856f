//! `maxUninstalls`: how many Targets may lose the workload of one Release within an hour.
//!
//! Targets decide side by side. So each one first says in its status that the workload is leaving, and only drops it once
//! the cache shows that. From then on every other Target counts it: by that status, and later by the record in its chart.

use super::facts::{Facts, Losses};
use crate::delivery::hold_reason::HoldReason;
use crate::naming::object::ObjectName;
use crate::relations::share::Share;
use crate::render_task::InstalledRelease;

/// The reasons for which a Target counts as about to lose a workload.
pub(crate) const LEAVING: [HoldReason; 4] = [
    HoldReason::RemovalDelay,
    HoldReason::ConfirmationDelay,
    HoldReason::Leaving,
    HoldReason::TooManyUninstalls,
];

/// Whether one more Target may uninstall a workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum UninstallPermission {
    /// It has no limit.
    Unlimited,
    /// It may.
    Within,
    /// The other Targets cannot see yet that it wants to.
    Unannounced,
    /// It may not.
    Exceeded,
    /// The limit is wrong, for this reason.
    Wrong(String),
}

/// Returns the limit for the workload of `entry`: the `live` one of its Release, or else that of the entry, or else the `default`.
/// Without any of these, a selector allows no uninstallation, because one renamed label would otherwise empty the fleet.
pub(crate) fn of(
    release: &ObjectName,
    (live, has_selector): (Option<&str>, bool),
    entry: &InstalledRelease,
    default: Option<Share>,
) -> Option<Result<Share, String>> {
    let entry = entry.entry();
    match live.or(entry.max_uninstalls.as_deref()) {
        Some(text) => {
            Some(text.parse().map_err(|why| format!("spec.maxUninstalls of Release {release} {why}")))
        }
        None => default.or((has_selector || entry.has_selector).then_some(Share::Count(0))).map(Ok),
    }
}

/// Returns the limit that applies to the workload of `entry`.
pub(super) fn applying(
    facts: &Facts<'_>,
    release: &ObjectName,
    entry: &InstalledRelease,
) -> Option<Result<Share, String>> {
    let live = facts.fleet.release(release).unwrap_or_default();
    of(release, (live.max_uninstalls, live.has_selector), entry, facts.default_limit)
}

/// Returns whether the Target may uninstall the workload of `entry` now.
pub(super) fn verdict(
    facts: &Facts<'_>,
    release: &ObjectName,
    entry: &InstalledRelease,
) -> UninstallPermission {
    match applying(facts, release, entry) {
        None => UninstallPermission::Unlimited,
        Some(Err(why)) => UninstallPermission::Wrong(why),
        Some(Ok(limit)) => {
            judge(limit, facts.fleet.losses(release, entry), || facts.fleet.unbound_losers(release, entry))
        }
    }
}

/// A percentage refers to all Targets that had the workload. These are the bound Targets, and the `unbound` Targets that are losing it.
fn judge(
    limit: Share,
    Losses { losing, bound, is_announced }: Losses,
    unbound: impl FnOnce() -> usize,
) -> UninstallPermission {
    let exceeds_with = |unbound: usize| losing > limit.of(bound + unbound);
    // Counting is costly, and only matters if the verdict differs between none and all of them.
    let is_exceeded =
        if exceeds_with(0) == exceeds_with(losing) { exceeds_with(0) } else { exceeds_with(unbound()) };
    match (is_exceeded, is_announced) {
        (true, _) => UninstallPermission::Exceeded,
        (false, true) => UninstallPermission::Within,
        (false, false) => UninstallPermission::Unannounced,
    }
}

#[cfg(test)]
mod tests {
    use UninstallPermission::{Exceeded, Unannounced, Within};

    use super::*;

    #[test]
    fn the_field_comes_first_and_then_the_flag_and_then_the_selector() {
        // What the Release and the entry say, each as the field and whether there is a selector.
        for (live, recorded, flag, expected) in [
            ((Some("3"), true), (Some("2"), false), Some("1"), Some("3")),
            ((None, false), (Some("2"), false), Some("1"), Some("2")),
            ((None, true), (None, true), Some("1"), Some("1")),
            ((None, true), (None, false), None, Some("0")),
            ((None, false), (None, true), None, Some("0")),
            ((None, false), (None, false), None, None),
        ] {
            let (max_uninstalls, has_selector) = (recorded.0.map(str::to_owned), recorded.1);
            let entry = solar_api::BootstrapRelease { max_uninstalls, has_selector, ..Default::default() };
            let (name, share) = (ObjectName::new("n", "web"), |it: &str| it.parse::<Share>().unwrap());
            let found = of(&name, live, &InstalledRelease::of("web", &entry), flag.map(share));
            assert_eq!(found, expected.map(share).map(Ok), "{live:?} {recorded:?} {flag:?}");
        }
    }

    #[test]
    fn a_target_uninstalls_only_within_the_limit_and_after_the_others_can_count_it() {
        for (limit, losing, bound, unbound, is_announced, expected) in [
            ("2", 2, 10, 2, true, Within),
            ("2", 2, 10, 2, false, Unannounced),
            ("2", 3, 9, 3, true, Exceeded),
            ("2", 3, 9, 3, false, Exceeded),
            ("0", 1, 11, 1, true, Exceeded),
            ("25%", 3, 9, 3, true, Within),
            ("25%", 4, 8, 4, true, Exceeded),
            // Targets on which it gives way are still bound, and only count once.
            ("25%", 4, 12, 0, true, Exceeded),
            ("10%", 1, 8, 1, true, Exceeded),
            ("100%", 12, 0, 12, true, Within),
        ] {
            let found = judge(limit.parse().unwrap(), Losses { losing, bound, is_announced }, || unbound);
            assert_eq!(found, expected, "{limit} {losing} {bound} {unbound} {is_announced}");
        }
    }
}
