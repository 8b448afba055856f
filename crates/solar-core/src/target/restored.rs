//! Counts the objects that have the label of a restore, so that no Target has to scan a namespace for them.

use std::collections::BTreeMap;
use std::sync::Arc;

use solar_api::NoticedRestore;

use super::TARGET;
use crate::cache::Cache;
use crate::object::{Meta, Restored};
use crate::table::IndexKey;
use crate::triggers::{Affected, add};

/// The kinds that decide which workloads a Target runs.
const KINDS: [&str; 5] = ["Target", "Release", "ReleaseBinding", "Profile", "ReferenceGrant"];

/// The number of objects by the time at which they were restored.
type Ages = BTreeMap<i64, usize>;

/// The restored objects, by namespace and by the name of the restore.
#[derive(Debug, Default)]
pub(crate) struct RestoredObjects(BTreeMap<Arc<str>, BTreeMap<Box<str>, Ages>>);

impl RestoredObjects {
    /// Notes the change of an object of `kind`.
    pub(crate) fn changed(&mut self, kind: &str, old: Option<&Meta>, new: Option<&Meta>) {
        if !KINDS.contains(&kind) {
            return;
        }
        if let Some(new) = new {
            self.add(new);
        }
        if let Some(old) = old {
            self.remove(old);
        }
    }

    fn add(&mut self, meta: &Meta) {
        let Some(restored) = &meta.restored else { return };
        let restores = self.0.entry(meta.name.namespace.clone()).or_default();
        *restores.entry(restored.by.clone()).or_default().entry(restored.written).or_default() += 1;
    }

    fn remove(&mut self, meta: &Meta) {
        let Some(restored) = &meta.restored else { return };
        let Some(restores) = self.0.get_mut(&meta.name.namespace) else { return };
        let Some(ages) = restores.get_mut(&restored.by) else { return };
        if let Some(count) = ages.remove(&restored.written).filter(|count| *count > 1) {
            ages.insert(restored.written, count - 1);
        }
        if ages.is_empty() {
            restores.remove(&restored.by);
        }
        if restores.is_empty() {
            self.0.remove(&meta.name.namespace);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the namespace and the name of each restore in `namespace`, and when its last object was restored.
    pub(super) fn in_namespace<'a>(
        &'a self,
        namespace: &str,
    ) -> impl Iterator<Item = ((&'a str, &'a str), i64)> + use<'a> {
        self.0.get_key_value(namespace).into_iter().flat_map(|(namespace, restores)| {
            restores
                .iter()
                .filter_map(|(name, ages)| Some(((&**namespace, &**name), *ages.keys().next_back()?)))
        })
    }

    /// Returns whether all other objects of this restore in `namespace` are older.
    fn is_youngest(&self, namespace: &str, restored: &Restored) -> bool {
        let ages = self.0.get(namespace).and_then(|restores| restores.get(&restored.by));
        ages.and_then(Ages::last_key_value) == Some((&restored.written, &1))
    }
}

/// Adds the Targets for which `new` may open a restore. A Target that noticed it months later would take an ordinary removal for
/// its effect.
pub(crate) fn wake_for_restore(cache: &Cache, old: Option<&Meta>, new: Option<&Meta>, to: &mut Affected) {
    let Some(Meta { name, restored: Some(restored), .. }) = new else { return };
    let own = &name.namespace;
    if old.and_then(|old| old.restored.as_ref()) == Some(restored)
        || !cache.restored().is_youngest(own, restored)
    {
        return;
    }
    let is_open = |it: &NoticedRestore| *it.namespace == **own && *it.name == *restored.by && !it.over;
    let granting = cache.grants.by(&IndexKey::From(own.clone())).map(|it| &it.meta.name.namespace);
    let targets = granting.chain([own]).flat_map(|it| cache.targets.by(&IndexKey::Namespace(it.clone())));
    for target in targets.filter(|it| !it.status.get().restores.iter().any(is_open)) {
        add(to, TARGET, &target.meta.name);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_restore_is_known_for_as_long_as_one_of_its_objects_is() {
        let meta = |created: &str, backup: Option<&str>| {
            let mut labels = json!({ "velero.io/restore-name": "a" });
            if let Some(backup) = backup {
                labels["velero.io/backup-name"] = backup.into();
            }
            let created = format!("1970-01-01T00:00:{created}Z");
            let meta = json!({ "namespace": "shop", "creationTimestamp": created, "labels": labels });
            Meta::of(&serde_json::from_value(meta).unwrap())
        };
        let (early, late, other) = (meta("10", None), meta("20", None), meta("10", Some("daily")));
        let mut objects = RestoredObjects::default();
        for (kind, old, new, expected) in [
            ("RenderTask", None, Some(&early), vec![]),
            ("Release", None, Some(&early), vec![("a", 10)]),
            ("Profile", None, Some(&early), vec![("a", 10)]),
            ("Target", None, Some(&late), vec![("a", 20)]),
            ("Target", Some(&late), Some(&late), vec![("a", 20)]),
            ("Target", Some(&late), None, vec![("a", 10)]),
            ("Release", Some(&early), Some(&other), vec![("a", 10), ("a/daily", 10)]),
            ("Profile", Some(&early), None, vec![("a/daily", 10)]),
            ("Release", Some(&other), None, vec![]),
        ] {
            objects.changed(kind, old, new);
            let found: Vec<_> = objects.in_namespace("shop").map(|((_, name), at)| (name, at)).collect();
            assert_eq!((objects.is_empty(), &found), (expected.is_empty(), &expected), "{kind}");
        }
    }
}
