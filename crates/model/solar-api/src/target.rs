//! [`Target`].

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use crate::schema;
use crate::shared::{JsonObject, ObjectReference, StatusCause};

/// A cluster on which releases are installed.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "solar.opendefense.cloud",
    version = "v1alpha1",
    kind = "Target",
    namespaced,
    status = "TargetStatus",
    derive = "PartialEq",
    shortname = "tgt",
    category = "solar",
    doc = "A cluster to deploy to: its bound releases become charts in its render registry.",
    selectable = ".spec.renderRegistryRef.name",
    printcolumn(name = "Registry", type_ = "string", json_path = ".spec.renderRegistryRef.name"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
    ),
    printcolumn(name = "Version", type_ = "integer", json_path = ".status.bootstrapVersion"),
    printcolumn(
        name = "Installed",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Installed\")].status"
    ),
    printcolumn(
        name = "Releases",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"ReleasesRendered\")].reason",
        priority = 1
    ),
    printcolumn(
        name = "Bootstrap",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"BootstrapReady\")].reason",
        priority = 1
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
pub struct TargetSpec {
    /// The Registry to which charts are pushed. Another namespace needs a ReferenceGrant there.
    pub render_registry_ref: ObjectReference,
    /// The Registry at the cluster's site, into which `import` pushes. `bootstrap` and `connect` point Flux there. The
    /// controller never contacts it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirror_ref: Option<ObjectReference>,
    /// Free-form data about the cluster. A workload gets the parts that its Release names in `spec.valuesFromTarget`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::any_object")]
    pub userdata: Option<JsonObject>,
    /// The earlier Targets of this cluster in this namespace, the oldest first. Set it when you create a Target that
    /// replaces another one, and keep it: otherwise Flux would uninstall all workloads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 20),
        inner(
            length(max = 253),
            regex(pattern = crate::forms::NAME)
        )
    )]
    pub former_names: Vec<String>,
    /// How often the cluster reports, such as `30s`, `12h` or `7d`; `5m` by default. After three intervals without a
    /// report it counts as silent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32), regex(pattern = crate::forms::DURATION))]
    pub report_interval: Option<String>,
    /// The settings that `connect` gives the cluster when it runs. It writes them here, too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connect: Option<ConnectSettings>,
}

/// The flags of `connect`. Without a field, the cluster keeps what it has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConnectSettings {
    /// `--server`, which `recover` uses, too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// `--server-ca`, in PEM.
    #[serde(default, rename = "serverCA", skip_serializing_if = "Option::is_none")]
    pub server_ca: Option<String>,
    /// `--proxy`, with `(hidden)` for its login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<String>,
    /// `--duration`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration: Option<String>,
    /// `--permanent`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub permanent: Option<bool>,
    /// `--flux-namespace`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flux_namespace: Option<String>,
    /// `--interval`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval: Option<String>,
    /// `--service-account`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_account: Option<String>,
    /// `--agent-image`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent_image: Option<String>,
    /// `--read-only`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_only: Option<bool>,
    /// `--agent-toleration`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent_tolerations: Option<Vec<String>>,
    /// `--agent-node-selector`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent_node_selector: Option<BTreeMap<String, String>>,
    /// `--agent-may-read`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent_may_read: Option<Vec<String>>,
}

/// The state of the Target's charts.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct TargetStatus {
    /// Version of the latest bootstrap chart; 0 if there is none.
    #[serde(default)]
    pub bootstrap_version: i64,
    /// `oci://` address of the bootstrap chart. Absent until the first one is ready.
    #[serde(default, rename = "chartURL", skip_serializing_if = "Option::is_none")]
    pub chart_url: Option<String>,
    /// The certificates with which the cluster verifies its bootstrap charts, in PEM. There is one for each entry of the
    /// Registry's signing Secret.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub certificates: BTreeMap<String, String>,
    /// Generation of the spec that the conditions describe.
    #[serde(default)]
    pub observed_generation: i64,
    /// For each namespace, a hash of the labels, bindings, Registries and grants that the conditions describe.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub observed_inputs: BTreeMap<String, String>,
    /// Time of the report on which the last change of `Installed` is based. Earlier reports no longer count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub report_time: Option<Time>,
    /// When a rollout last asked for a new report. An agent answers at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub report_request_time: Option<Time>,
    /// The conditions `RegistryResolved`, `ReleasesResolved`, `ReleasesRendered`, `BootstrapReady`, `Ready`,
    /// `Removing` and `Installed`.
    #[serde(default)]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
    /// What the Target waits for, or why it fails, if the reason of the condition does not say it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<StatusCause>,
    /// The Releases whose workloads stay as they are, while the others get their changes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held: Vec<HeldRelease>,
    /// The Releases with stages whose values an edit of the Target changes on its turn, as `NAMESPACE/NAME`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub edited: Vec<String>,
    /// The unbound Releases whose workloads are still in its charts, or in its last report, as `NAMESPACE/NAME`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub leaving: Vec<String>,
    /// The replaced revisions that the cluster may still report; at most 64.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaced: Vec<ReplacedRevision>,
    /// The unique names of the Releases that had Deployments, StatefulSets or DaemonSets before their last change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub with_workloads: Vec<String>,
    /// The unique names of the Releases that only had other objects.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub with_objects: Vec<String>,
    /// The id under which this Target has pushed its last bootstrap chart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writer: Option<String>,
    /// The public key of the cluster's agent, as the newest bootstrap chart records it. `recover` encrypts a login to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent_key: Option<String>,
    /// Whether the cluster has reported, also to an earlier management cluster. The Target is then silent without a report.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub had_reported: bool,
}

/// A revision that a later bootstrap chart has replaced.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct ReplacedRevision {
    /// The ReleaseRevision as `NAMESPACE/NAME`.
    pub revision: String,
    /// The digest of its release chart.
    pub digest: String,
    /// The last bootstrap version that had it.
    pub version: i64,
}

/// A Release that a Target holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct HeldRelease {
    /// `NAMESPACE/NAME` of the Release.
    pub release: String,
    /// Why it is held, in one word. Later versions may add reasons.
    pub reason: String,
    /// The cause, and what to do. Only the first 20 Releases have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The identity of the workload, if it waits to be removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<String>,
    /// When its removal delay is over, during that delay. A further removal or a restart of the controller moves it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub until: Option<Time>,
    /// With the reason `Restored`: what the cluster runs, in a few words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running: Option<String>,
    /// With the reason `Restored`: what the Release would install instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wanted: Option<String>,
}
