//! Releases.

mod cached;
mod decide;
mod tally;
pub(crate) mod triggers;

pub use cached::{CachedRelease, RELEASE};
pub use decide::{Resolved, resolve, status};
pub(crate) use tally::is_refused;
pub use tally::{Tally, Verdict, Verdicts, WARM_UP, debounce, tally};
