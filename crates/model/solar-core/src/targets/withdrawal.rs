//! The pending bootstrap charts that another writer has overtaken.
//!
//! They were planned without the other writer's charts. Their versions would also hide those charts from the look-up with which a
//! Target takes its cluster back.

use solar_api::TargetStatus;

use super::base::owned::{self, Owned};
use super::base::plan::TargetStep;
use super::base::view::View;
use super::charts::version;
use super::past::Past;

/// Returns the steps that delete their tasks, and records their versions in `status`, which must be written first.
pub(super) fn plan(
    view: &View<'_>,
    owned: &Owned,
    past: &Past,
    status: &mut TargetStatus,
) -> Vec<TargetStep> {
    let overtaken =
        past.pending_tasks().iter().filter(|it| past.is_replaced || it.precedes_renewal(view.target));
    let steps: Vec<_> = overtaken.filter_map(owned::delete_task).collect();
    if !steps.is_empty() {
        status.bootstrap_version = version::stored(view).max(version::newest_task(owned).unwrap_or_default());
    }
    steps
}
