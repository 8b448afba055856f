//! Conditions, events and foreign text.

pub mod binding;
pub mod condition;
pub mod escape;
pub mod event;
pub mod quota;
pub mod summary;
pub mod wording;
