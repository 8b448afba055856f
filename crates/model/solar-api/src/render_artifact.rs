//! [`RenderArtifact`].

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema;
use crate::shared::{ObjectReference, StatusCause};

/// A pushed OCI tag. It exists as long as a RenderBinding refers to it.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "solar.opendefense.cloud",
    version = "v1alpha1",
    kind = "RenderArtifact",
    namespaced,
    status = "RenderArtifactStatus",
    derive = "PartialEq",
    shortname = "ra",
    category = "solar",
    doc = "A pushed OCI tag. It exists as long as a RenderBinding refers to it.",
    selectable = ".spec.repository",
    selectable = ".spec.registryRef.name",
    printcolumn(name = "Repository", type_ = "string", json_path = ".spec.repository"),
    printcolumn(name = "Tag", type_ = "string", json_path = ".spec.tag"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(name = "ChartURL", type_ = "string", json_path = ".status.chartURL"),
    printcolumn(
        name = "Cleanup",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"OCICleanup\")].reason"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-map-type" = "atomic"))]
pub struct RenderArtifactSpec {
    /// Host of the registry.
    #[serde(rename = "baseURL")]
    #[schemars(length(min = 1, max = 300))]
    #[x_kube(
        validation = Rule::new("self == oldSelf")
            .message("spec.baseURL is immutable: delete the RenderArtifact and let another one be created")
    )]
    pub base_url: String,
    /// Repository on that host.
    #[schemars(length(min = 1, max = 1024))]
    #[x_kube(
        validation = Rule::new("self == oldSelf")
            .message("spec.repository is immutable: delete the RenderArtifact and let another one be created")
    )]
    pub repository: String,
    /// The tag.
    #[schemars(length(min = 1, max = 128))]
    #[x_kube(
        validation = Rule::new("self == oldSelf")
            .message("spec.tag is immutable: delete the RenderArtifact and let another one be created")
    )]
    pub tag: String,
    /// Name of the RenderTask that pushed the tag first, or of the PackageRevision that the chart is made of.
    #[schemars(length(min = 1, max = 253))]
    pub render_task_ref: String,
    /// The Registry whose credentials are used to delete the tag.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry_ref: Option<ObjectReference>,
}

/// The observed state of the tag.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RenderArtifactStatus {
    /// Generation of the spec that the conditions describe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// `oci://` address of the chart.
    #[serde(default, rename = "chartURL", skip_serializing_if = "Option::is_none")]
    pub chart_url: Option<String>,
    /// Digest of the chart. Absent before the first push, and after the tag was lost or overwritten.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// The signatures that may be in the registry. They are deleted with the tag.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub signatures: Vec<ChartSignatures>,
    /// The conditions `Ready` and `OCICleanup`.
    #[serde(default)]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
    /// Why the tag is not deleted, if the reason of the condition does not say it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<StatusCause>,
}

/// The signatures of one chart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ChartSignatures {
    /// Digest of the signed chart.
    pub chart: String,
    /// Digests of the index, and then of the signatures that it lists.
    pub manifests: Vec<String>,
}
