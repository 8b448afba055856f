//! Why an object is not ready, and what to do.
//!
//! [`explain`] follows an object through its references to a typed [`Cause`]. The commands `status`, `trace` and `debug`
//! all print its result, so they cannot disagree. Nothing here reads a clock, a socket or a file.
//!
//! Like `solar-core`, whose types it takes, this crate is an internal part of the program, and may change in any release.

pub mod advice;
mod cause;
pub use solar_core::escape;
mod explain;
pub mod fleet;
mod references;

pub use cause::{Cause, Explanation, Object, Step};
pub use explain::{Facts, STATUS_NOT_WRITTEN, UNWRITTEN_FOR, Unwritten, explain, named_artifacts};
pub use references::referred;
