//! What a summary of the fleet says about single Releases: which are held, which select nothing, and which run out of sight.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::Serialize;
use solar_api::conditions::profile_ready;
use solar_api::{RolloutPhase, Stall};
use solar_core::naming::object::ObjectName;
use solar_core::reference_grant::effect;
use solar_core::release::{CachedRelease, ReleaseState};
use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;

use crate::{Gap, Snapshot};

/// The most Releases in each list.
const MOST: usize = 20;

/// A Release that Targets hold for one reason.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Held {
    /// Its namespace and name.
    pub release: String,
    /// The reason in `status.held` of the Targets.
    pub reason: &'static str,
    /// The number of these Targets.
    pub targets: usize,
}

/// Returns the Releases that the Targets in `cache` hold, the most urgent first.
pub fn held(cache: &Cache) -> Vec<Held> {
    let mut counts = BTreeMap::new();
    for (release, reason) in cache.targets.iter().flat_map(|target| &target.holds) {
        // Such a Release gives way, or runs elsewhere. Otherwise it has a problem of its own.
        if reason.need().is_some() {
            *counts.entry((*reason, release)).or_default() += 1;
        }
    }
    let held = counts.into_iter().take(MOST);
    held.map(|((reason, release), targets)| Held {
        release: release.to_string(),
        reason: reason.as_str(),
        targets,
    })
    .collect()
}

/// A Release whose rollout has ended without some Targets, for example because they have missed their window. These are ready,
/// because they run the charts that they have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Behind {
    /// Its namespace and name.
    pub release: String,
    /// The revision that they lack.
    pub revision: String,
    /// The number of these Targets.
    pub targets: usize,
}

/// Returns the Releases in `cache` whose rollout has ended without some Targets.
pub fn behind(cache: &Cache) -> Vec<Behind> {
    let of_release = |release: &Arc<CachedRelease>| {
        let state = release.status.get().rollout.filter(|it| it.phase == RolloutPhase::Complete)?;
        let others = state.revisions.iter().filter(|it| it.revision != state.revision);
        let targets: usize = others.map(|it| usize::try_from(it.targets).unwrap_or_default()).sum();
        (targets > 0).then(|| Behind {
            release: release.meta.name.to_string(),
            revision: state.revision,
            targets,
        })
    };
    let mut found: Vec<_> = cache.releases.iter().filter_map(of_release).collect();
    found.sort_by(|a, b| a.release.cmp(&b.release));
    found.truncate(MOST);
    found
}

/// A Release whose Targets a reader does not see. Its own status still says how it does there.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Elsewhere {
    /// Its namespace and name.
    pub release: String,
    /// Its state in one word.
    pub state: &'static str,
    /// The number of these Targets.
    pub targets: usize,
    /// Their namespaces.
    pub namespaces: BTreeSet<String>,
}

/// Returns whether `snapshot` lacks the Targets of `namespace`.
pub(crate) fn is_unseen(snapshot: &Snapshot, namespace: &Arc<str>) -> bool {
    !snapshot.shows("Target", Some(namespace))
        || snapshot.namespace.as_ref().is_some_and(|own| own != namespace)
        || matches!(snapshot.listing("Target"), Some(Err(Gap::Forbidden(_))))
}

/// Returns the Releases that are bound to Targets outside of what `snapshot` has read, the ready ones last.
pub fn elsewhere(snapshot: &Snapshot) -> Vec<Elsewhere> {
    let cache = &snapshot.cache;
    let of_release = |release: &Arc<CachedRelease>| {
        let bindings = cache.release_bindings.by(&IndexKey::Release(release.meta.name.clone()));
        let targets: BTreeSet<_> =
            bindings.map(|it| &it.target).filter(|it| is_unseen(snapshot, &it.namespace)).collect();
        (!targets.is_empty()).then(|| Elsewhere {
            release: release.meta.name.to_string(),
            state: ReleaseState::of(&release.status.get().conditions).as_str(),
            targets: targets.len(),
            namespaces: targets.iter().map(|it| it.namespace.to_string()).collect(),
        })
    };
    let mut found: Vec<_> = cache.releases.iter().filter_map(of_release).collect();
    found.sort_by_key(|it| it.state == ReleaseState::Ready.as_str());
    found
}

/// Returns a sentence for each selector and each stage that matches no Target. They are valid, but usually typos.
pub fn unmatched(cache: &Cache) -> Vec<String> {
    misses(cache).take(MOST).map(|it| it.sentence).collect()
}

/// Returns a sentence if a Release or a Profile selects all Targets through an empty `matchLabels`.
///
/// That is all that kubectl leaves of a label without a value.
pub fn empty_selector(cache: &Cache, kind: &str, name: &ObjectName) -> Option<String> {
    let selector = match kind {
        "Release" => cache.releases.get(name)?.selector.as_deref()?,
        "Profile" => &cache.profiles.get(name).filter(|it| !it.is_generated())?.selector,
        _ => return None,
    };
    let is_empty = selector.match_labels.as_ref()?.is_empty()
        && selector.match_expressions.as_ref().is_none_or(Vec::is_empty);
    is_empty.then(|| {
        format!(
            "spec.targetSelector of {kind} {name} has an empty matchLabels, so it selects all Targets: give each label a value, \
             or write `targetSelector: {{}}`"
        )
    })
}

/// A selector or a stage that matches no Target.
pub(crate) struct Miss<'a> {
    pub release: &'a ObjectName,
    /// Whether it is a stage at which the rollout has stalled.
    pub has_stalled: bool,
    pub sentence: String,
}

pub(crate) fn misses(cache: &Cache) -> impl Iterator<Item = Miss<'_>> {
    let selectors = cache.profiles.iter().filter_map(|profile| {
        let status = profile.status.get();
        let is_bound = status.conditions.iter().any(|it| it.reason == profile_ready::BOUND);
        let owner = if profile.is_generated() {
            format!("Release {}", profile.release)
        } else {
            format!("Profile {}", profile.meta.name)
        };
        (is_bound && status.matched_targets == 0).then(|| {
            let remedy = effect::for_selectors(cache, &profile.meta.name.namespace).map_or_else(
                || ": correct it, or the labels of the Targets".to_owned(),
                |why| format!(". {why}"),
            );
            let sentence = format!("spec.targetSelector of {owner} matches no Target{remedy}");
            Miss { release: &profile.release, has_stalled: false, sentence }
        })
    });
    let staged =
        cache.releases.iter().filter_map(|it| Some((it, it.rollout.as_ref()?.stages.as_ref().ok()?)));
    let stages = staged.flat_map(|(release, stages)| {
        let bindings = cache.release_bindings.by(&IndexKey::Release(release.meta.name.clone()));
        // The reader may not see all Targets, and a Release without any is named above.
        let targets: Option<Vec<_>> = bindings.map(|binding| cache.targets.get(&binding.target)).collect();
        let targets = targets.filter(|targets| !targets.is_empty());
        let empty = targets.map(|targets| stages.empty(targets.iter().map(|target| &target.labels)));
        let (name, stall) = (&release.meta.name, release.rollout_state().and_then(|it| it.stall.as_ref()));
        empty.into_iter().flatten().map(move |stage| Miss {
            release: name,
            has_stalled: stall.is_some_and(|it| it.reason == Stall::MISSING && it.stage == stage),
            sentence: format!("stage {stage} of Release {name} matches no Target: correct the selectors of the Release and its stages, or the labels of the Targets"),
        })
    });
    selectors.chain(stages)
}
