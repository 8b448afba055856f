//! Workloads that only leave after a confirmation, because the objects that would remove them may come from a backup, and be
//! older than the last chart.

use super::outcome::{Bound, Stages};
use super::releases::repository;
use super::rivals::displaces;
use super::unaccepted::Names;
use super::view::View;
use crate::object::ObjectName;
use crate::release_binding::CachedReleaseBinding;
use crate::render_task::InstalledRelease;
use crate::table::IndexKey;

/// The length of a restore in seconds. A binding that is created within this time after a restored object is part of it.
const RESTORE_LASTS: i64 = 24 * 60 * 60;

/// Returns whether the workload of `entry` only leaves after a confirmation. `winner` is the Release to which it gives way.
pub(super) fn is_inherited(
    view: &View<'_>,
    stages: Stages<'_>,
    entry: &InstalledRelease,
    winner: Option<&ObjectName>,
) -> bool {
    let is_found = !stages.record.is_own || entry.entry().inherited;
    !entry.is_unbound && (is_found || winner.is_some_and(|winner| comes_from_backup(view, stages, winner)))
}

/// Returns whether the next entry of `bound` still counts as inherited. It does while a bound rival would displace it, and only
/// lacks something such as a version.
pub(super) fn stays_inherited(view: &View<'_>, stages: Stages<'_>, bound: &Bound<'_>) -> bool {
    let unaccepted = &stages.releases.unaccepted;
    !unaccepted.is_empty()
        && bound.last.is_some_and(|last| is_inherited(view, stages, last, None))
        && unaccepted.iter().any(|it| displaces(view, &it.release, bound.release))
}

/// Treats a Release as new if only an outdated chart has it, and it would displace an inherited workload. Otherwise its entry
/// would install it again beside that workload. The same goes for its dependents, which would be installed without it.
pub(super) fn forget_replaced(view: &View<'_>, stages: Stages<'_>, bound: &mut [Bound<'_>]) {
    let is_kept_out = |release: &ObjectName| {
        let mut running = stages.record.entries().iter().filter(|entry| !entry.is_dropped);
        running.any(|entry| {
            may_displace(view, stages, release, &entry.release())
                && is_inherited(view, stages, entry, Some(release))
        })
    };
    let mut forgotten: Vec<&str> = Vec::new();
    loop {
        let is_replaced = |it: &&mut Bound<'_>| {
            it.last.filter(|last| is_outdated(stages, last)).is_some_and(|last| {
                is_kept_out(it.release) || last.entry().depends_on.iter().any(|it| forgotten.contains(&&**it))
            })
        };
        let Some(last) = bound.iter_mut().find(is_replaced).and_then(|it| it.last.take()) else { return };
        forgotten.push(&last.name);
    }
}

/// Returns whether `one` displaces `other`. If that Release is missing, its labels are unknown, and any selector from a backup
/// may match them.
pub(super) fn may_displace(
    view: &View<'_>,
    stages: Stages<'_>,
    one: &ObjectName,
    other: &ObjectName,
) -> bool {
    match view.cache.releases.get(other) {
        Some(_) => displaces(view, one, other),
        None => {
            view.cache.releases.get(one).is_some_and(|it| it.anti_affinity.is_some())
                && comes_from_backup(view, stages, one)
        }
    }
}

/// Returns whether only an outdated chart has `entry`. The last chart that this Target object has pushed is not outdated, even
/// if a later one is waiting.
fn is_outdated(stages: Stages<'_>, entry: &InstalledRelease) -> bool {
    let is_pushed = || {
        let pushed = stages.owned.pushed_and_pending().0;
        let own = pushed.filter(|task| task.bootstrap.as_ref().is_some_and(|it| it.is_original));
        own.is_some_and(|task| task.installs.iter().any(|it| it.repository == entry.repository))
    };
    entry.is_dropped && !is_pushed()
}

/// Returns whether the Release `name` does not run on this Target, and only a restore has bound it.
fn comes_from_backup(view: &View<'_>, stages: Stages<'_>, name: &ObjectName) -> bool {
    let Some(release) = view.cache.releases.get(name) else { return false };
    let path = repository(view, name);
    if stages.record.entries().iter().any(|it| *it.repository == path && !is_outdated(stages, it)) {
        return false;
    }
    // It may have been renamed between the backup and its removal.
    let names = Names::of(view, release);
    let records = stages.record.removed().iter();
    let records = records.filter(|it| it.release().as_ref() == Some(name) || names.is(it.name()));
    let removed = records.filter_map(|it| it.time).max();
    let arrival = |binding: &CachedReleaseBinding| {
        let profile = binding.profile().and_then(|(name, _)| view.cache.profiles.get(&name));
        let restored = [
            binding.meta.is_restored.then_some(binding.created),
            profile.filter(|it| it.meta.is_restored).map(|it| it.created),
            release.meta.is_restored.then_some(release.created),
        ];
        let restored = restored.into_iter().flatten().max();
        Arrival { bound: binding.created, restored, removed, target_created: view.target.created }
    };
    let bindings = view.cache.release_bindings.by(&IndexKey::Target(view.name().clone()));
    let mut bindings = bindings.filter(|it| it.release == *name && !it.meta.terminating).peekable();
    bindings.peek().is_some() && bindings.all(|it| arrival(it).is_part_of_restore())
}

/// How a Release came to be bound to a Target. Times are in seconds since 1970.
#[derive(Clone, Copy, Debug)]
struct Arrival {
    /// When the binding was created.
    bound: i64,
    /// When the binding, its Profile or its Release was last restored by a tool that labels what it restores.
    restored: Option<i64>,
    /// When the Release was last removed from the Target, according to its chart.
    removed: Option<i64>,
    target_created: i64,
}

impl Arrival {
    /// Returns whether the binding belongs to a restore. A Target that is younger than a removal in its own chart has been
    /// restored, too, whatever the tool.
    fn is_part_of_restore(self) -> bool {
        let is_target_restored = self.removed.is_some_and(|time| time < self.target_created);
        let restored = self.restored.max(is_target_restored.then_some(self.target_created));
        restored.is_some_and(|time| self.bound <= time.saturating_add(RESTORE_LASTS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_binding_belongs_to_a_restore_if_it_is_at_most_a_day_younger_than_a_restored_object() {
        const DAY: i64 = 86_400;
        // The Target was created in second 1,000.
        for (bound, restored, removed, expected) in [
            (1_010, None, None, false),
            (1_500, None, Some(1_200), false),
            (1_010, None, Some(900), true),
            (990, None, Some(900), true),
            (1_000 + DAY, None, Some(900), true),
            (1_001 + DAY, None, Some(900), false),
            (9 * DAY, Some(9 * DAY), None, true),
            (9 * DAY, Some(9 * DAY), Some(900), true),
            (9 * DAY, Some(9 * DAY), Some(1_200), true),
            (1_010, Some(9 * DAY), None, true),
            (10 * DAY, Some(9 * DAY), None, true),
            (10 * DAY + 1, Some(9 * DAY), Some(1_200), false),
        ] {
            let arrival = Arrival { bound, restored, removed, target_created: 1_000 };
            assert_eq!(arrival.is_part_of_restore(), expected, "{arrival:?}");
        }
    }
}
