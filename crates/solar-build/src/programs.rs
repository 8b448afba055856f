//! Runs Helm, kustomize and git within limits.

use std::io;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::{Child, Command};
use tokio::runtime::Runtime;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

/// The most bytes that a program may print.
const MAX_OUTPUT: u64 = 64 << 20;
/// The most characters of a program's message that are shown.
const MAX_MESSAGE: usize = 800;

/// Why a program gave no output.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// It is not on the `PATH`.
    Missing,
    /// Any other cause, as a sentence that names the program.
    Other(String),
}

impl Failure {
    /// Returns the sentence, which is `missing` for a missing program.
    pub fn describe(self, missing: &str) -> String {
        match self {
            Self::Missing => missing.to_owned(),
            Self::Other(why) => why,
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
        let failure = |why: String| Failure::Other(format!("`{name}` {why}"));
        let interrupted = || failure("was interrupted".to_owned());
        // In a group of its own it cannot ask at the terminal, and its children can be stopped with it.
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
        command.env("GIT_TERMINAL_PROMPT", "0");
        self.runtime.block_on(async {
            let _slot =
                self.cancel.run_until_cancelled(self.slots.acquire()).await.ok_or_else(interrupted)?;
            let mut child = command.spawn().map_err(|error| match error.kind() {
                io::ErrorKind::NotFound => Failure::Missing,
                _ => failure(format!("cannot be run: {error}")),
            })?;
            let ended = tokio::time::timeout(self.timeout, output(&mut child));
            let result = match self.cancel.run_until_cancelled(ended).await {
                None => Err(interrupted()),
                Some(Err(_)) => Err(failure(format!(
                    "has not finished within {:?}, and was stopped (--timeout)",
                    self.timeout
                ))),
                Some(Ok(result)) => result.map_err(failure),
            };
            stop(&mut child).await;
            result
        })
    }
}

async fn output(child: &mut Child) -> Result<Vec<u8>, String> {
    let (printed, errors) = tokio::try_join!(biased; read(child.stdout.take()), read(child.stderr.take()))?;
    let status = child.wait().await.map_err(|error| format!("cannot be awaited: {error}"))?;
    if status.success() {
        return Ok(printed);
    }
    Err(format!(
        "has failed: {}",
        message(&String::from_utf8_lossy(&errors)).unwrap_or_else(|| status.to_string())
    ))
}

async fn read(pipe: Option<impl AsyncRead + Unpin>) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe {
        pipe.take(MAX_OUTPUT + 1)
            .read_to_end(&mut bytes)
            .await
            .map_err(|error| format!("cannot be read: {error}"))?;
    }
    if bytes.len() as u64 > MAX_OUTPUT {
        return Err(format!("prints more than {} MiB", MAX_OUTPUT >> 20));
    }
    Ok(bytes)
}

/// Kills a program that still runs, with its children.
async fn stop(child: &mut Child) {
    if let Some(group) = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)) {
        // Both fail only if it has ended meanwhile.
        let _ = kill_process_group(group, Signal::KILL);
        let _ = child.wait().await;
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

/// Removes the user, the password and the query from an address such as `https://user:token@host/path?key=1`.
pub(crate) fn without_credentials(word: &str) -> String {
    let Some((scheme, rest)) = word.split_once("://") else { return word.to_owned() };
    let rest = rest.rsplit_once('@').map_or(rest, |(_, place)| place);
    format!("{scheme}://{}", rest.split('?').next().unwrap_or_default())
}

#[cfg(test)]
mod tests {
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
            assert_eq!(programs.run(&mut shell(script)), Err(Failure::Other(expected.to_owned())));
        }
    }

    #[test]
    fn a_program_that_hangs_is_stopped_and_none_starts_after_an_interruption() {
        let cancel = CancellationToken::new();
        let programs = Programs::new(Duration::from_millis(50), cancel.clone()).unwrap();
        let said = programs.run(&mut shell("tail -f /dev/null & wait")).unwrap_err().describe("");
        assert_eq!(said, "`sh` has not finished within 50ms, and was stopped (--timeout)");
        cancel.cancel();
        assert_eq!(programs.run(&mut shell("true")).unwrap_err().describe(""), "`sh` was interrupted");
    }
}
