//! A delivery is one Release on one Target.
//!
//! | file | contains |
//! | --- | --- |
//! | `cause` | typed causes, and the sentence for each |
//! | `content` | what a Release installs, its revision id, and its differences |
//! | `state` | the only comparison of a report with charts |
//! | `roster` | the deliveries of a Release, for its counts and its gates |

pub mod cause;
mod content;
pub(crate) mod roster;
mod state;

pub use content::Content;
pub use roster::Roster;
pub use state::{Baseline, Checks, Contact, Count, Delivery, Evidence, Facts, Pushed, Seen, State};
