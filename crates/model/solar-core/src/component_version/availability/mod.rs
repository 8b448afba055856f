//! Checks whether the component descriptor of a ComponentVersion exists in its registry.
//!
//! [`subject`] finds the descriptor's address and [`next`] decides the actor's next step. [`judge`] turns the result of
//! a check into the condition `Available`. [`next_time`](crate::time::schedule::next_time) schedules the checks, and
//! [`Turns`] decides which one starts next.

mod subject;
mod table;
mod turns;
mod version;

use std::time::Duration;

use jiff::Timestamp;

use crate::time::moment::Moment;

pub(crate) use subject::{DESCRIPTORS, split};
pub use subject::{Subject, subject};
pub use table::{AvailabilityFinding, Judged, judge};
pub use turns::{Lane, Turn, Turns};
pub use version::{AvailabilityStep, Checked, Memory, next};

/// Options for availability checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AvailabilityOptions {
    /// The interval between checks of a version.
    pub interval: Duration,
    /// How long a descriptor must be missing before the condition becomes False.
    pub grace: Duration,
}

/// The current time by both clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// Monotonic time.
    pub moment: Moment,
    /// When this process began to lead. It has not seen anything that happened before.
    pub began: Moment,
    /// Wall time, with fractions of a second.
    pub wall: Timestamp,
}
