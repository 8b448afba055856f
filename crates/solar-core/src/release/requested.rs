//! Brings the stored state of a rollout up to date before anything is decided. An undo edits the spec, too, and both must
//! count together.

use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::RolloutStatus;

use super::CachedRelease;
use crate::cache::Cache;
use crate::rollout::{self, Action, CachedRollout, Roster, blame};

/// The seconds after which all bindings of a new Release have arrived, even in a rebuild.
const ESTABLISHED_AFTER: i64 = 3_600;

/// Returns `release` with the state that follows from a person's last request, and from what the `roster` knows about the
/// workloads of earlier Releases.
pub fn as_requested(
    cache: &Cache,
    release: &CachedRelease,
    roster: &Roster,
    now: Timestamp,
) -> Option<CachedRelease> {
    let (name, rollout) = (&release.meta.name, release.rollout.as_deref()?);
    let mut state = rollout.state.clone()?;
    if rollout.is_restored {
        state.restore_time = Some(Time(now));
    }
    name_owner(&mut state, release);
    state.next = None;
    blame::merge(&mut state.withdrawn_versions, roster.withdrawn_on_targets());
    if let Some(request) = &rollout.request {
        if request.action == Action::Resume && state.last_request.as_ref() != Some(&request.id) {
            blame::resume(cache, name, &request.revision, &mut state.withdrawn_versions);
        }
        request.apply(&mut state, now);
    }
    if let Some(stages) = rollout.stages.as_ref().ok().filter(|_| roster.takes_over()) {
        state.unproven &= !is_established(cache, release, &state, now);
        rollout::stage_takeover(&mut state, stages, now);
    }
    blame::assign(cache, name, &mut state, roster);
    let rollout = CachedRollout { state: Some(state), ..rollout.clone() };
    Some(CachedRelease { rollout: Some(Arc::new(rollout)), ..release.clone() })
}

/// Returns whether Targets have had the first revision for so long that it counts as stable, like any that has passed the stages.
fn is_established(cache: &Cache, release: &CachedRelease, state: &RolloutStatus, now: Timestamp) -> bool {
    let stable = rollout::find(cache, &rollout::name(&release.meta.name, &state.stable));
    rollout::has_arrived(state, &state.stable)
        && stable.is_some_and(|it| now.as_second() - it.created >= ESTABLISHED_AFTER)
}

/// Notes whose state it is, so that a restored or copied Release notices that.
pub(super) fn name_owner(state: &mut RolloutStatus, release: &CachedRelease) {
    (state.release, state.release_uid) =
        (Some(release.meta.name.to_string()), Some(release.meta.uid.to_string()));
}
