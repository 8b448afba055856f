//! Persistence: blobs and manifests are files named by digest, and each repository has an index file.
//!
//! Every file is written under a temporary name and then renamed. Reading verifies a digest: the name of a blob or
//! manifest, or the first line of an index.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::DirBuilder;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use oci_registry::Digest;
use oci_registry::image_layout::hex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::sync::SetOnce;

use super::content::{Repository, StoredManifest};

/// Why the folder of a registry cannot be used.
#[derive(Debug, Error)]
pub enum RegistryStorageError {
    /// A file could not be read or written.
    #[error("{path}: {error}", path = .path.display())]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// The cause.
        error: std::io::Error,
    },
    /// A file is damaged. It is not changed.
    #[error("{path} is damaged: {problem}", path = .path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// The damage.
        problem: String,
    },
}

/// The content of a repository, without the bytes.
#[derive(Serialize, Deserialize)]
struct Index {
    name: String,
    /// Media types by digest.
    manifests: BTreeMap<String, String>,
    tags: BTreeMap<String, String>,
    blobs: BTreeSet<String>,
}

impl Index {
    fn of(name: &str, repository: &Repository) -> Self {
        let text = |digest: &Digest| digest.as_str().to_owned();
        let manifests = repository.manifests.iter();
        Self {
            name: name.to_owned(),
            manifests: manifests.map(|(digest, held)| (text(digest), held.media_type.clone())).collect(),
            tags: repository.tags.iter().map(|(tag, digest)| (tag.clone(), text(digest))).collect(),
            blobs: repository.blobs.keys().map(text).collect(),
        }
    }
}

/// The content of a folder.
pub(super) struct Found {
    pub(super) repositories: BTreeMap<String, Repository>,
    /// Incomplete files, left by a killed process. They were removed.
    pub(super) incomplete: Vec<PathBuf>,
}

/// The folder of a registry.
pub(super) struct Disk {
    indexes: PathBuf,
    blobs: PathBuf,
    /// The list of all repositories, so that a missing index is noticed.
    list: PathBuf,
    listed: BTreeSet<String>,
    failure: Arc<SetOnce<String>>,
}

impl Disk {
    /// Opens or creates the folder.
    pub(super) fn open(folder: &Path) -> Result<Self, RegistryStorageError> {
        let disk = Self {
            indexes: folder.join("repositories"),
            blobs: folder.join("blobs/sha256"),
            list: folder.join("repositories.json"),
            listed: BTreeSet::new(),
            failure: Arc::default(),
        };
        for folder in [&disk.indexes, &disk.blobs] {
            create_private_folders(folder).map_err(|error| io(folder, error))?;
        }
        if !disk.list.exists() {
            if let Some(index) = files(&disk.indexes)?.first() {
                return Err(corrupt(&disk.list, format!("it is missing, but there is {}", index.display())));
            }
            write_checked(&disk.list, &disk.listed)?;
        }
        Ok(disk)
    }

    /// Loads the content and removes incomplete files.
    pub(super) fn load(&mut self) -> Result<Found, RegistryStorageError> {
        let mut found = Found { repositories: BTreeMap::new(), incomplete: Vec::new() };
        let beside = self.list.parent().map(files).transpose()?.unwrap_or_default();
        for path in files(&self.indexes)?.into_iter().chain(files(&self.blobs)?).chain(beside) {
            if path.extension().is_some_and(|extension| extension == "new") {
                std::fs::remove_file(&path).map_err(|error| io(&path, error))?;
                found.incomplete.push(path);
            }
        }
        for path in files(&self.indexes)? {
            let index: Index = read_checked(&path)?;
            let repository = self.read_repository(&path, &index)?;
            found.repositories.insert(index.name, repository);
        }
        let listed: BTreeSet<String> = read_checked(&self.list)?;
        if let Some(name) = listed.iter().find(|name| !found.repositories.contains_key(*name)) {
            return Err(corrupt(&self.index_of(name), format!("it is missing, with the repository {name}")));
        }
        // A repository may be missing in the list if the process was killed while creating it.
        self.listed = found.repositories.keys().cloned().collect();
        if self.listed != listed {
            write_checked(&self.list, &self.listed)?;
        }
        Ok(found)
    }

    fn read_repository(&self, path: &Path, index: &Index) -> Result<Repository, RegistryStorageError> {
        let digest = |text: &String| text.parse::<Digest>().map_err(|error| corrupt(path, error));
        let mut repository = Repository::default();
        for (text, media_type) in &index.manifests {
            let digest = digest(text)?;
            let manifest = StoredManifest { bytes: self.read(&digest)?, media_type: media_type.clone() };
            repository.manifests.insert(digest, manifest);
        }
        for text in &index.blobs {
            let digest = digest(text)?;
            let bytes = self.read(&digest)?;
            repository.blobs.insert(digest, bytes);
        }
        for (tag, text) in &index.tags {
            repository.tags.insert(tag.clone(), digest(text)?);
        }
        Ok(repository)
    }

    fn read(&self, digest: &Digest) -> Result<Bytes, RegistryStorageError> {
        let path = self.path_of(digest);
        let bytes = std::fs::read(&path).map_err(|error| io(&path, error))?;
        if Digest::of(&bytes) != *digest {
            return Err(corrupt(&path, "its content does not match its digest"));
        }
        Ok(bytes.into())
    }

    /// Returns why writing failed, if it did.
    pub(super) fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    /// Is set when writing fails.
    pub(super) fn failed(&self) -> Arc<SetOnce<String>> {
        self.failure.clone()
    }

    /// Writes a blob or manifest. It counts only once an index refers to it.
    pub(super) fn keep_bytes(&mut self, digest: &Digest, bytes: &[u8]) {
        let path = self.path_of(digest);
        self.attempt(|| if path.exists() { Ok(()) } else { write(&path, bytes) });
    }

    /// Writes the index of a repository.
    pub(super) fn keep_index(&mut self, name: &str, repository: &Repository) {
        let path = self.index_of(name);
        let index = Index::of(name, repository);
        self.attempt(|| write_checked(&path, &index));
        if self.listed.insert(name.to_owned()) {
            let (list, listed) = (self.list.clone(), self.listed.clone());
            self.attempt(|| write_checked(&list, &listed));
        }
    }

    fn index_of(&self, name: &str) -> PathBuf {
        self.indexes.join(format!("{}.json", hex(&Digest::of(name.as_bytes()))))
    }

    /// Removes blobs and manifests without a repository.
    pub(super) fn sweep(&mut self, repositories: &BTreeMap<String, Repository>) {
        let held: BTreeSet<PathBuf> = repositories
            .values()
            .flat_map(|repository| repository.manifests.keys().chain(repository.blobs.keys()))
            .map(|digest| self.path_of(digest))
            .collect();
        let blobs = self.blobs.clone();
        self.attempt(|| {
            for path in files(&blobs)?.iter().filter(|path| !held.contains(*path)) {
                std::fs::remove_file(path).map_err(|error| io(path, error))?;
            }
            Ok(())
        });
    }

    /// Runs an operation, unless an earlier one failed. So the folder keeps its last consistent state.
    fn attempt(&mut self, what: impl FnOnce() -> Result<(), RegistryStorageError>) {
        if self.failure().is_none()
            && let Err(error) = what()
        {
            // The store is locked, so no other thread can set it.
            let _ = self.failure.set(format!("cannot write content to disk: {error}"));
        }
    }

    fn path_of(&self, digest: &Digest) -> PathBuf {
        self.blobs.join(hex(digest))
    }
}

/// Reads a file whose first line is the digest of the rest.
fn read_checked<T: DeserializeOwned>(path: &Path) -> Result<T, RegistryStorageError> {
    let text = std::fs::read_to_string(path).map_err(|error| match error.kind() {
        ErrorKind::InvalidData => corrupt(path, "it is not valid UTF-8"),
        _ => io(path, error),
    })?;
    let (digest, content) = text.split_once('\n').unwrap_or_default();
    if Digest::of(content.as_bytes()).as_str() != digest {
        return Err(corrupt(path, "its content does not match its first line"));
    }
    serde_json::from_str(content).map_err(|error| corrupt(path, error))
}

fn write_checked(path: &Path, content: &impl Serialize) -> Result<(), RegistryStorageError> {
    let content = serde_json::to_vec(content).map_err(|error| io(path, error.into()))?;
    let mut bytes = format!("{}\n", Digest::of(&content)).into_bytes();
    bytes.extend(content);
    write(path, &bytes)
}

/// Replaces a file atomically. Only the owner can read it, because charts may contain secrets.
fn write(path: &Path, bytes: &[u8]) -> Result<(), RegistryStorageError> {
    let replace = || {
        let mut new = tempfile::Builder::new().suffix(".new").tempfile_in(path.parent().unwrap_or(path))?;
        new.write_all(bytes)?;
        new.persist(path)?;
        Ok(())
    };
    replace().map_err(|error| io(path, error))
}

/// Creates a folder and its parents with mode 0700. Existing folders keep their mode.
fn create_private_folders(path: &Path) -> std::io::Result<()> {
    let mut folders = DirBuilder::new();
    folders.recursive(true);
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut folders, 0o700);
    folders.create(path)
}

fn files(folder: &Path) -> Result<Vec<PathBuf>, RegistryStorageError> {
    let entries = std::fs::read_dir(folder).and_then(|entries| entries.map(|e| Ok(e?.path())).collect());
    entries.map_err(|error| io(folder, error))
}

fn io(path: &Path, error: std::io::Error) -> RegistryStorageError {
    RegistryStorageError::Io { path: path.to_owned(), error }
}

fn corrupt(path: &Path, problem: impl ToString) -> RegistryStorageError {
    RegistryStorageError::Corrupt { path: path.to_owned(), problem: problem.to_string() }
}
