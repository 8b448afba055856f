//! The decisions about packages that need their files, as plain synchronous functions.
//!
//! `solar_core::package_revision` has those that only need the cached objects, so that crate does not depend on `krm`. Both
//! are internal parts of the program, and may change in any release.

pub mod files;
pub mod outcome;
