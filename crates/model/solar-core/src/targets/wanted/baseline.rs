//! What a Target runs is the baseline of a Release, whichever Release has put it there.

use std::sync::Arc;
use std::time::Duration;

use solar_api::{RolloutPhase, WithdrawnVersion};

use super::releases::{BoundRelease, repository};
use super::rivals;
use super::unaccepted::Names;
use crate::delivery::Baseline;
use crate::discovery::{self, Range};
use crate::naming::object::ObjectName;
use crate::release::CachedRelease;
use crate::render_task::{CachedRenderTask, InstalledRelease};
use crate::rollout::{self, blame};
use crate::store::table::IndexKey;
use crate::targets::base::owned::newest_bootstrap;
use crate::targets::base::view::View;
use crate::targets::past::Past;

/// How long other Targets have to say that a first revision would replace their workload.
const FOR_SUCCESSIONS: Duration = Duration::from_secs(5);

/// Returns the entry that `release` has, or would take over.
pub(super) fn entry<'a>(
    view: &View<'_>,
    past: &'a Past,
    release: &CachedRelease,
) -> Option<&'a InstalledRelease> {
    let path = repository(view, &release.meta.name);
    let is_defended = |entry: &InstalledRelease| {
        let bindings = view.cache.release_bindings.by(&IndexKey::Target(view.name().clone()));
        let mut others = bindings.filter_map(|binding| view.cache.releases.get(&binding.release));
        others.any(|it| {
            !rivals::outranks(view, release, it) && repository(view, &it.meta.name) == *entry.repository
        })
    };
    past.running().find(|it| *it.repository == path).or_else(|| {
        let names = Names::of(view, release);
        past.running().find(|it| names.claim(it) && !is_defended(it))
    })
}

/// Returns what the Target has to tell `release`, whose workload has this `entry`, and for which it has `picked` this revision.
pub(crate) fn of(
    view: &View<'_>,
    release: &CachedRelease,
    entry: Option<&InstalledRelease>,
    picked: Option<&ObjectName>,
) -> Baseline {
    let Some((state, entry)) = release.rollout_state().zip(entry) else { return Baseline::default() };
    let name = &release.meta.name;
    let id = entry.revision.as_ref().map(|it| rollout::id_in(&it.name));
    let created = |id: &str| rollout::find(view.cache, &rollout::name(name, id)).map(|it| it.created);
    // The entry has a revision of this Release, or of an earlier one with the same content.
    let is_own = || id.is_some_and(|id| id == state.stable || created(id).is_some());
    // A revision that was stored before the first one has never been rolled out, so an earlier Release has delivered it.
    // Leaving a later or a withdrawn revision is a return to the stable one.
    let would_skip_stages = || {
        let is_return = |id| created(id) > created(&state.stable) || rollout::withdrawal(state, id).is_some();
        state.phase != RolloutPhase::Staged && id.is_some_and(|id| id != state.stable && !is_return(id))
    };
    let has_batch = state.phase == RolloutPhase::Staged
        && picked.is_some_and(|picked| rollout::id_in(&picked.name) == state.revision);
    let mut known = state.withdrawn_versions.clone();
    blame::merge(&mut known, &withdrawn_in(entry, name));
    // The Release knows the revision of its spec, but none between that and the backup.
    let has_lost_revision = state.phase == RolloutPhase::Staged
        && entry.is_found()
        && !view.target.suspended
        && id.is_some()
        && !is_own();
    Baseline {
        outdated: Some(state.stable.clone()).filter(|stable| has_lost_revision && !stable.is_empty()),
        awaits_stages: state.unproven && !has_batch && (!is_own() || would_skip_stages()),
        replaces: (state.stable.is_empty() && !is_own()).then(|| entry.entry().chart).flatten(),
        withdrawn: known.split_off(state.withdrawn_versions.len()),
        ..Baseline::default()
    }
}

/// Returns how long a Target without the workload still waits before it installs the first revision of `bound`. That may
/// turn out to be a succession, which has to pass the stages on this Target, too.
pub(crate) fn probation(view: &View<'_>, past: &Past, bound: &BoundRelease) -> Option<Duration> {
    let state = bound.release.rollout_state().filter(|it| it.unproven && it.phase != RolloutPhase::Staged)?;
    let revision = bound.revision.as_ref().filter(|it| rollout::id_in(&it.meta.name.name) == state.stable)?;
    // Only wait once the earlier charts are known. A waiting Target never looks them up, and they may have this workload.
    let knows_its_workloads = past.installation().is_some() || past.provenance.in_registry().is_some();
    let age = Duration::from_secs(view.now.as_second().abs_diff(revision.created));
    Some(FOR_SUCCESSIONS.saturating_sub(age)).filter(|left| knows_its_workloads && !left.is_zero())
}

/// Returns the withdrawn versions in `entry` that concern `release`. Each namespace has its own.
fn withdrawn_in(entry: &InstalledRelease, release: &ObjectName) -> Vec<WithdrawnVersion> {
    let mut records = entry.withdrawn_versions();
    records.retain(|_| entry.release().namespace == release.namespace);
    records
}

/// Returns the withdrawn versions for the entry that follows `last`. With stages, they only change if the workload
/// `is_affected`, so that a withdrawal gives the other Targets no new chart.
pub(crate) fn next_records(
    release: &CachedRelease,
    last: Option<&InstalledRelease>,
    is_affected: impl FnOnce(&InstalledRelease) -> bool,
) -> Vec<WithdrawnVersion> {
    let earlier = last.map(|last| withdrawn_in(last, &release.meta.name)).unwrap_or_default();
    let mut records = release.withdrawn_versions().to_vec();
    if records.is_empty() || release.rollout.is_some() && last.is_some_and(|last| !is_affected(last)) {
        return earlier;
    }
    blame::merge(&mut records, &earlier);
    records.retain(|record| !record.resumed);
    records
}

/// Returns the name and the version of the chart that `bound` gets, if its Release chooses versions.
fn chosen(bound: &BoundRelease) -> Option<(&str, &str)> {
    let version =
        bound.revision.as_ref().map_or(Some(&bound.version.tag), |revision| revision.chosen.as_ref());
    Some((&*bound.version.chart, &**version.filter(|_| bound.release.content.has_chart)?))
}

/// Returns `chart` for the entry of `bound`.
pub(crate) fn chart(bound: &BoundRelease) -> Option<String> {
    chosen(bound).map(|(name, version)| format!("{name}:{version}"))
}

/// Returns why `bound` must not be installed, or replace the entry `last`. Its Release may be new or restored, and know less
/// than the Targets.
pub(crate) fn objection(
    view: &View<'_>,
    bound: &BoundRelease,
    last: Option<&InstalledRelease>,
) -> Option<String> {
    let (release, (name, version)) = (&bound.release, chosen(bound)?);
    let running = match last {
        Some(last) => Some(last.chart()?.strip_prefix(name)?.strip_prefix(':')?),
        None => None,
    };
    if running == Some(version) {
        return None;
    }
    // A plan does not know the version of a new address.
    let is_built = discovery::names_content(&discovery::version(version)?);
    let revision = last.and_then(|last| last.revision.as_ref()).map(|it| rollout::id_in(&it.name));
    let is_undone = release
        .rollout_state()
        .zip(revision)
        .is_some_and(|(state, id)| rollout::withdrawal(state, id).is_some());
    let own = release.withdrawn_versions();
    let is_leaving = is_undone || running.is_some_and(|running| blame::is_withdrawn(own, name, running));
    let unique_name = last.map_or(bound.unique_name(), |last| &last.name);
    let key = IndexKey::withdrawn(&release.meta.name.namespace, unique_name, name, version);
    let is_newest = |task: &Arc<CachedRenderTask>| {
        // The task of another team could say anything.
        [&view.name().namespace, &release.meta.name.namespace].contains(&&task.meta.name.namespace)
            && newest_bootstrap(view.cache, &task.owner).is_some_and(|it| it.meta.uid == task.meta.uid)
    };
    let records = last.map(|last| withdrawn_in(last, &release.meta.name)).unwrap_or_default();
    let is_recorded =
        blame::is_withdrawn(&records, name, version) || view.cache.render_tasks.by(&key).any(is_newest);
    // `build` names every version, so that is no request. Without a stable revision, nothing could repair the canary.
    let lacks_stable = release.rollout_state().is_none_or(|state| state.unproven || state.stable.is_empty());
    let is_resumed = own.iter().any(|it| it.chart == name && it.version == version && it.resumed);
    if is_built && is_recorded && lacks_stable && !is_resumed {
        return Some(format!(
            "Release {} has version {version}, which was withdrawn from this workload: revert its commit, or correct its folder",
            release.meta.name
        ));
    }
    let has_failed = is_recorded && !own.iter().any(|it| it.chart == name && it.version == version);
    if running.is_none() && !has_failed {
        return None;
    }
    let change = VersionChange { running, version, is_leaving, has_failed };
    let range = Range::parse(&release.chart.as_ref()?.source.version).ok()?;
    change
        .objection(&range)
        .map(|why| format!("Release {} has chosen version {version}, {why}", release.meta.name))
}

/// A change of a workload's version, or its installation.
struct VersionChange<'a> {
    running: Option<&'a str>,
    version: &'a str,
    /// Whether the running version or revision is withdrawn.
    is_leaving: bool,
    /// Whether only Targets know that the new version is withdrawn.
    has_failed: bool,
}

impl VersionChange<'_> {
    fn objection(&self, range: &Range) -> Option<String> {
        let is_asked_for = match self.running {
            // The range may have been edited since the version was chosen, and then asks for neither.
            Some(running) => range.candidates([running, self.version]) == [self.version],
            None => range.names(self.version),
        };
        if is_asked_for {
            return None;
        }
        if self.has_failed {
            return Some(
                "which was withdrawn from this workload: to try it again, name it in spec.chart.version"
                    .to_owned(),
            );
        }
        let running = self.running.filter(|_| !self.is_leaving)?;
        range.is_lower(self.version, running).then(|| {
            format!("but the Target runs {running}: to go back, exclude that from spec.chart.version")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_workload_only_gets_a_lower_or_withdrawn_version_if_a_person_or_a_withdrawal_asks_for_it() {
        for (range, version, is_leaving, has_failed, expected) in [
            ("1.x", "1.2.0", false, false, None),
            ("1.x", "1.0.0", false, false, Some("runs 1.1.0")),
            ("1.x", "1.0.0", true, false, None),
            ("1.0.x", "1.0.0", false, false, None),
            ("1.0.0", "1.0.0", false, true, None),
            ("1.x", "1.2.0", false, true, Some("was withdrawn")),
            ("1.x", "1.2.0", true, true, Some("was withdrawn")),
            ("1.2.0", "1.2.0", false, true, None),
            ("1.3.0", "1.0.0", false, false, Some("runs 1.1.0")),
            ("1.3.0", "1.2.0", false, true, Some("was withdrawn")),
            ("1.3.0", "1.2.0", false, false, None),
        ] {
            let change = VersionChange { running: Some("1.1.0"), version, is_leaving, has_failed };
            match (change.objection(&Range::parse(range).unwrap()), expected) {
                (Some(said), Some(part)) => assert!(said.contains(part), "{said}"),
                (found, expected) => assert_eq!(found.as_deref(), expected, "{range} {version}"),
            }
        }
    }
}
