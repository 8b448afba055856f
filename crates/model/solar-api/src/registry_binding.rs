//! [`RegistryBinding`].

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, LabelSelector};
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use crate::schema;
use crate::shared::{LocalReference, ObjectReference};

/// Provides Targets with the pull secret for a registry's host.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "solar.opendefense.cloud",
    version = "v1alpha1",
    kind = "RegistryBinding",
    namespaced,
    status = "RegistryBindingStatus",
    derive = "PartialEq",
    shortname = "rb",
    category = "solar",
    doc = "Provides Targets with the pull secret for a registry's host.",
    selectable = ".spec.targetRef.name",
    selectable = ".spec.registryRef.name",
    printcolumn(name = "Target", type_ = "string", json_path = ".spec.targetRef.name"),
    printcolumn(name = "Registry", type_ = "string", json_path = ".spec.registryRef.name"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("has(self.targetRef) != has(self.targetSelector)")
        .message("a RegistryBinding needs exactly one of spec.targetRef and spec.targetSelector")
)]
pub struct RegistryBindingSpec {
    /// The Target. Another namespace needs a ReferenceGrant there. Required, except with `targetSelector`.
    #[serde(default, skip_serializing_if = "is_unset")]
    pub target_ref: ObjectReference,
    /// Selects the Targets, instead of `targetRef`. An empty selector selects all Targets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_label_selector")]
    pub target_selector: Option<LabelSelector>,
    /// The Registry, in this namespace.
    pub registry_ref: LocalReference,
}

fn is_unset(reference: &ObjectReference) -> bool {
    *reference == ObjectReference::default()
}

/// Whether the binding has an effect.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RegistryBindingStatus {
    /// Generation of the spec that the conditions describe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Conditions of the binding.
    #[serde(default)]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
    /// The other namespaces with selected Targets. A namespace stays listed after it has revoked its ReferenceGrant.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub target_namespaces: Vec<String>,
}
