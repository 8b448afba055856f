//! Reads artifacts from their registries.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use oci_registry::image_layout::MAX_MANIFESTS;
use oci_registry::{
    Address, Contents, Digest, Endpoint, OciError, Parts, Reference, chart_layer, is_placeholder_manifest,
};
use solar_core::access::host;
use solar_core::access::hostname::{Hostname, is_within};
use solar_registries::{Registries, TRANSFERS};

use super::wanted::{Role, Wanted};

/// Does `work` for several items at once, and returns the results in their order. The first failure cancels the rest.
pub(super) async fn each<T, R>(
    items: &[T],
    work: impl AsyncFn(&T) -> Result<R, String>,
) -> Result<Vec<R>, String> {
    stream::iter(items).map(|item| work(item)).buffered(TRANSFERS).try_collect().await
}

/// A registry that has copies of the images below another address.
pub(super) struct ImageSource {
    original: Hostname,
    mirror: Hostname,
    plain_http: bool,
}

impl ImageSource {
    /// Parses `ORIGINAL=MIRROR`. The error does not repeat the text, which may have a password.
    pub fn parse(text: &str) -> Result<Self, String> {
        let sides = text
            .split_once('=')
            .map(|(original, mirror)| (Hostname::parse(original), Hostname::parse(mirror)));
        match sides {
            Some((original, mirror)) if original.validate().is_ok() && mirror.validate().is_ok() => {
                Ok(Self { original, mirror, plain_http: text.contains("=http://") })
            }
            _ => Err("--image-source: write it like docker.io=mirror.example/hub".to_owned()),
        }
    }

    /// Returns the repository of the copy of `address`, if there is one.
    fn repository(&self, address: &Address) -> Option<String> {
        let Hostname { host, path, .. } = &self.original;
        let rest = address.repository.strip_prefix(&**path)?.trim_start_matches('/');
        let applies = **host == *address.host && is_within(&address.repository, path);
        applies.then(|| self.mirror.repository(rest).trim_end_matches('/').to_owned())
    }
}

/// The registries, and the manifests that were read from them.
pub(super) struct Source<'a> {
    pub registries: &'a Registries,
    /// The hosts that the Target's Registry or the user has declared to use plain HTTP.
    plain_hosts: BTreeSet<String>,
    mirrors: Vec<ImageSource>,
    manifests: RefCell<Manifests>,
}

#[derive(Default)]
struct Manifests {
    by_digest: BTreeMap<Digest, Bytes>,
    bytes: usize,
}

impl<'a> Source<'a> {
    /// Only the `trusted` artifacts decide whether a host gets credentials without TLS.
    pub fn new<'w>(
        registries: &'a Registries,
        trusted: impl Iterator<Item = &'w Wanted>,
        mirrors: Vec<ImageSource>,
    ) -> Self {
        let plain = trusted.filter(|it| it.plain_http);
        let plain_hosts = plain.map(|it| host::normalise(&it.address.host)).collect();
        Self { registries, plain_hosts, mirrors, manifests: RefCell::default() }
    }

    /// Returns the most specific mirror for an image, and the repository there.
    fn mirror(&self, wanted: &Wanted) -> Option<(&ImageSource, String)> {
        let mirrors = self.mirrors.iter().filter(|_| wanted.role <= Role::Image);
        let copies = mirrors.filter_map(|it| Some((it, it.repository(&wanted.address)?)));
        copies.max_by_key(|(it, _)| it.original.path.len())
    }

    /// Returns whether only foreign input, such as a component descriptor, says that the host of `wanted` has no TLS.
    fn withholds_credentials(&self, wanted: &Wanted) -> bool {
        let is_trusted = self.plain_hosts.contains(&host::normalise(&wanted.address.host));
        wanted.plain_http && !is_trusted && self.mirror(wanted).is_none()
    }

    /// Returns the endpoint and the repository from which `wanted` is read.
    pub fn locate(&self, wanted: &Wanted) -> Result<(Endpoint, String), String> {
        if let Some((it, repository)) = self.mirror(wanted) {
            return Ok((self.registries.endpoint(&it.mirror.host, &repository, it.plain_http)?, repository));
        }
        let (host, repository) = (host::normalise(&wanted.address.host), wanted.address.repository.clone());
        if self.withholds_credentials(wanted) {
            return Ok((Endpoint::anonymous(host, true), repository));
        }
        Ok((self.registries.endpoint(&host, &repository, self.plain_hosts.contains(&host))?, repository))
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

    /// Returns a manifest that was read. It is empty for any other digest.
    pub fn manifest(&self, digest: &Digest) -> Bytes {
        self.manifests.borrow().by_digest.get(digest).cloned().unwrap_or_default()
    }

    /// Reads all manifests of an artifact, and returns the digest of the first. `None` if the artifact does not exist.
    pub async fn resolve(&self, wanted: &Wanted) -> Result<Option<Digest>, String> {
        let Some(first) = self.fetch(wanted, &wanted.pulled_by()).await? else { return Ok(None) };
        self.complete(wanted, &first).await?;
        Ok(Some(first))
    }

    /// Like [`Self::resolve`], for an artifact that must exist.
    pub async fn require(&self, wanted: &Wanted) -> Result<Digest, String> {
        let first = self.require_first(wanted).await?;
        self.complete(wanted, &first).await?;
        Ok(first)
    }

    /// Reads only the first manifest of an artifact that must exist.
    pub async fn require_first(&self, wanted: &Wanted) -> Result<Digest, String> {
        let reference = wanted.pulled_by();
        let found = self.fetch(wanted, &reference).await?;
        found.ok_or_else(|| {
            format!("cannot read {wanted}: the registry has nothing at {}", reference.as_str())
        })
    }

    /// Reads the manifests below the `first` one.
    pub async fn complete(&self, wanted: &Wanted, first: &Digest) -> Result<(), String> {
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
        Ok(())
    }

    /// Reads the referrers of `subject`, and returns the digest of an index of them.
    pub async fn referrers(&self, wanted: &Wanted, subject: &Digest) -> Result<Option<Digest>, String> {
        let (endpoint, repository) = self.locate(wanted)?;
        let index = self.registries.client.referrers(&endpoint, &repository, subject).await;
        let Some(index) = index.map_err(|error| self.unreadable(wanted, &error))? else { return Ok(None) };
        let digest = self.keep(wanted, index.digest, index.bytes)?;
        self.complete(wanted, &digest).await?;
        Ok(Some(digest))
    }

    async fn fetch(&self, wanted: &Wanted, reference: &Reference) -> Result<Option<Digest>, String> {
        let (endpoint, repository) = self.locate(wanted)?;
        let found = self.registries.client.manifest(&endpoint, &repository, reference).await;
        let found = found.map_err(|error| self.unreadable(wanted, &error))?;
        let manifest = found.filter(|it| !is_placeholder_manifest(&it.bytes));
        manifest.map(|it| self.keep(wanted, it.digest, it.bytes)).transpose()
    }

    /// Remembers a manifest of `wanted`.
    pub fn keep(&self, wanted: &Wanted, digest: Digest, manifest: Bytes) -> Result<Digest, String> {
        let (mut manifests, size) = (self.manifests.borrow_mut(), manifest.len());
        if !manifests.by_digest.contains_key(&digest) {
            if manifests.bytes + size > MAX_MANIFESTS {
                return Err(format!(
                    "with {wanted}, all manifests together have more than {} MiB",
                    MAX_MANIFESTS >> 20
                ));
            }
            manifests.bytes += size;
            manifests.by_digest.insert(digest.clone(), manifest);
        }
        Ok(digest)
    }

    /// Returns an index that was read, or the configuration of a manifest.
    pub async fn index_or_config(&self, wanted: &Wanted, digest: &Digest) -> Result<Bytes, String> {
        let manifest = self.manifest(digest);
        let Some(Contents { parts: Parts::Image { config, .. }, .. }) = Contents::parse(&manifest) else {
            return Ok(manifest);
        };
        let (endpoint, repository) = self.locate(wanted)?;
        let found = self
            .registries
            .client
            .blob(&endpoint, &repository, &config.digest, oci_registry::MANIFEST_LIMIT)
            .await;
        Ok(found.map_err(|error| self.unreadable(wanted, &error))?.unwrap_or_default())
    }

    /// Returns the package of a resolved chart, or `None` if it has none that Helm could install.
    pub async fn package(&self, wanted: &Wanted, manifest: &Digest) -> Result<Option<Bytes>, String> {
        let limit = component_model::MAX_CHART;
        let layer = chart_layer(&self.manifest(manifest)).filter(|(_, size)| *size <= limit as u64);
        let Some((digest, _)) = layer else { return Ok(None) };
        let (endpoint, repository) = self.locate(wanted)?;
        match self.registries.client.blob(&endpoint, &repository, &digest, limit).await {
            Ok(Some(package)) => Ok(Some(package)),
            Ok(None) => Err(format!("cannot read {wanted}: its blob {digest} is missing")),
            Err(error) => Err(self.unreadable(wanted, &error)),
        }
    }
}
