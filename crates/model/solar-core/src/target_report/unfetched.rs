//! The charts that a registry may have lost, because a cluster cannot fetch them.

use std::collections::BTreeSet;
use std::sync::Arc;

use solar_api::{ChartState, RenderTaskType};

use super::Observation;
use crate::charts::layout;
use crate::component::package;
use crate::component_version::CachedComponentVersion;
use crate::naming::object::ObjectName;
use crate::rollout;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

/// The charts to look for.
#[derive(Debug, Default)]
pub struct Unfetched {
    /// Their RenderArtifacts.
    pub artifacts: BTreeSet<ObjectName>,
    /// The versions whose charts discovery has copied.
    pub copies: Vec<Arc<CachedComponentVersion>>,
}

/// Returns the charts of this controller that the cluster of `target` may be missing. For a release, the report does not say
/// whether that is the release chart or the chart of its workload.
pub fn unfetched(cache: &Cache, target: &ObjectName, report: &Observation) -> Unfetched {
    let mut found = Unfetched::default();
    let failing = report.releases.iter().filter(|chart| chart.state == ChartState::FetchFailed);
    let failing: BTreeSet<_> = failing.map(|chart| &chart.name).collect();
    let lacks_bootstrap = report.bootstrap.state == ChartState::FetchFailed;
    if failing.is_empty() && !lacks_bootstrap {
        return found;
    }
    let tasks: Vec<_> = cache.render_tasks.by(&IndexKey::Owner(target.clone())).collect();
    let releases: Vec<_> =
        tasks.iter().flat_map(|task| &task.installs).filter(|it| failing.contains(&it.name)).collect();
    let paths: BTreeSet<_> = releases.iter().map(|release| &*release.repository).collect();
    let is_unfetched = |task: &&&Arc<crate::render_task::CachedRenderTask>| match task.type_ {
        RenderTaskType::Bootstrap => lacks_bootstrap,
        RenderTaskType::Release => paths.contains(&*task.coordinates.chart_path()),
    };
    found.artifacts.extend(tasks.iter().filter(is_unfetched).map(|task| task.artifact().clone()));
    for release in releases {
        let content = match &release.revision {
            Some(revision) => rollout::find(cache, revision).map(|it| &it.content),
            None => layout::parse_release_repository(&release.repository)
                .and_then(|name| cache.releases.get(&name))
                .map(|it| &it.content),
        };
        let Some(version) = content.and_then(|it| cache.component_versions.get(&it.component_version)) else {
            continue;
        };
        found.artifacts.extend(package::artifact(version));
        found.copies.extend(version.copy.is_some().then(|| version.clone()));
    }
    found
}
