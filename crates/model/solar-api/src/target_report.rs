//! [`TargetReport`].

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::chart_record::ChartRecord;
use crate::{forms, opaque, schema};

/// What runs on the cluster of the Target with the same name.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "solar.opendefense.cloud",
    version = "v1alpha1",
    kind = "TargetReport",
    namespaced,
    status = "TargetReportStatus",
    derive = "PartialEq",
    shortname = "trep",
    category = "solar",
    doc = "What runs on the cluster of the Target with the same name.",
    printcolumn(name = "Version", type_ = "integer", json_path = ".spec.bootstrapVersion"),
    printcolumn(name = "Observed", type_ = "date", json_path = ".spec.observedAt"),
    printcolumn(
        name = "Problem",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Problem\")].reason"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct TargetReportSpec {
    /// When the cluster was observed. Absent before its first report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub observed_at: Option<Time>,
    /// The `status.reportRequestTime` of the Target that the reporter had seen before it observed the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub requested_at: Option<Time>,
    /// UID of the Target, if the reporter knows it.
    #[serde(default, rename = "targetUID", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub target_uid: Option<String>,
    /// A random name of the agent's process. It shows when two clusters report for one Target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub reporter: Option<String>,
    /// The version of the agent that wrote the report. Absent from older agents, and from the command `report`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub agent_version: Option<String>,
    /// The public key of the agent, which the Target records in a bootstrap chart. Absent from older agents, and from `report`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = ChartRecord::MAX_KEY))]
    pub agent_key: Option<String>,
    /// Why the agent has ignored the login in its bootstrap chart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = ReportedChart::MAX_MESSAGE))]
    pub ignored_login: Option<String>,
    /// The address from which the cluster pulls its bootstrap charts. A report does not count for another Target.
    #[serde(default, rename = "bootstrapURL", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = ReportedChart::MAX_MESSAGE))]
    pub bootstrap_url: Option<String>,
    /// Whether the cluster verifies the signatures of its bootstrap charts. Older agents do not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verifies: Option<bool>,
    /// The fingerprints of the certificates that it trusts, as `bootstrap` has noted them on its OCIRepository.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = TargetReportSpec::MAX_KEYS), inner(length(max = 64)))]
    pub trusted_keys: Vec<String>,
    /// Version of the installed bootstrap chart; 0 if there is none. Digests decide what is current.
    #[serde(default)]
    pub bootstrap_version: i64,
    /// The bootstrap chart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<ReportedChart>,
    /// The newest template version that the reporter knows. Absent before version 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template_version: Option<i64>,
    /// Whether the reporter may not read Pods, so that health only comes from their numbers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub without_pods: bool,
    /// Some of the images that Pods of the cluster cannot pull, also Pods of operators. `export` warns of those that its file lacks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = TargetReportSpec::MAX_IMAGES), inner(length(max = ReportedChart::MAX_MESSAGE)))]
    pub unpulled_images: Vec<String>,
    /// The HelmReleases whose `post-install` hooks Flux has skipped. An agent reads them back after a restart.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = TargetReportSpec::MAX_RELEASES), inner(length(max = ReportedChart::MAX_NAME)))]
    pub skipped_hooks: Vec<String>,
    /// The release charts with their workloads, each like `bootstrap`. The controller checks them, and the API server does not.
    #[serde(default, deserialize_with = "opaque::reported_charts")]
    #[schemars(length(max = TargetReportSpec::MAX_RELEASES))]
    pub releases: Vec<ReportedChart>,
}

impl TargetReportSpec {
    /// The most releases in a report.
    pub const MAX_RELEASES: usize = 2_000;
    /// The most trusted keys in a report.
    pub const MAX_KEYS: usize = 8;
    /// The most images in `unpulledImages`.
    pub const MAX_IMAGES: usize = 20;
    /// The most releases that should have a message.
    pub const MAX_MESSAGES: usize = 50;
}

/// A chart on a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReportedChart {
    /// The unique name of the Release, or `bootstrap`.
    #[schemars(length(max = ReportedChart::MAX_NAME))]
    pub name: String,
    /// The state of the attempted chart, or else of the installed one.
    pub state: ChartState,
    /// Since when it has been in this state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub since: Option<Time>,
    /// Digest of the installed chart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = forms::DIGEST))]
    pub digest: Option<String>,
    /// Digest of the chart that Flux tries to install, if it is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = forms::DIGEST))]
    pub attempted_digest: Option<String>,
    /// Version of the workload's installed chart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = ReportedChart::MAX_NAME))]
    pub chart_version: Option<String>,
    /// Version of the application in that chart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = ReportedChart::MAX_NAME))]
    pub app_version: Option<String>,
    /// Whether it has values from its Target, which only the current bootstrap chart can bring up to date.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_target_values: bool,
    /// The unique name of the dependency that it waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = ReportedChart::MAX_NAME))]
    pub waits_for: Option<String>,
    /// Whether the workload stays if the next bootstrap chart drops the Release.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_handed_over: bool,
    /// Whether Flux has found that others have changed the workload's objects.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_drifted: bool,
    /// How many of its Deployments, StatefulSets and DaemonSets want no Pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scaled_to_zero: Option<i32>,
    /// Why it is not installed or what has drifted, usually in Flux's words. At most 1024 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = ReportedChart::MAX_MESSAGE))]
    pub message: Option<String>,
    /// The health of its Deployments, StatefulSets and DaemonSets. Absent if the reporter cannot read them. Until it is
    /// installed, this only shows trouble.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<Health>,
    /// What is wrong with the stored entry. Then only its name was read, and its state is `Failed`.
    #[serde(skip)]
    pub fault: Option<String>,
}

/// The health of the workloads of a release.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Health {
    /// `Healthy` or `Unhealthy`.
    pub state: HealthState,
    /// `Failing`, `Unavailable`, `Starting`, `NotUpdated`, `Degraded` or `NothingChecked`. Absent from older agents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub reason: Option<String>,
    /// Since when it has been unhealthy, or healthy after an outage that the reporter has missed. By the clock of `observedAt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub since: Option<Time>,
    /// The unhealthy object, with its numbers and the cause. At most 1024 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = ReportedChart::MAX_MESSAGE))]
    pub message: Option<String>,
    /// The container that has crashed last since the installation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarts: Option<Restarts>,
    /// What the state does not cover, with the remedy: objects of `helm.healthCheckExprs` that the reporter cannot read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = Health::MAX_UNCHECKED))]
    pub unchecked: Option<String>,
    /// What the release consists of: `Workloads`, `OtherObjects`, `Nothing`, or `NoWorkloads` if Flux does not list its objects.
    /// Absent from older agents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub contents: Option<String>,
}

impl Health {
    /// The longest text in `unchecked`.
    pub const MAX_UNCHECKED: usize = 400;
    /// A reason: the Pods of the revision have a fault of their own.
    pub const FAILING: &str = "Failing";
    /// A reason: a workload was deleted or has too few Pods, and no Pod shows why.
    pub const UNAVAILABLE: &str = "Unavailable";
    /// A reason: the Pods of the revision are on their way.
    pub const STARTING: &str = "Starting";
    /// A reason: Kubernetes waits for a person before it replaces the Pods of another revision.
    pub const NOT_UPDATED: &str = "NotUpdated";
    /// A reason: Pods are missing because of a node, an eviction or a drain.
    pub const DEGRADED: &str = "Degraded";
    /// A reason: the release has no Deployment, StatefulSet or DaemonSet.
    pub const NOTHING_CHECKED: &str = "NothingChecked";
    /// Contents: a Deployment, StatefulSet or DaemonSet.
    pub const WORKLOADS: &str = "Workloads";
    /// Contents: only objects of other kinds.
    pub const OTHER_OBJECTS: &str = "OtherObjects";
    /// Contents: objects of other kinds, or none.
    pub const NO_WORKLOADS: &str = "NoWorkloads";
    /// Contents: no object.
    pub const NOTHING: &str = "Nothing";
    /// For how many seconds a release may be unhealthy before that counts as a failure. A restart of a Pod takes less.
    pub const PATIENCE: i64 = 30;
}

/// The last restarts of a container after it had been ready. Restarts that its node has caused are left out.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Restarts {
    /// The container, as `NAMESPACE/POD/CONTAINER`.
    #[schemars(length(max = 400))]
    pub container: String,
    /// How it ended the last time, such as `OOMKilled`.
    #[schemars(length(max = 128))]
    pub reason: String,
    /// When it ended, in seconds since 1970, the oldest first.
    #[schemars(length(max = Restarts::TOO_MANY))]
    pub times: Vec<i64>,
}

impl Restarts {
    /// So many restarts in a short time are a failure. No more are reported.
    pub const TOO_MANY: usize = 3;
}

/// Whether the Pods of the installed revision run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum HealthState {
    /// They do.
    Healthy,
    /// Those of one workload do not.
    #[default]
    Unhealthy,
}

impl ReportedChart {
    /// The longest name or version.
    pub const MAX_NAME: usize = 253;
    /// The longest message.
    pub const MAX_MESSAGE: usize = 1_024;
    /// The word in the message of a chart from `build` that lacks the variant of its cluster. Pushed charts contain it.
    pub const NO_SUCH_VARIANT: &str = "NoSuchVariant:";
    /// The word in the message of a release chart whose account cannot create the missing namespace. Pushed charts contain it.
    pub const NO_SUCH_NAMESPACE: &str = "NoSuchNamespace:";
}

/// The state of a chart on a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ChartState {
    /// It runs.
    Installed,
    /// Flux is installing, upgrading or uninstalling it.
    #[default]
    Installing,
    /// Flux cannot install it.
    Failed,
    /// Flux cannot fetch it.
    FetchFailed,
    /// One of its Flux objects is suspended.
    Suspended,
    /// One of its Flux objects was edited on the cluster.
    Edited,
}

impl ChartState {
    /// Returns the value as it is written in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Installed => "Installed",
            Self::Installing => "Installing",
            Self::Failed => "Failed",
            Self::FetchFailed => "FetchFailed",
            Self::Suspended => "Suspended",
            Self::Edited => "Edited",
        }
    }

    /// Returns whether an operator has to act.
    pub fn is_problem(self) -> bool {
        !matches!(self, Self::Installed | Self::Installing)
    }
}

/// The problems of the report itself, and the troubles that it no longer shows.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
pub struct TargetReportStatus {
    /// The condition `Problem`. Absent while the report counts as it is.
    #[serde(default)]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
    /// The releases that were scaled to zero while they had trouble. They stay unhealthy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stopped: Vec<StoppedRelease>,
}

/// A trouble of Pods that lasts until the release is scaled up, or gets another chart.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StoppedRelease {
    /// The unique name.
    pub name: String,
    /// The digest of its chart.
    pub digest: String,
    /// How many of its workloads wanted no Pod afterwards.
    pub scaled_to_zero: i32,
    /// `Failing` if it had failed, and otherwise `NotUpdated`.
    pub reason: String,
    /// The trouble that it had.
    pub message: String,
}
