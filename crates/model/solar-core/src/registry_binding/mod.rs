//! RegistryBindings.

mod cached;
mod decide;
mod targets;
pub(crate) mod triggers;

pub use cached::{CachedRegistryBinding, REGISTRY_BINDING};
pub use decide::{conditions, target_namespaces};
pub use targets::{Targets, of_target, over};
