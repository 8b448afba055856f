//! A temporary stand-in for a folder, in which single files can be replaced while all relative paths keep working.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::{fs, io};

use tempfile::TempDir;

/// It has a link to each entry of the original, except on the way to the replaced files. The original is never written to.
pub(crate) struct Mirror {
    original: PathBuf,
    /// The stand-in, without links.
    pub top: PathBuf,
    _temporary: TempDir,
}

impl Mirror {
    pub fn of(original: &Path) -> Result<Self, String> {
        let make = || {
            let temporary = solar_input::write::private_folder("solar-draft-")?;
            let top = temporary.path().canonicalize()?.join("top");
            open(&top, original)?;
            Ok(Self { original: original.to_owned(), top, _temporary: temporary })
        };
        make().map_err(unwritable)
    }

    /// Returns the place that stands for `path`.
    pub fn place(&self, path: &Path) -> Result<PathBuf, String> {
        let inner = path.strip_prefix(&self.original).ok();
        let inner = inner.filter(|it| it.iter().all(|part| part != ".."));
        inner.map(|it| self.top.join(it)).ok_or_else(|| format!("{} lies outside the root", path.display()))
    }

    /// Gives the stand-in for `file` this `text`.
    pub fn put(&self, file: &Path, text: &str) -> Result<(), String> {
        let place = self.place(file)?;
        let folders = place.ancestors().zip(file.ancestors()).skip(1).take_while(|it| it.0 != self.top);
        let write = || {
            for (own, original) in folders.collect::<Vec<_>>().into_iter().rev() {
                unlink(own)?;
                if !own.exists() {
                    open(own, original)?;
                }
            }
            unlink(&place)?;
            fs::write(&place, text)
        };
        write().map_err(unwritable)
    }

    /// Replaces the stand-in with its original in a `message`.
    pub fn translate(&self, message: &str) -> String {
        message.replace(&*self.top.to_string_lossy(), self.original.to_string_lossy().trim_end_matches('/'))
    }
}

pub(crate) fn unwritable(error: io::Error) -> String {
    format!("cannot write temporary files: {error}")
}

fn unlink(path: &Path) -> io::Result<()> {
    if path.is_symlink() { fs::remove_file(path) } else { Ok(()) }
}

/// Creates the folder `own` with links to the entries of `original`, which need not exist.
fn open(own: &Path, original: &Path) -> io::Result<()> {
    fs::create_dir(own)?;
    let entries = fs::read_dir(original).into_iter().flatten().flatten();
    entries
        .filter(|it| it.file_name() != ".git")
        .try_for_each(|it| symlink(it.path(), own.join(it.file_name())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replaced_file_has_its_neighbours_and_leaves_the_original_alone() {
        let original = tempfile::tempdir().unwrap();
        let at = |path: &str| original.path().join(path);
        fs::create_dir_all(at("a/b")).unwrap();
        for file in ["a/b/old", "a/other"] {
            fs::write(at(file), "original").unwrap();
        }
        let mirror = Mirror::of(original.path()).unwrap();
        for file in ["a/b/old", "a/new/file"] {
            mirror.put(&at(file), "draft").unwrap();
        }
        assert!(mirror.put(&at("../outside"), "draft").is_err());
        let read = |file: &str| fs::read_to_string(mirror.top.join(file)).unwrap();
        assert_eq!(["a/b/old", "a/new/file", "a/new/../other"].map(read), ["draft", "draft", "original"]);
        drop(mirror);
        assert_eq!(fs::read_to_string(at("a/b/old")).unwrap(), "original");
        assert!(!at("a/new").exists());
    }
}
