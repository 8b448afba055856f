//! The process: threads, signals and leader election.

pub mod election;
pub mod signals;
pub mod threads;

/// Why a command or the process failed. It is only printed.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;
