//! Combines what the registry and the cache say about the earlier bootstrap charts of a cluster.

use std::sync::Arc;

use jiff::Timestamp;

use super::{found, predecessors};
use crate::charts::layout;
use crate::naming::object::ObjectName;
use crate::registry::CachedRegistry;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::base::cached::CachedTarget;
use crate::targets::base::installation::{Installation, Known};

/// The bootstrap charts of one Target name in a registry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EarlierCharts {
    /// The highest version among artifacts and tags; 0 if there is none.
    pub highest: i64,
    /// The installation in the newest chart that can be read.
    pub installation: Option<Installation>,
}

/// The result of a look-up of earlier bootstrap charts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryLookUp {
    /// The repository that was read, as [`Self::address`] returns it. The version does not count for another one.
    pub address: Box<str>,
    /// The former names of the Target. The result does not count for other ones.
    pub former_names: Box<[ObjectName]>,
    /// The highest version, as in [`TargetMemory::history`](crate::targets::TargetMemory::history).
    pub highest: i64,
    /// What the cluster runs.
    pub known: Known,
}

impl HistoryLookUp {
    /// Returns host and repository of the bootstrap charts of `target` in `registry`.
    pub fn address(registry: &CachedRegistry, target: &ObjectName) -> Box<str> {
        format!("{}/{}", registry.hostname.host, registry.repository(&layout::bootstrap_repository(target)))
            .into()
    }

    /// Returns the result for `target`. `own` are its charts at `address`, and `former` is the installation there for each of its
    /// former names. `up_to` is that of the step.
    pub fn new(
        cache: &Cache,
        target: &CachedTarget,
        address: Box<str>,
        up_to: i64,
        own: EarlierCharts,
        former: Vec<Option<Installation>>,
    ) -> Self {
        let name = &target.meta.name;
        let highest = own.highest.max(cache.predecessors().last(name));
        // A Target that was created with wrong former names is created again with the right ones. No cluster has its first charts.
        let is_correction = !target.former_names.is_empty() && target.status.get().chart_url.is_none();
        // A tag that has outlived its artifact was kept on purpose, as for a deleted namespace.
        let with_artifact = cache
            .render_artifacts
            .count(&IndexKey::repository(&name.namespace, &layout::bootstrap_repository(name)));
        let kept = own.installation.as_ref().filter(|_| with_artifact == 0).map(|it| it.version);
        let own = newest(cache, name, own.installation)
            .filter(|own| !is_correction || *own.chart == *target.bootstrap_name())
            .map(|own| if Some(own.version) == kept { own } else { without_deleted_agent(cache, name, own) });
        let installation = own.or_else(|| {
            let mut former =
                target.former_names.iter().zip(former).rev().filter(|(former, _)| *former != name);
            former.find_map(|(name, found)| newest(cache, name, found)).map(Installation::for_successor)
        });
        let up_to = if up_to == 0 { highest } else { up_to };
        let up_to = up_to.max(installation.as_ref().map_or(0, |installation| installation.version));
        let known = Known { up_to, installation: installation.map(Arc::new), is_own: false };
        Self { address, former_names: target.former_names.clone(), highest, known }
    }

    /// Marks the entries and the records that `target` has not made itself.
    pub fn mark_found(&mut self, cache: &Cache, target: &CachedTarget, now: Timestamp) {
        if let Some(newest) = &mut self.known.installation {
            found::mark(cache, target, newest, now);
        }
    }

    /// Returns the version of the newest chart of the Targets with this `name` that tasks describe, also deleted ones; 0 if there is
    /// none. Nothing is lost if the registry cannot show a chart up to that version.
    pub fn known_without_registry(cache: &Cache, name: &ObjectName) -> i64 {
        // A task whose tag was overwritten counts, too: its Target knows that the tag is foreign.
        let tasks =
            cache.render_tasks.by(&IndexKey::Owner(name.clone())).filter(|task| task.bootstrap.is_some());
        let versions = tasks.filter_map(|task| layout::parse_bootstrap_tag(&task.coordinates.tag));
        versions.chain(cache.predecessors().installation(name).map(|it| it.version)).max().unwrap_or(0)
    }

    /// Returns what the tasks of this Target object say that its cluster runs.
    pub fn of_own_tasks(cache: &Cache, target: &CachedTarget) -> Option<Installation> {
        let tasks = cache.render_tasks.by(&IndexKey::Owner(target.meta.name.clone())).map(AsRef::as_ref);
        let own = tasks.filter(|task| {
            predecessors::is_of_its_owner(task)
                && task.controller.as_ref().is_none_or(|it| it.uid == target.meta.uid)
        });
        Installation::of_tasks(&own.collect::<Vec<_>>())
    }
}

/// Forgets the agent in a chart of a Target that this management cluster has seen deleted. A later revocation has no Target to
/// record it, and an agent that still has its account reports its key again.
fn without_deleted_agent(cache: &Cache, name: &ObjectName, mut found: Installation) -> Installation {
    let deleted = cache.predecessors();
    // The status may have lagged behind the tasks.
    let last = deleted.last(name).max(deleted.installation(name).map_or(0, |it| it.version));
    if deleted.last(name) > 0 && found.version <= last {
        let record = Arc::make_mut(&mut found.record);
        (record.agent_key, record.had_reported) = (None, false);
    }
    found
}

/// Returns the newest installation for the Targets with this name: in the registry, in tasks, or in tasks that were deleted.
fn newest(cache: &Cache, name: &ObjectName, in_registry: Option<Installation>) -> Option<Installation> {
    let tasks = cache.render_tasks.by(&IndexKey::Owner(name.clone())).map(AsRef::as_ref);
    let tasks: Vec<_> = tasks.filter(|task| predecessors::is_of_its_owner(task)).collect();
    let mut records =
        [in_registry, Installation::of_tasks(&tasks), cache.predecessors().installation(name).cloned()];
    // Of two installations of the same chart, the complete one counts.
    records.sort_by_key(|record| record.as_ref().is_none_or(|record| !record.is_complete()));
    records.into_iter().flatten().reduce(Installation::or_newer)
}
