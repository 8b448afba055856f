//! [`ReferenceGrant`].

use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

/// Allows objects of other namespaces to refer to objects in this namespace.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "solar.opendefense.cloud",
    version = "v1alpha1",
    kind = "ReferenceGrant",
    namespaced,
    derive = "PartialEq",
    shortname = "rg",
    category = "solar",
    doc = "Allows objects of other namespaces to refer to objects of this one.",
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct ReferenceGrantSpec {
    /// Kinds and namespaces that references may come from.
    #[schemars(length(min = 1, max = 256))]
    pub from: Vec<GrantFrom>,
    /// Kinds in this namespace that they may point to.
    #[schemars(length(min = 1, max = 256))]
    pub to: Vec<GrantTo>,
}

/// A kind in another namespace that may refer to objects here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct GrantFrom {
    /// API group of the referring object.
    #[schemars(length(max = 253))]
    pub group: String,
    /// Kind of the referring object.
    #[schemars(length(min = 1, max = 63))]
    pub kind: String,
    /// Namespace of the referring object.
    #[schemars(length(min = 1, max = 63))]
    pub namespace: String,
}

/// A kind in this namespace that may be referred to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct GrantTo {
    /// API group of the referenced object.
    #[schemars(length(max = 253))]
    pub group: String,
    /// Kind of the referenced object.
    #[schemars(length(min = 1, max = 63))]
    pub kind: String,
}
