//! [`Registry`].

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::discovery::{DiscoveryFilter, DiscoveryStatus};
use crate::schema;
use crate::shared::{LocalReference, StatusCause};

/// What the controller accepts as a hostname, in any case: optional schemes and white space, a domain name, an IP address
/// or the old address of Docker Hub, a port from 1 to 65535, a path, and slashes at the end.
///
/// Names outside ASCII and the digits of IP addresses are left to the controller, which reports what it cannot use.
const HOSTNAME_RULE: &str = concat!(
    r"self.matches(r'(?i)^\s*((oci|https?)://\s*)*",
    r"(index[.]docker[.]io/v[12]|[0-9a-f]*:[0-9a-f]*:[0-9a-f:.]*|",
    r"(\[[0-9a-f:.]+\]|([-_0-9a-z]|[^\x00-\x7F])+([.]([-_0-9a-z]|[^\x00-\x7F])+)*[.]?)",
    r"(:0*([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5]))?)",
    r"(/[0-9a-z]+(([.]|__?|-+)[0-9a-z]+)*)*",
    r"[/\s]*$')",
);

/// An OCI registry: its host, the credentials for pushing, and the pull secret of target clusters.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "solar.opendefense.cloud",
    version = "v1alpha1",
    kind = "Registry",
    namespaced,
    status = "RegistryStatus",
    derive = "PartialEq",
    shortname = "reg",
    category = "solar",
    doc = "An OCI registry: its host, the credentials to push with, and the pull secret that target clusters use.",
    printcolumn(name = "Hostname", type_ = "string", json_path = ".spec.hostname"),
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
    printcolumn(name = "Plain HTTP", type_ = "boolean", json_path = ".spec.plainHTTP"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("!has(self.webhookPath) || self.webhookPath == '' || (has(self.flavor) && self.flavor != '')")
        .message("spec.flavor is required with spec.webhookPath: set flavor to the kind of registry that sends the webhook, or remove webhookPath")
)]
pub struct RegistrySpec {
    /// Host, with a port unless it is the default one, and optionally a path below which all repositories are.
    #[schemars(length(max = 300))]
    #[x_kube(
        validation = Rule::new(HOSTNAME_RULE)
            .message("spec.hostname must be a host with an optional port and path, such as registry.example:5000/team/charts: remove any user, any tag, and any scheme except https, http and oci")
    )]
    pub hostname: String,
    /// How the repositories of charts are named: `nested`, which is the default, or `flat`, for registries that limit the
    /// depth of names.
    #[serde(default, skip_serializing_if = "is_nested")]
    pub layout: RepositoryLayout,
    /// Whether the registry uses plain HTTP.
    #[serde(default, rename = "plainHTTP")]
    pub plain_http: bool,
    /// Secret in this namespace with the credentials to push and delete charts, and to read components.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub solar_secret_ref: Option<LocalReference>,
    /// Secret in this namespace with one or two entries of at least 32 random bytes. If it is set, the bootstrap charts of
    /// each Target are signed with keys that are derived from them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signing_secret_ref: Option<LocalReference>,
    /// Name of the pull secret on the target clusters. If it is absent or empty, charts are pulled anonymously.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub target_pull_secret_name: Option<String>,
    /// Name of a Secret on the target clusters with the registry's CA in `ca.crt`, and optionally a client certificate in
    /// `tls.crt` and `tls.key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub target_cert_secret_name: Option<String>,
    /// Name of a Secret on the target clusters with the `address` of a proxy, and optionally `username` and `password`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub target_proxy_secret_name: Option<String>,
    /// Cloud provider for workload identity on the target clusters: `aws`, `azure` or `gcp`. `generic` means none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = crate::forms::PROVIDER))]
    pub target_provider: Option<String>,
    /// Name of a ServiceAccount on the target clusters, whose image pull secrets or cloud identity are used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub target_service_account_name: Option<String>,
    /// The type of registry, if it sends webhooks: `zot`, `distribution` or `harbor`. Events are recognized by their content.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub flavor: Option<String>,
    /// Path below `/webhook/NAMESPACE/` that receives the webhooks of this registry. Needs `webhookSecretRef`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub webhook_path: Option<String>,
    /// Secret in this namespace with the `token` that webhooks must send. Without it, the webhook is off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub webhook_secret_ref: Option<LocalReference>,
    /// Selects the OCM components that discovery reads. By default it reads all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub discovery: Option<DiscoveryFilter>,
    /// Interval between look-ups of versions, as a Go duration such as `30m`. With the flag `--discovery`, it also turns on scans for OCM
    /// components.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64), regex(pattern = crate::forms::GO_DURATION))]
    #[x_kube(
        validation = Rule::new("duration(self) > duration('0s')")
            .message("spec.scanInterval must be longer than zero: use a duration such as 30m, or remove the field")
    )]
    pub scan_interval: Option<String>,
}

/// How the repositories of charts are named: `nested`, which is the default, or `flat`, for registries that limit the
/// depth of names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum RepositoryLayout {
    /// One segment for each namespace, and one for the chart.
    #[default]
    Nested,
    /// One segment, which ends in a hash.
    Flat,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_nested(layout: &RepositoryLayout) -> bool {
    *layout == RepositoryLayout::Nested
}

/// The observed state of the registry.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RegistryStatus {
    /// Generation of the spec that the conditions describe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The conditions `Ready` and `Discovered`.
    #[serde(default)]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
    /// Why the Registry is not ready, if the reason of the condition does not say it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<StatusCause>,
    /// The result of discovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub discovery: Option<DiscoveryStatus>,
    /// The resource version of the signing Secret when it was last read, or `absent`. When it changes, charts are signed
    /// again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signing_secret_version: Option<String>,
}
