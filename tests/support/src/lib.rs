//! Helpers for the tests and benchmarks of the controller.
//!
//! Servers that do not need the controller are in `test-bed`, so that the tests of a library do not compile it.

#![allow(missing_docs, reason = "only tests use these items")]

pub mod availability;
pub mod components;
pub mod debug_pages;
pub mod fixtures;
pub mod fleet;
pub mod flux_objects;
pub mod program;
pub mod published;
pub mod recover;
pub mod repository;
pub mod scene;
pub mod signing;
mod simulation;
pub mod sops;
pub mod status_edits;
pub mod test_cluster;
pub mod writes;

pub use simulation::*;
