//! A package in memory.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

/// A folder with this file is a package.
pub const KPTFILE: &str = "Kptfile";

/// Why a path is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PathError {
    /// The path is empty or names a folder.
    #[error("`{0}` does not name a file")]
    NotAFile(String),
    /// The path is outside the package.
    #[error("`{0}` is outside the package")]
    Outside(String),
    /// The path contains a NUL character.
    #[error("the path {0:?} contains a NUL character")]
    Nul(String),
}

/// The files of a package, including its subpackages.
///
/// Paths are relative to the package and normalised: separated by `/`, without `.` and `..`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Package {
    files: BTreeMap<String, Vec<u8>>,
}

impl Package {
    /// Creates an empty package.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds or replaces a file.
    pub fn insert(&mut self, path: &str, content: impl Into<Vec<u8>>) -> Result<(), PathError> {
        self.files.insert(clean_path(path)?, content.into());
        Ok(())
    }

    /// Adds or replaces a file with a normalised path.
    pub(crate) fn put(&mut self, path: String, content: impl Into<Vec<u8>>) {
        self.files.insert(path, content.into());
    }

    /// Removes a file and returns its content.
    pub fn remove(&mut self, path: &str) -> Option<Vec<u8>> {
        self.files.remove(path)
    }

    /// Returns the content of a file.
    pub fn get(&self, path: &str) -> Option<&[u8]> {
        self.files.get(path).map(Vec::as_slice)
    }

    /// Returns the content of a file, if it is valid UTF-8.
    pub fn text(&self, path: &str) -> Option<&str> {
        self.get(path).and_then(|content| std::str::from_utf8(content).ok())
    }

    /// Returns whether the file exists.
    pub fn contains(&self, path: &str) -> bool {
        self.files.contains_key(path)
    }

    /// Returns whether `path` is a folder with files.
    pub fn is_folder(&self, path: &str) -> bool {
        let prefix = format!("{path}/");
        self.files.range(prefix.clone()..).next().is_some_and(|(name, _)| name.starts_with(&prefix))
    }

    /// Returns all files, ordered by path.
    pub fn files(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.files.iter().map(|(path, content)| (path.as_str(), content.as_slice()))
    }

    /// Returns the files in a folder and its subfolders. `""` is the root.
    pub(crate) fn files_in<'p>(
        &'p self,
        folder: &str,
    ) -> impl Iterator<Item = (&'p str, &'p [u8])> + use<'p> {
        let prefix = join(folder, "");
        (self.files.range(prefix.clone()..))
            .take_while(move |(path, _)| path.starts_with(&prefix))
            .map(|(path, content)| (path.as_str(), content.as_slice()))
    }

    /// Returns the folders with a Kptfile. The root is `""`.
    pub fn package_folders(&self) -> BTreeSet<&str> {
        self.files
            .keys()
            .filter_map(|path| match path.strip_suffix(KPTFILE)? {
                "" => Some(""),
                folder => folder.strip_suffix('/'),
            })
            .collect()
    }
}

/// Normalises a path: removes `.`, `..`, empty elements and a leading `/`.
///
/// As in kpt, absolute paths are relative to the package.
pub fn clean_path(path: &str) -> Result<String, PathError> {
    if path.contains('\0') {
        return Err(PathError::Nul(path.to_owned()));
    }
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." if parts.pop().is_some() || path.starts_with('/') => {}
            ".." => return Err(PathError::Outside(path.to_owned())),
            part => parts.push(part),
        }
    }
    if parts.is_empty() || path.ends_with('/') {
        return Err(PathError::NotAFile(path.to_owned()));
    }
    Ok(parts.join("/"))
}

/// Compares paths element by element, in the order of a directory walk.
pub(crate) fn walk_order(left: &str, right: &str) -> Ordering {
    left.split('/').cmp(right.split('/'))
}

/// Joins a folder and a relative path. The root folder is `""`.
pub(crate) fn join(folder: &str, path: &str) -> String {
    if folder.is_empty() { path.to_owned() } else { format!("{folder}/{path}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_normalised_or_rejected() {
        for (path, expected) in [
            ("a.yaml", Ok("a.yaml")),
            ("./a//b/../c.yaml", Ok("a/c.yaml")),
            ("/etc/passwd", Ok("etc/passwd")),
            ("/../etc/passwd", Ok("etc/passwd")),
            ("../a.yaml", Err(PathError::Outside("../a.yaml".into()))),
            ("a/../../b.yaml", Err(PathError::Outside("a/../../b.yaml".into()))),
            ("a\0b", Err(PathError::Nul("a\0b".into()))),
            ("", Err(PathError::NotAFile(String::new()))),
            ("a/", Err(PathError::NotAFile("a/".into()))),
        ] {
            assert_eq!(clean_path(path), expected.map(str::to_owned), "{path:?}");
        }
    }

    #[test]
    fn a_folder_with_a_kptfile_is_a_package() {
        let mut package = Package::new();
        for path in ["Kptfile", "a/Kptfile", "a/b/c/Kptfile", "d/x.yaml", "d/NotAKptfile"] {
            package.insert(path, "").unwrap();
        }
        assert_eq!(package.package_folders().into_iter().collect::<Vec<_>>(), ["", "a", "a/b/c"]);
        assert!(package.is_folder("a/b") && !package.is_folder("d/x.yaml") && !package.is_folder("e"));
    }
}
