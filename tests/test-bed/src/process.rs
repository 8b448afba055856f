//! Starts and stops programs.

use std::ffi::OsString;
use std::fs::{self, File};
use std::net::TcpListener;
use std::ops::Range;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStderr, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use tokio::net::TcpSocket;

use crate::guardian;

/// The maximum time to start or stop a program on a busy machine.
pub const DEADLINE: Duration = Duration::from_mins(2);

/// Sends a signal to the process `pid`. With [`Signal::STOP`] for a child, it returns when all its threads have stopped.
///
/// # Panics
/// If there is no such process.
pub fn signal(pid: u32, signal: Signal) {
    send(pid, signal).expect("a running process");
}

fn send(pid: u32, signal: Signal) -> rustix::io::Result<()> {
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw).expect("a process number");
    kill_process(pid, signal)?;
    if signal == Signal::STOP {
        // The threads run on until one of them takes the signal, which can be late on a busy machine.
        let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        // This fails only for a process that is no child of ours.
        rustix::io::retry_on_intr(|| waitid(WaitId::Pid(pid), options)).ok();
    }
    Ok(())
}

/// Returns the pause between two polls after `waited`. It grows, so that a long wait leaves the CPU to the other tests.
pub fn poll_interval(waited: Duration) -> Duration {
    (waited / 8).clamp(Duration::from_millis(20), Duration::from_millis(300))
}

/// Polls until `reached` returns `true`.
///
/// # Errors
/// After [`DEADLINE`]. The error contains `what`.
pub fn wait_until(what: &str, mut reached: impl FnMut() -> bool) -> Result<(), String> {
    let began = Instant::now();
    while !reached() {
        if began.elapsed() > DEADLINE {
            return Err(format!("not within {} s: {what}", DEADLINE.as_secs()));
        }
        thread::sleep(poll_interval(began.elapsed()));
    }
    Ok(())
}

/// Returns a free port on 127.0.0.1. While this process runs, no other call returns it, even in another test program.
///
/// The port is below the range for outgoing connections, so a restarted server finds it free.
pub fn free_port() -> u16 {
    static BLOCKS: Mutex<Vec<PortBlock>> = Mutex::new(Vec::new());
    let mut blocks = BLOCKS.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        if let Some(port) = blocks.last_mut().and_then(|block| block.unused.find(|port| is_free(*port))) {
            return port;
        }
        blocks.push(PortBlock::reserve());
    }
}

/// Consecutive ports that belong to this process.
struct PortBlock {
    /// Listens on the first port. Unlike a lock file, this also excludes programs with another user or temporary folder.
    _lock: TcpListener,
    unused: Range<u16>,
}

impl PortBlock {
    fn reserve() -> Self {
        const FIRST: u16 = 20_000;
        const SIZE: u16 = 100;
        const COUNT: u16 = 120;
        // Programs start at different blocks, because the clients of an earlier program may still be running.
        let offset = u16::try_from(std::process::id() % u32::from(COUNT)).expect("small");
        let reserved = (0..COUNT).find_map(|number| {
            let first = FIRST + (offset + number) % COUNT * SIZE;
            let lock = TcpListener::bind(("127.0.0.1", first)).ok()?;
            Some(Self { _lock: lock, unused: (first + 1)..(first + SIZE) })
        });
        reserved.expect("a free block of ports")
    }
}

/// It binds, and does not listen. A child that another thread is starting holds a copy of the socket for a moment, and a listener
/// would then pass for the server.
fn is_free(port: u16) -> bool {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_reuseaddr(true).and_then(|()| socket.bind(([127, 0, 0, 1], port).into())).is_ok()
}

/// A child process that is killed when it is dropped, and also if the test process is killed.
#[derive(Debug)]
pub struct Guarded(Child);

impl Guarded {
    /// Starts `command` in its own process group.
    ///
    /// # Panics
    /// If it cannot be started.
    pub fn spawn(command: &mut Command) -> Self {
        let child = command.process_group(0).spawn();
        let child = child.unwrap_or_else(|error| panic!("{}: {error}", command.get_program().display()));
        guardian::watch(child.id());
        Self(child)
    }

    /// Returns the PID.
    pub fn id(&self) -> u32 {
        self.0.id()
    }

    /// Returns the exit status if the process has ended.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        let ended = self.0.try_wait().expect("a child of this process");
        if ended.is_some() {
            guardian::forget(self.id());
        }
        ended
    }

    /// Waits for the process to end.
    ///
    /// # Panics
    /// If it has not ended within [`DEADLINE`].
    pub fn wait(&mut self) -> ExitStatus {
        let mut ended = None;
        wait_until("the program has ended", || {
            ended = self.ended();
            ended.is_some()
        })
        .unwrap_or_else(|late| panic!("{late}"));
        ended.expect("it has ended")
    }

    /// Sends a signal as [`signal`] does, unless the process has ended.
    pub fn signal(&mut self, signal: Signal) {
        if self.ended().is_none() {
            // The process may have ended meanwhile, which makes no difference.
            send(self.id(), signal).ok();
        }
    }

    /// Takes the piped standard output.
    pub fn stdout(&mut self) -> Option<ChildStdout> {
        self.0.stdout.take()
    }

    /// Takes the piped standard error.
    pub fn stderr(&mut self) -> Option<ChildStderr> {
        self.0.stderr.take()
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
        guardian::forget(self.id());
    }
}

/// A program with arguments and a log. It can be started and stopped repeatedly.
#[derive(Debug)]
pub struct Process {
    program: PathBuf,
    arguments: Vec<OsString>,
    variables: Vec<(OsString, OsString)>,
    log: PathBuf,
    child: Mutex<Option<Guarded>>,
}

impl Process {
    /// Creates a process without starting it. Its output goes to `log`.
    pub fn new(program: &Path, log: &Path) -> Self {
        Self {
            program: program.to_owned(),
            arguments: Vec::new(),
            variables: Vec::new(),
            log: log.to_owned(),
            child: Mutex::new(None),
        }
    }

    /// Adds arguments.
    pub fn args<A: Into<OsString>>(mut self, arguments: impl IntoIterator<Item = A>) -> Self {
        self.arguments.extend(arguments.into_iter().map(Into::into));
        self
    }

    /// Adds an environment variable.
    pub fn env(mut self, name: &str, value: impl Into<OsString>) -> Self {
        self.variables.push((name.into(), value.into()));
        self
    }

    /// Starts the program if it is not running. Output is appended to the log.
    pub fn start(&self) {
        if self.is_running() {
            return;
        }
        let log = File::options().create(true).append(true).open(&self.log).expect("a log file");
        let mut command = Command::new(&self.program);
        command
            .args(&self.arguments)
            .envs(self.variables.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a second handle"))
            .stderr(log);
        let child = Guarded::spawn(&mut command);
        *self.lock() = Some(child);
    }

    /// Starts the program and waits until `ready` returns `true`.
    ///
    /// # Panics
    /// If the program ends before, or is not ready within [`DEADLINE`]. The message contains the end of the log.
    pub fn start_until(&self, mut ready: impl FnMut() -> bool) {
        self.start();
        let mut ended = false;
        let outcome = wait_until("it is ready", || {
            ended = !self.is_running();
            ended || ready()
        });
        let program = self.program.display();
        match outcome {
            Err(late) => panic!("{program}: {late}\n{}", self.log_end()),
            Ok(()) if ended => panic!("{program} ended\n{}", self.log_end()),
            Ok(()) => {}
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Guarded>> {
        self.child.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the program is running.
    pub fn is_running(&self) -> bool {
        let mut child = self.lock();
        let running = child.as_mut().is_some_and(|child| child.ended().is_none());
        if !running {
            *child = None;
        }
        running
    }

    /// Sends a signal if the program is running.
    pub fn signal(&self, signal: Signal) {
        if let Some(child) = self.lock().as_mut() {
            child.signal(signal);
        }
    }

    /// Terminates the program. Kills it after [`DEADLINE`].
    pub fn stop(&self) {
        self.signal(Signal::TERM);
        wait_until("it has ended", || !self.is_running()).ok();
        self.kill();
    }

    /// Kills the program and waits for its end.
    pub fn kill(&self) {
        drop(self.lock().take());
    }

    /// Suspends the program (SIGSTOP) until [`Self::resume`].
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Resumes a suspended program.
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    /// Returns the PID if the program is running.
    pub fn id(&self) -> Option<u32> {
        self.lock().as_ref().map(Guarded::id)
    }

    /// Returns the complete log since the first start.
    pub fn log(&self) -> String {
        fs::read(&self.log).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default()
    }

    fn log_end(&self) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}
