//! Registries.

mod cached;
mod check;
mod signing;
mod triggers;

pub use cached::{CachedRegistry, REGISTRY, pull_secrets, serving};
pub use check::*;
pub use signing::{SIGNING_SECRET_INTERVAL, SigningSecret};
