//! Releases.

mod cached;
mod decide;
mod tally;
pub(crate) mod triggers;

pub use cached::{CachedRelease, RELEASE};
pub use decide::{Resolved, resolve, status};
pub use tally::{Tally, Verdict, Verdicts, WARM_UP, debounce, tally};
pub(crate) use tally::{bindings, changed_targets, is_refused};
