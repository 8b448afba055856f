//! Creates the first files of a PackageRevision.

use allowance::Allowance;
use krm::package::KPTFILE;
use krm::{Conflict, Package, PackageInfo, Strategy, Upstream};
use solar_api::{GitLock, GitPackage, PackageRevision, UpgradeStrategy};
use solar_core::package_revision::content_hash;
use solar_core::package_revision::source::{self, Files, SourceError};

use crate::outcome::KptfileFields;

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

/// Returns a Kptfile without the results of its functions. They count changes, so they differ in a second rendering.
pub fn without_results(kptfile: &str) -> Option<String> {
    let mut documents = krm::yaml::parse(kptfile).ok()?;
    documents.first_mut()?.root.get_mut("status")?.remove("renderStatus");
    Some(krm::yaml::print(&documents))
}

/// Returns whether the files only differ in the [results](without_results) in their Kptfiles.
pub fn differ_only_in_results(one: &Files, other: &Files) -> bool {
    let is_alike = |((path, one), other): ((&String, &String), &String)| {
        one == other
            || path.rsplit('/').next() == Some(KPTFILE)
                && without_results(one).is_some_and(|it| Some(it) == without_results(other))
    };
    one.keys().eq(other.keys()) && one.iter().zip(other.values()).all(is_alike)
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
            if let Err(why) = check_upstreams(old, new, current) {
                return Err(SourceError::Refused(format!("{why}: delete this one, and create it again")));
            }
            let strategy = match upgrade.strategy {
                UpgradeStrategy::ResourceMerge => Strategy::ResourceMerge,
                UpgradeStrategy::FastForward => Strategy::FastForward,
                UpgradeStrategy::ForceDeleteReplace => Strategy::ForceDeleteReplace,
                UpgradeStrategy::CopyMerge => Strategy::CopyMerge,
            };
            let [old_files, new_files, local] = [old, new, current].map(|one| package(one.files));
            let upgraded = krm::upgrade(&old_files?, &new_files?, local?, strategy).map_err(refuse)?;
            let mut package = upgraded.package;
            krm::set_upstream(&mut package, &spec.package_name, &upgraded_upstream(current, new))
                .map_err(refuse)?;
            Ok(Created { conflicts: upgraded.conflicts, ..created(&package) })
        }
        _ => Err(SourceError::Empty),
    }
}

/// Makes `package` a copy of `upstream` with the name `name`. A folder without a Kptfile gets one, as with kpt.
pub fn clone_of(package: &mut Package, name: &str, upstream: &Upstream) -> Result<(), SourceError> {
    if !package.contains(KPTFILE) {
        let kptfile = "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata:\n  name: package\n  annotations:\n    config.kubernetes.io/local-config: \"true\"\n";
        package.insert(KPTFILE, kptfile).map_err(|error| SourceError::Refused(error.to_string()))?;
    }
    krm::set_upstream(package, name, upstream).map_err(|error| SourceError::Refused(error.to_string()))
}

/// Creates the first content of `revision` from the files of `commit` in its git repository.
pub fn from_git(revision: &PackageRevision, commit: String, fetched: &Files) -> Result<Created, SourceError> {
    let GitPackage { repo, ref_, directory, .. } = source::git(revision).ok_or(SourceError::Empty)?.clone();
    let mut package = package(fetched)?;
    clone_of(
        &mut package,
        &revision.spec.package_name,
        &Upstream { repo, directory, reference: ref_, commit },
    )?;
    Ok(Created { files: files(&package), conflicts: Vec::new() })
}

impl Published<'_> {
    /// Returns what its Kptfile says that it was made from.
    fn lock(&self) -> Option<GitLock> {
        KptfileFields::read(self.files)?.upstream_lock?.git
    }

    /// Returns its lock if it was downloaded from git, and so stands for that commit.
    fn download(&self) -> Option<GitLock> {
        source::git(self.revision).and_then(|_| self.lock())
    }
}

/// Refuses an upgrade whose merge would take upstream changes for local ones, or the other way round.
fn check_upstreams(old: &Published<'_>, new: &Published<'_>, current: &Published<'_>) -> Result<(), String> {
    let name = |it: &Published<'_>| it.revision.metadata.name.clone().unwrap_or_default();
    let lock = current.lock().ok_or("the Kptfile of currentPackage has no upstreamLock")?;
    let folder = |it: &GitLock| it.directory.trim_matches('/').to_owned();
    let package =
        |it: &Published<'_>| (it.revision.spec.repository.clone(), it.revision.spec.package_name.clone());
    let (own, download) = (upstream(old), old.download());
    // Porch writes the address of a repository in place of its name, and may put a folder before the package.
    // The number of a download says nothing about a tag in git.
    let is_revision = (lock.repo == own.repo || lock.repo.contains(':') && download.is_none())
        && format!("/{}", lock.ref_).ends_with(&format!("/{}", own.reference));
    let is_commit =
        download.as_ref().is_some_and(|it| it.commit == lock.commit && folder(it) == folder(&lock));
    let (GitLock { ref_, repo, commit, .. }, base) = (lock, name(old));
    if !is_revision && !is_commit {
        return Err(format!("currentPackage is from `{ref_}` in `{repo}`, not from oldUpstream `{base}`"));
    }
    if !is_revision && package(old) == package(current) {
        return Err(format!(
            "oldUpstream `{base}` may have the edits of currentPackage. Download commit `{commit}` as a package of its own, and name that"
        ));
    }
    let is_same = download.zip(new.download()).map_or(package(old) == package(new), |(from, to)| {
        folder(&from) == folder(&to) && (from.repo == to.repo || package(old) == package(new))
    });
    if !is_same {
        return Err(format!("newUpstream `{}` is of another package than oldUpstream", name(new)));
    }
    Ok(())
}

/// Returns the upstream of an upgraded package. If it was cloned from the same git repository as `new`, that stays its upstream.
fn upgraded_upstream(current: &Published<'_>, new: &Published<'_>) -> Upstream {
    match (current.lock(), new.download()) {
        (Some(own), Some(lock)) if own.repo == lock.repo => {
            Upstream { repo: lock.repo, directory: lock.directory, reference: lock.ref_, commit: lock.commit }
        }
        _ => upstream(new),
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

/// Takes the memory that work on `files` needs.
pub fn take_memory(files: &Files, allowance: &Allowance) -> Result<(), SourceError> {
    let taken = krm::take_memory(&package(files)?, allowance);
    taken.map_err(|exceeded| SourceError::Refused(format!("the package is too large: {exceeded}")))
}

/// Returns the files of a package. All of them are text, because sources contain nothing else.
pub fn files(package: &Package) -> Files {
    let text = |content: &[u8]| String::from_utf8_lossy(content).into_owned();
    package.files().map(|(path, content)| (path.to_owned(), text(content))).collect()
}
