//! Finds rollouts that a single switched-off cluster would stop.

use std::collections::BTreeSet;

use solar_core::store::cache::Cache;
use solar_core::store::table::IndexKey;

use crate::objects::{DoctorFinding, about, manual};

/// Finds Releases with a stage of several Targets that has no budget for an offline one.
pub(crate) fn budgets(cache: &Cache) -> Option<DoctorFinding> {
    let releases = cache.releases.iter().filter(|release| {
        let rollout = release.rollout.as_ref().filter(|it| !it.lacks_stages());
        let Some(Ok(stages)) = rollout.map(|it| &it.stages) else { return false };
        let bindings = cache.release_bindings.by(&IndexKey::Release(release.meta.name.clone()));
        let names: BTreeSet<_> = bindings.map(|it| &it.target).collect();
        let targets = names.into_iter().filter_map(|name| cache.targets.get(name));
        stages.lack_offline_budget(targets.map(|it| &it.labels))
    });
    let message = "without maxOffline or maxSilent, so one switched-off cluster stops every rollout";
    about(releases.map(|it| &it.meta.name), "Release", message, |_| {
        manual(
            "Set spec.rollout.maxOffline, for example to 50%. With 0, rollouts keep waiting for every cluster.",
            "rollouts#offline-clusters",
        )
    })
}
