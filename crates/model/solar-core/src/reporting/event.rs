//! Kubernetes events about an object.

/// An event that is to be recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewEvent {
    /// Whether the type is Warning and not Normal.
    pub warning: bool,
    /// Reason: a word of a closed set.
    pub reason: &'static str,
    /// Note for people.
    pub note: String,
}
