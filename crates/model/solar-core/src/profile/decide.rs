//! Decides which ReleaseBindings Profiles create.
//!
//! The decision is made for each Target separately, so that a changed label causes work for one Target only.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use solar_api::conditions::profile_ready as reason;
use solar_api::names::{PROFILE_FINALIZER, RELEASE_REF_FINALIZER};

use crate::naming::object::{Meta, ObjectName};
use crate::naming::{names, selector};
use crate::profile::CachedProfile;
use crate::relations::grant;
use crate::release_binding::CachedReleaseBinding;
use crate::reporting::condition;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::CachedTarget;

/// A change of one ReleaseBinding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BindingStep {
    /// Create a binding.
    Create {
        /// The Profile that owns it.
        profile: Meta,
        /// Its name, in the Profile's namespace.
        name: String,
        /// The bound Release.
        release: ObjectName,
    },
    /// Restore the Profile's owner reference, which a restored backup has lost.
    Adopt {
        /// The Profile.
        profile: Meta,
        /// The binding.
        binding: Meta,
    },
    /// Bind the Profile's current Release.
    Correct {
        /// The Profile.
        profile: Meta,
        /// The binding.
        binding: Meta,
        /// The Release.
        release: ObjectName,
    },
    /// Delete the binding.
    Delete {
        /// The Profile.
        profile: Meta,
        /// The binding.
        binding: Meta,
    },
}

impl BindingStep {
    /// Returns the Profile that owns the binding.
    pub fn profile(&self) -> &Meta {
        match self {
            Self::Create { profile, .. }
            | Self::Adopt { profile, .. }
            | Self::Correct { profile, .. }
            | Self::Delete { profile, .. } => profile,
        }
    }
}

/// Returns the namespaces with Targets that Profiles of `namespace` may select: its own, and those with a
/// ReferenceGrant for it.
pub fn scope(cache: &Cache, namespace: &Arc<str>) -> BTreeSet<Arc<str>> {
    grant::selectable(cache, "Profile", namespace)
}

/// Returns the Profiles that may select Targets of `namespace`.
pub fn over<'a>(cache: &'a Cache, namespace: &Arc<str>) -> impl Iterator<Item = &'a Arc<CachedProfile>> {
    let from = grant::selecting(cache, "Profile", namespace);
    from.into_iter().flat_map(|from| cache.profiles.by(&IndexKey::Namespace(from)))
}

/// Returns whether a Profile may have created `binding`, which has lost its owner reference in a restored backup. May
/// return true for other bindings.
pub fn may_adopt(cache: &Cache, binding: &CachedReleaseBinding) -> bool {
    let namespace = IndexKey::Namespace(binding.meta.name.namespace.clone());
    binding.controller.is_none()
        && names::ends_in_hash(&binding.meta.name.name)
        && cache.profiles.by(&namespace).next().is_some()
}

/// Returns whether `profile` selects `target`. An invalid selector selects nothing.
pub fn selects(profile: &CachedProfile, target: Option<&CachedTarget>) -> bool {
    target.is_some_and(|target| selector::matches(&profile.selector, &target.labels) == Ok(true))
}

/// Returns the next changes of the bindings between `target` and all Profiles. The Target need not exist. `watched` are
/// the watched namespaces; `None` means all.
pub fn decide(cache: &Cache, target: &ObjectName, watched: Option<&[Arc<str>]>) -> Vec<BindingStep> {
    let mut bound = Bound::to(cache, target);
    let mut steps = Vec::new();
    for profile in over(cache, &target.namespace) {
        let bindings = bound.take(profile, target);
        let cached = cache.targets.get(target);
        if profile.meta.terminating || !selects(profile, cached.map(AsRef::as_ref)) {
            // A missing Target may be about to be restored.
            if cached.is_some() {
                steps.extend(adopt_restored(profile, &bindings));
            }
            steps.extend(delete_owned(profile, bindings));
        } else {
            steps.extend(bind(cache, profile, target, bindings));
        }
    }
    // Without a ReferenceGrant, or in an unwatched namespace, it is unknown whether the Target is still selected. A
    // grant that was withdrawn by mistake must not uninstall anything. So these bindings are deleted only with the
    // Profile or the Target.
    let is_watched = watched.is_none_or(|watched| watched.contains(&target.namespace));
    let is_gone = is_watched && cache.targets.get(target).is_none();
    for (name, bindings) in bound.by_profile {
        let profile = cache.profiles.get(&name).filter(|profile| is_gone || profile.meta.terminating);
        steps.extend(profile.into_iter().flat_map(|profile| delete_owned(profile, bindings.clone())));
    }
    steps
}

/// The ReleaseBindings of one Target by Profile.
pub(super) struct Bound<'a> {
    by_profile: BTreeMap<ObjectName, Vec<&'a Arc<CachedReleaseBinding>>>,
    without_owner: Vec<&'a Arc<CachedReleaseBinding>>,
}

impl<'a> Bound<'a> {
    pub(super) fn to(cache: &'a Cache, target: &ObjectName) -> Self {
        let mut bound = Self { by_profile: BTreeMap::new(), without_owner: Vec::new() };
        for binding in cache.release_bindings.by(&IndexKey::Target(target.clone())) {
            match binding.profile() {
                // If the Profile is gone, the garbage collector deletes the binding.
                Some((name, uid)) if cache.profiles.get(&name).is_some_and(|it| *it.meta.uid == *uid) => {
                    bound.by_profile.entry(name).or_default().push(binding);
                }
                None if binding.controller.is_none() => bound.without_owner.push(binding),
                _ => {}
            }
        }
        bound
    }

    /// Removes and returns the bindings that `profile` has created for `target`: first the bindings that it owns, then bindings
    /// without an owner that have a matching name. A restored Profile has a new uid, so its old bindings cannot refer
    /// to it.
    pub(super) fn take(
        &mut self,
        profile: &CachedProfile,
        target: &ObjectName,
    ) -> Vec<&'a Arc<CachedReleaseBinding>> {
        let name = &profile.meta.name;
        let mut bindings = self.by_profile.remove(name).unwrap_or_default();
        let is_named_so = names::is_profile_binding(&name.name, target);
        bindings.extend(self.without_owner.iter().filter(|binding| {
            binding.meta.name.namespace == name.namespace && is_named_so(&binding.meta.name.name)
        }));
        bindings
    }
}

/// Returns whether `profile` deletes the bindings of Targets that it does not select.
///
/// It does not while its selector is invalid, or has selected no Target since it was edited: a typo must not
/// uninstall a fleet. The Profile's own condition tells whether the selector selects any Target.
pub fn unbinds(profile: &CachedProfile) -> bool {
    let status = profile.status.get();
    profile.meta.terminating
        || condition::find(&status.conditions, reason::TYPE).is_some_and(|ready| {
            ready.observed_generation == Some(profile.meta.generation)
                && ![reason::INVALID_SELECTOR, reason::NO_TARGET_SELECTED].contains(&ready.reason.as_str())
        })
}

/// Returns whether the status of `profile` has counted a binding. A restored Profile has no status, so until then nothing
/// says whether its selector has ever matched.
pub(super) fn has_counted(profile: &CachedProfile) -> bool {
    profile.status.get().matched_targets > 0
}

/// Returns whether the deleted `profile` has given up its bindings without an owner on purpose, as with `--cascade=orphan`:
/// it had counted them. The controller never does that to the Profile of a Release.
fn has_orphaned(profile: &CachedProfile) -> bool {
    has_counted(profile) && !profile.is_generated()
}

/// Adopts the `bindings` without an owner, so that `profile` can delete them like its others.
fn adopt_restored(profile: &CachedProfile, bindings: &[&Arc<CachedReleaseBinding>]) -> Vec<BindingStep> {
    let restored = bindings.iter().filter(|it| it.controller.is_none() && !it.meta.terminating);
    let restored = restored.filter(|_| !(profile.meta.terminating && has_orphaned(profile)));
    restored
        .map(|it| BindingStep::Adopt { profile: profile.meta.clone(), binding: it.meta.clone() })
        .collect()
}

/// Returns whether the deleted `profile` has yet to adopt a restored binding. May scan all selectable Targets.
pub fn has_restored(cache: &Cache, profile: &CachedProfile) -> bool {
    let namespaces = scope(cache, &profile.meta.name.namespace).into_iter();
    let mut targets = namespaces.flat_map(|namespace| cache.targets.by(&IndexKey::Namespace(namespace)));
    !has_orphaned(profile)
        && targets.any(|target| {
            let name = &target.meta.name;
            !adopt_restored(profile, &Bound::to(cache, name).take(profile, name)).is_empty()
        })
}

/// Deletes the `bindings` that `profile` owns, unless its selector may be a mistake.
fn delete_owned<'a>(
    profile: &'a CachedProfile,
    bindings: Vec<&'a Arc<CachedReleaseBinding>>,
) -> impl Iterator<Item = BindingStep> + use<'a> {
    let may_delete =
        !bindings.is_empty() && unbinds(profile) && (profile.meta.terminating || has_counted(profile));
    let owned = bindings.into_iter().filter(move |binding| may_delete && binding.controller.is_some());
    owned.filter_map(|binding| delete(profile, binding))
}

fn delete(profile: &CachedProfile, binding: &CachedReleaseBinding) -> Option<BindingStep> {
    let (profile, binding) = (profile.meta.clone(), binding.meta.clone());
    (!binding.terminating).then_some(BindingStep::Delete { profile, binding })
}

/// Keeps one of `bindings` with the Release of `profile` and deletes the others. `profile` selects `target`.
pub(super) fn bind(
    cache: &Cache,
    profile: &CachedProfile,
    target: &ObjectName,
    mut bindings: Vec<&Arc<CachedReleaseBinding>>,
) -> Vec<BindingStep> {
    // Release and Profile need their finalizers first, so that no binding is left behind.
    let release = cache.releases.get(&profile.release);
    let may_bind = profile.meta.has_finalizer(PROFILE_FINALIZER)
        && release.is_some_and(|release| release.meta.has_finalizer(RELEASE_REF_FINALIZER));
    if !may_bind {
        return Vec::new();
    }
    bindings.sort_by_key(|it| (it.meta.terminating, it.controller.is_none(), it.release != profile.release));
    let Some((kept, others)) = bindings.split_first() else {
        let is_going = cache.targets.get(target).is_none_or(|target| target.meta.terminating);
        return if is_going { Vec::new() } else { create(cache, profile, target).into_iter().collect() };
    };
    let (owner, binding) = (profile.meta.clone(), kept.meta.clone());
    let change = if kept.meta.terminating {
        None
    } else if kept.controller.is_none() {
        Some(BindingStep::Adopt { profile: owner, binding })
    } else if kept.release != profile.release {
        Some(BindingStep::Correct { profile: owner, binding, release: profile.release.clone() })
    } else {
        None
    };
    let others = others.iter().filter_map(|binding| delete(profile, binding));
    change.into_iter().chain(others).collect()
}

/// Creates a binding with the first unused name.
fn create(cache: &Cache, profile: &CachedProfile, target: &ObjectName) -> Option<BindingStep> {
    let Meta { name, uid, .. } = &profile.meta;
    let is_free = |free: &String| cache.release_bindings.get(&name.sibling(free.as_str())).is_none();
    let free = names::profile_bindings(&name.name, uid, target).find(is_free)?;
    Some(BindingStep::Create { profile: profile.meta.clone(), name: free, release: profile.release.clone() })
}
