//! Refuses a run whose half of a commit is only right together with the half of another set.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;
use solar_core::naming::object::ObjectName;
use solar_core::profile;
use solar_core::store::cache::Cache;

use super::EARLIER_FIRST;
use super::objects::Objects;
use crate::apply::other_sets::{ByName, Doubts, OtherSets};
use crate::effect::Edit;
use crate::interim::{self, Moment, Unmet};

const OTHER_FIRST: &str = "Run the job of that set for this commit first, and then repeat this one";
const IN_THREE: &str = "This account cannot read the Targets, so it cannot see whether that job has run. Use one commit for each \
                        step: add the new label, change the Release, and remove the old label";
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

/// Returns the dangers for an account that may not read the Targets. Their manifests change from `old` to `new`.
pub(super) fn without_targets(
    stored: &Objects,
    edits: &[&Edit<'_>],
    [old, new]: &[ByName; 2],
) -> Vec<String> {
    let scope = new.keys().map(|(_, name)| name.namespace.clone()).collect();
    let before = &stored.with(old);
    let (ours, whole) = (&before.edited(edits), &stored.with(new).edited(edits));
    let found = ours.releases.keys().flat_map(|it| detours(it, &scope, [before, ours, whole]));
    found
        .map(|it| format!("another job applies the commit's Targets, and without those, {it}. {IN_THREE}"))
        .collect()
}

/// Returns the keys and the values in the selectors of a Release or a Profile.
fn selector_words(object: Option<&Value>) -> BTreeSet<&str> {
    let Some(spec) = object.map(|it| &it["spec"]) else { return BTreeSet::new() };
    let items = |list| Value::as_array(list).into_iter().flatten();
    let mut words = BTreeSet::new();
    for selector in items(&spec["overrides"])
        .chain(items(&spec["rollout"]["stages"]))
        .chain([spec])
        .map(|it| &it["targetSelector"])
    {
        let labels = selector["matchLabels"].as_object().into_iter().flatten();
        words.extend(labels.flat_map(|(key, value)| [Some(key.as_str()), value.as_str()]).flatten());
        let terms =
            items(&selector["matchExpressions"]).flat_map(|it| items(&it["values"]).chain([&it["key"]]));
        words.extend(terms.filter_map(Value::as_str));
    }
    words.remove("");
    words
}

/// Like [`without_targets`], for labels that a kustomization or a template gives the Targets.
pub(super) async fn without_labels(
    others: &OtherSets<'_>,
    edits: &[&Edit<'_>],
) -> Result<Vec<String>, String> {
    let mut found = Vec::new();
    for Edit { key, before, after } in edits {
        let [old, new] = [*before, *after].map(selector_words);
        if !old.is_subset(&new)
            && !new.is_subset(&old)
            && let Some(file) = others.gaining(&Vec::from_iter(&new - &old)).await?
        {
            found.push(format!(
                "a selector of {key} moves to a label that the same commit adds to {file}, which another job applies. {IN_THREE}"
            ));
        }
    }
    Ok(found)
}

/// Describes what the step between two `states` takes from Targets, where one of the `doubtful` objects could make up for that.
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
        let is_for_all = is_doubtful("Release", name)
            || before.profiles.iter().any(|(own, it)| it.release == *name && is_doubtful("Profile", own));
        let scope = profile::scope(cache, &name.namespace);
        let [earlier, later] = states.map(|it| it.bound(name, &scope));
        let targets = after.targets.keys().filter_map(|target| {
            let former = before.name_of(&after.facts(target)?)?;
            (is_for_all || named.contains(former) || is_doubtful("Target", former))
                .then(|| (target, [earlier.get(former).copied(), later.get(target).copied()]))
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
