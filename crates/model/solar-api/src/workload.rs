//! How Flux installs the workload of a Release. Names and meanings are Flux's wherever Flux has the field.

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The fields of a Release that say how its workload is installed and removed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkloadSettings {
    /// As in the Release.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub depends_on: Vec<Dependency>,
    /// As in the Release.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values_from: Vec<ValuesReference>,
    /// As in the Release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion_policy: Option<DeletionPolicy>,
    /// As in the Release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decryption: Option<Decryption>,
    /// As in the Release.
    #[serde(default, skip_serializing_if = "HelmSettings::is_empty")]
    pub helm: HelmSettings,
    /// In a RenderTask: whether `helm.releaseName` is a default, so that an existing Helm release must not be upgraded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub never_adopts: bool,
}

impl WorkloadSettings {
    /// Returns whether no field is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns whether the workload stays when its Release is unbound.
    pub fn keeps_workload(&self) -> bool {
        self.deletion_policy == Some(DeletionPolicy::Keep)
    }
}

/// How Flux decrypts the Secrets that SOPS has encrypted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Decryption {
    /// The Secret with the keys, in the namespace of Flux on each cluster. Without it, kustomize-controller uses its own keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<crate::LocalReference>,
}

/// Another Release on the same Target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct Dependency {
    /// Its unique name.
    #[schemars(length(min = 1, max = 63), regex(pattern = crate::forms::LABEL))]
    pub name: String,
}

/// Helm values in an object on the target cluster, in the namespace of Flux.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ValuesReference {
    /// `Secret` or `ConfigMap`.
    pub kind: ValuesKind,
    /// Name of the object.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// The key in the object's data; `values.yaml` by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = crate::forms::DATA_KEY))]
    pub values_key: Option<String>,
    /// The path of a single value, such as `auth.password`. The key's text is then read as by `helm --set`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 250), regex(pattern = crate::forms::VALUE_PATH))]
    pub target_path: Option<String>,
    /// Whether the object may be missing. A missing key is always a failure.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,
}

/// A kind of object with values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ValuesKind {
    /// A Secret.
    #[default]
    Secret,
    /// A config map.
    ConfigMap,
}

/// What happens to a workload when its Release is unbound.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DeletionPolicy {
    /// Flux uninstalls it.
    Uninstall,
    /// It stays as a plain Helm release.
    Keep,
}

/// Settings of the workload's Helm release.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct HelmSettings {
    /// Name of the Helm release; by default `bootstrap-UNIQUENAME-COMPONENT`, or with `chart` the unique name. An existing Helm release with this name
    /// and storage namespace is upgraded in place. A change is held back while the workload runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 1, max = 53),
        regex(pattern = crate::forms::NAME)
    )]
    pub release_name: Option<String>,
    /// Namespace in which Helm stores the release; by default that of Flux, or with `chart` the target namespace. A change is held back while the workload
    /// runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = crate::forms::LABEL))]
    pub storage_namespace: Option<String>,
    /// How long each hook and the wait for Pods may take, such as `20m` or `1h30m`; `5m` by default, and at most `24h`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32), regex(pattern = crate::forms::FLUX_DURATION))]
    pub timeout: Option<String>,
    /// Whether the chart's tests run after each installation and upgrade; true by default, and false with `chart`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub test: Option<bool>,
    /// What happens to the CRDs in the chart's folder `crds`. By default they are created, and upgrades replace them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crds: Option<CrdPolicy>,
    /// The kinds of objects that Helm never deletes, such as `Namespace`, or `*` for all. The defaults `Safe` keep CRDs and Namespaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 63)))]
    pub keep: Option<Vec<String>>,
    /// Whether the workload may take existing objects from other owners.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub take_ownership: bool,
    /// Whether the API server merges the objects, as by default from Flux 2.8 on. It refuses a repeated environment variable.
    /// With `takeOwnership` or `crds: Create`, it never does. `false` also turns drift detection off by default, which needs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_side_apply: Option<bool>,
    /// The ServiceAccount in the namespace of Flux whose rights install the workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub service_account_name: Option<String>,
    /// Labels for the namespace in `spec.targetNamespace`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub namespace_labels: BTreeMap<String, String>,
    /// How Flux treats changes that others make to the workload's objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drift_detection: Option<DriftDetection>,
    /// Kustomize patches for the objects that the chart renders.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub patches: Vec<HelmPatch>,
    /// Whether Helm skips the wait for the workload's objects, for a chart whose objects never all become ready.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disable_wait: bool,
    /// Whether Helm skips the chart's `values.schema.json`. A schema that refers to other documents needs this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disable_schema_validation: bool,
    /// How Helm's wait and the reports judge custom resources. It needs Flux 2.8 or newer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub health_check_exprs: Vec<HealthCheck>,
}

/// CEL expressions that judge the objects of one kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct HealthCheck {
    /// Group and version of the objects.
    #[schemars(length(min = 1, max = 320))]
    pub api_version: String,
    /// Their kind.
    #[schemars(length(min = 1, max = 63))]
    pub kind: String,
    /// True if an object is ready. For the kind ExternalSecret, it has a default.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(min = 1, max = 4096))]
    pub current: String,
    /// True if it is on its way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub in_progress: Option<String>,
    /// True if it has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub failed: Option<String>,
}

impl HealthCheck {
    /// The API group and the kind of an ExternalSecret, whose `Ready` may be that of an earlier spec.
    pub const EXTERNAL_SECRET: [&str; 2] = ["external-secrets.io", "ExternalSecret"];
    /// The entry of `healthCheckExprs` that judges ExternalSecrets.
    pub const FOR_EXTERNAL_SECRETS: &str = "{apiVersion: external-secrets.io/v1, kind: ExternalSecret}";

    /// Returns whether it judges the objects with this API group and kind. Flux ignores the version.
    pub fn judges(&self, [group, kind]: [&str; 2]) -> bool {
        self.api_version.split_once('/').map_or("", |it| it.0) == group && self.kind == kind
    }

    /// Returns `current`, or else the default for its kind.
    pub fn current_or_default(&self) -> Option<&str> {
        const IS_SYNCED: &str = "has(status.syncedResourceVersion) \
            && status.syncedResourceVersion.startsWith(string(metadata.generation) + '-') \
            && status.conditions.exists(it, it.type == 'Ready' && it.status == 'True')";
        let own = Some(self.current.as_str()).filter(|it| !it.is_empty());
        own.or(self.judges(Self::EXTERNAL_SECRET).then_some(IS_SYNCED))
    }
}

impl HelmSettings {
    /// The entry of `keep` that stands for all kinds.
    pub const ALL_KINDS: &str = "*";

    /// Returns whether `keep`, a value of that field, protects the objects of `kind`. Only `*` covers `*`.
    pub fn covers(keep: &[String], kind: &str) -> bool {
        keep.iter().any(|it| it == kind || it == Self::ALL_KINDS)
    }

    /// Returns whether no field is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// What happens to the CRDs in the chart's folder `crds`. By default they are created, and upgrades replace them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CrdPolicy {
    /// They are left out.
    Skip,
    /// Missing ones are created, and existing ones are never changed.
    Create,
    /// They are created or replaced.
    CreateReplace,
}

/// How Flux treats changes that others make to a workload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct DriftDetection {
    /// `enabled`, the default, reverts them. `warn` only records an event, and `disabled` does nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<DriftMode>,
    /// Fields that others may change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub ignore: Vec<IgnoreRule>,
}

/// Whether Flux reverts drift (`enabled`, the default), only records an event (`warn`), or ignores it (`disabled`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum DriftMode {
    /// Changes are reverted.
    Enabled,
    /// Changes cause an event.
    Warn,
    /// Changes are not looked for.
    Disabled,
}

/// Fields that drift detection ignores.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct IgnoreRule {
    /// JSON Pointers, such as `/spec/replicas`. An empty one stands for the whole object.
    #[schemars(length(min = 1, max = 64), inner(length(max = 512)))]
    pub paths: Vec<String>,
    /// The objects; all by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<ObjectSelector>,
}

/// A change of the objects that a chart renders.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct HelmPatch {
    /// A strategic merge patch or a JSON patch, as YAML or JSON.
    #[schemars(length(min = 1, max = 65536))]
    pub patch: String,
    /// The objects. Without it, a strategic merge patch applies to the object that it names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<ObjectSelector>,
}

/// Selects objects of a workload. All fields that are set must match.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ObjectSelector {
    /// A regular expression for the API group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub group: Option<String>,
    /// A regular expression for the API version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub version: Option<String>,
    /// A regular expression for the kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub kind: Option<String>,
    /// A regular expression for the name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub name: Option<String>,
    /// A regular expression for the namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub namespace: Option<String>,
    /// A selector for labels, as for `kubectl -l`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub label_selector: Option<String>,
    /// A selector of the same form for annotations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub annotation_selector: Option<String>,
}
