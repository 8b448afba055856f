//! Messages to the actor of a Profile.

/// A message to the actor of a Profile, from the actor of a Target's Profile bindings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProfileMessage {
    /// Whether the API server accepts the Profile's ReleaseBinding for the sending Target.
    BindingResult {
        /// Uid of the Profile.
        uid: Box<str>,
        /// Why the binding is refused; `None` if it is no longer refused.
        cause: Option<String>,
    },
}
