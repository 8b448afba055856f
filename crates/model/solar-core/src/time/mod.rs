//! Time, retries, periodic checks and leader election.

pub mod duration;
pub mod interruption;
pub mod lease;
pub mod moment;
pub mod retry;
pub mod schedule;
