//! Shares equal values between cached objects, to save memory.

use std::collections::HashSet;
use std::hash::Hash;
use std::sync::Arc;

use crate::access::pull_access::PullAccess;
use crate::charts::coordinates::Coordinates;
use crate::naming::object::{ControllerRef, Meta, NameParts, ObjectName, SharedList};

/// The shared values. Unused ones are dropped lazily, on a later change of the cache.
#[derive(Debug, Default)]
pub struct Interner {
    names: HashSet<Arc<NameParts>>,
    texts: HashSet<Arc<str>>,
    bytes: HashSet<Arc<[u8]>>,
    finalizers: HashSet<SharedList<Box<str>>>,
    pull_secrets: HashSet<SharedList<(Box<str>, PullAccess)>>,
    controllers: HashSet<Arc<ControllerRef>>,
    coordinates: HashSet<Arc<Coordinates>>,
    /// The number of values that remained after the last cleanup, and the changes since then.
    remained: usize,
    changes: usize,
}

impl Interner {
    /// Shares the parts of `meta`. The name is shared with `old`, the version before; [`Self::name`] also shares it with
    /// references to the object.
    pub fn meta(&mut self, meta: &mut Meta, old: Option<&Meta>) {
        match old {
            Some(old) if old.name == meta.name => meta.name = old.name.clone(),
            _ => self.namespace(&mut meta.name),
        }
        share(&mut self.finalizers, &mut meta.finalizers);
    }

    /// Shares `name` with equal ones.
    pub fn name(&mut self, name: &mut ObjectName) {
        self.namespace(name);
        share(&mut self.names, &mut name.0);
    }

    /// Shares `controller` with equal ones.
    pub fn controller(&mut self, controller: &mut Arc<ControllerRef>) {
        share(&mut self.controllers, controller);
    }

    /// Shares `coordinates` with equal ones.
    pub fn coordinates(&mut self, coordinates: &mut Arc<Coordinates>) {
        if let Some(coordinates) = Arc::get_mut(coordinates) {
            share(&mut self.texts, &mut coordinates.base_url);
        }
        share(&mut self.coordinates, coordinates);
    }

    /// Returns the shared value that equals `coordinates`.
    pub(crate) fn find_coordinates(&self, coordinates: &Coordinates) -> Option<Arc<Coordinates>> {
        self.coordinates.get(coordinates).cloned()
    }

    /// Shares a list of hosts and their Secrets with equal ones.
    pub fn pull_secrets(&mut self, secrets: &mut SharedList<(Box<str>, PullAccess)>) {
        share(&mut self.pull_secrets, secrets);
    }

    /// Shares `text` with equal ones.
    pub fn text(&mut self, text: &mut Arc<str>) {
        share(&mut self.texts, text);
    }

    /// Shares `bytes` with equal ones.
    pub fn bytes(&mut self, bytes: &mut Arc<[u8]>) {
        share(&mut self.bytes, bytes);
    }

    /// Returns the number of values, including unused ones.
    pub fn kept(&self) -> usize {
        let Self { names, texts, bytes, finalizers, pull_secrets, controllers, coordinates, .. } = self;
        names.len()
            + texts.len()
            + bytes.len()
            + finalizers.len()
            + pull_secrets.len()
            + controllers.len()
            + coordinates.len()
    }

    /// Notes a change of the cache. Drops unused values once there were half as many changes as values remained after
    /// the last cleanup, so that the cost is proportional to the number of changes.
    pub(crate) fn changed(&mut self) {
        self.changes += 1;
        if self.changes > self.remained / 2 + 8 {
            drop_unused(&mut self.names);
            drop_unused(&mut self.texts);
            drop_unused(&mut self.bytes);
            drop_unused(&mut self.finalizers);
            drop_unused(&mut self.pull_secrets);
            drop_unused(&mut self.controllers);
            drop_unused(&mut self.coordinates);
            (self.remained, self.changes) = (self.kept(), 0);
        }
    }

    /// Shares the namespace of a name that is not shared itself.
    fn namespace(&mut self, name: &mut ObjectName) {
        if let Some(parts) = Arc::get_mut(&mut name.0) {
            share(&mut self.texts, &mut parts.namespace);
        }
    }
}

fn share<T: ?Sized + Eq + Hash>(values: &mut HashSet<Arc<T>>, value: &mut Arc<T>) {
    match values.get(value) {
        Some(shared) => *value = shared.clone(),
        None => drop(values.insert(value.clone())),
    }
}

fn drop_unused<T: ?Sized + Eq + Hash>(values: &mut HashSet<Arc<T>>) {
    values.retain(|value| Arc::strong_count(value) > 1);
    if values.len() < values.capacity() / 4 {
        values.shrink_to_fit();
    }
}
