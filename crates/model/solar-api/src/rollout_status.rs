//! How far the change of a Release has come.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::chart::WithdrawnVersion;
use crate::rollout::Expedite;
use crate::schema;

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
    /// The last revision that has passed all stages. New Targets get it until their batch starts. Empty during a staged
    /// first installation.
    pub stable: String,
    /// Whether the stable revision has passed no stages, because it is the first one or had no Targets. It replaces no
    /// running workload.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unproven: bool,
    /// Present if the revision only rolls out edits of Targets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_edits: Option<TargetEdits>,
    /// Whether Targets were edited within the removal delay. No batch starts meanwhile, and the edits may end a stall or a withdrawal.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub edits_rest: bool,
    /// The next revision, while it is being stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// The revision that was stable before the stable one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<String>,
    /// The last few stable revisions before that, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<String>,
    /// For each stage that the stable revision has not changed, the revision before its last change. These stay in `earlier`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fallbacks: Vec<Fallback>,
    /// The stage that runs, or has run last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stage: Option<String>,
    /// `NAMESPACE/NAME` of the last Target of that stage that has been in a batch. Targets are sorted by name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
    /// The cursor before the current batch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_cursor: Option<String>,
    /// Identifies the names and selectors of the stages that the cursor refers to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stages_hash: Option<String>,
    /// When the revision opened. Only a rollout with `maxOffline` records it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub open_time: Option<Time>,
    /// When the first revision after the stable one opened. Only a rollout with `maxOffline` records it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub first_open_time: Option<Time>,
    /// When the current batch started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub batch_time: Option<Time>,
    /// When the stage began to soak.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub soak_time: Option<Time>,
    /// Since when the soak has been paused, because a Target lacks the revision or its Pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub soak_pause_time: Option<Time>,
    /// How often the soak has begun again because a container was restarted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub soak_repeats: Option<i32>,
    /// When the time of the soak ran out. It ends with reports that are not older.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub report_request_time: Option<Time>,
    /// Since when failures have stalled the rollout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub stall_time: Option<Time>,
    /// Why the rollout has stalled, if `RolledOut` has the reason `BudgetExceeded` or `TooFewTargets`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stall: Option<Stall>,
    /// For how many seconds failures have stalled this revision before. They count towards `undoAfter`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stalled_seconds: Option<i64>,
    /// `NAMESPACE/NAME` of the Release. Another one means that the Release is a copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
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
    /// The Targets that are done, and all changed Targets, such as `12/200`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<String>,
    /// The stages, until the rollout is complete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stages: Vec<StageStatus>,
    /// What has happened to the revision in each stage.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub records: Vec<StageRecord>,
    /// The last revisions that were undone, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub withdrawn: Vec<Withdrawal>,
    /// The versions of `spec.chart` that were withdrawn with a revision, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub withdrawn_versions: Vec<WithdrawnVersion>,
    /// The last revisions that were resumed after a withdrawal, the newest first. All others are in their first attempt.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attempts: Vec<Attempt>,
    /// The stages that the last unfinished revisions have passed, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub passed: Vec<PassedStages>,
    /// The unfinished revisions that the open one has replaced, the newest first. It may contain their changes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaced: Vec<String>,
    /// The id of the last request from `rollout undo` or `rollout resume` that was handled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_request: Option<String>,
    /// Whether `spec.rollout.expedite` applies to this rollout.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub expedited: bool,
    /// The last values of `spec.rollout.expedite` that are used up, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expedites: Vec<ExpediteRecord>,
    /// The last value of the annotation of `accept-content` that was handled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted_content: Option<String>,
    /// The most common revisions of the Targets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub revisions: Vec<RevisionCount>,
    /// The number of Targets that run the revision, and do not report its health.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub without_health: Option<i32>,
}

impl RolloutStatus {
    /// Returns the revision that stands for the content with this id: the current one if it has that content.
    pub fn revision_of<'a>(&'a self, content: &'a str) -> &'a str {
        if self.target_edits.as_ref().is_some_and(|it| it.content == content) {
            &self.revision
        } else {
            content
        }
    }
}

/// The edits of Targets in a revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct TargetEdits {
    /// The id of the revision with the same content and no edits.
    pub content: String,
    /// A hash of all edits in the rollout, including later ones. After a withdrawal, only a different hash starts a rollout.
    pub hash: String,
}

/// What a stage ran before its last change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct Fallback {
    /// Name of the stage.
    pub stage: String,
    /// The revision.
    pub revision: String,
}

/// A suspended Target of a Release.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct SuspendedTarget {
    /// The Target as `NAMESPACE/NAME`.
    pub target: String,
    /// The revision that it keeps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<String>,
    /// Whether it lacks a change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub behind: bool,
}

/// Why a rollout has stalled.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct Stall {
    /// Name of the stage.
    pub stage: String,
    /// `Failed` if the revision fails on Targets, `Stopped` if Targets cannot take it for a cause of their own, `Silent` if
    /// nothing is known about them, or `Missing` if the stage lacks Targets.
    pub reason: String,
    /// The first few Targets that `rollout skip` can leave out, as `NAMESPACE/NAME`. Empty if a skip is no remedy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<String>,
}

impl Stall {
    /// The revision fails on Targets.
    pub const FAILED: &str = "Failed";
    /// Targets cannot take the revision, for a cause of their own.
    pub const STOPPED: &str = "Stopped";
    /// Nothing is known about Targets.
    pub const SILENT: &str = "Silent";
    /// The stage lacks Targets.
    pub const MISSING: &str = "Missing";
}

/// A value of `spec.rollout.expedite` that serves no further rollout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct ExpediteRecord {
    /// The value.
    pub entry: Expedite,
    /// Whether it came after the end of its rollout, and has had no effect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub late: bool,
}

/// What has happened to a revision in one stage. The lists are limited in size.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct StageRecord {
    /// Name of the stage.
    pub name: String,
    /// `Waiting`, `Started` or `Passed`.
    pub phase: StagePhase,
    /// The first Targets that it has had, as `NAMESPACE/NAME`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<String>,
    /// The Targets that have failed in it, and have not reported the revision as healthy since.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed: Vec<String>,
    /// When the stage started.
    #[serde(default, rename = "startTime", skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub start_time: Option<Time>,
    /// When the stage passed.
    #[serde(default, rename = "passTime", skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub pass_time: Option<Time>,
    /// The number of Targets that were done without reporting health when the stage passed.
    #[serde(default, rename = "withoutHealth", skip_serializing_if = "Option::is_none")]
    pub without_health: Option<i32>,
    /// The Targets that try a change now, before the other Targets of the stage get it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub first: Vec<FirstTarget>,
    /// Whether the stage has passed although no changed Target was done.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unproven: bool,
}

/// A revision has passed a stage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct StagePass {
    /// The revision.
    pub revision: String,
    /// Name of the stage.
    pub stage: String,
    /// When the stage ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub time: Option<Time>,
}

/// A Target that goes first in its stage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct FirstTarget {
    /// The Target as `NAMESPACE/NAME`.
    pub target: String,
    /// Whether it was silent before it got the revision.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub silent: bool,
}

/// How far a revision has come in one stage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum StagePhase {
    #[default]
    #[allow(missing_docs, reason = "a description would change the form of the schema")]
    Waiting,
    #[allow(missing_docs, reason = "a description would change the form of the schema")]
    Started,
    #[allow(missing_docs, reason = "a description would change the form of the schema")]
    Passed,
}

/// A revision that was undone. No Target keeps it, and it is only rolled out again after `rollout resume`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct Withdrawal {
    /// The revision.
    pub revision: String,
    /// The revision that its Targets get instead, if it was stable or has passed their stage. By default the stable one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// Why it was withdrawn. Absent once the Release has had another content.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// What the revision had changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blame: Option<Blame>,
    /// Identifies its chart, if `rollout undo` has withdrawn that, too. Each revision with this chart waits for `rollout resume`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chart: Option<String>,
    /// The revision that was undone, if this one is only withdrawn because it has the same chart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// Whether it was the stable revision before.
    #[serde(default, rename = "wasStable", skip_serializing_if = "std::ops::Not::not")]
    pub was_stable: bool,
}

/// The current attempt to roll out a revision. The results of checks from earlier attempts do not count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Attempt {
    /// The revision.
    pub revision: String,
    /// 2 after the first `rollout resume`, and so on.
    pub number: i32,
    /// When it began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub start_time: Option<Time>,
    /// Whether earlier passes still count, because the revision was stable before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_passes: bool,
}

/// What a withdrawn revision had changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct Blame {
    /// Whether it introduced the version of its chart. A range then skips that version.
    #[serde(default)]
    pub version: bool,
    /// Whether it had values or settings that have passed no stage. No new version is rolled out with them.
    #[serde(default)]
    pub settings: bool,
}

/// How far a revision had come when another one replaced it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct PassedStages {
    /// The revision.
    pub revision: String,
    /// The names of the stages that it has passed.
    pub stages: Vec<String>,
}

/// The number of Targets with one revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct RevisionCount {
    /// The revision.
    pub revision: String,
    /// The Targets that have it, or are getting it.
    pub targets: i32,
    /// How many of these are still getting it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending: Option<i32>,
}

/// The Targets of a stage. Those that are skipped, or wait for their batch, only count in `total`.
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
    /// Targets that are silent, offline, suspended or without a report.
    pub silent: i32,
    /// Targets that the revision does not change. Nothing waits for them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unchanged: Option<i32>,
}

impl StageStatus {
    /// Returns the number of Targets that have to pass the gate.
    pub fn changed(&self) -> i32 {
        self.total.saturating_sub(self.unchanged.unwrap_or_default())
    }
}
