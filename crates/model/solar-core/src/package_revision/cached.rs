//! The cached objects for PackageRevisions and their content.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api as api;

use super::content::ContentMeta;
use super::{manifest, source};
use crate::naming::object::{Meta, ObjectName};
use crate::reporting::condition;
use crate::store::actor::ActorKind;
use crate::store::interner::Interner;
use crate::store::table::{CachedObject, IndexKey};

/// The actor of a PackageRevision.
pub const PACKAGE_REVISION: ActorKind = ActorKind("PackageRevision");
/// The actor that numbers the published revisions of a package.
pub const PACKAGE: ActorKind = ActorKind("Package");

/// A PackageRevision.
#[derive(Clone, Debug, PartialEq)]
pub struct CachedPackageRevision {
    /// Metadata.
    pub meta: Meta,
    /// The object. Its `managedFields` only show whether it is applied from a manifest.
    pub object: api::PackageRevision,
    /// The field manager that last wrote `spec.lifecycle`.
    pub lifecycle_manager: Option<Box<str>>,
}

impl CachedPackageRevision {
    /// Returns the name of the actor that all revisions of the package share.
    pub fn package(&self) -> ObjectName {
        self.meta.name.sibling(package_key(&self.object.spec))
    }

    /// Returns a name that the revisions of the package with the same `spec.workspaceName` share.
    pub fn workspace(&self) -> ObjectName {
        let package = self.package();
        package.sibling(format!("{}/{}", package.name, self.object.spec.workspace_name))
    }
}

/// Returns repository and name of the package. Both may contain slashes, so those of the repository are escaped as in URLs.
pub(super) fn package_key(spec: &api::PackageRevisionSpec) -> String {
    package_name(&spec.repository, &spec.package_name)
}

/// Like [`package_key`], from the two parts.
pub(crate) fn package_name(repository: &str, package: &str) -> String {
    format!("{}/{package}", repository.replace('%', "%25").replace('/', "%2F"))
}

impl From<&api::PackageRevision> for CachedPackageRevision {
    fn from(revision: &api::PackageRevision) -> Self {
        let managers = revision.metadata.managed_fields.iter().flatten();
        let writes_lifecycle = managers.filter(|entry| {
            let fields = entry.fields_v1.as_ref();
            fields.is_some_and(|fields| fields.0.pointer("/f:spec/f:lifecycle").is_some())
        });
        let last = writes_lifecycle.max_by_key(|entry| entry.time.as_ref().map(|time| time.0));
        let manager = last.and_then(|entry| entry.manager.as_deref()).map(Into::into);
        let mut object = revision.clone();
        let entries = object.metadata.managed_fields.take().into_iter().flatten();
        let appliers: Vec<_> = entries.filter(manifest::is_needed).collect();
        object.metadata.managed_fields = Some(appliers).filter(|it| !it.is_empty());
        Self { meta: Meta::of(&revision.metadata), object, lifecycle_manager: manager }
    }
}

impl CachedObject for CachedPackageRevision {
    /// Leaves out the messages, because they may quote files of the package.
    fn conditions(&self) -> Vec<Condition> {
        self.object.status.iter().flat_map(|status| condition::without_messages(&status.conditions)).collect()
    }
    fn share(&mut self, with: &mut Interner) {
        with.name(&mut self.meta.name);
    }
    fn index(&self) -> Vec<IndexKey> {
        let names = self.object.spec.source.as_ref().map(source::names).unwrap_or_default();
        let mut keys: Vec<_> = names.into_iter().map(|name| self.meta.name.sibling(name)).collect();
        keys.sort_unstable();
        keys.dedup();
        let sources = keys.into_iter().map(IndexKey::PackageSource);
        sources.chain([IndexKey::Package(self.package()), IndexKey::Workspace(self.workspace())]).collect()
    }
}

/// PackageRevisionResources without the files, which can be megabytes large.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CachedPackageContent {
    /// Metadata.
    pub meta: Meta,
    /// The information about the files from the metadata.
    pub content: ContentMeta,
}

impl<K: kube::Resource> From<&K> for CachedPackageContent {
    fn from(object: &K) -> Self {
        Self { meta: Meta::of(object.meta()), content: ContentMeta::of(object.meta()) }
    }
}

impl CachedObject for CachedPackageContent {
    fn share(&mut self, with: &mut Interner) {
        with.name(&mut self.meta.name);
    }
    fn index(&self) -> Vec<IndexKey> {
        Vec::new()
    }
}
