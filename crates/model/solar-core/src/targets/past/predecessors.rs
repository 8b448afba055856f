//! The last bootstrap charts of deleted Targets.
//!
//! A namespace may be deleted by mistake and created again. By then the registry has no trace of the earlier Targets, but
//! their clusters still run the last charts.

use std::collections::BTreeMap;

use crate::charts::layout;
use crate::naming::object::ObjectName;
use crate::render_task::CachedRenderTask;
use crate::targets::base::installation::Installation;

/// Maximum number of deleted Targets that are remembered.
const MAX_REMEMBERED: usize = 20_000;

/// What is known about the clusters of deleted Targets, by the name of the Target.
#[derive(Debug, Default)]
pub struct Predecessors(BTreeMap<ObjectName, Predecessor>);

#[derive(Debug, Default)]
struct Predecessor {
    version: i64,
    installation: Option<Installation>,
}

impl Predecessors {
    /// Notes that the Target `name` was deleted after its bootstrap version `last`.
    pub(crate) fn target_deleted(&mut self, name: &ObjectName, last: i64) {
        if last > 0 {
            let known = self.entry(name);
            known.version = known.version.max(last);
        }
    }

    /// Notes that `task` was deleted. `others` are the remaining tasks of its Target.
    pub(crate) fn task_deleted<'a>(
        &mut self,
        task: &CachedRenderTask,
        mut others: impl Iterator<Item = &'a CachedRenderTask>,
    ) {
        let Some(deleted) = pushed(task) else { return };
        if !others.any(|other| pushed(other).is_some_and(|other| other.version > deleted.version)) {
            let known = &mut self.entry(&task.owner).installation;
            *known = known.take().into_iter().chain([deleted]).reduce(Installation::or_newer);
        }
    }

    /// Forgets what `task` supersedes.
    pub(crate) fn task_changed(&mut self, task: &CachedRenderTask) {
        let Some(known) = self.0.get(&task.owner) else { return };
        let last = known.installation.as_ref().map_or(0, |it| it.version).max(known.version);
        if pushed(task).is_some_and(|pushed| pushed.version > last) {
            self.0.remove(&task.owner);
        }
    }

    /// Returns the last bootstrap version of an earlier Target `name`, or 0.
    pub fn last(&self, name: &ObjectName) -> i64 {
        self.0.get(name).map_or(0, |known| known.version)
    }

    /// Returns the installation in the last bootstrap task of a Target `name` that was deleted without a successor.
    pub fn installation(&self, name: &ObjectName) -> Option<&Installation> {
        self.0.get(name)?.installation.as_ref()
    }

    /// Returns the entry for `name`. If there are too many, the others are forgotten.
    fn entry(&mut self, name: &ObjectName) -> &mut Predecessor {
        if self.0.len() >= MAX_REMEMBERED && !self.0.contains_key(name) {
            self.0.clear();
        }
        self.0.entry(name.clone()).or_default()
    }
}

/// Returns whether `task` names a Target of its own namespace as its owner.
pub(crate) fn is_of_its_owner(task: &CachedRenderTask) -> bool {
    task.owner_kind.is_target() && task.meta.name.namespace == task.owner.namespace
}

/// Returns the installation in `task`, if it has pushed a bootstrap chart of its Target.
fn pushed(task: &CachedRenderTask) -> Option<Installation> {
    let (installation, is_pushed) = Installation::of_task(task)?;
    let is_own =
        is_of_its_owner(task) && task.coordinates.chart_path() == layout::bootstrap_repository(&task.owner);
    (is_pushed && is_own).then_some(installation)
}
