//! Counts on how many Targets a Release is installed.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use solar_api::TargetCounts;
use solar_api::conditions::installed::{FAILED, INSTALLING, SILENT, TYPE, UP_TO_DATE};
use solar_api::conditions::{accepted, target_resolved};

use crate::cache::Cache;
use crate::component_version::CachedComponentVersion;
use crate::condition::{self, Status, Wanted};
use crate::object::ObjectName;
use crate::release::CachedRelease;
use crate::release_binding::CachedReleaseBinding;
use crate::rollout;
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
        rollout::id(release, version).hash(&mut hasher);
    } else {
        (&release.meta.uid, release.meta.generation, &version.meta.uid, version.meta.generation)
            .hash(&mut hasher);
    }
    hasher.finish()
}

/// The last verdict of each Target.
pub type Verdicts = BTreeMap<ObjectName, Verdict>;

/// The result of counting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// The numbers; `None` if no Target has a report.
    pub counts: Option<TargetCounts>,
    /// Whether there are verdicts, and no Target with a report lacks one.
    pub is_complete: bool,
}

/// Counts the Targets of `release`, and drops the verdicts of those that no longer count.
pub fn tally(cache: &Cache, release: &CachedRelease, verdicts: &mut Verdicts) -> Tally {
    let earlier = std::mem::take(verdicts);
    let is_hidden = !cache.forbidden_reports.is_empty();
    if cache.reports.is_empty() && (earlier.is_empty() || !is_hidden) {
        return Tally::default();
    }
    let current = cache.component_versions.get(&release.component_version).map(|it| input(release, it));
    let (mut counts, mut reports) = (TargetCounts::default(), 0);
    let bindings = cache.release_bindings.by(&IndexKey::Release(release.meta.name.clone()));
    for target in bindings.filter(|it| !is_refused(it)).filter_map(|it| cache.targets.get(&it.target)) {
        let name = &target.meta.name;
        let has_report = cache.reports.get(name).is_some() || is_hidden && earlier.contains_key(name);
        reports += usize::from(has_report);
        let verdict = earlier.get(name).filter(|_| has_report);
        verdicts.extend(verdict.map(|verdict| (name.clone(), *verdict)));
        let progress = match verdict {
            None if !has_report => Progress::Unknown,
            Some(verdict) if Some(verdict.input) == current || verdict.progress == Progress::Unknown => {
                verdict.progress
            }
            // The Target has not seen the last change yet.
            _ => Progress::Installing,
        };
        *match progress {
            Progress::Installed => &mut counts.installed,
            Progress::Installing => &mut counts.installing,
            Progress::Failed => &mut counts.failed,
            Progress::Unknown => &mut counts.unknown,
        } += 1;
    }
    Tally { counts: (reports > 0).then_some(counts), is_complete: reports > 0 && verdicts.len() == reports }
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
