//! Finds the commits that later messages say they revert.

use std::collections::BTreeSet;

use super::Checkout;

/// What a message reverts.
#[derive(Debug, PartialEq, Eq)]
enum Reverted<'a> {
    /// A hash or its start, as `git revert` writes it.
    Commit(&'a str),
    /// The number of a merge request, as GitLab's button writes it.
    MergeRequest(&'a str),
}

fn named(message: &str) -> Vec<Reverted<'_>> {
    let after = |words: &'static str, radix: u32| {
        message.split(words).skip(1).filter_map(move |it| it.split(|it: char| !it.is_digit(radix)).next())
    };
    let commits = after("This reverts commit ", 16).filter(|it| it.len() >= 7).map(Reverted::Commit);
    let requests = after("This reverts merge request !", 10).filter(|it| !it.is_empty());
    commits.chain(requests.map(Reverted::MergeRequest)).collect()
}

impl Checkout {
    /// Returns the commits that are reverted after `base`, up to HEAD. A revert that is reverted itself does not count.
    pub(crate) async fn reverts(&self, base: &str) -> Result<Vec<String>, String> {
        let Some(base) = self.resolve(base).await? else { return Ok(Vec::new()) };
        let log = self.log(&["-z", "--topo-order", "--format=%H %B", &format!("{base}..HEAD")]).await?;
        let (mut all, mut undone) = (Vec::new(), BTreeSet::new());
        for (commit, message) in log.split('\0').filter_map(|it| it.split_once(' ')) {
            for reverted in if undone.contains(commit) { Vec::new() } else { named(message) } {
                let hash = match reverted {
                    Reverted::Commit(hash) => hash.to_owned(),
                    Reverted::MergeRequest(number) => {
                        let pattern = format!("--grep=^See merge request [^ ]*!{number}[[:space:]]*$");
                        self.log(&["-1", "--format=%H", "--extended-regexp", &pattern, commit]).await?
                    }
                };
                if hash.is_empty() {
                    continue;
                }
                // The revert of a merge also takes back the reverts that were merged.
                if self.resolve(&format!("{hash}^")).await?.is_some() {
                    let brought = self.log(&["--format=%H", &format!("{hash}^..{hash}")]).await?;
                    undone.extend(brought.lines().map(str::to_owned));
                }
                all.push(hash);
            }
        }
        Ok(all)
    }

    async fn log(&self, arguments: &[&str]) -> Result<String, String> {
        let arguments = [&["log", "--no-show-signature"], arguments, &["--"]].concat();
        Ok(self.ask(async |git| git.ask(&arguments).await).await?.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::Reverted::{Commit, MergeRequest};

    #[test]
    fn a_message_names_commits_and_merge_requests() {
        for (message, expected) in [
            ("Revert\n\nThis reverts commit aaaaaaaa.", vec![Commit("aaaaaaaa")]),
            ("Revert\n\nThis reverts merge request !12\n", vec![MergeRequest("12")]),
            (
                "This reverts commit 1234567, and\nThis reverts commit 89abcde",
                vec![Commit("1234567"), Commit("89abcde")],
            ),
            ("This reverts commit added before. This reverts merge request !.", vec![]),
            ("See merge request team/fleet!12", vec![]),
        ] {
            assert_eq!(super::named(message), expected, "{message}");
        }
    }
}
