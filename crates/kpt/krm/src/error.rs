//! Errors. Their variants are what callers have to distinguish.

/// Why a package, a file or a value is refused. The text names the file or the field.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(String);

impl From<String> for Invalid {
    fn from(reason: String) -> Self {
        Self(reason)
    }
}

/// Why a package could not be rendered.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RenderError {
    /// The package is invalid, or a function failed.
    #[error("{0}")]
    Failed(String),
    /// A function is temporarily unavailable. A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
}

impl From<String> for RenderError {
    fn from(reason: String) -> Self {
        Self::Failed(reason)
    }
}
