//! The copy of a chart from a Helm repository outlives its Release as long as a release chart may still point at it. A cluster
//! may be suspended, hold the workload, or be rolled back, and the repository may no longer have the version.

use super::{CachedRenderArtifact, RENDER_ARTIFACT};
use crate::charts::layout;
use crate::naming::object::ObjectName;
use crate::release::shorthand;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, add};

/// Returns the Release that `artifact` is a release chart of.
fn release(artifact: &CachedRenderArtifact) -> Option<ObjectName> {
    layout::parse_release_repository(&artifact.coordinates.chart_path())
}

/// Returns the Component that `artifact` is a copy for.
fn component(artifact: &CachedRenderArtifact) -> Option<ObjectName> {
    Some(artifact.meta.name.sibling(layout::component_name(&artifact.coordinates.repository)?))
}

/// Returns the key that connects the copies of a Release with its release charts.
pub(super) fn index(artifact: &CachedRenderArtifact) -> Option<IndexKey> {
    match release(artifact) {
        Some(release) => Some(IndexKey::ChartsOf(shorthand::stem_of_release(&release))),
        None => shorthand::stem_of_owned(&component(artifact)?).map(IndexKey::CopiesOf),
    }
}

/// Returns whether `artifact` is a copy for a deleted Release that still has release charts. A new Release of that name does
/// not know these.
pub(super) fn is_left_in_use(cache: &Cache, artifact: &CachedRenderArtifact) -> bool {
    let Some(IndexKey::CopiesOf(stem)) = index(artifact) else { return false };
    cache.render_artifacts.by(&IndexKey::ChartsOf(stem)).any(|chart| {
        let release = release(chart).and_then(|name| cache.releases.get(&name));
        release.is_none_or(|it| it.meta.terminating || it.created > chart.created)
    })
}

/// Adds the copies that may have waited for the release chart `deleted`.
pub(super) fn wake(cache: &Cache, deleted: &CachedRenderArtifact, to: &mut Affected) {
    if let Some(IndexKey::ChartsOf(stem)) = index(deleted) {
        for copy in cache.render_artifacts.by(&IndexKey::CopiesOf(stem)) {
            add(to, RENDER_ARTIFACT, &copy.meta.name);
        }
    }
}
