//! Recognizes a ConfigMap or a Secret whose name ends in a hash of its content.

use std::collections::BTreeMap;

use crate::claims;
use crate::objects::{Key, Objects};

/// Returns a name without its hash: that of kustomize, or a part of a checksum.
pub(crate) fn stem(name: &str) -> Option<&str> {
    let (stem, hash) = name.rsplit_once('-')?;
    let is_of_kustomize = hash.len() == 10 && hash.chars().all(|it| "2456789bcdfghkmt".contains(it));
    (is_of_kustomize || hash.len() >= 6 && hash.chars().all(|it| it.is_ascii_hexdigit())).then_some(stem)
}

/// Returns the earlier key of each `new` object that replaces exactly one `old` one with another hash.
pub(crate) fn predecessors<'a>(old: &'a Objects, new: &'a Objects) -> BTreeMap<&'a Key, &'a Key> {
    let mut by_stem: BTreeMap<_, [Vec<&Key>; 2]> = BTreeMap::new();
    for (side, own, other) in [(0, old, new), (1, new, old)] {
        for (key, object) in own.iter().filter(|(key, _)| !other.contains_key(key)) {
            if let Some(stem) = stem(&key.name)
                .filter(|_| key.is_configuration() && claims::has_owner(object.role, &key.name))
            {
                by_stem.entry((&key.kind, &key.namespace, stem)).or_default()[side].push(key);
            }
        }
    }
    let pairs = by_stem.into_values().filter(|sides| sides.iter().all(|it| it.len() == 1));
    pairs.map(|[old, new]| (new[0], old[0])).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::Effect::{Change, Create, Delete, Leave};
    use crate::{difference, objects};

    #[test]
    fn only_another_hash_makes_two_objects_one_change() {
        for (kind, policy, before, after, expected) in [
            ("ConfigMap", "", "a-g2hk5mt976", "a-bbf4t8c5dk", &[Change][..]),
            ("Secret", "", "a-01ab23ef", "a-31ab23e0", &[Change]),
            ("ConfigMap", "keep", "a-01ab23ef", "a-31ab23e0", &[Leave, Change]),
            ("ConfigMap", "", "a-production", "a-playground", &[Delete, Create]),
            ("ConfigMap", "", "a-01ab23ef", "b-31ab23e0", &[Delete, Create]),
            ("ConfigMap", "", "a-01ab23ef a-11ab23ef", "a-31ab23e0", &[Delete, Delete, Create]),
            ("Service", "", "a-01ab23ef", "a-31ab23e0", &[Delete, Create]),
        ] {
            let object = |name: &str| {
                let metadata = json!({ "name": name, "annotations": { "helm.sh/resource-policy": policy } });
                json!({ "apiVersion": "v1", "kind": kind, "metadata": metadata, "immutable": true, "data": { "a": name } })
            };
            let [old, new] = [before, after]
                .map(|it| objects::collect(Vec::new(), it.split(' ').map(object).collect(), ""));
            let changes = difference::between(Some(&old), Some(&new), true);
            assert_eq!(changes.iter().map(|it| it.action).collect::<Vec<_>>(), expected, "{kind} {before}");
            assert!(changes.iter().all(|it| it.danger.is_none()) && changes.last().unwrap().is_new_claim());
        }
    }
}
