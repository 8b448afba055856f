//! Artifacts of several registries in one file: an uncompressed tar of an OCI image layout.
//!
//! The file begins with `oci-layout` and `index.json`, which names each artifact by its original address. All manifests
//! follow, and then the blobs. A file may leave out blobs that its reader has already.
//!
//! A file is foreign input. [`LayoutFile::read`] checks everything but the content of the blobs, without reading them.
//! [`Extent::chunks`] checks that content while it is used. Nothing is ever unpacked to a path.

mod inventory;
mod read;
mod write;

use std::io;

pub use inventory::{Entry, Inventory, Part};
pub use read::{Extent, LayoutFile};
pub use write::write;

use crate::{Address, Digest};

/// The most bytes of `index.json`.
pub const MAX_INDEX: u64 = 4 << 20;
/// The most artifacts in `index.json`.
pub const MAX_ENTRIES: usize = 10_000;
/// The most bytes of all manifests together.
pub const MAX_MANIFESTS: usize = 16 << 20;
/// The most references to manifests and blobs, and the most files in the archive.
pub const MAX_PARTS: usize = 100_000;
/// The most levels of indexes above a manifest.
pub const MAX_DEPTH: usize = 8;
/// The most bytes of a blob.
pub const MAX_BLOB: u64 = 1 << 40;

/// The size of a tar header. Contents are padded to a multiple of it.
const BLOCK: u64 = 512;
const MARKER: &str = "oci-layout";
const INDEX: &str = "index.json";
const BLOBS: &str = "blobs/sha256/";
const NAME_ANNOTATION: &str = "org.opencontainers.image.ref.name";
pub(crate) const INDEX_MEDIA_TYPE: &str = "application/vnd.oci.image.index.v1+json";

/// Why a file cannot be read or written. The text is for people, and may quote the file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct LayoutError(String);

impl From<io::Error> for LayoutError {
    fn from(error: io::Error) -> Self {
        Self(error.to_string())
    }
}

fn refuse<T>(why: impl Into<String>) -> Result<T, LayoutError> {
    Err(LayoutError(why.into()))
}

/// Returns the part of a digest after its algorithm.
pub fn hex(digest: &Digest) -> &str {
    digest.as_str().split_once(':').map_or("", |(_, hex)| hex)
}

/// Returns the path of a repository below a mirror: `HOST/REPOSITORY`, with `_` for the colon of a port.
pub fn mirror_path(host: &str, repository: &str) -> String {
    format!("{}/{repository}", host.replace(':', "_"))
}

/// Reads arbitrary bytes as a file, as its index and as a manifest. It is the entry for `make fuzz`, which could not
/// guess the digests that protect the last two.
#[doc(hidden)]
pub fn read_arbitrary(bytes: &[u8]) {
    if let Ok(file) = LayoutFile::read(io::Cursor::new(bytes)) {
        for extent in file.extents.values() {
            extent.chunks(io::Cursor::new(bytes)).for_each(drop);
        }
    }
    let _ = read::entries(bytes);
    let manifest = Digest::of(bytes);
    let address = Address { host: "a".into(), repository: "b".into(), reference: manifest.clone().into() };
    let _ = Inventory::new(vec![Entry { address, manifest }], |_| Ok(bytes.to_vec().into()));
}
