//! Descriptors of components, and their values templates.

mod descriptors;
mod templates;
