//! A registry that holds copies of all charts of a cluster.

use bytes::Bytes;

use crate::{Charts, Reference, Workload};

/// The charts as a cluster sees them whose HelmRelease `bootstrap` has the value `mirror`.
///
/// Workloads keep their original URLs. Copies have the same digests, so a change to or from a mirror upgrades nothing.
#[derive(Clone, Copy, Debug)]
pub struct Mirror<'a, C> {
    /// The value `mirror.url`.
    pub url: &'a str,
    /// The registries that the cluster can reach.
    pub charts: &'a C,
}

impl<C> Mirror<'_, C> {
    /// Returns the URL from which the cluster pulls the chart at `url`.
    pub fn address(&self, url: &str) -> String {
        let mirror = self.url.trim_start_matches("oci://").trim_end_matches('/');
        format!("oci://{mirror}/{}", url.trim_start_matches("oci://").replace(':', "_"))
    }
}

impl<C: Charts> Charts for Mirror<'_, C> {
    fn pull(&self, url: &str, reference: &Reference) -> Option<Bytes> {
        self.charts.pull(&self.address(url), reference)
    }

    fn workload_chart(&self, url: &str, reference: &Reference) -> Option<String> {
        self.charts.workload_chart(&self.address(url), reference)
    }

    fn is_ready(&self, workload: &Workload) -> bool {
        self.charts.is_ready(workload)
    }
}
