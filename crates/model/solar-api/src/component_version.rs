//! [`ComponentVersion`].

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema;
use crate::shared::LocalReference;

/// A version of a Component: its resources, and which of them is installed.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "solar.opendefense.cloud",
    version = "v1alpha1",
    kind = "ComponentVersion",
    namespaced,
    status = "ComponentVersionStatus",
    derive = "PartialEq",
    shortname = "cv",
    category = "solar",
    doc = "A version of a Component: its resources, and which of them is installed.",
    selectable = ".spec.componentRef.name",
    selectable = ".spec.digest",
    printcolumn(name = "Component", type_ = "string", json_path = ".spec.componentRef.name"),
    printcolumn(name = "Tag", type_ = "string", json_path = ".spec.tag"),
    printcolumn(
        name = "Available",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Available\")].status"
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Available\")].reason"
    ),
    printcolumn(name = "Component Name", type_ = "string", json_path = ".spec.componentName", priority = 1),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("has(self.componentRef) || has(self.componentName) && self.componentName.matches('[A-Za-z0-9]')")
        .message("a ComponentVersion needs the name of its component: set spec.componentRef or spec.componentName")
)]
pub struct ComponentVersionSpec {
    /// The Component, in this namespace. Without it, the version needs `componentName`, and no Component has to exist.
    #[serde(default, skip_serializing_if = "LocalReference::is_empty")]
    pub component_ref: LocalReference,
    /// Version tag of the component.
    #[schemars(length(min = 1, max = 128))]
    pub tag: String,
    /// The resources of this version by name.
    #[schemars(schema_with = "schema::bounded_map::<ResourceAccess>")]
    pub resources: BTreeMap<String, ResourceAccess>,
    /// The resource that is installed on a target cluster.
    pub entrypoint: Entrypoint,
    /// Host of the registry with the component descriptor, with an optional path. Defaults to the Component's registry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 300))]
    pub registry: Option<String>,
    /// Scheme of that registry, such as `https`. This controller does not use it: the Registry decides on the protocol.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub scheme: Option<String>,
    /// The repository prefix, followed by the component name. It only counts if `namespace` is not set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub repository: Option<String>,
    /// Repository prefix of the component descriptor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub namespace: Option<String>,
    /// Component name in the descriptor's repository. Defaults to the name in the Component's repository.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub component_name: Option<String>,
    /// Digest of the component descriptor's manifest. For a plain chart, the digest in the entrypoint's `tag`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub digest: Option<String>,
}

impl ComponentVersionSpec {
    /// Returns the name of its Component: that in `componentRef`, or else the [name for](component_object_name) `componentName`.
    ///
    /// It is part of the workload's identity. It is empty if the version has neither field, which the API server refuses.
    pub fn component(&self) -> String {
        if self.component_ref.is_empty() {
            component_object_name(self.component_name.as_deref().unwrap_or_default())
        } else {
            self.component_ref.name.clone()
        }
    }
}

/// Returns the name that SolAr gives to the Component of an OCM component: `acme-example-web` for `acme.example/web`.
pub fn component_object_name(component_name: &str) -> String {
    /// From this length on, the name is cut, and ends with a hash.
    const LONG: usize = 57;
    let lower = component_name.to_lowercase();
    let words = lower.split(|it: char| !it.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let plain = words.collect::<Vec<_>>().join("-");
    let Some(start) = plain.get(..LONG) else { return plain };
    let fnv = component_name
        .bytes()
        .fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    format!("{start}-{fnv:x}")
}

/// Address of a resource, and how to install it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResourceAccess {
    /// Host and repository, without a tag.
    #[schemars(length(max = 1024))]
    pub repository: String,
    /// Whether the registry uses plain HTTP.
    #[serde(default)]
    pub insecure: bool,
    /// Tag, digest (`@sha256:...`), or both (`1.0@sha256:...`).
    #[schemars(length(max = 256))]
    pub tag: String,
    /// Present for Helm charts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub helm: Option<HelmResource>,
}

/// The Helm chart of a resource.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct HelmResource {
    /// Name of the chart.
    #[schemars(length(max = 250))]
    pub name: String,
    /// Description of the chart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub description: Option<String>,
    /// Version of the chart.
    #[schemars(length(max = 256))]
    pub version: String,
    /// Version of the application that the chart installs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub app_version: Option<String>,
    /// Values that were rendered at discovery, as YAML text. They are used unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1_048_576))]
    pub values_template: Option<String>,
}

/// Selects the resource that is installed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Entrypoint {
    /// Key in `resources`.
    #[schemars(length(max = 253))]
    pub resource_name: String,
    /// How it is installed. Only `helm` can be rendered.
    #[serde(rename = "type")]
    pub type_: EntrypointType,
}

/// The tool that installs an entrypoint resource.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum EntrypointType {
    /// A Helm chart.
    #[default]
    Helm,
    /// A kro resource graph.
    Kro,
}

impl EntrypointType {
    /// Returns the value as it is written in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Helm => "helm",
            Self::Kro => "kro",
        }
    }
}

/// The observed state of the component descriptor.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ComponentVersionStatus {
    /// Generation of the spec that the conditions describe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The conditions `Ready`, `Available`, `ChartAvailable` and `TagMoved`.
    #[serde(default)]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
    /// Since when the descriptor has been missing without interruption. Present only during the grace period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub descriptor_missing_since: Option<Time>,
    /// The descriptor that is missing, as host, repository and digest. The grace period starts again for another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing_descriptor: Option<String>,
    /// The last value of the recheck annotation that caused a check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_recheck: Option<String>,
    /// The digest that its tag has now, while it has the condition `TagMoved`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tag_digest: Option<String>,
}
