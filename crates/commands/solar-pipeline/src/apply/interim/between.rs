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
use crate::interim::{self, Moment};

const OTHER_FIRST: &str = "Run the job of that set for this commit first, and then repeat this one";
const APART: &str = "This account cannot read those Targets, so it cannot see whether their job has run. Change them in a commit of \
                     their own, and let each job end before the next. For a rename, add the new label, change the Release, and \
                     remove the old label";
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

/// Returns the danger for an account that may not read all Targets, and so cannot see whether their job has run.
pub(super) async fn without_targets(
    others: &mut OtherSets<'_>,
    stored: &Objects,
    edits: &[&Edit<'_>],
) -> Result<Option<String>, String> {
    let needs_targets = |it: &Edit<'_>| it.key.kind != "Target" && (may_matter(it) || reads_differently(it));
    let Some(Edit { key, .. }) = edits.iter().find(|it| needs_targets(it)) else { return Ok(None) };
    let visible = stored.targets.keys().map(|it| &*it.name).collect();
    Ok(others.unseen_change(&visible).await?.map(|what| {
        format!("the effect of {key} depends on the Targets, and its commit also changes {what}. {APART}")
    }))
}

/// Describes what the step between two `states` does to Targets, where that may depend on a change of the `doubtful` objects.
fn changes(
    cache: &Cache,
    doubtful: &BTreeSet<(&'static str, ObjectName)>,
    states @ [before, after]: [&Objects; 2],
) -> Vec<String> {
    let is_doubtful = |kind, name: &ObjectName| doubtful.contains(&(kind, name.clone()));
    let mut found = Vec::new();
    for (name, new) in &after.releases {
        let old = before.releases.get(name).map(|it| &**it);
        let bindings = before
            .bindings
            .iter()
            .filter(|(own, it)| it.release == *name && is_doubtful("ReleaseBinding", own));
        let named: BTreeSet<_> = bindings.map(|(_, it)| &it.target).collect();
        let is_for_all = is_doubtful("Release", name)
            || before.profiles.iter().any(|(own, it)| it.release == *name && is_doubtful("Profile", own));
        let scope = profile::scope(cache, &name.namespace);
        let [earlier, later] = states.map(|it| it.bound(name, &scope));
        let targets = after.targets.keys().filter_map(|target| {
            let former = before.name_of(&after.facts(target)?).unwrap_or(target);
            (is_for_all || named.contains(former) || is_doubtful("Target", former))
                .then(|| (target, [earlier.get(former).copied(), later.get(target).copied()]))
        });
        found.extend(interim::changes(name, [old.unwrap_or(new), new], targets));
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
        found.extend(changes(cache, objects, states).into_iter().map(|it| {
            format!(
                "{it}. That may be half of a change, because this job cannot tell what set {set} has yet to apply. {OTHER_FIRST}{}. \
                 If that job is refused, too, change one set in each commit, and add new labels before you remove the old ones",
                others.caveat(set)
            )
        }));
    }
    found
}
