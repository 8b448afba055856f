//! What a Target runs between the jobs of two sets, if one commit changes both a Release and what that reads of the Target.

use std::collections::{BTreeMap, BTreeSet};

use solar_api::{Release, Stage};
use solar_core::naming::object::ObjectName;
use solar_core::naming::selector;
use solar_core::reporting::wording::listed_grouped;
use solar_rollout::diff::Settings;

use super::{Facts, MAX_NAMED, Recipe, differing, identity, without_values};

/// A Release and its Targets at one moment.
pub struct Moment<'a> {
    /// `None` before it is created.
    pub release: Option<&'a Release>,
    /// The Targets that it is bound to.
    pub bound: BTreeMap<&'a ObjectName, Facts<'a>>,
}

/// What half a commit does to a Target, and the whole commit does not.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Detour {
    Removed,
    Installed,
    Values(BTreeSet<String>),
    /// It is in the wrong stage.
    Stage,
    /// These values of its own change.
    Changed(BTreeSet<String>),
    /// The old chart gets these values, which are meant for the new one.
    Early(BTreeSet<String>),
}

impl Recipe<'_> {
    /// Returns the name of the Target's stage, which is empty if no stage selects it. `None` without stages.
    pub(super) fn stage(&self, facts: Facts<'_>) -> Option<&str> {
        let selects = |it: &&Stage| {
            it.target_selector
                .as_ref()
                .is_none_or(|it| selector::matches(it, &facts.target.labels) == Ok(true))
        };
        Some(self.spec.rollout.as_ref()?.stages.iter().find(selects).map_or("", |it| &it.name))
    }

    /// Like [`Self::values`], but an unknown `variant` becomes `default`, as it does in the chart.
    pub(super) fn effective(&self, release: &ObjectName, facts: Facts<'_>) -> Option<Settings> {
        let mut values = self.merged(release, facts)?;
        if self.variants.has(values.get("variant").and_then(|it| it.as_str()).unwrap_or_default())
            == Some(false)
        {
            values.insert("variant".to_owned(), "default".into());
        }
        Some(super::by_path(&values))
    }
}

/// A Target and its Release, or `None` while they are not bound.
pub(super) type Pair<'a> = Option<(&'a Recipe<'a>, Facts<'a>)>;

/// Returns the values that differ between two pairs. If only the Release differs, its shared values are ignored.
/// A new or leaving Target may have its peers' values for a while, but must not lack its own.
fn own_differences(
    name: &ObjectName,
    [one, other]: [(&Recipe<'_>, Facts<'_>); 2],
) -> Option<BTreeSet<String>> {
    let mut paths = differing(&one.0.effective(name, one.1)?, &other.0.effective(name, other.1)?);
    if one.1.is_like(&other.1) {
        let mut meant = one.0.only_selected(other.0, one.1.target, &[]);
        meant.extend(other.0.only_selected(one.0, one.1.target, &[]));
        paths.retain(|it| meant.contains_key(it) || it == "values.variant");
    }
    Some(paths)
}

/// Decides from the pair before the commit, after half of it, and after all of it. The other half `retires` a Target by deleting it,
/// which leaves its workloads running.
pub(super) fn detour(
    name: &ObjectName,
    [before, half, whole]: [Pair<'_>; 3],
    retires: bool,
) -> Option<Detour> {
    // A Target that lacks a required value is held, and keeps what it runs.
    let values = |(recipe, facts): (&Recipe<'_>, Facts<'_>)| recipe.effective(name, facts);
    let is_half = |pair: Pair<'_>| {
        pair.zip(half)
            .is_some_and(|(one, half)| std::ptr::eq(one.0.spec, half.0.spec) && one.1.is_like(&half.1))
    };
    let [old, interim, new] =
        [before, half, whole].map(|it| it.and_then(|(recipe, facts)| recipe.stage(facts)));
    let paths = match (before, half, whole) {
        (Some(_), None, _) if whole.is_some() || retires => return Some(Detour::Removed),
        (None, Some(_), None) => return (!retires).then_some(Detour::Installed),
        (_, None, _) => return None,
        _ if is_half(before) || is_half(whole) => return None,
        (Some(before), Some(half), Some(whole)) => {
            let interim = values(half)?;
            let changed = differing(&values(before).unwrap_or_default(), &interim);
            let content = |(recipe, _): (&Recipe<'_>, _)| identity(&without_values(recipe.spec));
            if !changed.is_empty() && content(half) != content(whole) {
                return Some(Detour::Early(changed));
            }
            &changed & &differing(&interim, &values(whole)?)
        }
        (Some(other), Some(half), None) | (None, Some(half), Some(other)) => {
            own_differences(name, [half, other])?
        }
    };
    if !paths.is_empty() {
        return Some(Detour::Values(paths));
    }
    (interim.is_some() && new.is_some() && interim != old && interim != new).then_some(Detour::Stage)
}

/// Returns a clause for each group of Targets on which the Release `name` takes a detour. The further arguments are those of `detour`.
pub fn detours(
    name: &ObjectName,
    moments: &[Moment<'_>; 3],
    retires: impl Fn(&ObjectName) -> bool,
) -> Vec<String> {
    let recipes = moments.each_ref().map(|it| it.release.map(Recipe::of_release));
    let targets: BTreeSet<_> = moments.iter().flat_map(|it| it.bound.keys().copied()).collect();
    let found = targets.into_iter().filter_map(|target| {
        let pairs = [0, 1, 2].map(|at| recipes[at].as_ref().zip(moments[at].bound.get(target).copied()));
        Some((target, detour(name, pairs, retires(target))?))
    });
    describe(name, found)
}

/// Returns a clause for each group of `targets` with the same detour of the Release `name`.
pub(super) fn describe<'a>(
    name: &ObjectName,
    targets: impl Iterator<Item = (&'a ObjectName, Detour)>,
) -> Vec<String> {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for (target, detour) in targets {
        found.entry(detour).or_default().push(target);
    }
    let named = |paths: BTreeSet<String>| listed_grouped(&Vec::from_iter(&paths), MAX_NAMED);
    let clause = |(detour, targets): (Detour, Vec<&ObjectName>)| {
        let targets = listed_grouped(&targets, MAX_NAMED);
        let result = match detour {
            Detour::Stage => format!("have {targets} in a different stage"),
            Detour::Removed => format!("be removed from {targets}"),
            Detour::Installed => format!("be installed on {targets}"),
            Detour::Values(paths) => format!("give {targets} neither the old nor the new {}", named(paths)),
            Detour::Changed(paths) => format!("give {targets} a different {}", named(paths)),
            Detour::Early(paths) => {
                format!("give {targets} the new {} without the rest of the change", named(paths))
            }
        };
        format!("Release {name} would {result}")
    };
    found.into_iter().map(clause).collect()
}
