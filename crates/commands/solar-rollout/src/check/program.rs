//! Runs the command of a check. Its output goes straight to the job's log.

use std::ffi::{OsStr, OsString};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use solar_api::{CheckReference, CheckResult};
use solar_core::naming::object::ObjectName;
use tokio::process::{Child, Command};

use super::TestResult;
use super::turn::{Halt, stop};

/// How long a command may clean up after SIGTERM.
const GRACE: Duration = Duration::from_secs(5);

/// A command. Its arguments may contain secrets, so they are neither printed nor recorded.
pub struct Program {
    command: Command,
    /// It outlives the future of [`Self::run`], so that [`Self::end`] can stop it.
    child: Option<Child>,
}

impl Program {
    /// Prepares the command, without starting it.
    pub fn new(program: &OsStr, arguments: &[OsString]) -> Self {
        let mut command = Command::new(program);
        // In a group of its own, its children can be stopped with it.
        command.args(arguments).stdin(Stdio::null()).process_group(0).kill_on_drop(true);
        Self { command, child: None }
    }

    pub(super) async fn run(
        &mut self,
        release: &ObjectName,
        check: &CheckReference,
    ) -> Result<TestResult, Halt> {
        self.command
            .env("SOLAR_CHECK_RELEASE", release.to_string())
            .env("SOLAR_CHECK_REVISION", &check.revision)
            .env("SOLAR_CHECK_STAGE", &check.stage);
        let child = self
            .command
            .spawn()
            .or_else(|error| stop(format!("the command after `--` cannot start: {error}")))?;
        let status = self.child.insert(child).wait().await;
        verdict(status.or_else(|error| stop(format!("the exit code of the command is unknown: {error}")))?)
    }

    /// Stops the command and its children, if it still runs.
    pub(super) async fn end(&mut self) {
        let Some(child) = &mut self.child else { return };
        let Some(group) = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)) else { return };
        for signal in [Signal::TERM, Signal::KILL] {
            // This only fails if all of them have ended.
            let _ = kill_process_group(group, signal);
            let _ = tokio::time::timeout(GRACE, child.wait()).await;
        }
    }
}

fn verdict(status: ExitStatus) -> Result<TestResult, Halt> {
    let found = |result, code| Ok(TestResult { result, message: format!("The command exited with {code}") });
    match status.code() {
        Some(0) => found(CheckResult::Passed, 0),
        Some(code @ ..126) => found(CheckResult::Failed, code),
        Some(code) => stop(format!(
            "the command exited with {code}, as a shell does if a program cannot start or is killed"
        )),
        None => stop(format!("the command was killed ({status})")),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;

    #[test]
    fn only_a_command_that_has_run_to_its_end_has_a_result() {
        let (passed, failed) = (Some(CheckResult::Passed), Some(CheckResult::Failed));
        for (code, signal, expected) in
            [(0, 0, passed), (1, 0, failed), (125, 0, failed), (126, 0, None), (137, 0, None), (0, 9, None)]
        {
            let found = verdict(ExitStatus::from_raw(code * 256 + signal));
            assert_eq!(found.ok().map(|it| it.result), expected, "{code} {signal}");
        }
    }
}
