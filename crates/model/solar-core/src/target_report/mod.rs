//! TargetReports: what a cluster says about itself, and what follows from it.
//!
//! | file | contains |
//! | --- | --- |
//! | `cached`, `triggers` | the cached part of a report, and the actors that a change affects |
//! | `address` | whether the cluster pulls from where its charts are pushed |
//! | `health` | what a report shows about Pods, and for which time |
//! | `message` | the cause within a message of Flux |
//! | `standing` | whether a report counts: its Target and its age |
//! | `stopped` | the troubles that go on after a release is scaled to zero |
//! | `token` | when the agent's token is renewed, and when its expiry is announced |
//! | `unfetched` | the charts to look for when a cluster cannot fetch one |
//! | `counts` | the number of Targets by their condition `Installed` |

pub mod address;
mod cached;
mod counts;
mod health;
pub(crate) mod message;
mod standing;
mod stopped;
mod token;
mod triggers;
pub mod trust;
mod unfetched;

pub use cached::{CachedReport, Chart, Observation, TARGET_REPORT, arrival};
pub use counts::InstallationCounts;
pub use health::{Contents, Health, Restarts, Trouble, TroubleKind};
pub use standing::{
    DEFAULT_INTERVAL, Plan, Silence, interval, is_shown_as_silent, last_observation, plan, standing,
};
pub use token::{TOKEN_ANNOTATION, Validity, agent_account};
pub use unfetched::{Unfetched, unfetched};
