//! Tells a rebuilt management cluster from a living one, for a Target that finds the chart of a predecessor.
//!
//! Git has no pauses, undos or suspensions, so after a rebuild it may differ from what runs on purpose. A living management cluster
//! still has them, and its Releases are older than the Target.

use super::Past;
use crate::naming::object::ObjectName;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::base::cached::CachedTarget;
use crate::targets::base::view::View;

/// The seconds by which a pipeline may create a Release before its Targets.
const LEAD: i64 = 300;

/// Where a Release comes from, as a new Target sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// It has arrived with the Target or after it, or has yet to arrive.
    Git,
    /// It has been restored.
    Backup,
    /// The management cluster had it before the Target.
    Earlier,
}

impl Origin {
    pub(super) fn of(cache: &Cache, target: &CachedTarget, release: &ObjectName) -> Self {
        let Some(release) = cache.releases.get(release) else { return Self::Git };
        let is_restored =
            release.meta.restored.is_some() || release.rollout.as_ref().is_some_and(|it| it.is_restored);
        Self::by_age(
            is_restored,
            target.created.saturating_sub(release.created),
            knows_predecessor(cache, target),
        )
    }

    fn by_age(is_restored: bool, seconds_older: i64, knows_predecessor: bool) -> Self {
        match seconds_older {
            _ if is_restored => Self::Backup,
            1.. if knows_predecessor || seconds_older > LEAD => Self::Earlier,
            _ => Self::Git,
        }
    }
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
            // A slow rebuild brings the Target late, and a snapshot may lack it. Only the other Targets can tell.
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
    let bindings = || cache.release_bindings.by(&IndexKey::Target(target.meta.name.clone()));
    let is_rebuilt = past.running().all(|it| it.is_taken_over() && it.ahead_since().is_some())
        && bindings().all(|it| Origin::of(cache, target, &it.release) == Origin::Git);
    bindings().map(|it| it.created).max().filter(|_| is_rebuilt)
}

#[cfg(test)]
mod tests {
    use super::FoundChart::{Known, Later, OfPredecessor};
    use super::Mark::{LaterThanTarget, RestoredRelease, TakenOver};
    use super::Origin::{Backup, Earlier, Git};
    use super::*;

    #[test]
    fn a_release_was_there_before_its_target_if_no_pipeline_can_have_brought_both() {
        for (is_restored, seconds_older, knows_predecessor, expected) in [
            (false, -5, false, Git),
            (false, 0, true, Git),
            (false, 1, true, Earlier),
            (false, 300, false, Git),
            (false, 301, false, Earlier),
            (true, 9_000, true, Backup),
            (true, -5, false, Backup),
        ] {
            let found = Origin::by_age(is_restored, seconds_older, knows_predecessor);
            assert_eq!(found, expected, "{is_restored} {seconds_older} {knows_predecessor}");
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
            ("a slow rebuild", OfPredecessor, Earlier, true, true, Some(TakenOver)),
            ("an outdated backup", Later, Git, false, true, Some(LaterThanTarget)),
            ("a backup without the Target", OfPredecessor, Backup, false, true, Some(RestoredRelease)),
            ("a snapshot without the Target", OfPredecessor, Earlier, true, false, Some(RestoredRelease)),
        ] {
            assert_eq!(Found { chart, origin, is_held_elsewhere, is_recent }.mark(), expected, "{event}");
        }
    }
}
