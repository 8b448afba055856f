//! Messages to the actor of a ReleaseBinding.

use solar_core::reporting::condition::Wanted;

/// A message to the actor of a ReleaseBinding, from the actor of its Target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReleaseBindingMessage {
    /// The content of the condition `Accepted`.
    Acceptance(Wanted),
}
