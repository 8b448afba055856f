//! Counts on how many Targets a Release is installed.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use solar_api::TargetCounts;
use solar_api::conditions::installed::{FAILED, INSTALLING, SILENT, TYPE, UP_TO_DATE};
use solar_api::conditions::{accepted, target_resolved};

use crate::cache::Cache;
use crate::component_version::CachedComponentVersion;
use crate::condition::{self, Status, Wanted};
use crate::journal::Bookmark;
use crate::object::ObjectName;
use crate::release::CachedRelease;
use crate::release_binding::CachedReleaseBinding;
use crate::table::IndexKey;
use crate::target_report::Progress;

/// How long the Targets may need after a start to say what their reports mean. Until then, missing verdicts change nothing.
pub const WARM_UP: Duration = Duration::from_mins(2);

/// The state of one version of a Release on one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// Identifies the specs of the Release and its ComponentVersion.
    input: u64,
    progress: Progress,
}

impl Verdict {
    /// Returns the verdict about these versions of a Release and its ComponentVersion.
    pub fn new(release: &CachedRelease, version: &CachedComponentVersion, progress: Progress) -> Self {
        Self { input: input(release, version), progress }
    }
}

fn input(release: &CachedRelease, version: &CachedComponentVersion) -> u64 {
    let mut hasher = DefaultHasher::new();
    if release.rollout.is_some() {
        // The Target may have an earlier revision, and does not see edits that only steer the rollout.
        release.content.id(version).hash(&mut hasher);
    } else {
        (&release.meta.uid, release.meta.generation, &version.meta.uid, version.meta.generation)
            .hash(&mut hasher);
    }
    hasher.finish()
}

/// What a Target adds to the counts.
#[derive(Clone, Copy, Debug)]
struct Entry {
    progress: Progress,
    has_report: bool,
    verdict: Option<Verdict>,
}

/// The last verdict of each Target, and their sums.
#[derive(Debug, Default)]
pub struct Verdicts {
    /// The verdicts that are not counted yet.
    received: BTreeMap<ObjectName, Verdict>,
    entries: BTreeMap<ObjectName, Entry>,
    counts: TargetCounts,
    /// The number of entries with a report.
    reports: i32,
    /// The number of entries with a verdict.
    judged: i32,
    /// The `input` for which the entries were made, and whether reports were hidden then.
    basis: (Option<u64>, bool),
    bookmark: Bookmark,
}

impl Verdicts {
    /// Keeps the verdict of `target` for the next count.
    pub fn insert(&mut self, target: ObjectName, verdict: Verdict) {
        self.received.insert(target, verdict);
    }

    /// Returns whether there is no verdict.
    pub fn is_empty(&self) -> bool {
        self.judged == 0 && self.received.is_empty()
    }

    fn add(&mut self, entry: Entry, sign: i32) {
        *match entry.progress {
            Progress::Installed => &mut self.counts.installed,
            Progress::Installing => &mut self.counts.installing,
            Progress::Failed => &mut self.counts.failed,
            Progress::Unknown => &mut self.counts.unknown,
        } += sign;
        self.reports += sign * i32::from(entry.has_report);
        self.judged += sign * i32::from(entry.verdict.is_some());
    }

    /// Counts `target` again. Drops its verdict if it no longer counts.
    fn update(&mut self, cache: &Cache, release: &ObjectName, target: ObjectName) {
        let earlier = self.entries.remove(&target).inspect(|earlier| self.add(*earlier, -1));
        let verdict = self.received.remove(&target).or(earlier.and_then(|earlier| earlier.verdict));
        if cache.targets.get(&target).is_none() || bindings(cache, release, &target).all(is_refused) {
            return;
        }
        let (current, is_hidden) = self.basis;
        let has_report = cache.reports.get(&target).is_some() || is_hidden && verdict.is_some();
        let verdict = verdict.filter(|_| has_report);
        let progress = match verdict {
            None if !has_report => Progress::Unknown,
            Some(verdict) if Some(verdict.input) == current || verdict.progress == Progress::Unknown => {
                verdict.progress
            }
            // The Target has not seen the last change yet.
            _ => Progress::Installing,
        };
        let entry = Entry { progress, has_report, verdict };
        self.add(entry, 1);
        self.entries.insert(target, entry);
    }
}

/// The result of counting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// The numbers; `None` if no Target has a report.
    pub counts: Option<TargetCounts>,
    /// Whether there are verdicts, and no Target with a report lacks one.
    pub is_complete: bool,
}

/// Counts the Targets of `release`. Visits only the changed Targets, unless the Release or its version has changed.
pub fn tally(cache: &Cache, release: &CachedRelease, verdicts: &mut Verdicts) -> Tally {
    let (name, is_hidden) = (&release.meta.name, !cache.forbidden_reports.is_empty());
    if cache.reports.is_empty() && (verdicts.is_empty() || !is_hidden) {
        *verdicts = Verdicts::default();
        return Tally::default();
    }
    let basis = (
        cache.component_versions.get(&release.content.component_version).map(|it| input(release, it)),
        is_hidden,
    );
    if std::mem::replace(&mut verdicts.basis, basis) != basis {
        verdicts.bookmark = Bookmark::default();
    }
    let mut changed = changed_targets(cache, name, &mut verdicts.bookmark, verdicts.entries.keys());
    changed.extend(verdicts.received.keys().cloned());
    for target in changed {
        verdicts.update(cache, name, target);
    }
    let has_reports = verdicts.reports > 0;
    Tally {
        counts: has_reports.then_some(verdicts.counts),
        is_complete: has_reports && verdicts.judged == verdicts.reports,
    }
}

/// Returns the Targets that may have changed for `release` since `bookmark`. If the journal cannot tell, these are the
/// bound Targets and the `known` ones.
pub(crate) fn changed_targets<'a>(
    cache: &'a Cache,
    release: &ObjectName,
    bookmark: &mut Bookmark,
    known: impl Iterator<Item = &'a ObjectName>,
) -> BTreeSet<ObjectName> {
    let key = IndexKey::Release(release.clone());
    let all = || cache.release_bindings.by(&key).map(|it| &it.target).chain(known).cloned().collect();
    cache.journal.read(bookmark, cache.release_bindings.count(&key)).unwrap_or_else(all)
}

/// Returns the bindings between `release` and `target`.
pub(crate) fn bindings<'a>(
    cache: &'a Cache,
    release: &'a ObjectName,
    target: &ObjectName,
) -> impl Iterator<Item = &'a CachedReleaseBinding> + use<'a> {
    let bindings = cache.release_bindings.by(&IndexKey::Target(target.clone()));
    bindings.map(AsRef::as_ref).filter(move |binding| binding.release == *release)
}

pub(crate) fn is_refused(binding: &CachedReleaseBinding) -> bool {
    let conditions = binding.shared_conditions.get();
    let is_false =
        |type_| condition::find(&conditions, type_).is_some_and(|it| it.status == Status::False.as_str());
    is_false(accepted::TYPE) || is_false(target_resolved::TYPE)
}

/// Returns how long to collect verdicts between two counts. A delay in proportion to the number of bindings keeps the
/// cost of a rollout linear.
pub fn debounce(cache: &Cache, release: &ObjectName) -> Duration {
    let is_staged = cache.releases.get(release).is_some_and(|release| release.rollout.is_some());
    if cache.reports.is_empty() && cache.forbidden_reports.is_empty() && !is_staged {
        return Duration::ZERO;
    }
    let bindings = cache.release_bindings.count(&IndexKey::Release(release.clone()));
    let wait = Duration::from_millis(u64::try_from(bindings).unwrap_or(u64::MAX) / 2);
    // The next batch waits for this.
    wait.clamp(Duration::from_millis(500), Duration::from_secs(if is_staged { 1 } else { 5 }))
}

/// Returns the condition `Installed` of a Release.
pub(super) fn condition(counts: TargetCounts) -> Wanted {
    let TargetCounts { installed, installing, failed, unknown } = counts;
    let message = format!(
        "Targets: {installed} installed, {installing} installing, {failed} failed, {unknown} unknown"
    );
    match counts {
        TargetCounts { failed: 1.., .. } => Wanted::no(TYPE, FAILED, message),
        TargetCounts { installing: 1.., .. } => Wanted::no(TYPE, INSTALLING, message),
        TargetCounts { unknown: 1.., .. } => Wanted::unknown(TYPE, SILENT, message),
        _ => Wanted::yes(TYPE, UP_TO_DATE, message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_target_decides_the_condition() {
        for (installed, installing, failed, unknown, reason) in
            [(2, 0, 0, 0, UP_TO_DATE), (2, 0, 0, 1, SILENT), (2, 1, 0, 1, INSTALLING), (2, 1, 1, 1, FAILED)]
        {
            assert_eq!(condition(TargetCounts { installed, installing, failed, unknown }).reason, reason);
        }
    }
}
