//! Assigns versions to bootstrap charts.
//!
//! A version is never used for other content while a tag, an artifact or a task with this version exists. Clusters install
//! the highest version that they find. So a Target whose latest version is not needed any more gets another one.

use std::sync::Arc;

use jiff::Timestamp;
use solar_api::RenderTaskType;

use crate::charts::layout::{self, MAX_BOOTSTRAP_VERSION};
use crate::naming::hash::PayloadHash;
use crate::naming::object::ObjectName;
use crate::registry::CachedRegistry;
use crate::render_artifact::CachedRenderArtifact;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::base::cached::CachedTarget;
use crate::targets::base::owned::Owned;
use crate::targets::base::plan::{AssignedVersion, BindAnswer};
use crate::targets::base::view::View;
use crate::targets::past::provenance::Provenance;

/// The version for an input.
pub(crate) enum Version {
    /// The version that the input has or gets now.
    Is(i64),
    /// The earlier versions are unknown.
    Unknown,
    /// All versions are used.
    NoneLeft,
}

/// Returns the version in the status, or 0 if there is none.
pub(crate) fn stored(view: &View<'_>) -> i64 {
    layout::assigned_version(view.target.status.get().bootstrap_version)
}

/// Returns the highest bootstrap version among the RenderArtifacts with the chart path `repository`; 0 if there is none.
pub fn known_version(cache: &Cache, namespace: &Arc<str>, repository: &str) -> i64 {
    let artifacts = cache.render_artifacts.by(&IndexKey::repository(namespace, repository));
    let versions = artifacts.filter_map(|artifact| layout::parse_bootstrap_tag(&artifact.coordinates.tag));
    versions.max().unwrap_or(0)
}

/// Returns the Target whose latest known bootstrap chart `artifact` represents, and the version of that chart.
pub fn latest_bootstrap(cache: &Cache, artifact: &CachedRenderArtifact) -> Option<(Arc<CachedTarget>, i64)> {
    let repository = &artifact.coordinates.chart_path();
    let version = layout::parse_bootstrap_tag(&artifact.coordinates.tag)?;
    let name = &artifact.meta.name;
    if known_version(cache, &name.namespace, repository) > version {
        return None;
    }
    let mut bindings = cache.render_bindings.by(&IndexKey::Artifact(name.clone()));
    let binding = bindings.find(|binding| *layout::bootstrap_repository(&binding.owner) == **repository)?;
    Some((cache.targets.get(&binding.owner)?.clone(), version))
}

/// Returns a version that is higher than those of all earlier charts of a Target whose tags cannot be listed.
///
/// Checking single tags would not find them: the oldest versions are deleted regularly. Versions count up from 1, and no
/// Target gets a new one every second, so the seconds since 1970 are always higher.
pub fn unused_version(now: Timestamp) -> i64 {
    now.as_second().clamp(0, MAX_BOOTSTRAP_VERSION - 1)
}

/// Returns the version for `input`.
pub(crate) fn of_input(
    view: &View<'_>,
    owned: &Owned,
    provenance: &Provenance,
    registry: &CachedRegistry,
    repository: &str,
    input: PayloadHash,
) -> Version {
    let stored = stored(view);
    // After a restore, the registry has later charts than the status and the tasks know.
    let found = provenance.found_version().max(view.memory.later.unwrap_or_default());
    let current = current(owned, registry, repository).filter(|current| current.version >= stored.max(found));
    if let Some(current) = current.filter(|current| current.input == input) {
        return Version::Is(current.version);
    }
    let tasks = task_versions(view, repository).max().unwrap_or_default();
    let given = view.memory.given;
    if let Some(given) =
        given.filter(|given| given.input == input && given.version >= stored.max(tasks).max(found))
    {
        return Version::Is(given.version);
    }
    let fresh = stored == 0 && given.is_none();
    if fresh && provenance.in_registry().is_none() {
        return Version::Unknown;
    }
    let history = provenance.in_registry().filter(|_| stored == 0).unwrap_or_default();
    let used = stored.max(tasks).max(history).max(found).max(given.map_or(0, |given| given.version));
    next(view, owned, registry, repository, used).map_or(Version::NoneLeft, Version::Is)
}

/// Returns the highest version among the Target's bootstrap tasks for any registry.
pub(crate) fn newest_task(owned: &Owned) -> Option<i64> {
    owned.bootstraps().filter_map(|task| layout::parse_bootstrap_tag(&task.coordinates.tag)).max()
}

/// Returns the highest version among the Target's bootstrap tasks for `registry`.
fn current(owned: &Owned, registry: &CachedRegistry, repository: &str) -> Option<AssignedVersion> {
    let tasks = owned.bootstraps().filter(|task| {
        !task.meta.terminating
            && registry.pushes_to(&task.coordinates)
            && task.coordinates.chart_path() == repository
    });
    let versions = tasks.filter_map(|task| {
        Some(AssignedVersion {
            version: layout::parse_bootstrap_tag(&task.coordinates.tag)?,
            input: task.content,
        })
    });
    versions.max_by_key(|given| given.version)
}

/// Returns the versions of all bootstrap tasks of this Target and of earlier ones with its name.
fn task_versions(view: &View<'_>, repository: &str) -> impl Iterator<Item = i64> {
    let tasks = view.cache.render_tasks.by(&IndexKey::Owner(view.name().clone()));
    let tasks = tasks.filter(move |task| {
        task.type_ == RenderTaskType::Bootstrap && task.coordinates.chart_path() == repository
    });
    tasks.filter_map(|task| layout::parse_bootstrap_tag(&task.coordinates.tag))
}

/// Returns the next version, or `None` if all are used.
///
/// This is the highest used version plus one, or a version that was prepared but not used. A prepared version has a bound
/// artifact without a digest. If its tag contains a chart after all, because its task was deleted during the push, the next
/// task reports it, and the Target takes another version.
fn next(
    view: &View<'_>,
    owned: &Owned,
    registry: &CachedRegistry,
    repository: &str,
    used: i64,
) -> Option<i64> {
    let key = IndexKey::repository(&view.name().namespace, repository);
    let is_prepared = |artifact: &CachedRenderArtifact, version: i64| {
        version > used
            && registry.pushes_to(&artifact.coordinates)
            && artifact.digest.is_none()
            && holds(view, owned, &artifact.meta.name)
    };
    let artifacts = || {
        let artifacts = view.cache.render_artifacts.by(&key);
        artifacts
            .filter_map(|artifact| Some((artifact, layout::parse_bootstrap_tag(&artifact.coordinates.tag)?)))
    };
    let others = artifacts().filter(|(artifact, version)| !is_prepared(artifact, *version));
    let used = others.map(|(_, version)| version).max().unwrap_or_default().max(used);
    let prepared =
        artifacts().filter(|(artifact, version)| *version > used && is_prepared(artifact, *version));
    let after = || (used < MAX_BOOTSTRAP_VERSION).then_some(used + 1);
    prepared.map(|(_, version)| version).max().or_else(after)
}

fn holds(view: &View<'_>, owned: &Owned, artifact: &ObjectName) -> bool {
    owned.holds(artifact) || view.memory.answers.get(&artifact.name) == Some(&BindAnswer::Bound)
}
