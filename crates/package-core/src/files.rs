//! Creates the first files of a PackageRevision.

use krm::{Conflict, Package, PackageInfo, Strategy, Upstream};
use solar_api::{PackageRevision, UpgradeStrategy};
use solar_core::package_revision::content_hash;
use solar_core::package_revision::source::{Files, SourceError};

/// A published PackageRevision with its files.
#[derive(Clone, Copy, Debug)]
pub struct Published<'a> {
    /// The object.
    pub revision: &'a PackageRevision,
    /// Its files.
    pub files: &'a Files,
}

/// The result of a source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Created {
    /// The files.
    pub files: Files,
    /// Local changes that an upgrade has replaced with upstream changes.
    pub conflicts: Vec<Conflict>,
}

/// Creates the first content of `revision`. `sources` contains the PackageRevisions that `spec.source` names, in the same order.
pub fn make(revision: &PackageRevision, sources: &[Published<'_>]) -> Result<Created, SourceError> {
    let spec = &revision.spec;
    let source = spec.source.as_ref().ok_or(SourceError::Empty)?;
    let refuse = |error: krm::Invalid| SourceError::Refused(error.to_string());
    let created = |package: &Package| Created { files: files(package), conflicts: Vec::new() };
    if let Some(init) = &source.init {
        let mut package = Package::new();
        let info = PackageInfo {
            name: spec.package_name.clone(),
            description: init.description.clone(),
            keywords: init.keywords.clone(),
            site: init.site.clone(),
        };
        krm::init(&mut package, &info);
        return Ok(created(&package));
    }
    match (sources, &source.upgrade) {
        ([copied], None) if source.copy_from.is_some() => {
            Ok(Created { files: copied.files.clone(), conflicts: Vec::new() })
        }
        ([cloned], None) => {
            let mut package = package(cloned.files)?;
            krm::set_upstream(&mut package, &spec.package_name, &upstream(cloned)).map_err(refuse)?;
            Ok(created(&package))
        }
        ([old, new, current], Some(upgrade)) => {
            let strategy = match upgrade.strategy {
                UpgradeStrategy::ResourceMerge => Strategy::ResourceMerge,
                UpgradeStrategy::FastForward => Strategy::FastForward,
                UpgradeStrategy::ForceDeleteReplace => Strategy::ForceDeleteReplace,
                UpgradeStrategy::CopyMerge => Strategy::CopyMerge,
            };
            let [old_files, new_files, local] = [old, new, current].map(|one| package(one.files));
            let upgraded = krm::upgrade(&old_files?, &new_files?, local?, strategy).map_err(refuse)?;
            let mut package = upgraded.package;
            krm::set_upstream(&mut package, &spec.package_name, &upstream(new)).map_err(refuse)?;
            Ok(Created { conflicts: upgraded.conflicts, ..created(&package) })
        }
        _ => Err(SourceError::Empty),
    }
}

/// Returns the upstream entry of a Kptfile for a PackageRevision in the cluster.
fn upstream(source: &Published<'_>) -> Upstream {
    let spec = &source.revision.spec;
    let number = source.revision.status.as_ref().and_then(|status| status.revision).unwrap_or_default();
    Upstream {
        repo: spec.repository.clone(),
        directory: spec.package_name.clone(),
        reference: format!("{}/v{number}", spec.package_name),
        commit: content_hash(source.files),
    }
}

/// Parses files as a package.
pub fn package(files: &Files) -> Result<Package, SourceError> {
    let mut package = Package::new();
    for (path, text) in files {
        package.insert(path, text.as_str()).map_err(|error| SourceError::Refused(error.to_string()))?;
    }
    Ok(package)
}

/// Returns the files of a package. All of them are text, because sources contain nothing else.
pub fn files(package: &Package) -> Files {
    let text = |content: &[u8]| String::from_utf8_lossy(content).into_owned();
    package.files().map(|(path, content)| (path.to_owned(), text(content))).collect()
}
