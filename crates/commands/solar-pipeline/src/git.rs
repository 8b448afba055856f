//! Asks git about the commits of a checkout. It never fetches or writes.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use solar_process::{Failure, Limits, without_credentials};
use tokio::process::Command;

const LIMITS: Limits = Limits { time: Duration::from_mins(2), output: 64 << 20, memory: None };

/// Returns the first digits of a commit, for messages.
pub fn short(commit: &str) -> &str {
    commit.get(..8).unwrap_or(commit)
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
        Some(Self { top: solar_build::top_of_checkout(&path.canonicalize().ok()?)? })
    }

    /// Returns what git prints, or `None` for the exit code 1, by which it says no.
    async fn bytes(&self, arguments: &[&str]) -> Result<Option<Vec<u8>>, String> {
        let mut command = Command::new("git");
        command
            .arg("--no-optional-locks")
            .args(arguments)
            .current_dir(&self.top)
            .env("GIT_TERMINAL_PROMPT", "0");
        let why = match solar_process::run(&mut command, LIMITS, std::future::pending()).await {
            Ok(printed) => return Ok(Some(printed)),
            Err(Failure::Exited { status, .. }) if status.code() == Some(1) => return Ok(None),
            Err(Failure::Exited { errors, .. }) => String::from_utf8_lossy(&errors)
                .split_whitespace()
                .map(without_credentials)
                .collect::<Vec<_>>()
                .join(" "),
            Err(Failure::Missing) => "`git` is not on the PATH".to_owned(),
            Err(Failure::Start(error) | Failure::Read(error) | Failure::Wait(error)) => error.to_string(),
            Err(Failure::TooMuchOutput | Failure::TimedOut | Failure::Interrupted) => {
                "`git` has not finished".to_owned()
            }
        };
        Err(format!("cannot read the checkout {}: {why}", self.top.display()))
    }

    async fn text(&self, arguments: &[&str]) -> Result<Option<String>, String> {
        Ok(self.bytes(arguments).await?.map(|it| String::from_utf8_lossy(&it).trim().to_owned()))
    }

    /// Returns the hash of the commit that `revision` names, if this clone has it.
    pub async fn resolve(&self, revision: &str) -> Result<Option<String>, String> {
        self.text(&[
            "rev-parse",
            "--quiet",
            "--verify",
            "--end-of-options",
            &format!("{revision}^{{commit}}"),
        ])
        .await
    }

    /// Returns whether `earlier` is `later`, or in its history. `None` if this clone lacks one of them. A shallow clone may wrongly
    /// say no.
    pub async fn contains(&self, later: &str, earlier: &str) -> Result<Option<bool>, String> {
        let (Some(later), Some(earlier)) = (self.resolve(later).await?, self.resolve(earlier).await?) else {
            return Ok(None);
        };
        Ok(Some(self.bytes(&["merge-base", "--is-ancestor", &earlier, &later]).await?.is_some()))
    }

    /// Returns whether the clone lacks older commits.
    pub async fn is_shallow(&self) -> Result<bool, String> {
        Ok(self.text(&["rev-parse", "--is-shallow-repository"]).await?.is_some_and(|it| it == "true"))
    }

    /// Returns whether a tracked file differs from HEAD.
    pub async fn has_edits(&self) -> Result<bool, String> {
        Ok(self
            .text(&["status", "--porcelain", "--untracked-files=no"])
            .await?
            .is_none_or(|it| !it.is_empty()))
    }

    /// Returns the files that git neither tracks nor ignores.
    pub(crate) async fn untracked(&self) -> Result<Vec<PathBuf>, String> {
        let listed =
            self.bytes(&["ls-files", "-z", "--others", "--exclude-standard"]).await?.unwrap_or_default();
        let paths = listed.split(|byte| *byte == 0).filter(|it| !it.is_empty());
        Ok(paths.map(|it| self.top.join(OsStr::from_bytes(it))).collect())
    }

    /// Returns the host and the path of the remote `origin`.
    pub(crate) async fn repository(&self) -> Result<Option<String>, String> {
        Ok(self.text(&["config", "--get", "remote.origin.url"]).await?.as_deref().and_then(repository))
    }

    /// Returns the commits that are reverted after `base`, up to HEAD.
    pub(crate) async fn reverts(&self, base: &str) -> Result<Vec<String>, String> {
        let Some(base) = self.resolve(base).await? else { return Ok(Vec::new()) };
        let range = format!("{base}..HEAD");
        let log = ["log", "-z", "--topo-order", "--no-show-signature", "--format=%H %B", &range, "--"];
        Ok(reverted(&self.text(&log).await?.unwrap_or_default()))
    }
}

/// Returns the same text for the addresses with SSH and with HTTPS of one repository.
fn repository(remote: &str) -> Option<String> {
    let address = solar_build::public_address(remote)?.to_lowercase();
    let (host, path) = match address.split_once("://") {
        Some((_, rest)) => rest.split_once('/')?,
        None => address.split_once(':')?,
    };
    Some(format!("{}/{}", host.split(':').next()?, path.trim_matches('/').trim_end_matches(".git")))
}

/// Returns the reverted commits in a log that has the hash and the message of each commit, the newest first.
fn reverted(log: &str) -> Vec<String> {
    let mut all: Vec<String> = Vec::new();
    for (commit, message) in log.split('\0').filter_map(|it| it.split_once(' ')) {
        if !all.iter().any(|it| commit.starts_with(it)) {
            let named = message.split("This reverts commit ").skip(1);
            let hashes = named.map(|it| it.chars().take_while(char::is_ascii_hexdigit).collect::<String>());
            all.extend(hashes.filter(|it| it.len() >= 7));
        }
    }
    all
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

    #[test]
    fn a_reverted_revert_does_not_count() {
        let revert = "bbbbbbbb Revert\n\nThis reverts commit aaaaaaaa.\0aaaaaaaa Add\0";
        assert_eq!(super::reverted(revert), ["aaaaaaaa"]);
        assert_eq!(
            super::reverted(&format!("cccccccc This reverts commit bbbbbbbb.\0{revert}")),
            ["bbbbbbbb"]
        );
    }
}
