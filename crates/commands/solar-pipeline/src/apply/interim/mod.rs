//! Refuses a run after which Targets would be in [neither their old nor their new state](crate::interim).

mod between;
mod objects;
mod stored;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::Deserialize as _;
use serde_json::Value;
use solar_api::names::SOURCE_VARIANTS_ANNOTATION;
use solar_api::{Release, ReleaseSpec};
use solar_core::naming::object::ObjectName;
use solar_core::store::cache::Cache;
use solar_core::{profile, rollout};
use solar_explain::Snapshot;

use self::objects::Objects;
use self::stored::Stored;
use super::Job;
use super::other_sets::OtherSets;
use crate::effect::Edit;
use crate::interim::{Findings, Revisions, fallbacks};

const AFTER_ROLLOUT: &str =
    ". If another set applies the Release, you can also repeat this job when that rollout is complete";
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
        let fallbacks = ReleaseSpec::deserialize(spec).ok().map(|it| fallbacks(&it));
        Some((
            fields,
            fallbacks,
            spec["rollout"]["stages"].clone(),
            annotations[SOURCE_VARIANTS_ANNOTATION].clone(),
        ))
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
    if !changes_targets && (others.is_none() || !edits.iter().any(|it| reads_differently(it))) {
        return Ok(Vec::new());
    }
    let mut stored = Stored::new(job);
    let homes: BTreeSet<_> = edits.iter().map(|it| it.key.object_name().namespace.clone()).collect();
    let namespaces = stored.read_releases(homes.clone()).await?;
    let releases = &stored.objects.releases;
    let anticipated = match &mut others {
        Some(others) => others.releases(releases).await?,
        None => BTreeMap::new(),
    };
    let later = stored.objects.edited(&edits).releases;
    let lingers = releases.keys().any(|it| later.get(it).is_none_or(|it| it.spec.rollout.is_some()));
    if !lingers && others.is_none() {
        return Ok(Vec::new());
    }
    stored.read_targets(&namespaces).await?;

    let Stored { snapshot: Snapshot { cache, .. }, objects: before, revisions, selection, .. } = &stored;
    let mut whole = before.clone();
    for (name, release) in anticipated {
        whole.releases.remove(&name);
        whole.releases.extend(release.map(|it| (name, it)));
    }
    let mut unreadable = None;
    if let Some(others) = &mut others {
        unreadable = between::unreadable(others, (&stored, &homes), &edits).await?;
        whole = whole.with(&others.selection(selection).await?);
    }
    let states = [before, &before.edited(&edits), &whole.edited(&edits)];
    let Some(others) = &mut others else { return Ok(before_stages((cache, revisions), states)) };
    let (mut earlier, mut has_two_jobs) = (before.clone(), !others.awaited.is_empty());
    for (name, release) in before.releases.iter().filter(|_| changes_targets) {
        if let Some(stable) = before_rollout((name, release), revisions)
            && others.is_applied_early(release).await?
        {
            earlier.releases.insert(name.clone(), Arc::new(stable));
            has_two_jobs = true;
        }
    }
    let mut found = before_stages((cache, revisions), [&earlier, states[1], states[2]]);
    let caveats: String = others.awaited.iter().map(|it| others.caveat(it)).collect();
    found.iter_mut().filter(|_| has_two_jobs).for_each(|it| it.extend([AFTER_ROLLOUT, &caveats]));
    found.extend(unreadable);
    if found.is_empty() {
        found
            .extend(between::before_jobs(cache, &others.awaited, states).into_iter().map(|it| it + &caveats));
    }
    if found.is_empty() {
        let doubts = others.doubts(selection, &before.releases).await?;
        found = between::in_doubt(cache, (others, &doubts), [before, states[1]]);
    }
    Ok(found)
}

/// Returns a Release with the content of its stable revision, unless all its Targets have the present content.
fn before_rollout((name, release): (&ObjectName, &Release), revisions: &Revisions) -> Option<Release> {
    let state = release.status.as_ref()?.rollout.as_ref()?;
    let is_open = state.revision != state.stable
        || state.next.is_some()
        || solar_rollout::current_condition(release).is_none();
    let stable = revisions.get(&rollout::name(name, &state.stable)).filter(|_| is_open)?;
    let ReleaseSpec { target_selector, rollout, .. } = release.spec.clone();
    Some(Release { spec: ReleaseSpec { target_selector, rollout, ..stable.clone() }, ..release.clone() })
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
        let targets = later.bound(name, &scope).into_values();
        let targets =
            targets.map(|after| (earlier.name_of(&after).and_then(|it| before.get(it).copied()), after));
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
