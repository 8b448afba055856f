//! Messages to the actor of a ComponentVersion.

use std::time::Duration;

use solar_core::component_version::availability::Checked;

/// A message to the actor of a ComponentVersion, from the registry actor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ComponentVersionMessage {
    /// The requested check is running. Its result follows.
    CheckStarted,
    /// The requested check is queued. Its result follows.
    CheckQueued {
        /// Estimated time until it starts.
        retry_after: Duration,
    },
    /// The check has ended.
    Checked(Box<Checked>),
}
