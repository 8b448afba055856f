//! What an edit must not do to Targets while the other half of the commit is unknown.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};
use solar_api::Release;
use solar_core::charts::values;
use solar_core::naming::object::ObjectName;
use solar_core::naming::selector;
use solar_core::targets::CachedTarget;

use super::halves::{Detour, Pair, describe};
use super::{Facts, Recipe, by_path, differing};

/// What is refused for one Target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Care {
    /// Releases go first, and pass their stages. So their job only waits if it takes something, which may be half of a rename.
    Losses,
    /// Targets go second, and change at once. So what they run stays as it is.
    AnyChange,
}

/// The selectors of a Release that depend on labels which the Targets may have yet to get.
pub struct Unmet {
    /// Whether a selector can bind a Target for lack of a label.
    may_exclude: bool,
    /// The paths in the new overrides that select no Target.
    paths: BTreeSet<String>,
}

impl Unmet {
    /// Examines the step of a Release from `old` to `new`. The `selectors` bind it.
    pub fn of<'a>(
        (old, new): (Option<&Release>, &Release),
        selectors: impl Iterator<Item = &'a LabelSelector>,
        targets: &[&CachedTarget],
    ) -> Self {
        let count = |selector| {
            targets.iter().filter(|it| selector::matches(selector, &it.labels) == Ok(true)).count()
        };
        let is_new = |selector: &LabelSelector| {
            old.is_none_or(|old| old.spec.overrides.iter().all(|it| it.target_selector != *selector))
        };
        let idle = new
            .spec
            .overrides
            .iter()
            .filter(|it| is_new(&it.target_selector) && count(&it.target_selector) == 0);
        let paths = idle.flat_map(|it| by_path(&it.values).into_keys()).collect();
        let negatives: Vec<_> = selectors
            .flat_map(negative_terms)
            .map(|it| LabelSelector { match_expressions: Some(vec![it.clone()]), match_labels: None })
            .collect();
        // A new Release is meant to be installed. Only a term that excludes no Target points to a missing label.
        let is_idle = |term| targets.iter().all(|it| selector::matches(term, &it.labels) == Ok(true));
        Self { may_exclude: negatives.iter().any(|it| old.is_some() || is_idle(it)), paths }
    }
}

/// Returns the terms of `selector` that match a Target without labels.
fn negative_terms(selector: &LabelSelector) -> impl Iterator<Item = &LabelSelectorRequirement> {
    selector.match_expressions.iter().flatten().filter(|it| matches!(&*it.operator, "NotIn" | "DoesNotExist"))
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

/// Returns what changes for a Target. The `pairs` are the Target and its Release before and after an edit.
pub(super) fn change(name: &ObjectName, pairs: [Pair<'_>; 2]) -> Option<Detour> {
    let (before, after) = match pairs {
        [Some(before), Some(after)] => (before, after),
        [Some(_), None] => return Some(Detour::Removed),
        [None, after] => return after.map(|_| Detour::Installed),
    };
    if before.0.stage(before.1) != after.0.stage(after.1) {
        return Some(Detour::Stage);
    }
    // A Target that lacks a required value is held, and keeps what it runs.
    let paths =
        differing(&before.0.values(name, before.1).unwrap_or_default(), &after.0.values(name, after.1)?);
    (!paths.is_empty()).then_some(Detour::Lost(paths))
}

/// Returns what an unchanged Target loses.
pub(super) fn loss(name: &ObjectName, pairs: [Pair<'_>; 2], unmet: &Unmet) -> Option<Detour> {
    let (before, after) = match pairs {
        [Some(before), Some(after)] => (before, after),
        [Some(_), None] => return Some(Detour::Removed),
        [None, None] => return None,
        [None, Some(_)] if unmet.may_exclude => return Some(Detour::Installed),
        [None, Some(_)] => return (!unmet.paths.is_empty()).then(|| Detour::Lacking(unmet.paths.clone())),
    };
    let stages = before.0.stage(before.1).zip(after.0.stage(after.1));
    if stages.is_some_and(|(old, new)| old != new) {
        return Some(Detour::Stage);
    }
    // A Target that lacks a required value is held, and keeps what it runs.
    let changed = differing(&before.0.values(name, before.1)?, &after.0.values(name, after.1)?);
    if changed.is_empty() {
        return None;
    }
    let (old, new) = (own(name, before), own(name, after));
    let (by_lack, replacing): (Vec<_>, Vec<_>) = new
        .iter()
        .filter(|it| !old.contains(it))
        .partition(|(_, selector)| selector.is_some_and(|it| negative_terms(it).next().is_some()));
    let lost = old.iter().filter(|it| !new.contains(it) && replacing.iter().all(|(path, _)| *path != it.0));
    let paths = lost.chain(by_lack).map(|(path, _)| path).chain(&unmet.paths);
    let paths: BTreeSet<_> = paths.filter_map(|it| changed.get(it).cloned()).collect();
    (!paths.is_empty()).then_some(Detour::Lost(paths))
}

/// Returns a clause for each group of `targets` with a change of the Release `name` that their [`Care`] refuses.
/// The `releases` and the facts are those before and after an edit. An unbound Target has no facts.
pub fn losses<'a>(
    name: &ObjectName,
    releases: [&Release; 2],
    unmet: &Unmet,
    targets: impl Iterator<Item = (&'a ObjectName, [Option<Facts<'a>>; 2], Care)>,
) -> Vec<String> {
    let (recipes, is_same) = (releases.map(Recipe::of_release), std::ptr::eq(releases[0], releases[1]));
    let edited =
        targets.filter(|(_, [old, new], _)| !is_same || !old.zip(*new).is_some_and(|it| it.0.is_like(&it.1)));
    let found = edited.filter_map(|(target, facts, care)| {
        let pairs = [0, 1].map(|at| Some((&recipes[at], facts[at]?)));
        let found = match care {
            Care::Losses => loss(name, pairs, unmet),
            Care::AnyChange => change(name, pairs),
        };
        Some((target, found?))
    });
    describe(name, found)
}
