//! What a Target finds, and has not made itself, stays until its Release equals it, or until a person decides.
//!
//! A look-up [marks](mark) the entries and the records of such a chart, and the next charts copy the marks. The rule that holds a
//! Release is in `next/later.rs`.

use std::sync::Arc;

use jiff::Timestamp;
use solar_api::TargetStatus;

use super::Past;
use super::history::HistoryLookUp;
use crate::charts::layout;
use crate::delivery::hold_reason::HoldReason;
use crate::naming::object::ObjectName;
use crate::release::{CachedRelease, changes};
use crate::render_task::{InstalledRelease, NEVER_ACCEPTED};
use crate::rollout;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::base::cached::{CachedTarget, Renewal};
use crate::targets::base::installation::Installation;

/// Who has made the newest chart, as a Target sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    /// The Target itself.
    Own,
    /// Another writer. A rollout that has yet to reach the Target explains a difference, and so does its own state.
    Other,
    /// The objects are older than the charts. They lack the pauses and undos since, so no rollout explains a difference.
    AfterBackup,
}

/// Returns whether the chart with this `version` is later than the objects of a Target, which know of version `known`. A Target that
/// knows of none is new, or comes from git.
pub(super) fn is_later(version: i64, known: i64) -> bool {
    version > known && known > 0
}

/// Returns whether `recover` has run for `target` since the `later` chart was pushed. It may not have been able to list the tags, so
/// a renewal that no chart has followed counts, too.
pub(super) fn is_recovered(target: &CachedTarget, status: &TargetStatus, later: i64) -> bool {
    let Renewal { after, follows_restore } = Renewal::parse(target.renewal.as_deref());
    later <= after || follows_restore && status.writer.as_ref().is_some_and(|it| target.had_id(it))
}

fn origin(version: i64, known: i64, is_own_writer: bool, follows_restore: bool) -> Origin {
    match (is_later(version, known), is_own_writer) {
        (false, true) if known > 0 => Origin::Own,
        (false, false) if !follows_restore => Origin::Other,
        _ => Origin::AfterBackup,
    }
}

/// Marks what `target` has not made in its `newest` chart.
pub(super) fn mark(cache: &Cache, target: &CachedTarget, newest: &mut Arc<Installation>, now: Timestamp) {
    let status = target.status.get();
    let of_tasks = HistoryLookUp::of_own_tasks(cache, target).map_or(0, |it| it.version);
    let known = layout::assigned_version(status.bootstrap_version).max(of_tasks);
    let is_own_writer = match &newest.record.writer {
        Some(writer) => *writer == target.writer(),
        // A chart before template version 8 names no writer.
        None => status.chart_url.is_some(),
    };
    let follows_restore = Renewal::parse(target.renewal.as_deref()).follows_restore;
    let origin = origin(newest.version, known, is_own_writer, follows_restore);
    if origin == Origin::Own {
        return;
    }
    let newest = Arc::make_mut(newest);
    let is_news = newest.version != of_tasks || of_tasks == 0;
    // If the Target's own task has this chart, nothing is lost that could explain a difference: a suspension, a hold or a revision.
    let is_explained = |entry: &InstalledRelease| {
        let has_known_revision = entry.revision.as_ref().is_some_and(|it| rollout::find(cache, it).is_some());
        if is_news {
            has_known_revision && awaits_stage(cache, target, entry, now)
        } else {
            has_known_revision || target.suspended || target.hold_of(&entry.release()).is_some()
        }
    };
    for entry in &mut newest.releases {
        if origin == Origin::AfterBackup || entry.is_found() || !is_explained(entry) {
            entry.mark_found(new_mark(cache, Some(&entry.release())), is_news);
        }
    }
    for record in Arc::make_mut(&mut newest.removed).iter_mut().filter(|it| it.after_version >= of_tasks) {
        record.found = Some(new_mark(cache, record.release().as_ref()).into());
    }
}

/// Returns the mark for an entry or a record of `release` that is found now.
pub(crate) fn new_mark(cache: &Cache, release: Option<&ObjectName>) -> String {
    let release = release.and_then(|it| cache.releases.get(it));
    release.and_then(|it| changes::acceptance(it)).unwrap_or_else(|| NEVER_ACCEPTED.to_owned())
}

/// Returns whether `entry` has an earlier revision of its Release, which asks `target` to keep that for now.
fn awaits_stage(cache: &Cache, target: &CachedTarget, entry: &InstalledRelease, now: Timestamp) -> bool {
    let name = entry.release();
    let rollout = cache.releases.get(&name).and_then(|it| it.rollout.as_deref());
    let (Some(rollout), Some(has)) = (rollout, entry.revision.as_deref()) else { return false };
    rollout.state.as_ref().is_some_and(|it| it.revision != rollout::id_in(&has.name))
        && rollout.pick(cache, &name, target, Some(has), now).as_ref() == Some(has)
}

/// Returns the acceptance that `release` had when `target` found its `entry`, or else the record of its removal. `name` is its
/// unique name, as far as it is known.
pub(crate) fn mark_of(
    past: &Past,
    target: &CachedTarget,
    (release, name): (&ObjectName, Option<&str>),
    entry: Option<&InstalledRelease>,
) -> Option<String> {
    if let Some(entry) = entry.filter(|it| !it.presence().is_dropped()) {
        return entry.found();
    }
    match past.removed().iter().rfind(|it| Some(it.name()) == name || it.release().as_ref() == Some(release))
    {
        Some(record) => record.found.as_deref().map(str::to_owned),
        // Only the status has such a hold if it was stored without a mark.
        None => (target.hold_of(release) == Some(HoldReason::Restored)).then(|| NEVER_ACCEPTED.to_owned()),
    }
}

/// Returns whether a person has accepted `release` since a Target has set this `mark`.
pub(crate) fn is_accepted(release: &CachedRelease, mark: &str) -> bool {
    changes::counted_acceptance(release).is_some_and(|it| it != mark)
}

/// Returns whether another Target than `own` holds `release` as `Restored`, or is outdated and may yet do so.
pub(crate) fn is_held_elsewhere(cache: &Cache, own: &ObjectName, release: &ObjectName) -> bool {
    let is_outdated =
        |name: &ObjectName| name != own && cache.targets.get(name).is_some_and(|it| it.is_outdated);
    cache.targets.by(&IndexKey::holds(HoldReason::Restored, release)).any(|it| it.meta.name != *own)
        || cache.targets.count(&IndexKey::Outdated) > 0
            && cache
                .release_bindings
                .by(&IndexKey::Release(release.clone()))
                .any(|it| is_outdated(&it.target))
}

#[cfg(test)]
mod tests {
    use super::Origin::{AfterBackup, Other, Own};
    use super::*;

    #[test]
    fn a_target_finds_a_chart_that_has_another_writer_or_a_higher_version_than_it_knows() {
        for (event, version, known, is_own_writer, follows_restore, expected) in [
            ("a restart, or a crash after a push", 3, 3, true, false, Own),
            ("the registry has lost the last chart", 2, 3, true, false, Own),
            ("a restart after a recovery", 6, 6, true, true, Own),
            ("a rebuild, or a Target that is created again", 5, 0, false, false, Other),
            ("a restart in a rebuild", 5, 6, false, false, Other),
            ("`recover` for an expired token", 3, 3, false, false, Other),
            ("a snapshot", 5, 3, true, false, AfterBackup),
            ("a snapshot from before the first chart", 5, 0, true, false, AfterBackup),
            ("a backup of objects", 5, 3, false, false, AfterBackup),
            ("only other Targets have got charts since the backup", 3, 3, false, true, AfterBackup),
        ] {
            assert_eq!(origin(version, known, is_own_writer, follows_restore), expected, "{event}");
        }
    }
}
