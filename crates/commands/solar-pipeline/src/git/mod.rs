//! Asks git about a checkout. It may fetch commits, but changes no branch and no file.

mod branches;
mod files;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use solar_core::rollout::source::MAX_SUBJECT;
use solar_process::git::{self, Git};
use solar_process::{Failure, without_credentials};

pub(crate) use self::branches::Branches;
pub(crate) use self::files::Edit;
pub use self::files::Tree;

/// Returns the first digits of a commit, for messages.
pub fn short(commit: &str) -> &str {
    commit.get(..solar_core::rollout::source::SHORT_COMMIT).unwrap_or(commit)
}

/// Returns why git has failed, without credentials.
fn describe(failure: Failure) -> String {
    match failure {
        Failure::Exited { errors, .. } => String::from_utf8_lossy(&errors)
            .split_whitespace()
            .map(without_credentials)
            .collect::<Vec<_>>()
            .join(" "),
        Failure::Missing => "`git` is not on the PATH".to_owned(),
        Failure::Io(error) => error.to_string(),
        Failure::TooMuchOutput | Failure::TimedOut | Failure::Interrupted => {
            "`git` has not finished".to_owned()
        }
    }
}

/// A git checkout.
#[derive(Clone, Debug)]
pub struct Checkout {
    /// Its top folder, without links.
    pub top: PathBuf,
}

impl Checkout {
    /// Returns the checkout in which `path` lies.
    pub fn around(path: &Path) -> Option<Self> {
        Some(Self { top: git::top(&path.canonicalize().ok()?)? })
    }

    /// Returns the answer of git to a `question`, or a sentence about its failure.
    async fn ask<T>(&self, question: impl AsyncFnOnce(&Git) -> Result<T, Failure>) -> Result<T, String> {
        let answer = question(&Git::at(&self.top)).await;
        answer.map_err(|it| format!("cannot read the checkout {}: {}", self.top.display(), describe(it)))
    }

    /// Returns the hash of the commit that `revision` names, if this clone has it.
    pub async fn resolve(&self, revision: &str) -> Result<Option<String>, String> {
        self.ask(async |git| git.resolve(revision).await).await
    }

    /// Returns whether `earlier` is `later`, or in its history. `None` if this clone lacks one of them. A shallow clone may wrongly
    /// say no.
    pub async fn contains(&self, later: &str, earlier: &str) -> Result<Option<bool>, String> {
        let (Some(later), Some(earlier)) = (self.resolve(later).await?, self.resolve(earlier).await?) else {
            return Ok(None);
        };
        let arguments = ["merge-base", "--is-ancestor", &earlier, &later];
        Ok(Some(self.ask(async |git| git.ask(&arguments).await).await?.is_some()))
    }

    /// Returns whether `later` takes the place of `earlier`: it has the same files, or a history without that commit. An empty
    /// commit does the first, and an amended or squashed one the second. A shallow clone only knows the first.
    pub(crate) async fn replaces(&self, later: &str, earlier: &str) -> Result<bool, String> {
        if self.contains(later, earlier).await? != Some(true) {
            return Ok(!self.is_shallow().await?);
        }
        let arguments = ["diff-tree", "--quiet", "-r", earlier, later, "--"];
        Ok(earlier != later && self.ask(async |git| git.ask(&arguments).await).await?.is_some())
    }

    /// Returns the files that differ between two commits.
    pub(crate) async fn changed_files(&self, old: &str, new: &str) -> Result<BTreeSet<String>, String> {
        let arguments = ["diff-tree", "-r", "--name-only", old, new, "--"];
        let names = self.ask(async |git| git.ask(&arguments).await).await?.unwrap_or_default();
        Ok(names.lines().map(str::to_owned).collect())
    }

    /// Returns whether the clone lacks older commits.
    pub async fn is_shallow(&self) -> Result<bool, String> {
        self.ask(Git::is_shallow).await
    }

    /// Returns the address of the remote `origin`, without credentials.
    pub(crate) async fn address(&self) -> Result<Option<String>, String> {
        self.ask(Git::origin).await
    }

    /// Returns the start of the subject of `commit`.
    pub(crate) async fn subject(&self, commit: &str) -> Result<String, String> {
        let log = ["log", "-1", "--no-show-signature", "--format=%s", commit, "--"];
        let subject = self.ask(async |git| git.ask(&log).await).await?.unwrap_or_default();
        Ok(subject.chars().take(MAX_SUBJECT).collect())
    }
}

/// Returns the same text for the addresses with SSH and with HTTPS of one repository.
pub(crate) fn repository(remote: &str) -> Option<String> {
    let address = git::public_address(remote)?.to_lowercase();
    let (host, path) = match address.split_once("://") {
        Some((_, rest)) => rest.split_once('/')?,
        None => address.split_once(':')?,
    };
    Some(format!("{}/{}", host.split(':').next()?, path.trim_matches('/').trim_end_matches(".git")))
}

#[cfg(test)]
mod tests {
    #[test]
    fn all_addresses_of_a_repository_are_one() {
        for remote in [
            "https://ci:token@git.example/Team/fleet.git",
            "git@git.example:team/fleet",
            "ssh://git@git.example:22/team/fleet/",
        ] {
            assert_eq!(super::repository(remote).as_deref(), Some("git.example/team/fleet"), "{remote}");
        }
    }
}
