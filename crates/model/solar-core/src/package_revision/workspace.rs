//! Of several revisions of a package with the same `spec.workspaceName`, only one is rendered and published.

use solar_api::PackageRevision;

use super::cached::CachedPackageRevision;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

/// Returns why `revision` must not be rendered or published: one of its `siblings` in the package has a better claim to
/// `spec.workspaceName`.
pub fn conflict<'a>(
    revision: &PackageRevision,
    siblings: impl IntoIterator<Item = &'a PackageRevision>,
) -> Option<String> {
    // Published revisions come first, then those with files, then the oldest.
    let rank = |one: &PackageRevision| {
        let status = one.status.as_ref();
        let is_published = status.is_some_and(|status| status.revision.is_some());
        let has_files = status.is_some_and(|status| {
            status.creation_source.is_some() || status.observed_prr_resource_version.is_some()
        });
        (!is_published, !has_files, one.metadata.creation_timestamp.clone(), one.metadata.name.clone())
    };
    let own = rank(revision);
    let others = siblings.into_iter().filter(|other| {
        other.metadata.name != revision.metadata.name
            && other.spec.workspace_name == revision.spec.workspace_name
    });
    let (_, _, _, holder) = others.map(rank).min().filter(|holder| *holder < own)?;
    Some(format!(
        "PackageRevision `{}` of this package has the same `spec.workspaceName`: delete this one, and create it again with \
         another workspace name. To keep its files, save them before with `solar-controller package pull`",
        holder.unwrap_or_default()
    ))
}

/// Like [`conflict`], with the siblings in the cache. It also finds a number that is taken.
pub fn cached_conflict(cache: &Cache, revision: &CachedPackageRevision) -> Option<String> {
    let siblings = cache.package_revisions.by(&IndexKey::Workspace(revision.workspace()));
    conflict(&revision.object, siblings.map(|sibling| &sibling.object)).or_else(|| {
        let package = cache.package_revisions.by(&IndexKey::Package(revision.package()));
        super::pinned::conflict(&revision.object, package.map(|sibling| &sibling.object))
    })
}
