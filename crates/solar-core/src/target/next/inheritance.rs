//! Workloads that only leave after a confirmation, because the objects that would remove them may come from a backup, and be
//! older than the last chart.

use solar_api::NoticedRestore;

use super::outcome::{Bound, Stages};
use crate::object::ObjectName;
use crate::render_task::InstalledRelease;
use crate::target::base::view::View;
use crate::target::past::record::Record;
use crate::target::wanted::releases::repository;
use crate::target::wanted::rivals::displaces;
use crate::target::wanted::unaccepted::Names;

/// Returns whether the workload of `entry` only leaves after a confirmation. `winner` is the Release to which it gives way.
pub(crate) fn is_inherited(
    view: &View<'_>,
    stages: Stages<'_>,
    entry: &InstalledRelease,
    winner: Option<&ObjectName>,
) -> bool {
    if entry.is_unbound {
        return false;
    }
    is_found(stages.record, entry)
        || open_restore(view, stages, entry, winner).is_some()
        || winner.is_some_and(|winner| was_removed_before_restore(view, stages, winner))
}

/// Returns a restore that is not over, and can have caused the removal of `entry`.
pub(crate) fn open_restore<'a>(
    view: &View<'_>,
    stages: Stages<'a>,
    entry: &InstalledRelease,
    winner: Option<&ObjectName>,
) -> Option<&'a NoticedRestore> {
    // The restore of one team cannot unbind the Releases of another. But any Release can decide who wins a conflict.
    stages.restores.open().find(|it| {
        winner.is_some()
            || *it.namespace == *entry.release().namespace
            || *it.namespace == *view.name().namespace
    })
}

/// Returns whether `entry` is as this Target object has found it in a chart of another one.
fn is_found(record: &Record, entry: &InstalledRelease) -> bool {
    !record.is_own || entry.entry().inherited
}

/// Returns whether the removal of `entry` had begun before this Target object found it.
pub(crate) fn has_inherited_removal(record: &Record, entry: &InstalledRelease) -> bool {
    entry.is_unbound && is_found(record, entry)
}

/// Returns whether the next entry of `bound` still counts as inherited. It does while a bound rival would displace it, and only
/// lacks something such as a version.
pub(crate) fn stays_inherited(view: &View<'_>, stages: Stages<'_>, bound: &Bound<'_>) -> bool {
    let Some(last) = bound.last else { return false };
    let mut rivals = stages.releases.unaccepted.iter().map(|it| &it.release);
    rivals.any(|rival| displaces(view, rival, bound.release) && is_inherited(view, stages, last, Some(rival)))
}

/// Treats a Release as new if only an outdated chart has it, and it would displace an inherited workload. Otherwise its entry
/// would install it again beside that workload. The same goes for its dependents, which would be installed without it.
pub(crate) fn forget_replaced(view: &View<'_>, stages: Stages<'_>, bound: &mut [Bound<'_>]) {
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
pub(crate) fn may_displace(
    view: &View<'_>,
    stages: Stages<'_>,
    one: &ObjectName,
    other: &ObjectName,
) -> bool {
    match view.cache.releases.get(other) {
        Some(_) => displaces(view, one, other),
        None => {
            view.cache.releases.get(one).is_some_and(|it| it.anti_affinity.is_some())
                && (stages.restores.have_reached(&one.namespace)
                    || was_removed_before_restore(view, stages, one))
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

/// Returns whether the last removal of the Release `name` began under an earlier Target object, and it has not been delivered
/// since. This shows a restore without a label.
fn was_removed_before_restore(view: &View<'_>, stages: Stages<'_>, name: &ObjectName) -> bool {
    let Some(release) = view.cache.releases.get(name) else { return false };
    // It may have been renamed between the backup and its removal.
    let (path, names) = (repository(view, name), Names::of(view, release));
    let mut entries = stages.record.entries().iter().filter(|it| !is_outdated(stages, it));
    if let Some(entry) = entries.find(|it| *it.repository == path || it.is_unbound && names.is(&it.name)) {
        return entry.entry().inherited || has_inherited_removal(stages.record, entry);
    }
    let mut records = stages.record.removed().iter();
    let last = records.rfind(|it| it.release().as_ref() == Some(name) || names.is(it.name()));
    last.is_some_and(|it| it.inherited || it.time.is_some_and(|time| time < view.target.created))
}
