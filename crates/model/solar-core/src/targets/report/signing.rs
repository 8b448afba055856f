//! The certificates of a Target, and the releases that its signature does not cover.

use std::collections::BTreeMap;

use solar_api as api;

use crate::targets::base::cached::CachedTarget;
use crate::targets::base::events::warning;
use crate::targets::base::plan::{TargetPlan, TargetStep};
use crate::targets::base::view::View;
use crate::targets::past::Past;
use crate::targets::wanted::registry::RenderRegistry;
use crate::targets::wanted::releases::Releases;

const UNPINNED_CHART_EVENT: &str = "UnpinnedChart";

/// Sets the certificates with which the last pushed chart is signed. They stay as they are while that is unknown.
pub(crate) fn set_certificates(past: &Past, registry: &RenderRegistry, status: &mut api::TargetStatus) {
    let Some(registry) = &registry.usable else { return };
    if registry.signing.is_none() {
        return status.certificates.clear();
    }
    let signed = past.pushed_task().map(|task| task.status.get().certificates);
    if let Some(certificates) = signed.filter(|certificates| !certificates.is_empty()) {
        status.certificates = certificates;
    }
}

/// Returns the warning about charts without a digest, once for each signed bootstrap chart.
pub(crate) fn unpinned(
    view: &View<'_>,
    releases: &Releases,
    status: &api::TargetStatus,
) -> Option<TargetStep> {
    if status.certificates.is_empty() || status.chart_url.is_none() {
        return None;
    }
    let stored = view.target.status.get();
    let is_new = stored.chart_url != status.chart_url || stored.certificates.is_empty();
    let unpinned = releases.accepted.iter().filter(|bound| is_new && !bound.version.is_pinned);
    let names: Vec<_> = unpinned.map(|bound| bound.release.meta.name.to_string()).collect();
    let note = format!(
        "The signature does not cover charts without a digest: set their tag to @DIGEST in the ComponentVersion. \
         This concerns the Releases {}",
        names.join(", ")
    );
    (!names.is_empty()).then(|| warning(UNPINNED_CHART_EVENT, &note))
}

impl TargetPlan {
    /// Adds `certificates` to the status, after [`Self::needs_certificates`] has asked for them.
    pub fn publish(&mut self, target: &CachedTarget, certificates: BTreeMap<String, String>) {
        for step in &mut self.steps {
            if let TargetStep::WriteStatus(status) = step {
                status.certificates = certificates;
                return;
            }
        }
        let stored = target.status.get();
        if stored.certificates != certificates {
            self.steps.push(TargetStep::WriteStatus(api::TargetStatus { certificates, ..stored }));
        }
    }
}
