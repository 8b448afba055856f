//! Asks git about the checkout of a plan.

use std::collections::BTreeSet;
use std::path::Path;

use solar_pipeline::git::Checkout;
use solar_process::git::{self, Git};
use tokio::runtime::Runtime;

use super::backlog::History;

/// The most commits that are searched for the beginning of a pause.
const MAX_COMMITS: usize = 5_000;

/// The checkout with the files, and the commit with their earlier state. It blocks, and must not be used from an async task.
pub(super) struct Comparison<'a> {
    pub checkout: Checkout,
    pub revision: &'a str,
    pub runtime: Runtime,
}

impl<'a> Comparison<'a> {
    /// `path` lies in the checkout, or lay there.
    pub fn new(revision: &'a str, path: &Path) -> Option<Self> {
        let top =
            git::top(&std::path::absolute(path).ok()?.ancestors().find_map(|it| it.canonicalize().ok())?)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
        Some(Self { checkout: Checkout { top }, revision, runtime })
    }

    /// Returns what git prints, or nothing if it fails.
    pub fn ask(&self, arguments: &[&str]) -> String {
        self.runtime.block_on(Git::at(&self.checkout.top).ask(arguments)).ok().flatten().unwrap_or_default()
    }

    /// Returns the history of the earlier commit. A commit that edits a line with `paused` counts as a switch.
    pub fn history(&self) -> History {
        let log = |options: &[&str]| {
            let start = ["log", "--first-parent", "--no-show-signature", "--no-patch", "--format=%H"];
            self.ask(&[&start[..], options, &["--"]].concat())
        };
        let commits = log(&[&format!("--max-count={}", MAX_COMMITS + 1), "--end-of-options", self.revision]);
        let commits: Vec<_> = commits.lines().map(str::to_owned).collect();
        let Some(newest) = commits.first() else { return History::default() };
        let range = commits.get(MAX_COMMITS).map_or_else(|| newest.clone(), |it| format!("{it}..{newest}"));
        let switches = log(&["-m", "--no-textconv", "-Gpaused", &range]);
        let switches: BTreeSet<_> = switches.lines().collect();
        History {
            switches: (0..commits.len()).filter(|it| switches.contains(&*commits[*it])).collect(),
            commits,
        }
    }
}
