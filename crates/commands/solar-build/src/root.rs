//! Decides which files a build may read: those below the root that git does not ignore.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};
use std::sync::Mutex;
use std::{fs, io};

use crate::parallel::lock;
use crate::reads::{Reads, Search};
use crate::sources::is_manifest;

/// The most files and folders in the folder of one chart. A larger folder is probably the wrong one.
const MAX_ENTRIES: usize = 20_000;

pub(crate) struct Root {
    path: PathBuf,
    ignored: BTreeSet<PathBuf>,
    /// What the commit has, and the checkout lacks.
    absent: BTreeSet<PathBuf>,
    /// A temporary folder that counts as the root, too.
    stand_in: Option<PathBuf>,
    /// What was resolved and listed so far.
    pub reads: Mutex<Reads>,
}

/// A file in a folder.
pub(crate) struct Entry {
    /// Its path from that folder.
    pub name: PathBuf,
    /// Its path without links.
    pub real: PathBuf,
}

pub(crate) fn is_hidden(name: &std::ffi::OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b".")
}

/// Joins as Helm and kustomize do: `..` removes the part before it, even if that is a link.
pub(crate) fn join(base: &Path, relative: &Path) -> PathBuf {
    normalize(&base.join(relative))
}

/// Removes each `.` and `..` from an absolute path, without following links.
pub fn normalize(path: &Path) -> PathBuf {
    let mut result = PathBuf::new();
    for part in path.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir => drop(result.pop()),
            part => result.push(part),
        }
    }
    result
}

impl Root {
    /// `path` has no links.
    pub fn new(path: PathBuf, ignored: BTreeSet<PathBuf>, absent: BTreeSet<PathBuf>) -> Self {
        Self { path, ignored, absent, stand_in: None, reads: Mutex::default() }
    }

    pub fn with_stand_in(self, folder: &Path) -> Self {
        Self { stand_in: Some(folder.to_owned()), ..self }
    }

    /// Returns the path for which `path` stands.
    fn original<'a>(&self, path: &'a Path) -> Cow<'a, Path> {
        let inner = self.stand_in.as_ref().and_then(|it| path.strip_prefix(it).ok());
        inner.map_or(path.into(), |it| self.path.join(it).into())
    }

    /// Fails if the checkout lacks a part of `folder`, whose objects would be taken for deleted.
    pub fn check_whole(&self, folder: &Path) -> Result<(), String> {
        match self.absent.range(folder.to_owned()..).next().filter(|it| it.starts_with(folder)) {
            Some(absent) => Err(format!(
                "{} is not checked out: fetch the submodules, or add it to the sparse checkout",
                self.show(absent)
            )),
            None => Ok(()),
        }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns `path` from the root, which is the same on every machine.
    pub fn show(&self, path: &Path) -> String {
        let path = &*self.original(path);
        match path.strip_prefix(&self.path) {
            Ok(inner) if inner.as_os_str().is_empty() => ".".to_owned(),
            inner => inner.unwrap_or(path).display().to_string(),
        }
    }

    pub fn is_ignored(&self, path: &Path) -> bool {
        // Nobody has decided yet whether a draft is committed.
        let is_draft = self.stand_in.as_ref().is_some_and(|it| path.starts_with(it)) && !path.is_symlink();
        !is_draft
            && self.original(path).ancestors().any(|it| self.ignored.contains(it) || it.ends_with(".git"))
    }

    /// Returns the path without links of what `relative` names in the folder `base`. It then counts as read.
    pub fn resolve(&self, base: &Path, relative: impl AsRef<Path>) -> Result<PathBuf, String> {
        let path = join(base, relative.as_ref());
        let real = self.permitted(&path)?;
        lock(&self.reads).add(&path);
        Ok(real)
    }

    fn permitted(&self, path: &Path) -> Result<PathBuf, String> {
        let real = self.within(path)?;
        if self.is_ignored(path) || self.is_ignored(&real) {
            return Err(format!(
                "git ignores {}, so another checkout would lack it: commit it",
                self.show(&real)
            ));
        }
        Ok(real)
    }

    /// Like [`Self::resolve`], even if git ignores `path`.
    pub fn within(&self, path: &Path) -> Result<PathBuf, String> {
        let shown = self.show(path);
        let real = path.canonicalize().map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => format!("{shown} does not exist"),
            _ => format!("{shown} cannot be read: {error}"),
        })?;
        // A pull request could otherwise publish the pipeline's secrets in a chart.
        if !self.original(&real).starts_with(&self.path) {
            let how = if path.starts_with(&self.path) { "is a link that leads" } else { "lies" };
            return Err(format!(
                "{shown} {how} outside the root {}: move it there, or name another root with --root",
                self.path.display()
            ));
        }
        if !real.is_dir() && !real.is_file() {
            return Err(format!("{shown} is neither a file nor a folder"));
        }
        Ok(real)
    }

    /// Like [`Self::resolve`], for a folder.
    pub fn folder(&self, base: &Path, relative: impl AsRef<Path>) -> Result<PathBuf, String> {
        let real = self.resolve(base, relative)?;
        if real.is_dir() { Ok(real) } else { Err(format!("{} is a file: name its folder", self.show(&real))) }
    }

    /// Returns the paths in `folder` that git does not ignore, sorted by name. Links are not resolved.
    pub fn children(&self, folder: &Path) -> Result<Vec<PathBuf>, String> {
        self.check_whole(folder)?;
        let paths = fs::read_dir(folder).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
        let mut paths: Vec<PathBuf> =
            paths.map_err(|error| format!("{} cannot be read: {error}", self.show(folder)))?;
        paths.retain(|path| !self.is_ignored(path));
        paths.sort();
        Ok(paths)
    }

    /// Returns the files in `folder` and its subfolders, or all errors. Links are followed. Without hidden files, only the
    /// manifests count as read.
    pub fn files(&self, folder: &Path, with_hidden: bool) -> Result<Vec<Entry>, Vec<String>> {
        let (mut files, mut errors, mut count) = (Vec::new(), Vec::new(), 0);
        // Each folder with its name, and with the folders on the way to it.
        let mut waiting = vec![(PathBuf::new(), folder.to_owned(), Vec::new())];
        while let Some((prefix, current, mut trail)) = waiting.pop() {
            let children = self.children(&current).map_err(|why| vec![why])?;
            count += children.len();
            if count > MAX_ENTRIES {
                return Err(vec![format!(
                    "{} has more than {MAX_ENTRIES} files: name a smaller folder",
                    self.show(folder)
                )]);
            }
            trail.push(current.clone());
            let search = if with_hidden { Search::AllFiles } else { Search::AllManifests };
            lock(&self.reads).add_folder(&current, search);
            for child in
                children.iter().filter_map(|it| it.file_name()).filter(|it| with_hidden || !is_hidden(it))
            {
                let path = current.join(child);
                if with_hidden || is_manifest(&path) || path.is_dir() {
                    lock(&self.reads).add(&path);
                }
                match self.permitted(&path) {
                    Ok(real) if trail.contains(&real) => {
                        errors.push(format!("{} is a link to a folder that contains it", self.show(&path)));
                    }
                    Ok(real) if real.is_dir() => waiting.push((prefix.join(child), real, trail.clone())),
                    Ok(real) => files.push(Entry { name: prefix.join(child), real }),
                    Err(why) => errors.push(why),
                }
            }
        }
        files.sort_by(|one, other| one.name.cmp(&other.name));
        if errors.is_empty() { Ok(files) } else { Err(errors) }
    }
}
