//! Profiles: the ReleaseBindings that they create, and their status.

mod binding;
mod cached;
mod created;
mod decide;
mod status;
pub(crate) mod triggers;

pub use binding::binding;
pub use cached::{CachedProfile, PROFILE, PROFILE_BINDINGS};
pub use created::{CHECK_AGAIN, CreatedBindings};
pub use decide::{BindingStep, decide, has_restored, may_adopt, over, scope, selects, unbinds};
pub use status::{Refusals, follows_targets, only_counts_more, status, unfinished};
