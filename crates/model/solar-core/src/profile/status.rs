//! The status of a Profile.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use solar_api as api;
use solar_api::conditions::{empty_selector, profile_ready as reason};
use solar_api::names::RELEASE_REF_FINALIZER;

use super::cached::CachedProfile;
use super::decide::{Bound, bind, has_counted, scope, selects, unbinds};
use crate::delivery::cause::Cause;
use crate::naming::object::ObjectName;
use crate::naming::selector;
use crate::reporting::condition::{self, Wanted};
use crate::reporting::summary::Summary;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::targets::CachedTarget;

/// The ReleaseBindings of a Profile that the API server refuses.
#[derive(Debug, Default)]
pub struct Refusals {
    /// Causes by Target.
    known: BTreeMap<ObjectName, String>,
    /// Unbound Targets without a known cause. The stored condition may name them, because a previous process wrote it.
    /// `None` until the first search.
    unexplained: Option<BTreeSet<ObjectName>>,
}

impl Refusals {
    /// Sets why the binding of `target` is refused. `None` means that it is not refused any more.
    pub fn set(&mut self, target: ObjectName, cause: Option<String>) {
        let Some(cause) = cause else {
            let was_known = self.known.remove(&target).is_some();
            if let Some(unexplained) = self.unexplained.as_mut().filter(|_| was_known) {
                // The watch may not show the new binding yet.
                unexplained.insert(target);
            }
            return;
        };
        if let Some(unexplained) = &mut self.unexplained {
            unexplained.remove(&target);
        }
        self.known.insert(target, cause);
    }

    /// Searches for unbound Targets without a known cause. Scans the selectable Targets once, and only if the stored
    /// condition reports refused bindings.
    pub fn refresh(&mut self, cache: &Cache, profile: &CachedProfile) {
        let known = &self.known;
        let unexplained = self.unexplained.get_or_insert_with(|| match stored_refusal(profile) {
            Some(_) => unbound(cache, profile).filter(|name| !known.contains_key(name)).collect(),
            None => BTreeSet::new(),
        });
        while unexplained.first().is_some_and(|name| !is_unbound(cache, profile, name)) {
            unexplained.pop_first();
        }
    }
}

/// Returns the new status, or `None` if it has not changed.
pub fn status(
    cache: &Cache,
    profile: &CachedProfile,
    refusals: &Refusals,
    now: Timestamp,
) -> Option<api::ProfileStatus> {
    let stored = profile.status.get();
    let generation = profile.meta.generation;
    let mut conditions = stored.conditions.clone();
    condition::set(&mut conditions, &ready(cache, profile, refusals), generation, now);
    if selector::is_empty(&profile.selector) {
        let message = "spec.targetSelector is empty, so the Profile selects all Targets. If you wrote a label without a \
                       value, it was dropped: give it a value, or use the operator Exists";
        let wanted = Wanted::yes(empty_selector::TYPE, empty_selector::ALL_TARGETS, message);
        condition::set(&mut conditions, &wanted, generation, now);
    } else {
        conditions.retain(|condition| condition.type_ != empty_selector::TYPE);
    }
    Summary { has_own_ready: true, is_final: false }.apply(&mut conditions, generation, now);
    let bound = cache.release_bindings.count(&IndexKey::Profile(profile.meta.name.clone()));
    let matched_targets = i64::try_from(bound).unwrap_or(i64::MAX);
    if condition::same(&conditions, &stored.conditions) && matched_targets == stored.matched_targets {
        return None;
    }
    let is_refused = conditions.iter().any(|it| it.reason == reason::BINDING_REFUSED);
    let cause = refusals.known.values().next().map_or(stored.cause, |refusal| {
        Cause::of_refusal(&profile.meta.name.namespace, refusal).and_then(|cause| cause.to_status())
    });
    let cause = cause.filter(|_| is_refused);
    Some(api::ProfileStatus { observed_generation: Some(generation), matched_targets, conditions, cause })
}

/// Returns whether the `new` status only counts further bindings.
pub fn only_counts_more(stored: &api::ProfileStatus, new: &api::ProfileStatus) -> bool {
    (1..new.matched_targets).contains(&stored.matched_targets)
        && condition::same(&stored.conditions, &new.conditions)
}

fn ready(cache: &Cache, profile: &CachedProfile, refusals: &Refusals) -> Wanted {
    if let Err(error) = selector::validate(&profile.selector) {
        let message = format!(
            "spec.targetSelector.{error}; bound Targets stay bound, and no others are bound until the selector is corrected"
        );
        return Wanted::no(reason::TYPE, reason::INVALID_SELECTOR, message);
    }
    if selects_none(cache, profile) {
        let message = format!(
            "spec.targetSelector selects no Target any more, and the Targets that are bound stay bound: correct it, or {} \
             to unbind them",
            if profile.is_generated() { "remove it" } else { "delete the Profile" }
        );
        return Wanted::no(reason::TYPE, reason::NO_TARGET_SELECTED, message);
    }
    if let Some(message) = cache.unreadable.sentence("Release", &profile.release) {
        return Wanted::no(reason::TYPE, reason::RELEASE_NOT_FOUND, message);
    }
    let release = cache.releases.get(&profile.release);
    if !release.is_some_and(|release| release.meta.can_be_depended_on(RELEASE_REF_FINALIZER)) {
        let message = format!(
            "Release {} does not exist: create it, or correct spec.releaseRef; until then no Target is bound to it",
            profile.release
        );
        return Wanted::no(reason::TYPE, reason::RELEASE_NOT_FOUND, message);
    }
    if let Some(wanted) = refused(profile, refusals) {
        return wanted;
    }
    let message = format!("The selected Targets are bound to Release {}", profile.release);
    Wanted::yes(reason::TYPE, reason::BOUND, message)
}

/// Returns `Ready` for refused bindings. The message names the first Target and the number of others.
fn refused(profile: &CachedProfile, refusals: &Refusals) -> Option<Wanted> {
    let is_complete = refusals.unexplained.as_ref().is_none_or(BTreeSet::is_empty);
    if let Some(before) = stored_refusal(profile).filter(|_| !is_complete) {
        return Some(before);
    }
    let first = refusals.known.values().next()?;
    let message = match refusals.known.len() - 1 {
        0 => first.clone(),
        1 => format!("{first}; one more Target is affected"),
        more => format!("{first}; {more} more Targets are affected"),
    };
    Some(Wanted::no(reason::TYPE, reason::BINDING_REFUSED, message))
}

/// Returns the stored condition if it reports refused bindings.
fn stored_refusal(profile: &CachedProfile) -> Option<Wanted> {
    let status = profile.status.get();
    let stored = condition::find(&status.conditions, reason::TYPE)?;
    let is_refused = stored.reason == reason::BINDING_REFUSED;
    is_refused.then(|| Wanted::no(reason::TYPE, reason::BINDING_REFUSED, stored.message.clone()))
}

/// Returns whether a label of a single Target can change the condition of `profile`.
pub fn follows_targets(profile: &CachedProfile) -> bool {
    let status = profile.status.get();
    let ready = condition::find(&status.conditions, reason::TYPE);
    ready.is_some_and(|ready| [reason::BINDING_REFUSED, reason::NO_TARGET_SELECTED].contains(&&*ready.reason))
}

/// Returns a Profile of `release` that has not bound all its Targets yet. Scans all selectable Targets.
pub fn unfinished<'a>(cache: &'a Cache, release: &ObjectName) -> Option<&'a ObjectName> {
    let mut profiles = cache.profiles.by(&IndexKey::Release(release.clone()));
    let is_unfinished = |profile: &&Arc<CachedProfile>| {
        !profile.meta.terminating
            && (!profile.meta.has_finalizer(api::names::PROFILE_FINALIZER)
                || unbound(cache, profile).next().is_some())
    };
    profiles.find(is_unfinished).map(|profile| &profile.meta.name)
}

/// Returns the Targets whose bindings to `profile` need a change. Scans all selectable Targets.
fn unbound(cache: &Cache, profile: &CachedProfile) -> impl Iterator<Item = ObjectName> {
    let targets = scope(cache, &profile.meta.name.namespace).into_iter();
    let targets = targets.flat_map(|namespace| cache.targets.by(&IndexKey::Namespace(namespace)));
    targets.filter(|target| wants_work(cache, profile, target)).map(|target| target.meta.name.clone())
}

/// Returns whether the binding of the Target `name` to `profile` needs a change.
fn is_unbound(cache: &Cache, profile: &CachedProfile, name: &ObjectName) -> bool {
    cache.targets.get(name).is_some_and(|target| wants_work(cache, profile, target))
        && scope(cache, &profile.meta.name.namespace).contains(&name.namespace)
}

fn wants_work(cache: &Cache, profile: &CachedProfile, target: &Arc<CachedTarget>) -> bool {
    let name = &target.meta.name;
    let bindings = || Bound::to(cache, name).take(profile, name);
    selects(profile, Some(target)) && !bind(cache, profile, name, bindings()).is_empty()
}

/// Returns whether `profile` was edited or restored, and now selects none of the Targets, although some are bound.
fn selects_none(cache: &Cache, profile: &CachedProfile) -> bool {
    let name = &profile.meta.name;
    let is_edited = !unbinds(profile) || !has_counted(profile);
    let is_bound = || cache.release_bindings.count(&IndexKey::Profile(name.clone())) > 0;
    let mut namespaces = scope(cache, &name.namespace).into_iter();
    let mut selects_in = |namespace| {
        let mut targets = cache.targets.by(&IndexKey::Namespace(namespace));
        targets.any(|target| selects(profile, Some(target)))
    };
    is_edited && is_bound() && !namespaces.any(&mut selects_in)
}
