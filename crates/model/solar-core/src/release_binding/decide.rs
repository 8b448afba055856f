//! The conditions of a ReleaseBinding.

use std::sync::Arc;

use solar_api::conditions::{accepted, release_resolved};
use solar_api::names::RELEASE_REF_FINALIZER;

use super::cached::CachedReleaseBinding;
use crate::reporting::binding::{absent, target};
use crate::reporting::condition::{Status, Wanted};
use crate::store::cache::Cache;

/// Returns the conditions of a ReleaseBinding. `watched` are the watched namespaces; `None` means all.
///
/// `accepted` is the new condition `Accepted` from the Target. Without one the stored condition stays, unless the
/// Target does not exist.
pub fn conditions(
    cache: &Cache,
    binding: &CachedReleaseBinding,
    watched: Option<&[Arc<str>]>,
    accepted: Option<Wanted>,
) -> Vec<Wanted> {
    let release = cache.releases.get(&binding.release).map(|release| &release.meta);
    let usable = release.is_some_and(|meta| meta.can_be_depended_on(RELEASE_REF_FINALIZER));
    let condition = if let Some(message) = cache.unreadable.sentence("Release", &binding.release) {
        Wanted::no(release_resolved::TYPE, release_resolved::NOT_FOUND, message)
    } else if usable {
        Wanted::yes(
            release_resolved::TYPE,
            release_resolved::RESOLVED,
            format!("Release {} was found", binding.release),
        )
    } else {
        Wanted::no(
            release_resolved::TYPE,
            release_resolved::NOT_FOUND,
            absent("Release", &binding.release, release, "spec.releaseRef"),
        )
    };
    let target = target(cache, "ReleaseBinding", &binding.meta.name, &binding.target, watched);
    let accepted = if target.status == Status::True {
        accepted
    } else {
        let (type_, reason) = (accepted::TYPE, accepted::TARGET_NOT_RESOLVED);
        Some(Wanted::unknown(type_, reason, "The Target could not be resolved: see TargetResolved"))
    };
    [target, condition].into_iter().chain(accepted).collect()
}
