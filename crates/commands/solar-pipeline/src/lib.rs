//! The jobs of a pipeline: [`apply`] stores a commit's objects, [`wait`] follows them onto the clusters, and [`check`] tests a stage.
//!
//! `apply` and `wait` only share what the management cluster stores: the [`record`] of a set, and a [`stamp`] on each object. So
//! they can run on different machines, and either can be repeated.
//!
//! This crate is an internal part of the program, and may change in any release.

pub mod apply;
pub mod check;
pub mod effect;
pub mod fields;
pub mod git;
pub mod interim;
mod orders;
pub mod record;
pub mod stamp;
pub mod version;
pub mod wait;
