//! The scope of the built-in Kubernetes types.

use super::group_version;
use crate::resource::text;
use crate::yaml::Node;

/// An API group, some of its versions, and kinds that exist in all of them.
type Kinds = (&'static str, &'static [&'static str], &'static [&'static str]);

const V1: &[&str] = &["v1"];
const V1BETA1: &[&str] = &["v1beta1"];
const BOTH: &[&str] = &["v1", "v1beta1"];

const CLUSTER_SCOPED: &[Kinds] = &[
    ("", V1, &["ComponentStatus", "Namespace", "Node", "NodeProxyOptions", "PersistentVolume"]),
    (
        "admissionregistration.k8s.io",
        BOTH,
        &["MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"],
    ),
    ("apiextensions.k8s.io", BOTH, &["CustomResourceDefinition"]),
    ("apiregistration.k8s.io", BOTH, &["APIService"]),
    ("certificates.k8s.io", BOTH, &["CertificateSigningRequest"]),
    ("flowcontrol.apiserver.k8s.io", V1BETA1, &["FlowSchema", "PriorityLevelConfiguration"]),
    ("networking.k8s.io", BOTH, &["IngressClass"]),
    ("node.k8s.io", BOTH, &["RuntimeClass"]),
    ("policy", V1BETA1, &["PodSecurityPolicy"]),
    ("rbac.authorization.k8s.io", BOTH, &["ClusterRole", "ClusterRoleBinding"]),
    ("scheduling.k8s.io", BOTH, &["PriorityClass"]),
    ("storage.k8s.io", BOTH, &["CSIDriver", "CSINode", "StorageClass", "VolumeAttachment"]),
];

const NAMESPACED: &[Kinds] = &[
    (
        "",
        V1,
        &[
            "ConfigMap",
            "Endpoints",
            "Event",
            "LimitRange",
            "PersistentVolumeClaim",
            "Pod",
            "PodAttachOptions",
            "PodExecOptions",
            "PodPortForwardOptions",
            "PodProxyOptions",
            "PodTemplate",
            "ReplicationController",
            "ResourceQuota",
            "Secret",
            "Service",
            "ServiceAccount",
            "ServiceProxyOptions",
        ],
    ),
    ("apps", V1, &["ControllerRevision", "DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"]),
    ("autoscaling", &["v1", "v2beta1", "v2beta2"], &["HorizontalPodAutoscaler"]),
    ("autoscaling", V1, &["Scale"]),
    ("batch", BOTH, &["CronJob"]),
    ("batch", V1, &["Job"]),
    ("coordination.k8s.io", BOTH, &["Lease"]),
    ("discovery.k8s.io", BOTH, &["EndpointSlice"]),
    ("events.k8s.io", BOTH, &["Event"]),
    ("extensions", V1BETA1, &["Ingress"]),
    ("networking.k8s.io", BOTH, &["Ingress"]),
    ("networking.k8s.io", V1, &["NetworkPolicy"]),
    ("policy", BOTH, &["PodDisruptionBudget"]),
    ("rbac.authorization.k8s.io", BOTH, &["Role", "RoleBinding"]),
    ("storage.k8s.io", V1BETA1, &["CSIStorageCapacity"]),
];

fn is_in(types: &[Kinds], resource: &Node) -> bool {
    let (group, version) = group_version(text(resource, &["apiVersion"]));
    let kind = text(resource, &["kind"]);
    types
        .iter()
        .any(|(own, versions, kinds)| *own == group && versions.contains(&version) && kinds.contains(&kind))
}

/// Returns whether a resource is known to be cluster-scoped.
pub(super) fn is_cluster_scoped(resource: &Node) -> bool {
    is_in(CLUSTER_SCOPED, resource)
}

/// Returns whether a resource is known to be namespaced.
pub(super) fn is_namespaced(resource: &Node) -> bool {
    is_in(NAMESPACED, resource)
}
