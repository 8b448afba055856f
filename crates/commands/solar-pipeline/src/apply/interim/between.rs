//! Refuses a run whose half of a commit is only right together with the half of another set.

use std::collections::BTreeSet;
use std::sync::Arc;

use solar_core::naming::object::ObjectName;
use solar_core::profile;
use solar_core::store::cache::Cache;

use super::objects::Objects;
use super::{EARLIER_FIRST, may_matter, reads_differently};
use crate::apply::other_sets::{Doubts, OtherSets};
use crate::effect::Edit;
use crate::interim::{self, Care, Moment, Unmet};

const OTHER_FIRST: &str = "Run the job of that set for this commit first, and then repeat this one";
const IN_THREE: &str = "This account cannot read those Targets, so it cannot see whether their job has run. Use one commit for \
                        each step, and let its job end before the next: add the new label, change the Release, and remove the old label";
const IN_TWO: &str = "use two commits: first keep the old labels, userdata, overrides and variants beside the new ones, and then \
                      remove them";

/// Describes the effects on the Release `name` that only the second of the three `states` has.
fn detours(name: &ObjectName, scope: &BTreeSet<Arc<str>>, states: [&Objects; 3]) -> Vec<String> {
    let moments = states
        .map(|it| Moment { release: it.releases.get(name).map(|it| &**it), bound: it.bound(name, scope) });
    interim::detours(name, &moments, |it| {
        states[1].targets.contains_key(it) && !states[2].targets.contains_key(it)
    })
}

/// Returns the dangers until the jobs of the `sets` have run. The three states are before the run, after it, and after all jobs.
pub(super) fn before_jobs(cache: &Cache, sets: &BTreeSet<String>, states: [&Objects; 3]) -> Vec<String> {
    let names = states[1].releases.keys().filter(|_| !sets.is_empty());
    let found = names.flat_map(|it| detours(it, &profile::scope(cache, &it.namespace), states));
    let sets = sets.iter().map(String::as_str).collect::<Vec<_>>().join(" and ");
    found
        .map(|it| {
            format!(
                "set {sets} has yet to apply its part of the commit, and without that, {it}. {OTHER_FIRST}. If that job is refused, \
                 too, {IN_TWO}. {EARLIER_FIRST}"
            )
        })
        .collect()
}

/// Returns whether an edit may go wrong while the Targets have their old labels and userdata.
fn needs_next_targets(edit: &Edit<'_>) -> bool {
    let Some(new) = edit.after.filter(|_| edit.before.is_none()) else {
        return edit.key.kind != "Target" && (may_matter(edit) || reads_differently(edit));
    };
    // Until a label comes, a new Release is only missing there, unless that label excludes the Target or gives it values.
    let mut terms = new["spec"]["targetSelector"]["matchExpressions"].as_array().into_iter().flatten();
    terms.any(|it| it["operator"] == "NotIn" || it["operator"] == "DoesNotExist")
        || ["overrides", "valuesFromTarget"].iter().any(|it| !new["spec"][it][0].is_null())
}

/// Returns the danger for an account that may not read all Targets, and so cannot see whether their job has run.
pub(super) async fn without_targets(
    others: &mut OtherSets<'_>,
    stored: &Objects,
    edits: &[&Edit<'_>],
) -> Result<Option<String>, String> {
    let Some(Edit { key, .. }) = edits.iter().find(|it| needs_next_targets(it)) else { return Ok(None) };
    let visible = stored.targets.keys().map(|it| &*it.name).collect();
    Ok(others.unseen_change(&visible).await?.map(|what| {
        format!("the commit changes what {key} gives to which Targets, and also changes {what}. {IN_THREE}")
    }))
}

/// Describes what the step between two `states` does to Targets, where that may depend on a change of the `doubtful` objects.
fn losses(
    cache: &Cache,
    doubtful: &BTreeSet<(&'static str, ObjectName)>,
    states @ [before, after]: [&Objects; 2],
) -> Vec<String> {
    let is_doubtful = |kind, name: &ObjectName| doubtful.contains(&(kind, name.clone()));
    let (all, mut found) = (after.targets.values().map(|it| &it.0).collect::<Vec<_>>(), Vec::new());
    for (name, new) in &after.releases {
        let old = before.releases.get(name).map(|it| &**it);
        let bindings = before
            .bindings
            .iter()
            .filter(|(own, it)| it.release == *name && is_doubtful("ReleaseBinding", own));
        let named: BTreeSet<_> = bindings.map(|(_, it)| &it.target).collect();
        let is_unknown = is_doubtful("Release", name);
        let is_for_all = is_unknown
            || before.profiles.iter().any(|(own, it)| it.release == *name && is_doubtful("Profile", own));
        let scope = profile::scope(cache, &name.namespace);
        let [earlier, later] = states.map(|it| it.bound(name, &scope));
        let targets = after.targets.keys().filter_map(|target| {
            let facts = after.facts(target)?;
            let former = before.name_of(&facts).unwrap_or(target);
            let is_edited = !before.facts(former).is_some_and(|it| it.is_like(&facts));
            let care = if is_unknown || is_edited { Care::AnyChange } else { Care::Losses };
            (is_for_all || named.contains(former) || is_doubtful("Target", former))
                .then(|| (target, [earlier.get(former).copied(), later.get(target).copied()], care))
        });
        let unmet = Unmet::of((old, new), after.selectors(name), &all);
        found.extend(interim::losses(name, [old.unwrap_or(new), new], &unmet, targets));
    }
    found
}

/// Returns the dangers while the changes of other sets are unknown. The two states are before and after the run.
pub(super) fn in_doubt(
    cache: &Cache,
    (others, doubts): (&OtherSets<'_>, &Doubts),
    states: [&Objects; 2],
) -> Vec<String> {
    let mut found = Vec::new();
    for (set, objects) in doubts {
        found.extend(losses(cache, objects, states).into_iter().map(|it| {
            format!(
                "{it}. That may be half of a change, because this job cannot tell what set {set} has yet to apply. {OTHER_FIRST}{}. \
                 If that job is refused, too, change one set in each commit, and add new labels before you remove the old ones",
                others.caveat(set)
            )
        }));
    }
    found
}
