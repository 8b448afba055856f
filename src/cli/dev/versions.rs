//! The versions of charts that are pinned by their digests. A real cluster reads them from the charts, which a simulated one
//! does not download.

use std::collections::BTreeMap;

use kube::api::ListParams;
use kube::{Api, Client};
use solar_api::{ComponentVersion, TargetReportSpec};

/// The versions that have been looked up, by digest.
#[derive(Default)]
pub(super) struct Versions(BTreeMap<String, Option<String>>);

impl Versions {
    /// Gives each entry in the `report` of `cluster` its version.
    pub async fn add_to(
        &mut self,
        report: &mut TargetReportSpec,
        cluster: &flux_model::Cluster,
        client: &Client,
    ) {
        for (release, entry) in cluster.releases().zip(&mut report.releases) {
            let digest = release.workload.and_then(|workload| workload.reference.digest.as_ref());
            let Some(digest) = digest.filter(|_| entry.chart_version.is_none()) else { continue };
            if !self.0.contains_key(digest) {
                self.read(client).await;
            }
            entry.chart_version.clone_from(self.0.entry(digest.clone()).or_default());
        }
    }

    async fn read(&mut self, client: &Client) {
        let listed = Api::<ComponentVersion>::all(client.clone()).list(&ListParams::default()).await;
        for chart in listed.into_iter().flatten().flat_map(|version| version.spec.resources.into_values()) {
            if let Some(((_, digest), helm)) = chart.tag.split_once('@').zip(chart.helm) {
                self.0.insert(digest.to_owned(), Some(helm.version));
            }
        }
    }
}
