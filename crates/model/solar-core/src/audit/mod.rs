//! The lines of the audit log: what clusters have reported, and what has happened to Releases.
//!
//! A line only has names, ids and times. Messages may quote values, so it has none.

mod cluster;
mod release;

pub use cluster::{Logged, of_confirmations};
use jiff::Timestamp;
pub use release::OrderedBy;
pub(crate) use release::of_release;

/// What a line is about. Its name is the value of the key `audit`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Subject {
    /// A cluster has reported another state of a workload.
    #[default]
    Report,
    /// A Release has another revision.
    Revision,
    /// A revision may enter a stage.
    Approval,
    /// A revision has passed a stage.
    Pass,
    /// A check has a result.
    Check,
    /// A revision goes on without a Target.
    Skip,
    /// A revision skips its waits.
    Expedite,
    /// A rollout is paused.
    Pause,
    /// A pause or a withdrawal has ended.
    Resume,
    /// A revision is withdrawn.
    Undo,
    /// A removal is confirmed.
    Removal,
}

/// One line. A text that is unknown or does not apply is empty, and all others may be foreign.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Line {
    /// What it is about.
    pub subject: Subject,
    /// When the cluster was observed. `None` stands for now.
    pub time: Option<Timestamp>,
    /// The Target.
    pub cluster: String,
    /// The Release.
    pub release: String,
    /// The unique name of the workload.
    pub workload: String,
    /// The id of the revision.
    pub revision: String,
    /// Its commit.
    pub commit: String,
    /// The version of its chart.
    pub version: String,
    /// The digest of the release chart in a report.
    pub digest: String,
    /// The stage.
    pub stage: String,
    /// The check.
    pub check: String,
    /// The state of the workload, or the result of the check.
    pub state: String,
    /// The author, as the client has claimed.
    pub by: String,
}
