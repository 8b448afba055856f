//! The stages in which a change of a Release reaches its Targets.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, Time};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema;

/// How a change reaches the Targets.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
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
    /// The Targets that a revision does not wait for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skips: Vec<TargetSkip>,
    /// Lets one rollout of one revision skip its waits, but no failure and no check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expedite: Option<Expedite>,
    /// Withdraws a revision once failures have stalled it this long, such as `5m`; never by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32), regex(pattern = crate::forms::DURATION))]
    pub undo_after: Option<String>,
    /// How the first revision reaches the Targets: `AtOnce`, the default, or `Staged`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_install: Option<FirstInstall>,
    /// How many Targets of each stage may already be silent when a revision opens, such as `2` or `50%`, rounded up. They
    /// get the revision once it is stable. Without it, they count for `maxSilent`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_share")]
    pub max_offline: Option<IntOrString>,
}

/// How the first revision of a Release reaches its Targets; `AtOnce` by default, and `Staged` with the defaults `Safe`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum FirstInstall {
    /// All Targets get it at once.
    AtOnce,
    /// It passes the stages like any other revision.
    Staged,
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
    #[schemars(length(max = 63), regex(pattern = crate::forms::LABEL))]
    pub name: String,
    /// Selects the Targets by their labels. Without it, the stage has all remaining Targets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_label_selector")]
    pub target_selector: Option<LabelSelector>,
    /// `Manual` waits for an entry in `approvals` before the stage starts.
    #[serde(default)]
    pub approval: Approval,
    /// The names of the checks that must have a passed RolloutCheck before the stage starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 16),
        inner(length(min = 1, max = 63), regex(pattern = crate::forms::LABEL))
    )]
    pub checks: Vec<String>,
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
    #[schemars(length(max = 32), regex(pattern = crate::forms::DURATION))]
    pub deadline: Option<String>,
    /// How long to watch the finished stage before going on, such as `30m` or `2d`.
    /// `Safe` gives `5m` to a first stage that waits for reports, if another follows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32), regex(pattern = crate::forms::DURATION))]
    pub soak: Option<String>,
    /// When a Target of this stage is done, if that differs from `spec.rollout.gate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gate: Option<Gate>,
    /// The rollout stalls while the stage has fewer Targets. By default, a stage that never had one is skipped.
    /// With 0, one Target of a later stage goes first instead. `Safe` gives 1 to a stage with a selector.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub min_targets: Option<i32>,
    /// The shortest time between the starts of two batches, such as `15m`. Without it, each batch soaks as long as the first stage,
    /// but at most for 2 minutes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32), regex(pattern = crate::forms::DURATION))]
    pub batch_interval: Option<String>,
    /// When batches may start; at any time by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<Window>,
}

/// A time of the week, as a clock in its time zone shows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Window {
    /// The days on which it opens, from `Mon` to `Sun`; all by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub days: Option<Vec<String>>,
    /// When it opens, such as `22:00`; `00:00` by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// When it closes; `24:00` by default. A time before `from` is on the next day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// An IANA time zone, such as `Europe/Berlin`; `UTC` by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

/// Lets one revision go on without one Target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct TargetSkip {
    /// The revision, as in `status.rollout.revision`.
    pub revision: String,
    /// The Target as `NAMESPACE/NAME`, or as `NAME` in the namespace of the Release.
    pub target: String,
    /// When it was given, as the client states it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub time: Option<Time>,
    /// Who gave it, as the client claims. Anyone who may edit the Release can write any name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
}

/// Allows one revision to enter one stage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct StageApproval {
    /// The revision, as in `status.rollout.revision`.
    pub revision: String,
    /// Name of the stage.
    pub stage: String,
    /// When it was given, as the client states it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub time: Option<Time>,
    /// Who gave it, as the client claims. Anyone who may edit the Release can write any name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
}

/// Lets a revision pass the stages without soaks, windows, intervals, approvals and silent Targets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct Expedite {
    /// The revision, as in `status.rollout.revision`.
    #[schemars(length(max = 63))]
    pub revision: String,
    /// Why it is urgent.
    #[schemars(length(min = 1, max = 256))]
    pub reason: String,
    /// When it was given, as the client states it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub time: Option<Time>,
    /// Who gave it, as the client claims. Anyone who may edit the Release can write any name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub by: Option<String>,
}
