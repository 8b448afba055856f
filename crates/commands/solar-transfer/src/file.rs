//! Reads and checks a file of `export`.

use std::fs::File;
use std::path::Path;

use oci_registry::image_layout::{Entry, LayoutFile};

/// Reads the structure of a file of `export`.
pub(crate) fn read_file(path: &Path) -> Result<LayoutFile, String> {
    let unreadable = |error| format!("cannot read {}: {error}", path.display());
    if !path.metadata().map_err(unreadable)?.is_file() {
        return Err(format!(
            "{} is not a regular file. Join the parts of a split file first",
            path.display()
        ));
    }
    LayoutFile::read(File::open(path).map_err(unreadable)?).map_err(|error| damaged(path, &error))
}

/// Returns the position of an entry in the repository of the last one, the bootstrap chart, other than its signatures.
///
/// Flux installs the highest tag of that repository, so such an entry could roll a site back, and block all updates.
pub(crate) fn beside_bootstrap(entries: &[Entry]) -> Option<usize> {
    let (bootstrap, others) = entries.split_last()?;
    let (path, signatures) = (bootstrap.path(), oci_registry::signatures_tag(&bootstrap.manifest));
    others.iter().position(|entry| entry.path() == path && entry.tag() != signatures)
}

/// Says that the file at `path` is refused.
pub(crate) fn damaged(path: &Path, why: &dyn std::fmt::Display) -> String {
    format!("{} is not an intact file of `export`: {why}. Copy or export it again", path.display())
}
