//! Messages to the status actor of a Registry, from jobs that push charts.

/// A push has shown whether the Registry accepts charts, and its condition `Ready` does not say so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CredentialsUsed {
    /// Whether pushes work.
    pub work: bool,
}
