//! Persistence: a log of all changes on disk.

mod journal;
mod load;
mod log;

use std::{fmt, path::PathBuf};

pub(crate) use self::{journal::Journal, load::load, log::unfinished};

/// Why a log cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// The file could not be read or written.
    #[error("{path}: {error}", path = .path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        error: std::io::Error,
    },
    /// The file is damaged. It stays unchanged.
    #[error("{path} is damaged at byte {offset}: {problem}", path = .path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// The offset of the damaged record.
        offset: usize,
        /// A description of the damage.
        problem: String,
    },
    /// Another version of this crate wrote the file, in an unknown format. It stays unchanged.
    #[error("{path} is of format {found}; this version reads format {known}", path = .path.display())]
    Format {
        /// The file.
        path: PathBuf,
        /// The format of the file.
        found: u32,
        /// The format that this version reads and writes.
        known: u32,
    },
}

/// An incomplete record that [`Builder::open`](crate::Builder::open) cut off the end of a log. A killed process left
/// it: it had not finished the write, nor sent the response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Torn {
    /// The file.
    pub path: PathBuf,
    /// The offset of the record.
    pub offset: usize,
    /// The size of the incomplete record.
    pub bytes: usize,
}

impl fmt::Display for Torn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} ended in the middle of a write at byte {}: {} bytes were cut off",
            self.path.display(),
            self.offset,
            self.bytes
        )
    }
}

/// A change in a record.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
struct Change<'a> {
    #[serde(borrow)]
    group: std::borrow::Cow<'a, str>,
    #[serde(borrow)]
    plural: std::borrow::Cow<'a, str>,
    #[serde(borrow)]
    namespace: std::borrow::Cow<'a, str>,
    #[serde(borrow)]
    name: std::borrow::Cow<'a, str>,
    /// The object in its storage version; `None` if it was deleted.
    #[serde(borrow)]
    object: Option<&'a serde_json::value::RawValue>,
}

/// The changes of one operation. They are restored together or not at all.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
struct Batch<'a> {
    /// The latest resource version.
    revision: u64,
    #[serde(borrow)]
    changes: Vec<Change<'a>>,
}
