//! A copy of the files of an earlier commit. The working tree, its index and the repository stay untouched.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use solar_process::git;
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

use crate::mirror::unwritable;
use crate::programs::Programs;
use crate::{Sources, defaults, root};

/// The files of a commit, in a folder that is removed when this is dropped.
#[derive(Debug)]
pub struct Commit {
    _folder: TempDir,
    /// The top of the checkout.
    checkout: PathBuf,
    /// The top of the copy.
    copy: PathBuf,
    /// The submodules whose commits are not at hand.
    pub(crate) absent: BTreeSet<PathBuf>,
    /// Whether the checkout is known to lack this commit in its history.
    pub is_ahead: bool,
}

/// Returns `path` without links, as far as it exists.
fn real(path: &Path) -> PathBuf {
    let path = root::join(&std::env::current_dir().unwrap_or_default(), path);
    let mut existing =
        path.ancestors().filter_map(|it| Some((it.canonicalize().ok()?, path.strip_prefix(it).ok()?)));
    existing.next().map_or_else(|| path.clone(), |(start, rest)| root::join(&start, rest))
}

impl Commit {
    /// Copies the commit `revision` of the checkout in which `path` lies, or lay.
    ///
    /// It blocks, and must not be called from an async task.
    pub fn copy(
        revision: &str,
        path: &Path,
        timeout: Duration,
        cancel: &CancellationToken,
    ) -> Result<Self, String> {
        let top =
            git::top(&real(path)).ok_or_else(|| format!("{} is not in a git checkout", path.display()))?;
        let programs = Programs::new(timeout, cancel.clone())?;
        let git = programs.git(&top);
        let is_shallow = programs.ask(git.is_shallow())?;
        let hash = programs.ask(git.resolve(revision)).ok().flatten().ok_or_else(|| {
            if is_shallow {
                format!(
                    "this clone is shallow, and lacks the commit {revision}: fetch that commit, or run `git fetch --unshallow`"
                )
            } else {
                format!("git knows no commit {revision}: check its name, or fetch it")
            }
        })?;
        let is_ahead = !is_shallow
            && programs
                .ask(git.run(&["rev-list", "-1", &hash, "^HEAD", "--"]))
                .is_ok_and(|it| !it.is_empty());

        let folder = tempfile::Builder::new().prefix("solar-plan-").tempdir().map_err(unwritable)?;
        let start = folder.path().canonicalize().map_err(unwritable)?;
        let (copy, mut absent) = (start.join("files"), BTreeSet::new());
        std::fs::create_dir(&copy).map_err(unwritable)?;
        extract(&programs, (&top, None, &hash), (&copy, &start.join("index")), &mut absent)?;
        Ok(Self { _folder: folder, checkout: top, copy, absent, is_ahead })
    }

    /// Returns the top of the copy.
    pub fn top(&self) -> &Path {
        &self.copy
    }

    /// Returns where the copy has `path`, or `None` if that lies outside the checkout.
    pub fn place_of(&self, path: &Path) -> Option<PathBuf> {
        real(path).strip_prefix(&self.checkout).ok().map(|inner| root::join(&self.copy, inner))
    }

    /// Returns the files of the copy that have objects of the controller's kinds, and that the working tree lacks.
    pub fn deleted_manifests(&self) -> Vec<PathBuf> {
        let all =
            Sources::list(std::slice::from_ref(&self.copy), true).map(|it| it.files).unwrap_or_default();
        let is_deleted =
            |path: &Path| path.strip_prefix(&self.copy).is_ok_and(|it| !self.checkout.join(it).exists());
        all.into_iter()
            .filter(|it| is_deleted(&it.path) && it.content().has_own_kinds && !defaults::is_in(it))
            .map(|it| it.path)
            .collect()
    }

    /// Rewrites the files of the copy that only kubectl accepts, such as one with a repeated key, as kubectl reads them.
    pub fn read_as_kubectl(&self) -> Result<(), String> {
        let all = Sources::list(std::slice::from_ref(&self.copy), true)?.files;
        // A link may lead out of the copy.
        for path in all.iter().map(|it| &it.path).filter(|it| !it.is_symlink()) {
            let text = solar_input::text(path).ok().and_then(|it| solar_input::as_kubectl_reads(&it));
            text.map_or(Ok(()), |it| std::fs::write(path, it)).map_err(unwritable)?;
        }
        Ok(())
    }

    /// Returns `message` without the temporary folder in its paths.
    pub fn shorten(&self, message: &str) -> String {
        message.replace(&format!("{}/", self.copy.display()), "")
    }
}

/// Returns where git keeps the submodule that `copy` has at `path`. It stays there if the submodule is moved or removed.
fn store_of(
    run: impl Fn(&[&OsStr]) -> Result<Vec<u8>, String>,
    copy: &Path,
    path: &OsStr,
) -> Option<PathBuf> {
    let file = copy.join(".gitmodules");
    let listed = run(&["config", "-z", "--list", "--file", file.to_str()?].map(OsStr::new)).ok()?;
    let (listed, end) = (String::from_utf8_lossy(&listed), format!(".path\n{}", path.to_str()?));
    let name = listed.split('\0').find_map(|entry| entry.strip_prefix("submodule.")?.strip_suffix(&end));
    // Such a name would lead into another repository.
    let name = name.filter(|it| it.split('/').all(|part| part != ".."))?;
    let store = run(&["rev-parse", "--git-path", &format!("modules/{name}")].map(OsStr::new)).ok()?;
    Some(OsStr::from_bytes(store.trim_ascii_end()).into())
}

/// Writes the commit `hash` of the repository at `top` into `copy`, with its submodules.
///
/// `store` is the git directory of a submodule that is no longer checked out there.
fn extract(
    programs: &Programs,
    (top, store, hash): (&Path, Option<&Path>, &str),
    (copy, index): (&Path, &Path),
    absent: &mut BTreeSet<PathBuf>,
) -> Result<(), String> {
    let place = store
        .map(|it| vec!["--git-dir".as_ref(), it.as_os_str(), "--work-tree=.".as_ref()])
        .unwrap_or_default();
    let whole = ["-c", "core.sparseCheckout=false", "-c", "core.splitIndex=false"].map(OsStr::new);
    let git = programs.git(top).with_index(index);
    let run = |arguments: &[&OsStr]| programs.ask(git.run(&[&whole[..], &place, arguments].concat()));
    let mut prefix = OsString::from("--prefix=");
    prefix.extend([copy.as_os_str(), "/".as_ref()]);
    run(&["read-tree", hash].map(OsStr::new))?;
    run(&["checkout-index".as_ref(), "--all".as_ref(), &prefix])?;
    let listed = run(&["ls-files", "-z", "--stage"].map(OsStr::new))?;
    for line in listed.split(|byte| *byte == 0).filter_map(|line| line.strip_prefix(b"160000 ")) {
        let Some(tab) = line.iter().position(|byte| *byte == b'\t') else { continue };
        let (fields, path) = (String::from_utf8_lossy(&line[..tab]), OsStr::from_bytes(&line[tab + 1..]));
        let (inner, hash) = (top.join(path), fields.split(' ').next().unwrap_or_default());
        let to = (&*copy.join(path), &*index.with_added_extension("submodule"));
        let is_copied = inner.join(".git").exists()
            && extract(programs, (&inner, None, hash), to, absent).is_ok()
            || store_of(run, copy, path).is_some_and(|store| {
                extract(programs, (to.0, Some(&top.join(store)), hash), to, absent).is_ok()
            });
        if !is_copied {
            absent.insert(copy.join(path));
        }
    }
    Ok(())
}
