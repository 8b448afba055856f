//! The state on which the actor of a RenderArtifact decides: the cache combined with its own pending writes.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::memory::ArtifactMemory;
use crate::naming::object::ObjectName;
use crate::render_artifact::CachedRenderArtifact;
use crate::render_binding::CachedRenderBinding;
use crate::store::cache::Cache;
use crate::store::pending::settle;
use crate::store::table::IndexKey;

/// A consistent view of an artifact and its bindings.
#[derive(Debug)]
pub struct View<'w> {
    /// The artifact.
    pub artifact: Option<Arc<CachedRenderArtifact>>,
    /// Its bindings, including terminating ones: they count until they are gone.
    pub bindings: Bindings<'w>,
}

impl<'w> View<'w> {
    /// Returns the view of `name` and removes pending writes from `memory` that the watch has shown. The cost depends
    /// on the number of pending writes, not on that of bindings.
    pub fn of(cache: &'w Cache, name: &ObjectName, memory: &mut ArtifactMemory) -> Self {
        let artifact = settle(cache.render_artifacts.get(name), &mut memory.own_artifact);
        let mut bindings = Bindings { cache, artifact: name.clone(), own: BTreeMap::new() };
        for (binding, entry) in std::mem::take(&mut memory.own_bindings) {
            let mut entry = Some(entry);
            let settled = settle(bindings.watched(&binding), &mut entry);
            if let Some(entry) = entry {
                bindings.own.insert(binding.clone(), settled);
                memory.own_bindings.insert(binding, entry);
            }
        }
        Self { artifact, bindings }
    }
}

/// The bindings of an artifact. Thousands of Targets may share a chart, so no request may scan all bindings.
#[derive(Debug)]
pub struct Bindings<'w> {
    pub(super) cache: &'w Cache,
    artifact: ObjectName,
    /// Bindings that differ from the cache; `None` if the binding is gone.
    own: BTreeMap<Arc<str>, Option<Arc<CachedRenderBinding>>>,
}

impl<'w> Bindings<'w> {
    fn watched(&self, name: &Arc<str>) -> Option<&'w Arc<CachedRenderBinding>> {
        let found = self.cache.render_bindings.get(&self.artifact.sibling(name.clone()));
        found.filter(|binding| binding.artifact == self.artifact)
    }

    /// Returns the binding `name`.
    pub fn get(&self, name: &str) -> Option<&Arc<CachedRenderBinding>> {
        match self.own.get(name) {
            Some(own) => own.as_ref(),
            None => self.watched(&name.into()),
        }
    }

    /// Returns whether any artifact has a binding with this name.
    pub fn is_taken(&self, name: &str) -> bool {
        match self.own.get(name) {
            Some(own) => own.is_some(),
            None => self.cache.render_bindings.get(&self.artifact.sibling(name)).is_some(),
        }
    }

    /// Returns whether there is no binding.
    pub fn is_empty(&self) -> bool {
        self.values().next().is_none()
    }

    /// Returns all bindings: first those in the cache by name, then the pending ones by name.
    pub fn values(&self) -> impl Iterator<Item = &Arc<CachedRenderBinding>> {
        self.under(&IndexKey::Artifact(self.artifact.clone())).chain(self.own.values().flatten())
    }

    /// Returns the bindings whose spec names this owner.
    pub fn of_owner<'s>(
        &'s self,
        owner: &'s ObjectName,
    ) -> impl Iterator<Item = &'s Arc<CachedRenderBinding>> {
        let watched = self.cache.bindings_between(owner, &self.artifact);
        let watched = watched.filter(|binding| !self.own.contains_key(&binding.meta.name.name));
        watched.chain(self.own.values().flatten().filter(move |binding| binding.owner == *owner))
    }

    /// Returns the [orphaned](Cache::is_orphaned) bindings. The cost depends on their number and that of pending
    /// writes.
    pub fn orphaned_bindings(&self) -> impl Iterator<Item = &Arc<CachedRenderBinding>> {
        let watched = self.cache.orphaned_bindings(&self.artifact);
        let own = self.own.values().flatten().filter(|binding| self.cache.is_orphaned(binding));
        watched.filter(|binding| !self.own.contains_key(&binding.meta.name.name)).chain(own)
    }

    /// Returns the first binding by name that satisfies `is_it`.
    pub fn first(&self, is_it: impl Fn(&CachedRenderBinding) -> bool) -> Option<&Arc<CachedRenderBinding>> {
        let mut watched = self.under(&IndexKey::Artifact(self.artifact.clone()));
        let mut own = self.own.values().flatten();
        let lowest = [watched.find(|binding| is_it(binding)), own.find(|binding| is_it(binding))];
        lowest.into_iter().flatten().min_by(|a, b| a.meta.name.cmp(&b.meta.name))
    }

    /// Returns the cached bindings without a pending write.
    fn under<'s>(
        &'s self,
        key: &IndexKey,
    ) -> impl Iterator<Item = &'s Arc<CachedRenderBinding>> + use<'s, 'w> {
        self.cache.render_bindings.by(key).filter(|binding| !self.own.contains_key(&binding.meta.name.name))
    }
}
