//! Components.

mod cached;
pub mod from_git;
pub mod package;
mod triggers;

pub use cached::CachedComponent;
