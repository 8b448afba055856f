//! What an edit takes from Targets. That may be half of a rename, if the other half of the commit is unknown.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use solar_api::Release;
use solar_core::charts::values;
use solar_core::naming::object::ObjectName;
use solar_core::naming::selector;

use super::halves::{Detour, Pair, describe};
use super::{Facts, Recipe, by_path, differing};

/// Returns whether `selector` can match a Target for lack of a label.
pub fn excludes(selector: &LabelSelector) -> bool {
    selector.match_expressions.iter().flatten().any(|it| matches!(&*it.operator, "NotIn" | "DoesNotExist"))
}

/// The path of a value, and the selector of its override. A value from the Target has none.
type Own<'a> = (String, Option<&'a LabelSelector>);

/// Returns the values that depend on the Target.
fn own<'a>(
    name: &ObjectName,
    (recipe, Facts { target, userdata }): (&Recipe<'a>, Facts<'_>),
) -> Vec<Own<'a>> {
    let overrides = recipe.spec.overrides.iter();
    let matching = overrides.filter(|it| selector::matches(&it.target_selector, &target.labels) == Ok(true));
    let wanted = recipe.per_cluster.as_ref().and_then(|it| it.wanted_from(name, target));
    let taken = wanted.and_then(|it| values::from_target(&it, userdata).ok());
    let layers =
        matching.map(|it| (&it.values, Some(&it.target_selector))).chain(taken.iter().map(|it| (it, None)));
    layers.flat_map(|(values, selector)| by_path(values).into_keys().map(move |it| (it, selector))).collect()
}

/// Decides from a Target and its Release before and after an edit. `may_exclude` says whether a selector that binds them [`excludes`].
pub(super) fn loss(name: &ObjectName, pairs: [Pair<'_>; 2], may_exclude: bool) -> Option<Detour> {
    let (before, after) = match pairs {
        [Some(before), Some(after)] => (before, after),
        [Some(_), None] => return Some(Detour::Removed),
        [None, after] => return after.filter(|_| may_exclude).map(|_| Detour::Installed),
    };
    // A Target that lacks a required value is held, and keeps what it runs.
    let changed = differing(&before.0.values(name, before.1)?, &after.0.values(name, after.1)?);
    if changed.is_empty() {
        return None;
    }
    let (old, new) = (own(name, before), own(name, after));
    let (by_lack, replacing): (Vec<_>, Vec<_>) =
        new.iter().filter(|it| !old.contains(it)).partition(|(_, selector)| selector.is_some_and(excludes));
    let lost = old.iter().filter(|it| !new.contains(it) && replacing.iter().all(|(path, _)| *path != it.0));
    let paths: BTreeSet<_> = lost.chain(by_lack).filter_map(|(path, _)| changed.get(path).cloned()).collect();
    (!paths.is_empty()).then_some(Detour::Lost(paths))
}

/// Returns a clause for each group of `targets` that lose the Release `name`, or a value of their own. The `releases` and the facts
/// are those before and after an edit. An unbound Target has no facts.
pub fn losses<'a>(
    name: &ObjectName,
    releases: [&Release; 2],
    may_exclude: bool,
    targets: impl Iterator<Item = (&'a ObjectName, [Option<Facts<'a>>; 2])>,
) -> Vec<String> {
    let (recipes, is_same) = (releases.map(Recipe::of_release), std::ptr::eq(releases[0], releases[1]));
    let edited =
        targets.filter(|(_, [old, new])| !is_same || !old.zip(*new).is_some_and(|it| it.0.is_like(&it.1)));
    let found = edited.filter_map(|(target, facts)| {
        Some((target, loss(name, [0, 1].map(|at| Some((&recipes[at], facts[at]?))), may_exclude)?))
    });
    describe(name, found)
}
