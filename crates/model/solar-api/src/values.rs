//! Values that differ between the clusters of a Release.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::schema;
use crate::shared::JsonObject;

/// Values for some Targets.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Override {
    /// Selects the Targets by their labels. It must not be empty.
    #[schemars(schema_with = "schema::label_selector")]
    pub target_selector: LabelSelector,
    /// Helm values.
    #[serde(default)]
    #[schemars(schema_with = "schema::any_object")]
    pub values: JsonObject,
}

/// A value that is copied from the Target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct ValueFromTarget {
    /// `name`, `namespace`, `labels.KEY`, `userdata` or `userdata.PATH`. An entry has either this or `format`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 512))]
    pub from: String,
    /// A text with the same sources in braces, such as `shop.{name}.{labels.site}.example.org`. Double a literal brace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub format: Option<String>,
    /// The path in the values, such as `ingress.host` or `ingress.hosts[0].host`. Write a dot in a key as `\.`.
    #[schemars(length(max = 512))]
    pub to: String,
    /// Whether a Target may lack the value.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,
}

/// What a Release takes from one Target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct TargetValues {
    /// Namespace and name of the Release.
    pub release: String,
    /// Its `spec.valuesFromTarget`.
    pub rules: Vec<ValueFromTarget>,
    /// The name, namespace and labels that the rules refer to, by their source.
    #[serde(default)]
    pub metadata: BTreeMap<String, String>,
    /// The lists that the rules write into, at their paths in the Release's values.
    #[serde(default, skip_serializing_if = "JsonObject::is_empty")]
    #[schemars(schema_with = "schema::any_object")]
    pub lists: JsonObject,
}
