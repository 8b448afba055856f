//! Registries.

mod cached;
mod check;
mod triggers;

pub use cached::{CachedRegistry, REGISTRY, serving};
pub use check::*;
