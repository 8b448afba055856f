//! Reads a folder from the fetched objects.

use std::collections::{BTreeMap, HashSet};

use gix_hash::ObjectId;
use gix_object::tree::EntryKind;
use gix_object::{CommitRefIter, Kind, TagRefIter, TreeRefIter};

use crate::blocking::Cancellation;
use crate::error::{Error, ErrorKind, amount, malformed, printable};
use crate::names::{MAX_DEPTH, MAX_PATH, is_safe};
use crate::objects::{HASH, Objects};
use crate::options::Limits;
use crate::protocol::Want;

/// The directories that a folder may have for each allowed file. This bounds repeated subtrees without files.
const DIRECTORIES_PER_FILE: usize = 4;

/// The content of a folder at one commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Folder {
    /// The full ID of the commit.
    pub commit: String,
    /// The files, by their path relative to the folder.
    pub files: BTreeMap<String, File>,
    /// The paths of symbolic links and submodules, which are never followed.
    pub skipped: Vec<String>,
}

/// A regular file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    /// The bytes as committed. Attributes and Git LFS do not apply.
    pub content: Vec<u8>,
    /// Whether the executable bit is set.
    pub is_executable: bool,
}

/// The result of [`read`].
pub(crate) enum Reading {
    Complete(Folder),
    Missing(Want),
}

/// Reads the folder at `path` of the commit or tag `tip`, or names the object to fetch next.
pub(crate) fn read(
    objects: &Objects,
    tip: ObjectId,
    path: &[String],
    limits: Limits,
    cancellation: &Cancellation,
) -> Result<Reading, Error> {
    let Some((commit, mut tree)) = peel(objects, tip)? else {
        return Ok(Reading::Missing(Want::Commit(tip)));
    };
    for name in path {
        let Some(content) = content_of(objects, tree, Kind::Tree)? else {
            return Ok(Reading::Missing(Want::Parent(tree)));
        };
        let mut entries = TreeRefIter::from_bytes(content, HASH);
        let found =
            entries.find(|entry| entry.as_ref().map_or(true, |entry| entry.filename == name.as_bytes()));
        tree = match found.transpose().map_err(|_| malformed("a corrupt tree"))? {
            Some(entry) if entry.mode.is_tree() => entry.oid.to_owned(),
            other => {
                let cause =
                    other.map(|_| format!(": `{}` is a file, a link or a submodule", printable(name)));
                return Err(ErrorKind::NotFound.because(format!(
                    "Directory `{}` not found in commit {commit}{}. Correct the directory or the ref.",
                    printable(&path.join("/")),
                    cause.unwrap_or_default()
                )));
            }
        };
    }
    let folder = Folder { commit: commit.to_string(), files: BTreeMap::new(), skipped: Vec::new() };
    let mut walk = Walk { objects, limits, cancellation, folder, size: 0, directories: 0 };
    let is_complete = walk.directory(tree, "", 0)?;
    Ok(if is_complete { Reading::Complete(walk.folder) } else { Reading::Missing(Want::Folder(tree)) })
}

/// Follows annotated tags, and returns the commit and its tree. Returns `None` if an object is missing.
fn peel(objects: &Objects, mut id: ObjectId) -> Result<Option<(ObjectId, ObjectId)>, Error> {
    loop {
        match objects.get(id) {
            None => return Ok(None),
            Some((Kind::Tag, tag)) => {
                id = TagRefIter::from_bytes(tag, HASH).target_id().map_err(|_| malformed("a corrupt tag"))?;
            }
            Some((Kind::Commit, commit)) => {
                let tree = CommitRefIter::from_bytes(commit, HASH).tree_id();
                return Ok(Some((id, tree.map_err(|_| malformed("a corrupt commit"))?)));
            }
            Some((kind, _)) => {
                return Err(ErrorKind::Invalid
                    .because(format!("The ref points to {kind} {id}, not to a commit. Use another ref.")));
            }
        }
    }
}

fn content_of(objects: &Objects, id: ObjectId, expected: Kind) -> Result<Option<&[u8]>, Error> {
    match objects.get(id) {
        Some((kind, _)) if kind != expected => Err(malformed("an object of the wrong type")),
        found => Ok(found.map(|(_, content)| content)),
    }
}

/// Collects the files below a tree.
struct Walk<'a> {
    objects: &'a Objects,
    limits: Limits,
    cancellation: &'a Cancellation,
    folder: Folder,
    size: usize,
    directories: usize,
}

impl Walk<'_> {
    /// Adds the content of a tree. Returns `false` if an object is missing.
    fn directory(&mut self, tree: ObjectId, prefix: &str, depth: usize) -> Result<bool, Error> {
        let max_directories = self.limits.files.saturating_mul(DIRECTORIES_PER_FILE).max(MAX_DEPTH);
        if self.directories > max_directories {
            return Err(too_large(&format!("{max_directories} subdirectories")));
        }
        if depth > MAX_DEPTH {
            return Err(too_large(&format!("{MAX_DEPTH} levels of subdirectories")));
        }
        self.directories += 1;
        let Some(content) = content_of(self.objects, tree, Kind::Tree)? else { return Ok(false) };
        let mut names = HashSet::new();
        for entry in TreeRefIter::from_bytes(content, HASH) {
            self.cancellation.check()?;
            let entry = entry.map_err(|_| malformed("a corrupt tree"))?;
            if prefix.len() + entry.filename.len() > MAX_PATH {
                return Err(too_large(&format!("{MAX_PATH} bytes in one path")));
            }
            let name = std::str::from_utf8(entry.filename).ok();
            let Some(name) = name.filter(|name| is_safe(name) && names.insert(*name)) else {
                return Err(ErrorKind::Invalid.because(format!(
                    "The git directory contains the unsafe or duplicate name `{}`. Rename it in the repository.",
                    printable(&format!("{prefix}{}", String::from_utf8_lossy(entry.filename)))
                )));
            };
            let is_complete = match entry.mode.kind() {
                EntryKind::Tree => {
                    self.directory(entry.oid.to_owned(), &format!("{prefix}{name}/"), depth + 1)?
                }
                kind => self.file(entry.oid.to_owned(), format!("{prefix}{name}"), kind)?,
            };
            if !is_complete {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Adds a file, a link or a submodule. Returns `false` if its object is missing.
    fn file(&mut self, id: ObjectId, path: String, kind: EntryKind) -> Result<bool, Error> {
        if self.folder.files.len() + self.folder.skipped.len() >= self.limits.files {
            return Err(too_large(&format!("{} files", self.limits.files)));
        }
        if matches!(kind, EntryKind::Link | EntryKind::Commit) {
            self.folder.skipped.push(path);
            return Ok(true);
        }
        let Some(content) = content_of(self.objects, id, Kind::Blob)? else { return Ok(false) };
        self.size = self.size.saturating_add(content.len());
        if self.size > self.limits.size {
            return Err(too_large(&format!("{} of files", amount(self.limits.size))));
        }
        let file = File { content: content.to_vec(), is_executable: kind == EntryKind::BlobExecutable };
        self.folder.files.insert(path, file);
        Ok(true)
    }
}

fn too_large(limit: &str) -> Error {
    ErrorKind::TooLarge
        .because(format!("The git directory has more than {limit}. Choose a smaller directory."))
}
