//! Lists the objects that have the label of a restore, so that nothing has to scan a namespace for them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::restore_labels::RESTORE;
use crate::naming::object::{Meta, ObjectName};
use crate::store::cache::Cache;
use crate::store::triggers::{Affected, add};

/// The kinds that decide which workloads a Target runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RestoredKind {
    /// Its labels decide which selectors match it.
    Target,
    /// It may select Targets, and displace other Releases.
    Release,
    /// It binds a Release.
    ReleaseBinding,
    /// It selects Targets.
    Profile,
    /// It lets other namespaces bind Targets.
    ReferenceGrant,
}

impl RestoredKind {
    const ALL: [Self; 5] =
        [Self::Target, Self::Release, Self::ReleaseBinding, Self::Profile, Self::ReferenceGrant];

    /// Returns the name of the kind.
    pub fn name(self) -> &'static str {
        match self {
            Self::Target => "Target",
            Self::Release => "Release",
            Self::ReleaseBinding => "ReleaseBinding",
            Self::Profile => "Profile",
            Self::ReferenceGrant => "ReferenceGrant",
        }
    }

    /// Returns the metadata of the object `name`.
    pub fn meta<'a>(self, cache: &'a Cache, name: &ObjectName) -> Option<&'a Meta> {
        match self {
            Self::Target => cache.targets.get(name).map(|it| &it.meta),
            Self::Release => cache.releases.get(name).map(|it| &it.meta),
            Self::ReleaseBinding => cache.release_bindings.get(name).map(|it| &it.meta),
            Self::Profile => cache.profiles.get(name).map(|it| &it.meta),
            Self::ReferenceGrant => cache.grants.get(name).map(|it| &it.meta),
        }
    }
}

/// An object that has the label of a restore.
pub type RestoredObject = (RestoredKind, ObjectName);

/// The restored objects, by namespace and by the name of the restore.
#[derive(Debug, Default)]
pub(crate) struct RestoredObjects(BTreeMap<Arc<str>, BTreeMap<Box<str>, BTreeSet<RestoredObject>>>);

impl RestoredObjects {
    /// Notes the change of an object of `kind`.
    pub(crate) fn changed(&mut self, kind: &str, old: Option<&Meta>, new: Option<&Meta>) {
        if restore_of(old) == restore_of(new) {
            return;
        }
        let Some(kind) = RestoredKind::ALL.into_iter().find(|it| it.name() == kind) else { return };
        if let Some(old) = old {
            self.remove(kind, old);
        }
        if let Some(Meta { name, restored: Some(restore), .. }) = new {
            let restores = self.0.entry(name.namespace.clone()).or_default();
            restores.entry(restore.clone()).or_default().insert((kind, name.clone()));
        }
    }

    fn remove(&mut self, kind: RestoredKind, meta: &Meta) {
        let Some(restore) = &meta.restored else { return };
        let Some(restores) = self.0.get_mut(&meta.name.namespace) else { return };
        let Some(objects) = restores.get_mut(restore) else { return };
        objects.remove(&(kind, meta.name.clone()));
        if objects.is_empty() {
            restores.remove(restore);
        }
        if restores.is_empty() {
            self.0.remove(&meta.name.namespace);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the namespace and the name of each restore in `namespace`.
    pub(crate) fn in_namespace<'a>(
        &'a self,
        namespace: &str,
    ) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        let found = self.0.get_key_value(namespace).into_iter();
        found.flat_map(|(namespace, restores)| restores.keys().map(|name| (&**namespace, &**name)))
    }

    /// Returns the objects in `namespace` that have the label of `restore`, if there are any.
    pub(crate) fn of(&self, namespace: &str, restore: &str) -> Option<&BTreeSet<RestoredObject>> {
        self.0.get(namespace)?.get(restore)
    }
}

fn restore_of(meta: Option<&Meta>) -> Option<&str> {
    meta?.restored.as_deref()
}

/// Adds the actors of the restores whose label an object has gained or lost.
pub(crate) fn wake_for_restore(old: Option<&Meta>, new: Option<&Meta>, to: &mut Affected) {
    if restore_of(old) == restore_of(new) {
        return;
    }
    for meta in old.into_iter().chain(new) {
        if let Some(restore) = &meta.restored {
            add(to, RESTORE, &meta.name.sibling(&**restore));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_restore_is_known_for_as_long_as_one_of_its_objects_has_the_label() {
        let meta = |labels| {
            let meta = json!({ "namespace": "shop", "name": "db", "labels": labels });
            Meta::of(&serde_json::from_value(meta).unwrap())
        };
        let restored = meta(json!({ "velero.io/restore-name": "a" }));
        let other = meta(json!({ "velero.io/restore-name": "a", "velero.io/backup-name": "daily" }));
        let plain = meta(json!({ "velero.io/backup-name": "daily" }));
        let mut objects = RestoredObjects::default();
        for (kind, old, new, expected) in [
            ("RenderTask", None, Some(&restored), vec![]),
            ("Release", None, Some(&restored), vec![("a", 1)]),
            ("Profile", Some(&plain), Some(&restored), vec![("a", 2)]),
            ("Profile", Some(&restored), Some(&restored), vec![("a", 2)]),
            ("Release", Some(&restored), Some(&other), vec![("a", 1), ("a/daily", 1)]),
            ("Profile", Some(&restored), None, vec![("a/daily", 1)]),
            ("Release", Some(&other), Some(&plain), vec![]),
        ] {
            objects.changed(kind, old, new);
            let count = |(namespace, name)| (name, objects.of(namespace, name).unwrap().len());
            let found: Vec<_> = objects.in_namespace("shop").map(count).collect();
            assert_eq!((objects.is_empty(), &found), (expected.is_empty(), &expected), "{kind}");
        }
    }
}
