//! What a summary of the fleet says about single Releases: which are held, and which select nothing.

use std::collections::BTreeMap;

use serde::Serialize;
use solar_api::conditions::profile_ready;
use solar_core::cache::Cache;
use solar_core::target::HoldReason;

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
        if !matches!(reason, HoldReason::Leaving | HoldReason::NotAccepted) {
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

/// Returns a sentence for each selector and each stage that matches no Target. They are valid, but usually typos.
pub fn unmatched(cache: &Cache) -> Vec<String> {
    let selectors = cache.profiles.iter().filter_map(|profile| {
        let status = profile.status.get();
        let is_bound = status.conditions.iter().any(|it| it.reason == profile_ready::BOUND);
        let owner = if profile.is_generated() {
            format!("Release {}", profile.release)
        } else {
            format!("Profile {}", profile.meta.name)
        };
        (is_bound && status.matched_targets == 0)
            .then(|| format!("spec.targetSelector of {owner} matches no Target"))
    });
    let stages = cache.releases.iter().flat_map(|release| {
        let stages = release.rollout.as_ref().and_then(|rollout| rollout.stages.as_ref().ok());
        let bindings =
            cache.release_bindings.by(&solar_core::table::IndexKey::Release(release.meta.name.clone()));
        // The reader may not see all Targets, and a Release without any is named above.
        let targets: Option<Vec<_>> = bindings.map(|binding| cache.targets.get(&binding.target)).collect();
        let empty = stages.zip(targets.filter(|targets| !targets.is_empty()));
        let empty = empty.map(|(stages, targets)| stages.empty(targets.iter().map(|target| &target.labels)));
        let name = &release.meta.name;
        empty
            .into_iter()
            .flatten()
            .map(move |stage| format!("stage {stage} of Release {name} matches no Target"))
    });
    selectors.chain(stages).take(MOST).collect()
}
