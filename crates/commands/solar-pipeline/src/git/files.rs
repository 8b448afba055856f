//! The files of a checkout: which differ from HEAD, and which have a text.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use solar_process::Failure;

use super::Checkout;

/// How many words one call of `git grep` gets.
const MAX_WORDS: usize = 500;

/// A path that git reports as different from HEAD, or as neither tracked nor ignored.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Edit {
    pub path: PathBuf,
    /// The hash of its content in HEAD, or `None` if it is untracked.
    pub committed: Option<String>,
}

/// Which files are searched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tree {
    /// Those of HEAD, even if a sparse checkout lacks them.
    Commit,
    /// Those on the disk that git tracks. They stand for the next commit.
    Tracked,
    /// Those on the disk that git does not ignore.
    Disk,
}

/// Reads an entry of `git status --porcelain=v2`. Also returns its field for submodules, such as `SC.U`.
fn entry<'a>(top: &Path, line: &'a [u8]) -> Option<(Edit, &'a [u8])> {
    let count = match line.first()? {
        b'1' => 9,
        b'u' => 11,
        b'?' => 2,
        _ => return None,
    };
    let fields: Vec<_> = line.splitn(count, |byte| *byte == b' ').collect();
    let (path, fields) = fields.split_last()?;
    let committed = fields.get(6).map(|it| String::from_utf8_lossy(it).into_owned());
    Some((
        Edit { path: top.join(OsStr::from_bytes(path)), committed },
        fields.get(2).copied().unwrap_or_default(),
    ))
}

impl Checkout {
    /// Returns the first edit that `counts`, also within submodules. A new mode is no edit.
    pub(crate) async fn find_edit(
        &self,
        counts: &(dyn Fn(&Edit) -> bool + Sync),
    ) -> Result<Option<PathBuf>, String> {
        let status = "-c core.fileMode=false status -z --porcelain=v2 --no-renames --untracked-files=all --ignore-submodules=none";
        let listed = self.ask(async |git| git.run(&status.split(' ').collect::<Vec<_>>()).await).await?;
        for (edit, submodule) in listed.split(|byte| *byte == 0).filter_map(|it| entry(&self.top, it)) {
            let inner = Self { top: edit.path.clone() };
            let found = if submodule.starts_with(b"S")
                && edit.path.join(".git").exists()
                && inner.resolve("HEAD").await? == edit.committed
            {
                Box::pin(inner.find_edit(counts)).await?
            } else {
                (counts(&edit) && !self.is_as_committed(&edit).await?).then_some(edit.path)
            };
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// git reports a file with the very bytes of the commit, if `.gitattributes` now asks for other line ends.
    async fn is_as_committed(&self, Edit { path, committed }: &Edit) -> Result<bool, String> {
        let Some(committed) = committed.as_ref().filter(|_| path.is_file() && !path.is_symlink()) else {
            return Ok(false);
        };
        let arguments = ["hash-object".as_ref(), "--no-filters".as_ref(), path.as_os_str()];
        Ok(self.ask(async |git| git.run(&arguments).await).await?.trim_ascii() == committed.as_bytes())
    }

    /// Returns the text files that have one of the `words`, from the top.
    pub(crate) async fn files_with(&self, words: &[&str], tree: Tree) -> Result<BTreeSet<PathBuf>, String> {
        let (place, prefix): (&[&str], &[u8]) = match tree {
            Tree::Commit => (&["--recurse-submodules", "HEAD", "--"], b"HEAD:"),
            Tree::Tracked => (&["--recurse-submodules"], b""),
            Tree::Disk => (&["--no-recurse-submodules", "--untracked"], b""),
        };
        let mut found = BTreeSet::new();
        for words in words.chunks(MAX_WORDS) {
            let mut arguments = vec!["grep", "-z", "--files-with-matches", "--fixed-strings", "--no-color"];
            arguments.extend(words.iter().flat_map(|it| ["-e", it]).chain(place.iter().copied()));
            let listed = self.ask(async |git| match git.run(&arguments).await {
                Err(Failure::Exited { status, .. }) if status.code() == Some(1) => Ok(Vec::new()),
                listed => listed,
            });
            let listed = listed.await?;
            let names = listed.split(|byte| *byte == 0).filter_map(|it| it.strip_prefix(prefix));
            found.extend(names.filter(|it| !it.is_empty()).map(|it| PathBuf::from(OsStr::from_bytes(it))));
        }
        Ok(found)
    }

    /// Returns the text of `file`, which is a path from the top. `None` if it is no text.
    pub(crate) async fn text(&self, file: &Path) -> Result<Option<String>, String> {
        let path = self.top.join(file);
        if path.exists() {
            return Ok(solar_input::text(&path).ok());
        }
        let name = format!("HEAD:{}", file.display());
        let bytes = self.ask(async |git| git.run(&["cat-file", "blob", &name]).await).await?;
        Ok(solar_input::decode(&bytes).ok())
    }

    /// Returns whether the commit `base` lacks `file`. Says yes if git cannot tell.
    pub(crate) async fn has_added(&self, base: &str, file: &Path) -> Result<bool, String> {
        let Some(base) = self.resolve(base).await? else { return Ok(true) };
        let name = format!("{base}:{}", file.display());
        Ok(self.ask(async |git| git.ask(&["rev-parse", "--quiet", "--verify", &name]).await).await?.is_none())
    }

    /// Returns whether the step from `base` to `tree` adds the content of `file`, or removes it from any file. Says yes if git
    /// cannot tell. An edit on the disk only counts once it is staged.
    pub(crate) async fn has_touched(&self, base: &str, tree: Tree, file: &Path) -> Result<bool, String> {
        let name = format!("{}:{}", if tree == Tree::Commit { "HEAD" } else { "" }, file.display());
        let hash = self.ask(async |git| git.ask(&["rev-parse", "--quiet", "--verify", &name]).await).await?;
        let Some((hash, base)) = hash.zip(self.resolve(base).await?) else { return Ok(true) };
        let arguments: &[&str] = match tree {
            Tree::Commit => &["diff-tree", "-r", "--no-renames", &base, "HEAD", "--"],
            Tree::Tracked | Tree::Disk => &["diff-index", "--cached", "--no-renames", &base, "--"],
        };
        Ok(self.ask(async |git| git.ask(arguments).await).await?.is_none_or(|it| it.contains(&hash)))
    }
}
