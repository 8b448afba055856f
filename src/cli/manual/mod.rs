//! The commands that print or generate the manual and the completions.

pub mod completions;
pub mod docs;
pub mod reference;
