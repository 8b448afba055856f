//! The objects that belong to one Helm release, so that no other can have them.

use std::collections::{BTreeMap, BTreeSet};

use crate::ObjectChange;
use crate::objects::{Objects, RANDOM, Role};

/// The kinds without a namespace that charts often have, by group.
const WITHOUT_NAMESPACE: [(&str, &[&str]); 13] = [
    ("", &["Namespace", "PersistentVolume"]),
    (
        "admissionregistration.k8s.io",
        &[
            "MutatingWebhookConfiguration",
            "ValidatingAdmissionPolicy",
            "ValidatingAdmissionPolicyBinding",
            "ValidatingWebhookConfiguration",
        ],
    ),
    ("apiextensions.k8s.io", &["CustomResourceDefinition"]),
    ("apiregistration.k8s.io", &["APIService"]),
    ("cert-manager.io", &["ClusterIssuer"]),
    ("external-secrets.io", &["ClusterSecretStore"]),
    ("flowcontrol.apiserver.k8s.io", &["FlowSchema", "PriorityLevelConfiguration"]),
    ("gateway.networking.k8s.io", &["GatewayClass"]),
    ("networking.k8s.io", &["IngressClass"]),
    ("node.k8s.io", &["RuntimeClass"]),
    ("rbac.authorization.k8s.io", &["ClusterRole", "ClusterRoleBinding"]),
    ("scheduling.k8s.io", &["PriorityClass"]),
    ("storage.k8s.io", &["CSIDriver", "StorageClass"]),
];

pub(crate) fn is_without_namespace(group: &str, kind: &str) -> bool {
    WITHOUT_NAMESPACE.iter().any(|(of, kinds)| *of == group && kinds.contains(&kind))
}

/// Hooks and the files in `crds` have no owner, and a random name is another one each time.
pub(crate) fn has_owner(role: Role, name: &str) -> bool {
    matches!(role, Role::Ordinary | Role::Kept) && !name.is_empty() && !name.contains(RANDOM)
}

/// Returns whether an `object` of a workload in the namespace `own` lies where one in `other` usually has its objects.
pub(crate) fn is_within_reach(object: &ObjectChange, (own, other): (&str, &str)) -> bool {
    let namespace = if object.namespace.is_empty() { own } else { &object.namespace };
    if object.group.is_empty() && object.kind == "Namespace" {
        return object.name == other;
    }
    namespace == other || is_without_namespace(&object.group, &object.kind)
}

/// The objects of a workload.
#[derive(Debug, Default)]
pub(crate) struct Claims {
    /// By group, kind, namespace and name.
    roles: BTreeMap<[String; 4], Role>,
    /// The groups and kinds that are known to have no namespace from their CRDs.
    global_kinds: BTreeSet<(String, String)>,
}

impl Claims {
    pub fn of(objects: &Objects, namespace: &str) -> Self {
        let mut claims = Self::default();
        for (key, object) in objects {
            let spec = &object.value["spec"];
            if key.kind == "CustomResourceDefinition" && spec["scope"] == "Cluster" {
                let names = spec["group"].as_str().zip(spec["names"]["kind"].as_str());
                claims.global_kinds.extend(names.map(|(group, kind)| (group.to_owned(), kind.to_owned())));
            }
        }
        for (key, object) in objects {
            // Helm refuses a CRD from the folder `crds` of another chart, too.
            if has_owner(object.role, &key.name) || object.role == Role::Definition {
                let place = claims.place([&key.group, &key.kind, &key.namespace, &key.name], namespace);
                claims.roles.insert(place, object.role);
            }
        }
        claims
    }

    /// Lets each of `all` know the CRDs of the others. A custom resource rarely comes in the same chart as its CRD.
    pub fn share_kinds(mut all: Vec<&mut Self>) {
        let kinds: BTreeSet<_> = all.iter().flat_map(|it| it.global_kinds.iter().cloned()).collect();
        for claims in &mut all {
            claims.global_kinds.clone_from(&kinds);
            for ([group, kind, namespace, name], role) in std::mem::take(&mut claims.roles) {
                let place = claims.place([&group, &kind, &namespace, &name], "");
                claims.roles.insert(place, role);
            }
        }
    }

    /// Returns how Helm treats an `object` of a workload in `namespace`, if it is one of these.
    pub fn role_of(&self, object: &ObjectChange, namespace: &str) -> Option<Role> {
        self.roles
            .get(&self.place([&object.group, &object.kind, &object.namespace, &object.name], namespace))
            .copied()
    }

    pub fn has_objects_in(&self, namespace: &str) -> bool {
        self.roles.keys().any(|[_, _, of, _]| of == namespace)
    }

    /// Returns where an object lies on the cluster. `default` is the namespace of its workload.
    fn place(&self, [group, kind, namespace, name]: [&str; 4], default: &str) -> [String; 4] {
        // No cluster can be asked, so any other kind is assumed to have a namespace.
        let is_global = is_without_namespace(group, kind)
            || self.global_kinds.iter().any(|it| it.0 == group && it.1 == kind);
        let namespace = match namespace {
            _ if is_global => "",
            "" => default,
            own => own,
        };
        [group, kind, namespace, name].map(str::to_owned)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::{difference, objects};

    #[test]
    fn an_object_is_claimed_where_it_lies_on_the_cluster() {
        let map = |metadata: Value| json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata });
        let plain = map(json!({ "name": "a" }));
        let placed = map(json!({ "name": "a", "namespace": "one" }));
        let hook = map(json!({ "name": "a", "annotations": { "helm.sh/hook": "pre-install" } }));
        let random = map(json!({ "name": RANDOM }));
        let global = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "a" } });
        let custom = json!({ "apiVersion": "example.com/v1", "kind": "Pool", "metadata": { "name": "a" } });
        let definition = json!({
            "kind": "CustomResourceDefinition", "spec": { "scope": "Cluster", "group": "example.com", "names": { "kind": "Pool" } },
        });
        for (of_one, of_other, namespace, expected) in [
            (&plain, &plain, "one", true),
            (&plain, &plain, "two", false),
            (&plain, &placed, "two", true),
            (&global, &global, "two", true),
            (&custom, &custom, "two", true),
            (&hook, &plain, "one", false),
            (&random, &random, "one", false),
        ] {
            let claims =
                Claims::of(&objects::collect(vec![definition.clone()], vec![of_one.clone()], "one"), "one");
            let others = objects::collect(Vec::new(), vec![of_other.clone()], namespace);
            let created = &difference::between(None, Some(&others), true)[0];
            assert_eq!(
                claims.role_of(created, namespace).is_some(),
                expected,
                "{of_one} and {of_other} in {namespace}"
            );
        }
    }
}
