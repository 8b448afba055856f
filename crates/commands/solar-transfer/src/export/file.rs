//! Writes the file.

use std::os::unix::fs::FileExt as _;
use std::path::Path;

use oci_registry::TransferError;
use oci_registry::image_layout::{self, Inventory};
use solar_terminal::progress::Progress;

use super::source::{Source, each};
use super::wanted::Wanted;

/// Writes the file under another name, and renames it when it is complete. Returns its size.
pub(super) async fn write(
    path: &Path,
    source: &Source<'_>,
    owners: &[&Wanted],
    inventory: &Inventory,
    base: &Inventory,
) -> Result<u64, String> {
    let unwritable = |error: &dyn std::fmt::Display| format!("cannot write {}: {error}", path.display());
    let folder = path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
    // Only its owner can read a temporary file. The mode must stay, because the file contains the values of Releases.
    let partial = tempfile::Builder::new().prefix("export-").suffix(".partial").tempfile_in(folder);
    let partial = partial.map_err(|error| unwritable(&error))?;
    let file = partial.as_file();
    let gaps = image_layout::write(file, inventory, base).map_err(|error| unwritable(&error))?;
    let gaps: Vec<_> = gaps.into_iter().enumerate().collect();

    let progress = Progress::new("Exporting", gaps.iter().map(|(_, (blob, _))| blob.size));
    let filled = each(&gaps, async |(number, (blob, start))| {
        let wanted = owners[blob.entry];
        let write = |offset: u64, chunk: &[u8]| {
            progress.reach(*number, offset + chunk.len() as u64);
            file.write_all_at(chunk, start + offset)
        };
        let (endpoint, repository) = source.locate(wanted)?;
        match source
            .registries
            .client
            .download(&endpoint, &repository, (&blob.digest, blob.size), write)
            .await
        {
            Ok(()) => Ok(()),
            Err(TransferError::Registry(error)) => Err(source.unreadable(wanted, &error)),
            Err(error) => Err(unwritable(&error)),
        }
    });
    let filled = filled.await;
    progress.finish();
    filled?;
    // The medium may be unplugged as soon as the command has ended.
    let metadata = file.sync_all().and_then(|()| file.metadata()).map_err(|error| unwritable(&error))?;
    partial.persist(path).map_err(|error| unwritable(&error.error))?;
    Ok(metadata.len())
}
