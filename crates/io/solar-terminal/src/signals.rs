//! The signals that stop the process.

use std::io;

use tokio::signal::unix::{self, Signal, SignalKind};

/// A signal that stops the process, with the exit code that shells report for a process killed by it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ended {
    /// SIGINT, sent by Ctrl-C.
    Interrupt = 130,
    /// SIGTERM, sent by the kubelet.
    Terminate = 143,
}

/// Receives SIGINT and SIGTERM. Signals that arrive between two calls of [`Signals::next`] are kept.
#[derive(Debug)]
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    /// Takes over both signals: they no longer kill the process. Needs a tokio runtime.
    ///
    /// # Errors
    /// If the system refuses the handlers.
    pub fn listen() -> io::Result<Self> {
        Ok(Self {
            interrupt: unix::signal(SignalKind::interrupt())?,
            terminate: unix::signal(SignalKind::terminate())?,
        })
    }

    /// Waits for the next signal. Dropping the future loses none.
    pub async fn next(&mut self) -> Ended {
        tokio::select! {
            biased;
            _ = self.terminate.recv() => Ended::Terminate,
            _ = self.interrupt.recv() => Ended::Interrupt,
        }
    }

    /// Exits immediately at the next signal.
    pub async fn exit_at_next(mut self) {
        let ended = self.next().await;
        eprintln!("received a second signal: exiting immediately");
        std::process::exit(ended as i32);
    }
}
