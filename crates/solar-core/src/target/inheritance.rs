//! Workloads from a chart that this Target object did not push. Its objects may come from a backup, and be older than that chart.

use super::outcome::{Bound, Stages};
use super::owned::Owned;
use super::rivals;
use super::view::View;
use crate::object::ObjectName;
use crate::render_task::InstalledRelease;

/// Returns whether the workload of `entry` only leaves after a confirmation.
pub(super) fn is_inherited(stages: Stages<'_>, entry: &InstalledRelease) -> bool {
    !entry.is_unbound && (!stages.record.is_own || entry.entry().inherited)
}

/// Returns whether the next entry of `bound` still counts as inherited. It does while a bound rival would displace it, and only
/// lacks something such as a version.
pub(super) fn stays_inherited(view: &View<'_>, stages: Stages<'_>, bound: &Bound<'_>) -> bool {
    stages.releases.unaccepted.iter().any(|it| displaces(view, &it.release, bound.release))
        && bound.last.is_some_and(|last| is_inherited(stages, last))
}

/// Treats a Release as new if only an outdated chart has it, and it would displace an inherited workload. Otherwise its entry
/// would install it again beside that workload.
pub(super) fn forget_replaced(view: &View<'_>, owned: &Owned, stages: Stages<'_>, bound: &mut [Bound<'_>]) {
    // The last chart that this Target object has pushed is not outdated, even if a later one is waiting.
    let is_outdated = |last: &InstalledRelease| {
        let own = owned
            .pushed_and_pending()
            .0
            .filter(|task| task.bootstrap.as_ref().is_some_and(|it| it.is_original));
        !own.is_some_and(|task| task.installs.iter().any(|it| it.repository == last.repository))
    };
    for it in bound.iter_mut().filter(|it| it.last.is_some_and(|last| last.is_dropped && is_outdated(last))) {
        let mut running = stages.record.entries().iter().filter(|entry| !entry.is_dropped);
        if running.any(|entry| displaces(view, it.release, &entry.release()) && is_inherited(stages, entry)) {
            it.last = None;
        }
    }
}

/// Returns whether the Release `other` has to give way to `one` because of a selector.
fn displaces(view: &View<'_>, one: &ObjectName, other: &ObjectName) -> bool {
    let both = view.cache.releases.get(one).zip(view.cache.releases.get(other));
    both.is_some_and(|(one, other)| {
        rivals::exclude_each_other(view, one, other) && rivals::outranks(view, one, other)
    })
}
