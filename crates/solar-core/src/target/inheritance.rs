//! Workloads from a chart that this Target object did not push. Its objects may come from a backup, and be older than that chart.

use super::outcome::{Bound, Stages};
use super::rivals;
use super::view::View;
use crate::render_task::InstalledRelease;

/// Returns whether the workload of `entry` only leaves after a confirmation.
pub(super) fn is_inherited(stages: Stages<'_>, entry: &InstalledRelease) -> bool {
    !entry.is_unbound && (!stages.record.is_own || entry.entry().inherited)
}

/// Returns whether the next entry of `bound` still counts as inherited. That is so while a bound rival only lacks something,
/// such as a version, to displace it.
pub(super) fn stays_inherited(view: &View<'_>, stages: Stages<'_>, bound: &Bound<'_>) -> bool {
    let (Some(last), Some(own)) = (bound.last, view.cache.releases.get(bound.release)) else { return false };
    let mut others = stages.releases.unaccepted.iter().filter_map(|it| view.cache.releases.get(&it.release));
    others.any(|it| rivals::exclude_each_other(view, it, own) && rivals::outranks(view, it, own))
        && is_inherited(stages, last)
}

/// Treats a Release as new if only an earlier chart has it, and it must not run beside an inherited workload. Otherwise its
/// entry would install it again.
pub(super) fn forget_replaced(view: &View<'_>, stages: Stages<'_>, bound: &mut [Bound<'_>]) {
    for it in bound.iter_mut().filter(|it| it.last.is_some_and(|last| last.is_dropped)) {
        let Some(own) = view.cache.releases.get(it.release) else { continue };
        let is_rival = |entry: &InstalledRelease| {
            let other = view.cache.releases.get(&entry.release());
            other.is_some_and(|other| rivals::exclude_each_other(view, own, other))
        };
        let mut running = stages.record.entries().iter().filter(|entry| !entry.is_dropped);
        if running.any(|entry| is_rival(entry) && is_inherited(stages, entry)) {
            it.last = None;
        }
    }
}
