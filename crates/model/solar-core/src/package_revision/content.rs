//! The files of a package revision, and who has written them.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::Resource as _;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use solar_api::names::{RENDERED_CONTENT_ANNOTATION, REQUESTED_CONTENT_ANNOTATION};
use solar_api::{
    PackageRevision, PackageRevisionResources, PackageRevisionResourcesSpec, PackageRevisionSpec,
};

use crate::naming::hash::PayloadHash;
use crate::reporting::condition::fit_text;

/// The beginning of the `apiVersion` of PackageRevisions.
const PORCH: &str = "porch.kpt.dev/";
/// Maximum size of the conflicts in the annotation of the files, in bytes. All annotations of an object have at most
/// 256 KiB.
const MAX_CONFLICTS: usize = 32 * 1024;

/// The information about the files in the metadata of PackageRevisionResources.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContentMeta {
    /// `metadata.name`.
    pub name: String,
    /// `metadata.uid`.
    pub uid: String,
    /// `metadata.resourceVersion`.
    pub resource_version: String,
    /// `metadata.generation`, which changes with the files.
    pub generation: i64,
    /// The annotation that this controller added when it last wrote the files.
    pub rendered: Option<RenderedContent>,
    /// `metadata.ownerReferences`.
    pub owners: Owners,
    /// Whether files of an applied manifest [have a second owner](super::manifest::handed_over) in `managedFields`.
    pub has_shared_files: bool,
}

/// The owners of PackageRevisionResources.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Owners {
    /// There are none.
    #[default]
    None,
    /// A PackageRevision of the same name, by its `uid`. The files are deleted together with it.
    PackageRevision(String),
    /// Only other objects.
    Others,
}

impl Owners {
    fn of(meta: &ObjectMeta) -> Self {
        let owners = meta.owner_references.as_deref().unwrap_or_default();
        // Files that were created from the YAML of others may have their owner.
        let is_revision = |owner: &&OwnerReference| {
            owner.kind == "PackageRevision"
                && owner.api_version.starts_with(PORCH)
                && Some(&owner.name) == meta.name.as_ref()
        };
        match owners.iter().find(is_revision) {
            Some(owner) => Self::PackageRevision(owner.uid.clone()),
            None if owners.is_empty() => Self::None,
            None => Self::Others,
        }
    }
}

impl ContentMeta {
    /// Reads the metadata of PackageRevisionResources.
    pub fn of(meta: &ObjectMeta) -> Self {
        let annotation = meta.annotations.as_ref().and_then(|all| all.get(RENDERED_CONTENT_ANNOTATION));
        Self {
            name: meta.name.clone().unwrap_or_default(),
            uid: meta.uid.clone().unwrap_or_default(),
            resource_version: meta.resource_version.clone().unwrap_or_default(),
            generation: meta.generation.unwrap_or_default(),
            rendered: annotation.and_then(|text| serde_json::from_str(text).ok()),
            owners: Owners::of(meta),
            has_shared_files: super::manifest::handed_over(meta).is_some(),
        }
    }

    /// Returns this controller's annotation, unless another client has edited or replaced the files since. `None` for the
    /// first files until they are rendered.
    pub fn own(&self) -> Option<&RenderedContent> {
        self.annotated().filter(|rendered| rendered.generation == self.generation && rendered.uid == self.uid)
    }

    /// Returns this controller's annotation if it is about files with this [`content_hash`].
    pub fn annotation_for(&self, hash: &str) -> Option<&RenderedContent> {
        self.annotated().filter(|rendered| rendered.hash == hash)
    }

    /// Returns whether the files with this [`content_hash`] come from `spec.source`, and no other client has ever edited
    /// them.
    pub fn is_from_source(&self, hash: &str) -> bool {
        self.annotation_for(hash).is_some_and(|rendered| rendered.input == 0)
    }

    /// Returns the local changes that the upgrade which created the first files has replaced.
    pub fn conflicts(&self) -> &[String] {
        self.annotated().map(|rendered| &*rendered.conflicts).unwrap_or_default()
    }

    /// Returns [`RenderedContent::unlisted`] of the last rendering, even if the files were edited since.
    pub(super) fn unlisted(&self) -> &[String] {
        self.annotated().map(|rendered| &*rendered.unlisted).unwrap_or_default()
    }

    /// Returns [`RenderedContent::compared`] of the last rendering, even if the files were edited since.
    pub(super) fn was_compared(&self) -> bool {
        self.annotated().is_some_and(|rendered| rendered.compared)
    }

    /// Returns whether no other client has edited the files since this `generation`.
    pub fn is_unedited_since(&self, generation: i64) -> bool {
        self.own().is_some_and(|own| (own.input..=own.generation).contains(&generation))
    }

    /// Returns the revision number under which this object was published. Published content is immutable.
    pub fn published_as(&self) -> Option<i64> {
        self.annotated().filter(|rendered| rendered.uid == self.uid)?.revision
    }

    /// Like [`Self::published_as`], but the annotation may be that of an earlier object with this name. Then the files
    /// were restored from a backup, or they are different files.
    pub fn maybe_published_as(&self) -> Option<i64> {
        self.annotated()?.revision
    }

    /// Returns whether the files were published in this package, or not at all.
    pub(super) fn is_of(&self, package: &str) -> bool {
        self.annotated().is_none_or(|rendered| rendered.package.is_empty() || rendered.package == package)
    }

    /// Returns the annotation, unless it was copied from another object.
    pub(super) fn annotated(&self) -> Option<&RenderedContent> {
        self.rendered.as_ref().filter(|rendered| rendered.name == self.name)
    }
}

/// A description of the files that this controller writes: the annotation `solar.opendefense.cloud/rendered-content`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RenderedContent {
    /// The name of the object that the files were written to.
    pub name: String,
    /// Its `metadata.uid`. Empty for the first files until they are rendered.
    #[serde(default)]
    pub uid: String,
    /// The render request that the files answer. Empty for files that were not rendered.
    pub request: String,
    /// `metadata.generation` of the object with these files. An edit changes the object's generation, but not this
    /// value.
    pub generation: i64,
    /// The generation of the last files that another client has written. 0 if the source has provided all input.
    #[serde(default)]
    pub input: i64,
    /// The [`content_hash`] of the files.
    pub hash: String,
    /// Whether all functions succeeded.
    pub complete: bool,
    /// The revision number under which the files were published.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// Repository and name of the package in which the files were published.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub package: String,
    /// The local changes that the upgrade which created the files has replaced. They are forgotten after an edit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<String>,
    /// The files of the input that [their manifest lacks](super::manifest::unlisted).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unlisted: Vec<String>,
    /// Whether the input [has a manifest](super::manifest::is_compared) to compare it with.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compared: bool,
    /// Whether the input is [as Helm has installed it](super::helm::is_as_installed).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub as_installed: bool,
}

/// Returns the texts of `conflicts` for [`RenderedContent::conflicts`]. If there are too many, the last ones are left
/// out.
pub fn fit_conflicts(conflicts: &[String]) -> Vec<String> {
    let mut left = MAX_CONFLICTS;
    let mut kept = Vec::new();
    for conflict in conflicts {
        let text = fit_text(conflict, MAX_CONFLICTS / 16);
        let Some(rest) = left.checked_sub(text.len()) else {
            kept.push(format!("{} more conflicts are left out", conflicts.len() - kept.len()));
            break;
        };
        left = rest;
        kept.push(text);
    }
    kept
}

/// The content for which this controller made a render request: the annotation
/// `solar.opendefense.cloud/requested-content` of a PackageRevision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RequestedContent {
    /// The request: the `resourceVersion` of the content.
    pub request: String,
    /// The `uid` of the content.
    pub uid: String,
    /// The `generation` of the content.
    pub generation: i64,
}

impl RequestedContent {
    /// Creates the request for `content`.
    pub fn new(content: &ContentMeta) -> Self {
        Self {
            request: content.resource_version.clone(),
            uid: content.uid.clone(),
            generation: content.generation,
        }
    }

    /// Reads the annotation of a PackageRevision.
    pub fn of(meta: &ObjectMeta) -> Option<Self> {
        let text = meta.annotations.as_ref()?.get(REQUESTED_CONTENT_ANNOTATION)?;
        serde_json::from_str(text).ok()
    }

    /// Returns whether the request was made for these files or newer ones. The watch may show old files for a while.
    pub fn covers(&self, content: &ContentMeta) -> bool {
        self.uid == content.uid && self.generation >= content.generation
    }
}

/// Returns the PackageRevisionResources of `revision` with these files. They are deleted together with it.
pub fn new_content(revision: &PackageRevision, files: BTreeMap<String, String>) -> PackageRevisionResources {
    let PackageRevisionSpec { package_name, workspace_name, repository, .. } = revision.spec.clone();
    let name = revision.metadata.name.as_deref().unwrap_or_default();
    let spec = PackageRevisionResourcesSpec {
        package_name,
        workspace_name,
        repository,
        revision: None,
        resources: files,
    };
    let mut content = PackageRevisionResources::new(name, spec);
    content.metadata.namespace.clone_from(&revision.metadata.namespace);
    content.metadata.owner_references = owner(revision).map(|owner| vec![owner]);
    content
}

fn owner(revision: &PackageRevision) -> Option<OwnerReference> {
    // An ordinary owner, because an object has at most one with `controller`, and that may be the client that created it.
    revision.owner_ref(&())
}

/// Returns the operations of a JSON patch that makes `revision` the owner of `content`, unless the content has changed.
pub fn adoption(revision: &PackageRevision, content: &ContentMeta) -> Value {
    let owner = json!(owner(revision));
    let (path, value) = match content.owners {
        Owners::None => ("/metadata/ownerReferences", json!([owner])),
        Owners::PackageRevision(_) | Owners::Others => ("/metadata/ownerReferences/-", owner),
    };
    json!([
        { "op": "test", "path": "/metadata/uid", "value": content.uid },
        { "op": "test", "path": "/metadata/resourceVersion", "value": content.resource_version },
        { "op": "add", "path": path, "value": value },
    ])
}

/// What to do about files with the number of another published revision.
pub const NUMBERED_BEFORE: &str = "the files have the number of another published revision, and cannot change: delete the \
     PackageRevisionResources of the same name, and create them again without `spec.revision`";

/// Returns whether the files of a draft cannot change, because they were created from the YAML of published ones.
pub fn is_numbered_before(content: &PackageRevisionResources) -> bool {
    content.spec.revision.is_some_and(|number| number != 0)
        && ContentMeta::of(&content.metadata).published_as().is_none()
}

/// Hashes the paths and texts of all files.
pub fn content_hash(files: &BTreeMap<String, String>) -> String {
    PayloadHash::of(files).to_hex()
}

/// Returns the size of all files including their paths, in bytes.
pub fn content_size(files: &BTreeMap<String, String>) -> usize {
    files.iter().map(|(path, text)| path.len() + text.len()).sum()
}

/// Returns the merge patch for `spec.resources` that turns the files `old` into `new`.
pub fn files_patch(old: &BTreeMap<String, String>, new: &BTreeMap<String, String>) -> Map<String, Value> {
    let changed = new.iter().filter(|(path, text)| old.get(*path) != Some(*text));
    let changed = changed.map(|(path, text)| (path.clone(), Value::from(text.as_str())));
    let removed = old.keys().filter(|path| !new.contains_key(*path)).map(|path| (path.clone(), Value::Null));
    changed.chain(removed).collect()
}

/// Returns the merge patch that turns the files `old` into `new`.
///
/// The API server refuses the patch if the content is no longer at version `read`. The name, the uid, the hash and the
/// generations of `rendered` are set here.
pub fn content_patch(
    read: &ContentMeta,
    old: &BTreeMap<String, String>,
    new: &BTreeMap<String, String>,
    rendered: RenderedContent,
) -> Value {
    let files = files_patch(old, new);
    let mut spec = Map::new();
    if !files.is_empty() {
        spec.insert("resources".into(), files.into());
    }
    if let Some(revision) = rendered.revision {
        spec.insert("revision".into(), revision.into());
    }
    // The annotation of the first files has no uid yet, so they are recognised by their hash.
    let is_first = read.generation == 1 && read.is_from_source(&content_hash(old));
    annotated_patch(read, spec, new, rendered, if is_first { 0 } else { read.generation })
}

/// Returns the merge patch that annotates published files again, after a client has removed the annotation or restored the
/// files from a backup. `None` if these are not the files that were published as revision `number` of `package`.
pub fn restored_annotation(content: &PackageRevisionResources, package: &str, number: i64) -> Option<Value> {
    let (read, files) = (ContentMeta::of(&content.metadata), &content.spec.resources);
    let is_backup = || {
        let annotation = read.annotated().filter(|rendered| rendered.revision == Some(number));
        annotation.is_some_and(|rendered| rendered.hash == content_hash(files))
    };
    // The definition keeps published files from changing, and a new object has no status.
    let observed = content.status.as_ref().and_then(|status| status.observed_generation);
    let is_published =
        content.spec.revision == Some(number) && (observed == Some(read.generation) || is_backup());
    let rendered = RenderedContent {
        complete: true,
        revision: Some(number),
        package: package.to_owned(),
        ..RenderedContent::default()
    };
    is_published.then(|| annotated_patch(&read, Map::new(), files, rendered, read.generation))
}

/// Returns the merge patch that changes `spec`, and describes the resulting `files` in the annotation. `input` is its
/// [`RenderedContent::input`], unless this controller wrote the files that were read.
fn annotated_patch(
    read: &ContentMeta,
    spec: Map<String, Value>,
    files: &BTreeMap<String, String>,
    mut rendered: RenderedContent,
    input: i64,
) -> Value {
    rendered.input = read.own().map_or(input, |own| own.input);
    // The API server increments the generation when the spec changes.
    rendered.name.clone_from(&read.name);
    rendered.uid.clone_from(&read.uid);
    rendered.generation = read.generation + i64::from(!spec.is_empty());
    rendered.hash = content_hash(files);
    let annotation = serde_json::to_string(&rendered).unwrap_or_default();
    let mut patch = json!({
        "metadata": {
            "uid": read.uid,
            "resourceVersion": read.resource_version,
            "annotations": { RENDERED_CONTENT_ANNOTATION: annotation },
        },
    });
    if !spec.is_empty() {
        patch["spec"] = spec.into();
    }
    patch
}

/// Returns the operations of a JSON patch that replaces the files in Porch's API server, unless they have changed.
///
/// That server ignores the preconditions of other patches.
pub fn content_patch_beside_porch(read: &ContentMeta, new: &BTreeMap<String, String>) -> Value {
    json!([
        { "op": "test", "path": "/metadata/resourceVersion", "value": read.resource_version },
        { "op": "add", "path": "/spec/resources", "value": new },
    ])
}
