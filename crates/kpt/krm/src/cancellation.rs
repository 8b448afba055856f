//! Lets the caller end a rendering early.

use std::fmt;

/// Asks the caller whether the rendering is still wanted. The default never cancels.
#[derive(Clone, Copy)]
pub(crate) struct Cancellation<'c>(pub &'c (dyn Fn() -> bool + Sync));

impl Cancellation<'_> {
    /// Fails if the rendering was cancelled.
    pub fn check(self) -> Result<(), String> {
        if (self.0)() { Err("the rendering was cancelled".into()) } else { Ok(()) }
    }
}

impl Default for Cancellation<'_> {
    fn default() -> Self {
        Self(&|| false)
    }
}

impl fmt::Debug for Cancellation<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Cancellation")
    }
}
