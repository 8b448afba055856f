//! RenderBindings.

mod cached;
mod replaced;
mod triggers;

pub use cached::CachedRenderBinding;
pub use replaced::Replaced;
