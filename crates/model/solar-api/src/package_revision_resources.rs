//! [`PackageRevisionResources`].

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use crate::schema;

/// The files of the PackageRevision of the same name and namespace.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "porch.kpt.dev",
    version = "v1alpha1",
    kind = "PackageRevisionResources",
    plural = "packagerevisionresources",
    namespaced,
    status = "PackageRevisionResourcesStatus",
    derive = "PartialEq",
    doc = "The files of the PackageRevision of the same name.",
    printcolumn(name = "Package", type_ = "string", json_path = ".spec.packageName"),
    printcolumn(name = "WorkspaceName", type_ = "string", json_path = ".spec.workspaceName"),
    printcolumn(name = "Revision", type_ = "integer", json_path = ".spec.revision"),
    printcolumn(name = "Repository", type_ = "string", json_path = ".spec.repository"),
    printcolumn(
        name = "Rendered",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Rendered\")].status"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("!has(oldSelf.revision) || oldSelf.revision == 0 || self == oldSelf")
        .message(
            "the package is published, and its content cannot be changed: create another PackageRevision with \
             spec.source.copyFrom"
        )
)]
pub struct PackageRevisionResourcesSpec {
    /// Name of the package.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub package_name: String,
    /// `spec.workspaceName` of the PackageRevision.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub workspace_name: String,
    /// The repository that the package belongs to.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub repository: String,
    /// Number of the published revision. From then on the content is fixed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// The text of each file by its path.
    #[serde(default)]
    pub resources: BTreeMap<String, String>,
}

/// The result of the last rendering.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PackageRevisionResourcesStatus {
    /// The `metadata.generation` of the files that the status is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// `Rendered`, and a summary of it for programs that do not know this kind.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
    /// What the functions did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub render_status: Option<RenderStatus>,
}

/// What the functions of a package did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct RenderStatus {
    /// The results of all functions that ran.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result: Option<FunctionResults>,
    /// Why the rendering failed.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub error: String,
}

/// The results of the functions, in the order in which they ran.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct FunctionResults {
    /// 0 if all functions succeeded.
    #[serde(default)]
    pub exit_code: i32,
    /// One item for each function.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub items: Vec<FunctionResult>,
}

/// What one function did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct FunctionResult {
    /// Its image.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub image: String,
    /// The command, for a function that is a program.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub exec: String,
    /// What it wrote to its log.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub stderr: String,
    /// 0 if it succeeded.
    #[serde(default)]
    pub exit_code: i32,
    /// Its messages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub results: Vec<FunctionMessage>,
}

/// A message of a function.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct FunctionMessage {
    /// The message.
    #[serde(default)]
    pub message: String,
    /// `error`, `warning` or `info`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub severity: String,
    /// The resource that it is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource_ref: Option<ResourceIdentifier>,
    /// The field that it is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub field: Option<ResultField>,
    /// The file that it is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<ResultFile>,
    /// What the function adds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, String>,
}

/// Names a resource of a package.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResourceIdentifier {
    /// Its `apiVersion`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub api_version: String,
    /// Its kind.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub kind: String,
    /// Its name.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Its namespace.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace: String,
}

/// A field that a message is about.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResultField {
    /// Its path, such as `spec.replicas`.
    #[serde(default)]
    pub path: String,
    /// Its value.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub current_value: String,
    /// The value that the function proposes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub proposed_value: String,
}

/// A file that a message is about.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct ResultFile {
    /// Its path in the package.
    #[serde(default)]
    pub path: String,
    /// Position of the resource in the file, from 0.
    #[serde(default)]
    pub index: i64,
}
