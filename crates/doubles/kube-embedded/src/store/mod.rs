//! The server's state: the tables, the revision counter, and the index of owners.

pub(crate) mod gc;
pub(crate) mod object;
pub(crate) mod registry;
pub(crate) mod table;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    path::Path,
    sync::Arc,
    task::Waker,
};

use self::{
    object::{Key, Object},
    registry::Registry,
    table::Table,
};
use crate::{
    disk::{Journal, StorageError},
    meta::{self, Json},
    request::RequestInfo,
    resource::{Builtin, CRDS, NAMESPACES, Resource, TableId},
    status::{ApiError, Subject},
};

/// Work that follows from a change, for [`State::run_controllers`].
#[derive(Debug)]
pub(crate) enum Pending {
    /// An object was removed.
    Removed(Arc<Object>, Arc<Resource>),
    /// An object got other owners.
    OwnersChanged(TableId, Key),
    /// An object that is being deleted may be ready for removal.
    Deleting(TableId, Key),
}

/// Everything that the server's lock protects.
pub(crate) struct State {
    /// The latest resource version.
    pub revision: u64,
    pub registry: Registry,
    pub tables: BTreeMap<TableId, Table>,
    /// Maps uids to objects. Its order is random: look up, never iterate.
    uids: HashMap<Arc<str>, (TableId, Key)>,
    /// The dependents of each owner, by the owner's uid.
    dependents: BTreeMap<Arc<str>, BTreeSet<(TableId, Key)>>,
    pub rng: fastrand::Rng,
    pub fenced: BTreeSet<Arc<str>>,
    pub pending: Vec<Pending>,
    wakers: Vec<Waker>,
    pub next_watcher: u64,
    window: usize,
    /// Writes changes to disk; `None` for a server without a file.
    journal: Option<Journal>,
}

impl State {
    pub fn new(seed: u64, window: usize) -> Self {
        let registry = Registry::new();
        let mut tables = BTreeMap::new();
        let has_table = |builtin: Builtin| builtin != Builtin::EventV1 && !builtin.is_review();
        for resource in registry.iter().filter(|r| r.builtin.is_none_or(has_table)) {
            tables.insert(resource.table, Table::new(resource.clone(), window, 0));
        }
        Self {
            revision: 0,
            registry,
            tables,
            uids: HashMap::new(),
            dependents: BTreeMap::new(),
            rng: fastrand::Rng::with_seed(seed),
            fenced: BTreeSet::new(),
            pending: Vec::new(),
            wakers: Vec::new(),
            next_watcher: 0,
            window,
            journal: None,
        }
    }

    pub fn get(&self, table: TableId, key: &Key) -> Option<&Arc<Object>> {
        self.tables.get(&table)?.get(key)
    }

    /// The table and key of the object with a uid.
    pub fn by_uid(&self, uid: &str) -> Option<&(TableId, Key)> {
        self.uids.get(uid)
    }

    pub fn dependents(&self, uid: &str) -> Vec<(TableId, Key)> {
        self.dependents.get(uid).map(|set| set.iter().cloned().collect()).unwrap_or_default()
    }

    /// Stores an object under a new revision and wakes its watches.
    pub fn put(&mut self, resource: &Resource, object: Json) -> Arc<Object> {
        self.revision += 1;
        let object = Arc::new(Object::new(resource, object, self.revision));
        let Some(table) = self.tables.get_mut(&resource.table) else {
            return object;
        };
        let old = table.put(object.clone());
        wake(&mut self.wakers, table);
        if let Some(journal) = &mut self.journal {
            journal.record(&table.resource, object.clone(), false);
        }
        if let Some(old) = &old {
            self.unindex_owners(resource.table, old);
        }
        self.index(resource.table, &object);
        let same_owners = old.is_some_and(|old| old.owners == object.owners);
        if !object.owners.is_empty() && !same_owners {
            self.pending.push(Pending::OwnersChanged(resource.table, object.key.clone()));
        }
        if object.deleting {
            self.pending.push(Pending::Deleting(resource.table, object.key.clone()));
        }
        object
    }

    /// Removes an object under a new revision and returns its last state.
    pub fn remove(&mut self, table_id: TableId, key: &Key) -> Option<Arc<Object>> {
        let table = self.tables.get_mut(&table_id)?;
        let resource = table.resource.clone();
        let old = table.get(key)?.clone();
        self.revision += 1;
        let last = Arc::new(old.at_revision(&resource, self.revision));
        table.remove(last.clone());
        wake(&mut self.wakers, table);
        if let Some(journal) = &mut self.journal {
            journal.record(&resource, last.clone(), true);
        }
        self.uids.remove(&old.uid);
        self.unindex_owners(table_id, &old);
        self.pending.push(Pending::Removed(last.clone(), resource));
        Some(last)
    }

    /// Writes all objects to a new file, which then receives all changes.
    pub fn start_journal(&mut self, path: &Path) -> Result<(), StorageError> {
        let objects = self.tables.values().flat_map(|t| t.iter().map(|object| (&*t.resource, object)));
        self.journal = Some(Journal::start(path, self.revision, objects)?);
        Ok(())
    }

    /// Writes the changes since the last call to disk. After an error, later changes are not written.
    pub fn flush_journal(&mut self) -> Result<(), StorageError> {
        let Some(mut journal) = self.journal.take() else {
            return Ok(());
        };
        journal.flush(self.revision)?;
        if journal.is_oversized() {
            return self.start_journal(journal.path());
        }
        self.journal = Some(journal);
        Ok(())
    }

    /// Puts an object from disk back under its stored revision; `false` if it has none.
    pub fn restore(&mut self, resource: &Resource, object: Json) -> bool {
        let Ok(revision) = meta::text(&object, "resourceVersion").parse() else {
            return false;
        };
        let object = Arc::new(Object::new(resource, object, revision));
        if let Some(table) = self.tables.get_mut(&resource.table) {
            table.restore(object.clone());
            self.index(resource.table, &object);
        }
        true
    }

    /// Continues after a revision: earlier changes cannot be watched, and new uids differ from those drawn before.
    pub fn resume_at(&mut self, revision: u64, seed: u64) {
        self.revision = revision;
        self.tables.values_mut().for_each(|table| table.compact(revision));
        // Two separate draws, because generators with similar seeds start with similar numbers.
        let of_seed = fastrand::Rng::with_seed(seed).u64(..);
        let of_revision = fastrand::Rng::with_seed(revision).u64(..);
        self.rng = fastrand::Rng::with_seed(of_seed ^ of_revision);
    }

    fn index(&mut self, table: TableId, object: &Object) {
        self.uids.insert(object.uid.clone(), (table, object.key.clone()));
        for owner in &object.owners {
            self.dependents.entry(owner.clone()).or_default().insert((table, object.key.clone()));
        }
    }

    fn unindex_owners(&mut self, table: TableId, object: &Object) {
        let entry = (table, object.key.clone());
        for owner in &object.owners {
            if let Some(set) = self.dependents.get_mut(owner) {
                set.remove(&entry);
                if set.is_empty() {
                    self.dependents.remove(owner);
                }
            }
        }
    }

    /// Serves the kind that a CRD defines, or its new definition.
    pub fn define(&mut self, resource: Resource) {
        let resource = self.registry.define(resource);
        if let Some(table) = self.tables.get_mut(&resource.table) {
            table.redefine(resource);
            // The new schema changes the stored objects, but not their revisions.
            if let Some(journal) = &mut self.journal {
                table.iter().for_each(|object| journal.record(&table.resource, object.clone(), false));
            }
        } else {
            self.tables.insert(resource.table, Table::new(resource, self.window, self.revision));
        }
    }

    /// Stops serving a kind and ends its watches.
    pub fn undefine(&mut self, group: &str, plural: &str) {
        if let Some(resource) = self.registry.undefine(group, plural)
            && let Some(mut table) = self.tables.remove(&resource.table)
        {
            wake(&mut self.wakers, &mut table);
        }
    }

    /// Checks that an object may be created in a namespace.
    pub fn check_namespace(&self, resource: &Resource, namespace: &str, name: &str) -> Result<(), ApiError> {
        if !resource.namespaced {
            return Ok(());
        }
        let Some(found) = self.get(NAMESPACES, &Key::new("", namespace)) else {
            let subject = Subject { group: "", plural: "namespaces", kind: "Namespace" };
            return Err(ApiError::not_found(subject, namespace));
        };
        if !found.deleting {
            return Ok(());
        }
        let why =
            format!("unable to create new content in namespace {namespace} because it is being terminated");
        Err(ApiError::forbidden(resource.subject(), name, &why).cause(
            "NamespaceTerminating",
            "metadata.namespace",
            format!("namespace {namespace} is being terminated"),
        ))
    }

    /// The key of the CRD that defines a resource.
    pub fn crd_key(resource: &Resource) -> Key {
        Key::new("", &format!("{}.{}", resource.plural, resource.group))
    }

    /// Whether the CRD of a resource is being deleted, so that no objects may be created.
    pub fn is_terminating(&self, resource: &Resource) -> bool {
        resource.builtin.is_none() && self.get(CRDS, &Self::crd_key(resource)).is_some_and(|crd| crd.deleting)
    }

    /// A random (version 4) UUID.
    pub fn new_uid(&mut self) -> String {
        let bits = self.rng.u128(..);
        let bits = (bits & !(0xf_u128 << 76) & !(0x3_u128 << 62)) | (0x4_u128 << 76) | (0x2_u128 << 62);
        let hex = format!("{bits:032x}");
        [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
    }

    /// The random part of a generated name, with the alphabet of kube-apiserver.
    pub fn new_suffix(&mut self) -> String {
        const ALPHABET: &[u8] = b"bcdfghjklmnpqrstvwxz2456789";
        (0..5).map(|_| char::from(ALPHABET[self.rng.usize(..ALPHABET.len())])).collect()
    }

    /// Ends the watches that `pick` selects and returns their number.
    pub fn cut(&mut self, cut: table::Cut, pick: &dyn Fn(&RequestInfo) -> bool) -> usize {
        let mut count = 0;
        for watcher in self.tables.values_mut().flat_map(|t| t.watchers.values_mut()) {
            if pick(&watcher.info) {
                watcher.cut = Some(cut);
                self.wakers.extend(watcher.waker.take());
                count += 1;
            }
        }
        count
    }

    /// Takes the wakers of all watches with news. Wake them only after unlocking the state.
    pub fn take_wakers(&mut self) -> Vec<Waker> {
        std::mem::take(&mut self.wakers)
    }
}

fn wake(wakers: &mut Vec<Waker>, table: &mut Table) {
    wakers.extend(table.watchers.values_mut().filter_map(|w| w.waker.take()));
}
