//! What an edit must not do to Targets while the other half of its commit is unknown.

use std::collections::BTreeSet;

use solar_api::{Release, ReleaseSpec};
use solar_core::naming::object::ObjectName;
use solar_rollout::diff::Settings;

use super::halves::{Detour, Pair, describe};
use super::{Facts, Recipe, by_path, differing};

/// Returns whether the value at `path` may differ between Targets.
fn depends_on_target(spec: &ReleaseSpec) -> impl Fn(&str) -> bool + use<> {
    let overridden = spec.overrides.iter().flat_map(|it| by_path(&it.values).into_keys());
    let taken = spec.values_from_target.iter().map(|it| format!("values.{}", it.to));
    let paths: BTreeSet<_> = overridden.chain(taken).collect();
    let is_within = |path: &str, outer: &str| {
        path.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
    };
    move |path| paths.iter().any(|it| is_within(path, it) || is_within(it, path))
}

/// Returns the shared values that an override or `valuesFromTarget` replaces on some Targets.
pub fn fallbacks(spec: &ReleaseSpec) -> Settings {
    let (mut values, depends) =
        (spec.values.as_ref().map(by_path).unwrap_or_default(), depends_on_target(spec));
    values.retain(|path, _| depends(path));
    values
}

/// Returns what changes for a Target, apart from what a Release changes for all Targets alike. The `pairs` are the Target and its
/// Release before and after an edit.
pub(super) fn change(name: &ObjectName, pairs: [Pair<'_>; 2]) -> Option<Detour> {
    let (before, after) = match pairs {
        [Some(before), Some(after)] => (before, after),
        [Some(_), None] => return Some(Detour::Removed),
        [None, after] => return after.map(|_| Detour::Installed),
    };
    if before.0.stage(before.1).zip(after.0.stage(after.1)).is_some_and(|(old, new)| old != new) {
        return Some(Detour::Stage);
    }
    // A Target that lacks a required value is held, and keeps what it runs.
    let mut paths = differing(
        &before.0.effective(name, before.1).unwrap_or_default(),
        &after.0.effective(name, after.1)?,
    );
    if !paths.is_empty() && before.1.is_like(&after.1) {
        let [old, new] = [before, after].map(|it| depends_on_target(it.0.spec));
        paths.retain(|it| old(it) || new(it));
    }
    (!paths.is_empty()).then_some(Detour::Changed(paths))
}

/// Returns a clause for each group of `targets` for which the Release `name` [changes](change). The `releases` and the facts are
/// those before and after an edit. An unbound Target has no facts.
pub fn changes<'a>(
    name: &ObjectName,
    releases: [&Release; 2],
    targets: impl Iterator<Item = (&'a ObjectName, [Option<Facts<'a>>; 2])>,
) -> Vec<String> {
    let (recipes, is_same) = (releases.map(Recipe::of_release), std::ptr::eq(releases[0], releases[1]));
    let edited =
        targets.filter(|(_, [old, new])| !is_same || !old.zip(*new).is_some_and(|it| it.0.is_like(&it.1)));
    let found = edited.filter_map(|(target, facts)| {
        Some((target, change(name, [0, 1].map(|at| Some((&recipes[at], facts[at]?))))?))
    });
    describe(name, found)
}
