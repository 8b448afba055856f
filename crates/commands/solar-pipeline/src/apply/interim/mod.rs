//! Refuses a run after which Targets would be in [neither their old nor their new state](crate::interim).

mod objects;
mod stored;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;
use solar_api::names::SOURCE_VARIANTS_ANNOTATION;
use solar_core::naming::object::ObjectName;
use solar_core::profile;
use solar_core::store::cache::Cache;
use solar_explain::Snapshot;

use self::objects::Objects;
use self::stored::Stored;
use super::Job;
use super::other_sets::{ByName, OtherSets};
use crate::effect::Edit;
use crate::interim::{self, Findings, Moment, Revisions};

const IN_TWO: &str = "use two commits: first keep the old labels, userdata, overrides and variants beside the new ones, and then \
                      remove them";
const EARLIER_FIRST: &str = "If they are two commits already, first run the job of the earlier one";

/// Returns whether an edit changes what Releases read of a Target, or which Targets they are bound to.
fn may_matter(Edit { key, before, after }: &Edit<'_>) -> bool {
    let differs = |path| after.is_some_and(|it| it.pointer(path) != before.and_then(|it| it.pointer(path)));
    match key.own_kind() {
        Some("Target") => differs("/metadata/labels") || differs("/spec/userdata"),
        Some("Release") => before.is_some() && differs("/spec/targetSelector"),
        Some("Profile" | "ReleaseBinding") => after.is_none() || differs("/spec"),
        _ => false,
    }
}

/// Returns whether an edit changes how a Release reads its Targets.
fn reads_differently(Edit { key, before, after }: &Edit<'_>) -> bool {
    let rules = |release: Option<&Value>| {
        let (spec, annotations) = (release?.get("spec")?, &release?["metadata"]["annotations"]);
        let fields = ["targetSelector", "overrides", "valuesFromTarget"].map(|it| spec[it].clone());
        Some((fields, annotations[SOURCE_VARIANTS_ANNOTATION].clone()))
    };
    key.own_kind() == Some("Release") && after.is_some() && rules(*before) != rules(*after)
}

/// Returns an error for each group of Targets that the `edits` leave in neither state.
pub(super) async fn refusals(
    job: &Job<'_>,
    others: Option<OtherSets<'_>>,
    edits: &[Edit<'_>],
) -> Vec<String> {
    match Box::pin(dangers(job, others, edits)).await {
        Ok(all) => {
            all.iter().map(|it| format!("{it}. To apply it as it is, add --allow-mixed-state")).collect()
        }
        Err(why) => vec![why],
    }
}

async fn dangers(
    job: &Job<'_>,
    mut others: Option<OtherSets<'_>>,
    edits: &[Edit<'_>],
) -> Result<Vec<String>, String> {
    let edits: Vec<_> = edits.iter().filter(|it| it.key.own_kind().is_some()).collect();
    let changes_targets = edits.iter().any(|it| may_matter(it));
    let is_shared = match &others {
        Some(others) if changes_targets || edits.iter().any(|it| reads_differently(it)) => {
            others.may_select().await?
        }
        _ => false,
    };
    if !changes_targets && !is_shared {
        return Ok(Vec::new());
    }
    let mut stored = Stored::new(job);
    let namespaces = edits.iter().map(|it| it.key.object_name().namespace.clone()).collect();
    let namespaces = stored.read_releases(namespaces).await?;
    let releases = &stored.objects.releases;
    let anticipated = match &mut others {
        Some(others) => others.releases(releases).await?,
        None => BTreeMap::new(),
    };
    let later = stored.objects.edited(&edits).releases;
    let lingers = releases.keys().any(|it| later.get(it).is_none_or(|it| it.spec.rollout.is_some()));
    if !lingers && anticipated.is_empty() && !is_shared {
        return Ok(Vec::new());
    }
    stored.read_targets(&namespaces).await?;

    let Stored { snapshot: Snapshot { cache, .. }, objects: before, revisions, selection, .. } = &stored;
    let mut whole = before.clone();
    for (name, release) in anticipated {
        whole.releases.remove(&name);
        whole.releases.extend(release.map(|it| (name, it)));
    }
    if let Some(others) = others.as_mut().filter(|_| is_shared) {
        if before.targets.is_empty() {
            let bound = cache.release_bindings.iter().map(|it| &it.target).collect();
            return Ok(in_any_order(before, &edits, &others.in_git(bound).await?));
        }
        whole = whole.with(&others.selection(selection).await?);
    }
    let states = [before, &before.edited(&edits), &whole.edited(&edits)];
    let found = before_stages((cache, revisions), states);
    let sets = others.map(|it| Vec::from_iter(it.awaited)).unwrap_or_default();
    if !found.is_empty() || sets.is_empty() {
        return Ok(found);
    }
    let found =
        states[1].releases.keys().flat_map(|it| detours(it, &profile::scope(cache, &it.namespace), states));
    let sets = sets.join(" and ");
    let advice = format!(
        "Run the job of that set first, and then repeat this one. If that job is refused, too, {IN_TWO}. {EARLIER_FIRST}"
    );
    Ok(found
        .map(|it| {
            format!("set {sets} has yet to apply its part of the commit, and without that, {it}. {advice}")
        })
        .collect())
}

/// Returns the dangers for Targets that wait for their stage or for an uninstall.
/// The three states are before the run, after the run, and after the jobs of all sets.
fn before_stages(
    (cache, revisions): (&Cache, &Revisions),
    [earlier, later, whole]: [&Objects; 3],
) -> Vec<String> {
    let mut findings = Findings::default();
    for (name, release) in whole.releases.iter().filter(|(_, it)| it.spec.rollout.is_some()) {
        let Some(old) = earlier.releases.get(name) else { continue };
        let scope = profile::scope(cache, &name.namespace);
        let before = earlier.bound(name, &scope);
        let targets = later.bound(name, &scope).into_iter().map(|(name, after)| {
            let mut names = [name].into_iter().chain(after.target.former_names.iter().rev());
            (names.find(|it| earlier.targets.contains_key(*it)).and_then(|it| before.get(it).copied()), after)
        });
        findings.examine((cache, revisions), (name, old, release), targets);
    }
    for (name, old) in earlier.releases.iter().filter(|(name, _)| !later.releases.contains_key(*name)) {
        let bound = earlier.bound(name, &profile::scope(cache, &name.namespace));
        findings.examine_deletion(
            (name, old),
            bound.into_iter().filter_map(|(name, old)| Some((old, later.facts(name)?))),
        );
    }
    findings.dangers.iter().map(|it| format!("{it}. {EARLIER_FIRST}")).collect()
}

/// Describes the effects on the Release `name` that only the second of the three `states` has.
fn detours(name: &ObjectName, scope: &BTreeSet<Arc<str>>, states: [&Objects; 3]) -> Vec<String> {
    let moments = states
        .map(|it| Moment { release: it.releases.get(name).map(|it| &**it), bound: it.bound(name, scope) });
    interim::detours(name, &moments, |it| {
        states[1].targets.contains_key(it) && !states[2].targets.contains_key(it)
    })
}

/// Returns the dangers for an account that may not read the Targets. Their manifests change from `old` to `new`.
/// The account cannot tell whether their job has run, so a danger must exist in both job orders.
fn in_any_order(stored: &Objects, edits: &[&Edit<'_>], [old, new]: &[ByName; 2]) -> Vec<String> {
    let scope = new.keys().map(|(_, name)| name.namespace.clone()).collect();
    let (before, theirs) = (&stored.with(old), &stored.with(new));
    let (ours, whole) = (&before.edited(edits), &theirs.edited(edits));
    let names = ours.releases.keys().filter(|it| !detours(it, &scope, [before, theirs, whole]).is_empty());
    let found = names.flat_map(|it| detours(it, &scope, [before, ours, whole]));
    found
        .map(|it| format!("another job applies the commit's Targets, and without those, {it}. So {IN_TWO}"))
        .collect()
}
