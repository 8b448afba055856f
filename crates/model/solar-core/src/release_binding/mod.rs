//! ReleaseBindings.

mod cached;
mod decide;
mod triggers;

pub use cached::{CachedReleaseBinding, RELEASE_BINDING};
pub use decide::conditions;
