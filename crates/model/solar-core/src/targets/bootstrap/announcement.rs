//! The only charts that a suspended Target makes. A new writer announces itself, so that its predecessor stops. A revocation is
//! announced, so that no later management cluster finds the key.
//!
//! Such a chart repeats the last one, and so changes no workload. Any other Target needs no such rule, because both are changes of
//! its input.

use solar_api::RemovalRecord;

use super::chart::{self, BootstrapState, Input};
use crate::registry::CachedRegistry;
use crate::render_task::InstalledRelease;
use crate::targets::base::owned::Owned;
use crate::targets::base::view::View;
use crate::targets::past::Past;

/// Returns the state of that chart, or `None` if the Target needs none or can make none.
pub(crate) fn plan(
    view: &View<'_>,
    owned: &Owned,
    registry: &CachedRegistry,
    past: &Past,
    absent: &[String],
) -> Option<BootstrapState> {
    let target = view.target;
    let has_announced = target.status.get().writer == Some(target.writer())
        || past.pushed_task().is_some_and(|it| it.is_written_by(target));
    let pushed = past.pushed_task().and_then(|it| it.bootstrap.as_ref());
    let has_revocation =
        pushed.and_then(|it| it.record.revoked_at.as_ref()).map(|it| it.0) < target.revoked_at;
    if has_announced && !has_revocation || target.excess.is_some() {
        return None;
    }
    let copy = |it: &InstalledRelease| (it.name.to_string(), it.held(target.userdata));
    let input = Input {
        entries: &past.undropped().map(copy).collect(),
        removed: &past.removed().iter().map(RemovalRecord::from).collect::<Vec<_>>(),
        absent,
        dropped: &[],
        userdata: target.userdata,
        is_superseded: false,
    };
    let state = chart::of_input(view, owned, registry, past, &input);
    // A chart with another name, or without the identities, would uninstall workloads. That of a former name has no writer to stop.
    let can_repeat = past
        .installation()
        .is_some_and(|it| it.version > 0 && it.is_complete() && *it.chart == *target.bootstrap_name());
    (can_repeat || matches!(state, BootstrapState::VersionUnknown { .. })).then_some(state)
}
