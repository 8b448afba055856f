//! [`Component`].

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use crate::chart::HelmRepository;
use crate::discovery::DiscoveryStatus;
use crate::schema;

/// A software component in a registry. Its versions are ComponentVersions.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "solar.opendefense.cloud",
    version = "v1alpha1",
    kind = "Component",
    namespaced,
    status = "ComponentStatus",
    derive = "PartialEq",
    shortname = "comp",
    category = "solar",
    doc = "A software component in a registry. Its versions are ComponentVersions.",
    printcolumn(name = "Registry", type_ = "string", json_path = ".spec.registry"),
    printcolumn(name = "Repository", type_ = "string", json_path = ".spec.repository"),
    printcolumn(
        name = "Discovery",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Discovered\")].reason"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("has(self.__package__) ? !has(self.semver) : has(self.repository) || has(self.helmRepository)")
        .message("a Component needs spec.repository or spec.helmRepository, or spec.package without spec.semver")
)]
pub struct ComponentSpec {
    /// Scheme of the registry, such as `oci` or `https`. This controller does not use it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub scheme: String,
    /// Host of the registry, with an optional port and path.
    #[schemars(length(min = 1, max = 300))]
    pub registry: String,
    /// Repository in that registry. Required, except with `package` or `helmRepository`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(min = 1, max = 1024))]
    pub repository: String,
    /// Range of versions, such as `6.x`. With it, `repository` is a Helm chart, and discovery creates a ComponentVersion for
    /// each tag in the range.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub semver: Option<String>,
    /// A chart in a Helm repository on the host `registry`. Discovery copies the highest version in `semver`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub helm_repository: Option<HelmRepository>,
    /// A kpt package in this namespace. Each published revision becomes a chart in `registry`, and a ComponentVersion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub package: Option<ComponentPackage>,
}

/// A kpt package.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ComponentPackage {
    /// `spec.repository` of its PackageRevisions.
    #[schemars(length(min = 1, max = 1024))]
    pub repository: String,
    /// `spec.packageName` of its PackageRevisions.
    #[schemars(length(min = 1, max = 1024))]
    pub package_name: String,
}

/// The observed state of a Component whose versions the controller creates.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
pub struct ComponentStatus {
    /// The condition `Discovered`.
    #[serde(default)]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
    /// The result of discovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub discovery: Option<DiscoveryStatus>,
}
