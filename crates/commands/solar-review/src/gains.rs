//! Rules out that a neighbour has anything to do with the new objects of a change, so that Helm can be spared.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::claims::is_without_namespace;
use crate::objects::{Key, RANDOM};
use crate::summary::{JobResult, Part};
use crate::{ObjectChange, Setup};

/// The groups with a dot that are built into Kubernetes, and whose objects many charts have.
const BUILT_IN: [&str; 2] = ["networking.k8s.io", "rbac.authorization.k8s.io"];

/// The new objects of a change, each with the workload that gains it.
pub(crate) struct Gains<'a>(Vec<(&'a ObjectChange, &'a Setup)>);

impl<'a> Gains<'a> {
    pub fn of(parts: &'a [Part<'_>]) -> Self {
        let mut gains = BTreeMap::new();
        for part in parts {
            let JobResult::Compared(comparison) = &part.finding else { continue };
            let sides = part.jobs.iter().filter_map(|job| job.new.as_ref());
            let setups: BTreeMap<_, _> = sides.map(|it| (Arc::as_ptr(&it.setup), &*it.setup)).collect();
            for object in comparison.objects.iter().filter(|it| it.is_new_claim()) {
                let name = (&object.group, &object.kind, &object.namespace, &object.name);
                gains.extend(setups.iter().map(|(address, setup)| ((name, *address), (object, *setup))));
            }
        }
        Self(gains.into_values().collect())
    }

    /// Returns whether the workload `other` could lead to an error, a danger or a doubt, if its chart has these `objects`.
    /// Their names may still have variables.
    pub fn concern(&self, other: &Setup, objects: &[Key]) -> bool {
        // Patches and decryption change the objects. A CRD says whether the objects of other workloads have a namespace.
        !other.settings.helm.patches.is_empty()
            || other.settings.decryption.is_some()
            || objects.iter().any(|it| it.kind == "CustomResourceDefinition")
            || self.0.iter().any(|(new, own)| concerns((new, own), other, objects))
    }
}

fn concerns((new, own): (&ObjectChange, &Setup), other: &Setup, objects: &[Key]) -> bool {
    let is_namespace = new.group.is_empty() && new.kind == "Namespace";
    if own.is_one_owner_with(other) && !is_namespace {
        return false;
    }
    // A CRD may say that the kind has no namespace.
    let may_be_global = is_without_namespace(&new.group, &new.kind)
        || new.group.contains('.') && !BUILT_IN.contains(&&*new.group);
    let namespace = if new.namespace.is_empty() { &own.namespace } else { &new.namespace };
    let is_near = |it: &Key| {
        let its_namespace = it.namespace_or(&other.namespace);
        let is_rival = (&it.group, &it.kind) == (&new.group, &new.kind)
            && (may_be_global || may_be(its_namespace, namespace))
            && may_be(&it.name, &new.name);
        is_rival || is_namespace && may_be(its_namespace, &new.name)
    };
    is_namespace && new.name == other.namespace || objects.iter().any(is_near)
}

/// Returns whether a name that may have variables can turn out to be `wanted`.
pub(crate) fn may_be(name: &str, wanted: &str) -> bool {
    name == wanted || name.contains("${") || wanted.contains(RANDOM)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::{Address, difference, objects};

    fn setup(name: &str) -> Setup {
        Setup {
            chart: Address::Unknown(String::new()),
            release_name: name.to_owned(),
            namespace: name.to_owned(),
            values: Vec::new(),
            settings: Default::default(),
        }
    }

    /// The words are the API version, the kind, the name and perhaps the namespace.
    fn object(words: &str) -> Value {
        let words: Vec<_> = words.split(' ').collect();
        json!({ "apiVersion": words[0], "kind": words[1], "metadata": { "name": words[2], "namespace": words.get(3) } })
    }

    #[test]
    fn a_neighbour_is_only_ruled_out_if_its_objects_cannot_matter() {
        let role = "rbac.authorization.k8s.io/v1 ClusterRole a";
        for (new, neighbour, has, expected) in [
            ("v1 ConfigMap a", "other", "v1 ConfigMap b", false),
            ("v1 ConfigMap a", "other", "v1 Secret a own", false),
            ("v1 ConfigMap a", "other", "v1 ConfigMap a", false),
            ("v1 ConfigMap a", "other", "v1 ConfigMap b own", false),
            ("v1 ConfigMap a", "other", "v1 ConfigMap a own", true),
            ("v1 ConfigMap a", "other", "v1 ConfigMap ${NAME} own", true),
            ("v1 ConfigMap a", "other", "v1 ConfigMap a ${PLACE}", true),
            ("v1 ConfigMap a other", "other", "v1 Secret b", false),
            ("v1 ConfigMap a other", "other", "v1 ConfigMap a", true),
            ("v1 ConfigMap a", "own", "v1 ConfigMap b", false),
            ("v1 ConfigMap a", "other", "apiextensions.k8s.io/v1 CustomResourceDefinition b", true),
            ("networking.k8s.io/v1 Ingress a", "other", "networking.k8s.io/v1 Ingress b", false),
            ("example.com/v1 Pool a", "other", "example.com/v1 Pool b", false),
            ("example.com/v1 Pool a", "other", "example.com/v1 Pool a", true),
            (role, "other", "v1 Secret b", false),
            (role, "other", "rbac.authorization.k8s.io/v1 ClusterRole b", false),
            (role, "other", role, true),
            ("v1 Namespace a", "other", "v1 Secret b", false),
            ("v1 Namespace a", "other", "v1 Secret b a", true),
            ("v1 Namespace a", "other", "v1 Namespace b", false),
            ("v1 Namespace a", "other", "v1 Namespace a", true),
            ("v1 Namespace other", "other", "v1 Secret b", true),
            ("v1 Namespace own", "own", "v1 Secret b", true),
        ] {
            let created = objects::collect(Vec::new(), vec![object(new)], "own");
            let (created, own) = (difference::between(None, Some(&created), true), setup("own"));
            let (gains, objects) = (Gains(vec![(&created[0], &own)]), [Key::of(&object(has))]);
            let found = gains.concern(&setup(neighbour), &objects);
            assert_eq!(found, expected, "{new}, and {has} in {neighbour}");
        }
    }
}
