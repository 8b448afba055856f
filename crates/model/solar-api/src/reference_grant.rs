//! [`ReferenceGrant`].

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use crate::schema;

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
    /// Confines the Releases that this grant lets onto Targets. They never displace a workload of another namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<GrantLimits>,
}

/// What the Releases of a team may do on Targets. A field that is not set restricts nothing.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct GrantLimits {
    /// The namespaces for `targetNamespace` and `helm.storageNamespace`. A `*` at the end stands for any text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64), inner(length(max = 63)))]
    pub namespaces: Option<Vec<String>>,
    /// The ServiceAccount in the namespace of Flux that installs the workloads, whatever a Release says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub service_account_name: Option<String>,
    /// How the names of the Secrets and ConfigMaps in `valuesFrom` must begin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub values_from_prefix: Option<String>,
    /// The addresses from which charts may come, such as `oci://registry.example.com/bakery`. Each includes all that lies below
    /// it. A `*` at the end of its path stands for any text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64), inner(length(max = 512)))]
    pub sources: Option<Vec<String>>,
    /// The checks that a revision must pass before Targets get it. Only RolloutChecks in this namespace count.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub checks: Vec<GrantCheck>,
}

/// A check that the owner of Targets requires.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct GrantCheck {
    /// Name of the check.
    #[schemars(length(min = 1, max = 63), regex(pattern = crate::forms::LABEL))]
    pub name: String,
    /// Selects the Targets that need it; all by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_label_selector")]
    pub target_selector: Option<LabelSelector>,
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
