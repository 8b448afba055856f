//! [`RenderTask`].

#![allow(clippy::struct_excessive_bools, reason = "the flags of an entry are independent fields of the API")]

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::chart_record::ChartRecord;
use crate::component_version::{Entrypoint, HelmResource, ResourceAccess};
use crate::shared::{JsonObject, LocalReference, ObjectReference, StatusCause};
use crate::values::TargetValues;
use crate::workload::WorkloadSettings;
use crate::{opaque, schema};

/// Renders and pushes one chart.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "solar.opendefense.cloud",
    version = "v1alpha1",
    kind = "RenderTask",
    namespaced,
    status = "RenderTaskStatus",
    derive = "PartialEq",
    shortname = "rt",
    category = "solar",
    doc = "One chart to render and push.",
    selectable = ".spec.ownerName",
    printcolumn(name = "Owner Kind", type_ = "string", json_path = ".spec.ownerKind"),
    printcolumn(name = "Owner Name", type_ = "string", json_path = ".spec.ownerName"),
    printcolumn(
        name = "Status",
        type_ = "string",
        json_path = ".status.conditions[?(@.status==\"True\")].type"
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
// Comparing the specs would be a quarter of the cost of writing a result. A request that adds the digest writes the
// status, so it cannot change the spec.
#[kube(
    validation = Rule::new("has(self.status) && has(self.status.digest) && !(has(oldSelf.status) && has(oldSelf.status.digest)) || self.spec == oldSelf.spec")
        .field_path(".spec")
        .message("spec is immutable: delete the RenderTask and create another one")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("self.type == 'release' ? has(self.release) && !has(self.bootstrap) : has(self.bootstrap) && !has(self.release)")
        .message("spec.release is required with type release and spec.bootstrap with type bootstrap: set exactly the one that spec.type names")
)]
#[schemars(extend("x-kubernetes-map-type" = "atomic"))]
pub struct RenderTaskSpec {
    /// Determines whether `release` or `bootstrap` is set.
    #[serde(rename = "type")]
    pub type_: RenderTaskType,
    /// Input of a release chart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<ReleaseConfig>,
    /// Input of a bootstrap chart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<BootstrapConfig>,
    /// Repository in the registry.
    #[schemars(length(min = 1, max = 1024))]
    pub repository: String,
    /// Tag to push to.
    #[schemars(length(min = 1, max = 128))]
    pub tag: String,
    /// Host of the registry.
    #[serde(rename = "baseURL")]
    #[schemars(length(min = 1, max = 300))]
    pub base_url: String,
    /// The Registry whose credentials are used to push the chart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registry_ref: Option<ObjectReference>,
    /// Secret in this namespace with credentials for pushing, if no Registry is named.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub push_secret_ref: Option<LocalReference>,
    /// Whether to use plain HTTP, if no Registry is named.
    #[serde(default, rename = "plainHTTP")]
    pub plain_http: bool,
    /// Accepted for compatibility; has no effect. Seconds.
    #[serde(default, rename = "failedJobTTL", skip_serializing_if = "Option::is_none")]
    pub failed_job_ttl: Option<i32>,
    /// Kind of the object that needs the chart.
    #[schemars(length(max = 63))]
    pub owner_kind: String,
    /// Name of the object that needs the chart.
    #[schemars(length(max = 253))]
    pub owner_name: String,
    /// Namespace of the object that needs the chart.
    #[schemars(length(max = 63))]
    pub owner_namespace: String,
}

/// The type of chart that a RenderTask renders.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum RenderTaskType {
    /// The chart of one release.
    Release,
    /// The chart that contains all release charts of a Target.
    Bootstrap,
}

/// The content of Chart.yaml.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ChartConfig {
    /// Name of the chart. It is the last segment of its repository, unless the chart replaces one with another name.
    #[schemars(length(min = 1, max = 250))]
    pub name: String,
    /// Description of the chart.
    #[serde(default)]
    #[schemars(length(max = 4096))]
    pub description: String,
    /// Version of the chart, which is its tag.
    #[schemars(length(min = 1, max = 128))]
    pub version: String,
    /// Version of the application that the chart installs.
    #[serde(default)]
    #[schemars(length(max = 256))]
    pub app_version: String,
}

/// The input of a release chart.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReleaseConfig {
    /// The content of Chart.yaml.
    pub chart: ChartConfig,
    /// The component and its resources.
    pub input: ReleaseInput,
    /// Namespace on the target cluster. Empty means the namespace of Flux.
    #[serde(default)]
    #[schemars(length(max = 63))]
    pub target_namespace: String,
    /// Helm values of the release.
    #[serde(default)]
    #[schemars(schema_with = "schema::any_object")]
    pub values: JsonObject,
    /// How the workload is installed and removed.
    #[serde(default, skip_serializing_if = "WorkloadSettings::is_empty")]
    pub settings: WorkloadSettings,
}

/// The component of a release with its resources.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReleaseInput {
    /// The component that names the workload's HelmRelease. It does not change while the workload runs.
    pub component: LocalReference,
    /// Its resources with their pull secrets, by name.
    #[schemars(schema_with = "schema::bounded_map::<ResolvedResourceAccess>")]
    pub resources: BTreeMap<String, ResolvedResourceAccess>,
    /// The resource that is installed.
    pub entrypoint: Entrypoint,
}

/// A resource with the pull secret that a target cluster needs for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResolvedResourceAccess {
    /// Host and repository, without a tag.
    #[schemars(length(max = 1024))]
    pub repository: String,
    /// Whether the registry uses plain HTTP.
    #[serde(default)]
    pub insecure: bool,
    /// Tag, or a digest that begins with `@` (`@sha256:...`).
    #[schemars(length(max = 256))]
    pub tag: String,
    /// Present for Helm charts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub helm: Option<HelmResource>,
    /// Pull secret on the target cluster. If it is absent, the resource is pulled anonymously.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub pull_secret_name: Option<String>,
    /// What else the target cluster needs to pull the resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pull_options: Option<PullOptions>,
}

/// What a target cluster needs to reach a registry, besides a pull secret. All names are those of objects on that cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PullOptions {
    /// The Secret with certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub cert_secret_name: Option<String>,
    /// The Secret with the address of a proxy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub proxy_secret_name: Option<String>,
    /// The cloud whose identity is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub provider: Option<String>,
    /// The ServiceAccount whose image pull secrets or cloud identity are used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub service_account_name: Option<String>,
}

impl PullOptions {
    /// Returns the fields that are set, with their names as in a manifest.
    pub fn fields(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let Self { cert_secret_name, proxy_secret_name, provider, service_account_name } = self;
        let fields = [
            ("certSecretName", cert_secret_name),
            ("proxySecretName", proxy_secret_name),
            ("provider", provider),
            ("serviceAccountName", service_account_name),
        ];
        let fields = fields.into_iter().filter_map(|(name, value)| Some((name, value.as_deref()?)));
        fields.filter(|(_, value)| !value.is_empty())
    }
}

impl ResolvedResourceAccess {
    /// Adds the pull secret for the host of `access`. An empty name means that it is pulled anonymously.
    pub fn new(access: ResourceAccess, pull_secret_name: Option<String>) -> Self {
        Self {
            repository: access.repository,
            insecure: access.insecure,
            tag: access.tag,
            helm: access.helm,
            pull_secret_name: pull_secret_name.filter(|name| !name.is_empty()),
            pull_options: None,
        }
    }

    /// Returns the resource as the ComponentVersion specifies it, without the pull secret.
    pub fn access(&self) -> ResourceAccess {
        let Self { repository, insecure, tag, helm, pull_secret_name: _, pull_options: _ } = self.clone();
        ResourceAccess { repository, insecure, tag, helm }
    }
}

/// The input of a bootstrap chart.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct BootstrapConfig {
    /// The content of Chart.yaml.
    pub chart: ChartConfig,
    /// The rendered releases.
    #[serde(deserialize_with = "opaque::unedited")]
    pub input: BootstrapInput,
}

/// The rendered releases of a Target.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct BootstrapInput {
    /// Rendered release charts by unique name. The controller checks them, and the API server does not.
    #[schemars(schema_with = "schema::bounded_map::<BootstrapRelease>")]
    pub releases: BTreeMap<String, BootstrapRelease>,
    /// The hash of `releases`. If it is present, a task whose entries were edited has no effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub releases_hash: Option<String>,
    /// The Target's userdata.
    #[serde(default)]
    #[schemars(schema_with = "schema::any_object")]
    pub userdata: JsonObject,
    /// The workloads that were removed on purpose, the oldest first. The cluster refuses to lose any other workload.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<RemovalRecord>,
    /// The unique names of the Releases that are bound, but are held without an entry in `releases`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held: Vec<String>,
    /// What the chart records about its writer and its cluster.
    #[serde(default, skip_serializing_if = "ChartRecord::is_empty")]
    pub record: ChartRecord,
}

/// A workload that was removed on purpose.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RemovalRecord {
    /// Its unique name.
    #[schemars(length(max = 63))]
    pub name: String,
    /// `NAMESPACE/NAME` of its Release, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 320))]
    pub release: Option<String>,
    /// Its identity, as in its last entry.
    #[schemars(length(max = 1024))]
    pub identity: String,
    /// The last bootstrap version before the removal. The record does not cover a workload that a later version contains.
    pub after_version: i64,
    /// When it was removed. Unless it was confirmed or kept, it counts against `maxUninstalls` for an hour from then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub time: Option<Time>,
    /// Whether a person confirmed the removal.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub confirmed: bool,
    /// Has no effect. A stored task keeps it, so that it yields the same chart again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub inherited: bool,
    /// Whether the workload stayed as a plain Helm release.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep: bool,
    /// Present if the Target has found this record, and has not made it. The value is as in an entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub found: Option<String>,
    /// Counts as `found`. It is only read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub ahead_since: Option<Time>,
}

/// A rendered release chart with its address and digest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct BootstrapRelease {
    /// Host and repository, without a tag.
    #[schemars(length(max = 1400))]
    pub repository: String,
    /// Whether the registry uses plain HTTP.
    #[serde(default)]
    pub insecure: bool,
    /// Tag of the chart.
    #[schemars(length(max = 256))]
    pub tag: String,
    /// Present for Helm charts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub helm: Option<HelmResource>,
    /// Pull secret on the target cluster. If it is absent, the chart is pulled anonymously.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub pull_secret_name: Option<String>,
    /// What else the target cluster needs to pull the chart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pull_options: Option<PullOptions>,
    /// Digest of the chart's manifest (`sha256:...`).
    #[schemars(length(max = 256))]
    pub digest: String,
    /// The names that must not change while the workload runs: `NAME/RELEASE CHART/COMPONENT/NAMESPACE/CHART`, followed by
    /// `/RELEASE NAME/STORAGE NAMESPACE` if the Release sets one of them. `NAME` is part of the names of the HelmReleases,
    /// and defaults to the unique name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub identity: Option<String>,
    /// Accepted for compatibility; has no effect. The cluster compares every identity.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub identity_assumed: bool,
    /// `NAMESPACE/NAME` of its ReleaseRevision, if the Release has a rollout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<String>,
    /// What the Release takes from the Target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_values: Option<TargetValues>,
    /// The values from the Target as JSON text, if the workload keeps them although the Target has changed since. They take
    /// the place of `targetValues`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_values: Option<String>,
    /// The positions of the overrides that matched when the Target read its labels, if the revision has overrides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overrides: Option<Vec<i32>>,
    /// What the Target has read for the revisions to which an undo can return.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub readings: Vec<EarlierReading>,
    /// The unique names of its dependencies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub depends_on: Vec<String>,
    /// The unbound Releases that depended on it, and may still run: the names of their HelmReleases by unique name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub former_dependents: BTreeMap<String, String>,
    /// The labels that all Releases of the Target set on its namespace.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub namespace_labels: BTreeMap<String, String>,
    /// Whether the workload stays when the Release is unbound.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep: bool,
    /// `spec.helm.keep` of its chart.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept_kinds: Vec<String>,
    /// Whether the workload has run without one of these kinds, so that only a report can show that Helm keeps them. Without
    /// `keptKinds`, the Release keeps kinds that no chart has brought to the cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_is_pending: bool,
    /// `spec.maxUninstalls` of the Release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub max_uninstalls: Option<String>,
    /// Whether the Release has `spec.targetSelector` and no `spec.maxUninstalls`. That limit then defaults to 0.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_selector: bool,
    /// `NAME:VERSION` of the workload's chart, if its Release has `spec.chart`. No Release steps back from it by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chart: Option<String>,
    /// Identifies the version of the workload, with its digests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version_hash: Option<String>,
    /// Identifies its values and settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings_hash: Option<String>,
    /// Present if the Target has found this entry, and has not made it. It stays until its Release equals it, or until a person
    /// decides. The value identifies the last `accept-restore` of the Release at that time, which does not count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub found: Option<String>,
    /// Counts as `found`. It is only read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::optional_time")]
    pub ahead_since: Option<Time>,
    /// Whether the workload still has the content that it had when the Target found it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub taken_over: bool,
    /// The versions that were withdrawn from this workload. A Release that continues it does not choose them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub withdrawn_versions: Vec<crate::WithdrawnVersion>,
    /// Counts as `found`. It is only read.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub inherited: bool,
    /// The keys in `namespaceLabels` that only other Releases set.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub borrowed_labels: Vec<String>,
    /// Present if the Release is unbound, and cannot be dropped yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removal: Option<Removal>,
}

/// What a Target has read from its labels and its userdata for an earlier revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct EarlierReading {
    /// The id of the revision.
    pub revision: String,
    /// The positions of the overrides that matched.
    pub overrides: Vec<i32>,
    /// The values from the Target as JSON text, unless they are those of the entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub values: Option<String>,
}

/// Why a bootstrap chart still contains an unbound Release.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Removal {
    /// What must happen on the cluster first.
    pub step: RemovalStep,
    /// The last bootstrap version before this step.
    pub after_version: i64,
}

/// A step of a removal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RemovalStep {
    /// The workloads that depend on it are being removed.
    #[default]
    Dependents,
    /// The HelmRelease of its workload is being suspended, so that Flux does not uninstall it.
    HandOver,
}

/// The progress of the chart.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RenderTaskStatus {
    /// Generation of the spec that the conditions describe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The conditions `JobSucceeded`, `JobFailed` and `JobScheduled`, in this order.
    #[serde(default)]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
    /// Why the last attempt failed, if the reason of the condition does not say it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<StatusCause>,
    /// `oci://` address of the pushed chart.
    #[serde(default, rename = "chartURL", skip_serializing_if = "Option::is_none")]
    pub chart_url: Option<String>,
    /// Digest of the pushed chart's manifest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// 3 after a failure that is final.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempts: Option<i32>,
    /// The last value of the render request annotation that was processed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_render_request: Option<String>,
    /// Name and version of the Registry's signing Secret when the chart was signed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signed_with: Option<String>,
    /// The certificates of the chart's signatures, in PEM.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub certificates: BTreeMap<String, String>,
}
