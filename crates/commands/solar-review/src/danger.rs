//! The changes of rendered objects that lose data, or that Kubernetes refuses.
//!
//! A danger that needs the fleet's own objects, such as a Registry, belongs in `solar_plan::danger`.

use serde_json::Value;

use crate::objects::Key;
use crate::{ObjectChange, Setup};

/// The Namespaces of every cluster with Flux.
const NAMESPACES: [&str; 5] = ["default", "flux-system", "kube-node-lease", "kube-public", "kube-system"];

/// The kinds whose deletion loses something, by group and kind.
const PRECIOUS: [(&str, &str, &str); 5] = [
    ("apiextensions.k8s.io", "CustomResourceDefinition", "all objects of its kind are deleted with it"),
    ("", "Namespace", "all objects in it are deleted with it"),
    ("", "PersistentVolume", "its data may be lost"),
    ("", "PersistentVolumeClaim", "its data may be lost"),
    ("apps", "StatefulSet", "its Pods are deleted, and no other StatefulSet takes their volumes"),
];

/// Well-known immutable fields, by group and kind. A default follows `=`.
const IMMUTABLE: [(&str, &str, &[&str]); 15] = [
    (
        "",
        "PersistentVolume",
        &[
            "spec.csi.driver",
            "spec.csi.volumeHandle",
            "spec.hostPath.path",
            "spec.local.path",
            "spec.nfs.path",
            "spec.nfs.server",
            "spec.volumeMode=Filesystem",
        ],
    ),
    (
        "",
        "PersistentVolumeClaim",
        &[
            "spec.accessModes",
            "spec.selector",
            "spec.storageClassName",
            "spec.volumeMode=Filesystem",
            "spec.volumeName",
        ],
    ),
    ("", "Secret", &["type=Opaque"]),
    ("", "Service", &["spec.clusterIP="]),
    ("apiextensions.k8s.io", "CustomResourceDefinition", &["spec.scope"]),
    ("apps", "DaemonSet", &["spec.selector"]),
    ("apps", "Deployment", &["spec.selector"]),
    ("apps", "ReplicaSet", &["spec.selector"]),
    (
        "apps",
        "StatefulSet",
        &[
            "spec.podManagementPolicy=OrderedReady",
            "spec.selector",
            "spec.serviceName=",
            "spec.volumeClaimTemplates",
        ],
    ),
    ("batch", "Job", &["spec.completionMode=NonIndexed", "spec.selector", "spec.template"]),
    ("networking.k8s.io", "IngressClass", &["spec.controller"]),
    ("rbac.authorization.k8s.io", "ClusterRoleBinding", &["roleRef.kind", "roleRef.name"]),
    ("rbac.authorization.k8s.io", "RoleBinding", &["roleRef.kind", "roleRef.name"]),
    ("scheduling.k8s.io", "PriorityClass", &["value"]),
    (
        "storage.k8s.io",
        "StorageClass",
        &["parameters", "provisioner", "reclaimPolicy=Delete", "volumeBindingMode=Immediate"],
    ),
];

/// Returns why it is dangerous to delete an object.
pub(crate) fn of_deletion(key: &Key) -> Option<String> {
    let found = PRECIOUS.iter().find(|(group, kind, _)| key.group == *group && key.kind == *kind);
    found.map(|(.., loss)| (*loss).to_owned())
}

/// Returns why Helm refuses a new object of a workload without `takeOwnership`. `is_upgrade` says that its namespace exists.
pub(crate) fn of_creation(object: &ObjectChange, setup: &Setup, is_upgrade: bool) -> Option<String> {
    let origin = match (&*object.group, &*object.kind, &*object.name) {
        _ if object.is_left_over => "it exists already, from the folder crds or as a hook",
        ("", "Namespace", name) if NAMESPACES.contains(&name) => "every cluster has it already",
        ("", "Namespace", name)
            if name == setup.namespace && !setup.settings.helm.namespace_labels.is_empty() =>
        {
            "spec.helm.namespaceLabels makes it first"
        }
        ("", "ServiceAccount", "default") if is_upgrade => "every namespace has it already",
        _ => return None,
    };
    Some(format!("{origin}, so Helm refuses it: set spec.helm.takeOwnership"))
}

/// Returns the bytes that a volume claim requests.
fn requested(claim: &Value) -> Option<f64> {
    amount(&claim["spec"]["resources"]["requests"]["storage"])
}

/// Returns the number that a quantity stands for.
pub(crate) fn amount(quantity: &Value) -> Option<f64> {
    let Some(text) = quantity.as_str() else { return quantity.as_f64() };
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    if unit == "m" {
        return Some(number.parse::<f64>().ok()? / 1000.0);
    }
    let (prefix, base) = unit.strip_suffix('i').map_or((unit, 1000_f64), |prefix| (prefix, 1024.0));
    let (_, power) =
        ["", "K", "M", "G", "T", "P"].into_iter().zip(0..).find(|(it, _)| it.eq_ignore_ascii_case(prefix))?;
    Some(number.parse::<f64>().ok()? * base.powi(power))
}

/// Returns why it is dangerous to change an object from `old` to `new`.
pub(crate) fn of_change(key: &Key, old: &Value, new: &Value) -> Option<String> {
    let shrinks = requested(old).zip(requested(new)).is_some_and(|(old, new)| new < old);
    if key.group.is_empty() && key.kind == "PersistentVolumeClaim" && shrinks {
        return Some("spec.resources asks for less storage, but a volume cannot shrink".to_owned());
    }
    let known = IMMUTABLE.iter().filter(|(group, kind, _)| key.group == *group && key.kind == *kind);
    let mut fields: Vec<&str> = known.flat_map(|(.., fields)| fields.iter().copied()).collect();
    if key.group.is_empty() && old["immutable"] == true {
        fields.extend(["binaryData", "data", "immutable", "stringData"]);
    }
    let changed = fields.into_iter().filter_map(|field| {
        let (path, default) =
            field.split_once('=').map_or((field, Value::Null), |(path, text)| (path, text.into()));
        let pointer = format!("/{}", path.replace('.', "/"));
        (old.pointer(&pointer).unwrap_or(&default) != new.pointer(&pointer).unwrap_or(&default))
            .then_some(path)
    });
    let changed: Vec<_> = changed.collect();
    let remedy = match of_deletion(key) {
        None if old["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep" => {
            "Give the object a new name, after a commit that stops keeping it. Otherwise Helm leaves the old one"
        }
        None => "Give the object a new name, so that Helm replaces it",
        Some(_) => "The object holds data, so keep the earlier value, if need be with spec.helm.patches",
    };
    (!changed.is_empty())
        .then(|| format!("{} is immutable, so the upgrade may fail. {remedy}", changed.join(" and ")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn key(api_version: &str, kind: &str) -> Key {
        Key::of(&json!({ "apiVersion": api_version, "kind": kind }))
    }

    #[test]
    fn a_deletion_is_dangerous_if_it_loses_data() {
        for (api_version, kind, expected) in [
            ("apiextensions.k8s.io/v1", "CustomResourceDefinition", true),
            ("v1", "Namespace", true),
            ("v1", "PersistentVolumeClaim", true),
            ("apps/v1", "StatefulSet", true),
            ("apps/v1", "Deployment", false),
            ("other.example/v1", "Namespace", false),
        ] {
            assert_eq!(of_deletion(&key(api_version, kind)).is_some(), expected, "{kind}");
        }
    }

    #[test]
    fn a_new_name_is_only_suggested_for_an_object_without_data() {
        let new = json!({ "spec": { "selector": "b", "volumeMode": "Block", "scope": "Cluster" } });
        for (api_version, kind, expected) in [
            ("apps/v1", "Deployment", true),
            ("batch/v1", "Job", true),
            ("apps/v1", "StatefulSet", false),
            ("v1", "PersistentVolumeClaim", false),
            ("v1", "PersistentVolume", false),
            ("apiextensions.k8s.io/v1", "CustomResourceDefinition", false),
        ] {
            let danger = of_change(&key(api_version, kind), &json!({}), &new).unwrap();
            assert_eq!(danger.contains("new name"), expected, "{kind}");
            let kept = json!({ "metadata": { "annotations": { "helm.sh/resource-policy": "keep" } } });
            assert_eq!(
                of_change(&key(api_version, kind), &kept, &new).unwrap().contains("stops keeping"),
                expected
            );
        }
    }

    #[test]
    fn a_change_is_dangerous_if_an_immutable_field_gets_another_value() {
        let spec = |field: &str, value: &str| json!({ "spec": { field: value } });
        let size = |size: &str| json!({ "spec": { "resources": { "requests": { "storage": size } } } });
        for (api_version, kind, old, new, expected) in [
            ("v1", "PersistentVolumeClaim", size("10Gi"), size("5Gi"), Some("spec.resources")),
            ("v1", "PersistentVolumeClaim", size("1Gi"), size("1G"), Some("spec.resources")),
            ("v1", "PersistentVolumeClaim", size("900Mi"), size("1.5Gi"), None),
            ("apps/v1", "Deployment", spec("selector", "a"), spec("selector", "b"), Some("spec.selector")),
            ("apps/v1", "Deployment", spec("template", "a"), spec("template", "b"), None),
            ("batch/v1", "Job", spec("template", "a"), spec("template", "b"), Some("spec.template")),
            ("other.example/v1", "Job", spec("template", "a"), spec("template", "b"), None),
            ("v1", "Service", json!({}), spec("clusterIP", "None"), Some("spec.clusterIP")),
            ("v1", "Secret", json!({}), json!({ "type": "Opaque" }), None),
            ("v1", "ConfigMap", json!({ "data": 1 }), json!({ "data": 2, "immutable": true }), None),
            (
                "v1",
                "ConfigMap",
                json!({ "data": 1, "immutable": true }),
                json!({ "data": 2, "immutable": true }),
                Some("data"),
            ),
        ] {
            let found = of_change(&key(api_version, kind), &old, &new);
            assert_eq!(found.as_deref().and_then(|it| it.split(' ').next()), expected, "{kind} {new}");
        }
    }
}
