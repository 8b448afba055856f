//! Why an object is not ready, and what to do.
//!
//! [`explain`] follows an object through its references to a typed [`Cause`], [`phase::Phase`] says how much it matters, and
//! [`advice`] what to do. [`triage`] ranks all that needs attention in a fleet. A [`Snapshot`] has the objects of a command, and builds their [`Tree`]. `status`, `trace`, `debug` and
//! `ui` all print these results, so they cannot disagree. Nothing here reads a clock, a socket or a file.

pub mod advice;
mod branches;
mod cause;
pub mod commits;
mod explain;
mod finding;
pub mod fleet;
pub mod grid;
pub mod lines;
mod links;
pub mod names;
pub mod phase;
mod published;
mod references;
pub mod releases;
mod scope;
mod snapshot;
pub mod standing;
mod tree;
pub mod triage;

pub use cause::{Cause, Explanation, Object, Step};
pub use explain::{Facts, STATUS_NOT_WRITTEN, UNWRITTEN_FOR, Unwritten, explain};
pub use finding::ObjectFinding;
pub use links::Link;
pub use references::referred;
pub use scope::Scope;
pub use snapshot::{DELIVERIES, Gap, Notice, OBSTACLES, Query, Snapshot};
pub use solar_core::reporting::escape;
pub use tree::{Node, Tree};

/// The cause in the report of a cluster that lacks the kinds of Flux.
pub const NO_FLUX: &str = "Flux is not installed, or is older than 2.6";
