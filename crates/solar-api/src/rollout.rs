//! The stages in which a change of a Release reaches its Targets.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, Time};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema;

/// How a change reaches the Targets.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
pub struct Rollout {
    /// When a Target is done: once the change is `Installed`, or, for fleets without reports, `Rendered`.
    #[serde(default)]
    pub gate: Gate,
    /// Whether to keep the change from further Targets.
    #[serde(default)]
    pub paused: bool,
    /// The stages in order; at most 20. A Target belongs to the first one that selects it, or else to a last stage
    /// `(others)`.
    #[serde(default)]
    #[schemars(schema_with = "schema::named_list::<Stage>")]
    pub stages: Vec<Stage>,
    /// The approvals for stages with `approval: Manual`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub approvals: Vec<StageApproval>,
}

/// When a Target is done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Gate {
    #[default]
    #[allow(missing_docs, reason = "a description would change the form of the schema")]
    Installed,
    #[allow(missing_docs, reason = "a description would change the form of the schema")]
    Rendered,
}

/// Who starts a stage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Approval {
    #[default]
    #[allow(missing_docs, reason = "a description would change the form of the schema")]
    Automatic,
    #[allow(missing_docs, reason = "a description would change the form of the schema")]
    Manual,
}

/// Targets that get a change before those of later stages.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Stage {
    /// Name of the stage.
    #[schemars(length(max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: String,
    /// Selects the Targets by their labels. Without it, the stage has all remaining Targets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_label_selector")]
    pub target_selector: Option<LabelSelector>,
    /// `Manual` waits for an entry in `approvals` before the stage starts.
    #[serde(default)]
    pub approval: Approval,
    /// How many Targets get the change together, such as `5` or `10%`; all by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_share")]
    pub batch_size: Option<IntOrString>,
    /// How many Targets may fail, such as `2` or `1%`; none by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_share")]
    pub max_failed: Option<IntOrString>,
    /// How many Targets may be silent, suspended or without a report; none by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_share")]
    pub max_silent: Option<IntOrString>,
    /// A Target that is not done this long after the start of its batch counts as failed; no limit by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32), regex(pattern = r"^[1-9][0-9]{0,4}[smhd]([0-9]{1,2}[smh])*$"))]
    pub deadline: Option<String>,
    /// How long to watch the finished stage before going on, such as `30m` or `2d`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32), regex(pattern = r"^[1-9][0-9]{0,4}[smhd]([0-9]{1,2}[smh])*$"))]
    pub soak: Option<String>,
}

/// Allows one revision to enter one stage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct StageApproval {
    /// The revision, as in `status.rollout.revision`.
    pub revision: String,
    /// Name of the stage.
    pub stage: String,
}

/// How the Targets get the current revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RolloutPhase {
    #[default]
    #[allow(missing_docs, reason = "a description would change the form of the schema")]
    Staged,
    #[allow(missing_docs, reason = "a description would change the form of the schema")]
    AtOnce,
    #[allow(missing_docs, reason = "a description would change the form of the schema")]
    Complete,
}

/// How far a change has come.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RolloutStatus {
    /// `Staged`, `AtOnce` for the first revision and a return to the stable one, or `Complete`.
    pub phase: RolloutPhase,
    /// The revision that is rolled out.
    pub revision: String,
    /// The last revision that has passed all stages. New Targets get it until the cursor passes them.
    pub stable: String,
    /// The stable revision before that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<String>,
    /// The last stage that has started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stage: Option<String>,
    /// `NAMESPACE/NAME` of the last Target of that stage that may have the revision. Targets are sorted by name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
    /// The cursor before the current batch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_cursor: Option<String>,
    /// Identifies the names and selectors of the stages that the cursor refers to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stages_hash: Option<String>,
    /// When the current batch started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub batch_time: Option<Time>,
    /// When the stage began to soak.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub soak_time: Option<Time>,
    /// The uid of the Release. Another one means that it was restored from a backup.
    #[serde(default, rename = "releaseUID", skip_serializing_if = "Option::is_none")]
    pub release_uid: Option<String>,
    /// When the Release was restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub restore_time: Option<Time>,
    /// The stage that waits for an approval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub awaits_approval: Option<String>,
    /// The Targets that are done, and all Targets, such as `12/200`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<String>,
    /// The stages, until the rollout is complete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stages: Vec<StageStatus>,
}

/// The Targets of a stage. Those that the cursor has not passed only count in `total`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct StageStatus {
    /// Name of the stage.
    pub name: String,
    /// All its Targets.
    pub total: i32,
    /// Targets that have passed the gate.
    pub done: i32,
    /// Targets that are on their way.
    pub pending: i32,
    /// Targets that fail, or have missed the deadline.
    pub failed: i32,
    /// Targets that are silent, suspended or without a report.
    pub silent: i32,
}
