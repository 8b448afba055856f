//! What git knows about the checkout.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use solar_api::names::{SOURCE_COMMIT_ANNOTATION, SOURCE_REPOSITORY_ANNOTATION, SOURCE_SUBJECT_ANNOTATION};
use solar_core::rollout::source::MAX_SUBJECT;
use solar_process::git;

use crate::programs::Programs;

/// The state of a checkout's files when a build starts.
pub(crate) struct WorkTree {
    pub top: PathBuf,
    /// The files and folders that git ignores.
    pub ignored: BTreeSet<PathBuf>,
    /// The files and submodules of the commit that are not checked out.
    pub absent: BTreeSet<PathBuf>,
    /// The annotations that name the commit. A repository without commits has none.
    pub annotations: Vec<(&'static str, String)>,
}

/// Returns whether `folder` lies in a checkout that does not track its file `name`.
pub(crate) fn is_untracked(programs: &Programs, folder: &Path, name: &str) -> bool {
    let others = ["ls-files", "--others", "--exclude-standard", name];
    git::top(folder).is_some()
        && programs.ask(programs.git(folder).run(&others)).is_ok_and(|it| !it.is_empty())
}

impl WorkTree {
    /// Fails if git cannot say what it ignores, because such files often contain passwords.
    pub fn read(top: PathBuf, programs: &Programs) -> Result<Self, String> {
        let git = programs.git(&top);
        let list = |flags: &[&str]| {
            let listed = programs.ask(git.run(&[&["ls-files", "-z"], flags].concat()));
            listed.map_err(|why| format!("cannot list the files of git in {}: {why}", top.display()))
        };
        let listed = list(&["--others", "--ignored", "--exclude-standard", "--directory"])?;
        let paths = listed.split(|byte| *byte == 0).filter(|path| !path.is_empty());
        let ignored = paths.map(|path| top.join(OsStr::from_bytes(path))).collect();
        let absent = list(&["-t", "--stage"])?
            .split(|byte| *byte == 0)
            .filter_map(|line| absent(&top, line))
            .collect();

        let mut annotations = Vec::new();
        if let Ok(Some(commit)) = programs.ask(git.head()) {
            let subject =
                programs.ask(git.ask(&["log", "-1", "--no-show-signature", "--format=%H %s"])).ok().flatten();
            let subject =
                subject.as_deref().and_then(|it| it.split_once(' ')).map_or("", |(_, subject)| subject);
            annotations.push((SOURCE_COMMIT_ANNOTATION, commit));
            annotations.push((SOURCE_SUBJECT_ANNOTATION, subject.chars().take(MAX_SUBJECT).collect()));
            let address = programs.ask(git.origin()).ok().flatten();
            annotations.extend(address.map(|address| (SOURCE_REPOSITORY_ANNOTATION, address)));
        }
        Ok(Self { top, ignored, absent, annotations })
    }
}

/// Returns the path in a line `TAG MODE HASH STAGE<tab>PATH` of `git ls-files`, if a sparse checkout has left it out, or if it
/// is a submodule that was not fetched.
fn absent(top: &Path, line: &[u8]) -> Option<PathBuf> {
    let (fields, path) = line.split_at(line.iter().position(|byte| *byte == b'\t')?);
    let path = top.join(OsStr::from_bytes(&path[1..]));
    let is_sparse = fields.starts_with(b"S ") && !path.exists();
    let is_submodule = fields.get(2..).is_some_and(|rest| rest.starts_with(b"160000"));
    (is_sparse || is_submodule && !path.join(".git").exists()).then_some(path)
}
