//! Runs git in a checkout. No call asks at the terminal, takes a lock that it does not need, or runs without a time limit.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::process::Command;
use tokio_util::sync::CancellationToken;

use crate::{Failure, Limits, without_credentials};

const LIMITS: Limits = Limits { time: Duration::from_mins(2), output: 64 << 20, memory: None };

/// git, in one folder.
#[derive(Clone, Debug)]
pub struct Git {
    folder: PathBuf,
    limits: Limits,
    cancel: CancellationToken,
    index: Option<PathBuf>,
}

impl Git {
    /// Runs git in `folder`. Each call may take two minutes.
    pub fn at(folder: &Path) -> Self {
        Self { folder: folder.to_owned(), limits: LIMITS, cancel: CancellationToken::new(), index: None }
    }

    /// Uses other `limits` for each call, and stops it when `cancel` is cancelled.
    pub fn within(self, limits: Limits, cancel: CancellationToken) -> Self {
        Self { limits, cancel, ..self }
    }

    /// Uses the file `index` instead of the index of the checkout.
    pub fn with_index(self, index: &Path) -> Self {
        Self { index: Some(index.to_owned()), ..self }
    }

    /// Returns what git prints.
    pub async fn run(&self, arguments: &[impl AsRef<OsStr>]) -> Result<Vec<u8>, Failure> {
        let mut command = Command::new("git");
        command.arg("--no-optional-locks").args(arguments).current_dir(&self.folder);
        command
            .env("GIT_TERMINAL_PROMPT", "0")
            .envs(self.index.iter().map(|index| ("GIT_INDEX_FILE", index)));
        // ssh and Git Credential Manager have prompts of their own. A CI system may answer them with its own program.
        for (name, value) in
            [("SSH_ASKPASS", "false"), ("SSH_ASKPASS_REQUIRE", "force"), ("GCM_INTERACTIVE", "never")]
        {
            command.envs(std::env::var_os(name).is_none().then_some((name, value)));
        }
        crate::run(&mut command, self.limits, self.cancel.cancelled()).await
    }

    /// Returns what git prints as trimmed text, or `None` for the exit code 1, by which it says no.
    pub async fn ask(&self, arguments: &[&str]) -> Result<Option<String>, Failure> {
        match self.run(arguments).await {
            Ok(printed) => Ok(Some(String::from_utf8_lossy(&printed).trim().to_owned())),
            Err(Failure::Exited { status, .. }) if status.code() == Some(1) => Ok(None),
            Err(failure) => Err(failure),
        }
    }

    /// Returns the hash of the commit that `revision` names, if this clone has it.
    pub async fn resolve(&self, revision: &str) -> Result<Option<String>, Failure> {
        self.ask(&["rev-parse", "--quiet", "--verify", "--end-of-options", &format!("{revision}^{{commit}}")])
            .await
    }

    /// Returns whether the clone lacks older commits.
    pub async fn is_shallow(&self) -> Result<bool, Failure> {
        Ok(self.ask(&["rev-parse", "--is-shallow-repository"]).await?.is_some_and(|it| it == "true"))
    }

    /// Returns whether a tracked file differs from HEAD.
    pub async fn has_edits(&self) -> Result<bool, Failure> {
        Ok(self
            .ask(&["status", "--porcelain", "--untracked-files=no"])
            .await?
            .is_none_or(|it| !it.is_empty()))
    }

    /// Returns the hash of HEAD, or `None` if there is no commit. The hash ends in `-dirty` unless git confirms that no tracked
    /// file differs.
    pub async fn head(&self) -> Result<Option<String>, Failure> {
        let Some(hash) = self.resolve("HEAD").await? else { return Ok(None) };
        Ok(Some(if matches!(self.has_edits().await, Ok(false)) { hash } else { hash + "-dirty" }))
    }

    /// Returns the address of the remote `origin` without its credentials, unless it is a path on this machine.
    pub async fn origin(&self) -> Result<Option<String>, Failure> {
        Ok(self.ask(&["config", "--get", "remote.origin.url"]).await?.as_deref().and_then(public_address))
    }
}

/// Returns the top folder of the checkout in which `path` lies.
pub fn top(path: &Path) -> Option<PathBuf> {
    path.ancestors().find(|folder| folder.join(".git").exists()).map(Path::to_owned)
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
