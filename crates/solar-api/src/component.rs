//! [`Component`].

use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

/// A software component in a registry. Its versions are ComponentVersions.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "solar.opendefense.cloud",
    version = "v1alpha1",
    kind = "Component",
    namespaced,
    derive = "PartialEq",
    shortname = "comp",
    category = "solar",
    doc = "A software component in a registry. Its versions are ComponentVersions.",
    printcolumn(name = "Registry", type_ = "string", json_path = ".spec.registry"),
    printcolumn(name = "Repository", type_ = "string", json_path = ".spec.repository"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct ComponentSpec {
    /// Scheme of the registry, such as `oci` or `https`. This controller does not use it.
    pub scheme: String,
    /// Host of the registry, with an optional port and path.
    #[schemars(length(min = 1, max = 300))]
    pub registry: String,
    /// Repository in that registry.
    #[schemars(length(min = 1, max = 1024))]
    pub repository: String,
}
