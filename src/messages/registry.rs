//! Messages to the status actor of a Registry, from jobs that push charts.

/// A push has shown whether the credentials of the Registry work, and the condition `Ready` of the Registry says
/// otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CredentialsUsed {
    /// Whether they work.
    pub work: bool,
}
