//! The commands that take manifests from a repository to the clusters.

pub mod apply;
pub mod build;
mod build_push;
pub mod convert;
pub mod plan;
pub mod wait;
