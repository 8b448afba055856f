//! Reads artifacts from their registries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use oci_registry::image_layout::MAX_MANIFESTS;
use oci_registry::{
    Address, Contents, Digest, Endpoint, OciError, Parts, Reference, chart_layer, is_placeholder_manifest,
};
use solar_core::host;

use super::wanted::Wanted;
use crate::cli::transfer::Registries;

/// The registries, and the manifests that were read from them.
pub(super) struct Source<'a> {
    pub registries: &'a Registries,
    /// The hosts that the Target's Registry or the user has declared to use plain HTTP.
    plain_hosts: BTreeSet<String>,
    manifests: Mutex<Manifests>,
}

#[derive(Default)]
struct Manifests {
    by_digest: BTreeMap<Digest, Bytes>,
    bytes: usize,
}

impl<'a> Source<'a> {
    /// Only the `trusted` artifacts decide whether a host gets credentials without TLS.
    pub fn new<'w>(registries: &'a Registries, trusted: impl Iterator<Item = &'w Wanted>) -> Self {
        let plain = trusted.filter(|it| it.plain_http);
        let plain_hosts = plain.map(|it| host::normalise(&it.address.host)).collect();
        Self { registries, plain_hosts, manifests: Mutex::default() }
    }

    /// Returns whether only foreign input, such as a component descriptor, says that the host of `wanted` has no TLS.
    fn withholds_credentials(&self, wanted: &Wanted) -> bool {
        wanted.plain_http && !self.plain_hosts.contains(&host::normalise(&wanted.address.host))
    }

    pub fn endpoint(&self, wanted: &Wanted) -> Result<Endpoint, String> {
        let host = host::normalise(&wanted.address.host);
        if self.withholds_credentials(wanted) {
            return Ok(Endpoint::anonymous(host, true));
        }
        self.registries.endpoint(&host, &wanted.address.repository, self.plain_hosts.contains(&host))
    }

    /// Describes a failed request for `wanted`.
    pub fn unreadable(&self, wanted: &Wanted, error: &OciError) -> String {
        if error.is_unauthorized() && self.withholds_credentials(wanted) {
            let address = Address { reference: wanted.pulled_by(), ..wanted.address.clone() };
            return format!(
                "cannot read {wanted}: {error}. To send credentials to this host without TLS, add --image http://{address}"
            );
        }
        format!("cannot read {wanted}: {}", self.registries.explain(error))
    }

    /// Returns a manifest that [`Self::resolve`] has read. It is empty for any other digest.
    pub fn manifest(&self, digest: &Digest) -> Bytes {
        let manifests = self.manifests.lock().unwrap_or_else(PoisonError::into_inner);
        manifests.by_digest.get(digest).cloned().unwrap_or_default()
    }

    /// Reads all manifests of an artifact, and returns the digest of the first. `None` if the artifact does not exist.
    pub async fn resolve(&self, wanted: &Wanted) -> Result<Option<Digest>, String> {
        let Some(first) = self.fetch(wanted, &wanted.pulled_by()).await? else { return Ok(None) };
        let (mut waiting, mut seen) = (vec![first.clone()], BTreeSet::new());
        while let Some(digest) = waiting.pop() {
            let parts = Contents::parse(&self.manifest(&digest)).map(|contents| contents.parts);
            let Some(Parts::Index(listed)) = parts else { continue };
            for digest in listed.into_iter().map(|it| it.digest).filter(|it| seen.insert(it.clone())) {
                let found = self.fetch(wanted, &digest.clone().into()).await?;
                waiting.push(
                    found.ok_or_else(|| format!("cannot read {wanted}: its manifest {digest} is missing"))?,
                );
            }
        }
        Ok(Some(first))
    }

    async fn fetch(&self, wanted: &Wanted, reference: &Reference) -> Result<Option<Digest>, String> {
        let endpoint = self.endpoint(wanted)?;
        let found = self.registries.client.manifest(&endpoint, &wanted.address.repository, reference).await;
        let found = found.map_err(|error| self.unreadable(wanted, &error))?;
        let Some(manifest) = found.filter(|it| !is_placeholder_manifest(&it.bytes)) else { return Ok(None) };
        let mut manifests = self.manifests.lock().unwrap_or_else(PoisonError::into_inner);
        if manifests.by_digest.insert(manifest.digest.clone(), manifest.bytes.clone()).is_none() {
            manifests.bytes += manifest.bytes.len();
        }
        if manifests.bytes > MAX_MANIFESTS {
            return Err(format!(
                "with {wanted}, all manifests together have more than {} MiB",
                MAX_MANIFESTS >> 20
            ));
        }
        Ok(Some(manifest.digest))
    }

    /// Returns the package of a resolved chart, or `None` if it has none that Helm could install.
    pub async fn package(&self, wanted: &Wanted, manifest: &Digest) -> Result<Option<Bytes>, String> {
        let limit = component_model::MAX_CHART;
        let layer = chart_layer(&self.manifest(manifest)).filter(|(_, size)| *size <= limit as u64);
        let Some((digest, _)) = layer else { return Ok(None) };
        let endpoint = self.endpoint(wanted)?;
        match self.registries.client.blob(&endpoint, &wanted.address.repository, &digest, limit).await {
            Ok(Some(package)) => Ok(Some(package)),
            Ok(None) => Err(format!("cannot read {wanted}: its blob {digest} is missing")),
            Err(error) => Err(self.unreadable(wanted, &error)),
        }
    }
}
