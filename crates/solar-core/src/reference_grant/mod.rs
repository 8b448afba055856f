//! ReferenceGrants.

mod cached;
pub mod limits;
mod triggers;

pub use cached::CachedGrant;
