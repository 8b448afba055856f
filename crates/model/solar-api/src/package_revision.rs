//! [`PackageRevision`].

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema;
use crate::shared::LocalReference;

/// One revision of a kpt package: where it comes from, and the desired state.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "porch.kpt.dev",
    version = "v1alpha2",
    kind = "PackageRevision",
    namespaced,
    status = "PackageRevisionStatus",
    derive = "PartialEq",
    shortname = "rpkg",
    doc = "One revision of a kpt package. Its files are in the PackageRevisionResources of the same name.",
    selectable = ".spec.lifecycle",
    selectable = ".spec.repository",
    selectable = ".spec.packageName",
    selectable = ".spec.workspaceName",
    printcolumn(name = "Package", type_ = "string", json_path = ".spec.packageName"),
    printcolumn(name = "WorkspaceName", type_ = "string", json_path = ".spec.workspaceName"),
    printcolumn(name = "Revision", type_ = "integer", json_path = ".status.revision"),
    printcolumn(
        name = "Latest",
        type_ = "string",
        json_path = ".metadata.labels.porch\\.kpt\\.dev/latest-revision"
    ),
    printcolumn(name = "Lifecycle", type_ = "string", json_path = ".spec.lifecycle"),
    printcolumn(name = "Repository", type_ = "string", json_path = ".spec.repository"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new(
        "has(self.source) == has(oldSelf.source) && (!has(self.source) || self.source == oldSelf.source)"
    )
    .message("spec.source is immutable: create another PackageRevision")
)]
pub struct PackageRevisionSpec {
    /// Name of the package.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(
        validation = Rule::new("self == oldSelf")
            .message("spec.packageName is immutable: create another PackageRevision")
    )]
    pub package_name: String,
    /// The repository that the package belongs to.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(
        validation = Rule::new("self == oldSelf")
            .message("spec.repository is immutable: create another PackageRevision")
    )]
    pub repository: String,
    /// A short name for the changes in this revision.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(
        validation = Rule::new("self == oldSelf")
            .message("spec.workspaceName is immutable: create another PackageRevision")
    )]
    pub workspace_name: String,
    /// The desired state. A revision that is created as Published is rendered once, and then published.
    #[serde(default)]
    pub lifecycle: Lifecycle,
    /// The source of the first files. If it is not set, create the PackageRevisionResources yourself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<PackageSource>,
    /// Conditions of the package that must be True before it is proposed or published. Copied from the Kptfile.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub readiness_gates: Vec<ReadinessGate>,
    /// Labels and annotations of the package. Copied from the Kptfile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub package_metadata: Option<PackageMetadata>,
}

/// The state of a package revision.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum Lifecycle {
    /// Its content can be edited, and is rendered.
    #[default]
    Draft,
    /// It waits for approval.
    Proposed,
    /// It has a revision number, and its content is fixed.
    Published,
    /// It is published, and may be deleted.
    DeletionProposed,
}

impl Lifecycle {
    /// Returns the word on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Draft => "Draft",
            Self::Proposed => "Proposed",
            Self::Published => "Published",
            Self::DeletionProposed => "DeletionProposed",
        }
    }
}

/// What makes the first content of a package revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new(
        "[has(self.init), has(self.cloneFrom), has(self.copyFrom), has(self.upgrade)].filter(x, x).size() == 1"
    )
    .message("spec.source needs exactly one of init, cloneFrom, copyFrom and upgrade")
)]
pub struct PackageSource {
    /// A new package.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub init: Option<PackageInit>,
    /// A copy of an upstream package, which can be upgraded later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clone_from: Option<UpstreamPackage>,
    /// An earlier revision of the same package, unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy_from: Option<LocalReference>,
    /// An earlier revision of the same package, with the changes of a new upstream version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<PackageUpgrade>,
}

/// What a new package says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PackageInit {
    /// What the package is for.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 4096))]
    pub description: String,
    /// Keywords for searches.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100), inner(length(max = 256)))]
    pub keywords: Vec<String>,
    /// Address of its web page.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 2048))]
    pub site: String,
}

/// The package that is cloned.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("has(self.upstreamRef) != has(self.git)")
        .message("spec.source.cloneFrom needs exactly one of upstreamRef and git")
)]
pub struct UpstreamPackage {
    /// `git` for a package outside of the cluster.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub type_: Option<UpstreamType>,
    /// A published PackageRevision of this namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upstream_ref: Option<LocalReference>,
    /// A package in a git repository, on a host in `--git-allowed-hosts`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub git: Option<GitPackage>,
}

/// Where a package outside of the cluster is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum UpstreamType {
    /// In a git repository.
    #[default]
    Git,
}

/// A package in a git repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct GitPackage {
    /// HTTPS address of the repository.
    #[schemars(length(max = 2048))]
    pub repo: String,
    /// Branch, tag or commit.
    #[serde(rename = "ref")]
    #[schemars(length(max = 256))]
    pub ref_: String,
    /// Folder of the package.
    #[schemars(length(max = 1024))]
    pub directory: String,
    /// Secret of this namespace with the credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<LocalReference>,
}

/// The three revisions that an upgrade merges.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PackageUpgrade {
    /// The upstream revision that the current package was made from.
    pub old_upstream: LocalReference,
    /// The upstream revision to upgrade to.
    pub new_upstream: LocalReference,
    /// The revision with the local changes.
    pub current_package: LocalReference,
    /// How local and upstream changes are merged.
    #[serde(default)]
    pub strategy: UpgradeStrategy,
}

/// How local changes and those of upstream come together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum UpgradeStrategy {
    /// Merges resources field by field; where both changed a field, upstream wins.
    #[default]
    ResourceMerge,
    /// Takes over the new version, and fails if there are local changes.
    FastForward,
    /// Takes over the new version; local changes are lost.
    ForceDeleteReplace,
    /// Copies the files of the new version over the local ones.
    CopyMerge,
}

impl UpgradeStrategy {
    /// Returns the word on the wire, which kpt uses too.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ResourceMerge => "resource-merge",
            Self::FastForward => "fast-forward",
            Self::ForceDeleteReplace => "force-delete-replace",
            Self::CopyMerge => "copy-merge",
        }
    }
}

/// A condition of the package that must be True.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReadinessGate {
    /// Type of the condition in `status.packageConditions`.
    #[serde(default)]
    pub condition_type: String,
}

/// Labels and annotations of a package.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct PackageMetadata {
    /// Its labels.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Its annotations.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

/// The observed state of a package revision.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PackageRevisionStatus {
    /// The `metadata.generation` that was last processed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Number of the published revision, from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// The client program that published it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub published_by: Option<String>,
    /// When it was published.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub published_at: Option<Time>,
    /// Where the package was cloned from, from its Kptfile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upstream_lock: Option<PackageLocator>,
    /// The last render request that was processed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_prr_resource_version: Option<String>,
    /// The render request in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rendering_prr_resource_version: Option<String>,
    /// The source of the first files: `init`, `clone`, `copy` or `upgrade`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub creation_source: Option<String>,
    /// Readiness gates from the Kptfile. They apply even if the spec has others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub readiness_gates: Vec<ReadinessGate>,
    /// Conditions from the Kptfile, for readiness gates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub package_conditions: Vec<PackageCondition>,
    /// `Ready` and `Rendered`.
    #[serde(default)]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
    /// Size of all files in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources_size_bytes: Option<i64>,
}

/// Where a package was taken from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct PackageLocator {
    /// `git`.
    #[serde(default, rename = "type", skip_serializing_if = "String::is_empty")]
    pub type_: String,
    /// The place in a git repository.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub git: Option<GitLock>,
}

/// A commit that a package was taken from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct GitLock {
    /// Address of the repository.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub repo: String,
    /// Folder of the package.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub directory: String,
    /// Branch or tag.
    #[serde(default, rename = "ref", skip_serializing_if = "String::is_empty")]
    pub ref_: String,
    /// The commit.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub commit: String,
}

/// A condition that functions have set in the Kptfile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct PackageCondition {
    /// Type of the condition.
    #[serde(rename = "type")]
    pub type_: String,
    /// True, False or Unknown.
    pub status: String,
    /// The reason for the status.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// A human-readable message.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
}
