//! `maxUninstalls`: how many Targets may lose the workload of one Release within an hour.
//!
//! Targets decide side by side. So each one first says in its status that the workload is leaving, and only drops it once
//! the cache shows that. From then on every other Target counts it: by that status, and later by the record in its chart.

use std::collections::BTreeSet;

use crate::object::ObjectName;
use crate::render_task::InstalledRelease;
use crate::share::Share;
use crate::table::IndexKey;
use crate::target::base::held::HoldReason;
use crate::target::base::view::View;

/// The reasons for which a Target counts as about to lose a workload.
pub(crate) const LEAVING: [HoldReason; 3] =
    [HoldReason::RemovalDelay, HoldReason::Leaving, HoldReason::TooManyUninstalls];

/// Whether one more Target may uninstall a workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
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

/// Returns the limit for the workload of `entry`: that of its Release, or else of the entry, or else of the controller.
pub(crate) fn of(
    view: &View<'_>,
    release: &ObjectName,
    entry: &InstalledRelease,
) -> Option<Result<Share, String>> {
    let live =
        view.cache.releases.get(release).and_then(|it| it.max_uninstalls.as_deref().map(str::to_owned));
    match live.or_else(|| entry.entry().max_uninstalls) {
        Some(text) => {
            Some(text.parse().map_err(|why| format!("spec.maxUninstalls of Release {release} {why}")))
        }
        None => view.options.max_uninstalls.map(Ok),
    }
}

/// Returns whether the Target may uninstall the workload of `entry` now.
pub(crate) fn verdict(view: &View<'_>, release: &ObjectName, entry: &InstalledRelease) -> Verdict {
    let limit = match of(view, release, entry) {
        None => return Verdict::Unlimited,
        Some(Err(why)) => return Verdict::Wrong(why),
        Some(Ok(limit)) => limit,
    };
    let cache = view.cache;
    let is_leaving = |target: &ObjectName| {
        let mut holds = cache.targets.get(target).into_iter().flat_map(|it| &it.holds);
        holds.any(|(name, reason)| name == release && LEAVING.contains(reason))
    };
    let keys = LEAVING.map(|reason| IndexKey::holds(reason, release));
    let (recorded, now) = (entry.release(), view.now.as_second());
    let tasks = cache.render_tasks.by(&IndexKey::Uninstalled(recorded.clone())).filter(|task| {
        task.removed().iter().rev().any(|it| it.counts_at(now) && it.release().as_ref() == Some(&recorded))
    });
    let mut unlisted: BTreeSet<&ObjectName> = tasks.map(|task| &task.owner).collect();
    unlisted.insert(view.name());
    unlisted.retain(|target| !is_leaving(target));
    let losing = keys.iter().map(|key| cache.targets.count(key)).sum::<usize>() + unlisted.len();

    let bound = cache.release_bindings.count(&IndexKey::Release(release.clone()));
    let unbound = || {
        let leaving = keys.iter().flat_map(|key| cache.targets.by(key)).map(|target| &target.meta.name);
        let is_unbound = |target: &&ObjectName| {
            let mut bindings = cache.release_bindings.by(&IndexKey::Target(ObjectName::clone(target)));
            !bindings.any(|binding| binding.release == *release)
        };
        leaving.chain(unlisted.iter().copied()).filter(is_unbound).count()
    };
    judge(limit, losing, bound, unbound, is_leaving(view.name()))
}

/// Returns the verdict if `losing` Targets lose the workload or have lost it. A percentage refers to all Targets that had it:
/// the `bound` Targets, and the `unbound` Targets that are losing it.
fn judge(
    limit: Share,
    losing: usize,
    bound: usize,
    unbound: impl FnOnce() -> usize,
    is_announced: bool,
) -> Verdict {
    let is_exceeded =
        losing > limit.of(bound + losing) || losing > limit.of(bound) && losing > limit.of(bound + unbound());
    match (is_exceeded, is_announced) {
        (true, _) => Verdict::Exceeded,
        (false, true) => Verdict::Within,
        (false, false) => Verdict::Unannounced,
    }
}

#[cfg(test)]
mod tests {
    use Verdict::{Exceeded, Unannounced, Within};

    use super::*;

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
            let found = judge(limit.parse().unwrap(), losing, bound, || unbound, is_announced);
            assert_eq!(found, expected, "{limit} {losing} {bound} {unbound} {is_announced}");
        }
    }
}
