//! `status.delivery` of a Release.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::schema;

/// How far the content of a Release has come on its Targets.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
pub struct DeliveryStatus {
    /// The id of that content.
    pub revision: String,
    /// A hash of the bindings, the Profiles and the rank of the Release that this describes.
    pub inputs: String,
    /// The number of Targets that run the content, and are healthy.
    pub installed: i32,
    /// The other Targets, grouped by their cause. They include unbound Targets that still have the workload.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<DeliveryGroup>,
}

/// Targets that have not confirmed the content of a Release, for the same cause.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
pub struct DeliveryGroup {
    /// `NotConfirmed`, `NotAccepted`, `Excused`, `Offline`, `Waiting`, `Blocked` or `Failed`. Later versions may add results.
    pub result: String,
    /// The cause.
    pub message: String,
    /// The number of Targets.
    pub count: i32,
    /// The first 20, as `NAMESPACE/NAME`.
    pub targets: Vec<String>,
    /// With `Offline`: when the last of them fell silent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub since: Option<Time>,
}
