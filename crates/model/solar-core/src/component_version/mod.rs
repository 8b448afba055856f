//! ComponentVersions.

pub mod availability;
mod cached;
pub(crate) mod triggers;

pub use cached::{COMPONENT_VERSION, CachedComponentVersion, ChartCopy, DescriptorLocation};
