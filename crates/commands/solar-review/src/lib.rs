//! Renders workloads with the user's Helm, and shows how their objects differ.
//!
//! The caller describes each workload that changes on a Target as a [`Job`]. [`review`] asks the caller for their charts,
//! renders each distinct input, and groups the Targets by their differences. This crate contacts no registry and no cluster.

mod cases;
mod chart;
mod claims;
mod configuration;
mod danger;
mod difference;
mod edited;
mod faults;
mod gains;
mod generated;
pub mod helm;
mod job;
mod listed;
pub mod moving_in;
mod neighbours;
mod objects;
pub mod patches;
mod private;
mod program;
mod readers;
mod render;
mod review;
mod secrets;
mod shared;
mod summary;
pub mod text;
mod upgrade;

pub use self::chart::{Chart, Charts, Gap};
pub use self::difference::{Effect, Hunk, ObjectChange};
pub use self::faults::Faults;
pub use self::job::{Address, Job, Resident, Setup, Side, Stage, Stay};
pub use self::review::{Options, review};
pub use self::summary::{Group, Review};
