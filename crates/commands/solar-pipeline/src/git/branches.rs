//! The branches of a checkout's remote: as they are now, and as the clone has last seen them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use solar_process::git::Git;
use solar_process::{Failure, Limits};
use tokio_util::sync::CancellationToken;

use super::{Checkout, describe};

/// The limits for listing the branches. A run goes on without the answer, so a silent remote must not cost much.
const LISTING: Limits = Limits { time: Duration::from_secs(20), output: 64 << 20, memory: None };
/// The most branches that are compared or recorded.
const MAX_BRANCHES: usize = 20;
/// The variables in which CI systems name the branch of a detached HEAD.
const VARIABLES: [&str; 8] = [
    "CI_COMMIT_BRANCH",
    "GITHUB_REF",
    "BUILD_SOURCEBRANCH",
    "BITBUCKET_BRANCH",
    "BUILDKITE_BRANCH",
    "CIRCLE_BRANCH",
    "DRONE_BRANCH",
    "BRANCH_NAME",
];
const HEADS: &str = "refs/heads/";

/// The branches of one repository.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Branches {
    /// The last commit of each.
    pub tips: BTreeMap<String, String>,
    default: Option<String>,
}

impl Branches {
    /// Reads lines of the form of `git ls-remote --symref`. The names of the branches follow `prefix`.
    fn parse(listed: &str, prefix: &str) -> Self {
        let mut all = Self::default();
        for (value, name) in listed.lines().filter_map(|it| it.split_once('\t')) {
            match (value.strip_prefix("ref: "), name.strip_prefix(prefix)) {
                (Some(target), _) if name == "HEAD" => {
                    all.default = target.strip_prefix(prefix).map(Into::into);
                }
                (None, Some(name)) => drop(all.tips.insert(name.into(), value.into())),
                _ => {}
            }
        }
        all
    }

    /// Returns the branches that a pipeline may follow: its `own` one, or else the default one and those that had its last
    /// commit, or else any.
    pub fn followed(&self, own: Option<&String>, earlier: &BTreeSet<String>) -> Vec<&String> {
        let all = || self.tips.keys();
        let likely: [Vec<_>; 3] = [
            all().filter(|it| own == Some(*it)).collect(),
            all().filter(|it| self.default.as_ref() == Some(*it) || earlier.contains(*it)).collect(),
            all().take(MAX_BRANCHES).collect(),
        ];
        likely.into_iter().find(|it| !it.is_empty()).unwrap_or_default()
    }
}

fn unanswered(remote: &str, failure: Failure) -> String {
    format!("the remote {remote} cannot be asked: {}", describe(failure))
}

impl Checkout {
    /// Returns `origin`, or else the first remote.
    pub(crate) async fn remote(&self) -> Result<Option<String>, String> {
        let all = self.ask(async |git| git.ask(&["remote"]).await).await?.unwrap_or_default();
        Ok(all.lines().find(|it| *it == "origin").or_else(|| all.lines().next()).map(str::to_owned))
    }

    /// Returns the branch that is checked out, or else the one that the CI system names.
    pub(crate) async fn branch(&self) -> Result<Option<String>, String> {
        let attached = self.ask(async |git| git.ask(&["symbolic-ref", "--quiet", "HEAD"]).await).await?;
        let named =
            || VARIABLES.into_iter().filter_map(|it| std::env::var(it).ok()).find(|it| !it.is_empty());
        let name = attached.or_else(named).map(|it| it.strip_prefix(HEADS).unwrap_or(&it).to_owned());
        // Tags and pull requests are no branches.
        Ok(name.filter(|it| !it.starts_with("refs/")))
    }

    /// Returns the branches of `remote` as they were last fetched, or the clone's own branches for `None`.
    pub(crate) async fn seen_branches(&self, remote: Option<&str>) -> Result<Branches, String> {
        self.local_branches(remote, &[]).await
    }

    /// Returns the names of some [seen branches](Self::seen_branches) that contain HEAD.
    pub(crate) async fn branches_with_head(&self, remote: Option<&str>) -> Result<BTreeSet<String>, String> {
        let Branches { tips, default } = self.local_branches(remote, &["--contains=HEAD"]).await?;
        let own = self.branch().await?.filter(|it| tips.contains_key(it));
        Ok(own.into_iter().chain(default).chain(tips.into_keys()).take(MAX_BRANCHES).collect())
    }

    async fn local_branches(&self, remote: Option<&str>, filter: &[&str]) -> Result<Branches, String> {
        let prefix = remote.map_or_else(|| HEADS.to_owned(), |it| format!("refs/remotes/{it}/"));
        let format =
            "--format=%(if)%(symref)%(then)ref: %(symref)%09HEAD%(else)%(objectname)%09%(refname)%(end)";
        let arguments = [&["for-each-ref", format], filter, &[&prefix]].concat();
        let listed = self.ask(async |git| git.ask(&arguments).await).await?;
        Ok(Branches::parse(&listed.unwrap_or_default(), &prefix))
    }

    /// Asks `remote` for its branches.
    pub(crate) async fn present_branches(&self, remote: &str) -> Result<Branches, String> {
        let git = Git::at(&self.top).within(LISTING, CancellationToken::new());
        let listed = git.run(&["ls-remote", "--symref", "--", remote, "HEAD", "refs/heads/*"]).await;
        Ok(Branches::parse(&String::from_utf8_lossy(&listed.map_err(|it| unanswered(remote, it))?), HEADS))
    }

    /// Asks `remote` for its branches, and fetches the [followed](Branches::followed) ones. No ref of the clone changes.
    /// With `deepens`, a shallow clone gets its whole history.
    pub(crate) async fn fetch(
        &self,
        remote: &str,
        earlier: &BTreeSet<String>,
        deepens: bool,
    ) -> Result<Branches, String> {
        let (git, branches) = (Git::at(&self.top), self.present_branches(remote).await?);
        let deepens = deepens && self.is_shallow().await?;
        let mut missing = Vec::new();
        for name in branches.followed(self.branch().await?.as_ref(), earlier) {
            if deepens || self.resolve(&branches.tips[name]).await?.is_none() {
                missing.push(format!("{HEADS}{name}"));
            }
        }
        if !missing.is_empty() {
            let fetch = "fetch --quiet --refmap= --no-tags --no-prune --no-recurse-submodules --no-auto-gc --no-write-fetch-head";
            let flags = fetch.split(' ').chain(deepens.then_some("--unshallow")).chain(["--", remote]);
            git.run(&flags.chain(missing.iter().map(String::as_str)).collect::<Vec<_>>())
                .await
                .map_err(|it| unanswered(remote, it))?;
        }
        Ok(branches)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pipeline_follows_its_own_branch_or_else_the_likely_ones() {
        let tips = "1\tHEAD\n1\trefs/heads/main\n2\trefs/heads/env/prod\n3\trefs/heads/topic\n4\trefs/pull/1/refs/heads/x";
        for (default, own, earlier, expected) in [
            ("main", "topic", "main", "topic"),
            ("main", "unpushed", "", "main"),
            ("main", "", "env/prod deleted", "env/prod main"),
            ("unborn", "", "topic", "topic"),
            ("unborn", "", "", "env/prod main topic"),
        ] {
            let branches = Branches::parse(&format!("ref: refs/heads/{default}\tHEAD\n{tips}"), HEADS);
            let found = branches.followed(Some(&own.into()), &earlier.split(' ').map(Into::into).collect());
            assert_eq!(found, expected.split(' ').collect::<Vec<_>>(), "{default} {own} {earlier}");
        }
    }
}
