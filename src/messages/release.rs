//! Messages to the actor of a Release.

use solar_core::delivery::Delivery;

/// A message to the actor of a Release, from the actor of a Target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReleaseMessage {
    /// The state of the Release on that Target.
    Delivery(Delivery),
}
