//! A delivery is one Release on one Target.
//!
//! | file | contains |
//! | --- | --- |
//! | `cause` | typed causes, and the sentence for each |
//! | `content` | what a Release installs, its revision id, and its differences |
//! | `origin` | the revision and the commit of a chart in a report |
//! | `result` | what a delivery means for a pipeline |
//! | `state` | the only comparison of a report with charts |

pub mod cause;
mod content;
pub mod hold_reason;
pub mod origin;
pub mod reasons;
pub mod result;
mod state;
mod workload;

pub use content::Content;
pub use state::{
    Baseline, Checks, Contact, Count, Delivery, Evidence, Facts, Finding, Fresh, Pushed, Seen, State,
};
pub use workload::WorkloadState;
