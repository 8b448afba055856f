//! The fields of Registries and Components for discovery.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::schema;

/// Selects the OCM components that discovery reads. By default it reads all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct DiscoveryFilter {
    /// Names of components, which are read instead of the registry's catalog.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1000), inner(length(min = 1, max = 255)))]
    pub components: Vec<String>,
    /// Patterns, of which a component's name must match one. `*` stands for any text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100), inner(length(min = 1, max = 255)))]
    pub include: Vec<String>,
    /// Patterns for the names of components that are left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100), inner(length(min = 1, max = 255)))]
    pub exclude: Vec<String>,
    /// Range of the versions, such as `>=1.2.0 <2.0.0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub semver: Option<String>,
}

/// The result of discovery.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct DiscoveryStatus {
    /// When the last scan ended. For an unchanged result, it is only renewed after an hour, or after two intervals if that is longer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub last_scan_time: Option<Time>,
    /// Number of repositories that were read.
    #[serde(default)]
    pub repositories: i32,
    /// Number of tags that have a ComponentVersion.
    #[serde(default)]
    pub versions: i32,
    /// Number of these tags that have moved to another digest.
    #[serde(default)]
    pub moved: i32,
    /// Number of tags and repositories that were skipped.
    #[serde(default)]
    pub skipped: i32,
    /// The first 20 that were skipped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 20))]
    pub skipped_versions: Vec<SkippedVersion>,
    /// For the chart of a Release: the versions in the range that have a ComponentVersion, and are no longer listed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gone_versions: Vec<String>,
    /// If no tag is in the range: a sentence about the other tags.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_tags: Option<String>,
    /// For the chart of a Release: the last value of the annotation `reconcile` that a scan has answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_request: Option<String>,
}

/// A version that has no ComponentVersion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct SkippedVersion {
    /// Its repository.
    #[serde(default)]
    pub repository: String,
    /// Its tag; empty if the tags of the repository cannot be listed.
    #[serde(default)]
    pub tag: String,
    /// Why it was skipped, as one word.
    #[serde(default)]
    pub reason: String,
    /// Why it was skipped, for people.
    #[serde(default)]
    pub message: String,
}
