//! The decisions about packages that need their files, as plain synchronous functions.
//!
//! `solar_core::package_revision` has the decisions that only need cached objects, so `solar-core` does not depend on
//! `krm`.

pub mod chart;
pub mod files;
pub mod outcome;
