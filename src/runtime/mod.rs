//! The process: threads, signals and leader election.

pub mod election;
pub mod threads;

pub use solar_terminal::signals;

/// Why a command or the process failed. It is only printed.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;
