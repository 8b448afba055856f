//! Runs Helm, kustomize and git within limits of time, output and memory, and stops their children with them.
//!
//! The caller describes each [`Failure`], because it knows the flags and the input.

pub mod git;

use std::io;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::{Child, Command};

/// What one call of a program may use.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// How long it may take.
    pub time: Duration,
    /// The most bytes on standard output, and the most on standard error.
    pub output: u64,
    /// The most bytes of memory. Only Linux enforces it.
    pub memory: Option<u64>,
}

/// Why a program gave no output. It has no `Debug`, because the errors of a program may quote secrets.
pub enum Failure {
    /// It is not on the `PATH`.
    Missing,
    /// It cannot be started, or its output or its exit status cannot be read.
    Io(io::Error),
    /// It has exceeded [`Limits::output`].
    TooMuchOutput,
    /// It has exceeded [`Limits::time`].
    TimedOut,
    /// The caller has interrupted it.
    Interrupted,
    /// It has ended without success.
    Exited {
        /// Its exit status.
        status: ExitStatus,
        /// Its standard error, unfiltered. See [`without_credentials`].
        errors: Vec<u8>,
    },
}

/// Returns what `command` prints, unless `interruption` comes first. The program has ended when this returns.
///
/// A limit, the interruption and dropping the future all kill the program with its children.
pub async fn run(
    command: &mut Command,
    limits: Limits,
    interruption: impl Future<Output = ()>,
) -> Result<Vec<u8>, Failure> {
    // In a group of its own it cannot ask at the terminal, and its children can be stopped with it.
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
    let mut group = command.spawn().map(Group).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => Failure::Missing,
        _ => Failure::Io(error),
    })?;
    #[cfg(target_os = "linux")]
    if let Some(bytes) = limits.memory {
        group.limit_memory(bytes);
    }
    let result = tokio::select! {
        biased;
        result = group.output(limits.output) => result,
        () = tokio::time::sleep(limits.time) => Err(Failure::TimedOut),
        () = interruption => Err(Failure::Interrupted),
    };
    group.kill();
    // The result already says why it has ended.
    let _ = group.0.wait().await;
    result
}

/// A process group, by its leader. It is killed when it is dropped.
struct Group(Child);

impl Group {
    /// Returns `None` once the leader has been awaited, because another process may then have its id.
    fn id(&self) -> Option<Pid> {
        Pid::from_raw(self.0.id()?.try_into().ok()?)
    }

    #[cfg(target_os = "linux")]
    fn limit_memory(&self, bytes: u64) {
        use rustix::process::{Resource, Rlimit, prlimit};
        if let Some(id) = self.id() {
            // It may have ended, or have a lower limit.
            let _ = prlimit(Some(id), Resource::Data, Rlimit { current: Some(bytes), maximum: Some(bytes) });
        }
    }

    async fn output(&mut self, limit: u64) -> Result<Vec<u8>, Failure> {
        let (stdout, stderr) = (self.0.stdout.take(), self.0.stderr.take());
        let (printed, errors) = tokio::try_join!(biased; read(stdout, limit), read(stderr, limit))?;
        let status = self.0.wait().await.map_err(Failure::Io)?;
        if status.success() { Ok(printed) } else { Err(Failure::Exited { status, errors }) }
    }

    fn kill(&self) {
        if let Some(id) = self.id() {
            // This fails only if it has ended meanwhile.
            let _ = kill_process_group(id, Signal::KILL);
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.kill();
    }
}

async fn read(pipe: Option<impl AsyncRead + Unpin>, limit: u64) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe {
        pipe.take(limit + 1).read_to_end(&mut bytes).await.map_err(Failure::Io)?;
    }
    if bytes.len() as u64 > limit { Err(Failure::TooMuchOutput) } else { Ok(bytes) }
}

/// Removes the user, the password and the query from an address such as `https://user:token@host/path?key=1`.
pub fn without_credentials(word: &str) -> String {
    let Some((scheme, rest)) = word.split_once("://") else { return word.to_owned() };
    let rest = rest.rsplit_once('@').map_or(rest, |(_, place)| place);
    format!("{scheme}://{}", rest.split('?').next().unwrap_or_default())
}

#[cfg(all(test, feature = "all-tests"))]
mod system {
    use std::future::{pending, ready};

    use super::*;

    const LIMITS: Limits = Limits { time: Duration::from_secs(60), output: 4, memory: None };

    async fn shell(script: &str, limits: Limits) -> Result<Vec<u8>, Failure> {
        run(Command::new("sh").args(["-c", script]), limits, pending()).await
    }

    #[tokio::test]
    async fn each_stream_may_reach_the_limit_but_not_exceed_it() {
        assert_eq!(shell("echo out; echo err >&2", LIMITS).await.ok(), Some(b"out\n".to_vec()));
        for script in ["echo more", "yes", "yes >&2"] {
            assert!(matches!(shell(script, LIMITS).await, Err(Failure::TooMuchOutput)), "{script}");
        }
    }

    #[tokio::test]
    async fn a_failure_names_its_cause() {
        let missing = run(&mut Command::new("no-such-program"), LIMITS, pending()).await;
        assert!(matches!(missing, Err(Failure::Missing)));
        let Err(Failure::Exited { status, errors }) = shell("echo no >&2; exit 3", LIMITS).await else {
            panic!("it has not exited")
        };
        assert_eq!((status.code(), errors), (Some(3), b"no\n".to_vec()));
        let late = shell("tail -f /dev/null", Limits { time: Duration::ZERO, ..LIMITS }).await;
        assert!(matches!(late, Err(Failure::TimedOut)));
        let interrupted = run(Command::new("tail").args(["-f", "/dev/null"]), LIMITS, ready(())).await;
        assert!(matches!(interrupted, Err(Failure::Interrupted)));
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_program_gets_its_memory_limit() {
        // The limit is set just after the start.
        let script = "until [ $(ulimit -d) = 65536 ]; do :; done";
        assert!(shell(script, Limits { memory: Some(64 << 20), ..LIMITS }).await.is_ok());
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn dropping_a_call_kills_the_children_of_the_program() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("pipe");
        assert!(run(Command::new("mkfifo").arg(&path), LIMITS, pending()).await.is_ok());
        let mut pipe = tokio::net::unix::pipe::OpenOptions::new().open_receiver(&path).unwrap();
        let script = format!("(echo; exec tail -f /dev/null) >'{}' & wait", path.display());
        tokio::select! {
            biased;
            _ = shell(&script, LIMITS) => panic!("it has ended by itself"),
            started = pipe.read_u8() => started.unwrap(),
        };
        // The pipe only closes when the child ends.
        tokio::time::timeout(LIMITS.time, pipe.read_to_end(&mut Vec::new())).await.unwrap().unwrap();
    }
}
