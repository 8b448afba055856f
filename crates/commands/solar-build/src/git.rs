//! What git knows about the checkout.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use solar_api::names::{SOURCE_COMMIT_ANNOTATION, SOURCE_REPOSITORY_ANNOTATION, SOURCE_SUBJECT_ANNOTATION};
use solar_process::without_credentials;
use tokio::process::Command;

use crate::programs::Programs;

/// The most characters of a commit's subject that are recorded.
const MAX_SUBJECT: usize = 200;

pub(crate) struct Checkout {
    pub top: PathBuf,
    /// The files and folders that git ignores.
    pub ignored: BTreeSet<PathBuf>,
    /// The files and submodules of the commit that are not checked out.
    pub absent: BTreeSet<PathBuf>,
    /// The annotations that name the commit. A repository without commits has none.
    pub annotations: Vec<(&'static str, String)>,
}

/// Returns the top folder of the checkout in which `path` lies.
pub fn top(path: &Path) -> Option<PathBuf> {
    path.ancestors().find(|folder| folder.join(".git").exists()).map(Path::to_owned)
}

/// Returns whether `folder` lies in a checkout that does not track its file `name`.
pub(crate) fn is_untracked(programs: &Programs, folder: &Path, name: &str) -> bool {
    let mut command = Command::new("git");
    command
        .args(["--no-optional-locks", "ls-files", "--others", "--exclude-standard", name])
        .current_dir(folder);
    top(folder).is_some() && programs.run(&mut command).is_ok_and(|it| !it.is_empty())
}

impl Checkout {
    /// Fails if git cannot say what it ignores, because such files often contain passwords.
    pub fn read(top: PathBuf, programs: &Programs) -> Result<Self, String> {
        let git = |arguments: &[&str]| {
            let mut command = Command::new("git");
            programs.run(
                command
                    .args(["--no-optional-locks", "--literal-pathspecs"])
                    .args(arguments)
                    .current_dir(&top),
            )
        };
        let text =
            |arguments: &[&str]| git(arguments).ok().map(|it| String::from_utf8_lossy(&it).trim().to_owned());
        let list = |flags: &[&str]| {
            git(&[&["ls-files", "-z"], flags].concat()).map_err(|why| {
                format!(
                    "cannot list the files of git in {}: {}",
                    top.display(),
                    why.describe("`git` is not on the PATH")
                )
            })
        };
        let listed = list(&["--others", "--ignored", "--exclude-standard", "--directory"])?;
        let paths = listed.split(|byte| *byte == 0).filter(|path| !path.is_empty());
        let ignored = paths.map(|path| top.join(OsStr::from_bytes(path))).collect();
        let absent = list(&["-t", "--stage"])?
            .split(|byte| *byte == 0)
            .filter_map(|line| absent(&top, line))
            .collect();

        let mut annotations = Vec::new();
        if let Some(head) = text(&["log", "-1", "--no-show-signature", "--format=%H %s"]) {
            let (commit, subject) = head.split_once(' ').unwrap_or((&head, ""));
            let is_clean =
                text(&["status", "--porcelain", "--untracked-files=no"]).is_some_and(|it| it.is_empty());
            annotations.push((
                SOURCE_COMMIT_ANNOTATION,
                format!("{commit}{}", if is_clean { "" } else { "-dirty" }),
            ));
            annotations.push((SOURCE_SUBJECT_ANNOTATION, subject.chars().take(MAX_SUBJECT).collect()));
            let address = text(&["config", "--get", "remote.origin.url"]).and_then(|it| public_address(&it));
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

/// Returns the address of a remote without its credentials, or `None` for a path on this machine.
pub fn public_address(remote: &str) -> Option<String> {
    if remote.contains("://") {
        return (!remote.starts_with("file:")).then(|| without_credentials(remote));
    }
    // The form of scp: USER@HOST:PATH.
    let place = remote.rsplit_once('@').map_or(remote, |(_, place)| place);
    place.split_once(':').filter(|(host, _)| !host.contains('/')).map(|_| place.to_owned())
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_address_has_no_credentials_and_is_no_local_path() {
        for (remote, expected) in [
            ("https://git.example/team/fleet.git", Some("https://git.example/team/fleet.git")),
            ("https://ci:s3@cret@git.example/fleet?token=s3", Some("https://git.example/fleet")),
            ("ssh://git@git.example:22/fleet", Some("ssh://git.example:22/fleet")),
            ("git@git.example:team/fleet.git", Some("git.example:team/fleet.git")),
            ("file:///home/a/fleet", None),
            ("../fleet", None),
        ] {
            assert_eq!(super::public_address(remote).as_deref(), expected, "{remote}");
        }
    }
}
