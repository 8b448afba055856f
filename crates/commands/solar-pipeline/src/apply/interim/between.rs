//! Refuses a run whose half of a commit is only right together with the half of another set.

use std::collections::BTreeSet;
use std::sync::Arc;

use solar_core::naming::object::ObjectName;
use solar_core::profile;
use solar_core::store::cache::Cache;

use super::objects::Objects;
use super::stored::Stored;
use super::{EARLIER_FIRST, may_matter, reads_differently};
use crate::apply::other_sets::{Doubts, OtherSets, Unseen, Visible};
use crate::effect::Edit;
use crate::interim::{self, Moment};

const OTHER_FIRST: &str = "Run the job of that set for this commit first, and then repeat this one";
const APART: &str = "This account cannot read those objects, so it cannot see whether their job has run. When both jobs have ended, \
                     revert the change of each job that was refused. Then give each change a push of its own, and let both jobs \
                     and the rollout end after each push. For a rename, add the new label, change the Release, and remove the \
                     old label";
const OR_READ: &str = ". Or let the account read them: see `solar-controller docs pipelines#accounts`";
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

/// Returns the danger if the account may not read the other half of the commit. `homes` are the namespaces of the `edits`.
pub(super) async fn unreadable(
    others: &mut OtherSets<'_>,
    (stored, homes): (&Stored<'_>, &BTreeSet<Arc<str>>),
    edits: &[&Edit<'_>],
) -> Result<Option<String>, String> {
    let (releases, mut visible) = (stored.objects.releases.keys().map(|it| ("Release", it)), Visible::new());
    for (kind, it) in stored.selection.keys().map(|(kind, it)| (*kind, it)).chain(releases) {
        visible.entry((kind, &it.name)).or_default().insert(&it.namespace);
    }
    let (targets, rest): (Vec<&Edit<'_>>, Vec<_>) = edits.iter().partition(|it| it.key.kind == "Target");
    // A team without bindings does not even see the namespace of its Targets, so no right would help it.
    let sees_none = stored.objects.targets.is_empty() && targets.is_empty();
    let or = if sees_none && !stored.lacks_targets(homes) { "" } else { OR_READ };
    let refusal = |Edit { key, .. }: &Edit<'_>, Unseen { commits, what }| {
        format!("{commits} both {key} and {what}. {APART}{or}")
    };
    if (sees_none || stored.lacks_targets(homes))
        && let Some(edit) = rest.iter().find(|it| may_matter(it) || reads_differently(it))
        && let Some(what) = others.unseen_target(&visible).await?
    {
        return Ok(Some(refusal(edit, what)));
    }
    let Some(edit) = targets.iter().find(|it| stored.lacks_releases() && may_matter(it)) else {
        return Ok(None);
    };
    Ok(others.unseen_release(&visible).await?.map(|what| refusal(edit, what)))
}

/// Describes what the step between two `states` does to Targets, where that may depend on a change of the `doubtful` objects.
fn changes(
    cache: &Cache,
    doubtful: &BTreeSet<(&'static str, ObjectName)>,
    states @ [before, after]: [&Objects; 2],
) -> Vec<String> {
    let is_doubtful = |kind, name: &ObjectName| doubtful.contains(&(kind, name.clone()));
    // A script that makes Profiles or bindings may add one for any Release of their namespace.
    let selecting = doubtful.iter().filter(|(kind, _)| matches!(*kind, "Profile" | "ReleaseBinding"));
    let selecting: BTreeSet<_> = selecting.map(|(_, it)| &it.namespace).collect();
    let mut found = Vec::new();
    for (name, new) in &after.releases {
        let old = before.releases.get(name).map(|it| &**it);
        let is_for_all = is_doubtful("Release", name) || selecting.contains(&name.namespace);
        let scope = profile::scope(cache, &name.namespace);
        let [earlier, later] = states.map(|it| it.bound(name, &scope));
        let targets = after.targets.keys().filter_map(|target| {
            let former = before.name_of(&after.facts(target)?).unwrap_or(target);
            (is_for_all || is_doubtful("Target", former))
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
                "{it}. That may be half of a change, because the commit does not show what set {set} has yet to apply, as when a \
                 script or a pipe feeds it. {OTHER_FIRST}. If that job is refused, too, change one set in each commit, and add new \
                 labels before you remove the old ones{}",
                others.caveat(set)
            )
        }));
    }
    found
}
