//! Whether a changed object is stored as the record says, and what the controller makes of it.

use serde_json::Value;
use solar_api::names::APPLIED_ANNOTATION;
use solar_core::store::cache::Cache;
use solar_explain::phase::Phase;
use solar_explain::{Cause, Explanation, Object};
use solar_fleet::Raw;

use super::history::{Expected, Followed};
use super::report::WaitState;
use super::view::View;
use crate::effect::Leaves;
use crate::record::Key;
use crate::stamp::Stamp;

pub(super) const UNPROCESSED: &str = "The controller has not processed the last change yet";

/// What the cache lacks of an object.
#[derive(Debug, Default)]
pub(super) struct Details {
    /// The set, as `NAMESPACE/NAME`.
    pub set: String,
    manifest: String,
    leaves: Leaves,
    /// The fields that differ from git.
    drift: Vec<String>,
}

impl Details {
    /// Returns `None` unless `apply` has written the object.
    pub fn of(raw: &Raw) -> Option<Self> {
        let object: Value =
            serde_json::from_str(Some(raw.json()).filter(|it| it.contains(APPLIED_ANNOTATION))?).ok()?;
        let stamp = Stamp::of(&object)?;
        Some(Self {
            drift: stamp.drift(&object),
            leaves: Leaves::of(&object),
            manifest: stamp.manifest,
            set: stamp.set,
        })
    }

    /// Says which content git lacks, if any.
    pub fn drift(&self) -> Option<String> {
        let fields = Some(self.drift.join(", ")).filter(|it| !it.is_empty())?;
        Some(format!("It has content that git lacks, in {fields}: commit that, or run `apply --overwrite`"))
    }
}

/// Returns the object, if its kind is watched. For other kinds, the record is the only evidence.
pub(super) fn watched(key: &Key) -> Option<Object> {
    let kind = Cache::kind(key.own_kind()?).filter(|it| *it != "PackageRevisionResources")?;
    Some(Object::new(kind, &key.object_name()))
}

/// Returns whether the cluster stores the change. Until then, its workloads say nothing about the commit.
pub(super) fn stored(view: &View<'_>, key: &Key, followed: &Followed) -> WaitState {
    let Some(object) = watched(key).filter(|_| followed.verdict == WaitState::Done) else {
        return followed.verdict.clone();
    };
    let (exists, details) = (view.snapshot.has(&object), view.details.get(&object));
    let is_deleted = view.snapshot.deleted.contains_key(&object);
    let differs = |why: &str| WaitState::Failing(format!("{why}: run `apply` again"));
    match &followed.expected {
        Expected::Gone if exists && !is_deleted => differs("It was pruned, but exists"),
        Expected::Gone => WaitState::Done,
        _ if !exists => differs("It does not exist"),
        _ if is_deleted => differs("It is being deleted"),
        Expected::Manifest(hash) if details.map(|it| &it.manifest) != Some(hash) => {
            differs("It is not the object that was applied, as after a restore")
        }
        _ => match followed.later.as_ref().zip(details) {
            Some((by, now)) if followed.earlier.are_back_in(&now.leaves) => {
                WaitState::Failed(format!("Its change is reverted by {by}, or a commit before that"))
            }
            None if details.is_some_and(|now| followed.earlier.are_back_in(&now.leaves))
                && object.kind == "Target" =>
            {
                WaitState::Failing(
                    "Its change was taken back on the cluster: run `apply --overwrite`".to_owned(),
                )
            }
            _ => WaitState::Done,
        },
    }
}

/// Returns whether the controller has yet to see the last change of `object`.
pub(super) fn is_unprocessed(view: &View<'_>, object: &Object) -> bool {
    view.snapshot.explain(object).is_some_and(|it| it.cause == Cause::Unprocessed && it.path.len() == 1)
}

/// Returns what a changed object says about itself. Its workloads have results of their own.
pub(super) fn processed(view: &View<'_>, object: &Object) -> WaitState {
    // A hotfix goes with its object, and nothing in git could take it over.
    let is_deleted = view.snapshot.deleted.contains_key(object);
    if let Some(drift) = view.details.get(object).and_then(Details::drift).filter(|_| !is_deleted) {
        return WaitState::Failed(drift);
    }
    // A Release and a Target are judged with their workloads.
    let has_result = ["Release", "Target"].contains(&object.kind)
        && view.cache().unreadable.get(object.kind, &object.name).is_none();
    match view.snapshot.explain(object) {
        Some(found) if is_deleted => WaitState::Waiting(found.message),
        _ if has_result => WaitState::Done,
        Some(found) if found.cause == Cause::Unprocessed => WaitState::Waiting(found.message),
        found => found.map_or(WaitState::Done, of_explanation),
    }
}

fn of_explanation(found: Explanation) -> WaitState {
    let phase = found.condition.as_ref().map(|it| Phase::of(found.object().kind, it));
    match phase {
        Some(Phase::Ready) => WaitState::Done,
        _ if found.is_broken() => WaitState::Failing(found.message),
        _ => WaitState::Waiting(found.message),
    }
}
