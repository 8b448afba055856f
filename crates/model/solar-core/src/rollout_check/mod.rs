//! RolloutChecks: the results of tests and reviews, which gate stages and Targets.
//!
//! | file | contains |
//! | --- | --- |
//! | `cached` | the cached part of a check, and the actors that a change affects |
//! | `gate` | which checks are needed, and which of them have not passed |
//! | `records` | what the status of a Release says about checks, and which ones to delete |

mod cached;
mod gate;
mod records;

pub use cached::CachedCheck;
pub(crate) use cached::wake;
pub use gate::{Open, first_open, of_target, reference, scope};
pub use records::{Cleanup, cleanup, open_on_targets, records};
