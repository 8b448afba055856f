//! Builds folders in the same way for a plan and for `build`.

use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use solar_build::{Access, BuildResult, Commit, Options, Outputs, Sources};
use solar_terminal::progress::Progress;
use tokio_util::sync::CancellationToken;

/// How to read the folders and values files of Releases.
#[derive(Clone, Copy)]
pub struct Builder<'a> {
    /// See [`Options::root`].
    pub root: Option<&'a Path>,
    /// How long one call of a program may take.
    pub timeout: Duration,
    /// How to reach the dependencies of charts.
    pub access: Access<'a>,
}

/// Where the sources of a build lie, and what they may be.
#[derive(Clone, Copy, Default)]
pub struct Place<'a> {
    /// It takes the place of `--root`.
    pub root: Option<&'a Path>,
    /// See [`Options::commit`].
    pub commit: Option<&'a Commit>,
    /// See [`Options::outputs`].
    pub outputs: Option<&'a Outputs>,
    /// See [`Options::namespace`].
    pub namespace: Option<&'a str>,
    /// See [`Options::output`].
    pub output: Option<&'a Path>,
    /// See [`Options::may_be_empty`].
    pub may_be_empty: bool,
}

impl Builder<'_> {
    /// Builds all charts, with a line of progress on a terminal.
    pub fn build(
        &self,
        sources: &Sources,
        Place { root, commit, outputs, namespace, output, may_be_empty }: Place<'_>,
        cancel: &CancellationToken,
    ) -> BuildResult {
        let line = OnceLock::new();
        let progress =
            |done: usize, all| line.get_or_init(|| Progress::counting("Building", all)).count(done);
        let options = Options {
            root: root.or(self.root),
            commit,
            outputs,
            may_be_empty,
            namespace,
            output,
            timeout: self.timeout,
            cancel,
            progress: &progress,
        };
        let outcome = solar_build::build(sources, &options, self.access);
        line.get().iter().for_each(|line| line.finish());
        outcome
    }
}
