//! A table of cached objects of one kind, with indexes by reference.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use foldhash::fast::RandomState;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use solar_api::StatusCause;

use crate::delivery::hold_reason::HoldReason;
use crate::naming::hash::PayloadHash;
use crate::naming::object::{Meta, ObjectName};
use crate::reporting::summary;
use crate::store::interner::Interner;

/// A map that is only used for lookups, because its order is random.
pub(crate) type Lookup<K, V> = HashMap<K, V, RandomState>;

/// An object with metadata. [`cache`](crate::store::cache) implements it for each kind.
pub trait HasMeta: Send + Sync + 'static {
    /// Returns the object's metadata.
    fn meta(&self) -> &Meta;
    /// Returns the object's metadata for changes.
    fn meta_mut(&mut self) -> &mut Meta;
}

/// The part of an object that decisions need.
pub trait CachedObject: HasMeta {
    /// Returns the keys by which the object can be found besides its name.
    fn index(&self) -> Vec<IndexKey>;
    /// Returns the stored conditions for the debug pages, which must not contain payloads. Empty for kinds without
    /// conditions.
    fn conditions(&self) -> Vec<Condition> {
        Vec::new()
    }
    /// Returns `status.cause`.
    fn cause(&self) -> Option<StatusCause> {
        None
    }
    /// Returns the hash of the object's payload, which the cache does not keep.
    fn payload(&self) -> Option<PayloadHash> {
        None
    }
    /// Replaces values that other cached objects also hold with shared ones, except in the metadata.
    fn share(&mut self, _with: &mut Interner) {}
}

/// A key by which cached objects can be found.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum IndexKey {
    /// Objects that refer to this Registry.
    Registry(ObjectName),
    /// Objects that refer to this Target.
    Target(ObjectName),
    /// Objects that refer to this Release.
    Release(ObjectName),
    /// Objects that refer to this ComponentVersion.
    ComponentVersion(ObjectName),
    /// Objects that refer to this Component.
    Component(ObjectName),
    /// Objects that refer to this RenderArtifact, or push to its coordinates.
    Artifact(ObjectName),
    /// Objects that this Target owns, by the Target's name.
    Owner(ObjectName),
    /// RenderArtifacts with this chart path, or Components with this address: namespace of the object, and path or address.
    Repository(Box<(Arc<str>, Arc<str>)>),
    /// RenderArtifacts with this tag: the hash of the chart path and the tag.
    Tag(u64),
    /// The RenderArtifacts of the release charts of a Release, by the start of the names of its objects.
    ChartsOf(ObjectName),
    /// The same for its copies from a Helm repository.
    CopiesOf(ObjectName),
    /// The RenderArtifacts of bootstrap charts with this namespace and Registry.
    Bootstraps(Box<(Arc<str>, ObjectName)>),
    /// The RenderArtifacts with this namespace and Registry that have a [mark](crate::render_artifact::Mark).
    Marked(Box<(Arc<str>, ObjectName)>),
    /// ReleaseBindings that this Profile created.
    Profile(ObjectName),
    /// ReferenceGrants for objects of this namespace.
    From(Arc<str>),
    /// Objects that refer from another namespace into this one, so that its ReferenceGrants matter to them.
    Into(Arc<str>),
    /// RegistryBindings whose status says that they select Targets in this other namespace.
    Selects(Arc<str>),
    /// Objects that name this registry host: namespace of the object, and normalised host.
    Host(Box<(Arc<str>, Arc<str>)>),
    /// Objects in this namespace. Only some kinds have this key.
    Namespace(Arc<str>),
    /// PackageRevisions and Components of this package, by the name of its actor.
    Package(ObjectName),
    /// PackageRevisions with this package and `spec.workspaceName`.
    Workspace(ObjectName),
    /// PackageRevisions whose `spec.source` names this one.
    PackageSource(ObjectName),
    /// RenderTasks of bootstrap charts that install this ReleaseRevision.
    Revision(ObjectName),
    /// Targets that hold this Release for this reason.
    Holds(Box<(HoldReason, ObjectName)>),
    /// Targets on which a removal waits for `confirm-removal`.
    AwaitsConfirmation,
    /// Targets whose cluster has reported, so that they are silent without a report.
    HadReported,
    /// RenderTasks of bootstrap charts with a recent record that this Release was uninstalled without a confirmation.
    Uninstalled(ObjectName),
    /// Targets that know an older chart than the registry has.
    Outdated,
    /// RenderTasks of bootstrap charts with the record of a [withdrawn](Self::withdrawn) version.
    Withdrawn(Arc<str>),
    /// Releases that depend on the workload with this unique name.
    DependsOn(Arc<str>),
    /// Releases with `spec.rollout`.
    Staged,
    /// Objects whose conditions report a problem. Every kind has this key.
    Problem,
    /// Objects whose deletion waits for a finalizer of another program. Every kind has this key.
    Held,
}

impl IndexKey {
    /// Returns the key for a withdrawn `version` of `chart`, in the workload with this unique name of a Release in `namespace`.
    pub fn withdrawn(namespace: &str, workload: &str, chart: &str, version: &str) -> Self {
        Self::Withdrawn(format!("{namespace} {workload} {chart} {version}").into())
    }

    /// [`Self::Repository`].
    pub fn repository(namespace: &Arc<str>, repository: &str) -> Self {
        Self::Repository(Box::new((namespace.clone(), repository.into())))
    }

    /// [`Self::Bootstraps`].
    pub fn bootstraps(namespace: &Arc<str>, registry: &ObjectName) -> Self {
        Self::Bootstraps(Box::new((namespace.clone(), registry.clone())))
    }

    /// [`Self::Marked`].
    pub fn marked(namespace: &Arc<str>, registry: &ObjectName) -> Self {
        Self::Marked(Box::new((namespace.clone(), registry.clone())))
    }

    /// [`Self::Holds`].
    pub fn holds(reason: HoldReason, release: &ObjectName) -> Self {
        Self::Holds(Box::new((reason, release.clone())))
    }

    /// [`Self::Tag`]. The host is not part of it, because one registry can have two hostnames.
    pub fn tag(repository: &str, tag: &str) -> Self {
        let mut hasher = DefaultHasher::new();
        (repository, tag).hash(&mut hasher);
        Self::Tag(hasher.finish())
    }

    /// [`Self::Into`] for a reference from `own` to `to`, or `None` if both are in the same namespace.
    pub fn into_another(own: &ObjectName, to: Option<&ObjectName>) -> Option<Self> {
        let namespace = to.map(|name| &name.namespace).filter(|namespace| **namespace != own.namespace)?;
        Some(Self::Into(namespace.clone()))
    }

    /// [`Self::Host`].
    pub fn host(namespace: &Arc<str>, host: &str) -> Self {
        Self::Host(Box::new((namespace.clone(), host.into())))
    }
}

/// The cached objects of one kind. [`Cache`](crate::store::cache::Cache) writes them.
#[derive(Debug)]
pub struct Table<R> {
    // Nothing depends on the order of the rows.
    rows: HashSet<ByName<R>, RandomState>,
    index: Lookup<IndexKey, Group<R>>,
}

impl<R> Default for Table<R> {
    fn default() -> Self {
        Self { rows: HashSet::default(), index: Lookup::default() }
    }
}

impl<R: CachedObject> Table<R> {
    /// Returns the object `name`.
    pub fn get(&self, name: &ObjectName) -> Option<&Arc<R>> {
        self.rows.get(name).map(|ByName(cached)| cached)
    }

    /// Returns the objects with this key, by name.
    pub fn by<'a>(&'a self, key: &IndexKey) -> impl Iterator<Item = &'a Arc<R>> + use<'a, R> {
        self.index.get(key).into_iter().flat_map(Group::iter)
    }

    /// Returns the number of objects with this key.
    pub fn count(&self, key: &IndexKey) -> usize {
        self.index.get(key).map_or(0, Group::len)
    }

    /// Returns all objects, by name. Too slow for a reconcile.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<R>> {
        let mut all: Vec<_> = self.rows.iter().map(|ByName(cached)| cached).collect();
        all.sort_unstable_by(|a, b| a.meta().name.cmp(&b.meta().name));
        all.into_iter()
    }

    /// Returns all objects, in no particular order. Nothing may depend on that order.
    pub fn unordered(&self) -> impl Iterator<Item = &Arc<R>> {
        self.rows.iter().map(|ByName(cached)| cached)
    }

    /// Returns the names of all objects, in no particular order. Nothing may depend on that order.
    pub fn names(&self) -> impl ExactSizeIterator<Item = &ObjectName> {
        self.rows.iter().map(|ByName(cached)| &cached.meta().name)
    }

    /// Returns the keys of all objects, in no particular order. Nothing may depend on that order.
    pub fn keys(&self) -> impl Iterator<Item = &IndexKey> {
        self.index.keys()
    }

    /// Returns the number of objects.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Returns whether the table is empty.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    pub(crate) fn insert(&mut self, cached: Arc<R>) -> Option<Arc<R>> {
        let old = self.rows.replace(ByName(cached.clone())).map(|ByName(old)| old);
        let problem = summary::has_problem(&cached.conditions()).then_some(IndexKey::Problem);
        let held = cached.meta().held_by().map(|_| IndexKey::Held);
        let keys: Vec<_> = cached.index().into_iter().chain(problem).chain(held).collect();
        if let Some(old) = &old {
            // The keys that stay get the new object below.
            for key in possible_keys(&**old).filter(|key| !keys.contains(key)) {
                self.unindex(&key, &old.meta().name);
            }
        }
        for key in keys {
            self.index.entry(key).or_default().insert(cached.clone());
        }
        old
    }

    pub(crate) fn remove(&mut self, name: &ObjectName) -> Option<Arc<R>> {
        let ByName(old) = self.rows.take(name)?;
        for key in possible_keys(&*old) {
            self.unindex(&key, name);
        }
        Some(old)
    }

    fn unindex(&mut self, key: &IndexKey, name: &ObjectName) {
        if let Some(group) = self.index.get_mut(key) {
            group.remove(name);
            if group.len() == 0 {
                self.index.remove(key);
            }
        }
    }
}

/// A [`Table`] of any kind of objects. Its methods are those of the table.
pub trait AnyTable {
    /// [`Table::get`].
    fn get(&self, name: &ObjectName) -> Option<&dyn CachedObject>;
    /// [`Table::by`].
    fn by<'a>(&'a self, key: &IndexKey) -> Box<dyn Iterator<Item = &'a dyn CachedObject> + 'a>;
    /// [`Table::names`].
    fn names(&self) -> Box<dyn ExactSizeIterator<Item = &ObjectName> + '_>;
    /// [`Table::keys`].
    fn keys(&self) -> Box<dyn Iterator<Item = &IndexKey> + '_>;
}

impl<R: CachedObject> AnyTable for Table<R> {
    fn get(&self, name: &ObjectName) -> Option<&dyn CachedObject> {
        self.get(name).map(|cached| &**cached as _)
    }
    fn by<'a>(&'a self, key: &IndexKey) -> Box<dyn Iterator<Item = &'a dyn CachedObject> + 'a> {
        Box::new(self.by(key).map(|cached| &**cached as _))
    }
    fn names(&self) -> Box<dyn ExactSizeIterator<Item = &ObjectName> + '_> {
        Box::new(self.names())
    }
    fn keys(&self) -> Box<dyn Iterator<Item = &IndexKey> + '_> {
        Box::new(self.keys())
    }
}

/// Returns all keys that an object can have. Its conditions are packed, so they are not read only to remove a key.
fn possible_keys(cached: &impl CachedObject) -> impl Iterator<Item = IndexKey> {
    cached.index().into_iter().chain([IndexKey::Problem, IndexKey::Held])
}

/// An object that is hashed and compared by its name, so that the name is not stored twice.
#[derive(Debug)]
struct ByName<R>(Arc<R>);

impl<R: CachedObject> Borrow<ObjectName> for ByName<R> {
    fn borrow(&self) -> &ObjectName {
        &self.0.meta().name
    }
}

impl<R: CachedObject> PartialEq for ByName<R> {
    fn eq(&self, other: &Self) -> bool {
        self.0.meta().name == other.0.meta().name
    }
}

impl<R: CachedObject> Eq for ByName<R> {}

impl<R: CachedObject> PartialOrd for ByName<R> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<R: CachedObject> Ord for ByName<R> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.meta().name.cmp(&other.0.meta().name)
    }
}

impl<R: CachedObject> Hash for ByName<R> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.meta().name.hash(state);
    }
}

/// The largest group that is stored as a list. Most groups have one to four objects.
const FEW: usize = 16;

/// The objects with one key, by name. It takes two words, because there are about as many groups as objects.
#[derive(Debug)]
enum Group<R> {
    Few(Box<[Arc<R>]>),
    #[expect(clippy::box_collection, reason = "a set is three words, and few groups have one")]
    Many(Box<BTreeSet<ByName<R>>>),
}

impl<R> Default for Group<R> {
    fn default() -> Self {
        Self::Few(Box::default())
    }
}

impl<R: CachedObject> Group<R> {
    fn len(&self) -> usize {
        match self {
            Self::Few(records) => records.len(),
            Self::Many(records) => records.len(),
        }
    }

    fn iter(&self) -> impl Iterator<Item = &Arc<R>> {
        let (few, many) = match self {
            Self::Few(records) => (Some(records), None),
            Self::Many(records) => (None, Some(records)),
        };
        let many = many.into_iter().flat_map(|records| records.iter()).map(|ByName(cached)| cached);
        few.into_iter().flat_map(|records| records.iter()).chain(many)
    }

    fn insert(&mut self, cached: Arc<R>) {
        match self {
            Self::Many(records) => {
                records.replace(ByName(cached));
            }
            Self::Few(records) => match place(records, &cached.meta().name) {
                Ok(at) => records[at] = cached,
                Err(at) => {
                    let mut all = std::mem::take(records).into_vec();
                    if all.len() < FEW {
                        all.reserve_exact(1);
                        all.insert(at, cached);
                        *records = all.into();
                    } else {
                        *self = Self::Many(Box::new(all.into_iter().chain([cached]).map(ByName).collect()));
                    }
                }
            },
        }
    }

    fn remove(&mut self, name: &ObjectName) {
        match self {
            Self::Few(records) => {
                if let Ok(at) = place(records, name) {
                    let mut all = std::mem::take(records).into_vec();
                    all.remove(at);
                    *records = all.into();
                }
            }
            Self::Many(records) => {
                records.remove(name);
            }
        }
    }
}

/// Returns the position of the object `name`, or where to insert it.
fn place<R: CachedObject>(records: &[Arc<R>], name: &ObjectName) -> Result<usize, usize> {
    records.binary_search_by(|cached| cached.meta().name.cmp(name))
}
