//! The work of a cluster's controllers after a write: garbage collection, and the end of namespaces and CRDs.
//!
//! It is part of the operation that causes it, so that equal requests give equal events in the same order.

use std::sync::Arc;

use serde_json::Value;

use super::{
    Pending, State,
    object::{Key, Object},
};
use crate::{
    clock,
    meta::{self, Json},
    resource::{Builtin, CRDS, NAMESPACES, Resource, TableId},
};

/// Keeps an owner until its blocking dependents are deleted.
pub(crate) const FOREGROUND: &str = "foregroundDeletion";
/// Keeps an owner until its dependents no longer refer to it.
pub(crate) const ORPHAN: &str = "orphan";
/// Keeps a CRD until its objects are deleted.
pub(crate) const CRD_CLEANUP: &str = "customresourcecleanup.apiextensions.k8s.io";

impl State {
    /// Does all work that follows from the changes since the last call.
    pub fn run_controllers(&mut self, now: jiff::Timestamp) {
        while !self.pending.is_empty() {
            for pending in std::mem::take(&mut self.pending) {
                match pending {
                    Pending::Removed(object, resource) => self.after_removal(&object, &resource, now),
                    Pending::OwnersChanged(table, key) => self.check_owners(table, &key, now),
                    Pending::Deleting(table, key) => self.continue_deletion(table, &key, now),
                }
            }
        }
    }

    fn find(&self, table: TableId, key: &Key) -> Option<(Arc<Object>, Arc<Resource>)> {
        let table = self.tables.get(&table)?;
        Some((table.get(key)?.clone(), table.resource.clone()))
    }

    fn after_removal(&mut self, object: &Object, resource: &Arc<Resource>, now: jiff::Timestamp) {
        for (table, key) in self.dependents(&object.uid) {
            self.check_owners(table, &key, now);
        }
        for owner in &object.owners {
            if let Some((table, key)) = self.by_uid(owner).cloned() {
                self.pending.push(Pending::Deleting(table, key));
            }
        }
        if !object.key.namespace.is_empty() {
            let key = Key::new("", &object.key.namespace);
            self.pending.push(Pending::Deleting(NAMESPACES, key));
        }
        match resource.builtin {
            None => self.pending.push(Pending::Deleting(CRDS, Self::crd_key(resource))),
            Some(Builtin::Crd) => {
                if let Some((group, plural)) = defined_resource(&object.parse()) {
                    self.undefine(group, plural);
                }
            }
            Some(_) => {}
        }
    }

    /// Deletes an object without existing owners, and removes references to missing owners.
    fn check_owners(&mut self, table: TableId, key: &Key, now: jiff::Timestamp) {
        let Some((object, resource)) = self.find(table, key) else {
            return;
        };
        if object.owners.is_empty() || object.deleting {
            return;
        }
        let mut json = object.parse();
        let states: Vec<Owner> = meta::owners(&json).map(|o| self.owner_state(o, &key.namespace)).collect();
        if states.iter().all(|s| *s == Owner::Solid) {
            return;
        }
        if states.contains(&Owner::Solid) {
            retain_owners(&mut json, |o| self.owner_state(o, &key.namespace) == Owner::Solid);
            self.put(&resource, json);
        } else if states.contains(&Owner::WaitingForDependents) && !self.dependents(&object.uid).is_empty() {
            self.delete(&resource, key, Some(FOREGROUND), now);
        } else {
            self.delete(&resource, key, None, now);
        }
    }

    fn owner_state(&self, owner: &Json, namespace: &str) -> Owner {
        let text = |field: &str| owner.get(field).and_then(Value::as_str).unwrap_or_default();
        let Some((table, key)) = self.by_uid(text("uid")) else {
            let group = text("apiVersion").rsplit_once('/').map_or("", |(g, _)| g);
            // Like the real collector, assume that owners of unknown kinds exist.
            return if self.registry.by_kind(group, text("kind")).is_some() {
                Owner::Missing
            } else {
                Owner::Solid
            };
        };
        if !key.namespace.is_empty() && *key.namespace != *namespace {
            return Owner::Missing;
        }
        let waits = self.get(*table, key).is_some_and(|o| {
            o.deleting && o.has_finalizers && meta::finalizers(&o.parse()).contains(&FOREGROUND)
        });
        if waits { Owner::WaitingForDependents } else { Owner::Solid }
    }

    /// Does the next step of a deletion: the finalizers of the server, the content of namespaces and CRDs, the removal.
    fn continue_deletion(&mut self, table: TableId, key: &Key, now: jiff::Timestamp) {
        let Some((object, resource)) = self.find(table, key).filter(|(object, _)| object.deleting) else {
            return;
        };
        let json = object.parse();
        let finalizers = meta::finalizers(&json);
        if finalizers.contains(&ORPHAN) {
            self.orphan_dependents(&object.uid);
            self.remove_finalizer(&resource, key, ORPHAN);
        } else if finalizers.contains(&FOREGROUND) {
            self.delete_dependents(&resource, &object, now);
        } else if table == CRDS && finalizers.contains(&CRD_CLEANUP) {
            self.finalize_crd(&resource, key, &json, now);
        } else if table == NAMESPACES {
            self.finalize_namespace(&resource, key, json, now);
        } else if finalizers.is_empty() {
            self.remove(table, key);
        }
    }

    fn orphan_dependents(&mut self, uid: &str) {
        for (table, key) in self.dependents(uid) {
            if let Some((object, resource)) = self.find(table, &key) {
                let mut json = object.parse();
                retain_owners(&mut json, |o| o.get("uid").and_then(Value::as_str) != Some(uid));
                self.put(&resource, json);
            }
        }
    }

    /// Deletes the dependents of an object in foreground deletion. Removes the finalizer if none of them blocks.
    fn delete_dependents(&mut self, resource: &Arc<Resource>, object: &Object, now: jiff::Timestamp) {
        let mut blocked = false;
        for (table, key) in self.dependents(&object.uid) {
            let Some(child) = self.get(table, &key).cloned() else {
                continue;
            };
            let json = child.parse();
            if !child.deleting {
                self.check_owners(table, &key, now);
            }
            let blocks = meta::owners(&json).any(|o| {
                o.get("uid").and_then(Value::as_str) == Some(&object.uid)
                    && o.get("blockOwnerDeletion").and_then(Value::as_bool) == Some(true)
            });
            blocked |= blocks && self.get(table, &key).is_some_and(|c| c.uid == child.uid);
        }
        if !blocked {
            self.remove_finalizer(resource, &object.key, FOREGROUND);
        }
    }

    fn remove_finalizer(&mut self, resource: &Arc<Resource>, key: &Key, name: &str) {
        let Some(object) = self.get(resource.table, key) else {
            return;
        };
        let mut json = object.parse();
        meta::remove_finalizer(&mut json, name);
        if meta::finalizers(&json).is_empty() && resource.table != NAMESPACES {
            self.remove(resource.table, key);
        } else {
            self.put(resource, json);
        }
    }

    fn finalize_crd(&mut self, crds: &Arc<Resource>, key: &Key, crd: &Json, now: jiff::Timestamp) {
        let defined = defined_resource(crd).and_then(|(group, plural)| self.registry.get(group, plural));
        if let Some(resource) = defined.cloned() {
            self.delete_all(&resource, "", now);
            if self.tables.get(&resource.table).is_some_and(|t| !t.is_empty()) {
                return;
            }
        }
        self.remove_finalizer(crds, key, CRD_CLEANUP);
    }

    fn finalize_namespace(
        &mut self,
        namespaces: &Arc<Resource>,
        key: &Key,
        mut json: Json,
        now: jiff::Timestamp,
    ) {
        let resources: Vec<Arc<Resource>> = self.tables.values().map(|t| t.resource.clone()).collect();
        for resource in resources.iter().filter(|r| r.namespaced) {
            self.delete_all(resource, &key.name, now);
        }
        if self.tables.values().any(|t| t.resource.namespaced && t.count_in(&key.name) > 0) {
            return;
        }
        if meta::finalizers(&json).is_empty() {
            self.remove(NAMESPACES, key);
        } else if json.get("spec").and_then(|s| s.get("finalizers")).is_some() {
            json.insert("spec".into(), serde_json::json!({}));
            self.put(namespaces, json);
        }
    }

    /// Deletes every object of a resource in a namespace (empty: in all).
    fn delete_all(&mut self, resource: &Arc<Resource>, namespace: &str, now: jiff::Timestamp) {
        let keys: Vec<Key> = self
            .tables
            .get(&resource.table)
            .into_iter()
            .flat_map(|t| t.range(namespace, None))
            .filter(|o| !o.deleting)
            .map(|o| o.key.clone())
            .collect();
        for key in keys {
            self.delete(resource, &key, None, now);
        }
    }

    /// Adds `finalizer` to an object and deletes it: removes it, or marks it as deleted if it has finalizers. Returns
    /// its last state and whether it was removed.
    pub fn delete(
        &mut self,
        resource: &Arc<Resource>,
        key: &Key,
        finalizer: Option<&str>,
        now: jiff::Timestamp,
    ) -> Option<(Arc<Object>, bool)> {
        let object = self.get(resource.table, key)?.clone();
        let mut json = object.parse();
        let before = json.clone();
        if let Some(finalizer) = finalizer
            && !object.deleting
        {
            meta::add_finalizer(&mut json, finalizer);
        }
        if meta::finalizers(&json).is_empty() && resource.table != NAMESPACES {
            return self.remove(resource.table, key).map(|last| (last, true));
        }
        mark_deleted(resource, &mut json, now);
        if json == before {
            return Some((object, false));
        }
        Some((self.put(resource, json), false))
    }
}

/// The state of an owner, in the terms of the real garbage collector.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Owner {
    /// It exists, or its kind is unknown.
    Solid,
    /// It is in foreground deletion.
    WaitingForDependents,
    Missing,
}

fn retain_owners(object: &mut Json, keep: impl Fn(&Json) -> bool) {
    let meta = meta::metadata_mut(object);
    if let Some(Value::Array(owners)) = meta.get_mut("ownerReferences") {
        owners.retain(|owner| owner.as_object().is_some_and(&keep));
        if owners.is_empty() {
            meta.remove("ownerReferences");
        }
    }
}

/// The group and plural name of the resource that a CRD defines.
fn defined_resource(crd: &Json) -> Option<(&str, &str)> {
    let spec = crd.get("spec")?;
    Some((spec.get("group")?.as_str()?, spec.pointer("/names/plural")?.as_str()?))
}

/// Sets the deletion timestamp, unless the object already has one.
fn mark_deleted(resource: &Resource, object: &mut Json, now: jiff::Timestamp) {
    if meta::is_deleting(object) {
        return;
    }
    let generation = meta::generation(object);
    let meta = meta::metadata_mut(object);
    meta.insert("deletionTimestamp".into(), clock::seconds(now).into());
    meta.insert("deletionGracePeriodSeconds".into(), 0.into());
    if generation > 0 {
        meta.insert("generation".into(), (generation + 1).into());
    }
    if resource.builtin == Some(Builtin::Namespace) {
        object.insert("status".into(), serde_json::json!({ "phase": "Terminating" }));
    }
}
