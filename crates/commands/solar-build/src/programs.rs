//! Runs Helm, kustomize and git from blocking code, a few at a time, and describes their failures.

use std::path::Path;
use std::time::Duration;

use solar_process::git::Git;
use solar_process::{Failure as Cause, Limits, without_credentials};
use tokio::process::Command;
use tokio::runtime::Runtime;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::Unbuilt;

/// The most bytes that a program may print.
const MAX_OUTPUT: u64 = 64 << 20;
/// The most characters of a program's message that are shown.
const MAX_MESSAGE: usize = 800;

/// Why a program gave no output.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// It is not on the `PATH`.
    Missing,
    /// It could not start or finish here. The sentence names the program.
    Unfinished(String),
    /// It has failed at its work. The sentence names the program.
    Failed(String),
}

impl Failure {
    /// Returns the cause. `missing` is the sentence for a missing program.
    pub fn describe(self, missing: &str) -> Unbuilt {
        match self {
            Self::Missing => Unbuilt::OutOfReach(missing.to_owned()),
            Self::Unfinished(why) => Unbuilt::OutOfReach(why),
            Self::Failed(why) => Unbuilt::Faulty(why),
        }
    }
}

pub(crate) struct Programs {
    runtime: Runtime,
    timeout: Duration,
    cancel: CancellationToken,
    slots: Semaphore,
}

impl Programs {
    pub fn new(timeout: Duration, cancel: CancellationToken) -> Result<Self, String> {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.map_err(|error| format!("cannot start: {error}"))?;
        Ok(Self { runtime, timeout, cancel, slots: Semaphore::new(crate::parallel::width()) })
    }

    /// Returns what `command` prints. The program and its children have ended when it returns.
    pub fn run(&self, command: &mut Command) -> Result<Vec<u8>, Failure> {
        let name = command.as_std().get_program().display().to_string();
        // Helm and kustomize run git for remote dependencies.
        command.env("GIT_TERMINAL_PROMPT", "0");
        self.wait(&name, solar_process::run(command, self.limits(), self.cancel.cancelled()))
    }

    /// Returns git in `folder`, with the limits of all programs. [`Self::ask`] runs its calls.
    pub fn git(&self, folder: &Path) -> Git {
        Git::at(folder).within(self.limits(), self.cancel.clone())
    }

    /// Returns the result of a `call` of git, or a sentence about its failure.
    pub fn ask<T>(&self, call: impl Future<Output = Result<T, Cause>>) -> Result<T, String> {
        self.wait("git", call).map_err(|why| why.describe("`git` is not on the PATH").to_string())
    }

    fn limits(&self) -> Limits {
        Limits { time: self.timeout, output: MAX_OUTPUT, memory: None }
    }

    /// Runs a `call` of the program `name` once a slot is free.
    fn wait<T>(&self, name: &str, call: impl Future<Output = Result<T, Cause>>) -> Result<T, Failure> {
        let result = self.runtime.block_on(async {
            let _slot =
                self.cancel.run_until_cancelled(self.slots.acquire()).await.ok_or(Cause::Interrupted)?;
            call.await
        });
        result.map_err(|cause| self.failure(name, cause))
    }

    fn failure(&self, name: &str, cause: Cause) -> Failure {
        let unfinished = |why: String| Failure::Unfinished(format!("`{name}` {why}"));
        match cause {
            Cause::Missing => Failure::Missing,
            Cause::Io(error) => unfinished(format!("cannot be run: {error}")),
            Cause::TimedOut => {
                unfinished(format!("has not finished within {:?}, and was stopped (--timeout)", self.timeout))
            }
            Cause::Interrupted => unfinished("was interrupted".to_owned()),
            Cause::TooMuchOutput => {
                Failure::Failed(format!("`{name}` prints more than {} MiB", MAX_OUTPUT >> 20))
            }
            Cause::Exited { status, errors } => {
                let said = message(&String::from_utf8_lossy(&errors)).unwrap_or_else(|| status.to_string());
                Failure::Failed(format!("`{name}` has failed: {said}"))
            }
        }
    }
}

/// Returns a program's error in one line, without its warnings and without credentials in addresses.
fn message(errors: &str) -> Option<String> {
    let lines = errors.lines().filter(|line| !line.starts_with("# Warning") && !line.starts_with("WARNING"));
    let words = lines.flat_map(|line| line.trim_start_matches("Error: ").split_whitespace());
    let text: Vec<char> = words.map(without_credentials).collect::<Vec<_>>().join(" ").chars().collect();
    match text.len() {
        0 => None,
        1..=MAX_MESSAGE => Some(text.iter().collect()),
        // kustomize names the cause last, after each folder on the way to it.
        length => {
            let [start, end] =
                [&text[..MAX_MESSAGE / 4], &text[length - MAX_MESSAGE * 3 / 4..]].map(String::from_iter);
            Some(format!("{start} ... {end}"))
        }
    }
}

#[cfg(all(test, feature = "all-tests"))]
mod system {
    use super::*;

    fn shell(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    #[test]
    fn a_failure_has_the_message_of_the_program_without_credentials() {
        let programs = Programs::new(Duration::from_secs(60), CancellationToken::new()).unwrap();
        assert_eq!(programs.run(&mut shell("echo out; echo noise >&2")), Ok(b"out\n".to_vec()));
        assert_eq!(programs.run(&mut Command::new("no-such-program")), Err(Failure::Missing));
        for (script, expected) in [
            ("exit 3", "`sh` has failed: exit status: 3"),
            (
                "echo '# Warning: old' >&2; echo 'Error: no https://me:p/w@git.example/a?token=1 here' >&2; false",
                "`sh` has failed: no https://git.example/a here",
            ),
            ("yes", "`sh` prints more than 64 MiB"),
        ] {
            assert_eq!(programs.run(&mut shell(script)), Err(Failure::Failed(expected.to_owned())));
        }
    }

    #[test]
    fn a_program_that_hangs_is_stopped_and_none_starts_after_an_interruption() {
        let cancel = CancellationToken::new();
        let programs = Programs::new(Duration::from_millis(50), cancel.clone()).unwrap();
        let unfinished = |why: &str| Err(Failure::Unfinished(why.to_owned()));
        assert_eq!(
            programs.run(&mut shell("tail -f /dev/null & wait")),
            unfinished("`sh` has not finished within 50ms, and was stopped (--timeout)")
        );
        cancel.cancel();
        assert_eq!(programs.run(&mut shell("true")), unfinished("`sh` was interrupted"));
    }
}
