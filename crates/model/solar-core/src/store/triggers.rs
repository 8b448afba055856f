//! Finds the actors that a change affects: those on the old and on the new side of each reference, through indexes.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;

use crate::naming::object::{Meta, ObjectName};
use crate::relations::protection::Protected;
use crate::store::actor::{ActorKey, ActorKind};
use crate::store::cache::{Cache, HasTable};
use crate::store::table::CachedObject;

/// The actors to wake.
pub type Affected = BTreeSet<ActorKey>;

/// The result of listing a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listing {
    /// Its objects are known.
    Done,
    /// The controller lacks the permission.
    Forbidden,
    /// Its CRD is not installed.
    Undefined,
}

/// A kind whose changes wake actors.
pub trait Triggers: HasTable {
    /// Adds the actors that the change from `old` to `new` affects. `cache` holds the new state.
    fn affected(cache: &Cache, old: Option<&Self>, new: Option<&Self>, to: &mut Affected);

    /// The kind of the actor that writes the object's status, and corrects it if another client writes it.
    const STATUS_OWNER: Option<ActorKind> = None;

    /// Returns whether both versions have the same status.
    fn has_same_status(&self, _other: &Self) -> bool {
        true
    }

    /// Returns whether the object is unlikely to be one of thousands that arrive together. A change of it then does not wait for those.
    fn stands_out(&self, _cache: &Cache) -> bool {
        false
    }

    /// Whether the controller also works without the CRD of this kind, or without the permission to list it.
    const IS_OPTIONAL: bool = false;

    /// Notes whether this kind can be listed in a namespace, or in all.
    fn set_listing(_cache: &mut Cache, _namespace: Option<&Arc<str>>, _listing: Listing, _to: &mut Affected) {
    }

    /// Notes when the watch has shown this version.
    fn arrives(&mut self, _at: Timestamp) {}

    /// Prepares a new version for the cache. `live` is true for a watch event and false for an object from a list.
    fn before_insert(&mut self, _old: Option<&Self>, _live: bool) {}
}

/// Returns the actor that writes the object's status, if the status has changed.
pub fn status_owner<R: Triggers>(old: Option<&R>, new: &R) -> Option<ActorKey> {
    let old = old.filter(|old| old.meta().uid == new.meta().uid && !new.has_same_status(old))?;
    R::STATUS_OWNER.map(|kind| ActorKey::new(kind, old.meta().name.clone()))
}

pub(crate) fn add(to: &mut Affected, kind: ActorKind, object: &ObjectName) {
    to.insert(ActorKey::new(kind, object.clone()));
}

/// Adds the protection of the object that `of` returns, for both versions, if the reference or the referring object is
/// new or gone.
pub(crate) fn protect<R: CachedObject>(
    to: &mut Affected,
    kind: Protected,
    old: Option<&R>,
    new: Option<&R>,
    of: impl Fn(&R) -> Option<ObjectName>,
) {
    let (before, after) = (old.and_then(&of), new.and_then(&of));
    if before == after && old.is_some() == new.is_some() {
        return;
    }
    for name in before.iter().chain(&after) {
        add(to, kind.actor_kind(), name);
    }
}

/// Returns whether the object was created, replaced or deleted, its spec has changed, its deletion has begun, or a
/// finalizer was removed.
pub(crate) fn has_changed(old: Option<&Meta>, new: Option<&Meta>) -> bool {
    match (old, new) {
        (Some(old), Some(new)) => {
            old.uid != new.uid
                || old.generation != new.generation
                || old.terminating != new.terminating
                || old.finalizers.iter().any(|finalizer| !new.has_finalizer(finalizer))
        }
        _ => true,
    }
}

/// Returns whether an object was created, replaced or deleted, or is being deleted.
pub(crate) fn existence_changed(old: Option<&Meta>, new: Option<&Meta>) -> bool {
    match (old, new) {
        (Some(old), Some(new)) => old.uid != new.uid || old.terminating != new.terminating,
        _ => true,
    }
}

/// Returns whether `finalizer` was added or removed.
pub(crate) fn finalizer_changed(old: Option<&Meta>, new: Option<&Meta>, finalizer: &str) -> bool {
    let held = |meta: Option<&Meta>| meta.is_some_and(|meta| meta.has_finalizer(finalizer));
    held(old) != held(new)
}

/// A change that wakes more actors than this begins new work, because a rollout has fewer active Targets.
const MOST_WOKEN_BY_A_STEP: usize = 32;

/// Returns the cause of the work that follows a change of an object, which wakes `woken` actors. Causes take turns.
///
/// Objects that many Targets share are causes of their own. Targets and bindings come in thousands, so each kind is one
/// cause, with a second one for an object that [`stands_out`](Triggers::stands_out). Changes of the controller's own objects have
/// none: they are steps of work that has begun already. The exception is a change that wakes a fleet, such as the loss of a shared chart.
pub fn cause_of_work(kind: &str, name: &ObjectName, woken: usize, stands_out: bool) -> Option<Arc<str>> {
    match kind {
        "RenderTask" | "RenderArtifact" | "RenderBinding" if woken <= MOST_WOKEN_BY_A_STEP => None,
        _ if stands_out => Some(format!("single {kind}").into()),
        "Target" | "TargetReport" | "ReleaseBinding" | "RegistryBinding" => Some(kind.into()),
        _ => Some(format!("{kind} {name}").into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_step_of_begun_work_has_no_cause() {
        for (kind, woken, cause) in [
            ("Release", 1, Some("Release edge/x")),
            ("Target", 1, Some("Target")),
            ("ReleaseBinding", 2, Some("ReleaseBinding")),
            ("RenderTask", 2, None),
            ("RenderArtifact", 32, None),
            ("RenderArtifact", 33, Some("RenderArtifact edge/x")),
        ] {
            assert_eq!(
                cause_of_work(kind, &ObjectName::new("edge", "x"), woken, false).as_deref(),
                cause,
                "{kind} {woken}"
            );
        }
        let edit = cause_of_work("Target", &ObjectName::new("edge", "x"), 1, true);
        assert_eq!(edit.as_deref(), Some("single Target"));
    }
}
