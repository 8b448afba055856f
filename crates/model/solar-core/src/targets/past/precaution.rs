//! When a Target reads the registry although it needs no new chart. Its objects may come from a snapshot, which nothing else shows. Or it
//! has no Release, and must still take over from another management cluster.

use solar_api::RolloutPhase;

use super::Past;
use crate::charts::layout;
use crate::delivery::Delivery;
use crate::naming::object::ObjectName;
use crate::registry::CachedRegistry;
use crate::render_task::InstalledRelease;
use crate::rollout;
use crate::targets::base::plan::TargetStep;
use crate::targets::base::view::View;

/// The seconds for which a Target without Releases looks for a predecessor. An older one may belong to a management cluster that was
/// replaced long ago and has returned, and would find its successor.
const NEW_FOR: i64 = 86_400;

pub(crate) struct Precaution {
    look_up: TargetStep,
    /// The Releases whose open revision the Target seems to run. An undo may have followed the snapshot, so no further Target may
    /// get that revision on this evidence.
    unconfirmed: Vec<ObjectName>,
}

impl Precaution {
    /// `is_idle`: the Target is not on its way to a chart, where it would look anyway.
    pub(crate) fn of(view: &View<'_>, past: &Past, registry: &CachedRegistry, is_idle: bool) -> Option<Self> {
        let is_new = is_idle && past.is_unexplored() && view.now.as_second() - view.target.created < NEW_FOR;
        let was_outdated = past.is_outdated && past.provenance.in_registry().is_none();
        if !is_new && !was_outdated && !past.provenance.must_read_registry() {
            return None;
        }
        let open_release = |entry: &InstalledRelease| {
            let (id, release) = (rollout::id_in(&entry.revision.as_ref()?.name), entry.release());
            let state = view.cache.releases.get(&release)?.rollout_state()?;
            (state.phase == RolloutPhase::Staged && state.revision == id).then_some(release)
        };
        let unconfirmed: Vec<_> = past.running().filter_map(open_release).collect();
        let reported = view.cache.reports.get(view.name()).and_then(|it| it.observation.as_ref());
        let is_cluster_ahead = reported.is_some_and(|it| it.version > past.version());
        (is_new || was_outdated || is_cluster_ahead || !unconfirmed.is_empty()).then(|| Self {
            look_up: TargetStep::LookUpBootstrapHistory {
                registry: registry.meta.name.clone(),
                repository: registry.repository(&layout::bootstrap_repository(view.name())).into(),
                up_to: past.version(),
            },
            unconfirmed,
        })
    }

    pub(crate) fn apply(self, view: &View<'_>, steps: &mut Vec<TargetStep>, deliveries: &mut Vec<Delivery>) {
        if !steps.iter().any(|step| matches!(step, TargetStep::LookUpBootstrapHistory { .. })) {
            steps.push(self.look_up);
        }
        // An outage of the registry must not hide the failures of a revision.
        if view.memory.history_failure.is_none() {
            deliveries.retain(|it| !self.unconfirmed.contains(&it.release));
        }
    }
}
