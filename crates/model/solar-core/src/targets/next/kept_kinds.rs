//! `helm.keep` only protects objects once a Helm upgrade has applied it, because Helm uninstalls what its last upgrade has stored.

use solar_api::{BootstrapRelease, ChartState, HelmSettings};

use super::facts::Facts;
use crate::naming::hash::PayloadHash;
use crate::naming::object::ObjectName;
use crate::render_task::{InstalledRelease, overlooks_kinds};
use crate::targets::base::held::Cause;

/// A reporter for an earlier template says `Installed` even if Flux has given up the upgrade for the kinds.
const FIRST_TEMPLATE: u8 = 6;

/// Returns whether a report shows that the cluster has installed the workload `name` as its `entry` says.
fn is_installed(facts: &Facts<'_>, name: &str, entry: &BootstrapRelease) -> bool {
    let digest = PayloadHash::of_digest(&entry.digest);
    let report = facts.fleet.evidence().filter(|it| it.template_version >= FIRST_TEMPLATE);
    let mut charts = report.into_iter().flat_map(|it| &it.releases);
    digest.is_some()
        && charts.any(|it| *it.name == *name && it.state == ChartState::Installed && it.installed == digest)
}

/// Returns `keepIsPending` for the `new` entry. A first installation has its kinds from the start.
pub(super) fn is_pending(facts: &Facts<'_>, last: Option<&InstalledRelease>, new: &BootstrapRelease) -> bool {
    let Some(last) = last.filter(|_| !new.kept_kinds.is_empty()) else { return false };
    let entry = last.entry();
    if new.kept_kinds.iter().any(|kind| !HelmSettings::covers(&entry.kept_kinds, kind)) {
        return true;
    }
    // The mark only goes with another change, so that a report never causes a chart.
    entry.keep_is_pending && (new.digest == entry.digest || !is_installed(facts, &last.name, &entry))
}

/// Notes in the `entry` of a workload that `release` keeps further kinds, so that deleting the Release does not end the
/// wait. Such an entry is pending without any kind, because no report of its chart can prove them.
pub(super) fn remember(facts: &Facts<'_>, release: &ObjectName, entry: &mut BootstrapRelease) {
    let wanted = facts.fleet.release(release).map(|it| it.kept_kinds).unwrap_or_default();
    if overlooks_kinds(entry, wanted) {
        (entry.kept_kinds, entry.keep_is_pending) = (Vec::new(), true);
    }
}

/// Returns the hold for a removal that may delete objects of a kind which `release` keeps.
pub(super) fn doubt(
    facts: &Facts<'_>,
    release: &ObjectName,
    last: &InstalledRelease,
) -> Option<(Cause, String)> {
    let entry = last.entry();
    let is_proven = || !entry.kept_kinds.is_empty() && is_installed(facts, &last.name, &entry);
    let is_applied = !entry.keep_is_pending || is_proven();
    let is_safe = match facts.fleet.release(release) {
        Some(live) => {
            live.kept_kinds.iter().all(|kind| is_applied && HelmSettings::covers(&entry.kept_kinds, kind))
        }
        None => is_applied,
    };
    (!is_safe).then(|| {
        let message = format!(
            "No report shows that helm.keep of Release {release} has reached the cluster, so an uninstall may delete the objects \
             that it should keep. Put it back on the Target until it is installed, or run `solar-controller confirm-removal {release}`"
        );
        (Cause::KeepNotApplied, message)
    })
}
