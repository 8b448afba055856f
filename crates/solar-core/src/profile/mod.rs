//! Profiles: the ReleaseBindings that they create, and their status.

mod cached;
mod decide;
mod status;
pub(crate) mod triggers;

pub use cached::{CachedProfile, PROFILE, PROFILE_BINDINGS};
pub use decide::{BindingStep, decide, has_restored, may_adopt, over, scope, selects, unbinds};
pub use status::{Refusals, follows_targets, status, unfinished};
