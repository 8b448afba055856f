//! Writes a whole file or nothing, so that a kill leaves no half of one. Also makes room for temporary files.

use std::fs::Permissions;
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

/// Whether [`whole`] may replace a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Existing {
    /// An existing file is an error.
    Keep,
    /// An existing file is replaced.
    Replace,
}

/// Writes `content` to a hidden file, and renames that to `path`. Its folder must exist.
pub fn whole(path: &Path, content: &[u8], mode: u32, existing: Existing) -> io::Result<()> {
    let mut builder = tempfile::Builder::new();
    let mut file =
        builder.permissions(Permissions::from_mode(mode)).tempfile_in(path.parent().unwrap_or(path))?;
    file.write_all(content)?;
    file.as_file().sync_all()?;
    let stored = if existing == Existing::Keep { file.persist_noclobber(path) } else { file.persist(path) };
    stored.map(drop).map_err(|it| it.error)
}

/// Creates a temporary folder that only the user can read.
pub fn private_folder(prefix: &str) -> io::Result<tempfile::TempDir> {
    tempfile::Builder::new().prefix(prefix).permissions(Permissions::from_mode(0o700)).tempdir()
}
