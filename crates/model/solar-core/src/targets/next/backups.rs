//! Workloads that only leave after a confirmation. The objects that would remove them may come from a backup, and be older than the
//! last chart.

use solar_api::NoticedRestore;

use super::facts::Facts;
use super::outcome::Bound;
use crate::naming::object::ObjectName;
use crate::render_task::{InstalledRelease, RemovedRelease};

/// Returns whether a restore may be the reason why the workload of `entry` would leave. `winner` is the Release to which it gives
/// way: a backup may bind a rival that was unbound since, just as it may lack a binding.
pub(super) fn may_explain(facts: &Facts<'_>, entry: &InstalledRelease, winner: Option<&ObjectName>) -> bool {
    if entry.presence().has_begun_removal() {
        return false;
    }
    facts.past.provenance.has_found(entry)
        || open_restore(facts, entry, winner).is_some()
        || winner.is_some_and(|winner| was_removed_before_restore(facts, winner))
}

/// Returns a restore that is not over, and can have caused the removal of `entry`.
pub(super) fn open_restore<'a>(
    facts: &Facts<'a>,
    entry: &InstalledRelease,
    winner: Option<&ObjectName>,
) -> Option<&'a NoticedRestore> {
    // The restore of one team cannot unbind the Releases of another. But any Release can decide who wins a conflict.
    facts.past.provenance.restores.open().find(|it| {
        winner.is_some()
            || *it.namespace == *entry.release().namespace
            || *it.namespace == *facts.target.meta.name.namespace
    })
}

/// Returns whether a rival from a backup is bound, and would displace the workload of `bound` once it has all that it lacks. The
/// next entry must then say `inherited`, or else that removal would look like an ordinary one.
pub(super) fn has_restored_rival(facts: &Facts<'_>, bound: &Bound<'_>) -> bool {
    let Some(last) = bound.last else { return false };
    let mut rivals = facts.unaccepted.iter().map(|it| &it.release);
    rivals.any(|rival| facts.fleet.displaces(rival, bound.release) && may_explain(facts, last, Some(rival)))
}

/// Treats a Release as new if only an outdated chart has it, and it would displace a workload that needs a confirmation. Otherwise
/// a hold would copy its old entry, which installs it again beside that workload. The same goes for its dependents, which would be
/// installed without it, and for a Release whose workload [another Release took over](was_superseded) after the backup.
pub(super) fn forget_outdated_entries(facts: &Facts<'_>, bound: &mut [Bound<'_>]) {
    let is_kept_out = |release: &ObjectName| {
        let mut running = facts.past.undropped();
        running.any(|entry| {
            may_displace(facts, release, &entry.release()) && may_explain(facts, entry, Some(release))
        })
    };
    let mut forgotten: Vec<&str> = Vec::new();
    loop {
        let must_forget = |it: &&mut Bound<'_>| {
            let Some(last) = it.last.filter(|last| facts.past.is_outdated(last)) else { return false };
            is_kept_out(it.release)
                || was_superseded(facts, last)
                || last.entry().depends_on.iter().any(|name| forgotten.contains(&name.as_str()))
        };
        let Some(last) = bound.iter_mut().find(must_forget).and_then(|it| it.last.take()) else { return };
        forgotten.push(&last.name);
    }
}

/// Returns whether the workload of `entry` belonged to another Release when it was removed. The entry then comes from a backup of
/// the time before a rename, and a copy of it would take the workload back instead of removing it.
fn was_superseded(facts: &Facts<'_>, entry: &InstalledRelease) -> bool {
    let record = facts.past.removed().iter().rfind(|it| *it.name() == *entry.name);
    record.and_then(RemovedRelease::release).is_some_and(|release| release != entry.release())
}

/// Returns whether `one` displaces `other`. If that Release is missing, its labels are unknown, and any selector from a backup may
/// match them.
pub(super) fn may_displace(facts: &Facts<'_>, one: &ObjectName, other: &ObjectName) -> bool {
    if facts.fleet.release(other).is_some() {
        return facts.fleet.displaces(one, other);
    }
    let may_be_restored = || {
        facts.past.provenance.restores.have_reached(&one.namespace) || was_removed_before_restore(facts, one)
    };
    facts.fleet.release(one).is_some_and(|it| it.has_anti_affinity) && may_be_restored()
}

/// Returns whether the last removal of `release` began under an earlier Target object, and it has not been delivered since. This
/// shows a restore without a label.
fn was_removed_before_restore(facts: &Facts<'_>, release: &ObjectName) -> bool {
    if facts.fleet.release(release).is_none() {
        return false;
    }
    // It may have been renamed between the backup and its removal, so its unique name counts, too.
    let (past, path, unique_name) = (facts.past, facts.path(release), facts.fleet.unique_name(release));
    let has_name = |name: &str| unique_name.as_deref() == Some(name);
    let is_its_entry = |it: &&InstalledRelease| {
        *it.repository == path || it.presence().has_begun_removal() && has_name(&it.name)
    };
    if let Some(entry) = past.entries().iter().filter(|it| !past.is_outdated(it)).find(is_its_entry) {
        return entry.entry().inherited || past.provenance.has_found_leaving(entry);
    }
    let last =
        past.removed().iter().rfind(|it| it.release().as_ref() == Some(release) || has_name(it.name()));
    last.is_some_and(|removal| past.provenance.predates(removal))
}
