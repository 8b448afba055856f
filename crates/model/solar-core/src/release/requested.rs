//! Brings the stored state of a rollout up to date before anything is decided. An undo edits the spec, too, and both must
//! count together.

use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use solar_api::{RolloutPhase, RolloutStatus};

use super::{CachedRelease, changes, versions};
use crate::rollout::{self, CachedRollout, Roster, blame};
use crate::store::cache::Cache;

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
    if let Some(request) = rollout.request.as_ref().filter(|it| state.last_request.as_ref() != Some(&it.id)) {
        blame::follow(cache, name, request, &mut state.withdrawn_versions);
        request.apply(&mut state, now);
        if request.action != rollout::Action::Resume {
            rollout::remnants::withdraw_charts(cache, name, &mut state);
        }
    }
    allow_corrected_version(cache, release, &mut state);
    // The stable revision of a backup may be older than what runs, and an undo to it would be a downgrade.
    // As after a succession, an undo then leaves the Targets as they are.
    if state.phase == RolloutPhase::Staged && roster.has_outdated(&state.stable) {
        (state.stable, state.unproven) = (String::new(), false);
    }
    state.unproven &= !(roster.is_successor() && is_established(cache, release, &state, now));
    let is_succession = roster.is_successor() && state.unproven && state.phase != RolloutPhase::Staged;
    // Either would change running workloads without any stage.
    if let Ok(stages) = &rollout.stages
        && (is_succession || changes::has_new_acceptance(release))
    {
        rollout::stage_again(&mut state, stages, now);
    }
    blame::assign(cache, release, &mut state, roster);
    let rollout = CachedRollout { state: Some(state), ..rollout.clone() };
    Some(CachedRelease { rollout: Some(Arc::new(rollout)), ..release.clone() })
}

/// Ends the withdrawal of a version once it has the content that a person has accepted. If that fails, too, it stays withdrawn.
fn allow_corrected_version(cache: &Cache, release: &CachedRelease, state: &mut RolloutStatus) {
    let Some(chart) =
        release.chart.as_deref().filter(|it| it.accepted.as_deref() != state.accepted_content.as_deref())
    else {
        return;
    };
    let Some((version, digest)) = chart.accepted_content() else { return };
    if versions::known(cache, chart).get(version).is_some_and(|it| it.was_made_from(digest)) {
        state
            .withdrawn_versions
            .iter_mut()
            .filter(|it| it.version == version)
            .for_each(|it| it.resumed = true);
        state.accepted_content = chart.accepted.as_deref().map(str::to_owned);
    }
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
