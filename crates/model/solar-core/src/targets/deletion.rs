//! Steps for a Target that is being deleted.

use solar_api::names::TARGET_FINALIZER;

use super::base::owned::{self, Owned};
use super::base::plan::{TargetPlan, TargetStep};
use super::base::view::View;
use super::outdated;

/// Deletes the tasks, then the bindings, and finally removes the finalizer. The Registry stays protected until then,
/// because its credentials are needed to delete tags.
pub(super) fn plan(view: &View<'_>, owned: &Owned) -> TargetPlan {
    let mut steps = owned.sweep();
    steps.extend(owned.tasks.iter().filter_map(owned::delete_task));
    steps.extend(owned.bindings.iter().filter(|binding| !binding.meta.terminating).map(outdated::unbind));
    let empty = owned.tasks.is_empty() && owned.bindings.is_empty() && owned.orphans.is_empty();
    if empty && view.target.meta.has_finalizer(TARGET_FINALIZER) {
        steps.push(TargetStep::RemoveFinalizer);
    }
    TargetPlan { steps, ..TargetPlan::default() }
}
