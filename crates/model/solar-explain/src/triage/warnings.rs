//! What is valid, but probably not meant.

use std::collections::BTreeSet;

use solar_core::delivery::hold_reason::HoldReason;
use solar_core::naming::object::ObjectName;
use solar_core::reference_grant;
use solar_core::release::CachedRelease;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;
use solar_core::target_report::trust;

use super::{FleetFinding, Severity};
use crate::{Object, Snapshot, releases};

/// The message for a Release without any binding.
pub(crate) const UNBOUND: &str =
    "It is bound to no Target: give it a spec.targetSelector that matches one, such as {} for all Targets";

pub(super) fn of(snapshot: &Snapshot) -> Vec<FleetFinding> {
    let cache = &snapshot.cache;
    let misses = misses(cache).map(|it| FleetFinding {
        object: Some(Object::new("Release", it.release)),
        ..FleetFinding::new(Severity::Warning, String::new(), it.sentence)
    });
    let sentences = [reference_grant::warnings(cache), trust::warnings(cache)].concat();
    let sentences = sentences.into_iter().map(|it| FleetFinding::new(Severity::Warning, String::new(), it));
    let sees_bindings =
        ["ReleaseBinding", "Profile"].iter().all(|kind| snapshot.listing(kind) == Some(&Ok(())));
    let unbound = cache.releases.iter().filter(|it| {
        sees_bindings
            && snapshot.shows("ReleaseBinding", Some(&it.meta.name.namespace))
            && is_forgotten(cache, it)
    });
    let unbound =
        unbound.map(|it| FleetFinding::of_release(Severity::Warning, &it.meta.name, UNBOUND.to_owned()));
    let selecting = cache.releases.iter().map(|it| ("Release", &it.meta.name));
    let selecting = selecting.chain(cache.profiles.iter().map(|it| ("Profile", &it.meta.name)));
    let empty = selecting.filter_map(|(kind, name)| {
        let finding =
            FleetFinding::new(Severity::Warning, String::new(), releases::empty_selector(cache, kind, name)?);
        Some(FleetFinding { object: Some(Object::new(kind, name)), ..finding })
    });
    misses.chain(empty).chain(sentences).chain(unbound).collect()
}

/// Returns the Releases that have a warning. `cache` must have all bindings.
pub(super) fn releases(cache: &Cache) -> BTreeSet<&ObjectName> {
    let unbound = cache.releases.iter().filter(|it| is_forgotten(cache, it)).map(|it| &it.meta.name);
    misses(cache).map(|it| it.release).chain(unbound).collect()
}

/// A stage at which the rollout has stalled is a stuck change instead.
fn misses(cache: &Cache) -> impl Iterator<Item = releases::Miss<'_>> {
    releases::misses(cache).filter(|it| !it.has_stalled)
}

/// Returns whether nothing binds `release`. A selector without a match, and a removal, have findings of their own.
fn is_forgotten(cache: &Cache, release: &CachedRelease) -> bool {
    let name = &release.meta.name;
    let key = IndexKey::Release(name.clone());
    !release.meta.terminating
        && release.selector.is_none()
        && cache.release_bindings.count(&key) + cache.profiles.count(&key) == 0
        && HoldReason::ALL.iter().all(|it| cache.targets.count(&IndexKey::holds(*it, name)) == 0)
}
