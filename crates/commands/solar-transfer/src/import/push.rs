//! Pushes the parts of one file.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

use oci_registry::image_layout::{Entry, Extent, LayoutFile, Part};
use oci_registry::{Digest, Reference, TransferError};
use solar_terminal::progress::Progress;

use super::record::{Tag, tagged};
use super::site::Site;
use crate::file::{beside_bootstrap, damaged, read_file};
use crate::label::Label;

const MAX_CONFIG: usize = 1 << 20;

/// A file for a site.
pub(super) struct Import<'a> {
    pub path: &'a Path,
    pub file: LayoutFile,
    pub label: Label,
    site: &'a Site,
}

impl<'a> Import<'a> {
    /// Reads and checks the structure of a file. Sends no request.
    pub fn read(path: &'a Path, site: &'a Site) -> Result<Self, String> {
        let file = read_file(path)?;
        let label = Label::of(&file.inventory)
            .ok_or_else(|| damaged(path, &"its last artifact is no bootstrap chart"))?;
        let entries = file.inventory.entries();
        if let Some(position) = beside_bootstrap(entries) {
            let why = format!("{} is in the repository of its bootstrap chart", entries[position].address);
            return Err(damaged(path, &why));
        }
        for entry in entries {
            site.locate(&entry.path())?;
        }
        Ok(Self { path, file, label, site })
    }

    /// Returns the blob `digest` as JSON, if the file has it, and it is small enough for the configuration of an image.
    pub fn config(&self, digest: &Digest) -> Option<serde_json::Value> {
        let mut bytes = Vec::new();
        for chunk in self.file.extents.get(digest)?.chunks(File::open(self.path).ok()?) {
            // The upload names a damaged blob.
            bytes.extend(chunk.ok().filter(|_| bytes.len() < MAX_CONFIG)?);
        }
        serde_json::from_slice(&bytes).ok()
    }

    fn entry(&self, part: &Part) -> &Entry {
        &self.file.inventory.entries()[part.entry]
    }

    /// Refuses a file that Flux would ignore, because its other tags could still change what runs.
    pub async fn check_version(&self) -> Result<(), String> {
        let (bootstrap, version) = (&self.label.bootstrap, self.label.version);
        let (client, path) = (&self.site.registries.client, self.path.display());
        let explain = |error| self.site.registries.explain(&error);
        let (endpoint, repository) = self.site.locate(&bootstrap.path())?;
        let newest = self.site.versions(&bootstrap.path()).await?.pop_last();
        if let Some(newest) = newest.filter(|newest| *newest > version) {
            return Err(format!(
                "the site has bootstrap version {newest}, but {path} has the older version {version}. \
                 To go back, undo the change on the management cluster, and export again"
            ));
        }
        match client.head(&endpoint, &repository, &Reference::tag(bootstrap.tag())).await.map_err(explain)? {
            Some(digest) if digest != bootstrap.manifest => Err(format!(
                "the site has another chart as bootstrap version {version} than {path}. \
                 Raise status.bootstrapVersion of the Target, and export again"
            )),
            _ => Ok(()),
        }
    }

    /// Checks that the site has the blobs that the file leaves out.
    pub fn check_base(&self) -> Result<(), String> {
        let blobs = self.file.inventory.blobs().iter();
        let left_out: Vec<&Part> =
            blobs.filter(|blob| !self.file.extents.contains_key(&blob.digest)).collect();
        let checked = self.site.registries.for_each(&left_out, async |blob| {
            let entry = self.entry(blob);
            let (endpoint, repository) = self.site.locate(&entry.path())?;
            match self.site.registries.client.has_blob(&endpoint, &repository, &blob.digest).await {
                Ok(true) => Ok(()),
                Ok(false) => Err(format!(
                    "the blob {} of {} is neither in {} nor in {}. \
                     Import the earlier files first, or export again without --since",
                    blob.digest,
                    entry.address,
                    self.path.display(),
                    self.site.hostname
                )),
                Err(error) => Err(self.site.registries.explain(&error)),
            }
        });
        checked.map(drop)
    }

    /// Verifies all blobs in the file, uploads the missing ones, and returns their size.
    pub fn push_blobs(&self) -> Result<u64, String> {
        let blobs = self.file.inventory.blobs().iter();
        let blobs: Vec<_> =
            blobs.filter_map(|it| Some((it, self.file.extents.get(&it.digest)?))).enumerate().collect();
        let progress = Progress::new("Importing", blobs.iter().map(|(_, (blob, _))| blob.size));
        let pushed = self.site.registries.for_each(&blobs, async |(number, (blob, extent))| {
            let (progress, number) = (progress.clone(), *number);
            self.push_blob(blob, extent, move |bytes| progress.reach(number, bytes)).await
        });
        progress.finish();
        Ok(pushed?.into_iter().sum())
    }

    async fn push_blob(
        &self,
        blob: &Part,
        extent: &Extent,
        reach: impl Fn(u64) + Clone + Send + Sync + 'static,
    ) -> Result<u64, String> {
        let (client, path) = (&self.site.registries.client, self.path);
        let (endpoint, repository) = self.site.locate(&self.entry(blob).path())?;
        let file = File::open(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        let (file, extent) = (Arc::new(file), extent.clone());
        let open = move || {
            let (reach, mut bytes) = (reach.clone(), 0);
            extent.chunks(file.clone()).inspect(move |chunk: &io::Result<bytes::Bytes>| {
                bytes += chunk.as_ref().map_or(0, |chunk| chunk.len() as u64);
                reach(bytes);
            })
        };
        let is_there = client.confirms_blob(&endpoint, &repository, &blob.digest).await;
        if is_there.map_err(|error| self.site.registries.explain(&error))? {
            for chunk in open() {
                chunk.map_err(|error| damaged(path, &error))?;
                // Lets the failure of another blob cancel this one.
                tokio::task::yield_now().await;
            }
            return Ok(0);
        }
        match client.upload(&endpoint, &repository, (&blob.digest, blob.size), open).await {
            Ok(()) => Ok(blob.size),
            Err(TransferError::Registry(error)) => {
                Err(format!("cannot push the blob {}: {}", blob.digest, self.site.registries.explain(&error)))
            }
            Err(error) => Err(damaged(path, &error)),
        }
    }

    /// Pushes all manifests by their digests.
    pub async fn push_manifests(&self) -> Result<(), String> {
        for part in self.file.inventory.manifests() {
            self.push_manifest(self.entry(part), &part.digest, part.digest.clone().into()).await?;
        }
        Ok(())
    }

    /// Sets the tags. That of the bootstrap chart is the last one. A tag that the site has as in `spared` stays.
    pub async fn set_tags(&self, spared: &[Tag]) -> Result<(), String> {
        for (entry, _) in tagged(&self.file.inventory) {
            if self.is_spared(&entry, spared).await? {
                continue;
            }
            self.push_manifest(&entry, &entry.manifest, Reference::tag(entry.tag())).await.map_err(
                |why| {
                    format!(
                        "{why}. The cluster sees no new version before all tags are set: repeat the import"
                    )
                },
            )?;
        }
        Ok(())
    }

    async fn is_spared(&self, entry: &Entry, spared: &[Tag]) -> Result<bool, String> {
        let same: Vec<_> =
            spared.iter().filter(|it| it.path == entry.path() && it.name == entry.tag()).collect();
        if same.is_empty() {
            return Ok(false);
        }
        let (endpoint, repository) = self.site.locate(&entry.path())?;
        let found =
            self.site.registries.client.head(&endpoint, &repository, &Reference::tag(entry.tag())).await;
        let found = found.map_err(|error| self.site.registries.explain(&error))?;
        Ok(found.is_some_and(|digest| same.iter().any(|it| it.digest == digest.as_str())))
    }

    /// Pushes a manifest of `entry` to `reference`, unless it is there. Some registries refuse to write a tag again.
    async fn push_manifest(
        &self,
        entry: &Entry,
        digest: &Digest,
        reference: Reference,
    ) -> Result<(), String> {
        let client = &self.site.registries.client;
        let explain =
            |error| format!("cannot push {}: {}", entry.address, self.site.registries.explain(&error));
        let (endpoint, repository) = self.site.locate(&entry.path())?;
        if client.head(&endpoint, &repository, &reference).await.map_err(explain)?.as_ref() != Some(digest) {
            let manifest = self.file.inventory.manifest(digest);
            client.push_manifest(&endpoint, &repository, &reference, manifest, &[]).await.map_err(explain)?;
        }
        Ok(())
    }
}
