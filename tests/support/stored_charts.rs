//! Lets a model cluster pull from in-memory registries.

use bytes::Bytes;
use flux_model::{Charts, Reference};
use oci_embedded::RegistryStore;
use oci_registry::{Digest, chart_layer};

/// The charts of these registries. Hosts are ignored, because release charts are pulled by digest.
pub struct StoredCharts<'a>(pub Vec<&'a RegistryStore>);

impl StoredCharts<'_> {
    /// Returns the packaged chart whose manifest has this digest.
    pub fn chart(&self, repository: &str, digest: &Digest) -> Option<Bytes> {
        self.0.iter().find_map(|store| {
            let manifest = store.manifest(repository, &oci_registry::Reference::Digest(digest.clone()))?;
            store.blob(repository, &chart_layer(&manifest)?.0)
        })
    }
}

impl Charts for StoredCharts<'_> {
    fn pull(&self, url: &str, reference: &Reference) -> Option<Bytes> {
        let (_, repository) = url.strip_prefix("oci://")?.split_once('/')?;
        self.chart(repository, &reference.digest.as_ref()?.parse().ok()?)
    }
}
