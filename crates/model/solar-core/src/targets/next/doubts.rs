//! What suggests that a workload has lost its binding by mistake.

use super::facts::Facts;
use super::outcome::Bound;
use crate::render_task::InstalledRelease;
use crate::targets::base::held::Cause;

/// Returns the first doubt about the removal of `entry`.
pub(super) fn about(
    facts: &Facts<'_>,
    bound: &[Bound<'_>],
    entry: &InstalledRelease,
) -> Option<(Cause, String)> {
    if let Some(why) = facts.fleet.successor() {
        return Some((Cause::Replaced, why.to_string()));
    }
    if let Some(why) = facts.fleet.moved_binding(entry) {
        return Some((Cause::StillBound, why.to_string()));
    }
    // A mistake in one namespace only keeps the workloads of that namespace.
    let (namespace, name) = (entry.release().namespace.clone(), &entry.name);
    if let Some((profile, release)) = facts.fleet.dangling_profile(&namespace) {
        let message = format!(
            "Profile {profile} names Release {release}, which does not exist. The workload {name} stays, because the Profile \
             may be meant for it: correct the Profile, or delete it"
        );
        return Some((Cause::MaybeBound, message));
    }
    let unknown =
        bound.iter().filter_map(Bound::may_mean_any).find(|it| it.release.namespace == namespace)?;
    let message = format!(
        "Release {} or its chart is missing. The workload {name} stays, because that Release may be meant to take it over: \
         correct that Release or the reference to it, or take it off the Target",
        unknown.release
    );
    Some((Cause::MaybeBound, message))
}
