//! The chart that a Release names by its address.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::schema;
use crate::shared::LocalReference;

/// A Helm chart in an OCI registry or a Helm repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ChartSource {
    /// `oci://HOST/PATH/NAME`, or `https://HOST/PATH` of a Helm repository. A Registry in this namespace must match it.
    #[schemars(length(max = 1024), regex(pattern = crate::forms::CHART_URL))]
    pub url: String,
    /// Name of the chart in a Helm repository.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 250))]
    pub name: Option<String>,
    /// A version, or a range such as `6.7.x`, which follows the highest match.
    #[schemars(length(min = 1, max = 256))]
    pub version: String,
    /// The Registry that gets the copies of charts from a Helm repository. By default the one that Targets use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy_to: Option<LocalReference>,
}

/// The version that `spec.chart` stands for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ChartStatus {
    /// The Component that the controller keeps for the address.
    pub component: String,
    /// The value of `spec.chart.version` for which the version was chosen.
    pub range: String,
    /// The ComponentVersion.
    pub component_version: String,
    /// The version of the chart.
    pub version: String,
    /// The digest by which clusters fetch it.
    pub digest: String,
    /// The version for which the repository has other content now, while `Following` has the reason `TagMoved`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved_version: Option<String>,
    /// When the last lookup ended. For an unchanged result, it is only renewed after an hour, or on request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub last_lookup_time: Option<Time>,
    /// The versions that were withdrawn. They stay withdrawn if `spec.rollout` is removed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub withdrawn_versions: Vec<WithdrawnVersion>,
}

/// A version of a chart that was withdrawn together with the revision that introduced it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, KubeSchema)]
pub struct WithdrawnVersion {
    /// Name of the chart.
    #[schemars(length(max = 256))]
    pub chart: String,
    /// The version.
    #[schemars(length(max = 256))]
    pub version: String,
    /// Whether a person has allowed it again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub resumed: bool,
}

/// A chart in a Helm repository with an `index.yaml`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct HelmRepository {
    /// Address of the repository, without `/index.yaml`.
    #[schemars(length(max = 1024), regex(pattern = crate::forms::REPOSITORY_URL))]
    pub url: String,
    /// Name of the chart.
    #[schemars(length(min = 1, max = 250))]
    pub chart: String,
    /// The Registry that gets the copies. By default the one that Targets use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy_to: Option<LocalReference>,
}
