//! What the commands of `solar-controller` share with `solar-page`, `solar-plan` and `solar-transfer`.
//!
//! This crate is internal, so its items can change with any release.

pub mod access;
pub mod certificates;
pub mod cluster;
pub mod commits;
pub mod diff;
pub mod doctor;
pub mod interruption;
pub mod program;
pub mod rollout;
pub mod signals;
pub mod terminal;
