//! Finds Releases of one chart that displace each other by accident, because the chart's name is the unique name of both.

use std::collections::BTreeMap;

use solar_api::ReleaseSpec;
use solar_core::naming::object::ObjectName;
use solar_core::store::cache::Cache;
use solar_review::text::named;

use crate::world::{Installations, TargetOutcome};

/// A unique name says that one is meant to replace the other, and so does a priority within one namespace.
fn is_intended(one: &ReleaseSpec, other: &ReleaseSpec) -> bool {
    [one, other].iter().any(|it| it.unique_name.as_ref().is_some_and(|name| !name.is_empty()))
        || one.priority != other.priority && one.target_namespace == other.target_namespace
}

fn accepts(target: &TargetOutcome, release: &ObjectName) -> bool {
    target.wanted.iter().any(|it| it.release == *release)
}

/// Returns a warning for each Release that another one begins to displace. `cache` belongs to `after`.
pub(super) fn warnings(cache: &Cache, before: &Installations, after: &Installations) -> Vec<String> {
    let default_name = |name: &ObjectName| {
        let release = cache.releases.get(name)?;
        Some(release.content.default_name(cache.component_versions.get(release.version()?)?))
    };
    let mut pairs: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for (name, target) in after.targets.iter().filter(|(_, it)| it.bound.len() > it.wanted.len()) {
        for loser in target.bound.iter().filter(|it| !accepts(target, it)) {
            let Some((unique_name, own)) = default_name(loser).zip(after.releases.get(loser)) else {
                continue;
            };
            let Some(winner) = target.wanted.iter().find(|it| it.unique_name == unique_name) else {
                continue;
            };
            let was_so = before.earlier(&target.target).is_some_and(|old| {
                old.bound.contains(loser) && !accepts(old, loser) && accepts(old, &winner.release)
            });
            if !was_so && !is_intended(&own.spec, &after.releases[&winner.release].spec) {
                pairs.entry((&winner.release, loser, unique_name)).or_default().push(name.to_string());
            }
        }
    }
    let sentences = pairs.into_iter().map(|((winner, loser, unique_name), targets)| {
        format!(
            "Release {winner} displaces Release {loser} on {}, because both have the unique name {unique_name}. To run both, give \
             the new one a spec.uniqueName",
            named(&targets)
        )
    });
    sentences.collect()
}
