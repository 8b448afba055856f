//! The error of rendering.

/// Why a chart was not rendered. The input is invalid, so retrying does not help.
///
/// The message names the field as in a RenderTask, and says how to correct it. It never contains values, userdata or
/// values templates, because they may contain secrets.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct RenderError(pub(crate) String);
