//! [`Release`].

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, LabelSelector, Time};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use crate::chart::{ChartSource, ChartStatus};
use crate::defaults::Defaults;
use crate::delivery_status::DeliveryStatus;
use crate::rollout::Rollout;
use crate::rollout_status::RolloutStatus;
use crate::schema;
use crate::shared::{JsonObject, ObjectReference};
use crate::values::{Override, ValueFromTarget};
use crate::workload::{
    Decryption, DeletionPolicy, Dependency, HelmSettings, ValuesReference, WorkloadSettings,
};

/// A ComponentVersion with the values for its installation.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "solar.opendefense.cloud",
    version = "v1alpha1",
    kind = "Release",
    namespaced,
    status = "ReleaseStatus",
    derive = "PartialEq",
    shortname = "rel",
    category = "solar",
    doc = "A ComponentVersion with the values for its installation.",
    selectable = ".spec.componentVersionRef.name",
    printcolumn(name = "State", type_ = "string", json_path = ".status.summary.state"),
    printcolumn(name = "Current", type_ = "string", json_path = ".status.summary.progress"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.summary.reason"),
    printcolumn(name = "Commit", type_ = "string", json_path = ".status.summary.commit"),
    printcolumn(name = "Chart", type_ = "string", json_path = ".status.chart.version"),
    printcolumn(name = "ComponentVersion", type_ = "string", json_path = ".spec.componentVersionRef.name"),
    printcolumn(
        name = "Resolved",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"ComponentVersionResolved\")].status",
        priority = 1
    ),
    printcolumn(
        name = "Updating",
        type_ = "integer",
        json_path = ".status.summary.workloads.updating",
        priority = 1
    ),
    printcolumn(
        name = "Behind",
        type_ = "integer",
        json_path = ".status.summary.workloads.behind",
        priority = 1
    ),
    printcolumn(
        name = "Failed",
        type_ = "integer",
        json_path = ".status.summary.workloads.failed",
        priority = 1
    ),
    printcolumn(
        name = "Silent",
        type_ = "integer",
        json_path = ".status.summary.workloads.silent",
        priority = 1
    ),
    printcolumn(
        name = "Rollout",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"RolledOut\")].reason",
        priority = 1
    ),
    printcolumn(name = "Stage", type_ = "string", json_path = ".status.rollout.stage", priority = 1),
    printcolumn(name = "Progress", type_ = "string", json_path = ".status.rollout.progress", priority = 1),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status",
        priority = 1
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("!has(oldSelf.uniqueName) || has(self.uniqueName)")
        .message("spec.uniqueName cannot be removed once set: set it back, or create another Release"),
    validation = Rule::new("has(self.chart) != has(self.componentVersionRef)")
        .message("a Release needs either spec.chart or spec.componentVersionRef: set exactly one"),
    validation = Rule::new("!has(self.defaults) || has(self.targetNamespace) && self.targetNamespace != ''")
        .message("spec.defaults needs spec.targetNamespace: set it, to flux-system if the workload already runs there")
)]
pub struct ReleaseSpec {
    /// `Safe` gives careful values to the fields that are not set, and requires `targetNamespace`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub defaults: Option<Defaults>,
    /// The chart to install. A Release has either this or `componentVersionRef`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chart: Option<ChartSource>,
    /// The ComponentVersion to install. Another namespace needs a ReferenceGrant there.
    #[serde(default, skip_serializing_if = "ObjectReference::is_empty")]
    pub component_version_ref: ObjectReference,
    /// Binds the Release to the Targets whose labels match, as a Profile does. An empty selector selects all Targets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_label_selector")]
    pub target_selector: Option<LabelSelector>,
    /// Namespace of the workload; that of Flux by default. A change is held back while the workload runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub target_namespace: Option<String>,
    /// A Target installs only one Release with the same unique name. Defaults to the name of the component, or of `chart`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = crate::forms::LABEL))]
    #[x_kube(
        validation = Rule::new("self == oldSelf")
            .message("spec.uniqueName cannot be changed once set: set it back, or create another Release")
    )]
    pub unique_name: Option<String>,
    /// Releases with matching labels are not installed on the same Target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_label_selector")]
    pub anti_affinity: Option<LabelSelector>,
    /// Helm values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::any_object")]
    pub values: Option<JsonObject>,
    /// Values for some Targets, merged over `values` in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub overrides: Vec<Override>,
    /// Values that are copied from each Target, over `values` and `overrides`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    #[x_kube(
        validation = Rule::new("self.all(entry, has(entry.from) != has(entry.format))")
            .message("each entry of valuesFromTarget needs either from or format: set exactly one")
    )]
    pub values_from_target: Vec<ValueFromTarget>,
    /// Values from Secrets and ConfigMaps on each cluster, in the namespace of Flux. They are applied last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub values_from: Vec<ValuesReference>,
    /// How Flux decrypts the Secrets in a chart from `build` that SOPS has encrypted. It needs Flux 2.8 or newer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decryption: Option<Decryption>,
    /// The Releases on the same Target that are installed and upgraded before this one, and uninstalled after it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub depends_on: Vec<Dependency>,
    /// What happens to the workload when the Release is unbound: `Uninstall`, the default, or `Keep`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion_policy: Option<DeletionPolicy>,
    /// How many Targets may uninstall the workload within an hour, such as `2` or `10%`. If more would, they wait for
    /// `solar-controller confirm-removal`. The default is 0 with `Safe`, else `--max-uninstalls`, else 0 with `targetSelector`,
    /// or no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_share")]
    pub max_uninstalls: Option<IntOrString>,
    /// Settings of the workload's Helm release.
    #[serde(default, skip_serializing_if = "HelmSettings::is_empty")]
    pub helm: HelmSettings,
    /// The stages in which a change reaches the Targets. Without it, all get a change at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Rollout>,
    /// Accepted for compatibility; has no effect. Seconds.
    #[serde(default, rename = "failedJobTTL", skip_serializing_if = "Option::is_none")]
    pub failed_job_ttl: Option<i32>,
    /// Among Releases with the same unique name, the highest priority wins.
    #[serde(default)]
    pub priority: i32,
}

impl ReleaseSpec {
    /// Returns the fields that say how the workload is installed and removed.
    pub fn settings(&self) -> WorkloadSettings {
        WorkloadSettings {
            depends_on: self.depends_on.clone(),
            values_from: self.values_from.clone(),
            deletion_policy: self.deletion_policy,
            decryption: self.decryption.clone(),
            // An empty list only opts out of `defaults`, so it is the same revision as none.
            helm: HelmSettings {
                keep: self.helm.keep.clone().filter(|kinds| !kinds.is_empty()),
                ..self.helm.clone()
            },
            never_adopts: false,
        }
    }

    /// Returns the spec with these settings.
    #[must_use]
    pub fn with_settings(self, settings: WorkloadSettings) -> Self {
        let WorkloadSettings { depends_on, values_from, deletion_policy, decryption, helm, never_adopts: _ } =
            settings;
        Self { values_from, decryption, depends_on, deletion_policy, helm, ..self }
    }
}

/// The resolved references of the Release.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReleaseStatus {
    /// Generation of the spec that the conditions describe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The conditions `Ready`, `ComponentVersionResolved`, `ValuesValid`, `SettingsValid`, `TargetsBound`, `RolledOut`,
    /// `Deliverable`, `Installed` and `Following`.
    #[serde(default)]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
    /// `spec.uniqueName`, or else the name of the component.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effective_unique_name: Option<String>,
    /// The version that `spec.chart` stands for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chart: Option<ChartStatus>,
    /// Never set; kept for compatibility.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub render_task_ref: Option<String>,
    /// The Targets that accept the Release, by the state of its current version. Absent if none of them has a report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub targets: Option<TargetCounts>,
    /// The state of its workloads, and what its change waits for, as kubectl and `status` show them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub summary: Option<ReleaseSummary>,
    /// The result on its Targets, as `wait` reads it. Absent without `spec.rollout` if none of them has a report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery: Option<DeliveryStatus>,
    /// How far the last change has come. Absent without `spec.rollout`, unless a withdrawal still counts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<RolloutStatus>,
    /// The first 20 suspended Targets. They get no change, not even an undo. Without stages, only those that lack one are listed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suspended: Vec<crate::SuspendedTarget>,
    /// The checks that have not passed, although a stage or a Target needs them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub open_checks: Vec<crate::CheckReference>,
    /// The last 32 RolloutChecks, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<crate::CheckRecord>,
    /// The last 32 approvals of the revisions that are kept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub approvals: Vec<crate::StageApproval>,
    /// The last 64 stages that these revisions have passed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub passes: Vec<crate::StagePass>,
    /// Hashes of a pause and of the approvals and the skips, and the last milestones as JSON, which have all been announced.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub announced: Vec<String>,
    /// When it was last changed, and last accepted after a restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changes: Option<ReleaseChanges>,
}

/// The last changes of a Release.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct ReleaseChanges {
    /// Of the fields that a revision stores, as they are written.
    #[serde(default)]
    pub content: LastChange,
    /// Of the version or the range that it asks for.
    #[serde(default)]
    pub version: LastChange,
    /// Of the annotation that `accept-restore` sets. One that came with the Release does not count.
    #[serde(default)]
    pub acceptance: LastChange,
}

/// The last change of a part of a Release.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct LastChange {
    /// Identifies what the part is now.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub hash: String,
    /// Whether the change is the creation of the Release.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub initial: bool,
    /// When the controller saw the change. Absent if it has seen none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub time: Option<Time>,
}

/// A Release in a few words.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct ReleaseSummary {
    /// The state of its worst workload: `Failed`, `Silent`, `Updating`, `Behind`, `NotConfirmed` or `Current`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    /// How many of its workloads are current, such as `2/3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<String>,
    /// Its workloads by their state. Absent if none of its Targets has a report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workloads: Option<WorkloadCounts>,
    /// The reason of `Ready`, unless the Release is ready. A ready Release whose rollouts are paused has `Paused`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The reason in `status.held` of the Target that the condition `Deliverable` names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold: Option<String>,
    /// The commit that it asks for, abbreviated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// The first 20 workloads that are not current, the worst first.
    #[serde(default, rename = "notCurrent", skip_serializing_if = "Vec::is_empty")]
    pub not_current: Vec<WorkloadStatus>,
}

/// A Release on one Target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct WorkloadStatus {
    /// The Target as `NAMESPACE/NAME`.
    pub target: String,
    /// Its state.
    pub state: String,
    /// The version and the commit that its cluster has reported, unless it is updating.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub runs: Option<String>,
}

/// Numbers of workloads, measured against what their Release asks for now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkloadCounts {
    /// They run that, and are healthy.
    pub current: i32,
    /// They have been given that, and are not there yet.
    pub updating: i32,
    /// They run something else, and nothing is under way.
    pub behind: i32,
    /// What they run, or are installing, is broken.
    pub failed: i32,
    /// Their clusters have stopped reporting.
    pub silent: i32,
    /// Their clusters have never reported.
    pub not_confirmed: i32,
}

/// Numbers of Targets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct TargetCounts {
    /// Targets on which it runs.
    pub installed: i32,
    /// Targets that report, and do not run it yet. `summary` counts updating Targets and Targets that are behind separately.
    pub installing: i32,
    /// Targets on which it fails, or was suspended or edited.
    pub failed: i32,
    /// Targets that are silent, or have no report.
    pub unknown: i32,
}
