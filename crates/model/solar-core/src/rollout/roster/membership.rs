//! Which Targets belong to a Release, and which of them can take a revision.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::delivery::Delivery;
use crate::naming::object::ObjectName;
use crate::release_binding::CachedReleaseBinding;
use crate::rollout::{self, Stage};
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::CachedTarget;

/// Returns why `target` cannot be given a revision now. A silent cluster would install it whenever it returns.
pub(super) fn absence(
    target: &CachedTarget,
    delivery: Option<&Delivery>,
    stage: &Stage,
) -> Option<&'static str> {
    let is_silent = delivery.is_some_and(|it| it.contact.has_stopped());
    let misses_window = is_silent && stage.window_of_clusters().is_some();
    target.suspended.then_some("is suspended").or(misses_window.then_some("is silent"))
}

/// Returns the bindings between `release` and `target`.
pub(super) fn bindings<'a>(
    cache: &'a Cache,
    release: &'a ObjectName,
    target: &ObjectName,
) -> impl Iterator<Item = &'a CachedReleaseBinding> + use<'a> {
    let bindings = cache.release_bindings.by(&IndexKey::Target(target.clone()));
    bindings.map(AsRef::as_ref).filter(move |binding| binding.release == *release)
}

/// Returns whether `target` accepts `release` or still has it, according to the stored conditions and tasks. A typo that
/// makes Targets refuse the Release must not empty their stages.
pub(super) fn is_member(cache: &Cache, release: &ObjectName, target: &CachedTarget) -> bool {
    let name = &target.meta.name;
    let has_it = || rollout::installed(cache, release, name).is_some();
    !target.meta.terminating
        && bindings(cache, release, name).any(|binding| !binding.is_refused() || has_it())
}

/// Returns all Targets that accept `release` or still have it, by name.
pub(crate) fn members<'a>(cache: &'a Cache, release: &ObjectName) -> Vec<&'a Arc<CachedTarget>> {
    let bindings = cache.release_bindings.by(&IndexKey::Release(release.clone()));
    let names: BTreeSet<_> = bindings.map(|binding| &binding.target).collect();
    let targets = names.into_iter().filter_map(|name| cache.targets.get(name));
    targets.filter(|target| is_member(cache, release, target)).collect()
}
