//! `solar-controller import`: pushes a file of `export` to the registry of a site.
//!
//! All checks that need no content come first, then the blobs, then the manifests by digest. Only then does a tag change.

use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use oci_registry::image_layout::{Entry, Extent, LayoutFile, Part};
use oci_registry::{Digest, Endpoint, Reference, TransferError, check_repository};
use solar_core::hostname::Hostname;
use solar_core::layout;
use solar_explain::escape;

use super::transfer::{self, Progress, Registries, RegistryArgs, damaged, size};
use crate::terminal::counted;

/// Flags of `import`.
#[derive(Debug, Args)]
pub struct ImportArgs {
    /// The file that `export` has written
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// The registry of the site, as in the hostname of its Registry: HOST or HOST/PATH
    #[arg(long, value_name = "HOSTNAME")]
    pub to: String,
    /// Use HTTP without TLS
    #[arg(long)]
    pub plain_http: bool,
    /// How to reach the registry.
    #[command(flatten)]
    pub registries: RegistryArgs,
}

impl ImportArgs {
    /// Returns the hostname in `--to`.
    pub(super) fn site(&self) -> Result<Hostname, String> {
        let hostname = Hostname::parse(&self.to);
        hostname.validate().map_err(|error| format!("--to: {error}"))?;
        Ok(hostname)
    }
}

/// Pushes the file.
///
/// # Errors
/// Says what is wrong with the file or the registry.
pub fn run(args: &ImportArgs) -> Result<(), String> {
    import(args).map_err(|why| escape::line(&why))
}

fn import(args: &ImportArgs) -> Result<(), String> {
    let (site, file) = (args.site()?, transfer::read_file(&args.file)?);
    let entries = file.inventory.entries();
    let versioned = entries
        .split_last()
        .and_then(|(last, others)| Some((last, layout::parse_bootstrap_tag(&last.tag())?, others)));
    let (bootstrap, version, others) =
        versioned.ok_or_else(|| damaged(&args.file, &"its last artifact is no bootstrap chart"))?;
    if let Some(position) = transfer::beside_bootstrap(entries) {
        let why = format!("{} is in the repository of its bootstrap chart", entries[position].address);
        return Err(damaged(&args.file, &why));
    }
    let mut registries = args.registries.open(transfer::Threads::PerTransfer)?;
    registries.client = registries.client.for_push();
    let import = Import { args, site: &site, file: &file, registries: &registries };
    for entry in entries {
        import.destination(entry)?;
    }

    registries.runtime.block_on(import.check_version(bootstrap, version))?;
    import.check_base()?;
    let pushed = import.push_blobs()?;
    registries.runtime.block_on(async {
        for Part { entry, digest, .. } in file.inventory.manifests() {
            import.push_manifest(&entries[*entry], digest, digest.clone().into()).await?;
        }
        // Another import may have finished meanwhile.
        import.check_version(bootstrap, version).await?;
        for entry in others.iter().chain([bootstrap]) {
            let tag = Reference::tag(entry.tag());
            import.push_manifest(entry, &entry.manifest, tag).await.map_err(|why| {
                format!("{why}. The cluster sees no new version before all tags are set: repeat the import")
            })?;
        }
        Ok::<_, String>(())
    })?;
    super::say(&format!(
        "Imported {} with bootstrap version {version} into {site}. {} were new.",
        counted(entries.len(), "artifact"),
        size(pushed)
    ));
    Ok(())
}

struct Import<'a> {
    args: &'a ImportArgs,
    site: &'a Hostname,
    file: &'a LayoutFile,
    registries: &'a Registries,
}

impl Import<'_> {
    /// Returns the endpoint and the repository for an artifact at the site.
    fn destination(&self, entry: &Entry) -> Result<(Endpoint, String), String> {
        let repository = self.site.repository(&entry.path());
        check_repository(&repository).map_err(|error| format!("{error}. Use a shorter path in --to"))?;
        let plain_http = self.args.plain_http || self.args.to.starts_with("http://");
        Ok((self.registries.endpoint(&self.site.host, &repository, plain_http)?, repository))
    }

    fn entry(&self, part: &Part) -> &Entry {
        &self.file.inventory.entries()[part.entry]
    }

    /// Refuses a file that Flux would ignore, because its other tags could still change what runs.
    async fn check_version(&self, bootstrap: &Entry, version: i64) -> Result<(), String> {
        let (client, path) = (&self.registries.client, self.args.file.display());
        let explain = |error| self.registries.explain(&error);
        let (endpoint, repository) = self.destination(bootstrap)?;
        let tags = client.tags(&endpoint, &repository).await.map_err(explain)?;
        let newest = tags.iter().filter_map(|tag| layout::parse_bootstrap_tag(tag)).max();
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
    fn check_base(&self) -> Result<(), String> {
        let blobs = self.file.inventory.blobs().iter();
        let left_out: Vec<&Part> =
            blobs.filter(|blob| !self.file.extents.contains_key(&blob.digest)).collect();
        let checked = self.registries.for_each(&left_out, async |blob| {
            let entry = self.entry(blob);
            let (endpoint, repository) = self.destination(entry)?;
            match self.registries.client.has_blob(&endpoint, &repository, &blob.digest).await {
                Ok(true) => Ok(()),
                Ok(false) => Err(format!(
                    "the blob {} of {} is neither in {} nor in {}. \
                     Import the earlier files first, or export again without --since",
                    blob.digest,
                    entry.address,
                    self.args.file.display(),
                    self.site
                )),
                Err(error) => Err(self.registries.explain(&error)),
            }
        });
        checked.map(drop)
    }

    /// Verifies all blobs in the file, and uploads those that the site lacks. Returns the size of the latter.
    fn push_blobs(&self) -> Result<u64, String> {
        let blobs = self.file.inventory.blobs().iter();
        let blobs: Vec<_> =
            blobs.filter_map(|it| Some((it, self.file.extents.get(&it.digest)?))).enumerate().collect();
        let progress = Progress::new("Importing", blobs.iter().map(|(_, (blob, _))| blob.size));
        let pushed = self.registries.for_each(&blobs, async |(number, (blob, extent))| {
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
        let (client, path) = (&self.registries.client, &self.args.file);
        let (endpoint, repository) = self.destination(self.entry(blob))?;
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
        if is_there.map_err(|error| self.registries.explain(&error))? {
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
                Err(format!("cannot push the blob {}: {}", blob.digest, self.registries.explain(&error)))
            }
            Err(error) => Err(damaged(path, &error)),
        }
    }

    /// Pushes a manifest of `entry` to `reference`, unless it is there. Some registries refuse to write a tag again.
    async fn push_manifest(
        &self,
        entry: &Entry,
        digest: &Digest,
        reference: Reference,
    ) -> Result<(), String> {
        let client = &self.registries.client;
        let explain = |error| format!("cannot push {}: {}", entry.address, self.registries.explain(&error));
        let (endpoint, repository) = self.destination(entry)?;
        if client.head(&endpoint, &repository, &reference).await.map_err(explain)?.as_ref() != Some(digest) {
            let manifest = self.file.inventory.manifest(digest);
            client.push_manifest(&endpoint, &repository, &reference, manifest, &[]).await.map_err(explain)?;
        }
        Ok(())
    }
}
