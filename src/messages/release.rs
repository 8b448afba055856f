//! Messages to the actor of a Release.

use solar_core::release::Verdict;

/// A message to the actor of a Release, from the actor of a Target with a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReleaseMessage {
    /// The state of the Release on the Target's cluster.
    Verdict(Verdict),
}
