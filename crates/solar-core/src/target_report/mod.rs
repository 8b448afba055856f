//! TargetReports: what a cluster says about itself, and what follows from it.
//!
//! | file | contains |
//! | --- | --- |
//! | `cached`, `triggers` | the cached part of a report, and the actors that a change affects |
//! | `standing` | whether a report counts: its Target and its age |
//! | `counts` | the number of Targets by their condition `Installed` |

mod cached;
mod counts;
mod standing;
mod triggers;

pub use cached::{CachedReport, Chart, Health, Observation, TARGET_REPORT, arrival};
pub use counts::InstallationCounts;
pub use standing::{
    DEFAULT_INTERVAL, Plan, Silence, interval, is_shown_as_silent, last_observation, plan, standing,
};
