//! Releases.

mod cached;
mod counts;
mod decide;
pub(crate) mod held;
pub mod shorthand;
pub(crate) mod triggers;
pub mod versions;

pub use cached::{CachedRelease, RELEASE};
pub use counts::{WARM_UP, debounce};
pub use decide::{Resolved, resolve, status};
