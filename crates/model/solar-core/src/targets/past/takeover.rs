//! Tells a rebuilt management cluster from a living one, for a Target that finds the chart of a predecessor.
//!
//! Git has no pauses, undos or suspensions, so after a rebuild it may differ from what runs on purpose. A living management cluster
//! still has them: it has made the chart, and its Releases are older than the Target.

use solar_api::ChartRecord;

use super::Past;
use crate::naming::object::ObjectName;
use crate::render_task::InstalledRelease;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::base::cached::CachedTarget;
use crate::targets::base::owned::newest_bootstrap;
use crate::targets::base::view::View;

/// The seconds within which a pipeline creates the bindings of a new Release.
const WITH_RELEASE: i64 = 300;

/// Where a Release comes from, as a new Target sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// It has arrived after the chart's management cluster was lost, or with the Target, or has yet to arrive.
    Git,
    /// It has been restored.
    Backup,
    /// The management cluster that has made the chart had it before the Target.
    Earlier,
}

impl Origin {
    /// `chart` is the record of the chart that `target` has found.
    pub(super) fn of(
        cache: &Cache,
        target: &CachedTarget,
        chart: &ChartRecord,
        release: &ObjectName,
    ) -> Self {
        let Some(release) = cache.releases.get(release) else { return Self::Git };
        let is_restored =
            release.meta.restored.is_some() || release.rollout.as_ref().is_some_and(|it| it.is_restored);
        Self::decide(is_restored, release.created < target.created, is_from_here(cache, target, chart))
    }

    fn decide(is_restored: bool, is_older: bool, is_chart_from_here: bool) -> Self {
        if is_restored {
            Self::Backup
        } else if is_older && is_chart_from_here {
            Self::Earlier
        } else {
            Self::Git
        }
    }
}

/// Returns whether this management cluster has made the `chart` that `target` has found.
fn is_from_here(cache: &Cache, target: &CachedTarget, chart: &ChartRecord) -> bool {
    let registry = cache.registries.get(&target.registry);
    registry.is_some_and(|it| chart.registry_uid.as_deref() == Some(&it.meta.uid))
        || knows_predecessor(cache, target)
}

/// Returns whether this management cluster has had an earlier Target for the cluster of `target`.
fn knows_predecessor(cache: &Cache, target: &CachedTarget) -> bool {
    let (own, deleted) = (&target.meta.name, cache.predecessors());
    target.former_names.iter().chain([own]).any(|name| {
        deleted.last(name) > 0
            || deleted.installation(name).is_some()
            || name != own && cache.targets.get(name).is_some()
    })
}

/// Why a Release may not simply replace an entry that a look-up has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mark {
    /// The entry is later than the restored Target.
    LaterThanTarget,
    /// The Release comes from a backup that lacks the Target.
    RestoredRelease,
    /// The Release comes from git, and another management cluster has delivered the entry.
    TakenOver,
}

/// What a look-up knows about one entry.
#[derive(Clone, Copy, Debug)]
pub(super) struct Found {
    pub(super) chart: FoundChart,
    pub(super) origin: Origin,
    /// Whether another Target holds the Release with the reason `Restored`.
    pub(super) is_held_elsewhere: bool,
    /// Whether the Release was created after any backup that the objects may come from.
    pub(super) is_recent: bool,
}

/// How the chart that a look-up has found relates to the Target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FoundChart {
    /// Its objects know the chart.
    Known,
    /// Its objects only know earlier ones.
    Later,
    /// It has no chart of its own.
    OfPredecessor,
}

impl Found {
    pub(super) fn mark(self) -> Option<Mark> {
        match (self.chart, self.origin) {
            (FoundChart::Later, _) => Some(Mark::LaterThanTarget),
            (FoundChart::OfPredecessor, Origin::Git) => Some(Mark::TakenOver),
            (FoundChart::OfPredecessor, Origin::Backup) => Some(Mark::RestoredRelease),
            // The Target was created again after a rebuild, or a snapshot lacks it. Only the other Targets can tell.
            (FoundChart::OfPredecessor, _) if self.is_held_elsewhere && self.is_recent => {
                Some(Mark::TakenOver)
            }
            _ => self.is_held_elsewhere.then_some(Mark::RestoredRelease),
        }
    }
}

/// Returns the second up to which bindings belong to the rebuild, if the Target is about to continue the chart of another management
/// cluster. Its first own chart waits for all of them, and `status.takeoverTime` has the result from then on.
pub(super) fn bound_until(view: &View<'_>, past: &Past) -> Option<i64> {
    let View { cache, target, .. } = *view;
    let is_first = !past.has_chart_url() && past.planned_entries().is_none() && !past.provenance.is_own();
    if !is_first || past.version() == 0 || target.meta.restored.is_some() {
        return None;
    }
    let chart = past.record()?;
    let bindings = || cache.release_bindings.by(&IndexKey::Target(target.meta.name.clone()));
    let is_rebuilt = past.running().all(|it| it.is_taken_over() && it.ahead_since().is_some())
        && bindings().all(|it| Origin::of(cache, target, chart, &it.release) == Origin::Git);
    // All Releases may belong to teams that apply later.
    let without_bindings = || (!is_from_here(cache, target, chart)).then_some(target.created);
    bindings().map(|it| it.created).max().or_else(without_bindings).filter(|_| is_rebuilt)
}

/// Returns whether the binding of `release` that was `created` in this second belongs to a rebuild, although it has come after the
/// Target's first chart. Each team has its own pipeline, and only other Targets show that its Release is not a new one.
pub(crate) fn is_late_arrival(view: &View<'_>, past: &Past, release: &ObjectName, created: i64) -> bool {
    let cache = view.cache;
    // A chart before template version 8 names no writer.
    let has_taken_over = || {
        past.record().is_some_and(|it| !it.replaced.is_empty())
            || past.running().any(InstalledRelease::is_taken_over)
    };
    let has_run_before = || {
        cache.render_tasks.by(&IndexKey::TakenOver(release.clone())).any(|task| {
            task.meta.name.namespace == view.name().namespace
                && newest_bootstrap(cache, &task.owner).is_some_and(|it| it.meta.uid == task.meta.uid)
        })
    };
    let first_chart = view.target.created.saturating_add_unsigned(view.options.removal_delay.as_secs());
    cache.releases.get(release).is_some_and(|it| comes_late(first_chart, it.created, created))
        && has_run_before()
        && has_taken_over()
}

/// A binding that a person adds to a Release later says what that person wants now.
fn comes_late(first_chart: i64, release_created: i64, binding_created: i64) -> bool {
    first_chart <= release_created && binding_created - release_created <= WITH_RELEASE
}

#[cfg(test)]
mod tests {
    use super::FoundChart::{Known, Later, OfPredecessor};
    use super::Mark::{LaterThanTarget, RestoredRelease, TakenOver};
    use super::Origin::{Backup, Earlier, Git};
    use super::*;

    #[test]
    fn a_release_was_there_before_its_target_only_on_the_management_cluster_that_has_made_the_chart() {
        for (event, is_restored, is_older, is_chart_from_here, expected) in [
            ("a rebuild", false, false, false, Git),
            ("a Target that comes long after the rebuild", false, true, false, Git),
            ("a namespace that is created again", false, false, true, Git),
            ("a reconnected cluster", false, true, true, Earlier),
            ("a restore", true, true, true, Backup),
            ("a restore into a new cluster", true, false, false, Backup),
        ] {
            assert_eq!(Origin::decide(is_restored, is_older, is_chart_from_here), expected, "{event}");
        }
    }

    #[test]
    fn a_late_release_brings_only_its_first_bindings_into_the_rebuild() {
        for (event, first_chart, release, binding, expected) in [
            ("a team applies a day later", 100, 90_000, 90_001, true),
            ("its bindings come first", 100, 90_000, 89_990, true),
            ("it adds a cluster afterwards", 100, 90_000, 90_301, false),
            ("a Release of the rebuild gets a further cluster", 100, 99, 250, false),
        ] {
            assert_eq!(comes_late(first_chart, release, binding), expected, "{event}");
        }
    }

    #[test]
    fn only_a_living_management_cluster_replaces_what_a_target_finds() {
        for (event, chart, origin, is_held_elsewhere, is_recent, expected) in [
            ("a restart", Known, Git, false, true, None),
            ("a current backup", Known, Backup, false, false, None),
            ("a renamed cluster", OfPredecessor, Earlier, false, true, None),
            ("a rebuild", OfPredecessor, Git, false, true, Some(TakenOver)),
            ("a restart in a rebuild", OfPredecessor, Git, false, false, Some(TakenOver)),
            ("a rename after a rebuild", OfPredecessor, Earlier, true, true, Some(TakenOver)),
            ("an outdated backup", Later, Git, false, true, Some(LaterThanTarget)),
            ("a backup without the Target", OfPredecessor, Backup, false, true, Some(RestoredRelease)),
            ("a snapshot without the Target", OfPredecessor, Earlier, true, false, Some(RestoredRelease)),
        ] {
            assert_eq!(Found { chart, origin, is_held_elsewhere, is_recent }.mark(), expected, "{event}");
        }
    }
}
