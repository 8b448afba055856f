//! Which PackageRevisions the first content of another one comes from, and whether they can be used.

use std::collections::BTreeMap;

use solar_api::{GitPackage, Lifecycle, PackageRevision, PackageSource};

/// The files of a package: contents by path.
pub type Files = BTreeMap<String, String>;

/// Why a source cannot provide content now. Each message says what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SourceError {
    /// `spec.source` names nothing.
    #[error("`spec.source` names no source")]
    Empty,
    /// The PackageRevision does not exist.
    #[error(
        "PackageRevision `{0}` not found in this namespace: create it, or delete this one and create it again with the right \
         source"
    )]
    NotFound(String),
    /// The source is not published.
    #[error("PackageRevision `{name}` has no revision number yet (lifecycle {}): {}", .lifecycle.as_str(), match .lifecycle {
        Lifecycle::Published => "its condition Ready says why",
        _ => "publish it first",
    })]
    NotPublished {
        /// Its name.
        name: String,
        /// Its lifecycle.
        lifecycle: Lifecycle,
    },
    /// The files of the published source were deleted.
    #[error(
        "PackageRevision `{0}` has lost its files: restore its PackageRevisionResources from a backup, or delete this one \
         and create it again with another source"
    )]
    NoFiles(String),
    /// The revision depends on itself.
    #[error("the sources form a cycle: {}; delete one of them, and create it again with another source", .0.join(" needs "))]
    Cycle(Vec<String>),
    /// The source belongs to another package.
    #[error(
        "PackageRevision `{name}` is of package `{package}` in repository `{repository}`, and `copyFrom` needs a revision \
         of the same package: delete this one, and create it again with `cloneFrom`"
    )]
    OtherPackage {
        /// The name of the source.
        name: String,
        /// Its package.
        package: String,
        /// Its repository.
        repository: String,
    },
    /// The versions cannot be merged, or a Kptfile is invalid.
    #[error("{0}")]
    Refused(String),
}

/// Returns the names of the PackageRevisions whose files a source needs.
pub fn names(source: &PackageSource) -> Vec<&str> {
    let mut names = Vec::new();
    if let Some(upstream) = source.clone_from.as_ref().and_then(|clone| clone.upstream_ref.as_ref()) {
        names.push(&*upstream.name);
    }
    names.extend(source.copy_from.as_ref().map(|copied| &*copied.name));
    if let Some(upgrade) = &source.upgrade {
        let parts = [&upgrade.old_upstream, &upgrade.new_upstream, &upgrade.current_package];
        names.extend(parts.map(|part| &*part.name));
    }
    names
}

/// Returns the git repository that `revision` is cloned from.
pub fn git(revision: &PackageRevision) -> Option<&GitPackage> {
    revision.spec.source.as_ref()?.clone_from.as_ref()?.git.as_ref()
}

/// Returns the value for `status.creationSource`.
pub fn creation_source(source: &PackageSource) -> &'static str {
    if source.init.is_some() {
        "init"
    } else if source.clone_from.is_some() {
        "clone"
    } else if source.copy_from.is_some() {
        "copy"
    } else {
        "upgrade"
    }
}

/// Checks that the source of `revision` can provide content, as far as the PackageRevisions of the namespace show.
pub fn check<'a>(
    revision: &PackageRevision,
    find: impl Fn(&str) -> Option<&'a PackageRevision>,
) -> Result<(), SourceError> {
    let source = revision.spec.source.as_ref().ok_or(SourceError::Empty)?;
    let own_name = revision.metadata.name.as_deref().unwrap_or_default();
    for name in names(source) {
        if let Some(cycle) = cycle(own_name, name, &find) {
            return Err(SourceError::Cycle(cycle));
        }
        let found = find(name).ok_or_else(|| SourceError::NotFound(name.to_owned()))?;
        if found.status.as_ref().and_then(|status| status.revision).is_none() {
            return Err(SourceError::NotPublished { name: name.to_owned(), lifecycle: found.spec.lifecycle });
        }
        let is_same = found.spec.package_name == revision.spec.package_name
            && found.spec.repository == revision.spec.repository;
        if source.copy_from.is_some() && !is_same {
            return Err(SourceError::OtherPackage {
                name: name.to_owned(),
                package: found.spec.package_name.clone(),
                repository: found.spec.repository.clone(),
            });
        }
    }
    Ok(())
}

/// Returns whether the source of `revision` has not provided its first content yet.
pub fn is_waiting(revision: &PackageRevision) -> bool {
    revision.status.as_ref().is_none_or(|status| status.creation_source.is_none())
}

/// Follows sources without content from `start`. Returns the path if it leads back to `own`.
fn cycle<'a>(
    own: &str,
    start: &str,
    find: &impl Fn(&str) -> Option<&'a PackageRevision>,
) -> Option<Vec<String>> {
    let mut ways = vec![vec![own.to_owned(), start.to_owned()]];
    let mut seen = std::collections::BTreeSet::from([start.to_owned()]);
    while let Some(way) = ways.pop() {
        let last = way.last().map_or("", String::as_str);
        if last == own {
            return Some(way);
        }
        let found = find(last).filter(|revision| is_waiting(revision));
        for name in found.and_then(|revision| revision.spec.source.as_ref()).map(names).unwrap_or_default() {
            if name == own || seen.insert(name.to_owned()) {
                ways.push(way.iter().cloned().chain([name.to_owned()]).collect());
            }
        }
    }
    None
}
