//! Components.

mod cached;
pub mod package;
mod triggers;

pub use cached::CachedComponent;
