//! [`ChartRecord`].

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::schema;

/// What a bootstrap chart records about its writer and its cluster. It outlives the management cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ChartRecord {
    /// The id of the Target object that has made the chart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = ChartRecord::MAX_ID))]
    pub writer: Option<String>,
    /// Has no effect. A stored task keeps it, so that it yields the same chart again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = ChartRecord::MAX_ID))]
    pub registry_uid: Option<String>,
    /// The ids of the last writers before it, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = ChartRecord::MAX_REPLACED), inner(length(max = ChartRecord::MAX_ID)))]
    pub replaced: Vec<String>,
    /// Whether the cluster had reported. Its Target is then silent without a report.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub had_reported: bool,
    /// The public key of the cluster's agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = ChartRecord::MAX_KEY))]
    pub agent_key: Option<String>,
    /// A new login for the agent, encrypted to that key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = ChartRecord::MAX_LOGIN))]
    pub login: Option<String>,
    /// When the agent's account was last revoked. Nothing here comes from an earlier report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub revoked_at: Option<Time>,
}

impl ChartRecord {
    /// The most ids in `replaced`.
    pub const MAX_REPLACED: usize = 16;
    /// The longest id of a writer.
    pub const MAX_ID: usize = 128;
    /// The longest key.
    pub const MAX_KEY: usize = 256;
    /// The longest login.
    pub const MAX_LOGIN: usize = 32_768;

    /// Returns whether it records nothing, like the charts before template version 8.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns whether a chart can carry `text` as a key.
    pub fn is_key(text: &str) -> bool {
        is_word(text, Self::MAX_KEY)
    }

    /// Returns whether a chart can carry `text` as a login.
    pub fn is_login(text: &str) -> bool {
        is_word(text, Self::MAX_LOGIN)
    }
}

fn is_word(text: &str, longest: usize) -> bool {
    (1..=longest).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic())
}
