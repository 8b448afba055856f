//! Registries.

mod cached;
mod check;
mod triggers;

pub use cached::{CachedRegistry, REGISTRY, pull_secrets, serving};
pub use check::*;
