//! What API reads must show before a step that cannot be undone.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use solar_api as api;

use super::cached::CachedTarget;
use crate::charts::layout;
use crate::naming::object::{ControllerRef, ObjectName};
use crate::registry_binding::CachedRegistryBinding;
use crate::relations::grant;
use crate::release_binding::CachedReleaseBinding;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

/// Why a workload without a binding may still be wanted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StillBound {
    /// This ReleaseBinding is in a namespace that is not watched.
    NotWatched(ObjectName),
    /// The plan was made without this ReleaseBinding. The watch will show it.
    Unknown(ObjectName),
    /// This other Target replaces it, and may have taken over its ReleaseBindings. The cluster may not be connected to it yet.
    Replaced(ObjectName),
    /// A ReleaseBinding was edited, and now names a Target that does not exist. This may be a typo.
    ToMissingTarget {
        /// The ReleaseBinding.
        binding: ObjectName,
        /// The missing Target.
        missing: ObjectName,
    },
}

impl fmt::Display for StillBound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stays = "so nothing is uninstalled";
        match self {
            Self::NotWatched(binding) => write!(
                f,
                "ReleaseBinding {binding} binds a Release from a namespace that is not watched, {stays}: add the \
                 namespace to --watch-namespace, or delete the ReleaseBinding"
            ),
            Self::Unknown(_) => write!(f, "A Release has just been added to the Target, {stays}"),
            Self::Replaced(successor) => write!(
                f,
                "Target {successor} replaces this one, {stays}: connect the cluster to that Target, and delete this one"
            ),
            Self::ToMissingTarget { binding, missing } => write!(
                f,
                "ReleaseBinding {binding} now names Target {missing}, which does not exist, {stays}: correct \
                 spec.targetRef, create that Target, or delete the ReleaseBinding"
            ),
        }
    }
}

/// Returns the ReleaseBindings of `target` in namespaces that are not `watched`.
///
/// `found` are the ReleaseBindings of all namespaces whose `spec.targetRef.name` is the Target's. `None` means that all
/// namespaces are watched.
pub fn unwatched_bindings(
    target: &ObjectName,
    found: &[api::ReleaseBinding],
    watched: Option<&[Arc<str>]>,
) -> Vec<ObjectName> {
    let found = found.iter().map(CachedReleaseBinding::from).filter(|binding| binding.target == *target);
    let names = found.map(|binding| binding.meta.name);
    names.filter(|name| watched.is_some_and(|watched| !watched.contains(&name.namespace))).collect()
}

/// Looks for a ReleaseBinding of `target` that the plan did not consider, before a bootstrap chart drops the Releases in
/// `dropped`. `is_empty`: it has no entry left. Then it also drops the workloads that no known chart shows.
///
/// `found` and `watched` are as for [`unwatched_bindings`].
pub fn still_bound(
    cache: &Cache,
    target: &ObjectName,
    found: &[api::ReleaseBinding],
    watched: Option<&[Arc<str>]>,
    (dropped, is_empty): (&[ObjectName], bool),
) -> Option<StillBound> {
    let unwatched = unwatched_bindings(target, found, watched);
    let may_be_meant =
        |binding: &&ObjectName| is_empty || dropped.iter().any(|it| it.namespace == binding.namespace);
    if let Some(binding) = unwatched.iter().find(may_be_meant) {
        return Some(StillBound::NotWatched(binding.clone()));
    }
    let found = found.iter().map(CachedReleaseBinding::from).filter(|binding| binding.target == *target);
    let mut unknown = found.map(|binding| binding.meta).filter(|meta| {
        let is_known = cache.release_bindings.get(&meta.name).is_some_and(|known| known.meta.uid == meta.uid);
        !is_known && !unwatched.contains(&meta.name)
    });
    let unknown = unknown.next().map(|meta| StillBound::Unknown(meta.name));
    unknown.or_else(|| replaced(cache, target).filter(|_| is_empty))
}

/// The ReleaseBindings of a Target at one moment, each with its uid and its Release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownBindings(BTreeSet<(ObjectName, Box<str>, ObjectName)>);

impl KnownBindings {
    /// Returns the ReleaseBindings of `target` that the cache has now.
    pub fn of(cache: &Cache, target: &ObjectName) -> Self {
        let key = IndexKey::Target(target.clone());
        let bindings = cache.release_bindings.by(&key);
        Self(bindings.map(|it| (it.meta.name.clone(), (&*it.meta.uid).into(), it.release.clone())).collect())
    }

    /// Returns a binding that `earlier` lacks.
    pub fn new_since(&self, earlier: &Self) -> Option<ObjectName> {
        self.0.difference(&earlier.0).next().map(|(name, ..)| name.clone())
    }
}

/// Looks for a Target that replaces `target`.
pub(crate) fn replaced(cache: &Cache, target: &ObjectName) -> Option<StillBound> {
    let mut successors = cache.targets.by(&IndexKey::Target(target.clone()));
    // A former name may be used again, for the same cluster or for another one. Then this Target is the newer one.
    let age = |target: &CachedTarget| (target.created, target.former_names.len());
    let own = cache.targets.get(target).map(|target| age(target));
    let successor = successors.find(|successor| Some(age(successor)) > own)?;
    Some(StillBound::Replaced(successor.meta.name.clone()))
}

/// Looks for a ReleaseBinding that may have left `target` for a Target that does not exist. `charts` are the chart paths that
/// `target` uses.
pub fn to_missing_target<'a>(
    cache: &Cache,
    target: &ObjectName,
    charts: impl Iterator<Item = &'a str>,
    is_watched: impl Fn(&ObjectName) -> bool,
) -> Option<StillBound> {
    let bound = cache.release_bindings.by(&IndexKey::Target(target.clone()));
    let bound: BTreeSet<&ObjectName> = bound.map(|binding| &binding.release).collect();
    let unbound = charts.filter_map(layout::parse_release_repository).filter(|it| !bound.contains(it));
    let mut others = unbound.flat_map(|release| cache.release_bindings.by(&IndexKey::Release(release)));
    let edited = others.find(|binding| {
        binding.may_have_left(target)
            && is_watched(&binding.target)
            && cache.targets.get(&binding.target).is_none()
    })?;
    Some(StillBound::ToMissingTarget { binding: edited.meta.name.clone(), missing: edited.target.clone() })
}

/// Returns a RegistryBinding of `target` in a namespace that is not watched, if it has a grant. It may define the pull
/// secret that a new chart would lack.
///
/// `found` are the RegistryBindings of all namespaces whose `spec.targetRef.name` is the Target's or empty. `watched` are the
/// watched namespaces.
pub fn unwatched_registry_binding(
    cache: &Cache,
    target: &ObjectName,
    found: &[api::RegistryBinding],
    watched: &[Arc<str>],
) -> Option<ObjectName> {
    let mut found = found.iter().map(CachedRegistryBinding::from);
    let labels = &cache.targets.get(target)?.labels;
    let is_hidden = |binding: &CachedRegistryBinding| {
        let namespace = &binding.meta.name.namespace;
        binding.targets.may_include(target, labels)
            && !watched.contains(namespace)
            && grant::allowed(cache, "RegistryBinding", namespace, "Target", &target.namespace)
    };
    found.find(is_hidden).map(|binding| binding.meta.name)
}

/// Returns whether tasks or bindings of `target` are left, so that its finalizer has to stay.
///
/// `tasks` and `bindings` are those of its namespace whose `spec.ownerName` is the Target's.
pub fn has_dependents(
    target: &CachedTarget,
    tasks: &[api::RenderTask],
    bindings: &[api::RenderBinding],
) -> bool {
    let namespace = &*target.meta.name.namespace;
    let is_owned = |task: &api::RenderTask| {
        let mut owners = task.metadata.owner_references.iter().flatten();
        owners.any(|owner| *owner.uid == *target.meta.uid)
    };
    // A restored backup has lost the owner references.
    let has_no_owner = |task: &api::RenderTask| {
        ControllerRef::of(&task.metadata).is_none()
            && task.spec.owner_kind == "Target"
            && task.spec.owner_namespace == namespace
    };
    tasks.iter().any(|task| is_owned(task) || has_no_owner(task))
        || bindings
            .iter()
            .any(|binding| binding.spec.owner_kind == "Target" && binding.spec.owner_namespace == namespace)
}
