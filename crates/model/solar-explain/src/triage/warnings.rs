//! What is valid, but probably not meant.

use std::collections::{BTreeMap, BTreeSet};

use solar_core::delivery::hold_reason::HoldReason;
use solar_core::naming::object::ObjectName;
use solar_core::reference_grant;
use solar_core::release::CachedRelease;
use solar_core::reporting::wording::listed;
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;
use solar_core::target_report::trust;

use super::{FleetFinding, Severity};
use crate::{Object, Snapshot, releases};

/// The most Releases that a warning names.
const NAMED: usize = 5;

/// The message for a Release without any binding.
pub(crate) const UNBOUND: &str =
    "It applies to no Target: give it a spec.targetSelector that matches one, such as {} for all Targets";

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
    let canaries = missing_canaries(cache).into_iter().map(|(stage, releases)| {
        let message = format!(
            "stage {stage} selects no Target of the fleet, so no canary tries the changes of {}: give a Target its labels, \
             or remove the stage",
            listed(&releases, NAMED)
        );
        FleetFinding::new(Severity::Warning, String::new(), message)
    });
    misses.chain(empty).chain(canaries).chain(sentences).chain(unbound).collect()
}

/// Returns the first stages with `minTargets: 0` that select no Target of the fleet, each with its Releases.
///
/// The fleet of a Release is all Targets in the namespaces of its own. A Release with a single Target needs no canary.
pub fn missing_canaries(cache: &Cache) -> BTreeMap<&str, Vec<&ObjectName>> {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for release in cache.releases.iter() {
        let Some(Ok(stages)) = release.rollout.as_ref().map(|it| &it.stages) else { continue };
        let bindings = cache.release_bindings.by(&IndexKey::Release(release.meta.name.clone()));
        // The reader may not see all Targets.
        let own: Option<BTreeSet<_>> =
            bindings.map(|it| Some(&cache.targets.get(&it.target)?.meta.name)).collect();
        let Some(own) = own.filter(|it| it.len() > 1) else { continue };
        let namespaces: BTreeSet<_> = own.iter().map(|it| &it.namespace).collect();
        let fleet = cache.targets.iter().filter(|it| namespaces.contains(&it.meta.name.namespace));
        if stages.is_canary_optional() && stages.has_canary(fleet.map(|it| &it.labels)) == Some(false) {
            found.entry(stages.name(0)).or_default().push(&release.meta.name);
        }
    }
    found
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
