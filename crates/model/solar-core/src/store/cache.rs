//! The cache of all watched objects, with indexes by reference.
//!
//! The watches write the cache and reconciles read it. No lookup scans a table: [`IndexKey`] finds the objects that
//! refer to an object, and [`Cache::orphaned_bindings`] finds the RenderBindings whose owner is gone.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;

use crate::charts::coordinates::Coordinates;
use crate::naming::object::{Meta, ObjectName};
use crate::release_binding::CachedReleaseBinding;
use crate::render_binding::CachedRenderBinding;
use crate::render_task::CachedRenderTask;
use crate::store::interner::Interner;
use crate::store::journal::{Bookmark, Journal};
use crate::store::table::{AnyTable, CachedObject, HasMeta, IndexKey, Table};
use crate::store::unreadable::UnreadableObjects;
use crate::target_report::{CachedReport, InstallationCounts};
use crate::targets::{CachedTarget, Predecessors, ReadinessCounts};

/// Registers the kinds: declares [`Cache`] with a table for each, and implements [`HasTable`]. The function after `then` is
/// called after each change of an object, to update data that is derived from several tables.
macro_rules! tables {
    ($($kind:ident in $table:ident: $object:ty $(, then $changed:ident)?;)*) => {
        /// The cached objects, with one table for each kind.
        #[derive(Debug, Default)]
        pub struct Cache {
            $(#[doc = concat!("The objects of type [`", stringify!($object), "`].")]
            pub $table: Table<$object>,)*
            /// The objects whose current version cannot be parsed.
            pub unreadable: UnreadableObjects,
            /// The namespaces whose TargetReports the controller may not list; `None` stands for all.
            pub forbidden_reports: BTreeSet<Option<Arc<str>>>,
            /// The same for RolloutChecks, whose CRD may be missing, too.
            pub unlisted_checks: BTreeSet<Option<Arc<str>>>,
            /// The Targets that may take the new revision of each Release.
            pub(crate) handed: BTreeMap<ObjectName, Arc<crate::rollout::Handed>>,
            pub(crate) journal: Journal,
            orphaned_bindings: OrphanedBindings,
            installations: InstallationCounts,
            readiness: ReadinessCounts,
            predecessors: Predecessors,
            interner: Interner,
        }

        impl Cache {
            /// Returns `name` if it is the name of a kind with a table.
            pub fn kind(name: &str) -> Option<&'static str> {
                [$(stringify!($kind)),*].into_iter().find(|kind| *kind == name)
            }

            /// Returns the table of the kind with this name.
            pub fn table(&self, kind: &str) -> Option<&dyn AnyTable> {
                match kind {
                    $(stringify!($kind) => Some(&self.$table),)*
                    _ => None,
                }
            }

            /// Lets the object `name` of `kind` be as in `other`, without a copy.
            pub fn mirror(&mut self, other: &Self, kind: &str, name: &ObjectName) {
                match kind {
                    $(stringify!($kind) => drop(match other.$table.get(name) {
                        Some(cached) => self.insert_shared(cached.clone()),
                        None => self.remove::<$object>(name),
                    }),)*
                    _ => {}
                }
            }
        }

        $(impl HasMeta for $object {
            fn meta(&self) -> &Meta {
                &self.meta
            }

            fn meta_mut(&mut self) -> &mut Meta {
                &mut self.meta
            }
        }

        impl HasTable for $object {
            const KIND: &'static str = stringify!($kind);

            fn table(cache: &Cache) -> &Table<Self> {
                &cache.$table
            }
        }

        impl sealed::Written for $object {
            fn table_mut(cache: &mut Cache) -> &mut Table<Self> {
                &mut cache.$table
            }

            fn changed(_cache: &mut Cache, _old: Option<&Self>, _new: Option<&Self>) {
                $($changed(_cache, _old, _new);)?
            }
        })*
    };
}

tables! {
    Target in targets: crate::targets::CachedTarget, then target_changed;
    TargetReport in reports: crate::target_report::CachedReport, then report_changed;
    Release in releases: crate::release::CachedRelease;
    ReleaseBinding in release_bindings: crate::release_binding::CachedReleaseBinding, then release_binding_changed;
    ReleaseRevision in revisions: crate::rollout::CachedRevision;
    RolloutCheck in checks: crate::rollout_check::CachedCheck;
    Component in components: crate::component::CachedComponent;
    ComponentVersion in component_versions: crate::component_version::CachedComponentVersion;
    Registry in registries: crate::registry::CachedRegistry;
    RegistryBinding in registry_bindings: crate::registry_binding::CachedRegistryBinding;
    Profile in profiles: crate::profile::CachedProfile;
    ReferenceGrant in grants: crate::reference_grant::CachedGrant;
    RenderTask in render_tasks: crate::render_task::CachedRenderTask, then render_task_changed;
    RenderArtifact in render_artifacts: crate::render_artifact::CachedRenderArtifact;
    RenderBinding in render_bindings: crate::render_binding::CachedRenderBinding, then render_binding_changed;
    PackageRevision in package_revisions: crate::package_revision::CachedPackageRevision;
    PackageRevisionResources in package_contents: crate::package_revision::CachedPackageContent;
}

impl Cache {
    /// Inserts `cached` and returns the object of the same name that it replaces.
    pub fn insert<R: HasTable>(&mut self, mut cached: R) -> Option<Arc<R>> {
        let old = R::table(self).get(&cached.meta().name).cloned();
        self.interner.meta(cached.meta_mut(), old.as_deref().map(HasMeta::meta));
        cached.share(&mut self.interner);
        self.interner.changed();
        self.insert_shared(Arc::new(cached))
    }

    fn insert_shared<R: HasTable>(&mut self, cached: Arc<R>) -> Option<Arc<R>> {
        let old = R::table_mut(self).insert(cached.clone());
        R::changed(self, old.as_deref(), Some(&cached));
        old
    }

    /// Removes the object `name` and returns it.
    pub fn remove<R: HasTable>(&mut self, name: &ObjectName) -> Option<Arc<R>> {
        let old = R::table_mut(self).remove(name)?;
        self.interner.changed();
        R::changed(self, Some(&old), None);
        Some(old)
    }

    /// Returns the Targets that have changed since `bookmark`, and moves it. Returns `None` if any may have changed.
    pub fn changed_targets(&self, bookmark: &mut Bookmark) -> Option<BTreeSet<ObjectName>> {
        self.journal.read(bookmark, usize::MAX)
    }

    /// Returns the number of Targets by readiness.
    pub fn readiness(&self) -> &ReadinessCounts {
        &self.readiness
    }

    /// Returns the number of Targets by their condition `Installed`.
    pub fn installations(&self) -> &InstallationCounts {
        &self.installations
    }

    /// Returns what is known about the clusters of deleted Targets.
    pub fn predecessors(&self) -> &Predecessors {
        &self.predecessors
    }

    /// Forgets the deleted Targets and tasks. A restore makes objects vanish that nobody has deleted.
    pub fn forget_predecessors(&mut self) {
        self.predecessors = Predecessors::default();
    }

    /// Returns whether any Release may count its Targets: it does so if one of them reports, or if it has stages.
    pub(crate) fn counts_targets(&self) -> bool {
        self.expects_reports() || !self.revisions.is_empty()
    }

    /// Returns whether any cluster reports, or used to.
    pub(crate) fn expects_reports(&self) -> bool {
        !self.reports.is_empty() || self.targets.count(&IndexKey::HadReported) > 0
    }

    /// Returns the number of values that cached objects share. Unused values are removed with some delay.
    pub fn shared_values(&self) -> usize {
        self.interner.kept()
    }

    /// Returns `coordinates`, without a copy if a cached object has the same ones.
    pub fn shared_coordinates(&self, coordinates: &Coordinates) -> Arc<Coordinates> {
        self.interner.find_coordinates(coordinates).unwrap_or_else(|| Arc::new(coordinates.clone()))
    }

    /// Returns the orphaned RenderBindings of `artifact`, by name. The cost grows with their number, not with the
    /// number of bindings.
    pub fn orphaned_bindings(
        &self,
        artifact: &ObjectName,
    ) -> impl Iterator<Item = &Arc<CachedRenderBinding>> {
        let names = self.orphaned_bindings.0.get(artifact).into_iter().flatten();
        names.filter_map(|name| self.render_bindings.get(name))
    }

    /// Returns the RenderBindings between the consumer `owner` and `artifact`, by name. Scans the shorter of two lists:
    /// the consumer's bindings, or the artifact's.
    pub fn bindings_between<'a>(
        &'a self,
        owner: &'a ObjectName,
        artifact: &'a ObjectName,
    ) -> impl Iterator<Item = &'a Arc<CachedRenderBinding>> {
        let (of_owner, of_artifact) = (IndexKey::Owner(owner.clone()), IndexKey::Artifact(artifact.clone()));
        let is_owner_smaller =
            self.render_bindings.count(&of_owner) < self.render_bindings.count(&of_artifact);
        let group = self.render_bindings.by(if is_owner_smaller { &of_owner } else { &of_artifact });
        group.filter(move |binding| binding.owner == *owner && binding.artifact == *artifact)
    }

    /// Returns whether the Target that owns `binding` does not exist, or is a newer one of the same name.
    pub fn is_orphaned(&self, binding: &CachedRenderBinding) -> bool {
        if !binding.owner_kind.is_target() {
            return false;
        }
        match (self.targets.get(&binding.owner), &binding.controller) {
            (None, _) => true,
            (Some(owner), Some(controller)) => controller.uid != owner.meta.uid,
            (Some(_), None) => false,
        }
    }
}

/// The orphaned RenderBindings by RenderArtifact.
#[derive(Debug, Default)]
struct OrphanedBindings(BTreeMap<ObjectName, BTreeSet<ObjectName>>);

impl OrphanedBindings {
    fn add(&mut self, binding: &CachedRenderBinding) {
        self.0.entry(binding.artifact.clone()).or_default().insert(binding.meta.name.clone());
    }

    fn drop(&mut self, binding: &CachedRenderBinding) {
        if let Some(names) = self.0.get_mut(&binding.artifact) {
            names.remove(&binding.meta.name);
            if names.is_empty() {
                self.0.remove(&binding.artifact);
            }
        }
    }
}

/// A kind that has a table in the cache.
pub trait HasTable: CachedObject + Clone + Debug + sealed::Written {
    /// The name of the kind.
    const KIND: &'static str;

    /// Returns the table of this kind.
    fn table(cache: &Cache) -> &Table<Self>;
}

mod sealed {
    use super::{Cache, Table};

    /// Hides these functions, so that every write goes through [`Cache::insert`](super::Cache::insert) or
    /// [`Cache::remove`](super::Cache::remove). These two keep the data that is derived from several tables up to date.
    pub trait Written: Sized {
        /// Returns the table of this kind.
        fn table_mut(cache: &mut Cache) -> &mut Table<Self>;
        /// Called after each change. `cache` holds the new state.
        fn changed(cache: &mut Cache, old: Option<&Self>, new: Option<&Self>);
    }
}

/// Notes the Targets of the old and the new version of an object in the journal.
fn note<R>(cache: &mut Cache, old: Option<&R>, new: Option<&R>, target: impl Fn(&R) -> &ObjectName) {
    let has_readers = cache.counts_targets();
    let (old, new) = (old.map(&target), new.map(&target));
    for target in old.filter(|_| old != new).into_iter().chain(new) {
        cache.journal.note(target, has_readers);
    }
}

fn report_changed(cache: &mut Cache, old: Option<&CachedReport>, new: Option<&CachedReport>) {
    note(cache, old, new, |report| &report.meta.name);
}

fn release_binding_changed(
    cache: &mut Cache,
    old: Option<&CachedReleaseBinding>,
    new: Option<&CachedReleaseBinding>,
) {
    note(cache, old, new, |binding| &binding.target);
}

fn target_changed(cache: &mut Cache, old: Option<&CachedTarget>, new: Option<&CachedTarget>) {
    note(cache, old, new, |target| &target.meta.name);
    cache.readiness.change(old, new);
    cache.installations.change(old, new);
    if old.map(|target| &target.meta.uid) == new.map(|target| &target.meta.uid) {
        return;
    }
    if let Some(old) = old {
        cache.predecessors.target_deleted(&old.meta.name, old.status.get().bootstrap_version);
    }
    let Some(target) = new.or(old) else { return };
    let owned = cache.render_bindings.by(&IndexKey::Owner(target.meta.name.clone()));
    let owned: Vec<_> = owned.map(|binding| (binding.clone(), cache.is_orphaned(binding))).collect();
    for (binding, is_orphaned) in owned {
        if is_orphaned {
            cache.orphaned_bindings.add(&binding);
        } else {
            cache.orphaned_bindings.drop(&binding);
        }
    }
}

fn render_task_changed(cache: &mut Cache, old: Option<&CachedRenderTask>, new: Option<&CachedRenderTask>) {
    note(cache, old, new, |task| &task.owner);
    if let Some(deleted) = old.filter(|old| new.is_none_or(|new| new.meta.uid != old.meta.uid)) {
        let others = cache.render_tasks.by(&IndexKey::Owner(deleted.owner.clone()));
        cache.predecessors.task_deleted(deleted, others.map(AsRef::as_ref));
    }
    if let Some(new) = new {
        cache.predecessors.task_changed(new);
    }
}

fn render_binding_changed(
    cache: &mut Cache,
    old: Option<&CachedRenderBinding>,
    new: Option<&CachedRenderBinding>,
) {
    if let Some(old) = old {
        cache.orphaned_bindings.drop(old);
    }
    if let Some(new) = new.filter(|new| cache.is_orphaned(new)) {
        cache.orphaned_bindings.add(new);
    }
}
