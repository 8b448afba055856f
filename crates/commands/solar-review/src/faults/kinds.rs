//! The kinds that every supported cluster has, and the API versions that Kubernetes has removed.

use k8s_openapi::api::{
    admissionregistration, apps, autoscaling, batch, core, networking, policy, rbac, scheduling, storage,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use super::{Place, Refusal, rules, types};
use crate::helm::OLDEST_KUBERNETES;
use crate::objects::group_and_version;

/// The kinds of the oldest supported Kubernetes that a chart can contain. The preferred version comes first.
const BUILT_IN: [(&str, &str); 18] = [
    (
        "v1",
        "ConfigMap Endpoints Event LimitRange Namespace Node PersistentVolume PersistentVolumeClaim Pod PodTemplate \
         ReplicationController ResourceQuota Secret Service ServiceAccount",
    ),
    (
        "admissionregistration.k8s.io/v1",
        "MutatingWebhookConfiguration ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding ValidatingWebhookConfiguration",
    ),
    ("apiextensions.k8s.io/v1", "CustomResourceDefinition"),
    ("apiregistration.k8s.io/v1", "APIService"),
    ("apps/v1", "ControllerRevision DaemonSet Deployment ReplicaSet StatefulSet"),
    ("autoscaling/v2", "HorizontalPodAutoscaler"),
    ("autoscaling/v1", "HorizontalPodAutoscaler"),
    ("batch/v1", "CronJob Job"),
    ("certificates.k8s.io/v1", "CertificateSigningRequest"),
    ("coordination.k8s.io/v1", "Lease"),
    ("discovery.k8s.io/v1", "EndpointSlice"),
    ("flowcontrol.apiserver.k8s.io/v1", "FlowSchema PriorityLevelConfiguration"),
    ("networking.k8s.io/v1", "Ingress IngressClass NetworkPolicy"),
    ("node.k8s.io/v1", "RuntimeClass"),
    ("policy/v1", "PodDisruptionBudget"),
    ("rbac.authorization.k8s.io/v1", "ClusterRole ClusterRoleBinding Role RoleBinding"),
    ("scheduling.k8s.io/v1", "PriorityClass"),
    ("storage.k8s.io/v1", "CSIDriver CSINode CSIStorageCapacity StorageClass VolumeAttachment"),
];

/// Returns the first minor version of Kubernetes that lacks a kind. Some beta versions have returned for newer kinds.
fn removed_in(api_version: &str, kind: &str) -> Option<u32> {
    Some(match (api_version, kind) {
        ("extensions/v1beta1" | "networking.k8s.io/v1beta1", "Ingress" | "IngressClass")
        | (
            "admissionregistration.k8s.io/v1beta1",
            "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration",
        )
        | (
            "apiextensions.k8s.io/v1beta1"
            | "apiregistration.k8s.io/v1beta1"
            | "rbac.authorization.k8s.io/v1beta1",
            _,
        )
        | ("certificates.k8s.io/v1beta1", "CertificateSigningRequest")
        | ("coordination.k8s.io/v1beta1", "Lease")
        | ("scheduling.k8s.io/v1beta1", "PriorityClass")
        | ("storage.k8s.io/v1beta1", "CSIDriver" | "CSINode" | "StorageClass" | "VolumeAttachment") => 22,
        ("extensions/v1beta1" | "apps/v1beta1" | "apps/v1beta2", _) => 16,
        ("autoscaling/v2beta1", _)
        | ("batch/v1beta1", "CronJob")
        | ("discovery.k8s.io/v1beta1", "EndpointSlice")
        | ("node.k8s.io/v1beta1", "RuntimeClass")
        | ("policy/v1beta1", "PodDisruptionBudget" | "PodSecurityPolicy") => 25,
        ("autoscaling/v2beta2" | "flowcontrol.apiserver.k8s.io/v1beta1", _) => 26,
        ("storage.k8s.io/v1beta1", "CSIStorageCapacity") => 27,
        ("flowcontrol.apiserver.k8s.io/v1beta2", _) => 29,
        ("flowcontrol.apiserver.k8s.io/v1beta3", _) => 32,
        _ => return None,
    })
}

fn all() -> impl Iterator<Item = (&'static str, &'static str)> {
    BUILT_IN.into_iter().flat_map(|(version, kinds)| kinds.split(' ').map(move |kind| (version, kind)))
}

/// Returns what a chart finds in `.Capabilities.APIVersions` on every cluster, separated by commas.
pub(crate) fn built_in() -> String {
    let versions = BUILT_IN.into_iter().map(|(version, _)| version.to_owned());
    versions.chain(all().map(|(version, kind)| format!("{version}/{kind}"))).collect::<Vec<_>>().join(",")
}

/// What is known about the APIs of the clusters.
pub(crate) struct Apis<'a> {
    /// `--kube-version`.
    pub version: Option<&'a str>,
    /// `--api-versions`.
    pub listed: &'a [String],
    /// Whether the chart asks which APIs exist. `helm template` claims to have the removed ones, too.
    pub are_probed: bool,
}

impl Apis<'_> {
    /// Returns what is wrong with a kind that is not built in.
    fn fault(&self, object: &Value, (api_version, kind): (&str, &str)) -> Option<(Refusal, String)> {
        if self.listed.contains(&format!("{api_version}/{kind}")) {
            return None;
        }
        let meant = all().find(|(_, it)| it.eq_ignore_ascii_case(kind));
        let advice = meant.map(|(version, kind)| format!(": use {version} {kind}")).unwrap_or_default();
        let refusal = if self.are_probed { Refusal::UnlessProbed } else { Refusal::Always };
        if let Some(removed) = removed_in(api_version, kind) {
            let minor: u32 = self.version.unwrap_or(OLDEST_KUBERNETES).split('.').nth(1)?.parse().ok()?;
            let is_gone = minor >= removed && !self.listed.iter().any(|it| it == api_version);
            return is_gone
                .then(|| (refusal, format!("{api_version} was removed in Kubernetes 1.{removed}{advice}")));
        }
        // The group of a custom resource has a dot.
        let (group, _) = group_and_version(object);
        let is_misplaced = meant.is_some_and(|(version, meant)| {
            meant != kind || version.split_once('/').map_or("", |(group, _)| group) != group
        });
        let refusal = if is_misplaced { refusal } else { Refusal::Perhaps };
        (!group.contains('.'))
            .then(|| (refusal, format!("{api_version} is not known to have this kind{advice}")))
    }
}

/// Returns the check for a built-in kind. Rare kinds and the schemas of CRDs are not worth their compile time.
fn type_of(api_version: &str, kind: &str) -> Option<fn(&Value, Place<'_>)> {
    use types::check;
    Some(match kind {
        "ClusterRole" => check::<rbac::v1::ClusterRole>,
        "ClusterRoleBinding" | "RoleBinding" => check::<rbac::v1::RoleBinding>,
        "ConfigMap" => check::<core::v1::ConfigMap>,
        "CronJob" => check::<batch::v1::CronJob>,
        "DaemonSet" => check::<apps::v1::DaemonSet>,
        "Deployment" => check::<apps::v1::Deployment>,
        "HorizontalPodAutoscaler" if api_version == "autoscaling/v2" => {
            check::<autoscaling::v2::HorizontalPodAutoscaler>
        }
        "Ingress" => check::<networking::v1::Ingress>,
        "Job" => check::<batch::v1::Job>,
        "LimitRange" => check::<core::v1::LimitRange>,
        "MutatingWebhookConfiguration" => check::<admissionregistration::v1::MutatingWebhookConfiguration>,
        "NetworkPolicy" => check::<networking::v1::NetworkPolicy>,
        "PersistentVolumeClaim" => check::<core::v1::PersistentVolumeClaim>,
        "Pod" => check::<core::v1::Pod>,
        "PodDisruptionBudget" => check::<policy::v1::PodDisruptionBudget>,
        "PriorityClass" => check::<scheduling::v1::PriorityClass>,
        "ResourceQuota" => check::<core::v1::ResourceQuota>,
        "Role" => check::<rbac::v1::Role>,
        "Secret" => check::<core::v1::Secret>,
        "Service" => check::<core::v1::Service>,
        "ServiceAccount" => check::<core::v1::ServiceAccount>,
        "StatefulSet" => check::<apps::v1::StatefulSet>,
        "StorageClass" => check::<storage::v1::StorageClass>,
        "ValidatingWebhookConfiguration" => {
            check::<admissionregistration::v1::ValidatingWebhookConfiguration>
        }
        _ => return None,
    })
}

/// Checks the whole object of `place`.
pub(super) fn check(apis: &Apis<'_>, mut place: Place<'_>) {
    let object = place.object;
    let Some(api_version) = object["apiVersion"].as_str() else {
        // A chart that finds none of the APIs that it asks for may print no version.
        let refusal = if apis.are_probed { Refusal::Perhaps } else { Refusal::IfStillMissing };
        return place.field("apiVersion").note(refusal, "is missing");
    };
    let Some(kind) = object["kind"].as_str() else { return place.field("kind").miss() };
    let is_built_in = all().any(|it| it == (api_version, kind));
    if !is_built_in && let Some((refusal, problem)) = apis.fault(object, (api_version, kind)) {
        place.field("apiVersion").note(refusal, &problem);
    }
    rules::check_metadata(is_built_in, place.field("metadata"));
    match type_of(api_version, kind).filter(|_| is_built_in) {
        Some(check) => check(object, place),
        None => types::check::<ObjectMeta>(&object["metadata"], place.field("metadata")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_kind_is_only_refused_if_no_cluster_can_have_it() {
        use Refusal::{Always, Perhaps};
        let flow = "flowcontrol.apiserver.k8s.io/v1beta3";
        for (api_version, kind, version, are_probed, expected) in [
            ("batch/v1beta1", "CronJob", None, false, Some(Always)),
            ("batch/v1beta1", "CronJob", None, true, Some(Refusal::UnlessProbed)),
            ("batch/v1beta1", "CronJob", Some("v1.24.3"), false, None),
            (flow, "FlowSchema", None, false, None),
            (flow, "FlowSchema", Some("1.32"), false, Some(Always)),
            ("apps/v1beta2", "Deployment", None, false, None),
            ("app/v1", "Deployment", None, false, Some(Always)),
            ("apps/v2", "Deployment", None, false, Some(Perhaps)),
            ("networking.k8s.io/v1beta1", "ServiceCIDR", None, false, None),
            ("serving.knative.dev/v1", "Service", None, false, None),
        ] {
            let apis = Apis { version, listed: &["apps/v1beta2".to_owned()], are_probed };
            let found = apis.fault(&json!({ "apiVersion": api_version }), (api_version, kind));
            assert_eq!(found.map(|it| it.0), expected, "{api_version} {version:?}");
        }
    }
}
